// What a node tells of itself: in its answer to /node, and in its place in /cluster.

#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "base/json.hpp"
#include "base/threads.hpp"
#include "cluster/failed_repair.hpp"
#include "cluster/load_balancers.hpp"
#include "config/config.hpp"
#include "config/repmgrd_times.hpp"
#include "node/database/conninfo.hpp"
#include "node/peers/wire.hpp"
#include "node/rules/report.hpp"
#include "repmgr_node.hpp"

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
  std::string stale_pid_file;              // as Repmgr_Conf::stale_pid_file()
};

struct Told_Change : State_Change {
  Time ago = -1s;  // negative: not known
};

// A list of voters that counts beside that of repmgr.nodes.
struct Former_List : Vote_Count {
  std::vector<std::string> missing;
};

struct Told_Node : Report {
  // What others know of it: its row of repmgr.nodes; why its primgr gave no answer; that it says to
  // be Primary, though it gave none.
  Node row;
  Reason error;
  bool is_claimant = false;

  bool answered = false;  // it told its state
  std::vector<std::string> problems;
  std::vector<Former_List> former_lists;
  std::string conf_path;
  Conf_Notes conf;
  std::vector<Told_Change> history;
  std::vector<Load_Balancer> balancers;
  std::string state_file, state_directory, consensus, version;
  std::size_t most_connections = 0;
  std::string role;       // as which primgr logs in to the server
  bool uses_tcp = false;  // for that
  Time uptime{};
  bool can_repair = false;  // its version has --repair
  std::string config_file;  // of its primgr; empty: the default one
  std::optional<Failed_Repair> failed_repair;

  // A repair has found that this standby has WAL which its primary has lost.
  bool has_diverged() const { return failed_repair && failed_repair->wal_diverged; }
  bool is(State state) const { return answered && decision.state == state; }
  bool is_primary() const { return is(State::primary) || is_claimant; }
  bool is_standby() const { return is(State::standby); }
  bool is_promoting() const { return is_standby() && notes.promotion_pending == true; }
  bool is_witness() const { return row.type == "witness"; }
  bool is_up() const { return answered && server == Server::up; }
  // It is up, and no standby. A witness is none either, but takes no writes of clients.
  bool writes() const { return is_up() && !in_recovery && !is_witness(); }
  // A load balancer that checks this node does not use it. `others`: but other ones; else none.
  bool is_unused(bool for_writes, bool others) const;
  bool promotes_itself() const { return conf.automatic == true; }  // with repmgrd
  bool votes_for_cluster() const { return consensus == "cluster"; }

  // repmgrd notes in its server that it runs. It does so each monitor_interval_secs, but not while
  // it waits for a server.
  std::optional<bool> repmgrd_runs() const;
  // It was stopped cleanly, or never started. The other repmgrd then leave this node out of an
  // election. They do not notice a repmgrd that was killed.
  bool repmgrd_has_left() const {
    return repmgrd_runs() == false && notes.repmgrd_registered == false;
  }
  bool repmgrd_hangs() const;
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

// The one list of the fields of /node. doc/http.md describes each.
void fields(Fields& fields, Told_Node& told);

// Reads an answer to /node. It is not trusted: parts that do not match doc/http.md are ignored.
Told_Node read_told(const Node& row, const Json& document);

// What this process knows besides its Repmgr_Node.
struct Process {
  const Config& config;  // as at the start
  const Load_Balancers& balancers;
  Time started = boottime();
  mutable Look_Ups<Conf_Notes> repmgr_confs = {};
  const Conninfo_Values login = conninfo_values(config.node.conninfo);
};

// What the repmgr.conf of this host says. It is read every three seconds at most, in a detached
// thread: its disk may hang, and so may name service, which knows the owner of the server. Then
// what was known before is used. Without `user`: its path is empty, this user may not read it, or
// that takes longer than 100 ms the first time. Blocks for that time at most. Thread-safe.
Conf_Notes look_up_conf(Look_Ups<Conf_Notes>& known, const std::string& path, Time now);
std::string conf_path(const Report& report, const Process& process);

// The last changes of state, oldest first: `most` at most, and only as many as fit into
// max_history_size, in bytes.
inline constexpr std::size_t max_history_size = 32 * 1024;
std::vector<Told_Change> last_changes(const History& history, std::size_t most);

// What this node tells, with the last `changes` changes of state. Thread-safe; reads the cache, and
// blocks as look_up_conf() does.
Json make_node_document(const Repmgr_Node& node, const Process& process,
                        std::size_t changes = max_changes);

// Parses the answer of the node of that name to /node. Returns null, with the reason in `why`, if
// it is not the document of this node. Without a name, the document of any node is accepted. The
// answer is not trusted: values nested deeper than 5 are left out, and only `name` is checked.
Json parse_node_document(const std::string& node, const Http_Reply& reply, Reason& why);

// The node of that name; null: there is none.
const Told_Node* find_told(const std::vector<Told_Node>& nodes, const std::string& name);

// The one Primary. If there is none, the node that was Primary last: that which the database on the
// newest timeline names, or, while no server is up, the one that remembers it. Null: neither is
// known.
const Told_Node* find_last_primary(const std::vector<Told_Node>& nodes);

// Gives each node its row of repmgr.nodes as the newest database has it. The address, by which
// commands reach it, is that of `own`, the rows of the node that answers here: another one may not
// be trusted. Only if it has none yet, it is that of the others.
void use_newest_rows(std::vector<Told_Node>& nodes, const std::vector<Node>& own);

}  // namespace primgr
