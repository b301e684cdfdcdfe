// The lists of voters as text, for other nodes and for the file in which a node saves them. The
// text that is read may have any content.

#include <algorithm>
#include <limits>
#include <nlohmann/json.hpp>
#include <set>

#include "base/error.hpp"
#include "base/text.hpp"
#include "node/peers/wire.hpp"

namespace primgr {

namespace {

using lists::Held;
using lists::List;
using lists::Members;

constexpr const char* first_version = "primgr 1";
constexpr const char* version = "primgr 2";
constexpr std::size_t most_scopes = 101, longest_name = 63, longest_host = 255,
                      longest_hostaddr = 63, most_file_bytes = 1024 * 1024;

// ---- printing

Json print_list(const List& list) {
  return {{"number", {list.number.round.number, list.number.round.maker, list.number.count}},
          {"carries", list.carries},
          {"members", list.members}};
}

Json print_one(const Held& held) {
  Json json = Json::object();
  if (held.scope.site) json["site"] = url_encoded(*held.scope.site);
  if (held.scope.system) json["system"] = std::to_string(held.scope.system);
  json["noted"] = Json::array({held.noted.number, held.noted.maker});
  if (held.current.number) json["current"] = print_list(held.current);
  if (held.pending.number) json["pending"] = print_list(held.pending);
  return json;
}

// `of`: a Node or a Voter_Address.
void print_host(const auto& of, Json& json) {
  json["host"] = of.host.size() <= longest_host ? url_encoded(of.host) : "";
  if (!of.hostaddr.empty() && of.hostaddr.size() <= longest_hostaddr) {
    json["hostaddr"] = url_encoded(of.hostaddr);
  }
}

// JSON has only valid UTF-8, but a name may have any bytes.
Json print_addresses(const Addresses& addresses) {
  Json json = Json::array();
  for (const auto& [id, address] : addresses) {
    if (address.name.size() > longest_name) continue;
    json.push_back({{"id", id}, {"name", url_encoded(address.name)}});
    print_host(address, json.back());
  }
  return json;
}

Json print_standing(const Standing& standing) {
  return {{"served", standing.served_timeline},   {"newer", standing.newer_timeline},
          {"awaited", standing.awaited_timeline}, {"voided", standing.void_timeline},
          {"yieldsTo", standing.yields_to_node},  {"quorum", standing.has_quorum},
          {"preferred", standing.is_preferred}};
}

// ---- reading: these throw Input_Error

[[noreturn]] void damaged() {
  throw Input_Error("is damaged, or was written by a later version");
}

template <class Whole>
Whole read_whole(const Json& json, std::uint64_t most = std::numeric_limits<Whole>::max()) {
  if (!json.is_number_unsigned() || json.get<std::uint64_t>() > most) damaged();
  return json.get<Whole>();
}

// False if there is none.
bool read_flag(const Json& json, const char* key) {
  const Json& value = at(json, key);
  if (!value.is_null() && !value.is_boolean()) damaged();
  return value == true;
}

std::string read_text(const Json& json, const char* key, std::size_t most) {
  const Json& value = at(json, key);
  const auto text = value.is_string() ? url_decoded(value.get<std::string>()) : std::nullopt;
  if (!text || text->size() > most) damaged();
  return *text;
}

// An array of at most `most` elements, or of so many.
const Json& read_array(const Json& json, std::size_t most, std::size_t least = 0) {
  if (!json.is_array() || json.size() > most || json.size() < least) damaged();
  return json;
}

// The first two elements: the number and the maker.
lists::Round read_round(const Json& json) {
  return {read_whole<std::uint64_t>(json[0], lists::highest_round), read_whole<int>(json[1])};
}

Members read_ids(const Json& json) {
  Members members;
  for (const Json& id : read_array(json, lists::most_members)) {
    members.push_back(read_whole<int>(id));
  }
  if (std::ranges::adjacent_find(members, std::greater_equal<>()) != members.end()) damaged();
  return members;
}

List read_list(const Json& json) {
  if (json.is_null()) return {};
  const Json& number = read_array(at(json, "number"), 3, 3);
  List list{{read_round(number), read_whole<std::uint32_t>(number[2])},
            read_flag(json, "carries"),
            read_ids(at(json, "members"))};
  if (!list.number || list.members.empty()) damaged();
  return list;
}

// As text: many programs read a number in JSON exactly only up to 2^53. Zero if there is none.
std::uint64_t read_system(const Json& json) {
  if (at(json, "system").is_null()) return 0;
  return read_whole<std::uint64_t>(parse_json(text_at(json, "system")));
}

Held read_one(const Json& json) {
  Held held;
  if (!at(json, "site").is_null()) held.scope.site = read_text(json, "site", longest_host);
  held.scope.system = read_system(json);
  held.noted = read_round(read_array(at(json, "noted"), 2, 2));
  held.current = read_list(at(json, "current"));
  held.pending = read_list(at(json, "pending"));
  if (held.pending.number && held.pending.number <= held.current.number) damaged();
  return held;
}

// `of`: a Node or a Voter_Address.
void read_address(const Json& json, auto& of) {
  of.name = read_text(json, "name", longest_name);
  of.host = read_text(json, "host", longest_host);
  if (json.contains("hostaddr")) of.hostaddr = read_text(json, "hostaddr", longest_hostaddr);
}

// Adds to `addresses`. Returns the node_ids.
std::set<int> read_addresses(const Json& json, std::size_t most, Addresses& addresses) {
  std::set<int> ids;
  for (const Json& entry : read_array(json, most)) {
    const int id = read_whole<int>(at(entry, "id"));
    read_address(entry, addresses[id] = {});
    ids.insert(id);
  }
  return ids;
}

Standing read_standing(const Json& json) {
  const auto number = [&](const char* key) { return read_whole<int>(at(json, key)); };
  Standing standing{.served_timeline = number("served"),
                    .newer_timeline = number("newer"),
                    .awaited_timeline = json.contains("awaited") ? number("awaited") : 0,
                    .void_timeline = number("voided"),
                    .yields_to_node = number("yieldsTo"),
                    .has_quorum = read_flag(json, "quorum"),
                    .is_preferred = read_flag(json, "preferred")};
  // Version 3.0 did not store that, and its Primary must keep the quorum through the upgrade.
  if (!json.contains("quorum"))
    standing.has_quorum = standing.served_timeline != 0 && standing.yields_to_node == 0;
  return standing;
}

// Version 1.0 wrote the confirmed list, the lists that were received since, and the lost voters.
void read_first(const Json& json, bool whole_cluster, Voter_Lists& lists) {
  const auto read_members = [&](const Json& nodes) {
    std::set<int> ids = read_addresses(nodes, lists::most_members, lists.addresses);
    for (const Json& lost : at(json, "lost")) {
      if (read_flag(lost, "leftOut")) ids.erase(lost["id"].get<int>());
    }
    return Members(ids.begin(), ids.end());
  };
  const Json& first = at(json, "confirmed");
  const Members confirmed = read_members(first);
  if (confirmed.empty()) return;
  Held held;
  if (!whole_cluster) held.scope.site = read_text(first[0], "site", longest_host);
  held.current = lists::first_list(confirmed);
  const Json& received = read_array(at(json, "received"), most_scopes);
  const Members last = received.empty() ? Members() : read_members(received.back());
  if (!last.empty() && last != confirmed) {
    held.pending = lists::first_list(last);
    held.pending.number.round.number = 2;
  }
  lists.held.push_back(std::move(held));
}

}  // namespace

Answer lists_answer(const Served_Lists& lists) {
  const auto& [served, addresses] = lists;
  Json json = print_one(served.held);
  json["round"] = served.round;
  json["leads"] = served.leads;
  json["made"] = served.made;
  Addresses of_members = addresses;
  std::erase_if(of_members, [&](const auto& entry) {
    return !std::ranges::contains(served.held.current.members, entry.first) &&
           !std::ranges::contains(served.held.pending.members, entry.first);
  });
  json["addresses"] = print_addresses(of_members);
  return {200, dump(json) + "\n"};
}

std::optional<Served_Lists> read_lists_reply(const Http_Reply& reply) try {
  if (reply.status != 200 || reply.body.size() > most_list_bytes) return std::nullopt;
  const Json json = parse_json(reply.body);
  Served_Lists lists;
  lists.served = {read_one(json),
                  read_whole<std::uint64_t>(at(json, "round"), lists::highest_round),
                  read_flag(json, "leads"), read_flag(json, "made")};
  read_addresses(at(json, "addresses"), 2 * lists::most_members, lists.addresses);
  return lists;
} catch (const Input_Error&) {
  return std::nullopt;
}

std::string print_held(const Voter_Lists& lists) {
  Json sets = Json::array(), lost = Json::array();
  for (const Held& one : lists.held) sets.push_back(print_one(one));
  for (const auto& [node, since] : lists.lost) {
    if (node.name.size() > longest_name) continue;
    lost.push_back({{"id", node.id}, {"name", url_encoded(node.name)}, {"since", since}});
    print_host(node, lost.back());
  }
  const auto& [system, timeline, primary, without_wal, overtaken, standing] = lists.voted;
  Json voted = {{"system", std::to_string(system)}, {"timeline", timeline}, {"node", primary}};
  if (without_wal) voted["lost"] = without_wal;
  if (!overtaken.empty()) voted["overtaken"] = overtaken;
  if (standing != Standing()) voted["standing"] = print_standing(standing);
  return dump({{"version", version},
               {"lists", sets},
               {"addresses", print_addresses(lists.addresses)},
               {"lost", lost},
               {"voted", voted},
               {"lease", lists.vote_lease / std::chrono::milliseconds(1)}}) +
         "\n";
}

std::expected<Voter_Lists, std::string> parse_held(const std::string& text,
                                                   bool whole_cluster) try {
  if (text.size() > most_file_bytes) throw Input_Error("is too long");
  const Json json = parse_json(text);
  const std::string written_by = text_at(json, "version");
  if (written_by != version && written_by != first_version) damaged();
  Voter_Lists lists;
  for (const Json& voter : read_array(at(json, "lost"), lists::most_members)) {
    Lost_Voter& lost = lists.lost.emplace_back();
    lost.node.id = read_whole<int>(at(voter, "id"));
    read_address(voter, lost.node);
    lost.since = text_at(voter, "since");
  }
  if (written_by == first_version) {
    read_first(json, whole_cluster, lists);
    return lists;
  }
  for (const Json& one : read_array(at(json, "lists"), most_scopes)) {
    // Version 2.0 saved lists that it had fetched after it had lost its own.
    if (!read_flag(one, "mute")) {
      lists.held.push_back(read_one(one));
    } else {
      lists.unreadable =
          "it lost its stored membership before it was upgraded: until the primary sends it the "
          "membership, its vote counts only if all other voters agree";
    }
  }
  read_addresses(at(json, "addresses"), 2 * lists::most_members * most_scopes, lists.addresses);
  if (const Json& voted = at(json, "voted"); !voted.is_null()) {
    lists.voted = {read_system(voted), read_whole<int>(at(voted, "timeline")),
                   read_whole<int>(at(voted, "node"))};
    if (voted.contains("lost")) lists.voted.lost = read_whole<int>(voted["lost"]);
    if (voted.contains("overtaken")) lists.voted.overtaken = read_ids(voted["overtaken"]);
    if (voted.contains("standing")) lists.voted.standing = read_standing(voted["standing"]);
  }
  if (json.contains("lease")) {
    lists.vote_lease = std::chrono::milliseconds(read_whole<std::int64_t>(json["lease"], 120'000));
  }
  return lists;
} catch (const Input_Error& error) {
  return std::unexpected(error.what());
}

}  // namespace primgr
