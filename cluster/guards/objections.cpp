#include "cluster/guards/objections.hpp"

#include <algorithm>

#include "cluster/advice/succession.hpp"
#include "cluster/advice/yielding.hpp"

namespace primgr {

namespace {

using Server_Role = Server_Evidence::Role;

std::optional<Objection> against_start(const Cluster_View& view, const Advice& advice,
                                       const Evidence& evidence) {
  if (!evidence.control) return std::nullopt;  // the planner says what is wrong with the directory
  const auto instead = advice.other == view.primary ? std::optional(Repair::rejoin) : std::nullopt;
  if (evidence.has_interrupted_rewind || evidence.has_files_aside) {
    return Objection{"A rewind did not finish, so the data directory is incomplete.", instead};
  }
  if (evidence.has_standby_signal || advice.on->is_witness() || !view.last ||
      advice.on == view.last)
    return std::nullopt;
  // It is running as a primary already, and no other node has a quorum.
  if (advice.repair == Repair::restart && !evidence.control->was_in_recovery && !view.primary)
    return std::nullopt;
  return Objection{
      advice.fill("{node} has no standby.signal, so it would start as another primary."), instead};
}

Objection as_other_cluster(const Advice& advice) {
  return {advice.fill(
      "{node} and {other} have different system identifiers, so they are not one cluster.")};
}

bool has_left_history(const Server_Evidence& self, const Server_Evidence& source) {
  if (self.timeline == source.timeline || !source.ancestors) return false;
  const auto fork = std::ranges::find(*source.ancestors, self.timeline, &Timeline_End::timeline);
  return fork == source.ancestors->end() ||
         has_wal_past_fork(self.replayed, self.wal_end, fork->position);
}

std::optional<Objection> against_follow(const Advice& advice, const Evidence& evidence,
                                        const Server_Evidence& source) {
  if (evidence.self.system_identifier != source.system_identifier) return as_other_cluster(advice);
  if (!has_own_timeline(evidence, source.node.name) && !has_left_history(evidence.self, source))
    return std::nullopt;
  return Objection{advice.fill("{node} has WAL that {other} does not have, so it cannot "
                               "follow without a rewind."),
                   Repair::rejoin};
}

std::optional<Objection> against_rejoin(const Cluster_View& view, const Advice& advice,
                                        const Evidence& evidence, const Server_Evidence& source) {
  const std::optional<Control_Data>& control = evidence.control;
  if (!control) return Objection{"The data directory has no valid control file.", Repair::clone};
  if (control->system_identifier != source.system_identifier) return as_other_cluster(advice);
  if (evidence.has_interrupted_rewind) {
    return Objection{"An earlier run of pg_rewind did not finish.", Repair::clone};
  }
  if (!needs_rewind(evidence, source.node.name)) return std::nullopt;
  const auto clone_because = [&](std::string_view reason) {
    return Objection{"pg_rewind cannot be used, because " + advice.fill(reason), Repair::clone};
  };
  if (advice.on == view.lacks_wal) return clone_because("{node} has lost WAL.");
  // pg_rewind changes nothing if the numbers of the timelines are equal.
  if (!control->was_in_recovery && evidence.self.timeline == source.timeline) {
    return clone_because("{node} accepted writes on a timeline that {other} has too.");
  }
  if (!control->can_be_rewound) return clone_because("wal_log_hints and data checksums are off.");
  return std::nullopt;
}

}  // namespace

std::optional<Objection> find_objection(const Cluster_View& view, const Advice& advice,
                                        const Evidence& evidence) {
  const Repair repair = advice.repair;
  const Server_Role role = evidence.self.role;
  if (repair == Repair::start || repair == Repair::restart)
    return against_start(view, advice, evidence);
  if ((repair == Repair::promote || repair == Repair::follow) && role != Server_Role::standby) {
    return Objection{advice.fill("The server of {node} is not a standby.")};
  }
  if (repair == Repair::register_node && role == Server_Role::writer && !advice.on->is_witness() &&
      view.primary && view.primary != advice.on) {
    return Objection{advice.fill("{node} accepts writes, but ") + view.primary->row.name +
                     " is the primary."};
  }
  if (!makes_standby(repair)) return std::nullopt;
  const Server_Evidence* source = evidence.find(advice.other->row.name);
  if (!source || source->role != Server_Role::writer) {
    return Objection{advice.fill("The server of {other} is not known to accept writes.")};
  }
  if (repair == Repair::follow) return against_follow(advice, evidence, *source);
  if (repair == Repair::rejoin) return against_rejoin(view, advice, evidence, *source);
  return std::nullopt;
}

std::string find_contradiction(const Cluster_View& view, const Advice& advice,
                               const Evidence& evidence) {
  const Node_Status& node = *advice.on;
  const bool is_barred = !node.is_primary() && (is_overtaken(view, node) || is_yielding(node));
  const bool stops_barred_node =
      advice.repair == Repair::stop && evidence.self.role == Server_Role::writer && is_barred;
  return stops_barred_node ? ""
                           : find_contradiction(evidence, advice.repair, advice.other->row.name);
}

bool has_wal_past_fork(Lsn replayed, Lsn wal_end, Lsn fork) {
  return replayed > fork || (replayed < fork && wal_end > fork);
}

bool may_archive(const Cluster_View& view, const Advice& advice, const Evidence& evidence) {
  const std::string& other = advice.other->row.name;
  const Server_Evidence* source = evidence.find(other);
  return source && source->timeline > evidence.self.timeline &&
         !has_own_timeline(evidence, other) && advice.on->was_primary() &&
         advice.on != view.lacks_wal;
}

bool needs_rewind(const Evidence& evidence, const std::string& other) {
  const Server_Evidence* source = evidence.find(other);
  if (!evidence.control || !evidence.control->was_in_recovery || !source) return true;
  return !evidence.has_backup_label && evidence.self.timeline != source->timeline;
}

}  // namespace primgr
