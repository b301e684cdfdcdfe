// The files of a systemd unit.

#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/time.hpp"

namespace primgr {

using Unit_Setting = std::pair<std::string, std::string>;

// The keys and values of a unit file or a drop-in. A line that continues another one counts as a
// setting of its own, which is then not recognized.
std::vector<Unit_Setting> list_unit_settings(const std::string& text);

// A time span of systemd.time(7), such as "5", "100ms" or "1min 30s", up to a day. None: systemd
// would ignore it.
std::optional<Time> parse_time_span(std::string_view text);

// The file of a service and then its drop-ins, in the order in which systemd applies them, for a
// process that cannot ask systemd. `name` has no suffix. `root` stands before each path.
std::vector<std::string> list_unit_files(const std::string& name, const std::string& root = "");

}  // namespace primgr
