#include "cli/terminal.hpp"

#include <sys/ioctl.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>

namespace primgr {

namespace {

// Text that is wrapped more narrowly is harder to read than text that the terminal folds itself.
constexpr std::size_t narrowest_terminal = 40;

// The parameters of the escape sequence SGR (ECMA-48 8.3.117), in the order of Colour.
constexpr const char* sgr_parameters[] = {"0", "31", "33", "32", "1", "1;31", "1;33", "1;32"};

// The length of the first word. Text between two backticks belongs to one word.
std::size_t first_word_length(std::string_view text) {
  std::size_t end = 0;
  while (end < text.size() && text[end] != ' ') {
    const std::size_t closing = text[end] == '`' ? text.find('`', end + 1) : std::string_view::npos;
    end = (closing == std::string_view::npos ? end : closing) + 1;
  }
  return end;
}

}  // namespace

std::string Terminal::paint(const std::string& text, Colour with) const {
  if (!colour || with == Colour::none || text.empty()) return text;
  return std::string("\x1b[") + sgr_parameters[static_cast<std::size_t>(with)] + "m" + text +
         "\x1b[0m";
}

std::string Terminal::paragraph(const std::string& prefix, std::string_view text,
                                std::size_t indent) const {
  std::string result = prefix;
  std::size_t column = count_columns(prefix);
  bool is_first_word = true;
  while (true) {
    const std::size_t spaces = text.find_first_not_of(' ');
    if (spaces == std::string_view::npos) return result + "\n";
    text.remove_prefix(spaces);
    const std::string_view word = text.substr(0, first_word_length(text));
    text.remove_prefix(word.size());

    const std::size_t columns = count_columns(word);
    if (is_first_word) {
      is_first_word = false;
    } else if (width != 0 && column + spaces + columns > width) {
      result += "\n" + std::string(indent, ' ');
      column = indent;
    } else {
      result.append(spaces, ' ');
      column += spaces;
    }
    result += word;
    column += columns;
  }
}

Terminal find_terminal(int descriptor) {
  Terminal terminal;
  if (isatty(descriptor) == 0) return terminal;
  const char* const no_colour = std::getenv("NO_COLOR");
  const char* const type = std::getenv("TERM");
  terminal.colour = !(no_colour && *no_colour) && !(type && std::string_view(type) == "dumb");
  // A serial console, for example, reports a width of 0.
  winsize size{};
  if (ioctl(descriptor, TIOCGWINSZ, &size) == 0 && size.ws_col != 0) {
    terminal.width = std::max<std::size_t>(size.ws_col, narrowest_terminal);
  }
  return terminal;
}

std::size_t count_columns(std::string_view text) {
  std::size_t columns = 0;
  bool in_escape = false;
  for (const char byte : text) {
    if (byte == '\x1b') {
      in_escape = true;
    } else if (in_escape) {
      in_escape = byte != 'm';
    } else if ((byte & 0xc0) != 0x80) {
      ++columns;
    }
  }
  return columns;
}

}  // namespace primgr
