// `make second-events`: a second event inside a failover, while a client writes without a pause.
//
// A round passes if all of this holds:
// - With --setup, writes resume without an operator, unless a guarantee demands one or repmgrd
//   cannot hold an election. Only a new session counts.
// - Where the veto must stand, no standby is promoted, and --status gives the way out.
// - While writes are down, --status never offers only an overdue wait.
// - The steps of --status make the cluster HEALTHY.
// - No commit is lost beyond the guarantee or --max-loss, and primgr has counted those that are
// lost.
// - A clean restart loses no commit, although the standbys lag or cannot replicate.
// - The next crash of the primary ends in a failover.

#include <doctest/doctest.h>

#include <algorithm>
#include <cmath>
#include <csignal>
#include <filesystem>
#include <future>
#include <iomanip>
#include <iostream>
#include <iterator>
#include <limits>
#include <map>
#include <regex>
#include <sstream>

#include "base/text.hpp"
#include "base/time.hpp"
#include "tests/lab/lost_commits.hpp"
#include "tests/lab/robot_operator.hpp"
#include "tests/lab/second_events_draw.hpp"

namespace second_events {

namespace {

// All in seconds. The longest wait for the drawn step: a lost host is given up well within it.
constexpr double patience_for_step = 40;
// After the events, writes must resume within this time, which exceeds repmgrd's longest timeout.
constexpr double patience_for_writes = 75;
// An old primary that has returned may still be replaced, so they must then go on for a while.
constexpr double time_of_steady_writes = 4;
// An operator who is needed, or who has not run --setup, arrives after this time.
constexpr double time_until_operator = 20;

std::string in_seconds(double seconds) {
  std::ostringstream text;
  text << std::fixed << std::setprecision(1) << seconds << " s";
  return text.str();
}

void trace(const std::string& text) {
  std::cout << "  " + primgr::print_time() + " " + text + "\n" << std::flush;
}

// Whether one server has acknowledged rows all the time from `since` until now, and admits new
// clients. A busy machine makes the client wait for a moment.
bool has_served_since(const std::vector<Row>& rows, double since) {
  constexpr double longest_pause = 2;
  double later = seconds_now();
  const auto is_of_new_client = [&](const Row& row) {
    return row.is_of_new_session() && row.sent > later - longest_pause;
  };
  if (std::ranges::none_of(rows, is_of_new_client)) return false;
  for (auto row = rows.rbegin(); row != rows.rend(); ++row) {
    if (later - row->acknowledged > longest_pause || row->server != rows.back().server) break;
    if (row->acknowledged <= since) return true;
    later = row->acknowledged;
  }
  return false;
}

class Player {
 public:
  // `round` must outlive this object. Throws std::runtime_error, as does play().
  explicit Player(const Round& round) : round_(round), cluster_(round.scene, "") {}

  ~Player() {
    if (!round_.fault.clean_up.empty()) cluster_.lab().attempt(round_.fault.clean_up);
  }

  void play() {
    prepare();
    if (!round_.prelude.name.empty()) story.push_back(round_.prelude.name);
    apply(round_.prelude.actions);
    begin_fault();
    if (round_.rejoin) {
      interrupt_rejoin(*round_.rejoin);
    } else {
      interrupt_failover();
    }
    await_writes();
    judge_veto();
    const robot::Outcome outcome = act_as_operator();
    story.push_back("steps of --status: " + std::to_string(outcome.commands.size()));
    if (!outcome.failure.empty()) {
      failures.push_back("the steps do not suffice: " + outcome.failure + ". " +
                         outcome.last_advice);
    }
    const std::size_t lost = judge_losses(outcome.has_accepted_loss());
    if (!outcome.failure.empty()) return;
    judge_limit(outcome.has_accepted_loss());
    judge_report(lost, outcome.has_accepted_loss());
    crash_again(lost);
  }

  // Returns the directory.
  std::string keep_logs() const {
    const std::string directory =
        "build/logs-second-events-" + primgr::split(round_.scene.name, ' ').back();
    std::filesystem::remove_all(directory);
    cluster_.save_logs(directory);
    shell("cp " + lab_folder() + "/lab.log " + lab_folder() + "/*.journal " + directory);
    return directory;
  }

  std::vector<std::string> story;     // what has happened
  std::vector<std::string> failures;  // what does not hold

