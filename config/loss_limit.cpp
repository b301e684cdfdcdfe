#include "config/loss_limit.hpp"

#include <algorithm>
#include <vector>

#include "base/error.hpp"

namespace primgr {

namespace {

constexpr std::string_view validation_option = " --validate-failover ";
// repmgrd takes death by a signal for an approval, so the shell has to turn that into a status. The
// status 127 is that of a program that does not exist.
constexpr std::string_view validation_end = " || test $? = 127 || exit 1";
// 3.1.0 wrote these two, and configuration management goes on deploying them.
constexpr std::string_view strict_end = " || exit 1", lenient_end = " || test $? != 69 || exit 1";

bool has_unit_of_time(const std::string& part) {
  return part.ends_with('s') || part.ends_with("min") || part.ends_with('h') || part.ends_with('d');
}

Loss_Limit parse_size_and_time(std::string text) {
  std::ranges::replace(text, ' ', ',');
  Loss_Limit limit;
  for (const std::string& part : split(text, ',')) {
    if (part.empty()) continue;
    const bool is_time = has_unit_of_time(part);
    if (is_time ? limit.span.has_value() : limit.bytes.has_value())
      throw Input_Error(is_time ? "there are two times" : "there are two sizes");
    if (is_time) {
      limit.span = parse_duration(part, default_lost_span(0s), 24h);
    } else {
      limit.bytes = parse_size(part);
    }
  }
  if (limit == any_loss) throw Input_Error("the value is empty");
  return limit;
}

std::string print_size(Lsn number) {
  const char* unit = "";
  for (const char* larger : {"kB", "MB", "GB", "TB"}) {
    if (number == 0 || number % 1024 != 0) break;
    number /= 1024;
    unit = larger;
  }
  return std::to_string(number) + unit;
}

}  // namespace

Loss_Limit parse_loss_limit(const std::string& text) {
  if (text == "any") return any_loss;
  return with_context(
      "", [&] { return parse_size_and_time(text); },
      ". Use 0, a size such as 16MB, a time such as 30s, both as in 16MB,30s, or any");
}

std::string print_loss_limit(const Loss_Limit& limit) {
  std::vector<std::string> parts;
  if (limit.bytes) parts.push_back(print_size(*limit.bytes));
  if (limit.span) parts.push_back(print_duration(*limit.span));
  return parts.empty() ? "any" : joined(parts, ",");
}

std::string Validation_Command::print() const {
  if (!asks_primgr()) return operators_own;
  return primgr + std::string(validation_option) + print_loss_limit(limit) +
         std::string(validation_end) + (operators_own.empty() ? "" : "; " + operators_own);
}

Validation_Command read_validation_command(const std::string& command) {
  const auto operators_own = [&] { return Validation_Command{.operators_own = command}; };
  const std::size_t option = command.find(validation_option), end = command.find(" || ");
  const bool is_first = command.find_first_of(";|&") == end + 1;
  if (option == 0 || option >= end || end == command.npos || !is_first) return operators_own();
  const std::size_t value = option + validation_option.size();
  const std::size_t own = std::min(command.find(';'), command.size());
  const std::string ending = command.substr(end, own - end);
  if (ending != validation_end && ending != strict_end && ending != lenient_end)
    return operators_own();
  try {
    return {
        .primgr = command.substr(0, option),
        .limit = parse_loss_limit(command.substr(value, end - value)),
        .operators_own = std::string(trimmed(command.substr(std::min(own + 1, command.size())))),
        .is_lenient = ending == lenient_end};
  } catch (const Input_Error&) {
    return operators_own();
  }
}

}  // namespace primgr
