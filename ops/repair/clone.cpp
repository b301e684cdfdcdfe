// `clone`: the server's data are replaced with a base backup of the primary.
//
// The backup is staged beside the old data, which stay untouched until it is complete. `repmgr
// standby clone --force` would empty the data directory first, replace a link to it with a
// directory, and then fail on any tablespace or WAL directory that is not empty.

#include <algorithm>

#include "base/text.hpp"
#include "base/time.hpp"
#include "ops/host/shell_words.hpp"
#include "ops/repair/planners.hpp"
#include "ops/repair/repmgrd.hpp"
#include "ops/repair/server.hpp"
#include "ops/repair/streaming.hpp"

namespace primgr::ops {

namespace {

// Walking, deleting or flushing a whole database.
constexpr Time tree_limit = 6h;

void do_as_owner(const Host& host, const std::function<void()>& work) {
  do_as(host.postgres.owner, work, tree_limit);
}

// 20261225T215153
std::string make_stamp() {
  std::string stamp = print_time().substr(0, std::string_view("2026-12-25T21:51:53").size());
  std::erase_if(stamp, [](char c) { return c == '-' || c == ':'; });
  return stamp;
}

// pg_basebackup separates the two directories of a mapping with an equals sign.
std::string escape_mapping(const std::string& directory) {
  return joined(split(directory, '='), "\\=");
}

Strings backup_command(const Host& host, const Upstream& upstream, const Data_Areas& areas) {
  Strings command = {server_program(host, "pg_basebackup"),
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
  const auto options = split_commands(host.repmgr.conf.value("pg_basebackup_options"));
  for (const Strings& words : options.value_or(std::vector<Strings>())) {
    std::ranges::copy_if(words, std::back_inserter(command),
                         [](const std::string& word) { return word.starts_with("--max-rate="); });
  }
  return command;
}

void check_version(const Host& host, const Upstream& upstream) {
  const Program_Result result =
      run_program(host.postgres.owner, {server_program(host, "postgres"), "--version"});
  const std::size_t digit = result.output.find_first_of("0123456789");
  std::string_view version =
      std::string_view(result.output).substr(std::min(digit, result.output.size()));
  const int major = static_cast<int>(take_number(version).value_or(0));
  if (major == upstream.version) return;
  throw Repair_Error(upstream.name + " runs PostgreSQL " + std::to_string(upstream.version) +
                     ", and " + server_program(host, "postgres") + " is version " +
                     std::to_string(major) + ".");
}

// Returns whether the old data can be kept beside the new ones.
bool check_space(const Host& host, const Upstream& upstream, const Data_Areas& areas,
                 Repair_Plan& plan) {
  const auto measure = [&] {
    const std::string beside = find_lack_of_space(areas, true);
    return Strings{beside, beside.empty() ? "" : find_lack_of_space(areas, false)};
  };
  const Strings lack = call_as(host.postgres.owner, measure, tree_limit);
  if (lack.at(0).empty()) {
    plan.checks.emplace_back("there is room for the copy beside the old data");
    return true;
  }
  if (!lack.at(1).empty()) throw Repair_Error("The copy does not fit: " + lack.at(1) + ".");
  const auto control = read_control_data(host);
  if (!control &&
      !inspect_file(host.postgres.owner, host.postgres.data_directory + "/pg_tblspc").exists) {
    throw Repair_Error("The copy does not fit, and " + host.postgres.data_directory +
                       " is not a data directory that primgr may empty: " + lack.at(0) + ".");
  }
  if (control && control->system_identifier != upstream.system_identifier) {
    throw Repair_Error(
        "The copy does not fit, and the old data belong to another cluster: " + lack.at(0) + ".");
  }
  plan.checks.emplace_back("there is room for the copy in place of the old data");
  plan.warnings.push_back("The old data of " + host.name() +
                          " are deleted before the copy, because " + lack.at(0) + ".");
  return false;
}

Procedure take_backup(const Host& host, const Upstream& upstream, const Data_Areas& areas) {
  Procedure backup = run_as_owner(
      host, "Copy the data of " + upstream.name, backup_command(host, upstream, areas),
      environment_of(upstream.replication), "pg_basebackup could not copy " + upstream.name);
  backup.perform = [&host, areas, run = backup.perform] {
    do_as_owner(host, [&] { prepare_staging(areas); });
    try {
      run();
    } catch (const Repair_Error&) {
      do_as_owner(host, [&] { remove_staging(areas); });
      throw;
    }
  };
  backup.progress = [&host, areas] {
    const auto measure = [&] {
      double copied = 0;
      double needed = 0;
      for (const Data_Area& area : areas) {
        copied += static_cast<double>(size_of_tree(area.staging()));
        needed += static_cast<double>(area.needed);
      }
      return Strings{describe_size(copied) + " of about " + describe_size(needed)};
    };
    return call_as(host.postgres.owner, measure, tree_limit).at(0);
  };
  return backup;
}

// Where the old data will be; empty if there are none.
std::string describe_old_places(const Host& host, const Data_Areas& areas,
                                const std::string& stamp) {
  return joined(call_as(host.postgres.owner, [&] {
    Strings places;
    for (const Data_Area& area : areas) {
      if (has_old_data(area)) places.push_back(place_of_old_data(area, stamp));
    }
    return places;
  }));
}

}  // namespace

void plan_clone(const Repair_Context& context, Repair_Plan& plan) {
  const Host& host = context.host;
  const std::string& data = host.postgres.data_directory;
  const Upstream upstream = connect_upstream(context, plan);
  check_data_ownership(host, plan);
  check_version(host, upstream);
  const Data_Areas areas = find_data_areas(host, upstream, plan);
  const bool keeps_old_data = check_space(host, upstream, areas, plan);
  const std::string stamp = make_stamp();
  const std::string old_places = keeps_old_data ? describe_old_places(host, areas, stamp) : "";
  plan.loss = keeps_old_data ? Loss::last_commits : Loss::all_data;

  add_pause_if_replaceable(context, plan);
  add_stop(host, plan);
  if (!keeps_old_data) {
    plan.steps.emplace_back(Procedure{"Delete the old data, but not this node's own files",
                                      host.postgres.owner, [&host, &data, areas] {
                                        do_as_owner(host, [&] {
                                          Work_Directory(data).save_own_files();
                                          delete_old_data(areas);
                                        });
                                      }});
  }
  plan.steps.emplace_back(take_backup(host, upstream, areas));
  const auto install = [&host, &data, areas, stamp] {
    if (find_postmaster(host) != 0) throw Repair_Error("PostgreSQL was started during the copy.");
    do_as_owner(host, [&] {
      const Work_Directory work(data);
      work.save_own_files();
      work.restore_own_files(areas.front().staging());
      write_standby_signal(areas.front().staging());
      install_copy(areas, stamp);
      work.remove();
    });
  };
  plan.steps.emplace_back(
      Procedure{(old_places.empty() ? "Put" : "Move the old data to " + old_places + ", and put") +
                    " the copy in place with this node's own configuration and certificates",
                host.postgres.owner, install});
  add_start_as_standby(context, upstream, plan);
  if (!old_places.empty()) {
    plan.notes.push_back("The old data are in " + old_places +
                         ". Delete them when they are no longer needed.");
  }
}

}  // namespace primgr::ops
