#include "ops/setup/follow_command.hpp"

#include <algorithm>

#include "base/shell_scanner.hpp"
#include "base/text.hpp"
#include "config/repmgr_commands.hpp"

namespace primgr::ops {

namespace {

// The text of the scripts that the command names first, without comments. The arguments of repmgr,
// repmgr.conf and a compiled program are no scripts.
std::string read_follow_script(const Host& host, const std::string& command) {
  const auto parts = split_commands(without_follow_fallback(command));
  if (is_plain_follow(command) || !parts || parts->empty()) return {};
  std::string text;
  std::string previous;
  for (const std::string& word : parts->front()) {
    const bool is_user = previous == "-u" || previous == "--user";  // of sudo or runuser
    previous = word;
    if (word == "repmgr" && !is_user) break;
    if (!word.starts_with('/') || word == host.repmgr.conf_path) continue;
    const std::string file = host.file(host.postgres.owner, word).text.value_or("");
    if (!file.contains('\0')) {
      for (const std::string& line : split(file, '\n')) text += without_shell_comment(line) + "\n";
    }
    if (word.ends_with("/repmgr")) break;
  }
  return text;
}

bool assigns_password(const std::string& text) {
  return text.contains("PGPASSWORD=") || text.contains("PGPASSFILE=");
}

}  // namespace

bool has_fallback_in_script(const Host& host, const std::string& command) {
  const std::string text = read_follow_script(host, command);
  return text.contains(" --prepare-follow ") && text.contains(" --repair follow --unattended");
}

std::optional<Environment> find_follow_variables(const Host& host) {
  const std::string configured = host.repmgr.conf.value("follow_command");
  if (assigns_password(read_follow_script(host, configured))) return std::nullopt;
  if (!assigns_password(configured)) return Environment();
  const auto parts = split_commands(follow_command_for(without_follow_fallback(configured), 0));
  if (!parts || parts->size() != 1) return std::nullopt;
  Environment variables;
  bool has_program = false;
  for (const std::string& word : parts->front()) {
    const std::string name = word.substr(0, word.find('='));
    if (word == "env" || word == "/usr/bin/env") continue;
    has_program = has_program || name == word || !is_word(name, "_");
    if (has_program && assigns_password(word)) return std::nullopt;
    if (has_program || !name.starts_with("PG")) continue;
    const std::string value = word.substr(name.size() + 1);
    // Whether the shell expands a tilde depends on quotes, which are gone here.
    if (value.starts_with('~') || value.contains(":~")) return std::nullopt;
    variables[name] = value;
  }
  return variables;
}

}  // namespace primgr::ops
