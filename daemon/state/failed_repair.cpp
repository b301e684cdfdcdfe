#include "daemon/state/failed_repair.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>
#include <tuple>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/json.hpp"
#include "base/text.hpp"

namespace primgr {

std::string failed_repair_path(const std::string& node_name, int port) {
  return "/run/primgr-repair/" + std::to_string(port) + "-" + url_encoded(node_name);
}

std::optional<Failed_Repair> read_failed_repair(const std::string& path) {
  std::error_code error;
  if (!std::filesystem::exists(path, error)) return std::nullopt;
  Json record;
  try {
    record = parse_json(read_file(path));
  } catch (const Input_Error&) {
    return std::nullopt;
  }
  // /run is emptied at boot, so the time since boot is a valid clock for it.
  const auto failed_at = number_at(record, "boottime");
  if (!failed_at) return std::nullopt;
  const Time ago = kernel_boottime() - from_seconds(*failed_at);
  if (ago > failed_repair_lifetime) return std::nullopt;
  return Failed_Repair{text_at(record, "name"),     text_at(record, "target"),
                       text_at(record, "cause"),    at(record, "walDiverged") == true,
                       std::max(ago, Time::zero()), at(record, "needsYes") == true};
}

void record_failed_repair(const std::string& path, const std::optional<Failed_Repair>& failure) {
  namespace fs = std::filesystem;
  std::error_code ignored;
  if (!failure) {
    fs::remove(path, ignored);
    return;
  }
  constexpr std::size_t longest_cause = 600;
  const fs::path directory = fs::path(path).parent_path();
  // The daemon must be able to read it, whatever the umask is.
  if (fs::create_directory(directory, ignored))
    fs::permissions(directory, fs::perms{0755}, ignored);
  const std::string record = dump({{"name", failure->name},
                                   {"target", failure->target},
                                   {"cause", failure->cause.substr(0, longest_cause)},
                                   {"walDiverged", failure->wal_diverged},
                                   {"needsYes", failure->needs_yes},
                                   {"boottime", in_seconds(kernel_boottime() - failure->ago)}});
  std::ignore = replace_atomically(path, record, {.temporary = path + ".new", .mode = 0644});
}

}  // namespace primgr
