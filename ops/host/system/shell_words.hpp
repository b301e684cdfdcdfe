// The shell's syntax, for commands that are shown to the operator, and for reading the variables in
// other programs' files. Nothing here runs a shell.

#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace primgr::ops {

// The text as one word, in quotes if it needs them.
std::string quote_word(const std::string& text);

// A command line that has these arguments.
std::string quote_command(const std::vector<std::string>& arguments);

// A command line of the operator's, with stars in place of what looks like a secret: the value of a
// variable, keyword or long option with such a name, and the password in a URL.
std::string mask_secrets(const std::string& line);

// The value that the last `NAME=VALUE` in a script assigns; empty if there is no assignment. None
// if only a shell can tell.
std::optional<std::string> shell_variable(const std::string& script, const std::string& name);

}  // namespace primgr::ops
