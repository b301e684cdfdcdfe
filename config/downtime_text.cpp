// The sentences that tell an operator what repmgrd's times mean for clients.

#include <algorithm>
#include <cmath>

#include "base/format.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "config/repmgrd_times.hpp"

namespace primgr {

namespace {

std::string whole_seconds(Time time) {
  return std::to_string(std::llround(in_seconds(time))) + " s";
}

// The settings that lengthen a failover and that --outage does not change.
std::vector<std::string> added_delays(const Repmgrd_Times& times) {
  std::vector<std::string> names;
  if (times.disconnect_timeout) names.emplace_back("standby_disconnect_on_failover");
  if (times.failover_delay > 0) names.emplace_back("failover_delay");
  if (times.promote_delay > 0) names.emplace_back("promote_delay");
  if (times.loop_sync) names.emplace_back("reconnect_loop_sync");
  if (times.checks_by_query) names.emplace_back("connection_check_type");
  return names;
}

std::string describe_unknowns(const std::vector<std::string>& unknowns) {
  const bool can_refuse = std::ranges::any_of(unknowns, [](const std::string& name) {
    return name == "failover_validation_command" || name == "primary_visibility_consensus";
  });
  return std::string(" primgr cannot estimate how much longer it takes") +
         (can_refuse ? ", or whether repmgrd promotes at all" : "") + ": that depends on " +
         joined(unknowns) + ".";
}

bool is_restarted_in_time(const Repmgrd_Times& times) {
  return times.restart_delay && *times.restart_delay + 1s <= times.shortest_fatal_restart();
}

// Ends in a space, unless it is empty.
std::string describe_crash_recovery(const Repmgrd_Times& times) {
  if (!times.restart_delay) return {};
  const bool is_delayed = *times.restart_delay >= 1s;
  const std::string restart = "A crashed server is restarted" +
                              (is_delayed ? " after " + whole_seconds(*times.restart_delay) : "");
  if (!is_restarted_in_time(times)) return restart + ", but repmgrd may replace it first. ";
  return formatted("{}, which costs only {}its recovery and no commits if it is back within {}. ",
                   restart, is_delayed ? "that time and " : "",
                   whole_seconds(times.shortest_fatal_restart()));
}

std::string describe_restart(const Repmgrd_Times& times) {
  const Time fault = times.shortest_fatal_restart();
  if (fault > times.shortest_fault()) {
    return "A restart or a crash recovery of the primary causes no failover if it takes less "
           "than " +
           whole_seconds(fault) + ". Run `repmgr service pause` before a longer one.";
  }
  return (fault < 1s
              ? "Any restart of PostgreSQL on the primary can trigger a failover"
              : "A restart of PostgreSQL on the primary can trigger a failover if it takes " +
                    whole_seconds(fault)) +
         ", so run `repmgr service pause` before a planned one.";
}

}  // namespace

std::string describe_downtime(const Repmgrd_Times& times, bool uses_setup) {
  const std::string crash =
      whole_seconds(times.after_crash()) +
      (is_restarted_in_time(times) ? " if it cannot start" : " after a crash");
  const auto lost = times.after_lost_host();
  const std::vector<std::string> unknowns = times.unknowns();
  const std::string no_limit = "perhaps for a quarter of an hour";
  std::string text = describe_crash_recovery(times);
  if (unknowns.empty()) {
    text += "Writes stop for about " + crash + ", and " +
            (lost ? "for " + whole_seconds(*lost) : no_limit) + " if the host is lost.";
  } else {
    text += formatted("Writes stop for at least {}, and {} after the loss of the host.{}", crash,
                      lost ? "for at least " + whole_seconds(*lost) : no_limit,
                      describe_unknowns(unknowns));
  }
  if (lost && times.addresses > 1) {
    text += " That includes a timeout for each of the primary's " +
            std::to_string(times.addresses) + " addresses in every attempt to connect. " +
            use_one_address;
  }
  Repmgrd_Times without_replay = times;
  without_replay.replay = 0s;
  if (times.after_crash() >= without_replay.after_crash() + 1s) {
    return text + " That includes " + whole_seconds(times.replay) +
           " in which a lagging standby replays its WAL.";
  }
  if (const auto delays = added_delays(times); !delays.empty()) {
    return text + " That includes the time added by " + joined(delays) +
           ", which --outage does not change.";
  }
  const Time outage =
      std::max<Time>(suggested_outage, std::chrono::ceil<std::chrono::seconds>(times.vote_lease));
  constexpr Time small_gain = 5s;
  if (!uses_setup || times.addresses > 1 || (lost && *lost <= outage + small_gain)) return text;
  return formatted("{} `primgr --setup --outage {}` on each node reduces that to {}.", text,
                   print_duration(outage), whole_seconds(outage));
}

std::string describe_failover(const Repmgrd_Times& times, bool is_witness) {
  return "If the primary fails: " + describe_downtime(times) + "\n" +
         (is_witness ? "" : describe_restart(times) + "\n") +
         "These settings need a network that is never interrupted for " +
         whole_seconds(times.shortest_fatal_interruption()) +
         " or longer, with round trips of up to 50 ms and at most 1 % packet loss.\n"
         "Each node needs the same settings.";
}

}  // namespace primgr
