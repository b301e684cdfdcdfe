#include "cli/watch_repmgrd.hpp"

#include <sys/prctl.h>
#include <unistd.h>

#include <filesystem>
#include <iostream>
#include <thread>
#include <utility>

#include "base/text.hpp"
#include "cluster/failover/promotion.hpp"
#include "ops/host/inspection/repmgrd_process.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/repmgrd/repmgrd_memory.hpp"
#include "ops/host/repmgrd/stranded_standby.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr {

namespace {

constexpr Time repmgrd_watch_interval = 2s;
// A command that has failed will probably fail again.
constexpr Time pause_after_command = 10s;

bool is_program_replaced() {
  std::error_code error;
  return std::filesystem::read_symlink("/proc/self/exe", error).string().ends_with(" (deleted)");
}

class Repmgrd_Watch {
 public:
  explicit Repmgrd_Watch(std::string config_file) : config_file_(std::move(config_file)) {}

  // Returns how long to sleep until the next one.
  Time tick() try {
    const ops::Host host = ops::inspect_configuration(config_file_);
    const int postmaster = ops::find_postmaster(host);
    if (postmaster == 0 && std::exchange(was_cascading_, false))
      report(ops::start_after_timeline_switch(with_environment(host)));
    if (!needs_watching(host, postmaster)) {
      reader_.close();
      return repmgrd_watch_interval;
    }
    const std::optional<Repmgrd_State> state = reader_.read(host);
    if (!state) return repmgrd_watch_interval;
    primary_postmaster_ = state->writes() ? postmaster : 0;
    return assist(host, reader_.login(), *state);
  } catch (const std::runtime_error& error) {
    if (std::exchange(last_error_, error.what()) != error.what())
      report(ops::without_passwords(error.what()));
    return pause_after_command;
  }

 private:
  static void report(const std::string& event) {
    if (!event.empty()) std::cerr << printable(event) << '\n';
  }

  // `done` is empty if no command was run. Returns how long to sleep.
  static Time report_command(const std::string& done) {
    report(done);
    return done.empty() ? repmgrd_watch_interval : pause_after_command;
  }

  // A primary has no use for notices, and becomes a standby only by a restart. A smart shutdown
  // waits for every session.
  bool needs_watching(const ops::Host& host, int postmaster) const {
    if (postmaster == 0) return false;
    if (postmaster == primary_postmaster_ && !ops::has_standby_signal(host)) return false;
    const std::string status = ops::read_pid_file(host).status;
    return status == "ready" || status == "standby";
  }

  // A start script may set variables that no file of the unit shows, so they are noted while
  // repmgrd runs.
  void note_environment(const ops::Host& host, const Repmgrd_State& state) {
    if (state.runs && !has_run_)
      last_environment_ = ops::find_repmgrd_environment(host.postgres.owner, host.repmgr.conf_path);
    has_run_ = state.runs;
  }

  // Adds repmgrd's environment: follow_command may need its PATH, and a login to another node its
  // PGPASSFILE. Reading it takes a full inspection of the host, which is too costly for every tick.
  ops::Host with_environment(ops::Host host) {
    if (!environment_) environment_ = ops::inspect_host(config_file_, true).repmgrd.environment;
    host.repmgrd.environment = *environment_;
    host.repmgrd.environment.insert(last_environment_.begin(), last_environment_.end());
    return host;
  }

  Time assist(const ops::Host& host, const ops::Login& own, const Repmgrd_State& state) {
    was_cascading_ = state.is_cascading;
    note_environment(host, state);
    if (std::exchange(notice_, state.notice) != state.notice) notice_seen_ = boottime();
    switch (choose_assistance(host, own, state, boottime() - notice_seen_)) {
      case Assistance::withdraw_notice:
        if (ops::withdraw_notice(host, own, std::exchange(notice_, std::nullopt).value_or(0)))
          report("Withdrew a notice that an earlier election had left for repmgrd.");
        break;
      case Assistance::rerun_election:
        if (ops::send_rerun_notice(with_environment(host), own)) {
          report("Told repmgrd to repeat its election, because it has not seen the primary for " +
                 describe_duration(state.time_without_upstream()) + ".");
        }
        break;
      case Assistance::follow:
        return report_command(ops::follow_without_repmgrd(with_environment(host), own));
      case Assistance::register_witness:
        return report_command(
            ops::register_witness(with_environment(host), own, state.notice.value_or(0)));
      case Assistance::none:
        environment_.reset();
        break;
    }
    return repmgrd_watch_interval;
  }

  const std::string config_file_;
  ops::Repmgrd_Reader reader_;
  int primary_postmaster_ = 0;                   // its process ID, if the server is the primary
  std::optional<ops::Environment> environment_;  // kept while repmgrd needs help
  ops::Environment last_environment_;            // of the repmgrd that ran last
  bool has_run_ = false;                         // repmgrd, at the last tick
  std::optional<int> notice_;
  Time notice_seen_{};  // for the first time
  bool was_cascading_ = false;
  std::string last_error_;
};

}  // namespace

Assistance choose_assistance(const ops::Host& host, const ops::Login& own,
                             const Repmgrd_State& state, Time notice_age) {
  Repmgrd_Times times = read_times(host.repmgr.conf.settings);
  const Assistance assistance = find_assistance(state, times, notice_age);
  if (assistance != Assistance::rerun_election) return assistance;
  // A notice in the middle of a failover would delay it.
  for (const ops::Registered_Node& node : ops::read_other_nodes(host, own)) {
    if (node.id != state.primary_id) continue;
    const Node primary = conninfo_host(node.conninfo);
    times = with_limits_of(primary, times);
    times.addresses = host.addresses(host.postgres.owner, primary);
  }
  return find_assistance(state, times, notice_age);
}

int run_repmgrd_watch(const Options& options) {
  const ops::User owner = ops::inspect_configuration(options.config_file).postgres.owner;
  if (geteuid() != owner.uid)
    throw std::runtime_error("--look --watch: run this command as " + owner.name);
  // So that `pgrep -x primgr` still finds only the daemon.
  prctl(PR_SET_NAME, "primgr-watch");
  Repmgrd_Watch watch(options.config_file);
  while (!is_program_replaced()) std::this_thread::sleep_for(watch.tick());
  return 0;
}

}  // namespace primgr
