#include "base/pid_file.hpp"

#include <vector>

#include "base/text.hpp"

namespace primgr {

Pid_File parse_pid_file(const std::string& text) {
  std::vector<std::string> lines = split(text, '\n');
  lines.resize(8);
  return {whole_number(lines[0]).value_or(0), lines[3], lines[4], std::string(trimmed(lines[7]))};
}

}  // namespace primgr
