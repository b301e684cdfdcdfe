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
  if (age < age_of(policy, policy.oldest_accepted)) {
    policy.oldest_accepted = policy.keys[age];
  }
  return policy;
}

}  // namespace

std::span<const std::string> Key_Policy::accepted() const {
  return std::span(keys).first(std::min(age_of(*this, oldest_accepted) + 1, keys.size()));
}

Key_Policy with_keys(const Key_Policy& policy, std::vector<std::string> keys) {
  const std::span<const std::string> accepted = policy.accepted();
  // A node that has been away for several rotations has only the oldest of them.
  std::vector<std::string> former;
  for (const std::string& key : accepted) {
    if (!std::ranges::contains(keys, key)) former.push_back(key);
  }
  const auto kept = static_cast<std::ptrdiff_t>(std::min(former.size(), most_former_keys));
  keys.insert(keys.end(), former.end() - kept, former.end());
  const auto oldest =
      std::find_first_of(keys.rbegin(), keys.rend(), accepted.begin(), accepted.end());
  const bool stays_enforced = policy.is_enforced() && !keys.empty();
  std::string oldest_accepted = !stays_enforced         ? ""
                                : oldest == keys.rend() ? keys.back()
                                                        : *oldest;
  return {std::move(keys), std::move(oldest_accepted)};
}

Key_Policy with_shown_keys(Key_Policy policy, std::span<const std::string> shown) {
  std::size_t oldest = 0;
  for (const std::string& key : shown) oldest = std::max(oldest, age_of(policy, key));
  return retire_older_than(std::move(policy), oldest);
}

Key_Policy with_peer_policy(Key_Policy policy, const std::string& shown,
                            const std::string& its_oldest) {
  if (policy.is_enforced()) return policy;
  const std::size_t oldest = std::max(age_of(policy, shown), age_of(policy, its_oldest));
  return retire_older_than(std::move(policy), oldest);
}

}  // namespace primgr
