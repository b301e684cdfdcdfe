// Whether a voter would follow a standby that is promoted. A new primary gets writes only once a
// quorum follows it, so the forecast, the tolerance and the advice all ask here.
//
// The winner's daemon counts the voters that answer it, vote and replay in time
// (Journal::failover_votes). These functions take off those whose own reports show that they would
// not follow. That needs positive evidence: a standby that lags, or has an archive, may still
// follow.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/reports/node_status.hpp"

namespace primgr {

struct Follow_Obstacle {
  enum class Kind {
    fixed_timeline,
    lacks_wal,
    is_ahead,
    low_limit,
    is_manual,
    repmgrd,
    upstream,
    short_lease,  // it would follow, but its vote would not count
  };
  Kind kind;
  const Node_Status *voter, *winner;
  std::string why;  // a clause about the voter: "its repmgrd is paused"
};

// None: nothing shows that `voter` would not follow. `winner` may have been promoted already.
std::optional<Follow_Obstacle> find_follow_obstacle(const std::vector<Node_Status>& nodes,
                                                    const Node_Status& voter,
                                                    const Node_Status& winner);

// The votes that this standby would have after a failover. None: it does not report any.
std::optional<Failover_Votes> foresee_quorum(const std::vector<Node_Status>& nodes,
                                             const Node_Status& winner);

// Whether the standby is meant to be promoted: its priority is above 0, and it is not cascading.
bool is_electable(const Node_Status& standby);

// The obstacles that would leave a standby without a quorum. Any standby that streams may be ahead
// at the moment of a failure, so all electable ones count.
std::vector<Follow_Obstacle> find_decisive_obstacles(const std::vector<Node_Status>& nodes);

// The servers whose follow_command lacks the fallback, if a new primary would need the vote of one
// of them. repmgr refuses that follow only after a failure in the middle of a WAL record.
std::vector<std::string> find_needed_fallbacks(const std::vector<Node_Status>& nodes);

// Whether `source` has recycled WAL that the standby needs, and has no other way to get.
bool is_stranded(const Node_Status& standby, const Node_Status& source);

// The first setting in standby_limits that is lower on `standby` than on `other`. Empty: none.
std::string find_lower_limit(const Node_Status& standby, const Node_Status& other);

}  // namespace primgr
