// The promise of HEALTHY, tested as a promise: the primary crashes as soon as --status says so.

#pragma once

#include "tests/lab/robot_cluster.hpp"
#include "tests/lab/robot_operator.hpp"

namespace robot {

// For a scene with `ending: crash`, after its actions. Until the first HEALTHY, every step must be
// a wait or one of the scene's `steps`, which is run. Writes must then resume by themselves, within
// the estimate of that same status.
Outcome crash_when_healthy(Scene_Cluster& cluster, const Scene& scene);

}  // namespace robot
