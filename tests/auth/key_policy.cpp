// Every order of upgrades, rotations, restores, changes of the key file and polls on three nodes,
// through the rules of node/rules/key_policy.hpp.

#include "node/rules/key_policy.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <set>

TEST_SUITE_BEGIN("key_policy");

namespace {

using Key_List = std::vector<std::string>;

enum class Omitted {
  nothing,
  waiting_for_all,
  keeping_shown_key,
  keeping_former_keys,
  forgetting_shown_keys,
  exception_to_rule_2
};

struct Keyed_Node {
  std::size_t step = 0;  // how many of its key lists it has read
  primgr::Key_Policy policy = {};
  std::array<std::string, 2> shown = {};  // by the next node, and by the one after that

  auto operator<=>(const Keyed_Node&) const = default;
};
using Keyed_Cluster = std::array<Keyed_Node, 3>;

// The key with which `server` responds to `client`; empty: none.
std::string response_key(const Keyed_Node& client, const Keyed_Node& server) {
  for (const std::string& key : server.policy.accepted()) {
    if (std::ranges::count(client.policy.accepted(), key)) return key;
  }
  return {};
}

bool refuses_a_member(const Keyed_Cluster& cluster) {
  return std::ranges::any_of(cluster, [&](const Keyed_Node& node) {
    return node.policy.is_enforced() && std::ranges::any_of(cluster, [&](const Keyed_Node& other) {
             return response_key(node, other).empty();
           });
  });
}

void read_next_list(Keyed_Node& node, const Key_List& list, Omitted omitted) {
  const Key_List before = node.policy.keys;
  if (omitted == Omitted::keeping_former_keys) node.policy.keys.clear();
  node.policy = with_keys(node.policy, list);
  if (omitted != Omitted::forgetting_shown_keys && node.policy.keys != before) node.shown = {};
}

void adopt_policy(Keyed_Node& node, const std::string& shown, const std::string& its_oldest,
                  Omitted omitted) {
  primgr::Key_Policy policy = node.policy;
  if (omitted == Omitted::exception_to_rule_2) policy.oldest_accepted.clear();
  policy = with_peer_policy(policy, omitted == Omitted::keeping_shown_key ? its_oldest : shown,
                            its_oldest);
  if (policy.is_enforced() && policy.accepted().size() <= node.policy.accepted().size()) {
    node.policy = policy;
  }
}

struct Key_Search {
  bool refused = false, relaxed = false, retired_everywhere = false;
  std::size_t states = 0;
};

// `lists`: for each node, the key lists that it reads one after the other, each at any time.
// `first`: the policy of every node at the start.
Key_Search search_keys(const std::array<std::vector<Key_List>, 3>& lists, Omitted omitted,
                       const primgr::Key_Policy& first = {}) {
  Key_Search found;
  const Keyed_Node each{0, first, {first.oldest_accepted, first.oldest_accepted}};
  std::vector<Keyed_Cluster> open = {{each, each, each}};
  std::set<Keyed_Cluster> seen(open.begin(), open.end());
  while (!open.empty() && !found.refused) {
    const Keyed_Cluster cluster = open.back();
    open.pop_back();
    found.refused = refuses_a_member(cluster);
    found.retired_everywhere |= std::ranges::all_of(
        cluster, [](const Keyed_Node& node) { return node.policy.oldest_accepted == "b"; });
    for (std::size_t k = 0; k < cluster.size(); ++k) {
      const auto go = [&](const auto& change) {
        Keyed_Cluster next = cluster;
        change(next[k]);
        found.relaxed |= cluster[k].policy.is_enforced() && !next[k].policy.is_enforced();
        if (seen.insert(next).second) open.push_back(next);
      };
      go([&](Keyed_Node& node) {
        if (node.step == lists[k].size()) return;
        read_next_list(node, lists[k][node.step++], omitted);
      });
      go([&](Keyed_Node& node) {
        const std::size_t peers = omitted == Omitted::waiting_for_all ? 1 : 2;
        node.policy = with_shown_keys(node.policy, std::span(node.shown).first(peers));
      });
      for (std::size_t peer = 0; peer < 2; ++peer) {
        go([&](Keyed_Node& node) {
          const Keyed_Node& server = cluster[(k + 1 + peer) % cluster.size()];
          const std::string& key = node.shown[peer] = response_key(node, server);
          if (key.empty()) return;
          adopt_policy(node, key, server.policy.oldest_accepted, omitted);
        });
      }
    }
  }
  found.states = seen.size();
  return found;
}

const std::vector<Key_List> rotation = {{"a"}, {"b", "a"}};
const std::vector<Key_List> in_order = {{"b", "a"}}, reversed = {{"a", "b"}}, behind = {{"a"}};

}  // namespace

TEST_CASE("no order of upgrades and rotations makes a node refuse a member") {
  const Key_Search found = search_keys({rotation, rotation, rotation}, Omitted::nothing);
  MESSAGE(found.states, " states");
  CHECK(!found.refused);
  CHECK(!found.relaxed);
  CHECK(found.retired_everywhere);
  CHECK(!search_keys({in_order, reversed, in_order}, Omitted::nothing).refused);
  CHECK(!search_keys({in_order, reversed, behind}, Omitted::nothing).refused);
}

TEST_CASE("no order of routine changes of the keys makes a node refuse a member") {
  // The key file "a" is added and removed again, beside the key "b" of the database.
  const std::vector<Key_List> file_and_back = {{"a", "b"}, {"b"}};
  // The primary is restored from a backup that has only "b", and the others are cloned from it.
  const std::vector<Key_List> restore = {{"b"}};
  const primgr::Key_Policy with_database_key{{"b"}, "b"}, rotated{{"a", "b"}, "a"};
  for (const auto& [lists, first] :
       {std::pair(file_and_back, with_database_key), std::pair(restore, rotated)}) {
    const Key_Search found = search_keys({lists, lists, lists}, Omitted::nothing, first);
    CHECK(!found.refused);
    CHECK(!found.relaxed);
    CHECK(search_keys({lists, lists, lists}, Omitted::keeping_former_keys, first).refused);
  }
  CHECK(search_keys({restore, restore, restore}, Omitted::nothing, rotated).retired_everywhere);
  for (const Omitted omitted : {Omitted::forgetting_shown_keys, Omitted::exception_to_rule_2}) {
    CHECK(search_keys({file_and_back, file_and_back, file_and_back}, omitted, with_database_key)
              .refused);
  }
}

TEST_CASE("each condition of the key policy is needed") {
  CHECK(search_keys({rotation, rotation, rotation}, Omitted::waiting_for_all).refused);
  CHECK(search_keys({in_order, reversed, behind}, Omitted::keeping_shown_key).refused);
}

TEST_CASE("no change of the list ends the enforcement") {
  const primgr::Key_Policy enforced{{"a"}, "a"};
  CHECK(with_keys(enforced, {"c", "b"}).oldest_accepted == "a");
  CHECK(with_keys(enforced, {}).oldest_accepted == "a");
}

TEST_SUITE_END();
