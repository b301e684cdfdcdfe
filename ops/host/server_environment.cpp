#include "ops/host/server_environment.hpp"

#include <fstream>

#include "base/text.hpp"
#include "ops/host/edits.hpp"
#include "ops/host/shell_words.hpp"

namespace primgr::ops {

namespace {

void add_assignments(const Strings& assignments, Environment& environment) {
  for (const std::string& assignment : assignments) {
    const std::size_t equals = assignment.find('=');
    if (equals != assignment.npos)
      environment[assignment.substr(0, equals)] = assignment.substr(equals + 1);
  }
}

void add_variables_of_file(const std::string& path, Syntax syntax, Environment& environment) {
  const std::string text = inspect_file(controller_of(path), path).text.value_or("");
  for (const std::string& line : split(text, '\n')) {
    const std::string name(trimmed(line.substr(0, line.find('='))));
    const auto value =
        syntax == Syntax::shell ? shell_variable(text, name) : find_unquoted_setting(text, name);
    if (is_word(name, "_") && value) environment[name] = *value;
  }
}

Environment read_unit_environment(const Unit& unit) {
  const Program_Result shown = ask_system(
      {"systemctl", "show", "--property=Environment,EnvironmentFiles", full_unit_name(unit.name)});
  constexpr std::string_view variables = "Environment=", file = "EnvironmentFiles=";
  Environment of_unit, of_files;
  for (const std::string& line : split(shown.output, '\n')) {
    if (line.starts_with(file) && line.size() > file.size()) {
      const std::string path = line.substr(0, line.rfind(" (")).substr(file.size());
      add_variables_of_file(path, Syntax::shell, of_files);
    } else if (line.starts_with(variables)) {
      const auto commands = split_commands(line.substr(variables.size()));
      if (commands && commands->size() == 1) add_assignments(commands->front(), of_unit);
    }
  }
  of_files.merge(of_unit);  // the files take precedence
  return of_files;
}

}  // namespace

Environment read_process_environment(const User& user, int pid) {
  const auto read = [&] {
    std::ifstream file("/proc/" + std::to_string(pid) + "/environ");
    Strings assignments;
    for (std::string assignment; std::getline(file, assignment, '\0');)
      assignments.push_back(assignment);
    return assignments;
  };
  Environment environment;
  add_assignments(call_all({{user, read}}).front().values, environment);
  return environment;
}

Environment find_server_environment(const Postgres& postgres) {
  Environment environment;
  if (postgres.pid != 0) {
    environment = read_process_environment(postgres.owner, postgres.pid);
    // Only the postmaster may report to systemd.
    environment.erase("NOTIFY_SOCKET");
  } else if (!postgres.debian_cluster.empty()) {
    // pg_ctlcluster passes nothing else on.
    add_variables_of_file("/etc/postgresql/" + postgres.debian_cluster + "/environment",
                          Syntax::repmgr, environment);
  } else if (postgres.unit.exists) {
    environment = read_unit_environment(postgres.unit);
  }
  return environment;
}

Strings server_command(const Postgres& postgres, const std::string& command,
                       const std::string& path, const std::string& name) {
  const std::map<std::string, std::string> placeholders = {
      {"%p", quote_word(path)}, {"%f", name}, {"%r", std::string(24, '0')}, {"%%", "%"}};
  std::string filled;
  for (std::size_t i = 0; i < command.size(); ++i) {
    const auto placeholder = placeholders.find(command.substr(i, 2));
    if (placeholder == placeholders.end()) {
      filled += command[i];
    } else {
      filled += placeholder->second;
      ++i;
    }
  }
  return {"env", "-C", postgres.data_directory, "/bin/sh", "-c", filled};
}

}  // namespace primgr::ops