 private:
  void prepare() {
    std::vector<std::future<void>> hosts;
    for (const std::string& node : cluster_.remaining()) {
      addresses_[node] = cluster_.lab().address(node);
      hosts.push_back(std::async(std::launch::async, [this, node] { prepare_host(node); }));
    }
    for (std::future<void>& host : hosts) host.get();
    cluster_.apply("write 'CREATE TABLE written (n bigint PRIMARY KEY)'");
    writers_.emplace(cluster_.lab().hub());
    cluster_.apply("healthy");
    for (const std::string& node : cluster_.remaining())
      repmgrd_pids_[node] = primgr::whole_number(cluster_.lab().conf(node, "repmgrd_pid"));
    watch_.emplace(cluster_.remaining());
  }

  void prepare_host(const std::string& node) {
    // A host that loses power loses its journal.
    cluster_.apply("root@" + node + "# systemd-run -q -p StandardOutput=append:/run/lab/" + node +
                   ".journal journalctl -f -o short-precise");
    if (!round_.setup.empty()) cluster_.apply("root@" + node + "# primgr --setup " + round_.setup);
  }

  void apply(const Actions& actions) {
    for (const std::string& action : actions) {
      trace(action);
      if (action == await_comeback) {
        bring_primary_back();
      } else {
        cluster_.apply(action);
      }
    }
  }

  void bring_primary_back() {
    fault_.get();
    if (is_primary_back()) return;
    comeback_began_ = seconds_now();
    apply(round_.fault.comeback);
  }

  bool is_primary_back() const { return std::isfinite(comeback_began_); }

  void begin_fault() {
    if (round_.fault.is_session_idle) writers_->leave_session_idle();
    story.push_back(round_.fault.name);
    fault_began_ = seconds_now();
    fault_ = std::async(std::launch::async, [this] { apply(round_.fault.actions); });
  }

  void interrupt_failover() {
    const std::optional<std::string> node = await_step();
    const std::future<void> stall = node ? stall_repmgrd(*node) : std::future<void>();
    const std::string step = describe(round_.step);
    const std::string moment = !node           ? "no repmgrd " + step + ", and then "
                               : stall.valid() ? "when " + *node + " " + step + " and stalls, "
                                               : "when " + *node + " " + step + ", ";
    const Second_Event event = name_nodes(round_.event, node.value_or("n2"));
    story.push_back(moment + event.name);
    apply(event.actions);
    fault_.get();
  }

  void interrupt_rejoin(const Rejoin_Moment& moment) {
    fault_.get();
    apply({"writes 60"});
    successor_ = cluster_.read_status().real_primary;
    const auto named = [&](const Actions& actions) {
      return name_nodes({"", actions}, successor_).actions;
    };
    apply(named(moment.hold));
    rejoin_ = std::async(std::launch::async, [this] {
      const std::string command = "primgr --repair rejoin " + successor_ + " --yes";
      trace(command);
      const Ran ran = cluster_.type({"root", "n1", command});
      trace("the rejoin ends with " + std::to_string(ran.status) + ":\n" + ran.output);
    });
    apply(named(moment.await));
    if (moment.await.empty()) rejoin_.wait();
    was_rejoining_ = rejoin_.wait_for(0s) != std::future_status::ready;
    const Second_Event event = name_nodes(round_.event, successor_);
    story.push_back("when n1 " + moment.name + ", " + event.name);
    end_of_event_ = event.end;
    apply(event.actions);
    apply(named(moment.release));
  }

  // The first node that takes the drawn step. None: the fault has passed without it.
  std::optional<std::string> await_step() const {
    double deadline = seconds_now() + patience_for_step;
    for (; seconds_now() < deadline; std::this_thread::sleep_for(5ms)) {
      for (const Seen_Step& seen : watch_->seen(round_.step)) {
        if (seen.node != "n1" && seen.time > fault_began_) return seen.node;
      }
      if (round_.fault.comeback.empty() && fault_.wait_for(0s) == std::future_status::ready)
        deadline = std::min(deadline, seconds_now() + 3);
    }
    return std::nullopt;
  }

  // The result's destructor waits until repmgrd runs again.
  std::future<void> stall_repmgrd(const std::string& node) const {
    const std::optional<int> pid = repmgrd_pids_.at(node);
    if (round_.stall_seconds == 0 || !pid || ::kill(*pid, SIGSTOP) != 0) return {};
    return std::async(std::launch::async, [pid, seconds = round_.stall_seconds] {
      std::this_thread::sleep_for(std::chrono::seconds(seconds));
      ::kill(*pid, SIGCONT);
    });
  }

