#include "config/shell_comment.hpp"

#include <string_view>

namespace primgr {

std::string without_shell_comment(const std::string& line) {
  constexpr std::string_view separators = " \t;&|()";
  char quote = 0;
  bool begins_word = true;
  for (std::size_t at = 0; at < line.size(); ++at) {
    const char c = line[at];
    if (c == '#' && begins_word) return line.substr(0, at);
    if (c == '\\' && quote != '\'') {
      ++at;
    } else if (c == quote) {
      quote = 0;
    } else if (quote == 0 && (c == '\'' || c == '"')) {
      quote = c;
    }
    begins_word = quote == 0 && separators.find(c) != separators.npos;
  }
  return line;
}

}  // namespace primgr
