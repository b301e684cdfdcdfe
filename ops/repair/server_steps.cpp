#include "ops/repair/server_steps.hpp"

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

// Whether systemd is to start and stop the server. It is not if repmgr.conf has a command of the
// administrator's that does something else.
bool is_controlled_by_unit(const Host& host) {
  const Unit& unit = host.postgres.unit;
  const std::string command = host.repmgr.conf.value("service_start_command");
  const bool is_equivalent =
      command.empty() || command.contains(unit.name) || command.contains("pg_ctlcluster");
  return host.is_root && unit.exists && is_equivalent;
}

void add_stop_without_server(const Host& host, const Stop_Server& stop, Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (may_run(host)) {
    plan.add(Action{"Cancel systemd's pending start of PostgreSQL, or stop it if it has started",
                    postgres.owner, stop});
  }
  if (postgres.data.has_stale_pid_file) {
    plan.add(Action{"Remove postmaster.pid, which names an unrelated process", postgres.owner,
                    Remove_Pid_File{postgres.data_directory + "/postmaster.pid"}});
  }
}

constexpr Stop_Server immediate_stop{7s, true};

}  // namespace

void check_data_directory(const Host& host, Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (postgres.data_directory.empty()) {
    throw Plan_Error(host.repmgr.conf_path + " has no data_directory.");
  }
  if (!postgres.data.error.empty()) {
    throw Plan_Error("The data directory " + postgres.data_directory +
                     " cannot be read: " + postgres.data.error + ". Check whether its disk hangs.");
  }
  const std::string& owner = postgres.owner.name;
  // The server's owner chooses this path, and may replace any part of it with a link. So root does
  // not change its owner, and no command is suggested that would.
  if (!postgres.data.foreign_file.empty()) {
    throw Plan_Error(
        formatted("{} belongs to {}, so PostgreSQL, which runs as {}, cannot use it. If these "
                  "really are the server's files, make {} their owner.",
                  postgres.data.foreign_file, postgres.data.foreign_owner, owner, owner));
  }
  host.server_program("pg_controldata");  // without it, any directory would seem to be empty
  plan.checks.push_back(postgres.data_directory + " belongs to " + owner);
}

bool has_own_configuration(const Host& host) {
  const Postgres& postgres = host.postgres;
  return postgres.data.control && !postgres.data.has_files_aside &&
         !postgres.data.has_interrupted_rewind;
}

void check_configuration(const Host& host, Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (postgres.config_file.empty()) {
    plan.add(Unchecked{"the configuration of PostgreSQL, because its file is not known"});
    return;
  }
  const Program_Result parsed = show_setting(host, "port", {});
  if (!parsed.succeeded()) {
    fail_with_log("PostgreSQL rejects its configuration (" + postgres.config_file +
                      ", or a file that it includes).",
                  last_lines(parsed.output));
  }
  plan.checks.push_back("PostgreSQL accepts " + postgres.config_file);
}

std::string read_archive_command(const Host& host) {
  const std::string command = read_server_setting(host, "archive_command");
  const bool is_used =
      command != "(disabled)" && read_server_setting(host, "archive_library").empty();
  return is_used ? command : "";
}

std::string read_restore_command(const Host& host) {
  return has_own_configuration(host) ? read_server_setting(host, "restore_command") : "";
}

bool may_run(const Host& host) {
  return host.postgres.pid != 0 || host.postgres.unit.is_pending;
}

void add_stop(const Host& host, Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (postgres.pid == 0) return add_stop_without_server(host, {2min}, plan);
  // A server that does not answer would not finish a fast shutdown either.
  const Time patience = host.try_query({local_login(host)}).logged_in ? 2min : Time(3s);
  plan.stops_server = true;
  plan.add(Action{"Stop PostgreSQL, by force if it does not shut down", postgres.owner,
                  Stop_Server{patience}});
}

void add_immediate_stop(const Host& host, Plan& plan) {
  plan.stops_server = true;
  plan.add(Action{"Stop PostgreSQL immediately, without a checkpoint", host.postgres.owner,
                  immediate_stop});
}

void add_stop_keeping_wal(const Repair_Context& context, Plan& plan) {
  const Evidence& evidence = context.evidence;
  const bool was_writer = evidence.control && !evidence.control->was_in_recovery;
  if (was_writer && evidence.self.role == Server_Evidence::Role::stopped)
    return add_stop_without_server(context.host, immediate_stop, plan);
  const bool is_writer = evidence.self.role == Server_Evidence::Role::silent
                             ? was_writer
                             : evidence.self.role == Server_Evidence::Role::writer;
  (is_writer ? add_immediate_stop : add_stop)(context.host, plan);
}

