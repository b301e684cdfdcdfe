#include "ops/setup/sudo_rules.hpp"

#include <fnmatch.h>

#include <algorithm>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

// sudo compares programs as files, so /bin/systemctl is /usr/bin/systemctl.
std::string without_directory(const std::string& command) {
  return command.substr(command.rfind('/', command.find(' ')) + 1);
}

// A rule without arguments allows any.
bool rule_allows(const std::string& rule, const std::string& command) {
  const std::string pattern = without_directory(rule), typed = without_directory(command);
  const bool has_arguments = pattern.find(' ') != pattern.npos;
  const std::string compared = has_arguments ? typed : typed.substr(0, typed.find(' '));
  return rule == "ALL" || fnmatch(pattern.c_str(), compared.c_str(), 0) == 0;
}

// None: the line has no such option.
std::optional<bool> read_authenticate(std::string line) {
  std::erase(line, ',');
  const std::vector<std::string> words = split(line, ' ');
  if (std::ranges::count(words, "!authenticate") > 0) return false;
  return std::ranges::count(words, "authenticate") > 0 ? std::optional(true) : std::nullopt;
}

}  // namespace

// The defaults come first, and then the entries, of which the last one that matches counts.
std::optional<bool> sudo_needs_password(const std::string& listing, const std::string& command) {
  std::optional<bool> found;
  bool is_entry = false, by_default = true, by_entry = true;
  for (const std::string& line : split(listing, '\n')) {
    if (line.starts_with("Sudoers entry") || line.starts_with("LDAP Role")) {
      is_entry = true;
      by_entry = by_default;
    } else if (is_entry && line.starts_with('\t')) {
      if (rule_allows(std::string(trimmed(line)), command)) found = by_entry;
    } else if (const auto authenticates = read_authenticate(line)) {
      (is_entry ? by_entry : by_default) = *authenticates;
    }
  }
  return found;
}

}  // namespace primgr::ops
