#include "ops/host/system/unit_environment.hpp"

#include <glob.h>
#include <unistd.h>

#include <cerrno>
#include <span>

#include "base/text.hpp"
#include "cluster/advice/repairs.hpp"
#include "ops/host/system/files.hpp"

namespace primgr::ops {

namespace {

// Removes the text before the first of these characters, and returns it.
std::string_view take_before(std::string_view& rest, std::string_view characters) {
  const std::string_view taken = rest.substr(0, rest.find_first_of(characters));
  rest.remove_prefix(taken.size());
  return taken;
}

// The end of the text is a line feed.
char take_character(std::string_view& rest) {
  if (rest.empty()) return '\n';
  const char first = rest.front();
  rest.remove_prefix(1);
  return first;
}

// `rest` begins with a quote of either kind, which may span lines.
std::string take_quotation(std::string_view& rest) {
  const char quote = take_character(rest);
  std::string text;
  while (!rest.empty() && rest.front() != quote) {
    const char character = take_character(rest);
    const bool escapes = quote == '"' && character == '\\' && rest.find_first_of("\"\\`$\n") == 0;
    if (!escapes) {
      text += character;
    } else if (const char escaped = take_character(rest); escaped != '\n') {
      text += escaped;
    }
  }
  take_character(rest);
  return text;
}

// Quotes count only before the first unquoted character. From there on, all but a backslash is
// literal, up to the blanks at the end of the line.
std::string take_file_value(std::string_view& rest) {
  std::string value;
  while (rest.find_first_of(" \t'\"") == 0) {
    if (rest.find_first_of(" \t") == 0) {
      take_character(rest);
    } else {
      value += take_quotation(rest);
    }
  }
  while (true) {
    const std::string_view literal = take_before(rest, "\\\r\n");
    if (take_character(rest) != '\\')
      return value.append(literal.substr(0, literal.find_last_not_of(" \t") + 1));
    value += literal;
    if (const char escaped = take_character(rest); escaped != '\n') value += escaped;
  }
}

Strings expand_wildcards(const std::string& pattern) {
  glob_t found{};
  glob(pattern.c_str(), 0, nullptr, &found);
  const std::span paths(found.gl_pathv, found.gl_pathc);
  const Strings expanded(paths.begin(), paths.end());
  globfree(&found);
  return expanded;
}

bool is_access_denied(const std::string& path) {
  return access(path.c_str(), R_OK) != 0 && errno == EACCES;
}

}  // namespace

Environment parse_environment_file(std::string_view text) {
  Environment environment;
  while (!text.empty()) {
    const std::string name(trimmed(take_before(text, "=\r\n")));
    if (name.starts_with('#') || name.starts_with(';')) take_before(text, "\r\n");
    if (take_character(text) != '=') continue;
    const std::string value = take_file_value(text);
    if (is_word(name, "_")) environment[name] = value;
  }
  return environment;
}

Environment parse_environment_property(std::string_view value) {
  Environment environment;
  for (; !value.empty(); take_character(value)) {
    const std::string assignment =
        value.starts_with('"') ? take_quotation(value) : std::string(take_before(value, " "));
    const std::size_t equals = assignment.find('=');
    if (equals != std::string::npos)
      environment[assignment.substr(0, equals)] = assignment.substr(equals + 1);
  }
  return environment;
}

Unit_Environment read_unit_environment(const Unit& unit) {
  if (!unit.exists) return {};
  const Program_Result shown = ask_system(
      {"systemctl", "show", "--property=Environment,EnvironmentFiles", full_unit_name(unit.name)});
  constexpr std::string_view variables = "Environment=", files = "EnvironmentFiles=";
  Environment of_unit, of_files;
  bool is_incomplete = false;
  for (const std::string& line : split(shown.output, '\n')) {
    if (line.starts_with(variables))
      of_unit = parse_environment_property(std::string_view(line).substr(variables.size()));
    if (!line.starts_with(files)) continue;
    const std::string pattern = line.substr(0, line.rfind(" (")).substr(files.size());
    // A pattern in a closed directory matches nothing.
    if (is_access_denied(pattern)) is_incomplete = true;
    for (const std::string& path : expand_wildcards(pattern)) {
      if (is_access_denied(path)) is_incomplete = true;
      const std::string text = inspect_file(controller_of(path), path).text.value_or("");
      for (const auto& [name, value] : parse_environment_file(text)) of_files[name] = value;
    }
  }
  of_files.merge(of_unit);  // the files take precedence
  return {of_files, is_incomplete};
}

}  // namespace primgr::ops
