// A cluster in virtual time, with faults and load balancers: never two primaries, never two write
// servers up in one load balancer, and no standby that serves data staler than it may, whatever
// happens; and while no node can be Primary, the standbys serve.
//
// Runs the shipped Repmgr_Node and the shipped answers of many nodes against each other in virtual
// time, one event after the other, from a seed: what fails is replayed by SIM_SEED=<seed>.

#pragma once

#include <bit>
#include <cmath>
#include <cstdlib>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

#include "daemon/api/endpoints.hpp"
#include "node/rules/voting.hpp"
#include "tests/balancer.hpp"
#include "tests/world.hpp"

class Simulation {
 public:
  // Which rule is left out, to see that the simulation finds two primaries, two servers up or stale
  // reads then.
  enum class Broken {
    nothing,
    start_up_silence,
    counted_from_arrival,
    grants_ignored,
    lease_not_told,
    no_check_delay,
    handed_back_at_once,
    old_reply_counted,
    token_ignored,
    // From here on, with nodes that are registered and unregistered.
    lists_not_kept,
    list_counts_at_once,
    lists_not_compared,
    pending_not_reported,
    acknowledged_unheard,
    // And these without.
    wall_clock,
    one_clock,
    timelines_ignored,
    // Of one history.
    nobody_overtaken,
    returns_without_looking,
    // Of precedence between two sites.
    served_not_told,
    holder_not_told,
    // Of the staleness of standbys.
    nobody_answers_primary,
    staleness_stands_still,
    report_counts_for_ever
  };

  // The first is for run(), the others are for run_failover().
  enum class Play { faults, failover, failover_to_other_site };

  explicit Simulation(std::uint64_t seed, Broken broken = Broken::nothing,
                      Play play = Play::faults);
  ~Simulation() {
    for (std::size_t i = 0; i < hosts_.size(); ++i) crash(i);
  }

  // Faults for `seconds`, then none, until the node that its site follows should be Primary. False
  // if a rule was violated: see what().
  bool run(double seconds);

  // One failover in steps, with a second event inside. False as for run().
  bool run_failover();

  std::size_t last_primary() const { return last_primary_; }
  const Standing& standing(std::size_t i) const { return hosts_[i].lists.voted.standing; }
  long steps() const { return steps_; }
  long primaries() const { return primaries_; }
  long outlived() const { return outlived_; }
  long forged() const { return forged_; }
  const std::string& what() const { return what_; }
  // Of all that happened, in order: each event and the states after it, each question, answer, line
  // of the log, change of state, and list that was stored. Tokens are random and left out. The same
  // seed gives the same hash as long as no behaviour changes. Only with SIM_TRACE.
  std::uint64_t trace() const { return trace_; }
  static inline const bool is_traced = getenv("SIM_TRACE");

  // The longest time to the first 200: an old promise or the silence after a start, with what the
  // state file is written ahead (lease + lease/4); the voter's next look; a question under way that
  // fails; the next question and its answer.
  double settle_bound() const;

 private:
  struct Host {
    std::string site;
    double rate = 1, offset = 0, jump = 0;  // its clock: offset + jump + rate * true time …
    double stopped = 0;                     // … without the time that it was stopped for
    std::optional<double> stopped_at;       // since when it is
    Time lease{};                           // nodes may differ
    bool file = false;                      // has a state_file
    std::optional<Grant> kept;              // what that holds
    bool started = false;                   // once before
    std::unique_ptr<Repmgr_Node> node;      // null: crashed
    int life = 0;                           // how often it crashed
    bool paused = false;
    bool gone = false;        // for good, or until the faults end
    double slow = 0;          // its messages take up to so many seconds …
    double slow_replies = 0;  // … and the replies to it at least so many
    bool db_up = true, in_recovery = true;
    // Its WAL: received and replayed up to which record, on which timeline; and whether a WAL
    // receiver streams.
    std::size_t timeline = 0;
    Lsn received = 1, replayed = 1;
    bool streaming = false, replays = true;
    bool promoting = false;            // it has been told to promote, and is still in recovery
    double requested_at = 0;           // Commit::primary_time when it was told
    int starts = 0, starts_known = 0;  // of the server; as primgr has learnt
    std::size_t names = 0;             // whom its database names
    // In a simulation with members_: what its database holds, and which server it replicates from.
    std::size_t version = 0, upstream = 0;
    bool replicates = true;
    std::string name;                      // of primgr's configuration
    Voter_Lists lists;                     // what its state_directory holds
    std::string site_served;               // its site when it was last Primary
    std::optional<double> primary_since;   // none: it is not Primary
    std::optional<std::size_t> served_on;  // the last timeline on which it was
    Time look_began{};
    bool look_forced = false, looking = false;
    std::uint64_t turn = 0;  // the one turn that is scheduled
    std::map<std::uint64_t, std::function<void(Http_Reply)>> asked;
  };

