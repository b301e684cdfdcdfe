#include "ops/repair/server_steps.hpp"

#include "base/text.hpp"
#include "cluster/objections.hpp"
#include "ops/host/diverged_wal.hpp"
#include "ops/host/logins.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

// Whether systemd is to start and stop the server. It is not if repmgr.conf has a command of the
// administrator's that does something else.
bool is_controlled_by_unit(const Host& host) {
  const Unit& unit = host.postgres.unit;
  const std::string command = host.repmgr.conf.value("service_start_command");
  const bool is_equivalent = command.empty() || command.find(unit.name) != std::string::npos ||
                             command.find("pg_ctlcluster") != std::string::npos;
  return host.is_root && unit.exists && is_equivalent;
}

// `postgres -C` reads the configuration files, and needs no running server.
Program_Result show_setting(const Host& host, const std::string& name, const Strings& options) {
  const Postgres& postgres = host.postgres;
  Strings command = {
      host.server_program("postgres"),      "-C", name, "-D", postgres.data_directory, "-c",
      "config_file=" + postgres.config_file};
  command.insert(command.end(), options.begin(), options.end());
  return host.run(postgres.owner, command, {}, inspection_limit);
}

}  // namespace

void check_data_directory(const Host& host, Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (postgres.data_directory.empty()) {
    throw Plan_Error(host.repmgr.conf_path + " has no data_directory.");
  }
  const std::string& owner = postgres.owner.name;
  // The server's owner chooses this path, and may replace any part of it with a link. So root does
  // not change its owner, and no command is suggested that would.
  if (!postgres.data.foreign_file.empty()) {
    throw Plan_Error(postgres.data.foreign_file + " belongs to " + postgres.data.foreign_owner +
                     ", so PostgreSQL, which runs as " + owner +
                     ", cannot use it. If these really are the server's files, make " + owner +
                     " their owner.");
  }
  host.server_program("pg_controldata");  // without it, any directory would seem to be empty
  plan.checks.push_back(postgres.data_directory + " belongs to " + owner);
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

std::string read_server_setting(const Host& host, const std::string& name) {
  const Postgres& postgres = host.postgres;
  if (postgres.database) return postgres.database->setting(name);
  if (postgres.config_file.empty()) return {};
  const Program_Result shown = show_setting(host, name, {"-c", "log_min_messages=fatal"});
  return shown.succeeded() ? split(shown.output, '\n').front() : "";
}

void add_archiving(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Postgres& postgres = host.postgres;
  if (postgres.data.unarchived == 0) return;
  std::string command = read_server_setting(host, "archive_command");
  if (command == "(disabled)" || !read_server_setting(host, "archive_library").empty())
    command.clear();
  if (!may_archive(context.view, context.advice, context.evidence)) command.clear();
  const std::string keep = postgres.owner.home + "/primgr-unarchived-" + host.stamp;
  plan.add(Action{"Archive the WAL that waits for the archiver", postgres.owner,
                  Archive_Wal{command, keep}});
  plan.note("If the directory " + keep +
            " exists, it has WAL that could not be archived. Copy it to the archive, or take a new "
            "base backup.");
}

void add_loss_record(const Repair_Context& context, const std::optional<std::string>& moved_to,
                     Plan& plan) {
  const Host& host = context.host;
  const std::string& other = context.advice.other->row.name;
  const std::optional<Timeline_End> fork = find_fork(context.evidence, other);
  if (!fork || !context.evidence.control || context.evidence.has_interrupted_rewind) {
    plan.add(Unchecked{"how many commits exist only on " + host.name()});
    return;
  }
  const Diverged_Commits commits = count_diverged_commits(host, *context.evidence.control, *fork);
  const std::string position = print_lsn(fork->position);
  const std::string kept_in =
      moved_to.value_or(host.postgres.owner.home + "/primgr-diverged-" +
                        std::to_string(fork->timeline) + "-" + joined(split(position, '/'), "-"));
  const bool is_running = host.postgres.pid != 0;
  std::erase(plan.warnings, context.advice.risk());
  if (commits.count == 0U) {
    plan.checks.push_back("no commit exists only on " + host.name() +
                          (is_running ? " so far" : ""));
    if (!is_running) return;
  } else {
    plan.warnings.push_back(
        "This discards what exists only on " + host.name() + ": " + commits.describe() +
        (is_running ? ", and what it commits until it is stopped." : ".") +
        (kept_in.empty() ? "" : " The WAL after " + position + " is kept in " + kept_in + "."));
    const Loss_Limit limit = host.loss_limit();
    if (limit && holds_protected_wal(context.evidence, other, *limit)) {
      plan.loss = Loss::beyond_limit;
      plan.warnings.push_back(
          "Clients may have been told that these commits are safe: --max-loss is " +
          print_loss_limit(limit) + ", and " + other + " has no quorum.");
    }
  }
  plan.add(Action{
      moved_to ? "Record the commits that are discarded"
               : "Keep the WAL of any commits that are discarded in " + kept_in,
      host.postgres.owner,
      Record_Diverged_Wal{*fork, kept_in, !moved_to, is_running ? Diverged_Commits() : commits}});
  if (!host.is_root) plan.note("--history shows the loss only after a repair by root.");
}

void add_stop(const Host& host, Plan& plan) {
  const Postgres& postgres = host.postgres;
  if (postgres.pid != 0) {
    // A server that does not answer would not finish a fast shutdown either.
    const Time patience = host.try_query({local_login(host)}).logged_in ? 2min : Time(3s);
    plan.stops_server = true;
    plan.add(Action{"Stop PostgreSQL, by force if it does not shut down", postgres.owner,
                    Stop_Server{patience}});
  } else if (postgres.data.has_stale_pid_file) {
    plan.add(Action{"Remove postmaster.pid, which names an unrelated process", postgres.owner,
                    Remove_Pid_File{postgres.data_directory + "/postmaster.pid"}});
  }
}

void add_start(const Host& host, Plan& plan) {
  const bool by_unit = is_controlled_by_unit(host);
  // `start` would do nothing if systemd still takes the unit for active.
  const Strings command = by_unit ? Strings{"systemctl", "restart", host.postgres.unit.name}
                                  : host.repmgr_command({"node", "service", "--action=start"});
  plan.add(Action{"Start PostgreSQL", by_unit ? User() : host.postgres.owner,
                  Start_Server{command, by_unit}});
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
    plan.add(Action{
        pauses ? "Pause repmgrd on " + name + ", which would promote that standby"
               : "Unpause repmgrd on " + name,
        context.host.postgres.owner,
        Run_Sql{{login_to(context, *standby), pauses ? "SELECT repmgr.repmgrd_pause(true)"
                                                     : "SELECT repmgr.repmgrd_pause(false)"}}});
  }
}

void add_repmgr(const Host& host, const std::string& description, const Strings& arguments,
                const Environment& environment, const std::string& failure, Plan& plan) {
  plan.add(Action{description, host.postgres.owner,
                  Run_Program{host.repmgr_command(arguments), environment, no_limit, failure}});
}

}  // namespace primgr::ops
