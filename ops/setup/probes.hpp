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

#include "ops/host/host.hpp"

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
};

// The logins that repmgr makes from this host to another node. An empty error means success.
struct Node_Probe {
  Registered_Node node;
  std::string login_error = {}, replication_error = {};
  std::optional<Hba> hba = {};  // none: repmgr's user could not read that node's rules
  std::optional<Server_Probe> server = {};
};

// What the primary's database knows of a node. A standby's own copy may lag.
struct Registration {
  std::string conninfo = {};
  // How long ago the row of its upstream node was last written. None: repmgrd has had a reason to
  // read that row since, such as a failover.
  std::optional<Time> upstream_registered = {};
  bool repmgrd_started_before = false;  // according to repmgr.events
};

// Whether the server's owner can run a command of repmgr.conf.
struct Command_Probe {
  std::string key;
  enum class Verdict { runs, fails, unknown } verdict = Verdict::runs;
  std::string reason = {};
};

struct Probes {
  Daemon_Login daemon_login = {};
  std::vector<Node_Probe> nodes = {};              // the other active ones
  std::map<int, Registration> registrations = {};  // by node_id; empty: see `primary_error`
  std::string primary_error = {};
  std::vector<Command_Probe> commands = {};
  std::optional<Server_Probe> own_server = {};
  bool has_role = false;  // this node's database has all that deploy/primgr.sql creates
};

// The host must have a database. Takes a few seconds if another node does not answer.
Probes probe_host(const Host& host);

// Does not run the command. `key`: its name in repmgr.conf.
Command_Probe probe_command(const Host& host, const std::string& key, const std::string& command);

}  // namespace primgr::ops
