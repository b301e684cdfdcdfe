#include "node/rules/key_policy.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>

namespace primgr {

namespace {

// 0 for the newest key. No key at all, and one that is not in the list, are older than all others.
std::size_t age_of(const Key_Policy& policy, const std::string& key) {
  return static_cast<std::size_t>(std::ranges::find(policy.keys, key) - policy.keys.begin());
}

Key_Policy retire_older_than(Key_Policy policy, std::size_t age) {
  if (!policy.older_nodes_allowed && age < age_of(policy, policy.oldest_accepted)) {
    policy.oldest_accepted = policy.keys[age];
  }
  return policy;
}

}  // namespace

std::span<const std::string> Key_Policy::accepted() const {
  return std::span(keys).first(std::min(age_of(*this, oldest_accepted) + 1, keys.size()));
}

Key_Policy with_keys(Key_Policy policy, std::vector<std::string> keys, bool older_nodes_allowed) {
  policy.keys = std::move(keys);
  policy.older_nodes_allowed = older_nodes_allowed;
  if (older_nodes_allowed || policy.keys.empty()) {
    policy.oldest_accepted.clear();
  } else if (policy.is_enforced() && age_of(policy, policy.oldest_accepted) == policy.keys.size()) {
    policy.oldest_accepted = policy.keys.back();
  }
  return policy;
}

Key_Policy with_shown_keys(Key_Policy policy, std::span<const std::string> shown) {
  std::size_t oldest = 0;
  for (const std::string& key : shown) oldest = std::max(oldest, age_of(policy, key));
  return retire_older_than(std::move(policy), oldest);
}

Key_Policy with_peer_policy(Key_Policy policy, const std::string& shown,
                            const std::string& its_oldest) {
  const std::size_t oldest = std::max(age_of(policy, shown), age_of(policy, its_oldest));
  return retire_older_than(std::move(policy), oldest);
}

}  // namespace primgr
