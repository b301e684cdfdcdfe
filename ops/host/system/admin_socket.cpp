#include "ops/host/system/admin_socket.hpp"

#include <sys/socket.h>
#include <sys/un.h>

#include <array>

#include "base/file.hpp"
#include "base/text.hpp"

namespace primgr::ops {

std::optional<std::string> ask_haproxy(const Admin_Socket& socket,
                                       const std::vector<std::string>& commands) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  socket.path.copy(address.sun_path, sizeof address.sun_path - 1);
  const Descriptor connection(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const int fd = connection.get();
  const timeval limit{.tv_sec = 10, .tv_usec = 0};
  for (const int option : {SO_RCVTIMEO, SO_SNDTIMEO})
    setsockopt(fd, SOL_SOCKET, option, &limit, sizeof limit);
  // Without a prompt, HAProxy reads only one line from a connection.
  const std::string worker = socket.is_master ? "@1 " : "";
  const std::string line = worker + joined(commands, "; " + worker) + "\n";
  if (connect(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
      send(fd, line.data(), line.size(), MSG_NOSIGNAL) != std::ssize(line))
    return std::nullopt;
  shutdown(fd, SHUT_WR);
  std::string answer;
  std::array<char, 4096> buffer{};
  while (const ssize_t size = TEMP_FAILURE_RETRY(read(fd, buffer.data(), buffer.size()))) {
    if (size < 0) return std::nullopt;
    answer.append(buffer.data(), static_cast<std::size_t>(size));
  }
  return answer;
}

}  // namespace primgr::ops
