// Edits of configuration files, as pure functions of their text. Each edit is idempotent, and keeps
// every byte that it is not about.

#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/database/conninfo.hpp"

namespace primgr::ops {

// Names and values.
using Settings = std::vector<std::pair<std::string, std::string>>;

enum class Syntax {
  repmgr,  // repmgr.conf and postgresql.conf
  primgr,  // primgr.conf, which has no backslash escapes
  shell,   // the files in /etc/default
};

// A value as the syntax writes it. Throws std::runtime_error if it cannot express the value.
std::string quote_value(Syntax syntax, const std::string& value);

// The line that sets a key.
std::string print_setting(Syntax syntax, const std::string& key, const std::string& value);

// The value, with its quotes, on the last line that sets the key. None: no line sets it.
std::optional<std::string> find_setting(const std::string& text, Syntax syntax,
                                        const std::string& key);

// The same for Syntax::repmgr, without the quotes. None also if a closing quote is missing.
std::optional<std::string> find_unquoted_setting(const std::string& text, const std::string& key);

// Replaces the value on the last line that sets the key, or appends a line if there is none.
std::string with_setting(const std::string& text, Syntax syntax, const std::string& key,
                         const std::string& value);

// Removes every line that sets the key.
std::string without_setting(const std::string& text, Syntax syntax, const std::string& key);

// Makes `line` the first line.
std::string with_first_line(const std::string& text, const std::string& line);

// Appends `line`, unless the text has it anywhere.
std::string with_line(const std::string& text, const std::string& line);

// Removes every line that equals `line`.
std::string without_line(const std::string& text, const std::string& line);

// A connection string with the `wanted` values, which must need no quotes. A value that it already
// has stays, unless `replace` is set. None: libpq would not read the result as intended.
std::optional<std::string> conninfo_with(const std::string& conninfo, const Conninfo_Values& wanted,
                                         bool replace);

}  // namespace primgr::ops
