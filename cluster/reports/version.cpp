#include "cluster/reports/version.hpp"

#include <array>
#include <string>
#include <vector>

#include "base/text.hpp"

namespace primgr {

namespace {

// A missing number is 0.
std::array<unsigned long long, 3> parse_release(std::string_view numbers) {
  const std::vector<std::string> parts = split(numbers, '.');
  std::array<unsigned long long, 3> release{};
  for (std::size_t i = 0; i < release.size() && i < parts.size(); ++i)
    release.at(i) = whole_number<unsigned long long>(parts[i]).value_or(0);
  return release;
}

}  // namespace

bool precedes_previous_release(std::string_view version) {
  const std::string_view numbers = version.substr(0, version.find_first_not_of("0123456789."));
  if (numbers.empty()) return version.empty();
  return parse_release(numbers) < parse_release(previous_release);
}

}  // namespace primgr
