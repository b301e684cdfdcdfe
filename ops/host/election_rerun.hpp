// What a veto leaves behind in repmgrd 5.2 to 5.5, and how --validate-failover deals with it.
//
// After a veto, the winner tells each sibling to repeat the election. That notice stays in the
// sibling's shared memory when the primary returns, and makes its repmgrd skip reconnect_attempts
// at the next interruption. repmgrd also leaks a descriptor for each run of the command.
//
// These functions need only inspect_configuration(). A server that does not answer is no error.

#pragma once

#include <functional>
#include <string>

#include "ops/host/host.hpp"

namespace primgr::ops {

// Why this election has begun too early, as a clause; empty: it has not.
std::string find_premature_election(const Host& host);

// Whether repmgrd has started this process, which then has inherited those descriptors.
bool is_run_by_repmgrd();

// Waits while the veto stands and no server accepts writes, for as long again as it has stood
// already. The number of leaked descriptors then grows only with the logarithm of the downtime.
// The caller must veto afterwards in any case, because the result of the election is outdated.
void prolong_veto(const Host& host, const std::function<bool()>& is_vetoed);

// Starts a process, unless there is one, that removes the notices once the standbys see their
// upstream again.
void withdraw_notices_in_background(const Host& host);

// A switchover leaves a notice too: it tells a witness to follow the new primary, which its repmgrd
// may have found already. In the next failover, repmgrd would take that notice for the result of
// the election, and never follow the winner. This removes it, if this node is such a witness.
void withdraw_switchover_notice(const Host& host);

}  // namespace primgr::ops
