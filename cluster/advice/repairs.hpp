// The fixed list of what an operator can be advised to do, and the command line of each entry.
//
// A command is always built from this list by the program that shows it. Other hosts contribute
// only node names, an address and the paths of configuration files, each in a strict pattern.

#pragma once

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "base/address.hpp"

namespace primgr {

enum class Repair {
  // There is nothing to type.
  wait,
  by_hand,
  // primgr --repair NAME plans these on the host; see ops/repair.
  start,
  stop,
  restart,
  promote,
  follow,
  rejoin,
  clone,
  switchover,
  register_node,
  unregister_node,
  unpause_repmgrd,
  restart_repmgrd,
  enable_failover,
  remove_invalid_setting,
  set_node_name,
  set_consensus,
  reset_conninfo,
  grant_role,
  resume_replay,
  raise_limits,
  clear_recovery_target,
  clear_apply_delay,
  cancel_queries,
  unlock_nodes,
  allow_writes,
  commit_without_standby,
  wait_for_any_standby,
  drop_slots,
  archive_wal,
  // Other commands.
  restart_primgr,
  rehearse,
  install,
  set_up,
  set_outage,
  set_max_loss,
  undrain,
  declare_lost,
  withdraw_lost,
  forget_timeline,
};

// Which words follow the command: names of nodes, or optionally a value such as the name of a slot.
enum class Targets { none, optional, one, several, value };

struct Repair_Definition {
  Repair repair;
  const char* name;  // on the command line and in /cluster
  Targets targets;
  const char* summary;
  // What can be lost; empty: nothing. {node} is the host, {other} the node that the repair names.
  const char* warning = "";
  // The whole command, if it is not `primgr --repair NAME`.
  const char* command = nullptr;

