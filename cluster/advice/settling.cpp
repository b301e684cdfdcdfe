#include "cluster/advice/settling.hpp"

#include <algorithm>

#include "base/time.hpp"
#include "cluster/reports/leases.hpp"

namespace primgr {

namespace {

// Only the service that --setup installs withdraws a notice.
bool keeps_notice(const Node_Status& node) {
  return node.lacks_setup && node.has_stale_notice();
}

// A daemon that restarts together with repmgrd has not seen it run. On a standby or a witness, the
// server remembers when repmgrd last saw its upstream.
bool has_repmgrd_just_left(const Node_Status& node) {
  return node.repmgrd_has_left() &&
         (node.repmgrd_seen ? *node.repmgrd_seen < time_to_settle
                            : is_within(node.notes.upstream_seen, time_to_settle));
}

bool may_become_needless(Repair repair, const std::vector<Node_Status>& nodes,
                         const Node_Status& writer) {
  // A switchover pauses repmgrd until the old primary has rejoined and the standbys have followed.
  if (repair == Repair::unpause_repmgrd) return is_within(writer.took_over(), 1min);
  if (repair == Repair::restart_repmgrd) return std::ranges::none_of(nodes, keeps_notice);
  return repair == Repair::wait || repair == Repair::follow || repair == Repair::register_node;
}

Advice wait_after(const Node_Status& node, std::string_view event, Time limit = time_to_settle) {
  Advice advice(Repair::wait, node, event);
  advice.remark = "The cluster should settle within " + describe_duration(limit) + ".";
  return advice;
}

}  // namespace

std::optional<Advice> await_waking_repmgrd(const std::vector<Node_Status>& nodes) {
  const auto waking = std::ranges::find(nodes, Repmgrd_Readiness::waking, &Node_Status::repmgrd);
  if (waking == nodes.end() || std::ranges::none_of(nodes, &Node_Status::promotes_itself))
    return std::nullopt;
  return Advice(Repair::wait, *waking,
                "Wait: repmgrd on {node} has not resumed monitoring since the last restart or "
                "change of the primary. If it does not wake up, the next step is to restart it.");
}

std::optional<Advice> await_settling(const std::vector<Node_Status>& nodes, Repair repair) {
  const bool is_complete = std::ranges::all_of(nodes, &Node_Status::is_up) &&
                           std::ranges::count_if(nodes, &Node_Status::writes) == 1;
  if (!is_complete) return std::nullopt;
  const Node_Status& writer = *std::ranges::find_if(nodes, &Node_Status::writes);
  if (!may_become_needless(repair, nodes, writer)) return std::nullopt;
  if (is_within(writer.took_over(), time_to_switch_over))
    return wait_after(writer, "Wait: {node} has just become the primary.", time_to_switch_over);
  // After a boot, a node votes only when its last lease must have expired.
  const Time after_boot =
      time_to_settle + wait_for_leases(nodes, writer) - default_timing.vote_lease;
  for (const Node_Status& node : nodes) {
    // primgr's own start makes no repair needless. An uptime of zero is not known.
    const bool is_new = node.uptime > 0s && node.uptime < after_boot;
    const bool has_booted =
        repair == Repair::wait && (is_new || counts_vote_from_before_boot(writer, node));
    const Time limit = has_booted ? after_boot : time_to_settle;
    if (is_within(node.notes.started, time_to_settle))
      return wait_after(node, "Wait: PostgreSQL on {node} has just started.", limit);
    if (has_booted) return wait_after(node, "Wait: primgr on {node} has just started.", limit);
    if (has_repmgrd_just_left(node)) {
      return Advice(
                 Repair::wait, node,
                 "Wait up to {value}: repmgrd on {node} has just stopped, and may be restarting.")
          .with_value(describe_duration(time_to_settle));
    }
  }
  return repair == Repair::wait ? await_waking_repmgrd(nodes) : std::nullopt;
}

}  // namespace primgr
