#include "prove/lost_span.hpp"

#include <algorithm>
#include <array>
#include <compare>
#include <deque>
#include <ranges>
#include <set>
#include <utility>
#include <vector>

#include "cluster/failover/failover_loss.hpp"
#include "cluster/failover/validation.hpp"

namespace primgr::prove {

namespace {

// Time passes in ticks. One is within the limit, and two are not. A lease lasts for one, and no
// election comes sooner.
constexpr Time tick_length = 3s;
constexpr int last_running_tick = 2, late_election_tick = 20, ticks_of_restart = 2;

Time duration_of(int ticks) {
  return ticks * tick_length;
}

// The position after the n-th record is n.
struct Wal_Record {
  // An inner commit lies between the bounds of a snapshot, and moves neither.
  enum class Kind { commit, inner_commit, no_commit };

  int flushed_at = 0;
  Kind kind = Kind::commit;

  auto operator<=>(const Wal_Record&) const = default;
};

// What the primary's daemon has read from its server.
struct Reading {
  int at = 0;
  Lsn position = 0;

  auto operator<=>(const Reading&) const = default;
};

struct Heard_Reading {
  Reading reading = {};
  int asked_at = 0;
  bool had_quorum = true;

  auto operator<=>(const Heard_Reading&) const = default;
};

// A request for a vote. The voter cannot tell its delay, so it takes the reading for a new one.
struct Received_Request {
  Reading reading = {};
  int at = 0;

  auto operator<=>(const Received_Request&) const = default;
};

struct Recorded_Veto {
  Reading reading = {};
  int at = 0;

  auto operator<=>(const Recorded_Veto&) const = default;
};

struct Follower {
  Lsn stored = 0;
  std::optional<Reading> remembered = {};  // by its daemon
  std::vector<Heard_Reading> heard = {};   // since its daemon and its server have started
  std::optional<Recorded_Veto> veto = {};
  bool has_restarted_server = false;             // since the failure
  bool has_heard_downtime = false;               // that of the primary's restart
  std::optional<Received_Request> request = {};  // the last one since the last answer

  auto operator<=>(const Follower&) const = default;
};

enum class Failure { none, crash, lost_host };

struct Timed_Cluster {
  int now = 0;
  std::vector<Wal_Record> wal = {};
  bool has_old_transaction = false;     // that is running all the time
  std::optional<Reading> reading = {};  // the last one; none: that daemon has restarted, or is lost
  std::optional<int> primary_until = {};  // when it has lost its quorum, or has failed
  std::optional<int> restarted_at = {};   // the end of its downtime
  Failure failure = Failure::none;
  std::array<Follower, 2> followers = {};

  auto operator<=>(const Timed_Cluster&) const = default;

  bool has_restart_between(int from, int to) const {
    return restarted_at && from < *restarted_at && *restarted_at <= to;
  }

  // Of the first commit beyond that position, and up to `end`.
  std::optional<int> time_of_first_commit(Lsn beyond, Lsn end) const {
    for (Lsn position = beyond; position < end; ++position) {
      if (wal[position].kind != Wal_Record::Kind::no_commit) return wal[position].flushed_at;
    }
    return std::nullopt;
  }
};

std::string name_of_follower(std::size_t index) {
  return "n" + std::to_string(index + 2);
}

class Span_Model {
 public:
  explicit Span_Model(const Span_Scope& scope) : scope_(scope) {}

  Span_Search search() {
    reach({});
    if (has(wal_without_commits)) reach({.has_old_transaction = true});
    while (!queue_.empty() && result_.violation.empty()) {
      const Timed_Cluster cluster = std::move(queue_.front());
      queue_.pop_front();
      step_restarts(cluster);
      if (cluster.failure == Failure::none) {
        check_forecast(cluster);
        step_primary(cluster);
        step_followers(cluster);
      } else {
        step_elections(cluster);
      }
    }
    result_.states = seen_.size();
    return result_;
  }

 private:
  bool lacks(Span_Rule rule) const { return scope_.left_out == rule; }
  bool has(Span_Events event) const { return (scope_.events & event) != 0; }

  void reach(Timed_Cluster cluster) {
    if (seen_.insert(cluster).second) queue_.push_back(std::move(cluster));
  }

