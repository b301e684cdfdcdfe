#include "ops/host/inspection/repmgrd_process.hpp"

#include <getopt.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "base/file.hpp"
#include "base/pid_file.hpp"
#include "ops/host/inspection/server_environment.hpp"
#include "ops/host/system/shell_words.hpp"

namespace primgr::ops {

namespace {

bool is_conf_of_running_server(const User& user, const std::string& path) {
  const auto ask = [&] {
    const std::string pid_file = read_repmgr_conf(path).data_directory + "/postmaster.pid";
    return is_postmaster(user, parse_pid_file(read_file(pid_file)).pid) ? Strings{path} : Strings();
  };
  return !call_all({{user, ask}}).front().values.empty();
}

}  // namespace

std::string parse_repmgrd_conf(Strings arguments) {
  // Of repmgrd's options, only those with a value affect how the others are read.
  const option with_value[] = {{"config-file", required_argument, nullptr, 'f'},
                               {"log-level", required_argument, nullptr, 'L'},
                               {"pid-file", required_argument, nullptr, 'p'},
                               {}};
  std::vector<char*> pointers;
  for (std::string& argument : arguments) pointers.push_back(argument.data());
  pointers.push_back(nullptr);
  const auto take_option = [&] {
    return getopt_long(static_cast<int>(arguments.size()), pointers.data(), ":f:L:p:", with_value,
                       nullptr);
  };
  std::filesystem::path path;
  optind = 0;
  for (int letter = take_option(); letter != -1; letter = take_option()) {
    if (letter == 'f') path = optarg;
  }
  // repmgrd removes ".." without looking at links.
  return path.is_absolute() ? path.lexically_normal() : "";
}

std::string read_repmgrd_conf(int pid) {
  std::ifstream file("/proc/" + std::to_string(pid) + "/cmdline");
  Strings arguments;
  for (std::string argument; std::getline(file, argument, '\0');) arguments.push_back(argument);
  return parse_repmgrd_conf(std::move(arguments));
}

Environment find_repmgrd_environment(const User& owner, const std::string& conf_path) {
  std::vector<int> all = find_processes_of(owner, "repmgrd");
  const auto found =
      all.size() == 1 ? all.begin() : std::ranges::find(all, conf_path, read_repmgrd_conf);
  return found == all.end() ? Environment() : read_process_environment(owner, *found);
}

Strings list_confs_of_repmgrd() {
  Strings found;
  for (const int pid : find_processes("repmgrd")) {
    const std::optional<Process_Info> process = inspect_process(pid);
    const std::string path = read_repmgrd_conf(pid);
    // repmgrd refuses to run as root.
    if (!process || process->uid == 0 || path.empty()) continue;
    const User user = user_with_id(process->uid);
    if (is_conf_of_running_server(user, path))
      found.push_back(quote_word(path) + " (as " + user.name + ")");
  }
  return found;
}

}  // namespace primgr::ops