  // Replaces @C and @V. `node` has taken the step.
  Second_Event name_nodes(Second_Event event, const std::string& node) const {
    const std::vector<Seen_Step> promotions = watch_->seen(Failover_Step::promotes);
    const std::string candidate = !promotions.empty() ? promotions.back().node
                                  : node == "w"       ? "n2"
                                                      : node;
    const std::string voter = node != candidate   ? node
                              : candidate == "n2" ? cluster_.remaining().back()
                                                  : "n2";
    const auto fill = [&](std::string& text) {
      text = std::regex_replace(text, std::regex("@C"), candidate);
      text = std::regex_replace(text, std::regex("@V"), voter);
    };
    fill(event.name);
    std::ranges::for_each(event.actions, fill);
    std::ranges::for_each(event.end, fill);
    return event;
  }

  void await_writes() {
    const double events_ended = seconds_now();
    std::string reason;  // for which an operator is needed
    double next_look = events_ended + time_until_operator;
    for (; seconds_now() < events_ended + patience_for_writes; std::this_thread::sleep_for(200ms)) {
      const std::vector<Row> rows = writers_->rows();
      const double since = seconds_now() - time_of_steady_writes;
      if (since >= events_ended && has_served_since(rows, since)) {
        story.push_back(node_at(rows.back().server) + " serves by itself, after " +
                        in_seconds(find_longest_outage(rows)) + " without writes");
        return;
      }
      if (seconds_now() < next_look || has_served_since(rows, seconds_now())) continue;
      next_look = seconds_now() + 5;
      if (const std::string overdue = cluster_.find_overdue_wait(); !overdue.empty()) {
        std::cout << cluster_.status() << '\n' << std::flush;
        throw std::runtime_error(overdue);
      }
      if (!(reason = find_need_for_operator(rows)).empty()) break;
    }
    std::cout << cluster_.status() << '\n' << std::flush;
    if (reason.empty()) failures.emplace_back("writes do not resume without an operator");
    story.push_back("NEEDS AN OPERATOR" + (reason.empty() ? "" : ", because " + reason));
  }

  // Whether the first fault lasts, and is one for which the veto keeps n1.
  bool is_primary_kept() const {
    return round_.fault.veto != Veto::may_approve && !is_primary_back() &&
           cluster_.lab().ask("n1", "/state?name=robot").status == 200;
  }

  void judge_veto() {
    const bool must_stand =
        round_.fault.veto == Veto::stands || (round_.fault.veto == Veto::stands_while_wal_arrives &&
                                              !round_.event.interrupts_replication);
    for (const Seen_Step& promotion : watch_->seen(Failover_Step::promotes)) {
      if (must_stand && promotion.time < comeback_began_)
        failures.push_back(promotion.node + " is promoted, although the veto must stand");
    }
    if (is_primary_kept()) apply({"says n2 " + round_.fault.advice});
  }

  // First ends what no command can end. The result includes the commands that precede that.
  robot::Outcome act_as_operator() {
    robot::Outcome first;
    if (round_.fault.is_veto_overruled && is_primary_kept()) {
      story.emplace_back("the operator stops n1 nonetheless");
      first.commands = {"root@n1# primgr --repair stop"};
      apply({"says n2 " + first.commands.front(), first.commands.front()});
    }
    if (!end_of_event_.empty()) first = robot::restore_writes(cluster_, round_.scene);
    if (!first.failure.empty()) return first;
    apply(end_of_event_);
    apply(round_.prelude.end);
    if (round_.fault.is_unreachable) bring_primary_back();
    robot::Outcome outcome = robot::follow_advice(cluster_, round_.scene, true);
    outcome.commands.insert(outcome.commands.begin(), first.commands.begin(), first.commands.end());
    return outcome;
  }

  double find_longest_outage(const std::vector<Row>& rows) const {
    double last = fault_began_, longest = 0;
    for (const Row& row : rows) {
      longest = std::max(longest, row.acknowledged - last);
      last = std::max(last, row.acknowledged);
    }
    return longest;
  }

  // For a cluster without writes: why it may stay so. Empty: nothing excuses that.
  std::string find_need_for_operator(const std::vector<Row>& rows) const {
    const primgr::Cluster_Status status = cluster_.read_status();
    const std::vector<Seen_Step> promotions = watch_->seen(Failover_Step::promotes);
    for (const primgr::Cluster_Node* node : status.nodes()) {
      if (node->is_up() || rows.empty() || node->row.name != node_at(rows.back().server)) continue;
      for (const Seen_Step& promotion : promotions) {
        const double lead = rows.back().acknowledged - promotion.time;
        if (promotion.node == node->row.name || lead <= 0) continue;
        return node->row.name + " is down, and has served until " + in_seconds(lead) +
               " after the promotion of " + promotion.node;
      }
    }
    for (const primgr::Site_Status& site : status.sites) {
      if (!site.failover.veto.empty()) return "of the veto (" + site.failover.veto + ")";
    }
    if (round_.setup.empty()) return "--setup was not run";
    if (is_primary_kept()) return "n1 has its quorum, and the veto stands";
    if (lacks_vote_of_rejoining_node(status))
      return successor_ + " has failed before n1 had rejoined";
    const std::string reason = find_two_histories(status);
    return reason.empty() ? find_missing_election(status, rows) : reason;
  }

