// The limits on data loss: a promotion would exceed one, or the nodes could not keep them.

#include <algorithm>
#include <functional>

#include "cluster/advice/situations.hpp"
#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/following.hpp"

namespace primgr::situations {

namespace {

// The first standby that primgr does not veto, beginning with `best`. Null: there is none.
const Node_Status* find_approved_standby(const Cluster_View& view, const Node_Status& best) {
  if (find_reported_veto(view.all, best).empty()) return &best;
  const auto found = std::ranges::find_if(view.standbys, [&](const Node_Status* standby) {
    const Loss_Limit& limit = standby->conf.max_loss;
    return !limit.allows_any() && !view.is_delayed_on_purpose(*standby) &&
           (limit.is_size() || is_waited_for(*standby, standby->row.name)) &&
           find_reported_veto(view.all, *standby).empty();
  });
  return found == view.standbys.end() ? nullptr : *found;
}

Advices set_up_each(const Node_Pointers& nodes, const Loss_Limit& limit, std::string_view why) {
  Advices advices = repeat_on_each(Repair::set_max_loss, nodes, why);
  for (Advice& advice : advices)
    advice.value = print_loss_limit({limit.bytes, advice.on->conf.max_loss.span});
  return advices;
}

Advice remove_veto_fault(const Node_Status& node) {
  const std::string_view why = node.blocking_fault() && node.promotes_itself()
                                   ? "primgr vetoes every promotion of {node}, because {value}"
                                   : "On {node}, {value}";
  return Advice(Repair::by_hand, node, why)
      .with_value(and_then(node.veto_fault->cause, node.veto_fault->remedy));
}

Advices commits_do_not_wait(const Cluster_View& view) {
  const Node_Status& primary = *view.primary;
  const Node* own_row = find_node(primary.nodes, primary.row.name);
  if (!own_row) return {};
  const Commit_Quorum quorum =
      find_commit_quorum(primary.nodes, *own_row, primary.votes_for_cluster());
  if (!quorum.obstacle.empty()) {
    return {Advice(Repair::by_hand, primary, "--max-loss 0 does not fit these nodes: {value}.")
                .with_value(quorum.obstacle)};
  }
  Node_Pointers weak;
  for (const Node_Status& node : view.all) {
    if (!node.notes.synchronous_commit || !quorum.has(node.row.name)) continue;
    if (node.notes.synchronous_commit == false) {
      return {{Repair::by_hand, node,
               "synchronous_commit is off or local on {node}, so a failover can lose commits in "
               "spite of --max-loss 0. Turn it on."}};
    }
    if (!quorum.is_met_by(synchronous_of(node))) weak.push_back(&node);
  }
  // Only the primary's setting has an effect now.
  std::stable_partition(weak.begin(), weak.end(), std::mem_fn(&Node_Status::is_primary));
  return set_up_each(weak, zero_loss,
                     "synchronous_standby_names on {node} does not fit the registered nodes, so "
                     "the failure of one node can stop commits, or lose them in spite of "
                     "--max-loss 0.");
}

}  // namespace

Advice with_consent_if_needed(const Cluster_View& view, Advice promote) {
  const Node_Status& standby = *promote.on;
  if (find_loss_veto(view.all, standby).empty()) return promote;
  const Wal_Account account = reported_account(view.all, standby);
  promote.with_yes = true;
  return std::move(promote)
      .with_value(describe_lacking_wal(account, account.at(standby.row.name)))
      .with_warning("Acknowledged commits can be lost: {value}.");
}

Advices failover_is_vetoed(const Cluster_View& view, const Advices& start,
                           const Node_Status& best) {
  const Node_Status& last = *view.last;
  const Node_Status* elected = view.find(view.promotion.by);
  if (elected && elected->blocking_fault())
    return or_else({remove_veto_fault(*elected)}, "If {node} can be started", start);
  if (const Node_Status* approved = find_approved_standby(view, best)) {
    // repmgrd may have elected another standby than the forecast expects.
    const Node_Status* winner = find_vetoed_standby(view.all, Veto_Cause::loss);
    const std::string veto = view.promotion.veto.empty()
                                 ? find_reported_veto(view.all, winner ? *winner : best)
                                 : view.promotion.veto;
    if (veto.empty()) return {};
    return or_else({Advice(Repair::promote, *approved, last,
                           "Promote {node}, which is within the limit. primgr vetoes another "
                           "standby: {value}.")
                        .with_value(veto)
                        .with_warning("{other} must then not be started before it has rejoined.")},
                   "If {node} can be started", start);
  }
  // Its return would not bring the missing WAL back.
  if (last.is_standby() || &last == view.lacks_wal) return {};
  Advice recover = start.empty() ? start_host_of(last) : start.front();
  const std::string remedy =
      recover.fill(start.empty() ? recover.why : "Bring PostgreSQL on {node} back.");
  recover.why = "primgr vetoes the failover: {value}";
  recover.value = find_reported_veto(view.all, best) + ". " + remedy;
  Advice promote = with_consent_if_needed(view, {Repair::promote, best, last, promote_instead});
  const Wal_Account account = reported_account(view.all, best);
  if (is_too_stale(account, account.at(best.row.name), best.conf.max_loss.span))
    promote.remark = accept_longer_loss;
  return or_else({recover}, "Only if that loss is acceptable", {promote});
}

Advices loss_limit_is_not_kept(const Cluster_View& view) {
  const Loss_Limit limit = strictest_loss_limit(view.all);
  if (!view.primary || limit.allows_any()) return {};
  Node_Pointers lenient;
  for (const Node_Status& node : view.all) {
    const bool is_known = !node.conf.user.empty();
    if (is_known && !node.is_witness() && node.conf.max_loss.bytes != limit.bytes)
      lenient.push_back(&node);
  }
  if (lenient.empty()) return limit.is_zero() ? commits_do_not_wait(view) : Advices();
  return set_up_each(lenient, limit,
                     "Other nodes have a smaller size as --max-loss than {node}, so its promotion "
                     "can lose more.");
}

Advices veto_cannot_judge(const Cluster_View& view) {
  Advices advices;
  for (const Node_Status& node : view.all) {
    if (view.primary && node.veto_fault) advices.push_back(remove_veto_fault(node));
  }
  return advices;
}

bool lacks_veto(const Node_Status& node) {
  const bool is_known = !node.conf.user.empty();
  return is_known && !node.conf.has_veto() && node.is_standby() && node.promotes_itself() &&
         is_electable(node);
}

Advices veto_is_missing(const Cluster_View& view) {
  Advices advices;
  for (const Node_Status* standby : view.primary ? view.standbys : Node_Pointers()) {
    if (!lacks_veto(*standby)) continue;
    advices.emplace_back(
        standby->lacks_setup ? Repair::install : Repair::set_up, *standby,
        "repmgrd would promote {node} however many commits it lacks, because "
        "failover_validation_command in its repmgr.conf does not run primgr. If a template "
        "overwrites that file, copy the new line into the template.");
  }
  return advices;
}

}  // namespace primgr::situations
