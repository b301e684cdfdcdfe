#include "daemon/api/balancer_tracker.hpp"

#include <algorithm>
#include <iterator>

namespace primgr {

namespace {

// An answer that has been the same for so long has its effect at every load balancer.
constexpr Time settled_time = 3s;
// Who has not checked for so long has stopped doing so, and his place is free after `kept`.
constexpr Time max_silence = 1min, kept = 1h;

// Whether the User-Agent is that of a person, a script or a monitoring plugin. HAProxy sends none.
bool is_interactive_or_script(std::string_view user_agent) {
  constexpr std::string_view programs[] = {"curl/",    "Wget",       "HTTPie/",
                                           "Mozilla/", "python-",    "Python-",
                                           "Blackbox", "check_http", "check_curl"};
  return std::ranges::any_of(programs,
                             [&](std::string_view name) { return user_agent.starts_with(name); });
}

bool routes_writes(const Load_Balancer& balancer) {
  const std::optional<Server_State>& state = balancer.state;
  return balancer.for_writes && balancer.status == 200 && state && state->is_used() &&
         (!state->is_shared() || state->sessions > 0);
}

}  // namespace

std::optional<Load_Balancer> Load_Balancers::checked(const Request& check, Check_For purpose,
                                                     int status, Time now) {
  std::string request = std::string(check.method) + " " + std::string(check.path);
  auto state = parse_server_state(check.server_state);
  if (!state && is_interactive_or_script(check.user_agent)) return std::nullopt;
  const Key key{check.client_address, state ? state->balancer + " " + state->server : request};
  const Mutex_Lock lock(mutex_);
  last_check_ = now;
  if (!entries_.contains(key) && !make_room(check.client_address, now)) return std::nullopt;
  Entry& entry = entries_[key];
  entry.address = check.client_address;
  const bool has_dropped = state && note_drop(entry, *state, status, now);
  const bool has_restarted = state && is_new_process(entry, *state, now);
  if (has_restarted) end_use(entry);
  const bool first = entry.checks == 0 || now - entry.last_check > max_silence;
  if (first) entry.first_check = now;
  // A gap in which checks have failed is a silence, and must not be the start of the average.
  if (!first && (entry.interval || !state || !state->is_changing)) count_interval(entry, now);
  entry.checks = first ? 1 : entry.checks + 1;
  // A new process has not acted on any answer yet.
  if (entry.status != status || has_restarted) entry.status_since = now;
  entry.status = status;
  entry.request = std::move(request);
  entry.purpose = purpose;
  entry.takes_404 = check.params.contains("disable-on-404");
  if (!state || !state->is_shared() || has_restarted) entry.shared_since.reset();
  if (state && state->is_shared() && !entry.shared_since) entry.shared_since = now;
  std::optional<Load_Balancer> changed;
  if (state && take_state(entry, std::move(*state), now)) changed = entry;
  entry.last_check = now;
  const bool has_had_writes = last_write_report_ > now - write_report_memory;
  if (entry.state && entry.for_writes && (has_had_writes || counts(entry, now)))
    last_write_report_ = now;
  if (routes_writes(entry) && counts(entry, now)) last_routed_write_ = now;
  if (has_dropped) changed.emplace(entry).dropped = {Time::zero()};
  return has_dropped || counts(entry, now) ? changed : std::nullopt;
}

// A section for reads that expects 202 goes down on a Primary too, but has never accepted its 200.
// REQUIRES: `entry` is as the previous check has left it.
bool Load_Balancers::note_drop(Entry& entry, const Server_State& state, int status,
                               Time now) const {
  const bool stays_primary =
      entry.purpose == Check_For::writes && entry.status == 200 && status == 200;
  const bool is_drop = stays_primary && entry.accepts_200 && !state.up;
  entry.accepts_200 = stays_primary && state.up && (entry.accepts_200 || !state.is_changing);
  std::vector<Time>& drops = entry.dropped_at;
  if (!is_drop || !counts(entry, entry.last_check)) return false;
  if (!drops.empty() && now - drops.back() < drop_interval) return false;
  if (drops.size() == max_drops) drops.erase(drops.begin());
  drops.push_back(now);
  return true;
}

// A new process reports each server as up, with one try left, and has no name or number that would
// tell it from the old one. A report without sessions may be of either, but shows no use during
// the silence before it.
bool Load_Balancers::is_new_process(const Entry& entry, const Server_State& state, Time now) {
  const bool was_silent = entry.state && now - entry.last_check > 3 * entry.interval.value_or(1s);
  return was_silent && state.up && (state.is_last_try || state.sessions == 0);
}

// The previous process has used the node until its last check at most.
void Load_Balancers::end_use(Entry& entry) {
  entry.last_200.reset();
  if (entry.used_for && !entry.stopped_at) entry.stopped_at = entry.last_check;
}

void Load_Balancers::count_interval(Entry& entry, Time now) {
  const Time interval = now - entry.last_check;
  if (!entry.interval || now - entry.minute_began >= 1min) {
    entry.longest_before = entry.interval ? entry.longest_now : Time::zero();
    entry.longest_now = Time::zero();
    entry.minute_began = now;
  }
  // One long interval is a pause of either side, and not how often it checks.
  const Time average = entry.interval.value_or(interval);
  entry.interval = (7 * average + std::min(interval, 2 * average)) / 8;
  entry.longest_now = std::max(entry.longest_now, interval);
  entry.longest_interval = std::max(entry.longest_now, entry.longest_before);
}

// The state is that before this check. So a load balancer that does not use the node any more has
// stopped at the check before, when that failed.
bool Load_Balancers::take_state(Entry& entry, Server_State state, Time now) {
  const bool up = state.up, used = state.is_used(), first = !entry.state;
  const bool changed = !first && entry.state->is_used() != used;
  entry.state = std::move(state);
  if (changed) entry.interval = entry.longest_interval = std::nullopt;
  if (changed || first) entry.down_since = used ? std::nullopt : std::optional(now);
  if (first || entry.purpose != Check_For::writes) {
    entry.for_writes = entry.purpose == Check_For::writes;
  } else if (now - entry.status_since >= settled_time) {
    // A check of /state may want 200, or 202 for reads from standbys. The first states do not show
    // which: at its start HAProxy takes each server for up.
    if (entry.status == 200) entry.for_writes = up;
    if (entry.status == 202) entry.for_writes = !up;
  }
  if (used && entry.status == 200) {
    entry.last_200 = now;
    if (!entry.stopped_at) entry.used_for.reset();
    // Once for each time that this node began to answer 200: what comes later has another reason.
    return changed && std::exchange(entry.told, entry.status_since) != entry.status_since;
  }
  if (!entry.last_200) return false;
  if (used) {
    entry.stopped_at.reset();
    entry.has_used_standby = entry.status == 202;
    entry.used_for = now - *entry.last_200;
    return false;
  }
  const Time last_200 = *std::exchange(entry.last_200, std::nullopt);
  if (entry.status == 200) return false;  // it has another reason
  entry.stopped_at = entry.last_check;
  entry.used_for = entry.last_check - last_200;
  return true;
}

// Whether there is room for another name of this address, by the rule at the head of the header.
bool Load_Balancers::make_room(const std::string& address, Time now) {
  std::erase_if(entries_, [now](const auto& e) { return now - e.second.last_check > kept; });
  std::map<std::string, std::size_t> names{{address, 0}};  // how many each address has
  for (const auto& [key, entry] : entries_) ++names[key.first];
  const std::size_t own = names[address];
  if (own >= max_of_address) return false;
  if (entries_.size() < max_balancers) return true;
  const auto most = std::ranges::max_element(names, {}, [](const auto& n) { return n.second; });
  if (most->second < own + 2) return false;
  const auto first = entries_.lower_bound({most->first, ""});
  entries_.erase(std::ranges::min_element(first, std::next(first, most->second), {},
                                          [](const auto& e) { return e.second.checks; }));
  return true;
}

bool Load_Balancers::counts(const Entry& entry, Time now) const {
  return entry.checks >= 10 && entry.last_check - entry.first_check >= least_time_ &&
         now - entry.last_check <= max_silence;
}

std::vector<Load_Balancer> Load_Balancers::list(Time now) const {
  const Mutex_Lock lock(mutex_);
  std::vector<Load_Balancer> known;
  for (const auto& [key, entry] : entries_) {
    if (!counts(entry, now)) continue;
    Load_Balancer& balancer = known.emplace_back(entry);
    balancer.age = now - balancer.last_check;
    balancer.checked_for = balancer.last_check - balancer.first_check;
    if (balancer.stopped_at) balancer.stopped = now - *balancer.stopped_at;
    if (entry.shared_since) balancer.shared_for = entry.last_check - *entry.shared_since;
    for (const Time at : entry.dropped_at) balancer.dropped.push_back(now - at);
  }
  std::ranges::stable_sort(known, {}, &Load_Balancer::first_check);
  return known;
}

std::optional<Time> Load_Balancers::last_check() const {
  const Mutex_Lock lock(mutex_);
  return last_check_;
}

std::optional<Time> Load_Balancers::last_routed_write() const {
  const Mutex_Lock lock(mutex_);
  return last_routed_write_;
}

std::optional<Time> Load_Balancers::time_since_write_report(Time now) const {
  const Mutex_Lock lock(mutex_);
  if (!last_write_report_ || now - *last_write_report_ >= write_report_memory) return std::nullopt;
  return std::max<Time>(now - *last_write_report_, 0s);
}

void Load_Balancers::restore_write_report(Time silence, Time now) {
  const Mutex_Lock lock(mutex_);
  last_write_report_ = now - silence;
}

}  // namespace primgr
