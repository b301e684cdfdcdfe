#include "ops/setup/sudo_rules.hpp"

#include <fnmatch.h>

#include <algorithm>

#include "base/text.hpp"
#include "cluster/advice/repairs.hpp"

namespace primgr::ops {

namespace {

// sudo compares programs as files, so /bin/systemctl is /usr/bin/systemctl.
std::string without_directory(const std::string& command) {
  return command.substr(command.rfind('/', command.find(' ')) + 1);
}

// A rule without arguments allows any.
bool rule_allows(const std::string& rule, const std::string& command) {
  const std::string pattern = without_directory(rule), typed = without_directory(command);
  const bool has_arguments = pattern.contains(' ');
  const std::string compared = has_arguments ? typed : typed.substr(0, typed.find(' '));
  return rule == "ALL" || fnmatch(pattern.c_str(), compared.c_str(), 0) == 0;
}

// None: the line has no such option.
std::optional<bool> read_authenticate(std::string line) {
  std::erase(line, ',');
  const std::vector<std::string> words = split(line, ' ');
  if (std::ranges::contains(words, "!authenticate")) return false;
  return std::ranges::contains(words, "authenticate") ? std::optional(true) : std::nullopt;
}

// Whether the users of an entry include root. None: they are not all plain names.
std::optional<bool> includes_root(std::string_view users) {
  bool found = false;
  for (const std::string& user : split(users, ',')) {
    if (!is_word(trimmed(user))) return std::nullopt;
    found |= trimmed(user) == "root" || trimmed(user) == "ALL";
  }
  return found;
}

}  // namespace

// The defaults come first, and then the entries, of which the last one that matches counts.
std::optional<bool> sudo_needs_password(const std::string& listing, const std::string& command) {
  constexpr std::string_view run_as = "RunAsUsers:";
  std::optional<bool> is_for_root;
  bool is_known = false, by_last_rule = false;
  bool is_entry = false, by_default = true, by_entry = true;
  for (const std::string& line : split(listing, '\n')) {
    const std::string_view text = trimmed(line);
    if (line.starts_with("Sudoers entry") || line.starts_with("LDAP Role")) {
      is_entry = true;
      is_for_root = true;
      by_entry = by_default;
    } else if (text.starts_with(run_as)) {
      is_for_root = includes_root(text.substr(run_as.size()));
    } else if (is_entry && line.starts_with('\t')) {
      if (is_for_root == false || !rule_allows(std::string(text), command)) continue;
      is_known = is_for_root.has_value();
      by_last_rule = by_entry;
    } else if (const auto authenticates = read_authenticate(line)) {
      if (text.starts_with("Defaults")) return std::nullopt;  // for some commands or users only
      (is_entry ? by_entry : by_default) = *authenticates;
    }
  }
  if (!is_known) return std::nullopt;
  return by_last_rule;
}

}  // namespace primgr::ops
