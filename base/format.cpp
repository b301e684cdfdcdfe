#include "base/format.hpp"

namespace primgr {

std::string vformatted(std::string_view format, std::format_args arguments) {
  return std::vformat(format, arguments);
}

}  // namespace primgr
