// Every order of upgrades, rotations, replication and polls on three nodes, through the rules of
// node/rules/key_policy.hpp.

#include "node/rules/key_policy.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <set>

TEST_SUITE_BEGIN("key_policy");

namespace {

using Key_List = std::vector<std::string>;

enum class Omitted { nothing, waiting_for_all, keeping_shown_key };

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

struct Key_Search {
  bool refused = false, relaxed = false, retired_everywhere = false;
  std::size_t states = 0;
};

// `lists`: for each node, the key lists that it reads one after the other, each at any time.
Key_Search search_keys(const std::array<std::vector<Key_List>, 3>& lists, Omitted omitted) {
  Key_Search found;
  std::set<Keyed_Cluster> seen = {{}};
  std::vector<Keyed_Cluster> open = {{}};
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
        node.policy = with_keys(node.policy, lists[k][node.step++], false);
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
          const std::string& oldest = server.policy.oldest_accepted;
          node.policy = with_peer_policy(
              node.policy, omitted == Omitted::keeping_shown_key ? oldest : key, oldest);
        });
      }
    }
  }
  found.states = seen.size();
  return found;
}

const std::vector<Key_List> rotation = {{"a"}, {"b", "a"}};
const std::vector<Key_List> in_order = {{"b", "a"}}, reversed = {{"a", "b"}};

}  // namespace

TEST_CASE("no order of upgrades and rotations makes a node refuse a member") {
  const Key_Search found = search_keys({rotation, rotation, rotation}, Omitted::nothing);
  MESSAGE(found.states, " states");
  CHECK(!found.refused);
  CHECK(!found.relaxed);
  CHECK(found.retired_everywhere);
  CHECK(!search_keys({in_order, reversed, in_order}, Omitted::nothing).refused);
}

TEST_CASE("each condition of the key policy is needed") {
  CHECK(search_keys({rotation, rotation, rotation}, Omitted::waiting_for_all).refused);
  CHECK(search_keys({in_order, reversed, in_order}, Omitted::keeping_shown_key).refused);
}

TEST_CASE("only the database suspends the enforcement") {
  const primgr::Key_Policy enforced{{"a"}, false, "a"};
  CHECK(with_keys(enforced, {"c", "b"}, false).oldest_accepted == "b");
  const primgr::Key_Policy suspended = with_keys(enforced, {"a"}, true);
  CHECK(!suspended.is_enforced());
  CHECK(!with_peer_policy(suspended, "a", "a").is_enforced());
  CHECK(!with_shown_keys(suspended, Key_List{"a", "a"}).is_enforced());
}

TEST_SUITE_END();
