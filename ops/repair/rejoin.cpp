// `rejoin`: pg_rewind takes the server back to where the primary's history left its own, and the
// server starts as a standby.
//
// primgr runs pg_rewind itself rather than through `repmgr node rejoin`, which starts the server
// with the other node's configuration and certificates, and cannot resume after an interruption.

#include <algorithm>
#include <limits>

#include "base/text.hpp"
#include "cluster/objections.hpp"
#include "ops/host/logins.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/standby_goal.hpp"

namespace primgr::ops {

namespace {

// pg_rewind copies all of the upstream's pg_wal. The parameter is a position in the first segment
// that the standby will ask for.
constexpr const char* source_facts =
    "SELECT current_setting('full_page_writes'), sum(size),"
    " min(right(name, 16)) <= right(pg_walfile_name($1::pg_lsn), 16)"
    " FROM pg_ls_waldir() WHERE length(name) = 24";

// Crash recovery and the rewind need room for a few WAL segments besides.
constexpr std::uintmax_t room_for_rewind = 32 << 20;

struct Rewind_Source {
  bool has_full_pages = true, has_wal_since_fork = true;
  std::uintmax_t wal_size = 0;
};

Rewind_Source ask_source(const Repair_Context& context, const Upstream& upstream, Plan& plan) {
  const std::vector<Timeline_End> ancestors =
      context.evidence.find(upstream.name)->ancestors.value_or(std::vector<Timeline_End>());
  const auto fork =
      std::ranges::find(ancestors, context.evidence.self.timeline, &Timeline_End::timeline);
  const Lsn first = fork == ancestors.end() ? std::numeric_limits<Lsn>::max() : fork->position + 1;
  const Query_Result result =
      context.host.try_query({upstream.login, source_facts, {print_lsn(first)}});
  if (result.rows.empty()) {
    plan.add(Unchecked{"the WAL of " + upstream.name + ": " + result.error});
    return {};
  }
  const Strings& row = result.rows.front();
  return {row.at(0) == "on", row.at(2) != "f", whole_number<std::uintmax_t>(row.at(1)).value_or(0)};
}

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

void add_rewind(const Host& host, const Upstream& upstream, const std::string& restore_command,
                Plan& plan) {
  const std::string& data = host.postgres.data_directory;
  Strings command = {host.server_program("pg_rewind"), "--no-ensure-shutdown", "-D", data,
                     "--source-server=" + conninfo_argument(upstream.login)};
  if (!restore_command.empty()) {
    // The server runs restore_command in its data directory, and pg_rewind wherever it is.
    command.insert(command.begin(), {"env", "-C", data});
    command.emplace_back("--restore-target-wal");
  }
  plan.add(
      Action{"Rewind the data directory", host.postgres.owner,
             Rewind_Data{{command, environment_of(upstream.login), no_limit}, restore_command}});
}

}  // namespace

void fit_data_by_rewind(const Standby_Goal& goal, Plan& plan) {
  const Repair_Context& context = goal.context;
  const Host& host = context.host;
  const Upstream& upstream = goal.upstream;
  check_data_directory(host, plan);
  const Data_Facts& data = host.postgres.data;
  const Rewind_Source source = ask_source(context, upstream, plan);
  Data_Areas areas = find_data_areas(host, upstream);
  for (Data_Area& area : areas) area.needed = room_for_rewind;
  wal_area_of(areas).needed += source.wal_size;
  const std::string lack = check_data_areas(host, upstream, areas, plan).lack_beside;
  if (!data.has_files_aside) check_configuration(host, plan);
  const std::string restore_command =
      data.has_files_aside ? "" : read_server_setting(host, "restore_command");

  const std::optional<Control_Data>& control = context.evidence.control;
  if (control && needs_rewind(context.evidence, upstream.name)) {
    const auto require = [](bool holds, const std::string& otherwise) {
      if (!holds)
        fall_back_to(Repair::clone, "pg_rewind cannot be used, because " + otherwise + ".");
    };
    require(data.rewind_obstacle.empty(), data.rewind_obstacle);
    require(source.has_full_pages, "full_page_writes is off on " + upstream.name);
    require(source.has_wal_since_fork || !restore_command.empty(),
            upstream.name + " no longer has the WAL since its promotion");
    require(lack.empty(), lack);
    plan.checks.emplace_back("pg_rewind can be used");
    plan.loss = Loss::last_commits;
    add_checkpoint_if_needed(host, upstream, plan);
    add_pause_if_replaceable(context, true, plan);
    add_clean_shutdown(host, *control, plan);
    add_loss_record(context, std::nullopt, plan);
    add_archiving(context, plan);
    add_rewind(host, upstream, restore_command, plan);
  } else {
    plan.checks.emplace_back("the data directory needs no rewind");
    plan.warnings.clear();
    add_stop(host, plan);
  }
}

}  // namespace primgr::ops
