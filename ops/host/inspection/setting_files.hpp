// Which of the server's configuration files set a parameter.
//
// A parameter gets its default back by the removal of its lines. A default that is written to
// postgresql.auto.conf would reach every backup and clone, and there silently override what the
// operator puts into postgresql.conf, such as the target of a restore.

#pragma once

#include <string>
#include <vector>

#include "ops/host/inspection/host.hpp"
#include "ops/host/server_files/edits.hpp"

namespace primgr::ops {

struct Setting_Place {
  std::string path;
  std::string key;  // as that file spells it

  bool operator==(const Setting_Place&) const = default;
};

// The places from which these parameters must be removed so that their defaults apply: any in
// postgresql.auto.conf, and those with another value in postgresql.conf and the files that it
// includes. The server need not run. A file that its owner cannot read is left out.
std::vector<Setting_Place> find_overrides(const Host& host, const Settings& defaults);

}  // namespace primgr::ops
