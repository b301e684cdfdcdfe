// The systemd service that runs `primgr --look --watch` as the server's owner.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

void compare_watch_service(const Inputs& inputs, Plan& plan);
void plan_watch_removal(const Host& host, Plan& plan);

}  // namespace primgr::ops
