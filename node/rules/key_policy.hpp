// Which cluster keys a node accepts, and whether it accepts messages without one. Pure functions of
// their arguments: no I/O, no state. Thread-safe. They throw std::bad_alloc only.
//
// A node has a list of keys, the newest first. It signs each request with all the keys that it
// accepts, and a peer signs its response with the newest of them that it accepts itself. At first a
// node accepts all its keys, and unsigned messages too. From there the policy only becomes
// stricter, in the same way for the first key and for a rotation:
//
// 1. Once every other registered node has responded with a key, the oldest of those keys becomes
//    the oldest accepted key, and unsigned messages are refused.
// 2. A node that still accepts unsigned messages adopts the oldest accepted key of an authenticated
//    peer. So a node that is new, or has lost its state, does not wait for a peer that is down, in
//    whose place anybody could answer.
// 3. A change of the list retires nothing. An accepted key that is no longer listed, as after a
//    restore from a backup or the removal of cluster_key_file, counts as older than all that are.
//    What the peers have shown before the change is forgotten, since the order may differ now.
//
// Why this never costs a vote: a key is retired only when every node has shown that it has a newer
// one. That is rule 1 directly, and under rule 2 the peer has seen it. So any two nodes keep a key
// in common. Lists can be in different orders, so rule 2 never retires the key with which that peer
// has just responded. Nor does it apply to a node that already enforces a key: the peer's evidence
// may be older than a third node's change of its list.
//
// Nothing makes the policy less strict: a node that has lost its keys cannot be told from a process
// that listens on its port.
//
// tests/auth/key_policy.cpp checks every order of upgrades, rotations, restores, changes of the key
// file and polls on three nodes, and finds a violation for each of these conditions when it is left
// out.

#pragma once

#include <compare>
#include <cstddef>
#include <span>
#include <string>
#include <vector>

namespace primgr {

// Keys are identified by their fingerprints here.
struct Key_Policy {
  std::vector<std::string> keys = {};  // the newest first
  std::string oldest_accepted = {};    // one of `keys`; empty: unsigned messages are accepted too

  bool is_enforced() const { return !oldest_accepted.empty(); }
  std::span<const std::string> accepted() const;

  auto operator<=>(const Key_Policy&) const = default;
};

inline constexpr std::size_t most_former_keys = 3;

// Rule 3: the policy after the node has read these keys.
Key_Policy with_keys(const Key_Policy& policy, std::vector<std::string> keys);

// Rule 1. `shown` has an entry for every other registered node: the key of its last response, or an
// empty string if that was unsigned or there has been none.
Key_Policy with_shown_keys(Key_Policy policy, std::span<const std::string> shown);

// Rule 2. A peer has responded with the key `shown`, and accepts none older than `its_oldest`.
Key_Policy with_peer_policy(Key_Policy policy, const std::string& shown,
                            const std::string& its_oldest);

}  // namespace primgr
