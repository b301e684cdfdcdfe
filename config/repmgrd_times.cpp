#include "config/repmgrd_times.hpp"

#include <strings.h>

#include <algorithm>
#include <string_view>

#include "base/error.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "config/loss_limit.hpp"
#include "config/repmgr_commands.hpp"
#include "config/repmgr_conf.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

// ---- the model ----------------------------------------------------------------------------------
//
// repmgrd on a standby probes the primary every monitor_interval_secs. When a probe fails, it makes
// reconnect_attempts further attempts, sleeps for failover_delay, and holds the election. The
// winner sleeps for promote_delay and runs promote_command, which tries the old primary once more.
// The other standbys poll once a second for the winner's notification, follow it, and vote.
//
// repmgrd reads further settings, which do not change that sequence:
// - degraded_monitoring_timeout and election_rerun_interval apply only after a failed election.
// - async_query_timeout and connection_check_query matter only for a server that hangs.
// - repmgrd_standby_startup_timeout and promote_check_timeout limit waits that normally end at
//   once.
// - child_nodes_check_interval and child_nodes_disconnect_timeout only delay their command.
// - always_promote applies only to a standby that has no upstream node in repmgr.nodes.
// - monitoring_history, witness_sync_interval and log_* concern the time before a failure.
// - replication_type, repmgrd_pid_file and repmgrd_exit_on_inactive_node apply at the start.

