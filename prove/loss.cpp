#include "prove/loss.hpp"

#include <algorithm>
#include <compare>
#include <deque>
#include <set>
#include <vector>

#include "cluster/objections.hpp"
#include "cluster/veto.hpp"
#include "node/rules/voting.hpp"

namespace primgr::prove {

namespace {

// The position after the n-th commit is n.
struct Model_Standby {
  enum class Role { standby, approved, promoted, follower };

  Lsn stored = 0, replayed = 0;
  std::optional<Lsn> received = 0;
  bool is_up = true;
  bool is_connected = true;  // to the old primary
  Role role = Role::standby;

  auto operator<=>(const Model_Standby&) const = default;
};

using Role = Model_Standby::Role;

// The old primary may run at any time. Its failure is the loss of all connections to it.
struct Model_Cluster {
  Lsn written = 0, acknowledged = 0;
  std::vector<Model_Standby> standbys;  // sorted, because they are interchangeable
  bool has_approval = false;            // and no standby has reconnected since

  auto operator<=>(const Model_Cluster&) const = default;

  // Null: there is none.
  const Model_Standby* with_role(Role role) const {
    const auto found = std::ranges::find(standbys, role, &Model_Standby::role);
    return found == standbys.end() ? nullptr : &*found;
  }
};

std::string name_of_standby(std::size_t index) {
  return "n" + std::to_string(index + 2);
}

class Loss_Model {
 public:
  explicit Loss_Model(const Loss_Scope& scope) : scope_(scope) {
    std::vector<Node> rows = {{.id = 1, .name = "n1", .type = "primary"}};
    for (std::size_t i = 0; i + 1 < voters(); ++i) {
      rows.push_back({.id = static_cast<int>(i) + 2,
                      .name = name_of_standby(i),
                      .type = i + 1 < scope.data_nodes ? "standby" : "witness"});
    }
    synchronous_ = find_commit_quorum(rows, rows.front(), false);
    if (lacks(Loss_Rule::commits_wait_for_quorum)) --synchronous_.needed;
  }

  Loss_Search search() {
    reach({.standbys = std::vector<Model_Standby>(scope_.data_nodes - 1)});
    while (!queue_.empty() && result_.violation.empty()) {
      const Model_Cluster cluster = std::move(queue_.front());
      queue_.pop_front();
      check(cluster);
      step_primary(cluster);
      for (std::size_t i = 0; i < cluster.standbys.size(); ++i) {
        step_standby(cluster, i);
        step_failover(cluster, i);
      }
    }
    result_.states = seen_.size();
    return result_;
  }

 private:
  bool lacks(Loss_Rule rule) const { return scope_.left_out == rule; }
  std::size_t voters() const { return scope_.data_nodes + scope_.witnesses; }

  void reach(Model_Cluster cluster) {
    std::sort(cluster.standbys.begin(), cluster.standbys.end());
    if (seen_.insert(cluster).second) queue_.push_back(std::move(cluster));
  }

  void check(const Model_Cluster& cluster) {
    const Model_Standby* promoted = cluster.with_role(Role::promoted);
    if (!promoted) return;
    const Lsn fork = promoted->stored;
    // A witness follows anybody. The old primary can, if it has nothing to rewind.
    std::size_t votes = 1 + scope_.witnesses + (cluster.written <= fork ? 1 : 0);
    for (const Model_Standby& standby : cluster.standbys)
      votes += standby.role == Role::follower && standby.stored <= fork ? 1 : 0;
    const bool has_quorum = votes >= votes_needed(voters());
    if (has_quorum && cluster.has_approval && cluster.acknowledged > 0) ++result_.quorums;
    if (fork >= cluster.acknowledged) return;
    if (cluster.has_approval) result_.violation = "an approved node lacks an acknowledged commit";
    if (has_quorum) result_.violation = "a node with a quorum lacks an acknowledged commit";
  }

  void step_primary(const Model_Cluster& cluster) {
    Model_Cluster next = cluster;
    if (++next.written <= scope_.commits) reach(next);
    // A confirmation may arrive at any later time.
    next = cluster;
    ++next.acknowledged;
    const auto confirmed = std::ranges::count_if(
        cluster.standbys,
        [&](const Model_Standby& standby) { return standby.stored >= next.acknowledged; });
    if (next.acknowledged <= cluster.written && confirmed >= synchronous_.needed) reach(next);
  }

