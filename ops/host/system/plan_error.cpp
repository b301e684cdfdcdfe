#include "ops/host/system/plan_error.hpp"

#include <algorithm>
#include <cctype>
#include <utility>

#include "base/json.hpp"
#include "base/text.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

void fail_with_log(const std::string& cause, std::string log) {
  Plan_Error error(cause);
  error.log = std::move(log);
  throw Plan_Error(error);
}

void fall_back_to(Repair instead, const std::string& cause, std::string log) {
  Plan_Error error(cause);
  error.log = std::move(log);
  error.instead = instead;
  throw Plan_Error(error);
}

std::string without_passwords(const std::string& output) {
  Strings lines = split(output, '\n');
  for (std::string& line : lines) {
    std::string lowered = line;
    std::ranges::transform(line, lowered.begin(), [](unsigned char c) { return std::tolower(c); });
    std::size_t end = line.npos;
    for (const std::string_view mark :
         {"password=", "password =", "postgresql://", "postgres://"}) {
      const std::size_t at = lowered.find(mark);
      if (at != line.npos) end = std::min(end, at + mark.size());
    }
    if (end != line.npos) line.replace(end, line.npos, secret_mask);
  }
  return joined(lines, "\n");
}

std::string last_lines(const std::string& text) {
  constexpr std::ptrdiff_t most_lines = 12;
  constexpr std::size_t longest_line = 400;
  Strings lines = split(without_passwords(text), '\n');
  std::erase_if(lines, [](const std::string& line) { return trimmed(line).empty(); });
  if (std::ssize(lines) > most_lines) lines.erase(lines.begin(), lines.end() - most_lines);
  for (std::string& line : lines) line = printable(one_line(line).substr(0, longest_line));
  return joined(lines, "\n");
}

}  // namespace primgr::ops
