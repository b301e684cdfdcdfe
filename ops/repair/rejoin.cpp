// `rejoin`: pg_rewind takes the server back to where the primary's history left its own, and the
// server starts as a standby.
//
// primgr runs pg_rewind itself rather than through `repmgr node rejoin`, which starts the server
// with the other node's configuration and certificates, and cannot resume after an interruption.

#include "cluster/objections.hpp"
#include "ops/host/logins.hpp"
#include "ops/repair/planners.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/upstream.hpp"

namespace primgr::ops {

namespace {

// Crash recovery and the rewind need room for a few WAL segments.
constexpr std::uintmax_t room_for_rewind = 32 << 20;

// pg_rewind reads the upstream's timeline from its control file, which a checkpoint updates.
void add_checkpoint_if_needed(const Host& host, const Upstream& upstream, Plan& plan) {
  const Rows rows = host.query({upstream.login, "SELECT timeline_id FROM pg_control_checkpoint()"});
  if (rows.at(0).at(0) == std::to_string(upstream.timeline)) return;
  plan.add(Action{"Run CHECKPOINT on " + upstream.name, upstream.login.user,
                  Run_Sql{{upstream.login, "CHECKPOINT"}, 1h}});
}

// pg_rewind needs a cleanly stopped server. It would run crash recovery itself, but finds no
// configuration outside the data directory, and recycles the WAL that it needs afterwards.
void add_clean_shutdown(const Host& host, const Control_Data& control, Plan& plan) {
  const Postgres& postgres = host.postgres;
  const bool is_running = postgres.pid != 0;
  add_stop(host, plan);
  if (!is_running && control.shutdown == Control_Data::Shutdown::clean) return;
  if (control.was_in_recovery) {
    // Crash recovery would write WAL of its own, possibly before the point of divergence.
    if (is_running) return;
    add_start(host, plan);
    plan.add(Action{"Stop PostgreSQL", postgres.owner, Stop_Server{2min}});
    return;
  }
  Strings command = {host.server_program("postgres"), "--single", "-D",
                     postgres.data_directory,         "-c",       "wal_keep_size=1TB"};
  if (!postgres.config_file.empty()) {
    command.insert(command.end(), {"-c", "config_file=" + postgres.config_file});
  }
  command.emplace_back("template1");
  plan.add(Action{"Run crash recovery, unless the shutdown was clean", postgres.owner,
                  Recover_Server{command}});
}

void add_rewind(const Host& host, const Upstream& upstream, Plan& plan) {
  const Strings command = {host.server_program("pg_rewind"), "--no-ensure-shutdown", "-D",
                           host.postgres.data_directory,
                           "--source-server=" + conninfo_argument(upstream.login)};
  plan.add(Action{"Rewind the data directory", host.postgres.owner,
                  Rewind_Data{{command, environment_of(upstream.login), no_limit}}});
}

}  // namespace

void plan_rejoin(const Repair_Context& context, Plan& plan) {
  const Host& host = context.host;
  const Upstream upstream = connect_upstream(context, plan);
  check_data_directory(host, plan);
  Data_Areas areas = find_data_areas(host, upstream);
  for (Data_Area& area : areas) area.needed = room_for_rewind;
  const std::string lack = check_data_areas(host, upstream, areas, plan).lack_beside;
  check_configuration(host, plan);

  const std::optional<Control_Data>& control = context.evidence.control;
  if (control && needs_rewind(context.evidence, upstream.name)) {
    if (!lack.empty())
      fall_back_to(Repair::clone, "pg_rewind cannot be used, because " + lack + ".");
    plan.checks.emplace_back("pg_rewind can be used");
    plan.loss = Loss::last_commits;
    add_checkpoint_if_needed(host, upstream, plan);
    add_pause_if_replaceable(context, plan);
    add_clean_shutdown(host, *control, plan);
    add_rewind(host, upstream, plan);
  } else {
    plan.checks.emplace_back("the data directory needs no rewind");
    plan.warnings.clear();
    add_stop(host, plan);
  }
  plan.add(
      Action{"Restore this node's own configuration and certificates, and create standby.signal",
             host.postgres.owner, Restore_Own_Files{}});
  add_attachment(context, upstream, add_start, plan);
}

}  // namespace primgr::ops
