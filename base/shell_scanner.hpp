// Reads a command line as /bin/sh does: its words, its simple commands and its comment. No other
// code scans the shell's quotes. Nothing here runs a shell.
//
// Pure functions. Thread-safe.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace primgr {

struct Shell_Word {
  std::size_t size = 0;  // in the line, with its quotes
  // Without its quotes. None if only a shell can tell, or if a quote is open.
  std::optional<std::string> value = {};
};

// The word with which the text begins. It ends at the first blank or operator that is neither
// escaped, quoted nor within a substitution. An open quote extends to the end of the text.
Shell_Word scan_shell_word(std::string_view text);

// The simple commands of a command line, each as its words without quotes and redirections. None if
// only a shell can tell what it runs, because of a variable, a substitution or a subshell, or if an
// operator lacks its operand.
std::optional<std::vector<std::vector<std::string>>> split_commands(std::string_view line);

// Whether the line has only words and redirections, so that `|| COMMAND` can be appended to it.
bool is_simple_command(std::string_view line);

// The line up to its first comment.
std::string without_shell_comment(std::string_view line);

}  // namespace primgr
