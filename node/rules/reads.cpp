#include "node/rules/reads.hpp"

#include <algorithm>
#include <functional>
#include <queue>

#include "base/text.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

// Adds a sample, unless the last one is younger than `min_interval`. If there are more than 1,024,
// every second one after the first `kept` is left out, which halves the precision.
void add_sample(std::deque<Wal_Sample>& samples, Time& min_interval, const Wal_Sample& sample,
                std::size_t kept) {
  if (samples.size() < kept) min_interval = Time::zero();
  if (!samples.empty() && sample.at < samples.back().at + min_interval) return;
  samples.push_back(sample);
  if (samples.size() <= 1024) return;
  for (std::size_t i = kept; i < samples.size(); ++i) {
    samples.erase(samples.begin() + static_cast<long>(i));
  }
  min_interval = (sample.at - samples[kept - 1].at) / 512;
}

// PostgreSQL flushes and sends WAL up to the end of a record or of a page.
bool may_be_within_record(std::optional<Lsn> received) {
  constexpr Lsn smallest_page = 1024;
  return received && *received % smallest_page == 0;
}

// The values of pg_stat_replication.sync_state.
constexpr std::string_view sync_states[] = {"sync", "quorum", "potential", "async"};

// A server shows 63 bytes of application_name. It replaces each byte that is not printable ASCII by
// '?', or from PostgreSQL 16 on by "\xNN".
std::string application_name(std::string_view name, bool escaped) {
  constexpr std::size_t longest = 63;
  std::string shown;
  for (const char c : name) {
    const bool plain = c >= ' ' && c <= '~';
    shown += plain ? std::string(1, c) : escaped ? "\\x" + hexadecimal({&c, 1}) : "?";
  }
  return shown.substr(0, longest);
}

Time staleness_limit(std::optional<Time> max_delay, Time recent, Time vote_lease) {
  return std::max(max_delay.value_or(default_read_delay(vote_lease)), recent);
}

}  // namespace

// ---- how stale ----------------------------------------------------------------------------------

std::optional<Interval> overlap(const Interval& a, const Interval& b) {
  const Interval shared{std::max(a.from, b.from), std::min(a.to, b.to)};
  return shared.from <= shared.to ? std::optional(shared) : std::nullopt;
}

std::optional<Interval> time_without_primary(std::vector<Interval> unbound, std::size_t voters) {
  if (voters == 0) return std::nullopt;
  const std::size_t needed = voters - votes_needed(voters) + 1;
  std::ranges::sort(unbound, std::greater<>(), &Interval::to);
  // The `needed` intervals that began first, of those that last until `to` at least. The one of
  // them that began last is on top.
  std::priority_queue<Time> from;
  for (const Interval& time : unbound) {
    from.push(time.from);
    if (from.size() > needed) from.pop();
    if (from.size() == needed && from.top() <= time.to) return Interval{from.top(), time.to};
  }
  return std::nullopt;
}

const char* to_string(Staleness_Rule rule) {
  constexpr const char* words[] = {"unknown", "fresh", "no primary", "counting"};
  return words[static_cast<int>(rule)];
}

void Staleness::reported(Time asked_at, Lsn position, int timeline) {
  if (last_asked_at_ && asked_at <= *last_asked_at_) return;
  last_asked_at_ = asked_at;
  if (timeline_ != timeline || (!reported_.empty() && position < reported_.back().lsn)) {
    reported_.clear();
  }
  timeline_ = timeline;
  if (!reported_.empty() && reported_.back().lsn == position) {
    reported_.back().at = asked_at;
  } else {
    // Without a report, data may look staler than they are, never fresher.
    add_sample(reported_, min_interval_, {asked_at, position}, 1);
  }
  compare();
}

void Staleness::holds(Lsn replayed, std::optional<Lsn> received, std::optional<int> timeline) {
  received_ = std::max(replayed, received.value_or(0));
  received_timeline_ = std::max(received_timeline_, timeline);
  compare();
}

// Rule 1.
void Staleness::compare() {
  if (!timeline_ || timeline_ != received_timeline_) return;
  while (!reported_.empty() && reported_.front().lsn <= received_) {
    fresh(reported_.front().at);
    reported_.pop_front();
  }
}

void Staleness::fresh(Time at) {
  fresh_at_ = std::max(fresh_at_.value_or(at), at);
  since_ = std::max(since_.value_or(at), at);
  counted_ = std::max(counted_, at);
}

void Staleness::no_primary(const Interval& time) {
  const Time from = std::max(time.from, counted_);
  if (!since_ || time.to <= from) return;
  *since_ += time.to - from;
  counted_ = time.to;
  no_primary_until_ = time.to;
}

void Staleness::age(Time missed) {
  for (Wal_Sample& report : reported_) report.at -= missed;
  for (auto* time : {&last_asked_at_, &fresh_at_, &since_, &no_primary_until_}) {
    if (*time) **time -= missed;
  }
  counted_ -= missed;
}

