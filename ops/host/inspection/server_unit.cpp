#include "ops/host/inspection/server_unit.hpp"

namespace primgr::ops {

namespace {

// `prefix`: of the paths that count.
Crash_Policy read_unit_policy(const Host& host, const std::string& prefix,
                              const std::string& drop_in) {
  const Unit& unit = host.postgres.unit;
  const auto read = [&](const std::string& path) {
    const bool counts = path.starts_with(prefix) && path != crash_drop_in_path(unit);
    return counts ? host.file({}, path).text.value_or("") : "";
  };
  Strings texts = {read(unit.file), drop_in};
  for (const std::string& path : unit.drop_ins) texts.push_back(read(path));
  return parse_crash_policy(texts);
}

}  // namespace

std::string crash_drop_in_path(const Unit& unit) {
  return "/etc/systemd/system/" + full_unit_name(unit.name) + ".d/" + crash_drop_in_name;
}

// A user who cannot ask systemd for the drop-ins still finds primgr's.
Crash_Policy read_crash_policy(const Host& host) {
  return read_crash_policy(host,
                           host.file({}, crash_drop_in_path(host.postgres.unit)).text.value_or(""));
}

Crash_Policy read_crash_policy(const Host& host, const std::string& drop_in) {
  return read_unit_policy(host, "/", drop_in);
}

Crash_Policy read_operators_crash_policy(const Host& host) {
  return read_unit_policy(host, "/etc/", "");
}

}  // namespace primgr::ops
