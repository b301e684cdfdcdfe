#include "cli/output.hpp"

#include <cerrno>
#include <cstring>
#include <iostream>
#include <stdexcept>

#include "base/json.hpp"

namespace primgr {

int print_result(const std::string& text) {
  std::cout << text;
  return 0;
}

int report_error(const std::string& message, int status) {
  std::cerr << "primgr: " << printable(message) << '\n';
  return status;
}

void flush_output() {
  if (std::cout) errno = 0;  // else a long text has failed before
  if (std::cout.flush()) return;
  throw std::runtime_error("cannot write to standard output" +
                           (errno ? std::string(": ") + std::strerror(errno) : ""));
}

}  // namespace primgr