  void step(const Timed_Cluster& cluster, bool is_possible, const auto& change) {
    if (!is_possible) return;
    Timed_Cluster next = cluster;
    change(next);
    reach(std::move(next));
  }

  // ---- what the daemons report

  std::optional<Transactions> transactions_at(const Timed_Cluster& cluster, Lsn position) const {
    if (lacks(Span_Rule::wal_without_commits_is_no_loss)) return std::nullopt;
    std::uint64_t xmax = 3;
    for (Lsn i = 0; i < position; ++i)
      xmax += cluster.wal[i].kind == Wal_Record::Kind::commit ? 1 : 0;
    const bool shows_old =
        cluster.has_old_transaction && !lacks(Span_Rule::running_transaction_proves_nothing);
    return Transactions{shows_old ? 1 : xmax, xmax};
  }

  // As Core_Step::watch_staleness() feeds it.
  Staleness flushed_wal_of(const Timed_Cluster& cluster, const Follower& standby) const {
    Staleness flushed_wal;
    flushed_wal.holds(standby.stored, standby.stored, 1);
    Primary_Downtime downtime;
    const auto hear_down = [&](int from, int to) {
      for (int at = from; at <= to; ++at) downtime.reported_down(duration_of(at), tick_length);
    };
    int last_run = 0;
    const auto hear_running = [&](int at) {
      const bool has_heard = standby.has_heard_downtime && !lacks(Span_Rule::downtime_is_no_loss);
      const int restart = cluster.restarted_at.value_or(0);
      if (has_heard && cluster.has_restart_between(std::exchange(last_run, at), at))
        hear_down(restart - ticks_of_restart, restart);
      downtime.reported_running(duration_of(at), 1, flushed_wal);
    };
    for (const auto& [reading, asked_at, had_quorum] : standby.heard) {
      const int read_at = lacks(Span_Rule::span_begins_at_reading) ? asked_at : reading.at;
      flushed_wal.reported(duration_of(read_at), reading.position, 1);
      hear_running(read_at);
    }
    if (const std::optional<Received_Request>& request = standby.request) {
      hear_running(request->at);
      if (lacks(Span_Rule::request_proves_no_freshness))
        flushed_wal.reported(duration_of(request->at), request->reading.position, 1);
    }
    if (cluster.failure == Failure::crash)
      hear_down(cluster.primary_until.value_or(0), cluster.now);
    if (lacks(Span_Rule::only_downtime_before_position_counts)) hear_running(cluster.now);
    return flushed_wal;
  }

  Lag lag_of(const Timed_Cluster& cluster, const Follower& standby) const {
    Staleness staleness;
    for (const auto& [reading, asked_at, had_quorum] : standby.heard) {
      if (had_quorum) staleness.reported(duration_of(asked_at), reading.position, 1);
    }
    staleness.holds(standby.stored, standby.stored, 1);
    const Time now = duration_of(cluster.now);
    if (cluster.primary_until) staleness.no_primary({duration_of(*cluster.primary_until + 1), now});
    Lag lag{.stale = staleness.at(now), .received_age = flushed_wal_of(cluster, standby).at(now)};
    if (lacks(lag.stale ? Span_Rule::long_span_is_refused : Span_Rule::unknown_span_is_too_long))
      lag.stale = 0s;
    if (lacks(Span_Rule::span_ends_at_last_position)) lag.received_age.reset();
    if (lacks(Span_Rule::age_of_data_is_a_bound)) lag.stale.reset();
    return lag;
  }

  static Primary_Position position_of(const Reading& reading, int now) {
    return {"n1", reading.position, duration_of(now - reading.at)};
  }

  std::optional<Veto_Record> record_of(const Timed_Cluster& cluster, const Follower& node) const {
    if (!node.veto || lacks(Span_Rule::veto_records_position)) return std::nullopt;
    return Veto_Record{.ago = duration_of(cluster.now - node.veto->at),
                       .primary_position = position_of(node.veto->reading, node.veto->at)};
  }

  // Since its repmgrd has seen the primary, which was before any veto.
  std::optional<Time> time_unseen(const Timed_Cluster& cluster, const Follower& node) const {
    if (!node.has_restarted_server) return duration_of(cluster.now);
    if (lacks(Span_Rule::record_outlasts_restart_of_server)) return 0s;
    return std::nullopt;
  }

