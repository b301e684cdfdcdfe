// Model-checks the advice of --status and the guards of the repairs, which are the functions that
// the program runs, over the small cluster of operator_model.hpp.

#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "base/time.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr::prove {

// What the rules in cluster/ rest on. A search without one of these finds a violation.
struct Known {
  bool reigns = true;         // who was Primary last
  bool names = true;          // whom a database names as the primary
  bool logs_in_first = true;  // a server is stopped only when the other one lets it in
  bool sites = true;          // the timer compares the voters of the two nodes
  bool histories = true;      // it compares their timeline history files, and not only the numbers
  bool order = true;          // it compares when one gained its quorum and the other lost its own
  bool promotions = true;     // a pending promotion is noticed
  bool fallbacks_ask = true;  // naming a repair does not agree to a more drastic one
  bool older_histories = true;  // a rejoin towards an older history needs --yes
  bool intent = true;           // the timer leaves a server alone that was stopped on purpose
  bool held_replay = true;      // for repmgrd, no standby follows while its replay is held back
  bool archives = true;         // a standby reports its restore_command
  bool backlogs = true;         // it reports how much WAL it has not replayed
  bool promotion_times = true;  // the histories show who was the primary after a promotion
  bool voids = true;            // the voters refuse a promotion that was overtaken
  bool records = true;          // they report that
  bool progress = true;         // a standby reports when its replay last advanced
  Time since = std::chrono::seconds(100);  // how long each state has lasted
};

struct Operator_Result {
  std::size_t states = 0, healed = 0;
  std::vector<std::string> stories;  // of the violations: the faults, each step, and what is wrong
};

// Of three nodes, n1 is the primary and n2 its standby. n3 is another standby, a witness, or a
// standby in a site of its own. `archive`: it is another standby, and all nodes archive and
// restore.
enum class Layout { standbys, witness, two_sites, archive };

// Breaks the cluster in every way that so many faults make. An operator then types the first line
// of --status until all is well. At most `most_stories` are told.
Operator_Result search_cures(int faults, Layout layout, Known known = {},
                             std::size_t most_stories = 20);

// What is wrong with the advice for these nodes, if it is to wait and then nothing happens for an
// hour. Empty: nothing, or the first step is no wait.
std::string find_endless_wait(std::vector<Node_Status> nodes, const Known& known = {});

// Tries every sequence of so many events: faults, runs of the timer, and repairs that are typed
// without --yes. No acknowledged commit may disappear from all nodes without consent. In each
// state, a standby must follow for repmgrd if it stands at the promotion, and never if it has more.
Operator_Result search_losses(int events, Layout layout, Known known = {},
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
