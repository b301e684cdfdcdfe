// The life of one cluster, for `make lifetime`: how it is set up, and the routine work and the
// faults that it meets. The lines are actions of robot_scene.hpp.

#pragma once

#include <optional>
#include <random>
#include <string>
#include <vector>

#include "tests/lab/robot_scene.hpp"

namespace robot {

struct Life_Event {
  std::string name;
  std::vector<std::string> actions;
  bool is_fault = false;
  std::string successor = {};  // of routine work: the next primary; empty: the primary stays
};

// The same seed gives the same cluster, and the same kinds of event in the same order.
class Lifetime {
 public:
  explicit Lifetime(unsigned seed);

  // Its `fault` sets the cluster up.
  Scene scene;

  // Sets the `fault` of the scene, and its `lost` nodes.
  Life_Event draw_event(const std::string& primary);
  // The registered nodes.
  std::vector<std::string> members() const;

 private:
  std::vector<std::string> expand(const std::vector<std::string>& lines, const std::string& primary,
                                  const std::string& standby) const;

  std::mt19937 random_;
  std::vector<std::string> data_nodes_;
  bool has_witness_ = false, has_spare_ = false;
  std::string setup_;             // the command
  std::vector<Life_Event> deck_;  // every kind occurs before any is repeated
  int events_ = 0;
};

}  // namespace robot