  // What a wrong statement has made of repmgr.nodes.
  enum class Slip { none, no_rows, no_own_row, inactive, all_primary };

  double uniform() { return static_cast<double>(random_() >> 11) * 0x1p-53; }
  bool chance(double p) { return uniform() < p; }
  // Hosts are numbered from 0, node_ids from 1.
  static std::size_t host_of(const Node& row) { return static_cast<std::size_t>(row.id) - 1; }
  std::size_t any_host() { return random_() % hosts_.size(); }
  std::size_t a_primary();
  std::size_t another_of_its_site(std::size_t i);
  void at(double time, std::function<void()> event) { events_.emplace(time, std::move(event)); }
  Time clock(std::size_t i) const;
  // A hypervisor stops the machine, and its clock with it; another clock goes on. What is shorter
  // than a second may go unnoticed.
  void pause(Host& host) {
    host.paused = true;
    if (chance(0.5)) host.stopped_at = now_;
  }
  void resume(Host& host);

  // With times that are just within check_delay, by its own clock.
  void add_balancer();

  // After `wait`, load balancer b asks server j for its state. The question and the answer take
  // their time, or get lost.
  void check(std::size_t b, std::size_t j, double wait);

  // Two write servers of a site that are up in one load balancer; empty: there are none.
  std::string two_up() const;

  // FNV-1a, of 64 bits.
  void trace(std::string_view text) {
    for (const char c : text) trace_ = (trace_ ^ static_cast<unsigned char>(c)) * 0x100000001b3;
    trace_ = (trace_ ^ 0xff) * 0x100000001b3;
  }
  void trace(std::size_t i, std::string_view text) {
    if (!is_traced) return;
    trace(std::to_string(i));
    trace(text);
  }
  // A target or a body, without the tokens in it.
  static std::string without_tokens(std::string text);
  void trace_states();
  void trace_lag(std::size_t i);
  void trace_change(std::size_t i, const State_Change& change);
  bool is_primary(std::size_t i) const {
    const Host& host = hosts_[i];
    return host.node && !host.paused && host.node->get_state() == State::primary;
  }

  // Runs the next event. False if there is none, or if there are two primaries after it.
  bool step();

  // In simulation_wal.cpp.

  struct Timeline {
    std::size_t parent;
    Lsn fork;
  };
  struct Commit {
    std::size_t timeline;
    Lsn record;
    double primary_time;  // for how long there had been a Primary when it was acknowledged
  };

  // What a Primary lacks if a majority of its voters has voted for one on a newer timeline; empty:
  // nothing.
  std::string older_timeline(std::size_t i);
  bool breaks_reads() const { return broken_ >= Broken::nobody_answers_primary; }

  // Whether the history up to `last` on `timeline` has a record.
  bool has(std::size_t timeline, Lsn last, std::size_t of, Lsn record) const;
  void set_recovery(std::size_t i, bool in_recovery);
  bool takes_writes(std::size_t i) const {
    return hosts_[i].db_up && !hosts_[i].in_recovery && rows_[i].type != "witness";
  }

  void receive(std::size_t i);
  void write_wal();

  // Whether /replica?delay=… of host i is 200.
  bool serves(std::size_t i, Time delay) const;

  // A commit that a standby that serves should have; empty: there is none. In time with a Primary
  // it is older than the bound: what is known of a peer counts for max_peer_age(); the Primary's
  // position may be two looks old when it is asked for; and its commits of an interval count from
  // their end.
  std::string stale_read(std::size_t i) const;

  // Whether so many voters on host i live that they are no majority without any of these.
  bool can_be_told(std::size_t i);

