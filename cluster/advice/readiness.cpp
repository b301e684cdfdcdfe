// The cluster works now, but a failover or the old primary's return would not.

#include <algorithm>
#include <functional>

#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/settling.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/advice/steps.hpp"
#include "cluster/advice/succession.hpp"
#include "cluster/advice/time_limits.hpp"
#include "cluster/failover/following.hpp"

namespace primgr {

namespace {

struct Prerequisite {
  bool (*is_missing)(const Node_Status&);
  Repair repair;
  std::string_view problem;
  bool only_for_repmgrd = true;  // a manual failover does not need it
  // What takes the place of --setup on a node that has only the health check. Empty: such a node
  // does not need what --setup would add.
  std::string_view by_hand = {};
  Symptom symptom = Symptom::other;
};

constexpr std::string_view add_time_limits =
    "On each node, the primary first, add `keepalives_idle=1 keepalives_interval=1 "
    "tcp_user_timeout=3000` to conninfo in repmgr.conf, and run `primgr --repair restart-repmgrd` "
    "and `primgr --repair register` as root.";
static_assert(add_time_limits.contains(conninfo_timeouts));

// After a long restart of a primary, its repmgrd occasionally reconnects without registering. In
// the server, that looks like a repmgrd that has stopped during the restart.
bool may_run_unregistered(const Node_Status& node) {
  return node.writes() && node.repmgrd_has_left() && node.repmgrd_seen > node.time_in_state;
}

// Of two servers, the one that is left has nobody to follow.
bool may_have_to_follow(const Node_Status& node) {
  const auto is_server = [](const Node& row) { return row.type != "witness"; };
  return !node.is_witness() && std::ranges::count_if(node.nodes, is_server) > 2;
}

// A new cause belongs into the rehearsal, not here. These rows have a repair of their own, or judge
// a node that is not rehearsed.
constexpr Prerequisite prerequisites[] = {
    {[](const Node_Status& n) { return !n.row.active && !n.nodes.empty() && n.is_up(); },
     Repair::register_node, "repmgr.nodes has {node} as inactive, so repmgrd does not count it.",
     false},
    // An operator may be taking a delayed standby to the moment before a mistake.
    {[](const Node_Status& n) { return would_fail_promotion(n) && !is_delayed(n); },
     Repair::clear_recovery_target,
     "PostgreSQL would shut down instead of being promoted, because a recovery target is set on "
     "{node}.",
     false},
    {[](const Node_Status& n) {
       // The repair would also clear a recovery target at which the standby is meant to stay.
       return !n.notes.fixed_timeline.empty() && n.notes.recovery_target.empty() &&
              may_have_to_follow(n) && !is_delayed(n);
     },
     Repair::clear_recovery_target,
     "PostgreSQL would not follow a new primary, because recovery_target_timeline is not latest on "
     "{node}.",
     false},
    {[](const Node_Status& n) { return n.repmgrd_is_stopped() && !may_run_unregistered(n); },
     Repair::restart_repmgrd, "repmgrd is not running on {node}."},
    {may_run_unregistered, Repair::restart_repmgrd,
     "repmgrd has not registered with PostgreSQL on {node}, so repmgr takes it for stopped."},
    {[](const Node_Status& n) { return n.repmgrd() == Repmgrd_Readiness::hangs; },
     Repair::restart_repmgrd,
     "repmgrd does not watch the primary, because it cannot connect, waits for the result of an "
     "election or hangs on {node}.",
     true, "", Symptom::repmgrd_hangs},
    {[](const Node_Status& n) { return n.repmgrd() == Repmgrd_Readiness::missed_promotion; },
     Repair::restart_repmgrd,
     "repmgrd would hold no election, because it has not noticed the promotion of its upstream on "
     "{node}.",
     true, "", Symptom::repmgrd_missed_promotion},
    {[](const Node_Status& n) { return n.has_stale_notice(); }, Repair::restart_repmgrd,
     "repmgrd could miss the next failover, because an earlier election has left a notice on "
     "{node}.",
     true, "", Symptom::repmgrd_has_notice},
    {[](const Node_Status& n) {
       return !n.rehearsal && !n.writes() && n.notes.started && !n.notes.repmgrd_runs;
     },
     Repair::set_up, "repmgrd cannot run, because shared_preload_libraries lacks repmgr on {node}.",
     true, "Add repmgr to that setting, and restart PostgreSQL."},
    {[](const Node_Status& n) { return n.notes.repmgrd_paused == true; }, Repair::unpause_repmgrd,
     "repmgrd is paused on {node}."},
    // If the change has removed the veto, a restart would take it from repmgrd too.
    {[](const Node_Status& n) {
       return n.repmgrd_is_outdated() && n.notes.repmgrd_runs == true && !situations::lacks_veto(n);
     },
     Repair::restart_repmgrd, "repmgr.conf was changed after repmgrd had read it on {node}.", true,
     "", Symptom::repmgrd_is_outdated},
    {[](const Node_Status& n) {
       return n.conf.visibility == true && !n.conf.times.fits_consensus();
     },
     Repair::set_outage,
     "repmgrd may promote no standby, because reconnect_interval is too short for "
     "primary_visibility_consensus on {node}.",
     true,
     "In repmgr.conf there, make (reconnect_attempts - 1) * reconnect_interval at least twice "
     "monitor_interval_secs, and restart repmgrd."},
    {[](const Node_Status& n) { return n.conf.lacks_pg_ctl && may_have_to_follow(n); },
     Repair::set_up,
     "A standby may fail to follow a new primary, because repmgr finds no pg_ctl on {node}.", true,
     "In repmgr.conf there, set pg_bindir to the directory that contains the server's pg_ctl, such "
     "as /usr/lib/postgresql/17/bin, and restart repmgrd."},
    {[](const Node_Status& n) { return n.row.user_timeout == 0 && !n.is_witness(); },
     Repair::set_up,
     "repmgrd may wait 15 minutes for a lost host, because conninfo has no tcp_user_timeout on "
     "{node}.",
     true, add_time_limits, Symptom::lacks_time_limits},
    {[](const Node_Status& n) {
       return n.row.user_timeout > 0 && n.row.keepalives_idle == 0 && !n.is_witness();
     },
     Repair::set_up,
     "repmgrd may wait two hours for a host that stalls and is then lost, because conninfo has no "
     "keepalives_idle on {node}.",
     true, add_time_limits, Symptom::lacks_time_limits},
    {[](const Node_Status& n) {
       return !n.rehearsal && !n.notes.faults.quoted_setting.empty() && !n.is_witness();
     },
     Repair::by_hand,
     "repmgr would corrupt postgresql.auto.conf in a failover, because a value has a quote or a "
     "backslash on {node}. primgr --check-cluster there says what to do.",
     false},
    {[](const Node_Status& n) { return n.notes.faults.lacks_dbname; }, Repair::set_up,
     "Failover slots are not synchronized, because primary_conninfo has no dbname on {node}.",
     false, "Add it there, and reload PostgreSQL."},
    {[](const Node_Status& n) { return n.conf.unit.starts_with("postgresql@") && !n.is_witness(); },
     Repair::set_up,
     "repmgr cannot start PostgreSQL, because there is no service_start_command on {node}.", false},
    {[](const Node_Status& n) { return n.conf.finds_rewind == false && !n.is_witness(); },
     Repair::set_up,
     "A crashed primary cannot be rewound, because repmgr finds no pg_rewind (pg_bindir) on "
     "{node}.",
     false},
    {[](const Node_Status& n) {
       return n.notes.rewindable == false && !n.is_witness() && !n.lacks_setup;
     },
     Repair::by_hand,
     "A crashed primary cannot be rewound, because wal_log_hints is off on {node}. Turn it on, and "
     "restart PostgreSQL.",
     false},
};

bool applies(const Prerequisite& prerequisite, const std::vector<Node_Status>& nodes,
             bool has_primary) {
  const bool is_automatic =
      has_primary && std::ranges::any_of(nodes, &Node_Status::promotes_itself);
  return is_automatic || !prerequisite.only_for_repmgrd;
}

Node_Pointers find_nodes_lacking(const Prerequisite& prerequisite,
                                 const std::vector<Node_Status>& nodes, bool has_primary) {
  Node_Pointers found;
  for (const Node_Status& node : nodes) {
    // An old primary has to stop or to rejoin, and so have all but one during split brain. Its row
    // is inactive, but it must not register.
    const bool must_step_down = node.writes() && !(has_primary && node.is_primary());
    if (must_step_down && prerequisite.repair == Repair::register_node) continue;
    // The last primary has a recovery target while it is being restored.
    const bool is_restored = !has_primary && node.row.type == "primary";
    if (is_restored && prerequisite.repair == Repair::clear_recovery_target) continue;
    const bool is_for_setup = prerequisite.repair == Repair::set_up && prerequisite.by_hand.empty();
    if (is_for_setup && node.lacks_setup) continue;
    const bool blames_repmgrd =
        prerequisite.repair == Repair::restart_repmgrd && node.repmgrd_may_act();
    if (blames_repmgrd && is_election_vetoed(nodes)) continue;
    if (prerequisite.is_missing(node)) found.push_back(&node);
  }
  return found;
}

bool is_left_to_operator(const Prerequisite& prerequisite, const Node_Pointers& found) {
  return !prerequisite.by_hand.empty() && std::ranges::any_of(found, &Node_Status::lacks_setup);
}

// The problem of all these nodes.
std::string describe_problem(const Prerequisite& prerequisite, const Node_Pointers& found) {
  const std::vector<std::string> names = names_of(found);
  Node_Status all;
  all.row.name = listed(names);
  return Advice(prerequisite.repair, all, "").fill(prerequisite.problem);
}

std::string describe_with_remedy(const Prerequisite& prerequisite, const Node_Pointers& found) {
  std::string text = describe_problem(prerequisite, found);
  if (is_left_to_operator(prerequisite, found))
    return text.append(" ").append(prerequisite.by_hand);
  text.pop_back();  // the full stop
  const Step step = make_step({prerequisite.repair, *found.front(), prerequisite.problem});
  if (!step.command.empty()) text += ". Run there as " + step.user + ": " + step.command;
  return text;
}

void describe_lack(const Prerequisite& prerequisite, const std::vector<Node_Status>& nodes,
                   bool has_primary, std::vector<std::string>& texts) {
  const Node_Pointers found = find_nodes_lacking(prerequisite, nodes, has_primary);
  if (found.empty()) return;
  const bool may_pass = await_settling(nodes, prerequisite.repair).has_value();
  texts.push_back(may_pass ? describe_problem(prerequisite, found)
                           : describe_with_remedy(prerequisite, found));
}

// Without a primary, this has no command: ending the pause would start no failover.
void describe_pause(const std::vector<Node_Status>& nodes, std::vector<std::string>& texts) {
  std::vector<std::string> names;
  for (const Node_Status& node : nodes) {
    if (node.notes.repmgrd_paused == true) names.push_back(node.row.name);
  }
  if (names.empty() || std::ranges::none_of(nodes, &Node_Status::promotes_itself)) return;
  texts.push_back("repmgrd is paused on " + listed(names) + ", and starts no failover there.");
}

}  // namespace

Advices situations::commits_would_wait(const Cluster_View& view) {
  // Of two nodes, the survivor can only commit alone, and that is advised after the failover.
  if (!view.primary || view.promotion.anybody.empty()) return {};
  return repeat_on_each(Repair::wait_for_any_standby, view.promotion.would_wait,
                        "If {node} is promoted, its commits would wait for the failed primary "
                        "(synchronous_standby_names).");
}

Advices situations::missing_prerequisite(const Cluster_View& view) {
  if (!view.primary) return {};
  for (const Node_Status& node : view.all) {
    if (node.notes.repmgrd_runs != false || node.conf.refused.empty()) continue;
    return {Advice(Repair::remove_invalid_setting, node,
                   "repmgrd does not start on {node}, because {value} in repmgr.conf has an "
                   "invalid value.")
                .with_subject(node.conf.refused)};
  }
  for (const Prerequisite& prerequisite : prerequisites) {
    if (!applies(prerequisite, view.all, true)) continue;
    Node_Pointers found = find_nodes_lacking(prerequisite, view.all, true);
    // What needs a restart of PostgreSQL is listed as a problem, but is never the next step.
    if (found.empty() || prerequisite.repair == Repair::by_hand) continue;
    if (is_left_to_operator(prerequisite, found)) {
      const std::string why = describe_with_remedy(prerequisite, found);
      if (prerequisite.symptom == Symptom::lacks_time_limits) return advise_time_limits(view, why);
      return {Advice(Repair::by_hand, *found.front(), "{value}").with_value(why)};
    }
    // The new session of another repmgrd would hide that the primary's has old settings.
    if (prerequisite.repair == Repair::restart_repmgrd)
      std::stable_partition(found.begin(), found.end(), std::mem_fn(&Node_Status::is_primary));
    Advices advices = repeat_on_each(prerequisite.repair, found, prerequisite.problem);
    for (Advice& advice : advices) advice.symptom = prerequisite.symptom;
    if (prerequisite.repair == Repair::unpause_repmgrd) return {advices.front()};  // for all nodes
    return advices;
  }
  for (const auto& [kind, voter, winner, why] : find_decisive_obstacles(view.all)) {
    if (kind != Follow_Obstacle::Kind::is_manual) continue;
    return {{Repair::enable_failover, *voter, *winner,
             "failover = manual is set on {node}, so it would not follow {other}, which needs its "
             "vote after a failover."}};
  }
  const Promotion& promotion = view.promotion;
  if (!promotion.known || promotion.manual || !promotion.by.empty()) return {};
  for (const Node_Status* standby : view.standbys) {
    if (standby->conf.automatic != false || standby->row.priority <= 0) continue;
    return {{Repair::enable_failover, *standby,
             "failover = manual is set on {node} but not on all nodes, so no standby is promoted "
             "when the primary fails."}};
  }
  return {};
}

Advices situations::repmgrd_is_waking(const Cluster_View& view) {
  const std::optional<Advice> wait = view.primary ? await_waking_repmgrd(view.all) : std::nullopt;
  return wait ? Advices{*wait} : Advices();
}

std::vector<std::string> describe_lacks(const std::vector<Node_Status>& nodes, bool has_primary) {
  std::vector<std::string> texts;
  for (const Prerequisite& prerequisite : prerequisites) {
    if (!applies(prerequisite, nodes, has_primary)) continue;
    describe_lack(prerequisite, nodes, has_primary, texts);
  }
  if (!has_primary) describe_pause(nodes, texts);
  return texts;
}

std::vector<std::string> describe_repmgrd_lacks(const std::vector<Node_Status>& nodes) {
  std::vector<std::string> texts;
  for (const Prerequisite& prerequisite : prerequisites) {
    if (!prerequisite.only_for_repmgrd) continue;
    describe_lack(prerequisite, nodes, true, texts);
  }
  return texts;
}

}  // namespace primgr
