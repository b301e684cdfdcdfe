// Text for a terminal: its width, its colours, and the wrapping of prose. Thread-safe.

#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace primgr {

enum class Colour { none, red, yellow, green, bold, bold_red, bold_yellow, bold_green };

// Where a command prints. The default is a pipe or a file: without colours, and with each paragraph
// on one line, so that grep finds a whole sentence.
struct Terminal {
  // The text with the escape sequences for that colour, if the terminal shows colours.
  std::string paint(const std::string& text, Colour with) const;

  // `prefix` and `text` as lines that fit the terminal, each ending with a newline. The lines after
  // the first are indented by `indent` columns. Lines are broken only at spaces in `text`, and
  // never between backticks, so that a quoted command can be copied. A word or a command that is
  // too long exceeds the width. A command on a line of its own is printed without this function.
  std::string paragraph(const std::string& prefix, std::string_view text, std::size_t indent) const;

  std::size_t width = 0;  // in columns; 0: unlimited
  bool colour = false;
};

// The terminal that the file descriptor refers to, or the default if it refers to none. Colours
// are off if NO_COLOR is set or TERM is "dumb".
Terminal find_terminal(int descriptor);

// The columns that a text occupies: its UTF-8 characters, without the escape sequences of paint().
// A wide character counts as one column.
std::size_t count_columns(std::string_view text);

}  // namespace primgr
