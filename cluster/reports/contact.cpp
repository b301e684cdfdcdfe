#include "cluster/reports/contact.hpp"

#include <algorithm>

namespace primgr {

namespace {

bool is_heard_within(const std::vector<Node_Status>& nodes, const Node_Status& standby,
                     Time limit) {
  return std::ranges::any_of(nodes, [&](const Node_Status& sender) {
    return std::ranges::any_of(sender.replication.standbys, [&](const Attached_Standby& attached) {
      // A standby sends a status message every 10 s, and whenever it has flushed new WAL.
      const Time longest_silence = attached.unsent > 0U ? 3s : 12s;
      return names_equal(attached.name, standby.row.name) && attached.silent &&
             *attached.silent < std::min(longest_silence, limit);
    });
  });
}

// For how long the daemon of `other` has not answered `node`. Time::max(): no answer is on record.
Time find_silence(const Node_Status& node, const Node_Status& other) {
  if (!std::ranges::contains(node.unanswered, other.row.name, &Missing_Vote::name)) return 0s;
  Time silence = Time::max();
  for (const Last_Answer& answer : node.last_answers) {
    if (answer.name == other.row.name) silence = std::min(silence, answer.ago);
  }
  return silence;
}

}  // namespace

bool reaches(const Node_Status& node, const Node_Status& other) {
  return node.is_up() &&
         !std::ranges::contains(node.unanswered, other.row.name, &Missing_Vote::name);
}

bool is_reached(const std::vector<Node_Status>& nodes, const Node_Status& other) {
  return std::ranges::any_of(nodes, [&](const Node_Status& node) { return reaches(node, other); });
}

bool is_heard(const std::vector<Node_Status>& nodes, const Node_Status& standby) {
  return is_heard_within(nodes, standby, Time::max());
}

bool has_outlived_daemon(const std::vector<Node_Status>& nodes, const Node_Status& standby) {
  // The daemon may have run until the next request, and the server's figures are of the last probe.
  constexpr Time inaccuracy = 4s;
  Time silence = 0s;
  for (const Node_Status& node : nodes) silence = std::max(silence, find_silence(node, standby));
  return is_heard_within(nodes, standby, silence - inaccuracy);
}

const Node_Status* find_cut_off_standby(const std::vector<Node_Status>& nodes,
                                        const Node_Status& primary) {
  const auto found = std::ranges::find_if(nodes, [&](const Node_Status& node) {
    return node.row.type == "standby" && !node.answered && is_silence(node.error.cause()) &&
           primary.is_up() && !reaches(primary, node) && !is_heard(nodes, node) &&
           is_reached(nodes, node);
  });
  return found == nodes.end() ? nullptr : &*found;
}

const Node_Status* find_vetoed_standby(const std::vector<Node_Status>& nodes, Veto_Cause cause) {
  const Node_Status* found = nullptr;
  for (const Node_Status& node : nodes) {
    if (node.is_vetoed_for(cause) && (!found || node.veto->ago < found->veto->ago)) found = &node;
  }
  return found;
}

bool is_election_vetoed(const std::vector<Node_Status>& nodes) {
  return find_vetoed_standby(nodes, Veto_Cause::primary_in_use) ||
         find_vetoed_standby(nodes, Veto_Cause::loss);
}

std::string_view find_repmgrd_fault(const std::vector<Node_Status>& nodes,
                                    const Node_Status& node) {
  switch (node.repmgrd()) {
    case Repmgrd_Readiness::unknown:
      return "is not known to run";
    case Repmgrd_Readiness::stopped:
      return "is not running";
    case Repmgrd_Readiness::waking:
      return "does not watch the primary yet";
    case Repmgrd_Readiness::hangs:
      return is_election_vetoed(nodes) ? "" : "hangs";
    case Repmgrd_Readiness::missed_promotion:
      return "takes the primary for a standby";
    case Repmgrd_Readiness::ready:
      break;
  }
  return {};
}

}  // namespace primgr