Staleness_Rule Staleness::rule(Time now, Time recent) const {
  if (!fresh_at_) return Staleness_Rule::unknown;
  if (now - *fresh_at_ <= recent) return Staleness_Rule::fresh;
  if (no_primary_until_ > fresh_at_ && now - *no_primary_until_ <= recent) {
    return Staleness_Rule::no_primary;
  }
  return Staleness_Rule::counting;
}

std::optional<Lsn> Staleness::missing_position() const {
  if (reported_.empty() || timeline_ != received_timeline_) return std::nullopt;
  return reported_.back().lsn;
}

void Primary_Downtime::reported_down(Time asked_at, Time refresh_interval) {
  const bool continues = down_ && asked_at - down_->to < 2 * refresh_interval;
  down_ = {continues ? down_->from : asked_at, asked_at};
}

void Primary_Downtime::reported_running(Time read_at, int timeline, Staleness& received) {
  if (down_ && read_at < down_->to) return;
  if (down_ && timeline == timeline_) received.no_primary(*down_);
  down_.reset();
  timeline_ = timeline;
}

// ---- how far behind -----------------------------------------------------------------------------

void Replay_History::add(Time now, Lsn sender_lsn, Lsn replayed) {
  if (!samples_.empty() && sender_lsn < samples_.back().lsn) forget();  // it has another sender now
  busy_to_ = {now, replayed};
  if (samples_.empty() || replayed >= samples_.back().lsn) busy_from_ = busy_to_;
  while (samples_.size() > 1 && samples_[1].lsn <= replayed) samples_.pop_front();
  if (!samples_.empty() && samples_.back().lsn == sender_lsn) return;
  // Keeps the oldest sample that is not replayed.
  add_sample(samples_, min_interval_, {now, sender_lsn}, 2);
}

std::optional<Time> Replay_History::delay(Time now, Lsn replayed) const {
  const auto waiting = std::ranges::upper_bound(samples_, replayed, {}, &Wal_Sample::lsn);
  if (waiting == samples_.begin()) return std::nullopt;
  return waiting == samples_.end() ? Time::zero() : now - waiting->at;
}

std::optional<Time> Replay_History::time_to_replay(Lsn bytes) const {
  if (bytes == 0) return Time::zero();
  if (busy_to_.lsn <= busy_from_.lsn) return std::nullopt;
  const double share =
      static_cast<double>(bytes) / static_cast<double>(busy_to_.lsn - busy_from_.lsn);
  const std::chrono::duration<double> time = (busy_to_.at - busy_from_.at) * share;
  return time < 24h ? std::chrono::duration_cast<Time>(time) : 24h;
}

Lag measure_lag(const Facts& facts, const Replay_History& history) {
  const Replication& r = facts.replication;
  if (!r.known) {
    return {.problem =
                r.problem.empty() ? "the state of replication could not be read" : r.problem};
  }
  if (r.receiving && r.status.empty()) {
    return {.problem = {"primgr may not read the state of the WAL receiver: its role lacks a "
                        "privilege",
                        Cause::right}};
  }
  Lag lag{.known = true, .streaming = r.status == "streaming"};
  if (!r.receiving) {
    lag.problem = "it has no WAL receiver, so it is not streaming";
  } else if (!lag.streaming) {
    lag.problem = Reason("its WAL receiver is " + r.status + ", not streaming");
  } else if (!r.sender_lsn || !r.position) {
    lag.problem = "its WAL sender has not reported a position yet";
    return lag;
  }
  const std::optional<Lsn> end = lag.streaming ? std::optional(r.end()) : r.received;
  if (!end || !r.position) return lag;
  if (lag.streaming) lag.receive = *end - std::min(*end, r.received.value_or(0));
  lag.replay = *end - std::min(*end, *r.position);
  lag.catch_up =
      history.time_to_replay(*lag.replay - std::min(*lag.replay, lag.receive.value_or(0)));
  lag.delay = *lag.replay ? history.delay(r.asked_at, *r.position) : Time::zero();
  // WAL that is older than the history: uses the time of the last commit replayed, which compares
  // the clocks of two hosts.
  if (!lag.delay) lag.delay = r.since_commit;
  // Assumes that nothing was replayed since `asked_at`.
  if (lag.delay) *lag.delay += std::max(facts.asked_at - r.asked_at, Time::zero());
  return lag;
}

Lag without_partial_record(Lag lag, const Replication& replication) {
  const bool has_replayed_all = replication.has_awaited_wal && lag.receive.value_or(0) == 0;
  if (lag.replay > 0U && has_replayed_all && may_be_within_record(replication.received)) {
    lag.replay = 0;
    lag.delay = lag.catch_up = Time::zero();
  }
  return lag;
}

