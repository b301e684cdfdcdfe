#include "config/installation.hpp"

#include <filesystem>

namespace primgr {

std::string saved_nodes_path_of(const std::string& instance) {
  return "/var/lib/primgr-nodes" + (instance.empty() ? "" : "@" + instance);
}

bool has_been_set_up(const std::string& config_file) {
  const auto may_exist = [](const std::string& instance) {
    std::error_code is_hidden;
    return std::filesystem::exists(saved_nodes_path_of(instance), is_hidden) || is_hidden;
  };
  return may_exist("") || may_exist(std::filesystem::path(config_file).stem());
}

}  // namespace primgr