  Node_Status report_of_primary(const Timed_Cluster& cluster) const {
    Node_Status node;
    node.row = {.id = 1, .name = "n1", .type = "primary"};
    node.answered = cluster.failure != Failure::lost_host;
    if (!cluster.reading) return node;
    node.primary_position = position_of(*cluster.reading, cluster.now);
    node.last_position = cluster.reading->position;
    node.transactions = transactions_at(cluster, cluster.reading->position);
    if (cluster.failure != Failure::none) return node;
    node.server = Server::up;
    node.decision.state = State::primary;
    node.position = node.last_position;
    for (std::size_t i = 0; i < scope_.standbys; ++i) {
      const Lsn unsent = cluster.reading->position - cluster.followers.at(i).stored;
      node.replication.standbys.push_back({name_of_follower(i), "", "", "", {}, {}});
      node.replication.standbys.back().unsent = unsent;
    }
    return node;
  }

  std::vector<Node_Status> reports_of(const Timed_Cluster& cluster) const {
    std::vector<Node_Status> nodes;
    nodes.reserve(1 + cluster.followers.size());
    nodes.push_back(report_of_primary(cluster));
    for (std::size_t i = 0; i < cluster.followers.size(); ++i) {
      const Follower& follower = cluster.followers.at(i);
      Node_Status& node = nodes.emplace_back();
      node.row = {.id = static_cast<int>(i) + 2, .name = name_of_follower(i), .type = "witness"};
      node.answered = true;
      node.primary = "n1";
      if (follower.remembered)
        node.primary_position = position_of(*follower.remembered, cluster.now);
      if (const auto& request = follower.request;
          request && !lacks(Span_Rule::request_states_position))
        node.stated_position = position_of({request->at, request->reading.position}, cluster.now);
      if (i >= scope_.standbys) continue;
      node.row.type = "standby";
      node.decision.state = State::standby;
      node.position = follower.stored;
      node.transactions = transactions_at(cluster, follower.stored);
      node.lag = lag_of(cluster, follower);
      node.veto = record_of(cluster, follower);
      if (const auto unseen = time_unseen(cluster, follower))
        node.notes.upstream_seen = in_seconds(*unseen);
    }
    return nodes;
  }

  // `has_reports`: the winner's daemon answers.
  Wal_Account account_of(const Timed_Cluster& cluster, std::size_t winner, bool has_reports) const {
    const Follower& self = cluster.followers.at(winner);
    Election_Evidence evidence{.self = {.name = name_of_follower(winner),
                                        .primary = "n1",
                                        .unseen = time_unseen(cluster, self),
                                        .received = self.stored},
                               .last_veto = record_of(cluster, self)};
    if (has_reports) evidence.reports = reports_of(cluster);
    Wal_Account account = election_account(evidence);
    for (Standby_Wal& other : account.standbys) {
      if (other.name == evidence.self.name) continue;
      if (lacks(Span_Rule::other_standby_vouches)) other.freshness = {};
      if (lacks(Span_Rule::only_less_wal_vouches)) other.replayed = 0;
    }
    return account;
  }

  static bool is_vetoed(const Wal_Account& account, std::size_t winner) {
    return !find_veto(any_loss, account, account.at(name_of_follower(winner))).empty();
  }

  // ---- the properties

  static std::optional<Reading> last_known(const Timed_Cluster& cluster, std::size_t winner,
                                           bool has_reports) {
    std::optional<Reading> last = has_reports ? cluster.reading : std::nullopt;
    for (std::size_t i = 0; i < cluster.followers.size(); ++i) {
      const Follower& node = cluster.followers.at(i);
      if (has_reports) last = std::max(last, node.remembered);
      if (has_reports && node.request) last = std::max(last, std::optional(node.request->reading));
      if (node.veto && (has_reports || i == winner))
        last = std::max(last, std::optional(node.veto->reading));
    }
    return last;
  }

