#include "prove/loss.hpp"

#include <algorithm>
#include <compare>
#include <deque>
#include <set>
#include <vector>

#include "cluster/failover/veto.hpp"
#include "cluster/guards/objections.hpp"
#include "node/rules/voting.hpp"

namespace primgr::prove {

namespace {

// The position after the n-th commit is n. The present primary is always called n1.
struct Model_Standby {
  enum class Role { standby, approved, promoted, follower };

  Last_Standby kind = Last_Standby::ordinary;
  Lsn stored = 0, replayed = 0;
  std::optional<Lsn> received = 0;
  bool is_up = true;
  bool is_connected = true;  // to the old primary, or in a cascade to its upstream
  Role role = Role::standby;
  bool is_left_behind = false;  // it is still on the timeline before that of the primary

  auto operator<=>(const Model_Standby&) const = default;
};

using Role = Model_Standby::Role;

// The last report of the primary.
struct Model_Report {
  Lsn end = 0;
  bool waits = true;
  Lsn since = 0;

  auto operator<=>(const Model_Report&) const = default;
};

// The old primary may run at any time. Its failure is the loss of all connections to it.
struct Model_Cluster {
  Model_Report primary = {};
  Lsn acknowledged = 0;
  std::vector<Model_Standby> standbys = {};             // sorted, because they are interchangeable
  std::optional<Model_Report> report = Model_Report();  // none: it has had no quorum
  bool has_daemon = true;
  bool has_always_waited = true;
  // And neither has a standby reconnected since, nor has the primary changed its setting.
  bool has_approval = false, has_assurance = false;
  // After a first failover: where the timeline of this primary begins, and whether commits that its
  // predecessor has acknowledged lie beyond that.
  std::optional<Lsn> fork = {};
  bool lacks_earlier_commits = false;

  auto operator<=>(const Model_Cluster&) const = default;

  // Null: there is none.
  const Model_Standby* with_role(Role role) const {
    const auto found = std::ranges::find(standbys, role, &Model_Standby::role);
    return found == standbys.end() ? nullptr : &*found;
  }
  int timeline() const { return fork ? 2 : 1; }
  bool has_every_commit(const Model_Standby& standby) const {
    return standby.stored >= acknowledged && !lacks_earlier_commits;
  }
};

std::string name_of_standby(std::size_t index) {
  return "n" + std::to_string(index + 2);
}

bool is_voter(const Model_Standby& standby) {
  return standby.kind != Last_Standby::non_voter;
}

bool streams_from_primary(const Model_Standby& standby) {
  return standby.is_connected && standby.kind != Last_Standby::cascade;
}

bool is_eligible(const Model_Standby& standby) {
  return standby.kind == Last_Standby::ordinary && !standby.is_left_behind;
}

class Loss_Model {
 public:
  explicit Loss_Model(const Loss_Scope& scope) : scope_(scope) {
    std::vector<Node> rows = {{.id = 1, .name = "n1", .type = "primary"}};
    for (std::size_t i = 0; i + 1 < scope.data_nodes + scope.witnesses; ++i) {
      const bool is_elsewhere = i + 2 == scope.data_nodes && scope.last == Last_Standby::non_voter;
      rows.push_back({.id = static_cast<int>(i) + 2,
                      .name = name_of_standby(i),
                      .site = is_elsewhere ? "elsewhere" : "",
                      .type = i + 1 < scope.data_nodes ? "standby" : "witness",
                      .priority = is_elsewhere ? 0 : 100});
    }
    synchronous_ = find_commit_quorum(rows, rows.front(), false);
    if (lacks(Loss_Rule::commits_wait_for_quorum)) --synchronous_.needed;
  }

