// The promises of Election_Judge, over seeded sequences of crashes, stops, starts, boots and
// restarts of either daemon. Judges come and go as in repeated elections, and only the records
// outlive them. One promise is about commits and one about downtime, and a change for either can
// break the other, so check_both_promises() judges each sequence by both.

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <random>
#include <string>
#include <utility>

#include "cluster/failover/validation.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("repmgrd");

namespace {

constexpr unsigned veto_seeds = 400;
constexpr Time judgement_interval = 500ms;

// The primary n1, which may have a transaction that the standbys n2 and n3 lack. Their repmgrd last
// saw it at the time zero.
class Veto_Sequence {
 public:
  explicit Veto_Sequence(unsigned seed)
      : random_(seed),
        times_(times_for(std::array{8s, 15s, 30s, 60s}.at(seed % 4)).value()),
        judge_(times_),
        story_("seed " + std::to_string(seed)) {}

  Time now() const { return now_; }
  Time patience() const { return times_.restart_patience(); }
  const std::string& story() const { return story_; }
  bool one_in(unsigned count) { return random_() % count == 0; }
  Time up_to(Time longest) { return longest * static_cast<int>(random_() % 101) / 100; }

  // Whether the primary is dead, or its host is off, and the daemons can know that.
  bool is_visibly_lost() const {
    const bool is_dead = server_ == Server::stopped && !was_shut_down_ && has_daemon_seen_server();
    return now_ >= winners_daemon_start_ && (now_ < boot_ || is_dead);
  }
  bool have_daemons_settled() const {
    const bool is_primary_settled = now_ < boot_ || now_ >= primarys_daemon_start_ + 5s;
    return is_primary_settled && now_ >= winners_daemon_start_ + 5s;
  }

  bool lacks_transaction() const { return now_ < caught_up_; }
  bool is_winner_known_to_have_all() const { return can_compare() && !lacks_transaction(); }
  bool is_shutdown_known() const { return was_shut_down_ && can_compare(); }
  Time since_failure() const { return now_ - failed_; }
  // Whether the winner sees a shutdown whose last WAL has arrived no longer ago than `time`.
  bool has_wal_arrived_within(Time time) const {
    return is_streaming() && time_since_wal() <= time;
  }
  // After this time without WAL, the judge must take the stream for ended.
  Time longest_gap_in_wal() const { return (times_.monitor + 1) * 1s; }

  // The standbys have everything, get it during a shutdown, get only a part of it, or get nothing.
  void draw_replication() {
    if (one_in(4)) return note("replication is broken");
    last_wal_ = one_in(2) ? 0s : up_to(2 * patience() + 90s);
    if (!one_in(3)) caught_up_ = one_in(2) ? 0s : *last_wal_;
    note("a shutdown would send WAL until " + describe_duration(*last_wal_) +
         (caught_up_ == Time::max() ? "" : ", all commits by " + describe_duration(caught_up_)));
  }

  void set_max_loss() {
    note("--max-loss vetoes what the judge approves");
    has_max_loss_ = true;
  }

  void let_records_expire() {
    note("the records expire");
    for (Standby& standby : standbys_) standby.record.reset();
  }

  void leave_past_veto() {
    note("a veto has stood before the standbys last saw n1");
    winner().record = {-up_to(30s), Veto_Cause::primary_in_use};
  }

  void shut_down() {
    failed_ = now_;
    was_shut_down_ = true;
    change_server(Server::stopping, "a shutdown begins");
  }

  void fail() {
    if (one_in(2)) return shut_down();
    failed_ = now_;
    if (one_in(3)) return reset_host();
    if (one_in(2)) return change_server(Server::starting, "a backend crashes");
    change_server(Server::stopped, "the server is killed");
  }

  // Now and then, something happens to a primary that is down. Its server never comes up.
  void disturb() {
    if (!one_in(calm_)) return;
    if (one_in(30)) restart_a_daemon();
    if (one_in(300)) reset_host();
    if (!one_in(30)) return;
    if (server_ == Server::stopped) return change_server(Server::starting, "a start begins");
    change_server(Server::stopped, "the server exits");
  }

  void restart_a_daemon() {
    const bool is_winners = one_in(2);
    Time& start = is_winners ? winners_daemon_start_ : primarys_daemon_start_;
    start = std::max(start, now_ + up_to(patience()));
    note(std::string(is_winners ? "the winner's" : "n1's") + " daemon is away until " +
         describe_duration(start));
  }

  void change_winner() {
    note("the other standby wins");
    std::swap(standbys_[0], standbys_[1]);
    judge_ = Election_Judge(times_);
  }

  void come_back() { change_server(Server::up, "the server is up"); }
  void pass(Time time) { now_ += time; }