  // By what the daemons have read and heard.
  bool is_evidently_within_limit(const Timed_Cluster& cluster, const Follower& winner,
                                 const Reading& known) const {
    const bool shows_all_commits = cluster.reading && !cluster.has_old_transaction;
    if (shows_all_commits && !cluster.time_of_first_commit(winner.stored, known.position))
      return true;
    int known_at = known.at;
    for (const Follower& node : cluster.followers)
      known_at = std::max(known_at, node.request.value_or({}).at);
    for (std::size_t i = 0; i < scope_.standbys; ++i) {
      const Follower& other = cluster.followers.at(i);
      const int last_heard =
          std::max(other.remembered.value_or({}).at, other.request.value_or({}).at);
      const auto is_late_enough = [&](const Heard_Reading& heard) {
        const bool knows_downtime =
            other.has_heard_downtime && cluster.has_restart_between(heard.reading.at, last_heard);
        return heard.reading.position <= other.stored &&
               (known_at - heard.reading.at - (knows_downtime ? ticks_of_restart : 0) <= 1 ||
                (heard.had_quorum && heard.asked_at == cluster.primary_until));
      };
      if (other.stored <= winner.stored && std::ranges::any_of(other.heard, is_late_enough))
        return true;
    }
    const Lsn most = std::ranges::max(cluster.followers, {}, &Follower::stored).stored;
    return std::max(known.position, most) <= winner.stored;
  }

  void check_approval(const Timed_Cluster& cluster, const Follower& winner, const Reading& known) {
    const std::optional<int> first = cluster.time_of_first_commit(winner.stored, known.position);
    if (!first) return;
    ++result_.approved_losses;
    const int last = std::min(known.at, cluster.primary_until.value_or(0));
    const int downtime = cluster.has_restart_between(*first, last) ? ticks_of_restart : 0;
    if (duration_of(last - *first - downtime) > 5s)
      result_.violation = "an approved standby lacks the known commits of more than five seconds";
  }

  static Timed_Cluster after(Failure failure, Timed_Cluster cluster) {
    cluster.failure = failure;
    cluster.primary_until = cluster.primary_until.value_or(cluster.now);
    if (failure == Failure::lost_host) cluster.reading.reset();
    ++cluster.now;
    return cluster;
  }

  // A forecast is about a failure now, so it is compared only while all reports are current.
  void check_forecast(const Timed_Cluster& cluster) {
    const Reading present{cluster.now, cluster.wal.size()};
    const auto is_current = [&](const Follower& node) { return node.remembered == present; };
    if (has(late_answers) || cluster.primary_until || cluster.reading != present ||
        !std::ranges::all_of(cluster.followers, is_current))
      return;
    const std::vector<Node_Status> nodes = reports_of(cluster);
    const auto standbys = std::views::iota(std::size_t{0}, scope_.standbys);
    // A standby that lacks little is not accused before its daemon has measured anything.
    if (std::ranges::any_of(standbys, [&](std::size_t i) { return !nodes[i + 1].lag.stale; }))
      return;
    const Primary_Host host = lacks(Span_Rule::forecast_ignores_transactions)
                                  ? Primary_Host::as_reported
                                  : Primary_Host::may_be_lost;
    const bool is_foreseen = std::ranges::none_of(
        standbys, [&](std::size_t i) { return find_loss_veto(nodes, nodes[i + 1], host).empty(); });
    const auto follows = [&](Failure failure) {
      return std::ranges::all_of(standbys, [&](std::size_t i) {
        return is_vetoed(account_of(after(failure, cluster), i, true), i);
      });
    };
    if (follows(Failure::lost_host) != is_foreseen || (follows(Failure::crash) && !is_foreseen))
      result_.violation = "the forecast does not say what the veto does";
  }

  // ---- what happens

