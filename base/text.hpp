// Text: trimming, joining and splitting it; and how sizes, positions in the WAL and bytes are
// written in it. Thread-safe: functions without state.

#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace primgr {

// Printed in place of a password or another secret.
constexpr const char* secret_mask = "********";

// The text without spaces, tabs and CRs at both ends.
std::string_view trimmed(std::string_view text);

// A message of several lines as one line: each run of blanks is one space.
std::string one_line(const std::string& message);

// The words with a separator between them.
std::string joined(const std::vector<std::string>& words, std::string_view separator = ", ");

// The text, and after it that sentence. The text gets a full stop, unless it ends with a question.
std::string and_then(const std::string& text, const std::string& sentence);

// The parts between the separators, one more than there are separators.
std::vector<std::string> split(std::string_view text, char separator);

// The whole number that the text is. None: it is anything else, or out of range.
template <class Whole = int>
std::optional<Whole> whole_number(std::string_view text, int base = 10) {
  Whole number = 0;
  const char* const last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, number, base);
  return error == std::errc() && end == last ? std::optional(number) : std::nullopt;
}

// Removes a number from the beginning of the text, so that its unit is left. None: there is no
// finite number.
std::optional<double> take_number(std::string_view& text);

// A size as in postgresql.conf: a number and one of the units B, kB, MB, GB, TB; a number without a
// unit is in bytes. Throws Input_Error if the text is not a size, or if it is more than 2^60.
std::uint64_t parse_size(const std::string& text);

// A size in the format of PostgreSQL's pg_size_pretty(): "12 kB".
std::string describe_size(double bytes);

// A position in the WAL, in bytes; PostgreSQL writes it as "16/B374D848".
using Lsn = std::uint64_t;
// None if the text is not exactly in that format.
std::optional<Lsn> parse_lsn(std::string_view text);
std::string print_lsn(Lsn lsn);

// Two lower-case digits for each byte.
std::string hexadecimal(std::string_view bytes);

// Percent-encodes all but the unreserved characters of RFC 3986. Works for any bytes.
std::string url_encoded(std::string_view text);
// Decodes percent-encoding; none if a % is not followed by two hexadecimal digits.
std::optional<std::string> url_decoded(std::string_view text);

// "n2", "n2 and n3", "n2, n3 and n4".
std::string listed(const std::vector<std::string>& names);

// Whether a text is not empty and has only ASCII letters, digits and `others`.
bool is_word(std::string_view text, std::string_view others = "_-.");

}  // namespace primgr
