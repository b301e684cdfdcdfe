// File descriptors with an owner, and the files and folders that an operator names.

#pragma once

#include <fcntl.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <expected>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace primgr {

// Closes its file descriptor when it is destroyed. Not thread-safe.
class Descriptor {
 public:
  Descriptor() = default;
  // Takes ownership of `fd`; negative: none.
  explicit Descriptor(int fd) : fd_(fd) {}
  ~Descriptor() { reset(); }
  Descriptor(Descriptor&& other) noexcept : fd_(other.release()) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    reset(other.release());
    return *this;
  }

  int get() const { return fd_; }
  explicit operator bool() const { return fd_ >= 0; }
  // Gives up ownership, and returns the descriptor.
  int release() { return std::exchange(fd_, -1); }
  // Closes it, and takes ownership of `fd`. Keeps errno, so that it may be called before the error
  // of a system call is read.
  void reset(int fd = -1);

 private:
  int fd_ = -1;
};

// Wakes up a thread that waits in poll(2): an eventfd(2). Thread-safe.
class Wake_Up {
 public:
  // Throws std::system_error.
  Wake_Up();
  // Makes fd() readable. Does not block; async-signal-safe. Fails only if the counter is at its
  // maximum, and then fd() is readable already.
  void wake() const { eventfd_write(fd(), 1); }
  // Makes fd() unreadable until the next wake(). Does not block.
  void clear() const;
  int fd() const { return fd_.get(); }

 private:
  const Descriptor fd_;
};

// The contents of a text file, without a byte order mark. Throws Input_Error if it cannot be read,
// is larger than 1 MB, has a NUL byte, or is not a regular file: a pipe could block the reader for
// ever.
std::string read_file(const std::string& path);

// How replace_atomically() makes the new file.
struct Replace_Options {
  // Its path until it is complete, in the same directory. Whatever has that name is removed first.
  // If two processes may replace the file at once, each needs its own name.
  std::string temporary;
  mode_t mode = 0600;  // whatever the umask is
  // Called instead of setting `mode`, with the new file. Returns false, with errno, if it fails.
  std::function<bool(const Descriptor&)> set_attributes = {};
  // The new contents survive a power loss: the file and its directory are flushed with fsync(2).
  bool is_durable = false;
  // The file's directory, open for reading. If it is given, both paths are names in it.
  int directory = AT_FDCWD;
};

struct Write_Error {
  std::string path;  // of the temporary file, the file itself, or its directory
  int error = 0;     // an errno

  // "cannot write PATH: REASON"
  std::string describe() const;
};

// Replaces a file or creates it, so that a reader never sees a part of the contents. A symbolic
// link at either path is replaced, not followed. After a failure no temporary file remains, and the
// old file is unchanged unless only the flush of the directory has failed.
std::expected<void, Write_Error> replace_atomically(const std::string& path,
                                                    std::string_view contents,
                                                    const Replace_Options& options);

// Why this process can write no files in the folder, or cannot make it; empty: it can.
std::string folder_problem(const std::string& path);

// Opens a file for this user alone: open(2). If there is no such folder, makes that first. None: it
// cannot, see errno.
Descriptor open_in(const std::string& folder, const std::string& path, int flags);

// The result of lock_file().
struct File_Lock {
  int error = 0;  // an errno; 0: the file is locked; EWOULDBLOCK: another process has locked it
  std::string owner{};  // the pid of that process; empty: it is not known
  // That process has ended but for threads that wait for a disk that hangs. They run no program
  // code any more.
  bool owner_has_ended = false;

  bool in_use() const { return error == EWOULDBLOCK && !owner_has_ended; }
};

// Locks an open file with flock(2), for this process alone. While another process has it, tries
// again for `patience`.
File_Lock lock_file(const Descriptor& fd, std::chrono::milliseconds patience = {});

}  // namespace primgr