  bool is_planned_on_host() const { return command == nullptr; }
};

inline constexpr const char* discards_commits =
    "This discards any commits that exist only on {node}. The repair counts them first.";

// Every repair that has a command. web/page.html has the same whole commands; a test compares them.
inline constexpr Repair_Definition repair_definitions[] = {
    {Repair::start, "start", Targets::none, "start PostgreSQL"},
    {Repair::stop, "stop", Targets::none, "stop a server that must not accept writes"},
    {Repair::restart, "restart", Targets::none, "restart a server that hangs"},
    {Repair::promote, "promote", Targets::none, "promote this standby",
     "Commits that {other} did not send to {node} are lost."},
    {Repair::follow, "follow", Targets::one, "make this standby stream from NODE"},
    {Repair::rejoin, "rejoin", Targets::one, "rewind this server and make it a standby of NODE",
     discards_commits},
    {Repair::clone, "clone", Targets::one, "replace this server's data with a copy of NODE's",
     discards_commits},
    {Repair::switchover, "switchover", Targets::none, "exchange roles with the primary"},
    {Repair::register_node, "register", Targets::optional,
     "write this node's row in repmgr.nodes on the primary NODE"},
    {Repair::unregister_node, "unregister", Targets::one,
     "remove NODE from repmgr.nodes, and drop its replication slot"},
    {Repair::unpause_repmgrd, "unpause-repmgrd", Targets::none, "unpause repmgrd on all nodes"},
    {Repair::restart_repmgrd, "restart-repmgrd", Targets::none, "start or restart repmgrd"},
    {Repair::enable_failover, "enable-failover", Targets::none,
     "set failover = automatic in repmgr.conf"},
    {Repair::remove_invalid_setting, "remove-invalid-setting", Targets::none,
     "remove settings from repmgr.conf that keep repmgrd from starting"},
    {Repair::set_node_name, "set-node-name", Targets::none,
     "give primgr the node_name of repmgr.conf"},
    {Repair::set_consensus, "set-consensus", Targets::none,
     "give primgr the consensus setting of the other nodes"},
    {Repair::reset_conninfo, "reset-conninfo", Targets::none,
     "remove conninfo from primgr's configuration"},
    {Repair::grant_role, "grant-role", Targets::none,
     "grant the role primgr to the role that primgr logs in as"},
    {Repair::resume_replay, "resume-replay", Targets::none, "resume WAL replay"},
    {Repair::raise_limits, "raise-limits", Targets::one,
     "raise max_connections and similar limits to those of NODE"},
    {Repair::clear_recovery_target, "clear-recovery-target", Targets::none,
     "remove the recovery target of this standby"},
    {Repair::clear_apply_delay, "clear-apply-delay", Targets::none,
     "set recovery_min_apply_delay to 0"},
    {Repair::cancel_queries, "cancel-queries", Targets::none,
     "terminate the sessions that block WAL replay",
     "This terminates the sessions on {node} that block WAL replay."},
    {Repair::unlock_nodes, "unlock-nodes", Targets::none,
     "terminate the session that has locked repmgr.nodes",
     "That session's uncommitted work is lost."},
    {Repair::allow_writes, "allow-writes", Targets::none, "turn default_transaction_read_only off"},
    {Repair::commit_without_standby, "commit-without-standby", Targets::none,
     "clear synchronous_standby_names",
     "Until synchronous_standby_names is set again, a failover can lose acknowledged commits."},
    {Repair::wait_for_any_standby, "wait-for-any-standby", Targets::none,
     "list all other nodes in synchronous_standby_names",
     "Each commit is then guaranteed to be on one standby only."},
    {Repair::drop_slots, "drop-slots", Targets::value,
     "drop SLOT, an inactive replication slot that retains much WAL",
     "The standby, subscriber or backup tool that uses the slot {value} has to be rebuilt."},
    {Repair::archive_wal, "archive-wal", Targets::none,
     "archive the WAL that a rejoin or clone could not archive"},

    // The second command names a mistake in the configuration.
    {Repair::restart_primgr, "restart-primgr", Targets::none, "", "",
     "systemctl restart primgr || primgr --check-config"},
    {Repair::rehearse, "rehearse", Targets::none, "", "", "primgr --rehearse"},
    {Repair::install, "install", Targets::none, "", "", "primgr --install"},
    {Repair::set_up, "setup", Targets::none, "", "", "primgr --setup"},
    {Repair::set_outage, "set-outage", Targets::none, "", "", "primgr --setup --outage 15s"},
    {Repair::set_max_loss, "set-max-loss", Targets::value, "", "", "primgr --setup --max-loss"},
    {Repair::undrain, "undrain", Targets::none, "", "", "primgr --undrain"},
    {Repair::declare_lost, "lost", Targets::several, "",
     "If one of these nodes is still running, two nodes can accept writes (split brain).",
     "primgr --lost"},
    {Repair::withdraw_lost, "found", Targets::none, "", "", "primgr --found"},
    {Repair::forget_timeline, "forget-timeline", Targets::none, "", "", "primgr --forget-timeline"},
};

// Whether the repair makes this node a standby of the node that it names.
constexpr bool makes_standby(Repair repair) {
  return repair == Repair::follow || repair == Repair::rejoin || repair == Repair::clone;
}

// Whether an address may follow the node that the repair names.
constexpr bool takes_address(Repair repair) {
  return makes_standby(repair) || repair == Repair::register_node;
}

// Whether the repair needs evidence, or the address of another node.
constexpr bool consults_servers(Repair repair) {
  constexpr Repair others[] = {Repair::start,           Repair::stop,
                               Repair::restart,         Repair::promote,
                               Repair::register_node,   Repair::unregister_node,
                               Repair::unpause_repmgrd, Repair::raise_limits};
  return makes_standby(repair) || std::ranges::contains(others, repair);
}

// Null for Repair::wait and Repair::by_hand, or if there is no such name.
const Repair_Definition* find_repair(Repair repair);
const Repair_Definition* find_repair(std::string_view name);

// Whether a node name can stand in a prompt or a command line without quotes.
bool is_plain_name(std::string_view name);

// Whether a path names a configuration file that only root can have created: /etc/primgr*.conf, or
// a file in a directory of such a name.
bool is_system_config(std::string_view path);

// The same for repmgr.conf: /etc/repmgr*.conf, or a file in a directory of such a name.
bool is_system_repmgr_conf(std::string_view path);

// The HOST[:PORT] that may follow the node of a repair that takes_address(): one plain host name or
// IP address. Throws Input_Error for any other text.
Address parse_server_address(const std::string& text);
bool is_server_address(const std::string& text);

// The command line of a repair. `address`: of its target; empty: none. `config`: for --config;
// empty: the default file. Returns an empty string if the arguments do not fit the repair or their
// patterns.
std::string build_command(const Repair_Definition& repair, const std::vector<std::string>& targets,
                          const std::string& address, const std::string& config);

inline constexpr std::string_view conninfo_timeouts =
    "keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000";

// The command line that adds these to a plain conninfo (Conf_Notes::has_plain_conninfo), restarts
// repmgrd and registers the node. It can be repeated. Empty if a path does not fit its pattern.
std::string build_timeouts_command(const std::string& repmgr_conf, const std::string& config);

}  // namespace primgr
