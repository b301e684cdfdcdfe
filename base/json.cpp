#include "base/json.hpp"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "base/format.hpp"

namespace primgr {

namespace {

// The character that begins at `at`. Without its code if it is not valid UTF-8: it is one byte long
// then.
struct Character {
  std::size_t length = 1;
  char32_t code = 0;
  bool shown = false;  // it needs no escape: see printable()
};
Character character_at(std::string_view text, std::size_t at) {
  const auto byte = [&](std::size_t i) { return static_cast<unsigned char>(text[i]); };
  const unsigned char first = byte(at);
  if (first < 0x80) return {1, first, first >= 0x20 && first != 0x7f};
  Character c{first < 0xe0 ? 2U : first < 0xf0 ? 3U : 4U};
  if (first < 0xc2 || first > 0xf4 || at + c.length > text.size()) return {};
  c.code = first & (0x7fU >> c.length);
  for (std::size_t i = 1; i < c.length; ++i) {
    if ((byte(at + i) & 0xc0) != 0x80) return {};
    c.code = c.code << 6 | (byte(at + i) & 0x3fU);
  }
  const auto between = [&](char32_t low, char32_t high) { return c.code >= low && c.code <= high; };
  // Overlong, a surrogate, or beyond Unicode: RFC 3629 3.
  const char32_t least = c.length == 2 ? 0x80 : c.length == 3 ? 0x800 : 0x10000;
  if (!between(least, 0x10ffff) || between(0xd800, 0xdfff)) return {};
  c.shown = !(c.code < 0xa0 || c.code == 0x61c || between(0x200e, 0x200f) ||
              between(0x2028, 0x202e) || between(0x2066, 0x2069));
  return c;
}

// The text, with escapes in place of the characters that are not shown. `is_json`: with those of
// JSON, and without one for what it has between its strings, or is not UTF-8.
std::string escaped(std::string_view text, bool is_json) {
  std::string safe;
  std::size_t done = 0;  // so many bytes of the text are in `safe`
  for (std::size_t at = 0, length = 0; at < text.size(); at += length) {
    const Character c = character_at(text, at);
    length = c.length;
    if (c.shown || (is_json && c.code < 0x7f)) continue;
    safe.append(text, done, at - done);
    safe += is_json || c.code >= 0x80
                ? formatted("\\u{:04x}", static_cast<unsigned>(c.code))
                : formatted("\\x{:02x}", static_cast<unsigned char>(text[at]));
    done = at + length;
  }
  return safe.append(text, done);
}

}  // namespace

std::string printable(std::string_view text) {
  return escaped(text, false);
}

std::string printable_json(std::string_view json) {
  return escaped(json, true);
}

std::string dump(const Json& json) {
  return printable_json(json.dump(-1, ' ', false, Json::error_handler_t::replace));
}

double in_seconds(Time time) {
  return std::round(std::chrono::duration<double, std::milli>(time).count()) / 1000;
}

Json or_null(const std::optional<Json>& value) {
  return value ? *value : Json();
}
Json or_null(std::optional<Time> value) {
  return value ? Json(in_seconds(*value)) : Json();
}
Json or_null(const std::string& text) {
  return text.empty() ? Json() : Json(text);
}

const Json& at(const Json& json, const char* key) {
  static const Json nothing;
  const auto found = json.find(key);
  return found == json.end() ? nothing : *found;
}
const Json& list_at(const Json& json, const char* key) {
  static const Json nothing = Json::array();
  const Json& list = at(json, key);
  return list.is_array() ? list : nothing;
}
std::string text_at(const Json& json, const char* key) {
  const Json& value = at(json, key);
  return value.is_string() ? printable(value.get<std::string>()) : std::string();
}
std::optional<double> number_at(const Json& json, const char* key) {
  const Json& value = at(json, key);
  if (!value.is_number()) return std::nullopt;
  return std::clamp(value.get<double>(), -1e15, 1e15);
}

Json parse_json(const std::string& text, int max_depth) {
  Json json = Json::parse(
      text, [&](int depth, Json::parse_event_t, Json&) { return depth <= max_depth; }, false);
  return json.is_discarded() ? Json() : json;
}

Time from_seconds(double seconds) {
  return std::chrono::duration_cast<Time>(std::clamp(seconds, 0.0, 1e9) * 1s);
}

}  // namespace primgr
