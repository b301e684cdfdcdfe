// What is wrong with a cluster, and what to do about it first. A decision reads no text; those of
// the cures are in cures.hpp.
//
// The rules:
// 1. A command changes nothing until what it needs has answered: it logs in first.
// 2. No command ends writes that go on, but for its own work.
// 3. No row is given up that another order would keep. The last Primary has all rows that were
//    acknowledged. Another node takes its place only if it cannot go on, or has nothing that the
//    other lacks.
// 4. It comes to an end: after each step the next answer is another one.
// 5. What is not known is said so.

#pragma once

#include <string>
#include <vector>

#include "ops/advice/typing.hpp"

namespace primgr {

// What to do next, then its alternatives. Empty: all is well. After a step the answer is another
// one, so this need not foresee what comes next. `nodes`: all of the cluster. Pure.
std::vector<Advice> diagnose(const std::vector<Told_Node>& nodes);

// What a failover or the way back needs and these nodes lack, one text for each, with the command
// that mends it. `has_primary`: without one, repmgrd waits for it.
std::vector<std::string> describe_lacks(const std::vector<Told_Node>& nodes, bool has_primary);

}  // namespace primgr
