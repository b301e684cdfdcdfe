#include "config/loss_limit.hpp"

#include "base/error.hpp"

namespace primgr {

namespace {

constexpr std::string_view validation_option = " --validate-failover ";
// With a limit, every failure is a veto. repmgrd takes death by a signal for an approval, so the
// shell has to turn that into a status. Without a limit, only veto_status is one.
constexpr std::string_view strict_end = " || exit 1", lenient_end = " || test $? != 69 || exit 1";

std::string_view validation_end(const Loss_Limit& limit) {
  return limit.allows_any() ? lenient_end : strict_end;
}

}  // namespace

Loss_Limit parse_loss_limit(const std::string& text) {
  if (text == "any") return any_loss;
  return with_context(
      "", [&] { return Loss_Limit{parse_size(text)}; }, ". Use 0, a size such as 16MB, or any");
}

std::string print_loss_limit(const Loss_Limit& limit) {
  if (limit.allows_any()) return "any";
  Lsn number = *limit.bytes;
  const char* unit = "";
  for (const char* larger : {"kB", "MB", "GB", "TB"}) {
    if (number == 0 || number % 1024 != 0) break;
    number /= 1024;
    unit = larger;
  }
  return std::to_string(number) + unit;
}

std::string Validation_Command::print(const std::string& primgr) const {
  if (!asks_primgr) return operators_own;
  return primgr + std::string(validation_option) + print_loss_limit(limit) +
         std::string(validation_end(limit)) + (operators_own.empty() ? "" : "; " + operators_own);
}

Validation_Command read_validation_command(const std::string& command) {
  const auto operators_own = [&] { return Validation_Command{any_loss, command, false}; };
  const std::size_t option = command.find(validation_option), end = command.find(" || ");
  const bool is_first = command.find_first_of(";|&") == end + 1;
  if (option >= end || end == command.npos || !is_first) return operators_own();
  const std::size_t value = option + validation_option.size();
  Loss_Limit limit;
  try {
    limit = parse_loss_limit(command.substr(value, end - value));
  } catch (const Input_Error&) {
    return operators_own();
  }
  if (!command.substr(end).starts_with(validation_end(limit))) return operators_own();
  const std::string rest = command.substr(end + validation_end(limit).size());
  if (!rest.empty() && !rest.starts_with(';')) return operators_own();
  return {limit, rest.empty() ? "" : std::string(trimmed(rest.substr(1)))};
}

}  // namespace primgr
