// What a node tells of itself: in its answer to /node, and in its place in /cluster.

#pragma once

#include <algorithm>
#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/json.hpp"
#include "cluster/reports/load_balancers.hpp"
#include "cluster/reports/rehearsal.hpp"
#include "cluster/reports/repair_record.hpp"
#include "cluster/reports/version.hpp"
#include "cluster/reports/veto_record.hpp"
#include "config/loss_limit.hpp"
#include "config/repmgrd_times.hpp"
#include "node/rules/report.hpp"

namespace primgr {

class Fields;

// Of the repmgr.conf of its host. What is not known is none or empty, as in all that follows.
struct Conf_Notes {
  std::string user;  // that owns the server; empty: nothing is known
  std::string unit;  // as Repmgr_Conf::unit()
  std::optional<bool> automatic, visibility, finds_rewind;
  Repmgrd_Times times;  // /node leaves out the limits, since those of the primary count
  std::optional<Child_Node_Limits> child_nodes;
  std::optional<double> changed;  // how many seconds ago
  std::string refused;            // a setting without a valid value, for which repmgrd ends
  bool no_data = false, no_space = false;  // the data directory is empty, its disk full
  bool lacks_pg_ctl = false;               // repmgr needs it to follow, and does not find it
  std::string stale_pid_file;              // as Repmgr_Conf::stale_pid_file()
  Loss_Limit max_loss;
  std::string veto_config;  // the primgr.conf that the veto reads; empty: the default one
  bool is_hidden_from_commands = false;  // only repmgr.nodes has its path, which no command trusts
  bool lacks_follow_fallback = false;    // for that reason, or follow_command runs only repmgr
  bool has_fallback_around_script = false;
  // build_timeouts_command() is right for this file, whose path is not from repmgr.nodes.
  bool has_plain_conninfo = false;

  // Whether repmgrd asks primgr before it promotes.
  bool has_veto() const { return times.asks_primgr || !max_loss.allows_any(); }
};

// What would keep --validate-failover from judging on a host. It would then veto.
struct Veto_Fault {
  std::string cause;   // a clause; public, so it never quotes a file
  std::string remedy;  // sentences
};

// The last `primgr --repair` on its host, if that has failed recently.
struct Failed_Repair {
  std::string name;
  std::string target;  // the node that the command named; empty: none
  std::string cause;   // complete sentences; public, so never a part of a log
  // The target has lost WAL that this standby has replayed.
  bool wal_diverged = false;
  Time ago{};
  bool needs_yes = false;  // it was refused, because it would lose what `cause` says
};

// A `primgr --repair` that is changing its host.
struct Running_Repair {
  std::string name;
  Time ago{};  // since its first action
};

struct Reported_Change : State_Change {
  Time ago = -1s;         // negative: not known
  std::string time = {};  // `at`, as that node prints it
};

// A list of voters that counts beside that of repmgr.nodes.
struct Former_List : Vote_Count {
  std::vector<std::string> missing;
};

// What its daemon has guessed, because the configuration is silent; see cluster/advice/guesses.hpp.
struct Guesses {
  bool lacks_repmgr_conf = false;               // it uses the host name, and the default server
  std::vector<std::string> other_repmgr_confs;  // candidates for repmgr_conf, besides conf_path
  std::string conninfo;                         // a value for that key; empty: the key is set
  bool has_connected = false;                   // to a server, as far as its history goes back
  int peer_port = 0;                            // 0: it is no guess, or is not in doubt
};

// Whether a node's repmgrd would take part in a failover that began now.
enum class Repmgrd_Readiness {
  unknown,
  stopped,
  waking,  // it is not known to watch its upstream, but may still begin to
  hangs,
  missed_promotion,  // see Report::repmgrd_missed_promotion
  ready,
};

// Whether something has happened less than `limit` ago. False: it never has, or that is not known.
inline bool is_within(const std::optional<double>& seconds_ago, Time limit) {
  return seconds_ago && *seconds_ago < in_seconds(limit);
}

// Seconds since the primary took over, and since its server started. None: not known.
struct Primary_Ages {
  std::optional<double> took_over, started;
};

struct Node_Status : Report {
  // What others know of it: its row of repmgr.nodes; why its primgr gave no answer; that it says to
  // be Primary, though it gave none.
  Node row;
  Reason error;
  bool is_claimant = false;
  std::optional<Primary_Ages> primary_ages;  // none: no node answers as Primary
  // What `primgr --repair` knows of its own host. Its daemon does not answer, so the rest comes
  // from describe_without_daemon(); its server is down, and has not crashed.
  bool lacks_daemon = false, was_stopped_on_purpose = false;

