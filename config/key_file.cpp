#include "config/key_file.hpp"

#include <sys/stat.h>

#include <cstddef>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "node/rules/model.hpp"

namespace primgr {

namespace {

std::vector<std::string> parse_keys(const std::string& text, const std::string& path) {
  std::vector<std::string> found;
  std::size_t number = 0;
  for (const std::string& line : split(text, '\n')) {
    const std::string where = path + ":" + std::to_string(++number) + ": ";
    const std::string_view key = trimmed(line);
    if (key.empty() || key.starts_with('#')) continue;
    if (key.size() < shortest_key) {
      throw Input_Error(where + "a key needs at least " + std::to_string(shortest_key) +
                        " characters: generate one with openssl rand -hex 32");
    }
    if (found.size() == most_keys) {
      throw Input_Error(where + "the file has more than " + std::to_string(most_keys) +
                        " keys: remove the oldest, at its end");
    }
    found.emplace_back(key);
  }
  if (found.empty())
    throw Input_Error(path + " has no key: generate one with openssl rand -hex 32");
  return found;
}

}  // namespace

std::vector<std::string> read_key_file(const std::string& path) {
  if (path.empty()) return {};
  return with_context("cluster_key_file: ", [&] {
    const std::string text = read_file(path);
    struct stat status {};
    if (stat(path.c_str(), &status) == 0 && (status.st_mode & S_IRWXO)) {
      throw Input_Error(path + " is accessible to all users: give it the mode 0640 and the group " +
                        "of the daemon");
    }
    return parse_keys(text, path);
  });
}

}  // namespace primgr
