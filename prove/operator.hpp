// A model of a small cluster, and of an operator who types the first line of --status until all is
// well. The search breaks the cluster in every way that so many faults make, and lets diagnose(),
// the function that the daemon runs, say what to type.

#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/time.hpp"

namespace primgr::prove {

// What the rules of ops/advice/diagnosis.hpp rest on. A search without one of these finds a
// violation.
struct Known {
  bool reigns = true;                      // who was Primary last
  bool names = true;                       // whom a database names as the primary
  bool logs_in_first = true;               // a server is stopped only when the other one lets it in
  Time since = std::chrono::seconds(100);  // how long each state has lasted
};

struct Operator_Result {
  std::size_t states = 0, healed = 0;
  std::vector<std::string> stories;  // of the violations: the faults, each step, and what is wrong
};

// Three nodes, of which n1 is Primary. `witness`: n3 is one. At most `most_stories` are told.
Operator_Result search_cures(int faults, bool witness, Known known = {},
                             std::size_t most_stories = 20);

// Two faults that a lab can make, too: what breaks, the commands and verbs of lab/lab that break
// it, and the first command that the model's operator types. Others for each seed, and with an odd
// one n3 is a witness.
struct Drawn_Faults {
  std::string what, first;
  std::vector<std::string> lines;
};
Drawn_Faults draw_faults(unsigned seed);

}  // namespace primgr::prove
