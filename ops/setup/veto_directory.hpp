// The directory in /run in which --validate-failover records its vetoes. That command runs as the
// server's owner, so systemd-tmpfiles creates the directory at each boot.

#pragma once

#include "ops/host/actions/plan.hpp"

namespace primgr::ops {

// Throws Input_Error if the name of the server's owner cannot stand in that configuration.
void plan_veto_directory(const Host& host, Plan& plan);
void plan_veto_directory_removal(const Host& host, Plan& plan);

}  // namespace primgr::ops