  Loss_Search search() {
    Model_Cluster first{.standbys = std::vector<Model_Standby>(scope_.data_nodes - 1)};
    first.standbys.back().kind = scope_.last;
    first.has_always_waited = scope_.limit.is_zero() && !has(opt_out);
    reach(first);
    while (!queue_.empty() && result_.violation.empty()) {
      const Model_Cluster cluster = std::move(queue_.front());
      queue_.pop_front();
      check_promotion(cluster);
      check_for_lasting_veto(cluster);
      step_primary(cluster);
      step_to_second_failover(cluster);
      for (std::size_t i = 0; i < cluster.standbys.size(); ++i) {
        step_standby(cluster, i);
        step_election(cluster, i);
        step_repair(cluster, i);
      }
    }
    result_.states = seen_.size();
    return result_;
  }

 private:
  bool lacks(Loss_Rule rule) const { return scope_.left_out == rule; }
  bool has(Loss_Events event) const { return (scope_.events & event) != 0; }

  void reach(Model_Cluster cluster) {
    std::sort(cluster.standbys.begin(), cluster.standbys.end());
    if (seen_.insert(cluster).second) queue_.push_back(std::move(cluster));
  }

  // ---- what primgr sees

  Standby_Wal answer_of(const Model_Cluster& cluster, std::size_t index) const {
    const Model_Standby& standby = cluster.standbys[index];
    Standby_Wal wal{.name = name_of_standby(index),
                    .received = standby.received,
                    .replayed = standby.replayed,
                    .primary = standby.is_left_behind ? "n0" : "n1",
                    .hears_upstream = standby.is_connected,
                    .is_cascading = standby.kind == Last_Standby::cascade,
                    .timeline = standby.is_left_behind ? 1 : cluster.timeline(),
                    .priority = is_eligible(standby) ? 100 : 0,
                    .id = static_cast<int>(index) + 2,
                    .freshness = {.age = 0s}};
    if (lacks(Loss_Rule::none_hears_primary)) wal.hears_upstream = false;
    if (lacks(Loss_Rule::cascade_hears_no_primary)) wal.is_cascading = false;
    if (lacks(Loss_Rule::replayed_counts_too)) wal.replayed = 0;
    if (lacks(Loss_Rule::replaying_standby_does_not_count)) wal.received = wal.received.value_or(0);
    if (lacks(Loss_Rule::older_timeline_holds_nothing)) wal.timeline = 0;
    return wal;
  }

  Primary_Wal report_of(const Model_Cluster& cluster, const Synchronous& synchronous) const {
    const bool pretends = lacks(Loss_Rule::older_timeline_needs_a_quorum);
    if (!cluster.report && !pretends) return {};
    const Model_Report report = cluster.report.value_or(cluster.primary);
    const bool waits = report.waits || lacks(Loss_Rule::primary_reports_its_setting);
    return {.end = report.end,
            .is_current = cluster.has_daemon || lacks(Loss_Rule::report_is_current),
            .waited_for = waits ? synchronous : Synchronous(),
            .waited_since = lacks(Loss_Rule::earlier_commits_have_not_waited) ? 0 : report.since,
            .opted_out = has(opt_out) && !lacks(Loss_Rule::opt_out_is_named) ? "a database" : ""};
  }

  // `answering`: a bit for each standby that the candidate reaches.
  Wal_Account account_of(const Model_Cluster& cluster, std::size_t candidate,
                         unsigned answering) const {
    Wal_Account account{.configured = synchronous_};
    std::vector<std::string>& names = account.configured.names;
    if (lacks(Loss_Rule::only_listed_standbys_count))
      names.push_back(name_of_standby(cluster.standbys.size() - 1));
    for (std::size_t i = 0; i < cluster.standbys.size(); ++i) {
      if (i != candidate && (!cluster.standbys[i].is_up || (answering >> i & 1U) == 0)) {
        if (lacks(Loss_Rule::enough_standbys_answer)) std::erase(names, name_of_standby(i));
        continue;
      }
      Standby_Wal& wal = account.standbys.emplace_back(answer_of(cluster, i));
      if (lacks(Loss_Rule::none_has_more) && i != candidate && wal.received)
        wal.received = wal.replayed = 0;
    }
    account.primary = report_of(cluster, account.configured);
    return account;
  }

