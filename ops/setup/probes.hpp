// Tries what a restart or a failover will need, where that is harmless: fresh logins, and whether
// repmgr's commands can be run. Open connections would hide that a login no longer works.
//
// Unlike Host, these results come partly from other nodes. They decide what is reported and whether
// repmgrd is restarted, but no path, name or command is taken from them.

#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "ops/host/inspection/host.hpp"
#include "ops/host/inspection/trial_start.hpp"

namespace primgr::ops {

// A login as the daemon would make it, as its user and with its configuration.
struct Daemon_Login {
  bool was_tried = false;
  std::string role = {};   // as which it succeeded; empty: it failed
  std::string error = {};  // why it failed, or was not tried
};

// What a server reports about its clients.
struct Server_Probe {
  bool has_daemon = false;                   // a primgr daemon is connected to it
  std::set<std::string> logical_slots = {};  // the permanent ones that have not lost their WAL
  std::set<std::string> failover_slots = {}, synced_slots = {};  // of these, from version 17 on
  std::map<std::string, int> limits = {};                        // as standby_limits
  int timeline = 0;                                              // 0: it is in recovery
  bool is_superuser = false;                                     // the role that has asked
  bool has_checksums = false;
};

// The logins that repmgr makes from this host to another node. An empty error means success.
struct Node_Probe {
  Registered_Node node;
  std::string login_error = {}, replication_error = {};
  std::optional<Hba> hba = {};  // none: repmgr's user could not read that node's rules
  std::optional<Server_Probe> server = {};
  bool accepts_connections = true;  // false: it is down, or not at that address
  std::string receiver_error = {};  // of the WAL receiver's login, if that is not like repmgr's
  // What the WAL receiver gets in place of the password with which repmgr logs in for replication.
  enum class Receiver_Secret { none, other_passfile, other_roles_password };
  Receiver_Secret receiver_secret = Receiver_Secret::none;
};

// Whether the server's owner can run a command of repmgr.conf.
struct Command_Probe {
  std::string key;
  enum class Verdict { runs, fails, unknown } verdict = Verdict::runs;
  std::string reason = {};
  bool is_for_other_server = false;  // it fails because of its paths, its version or its unit
  bool is_needed = true;             // a failover depends on it
  bool lacks_own_program = false;    // it fails because primgr is not installed
};

// A log of repmgrd that every user can read.
struct Public_Log {
  std::string path;
  bool is_owners;  // the server's owner can change its mode
};

// Of the things of one kind that the databases need, such as locales.
struct Host_Lacks {
  std::set<std::string> missing = {};
  std::set<std::string> unknown = {};  // the reasons why some could not be tried
};

struct Probes {
  Daemon_Login daemon_login = {};
  std::vector<Node_Probe> nodes = {};  // the other active ones
  // The conninfo of each node_id on the primary, since a standby's own copy may lag. Empty: see
  // `primary_error`.
  std::map<int, std::string> registrations = {};
  std::string primary_error = {};
  bool has_primary_login = false;
  // How long ago the conninfo of this node's upstream may have changed. None: repmgrd has had a
  // reason to read it since, such as a failover.
  std::optional<Time> upstream_changed = {};
  // Its upstream was registered again before any rehearsal had seen the former conninfo.
  bool is_upstream_change_unsure = false;
  std::string upstream_mark = {};          // for upstream_mark_path(); empty: the old one stays
  std::string own_replication_error = {};  // a standby logs in to itself before it follows
  bool knows_follow_password = true;       // if not, repmgr's logins for replication were not tried
  bool saves_follow_password = false;      // repmgr copies it into primary_conninfo
  std::vector<Command_Probe> commands = {};
  std::optional<Server_Probe> own_server = {};
  bool has_role = false;  // this node's database has all that deploy/primgr.sql creates
  // On a witness: the primary refuses the conninfo in the local copy of repmgr.nodes, but accepts
  // the user and password of repmgr.conf.
  bool has_outdated_primary_row = false;

  // On a standby: the history file of a timeline after the primary's, in the archive or in pg_wal.
  std::string abandoned_history = {};
  std::string history_error = {};  // why it could not be looked for
  bool knows_timeline = true;      // false: several servers accept writes, or none does

  Trial_Start start = {};
  // Those that a restart would apply. Empty if the configuration files have an error.
  std::map<std::string, std::string> next_settings = {};
  std::string settings_error_place = {};                     // the file and line of the first one
  std::string extension_version = {}, package_version = {};  // of repmgr
  bool loses_address = false;    // after a restart, it would listen for no other host
  bool may_update_nodes = true;  // repmgr's role may change repmgr.nodes
  // Empty if the disk takes new WAL, repmgr can open its log, and repmgr runs and finds the server.
  std::string disk_error = {}, log_error = {}, repmgr_error = {};
  std::string temporary_error = {};   // the directory in which repmgrd can create no file, and why
  Strings unwritable_paths = {};      // see find_unwritable_paths()
  std::string untried_settings = {};  // those with a new value that the trial start overrides
  Host_Lacks locales = {}, libraries = {};
  std::vector<Public_Log> public_logs = {};
};

// The host must have a database. Takes a few seconds if another node does not answer.
Probes probe_host(const Host& host);

// The part of probe_host() from Probes::start on, except for Probes::repmgr_error.
void probe_own_server(const Host& host, Probes& probes);

// The logs and sockets that the server could not write with the settings `next`, each with its
// purpose and the error. Throws std::runtime_error.
Strings find_unwritable_paths(const Host& host, std::map<std::string, std::string> next);

// Empty: the server's owner can append to repmgrd's log_file, or create it.
std::string probe_log_file(const Host& host);

// Whether repmgr.conf and the server spell the path of the data directory differently, as with a
// symbolic link. The host must have a database.
bool has_other_data_path(const Host& host);

// Whether the node is the primary, or repmgrd may make it so.
bool may_be_primary(const Registered_Node& node);

// Whether the path is among the programs of another major version than the server's, in the
// layouts of Debian and Red Hat.
bool is_other_version(const Host& host, const std::string& path);

// Does not run the command. `key`: its name in repmgr.conf.
Command_Probe probe_command(const Host& host, const std::string& key, const std::string& command);

}  // namespace primgr::ops
