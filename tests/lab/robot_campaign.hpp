// The scenes of `make repairs`. Each draws a layout, a limit on data loss, the traits of the hosts,
// an archive, a fault of the primary, and an interruption of its repair or a second failover. The
// workload never pauses.

#pragma once

#include "tests/lab/robot_scene.hpp"

namespace robot {

// The same seed gives the same scene.
Scene draw_repair_scene(unsigned seed, bool is_debian_only);

}  // namespace robot