Lag with_primary_position(Lag lag, const Replication& replication, std::optional<Lsn> flushed,
                          const Replay_History& history) {
  if (!lag.known || !flushed || !replication.position) return lag;
  const Lsn received = std::max(*replication.position, replication.received.value_or(0));
  if (*flushed <= received) return lag;
  if (lag.receive) lag.receive = std::max(*lag.receive, *flushed - received);
  lag.replay = std::max(lag.replay.value_or(0), *flushed - *replication.position);
  if (lag.streaming) {
    const std::optional<Time> delay = history.delay(replication.asked_at, *replication.position);
    lag.delay = std::max(lag.delay, delay ? delay : replication.since_commit);
  }
  return lag;
}

Lag with_conflict(Lag lag, Time waited, std::optional<Time> limit) {
  constexpr Time time_to_catch_up = 10s;
  lag.conflict_ends = limit && waited <= *limit + time_to_catch_up;
  // The speed of a replay that has stood still predicts nothing.
  if (lag.conflict_ends) lag.catch_up = std::max(*limit - waited, Time::zero());
  return lag;
}

Lsn count_lost_wal(const Server_Notes& promoted, std::optional<Lsn> end) {
  if (!promoted.promoted_at || !end) return 0;
  // Replay also stops at damaged WAL, behind which there may be commits. Few records are longer.
  constexpr Lsn longest_usual_record = 32 << 10;
  Lsn received = *promoted.promoted_at;
  if (may_be_within_record(promoted.received_at_promotion) &&
      promoted.received_at_promotion <= received + longest_usual_record) {
    received = std::max(received, *promoted.received_at_promotion);
  }
  return *end - std::min(*end, received);
}

Time default_read_delay(Time vote_lease) {
  return std::max(std::chrono::ceil<std::chrono::seconds>(vote_lease) + 6s, 10s);
}

std::string lag_problem(const Lag& lag, std::optional<Lsn> max_bytes, std::optional<Time> max_delay,
                        Time recent, Time vote_lease) {
  if (!lag.known) return lag.problem;
  // Rounded up, so that a value above a limit is also printed as above it.
  const auto milliseconds = [](Time time) {
    return std::to_string(std::chrono::ceil<std::chrono::milliseconds>(time).count()) + " ms";
  };
  if (lag.streaming && ((max_bytes && !lag.replay) || (max_delay && !lag.delay))) {
    return lag.problem.empty() ? "its replay lag is not known" : lag.problem;
  }
  if (max_bytes && lag.replay > *max_bytes) {
    return "it has " + std::to_string(*lag.replay) + " bytes of WAL to replay, more than " +
           std::to_string(*max_bytes);
  }
  if (max_delay && lag.paused > *max_delay) {
    return "its replay has been paused for " + milliseconds(lag.paused) + ", more than " +
           milliseconds(*max_delay);
  }
  const Time max_stale = staleness_limit(max_delay, recent, vote_lease);
  // WAL that has not arrived counts in both, and the staleness comes with its cause.
  if (max_delay && lag.delay > *max_delay && lag.stale <= max_stale) {
    return "its replay lag is " + milliseconds(*lag.delay) + ", more than " +
           milliseconds(*max_delay);
  }
  if (lag.stale && *lag.stale <= max_stale) return {};
  std::string problem = lag.stale ? "its data may be " + milliseconds(*lag.stale) +
                                        " old, more than " + milliseconds(max_stale)
                                  : "the age of its data is not known";
  if (!lag.unheard.empty()) problem += ": " + lag.unheard;
  if (!lag.problem.empty()) problem += "; " + lag.problem;
  return problem;
}

bool has_fallen_behind(const Lag& lag, std::optional<Time> max_delay, Time recent,
                       Time vote_lease) {
  const Time behind = std::max(lag.stale.value_or(Time::zero()), lag.paused);
  return behind > staleness_limit(max_delay, recent, vote_lease);
}

// ---- whether it is synchronous ------------------------------------------------------------------

bool is_sync_state(std::string_view word) {
  return std::ranges::contains(sync_states, word);
}

Sync_Report find_standby(const Replication& replication, std::string_view name, Time now) {
  if (!replication.known || !replication.problem.empty()) {
    return unknown_sync("it cannot read pg_stat_replication");
  }
  const std::string shown[] = {application_name(name, false), application_name(name, true)};
  const Attached_Standby* found = nullptr;
  for (const Attached_Standby& standby : replication.standbys) {
    if (!names_equal(standby.name, shown[0]) && !names_equal(standby.name, shown[1])) continue;
    if (found) return unknown_sync("several standbys with this application_name stream from it");
    found = &standby;
  }
  if (!found) return unknown_sync("no standby with this application_name streams from it");
  if (!is_sync_state(found->sync)) {
    return unknown_sync(
        "its primgr may not read the state of standbys: its role lacks a privilege");
  }
  // The primary does not wait yet for a standby that is catching up, whatever its configured role.
  if (found->state != "streaming")
    return unknown_sync("this standby is in state " + found->state + ", not streaming");
  return {found->sync, std::max(now - replication.standbys_asked_at, Time::zero()), ""};
}

}  // namespace primgr
