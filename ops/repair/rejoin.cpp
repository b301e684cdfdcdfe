// `rejoin`: pg_rewind takes the server back to where the primary's history left its own, and the
// server starts as a standby.
//
// primgr runs pg_rewind itself rather than through `repmgr node rejoin`, which starts the server
// with the other node's configuration and certificates, and cannot resume after an interruption.

#include "ops/repair/planners.hpp"
#include "ops/repair/repmgrd.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/streaming.hpp"

namespace primgr::ops {

namespace {

// Copying this node's own files and flushing a file system.
constexpr Time file_work_limit = 1h;

void with_work_directory(const Host& host, const std::function<void(const Work_Directory&)>& work) {
  const auto call = [&] { work(Work_Directory(host.postgres.data_directory)); };
  do_as(host.postgres.owner, call, file_work_limit);
}

// pg_rewind finds the point of divergence in the timeline histories. It reports success, and leaves
// a corrupt standby, if this server wrote on a timeline that the upstream has too.
bool may_have_diverged_unnoticed(const Node_Status& self, int timeline, const Upstream& upstream) {
  return timeline == upstream.timeline || (timeline < upstream.timeline && !self.was_primary());
}

// Falls back to a clone unless a rewind can work.
void check_rewindable(const Repair_Context& context, const Control_Data& control,
                      const Upstream& upstream, const Data_Areas& areas, Repair_Plan& plan) {
  const Host& host = context.host;
  const Node_Status& self = *context.advice.on;
  const std::string impossible = "pg_rewind cannot be used, because ";
  const int timeline = std::max(control.timeline, timeline_of(self));
  if (&self == context.view.lacks_wal) {
    fall_back_to(Repair::clone, impossible + host.name() + " has lost WAL.");
  }
  if (!control.was_in_recovery && may_have_diverged_unnoticed(self, timeline, upstream)) {
    fall_back_to(Repair::clone, impossible + host.name() + " accepted writes on a timeline that " +
                                    upstream.name + " has too.");
  }
  if (!control.can_be_rewound) {
    fall_back_to(Repair::clone, impossible + "wal_log_hints and data checksums are off.");
  }
  // Crash recovery and the rewind need room for a few WAL segments.
  Data_Areas room = areas;
  for (Data_Area& area : room) area.needed = 32 << 20;
  const Strings lack =
      call_as(host.postgres.owner, [&] { return Strings{find_lack_of_space(room, true)}; });
  if (!lack.at(0).empty()) fall_back_to(Repair::clone, impossible + lack.at(0) + ".");
  plan.checks.emplace_back("pg_rewind can be used");
}

// pg_rewind reads the upstream's timeline from its control file, which a checkpoint updates.
void add_checkpoint_if_needed(const Upstream& upstream, Repair_Plan& plan) {
  const Rows rows = run_query({upstream.login, "SELECT timeline_id FROM pg_control_checkpoint()"});
  if (rows.at(0).at(0) == std::to_string(upstream.timeline)) return;
  plan.steps.emplace_back(
      Procedure{"Run CHECKPOINT on " + upstream.name, upstream.login.user, [upstream] {
                  run_query({upstream.login, "CHECKPOINT"}, 1h);
                }});
}

// pg_rewind needs a cleanly stopped server. It would run crash recovery itself, but finds no
// configuration outside the data directory, and recycles the WAL that it needs afterwards.
void finish_crash_recovery(const Host& host, const Strings& command) {
  const auto control = read_control_data(host);
  if (control && control->shutdown == Control_Data::Shutdown::clean) return;
  const Program_Result result = run_program(host.postgres.owner, command, {}, 24h);
  if (result.succeeded()) return;
  fall_back_to(Repair::clone, "Crash recovery failed (" + result.error + ").",
               last_lines(result.output));
}

void add_clean_shutdown(const Host& host, const Control_Data& control, Repair_Plan& plan) {
  const Postgres& postgres = host.postgres;
  const bool is_running = find_postmaster(host) != 0;
  add_stop(host, plan);
  if (!is_running && control.shutdown == Control_Data::Shutdown::clean) return;
  if (control.was_in_recovery) {
    // Crash recovery would write WAL of its own, possibly before the point of divergence.
    if (is_running) return;
    add_start(host, plan);
    add_stop_again(host, plan);
    return;
  }
  Strings command = {server_program(host, "postgres"), "--single", "-D",
                     postgres.data_directory,          "-c",       "wal_keep_size=1TB"};
  if (!postgres.config_file.empty()) {
    command.insert(command.end(), {"-c", "config_file=" + postgres.config_file});
  }
  command.emplace_back("template1");
  plan.steps.emplace_back(
      Procedure{"Run crash recovery, unless the shutdown was clean", postgres.owner,
                [&host, command] { finish_crash_recovery(host, command); }, command});
}

void rewind(const Host& host, const Strings& command, const Environment& environment) {
  with_work_directory(host, [&](const Work_Directory& work) {
    work.save_own_files();
    work.begin_rewind();
  });
  const Program_Result result = run_program(host.postgres.owner, command, environment, 24h * 365);
  // Whatever the outcome, this server must not come up as a primary again.
  with_work_directory(host, [&](const Work_Directory& work) {
    write_standby_signal(host.postgres.data_directory);
    if (result.succeeded()) work.end_rewind();
  });
  if (result.succeeded()) return;
  fall_back_to(Repair::clone, "pg_rewind failed (" + result.error + ").",
               last_lines(result.output));
}

void add_rewind(const Host& host, const Upstream& upstream, Repair_Plan& plan) {
  const Strings command = {server_program(host, "pg_rewind"), "--no-ensure-shutdown", "-D",
                           host.postgres.data_directory,
                           "--source-server=" + conninfo_argument(upstream.login)};
  plan.steps.emplace_back(Procedure{"Rewind the data directory", host.postgres.owner,
                                    [&host, command, environment = environment_of(upstream.login)] {
                                      rewind(host, command, environment);
                                    },
                                    command});
}

Procedure restore_own_files(const Host& host) {
  const auto restore = [&host](const Work_Directory& work) {
    write_standby_signal(host.postgres.data_directory);
    work.restore_own_files(host.postgres.data_directory);
    work.remove();
  };
  return {"Restore this node's own configuration and certificates, and create standby.signal",
          host.postgres.owner, [&host, restore] { with_work_directory(host, restore); }};
}

}  // namespace

void plan_rejoin(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const Postgres& postgres = host.postgres;
  const Upstream upstream = connect_upstream(context, plan);
  check_data_ownership(host, plan);
  const Data_Areas areas = find_data_areas(host, upstream, plan);
  const auto control = read_control_data(host);
  if (!control) fall_back_to(Repair::clone, "The data directory has no valid control file.");
  if (control->system_identifier != upstream.system_identifier) {
    throw Repair_Error(host.name() + " and " + upstream.name +
                       " have different system identifiers, so they are not one cluster.");
  }
  if (has_interrupted_rewind(host)) {
    fall_back_to(Repair::clone, "An earlier run of pg_rewind did not finish.");
  }
  check_configuration(host, plan);

  // pg_rewind leaves a backup_label, which the server removes when it starts.
  const bool is_rewound =
      control->was_in_recovery &&
      inspect_file(postgres.owner, postgres.data_directory + "/backup_label").exists;
  if (is_rewound || (control->was_in_recovery && control->timeline == upstream.timeline)) {
    plan.checks.emplace_back("the data directory needs no rewind");
    plan.warnings.clear();
    add_stop(host, plan);
  } else {
    check_rewindable(context, *control, upstream, areas, plan);
    plan.loss = Loss::last_commits;
    add_checkpoint_if_needed(upstream, plan);
    add_pause_if_replaceable(context, plan);
    add_clean_shutdown(host, *control, plan);
    add_rewind(host, upstream, plan);
  }
  plan.steps.emplace_back(restore_own_files(host));
  add_start_as_standby(context, upstream, plan);
}

}  // namespace primgr::ops
