#include "ops/host/abandoned_timeline.hpp"

#include <unistd.h>

#include <cstdio>
#include <filesystem>

#include "ops/host/perform.hpp"
#include "ops/host/server_environment.hpp"

namespace primgr::ops {

namespace {

constexpr const char* restore_key = "restore_command";
constexpr std::string_view suspension = "exit 1; : suspended by primgr; ";

void edit_auto_conf(const Postgres& postgres, const Edit& edit) {
  replace_file(postgres.owner, postgres.data_directory + "/postgresql.auto.conf", edit);
}

}  // namespace

std::string history_file_name(int timeline) {
  char name[32];
  std::snprintf(name, sizeof name, "%08X.history", static_cast<unsigned>(timeline));
  return name;
}

bool archive_has_history(const Host& host, const std::string& restore_command,
                         const std::string& name) {
  if (restore_command.empty()) return false;
  const Postgres& postgres = host.postgres;
  const std::string copy = "pg_wal/primgr-history-" + std::to_string(getpid());
  // Runs its arguments, and prints the file $0 that they have fetched.
  Strings command = {"sh", "-c", R"("$@" >/dev/null 2>&1 && cat "$0"; rm -f "$0")",
                     postgres.data_directory + "/" + copy};
  const Strings fetch = server_command(postgres, restore_command, copy, name);
  command.insert(command.end(), fetch.begin(), fetch.end());
  const Program_Result result =
      host.run(postgres.owner, command, postgres.environment, inspection_limit);
  if (result.has_timed_out) throw std::runtime_error("restore_command does not answer in time");
  return !parse_timeline_history(result.output).empty();
}

bool is_suspended(const std::string& restore_command) {
  return restore_command.starts_with(suspension);
}

std::string with_restore_suspended(const std::string& text) {
  const std::optional<std::string> own = find_unquoted_setting(text, restore_key);
  if (own && (own->empty() || is_suspended(*own))) return text;
  return with_setting(text, Syntax::repmgr, restore_key,
                      std::string(suspension) + own.value_or(""));
}

std::string with_restore_resumed(const std::string& text) {
  const std::string value = find_unquoted_setting(text, restore_key).value_or("");
  if (!is_suspended(value)) return text;
  const std::string own = value.substr(suspension.size());
  return own.empty() ? without_setting(text, Syntax::repmgr, restore_key)
                     : with_setting(text, Syntax::repmgr, restore_key, own);
}

void perform(const Host& host, const Hide_Timeline& hide) {
  const Postgres& postgres = host.postgres;
  edit_auto_conf(postgres, with_restore_suspended);
  const std::filesystem::path wal = postgres.data_directory + "/pg_wal";
  const auto remove = [&] {
    remove_wal_after(wal, hide.timeline, 0);
    std::filesystem::remove(wal / history_file_name(hide.timeline));
  };
  do_as(postgres.owner, remove, tree_limit);
}

void perform(const Host& host, const Resume_Restore_Command& /*resume*/) {
  edit_auto_conf(host.postgres, with_restore_resumed);
}

}  // namespace primgr::ops
