// Lets a test read the log.

#pragma once

#include <unistd.h>

// Standard error is `fd` while this lives. A Stderr_Log is to be made after it.
class Standard_Error {
 public:
  explicit Standard_Error(int fd) : before_(dup(STDERR_FILENO)) { dup2(fd, STDERR_FILENO); }
  ~Standard_Error() {
    dup2(before_, STDERR_FILENO);
    ::close(before_);
  }
  Standard_Error(const Standard_Error&) = delete;
  Standard_Error& operator=(const Standard_Error&) = delete;

 private:
  const int before_;
};
