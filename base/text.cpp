#include "base/text.hpp"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <iterator>
#include <sstream>

#include "base/error.hpp"
#include "base/format.hpp"

namespace primgr {

std::string_view trimmed(std::string_view text) {
  constexpr std::string_view blanks = " \t\r";
  const auto first = text.find_first_not_of(blanks);
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(blanks) - first + 1);
}

std::string one_line(const std::string& message) {
  std::istringstream words(message);
  return joined({std::istream_iterator<std::string>(words), {}}, " ");
}

std::string joined(const std::vector<std::string>& words, std::string_view separator) {
  std::string text;
  for (const std::string& word : words) {
    if (&word != &words.front()) text += separator;
    text += word;
  }
  return text;
}

std::string and_then(const std::string& text, const std::string& sentence) {
  return text + (text.ends_with('?') ? " " : ". ") + sentence;
}

std::vector<std::string> split(std::string_view text, char separator) {
  std::vector<std::string> parts;
  for (std::size_t end; (end = text.find(separator)) != text.npos; text.remove_prefix(end + 1)) {
    parts.emplace_back(text.substr(0, end));
  }
  parts.emplace_back(text);
  return parts;
}

std::optional<double> take_number(std::string_view& text) {
  double number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  text.remove_prefix(static_cast<std::size_t>(end - text.data()));
  return error == std::errc() && std::isfinite(number) ? std::optional(number) : std::nullopt;
}

// From small to large; each is 1,024 times the previous one.
constexpr std::string_view size_units[] = {"B", "kB", "MB", "GB", "TB"};

std::uint64_t parse_size(const std::string& text) {
  std::string_view rest = text;
  const auto number = take_number(rest);
  if (rest.empty()) rest = "B";
  const auto* unit = std::ranges::find(size_units, rest);
  const double bytes =
      std::ldexp(number.value_or(-1), 10 * static_cast<int>(unit - std::begin(size_units)));
  if (unit == std::end(size_units) || bytes < 0 || bytes > 0x1p60) {
    throw Input_Error("\"" + text + "\" is not a size such as 512kB, 16MB or 1GB");
  }
  return static_cast<std::uint64_t>(bytes);
}

std::string describe_size(double bytes) {
  const auto* unit = std::begin(size_units);
  for (; bytes >= 10 * 1024 && unit + 1 < std::end(size_units); ++unit) bytes /= 1024;
  const bool plain = unit == std::begin(size_units);
  return std::to_string(std::llround(bytes)) + " " + (plain ? "bytes" : std::string(*unit));
}

std::optional<Lsn> parse_lsn(std::string_view text) {
  const auto slash = text.find('/');
  if (slash == text.npos) return std::nullopt;
  const auto high = whole_number<std::uint32_t>(text.substr(0, slash), 16);
  const auto low = whole_number<std::uint32_t>(text.substr(slash + 1), 16);
  return high && low ? std::optional(Lsn{*high} << 32 | *low) : std::nullopt;
}

std::string print_lsn(Lsn lsn) {
  return formatted("{:X}/{:X}", lsn >> 32, lsn & 0xffffffff);
}

std::string hexadecimal(std::string_view bytes) {
  constexpr char digits[] = "0123456789abcdef";
  std::string text;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    text += {digits[byte >> 4], digits[byte & 15]};
  }
  return text;
}

std::string url_encoded(std::string_view text) {
  static constexpr char digits[] = "0123456789ABCDEF";
  std::string encoded;
  for (const char c : text) {
    const auto byte = static_cast<unsigned char>(c);
    const bool plain = std::isalnum(byte) || c == '-' || c == '_' || c == '.' || c == '~';
    encoded += plain ? std::string(1, c) : std::string{'%', digits[byte >> 4], digits[byte & 15]};
  }
  return encoded;
}

std::optional<std::string> url_decoded(std::string_view text) {
  std::string decoded;
  for (std::size_t i = 0; i < text.size(); ++i) {
    decoded += text[i];
    if (text[i] != '%') continue;
    const std::string_view digits = text.substr(i + 1, 2);
    const auto byte = whole_number<unsigned char>(digits, 16);
    if (!byte || digits.size() < 2) return std::nullopt;
    decoded.back() = static_cast<char>(*byte);
    i += 2;
  }
  return decoded;
}

std::string listed(const std::vector<std::string>& names) {
  if (names.size() < 2) return joined(names);
  const std::vector<std::string> first(names.begin(), names.end() - 1);
  return joined(first) + " and " + names.back();
}

bool is_word(std::string_view text, std::string_view others) {
  return !text.empty() && std::ranges::all_of(text, [&](char c) {
    const bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    return is_letter || (c >= '0' && c <= '9') || others.contains(c);
  });
}

}  // namespace primgr
