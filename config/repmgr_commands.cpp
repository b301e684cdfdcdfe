#include "config/repmgr_commands.hpp"

#include <algorithm>
#include <initializer_list>
#include <string_view>
#include <vector>

#include "base/shell_scanner.hpp"
#include "base/text.hpp"

namespace primgr {

namespace {

constexpr const char* follow_preparation = " --prepare-follow %n; ";
constexpr const char* follow_fallback = " --repair follow --unattended";

// The words of a command line that has one simple command. Empty for any other line.
std::vector<std::string> words_of_only_command(std::string_view line) {
  const auto commands = split_commands(line);
  return commands && commands->size() == 1 ? commands->front() : std::vector<std::string>();
}

// Whether a shell command runs only that program, with all of these among its arguments.
bool runs_only(std::string_view command, std::string_view program,
               std::initializer_list<std::string_view> arguments) {
  const std::vector<std::string> words = words_of_only_command(command);
  if (words.empty()) return false;
  const auto is_program = [&](const std::string& path) {
    return path.substr(path.rfind('/') + 1) == program;
  };
  const bool uses_sudo = words[0] == "sudo" || words[0].ends_with("/sudo");
  const bool runs = uses_sudo ? std::ranges::any_of(words, is_program) : is_program(words[0]);
  return runs && std::ranges::all_of(arguments, [&](std::string_view argument) {
           return std::ranges::find(words, argument) != words.end();
         });
}

// Whether a shell command runs only `repmgr standby ACTION`. The values of the variables before it
// need not be known.
bool runs_only_repmgr(std::string_view command, std::string_view action) {
  for (;;) {
    command = trimmed(command);
    const std::string_view word = command.substr(0, scan_shell_word(command).size);
    const std::size_t equals = word.find('=');
    const bool is_assignment = equals != word.npos && is_word(word.substr(0, equals), "_");
    if (!is_assignment && word != "env" && word != "/usr/bin/env") break;
    command.remove_prefix(word.size());
  }
  return runs_only(command, "repmgr", {"standby", action});
}

}  // namespace

bool is_plain_promote(const std::string& command) {
  return runs_only_repmgr(command, "promote");
}

bool is_plain_look(const std::string& command) {
  return runs_only(command, "primgr", {"--look"}) || runs_only(command, "primgr", {"-n"});
}

bool waits_for_promotion(const std::string& command) {
  const bool is_pg_ctl =
      runs_only(command, "pg_ctl", {"promote"}) || runs_only(command, "pg_ctlcluster", {"promote"});
  const auto forbids_wait = [](const std::string& word) {
    return word.starts_with("-W") || word == "--no-wait";
  };
  return is_pg_ctl && std::ranges::none_of(words_of_only_command(command), forbids_wait);
}

std::string with_follow_fallback(const std::string& command, const std::string& primgr) {
  return primgr + follow_preparation + without_follow_fallback(command) + " || " + primgr +
         follow_fallback;
}

std::string without_follow_fallback(std::string command) {
  const std::size_t at = command.find(follow_preparation);
  if (at != command.npos && runs_only(command.substr(0, at), "primgr", {}))
    command.erase(0, at + std::string_view(follow_preparation).size());
  return command.ends_with(follow_fallback) ? command.substr(0, command.rfind(" || ")) : command;
}

bool has_follow_fallback(const std::string& command) {
  return command.contains(follow_preparation) && command.ends_with(follow_fallback) &&
         without_shell_comment(command) == command;
}

bool is_plain_follow(const std::string& command) {
  return runs_only_repmgr(without_follow_fallback(command), "follow");
}

std::string follow_command_for(const std::string& command, int node_id) {
  std::string filled;
  for (std::size_t at = 0; at < command.size(); ++at) {
    const std::string pair = command.substr(at, 2);
    filled += pair == "%n" ? std::to_string(node_id) : pair.substr(0, 1);
    if (pair == "%n" || pair == "%%") ++at;
  }
  return filled;
}

}  // namespace primgr
