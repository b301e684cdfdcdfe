#include "base/shell_scanner.hpp"

#include <algorithm>
#include <utility>

namespace primgr {

namespace {

using namespace std::string_view_literals;

// The character that ends the quotation or substitution which `text` begins. 0: it begins none.
// `closer` ends the construct that contains the text, and is 0 outside of any.
char find_shell_closer(std::string_view text, char closer) {
  if ("'`"sv.contains(closer)) return 0;
  if (text.starts_with("$(") || (text.front() == '(' && closer == ')')) return ')';
  if (text.starts_with("${")) return '}';
  return (closer == '"' ? "`"sv : "`'\""sv).contains(text.front()) ? text.front() : '\0';
}

struct Shell_Token {
  enum class Kind {
    word,
    redirection,  // the next word is its target
    connector,    // it needs a command on both sides
    terminator,   // it needs a command before it
    newline,
    parenthesis,
    comment,
  };

  Kind kind = Kind::word;
  std::string_view text = {};
  std::optional<std::string> value = {};  // of a word
};

// The token with which the text begins.
Shell_Token scan_shell_token(std::string_view text) {
  using enum Shell_Token::Kind;
  // Each comes before its own prefixes. `&>` is that of bash, which is /bin/sh on Red Hat.
  constexpr std::pair<std::string_view, Shell_Token::Kind> operators[] = {
      {"&>>", redirection}, {"&>", redirection}, {">>", redirection}, {">&", redirection},
      {">|", redirection},  {">", redirection},  {"<<", redirection}, {"<&", redirection},
      {"<>", redirection},  {"<", redirection},  {"&&", connector},   {"||", connector},
      {"|", connector},     {";", terminator},   {"&", terminator},   {"\n", newline},
      {"(", parenthesis},   {")", parenthesis}};
  if (text.front() == '#') return {comment, text.substr(0, text.find('\n'))};
  // The number of a descriptor is part of its redirection.
  const std::size_t digits = text.find_first_not_of("0123456789");
  const std::size_t start = digits != text.npos && "<>"sv.contains(text[digits]) ? digits : 0;
  for (const auto& [name, kind] : operators) {
    if (text.substr(start).starts_with(name)) return {kind, text.substr(0, start + name.size())};
  }
  const Shell_Word scanned = scan_shell_word(text);
  return {word, text.substr(0, scanned.size), scanned.value};
}

std::vector<Shell_Token> scan_shell_tokens(std::string_view line) {
  std::vector<Shell_Token> tokens;
  while (!line.empty()) {
    if (" \t"sv.contains(line.front())) {
      line.remove_prefix(1);
    } else if (line.starts_with("\\\n")) {
      line.remove_prefix(2);
    } else {
      tokens.push_back(scan_shell_token(line));
      line.remove_prefix(tokens.back().text.size());
    }
  }
  return tokens;
}

}  // namespace

Shell_Word scan_shell_word(std::string_view text) {
  std::string value;
  std::string closers;  // of all that is open, the innermost last
  bool needs_shell = false;
  std::string_view rest = text;
  while (!rest.empty() && !(closers.empty() && " \t\n;&|<>()"sv.contains(rest.front()))) {
    const char c = rest.front(), closer = closers.empty() ? '\0' : closers.back();
    const bool is_escape = c == '\\' && rest.size() > 1 && closer != '\'' &&
                           (closer != '"' || "$`\"\\\n"sv.contains(rest[1]));
    std::size_t size = 1;
    if (closers.ends_with(c)) {
      closers.pop_back();
    } else if (is_escape) {
      if (rest[1] != '\n') value += rest[1];
      size = 2;
    } else {
      // Outside of quotes, bash expands braces too.
      if (closer != '\'' && (closer == '"' ? "$`"sv : "$`{}"sv).contains(c)) needs_shell = true;
      if (const char inner = find_shell_closer(rest, closer)) {
        closers += inner;
        if (c == '$') size = 2;
      } else {
        value += c;
      }
    }
    rest.remove_prefix(size);
  }
  // Before a parenthesis, the word begins a function or an array of bash.
  const bool is_known = !needs_shell && closers.empty() && !rest.starts_with('(');
  return {text.size() - rest.size(), is_known ? std::optional(value) : std::nullopt};
}

std::optional<std::vector<std::vector<std::string>>> split_commands(std::string_view line) {
  using enum Shell_Token::Kind;
  std::vector<std::vector<std::string>> commands(1);
  Shell_Token::Kind previous = newline;
  for (const Shell_Token& token : scan_shell_tokens(line)) {
    if (token.kind == comment || (token.kind == newline && previous == connector)) continue;
    const bool lacks_command =
        (token.kind == connector || token.kind == terminator) && previous != word;
    const bool lacks_target = previous == redirection && token.kind != word;
    if (lacks_command || lacks_target || token.kind == parenthesis) return std::nullopt;
    if (token.kind == word) {
      if (!token.value) return std::nullopt;
      if (previous != redirection) commands.back().push_back(*token.value);
    } else if (token.kind != redirection) {
      commands.emplace_back();
    }
    previous = token.kind;
  }
  if (previous == connector || previous == redirection) return std::nullopt;
  std::erase_if(commands, [](const auto& words) { return words.empty(); });
  return commands;
}

bool is_simple_command(std::string_view line) {
  using enum Shell_Token::Kind;
  const std::vector<Shell_Token> tokens = scan_shell_tokens(line);
  return !tokens.empty() && std::ranges::all_of(tokens, [](const Shell_Token& token) {
    return token.kind == word || token.kind == redirection;
  });
}

std::string without_shell_comment(std::string_view line) {
  for (const Shell_Token& token : scan_shell_tokens(line)) {
    if (token.kind == Shell_Token::Kind::comment) return {line.data(), token.text.data()};
  }
  return std::string(line);
}

}  // namespace primgr