namespace {

// A node reports its settings over HTTP, so they may have any value. These bounds keep every sum
// and product below within the range of Time.
Time from_setting(int seconds) {
  return std::chrono::seconds(std::clamp(seconds, 0, 100'000));
}
int attempts_of(const Repmgrd_Times& times) {
  return std::clamp(times.attempts, 0, 10'000);
}

// From the start of the promotion until clients can write: one standby follows, and votes.
constexpr Time promotion_and_votes = 1s;

// With standby_disconnect_on_failover, repmgrd sleeps for 5 s before it ends the WAL receiver, and
// for 2 s after. PostgreSQL starts the receiver once more, which costs another 2 s.
constexpr Time ending_wal_receiver = 9s;

// How long libpq tries to connect to a lost host. A limit of zero is not set.
Time connecting_time(Time connect_timeout, Time user_timeout) {
  Time time = from_setting(100'000);
  if (connect_timeout > 0s) time = std::min(time, std::max(connect_timeout, usual_connect_timeout));
  return user_timeout > 0s ? std::min(time, user_timeout) : time;
}

// repmgr adds a connect_timeout of its own for the attempts, but not for the probe before them.
Time attempt_timeout(const Repmgrd_Times& times) {
  return connecting_time(std::max(times.connect_timeout, usual_connect_timeout),
                         times.user_timeout);
}

// A limit applies to each address of the lost host in turn.
Time for_all_addresses(const Repmgrd_Times& times, Time limit) {
  return std::clamp(times.addresses, 1, 100) * limit;
}

// From the failed probe until the election, if each attempt to connect takes `attempt`.
Time until_election(const Repmgrd_Times& times, Time attempt) {
  const int attempts = attempts_of(times);
  const Time interval = from_setting(times.interval);
  Time sleeps = std::max(attempts - 1, 0) * interval;
  if (times.loop_sync) {
    // repmgrd then also sleeps after the last attempt. After a slow attempt, it sleeps for the
    // duration of that attempt modulo the interval.
    const Time whole = std::chrono::floor<std::chrono::seconds>(attempt);
    sleeps = attempts * (whole == 0s || interval == 0s ? interval : whole % interval);
  }
  return attempts * attempt + sleeps + from_setting(times.failover_delay);
}

// The write downtime if the probe that fails takes `probe`, and each later attempt `attempt`.
Time write_downtime(const Repmgrd_Times& times, Time probe, Time attempt) {
  const Time detection = from_setting(times.monitor) / 2 + probe;
  const Time until_promotion =
      detection + until_election(times, attempt) + from_setting(times.promote_delay) + attempt;
  // Replay goes on while repmgrd waits.
  return std::max(until_promotion, std::min(times.replay, from_setting(100'000))) +
         from_setting(times.promote_sleep) + promotion_and_votes;
}

// What standby_disconnect_on_failover adds if the host is lost. After a crash it adds nothing,
// because the WAL receivers have ended already. The first standby that finishes enables its
// receiver again. One that has not finished by then sees that receiver, and waits for the whole
// timeout. That is a race, and this is its longer outcome.
Time disconnecting(const Repmgrd_Times& times) {
  if (!times.disconnect_timeout) return 0s;
  return ending_wal_receiver + (times.standbys > 1 ? from_setting(*times.disconnect_timeout) : 0s);
}

// The write downtime if the veto waits in vain for up to `wait` after the failure.
Time after_veto_has_waited(const Repmgrd_Times& times, Time wait) {
  if (!times.asks_primgr) return 0s;
  return std::min(wait, times.restart_patience() - from_setting(times.monitor) / 2) +
         from_setting(times.promote_delay) + from_setting(times.promote_sleep) +
         promotion_and_votes;
}

}  // namespace

Time Repmgrd_Times::after_crash() const {
  const bool is_awaited = restart_delay && *restart_delay < restart_patience();
  const Time awaited =
      is_awaited ? after_veto_has_waited(*this, *restart_delay + time_to_restart) : 0s;
  return std::max({write_downtime(*this, 0s, 0s), check_delay, awaited});
}

// After each successful probe, repmgrd sends a query on its old connection. If the host vanishes
// at that moment, only tcp_user_timeout ends the wait.
std::optional<Time> Repmgrd_Times::after_lost_host() const {
  if (user_timeout <= 0s) return std::nullopt;
  // A probe by query begins with a cancel request, to which connect_timeout does not apply.
  const Time cancel = checks_by_query ? connecting_time(0s, user_timeout) : 0s;
  const Time probe =
      cancel + for_all_addresses(*this, connecting_time(connect_timeout, user_timeout));
  const Time attempt = for_all_addresses(*this, attempt_timeout(*this));
  return std::max(write_downtime(*this, probe, attempt) + disconnecting(*this), vote_lease);
}

std::vector<std::string> Repmgrd_Times::unknowns() const {
  std::vector<std::string> names = commands;
  // Whether the election is cancelled then depends on when each node probed last.
  if (consensus && !fits_consensus()) names.emplace_back("primary_visibility_consensus");
  // A standby that has given up waiting for the winner finds it later, or terminates.
  const Time winner_needs = from_setting(promote_delay) +
                            for_all_addresses(*this, attempt_timeout(*this)) +
                            from_setting(promote_sleep);
  if (from_setting(notification_timeout) < winner_needs) {
    names.emplace_back("primary_notification_timeout");
  }
  return names;
}

Time Repmgrd_Times::shortest_fault() const {
  return until_election(*this, 0s) + from_setting(promote_delay);
}

Time Repmgrd_Times::restart_patience() const {
  const Time attempt = attempt_timeout(*this);
  const Time as_lost_host =
      from_setting(monitor) / 2 + until_election(*this, attempt) + 2 * attempt;
  return std::min(as_lost_host, longest_validation());
}

Time Repmgrd_Times::longest_validation() const {
  constexpr Time promotion_and_notice = 5s;
  return until_election(*this, 0s) + from_setting(notification_timeout) -
         from_setting(promote_delay) - promotion_and_notice;
}

Time Repmgrd_Times::shortest_fatal_restart() const {
  const Time awaited = std::chrono::floor<std::chrono::seconds>(restart_patience()) -
                       from_setting(monitor) + from_setting(promote_delay);
  return asks_primgr ? std::max(shortest_fault(), awaited) : shortest_fault();
}

// The election begins if the probe and all attempts fail. An attempt sends its last SYN one second
// before it gives up.
Time Repmgrd_Times::shortest_fatal_interruption() const {
  const Time attempt = attempt_timeout(*this);
  return attempt + until_election(*this, attempt) - from_setting(failover_delay) - 1s;
}

Time Repmgrd_Times::after_failed_restart() const {
  return std::max(after_crash(), after_veto_has_waited(*this, restart_patience()));
}

Time Repmgrd_Times::longest_failover() const {
  const Time attempt = for_all_addresses(*this, attempt_timeout(*this));
  constexpr Time reserve = 3s;
  return write_downtime(*this, attempt, attempt) + disconnecting(*this) +
         from_setting(monitor) / 2 + reserve;
}

bool Repmgrd_Times::fits_consensus() const {
  return until_election(*this, 0s) >= 2 * from_setting(monitor);
}

int Child_Node_Limits::required(int registered) const {
  if (min_connected > 0) return min_connected;
  return min_disconnected > 0 ? registered - min_disconnected + 1 : 1;
}

// ---- reading repmgr.conf ------------------------------------------------------------------------

namespace {

std::string setting_text(const Repmgr_Settings& settings, const char* name) {
  const auto found = settings.find(name);
  return found == settings.end() ? "" : found->second;
}

int setting_number(const Repmgr_Settings& settings, const char* name, int otherwise,
                   int least = 0) {
  const int number = repmgr_number(setting_text(settings, name)).value_or(-1);
  return number < least ? otherwise : number;
}

// Whether event_notification_command runs for an event that precedes the first write.
bool notifies_during_failover(const Repmgr_Settings& settings) {
  const std::string events = setting_text(settings, "event_notifications");
  return events.empty() || std::ranges::any_of(split(events, ','), [](const std::string& name) {
           const std::string_view event = trimmed(name);
           return event == "repmgrd_upstream_disconnect" || event == "standby_promote" ||
                  event == "repmgrd_failover_promote";
         });
}

// The settings whose command is not one of those whose duration is known.
std::vector<std::string> operator_commands(const Repmgr_Settings& settings) {
  std::vector<std::string> names;
  const auto add_unless = [&](const char* name, const auto& is_known) {
    const std::string command = setting_text(settings, name);
    if (!command.empty() && !is_known(command)) names.emplace_back(name);
  };
  add_unless(validation_key, [](const std::string& command) {
    return read_validation_command(command).operators_own.empty();
  });
  add_unless("promote_command", is_plain_promote);
  add_unless("service_promote_command", waits_for_promotion);
  add_unless("follow_command", is_plain_follow);
  add_unless("event_notification_command", [&](const std::string& command) {
    return is_plain_look(command) || !notifies_during_failover(settings);
  });
  // The vote of a standby then waits for a restart of its server.
  if (setting_is_on(settings, "standby_follow_restart")) {
    names.emplace_back("standby_follow_restart");
  }
  return names;
}

}  // namespace

Repmgrd_Times read_times(const Repmgr_Settings& settings) {
  Repmgrd_Times times;
  times.attempts = setting_number(settings, "reconnect_attempts", times.attempts);
  times.interval = setting_number(settings, "reconnect_interval", times.interval);
  times.monitor = setting_number(settings, "monitor_interval_secs", times.monitor, 1);
  const Node limits = conninfo_host(setting_text(settings, "conninfo"));
  times.connect_timeout = from_seconds(limits.connect_timeout.value_or(0));
  times.user_timeout = from_seconds(limits.user_timeout.value_or(0));
  times.loop_sync = setting_is_on(settings, "reconnect_loop_sync");
  times.checks_by_query =
      strcasecmp(setting_text(settings, "connection_check_type").c_str(), "query") == 0;
  times.consensus = setting_is_on(settings, "primary_visibility_consensus");
  times.failover_delay = setting_number(settings, "failover_delay", 0);
  times.promote_delay = setting_number(settings, "promote_delay", 0);
  times.promote_sleep = setting_number(settings, "promote_check_interval", times.promote_sleep, 1);
  if (!setting_text(settings, "service_promote_command").empty()) times.promote_sleep = 0;
  times.notification_timeout =
      setting_number(settings, "primary_notification_timeout", times.notification_timeout);
  if (setting_is_on(settings, "standby_disconnect_on_failover")) {
    times.disconnect_timeout = setting_number(settings, "sibling_nodes_disconnect_timeout", 30);
  }
  times.commands = operator_commands(settings);
  times.asks_primgr = read_validation_command(setting_text(settings, validation_key)).asks_primgr();
  return times;
}

std::optional<Child_Node_Limits> read_child_node_limits(const Repmgr_Settings& settings) {
  if (setting_text(settings, "child_nodes_disconnect_command").empty()) return std::nullopt;
  return Child_Node_Limits{setting_number(settings, "child_nodes_connected_min_count", 0),
                           setting_number(settings, "child_nodes_disconnect_min_count", 0),
                           setting_is_on(settings, "child_nodes_connected_include_witness")};
}

bool setting_is_on(const Repmgr_Settings& settings, const char* name) {
  const std::string value = setting_text(settings, name);
  const auto words = {"on", "true", "yes", "1"};
  return std::ranges::any_of(
      words, [&](const char* word) { return strcasecmp(value.c_str(), word) == 0; });
}

// ---- --outage -----------------------------------------------------------------------------------

std::optional<Repmgrd_Times> times_for(Time outage) {
  if (outage < shortest_outage) return std::nullopt;
  Repmgrd_Times times{1, 1, outage < 30s ? 1 : 2, usual_connect_timeout, usual_user_timeout};
  times.promote_sleep = 0;  // --setup sets service_promote_command
  // The estimate is a mean, so a second is kept in reserve. The most attempts that leave room for
  // an interval are best: they notice soonest that the primary is back.
  constexpr Time reserve = 1s;
  for (times.attempts = 6; times.attempts > 1; --times.attempts) {
    times.interval = 0;
    const Time left = outage - reserve - *times.after_lost_host();
    times.interval = static_cast<int>(left / 1s) / (times.attempts - 1);
    if (times.interval > 0 && times.fits_consensus()) return times;
  }
  // The shortest outages have room for neither the reserve nor primary_visibility_consensus.
  times.attempts = 2;
  times.interval = 1;
  if (*times.after_lost_host() > outage) times.attempts = 1;
  return times;
}

Repmgr_Settings settings_for_outage(Time outage, const Repmgr_Settings& present) {
  const auto times = times_for(outage);
  if (!times) throw Input_Error("--outage: the minimum is " + print_duration(shortest_outage));
  Repmgr_Settings wanted = {{"reconnect_attempts", std::to_string(times->attempts)},
                            {"reconnect_interval", std::to_string(times->interval)},
                            {"monitor_interval_secs", std::to_string(times->monitor)}};
  Repmgr_Settings together = wanted;
  together.insert(present.begin(), present.end());
  const Repmgrd_Times result = read_times(together);
  if (!result.consensus || result.fits_consensus()) return wanted;
  Time fitting = shortest_outage;
  while (!times_for(fitting)->fits_consensus()) fitting += 1s;
  throw Input_Error("--outage " + print_duration(outage) +
                    ": with primary_visibility_consensus, repmgrd would cancel a failover that "
                    "begins so soon after a crash. Use --outage " +
                    print_duration(fitting) +
                    " or longer, or turn that setting off in repmgr.conf");
}

}  // namespace primgr
