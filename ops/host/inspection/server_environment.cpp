#include "ops/host/inspection/server_environment.hpp"

#include <fstream>

#include "base/text.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/host/system/unit_environment.hpp"

namespace primgr::ops {

namespace {

void add_assignments(const Strings& assignments, Environment& environment) {
  for (const std::string& assignment : assignments) {
    const std::size_t equals = assignment.find('=');
    if (equals != assignment.npos)
      environment[assignment.substr(0, equals)] = assignment.substr(equals + 1);
  }
}

// pg_ctlcluster passes nothing else on, and reads the file with this function.
Environment read_debian_environment(const Postgres& postgres) {
  constexpr const char* script =
      R"(%found = read_cluster_conf_file(split("/", shift), "environment");)"
      R"(print "\0$_=$found{$_}\0" for keys %found)";
  const Program_Result printed =
      run_program(postgres.owner, {"perl", "-MPgCommon", "-e", script, postgres.debian_cluster});
  Environment environment;
  if (printed.succeeded()) add_assignments(split(printed.output, '\0'), environment);
  return environment;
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
  // Only that process may report to systemd.
  environment.erase("NOTIFY_SOCKET");
  return environment;
}

Environment find_server_environment(const Postgres& postgres) {
  if (postgres.pid != 0) return read_process_environment(postgres.owner, postgres.pid);
  if (!postgres.debian_cluster.empty()) return read_debian_environment(postgres);
  return read_unit_environment(postgres.unit).variables;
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