  // Host i is promoted, and so few voters follow it that it does not become Primary.
  void promote_in_vain(std::size_t i);

  // The primary's server fails, and no other node becomes Primary: whoever served goes on serving.
  bool reads_outlive_the_primary();

  // In promotions.cpp.

  // Like at(), and the faults do not end before.
  void step_after(double seconds, const std::function<void()>& event);
  void lose_power(std::size_t i, double seconds);
  void when(const std::function<bool()>& is_possible, const std::function<void()>& event);
  void promote_in_steps(std::size_t successor);
  void begin_failover();
  // How the commits that the Primary i lacks exceed the guarantee; empty: they do not.
  std::string lost_too_much(std::size_t i, const std::deque<Commit>& lost) const;
  // Which node has just become Primary beside a better one of the other site; empty: none has.
  std::string ignores_other_site();

  // In simulation_hosts.cpp.

  void start(std::size_t i);
  void crash(std::size_t i);
  Time look_due(std::size_t i) const;
  // At once.
  void look(std::size_t i) {
    hosts_[i].look_forced = true;
    wake(i);
  }

  // What run() does: a look if it is due, a refresh, and again when that says.
  void wake(std::size_t i, double after = 0);
  void ask(std::size_t i, const Node& peer, const std::string& target, Time timeout,
           std::function<void(Http_Reply)> done);

  // The request arrives; the voter answers by the shipped endpoint.
  void serve(std::size_t i, std::size_t j, std::uint64_t id, const std::string& target,
             Time sent_at);

  // A candidate that has an older list asks as if it had that of the voter.
  static void use_list_of(const Repmgr_Node& voter, Params& params);

  // What j answers to i takes its time, or gets lost.
  void reply(std::size_t i, std::size_t j, std::uint64_t id, const Http_Reply& said) {
    if (chance(loss_) || cut_.contains({j, i})) return;
    at(now_ + std::max(delay(i), hosts_[i].slow_replies), [=, this] { answer(i, id, said); });
  }

  void serve_state(std::size_t i, std::size_t j, std::uint64_t id, const Params& params,
                   Time sent_at);
  void answer(std::size_t i, std::uint64_t id, Http_Reply reply);

  double delay(std::size_t i) {
    const double share = uniform();  // one after the other, so that every build draws the same
    return share * std::max(uniform() * slowness_, hosts_[i].slow);
  }

  // The databases of a site come to follow host p, one after the other, within `seconds`.
  void follow(std::size_t p, double seconds);

  // In simulation_members.cpp.

  struct Version {
    std::size_t parent;
    std::vector<Node> rows;
    std::size_t primary;
  };
  bool needs_members() const {
    return broken_ >= Broken::lists_not_kept && broken_ <= Broken::acknowledged_unheard;
  }
  // By its own database; none: the whole cluster.
  lists::Scope scope_of(std::size_t i);
  // What host i has read counts for it at once.
  void take_at_once(std::size_t i);
  Version& held(std::size_t i) { return history_[hosts_[i].version]; }
  const std::vector<Node>& rows_of(std::size_t i) { return members_ ? held(i).rows : rows_; }
  std::size_t primary_of(std::size_t i) { return members_ ? held(i).primary : hosts_[i].names; }

  Facts facts_of(std::size_t i);
  void slip(std::vector<Node>& rows, std::size_t primary) const;
  // The voters of host i by its own database; empty if that does not list it.
  Voter_List list_of(std::size_t i);
  void write(std::size_t p, std::vector<Node> rows, std::size_t primary) {
    history_.push_back({hosts_[p].version, std::move(rows), primary});
    hosts_[p].version = history_.size() - 1;
  }

  // Host p is promoted by hand, and those of `followers` follow within `seconds`.
  void promote(std::size_t p, double seconds, const std::vector<std::size_t>& followers);
  void promote(std::size_t p, double seconds);

  // A primary unregisters some nodes, which may or may not replicate that, or are cut off by then.
  // At the worst moment as a rule, when the change has just been confirmed, the network is cut
  // between these and the others. A node that is a voter still may be cut off with them. Each side
  // may promote a node of its own.
  void split();
  void separate(const std::vector<std::size_t>& some, const std::vector<std::size_t>& others);

  // Host i has stored that a change of its list is confirmed.
  void note_confirmed(std::size_t i, const Voter_Lists& lists);

