#include "ops/host/actions/lock.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <stdexcept>

namespace primgr::ops {

namespace {

// Each cluster has the byte at primgr's port. The first byte stands for what they share.
constexpr const char* lock_path = "/run/primgr.lock";
constexpr off_t shared_byte = 0;

struct flock byte_lock(off_t byte) {
  struct flock lock {};
  lock.l_type = F_WRLCK;
  lock.l_start = byte;
  lock.l_len = 1;
  return lock;
}

// run_program() starts a program in a session of its own, whose leader is a child of the caller.
bool is_held_by_starter(const Descriptor& file, off_t byte) {
  struct flock lock = byte_lock(byte);
  const auto leader = inspect_process(getsid(0));
  return fcntl(file.get(), F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK && leader &&
         lock.l_pid == leader->parent;
}

void lock_byte(const Descriptor& file, off_t byte, const std::function<void()>& before_waiting) {
  const struct flock lock = byte_lock(byte);
  if (file && fcntl(file.get(), F_SETLK, &lock) == 0) return;
  if (file) before_waiting();
  if (file && TEMP_FAILURE_RETRY(fcntl(file.get(), F_SETLKW, &lock)) == 0) return;
  throw std::runtime_error(std::string("cannot lock ") + lock_path + ": " + std::strerror(errno));
}

// Only root can open the lock file, and the server's owner may repair too. Both can open the data
// directory, and no other user can. It may be missing, so it cannot be the only lock.
Descriptor lock_data_directory(const Host& host, const std::function<void()>& before_waiting) {
  // The owner chooses this path, and opening a device could have an effect.
  Descriptor directory(
      open(host.repmgr.conf.data_directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (directory && flock(directory.get(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
    before_waiting();
    TEMP_FAILURE_RETRY(flock(directory.get(), LOCK_EX));
  }
  return directory;
}

}  // namespace

std::vector<Descriptor> lock_host(const Host& host, Lock_Scope scope,
                                  const std::function<void()>& before_waiting) {
  std::vector<Descriptor> locks;
  if (geteuid() != 0) {
    locks.push_back(lock_data_directory(host, before_waiting));
    return locks;
  }
  Descriptor file(open(lock_path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600));
  const off_t own_byte = host.agent.config.listen.port;
  if (!file || !is_held_by_starter(file, own_byte)) {
    lock_byte(file, own_byte, before_waiting);
    locks.push_back(lock_data_directory(host, before_waiting));
  }
  // This comes last, so that its holder waits for nothing.
  if (scope == Lock_Scope::host) lock_byte(file, shared_byte, before_waiting);
  locks.push_back(std::move(file));
  return locks;
}

}  // namespace primgr::ops
