// The row "timing". The timing belongs to the cluster, and a change on one node can stop writes. So
// a file with a key of the timing keeps it, and any other gets the timing on which the other
// members agree.

#pragma once

#include <string>

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

struct Timing_Choice {
  enum class Source {
    node,         // it has one already
    option,       // --timing
    cluster,      // the other nodes
    new_cluster,  // no other node has a membership
    unknown,      // the other nodes do not tell, so the defaults stay
  };

  Timing timing;
  Source source;
  std::string doubt = {};  // why the other nodes have not decided, as a clause
};

// For programs, by Source.
inline constexpr const char* timing_source_names[] = {"node", "option", "cluster", "new",
                                                      "unknown"};

// The timing that this node is to have. It asks the daemons only if their answers matter. Throws
// Input_Error if the file has lost the running timing, and the other nodes cannot replace it.
Timing_Choice choose_timing(const Inputs& inputs);

// Throws Input_Error if --timing contradicts the node's timing, and std::runtime_error if --install
// would have to guess.
void compare_timing(const Inputs& inputs, Plan& plan);

// Says that no other node answers, and suggests the firewall. Empty: one does, or there is none.
std::string describe_silence(const Inputs& inputs);

}  // namespace primgr::ops
