#include "ops/host/actions/abandoned_timeline.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "base/format.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/actions/diverged_wal.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/server_environment.hpp"
#include "ops/host/inspection/server_settings.hpp"

namespace primgr::ops {

namespace {

constexpr const char* restore_key = "restore_command";
// A suspended value is the test of the file's name, one of these marks, and the operator's command.
constexpr std::string_view name_test = "test %f != ";
constexpr std::string_view own_mark = " || exit 1; : suspended by primgr; ";
constexpr std::string_view borrowed_mark =
    " || exit 1; : suspended by primgr, set in another file; ";

// None: that value is not suspended with that mark.
std::optional<std::string> command_behind(std::string_view mark, const std::string& value) {
  const std::size_t at = name_test.size() + history_file_name(1).size();
  if (!value.starts_with(name_test) || value.find(mark) != at) return std::nullopt;
  return value.substr(at + mark.size());
}

void edit_auto_conf(const Postgres& postgres, const Edit& edit) {
  replace_file(postgres.owner, auto_conf_path(postgres.data_directory), edit);
}

}  // namespace

std::string history_file_name(int timeline) {
  return formatted("{:08X}.history", static_cast<unsigned>(timeline));
}

std::optional<std::vector<Timeline_End>> fetch_history(const Host& host,
                                                       const std::string& restore_command,
                                                       int timeline) {
  if (restore_command.empty()) return std::vector<Timeline_End>();
  const Postgres& postgres = host.postgres;
  const std::string copy = "pg_wal/primgr-history-" + std::to_string(getpid());
  // Runs its arguments, and prints the file $0 that they have fetched.
  Strings command = {"sh", "-c", R"("$@" >/dev/null 2>&1 && cat "$0"; rm -f "$0")",
                     postgres.data_directory + "/" + copy};
  const Strings fetch =
      server_command(postgres, restore_command, copy, history_file_name(timeline));
  command.append_range(fetch);
  const Program_Result result =
      host.run(postgres.owner, command, postgres.environment, inspection_limit);
  if (result.has_timed_out) return std::nullopt;
  return parse_timeline_history(result.output);
}

bool has_replayed_past_fork(const Host& host, const std::string& restore_command, int timeline) {
  const Postgres& postgres = host.postgres;
  const std::optional<Control_Data>& control = postgres.data.control;
  if (!control) return false;
  constexpr int most_timelines = 100;  // for a restore_command that ignores %f
  // A later timeline may be that of a real failover. The standby may have received its commits, of
  // which the control file shows nothing until they are replayed and flushed.
  for (int later = timeline; later < timeline + most_timelines; ++later) {
    const File_State copy =
        host.file(postgres.owner, postgres.data_directory + "/pg_wal/" + history_file_name(later));
    const auto ancestors = copy.text ? parse_timeline_history(*copy.text)
                                     : fetch_history(host, restore_command, later);
    if (!ancestors) return false;
    if (ancestors->empty()) return later > timeline;
    const auto fork = std::ranges::find(*ancestors, control->timeline, &Timeline_End::timeline);
    if (fork != ancestors->end() && fork->position >= control->replayed) return false;
  }
  return false;
}

void record_abandoned_history(const Host& host, const std::string& name) noexcept try {
  if (read_repair_record(host).abandoned_history == name) return;
  change_repair_record(host, [&](Repair_Record& record) { record.abandoned_history = name; });
} catch (const std::exception&) {
  return;  // the caller's own output names the file
}

bool is_suspended(const std::string& restore_command) {
  return command_behind(own_mark, restore_command) ||
         command_behind(borrowed_mark, restore_command);
}

std::string with_restore_suspended(const std::string& text, const std::string& command,
                                   int timeline) {
  const auto own = find_unquoted_setting(text, restore_key);
  if (own && own->empty()) return text;
  const std::string prefix = std::string(name_test) + history_file_name(timeline) +
                             std::string(own ? own_mark : borrowed_mark);
  return with_setting(text, Syntax::repmgr, restore_key,
                      prefix + own.value_or(command.empty() ? "exit 1" : command));
}

std::string with_restore_resumed(const std::string& text) {
  const std::string value = find_unquoted_setting(text, restore_key).value_or("");
  if (const auto own = command_behind(own_mark, value))
    return with_setting(text, Syntax::repmgr, restore_key, *own);
  return is_suspended(value) ? without_setting(text, Syntax::repmgr, restore_key) : text;
}

void perform(const Host& host, const Hide_Timeline& hide) {
  const Postgres& postgres = host.postgres;
  // The operator may have corrected the command since an earlier attempt.
  edit_auto_conf(postgres, with_restore_resumed);
  const std::string command = read_server_setting(host, restore_key);
  edit_auto_conf(postgres, [&](const std::string& text) {
    return with_restore_suspended(text, command, hide.timeline);
  });
  const std::filesystem::path wal = postgres.data_directory + "/pg_wal";
  const auto remove = [&] {
    remove_wal_after(wal, hide.timeline, 0);
    std::filesystem::remove(wal / history_file_name(hide.timeline));
  };
  do_as(postgres.owner, remove, tree_limit);
  record_abandoned_history(host, history_file_name(hide.timeline));
}

void perform(const Host& host, const Resume_Restore_Command& /*resume*/) {
  edit_auto_conf(host.postgres, with_restore_resumed);
}

}  // namespace primgr::ops
