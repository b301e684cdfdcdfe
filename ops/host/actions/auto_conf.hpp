// postgresql.auto.conf, as repmgr treats it. `repmgr standby follow` reads every setting of the
// file, and writes it back between quotes without escaping it. A value with a quote then is a
// syntax error, for which PostgreSQL neither reloads nor starts, and a backslash is lost.

#pragma once

#include <map>
#include <string>

namespace primgr::ops {

std::string auto_conf_path(const std::string& data_directory);

// The settings of such a file whose values have a quote or a backslash, except primary_conninfo,
// which repmgr replaces. A line that repmgr has corrupted gives the value that it had before.
std::map<std::string, std::string> find_quoted_settings(const std::string& text);
// Those of them whose line is a syntax error.
std::map<std::string, std::string> find_corrupted_settings(const std::string& text);

// The text with one valid line for each of these settings.
std::string with_quoted_settings(std::string text,
                                 const std::map<std::string, std::string>& settings);

}  // namespace primgr::ops
