#include "cluster/status/authentication.hpp"

#include <algorithm>

#include "base/text.hpp"

namespace primgr {

namespace {

// The nodes that lack the newest key of that node, each with the reason and what to do.
std::string describe_lacking(const Authentication& reported,
                             const std::vector<Node_Status>& nodes) {
  std::vector<std::string> texts;
  for (const auto& [name, why] : reported.lacking) {
    const Node_Status* const node = find_status(nodes, name);
    const std::string check(node && node->lacks_setup ? "give it the same cluster_key_file"
                                                      : what_to_check(why.cause()));
    texts.push_back(name + " " + why + (check.empty() ? "" : " (" + check + ")"));
  }
  return joined(texts, "; ") + ".";
}

}  // namespace

Cluster_Authentication summarize_authentication(const std::vector<Node_Status>& nodes) {
  std::vector<std::string> not_enforcing, with_older_keys;
  bool answered = false;
  // The node whose view is shown. New keys come from the primary, so that is preferred.
  const Authentication* view = nullptr;
  for (const Node_Status& node : nodes) {
    if (!node.answered) continue;
    answered = true;
    const Authentication reported = node.authentication.value_or(Authentication());
    if (!reported.enforced) not_enforcing.push_back(node.row.name);
    if (reported.accepts_older_keys) with_older_keys.push_back(node.row.name);
    if (!reported.key.empty() && (!view || node.is_primary())) view = &*node.authentication;
  }

  if (!answered) return {.summary = "Authentication between the nodes could not be checked."};
  if (not_enforcing.empty() && view) {
    const std::string enforced =
        "Authentication between the nodes is enforced (key " + view->key + ").";
    if (!with_older_keys.empty()) {
      return {
          true, false,
          enforced +
              " The change of the key is not finished, so the previous key is still accepted by " +
              listed(with_older_keys) +
              (view->lacking.empty() ? "." : ": " + describe_lacking(*view, nodes))};
    }
    // A node that is down is reported as that elsewhere.
    Authentication answering = *view;
    std::erase_if(answering.lacking,
                  [](const Missing_Vote& node) { return node.why.cause() == Cause::other; });
    if (answering.lacking.empty()) return {true, true, enforced};
    return {true, false, enforced + " " + describe_lacking(answering, nodes)};
  }
  const std::string open = "Authentication between the nodes is not enforced";
  if (!view) {
    const char* const remedy = std::ranges::any_of(nodes, &Node_Status::lacks_setup)
                                   ? "Set cluster_key_file"
                                   : "Run primgr --setup";
    return {.summary = open + ": there is no cluster key. " + remedy + " on each node."};
  }
  if (view->lacking.empty()) return {.summary = open + " on " + joined(not_enforcing) + " yet."};
  return {.summary = open + (view->enforced ? " on " + joined(not_enforcing) : "") + ": " +
                     describe_lacking(*view, nodes)};
}

}  // namespace primgr