  static bool holds(const std::vector<std::size_t>& hosts, const Node& row) {
    return std::find(hosts.begin(), hosts.end(), host_of(row)) != hosts.end();
  }
  static bool has_row(const std::vector<Node>& rows, std::size_t i) {
    return std::any_of(rows.begin(), rows.end(), [&](const Node& row) { return holds({i}, row); });
  }
  void add_row(std::vector<Node>& rows, std::size_t i) const;
  void replicate(std::size_t i);

  // Somebody changes repmgr.nodes, on any server that takes writes.
  void change_members();
  void restart(std::size_t i) {
    crash(i);
    start(i);
  }
  void rename(std::size_t i, const std::string& name);

  // In simulation_faults.cpp.

  void fault();

  // Most of the others of its site are gone. Host p is promoted, and its operator says so.
  void lose_for_good(std::size_t p);

  // A standby loses the primary, and no other node does.
  void cut_off_standby() {
    const std::size_t p = a_primary(), i = another_of_its_site(p);
    if (i != p) cut_.insert({{i, p}, {p, i}});
  }

  // A node fails over to another, and comes back; and the databases of some voters, of a witness at
  // least, name it again.
  void go_back();

  // The primary's network gets slow, then fails, and another node of its site is followed.
  void lose_primary();

  // The primary's server fails, another node is promoted, and the old server comes back as it was.
  void fail_over();

  // Somebody asks voter j for its vote in the name of a candidate, and hands that back, or some
  // other vote.
  void forge(std::size_t j);

  // Everything is up again; databases name whom they did.
  void repair();
  void settle();
  // The leader's daemon sees that it is a standby, and is then promoted. So it is not void.
  void promote_leader_afresh();

  // Whether the leader needs votes under names that nodes have no longer: they were renamed, and
  // unregistered before a majority knew that. Then its operator has to help.
  bool lacks_renamed_voters();

  // All databases become what the leader's is, and it is followed.
  void settle_members();

  std::mt19937_64 random_;
  const Broken broken_;
  const bool plays_failover_;
  const bool changes_site_;    // the successor is in another site than the primary
  double cut_until_ = 0;       // the last time at which a link was cut
  const bool reads_standbys_;  // the daemons see pg_stat_replication, so promotions can be void
  // Commit::primary_time when the old primary returned, if it could know of the promotion.
  std::optional<double> returned_at_;
  const bool cluster_;  // consensus = cluster
  Time check_delay_{};  // the setting of each node, and the delay of each load balancer
  const double tempo_;  // a fault comes within so many seconds of the last
  double now_ = 0, faults_end_ = 0;
  double loss_ = 0, slowness_ = 0.05;
  std::set<std::pair<std::size_t, std::size_t>> cut_;
  std::vector<Host> hosts_;
  std::vector<Balancer> balancers_;
  // The last vote that a voter gave to a candidate; and such of before a hand-back.
  std::map<std::pair<std::size_t, std::size_t>, Http_Reply> granted_, old_replies_;
  std::map<std::size_t, std::string> tokens_;  // the last of each voter
  std::vector<Node> rows_;
  bool members_ = false;           // nodes are registered and unregistered
  bool nothing_promised_ = false;  // before the first start, and that is known
  bool moved_ = false;             // one was moved to another site
  std::vector<Version> history_;
  std::map<std::size_t, std::function<void()>> when_confirmed_;
  std::size_t last_primary_ = 0;
  bool one_primary_ = false;  // all nodes are of one site, or vote together
  std::vector<Timeline> timelines_{{0, 0}};
  std::deque<Commit> commits_;  // oldest first
  double primary_time_ = 0;     // for how long there has been a Primary
  Slip slip_ = Slip::none;
  long outlived_ = 0;  // standbys that served when the primary was gone
  long forged_ = 0;    // forged requests that got a token
  std::map<std::pair<std::size_t, std::size_t>, Http_Reply> states_;  // the last reply to /state
  std::multimap<double, std::function<void()>> events_;
  std::uint64_t ids_ = 0;
  std::size_t leader_ = 0;
  long steps_ = 0, primaries_ = 0;
  std::uint64_t trace_ = 0xcbf29ce484222325;
  std::string what_;
};