  // The next judgement, which is recorded as prolong_veto() has it recorded.
  Validation::Result judge() {
    pass(judgement_interval);
    const Validation validation = judge_.judge(evidence(), now_);
    if (!validation.reason.empty() && !validation.keeps_record)
      winner().record = {now_, validation.cause};
    if (has_max_loss_ && validation.result == Validation::Result::approved &&
        !validation.keeps_record && is_shutdown_known()) {
      winner().record = {now_, Veto_Cause::loss};
    }
    if (validation.result != Validation::Result::pending || one_in(8))
      judge_ = Election_Judge(times_);
    return validation.result;
  }
  bool approves() { return judge() == Validation::Result::approved; }

 private:
  struct Record {
    Time written;
    Veto_Cause cause;
  };
  struct Standby {
    std::string name;
    std::optional<Record> record = {};
  };

  Standby& winner() { return standbys_.front(); }
  void note(const std::string& event) { story_ += "\n" + describe_duration(now_) + ": " + event; }
  bool has_daemon_seen_server() const {
    return server_ == Server::up || primarys_daemon_start_ < failed_;
  }

  bool can_compare() const { return has_daemon_seen_server() && now_ >= winners_daemon_start_; }
  bool is_streaming() const { return last_wal_ && server_ == Server::stopping; }
  Time time_since_wal() const { return std::max(now_ - last_wal_.value(), Time::zero()); }

  void change_server(Server server, const std::string& event) {
    if (server != Server::stopping && lacks_transaction()) caught_up_ = Time::max();
    server_ = server;
    note(event);
  }

  void reset_host() {
    primarys_daemon_start_ = boot_ = now_ + up_to(patience());
    change_server(Server::starting, "the host is off until " + describe_duration(boot_));
  }

  Node_Status report_of_primary() const {
    Node_Status report;
    report.row.name = "n1";
    if (now_ < primarys_daemon_start_) {
      report.error = now_ < boot_ ? Cause::timed_out : Cause::refused;
      return report;
    }
    report.answered = true;
    report.server = server_;
    report.uptime = now_ - primarys_daemon_start_;
    if (has_daemon_seen_server()) {
      report.last_position = 200;
      report.transactions = Transactions{705, 705};
    }
    if (server_ == Server::up) {
      report.decision.state = report.uptime < 3s ? State::unknown : State::primary;
      return report;
    }
    report.decision.state = State::down;
    report.time_in_state = std::min(report.uptime, now_ - failed_);
    report.notes.end.was_shut_down = was_shut_down_ && has_daemon_seen_server();
    return report;
  }

  Node_Status report_of(const Standby& standby, Time uptime) const {
    Node_Status report;
    report.row.name = standby.name;
    report.answered = true;
    report.decision.state = State::standby;
    report.primary = "n1";
    report.uptime = uptime;
    report.transactions = lacks_transaction() ? Transactions{700, 700} : Transactions{705, 705};
    report.notes.upstream_seen = in_seconds(now_);
    if (const std::optional<Record>& record = standby.record)
      report.veto = Veto_Record{.cause = record->cause, .ago = now_ - record->written};
    return report;
  }

  Election_Evidence evidence() const {
    const auto& [self, sibling] = standbys_;
    Election_Evidence evidence{.self = {.name = self.name, .primary = "n1", .in_recovery = true}};
    evidence.self.unseen = std::chrono::floor<std::chrono::seconds>(now_);
    const bool is_cut_off = failed_ > 0s;
    if (!is_cut_off && now_ >= boot_ && server_ != Server::stopped)
      evidence.primary = Primary_Answer::rejects;
    if (is_streaming()) evidence.since_new_wal = time_since_wal();
    if (self.record && self.record->cause == Veto_Cause::primary_in_use)
      evidence.since_in_use = now_ - self.record->written;
    if (now_ < winners_daemon_start_) return evidence;
    evidence.reports = {report_of_primary(), report_of(self, now_ - winners_daemon_start_),
                        report_of(sibling, 1h)};
    return evidence;
  }

