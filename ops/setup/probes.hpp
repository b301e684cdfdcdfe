// Tries what a restart or a failover will need, where that is harmless: fresh logins, and whether
// repmgr's commands can be run. Open connections would hide that a login no longer works.
//
// Unlike Host, these results come partly from other nodes. They decide what is reported and whether
// repmgrd is restarted, but no path, name or command is taken from them.

#pragma once

#include <map>
#include <optional>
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

// The logins that repmgr makes from this host to another node. An empty error means success.
struct Node_Probe {
  Registered_Node node;
  std::string login_error = {}, replication_error = {};
  std::optional<Hba> hba = {};  // none: repmgr's user could not read that node's rules
};

// What the primary's database knows of a node. A standby's own copy may lag.
struct Registration {
  std::string conninfo = {};
  // How long ago its upstream node was registered anew. None: repmgrd has had a reason to read that
  // node's row since, such as a failover.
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
};

// The host must have a database. Takes a few seconds if another node does not answer.
Probes probe_host(const Host& host);

// Does not run the command. `key`: its name in repmgr.conf.
Command_Probe probe_command(const Host& host, const std::string& key, const std::string& command);

}  // namespace primgr::ops