  // repmgrd neither promotes a node that is still rejoining, nor makes it follow. Of three
  // voters, the next primary needs that node.
  bool lacks_vote_of_rejoining_node(const primgr::Cluster_Status& status) const {
    if (!was_rejoining_ || cluster_.remaining().size() != 3) return false;
    const bool is_replaced = watch_->seen(Failover_Step::promotes).size() > 1;
    return is_replaced || std::ranges::any_of(status.nodes(), [&](const auto* node) {
             return node->row.name == successor_ && !node->is_up();
           });
  }

  // A standby that has received more of the old primary's WAL after a promotion cannot vote for the
  // promoted node. If the old primary then fails again, only an operator may discard a history.
  std::string find_two_histories(const primgr::Cluster_Status& status) const {
    if (cluster_.lab().ask("n1").status != 503) return {};
    const auto replayed_by = [&](const primgr::Cluster_Node* node) {
      return primgr::parse_lsn(
          cluster_.lab().sql(node->row.name, "SELECT pg_last_wal_replay_lsn()"));
    };
    for (const primgr::Cluster_Node* promoted : status.nodes()) {
      if (!promoted->writes()) continue;
      for (const primgr::Cluster_Node* standby : status.nodes()) {
        const bool is_on_old_timeline =
            standby->is_up() && standby->in_recovery &&
            standby->replication.timeline < promoted->replication.timeline;
        if (is_on_old_timeline && replayed_by(standby) > replayed_by(promoted))
          return "n1 is down, and " + standby->row.name + " has commits that " +
                 promoted->row.name + " lacks";
      }
    }
    return {};
  }

  // Only repmgrd promotes. While the primary is down, it neither starts nor repeats an election
  // that it has cancelled. Empty: there has been a promotion, or there can still be one.
  std::string find_missing_election(const primgr::Cluster_Status& status,
                                    const std::vector<Row>& rows) const {
    const auto is_since_writes = [&](const Seen_Step& seen) {
      return rows.empty() || seen.time > rows.back().acknowledged;
    };
    if (std::ranges::any_of(watch_->seen(Failover_Step::promotes), is_since_writes)) return {};
    bool has_candidate = false;
    for (const primgr::Cluster_Node* node : status.nodes()) {
      // To repmgrd, a primary that admits no new clients is down.
      if (node->row.type == "primary" && node->is_up() && node->clients_blocked.empty()) return {};
      if (node->row.type != "standby") continue;
      if (!node->is_up()) return {};
      has_candidate = has_candidate || node->notes.repmgrd_runs != false;
    }
    for (const Seen_Step& seen : watch_->seen(Failover_Step::cancels)) {
      if (is_since_writes(seen) || keeps_only_standby_out(seen))
        return "repmgrd on " + seen.node + " has reached no majority";
    }
    return has_candidate ? "" : "no standby's repmgrd can start";
  }

  // The only standby has cancelled an election while it was cut off before the fault, and its
  // repmgrd has not seen the primary since.
  bool keeps_only_standby_out(const Seen_Step& cancellation) const {
    const auto is_later = [&](const Seen_Step& seen) {
      return seen.node == cancellation.node && seen.time > cancellation.time;
    };
    return cancellation.time < fault_began_ && addresses_.contains("w") &&
           std::ranges::none_of(watch_->seen(Failover_Step::resumes), is_later);
  }

  bool has_limit(const std::string& limit = "") const {
    return round_.setup.find("--max-loss " + limit) != std::string::npos;
  }

  std::string node_at(const std::string& address) const {
    const auto found =
        std::ranges::find_if(addresses_, [&](const auto& each) { return each.second == address; });
    return found == addresses_.end() ? address : found->first;
  }

