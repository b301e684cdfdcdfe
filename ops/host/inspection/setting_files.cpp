#include "ops/host/inspection/setting_files.hpp"

#include <strings.h>

#include <algorithm>
#include <filesystem>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

bool is_parameter(const std::string& key, const std::string& name) {
  return strcasecmp(key.c_str(), name.c_str()) == 0;
}

Settings read_setting_lines(const Host& host, const std::string& path) {
  Settings settings;
  const std::string text = host.file(host.postgres.owner, path).text.value_or("");
  for (const std::string& line : split(text, '\n')) {
    const std::string_view words = trimmed(line);
    const std::string key(words.substr(0, words.find_first_of(" \t=#")));
    if (key.empty()) continue;
    if (const auto value = find_unquoted_setting(line, key)) settings.emplace_back(key, *value);
  }
  return settings;
}

// The files that this line of the file at `path` includes.
Strings find_included_files(const Host& host, const std::filesystem::path& path,
                            const std::string& key, const std::string& value) {
  const std::string target = (path.parent_path() / value).lexically_normal();
  if (is_parameter(key, "include") || is_parameter(key, "include_if_exists")) return {target};
  if (!is_parameter(key, "include_dir")) return {};
  const Strings list = {"find", "-H", target, "-maxdepth", "1", "-name", "[!.]*.conf"};
  const Program_Result listed = host.run(host.postgres.owner, list, {}, inspection_limit);
  Strings files = split(listed.output, '\n');
  std::erase_if(files, [&](const std::string& line) { return !line.starts_with(target); });
  std::ranges::sort(files);
  return files;
}

}  // namespace

std::vector<Setting_Place> find_overrides(const Host& host, const Settings& defaults) {
  if (defaults.empty()) return {};
  constexpr std::size_t most_files = 1000;  // links can give one file any number of paths
  const std::string auto_conf = host.postgres.data_directory + "/postgresql.auto.conf";
  Strings files = {auto_conf, host.postgres.config_file};
  std::vector<Setting_Place> places;
  for (std::size_t next = 0; next < std::min(files.size(), most_files); ++next) {
    const std::string path = files[next];
    for (const auto& [key, value] : read_setting_lines(host, path)) {
      for (const std::string& file : find_included_files(host, path, key, value)) {
        if (!std::ranges::contains(files, file)) files.push_back(file);
      }
      const Setting_Place place{path, key};
      for (const auto& [name, usual] : defaults) {
        const bool overrides = is_parameter(key, name) && (path == auto_conf || value != usual);
        if (overrides && !std::ranges::contains(places, place)) places.push_back(place);
      }
    }
  }
  return places;
}

}  // namespace primgr::ops
