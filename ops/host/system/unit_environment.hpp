// The variables that systemd gives to a service, by Environment= and EnvironmentFile=.

#pragma once

#include <string_view>

#include "ops/host/system/process.hpp"
#include "ops/host/system/units.hpp"

namespace primgr::ops {

// The variables in the text of an EnvironmentFile, whose syntax is not the shell's. See
// systemd.exec(5).
Environment parse_environment_file(std::string_view text);

// The variables in the property Environment, as `systemctl show` prints its value.
Environment parse_environment_property(std::string_view value);

struct Unit_Environment {
  Environment variables = {};
  bool is_incomplete = false;  // this user may not read an EnvironmentFile
};

// Empty if systemd cannot be asked.
Unit_Environment read_unit_environment(const Unit& unit);

}  // namespace primgr::ops
