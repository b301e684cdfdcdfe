// The scenes of `make repairs`. Each draws the traits of the hosts, a fault of the primary, and an
// interruption of its repair.

#pragma once

#include "tests/lab/robot_scene.hpp"

namespace robot {

// The same seed gives the same scene.
Scene draw_repair_scene(unsigned seed);

}  // namespace robot
