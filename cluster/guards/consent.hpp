// Whether the operator has agreed to what a repair is about to destroy. Consent covers only what
// was shown: naming a repair agrees to the loss that --status shows beside that command, and to no
// greater one. Pure functions, which prove/operator.cpp model-checks.

#pragma once

#include <optional>

#include "cluster/advice/repairs.hpp"

namespace primgr {

// Which commits a plan destroys. Each value includes those before it.
enum class Loss {
  none,
  last_commits,   // those that it made or received after the other node's history had left its own
  all_data,       // they are deleted before there is a new copy
  own_timeline,   // all commits since a promotion that the other node has not followed
  beyond_limit,   // more of the old primary's commits than --max-loss allows
  other_cluster,  // the node leaves its cluster for another one, and is registered there
};

// What the command line and the terminal say.
struct Invocation {
  std::optional<Repair> named = {};  // or chosen by --unattended. None: a bare --repair
  bool yes = false, unattended = false;
  bool is_interactive = false;  // the operator is watching the output, and expects questions
  bool can_ask = false;         // standard input is the operator's terminal
};

enum class Consent { given, ask, missing };

// `deserves_question`: the plan has a warning, or stops a server.
Consent judge_consent(const Invocation& invocation, Loss loss, bool deserves_question);

}  // namespace primgr
