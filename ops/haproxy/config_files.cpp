#include "ops/haproxy/config_files.hpp"

#include <algorithm>
#include <array>
#include <ranges>

#include "base/text.hpp"

namespace primgr::ops::haproxy {

namespace {

constexpr std::string_view blanks = " \t\r";

constexpr auto section_keywords = std::to_array<std::string_view>(
    {"global",      "defaults",    "listen",    "frontend", "backend", "resolvers",   "peers",
     "userlist",    "mailers",     "program",   "cache",    "ring",    "http-errors", "fcgi-app",
     "log-forward", "log-profile", "crt-store", "traces",   "acme",    "healthcheck"});

// Takes NAME, {NAME} or {NAME-default} from the text after a `$`, and returns its value.
std::string take_variable(std::string_view& rest, const Environment& environment) {
  const bool has_braces = rest.starts_with('{');
  std::size_t end = has_braces ? std::min(rest.find('}'), rest.size() - 1) + 1 : 0;
  while (!has_braces && end < rest.size() && is_word(rest.substr(end, 1), "_")) ++end;
  const std::string_view reference = has_braces ? rest.substr(1, end - 2) : rest.substr(0, end);
  rest.remove_prefix(end);
  const std::size_t dash = reference.find('-');
  const auto found = environment.find(std::string(reference.substr(0, dash)));
  if (found != environment.end()) return found->second;
  return dash == std::string_view::npos ? "" : std::string(reference.substr(dash + 1));
}

std::string take_word(std::string_view& rest, const Environment& environment) {
  std::string word;
  char quote = 0;
  while (!rest.empty() && (quote != 0 || (!blanks.contains(rest[0]) && rest[0] != '#'))) {
    const char c = rest.front();
    rest.remove_prefix(1);
    if (c == '\\' && quote != '\'' && !rest.empty()) {
      word += rest.front();
      rest.remove_prefix(1);
    } else if ((c == '"' || c == '\'') && (quote == 0 || quote == c)) {
      quote = quote == 0 ? c : '\0';
    } else if (c == '$' && quote == '"') {
      word += take_variable(rest, environment);
    } else {
      word += c;
    }
  }
  return word;
}

Line parse_line(std::string_view rest, const Environment& environment) {
  Line line;
  while (!(rest = trimmed(rest)).empty() && !rest.starts_with('#')) {
    const std::string_view before = rest;
    line.words.push_back(take_word(rest, environment));
    line.written.emplace_back(before.substr(0, before.size() - rest.size()));
  }
  line.comment = rest;
  return line;
}

// `setenv` and `presetenv` apply to the lines after them.
std::vector<Line> parse_lines(const Config_File& file, Environment& environment) {
  std::vector<Line> lines;
  std::size_t number = 0, depth = 0, block_start = 0;
  for (const std::string& text : split(file.text.value_or(""), '\n')) {
    Line line = parse_line(text, environment);
    line.file = file.path;
    line.number = ++number;
    if (depth == 0) block_start = number;
    line.block_start = block_start;
    const std::string keyword = line.word(0);
    if (keyword == ".if") ++depth;
    if (keyword == ".endif" && depth > 0) --depth;
    if (keyword == "setenv") environment[line.word(1)] = line.word(2);
    if (keyword == "presetenv") environment.emplace(line.word(1), line.word(2));
    if (!keyword.empty() && !keyword.starts_with('.')) lines.push_back(std::move(line));
  }
  return lines;
}

// Those of the `defaults` that the heading names, or else of the latest one.
std::vector<Line> find_inherited(const Sections& earlier, const Line& heading) {
  const std::string kind = heading.word(0), from = value_after(heading.words, "from");
  const bool inherits =
      kind == "listen" || kind == "frontend" || kind == "backend" || !from.empty();
  for (const Section& section : earlier | std::views::reverse) {
    if (!inherits || section.kind() != "defaults" || (!from.empty() && section.name() != from))
      continue;
    std::vector<Line> lines = section.inherited;
    lines.append_range(section.lines);
    return lines;
  }
  return {};
}

}  // namespace

std::vector<Line> Section::find(std::string_view keyword, std::string_view second) const {
  std::vector<Line> found;
  for (const std::vector<Line>* part : {&inherited, &lines}) {
    for (const Line& line : *part) {
      if (line.word(0) == keyword && (second.empty() || line.word(1) == second))
        found.push_back(line);
    }
  }
  return found;
}

Sections parse_sections(const std::vector<Config_File>& files, Environment environment) {
  Sections sections;
  for (const Config_File& file : files) {
    for (const Line& line : parse_lines(file, environment)) {
      if (std::ranges::contains(section_keywords, line.word(0))) {
        sections.push_back({.heading = line, .inherited = find_inherited(sections, line)});
      } else if (!sections.empty()) {
        sections.back().lines.push_back(line);
      }
    }
  }
  return sections;
}

std::string value_after(const Strings& words, std::string_view keyword) {
  for (std::size_t i = words.size(); i > 1; --i) {
    if (words[i - 2] == keyword) return words[i - 1];
  }
  return {};
}

std::string insert_before_defaults(const std::string& text, const std::string& lines) {
  const Sections sections = parse_sections({{"", text}}, {});
  const auto defaults = std::ranges::find(sections, "defaults", &Section::kind);
  if (defaults == sections.end())
    return text + (text.empty() || text.ends_with('\n') ? "\n" : "\n\n") + lines;
  Strings all = split(text, '\n');
  std::size_t index = defaults->heading.block_start - 1;
  while (index > 0 && all[index - 1].starts_with('#')) --index;
  all[index].insert(0, lines + "\n");
  return joined(all, "\n");
}

}  // namespace primgr::ops::haproxy
