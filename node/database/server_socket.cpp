#include "node/database/server_socket.hpp"

#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <set>
#include <string_view>
#include <vector>

#include "base/text.hpp"

namespace primgr {

namespace {

constexpr std::string_view socket_prefix = ".s.PGSQL.";

// The numbers that follow `prefix` in the names of a directory's entries.
std::vector<int> numbered_entries(const std::string& directory, std::string_view prefix) {
  std::vector<int> numbers;
  std::error_code error;
  std::filesystem::directory_iterator entry(directory, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    const std::string name = entry->path().filename();
    if (!name.starts_with(prefix)) continue;
    if (const auto number = whole_number(name.substr(prefix.size()))) numbers.push_back(*number);
  }
  return numbers;
}

bool serves_directory(pid_t pid, const std::string& data_directory) {
  const auto normal = [](const std::string& path) {
    return std::filesystem::path(path + "/").lexically_normal();
  };
  std::ifstream arguments("/proc/" + std::to_string(pid) + "/cmdline");
  for (std::string previous, argument; std::getline(arguments, argument, '\0');
       previous = argument) {
    if (previous == "-D") return normal(argument) == normal(data_directory);
  }
  return false;
}

// The process that listens on a Unix socket; 0: there is none, or it is not known.
pid_t socket_listener(const std::string& path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (path.size() >= sizeof address.sun_path) return 0;
  path.copy(address.sun_path, path.size());
  const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
  if (fd < 0) return 0;
  ucred peer{};
  socklen_t size = sizeof peer;
  const bool is_known = connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) == 0 &&
                        getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0;
  close(fd);
  return is_known ? peer.pid : 0;
}

// Whether a socket of this network namespace is bound to that path; see proc_net(5).
bool is_bound(const std::string& path) {
  std::ifstream sockets("/proc/self/net/unix");
  for (std::string line; std::getline(sockets, line);) {
    if (line.ends_with(" " + path)) return true;
  }
  return false;
}

}  // namespace

std::string find_server_port(const std::string& directory, const std::string& expected_port,
                             const std::string& data_directory) {
  const std::vector<int> ports = numbered_entries(directory, socket_prefix);
  if (ports.empty() || std::ranges::contains(ports, whole_number(expected_port).value_or(0))) {
    return {};
  }
  // The processes come first, so that other clusters get no connections while this one is down.
  std::set<pid_t> servers;
  for (const pid_t pid : numbered_entries("/proc", "")) {
    if (serves_directory(pid, data_directory)) servers.insert(pid);
  }
  if (servers.empty()) return {};
  for (const int number : ports) {
    std::string port = std::to_string(number);
    const std::string path = directory + "/" + std::string(socket_prefix) + port;
    if (servers.contains(socket_listener(path))) return port;
  }
  return {};
}

Conninfo_Values locate_server(const Conninfo_Values& values, const std::string& data_directory) {
  Conninfo_Values place = server_place(data_directory);
  if (!place.empty()) return place;
  const auto value = [&](const char* keyword, const char* otherwise) {
    return values.contains(keyword) ? values.at(keyword) : otherwise;
  };
  const std::string port =
      find_server_port(value("host", ""), value("port", "5432"), data_directory);
  if (!port.empty()) place["port"] = port;
  return place;
}

std::string describe_other_socket(const std::string& directory, const std::string& port,
                                  bool may_be_in_tmp) {
  const std::string name = "/" + std::string(socket_prefix) + port;
  const bool is_there = is_bound(directory + name);
  const std::string path = (is_there ? directory : "/tmp") + name;
  if (!is_there && !(may_be_in_tmp && is_bound(path))) return {};
  const std::string listens = "PostgreSQL listens on " + path;
  if (access(path.c_str(), F_OK) == 0)
    return is_there ? "" : listens + ", but conninfo is not set, and primgr looks in " + directory;
  const char* const setting = path.starts_with("/tmp/")    ? " (see PrivateTmp in its unit)"
                              : path.starts_with("/home/") ? " (see ProtectHome in its unit)"
                                                           : "";
  return listens + ", which primgr cannot see" + setting;
}

}  // namespace primgr
