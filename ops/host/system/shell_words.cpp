#include "ops/host/system/shell_words.hpp"

#include <algorithm>
#include <cctype>
#include <ranges>

#include "base/shell_scanner.hpp"
#include "base/text.hpp"

namespace primgr::ops {

namespace {

using namespace std::string_view_literals;

// Whether the name at the end of the text is that of a secret, as PGPASSWORD and --api-token are.
bool ends_with_secret_name(std::string_view text) {
  std::string name;
  for (; !text.empty() && !" \t;&|'\"=?/"sv.contains(text.back()); text.remove_suffix(1))
    name.insert(name.begin(), static_cast<char>(std::tolower(text.back() & 0xff)));
  const auto has = [&](std::string_view part) { return name.contains(part); };
  if (name.ends_with("file") || name.starts_with("--no-")) return false;
  return has("pass") || has("secret") || has("token") || name.ends_with("key");
}

// The length of the value at the beginning of the text. It may be longer than a word of the shell,
// because a password in a connection string or in a log may contain `<`, `>` or a parenthesis.
std::size_t measure_value(std::string_view text) {
  std::size_t size = 0;
  while (size < text.size() && !" \t;&|"sv.contains(text[size]))
    size += std::max<std::size_t>(scan_shell_word(text.substr(size)).size, 1);
  return size;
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
  return ends_with_secret_name(name) ? measure_value(rest) : 0;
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
    return std::isalnum(static_cast<unsigned char>(c)) || "/._=:,@%+-"sv.contains(c);
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) return text;
  if (text.contains('\'') && text.find_first_of("\"$`\\!") == text.npos) return '"' + text + '"';
  return "'" + joined(split(text, '\''), "'\\''") + "'";
}

std::string quote_command(const std::vector<std::string>& arguments) {
  const auto words = arguments | std::views::transform(quote_word) | std::ranges::to<std::vector>();
  return joined(words, " ");
}

std::optional<std::string> shell_variable(const std::string& script, const std::string& name) {
  std::optional<std::string> value = "";
  for (const std::string& line : split(script, '\n')) {
    std::string_view rest = trimmed(line);
    if (rest.starts_with("export ")) rest = trimmed(rest.substr(rest.find(' ')));
    if (!rest.starts_with(name + "=")) continue;
    value = scan_shell_word(rest.substr(name.size() + 1)).value;
  }
  return value;
}

}  // namespace primgr::ops
