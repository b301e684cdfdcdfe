#include "cluster/reports/load_balancers.hpp"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <set>

#include "base/format.hpp"
#include "base/text.hpp"

namespace primgr {

namespace {

// A longer value is not from HAProxy: it has a few names of at most some dozen bytes each.
constexpr std::size_t max_field = 512;

// The decimal number that the text begins with; `otherwise` if there is none.
std::uint64_t leading_number(std::string_view text, std::uint64_t otherwise) {
  std::from_chars(text.data(), text.data() + text.size(), otherwise);
  return otherwise;
}

// HAProxy refuses a configuration with other names.
bool is_name(std::string_view text) {
  return text.find_first_not_of(
             "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
             "-_.:/") == text.npos;
}

// Two load balancers may have the same name, so a node may report a section twice.
bool add_once(std::vector<std::string>& values, const std::string& value) {
  if (std::ranges::contains(values, value)) return false;
  values.push_back(value);
  return true;
}

// The setting that the interval of its checks for writes is sure to exceed, with its value. Empty:
// there is none.
std::string find_delay_below_interval(const Load_Balancer& balancer, const Timing& timing) {
  // Who does not report its state may want a 200 or a 202 of /state: it is told while this node is
  // Primary.
  const bool sends_writes = balancer.state
                                ? balancer.for_writes && balancer.state->is_used()
                                : balancer.purpose == Check_For::writes && balancer.status == 200 &&
                                      balancer.interval <= usual_check_interval;
  if (!sends_writes || !balancer.interval) return {};
  // It stops using the node after the interval in which the last 200 came, one in which a check may
  // hang, and that of the check that fails: see the sum in deploy/haproxy.cfg.
  if (3 * *balancer.interval > timing.check_delay)
    return "check_delay (" + print_duration(timing.check_delay) + ")";
  // It gets the first refusal an interval after the last 200. How many it needs shows only then.
  if (*balancer.interval >= timing.switchover_delay)
    return "switchover_delay (" + print_duration(timing.switchover_delay) + ")";
  return {};
}

}  // namespace

std::optional<Server_State> parse_server_state(std::string_view field) {
  if (field.size() > max_field) return std::nullopt;
  // The state may be followed by the checks that are left until it changes: "UP 2/3".
  const std::string_view word = trimmed(field.substr(0, field.find_first_of(";0123456789")));
  if (word != "UP" && word != "NOLB" && word != "DOWN") return std::nullopt;
  Server_State state;
  state.up = word != "DOWN";
  state.is_changing = field.find('/') < field.find(';');
  state.is_last_try = field.starts_with("UP 1/");
  for (const std::string& part : split(field, ';')) {
    const std::string_view text = trimmed(part), key = text.substr(0, text.find('='));
    const std::string_view value = text.substr(std::min(key.size() + 1, text.size()));
    if (key == "name") state.server = value;
    if (key == "node") state.balancer = value;
    if (key == "scur") state.sessions = leading_number(value, 0);
    if (key == "weight") {
      state.weight = leading_number(value, 1);
      state.total_weight = leading_number(value.substr(value.find('/') + 1), state.weight);
    }
  }
  if (word == "NOLB") state.weight = 0;
  const bool named = !state.server.empty() && is_name(state.server) && is_name(state.balancer);
  return named ? std::optional(state) : std::nullopt;
}

std::string describe_balancer(const Load_Balancer& balancer) {
  if (!balancer.state) return balancer.address;
  const std::string& name = balancer.state->balancer;
  if (name.empty()) return balancer.address + " (" + balancer.state->server + ")";
  return name + " (" + balancer.state->server + ", " + balancer.address + ")";
}

std::string describe_drop(const Load_Balancer& balancer) {
  return "load balancer " + describe_balancer(balancer) +
         " marked this node as down while it was Primary";
}

bool checks_too_slowly(const Load_Balancer& balancer, const Timing& timing) {
  return !find_delay_below_interval(balancer, timing).empty();
}

std::string describe_longer_timing(const Timing& timing) {
  // In this order: vote_lease is always the longer one.
  const std::string raise = "raise first vote_lease and then check_delay";
  if (timing.switchover_delay == timing.check_delay) return raise;
  return "remove switchover_delay, and if necessary " + raise;
}

std::vector<std::string> find_balancer_problems(const std::vector<Load_Balancer>& balancers,
                                                const Report& node, const Timing& timing,
                                                Time now) {
  constexpr Time recent = 1h, time_to_end_sessions = 5s;
  // A client that gives up on a hung server leaves a half-closed session. Without timeout
  // server-fin, HAProxy keeps it despite shutdown-sessions.
  const bool server_hangs =
      node.server == Server::silent || node.clients_blocked.cause() == Cause::silent;
  const Time check_delay = timing.check_delay;
  const std::string cure =
      "Shorten the health check interval, or " + describe_longer_timing(timing);
  std::vector<std::string> problems;
  for (const Load_Balancer& balancer : balancers) {
    if (!balancer.is_recent()) continue;
    const std::string name = "load balancer " + describe_balancer(balancer);
    if (balancer.purpose == Check_For::neither &&
        (balancer.state || balancer.interval <= usual_check_interval)) {
      problems.push_back(
          name + " checks " + balancer.request +
          ", which returns 200 on standbys too: check /leader for writes, and /replica for reads");
    }
    if (const std::string delay = find_delay_below_interval(balancer, timing); !delay.empty()) {
      problems.push_back(
          formatted("{} checks this node every {}: after a failover it may send writes here for "
                    "longer than {}. {}",
                    name, describe_duration(*balancer.interval), delay, cure));
    }
    if (!balancer.state || !balancer.for_writes) continue;
    const auto stopped = balancer.stopped_at;
    const bool is_recent_use = !stopped || *stopped > now - recent;
    // A busy host delays each of the checks, so a small excess says nothing about their settings.
    const bool obeys_late =
        balancer.has_used_standby && balancer.used_for > 2 * timing.switchover_delay;
    if (is_recent_use && balancer.used_for > check_delay) {
      const std::string time = describe_duration(*balancer.used_for);
      problems.push_back(
          name +
          (stopped ? " sent writes here until " + time + " after the last 200 of this node, " +
                         describe_duration(now - *stopped) + " ago"
                   : " still sends writes here, " + time + " after the last 200 of this node") +
          ". That is longer than check_delay (" + print_duration(check_delay) +
          "): two nodes may have accepted writes (split brain). " + cure);
    } else if (is_recent_use && obeys_late) {
      problems.push_back(
          formatted("{} still used this standby for writes {} after its last 200. That is longer "
                    "than switchover_delay ({}). {}",
                    name, describe_duration(*balancer.used_for),
                    print_duration(timing.switchover_delay), cure));
    }
    const bool down_long = balancer.down_since && now - *balancer.down_since > time_to_end_sessions;
    if (down_long && balancer.state->sessions > 0 && balancer.status != 200 && !server_hangs) {
      problems.push_back(name + " keeps " + std::to_string(balancer.state->sessions) +
                         " write sessions open on this node, which is not a primary with a quorum: "
                         "check that on-marked-down shutdown-sessions is set there");
    }
  }
  return problems;
}

std::string describe_unreported(const std::vector<Balancer_Section>& sections) {
  std::vector<std::string> names;
  for (const Balancer_Section& section : sections) {
    if (section.section.empty()) add_once(names, section.name + " (" + section.request + ")");
  }
  if (names.empty()) return {};
  return "primgr cannot tell to which nodes these load balancers route: " + joined(names) +
         ". Check that a check for writes accepts only status 200, because a standby answers "
         "/state with 202. In HAProxy, add `http-check expect status 200` and `http-check "
         "send-state`.";
}

void Balancer_Sections::add(const std::string& node, const std::vector<Load_Balancer>& balancers) {
  for (const Load_Balancer& balancer : balancers) {
    const Server_State state = balancer.state.value_or(Server_State());
    const std::string section = state.section();
    const std::pair key(state.balancer.empty() ? balancer.address : state.balancer,
                        section.empty() ? balancer.request : section);
    constexpr std::size_t max_sections = 64;
    if (!sections_.contains(key) && sections_.size() == max_sections) continue;
    Section& known = sections_[key];
    known.section = section;
    known.request = balancer.request;
    known.for_writes |= balancer.for_writes;
    known.interval = std::max(known.interval, balancer.interval.value_or(Time::zero()));
    add_once(known.addresses, balancer.address);
    if (!balancer.is_recent()) continue;
    known.reports_use = !section.empty();
    known.sessions += state.sessions;
    known.total_weight = std::max(known.total_weight, state.total_weight);
    if (!state.up) continue;
    if (state.is_drained()) {
      add_once(known.drained, node);
      continue;
    }
    if (add_once(known.up, node)) known.weight += state.weight;
    const bool is_standby = balancer.status == 202;
    if (is_standby) add_once(known.standbys_up, node);
    if (balancer.for_writes && !is_standby) add_once(known.writes_to, node);
  }
}

// An HAProxy may report its name in one section, and not in another. `address`: of the latter.
std::string Balancer_Sections::name_at(const std::string& address) const {
  std::set<std::string> names;
  for (const auto& [key, section] : sections_) {
    const bool is_there = std::ranges::find(section.addresses, address) != section.addresses.end();
    if (!section.section.empty() && is_there) names.insert(key.first);
  }
  return names.size() == 1 ? *names.begin() : address;
}

std::vector<Balancer_Section> Balancer_Sections::list() const {
  std::vector<Balancer_Section> list;
  for (const auto& [names, section] : sections_) {
    Balancer_Section& shown = list.emplace_back(section);
    // It has a server that no node reports, as in the first seconds after the primary's daemon has
    // started. The weight of a section for reads may be that of a backup server.
    const bool uses_unknown_node = section.for_writes && section.up.empty() &&
                                   section.drained.empty() && section.total_weight > 0;
    shown.reports_use = section.reports_use && !uses_unknown_node;
    shown.name = section.section.empty() ? name_at(names.first) : names.first;
    shown.some_drained = section.weight > section.total_weight;
    std::string& problem = shown.problem;
    if (section.writes_to.size() > 1) {
      problem = "this load balancer sends writes to several nodes: " + joined(section.writes_to);
    } else if (!section.writes_to.empty() && !section.standbys_up.empty()) {
      problem = "this load balancer also sends writes to standbys (" + joined(section.standbys_up) +
                "), because it accepts status 202: add http-check expect status 200";
    }
    // Anybody can report any name.
    if (!problem.empty()) problem += "; its checks come from " + joined(section.addresses);
  }
  return list;
}

}  // namespace primgr
