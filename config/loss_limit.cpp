#include "config/loss_limit.hpp"

#include "base/error.hpp"

namespace primgr {

namespace {

constexpr std::string_view validation_option = " --validate-failover ";
// repmgrd takes death by a signal for an approval, so the shell has to turn that into a status.
constexpr std::string_view validation_end = " || exit 1";

}  // namespace

Loss_Limit parse_loss_limit(const std::string& text) {
  if (text == "any") return std::nullopt;
  return with_context(
      "", [&] { return parse_size(text); }, ". Use 0, a size such as 16MB, or any");
}

std::string print_loss_limit(const Loss_Limit& limit) {
  if (!limit) return "any";
  Lsn number = *limit;
  const char* unit = "";
  for (const char* larger : {"kB", "MB", "GB", "TB"}) {
    if (number == 0 || number % 1024 != 0) break;
    number /= 1024;
    unit = larger;
  }
  return std::to_string(number) + unit;
}

std::string Validation_Command::print(const std::string& primgr) const {
  if (!limit) return operators_own;
  return primgr + std::string(validation_option) + print_loss_limit(limit) +
         std::string(validation_end) + (operators_own.empty() ? "" : "; " + operators_own);
}

Validation_Command read_validation_command(const std::string& command) {
  const std::size_t option = command.find(validation_option), end = command.find(validation_end);
  const bool is_first = command.find_first_of(";|&") == end + 1;
  if (option >= end || end == command.npos || !is_first) return {std::nullopt, command};
  const std::string rest = command.substr(end + validation_end.size());
  if (!rest.empty() && !rest.starts_with(';')) return {std::nullopt, command};
  const std::size_t value = option + validation_option.size();
  try {
    return {parse_loss_limit(command.substr(value, end - value)),
            rest.empty() ? "" : std::string(trimmed(rest.substr(1)))};
  } catch (const Input_Error&) {
    return {std::nullopt, command};
  }
}

}  // namespace primgr
