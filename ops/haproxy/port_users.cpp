#include "ops/haproxy/port_users.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <filesystem>
#include <fstream>

#include "base/format.hpp"
#include "base/text.hpp"

namespace primgr::ops::haproxy {

namespace {

// /proc/net/tcp prints an address as numbers of 32 bits, each in eight hexadecimal digits.
std::string parse_kernel_address(const std::string& digits) {
  std::array<std::uint32_t, 4> words{};
  for (std::size_t i = 0; i < std::min(digits.size() / 8, words.size()); ++i)
    words[i] = whole_number<std::uint32_t>(digits.substr(8 * i, 8), 16).value_or(0);
  std::array<char, INET6_ADDRSTRLEN> text{};
  inet_ntop(digits.size() == 8 ? AF_INET : AF_INET6, words.data(), text.data(), text.size());
  std::string address = text.data();
  // Java listens on an IPv4 address with an IPv6 socket.
  if (address.starts_with("::ffff:")) address.erase(0, address.rfind(':') + 1);
  return parse_bind_address(address).value_or(address);
}

bool has_socket(int pid, const std::string& inode) {
  namespace fs = std::filesystem;
  std::error_code error, ignored;
  for (fs::directory_iterator entry("/proc/" + std::to_string(pid) + "/fd", error), end;
       !error && entry != end; entry.increment(error)) {
    if (fs::read_symlink(*entry, ignored) == "socket:[" + inode + "]") return true;
  }
  return false;
}

}  // namespace

bool belongs_to(int pid, const Unit& unit) {
  const std::optional<Process_Info> process = inspect_process(pid);
  return process && unit.main_pid != 0 &&
         (pid == unit.main_pid || process->parent == unit.main_pid);
}

std::vector<Port_User> find_port_users(int port, const Unit& own) {
  constexpr std::size_t local_column = 1, state_column = 3, inode_column = 9;
  constexpr std::string_view listening = "0A";
  std::vector<Port_User> users;
  for (const char* table : {"/proc/net/tcp", "/proc/net/tcp6"}) {
    std::ifstream sockets(table);
    for (std::string line; std::getline(sockets, line);) {
      const Strings fields = split(one_line(std::string(trimmed(line))), ' ');
      if (fields.size() <= inode_column || fields[state_column] != listening) continue;
      const Strings local = split(fields[local_column], ':');
      if (whole_number(local.back(), 16) != port) continue;
      std::vector<int> holders = find_processes("");
      std::erase_if(holders, [&](int pid) { return !has_socket(pid, fields[inode_column]); });
      if (std::ranges::any_of(holders, [&](int pid) { return belongs_to(pid, own); })) continue;
      const auto holder = holders.empty() ? std::nullopt : inspect_process(holders.front());
      users.push_back({{parse_kernel_address(local.front()), port, port},
                       holder ? formatted("{} (process {})", holder->name, holders.front())
                              : "another program"});
    }
  }
  return users;
}

}  // namespace primgr::ops::haproxy
