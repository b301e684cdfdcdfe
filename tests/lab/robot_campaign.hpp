// The scenes of `make repairs`. Each draws a layout, a limit on data loss, the traits of the hosts,
// an archive, a fault of the primary, and an interruption of its repair or a second failover. The
// workload never pauses.

#pragma once

#include <optional>

#include "tests/lab/robot_scene.hpp"

namespace robot {

// The same seed gives the same scene.
// `only_level`: none to draw the level too.
Scene draw_repair_scene(unsigned seed, bool is_debian_only, std::optional<Level> only_level);

}  // namespace robot