  bool answered = false;  // it told its state
  Problems problems;
  std::vector<Former_List> former_lists;
  std::string conf_path;
  Conf_Notes conf;
  std::vector<Reported_Change> history;
  std::vector<Load_Balancer> balancers;
  // Since the last check of any load balancer, listed or not; `uptime` if there was none. None: the
  // node has not answered.
  std::optional<Time> unchecked;
  // Since a load balancer last reported a section for writes. None: not within the last hour.
  std::optional<Time> writes_reported;
  int http_port = 0;  // at which its daemon listens
  // Since a load balancer last sent writes to it; `uptime` if none has. None: not known.
  std::optional<Time> without_writes;
  std::string state_file, state_directory, consensus, version;
  std::size_t most_connections = 0;
  std::string role;       // as which primgr logs in to the server
  bool uses_tcp = false;  // for that
  Time uptime{};
  // Until its tls_cert expires, and zero afterwards. None: it has no TLS.
  std::optional<Time> certificate_left;
  std::string config_file;  // of its primgr; empty: the default one
  // The timing that its configuration had at the last reload, which a restart would put into force.
  // None: there has been no reload.
  std::optional<Timing> reloaded_timing;
  std::optional<Failed_Repair> failed_repair;
  std::optional<Running_Repair> running_repair;
  std::optional<Veto_Record> veto;  // the last one, if it is recent or position_of_veto() counts
  std::optional<Veto_Fault> veto_fault;
  Repair_Record repairs;
  std::optional<Rehearsal> rehearsal;  // none: that node is not rehearsed
  bool restarts_after_crash = false;   // systemd restarts its server
  Time restart_delay{};                // that long after the crash
  // Its operator has installed only the health check. Nothing that only --setup's own additions
  // need is asked of it, and whatever else it lacks is described as a change to make by hand.
  bool lacks_setup = false;
  Guesses guesses;

  // A repair has found that this standby has WAL which its primary has lost.
  bool has_diverged() const { return failed_repair && failed_repair->wal_diverged; }
  bool is(State state) const { return answered && decision.state == state; }
  bool is_primary() const { return is(State::primary) || is_claimant; }
  bool is_standby() const { return is(State::standby); }
  bool is_promoting() const { return is_standby() && notes.promotion_pending == true; }
  bool is_witness() const { return row.type == "witness"; }
  bool is_up() const { return answered && server == Server::up; }
  // Its report may lack fields, which then read as if nothing were wrong.
  bool is_too_old() const {
    return answered && !lacks_daemon && precedes_previous_release(version);
  }
  // Its answer was not believed, or it refused the request, for lack of a common cluster key.
  bool has_other_key() const {
    const Cause cause = error.cause();
    return cause == Cause::wrong_key || cause == Cause::no_key || cause == Cause::key_required;
  }
  // Its server does not answer, or has been shutting down for too long.
  bool hangs() const {
    return server == Server::silent || (server == Server::stopping && time_in_state > 1min);
  }
  // It is up, and no standby. A witness is none either, but takes no writes of clients.
  bool writes() const { return is_up() && !in_recovery && !is_witness(); }
  // It is a database node whose server is down, and whose data directory is not known to be empty.
  bool is_down_with_data() const { return answered && !is_up() && !is_witness() && !conf.no_data; }
  // Whether a load balancer is known to check it, if only since a moment ago.
  bool is_checked() const {
    return (unchecked && *unchecked < std::min(uptime, usual_check_interval)) ||
           std::ranges::any_of(balancers, &Load_Balancer::is_recent);
  }
  // A load balancer that checks this node does not use it. `others`: but other ones; else none.
  bool is_unused(bool for_writes, bool others) const;
  bool promotes_itself() const { return conf.automatic == true; }  // with repmgrd
  // Its repmgrd asks primgr, which could not judge. Null: it does not, or primgr could.
  const Veto_Fault* blocking_fault() const {
    return veto_fault && conf.has_veto() ? &*veto_fault : nullptr;
  }
  bool votes_for_cluster() const { return consensus == "cluster"; }