  std::mt19937 random_;
  Repmgrd_Times times_;
  Election_Judge judge_;
  std::string story_;
  std::array<Standby, 2> standbys_ = {{{"n2"}, {"n3"}}};  // the winner first
  Server server_ = Server::up;
  // In a calm sequence, the daemons often live to see the deadline.
  unsigned calm_ = one_in(2) ? 1 : 5;
  bool was_shut_down_ = false, has_max_loss_ = false;
  std::optional<Time> last_wal_;  // none: the standbys do not stream
  Time caught_up_ = Time::max();  // from then on, they have all transactions
  Time now_{}, failed_ = Time::max();
  // While one of these is in the future, that host or daemon is away.
  Time boot_ = -1h, primarys_daemon_start_ = -1h, winners_daemon_start_ = -1h;
};

// Clients use n1 behind a firewall, until a veto stands. Returns the time of that veto. repmgrd
// then takes a while to repeat its election.
Time let_veto_stand(Veto_Sequence& sequence) {
  sequence.pass(sequence.patience() + sequence.up_to(5min));
  Validation::Result result = Validation::Result::pending;
  while (result == Validation::Result::pending) result = sequence.judge();
  REQUIRE(result == Validation::Result::vetoed);
  const Time last_use = sequence.now();
  sequence.pass(sequence.up_to(sequence.patience()));
  return last_use;
}

// Lets the primary fail, and judges until long after any deadline. An approval does not end the
// sequence, because the election may as well have come later. `deadline`: of the veto that stands.
void check_both_promises(Veto_Sequence& sequence, std::optional<Time> deadline) {
  using Result = Validation::Result;
  const Time patience = sequence.patience(), duration_of_veto = patience + 1min;
  // repmgrd counts in whole seconds.
  const Time end_of_patience = sequence.now() + patience + (deadline ? 0s : 1s);
  if (sequence.one_in(3)) sequence.set_max_loss();
  sequence.fail();
  while (sequence.since_failure() < patience + 2 * duration_of_veto) {
    // repmgrd takes some seconds to repeat its election.
    if (sequence.now() > end_of_patience && sequence.one_in(3)) sequence.pass(sequence.up_to(10s));
    sequence.disturb();
    const bool has_had_time = sequence.since_failure() >= duration_of_veto;
    if (has_had_time && sequence.now() > deadline && sequence.one_in(20))
      sequence.let_records_expire();
    const Result result = sequence.judge();
    const Time now = sequence.now();
    INFO(sequence.story(), "\njudged at ", describe_duration(now));

    const bool earns_veto = !deadline && sequence.is_shutdown_known() &&
                            sequence.lacks_transaction() &&
                            sequence.since_failure() < duration_of_veto;
    if (earns_veto && result == Result::vetoed) deadline = now + duration_of_veto;
    const bool stands = earns_veto || now < deadline;
    const bool can_deliver = sequence.lacks_transaction() && !sequence.is_visibly_lost();
    if ((stands && can_deliver) || sequence.has_wal_arrived_within(1s))
      REQUIRE_MESSAGE(result != Result::approved, "commits are lost");

    const bool is_needless = sequence.is_visibly_lost() || sequence.is_winner_known_to_have_all();
    const bool has_ended = !stands || (is_needless && sequence.have_daemons_settled());
    const bool is_due = now >= end_of_patience || sequence.is_visibly_lost();
    if (has_ended && is_due && !sequence.has_wal_arrived_within(sequence.longest_gap_in_wal()))
      REQUIRE_MESSAGE(result == Result::approved, "the failover is late");
    // Without a report, a judge cannot tell a shutdown's new record from a recent sign of use.
    const bool is_record_new = now + 1min < deadline && !sequence.is_shutdown_known();
    if (now >= end_of_patience && !is_record_new) REQUIRE(result != Result::pending);
  }
}

}  // namespace

TEST_CASE("a clean shutdown gets one time to deliver its commits, and no other failure gets any") {
  for (unsigned seed = 0; seed < veto_seeds; ++seed) {
    Veto_Sequence sequence(seed);
    if (sequence.one_in(2)) sequence.leave_past_veto();
    sequence.draw_replication();
    check_both_promises(sequence, std::nullopt);
  }
}

TEST_CASE("a standing veto ends on evidence or at its deadline, and at no other time") {
  for (unsigned seed = 0; seed < veto_seeds; ++seed) {
    Veto_Sequence sequence(seed);
    check_both_promises(sequence, let_veto_stand(sequence) + sequence.patience() + 1min);
  }
}

TEST_CASE("a standing veto outlasts any number of restarts, also if the winner changes") {
  for (unsigned seed = 0; seed < veto_seeds / 8; ++seed) {
    Veto_Sequence sequence(seed);
    const auto must_stand_until = [&](Time end) {
      while (sequence.now() + judgement_interval < end) {
        if (sequence.approves())
          FAIL(sequence.story(), "\napproved at ", describe_duration(sequence.now()));
      }
    };
    for (int restart = 0; restart < 4; ++restart) {
      const Time deadline = let_veto_stand(sequence) + sequence.patience() + 1min;
      if (sequence.one_in(2)) {
        sequence.restart_a_daemon();
        must_stand_until(deadline + 5s);
        continue;
      }
      sequence.shut_down();
      must_stand_until(sequence.now() + sequence.up_to(1min));
      if (sequence.one_in(2)) sequence.change_winner();
      must_stand_until(deadline);
      sequence.come_back();
    }
  }
}

TEST_SUITE_END();
