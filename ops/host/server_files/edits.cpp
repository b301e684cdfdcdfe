#include "ops/host/server_files/edits.hpp"

#include <algorithm>
#include <ranges>
#include <stdexcept>
#include <string_view>
#include <vector>

#include "base/error.hpp"
#include "base/shell_scanner.hpp"
#include "base/text.hpp"
#include "config/repmgr_conf.hpp"
#include "ops/host/system/shell_words.hpp"

namespace primgr::ops {

namespace {

// The bytes from `begin` up to `end`.
struct Span {
  std::size_t begin = 0, end = 0;
};

// Each line with its newline, so that the lines add up to the text.
std::vector<std::string> lines_of(const std::string& text) {
  std::vector<std::string> lines = split(text, '\n');
  for (std::size_t i = 0; i + 1 < lines.size(); ++i) lines[i] += '\n';
  return lines;
}

std::size_t skip(std::string_view text, std::size_t from, std::string_view characters) {
  return std::min(text.find_first_not_of(characters, from), text.size());
}

// Where a value that begins at `at` ends. Quotes are part of it; a comment is not.
std::size_t end_of_value(std::string_view line, std::size_t at, Syntax syntax) {
  if (syntax == Syntax::shell)
    return at + scan_shell_word(line.substr(at, line.find('\n') - at)).size;
  const bool is_bare = syntax == Syntax::primgr && !line.substr(at).starts_with('\'');
  std::size_t end = at;
  for (bool is_quoted = false; at < line.size() && line[at] != '\n'; ++at) {
    const char c = line[at];
    const bool is_blank = c == ' ' || c == '\t' || c == '\r';
    // In primgr.conf, a value without quotes may contain blanks.
    if (is_bare && is_blank) continue;
    if (is_bare && c == '#' && (at > end || line[at - 1] == '=' || line[at - 1] <= ' ')) break;
    if (!is_bare && !is_quoted && (is_blank || c == '#')) break;
    if (c == '\\' && syntax == Syntax::repmgr && at + 1 < line.size() && line[at + 1] != '\n') {
      ++at;
    } else if (c == '\'') {
      is_quoted = !is_quoted;
    }
    end = at + 1;
  }
  return end;
}

// Where the value is, if the line sets the key.
std::optional<Span> find_value(std::string_view line, Syntax syntax, const std::string& key) {
  constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF", blanks = " \t", exported = "export ";
  std::size_t at = skip(line, line.starts_with(byte_order_mark) ? 3 : 0, blanks);
  if (syntax == Syntax::shell && line.substr(at).starts_with(exported)) {
    at = skip(line, at + exported.size(), blanks);
  }
  if (!line.substr(at).starts_with(key)) return std::nullopt;
  const std::size_t after_key = at + key.size();
  const std::string_view padding = syntax == Syntax::shell ? "" : blanks;
  at = skip(line, after_key, padding);
  if (line.substr(at).starts_with('=')) {
    at = skip(line, at + 1, padding);
  } else if (syntax != Syntax::repmgr || at == after_key) {  // repmgr needs no equals sign
    return std::nullopt;
  }
  return Span{at, end_of_value(line, at, syntax)};
}

std::string appended(const std::string& text, const std::string& line) {
  return text + (text.empty() || text.ends_with('\n') ? "" : "\n") + line + "\n";
}

bool is_line(const std::string& with_newline, const std::string& line) {
  return with_newline == line || with_newline == line + "\n";
}

// Where the last value of a keyword is in a connection string of the form `keyword = value`.
std::optional<Span> find_keyword_value(const std::string& conninfo, const std::string& keyword) {
  constexpr std::string_view blanks = " \t\r\n\v\f";
  std::optional<Span> found;
  for (std::size_t at = 0, equals; (equals = conninfo.find('=', at)) != conninfo.npos;) {
    const bool is_wanted = trimmed(std::string_view(conninfo).substr(at, equals - at)) == keyword;
    const std::size_t begin = at = skip(conninfo, equals + 1, blanks);
    const bool is_quoted = conninfo[at] == '\'';
    const std::string_view ends = is_quoted ? "'" : blanks;
    for (at += is_quoted; at < conninfo.size() && !ends.contains(conninfo[at]); ++at) {
      if (conninfo[at] == '\\') ++at;
    }
    at = std::min(at + is_quoted, conninfo.size());
    if (is_wanted) found = Span{begin, at};
  }
  return found;
}

// The same in a URI.
std::optional<Span> find_query_value(const std::string& uri, const std::string& keyword) {
  std::size_t at = uri.rfind("&" + keyword + "=");
  if (at == uri.npos) at = uri.rfind("?" + keyword + "=");
  if (at == uri.npos) return std::nullopt;
  at += keyword.size() + 2;
  return Span{at, std::min(uri.find('&', at), uri.size())};
}

}  // namespace

std::string quote_value(Syntax syntax, const std::string& value) {
  if (syntax != Syntax::repmgr && value.find_first_of("\r\n") != value.npos) {
    throw std::runtime_error("a setting must not contain a line break");
  }
  if (syntax == Syntax::shell) return quote_word(value);
  if (whole_number(value)) return value;
  std::string text = "'";
  for (const char c : value) {
    if (c == '\n' || c == '\r') {
      text += c == '\n' ? "\\n" : "\\r";
    } else {
      text.append(c == '\'' || (c == '\\' && syntax == Syntax::repmgr) ? 2 : 1, c);
    }
  }
  return text + "'";
}

std::string print_setting(Syntax syntax, const std::string& key, const std::string& value) {
  return key + (syntax == Syntax::shell ? "=" : " = ") + quote_value(syntax, value);
}

std::optional<std::string> find_setting(const std::string& text, Syntax syntax,
                                        const std::string& key) {
  std::optional<std::string> found;
  for (const std::string& line : lines_of(text)) {
    if (const auto value = find_value(line, syntax, key)) {
      found = line.substr(value->begin, value->end - value->begin);
    }
  }
  return found;
}

std::optional<std::string> find_unquoted_setting(const std::string& text,
                                                 const std::string& key) try {
  std::optional<std::string> value = find_setting(text, Syntax::repmgr, key);
  if (!value || !value->starts_with('\'')) return value;
  std::string_view quoted = *value;
  return take_quoted(quoted, true);
} catch (const Input_Error&) {
  return std::nullopt;
}

std::string with_setting(const std::string& text, Syntax syntax, const std::string& key,
                         const std::string& value) {
  std::vector<std::string> lines = lines_of(text);
  for (std::string& line : std::views::reverse(lines)) {
    const auto old = find_value(line, syntax, key);
    if (!old) continue;
    const bool touches_comment = old->begin == old->end && line[old->end] == '#';
    line.replace(old->begin, old->end - old->begin,
                 quote_value(syntax, value) + (touches_comment ? " " : ""));
    return joined(lines, "");
  }
  return appended(text, print_setting(syntax, key, value));
}

std::string without_setting(const std::string& text, Syntax syntax, const std::string& key) {
  std::vector<std::string> lines = lines_of(text);
  std::erase_if(lines, [&](const std::string& line) { return find_value(line, syntax, key); });
  return joined(lines, "");
}

std::string with_first_line(const std::string& text, const std::string& line) {
  return is_line(lines_of(text).front(), line) ? text : line + "\n" + text;
}

std::string with_line(const std::string& text, const std::string& line) {
  return without_line(text, line) == text ? appended(text, line) : text;
}

std::string without_line(const std::string& text, const std::string& line) {
  std::vector<std::string> lines = lines_of(text);
  std::erase_if(lines, [&](const std::string& other) { return is_line(other, line); });
  return joined(lines, "");
}

std::optional<std::string> conninfo_with(const std::string& conninfo, const Conninfo_Values& wanted,
                                         bool replace) {
  const bool is_uri = conninfo.starts_with("postgresql://") || conninfo.starts_with("postgres://");
  Conninfo_Values expected = conninfo_values(conninfo);
  std::string result = conninfo;
  for (const auto& [keyword, value] : wanted) {
    if (expected.contains(keyword) && (!replace || expected[keyword] == value)) continue;
    expected[keyword] = value;
    const auto old =
        is_uri ? find_query_value(result, keyword) : find_keyword_value(result, keyword);
    if (old) {
      result.replace(old->begin, old->end - old->begin, value);
    } else {
      result += !is_uri ? ' ' : !result.contains('?') ? '?' : '&';
      result += keyword + "=" + value;
    }
  }
  return conninfo_values(result) == expected ? std::optional(result) : std::nullopt;
}

}  // namespace primgr::ops
