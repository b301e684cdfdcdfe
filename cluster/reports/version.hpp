// The versions of primgr that can share a cluster with this one.

#pragma once

#include <string_view>

namespace primgr {

// A release upgrades from the previous one, and rolls back to it.
inline constexpr std::string_view previous_release = "3.1.0";

// Whether that version is older. A suffix, as in "3.1.0-rc1", does not count. True for an empty
// text, and false for one that does not begin with a number.
bool precedes_previous_release(std::string_view version);

}  // namespace primgr