  void step_primary(const Timed_Cluster& cluster) {
    using Kind = Wal_Record::Kind;
    const auto write = [&](bool is_possible, Kind kind) {
      step(cluster, is_possible && cluster.wal.size() < scope_.records, [&](Timed_Cluster& c) {
        c.wal.push_back({c.now, kind});
      });
    };
    write(!cluster.primary_until, Kind::commit);
    write(!cluster.primary_until && cluster.has_old_transaction, Kind::inner_commit);
    write(has(wal_without_commits) || cluster.primary_until, Kind::no_commit);
    step(cluster, !cluster.reading || cluster.reading->at < cluster.now, [](Timed_Cluster& c) {
      c.reading = {c.now, c.wal.size()};
    });
    step(cluster, cluster.now < last_running_tick + (cluster.restarted_at ? ticks_of_restart : 0),
         [](Timed_Cluster& c) { ++c.now; });
    for (const bool is_heard : {false, true}) {
      step(cluster, has(primary_restarts) && !cluster.restarted_at, [&](Timed_Cluster& c) {
        c.restarted_at = c.now += ticks_of_restart;
        c.followers.front().has_heard_downtime = is_heard;
      });
    }
    step(cluster, has(quorum_ends) && !cluster.primary_until,
         [](Timed_Cluster& c) { c.primary_until = c.now; });
    reach(after(Failure::crash, cluster));
    reach(after(Failure::lost_host, cluster));
  }

  void step_followers(const Timed_Cluster& cluster) {
    const Reading reading = cluster.reading.value_or({});
    const bool is_answered =
        cluster.reading && cluster.now - reading.at <= (has(late_answers) ? 1 : 0);
    for (std::size_t i = 0; i < cluster.followers.size(); ++i) {
      const Follower& node = cluster.followers.at(i);
      const bool is_standby = i < scope_.standbys;
      step(cluster, is_standby && node.stored < cluster.wal.size(),
           [&](Timed_Cluster& c) { ++c.followers.at(i).stored; });
      const bool is_due = node.heard.empty() || node.heard.back().asked_at < cluster.now;
      step(cluster, is_answered && is_due, [&](Timed_Cluster& c) {
        Follower& asker = c.followers.at(i);
        asker.remembered = reading;
        asker.request.reset();
        if (is_standby) asker.heard.push_back({reading, c.now, !c.primary_until});
      });
      step(cluster, has(vote_requests) && cluster.reading, [&](Timed_Cluster& c) {
        c.followers.at(i).request = {reading, c.now};
      });
    }
  }

  // Before the failure, a restart is the same as not having asked yet.
  void step_restarts(const Timed_Cluster& cluster) {
    if (cluster.failure == Failure::none) return;
    step(cluster, has(daemons_restart), [](Timed_Cluster& c) { c.reading.reset(); });
    for (std::size_t i = 0; i < cluster.followers.size(); ++i) {
      step(cluster, has(daemons_restart), [&](Timed_Cluster& c) {
        c.followers.at(i).remembered.reset();
        c.followers.at(i).request.reset();
        c.followers.at(i).heard.clear();
      });
      step(cluster, has(servers_restart) && i < scope_.standbys, [&](Timed_Cluster& c) {
        c.followers.at(i).has_restarted_server = true;
        c.followers.at(i).heard.clear();
      });
    }
  }

  void step_elections(const Timed_Cluster& cluster) {
    step(cluster, true, [](Timed_Cluster& c) { c.now = late_election_tick; });
    for (std::size_t i = 0; i < scope_.standbys; ++i) {
      hold_election(cluster, i, true);
      if (cluster.followers.at(i).veto) hold_election(cluster, i, false);
    }
  }

  void hold_election(const Timed_Cluster& cluster, std::size_t index, bool has_reports) {
    const Follower& winner = cluster.followers.at(index);
    const Wal_Account account = account_of(cluster, index, has_reports);
    const Reading known = last_known(cluster, index, has_reports).value_or({});
    if (!is_vetoed(account, index)) return check_approval(cluster, winner, known);
    ++result_.vetoes;
    if (has_reports && is_evidently_within_limit(cluster, winner, known))
      result_.violation = "a standby is vetoed although it is evidently within the limit";
    step(cluster, has(daemons_restart), [&](Timed_Cluster& c) {
      const int read_at = c.now - static_cast<int>(account.primary.age / tick_length);
      c.followers.at(index).veto = {{read_at, account.primary.end.value_or(0)}, c.now};
    });
  }

  const Span_Scope scope_;
  std::set<Timed_Cluster> seen_;
  std::deque<Timed_Cluster> queue_;
  Span_Search result_;
};

}  // namespace

Span_Search search_lost_span(const Span_Scope& scope) {
  return Span_Model(scope).search();
}

}  // namespace primgr::prove
