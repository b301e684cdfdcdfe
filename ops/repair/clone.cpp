// `clone`: the server's data are replaced with a base backup of the primary.
//
// The backup is staged beside the old data, which stay untouched until it is complete. `repmgr
// standby clone --force` would empty the data directory first, replace a link to it with a
// directory, and then fail on any tablespace or WAL directory that is not empty.

#include <algorithm>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/repair/basebackup_options.hpp"
#include "ops/repair/server_steps.hpp"
#include "ops/repair/standby_goal.hpp"
#include "ops/repair/wal_keeping.hpp"

namespace primgr::ops {

namespace {

// The WAL that is written while a base backup runs, at the least.
constexpr std::uintmax_t wal_for_backup = 48 << 20;

// pg_basebackup separates the two directories of a mapping with an equals sign.
std::string escape_mapping(const std::string& directory) {
  return joined(split(directory, '='), "\\=");
}

Strings backup_command(const Host& host, const Upstream& upstream, const Data_Areas& areas) {
  Strings command = {host.server_program("pg_basebackup"),
                     "-d",
                     conninfo_argument(upstream.replication),
                     "--no-password",
                     "--checkpoint=fast",
                     "--wal-method=stream"};
  for (const Data_Area& area : areas) {
    const std::string staging = area.staging();
    if (area.kind == Data_Area::Kind::data) command.push_back("--pgdata=" + staging);
    if (area.kind == Data_Area::Kind::wal) command.push_back("--waldir=" + staging);
    if (area.kind == Data_Area::Kind::tablespace) {
      command.push_back("--tablespace-mapping=" + escape_mapping(area.source) + "=" +
                        escape_mapping(staging));
    }
  }
  const std::string max_rate = read_basebackup_options(host.repmgr.conf).max_rate;
  if (!max_rate.empty()) command.push_back("--max-rate=" + max_rate);
  return command;
}

void check_version(const Host& host, const Upstream& upstream) {
  const Program_Result result = host.run(
      host.postgres.owner, {host.server_program("postgres"), "--version"}, {}, inspection_limit);
  const std::size_t digit = result.output.find_first_of("0123456789");
  std::string_view version =
      std::string_view(result.output).substr(std::min(digit, result.output.size()));
  const int major = static_cast<int>(take_number(version).value_or(0));
  if (major == upstream.version) return;
  throw Plan_Error(formatted("{} runs PostgreSQL {}, and {} is version {}.", upstream.name,
                             upstream.version, host.server_program("postgres"), major));
}

void add_sizes(const Host& host, const Upstream& upstream, Data_Areas& areas, Plan& plan) {
  constexpr const char* sql = "SELECT oid, pg_tablespace_size(oid) FROM pg_tablespace";
  const Query_Result sizes = host.try_query({upstream.login, sql}, 10min);
  if (!sizes.error.empty()) plan.add(Unchecked{"the size of the data: " + sizes.error});
  for (const Strings& row : sizes.rows) {
    const auto own = std::ranges::find(areas, row.at(0), &Data_Area::oid);
    Data_Area& area = own == areas.end() ? areas.front() : *own;
    area.needed += whole_number<std::uintmax_t>(row.at(1)).value_or(0);
  }
  wal_area_of(areas).needed += wal_for_backup;
}

Keep_Request for_clone(Keep_Request request) {
  request.moves_old_data = true;
  return request;
}

// Throws Plan_Error unless the copy fits in place of old data that may be deleted.
void check_deletable(const Host& host, const Upstream& upstream, const Area_Survey& survey) {
  const Postgres& postgres = host.postgres;
  const std::optional<Control_Data>& control = postgres.data.control;
  if (!survey.lack_in_place.empty())
    throw Plan_Error("The copy does not fit: " + survey.lack_in_place + ".");
  if (!control && !host.file(postgres.owner, postgres.data_directory + "/pg_tblspc").exists) {
    throw Plan_Error("The copy does not fit, and " + postgres.data_directory +
                     " is not a data directory that primgr may empty: " + survey.lack_beside + ".");
  }
  if (control && control->system_identifier != upstream.system_identifier) {
    throw Plan_Error("The copy does not fit, and the old data belong to another cluster: " +
                     survey.lack_beside + ".");
  }
}

}  // namespace

void fit_data_by_clone(const Standby_Goal& goal, Plan& plan) {
  const Repair_Context& context = goal.context;
  const Host& host = context.host;
  const User& owner = host.postgres.owner;
  const Upstream& upstream = goal.upstream;
  check_data_directory(host, plan);
  check_version(host, upstream);
  Data_Areas areas = find_data_areas(host, upstream);
  add_sizes(host, upstream, areas, plan);
  if (has_own_configuration(host)) check_configuration(host, plan);
  const Wal_Keeping wal(context);
  Area_Survey survey =
      check_data_areas(host, upstream, areas, for_clone(wal.request(Old_Data::moved_aside)), plan);

  std::string old_places;
  const bool keeps_old_data = survey.lack_beside.empty();
  if (keeps_old_data) {
    plan.checks.emplace_back("there is room for the copy beside the old data");
    plan.loss = Loss::last_commits;
    for (std::size_t i = 0; i < areas.size(); ++i) areas[i].old_place = survey.old_places.at(i);
    std::erase(survey.old_places, "");
    old_places = joined(survey.old_places);
  } else {
    plan.warnings.push_back("The old data of " + host.name() +
                            " are deleted before the copy, because " + survey.lack_beside + ".");
    survey = host.survey(owner, areas, for_clone(wal.request(Old_Data::deleted)));
    if (!survey.lack_in_place.empty()) survey = host.survey(owner, areas, for_clone({}));
    check_deletable(host, upstream, survey);
    plan.checks.emplace_back("there is room for the copy in place of the old data");
    plan.loss = Loss::all_data;
  }
  warn_of_lost_checksums(host, upstream, plan);
  add_pause_if_replaceable(context, true, plan);
  add_stop_keeping_wal(context, plan);
  wal.add_actions(survey, keeps_old_data ? Old_Data::moved_aside : Old_Data::deleted, old_places,
                  plan);
  if (!keeps_old_data) {
    plan.add(Action{"Delete the old data, but not this node's own files", owner,
                    Delete_Old_Data{areas}});
  }
  const Run_Program backup{backup_command(host, upstream, areas),
                           environment_of(upstream.replication),
                           {},
                           "pg_basebackup could not copy " + upstream.name};
  plan.add(Action{"Copy the data of " + upstream.name, owner,
                  Take_Base_Backup{backup, areas, upstream.login, upstream.replication}});
  plan.add(
      Action{(old_places.empty() ? "Put" : "Move the old data to " + old_places + ", and put") +
                 " the copy in place with this node's own configuration and certificates",
             owner, Install_Copy{areas}});
  if (!old_places.empty()) {
    plan.note("The old data are in " + old_places +
              ". Delete them when they are no longer needed.");
  }
}

}  // namespace primgr::ops