  // On a standby or a witness, it is ready only once it has been seen to watch its upstream, since
  // its server started and since the primary took over. Time alone never makes it ready.
  Repmgrd_Readiness repmgrd() const;
  bool repmgrd_is_ready() const { return repmgrd() == Repmgrd_Readiness::ready; }
  bool repmgrd_is_stopped() const { return repmgrd() == Repmgrd_Readiness::stopped; }
  // It may promote or follow, although nothing can be promised on that.
  bool repmgrd_may_act() const { return notes.repmgrd_runs && !repmgrd_is_stopped(); }
  // It was stopped cleanly, or never started. The other repmgrd then leave this node out of an
  // election. They do not notice a repmgrd that was killed.
  bool repmgrd_has_left() const {
    return repmgrd_is_stopped() && notes.repmgrd_registered == false;
  }
  // Its repmgrd watches the upstream, so the notice is that of an earlier election.
  bool has_stale_notice() const;
  // Since its repmgrd last saw its upstream, or else since its server started.
  Time time_without_upstream() const;
  // Whether it has won an election, and a veto of that cause stands.
  bool is_vetoed_for(Veto_Cause cause) const;
  // The primary's position that its last veto has recorded, if that still counts.
  std::optional<Primary_Position> position_of_veto() const;
  bool repmgrd_is_outdated() const;  // its repmgr.conf was changed since it started
  // Before its server stopped, it took writes.
  bool wrote() const;
  // Seconds since it was Primary, if it has taken no role since.
  std::optional<double> reigned() const;
  // Seconds since it first had a quorum after its promotion. None: it has had none, or its history
  // does not go back to the promotion.
  std::optional<double> took_over() const;
  // It is registered as the primary, or its last role was that of a primary with a quorum.
  bool was_primary() const { return row.type == "primary" || reigned().has_value(); }
};

// `problems`, and their causes beside them.
void problem_fields(Fields& fields, Problems& problems);
// Those of the object `repmgr` that come from repmgr.conf.
void fields(Fields& fields, Conf_Notes& conf);
// The one list of the fields of /node. doc/status-fields.md describes each.
void fields(Fields& fields, Node_Status& status);

// Reads an answer to /node. It is not trusted: parts that do not match the manual are ignored.
Node_Status read_node_status(const Node& row, const Json& document);

// With less WAL than this between two standbys, location and priority decide which is promoted.
constexpr Lsn negligible_wal = 16 << 20;

// The node of that name; null: there is none.
const Node_Status* find_status(const std::vector<Node_Status>& nodes, const std::string& name);

std::vector<std::string> names_of(const std::vector<const Node_Status*>& nodes);

// Names these nodes, which are too old, and says how to upgrade them.
std::string describe_too_old(const std::vector<const Node_Status*>& nodes);

// Whether two nodes belong to one electorate. `votes_for_cluster`: consensus = cluster.
bool have_same_voters(bool votes_for_cluster, const Node& one, const Node& other);
// The same by what `nodes` report. The setting of any node counts, because these two may not
// answer.
bool have_same_voters(const std::vector<Node_Status>& nodes, const Node_Status& one,
                      const Node_Status& other);

// Whether the voter's last vote was for a Primary of the same cluster on a higher timeline than
// that of `node`. It then refuses to vote for `node`. False: the timeline of `node` is not known.
bool remembers_higher_timeline(const Node_Status& voter, const Node_Status& node);

// A voter that remembers a Primary on a later timeline than that of `node`. To continue with `node`
// would give up what that Primary has acknowledged, and its own history cannot show that if it is
// lost. Of several voters, it is one with the latest timeline, and if possible one that
// is_down_with_data(). Null: there is none, or the timeline of `node` is not known.
const Node_Status* find_voter_of_successor(const std::vector<Node_Status>& nodes,
                                           const Node_Status& node);

// The one Primary. If there is none, the node that was Primary last: that which the database on the
// newest timeline names, or, while no server is up, the one that remembers it. It is never a node
// whose successor a voter remembers, if that successor's history can be had. Null: none is known.
const Node_Status* find_last_primary(const std::vector<Node_Status>& nodes);

// Gives each node `primary_ages`, and its row of repmgr.nodes as the newest database has it. The
// address, by which commands reach it, is that of `own`, the rows of the node that answers here:
// another one may not be trusted. Only if it has none yet, it is that of the others.
void combine_reports(std::vector<Node_Status>& nodes, const std::vector<Node>& own);

}  // namespace primgr
