#include "daemon/state/file_texts.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/error.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "node/peers/wire.hpp"

namespace primgr {

using std::chrono::milliseconds;

std::string print_drain(const Drain& drain) {
  return dump({{"since", drain.since}, {"reason", drain.reason}}) + "\n";
}

Drain parse_drain(const std::string& text) {
  const Json json = parse_json(text, 1);
  const std::string since = text_at(json, "since");
  if (since.empty() || since.size() > 32 || !at(json, "reason").is_string()) {
    return {"the file of --drain cannot be read", "an unknown time"};
  }
  return {bounded_reason(text_at(json, "reason")), since};
}

std::string print_lost_note(const Lost_Declaration& note) {
  Json names = Json::array();
  for (const std::string& name : note.names) names.push_back(url_encoded(name));
  return dump({{"lost", names}, {"since", note.since}}) + "\n";
}

std::optional<Lost_Declaration> parse_lost_note(const std::string& text) {
  const Json json = parse_json(text, 5);
  const Json& names = at(json, "lost");
  if (!names.is_array()) return std::nullopt;
  Lost_Declaration note{{}, text_at(json, "since")};
  for (const Json& name : names) {
    const auto decoded = name.is_string() ? url_decoded(name.get<std::string>()) : std::nullopt;
    if (!decoded) return std::nullopt;
    note.names.push_back(*decoded);
  }
  return note;
}

std::string print_write_silence(std::optional<std::chrono::minutes> silence) {
  return dump({{"silentMinutes", silence ? Json(silence->count()) : Json()}}) + "\n";
}

std::optional<std::chrono::minutes> parse_write_silence(const std::string& text) {
  const Json json = parse_json(text, 1);
  const Json& minutes = at(json, "silentMinutes");
  if (!minutes.is_number_unsigned() || std::cmp_greater(minutes.get<std::uint64_t>(), 24h / 1min))
    return std::nullopt;
  return std::chrono::minutes(minutes.get<int>());
}

namespace {

Json encode_keys(const std::vector<std::string>& keys) {
  Json encoded = Json::array();
  for (const std::string& key : keys) encoded.push_back(url_encoded(key));
  return encoded;
}

std::optional<std::vector<std::string>> decode_keys(const Json& encoded, std::size_t most) {
  if (!encoded.is_array() || encoded.size() > most) return std::nullopt;
  std::vector<std::string> keys;
  for (const Json& key : encoded) {
    const auto decoded = key.is_string() ? url_decoded(key.get<std::string>()) : std::nullopt;
    if (!decoded || decoded->size() < shortest_key) return std::nullopt;
    keys.push_back(*decoded);
  }
  return keys;
}

}  // namespace

std::string print_saved_keys(const Saved_Keys& keys) {
  return dump({{"format", 1},
               {"keys", encode_keys(keys.database)},
               {"oldestAccepted", keys.oldest_accepted},
               {"accepted", encode_keys(keys.accepted)}}) +
         "\n";
}

std::optional<Saved_Keys> parse_saved_keys(const std::string& text) {
  const Json json = parse_json(text, 2);
  const auto keys = decode_keys(at(json, "keys"), most_keys);
  const auto accepted = decode_keys(list_at(json, "accepted"), 2 * most_keys + most_former_keys);
  if (at(json, "format") != 1 || !keys || !accepted) return std::nullopt;
  return Saved_Keys{*keys, text_at(json, "oldestAccepted"), *accepted};
}

namespace {

constexpr const char* version = "primgr 1";

// These read functions throw Input_Error.

// 200 years at most, since a Time has nanoseconds.
milliseconds read_milliseconds(const Json& entry, const char* key) {
  constexpr milliseconds longest = std::chrono::hours(24 * 365 * 200);
  const auto value = number_at(entry, key);
  if (!value || *value < 0 || *value > static_cast<double>(longest.count())) {
    throw Input_Error(std::string("has no valid ") + key);
  }
  return milliseconds(static_cast<long long>(*value));
}

std::optional<State> read_state(const Json& entry, const char* key) {
  if (at(entry, key).is_null()) return std::nullopt;
  const auto state = parse_state(text_at(entry, key));
  if (!state) throw Input_Error(std::string("has no valid ") + key);
  return state;
}

State_Change read_change(const Json& entry) {
  if (!entry.is_object()) throw Input_Error("has no list of changes");
  State_Change change;
  change.at = Wall_Time(read_milliseconds(entry, "at"));
  change.from = read_state(entry, "from");
  change.to = read_state(entry, "to");
  change.reason = bounded_reason(text_at(entry, "reason"));
  change.primary = text_at(entry, "primary");
  change.lasted = read_milliseconds(entry, "lasted");
  if (!at(entry, "handover").is_null()) change.handover = read_milliseconds(entry, "handover");
  if (const auto bytes = whole_number<Lsn>(text_at(entry, "lostBytes")))
    change.lost = {text_at(entry, "lostFrom"), *bytes};
  change.is_last_sign = at(entry, "lastSign") == true;
  return change;
}

}  // namespace

std::string print_history(const History& history, const std::string& node,
                          const std::string& other) {
  const auto number = [](auto time) { return std::chrono::floor<milliseconds>(time).count(); };
  Json changes = Json::array();
  for (const State_Change& change : history) {
    Json entry = {{"at", number(change.at.time_since_epoch())},
                  {"from", or_null(change.from)},
                  {"to", or_null(change.to)},
                  {"reason", change.reason},
                  {"primary", change.primary},
                  {"lasted", number(change.lasted)}};
    if (change.handover) entry["handover"] = number(*change.handover);
    if (change.is_last_sign) entry["lastSign"] = true;
    if (change.lost) {
      entry["lostFrom"] = change.lost->primary;
      entry["lostBytes"] = std::to_string(change.lost->bytes);
    }
    changes.push_back(std::move(entry));
  }
  Json names = Json::array({node});
  if (!other.empty()) names.push_back(other);
  return dump({{"version", version}, {"names", names}, {"changes", changes}}) + "\n";
}

History parse_history(const std::string& text, const std::string& node, const std::string& other) {
  const Json json = parse_json(text, 3);
  const std::string written_by = text_at(json, "version");
  if (written_by != version) {
    throw Input_Error(written_by.starts_with("primgr ") ? "was written by another version of primgr"
                                                        : "is damaged");
  }
  const Json& of = at(json, "node");  // a file from before 2.2 has this in place of "names"
  if (!of.is_null() && !of.is_string()) throw Input_Error("has no valid node");
  Json names = list_at(json, "names");
  if (of.is_string()) names.push_back(of);
  const auto is_own = [&](const Json& name) {
    const std::string owner = name.is_string() ? name.get<std::string>() : "";
    return names_equal(owner, node) || names_equal(owner, other);
  };
  if (!names.empty() && std::ranges::none_of(names, is_own)) {
    throw Input_Error("belongs to another node, " + dump(names[0]));
  }
  const Json& changes = at(json, "changes");
  if (!changes.is_array()) throw Input_Error("has no list of changes");
  History history;
  for (const Json& entry : changes) add_change(history, read_change(entry));
  return history;
}

}  // namespace primgr