void add_start(const Host& host, Plan& plan, bool was_rewound) {
  const bool by_unit = is_controlled_by_unit(host);
  // `start` would do nothing if systemd still takes the unit for active.
  const Strings command = by_unit ? Strings{"systemctl", "restart", host.postgres.unit.name}
                                  : host.repmgr_command({"node", "service", "--action=start"});
  plan.add(Action{"Start PostgreSQL", by_unit ? User() : host.postgres.owner,
                  Start_Server{command, by_unit, was_rewound}});
}

int find_abandoned_timeline(const Host& host, int timeline, Plan& plan) {
  const Postgres& postgres = host.postgres;
  const std::string name = history_file_name(timeline + 1);
  const std::string command = read_server_setting(host, "restore_command");
  // A rewind or a clone removes the history file of this node's own timeline.
  const bool has_copy =
      postgres.data.control && postgres.data.control->timeline <= timeline &&
      host.file(postgres.owner, postgres.data_directory + "/pg_wal/" + name).exists;
  if (!has_copy && !is_suspended(command)) {
    const auto history = fetch_history(host, command, timeline + 1);
    if (!history) {
      plan.add(
          Unchecked{"whether the archive has an abandoned timeline, because restore_command does "
                    "not answer in time"});
    }
    if (!history || history->empty()) return 0;
  }
  if (postgres.version >= 14) return timeline + 1;  // a reload changes restore_command
  throw Plan_Error(host.name() + " would not start as a standby, because " + name +
                   " is of a timeline that the primary has never been on. Move the files of that "
                   "timeline out of the archive, and delete that file in pg_wal on each standby.");
}

int find_timeline_to_hide(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Evidence& evidence = context.evidence;
  const Server_Evidence* writer = find_only_writer(evidence);
  const bool can_follow = writer && evidence.has_standby_signal && evidence.control &&
                          evidence.control->timeline <= writer->timeline;
  if (!can_follow) return 0;
  if (!is_named_by_majority(evidence, *writer)) {
    const std::string command = read_server_setting(host, "restore_command");
    if (!is_suspended(command) && !has_replayed_past_fork(host, command, writer->timeline + 1))
      return 0;
  }
  return find_abandoned_timeline(host, writer->timeline, plan);
}

void add_standby_start(const Host& host, int abandoned_timeline, Plan& plan, bool was_rewound) {
  if (abandoned_timeline == 0) return add_start(host, plan, was_rewound);
  const std::string abandoned_history = history_file_name(abandoned_timeline);
  const User& owner = host.postgres.owner;
  plan.add(Action{
      "Keep restore_command from fetching " + abandoned_history + " of an abandoned timeline",
      owner, Hide_Timeline{abandoned_timeline}});
  add_start(host, plan, was_rewound);
  plan.add(Action{"Let restore_command fetch all files again", owner, Resume_Restore_Command{}});
  add_reload(host, plan);
  plan.note("While the archive has " + abandoned_history +
            ", only a repair can start this standby. primgr --status says when to move the "
            "files of that timeline out of the archive.");
}

void add_reload(const Host& host, Plan& plan) {
  plan.add(Action{"Let PostgreSQL read its configuration again", host.postgres.owner,
                  Run_Sql{{local_login(host), "SELECT pg_reload_conf()"}}});
}

void add_pause_if_replaceable(const Repair_Context& context, bool pauses, Plan& plan) {
  const Node_Status& self = *context.advice.on;
  if (!self.writes()) return;
  for (const Node_Status* standby : context.view.standbys_that_would_replace(self)) {
    const std::string& name = standby->row.name;
    // Without --setup, a host has the addresses only from its own server, which is the one that
    // admits no login. The restart is the way out, and the votes protect it without a pause.
    if (context.advice.repair == Repair::restart && !context.evidence.find(name)) {
      if (pauses) {
        plan.warnings.push_back("repmgrd on " + name +
                                " is not paused, because its address is not "
                                "known. It may promote that standby during the restart.");
      }
      continue;
    }
    plan.add(Action{
        pauses ? "Pause repmgrd on " + name + ", which would promote that standby"
               : "Unpause repmgrd on " + name,
        context.host.postgres.owner,
        Run_Sql{{login_to(context, *standby), pauses ? "SELECT repmgr.repmgrd_pause(true)"
                                                     : "SELECT repmgr.repmgrd_pause(false)"}}});
  }
}

void add_repmgr(const Host& host, const std::string& description, const Strings& arguments,
                const Environment& environment, const std::string& failure, Plan& plan,
                Time limit) {
  plan.add(Action{description, host.postgres.owner,
                  Run_Program{host.repmgr_command(arguments), environment, limit, failure}});
}

}  // namespace primgr::ops
