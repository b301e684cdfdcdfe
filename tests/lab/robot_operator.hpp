// The operator who knows nothing: it runs the first command that `primgr --status` prints, until
// the cluster is healthy.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "tests/lab/robot_cluster.hpp"

namespace robot {

struct Outcome {
  std::string failure;  // empty: the cluster is as healthy as the scene expects
  std::string last_advice;
  std::vector<std::string> commands;
  std::optional<std::size_t> lost_rows;

  bool has_accepted_loss() const;
};

// Whether --status advises any step.
bool has_advice(const Scene_Cluster& cluster);

// `is_experienced`: the operator waits for a repair that the timer of --auto-rejoin has begun,
// gives consent without delay, and follows the manual where the advice has no command. In a round
// of `make repairs`, it always follows the manual.
Outcome follow_advice(Scene_Cluster& cluster, const Scene& scene, bool is_experienced = false);

// The same as an experienced operator, for a cluster that lacks a host. It ends when clients can
// write, or when the first step has to be done by hand.
Outcome restore_writes(Scene_Cluster& cluster, const Scene& scene);

}  // namespace robot
