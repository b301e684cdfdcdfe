// What must hold on a node, as one table. --setup applies its rows, --install applies a few of
// them,
// --check-cluster reports them, and doc/requirements.md lists them. A new requirement is one row,
// with its function, in one of the files *_requirements.cpp.

#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "config/loss_limit.hpp"
#include "ops/host/actions/plan.hpp"
#include "ops/setup/probes.hpp"

namespace primgr::ops {

// What answers at the port of primgr on another node.
struct Peer_Daemon {
  enum class Kind {
    silent,      // not even its host
    absent,      // it refuses the connection, or only a package has started it, so it is Down
    new_daemon,  // it has no membership yet
    member,
    unclear,  // it reports no timing, or is another node's daemon
  };

  std::string name;
  Kind kind = Kind::silent;
  Timing timing = {};    // of a member
  std::string why = {};  // it is silent or unclear
};

// All that a requirement may look at. The host has a database, and this node is registered in it.
struct Inputs {
  Host host = {};
  Probes probes = {};
  bool is_installing = false;               // the plan is applied, and not only reported
  std::optional<Time> outage = {};          // of --outage
  std::optional<Loss_Limit> max_loss = {};  // of --max-loss
  std::optional<Timing> timing = {};        // of --timing
  bool auto_rejoin = false;                 // --auto-rejoin was given
  Strings kept = {};                        // of --keep
  bool has_membership = false;              // this node's daemon has stored one
  // Asks this host's daemon. None: its service does not run, or it does not tell.
  std::function<std::optional<Timing>()> ask_own_timing = [] { return std::nullopt; };
  // Asks the other registered nodes.
  std::function<std::vector<Peer_Daemon>()> ask_peers = [] { return std::vector<Peer_Daemon>(); };
  // What the daemons report. --setup does not know that, nor does a user who cannot ask them.
  std::optional<std::set<std::string>> running_nodes = {};  // since before the probes began
  std::set<std::string> restarting_nodes = {};  // whose server has not run for all of that time
  std::set<std::string> balancer_addresses = {};
  std::set<std::string> socket_logins = {};  // the nodes that log in as primgr over the Unix socket
  bool lacks_setup = false;                  // this host has only the health check
  bool needs_follow_fallback = false;        // it lacks that, and a failover depends on it
  bool has_automatic_failover = false;       // on any node

  const Database_Facts& database() const { return *host.postgres.database; }
  // The conninfo in a node's row on the primary; if that does not answer, in the local copy.
  const std::string& registered_conninfo(const Registered_Node& node) const;
  // The active primary in this node's repmgr.nodes. Null: there is none.
  const Registered_Node* primary() const;
  // The login to that node; from another node, it is repmgr's. Throws std::runtime_error.
  Login primary_login() const;
  // Null for this node and for inactive nodes.
  const Node_Probe* probe_of(const Registered_Node& node) const;
  bool is_witness() const { return host.row()->type == "witness"; }
  // Whether this node's electorate has exactly two nodes.
  bool has_two_voters() const;
};

// How --check-cluster reports a requirement that does not hold.
enum class Severity {
  none,     // not at all: it is a matter of installation, or the daemons report it themselves
  warning,  // without changing the exit status
  problem,  // the next restart or failover would end in an outage; these rows are rehearsed
};

// Which installations a requirement is reported for.
enum class Needed_By {
  any_node,
  managed_node,  // not a host with only the health check: it serves what --setup adds, or a repair
};

struct Requirement {
  const char* name;  // for programs, and in the manual; it must not change
  const char* what;  // what must hold, as a statement
  const char* why;   // what is wrong if it does not hold, and the consequence
  Severity severity;
  // Adds nothing to the plan if the requirement holds. It does no I/O, except through Host::file
  // and Host::query. Throws Input_Error if the configuration rules the set-up out.
  void (*compare)(const Inputs& inputs, Plan& plan);
  Needed_By needed_by = Needed_By::any_node;

  bool concerns(const Inputs& inputs) const {
    return needed_by == Needed_By::any_node || !inputs.lacks_setup;
  }
};

using Requirements = std::vector<Requirement>;

// All rows, in the order in which they are applied: those of the four functions below.
const Requirements& requirements();
Requirements primgr_requirements();
Requirements postgres_requirements();
Requirements repmgr_requirements();
Requirements cluster_requirements();

// Probes this host, except for --install. Throws std::runtime_error if the server does not answer
// or the node is not registered, and what inspect_host() throws.
Inputs gather_inputs(Host host);

// Throws std::runtime_error, with advice, if the host has no database.
void require_database(const Host& host);
// The same, but a server that is stopped is no error.
void require_database_unless_stopped(const Host& host);

// Whether --install applies the row.
bool is_part_of_health_check(const Requirement& requirement);

// Adds what is missing for all requirements, or for those of --install. Throws Input_Error if
// the service reads another primgr.conf or repmgrd another repmgr.conf, or if a unit would lose its
// variables, and what the rows throw.
void plan_setup(const Inputs& inputs, Plan& plan);

// What is missing for one requirement, so that no other planned change hides it.
Plan compare_alone(const Requirement& requirement, const Inputs& inputs);

// Sentences for a requirement that needs actions of --setup, and for a task.
std::string describe_unmet(const Requirement& requirement, const Inputs& inputs);
std::string describe_task(const Task& task);
// The end of the sentence "could not check …".
std::string describe_unchecked(const Requirement& requirement, const Unchecked& unchecked);

// Adds what takes primgr off this host, and notes what stays.
void plan_removal(const Host& host, Plan& plan);

// For a row that tries what repmgrd will do. Returns whether this user knows repmgrd's environment,
// and otherwise adds to the plan that the row cannot be checked.
bool require_repmgrd_environment(const Host& host, Plan& plan);

// Whether the plan has an action, or a task, for that requirement.
bool has_action(const Plan& plan, const std::string& requirement);
bool has_task(const Plan& plan, const std::string& requirement);

// The value that a key of repmgr.conf will have after the actions planned so far; empty: none.
std::string planned_value(const Plan& plan, const std::string& key);

// The command of this run with its options, for the operator to type. Outside --install, that is
// --setup.
Typed_Command setup_command(const Inputs& inputs, const std::string& program = primgr_name);
// The same for nodes that have no installed program yet, unless it comes from a package.
Typed_Command command_for_other_nodes(const Inputs& inputs);

// The port at which this node's daemon will ask the others.
int planned_peer_port(const Agent& agent);

}  // namespace primgr::ops
