#include "ops/host/inspection/server_settings.hpp"

#include "base/text.hpp"

namespace primgr::ops {

Strings postgres_command(const Host& host, const Strings& arguments) {
  Strings command = {"sh", "-c", R"(ulimit -S -s $(ulimit -H -s); exec "$0" "$@")",
                     host.server_program("postgres")};
  command.append_range(arguments);
  return command;
}

Program_Result show_setting(const Host& host, const std::string& name, const Strings& options) {
  const Postgres& postgres = host.postgres;
  Strings command = postgres_command(host, {"-C", name, "-D", postgres.data_directory, "-c",
                                            "config_file=" + postgres.config_file});
  command.append_range(options);
  return host.run(postgres.owner, command, postgres.environment, inspection_limit);
}

std::string read_server_setting(const Host& host, const std::string& name) {
  if (host.postgres.config_file.empty()) return {};
  const Program_Result shown = show_setting(host, name, {"-c", "log_min_messages=fatal"});
  return shown.succeeded() ? split(shown.output, '\n').front() : "";
}

Settings query_standby_limits(const Host& host, const Login& login) {
  Settings limits;
  for (const char* name : standby_limits)
    limits.emplace_back(name,
                        host.query({login, "SELECT current_setting($1)", {name}}).at(0).at(0));
  return limits;
}

Settings find_low_limits(const Host& host, Settings needed) {
  std::erase_if(needed, [&](const auto& limit) {
    const std::optional<int> own = whole_number(read_server_setting(host, limit.first));
    return !own || own >= whole_number(limit.second);
  });
  return needed;
}

Settings find_timeline_reset(const std::string& value) {
  if (value.empty() || value == "latest") return {};
  return {{timeline_setting, "latest"}};
}

}  // namespace primgr::ops
