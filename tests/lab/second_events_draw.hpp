// The rounds of `make second-events`. Each draws a layout, an installation, a fault of the primary
// n1, a step of repmgrd, and a second event that begins with that step. In some rounds, the second
// event waits for a moment of n1's rejoin instead.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tests/lab/failover_watch.hpp"
#include "tests/lab/robot_scene.hpp"

namespace second_events {

// As in robot_scene.hpp.
using Actions = std::vector<std::string>;

// What happens before the first fault.
struct Prelude {
  std::string name = {};  // empty: it only prepares the fault
  Actions actions = {};
  // Ends what is left of it when the operator arrives. It is harmless to repeat.
  Actions end = {};
};

// During a prelude that has a name, n1 writes this table, which is larger than any drawn
// --max-loss.
constexpr const char* bulk_table = "bulk";

// What the veto must do while the first fault lasts (doc/failover.md).
enum class Veto { may_approve, stands_while_wal_arrives, stands };

struct First_Fault {
  std::string name;
  Actions actions;
  Failover_Step last_step;  // beyond which repmgrd is not expected to get
  // What brings the primary back. Empty: `actions` end with that.
  Actions comeback = {};
  // No command of --status can end the fault, so the operator begins with its comeback.
  bool is_unreachable = false;
  Veto veto = Veto::may_approve;
  // What --status must contain while that veto stands, as a regular expression.
  std::string advice = {};
  // The operator then takes the step that stops n1, instead of ending the fault first.
  bool is_veto_overruled = false;
  // Clients reach n1, although the standbys cannot.
  bool is_in_use = false;
  // n1 is shut down cleanly, and gets the time to deliver every commit.
  bool loses_nothing = false;
  // The session that stays open commits nothing.
  bool is_session_idle = false;
  // A verb of lab/lab that lets the lab come down, however the round has ended.
  std::string clean_up = {};
};

// In the name and the actions, @C is the candidate: the standby that is being promoted, or before
// that the one that has taken the step. @V is another voter, but not n1.
struct Second_Event {
  std::string name;
  Actions actions;
  // It may break a standby's connection to n1.
  bool interrupts_replication = false;
  // Brings back a host that stays away until the operator has done what is possible without it.
  Actions end = {};
};

// In the actions, @C is the new primary.
struct Rejoin_Moment {
  std::string name;
  Actions await;  // empty: until the rejoin has ended
  // The first keeps the rejoin from passing that moment. The second lets it continue.
  Actions hold = {}, release = {};
};

// An action of a second event: brings n1 back, or waits until the first fault has done so.
constexpr const char* await_comeback = "comeback";

struct Round {
  // The cluster. Its `fault` is empty.
  robot::Scene scene;
  // The options of `primgr --setup`. Empty: only the health check is installed.
  std::string setup;
  std::string timing;  // as for `lab up`
  Prelude prelude;
  First_Fault fault;
  // If there is one, the failover ends undisturbed, and `step` and `stall_seconds` are not used.
  std::optional<Rejoin_Moment> rejoin;
  Failover_Step step;
  // For how long repmgrd stands still after that step, as on a busy host. Most steps follow each
  // other within milliseconds, and a second event takes longer than that to have an effect.
  int stall_seconds;
  Second_Event event;
};

// The same seed gives the same round. Any 16 seeds in a row draw every kind of round.
Round draw_round(unsigned seed);

}  // namespace second_events