  // What a repair on that standby reads, after another one was promoted.
  Evidence evidence_of(const Model_Cluster& cluster, std::size_t index) const {
    const Model_Standby& standby = cluster.standbys[index];
    std::vector<Timeline_End> history;
    if (cluster.fork) history.push_back({1, *cluster.fork});
    Server_Evidence self{.node = {.name = name_of_standby(index)},
                         .role = Server_Evidence::Role::standby,
                         .timeline = cluster.timeline(),
                         .ancestors = history,
                         .wal_end = standby.stored,
                         .replayed = standby.replayed};
    if (lacks(Loss_Rule::timeline_is_that_of_the_wal)) self.timeline = 1, self.ancestors.emplace();
    history.push_back({cluster.timeline(), cluster.with_role(Role::promoted)->stored});
    Server_Evidence source{.node = {.name = "promoted"},
                           .role = Server_Evidence::Role::writer,
                           .timeline = cluster.timeline() + 1,
                           .ancestors = history};
    source.rows = {{.name = "promoted"}, {.name = "n1"}};
    source.rows.push_back({.name = self.node.name, .site = is_voter(standby) ? "" : "elsewhere"});
    return {self, {source}};
  }

  // ---- the properties

  bool has_quorum(const Model_Cluster& cluster, const Model_Standby& promoted) const {
    // A witness follows anybody. The old primary can, if it has nothing to rewind.
    std::size_t votes = 1 + scope_.witnesses + (cluster.primary.end <= promoted.stored ? 1 : 0);
    for (const Model_Standby& standby : cluster.standbys) {
      const bool follows = standby.role == Role::follower && standby.stored <= promoted.stored;
      votes += follows && is_voter(standby) ? 1 : 0;
    }
    const auto voters = std::ranges::count_if(cluster.standbys, is_voter);
    return votes >= votes_needed(1 + static_cast<std::size_t>(voters) + scope_.witnesses);
  }

  void check_promotion(const Model_Cluster& cluster) {
    const Model_Standby* promoted = cluster.with_role(Role::promoted);
    if (!promoted) return;
    const bool is_primary = has_quorum(cluster, *promoted);
    const bool is_last = cluster.fork.has_value() == has(second_failover);
    if (is_primary && is_last && cluster.has_approval && cluster.acknowledged > 0)
      ++result_.quorums;
    if (cluster.has_every_commit(*promoted)) return;
    if (cluster.has_assurance) result_.violation = "an assurance of no loss is false";
    if (!cluster.has_always_waited) return;
    if (cluster.has_approval) result_.violation = "an approved node lacks an acknowledged commit";
    if (is_primary) result_.violation = "a node with a quorum lacks an acknowledged commit";
  }

  // Whether an observer of all running standbys and of the primary's last report could tell that
  // this standby is within the limit.
  bool is_evidently_within_limit(const Model_Cluster& cluster, const Model_Standby& standby) const {
    if (!cluster.report || !cluster.has_daemon) return false;
    if (scope_.limit.is_size()) return cluster.primary.end <= standby.stored + *scope_.limit.bytes;
    const auto may_have_more = [&](const Model_Standby& other) {
      return is_voter(other) &&
             (!other.is_up || (!other.is_left_behind && other.stored > standby.stored));
    };
    return cluster.has_always_waited &&
           std::ranges::count_if(cluster.standbys, may_have_more) < synchronous_.needed;
  }

  void check_for_lasting_veto(const Model_Cluster& cluster) {
    const auto has_settled = [](const Model_Standby& standby) {
      return standby.role == Role::standby && !streams_from_primary(standby) &&
             (!standby.is_up || standby.received);
    };
    if (!std::ranges::all_of(cluster.standbys, has_settled)) return;
    for (std::size_t i = 0; i < cluster.standbys.size(); ++i) {
      const Model_Standby& standby = cluster.standbys[i];
      if (!standby.is_up || !is_eligible(standby) || !is_evidently_within_limit(cluster, standby))
        continue;
      const Wal_Account account = account_of(cluster, i, ~0U);
      if (!find_veto(scope_.limit, account, account.at(name_of_standby(i))).empty())
        result_.violation = "a veto lasts although an eligible standby is within the limit";
    }
  }

