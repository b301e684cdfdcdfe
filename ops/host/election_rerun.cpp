#include "ops/host/election_rerun.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <thread>

#include "base/file.hpp"
#include "base/text.hpp"
#include "config/repmgrd_times.hpp"
#include "ops/host/logins.hpp"
#include "ops/host/server.hpp"

namespace primgr::ops {

namespace {

constexpr Time rerun_poll_interval = 2s;
constexpr Time longest_prolongation = 24h;
// The value of repmgr.get_new_primary() for that notice.
constexpr const char* rerun_notice = "-2";

struct Election_State {
  bool has_notice = false;
  std::optional<Time> unseen = {};  // since repmgrd saw the upstream; none: not since the start
  Time uptime{};
};

Election_State read_election_state(const Host& host) {
  const Rows rows =
      host.try_query({login_by(host, host.repmgr.conf.conninfo),
                      "SELECT repmgr.get_new_primary(), repmgr.get_upstream_last_seen(),"
                      " extract(epoch FROM now() - pg_postmaster_start_time())::int"},
                     rerun_poll_interval)
          .rows;
  if (rows.size() != 1 || rows[0].size() != 3) return {};
  const auto unseen = whole_number<unsigned>(rows[0][1]);
  return {rows[0][0] == rerun_notice, unseen ? std::optional<Time>(*unseen * 1s) : std::nullopt,
          whole_number(rows[0][2]).value_or(0) * 1s};
}

// How many of the servers with the cluster's data answer the question with true.
std::ptrdiff_t count_affirming_servers(const Host& host, const std::string& sql) {
  std::vector<Query> queries;
  for (const Strings& row :
       host.try_query({login_by(host, host.repmgr.conf.conninfo),
                       "SELECT conninfo FROM repmgr.nodes WHERE type <> 'witness'"})
           .rows) {
    queries.push_back({login_by(host, row.at(0)), sql});
  }
  return std::ranges::count(host.queries(queries, rerun_poll_interval), Rows{{"t"}},
                            &Query_Result::rows);
}

// A standby whose repmgrd does not see its upstream is still in the election, and would wait for
// primary_notification_timeout without the notice.
void withdraw_notices(const Host& host) {
  const std::string has_notice = std::string("repmgr.get_new_primary() = ") + rerun_notice;
  const std::string sql = "SELECT repmgr.reset_voting_status() WHERE " + has_notice +
                          " AND repmgr.get_upstream_last_seen() BETWEEN 0 AND 1; SELECT " +
                          has_notice;
  // repmgrd sends the notices after this process has started, and again after each further veto.
  constexpr Time quiet = 1min;
  const Time end = boottime() + 3 * longest_prolongation;
  for (Time last_notice = boottime(); boottime() < std::min(last_notice + quiet, end);) {
    std::this_thread::sleep_for(rerun_poll_interval);
    if (count_affirming_servers(host, sql) > 0) last_notice = boottime();
  }
}

}  // namespace

std::string find_premature_election(const Host& host) {
  const Election_State state = read_election_state(host);
  const Time patience = read_times(host.repmgr.conf.settings).shortest_fault();
  if (!state.has_notice || !state.unseen || *state.unseen >= patience) return {};
  return "repmgrd saw the primary " + describe_duration(*state.unseen) +
         " ago, and is configured to wait " + describe_duration(patience) + " for it";
}

bool is_run_by_repmgrd() {
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd", error)) {
    const std::string name = std::filesystem::read_symlink(entry, error).filename();
    if (name.starts_with("repmgr_command.")) return true;
  }
  return false;
}

void prolong_veto(const Host& host, const std::function<bool()>& is_vetoed) {
  const Election_State state = read_election_state(host);
  const Time stood =
      state.unseen.value_or(state.uptime) - read_times(host.repmgr.conf.settings).shortest_fault();
  // The first vetoes return at once: they are logged, and they notify the siblings.
  if (stood < 10s) return;
  const Time end = boottime() + std::min(stood, longest_prolongation);
  while (boottime() < end && count_affirming_servers(host, "SELECT NOT pg_is_in_recovery()") == 0 &&
         is_vetoed()) {
    std::this_thread::sleep_for(rerun_poll_interval / 2);
  }
}

void withdraw_notices_in_background(const Host& host) {
  if (fork() != 0) return;
  // repmgrd waits until no process has its pipe open.
  setsid();
  const int nothing = open("/dev/null", O_RDWR);
  for (const int stream : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO}) dup2(nothing, stream);
  closefrom(STDERR_FILENO + 1);
  try {
    const Descriptor conf(open(host.repmgr.conf_path.c_str(), O_RDONLY | O_CLOEXEC));
    if (conf && flock(conf.get(), LOCK_EX | LOCK_NB) == 0) withdraw_notices(host);
  } catch (const std::exception&) {
    _exit(EXIT_FAILURE);  // the next veto starts another one
  }
  _exit(EXIT_SUCCESS);
}

void withdraw_switchover_notice(const Host& host) {
  if (has_standby_signal(host)) return;
  host.try_query({login_by(host, host.repmgr.conf.conninfo),
                  "SELECT repmgr.reset_voting_status() FROM repmgr.nodes WHERE node_id = $1 AND "
                  "type = 'witness'"
                  " AND upstream_node_id = repmgr.get_new_primary() AND upstream_node_id = "
                  "repmgr.get_upstream_node_id()",
                  {std::to_string(host.repmgr.conf.node_id)}},
                 1s);
}

}  // namespace primgr::ops
