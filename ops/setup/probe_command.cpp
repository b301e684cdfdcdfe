// Whether the server's owner can run a command of repmgr.conf, found out without running it.

#include <algorithm>
#include <filesystem>
#include <set>

#include "base/shell_scanner.hpp"
#include "base/text.hpp"
#include "config/loss_limit.hpp"
#include "config/repmgr_commands.hpp"
#include "ops/host/inspection/server_unit.hpp"
#include "ops/setup/probes.hpp"
#include "ops/setup/sudo_probe.hpp"

namespace primgr::ops {

namespace {

using Verdict = Command_Probe::Verdict;

struct Judgement {
  Verdict verdict = Verdict::runs;
  std::string reason = {};  // if it is unknown, the sentence begins with the command's key
  bool lacks_own_program = false;
};

const char* const runs_other_program = "runs a script or program that primgr does not know";
const char* const needs_shell = "needs a shell to tell what it runs";

// The programs for which the checks of this file are enough.
bool is_known_program(const std::string& path) {
  static const std::set<std::string> known = {"pg_ctl", "pg_ctlcluster", "primgr",
                                              "repmgr", "service",       "systemctl"};
  return known.contains(std::filesystem::path(path).filename());
}

bool has_word(const Strings& words, const std::string& word) {
  return std::ranges::contains(words, word);
}

// The path of the program that the owner would run; empty: there is none that it may run.
std::string find_owners_program(const Host& host, const std::string& name) {
  const auto path = host.repmgrd.environment.find("PATH");
  const std::string directories =
      path == host.repmgrd.environment.end() ? search_path() : path->second;
  return call_as(host.postgres.owner,
                 [&] { return Strings{find_program(name, false, directories)}; })
      .at(0);
}

Judgement judge_sudo(const Host& host, const Strings& words) {
  const Sudo_Probe probe = probe_sudo(host, words);
  if (probe.verdict != Verdict::runs) return {probe.verdict, probe.reason};
  if (is_known_program(probe.program)) return {};
  return {Verdict::unknown, runs_other_program};
}

// polkit may let the owner control a unit without sudo, but only root can ask it without acting.
Judgement judge_systemctl(const Strings& words) {
  if (has_word(words, "--user")) return {Verdict::unknown, "needs the user's own systemd"};
  if (find_program("pkcheck", false).empty())
    return {Verdict::fails, "systemctl needs root, so put sudo before it"};
  return {Verdict::unknown, "works only if polkit allows it"};
}

// Empty: the command has no such option, or no absolute path in it.
std::string find_path_option(const Strings& words, const std::string& letter,
                             const std::string& name) {
  std::string path;
  for (std::size_t i = 1; i < words.size(); ++i) {
    if (words[i - 1] == letter || words[i - 1] == name) path = words[i];
    if (words[i].starts_with(name + "=")) path = words[i].substr(name.size() + 1);
  }
  return path.starts_with('/') ? path : "";
}

bool is_same_file(const Host& host, const std::string& one, const std::string& other) {
  const auto compare = [&] {
    std::error_code is_missing;
    return std::filesystem::equivalent(one, other, is_missing) ? Strings{"same"} : Strings();
  };
  return one == other || !call_as(host.postgres.owner, compare).empty();
}

bool names_program(const Strings& words, const std::string& name) {
  return std::ranges::any_of(words, [&](const std::string& word) {
    return std::filesystem::path(word).filename() == name;
  });
}

// Why the command would not act on this server, as after a move of its data or a major upgrade.
// Empty: it would, or that is not known.
std::string find_other_server(const Host& host, const Strings& words) {
  const Postgres& postgres = host.postgres;
  for (const std::string& word : words) {
    if (is_other_version(host, word)) return word + " belongs to another version of PostgreSQL";
  }
  const std::string conf = find_path_option(words, "-f", "--config-file");
  if (names_program(words, "repmgr") && !conf.empty() &&
      !is_same_file(host, conf, host.repmgr.conf_path)) {
    return "it names " + conf + ", which is " +
           (host.file(postgres.owner, conf).text ? "another file" : "missing or not readable");
  }
  // For a start, pg_ctl also takes the directory of the configuration.
  const std::string data = find_path_option(words, "-D", "--pgdata");
  if (names_program(words, "pg_ctl") && !data.empty() &&
      !is_same_file(host, data, postgres.data_directory) &&
      !is_same_file(host, data + "/postgresql.conf", postgres.config_file)) {
    return "it names " + data + ", but the data directory is " + postgres.data_directory;
  }
  const std::string& last = words.back();
  const bool names_cluster_unit =
      last.starts_with("postgresql@") || last.starts_with("postgresql-");
  if (names_program(words, "systemctl") && names_cluster_unit && postgres.unit.exists &&
      last != postgres.unit.name && last != full_unit_name(postgres.unit.name)) {
    return "it names " + last + ", but the server's unit is " + postgres.unit.name;
  }
  const auto version = std::ranges::find_if(
      words, [](const std::string& word) { return whole_number(word).has_value(); });
  if (names_program(words, "pg_ctlcluster") && version != words.end() &&
      whole_number(*version) != postgres.version)
    return "it names version " + *version + " of PostgreSQL";
  return {};
}

Judgement judge_simple_command(const Host& host, Strings words) {
  static const std::set<std::string> harmless = {":", "echo", "sleep", "true"};
  static const std::set<std::string> of_shell = {"!",    ".",      "case",   "cd",    "eval",
                                                 "exec", "exit",   "export", "for",   "if",
                                                 "set",  "source", "umask",  "until", "while"};
  if (harmless.contains(words[0])) return {};
  const bool is_relative = words[0].contains('/') && !words[0].starts_with('/');
  const bool is_assignment = words[0].contains('=');
  if (of_shell.contains(words[0]) || is_relative || is_assignment)
    return {Verdict::unknown, needs_shell};
  const std::string program = find_owners_program(host, words[0]);
  if (program.empty()) {
    // After a mistake in the quotes, any other first word may be a secret.
    const bool is_program =
        words[0].starts_with('/') || is_known_program(words[0]) || words[0] == "sudo";
    return {Verdict::fails,
            (is_program ? words[0] : "its program") + " is missing or not executable",
            words[0] == host.agent.program || words[0] == primgr_name};
  }
  const std::string name = std::filesystem::path(program).filename();
  words[0] = program;
  if (name == "sudo") return judge_sudo(host, words);
  if (name == "systemctl") return judge_systemctl(words);
  if (name == "service") return {Verdict::fails, "service needs root, so put sudo before it"};
  if (name == "pg_ctlcluster" && has_word(words, "restart") && host.postgres.unit.active &&
      !has_word(words, "--skip-systemctl-redirect")) {
    return {Verdict::fails, "pg_ctlcluster needs sudo to restart a server that systemd started"};
  }
  if (is_known_program(program) || program == host.agent.program) return {};
  return {Verdict::unknown, runs_other_program};
}

// As root, pg_ctlcluster passes a stop on to systemd.
bool is_stop_undone(const Host& host, const Strings& words) {
  const bool is_redirected =
      names_program(words, "sudo") && !has_word(words, "--skip-systemctl-redirect");
  const bool bypasses_systemd =
      names_program(words, "pg_ctl") || (names_program(words, "pg_ctlcluster") && !is_redirected);
  return bypasses_systemd && host.postgres.unit.active && read_crash_policy(host).undoes_stop;
}

// --setup appends an alternative to two commands, for the case that they fail.
std::string without_own_alternative(const std::string& command) {
  const std::string validation = read_validation_command(command).operators_own;
  if (validation != command) return command.substr(0, command.find(" || ")) + "; " + validation;
  const std::string follow = without_follow_fallback(command);
  return command.substr(0, command.rfind(follow) + follow.size());
}

// Whether the shell only runs one program after the other, with these very words.
bool has_only_plain_words(std::string command) {
  for (const std::string_view harmless : {"&&", "2>&1", ">/dev/null", "> /dev/null"}) {
    for (std::size_t at = 0; (at = command.find(harmless)) != command.npos;)
      command.erase(at, harmless.size());
  }
  return command.find_first_of("<>|&*?[~") == command.npos;
}

}  // namespace

bool is_other_version(const Host& host, const std::string& path) {
  for (const std::string_view prefix : {"/usr/lib/postgresql/", "/usr/pgsql-"}) {
    if (!path.starts_with(prefix)) continue;
    const auto version = whole_number(split(path.substr(prefix.size()), '/').front());
    return version && version != host.postgres.version;
  }
  return false;
}

Command_Probe probe_command(const Host& host, const std::string& key, const std::string& command) {
  const std::string line = without_own_alternative(command);
  const auto commands = split_commands(line);
  if (!commands || line.contains("||")) return {key, Verdict::unknown, needs_shell};
  Command_Probe probe{key};
  if (!has_only_plain_words(line))
    probe = {key, Verdict::unknown, "has a redirection or other syntax that only a shell can try"};
  for (const Strings& words : *commands) {
    const std::string other = words.empty() ? "" : find_other_server(host, words);
    if (!other.empty()) return {key, Verdict::fails, other, true};
    if (key == "service_stop_command" && is_stop_undone(host, words)) {
      return {key, Verdict::fails,
              "it bypasses " + host.postgres.unit.name +
                  ", whose Restart= starts the server again. Stop it with sudo systemctl"};
    }
    const Judgement judgement = judge_simple_command(host, words);
    if (judgement.verdict != Verdict::runs) probe = {key, judgement.verdict, judgement.reason};
    probe.lacks_own_program = judgement.lacks_own_program;
    // What follows a keyword of the shell may be an argument, or may never run.
    if (probe.verdict == Verdict::fails || probe.reason == needs_shell) break;
  }
  return probe;
}

}  // namespace primgr::ops
