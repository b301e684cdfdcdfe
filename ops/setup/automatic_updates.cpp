#include "ops/setup/automatic_updates.hpp"

#include <fnmatch.h>
#include <regex.h>
#include <strings.h>

#include <algorithm>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

constexpr const char* consequence =
    " may upgrade PostgreSQL's packages, which stops the server and can start a failover. To apply "
    "these updates yourself, add ";

// ---- needrestart

constexpr const char* needrestart_directory = "/etc/needrestart/conf.d";

std::string exemption_path(const Agent& agent) {
  return needrestart_directory + std::string("/primgr") +
         (agent.instance.empty() ? "" : "-" + agent.instance) + ".conf";
}

// needrestart runs this as Perl. The unit's name has passed is_safe_unit_name().
std::string exemption_text(const Unit& unit) {
  return "# Written by primgr --setup. A restart of this server can start a failover.\n"
         "$nrconf{override_rc}{'^' . quotemeta('" +
         full_unit_name(unit.name) + "') . '$'} = 0;\n";
}

void exempt_from_needrestart(const Host& host, Plan& plan) {
  if (!host.postgres.unit.exists || !host.file({}, needrestart_directory).exists) return;
  plan.add(Action{"Keep needrestart from restarting PostgreSQL",
                  {},
                  Write_File{exemption_path(host.agent), exemption_text(host.postgres.unit)}});
}

// ---- unattended-upgrades

// As Python's re.match(), for the patterns that both kinds of expression have in common.
bool matches_beginning(const std::string& pattern, const std::string& text) {
  regex_t compiled;
  if (regcomp(&compiled, ("^(" + pattern + ")").c_str(), REG_EXTENDED | REG_NOSUB) != 0)
    return false;
  const bool matches = regexec(&compiled, text.c_str(), 0, nullptr, 0) == 0;
  regfree(&compiled);
  return matches;
}

// The lines that a program of apt prints. Its warnings are among them.
Strings ask_apt(const Host& host, const Strings& command, Plan& plan) {
  const Program_Result shown = host.run(host.postgres.owner, command, {}, inspection_limit);
  if (!shown.succeeded()) plan.add(Unchecked{command.front() + " fails: " + shown.error});
  return shown.succeeded() ? split(shown.output, '\n') : Strings();
}

void check_unattended_upgrades(const Host& host, Plan& plan) {
  if (!host.file({}, "/usr/bin/unattended-upgrade").exists) return;
  const auto read_values = [&](const char* key) {
    Strings values;
    for (const std::string& line :
         ask_apt(host, {"apt-config", "dump", "--no-empty", "--format", "=%v%n", key}, plan)) {
      if (line.starts_with('=')) values.push_back(line.substr(1));
    }
    return values;
  };
  const Strings interval = read_values("APT::Periodic::Unattended-Upgrade");
  if (interval.empty() || interval == Strings{"0"} ||
      read_values("APT::Periodic::Enable") == Strings{"0"}) {
    return;
  }
  const std::string package = "postgresql-" + std::to_string(host.postgres.version);
  const auto holds_back = [&](const std::string& pattern) {
    return matches_beginning(pattern, package);
  };
  if (std::ranges::any_of(read_values("Unattended-Upgrade::Package-Blacklist"), holds_back)) return;
  if (std::ranges::contains(ask_apt(host, {"apt-mark", "showhold"}, plan), package)) return;
  plan.note("unattended-upgrades" + std::string(consequence) +
            "`Unattended-Upgrade::Package-Blacklist { \"postgresql-\"; };` to "
            "/etc/apt/apt.conf.d/51postgresql.");
}

// ---- dnf-automatic

// The words of all values of that key in a file of dnf.
Strings read_dnf_values(const Host& host, const std::string& path, const std::string& key) {
  Strings words;
  for (std::string line : split(host.file({}, path).text.value_or(""), '\n')) {
    const std::size_t equals = line.find('=');
    if (equals == line.npos || trimmed(std::string_view(line).substr(0, equals)) != key) continue;
    std::ranges::replace(line, ',', ' ');
    for (const std::string& word : split(one_line(line.substr(equals + 1)), ' '))
      words.push_back(word);
  }
  return words;
}

void check_dnf_automatic(const Host& host, Plan& plan) {
  constexpr const char* conf = "/etc/dnf/automatic.conf";
  const auto is_enabled = [&](const std::string& timer) {
    return host.file({}, "/etc/systemd/system/timers.target.wants/" + timer + ".timer").exists;
  };
  const auto is_on = [](const std::string& word) {
    const auto is_spelled = [&](const char* name) { return strcasecmp(word.c_str(), name) == 0; };
    constexpr const char* spellings[] = {"yes", "true", "1", "on"};
    return std::ranges::any_of(spellings, is_spelled);
  };
  const bool installs = is_enabled("dnf-automatic-install") ||
                        (is_enabled("dnf-automatic") &&
                         std::ranges::any_of(read_dnf_values(host, conf, "apply_updates"), is_on));
  if (!installs) return;
  const std::string package = "postgresql" + std::to_string(host.postgres.version) + "-server";
  const auto holds_back = [&](const std::string& pattern) {
    return fnmatch(pattern.c_str(), package.c_str(), 0) == 0;
  };
  for (const char* path : {conf, "/etc/dnf/dnf.conf"}) {
    for (const char* key : {"excludepkgs", "exclude"}) {
      if (std::ranges::any_of(read_dnf_values(host, path, key), holds_back)) return;
    }
  }
  plan.note("dnf-automatic" + std::string(consequence) +
            "`excludepkgs = postgresql* repmgr*` to the section [base] of " + conf + ".");
}

}  // namespace

void compare_automatic_updates(const Inputs& inputs, Plan& plan) {
  // A witness's restart starts no failover.
  if (inputs.is_witness()) return plan.skip("it is a witness");
  exempt_from_needrestart(inputs.host, plan);
  check_unattended_upgrades(inputs.host, plan);
  check_dnf_automatic(inputs.host, plan);
}

void plan_exemption_removal(const Host& host, Plan& plan) {
  plan.add(Action{
      "Let needrestart restart PostgreSQL again", {}, Remove_Path{exemption_path(host.agent)}});
}

}  // namespace primgr::ops
