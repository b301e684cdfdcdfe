#include "ops/setup/sudo_probe.hpp"

#include <sys/stat.h>
#include <sys/utsname.h>

#include <algorithm>
#include <filesystem>

#include "base/text.hpp"
#include "ops/host/inspection/rehearsal_marks.hpp"
#include "ops/setup/sudo_rules.hpp"

namespace primgr::ops {

namespace {

const char* const sudo_refuses = "sudo does not allow it without a password";

Sudo_Probe without_permission(const std::string& reason) {
  if (reason == sudo_refuses) return {Command_Probe::Verdict::fails, reason};
  return {Command_Probe::Verdict::unknown, reason};
}

// Otherwise each call of sudo logs an error, and mails it to root.
bool does_host_name_resolve(const Host& host) {
  utsname system{};
  uname(&system);
  return run_program(host.postgres.owner, {"getent", "ahosts", system.nodename}).succeeded();
}

// A line that changes whenever the local sudoers files do. Only root may read them.
std::string describe_sudoers_files() {
  Strings paths = {"/etc/sudoers", "/etc/sudoers.d"};
  std::error_code is_hidden;
  for (const auto& entry : std::filesystem::directory_iterator("/etc/sudoers.d", is_hidden))
    paths.push_back(entry.path());
  std::string line;
  for (const std::string& path : paths) {
    struct stat status {};
    stat(path.c_str(), &status);
    line += std::to_string(status.st_ctim.tv_sec) + "." + std::to_string(status.st_ctim.tv_nsec);
    line += ' ';
  }
  return line + "\n";
}

struct Sudo_Timeout {};

// With --list, sudo only says whether the command is allowed. Throws Sudo_Timeout.
Sudo_Probe ask_sudo(const Host& host, const std::string& sudo, const Strings& command) {
  const auto ask = [&](Strings arguments) {
    arguments.insert(arguments.begin(), {sudo, "-n"});
    Program_Result result =
        host.run(host.postgres.owner, arguments, {{"LC_ALL", "C"}}, inspection_limit);
    if (result.has_timed_out) throw Sudo_Timeout();
    return result;
  };
  const Program_Result rules = ask({"-ll"});
  if (!rules.succeeded()) {
    // The message is the same for a user without any rule, and for one whom listpw hides them from.
    const bool has_rules = ask({"-k", "-v"}).succeeded();
    return without_permission(has_rules ? "needs sudo, which lists its rules only for a password"
                                        : sudo_refuses);
  }
  Strings question = {"-l"};
  question.append_range(command);
  const Program_Result allowed = ask(question);
  if (!allowed.succeeded()) return without_permission(sudo_refuses);
  // Warnings, such as that of a host name which does not resolve, come before the command.
  const std::string resolved =
      split(allowed.output.substr(0, allowed.output.rfind('\n')), '\n').back();
  const std::optional<bool> needs_password = sudo_needs_password(rules.output, resolved);
  if (!needs_password) return without_permission("needs sudo, which may ask for a password");
  if (*needs_password) return without_permission(sudo_refuses);
  return {.program = split(resolved, ' ').front()};
}

}  // namespace

Sudo_Probe probe_sudo(const Host& host, const Strings& words) {
  const auto is_harmless_option = [](const std::string& word) {
    return word == "-n" || word == "--non-interactive" || word == "-H" || word == "--set-home";
  };
  const Strings command(std::find_if_not(words.begin() + 1, words.end(), is_harmless_option),
                        words.end());
  if (command.empty() || command[0].starts_with('-') || command[0].contains('='))
    return without_permission("gives sudo an option or a variable that primgr does not try");
  if (host.is_rehearsal && !does_host_name_resolve(host))
    return without_permission("needs sudo, which sends mail while the host name does not resolve");

  // sudo logs a refusal and mails it to root, so the rehearsal waits for a change of the rules
  // before it asks again.
  const std::string mark = "sudo-" + std::to_string(std::hash<std::string>()(joined(command)));
  const std::string rules = describe_sudoers_files();
  if (const std::string marked = read_mark(host, mark); marked.starts_with(rules))
    return without_permission(marked.substr(rules.size()));
  try {
    Sudo_Probe probe = ask_sudo(host, words.front(), command);
    if (!probe.reason.empty()) write_mark(host, mark, rules + probe.reason);
    return probe;
  } catch (const Sudo_Timeout&) {
    // This is no refusal, and must not be remembered as one.
    return without_permission("needs sudo, which does not answer in time");
  }
}

}  // namespace primgr::ops