  // None: no primary answers.
  std::optional<Lost_Rows> read_lost_rows() const {
    // The last lost row is judged by the row after it.
    const double start = seconds_now();
    std::vector<Row> rows;
    eventually(5, [&] { return !(rows = writers_->rows()).empty() && rows.back().sent > start; });
    const Ran ran = cluster_.lab().attempt("write 'TABLE written'");
    if (ran.status != 0) return std::nullopt;
    std::istringstream numbers(ran.output);
    std::vector<Seen_Promotion> promotions;
    for (const Seen_Step& seen : watch_->seen(Failover_Step::promotes))
      promotions.push_back({addresses_.at(seen.node), seen.time});
    return find_lost_rows(rows, {std::istream_iterator<long>(numbers), {}}, promotions);
  }

  // Returns how many commits are lost.
  std::size_t judge_losses(bool has_accepted_loss) {
    const std::optional<Lost_Rows> lost = read_lost_rows();
    if (!lost) {
      failures.emplace_back("the commits cannot be read");
      return 0;
    }
    std::string text = std::to_string(lost->count) + " of " +
                       std::to_string(writers_->rows().size()) + " commits are lost";
    if (lost->further_seconds > 0)
      text += ", including those of " + in_seconds(lost->further_seconds) + " after the promotion";
    story.push_back(text + (has_accepted_loss ? ", with the operator's consent" : ""));
    if (!has_accepted_loss && !lost->is_within_guarantee(round_.timing))
      failures.emplace_back("commits are lost beyond the guarantee");
    if (round_.fault.loses_nothing && lost->count > 0)
      failures.emplace_back("a clean restart has lost commits");
    return lost->count;
  }

  // primgr's own figures do not show a loss that it has overlooked.
  void judge_limit(bool has_accepted_loss) {
    if (round_.prelude.name.empty() || !has_limit() || has_accepted_loss) return;
    const std::string query = std::string("SELECT count(*) FROM ") + bulk_table;
    if (cluster_.lab().attempt("write " + shell_word(query)).status != 0)
      failures.emplace_back("more is lost than --max-loss allows");
  }

  // A daemon learns of a repair's count with its next refresh.
  void judge_report(std::size_t lost, bool has_accepted_loss) {
    std::string found;
    eventually(10, [&] {
      found = robot::Loss_Audit().audit_new(cluster_.read_status(), lost, has_accepted_loss);
      return found.empty();
    });
    if (!found.empty()) failures.push_back(found);
  }

  void crash_again(std::size_t lost_before) {
    trace("the next crash");
    try {
      cluster_.apply("failover kill");
    } catch (const std::runtime_error& error) {
      failures.push_back(std::string("after the next crash, ") + error.what());
      return;
    }
    const std::optional<Lost_Rows> lost = read_lost_rows();
    if (!lost) {
      failures.emplace_back("the next failover is vetoed");
    } else if (has_limit("0") && lost->count > lost_before) {
      failures.emplace_back("the next failover loses commits despite --max-loss 0");
    }
    if (cluster_.had_two_write_servers())
      failures.emplace_back("HAProxy had two servers for writes");
  }

  const Round& round_;
  // It outlives the cluster, whose end releases a commit that hangs.
  std::optional<Row_Writers> writers_;
  robot::Scene_Cluster cluster_;
  std::optional<Failover_Watch> watch_;
  std::map<std::string, std::string> addresses_;
  std::map<std::string, std::optional<int>> repmgrd_pids_;  // as this machine sees them
  double fault_began_ = 0;
  double comeback_began_ = std::numeric_limits<double>::infinity();
  std::string successor_;       // the node that n1 rejoins
  bool was_rejoining_ = false;  // when the second event began
  Actions end_of_event_;
  std::future<void> rejoin_;
  std::shared_future<void> fault_;  // the actions of the first fault
};

}  // namespace

TEST_SUITE_BEGIN("lab");

TEST_CASE("second events: a round" * doctest::skip(std::getenv("SECOND_EVENT") == nullptr)) {
  REQUIRE(hosts_possible("a second event inside a failover"));
  const double start = seconds_now();
  const Round round = draw_round(static_cast<unsigned>(from_environment("SECOND_EVENT", 0)));
  trace(round.scene.description);
  Player player(round);
  try {
    player.play();
  } catch (const std::runtime_error& error) {
    player.failures.push_back(std::string("not played to its end: ") + error.what());
  }
  const std::string result =
      player.failures.empty()
          ? "passed in " + in_seconds(seconds_now() - start)
          : "FAILED: " + primgr::joined(player.failures, "; ") + " (" + player.keep_logs() + ")";
  std::cout << primgr::one_line(round.scene.name + ": " + round.scene.description + "; " +
                                primgr::joined(player.story, "; ") + "; " + result)
            << '\n'
            << std::flush;
  CHECK(player.failures.empty());
}

TEST_SUITE_END();

}  // namespace second_events
