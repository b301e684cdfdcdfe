#include "config/unit_file.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <map>

#include "base/text.hpp"

namespace primgr {

namespace {

// In the order of precedence.
constexpr std::array unit_directories = {"/etc/systemd/system/", "/run/systemd/system/",
                                         "/usr/local/lib/systemd/system/", "/lib/systemd/system/",
                                         "/usr/lib/systemd/system/"};

// The names whose files apply to a service, the most specific first: itself, its template, the
// beginnings of its name up to a dash, and all services.
std::vector<std::string> list_applying_names(const std::string& name) {
  std::vector<std::string> names = {name + ".service"};
  const std::size_t at = name.find('@');
  if (at != name.npos) names.push_back(name.substr(0, at + 1) + ".service");
  for (std::size_t end = std::min(at, name.size()); end > 1; --end) {
    if (name[end - 1] == '-') names.push_back(name.substr(0, end) + ".service");
  }
  names.emplace_back("service");
  return names;
}

std::optional<double> seconds_of_unit(std::string_view unit) {
  const std::map<std::string_view, double> units = {
      {"", 1},        {"us", 1e-6},    {"usec", 1e-6},  {"ms", 1e-3},   {"msec", 1e-3},
      {"s", 1},       {"sec", 1},      {"second", 1},   {"seconds", 1}, {"m", 60},
      {"min", 60},    {"minute", 60},  {"minutes", 60}, {"h", 3600},    {"hr", 3600},
      {"hour", 3600}, {"hours", 3600}, {"d", 86400},    {"day", 86400}, {"days", 86400}};
  const auto found = units.find(unit);
  return found == units.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace

std::vector<Unit_Setting> list_unit_settings(const std::string& text) {
  std::vector<Unit_Setting> settings;
  for (const std::string& line : split(text, '\n')) {
    const std::size_t equals = line.find('=');
    const std::string_view key = trimmed(std::string_view(line).substr(0, equals));
    if (equals != line.npos && is_word(key, ""))
      settings.emplace_back(key, trimmed(std::string_view(line).substr(equals + 1)));
  }
  return settings;
}

std::optional<Time> parse_time_span(std::string_view text) {
  constexpr Time longest = 24h;
  if (text == "infinity") return longest;
  double seconds = 0;
  for (bool is_first = true; is_first || !text.empty(); is_first = false) {
    const std::optional<double> number = take_number(text);
    const std::string_view unit = text.substr(0, text.find_first_of("0123456789"));
    const std::optional<double> factor = seconds_of_unit(trimmed(unit));
    if (!number || *number < 0 || !factor) return std::nullopt;
    seconds += *number * *factor;
    text.remove_prefix(unit.size());
  }
  return from_seconds(std::min(seconds, in_seconds(longest)));
}

std::vector<std::string> list_unit_files(const std::string& name, const std::string& root) {
  std::vector<std::string> paths;
  std::map<std::string, std::string> drop_ins;  // by name, of which the first one found counts
  std::error_code is_missing;
  for (const std::string& applying : list_applying_names(name)) {
    for (const char* directory : unit_directories) {
      const std::string path = (root + directory).append(applying);
      if (paths.empty() && std::filesystem::exists(path, is_missing)) paths.push_back(path);
      for (const auto& entry : std::filesystem::directory_iterator(path + ".d", is_missing)) {
        if (entry.path().extension() == ".conf")
          drop_ins.emplace(entry.path().filename(), entry.path());
      }
    }
  }
  if (paths.empty()) return {};
  for (const auto& [file_name, path] : drop_ins) paths.push_back(path);
  return paths;
}

}  // namespace primgr
