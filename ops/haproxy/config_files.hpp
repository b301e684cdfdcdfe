// The syntax of HAProxy's configuration files. Pure functions.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "ops/host/system/process.hpp"

namespace primgr::ops::haproxy {

struct Config_File {
  std::string path;
  std::optional<std::string> text;  // none: it does not exist
};

// A line that is neither empty, a comment, nor a directive such as `.if`.
struct Line {
  std::string file = {};
  std::size_t number = 0;    // counts from 1
  Strings words = {};        // as HAProxy reads them: without quotes, and with variables expanded
  Strings written = {};      // the same words as they stand in the file
  std::string comment = {};  // from its `#`
  // The line of the outermost `.if` around it; `number` if there is none.
  std::size_t block_start = 0;

  // Empty beyond the last word.
  std::string word(std::size_t index) const { return index < words.size() ? words[index] : ""; }
  std::string place() const { return file + ":" + std::to_string(number); }
};

struct Section {
  Line heading;
  std::vector<Line> lines = {};
  std::vector<Line> inherited = {};  // from `defaults`

  std::string kind() const { return heading.word(0); }
  std::string name() const { return heading.word(1); }
  // The lines that begin with these words, the inherited ones first.
  std::vector<Line> find(std::string_view keyword, std::string_view second = {}) const;
};

using Sections = std::vector<Section>;

// Every branch of an `.if` counts, so that no conflict is missed. Invalid text is left for HAProxy
// to report.
Sections parse_sections(const std::vector<Config_File>& files, Environment environment);

// The word after the last `keyword`; empty if there is none.
std::string value_after(const Strings& words, std::string_view keyword);

// The text with `lines` where they inherit no `defaults`: before the first one and the comments
// that precede it, or else at the end.
std::string insert_before_defaults(const std::string& text, const std::string& lines);

}  // namespace primgr::ops::haproxy
