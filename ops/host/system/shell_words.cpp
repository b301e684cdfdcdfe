#include "ops/host/system/shell_words.hpp"

#include <algorithm>
#include <cctype>
#include <utility>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

bool is_among(char c, std::string_view characters) {
  return characters.find(c) != characters.npos;
}

// Removes a word from the beginning of `rest`. None: the shell would expand it, or a quote is open.
std::optional<std::string> take_word(std::string_view& rest) {
  std::string word;
  char quote = 0;
  while (!rest.empty() && (quote || !is_among(rest.front(), " \t\r\n;&|<>"))) {
    const char c = rest.front();
    rest.remove_prefix(1);
    if (c == quote) {
      quote = 0;
    } else if (quote == '\'') {
      word += c;
    } else if (is_among(c, quote ? "$`" : "$`(){}")) {
      return std::nullopt;
    } else if (c == '\\' && !rest.empty() && (!quote || is_among(rest.front(), "$`\"\\"))) {
      word += rest.front();
      rest.remove_prefix(1);
    } else if (!quote && is_among(c, "'\"")) {
      quote = c;
    } else {
      word += c;
    }
  }
  return quote ? std::nullopt : std::optional(word);
}

// Whether the name at the end of the text is that of a secret, as PGPASSWORD and --api-token are.
bool ends_with_secret_name(std::string_view text) {
  std::string name;
  for (; !text.empty() && !is_among(text.back(), " \t;&|'\"=?/"); text.remove_suffix(1))
    name.insert(name.begin(), static_cast<char>(std::tolower(text.back() & 0xff)));
  const auto has = [&](std::string_view part) { return name.find(part) != name.npos; };
  if (name.ends_with("file") || name.starts_with("--no-")) return false;
  return has("pass") || has("secret") || has("token") || name.ends_with("key");
}

// The length of the word at the beginning of the text. An open quote extends to the end.
std::size_t measure_word(std::string_view text) {
  char quote = 0;
  std::size_t size = 0;
  for (; size < text.size() && (quote != 0 || !is_among(text[size], " \t;&|")); ++size) {
    const char c = text[size];
    if (c == '\\' && quote != '\'') {
      ++size;
    } else if (c == quote) {
      quote = 0;
    } else if (quote == 0 && is_among(c, "'\"")) {
      quote = c;
    }
  }
  return std::min(size, text.size());
}

// The length of the secret with which `rest` begins, if it follows `before`. 0: there is none.
std::size_t measure_secret(std::string_view before, std::string_view rest) {
  const std::string_view word = before.substr(before.find_last_of(" \t") + 1);
  const std::size_t scheme = word.rfind("://");
  if (before.ends_with(':') && scheme != word.npos && word.find('/', scheme + 3) == word.npos) {
    const std::size_t at = rest.substr(0, rest.find_first_of(" \t/")).rfind('@');
    return at == rest.npos ? 0 : at;
  }
  std::string_view name = trimmed(before);
  if (name.ends_with('=')) {
    name = trimmed(name.substr(0, name.size() - 1));
  } else if (!word.empty() || !name.substr(name.find_last_of(" \t") + 1).starts_with("--")) {
    return 0;
  }
  return ends_with_secret_name(name) ? measure_word(rest) : 0;
}

}  // namespace

std::string mask_secrets(const std::string& line) {
  std::string masked;
  for (std::string_view rest = line; !rest.empty();) {
    const std::size_t size = rest.front() == '=' ? 0 : measure_secret(masked, rest);
    masked += size == 0 ? rest.substr(0, 1) : secret_mask;
    rest.remove_prefix(std::max<std::size_t>(size, 1));
  }
  return masked;
}

std::string quote_word(const std::string& text) {
  const auto is_plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) || is_among(c, "/._=:,@%+-");
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) return text;
  if (is_among('\'', text) && text.find_first_of("\"$`\\!") == text.npos) return '"' + text + '"';
  return "'" + joined(split(text, '\''), "'\\''") + "'";
}

std::string quote_command(const std::vector<std::string>& arguments) {
  std::vector<std::string> words;
  for (const std::string& argument : arguments) words.push_back(quote_word(argument));
  return joined(words, " ");
}

std::optional<std::vector<std::vector<std::string>>> split_commands(std::string_view line) {
  std::vector<std::vector<std::string>> commands(1);
  bool is_redirection = false;  // the next word is its target
  while (!line.empty() && line.front() != '#') {
    const char c = line.front();
    if (is_among(c, " \t\r\n;&|<>")) {
      line.remove_prefix(1);
      is_redirection = is_redirection || is_among(c, "<>");
      if (!is_redirection && is_among(c, "\n;&|")) commands.emplace_back();
      continue;
    }
    const std::optional<std::string> word = take_word(line);
    if (!word) return std::nullopt;
    const bool is_descriptor = whole_number(*word) && !line.empty() && is_among(line.front(), "<>");
    if (!std::exchange(is_redirection, false) && !is_descriptor) commands.back().push_back(*word);
  }
  std::erase_if(commands, [](const auto& words) { return words.empty(); });
  return commands;
}

std::optional<std::string> shell_variable(const std::string& script, const std::string& name) {
  std::optional<std::string> value = "";
  for (const std::string& line : split(script, '\n')) {
    std::string_view rest = trimmed(line);
    if (rest.starts_with("export ")) rest = trimmed(rest.substr(rest.find(' ')));
    if (!rest.starts_with(name + "=")) continue;
    rest.remove_prefix(name.size() + 1);
    value = take_word(rest);
  }
  return value;
}

}  // namespace primgr::ops
