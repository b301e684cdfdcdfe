#include "base/file.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <cstdint>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>
#include <thread>

#include "base/error.hpp"
#include "base/format.hpp"

namespace primgr {

void Descriptor::reset(int fd) {
  const int error = errno;
  if (fd_ >= 0) close(fd_);
  fd_ = fd;
  errno = error;
}

Wake_Up::Wake_Up() : fd_(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) {
  if (!fd_) throw std::system_error(errno, std::generic_category(), "eventfd");
}

void Wake_Up::clear() const {
  eventfd_t count;
  eventfd_read(fd(), &count);
}

std::string read_file(const std::string& path) {
  constexpr std::size_t limit = 1 << 20;
  const auto failed = [&] {
    return Input_Error(path + ": cannot read it: " + std::strerror(errno));
  };
  // stat() first, since opening some devices has an effect. fstat() again after it, since the file
  // may have been replaced in between.
  struct stat status {};
  if (stat(path.c_str(), &status) != 0) throw failed();
  const auto check = [&] {
    if (!S_ISREG(status.st_mode)) throw Input_Error(path + ": not a regular file");
  };
  check();
  const Descriptor fd(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC));
  if (!fd || fstat(fd.get(), &status) != 0) throw failed();
  check();
  std::string text;
  char part[16 * 1024];
  for (ssize_t n = 1; n > 0 && text.size() <= limit;) {
    n = TEMP_FAILURE_RETRY(read(fd.get(), part, sizeof part));
    if (n < 0) throw failed();
    text.append(part, static_cast<std::size_t>(n));
  }
  if (text.size() > limit)
    throw Input_Error(path + ": larger than 1 MB, which is too large for this kind of file");
  if (const auto nul = text.find('\0'); nul != text.npos) {
    const bool is_utf16 = nul < 2 || text.starts_with("\xFF\xFE") || text.starts_with("\xFE\xFF");
    throw Input_Error(path + (is_utf16 ? ": is UTF-16 text: save it as UTF-8"
                                       : ": contains a NUL byte, so it is not a text file"));
  }
  if (text.starts_with("\xEF\xBB\xBF")) text.erase(0, 3);
  return text;
}

std::string Write_Error::describe() const {
  return "cannot write " + path + ": " + std::strerror(error);
}

std::expected<void, Write_Error> replace_atomically(const std::string& path,
                                                    std::string_view contents,
                                                    const Replace_Options& options) {
  const int in = options.directory;
  const std::string& temporary = options.temporary;
  const auto failed = [&](const std::string& file) {
    const int error = errno;
    unlinkat(in, temporary.c_str(), 0);
    return std::unexpected(Write_Error{file, error});
  };
  // Removes a file that a killed process has left. O_EXCL follows no link that is in its place.
  unlinkat(in, temporary.c_str(), 0);
  const Descriptor file(
      openat(in, temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  if (!file) return failed(temporary);
  while (!contents.empty()) {
    const ssize_t size = TEMP_FAILURE_RETRY(write(file.get(), contents.data(), contents.size()));
    if (size <= 0) return failed(temporary);
    contents.remove_prefix(static_cast<std::size_t>(size));
  }
  const bool has_attributes =
      options.set_attributes ? options.set_attributes(file) : fchmod(file.get(), options.mode) == 0;
  if (!has_attributes) return failed(temporary);
  if (options.is_durable && fsync(file.get()) != 0) return failed(path);
  if (renameat(in, temporary.c_str(), in, path.c_str()) != 0) return failed(path);
  if (!options.is_durable) return {};

  const std::string parent = path.contains('/') ? path.substr(0, path.rfind('/') + 1) : ".";
  Descriptor opened;
  if (in == AT_FDCWD) {
    opened.reset(open(parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!opened) return failed(parent);
  }
  if (fsync(opened ? opened.get() : in) != 0) return failed(parent);
  return {};
}

std::string folder_problem(const std::string& path) {
  const auto may_write = [](const std::string& folder) {
    return access((folder + "/.").c_str(), W_OK | X_OK) == 0;
  };
  if (may_write(path)) return {};
  if (errno != ENOENT) return path + ": " + std::strerror(errno);
  const std::string parent = std::filesystem::path(path + "/..").lexically_normal();
  return may_write(parent) ? "" : path + ": cannot create it: " + std::strerror(errno);
}

Descriptor open_in(const std::string& folder, const std::string& path, int flags) {
  Descriptor fd(open(path.c_str(), flags | O_CLOEXEC, 0600));
  if (fd || errno != ENOENT) return fd;
  // Somebody else may make it at the same time.
  if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return fd;
  const Descriptor parent(open((folder + "/..").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (parent && fsync(parent.get()) == 0) fd.reset(open(path.c_str(), flags | O_CLOEXEC, 0600));
  return fd;
}

namespace {

// The lock of the process that has locked the file.
//
// The lines of /proc/locks are "12: FLOCK ADVISORY WRITE <pid> <major>:<minor>:<inode> …": proc(5).
// In /proc/<pid>/stat the state follows the name, which is in parentheses.
File_Lock find_lock(const Descriptor& fd) {
  struct stat file {};
  fstat(fd.get(), &file);
  const std::string place =
      formatted("{:02x}:{:02x}:{}", major(file.st_dev), minor(file.st_dev), file.st_ino);
  std::ifstream locks("/proc/locks");
  for (std::string line; std::getline(locks, line);) {
    std::istringstream words(line);
    std::string number, kind, mode, access, pid, where, status;
    words >> number >> kind >> mode >> access >> pid >> where;
    if (kind != "FLOCK" || where != place) continue;
    std::getline(std::ifstream("/proc/" + pid + "/stat"), status);
    const auto name = status.rfind(") ");
    const bool ended = name != status.npos && (status[name + 2] == 'Z' || status[name + 2] == 'X');
    return {EWOULDBLOCK, pid, ended};
  }
  return {EWOULDBLOCK};
}

}  // namespace

File_Lock lock_file(const Descriptor& fd, std::chrono::milliseconds patience) {
  const auto until = std::chrono::steady_clock::now() + patience;
  while (flock(fd.get(), LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return {errno};
    if (std::chrono::steady_clock::now() >= until) return find_lock(fd);
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return {};
}

}  // namespace primgr