  // ---- what happens

  void step_primary(const Model_Cluster& cluster) {
    const auto event = [&](bool is_possible, const auto& change) {
      if (!is_possible) return;
      Model_Cluster next = cluster;
      change(next);
      // A current report lacks at most the last commit.
      if (next.has_daemon && next.report) {
        next.report = next.primary;
        next.report->end = !scope_.limit.is_zero() ? cluster.primary.end : 0;
      }
      reach(std::move(next));
    };
    const Model_Report& primary = cluster.primary;
    event(primary.end < cluster.fork.value_or(0) + scope_.commits,
          [](Model_Cluster& c) { ++c.primary.end; });
    // A confirmation may arrive at any later time. A client cannot reach a primary without a
    // quorum, and commits that do not wait end with the election.
    const auto confirmed = std::ranges::count_if(cluster.standbys, [&](const Model_Standby& s) {
      return is_voter(s) && s.kind != Last_Standby::cascade && !s.is_left_behind &&
             s.stored > cluster.acknowledged;
    });
    const bool is_replaced = cluster.with_role(Role::approved) || cluster.with_role(Role::promoted);
    const bool need_not_wait =
        (!primary.waits || has(opt_out) || !scope_.limit.is_zero()) && !is_replaced;
    event(cluster.report && cluster.acknowledged < primary.end &&
              (confirmed >= synchronous_.needed || need_not_wait),
          [](Model_Cluster& c) { ++c.acknowledged; });
    event(has(setting_changes) && !is_replaced, [](Model_Cluster& c) {
      c.primary.waits = !c.primary.waits;
      c.primary.since = c.primary.waits ? c.primary.end : 0;
      c.has_always_waited = false;
    });
    event(has(stale_reports) && !is_replaced, [](Model_Cluster& c) { c.has_daemon = false; });
  }

  void step_standby(const Model_Cluster& cluster, std::size_t index) {
    const Model_Standby& now = cluster.standbys[index];
    if (now.role == Role::promoted || now.role == Role::follower || now.is_left_behind) return;
    const auto event = [&](bool is_possible, const auto& change) {
      if (!is_possible) return;
      Model_Cluster next = cluster;
      Model_Standby& changed = next.standbys[index];
      change(changed);
      if (!has(restarts)) changed.replayed = changed.stored;
      if (streams_from_primary(changed) && !now.is_connected)
        next.has_approval = next.has_assurance = false;
      reach(std::move(next));
    };
    const Lsn available =
        now.kind == Last_Standby::cascade ? cluster.standbys.front().stored : cluster.primary.end;
    event(now.is_connected && now.stored < available,
          [](Model_Standby& s) { s.received = ++s.stored; });
    event(now.is_up && now.replayed < now.stored, [](Model_Standby& s) { ++s.replayed; });
    event(now.is_connected, [](Model_Standby& s) { s.is_connected = false; });
    event(now.is_up && now.received, [](Model_Standby& s) { s.is_connected = true; });
    if (!has(restarts)) return;
    // A crash; a start; and the end of the replay of its own WAL.
    event(now.is_up,
          [](Model_Standby& s) { s = {s.kind, s.stored, 0, std::nullopt, false, false, s.role}; });
    event(!now.is_up, [](Model_Standby& s) { s.is_up = true; });
    event(now.is_up && !now.received && now.replayed == now.stored,
          [](Model_Standby& s) { s.received = 0; });
  }

