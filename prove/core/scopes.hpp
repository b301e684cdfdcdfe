// The small clusters in which step() is searched, and the rules that are left out in them.

#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "prove/core/host.hpp"

namespace primgr::prove {

// The faults of a scope with histories. Each number has the nodes that it can happen to: bit 0 is
// n1.
struct Story_Faults {
  int server_stops = 0, daemon_stops = 0, power_cuts = 0;
  bool partitions = false;
  int overrides = 0;           // the operator runs --forget-timeline
  bool rejoins = false;        // n2 becomes a standby of n1 again
  bool stale_reports = false;  // in a step of time, the nodes first decide without new reports
  bool stale_reports_of_n2 = false;  // only n2 does
};

// What has happened before a scope with histories begins.
enum class Opening {
  healthy,      // nothing
  failed_over,  // n1 has lost power, and n2 has taken over
  returned,     // the same, and n1 has booted again
  given_up,     // n2 has lost power after it took over, and n1 is Primary again
  drill,        // n2 has become Primary while it was cut off, and the network has healed
};

struct Core_Scope {
  const char* name;
  const char* what;
  int nodes = 3;
  int first = 7;       // the voters at the beginning: bit 0 is n1
  int behind = 0;      // nodes that know only the previous list, which contained them too
  int aware = 0;       // nodes that are no voters at the beginning, but know the list
  int candidates = 7;  // nodes that may be promoted
  // Lists that a promoted node's database may have: Database_State::rows.
  std::vector<int> wished = {};
  Time unit = std::chrono::seconds(1);  // the length of a step of time
  Time vote_lease = std::chrono::seconds(2);
  Time check_delay = std::chrono::milliseconds(500);
  std::optional<Time> switchover_delay = {};
  int longer_lease = 0;       // these nodes have a vote_lease that is one unit longer
  int files = 0;              // these nodes have a state_file
  int restarts = 0;           // these nodes may be restarted
  int late = 0;               // how many messages may be under way, 2 at most
  bool answers_lost = false;  // a question may arrive while its answer is lost
  bool copies = false;        // a question, or a hand-back, may arrive twice
  bool forged = false;        // anybody may ask, and hand back, in the name of another node
  int stranger = 0;           // a non-member sends these nodes any requests, see stranger.cpp
  bool healthy = false;       // no message is lost, n1 renews its leases, and it must stay Primary
  int stores_fail = 0;        // the stores of these nodes may fail
  int clocks_stop = 0;        // the clocks of these nodes may stop
  int rates[4] = {1000, 1000, 1000, 1000};  // the speed of the clocks, in 0.1 %
  bool cut = false;                         // n1 and n3 are cut off from each other
  bool any_database = true;
  bool databases = false;  // databases may be down; what they name changes only by a step
  bool lists = false, reads = false;
  bool snapshots = false;  // at first the server of n1 comes back from a snapshot
  bool at_once = false;    // it does so before any time has passed
  // The steps are those of story.cpp, and `changes` is the number of faults. Needs `reads`.
  bool histories = false;
  Story_Faults faults = {};
  Opening opening = Opening::healthy;
  bool n3_may_follow = true;
  bool witness = false;  // n3 is one
  // With either of these, the rules of node/rules/precedence.hpp are checked instead.
  bool two_sites = false;  // n2 is in a site of its own
  bool restored = false;   // n3 boots from a snapshot that is older than the promotion
  Time promotion_wait = std::chrono::seconds(3);
  // A node that a candidate reaches fetches its lists at once, if there is anything to fetch.
  bool fused = false;
  int lost = 0;              // these nodes may be declared lost, once they are gone
  bool cluster = false;      // consensus = cluster
  int new_disks = 0;         // these nodes lose their state_directory with each restart
  int to_cluster = 0;        // these nodes have consensus = cluster from their restart on
  int returns = 0;           // these nodes may come back after they were declared lost
  std::uint64_t rounds = 0;  // the highest round of lists
  int changes = 0;           // the number of promotions and other changes of databases; 0: no limit
  int units = 0;             // the number of steps of time; 0: no limit
  std::size_t live = 50;     // one in so many states is checked for liveness
  std::size_t most = 5'000'000;  // the highest number of states

  bool checks_precedence() const { return two_sites || restored; }
};

struct Core_Rule {
  Left_Out left_out;
  const char* name;
  const char* what;
  const char* scope;  // the scope in which the violation is found
};

const std::vector<Core_Scope>& core_scopes();
const std::vector<Core_Rule>& core_rules();

}  // namespace primgr::prove
