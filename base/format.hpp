// std::format for the program. Each translation unit that calls std::format itself compiles the
// library's whole formatter, which takes longer than the rest of a small unit.

#pragma once

#include <format>
#include <string>
#include <string_view>

namespace primgr {

// std::vformat, compiled once.
std::string vformatted(std::string_view format, std::format_args arguments);

template <class... Arguments>
std::string formatted(std::format_string<const Arguments&...> format,
                      const Arguments&... arguments) {
  return vformatted(format.get(), std::make_format_args(arguments...));
}

}  // namespace primgr
