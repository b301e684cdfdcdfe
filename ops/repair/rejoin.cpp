// `rejoin`: pg_rewind takes the server back to where the primary's history left its own, and the
// server starts as a standby.
//
// primgr runs pg_rewind itself rather than through `repmgr node rejoin`, which starts the server
// with the other node's configuration and certificates, and cannot resume after an interruption.

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/guards/objections.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/privileges.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/repair/compare_wal.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/standby_goal.hpp"
#include "ops/repair/wal_keeping.hpp"

namespace primgr::ops {

namespace {

// Crash recovery and the rewind need room for a few WAL segments besides.
constexpr std::uintmax_t room_for_rewind = 32 << 20;

struct Rewind_Source {
  bool has_full_pages = true;
  std::optional<Wal_Segments> wal = {};  // pg_rewind copies all of it. None: it is not known
};

Rewind_Source ask_source(const Host& host, const Upstream& upstream, Plan& plan) {
  const Query_Result result = host.try_query(
      {upstream.login,
       "SELECT current_setting('full_page_writes'), name, size FROM pg_ls_waldir()"});
  if (result.rows.empty()) {
    plan.add(Unchecked{"the WAL of " + upstream.name + ": " + result.error});
    return {};
  }
  Rewind_Source source{result.rows.front().at(0) == "on", Wal_Segments()};
  for (const Strings& row : result.rows) {
    if (const auto segment = segment_named(row.at(1), whole_number<Lsn>(row.at(2)).value_or(0)))
      source.wal->push_back(*segment);
  }
  return source;
}

// pg_rewind lists the source's files with these functions, and fails on a directory such as
// lost+found that the server cannot read. Empty: they work.
std::string find_listing_error(const Host& host, const Upstream& upstream) {
  return host
      .try_query(
          {upstream.login,
           "SELECT count(*) FROM pg_ls_dir('.', true, false) AS entry, LATERAL pg_ls_dir("
           "CASE WHEN (pg_stat_file(entry, true)).isdir AND entry !~ '^(base|global|pg_wal)$'"
           " THEN entry END, true, false)"})
      .error;
}

void require_for_rewind(bool holds, const std::string& otherwise) {
  if (!holds) fall_back_to(Repair::clone, "pg_rewind cannot be used, because " + otherwise + ".");
}

// Recovery starts at the redo point of the last common checkpoint, which is far before the fork on
// a busy server. Either node may have the WAL up to the fork, and the source must have the rest.
void check_wal_for_recovery(const Standby_Goal& goal, const Wal_Keeping& own,
                            const Rewind_Source& source, Plan& plan) {
  const std::string &name = goal.context.host.name(), &other = goal.upstream.name;
  if (!own.fork() || !source.wal) return;
  const Lsn fork = own.fork()->position, redo = own.redo();
  require_for_rewind(have_wal(*source.wal, fork, fork + 1),
                     other + " no longer has the WAL since its promotion");
  require_for_rewind(!is_partly_recycled(own.segments(), *own.fork()),
                     name + " has recycled WAL that it wrote after the promotion of " + other);
  if (redo == 0)
    return plan.add(Unchecked{"the WAL since the last common checkpoint, which was not found"});
  Wal_Segments both = *source.wal;
  both.append_range(own.segments());
  require_for_rewind(
      have_wal(both, redo, fork),
      formatted(
          "neither {} nor {} has the WAL since their last common checkpoint, which began at {}",
          name, other, print_lsn(redo)));
}

void check_common_wal(const Repair_Context& context, const Wal_Comparison& wal,
                      const Control_Data& control, Plan& plan) {
  require_for_rewind(
      allows_rewind(wal, control),
      wal.is_different()
          ? describe_other_wal(context)
          : context.advice.fill(
                "the WAL before the fork cannot be read on both {node} and {other}"));
  if (!wal.is_same()) plan.add(describe_uncompared_wal(context));
}

// pg_rewind reads the upstream's timeline from its control file, which a checkpoint updates.
void add_checkpoint_if_needed(const Host& host, const Upstream& upstream, Plan& plan) {
  const Rows rows = host.query({upstream.login, "SELECT timeline_id FROM pg_control_checkpoint()"});
  if (rows.at(0).at(0) == std::to_string(upstream.timeline)) return;
  if (may_run_checkpoint(host, upstream.login, "")) {
    plan.add(Action{"Run CHECKPOINT on " + upstream.name, upstream.login.user,
                    Run_Sql{{upstream.login, "CHECKPOINT"}, 1h}});
    return;
  }
  // The promotion has begun one.
  const Query is_done{upstream.login,
                      "SELECT timeline_id >= $1::int FROM pg_control_checkpoint()",
                      {std::to_string(upstream.timeline)}};
  plan.add(Action{"Wait for the first checkpoint on " + upstream.name + ", because " +
                      user_of(upstream.login) + " may not run CHECKPOINT",
                  upstream.login.user,
                  Wait_For_Sql{is_done, 1h, upstream.name + " completes no checkpoint"}});
}

// pg_rewind needs a cleanly stopped server. It would run crash recovery itself, but finds no
// configuration outside the data directory, and recycles the WAL that it needs afterwards.
void add_clean_shutdown(const Repair_Context& context, const Control_Data& control, Plan& plan) {
  const Host& host = context.host;
  const Postgres& postgres = host.postgres;
  const bool is_running = postgres.pid != 0;
  add_stop_keeping_wal(context, plan);
  const bool is_clean = control.shutdown == Control_Data::Shutdown::clean;
  if (is_clean && !may_run(host)) return;
  if (control.was_in_recovery) {
    // Crash recovery would write WAL of its own, possibly before the point of divergence.
    if (is_running || is_clean) return;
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

Run_Program rewind_command(const Host& host, const Upstream& upstream,
                           const std::string& restore_command) {
  const std::string& data = host.postgres.data_directory;
  Strings command = {host.server_program("pg_rewind"), "--no-ensure-shutdown", "-D", data,
                     "--source-server=" + conninfo_argument(upstream.login)};
  Environment environment = environment_of(upstream.login);
  if (!restore_command.empty()) {
    environment.insert(host.postgres.environment.begin(), host.postgres.environment.end());
    // The server runs restore_command in its data directory, and pg_rewind wherever it is.
    command.insert(command.begin(), {"env", "-C", data});
    command.emplace_back("--restore-target-wal");
  }
  return {command, environment};
}

void add_rewind(const Standby_Goal& goal, const Control_Data& control, Plan& plan) {
  const auto& [context, upstream] = goal;
  const Host& host = context.host;
  const Data_Facts& data = host.postgres.data;
  const Rewind_Source source = ask_source(host, upstream, plan);
  const Wal_Keeping wal(context);
  const std::string restore_command = read_restore_command(host);
  const Rewind_Data rewind{rewind_command(host, upstream, restore_command), restore_command,
                           wal.fork(), wal.redo(),
                           !control.was_in_recovery && !wal.comparison().is_same()};

  Data_Areas areas = find_data_areas(host, upstream);
  for (Data_Area& area : areas) area.needed = room_for_rewind;
  for (const Wal_Segment& segment : source.wal.value_or(Wal_Segments()))
    wal_area_of(areas).needed += segment.end - segment.begin;
  Keep_Request request = wal.request(Old_Data::rewound);
  for (const Wal_Segment& segment : wal.segments()) {
    if (rewind.needs(segment)) request.wal[""].push_back(segment.name);
  }
  const Area_Survey survey = check_data_areas(host, upstream, areas, request, plan);

  // pg_rewind copies the control file, which would demand checksums of the pages that stay. In the
  // other direction, the server merely ignores the checksums that they have.
  require_for_rewind(control.has_checksums || !upstream.has_checksums,
                     upstream.name + " has data checksums, and " + host.name() + " has none");
  require_for_rewind(data.rewind_obstacle.empty(), data.rewind_obstacle);
  const Strings denied = find_denied_functions(host, upstream.login, "", rewind_functions());
  require_for_rewind(denied.empty(),
                     user_of(upstream.login) + " lacks the privilege to execute " + joined(denied));
  const std::string unlisted = find_listing_error(host, upstream);
  require_for_rewind(unlisted.empty(),
                     "the files of " + upstream.name + " cannot be listed: " + unlisted);
  require_for_rewind(source.has_full_pages, "full_page_writes is off on " + upstream.name);
  if (restore_command.empty()) check_wal_for_recovery(goal, wal, source, plan);
  check_common_wal(context, wal.comparison(), control, plan);
  require_for_rewind(survey.lack_beside.empty(), survey.lack_beside);
  plan.checks.emplace_back("pg_rewind can be used");
  plan.loss = Loss::last_commits;
  warn_of_lost_checksums(host, upstream, plan);
  add_checkpoint_if_needed(host, upstream, plan);
  add_pause_if_replaceable(context, true, plan);
  add_clean_shutdown(context, control, plan);
  wal.add_actions(survey, Old_Data::rewound, "", plan);
  plan.add(Action{"Rewind the data directory", host.postgres.owner, rewind});
}

}  // namespace

void fit_data_by_rewind(const Standby_Goal& goal, Plan& plan) {
  const Repair_Context& context = goal.context;
  const Host& host = context.host;
  check_data_directory(host, plan);
  if (has_own_configuration(host)) check_configuration(host, plan);
  const std::optional<Control_Data>& control = context.evidence.control;
  if (control && needs_rewind(context.evidence, goal.upstream.name))
    return add_rewind(goal, *control, plan);
  plan.checks.emplace_back("the data directory needs no rewind");
  plan.general_risk.clear();
  add_stop(host, plan);
}

}  // namespace primgr::ops
