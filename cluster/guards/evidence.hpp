// What a repair has read from the PostgreSQL servers itself, and whether that justifies the repair.
//
// The daemons' reports only suggest a repair: the user primgr can forge them, and so can the
// network while no cluster key is enforced. So the reason for a step that stops a server or changes
// its data must also follow from this evidence. These are pure functions, which prove/operator.cpp
// model-checks.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/advice/repairs.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// A line of a timeline history file: where the server's history leaves an earlier timeline.
struct Timeline_End {
  int timeline = 0;
  Lsn position = 0;

  bool operator==(const Timeline_End&) const = default;
};

std::vector<Timeline_End> parse_timeline_history(const std::string& text);

// What pg_controldata reports.
struct Control_Data {
  enum class Shutdown { clean, unclean } shutdown = Shutdown::unclean;
  bool was_in_recovery = false;
  std::string system_identifier = {};
  int timeline = 0;
  bool can_be_rewound = false;  // wal_log_hints or data checksums were on
  Lsn checkpoint = 0;           // where the record of the last one begins
  Lsn redo = 0;                 // where recovery from it starts
  Lsn replayed = 0;             // on a standby: how far it has replayed, at the least
  bool has_checksums = false;
};

struct Server_Evidence {
  // Only the server of this host can be known to be stopped. A witness's server is a writer, with a
  // system identifier of its own.
  enum class Role { silent, stopped, standby, writer };

  Node node = {};  // its name, and the address at which it was asked
  Role role = Role::silent;
  std::string error = {};              // why it is silent
  std::string system_identifier = {};  // empty: not known
  int timeline = 0;                    // of its newest WAL; 0: not known
  std::optional<std::vector<Timeline_End>> ancestors = {};
  Lsn wal_end = 0;  // at the least
  bool is_streaming = false;
  std::optional<bool> is_promoting = {};
  std::vector<Node> rows = {};  // of its repmgr.nodes
  Lsn replayed = 0;             // on a writer: where it was promoted, if it has run since
  bool is_held_back = false;    // replay is paused or delayed, or waits for a query
  bool is_stalled = false;      // processes wait for WAL that is not being flushed
};

struct Evidence {
  Server_Evidence self = {};
  std::vector<Server_Evidence> others = {};
  bool has_standby_signal = false;
  bool votes_for_cluster = false;  // consensus = cluster, in this host's configuration
  // Of this host's data directory:
  std::optional<Control_Data> control = {};  // none: it has no readable control file
  bool has_backup_label = false;             // pg_rewind leaves one, until the server starts
  bool has_interrupted_rewind = false;
  bool has_files_aside = false;  // a rewind was interrupted before or after pg_rewind

  bool has_typed_address = false;  // the operator has given one after the name of the target

  // Null: this host has no address for that node.
  const Server_Evidence* find(const std::string& name) const;
};

// Why the servers contradict the repair; empty: they do not. `other`: the node towards which it
// works, or in whose favour this server stops.
//
// - A server starts as a primary, or is promoted, only while no other one is a primary or is about
//   to become one. Otherwise the commits of one of them would be lost.
// - A server that answers is restarted only to cancel its promotion.
// - A primary that a majority of its voters name is stopped only if it cannot commit, or for a
//   rival: another primary, or a standby that cannot follow it. Its data are replaced only from a
//   server with such a majority.
// - A node is unregistered only while its server does not answer.
std::string find_contradiction(const Evidence& evidence, Repair repair, const std::string& other);

// The servers whose silence leaves the repair's reason partly unconfirmed, each with its error.
std::vector<std::string> describe_unconfirmed(const Evidence& evidence, Repair repair);

// Whether this node's WAL is on a timeline that `other` has never been on. The commits since this
// node's history left that of `other` are then not the tail that a failover leaves behind, but
// everything since a promotion.
bool has_own_timeline(const Evidence& evidence, const std::string& other);

// Where this node's history leaves that of `other`, and the timeline on which this node went on.
// None: a history could not be read, or both servers are on the same timeline.
std::optional<Timeline_End> find_fork(const Evidence& evidence, const std::string& other);

// Whether this node has WAL that `limit` protects and `other` lacks, so that replacing its data
// would complete a failover which the veto refuses. It would not if a majority of the servers name
// `other`: with the limit 0, that proves that no such commit was acknowledged; see Commit_Quorum.
bool holds_protected_wal(const Evidence& evidence, const std::string& other, Lsn limit);

// Whether `server` is the primary in the repmgr.nodes of `voter`, which may be the same server.
bool names_as_primary(const Server_Evidence& voter, const Server_Evidence& server);

// Whether that server accepts writes, and a majority of its voters name it as the primary.
bool is_named_by_majority(const Evidence& evidence, const Server_Evidence& server);

// The one other server of this cluster that accepts writes. Null: there is none, or there are more.
const Server_Evidence* find_only_writer(const Evidence& evidence);

// Why this standby may not follow that server for repmgrd, without an operator and without a
// quorum; empty: it may. `repmgr standby follow` refuses, or follows in vain, if the old primary
// failed in the middle of a WAL record, and the new primary may need this standby's vote.
//
// Replay must stand exactly where that server was promoted, and must not be held back. What follows
// in this standby's WAL is then no whole record, and so no commit. Should one follow after all,
// PostgreSQL replays it and never streams. Where the WAL ends, and on which timeline, does not
// matter: an earlier attempt may have copied segments of the new one. As for every follow,
// find_objection() compares the histories.
std::string find_doubt_for_repmgrd(const Evidence& evidence);

// Why the servers do not prove that this node may follow or rejoin `other` without an operator;
// empty: they do. A majority of the voters of `other` must name it. For a rejoin, see
// find_unattended_repair() for the argument:
// - this node is one of those voters, and
// - the history of `other` leaves this node's present timeline. Both timeline history files are
//   compared, because two promotions in different places can choose the same number.
std::string find_doubt(const Evidence& evidence, Repair repair, const std::string& other);

}  // namespace primgr
