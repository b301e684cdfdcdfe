// Leases allow the clock rates of two hosts to differ by 1 %. By default, chrony runs a clock up to
// 8 % fast or slow while it corrects the time.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

void compare_clock_slew(const Inputs& inputs, Plan& plan);

}  // namespace primgr::ops