  void step_standby(const Model_Cluster& cluster, std::size_t index) {
    const Model_Standby& now = cluster.standbys[index];
    if (now.role == Role::promoted || now.role == Role::follower) return;
    const auto event = [&](bool is_possible, const auto& change) {
      if (!is_possible) return;
      Model_Cluster next = cluster;
      change(next.standbys[index]);
      if (next.standbys[index].is_connected && !now.is_connected) next.has_approval = false;
      reach(std::move(next));
    };
    event(now.is_connected && now.stored < cluster.written,
          [](Model_Standby& s) { s.received = ++s.stored; });
    event(now.is_up && now.replayed < now.stored, [](Model_Standby& s) { ++s.replayed; });
    event(now.is_connected, [](Model_Standby& s) { s.is_connected = false; });
    event(now.is_up && now.received, [](Model_Standby& s) { s.is_connected = true; });
    // A crash; a start; and the end of the replay of its own WAL.
    event(now.is_up,
          [](Model_Standby& s) { s = {s.stored, 0, std::nullopt, false, false, s.role}; });
    event(!now.is_up, [](Model_Standby& s) { s.is_up = true; });
    event(now.is_up && !now.received && now.replayed == now.stored,
          [](Model_Standby& s) { s.received = 0; });
  }

  Standby_Wal answer_of(const Model_Cluster& cluster, std::size_t index) const {
    const Model_Standby& standby = cluster.standbys[index];
    Standby_Wal wal{name_of_standby(index), standby.received, standby.replayed, "n1",
                    standby.is_connected};
    if (lacks(Loss_Rule::none_hears_primary)) wal.hears_primary = false;
    if (lacks(Loss_Rule::replayed_counts_too)) wal.replayed = 0;
    if (lacks(Loss_Rule::replaying_standby_does_not_count)) wal.received = wal.received.value_or(0);
    return wal;
  }

  // `answering`: a bit for each standby that the candidate reaches.
  bool is_approved(const Model_Cluster& cluster, std::size_t candidate, unsigned answering) const {
    Election election{answer_of(cluster, candidate), {}, synchronous_};
    for (std::size_t i = 0; i < cluster.standbys.size(); ++i) {
      if (i == candidate || !cluster.standbys[i].is_up || (answering >> i & 1U) == 0) continue;
      Standby_Wal& other = election.others.emplace_back(answer_of(cluster, i));
      if (lacks(Loss_Rule::none_has_more) && other.received) other.received = other.replayed = 0;
    }
    if (lacks(Loss_Rule::enough_standbys_answer))
      election.synchronous.needed = std::ssize(cluster.standbys);
    return find_veto(0, election).empty();
  }

  void step_failover(const Model_Cluster& cluster, std::size_t index) {
    const Model_Standby& now = cluster.standbys[index];
    if (!now.is_up || now.role == Role::promoted || now.role == Role::follower) return;
    Model_Cluster next = cluster;
    Model_Standby& changed = next.standbys[index];
    if (const Model_Standby* promoted = cluster.with_role(Role::promoted)) {
      const Lsn fork = promoted->stored;
      const Lsn seen_end =
          lacks(Loss_Rule::follower_keeps_received_wal) ? 0 : now.received.value_or(0);
      if (has_wal_past_fork(now.replayed, seen_end, fork)) return;
      // A running WAL receiver starts again where replay stands, and overwrites the rest.
      const bool drops_wal = now.received && now.replayed < fork;
      changed = {
          drops_wal ? std::min(now.stored, fork) : now.stored, 0, 0, true, false, Role::follower};
      return reach(next);
    }
    if (now.role != Role::approved && cluster.with_role(Role::approved)) return;
    changed = {now.stored, 0, 0, true, false, Role::promoted};
    reach(next);
    if (now.role == Role::approved) return;
    changed = now;
    changed.role = Role::approved;
    next.has_approval = true;
    for (unsigned answering = 0; answering < 1U << cluster.standbys.size(); ++answering) {
      if (is_approved(cluster, index, answering)) return reach(next);
    }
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
