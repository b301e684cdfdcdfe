// repmgrd 5.2 to 5.5 repeats its election after each veto, and leaks a descriptor for each run of
// failover_validation_command. This is how --validate-failover deals with that.
//
// These functions need only inspect_configuration(). A server that does not answer is no error.

#pragma once

#include <functional>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// How many of those descriptors this process has inherited. 0: repmgrd has not started it.
int count_repmgrd_descriptors();

// Waits while the veto stands and no server is seen to accept writes, for as long again as it has
// stood already. The number of leaked descriptors then grows only with the logarithm of that time.
// The caller must veto afterwards in any case, because the result of the election is outdated.
void prolong_veto(const Host& host, const std::function<bool()>& is_vetoed);

// The same for a host that cannot be inspected, so that no server can be asked. It waits for a
// second for each descriptor, whose number then grows with the square root of the time.
void prolong_failure(const std::function<bool()>& still_fails);

}  // namespace primgr::ops
