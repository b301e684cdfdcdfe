// The last lines of this host's logs, without passwords. Empty if no log is found.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

std::string server_log(const Host& host);
std::string repmgrd_log(const Host& host);

}  // namespace primgr::ops
