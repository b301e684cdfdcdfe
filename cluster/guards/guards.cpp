#include "cluster/guards/guards.hpp"

#include <algorithm>

#include "base/format.hpp"
#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/steps.hpp"
#include "cluster/advice/time_limits.hpp"

namespace primgr {

namespace {

Verdict refuse(std::string why) {
  return {std::nullopt, std::move(why)};
}

// Why `self` may not be made a standby of `target` unless the diagnosis says so; empty: it may.
std::string why_not_attach(const Cluster_View& view, const Node_Status& self,
                           const Node_Status& target, Repair repair) {
  const std::string& name = self.row.name;
  const std::string& other = target.row.name;
  if (self.is_primary()) return name + " is the primary and has a quorum";
  if (self.is_witness()) return name + " is a witness";
  if (&target != view.primary) {
    return view.primary ? "the primary is " + view.primary->row.name + ", not " + other
                        : other + " is not the only primary with a quorum";
  }
  if (view.lacks_wal == &target) return other + " has lost WAL that a standby still has";
  if (self.lag.streaming && is_attached(self, target)) {
    return name + " is already streaming from " + other;
  }
  if (repair == Repair::follow) return self.is_standby() ? "" : name + " is not a running standby";
  if (is_vote_needed(self, target)) return other + " would lose its quorum without " + name;
  return {};
}

Advice attach(Repair repair, const Node_Status& self, const Node_Status& target) {
  return Advice(repair, self, target, "Make {node} a standby of {other}.")
      .with_symptom(Symptom::none);
}

std::string describe_next_step(const Cluster_View& view) {
  const Advices advices = diagnose(view);
  if (advices.empty()) return "The cluster needs no repair.";
  const Step step = make_step(advices.front());
  if (step.command.empty()) return "The next step is: " + step.why;
  return "The next step is: " + step.prompt_and_command();
}

// A command that names no slot is accepted while it can mean only one.
Verdict judge_slot_removal(const Cluster_View& view, const Node_Status& self,
                           const std::string& slot) {
  Advices due = find_repairs_for(view, self);
  std::erase_if(due, [&](const Advice& advice) {
    return advice.repair != Repair::drop_slots || (!slot.empty() && advice.value != slot);
  });
  if (due.empty()) {
    return refuse(self.row.name + " has no such inactive slot that retains much WAL. " +
                  describe_next_step(view));
  }
  if (due.front().value == due.back().value) return {due.front(), {}};
  return refuse("several slots retain much WAL. Name one, as in: " +
                make_step(due.front()).command);
}

// Whether the node streams from the primary, but is not registered so, or lacks its repmgrd.
bool has_unfinished_attachment(const Cluster_View& view, const Node_Status& self,
                               const Node_Status& target) {
  if (&target != view.primary || !self.lag.streaming || !is_attached(self, target)) return false;
  return std::ranges::any_of(find_repairs_for(view, self), [](const Advice& due) {
    if (due.symptom == Symptom::lacks_time_limits) return false;
    return due.repair == Repair::follow || due.repair == Repair::register_node ||
           due.repair == Repair::restart_repmgrd;
  });
}

}  // namespace

void describe_without_daemon(Node_Status& self, const Local_Server& server) {
  self.answered = true;
  self.error = {};
  self.time_in_state = 1min;
  self.server = server.state;
  self.in_recovery = server.in_recovery;
  self.decision.state = server.state != Server::up ? State::down
                        : server.in_recovery       ? State::standby
                                                   : State::unknown;
  Reported_Change change;
  change.from = server.has_standby_signal ? State::standby : State::unknown;
  change.to = self.decision.state;
  self.history = {change};
  self.primary = server.primary;
  self.lag.streaming = server.is_streaming;
}

Verdict judge_repair(const Cluster_View& view, const Node_Status& self, Repair repair,
                     const std::string& target) {
  if (self.lacks_daemon && !view.primary && repair != Repair::start && repair != Repair::follow) {
    return refuse("no node has a quorum, and primgr is not running here. Start primgr first.");
  }
  if (repair == Repair::drop_slots) return judge_slot_removal(view, self, target);
  const Node_Status* other = target.empty() ? nullptr : view.find(target);
  if (!target.empty() && !other) return refuse("the cluster has no node named " + target + ".");
  for (const Advice& advice : find_repairs_for(view, self)) {
    if (advice.repair == repair && (!other || advice.other == other)) return {advice, {}};
  }
  if (!other && is_due_for_time_limits(view, self, repair)) {
    if (repair == Repair::restart_repmgrd) return {apply_time_limits(repair, self), {}};
    if (const Node_Status* upstream = find_upstream_without_time_limits(view, self)) {
      return refuse(formatted(
          "{} needs the timeouts first, because repmgrd on {} reads them only when it starts. {}",
          upstream->row.name, self.row.name, describe_next_step(view)));
    }
  }
  if (other && makes_standby(repair) && has_unfinished_attachment(view, self, *other)) {
    return {Advice(Repair::follow, self, *other,
                   "{node} is streaming from {other} already. Do what remains.")
                .with_symptom(Symptom::none),
            {}};
  }
  std::string why = self.row.name + " does not need this repair now";
  if (other && makes_standby(repair)) {
    why = why_not_attach(view, self, *other, repair);
    if (why.empty()) return {attach(repair, self, *other), {}};
  }
  return refuse(why + ". " + describe_next_step(view));
}

std::optional<Advice> find_offer(const Cluster_View& view, const Node_Status& self) {
  for (const Advice& advice : find_repairs_for(view, self)) {
    if (advice.when.empty() && find_repair(advice.repair)->is_planned_on_host() &&
        judge_repair(view, self, advice.repair, advice.target()).approved) {
      return advice;
    }
  }
  return std::nullopt;
}

Verdict judge_fallback(const Cluster_View& view, const Node_Status& self, Repair repair,
                       const std::string& target, const Invocation& invocation) {
  if (invocation.unattended) return refuse("a fallback needs an operator");
  const Node_Status* other = view.find(target);
  const bool is_only_writer = view.writers == Node_Pointers{other};
  if (!other || other == &self || (other != view.primary && !is_only_writer) ||
      other == view.lacks_wal) {
    return refuse(target + " is no longer the primary. " + describe_next_step(view));
  }
  return {attach(repair, self, *other), {}};
}

bool has_taken_effect(const Cluster_View& view, const Node_Status& self, const Advice& done) {
  return std::ranges::none_of(find_repairs_for(view, self),
                              [&](const Advice& due) { return due.is_same_as(done); });
}

Verdict find_unattended_repair(const Cluster_View& view, const Node_Status& self) {
  if (self.lacks_daemon) return refuse("primgr is not running on this host");
  if (const auto old = std::ranges::find_if(view.all, &Node_Status::is_too_old);
      old != view.all.end()) {
    return refuse("primgr is too old on " + old->row.name);
  }
  if (!self.authentication || !self.authentication->enforced) {
    return refuse("the nodes do not authenticate each other");
  }
  if (!view.primary || !view.primary->answered) return refuse("no single primary has a quorum");
  const Node_Status& primary = *view.primary;
  if (is_repmgrd_paused(view)) return refuse("repmgrd is paused");
  if (primary.promotes_itself() && !primary.notes.repmgrd_paused) {
    return refuse("it is not known whether repmgrd is paused");
  }
  if (view.lacks_wal) return refuse(view.lacks_wal->row.name + " has lost WAL");
  if (self.failed_repair) return refuse("a repair has failed recently");

  if (self.is_standby()) {
    // repmgrd comes first: it moves the standbys within seconds of a promotion.
    if (primary.time_in_state < 15s) return refuse(primary.row.name + " was promoted just now");
    const Advices repairs = find_repairs_for(view, self);
    if (repairs.empty() || repairs.front().repair != Repair::follow ||
        !repairs.front().when.empty() || is_attached(self, primary)) {
      return refuse(self.row.name + " does not need to follow another node");
    }
    return {repairs.front(), {}};
  }
  const std::string why = why_not_attach(view, self, primary, Repair::rejoin);
  if (!why.empty()) return refuse(why);
  // A standby that was promoted by hand never had a quorum; somebody may have wanted that.
  const std::optional<double> lost_quorum = self.reigned(), took_over = primary.took_over();
  if (!lost_quorum || (!self.writes() && self.server != Server::stopped)) {
    return refuse(self.row.name + " is not an old primary");
  }
  if (!took_over || *took_over >= *lost_quorum) {
    return refuse(primary.row.name + " is not known to have gained its quorum after " +
                  self.row.name + " lost its own");
  }
  if (self.writes() && !view.standbys_that_would_replace(self).empty()) {
    return refuse("repmgrd would promote a standby that still follows " + self.row.name);
  }
  if (self.was_stopped_on_purpose) return refuse("PostgreSQL was stopped on purpose");
  return {Advice(Repair::rejoin, self, primary,
                 "Rejoin {node}, an old primary, as a standby of {other}."),
          {}};
}

}  // namespace primgr