  void step_election(const Model_Cluster& cluster, std::size_t index) {
    const Model_Standby& now = cluster.standbys[index];
    if (!now.is_up || !is_voter(now) || now.is_left_behind || cluster.with_role(Role::promoted))
      return;
    if (now.role != Role::approved && cluster.with_role(Role::approved)) return;
    Model_Cluster next = cluster;
    next.standbys[index] = {now.kind, now.stored, 0, 0, true, false, Role::promoted};
    reach(next);
    if (now.role == Role::approved) return;
    next = cluster;
    next.standbys[index].role = Role::approved;
    next.has_approval = true;
    for (unsigned answering = 0; answering < 1U << cluster.standbys.size(); ++answering) {
      const Wal_Account account = account_of(cluster, index, answering);
      const Standby_Wal& candidate = account.at(name_of_standby(index));
      if (!find_veto(scope_.limit, account, candidate).empty()) continue;
      if (scope_.limit.is_size() && cluster.primary.end > now.stored + *scope_.limit.bytes + 1)
        result_.violation = "an approved node lacks more than the limit";
      next.has_assurance = scope_.limit.is_zero() && find_gap_in_proof(account, candidate).empty();
      reach(next);
    }
  }

  // `follow`, or a rejoin without --yes.
  void step_repair(const Model_Cluster& cluster, std::size_t index) {
    const Model_Standby& now = cluster.standbys[index];
    const Model_Standby* promoted = cluster.with_role(Role::promoted);
    if (!promoted || !now.is_up || now.role != Role::standby || now.is_left_behind) return;
    const Lsn fork = promoted->stored;
    const Evidence evidence = evidence_of(cluster, index);
    const Timeline_End found = find_fork(evidence, "promoted").value();
    const bool has_commits = found.timeline == cluster.timeline() && now.stored > found.position;
    if (!has_commits && now.stored > fork) result_.violation = "a rejoin overlooks a commit";

    const Lsn seen_end =
        lacks(Loss_Rule::follower_keeps_received_wal) ? 0 : now.received.value_or(0);
    Lsn kept = std::min(now.stored, fork);
    if (has_wal_past_fork(now.replayed, seen_end, fork)) {
      const Lsn limit = lacks(Loss_Rule::any_wal_of_a_voter_is_protected) ? negligible_wal : 0;
      if (!has_quorum(cluster, *promoted) && holds_protected_wal(evidence, "promoted", limit))
        return;
    } else if (!now.received || now.replayed == fork) {
      // Only a running WAL receiver starts again where replay stands, and overwrites the rest.
      kept = now.stored;
    }
    Model_Cluster next = cluster;
    next.standbys[index] = {now.kind, kept, 0, 0, true, false, Role::follower};
    reach(next);
  }

  // The promoted node becomes the primary of the model, with or without a quorum. The old primary
  // takes its place as a standby, and has rejoined if there is a quorum.
  void step_to_second_failover(const Model_Cluster& cluster) {
    const Model_Standby* promoted = cluster.with_role(Role::promoted);
    if (!has(second_failover) || cluster.fork || !promoted) return;
    const Lsn fork = promoted->stored;
    const bool is_primary = has_quorum(cluster, *promoted);
    Model_Cluster next{.primary = {fork}, .acknowledged = std::min(cluster.acknowledged, fork)};
    next.fork = fork;
    next.lacks_earlier_commits = !cluster.has_every_commit(*promoted);
    if (!is_primary) next.report.reset();
    for (const Model_Standby& standby : cluster.standbys) {
      const bool is_old_primary = &standby == promoted;
      const bool follows = is_old_primary
                               ? is_primary || cluster.primary.end <= fork
                               : standby.role == Role::follower && standby.stored <= fork;
      const Lsn end = follows ? fork : standby.stored;
      next.standbys.push_back({standby.kind, end, end, end, follows || !is_old_primary, follows,
                               Role::standby, !follows});
    }
    reach(next);
  }

  const Loss_Scope scope_;
  Synchronous synchronous_;
  std::set<Model_Cluster> seen_;
  std::deque<Model_Cluster> queue_;
  Loss_Search result_;
};

}  // namespace

Loss_Search search_loss(const Loss_Scope& scope) {
  return Loss_Model(scope).search();
}

}  // namespace primgr::prove
