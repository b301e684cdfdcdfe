// The fixed list of what an operator can be advised to do, and the command line of each entry.
//
// A command is always built from this list by the program that shows it. Other hosts contribute
// only node names and the path of a configuration file, and both must match a strict pattern.

#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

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
  // Other commands.
  restart_primgr,
  set_up,
  set_outage,
  undrain,
  declare_lost,
  withdraw_lost,
  forget_timeline,
};

// Which names follow the command: those of nodes, or optionally that of a replication slot.
enum class Targets { none, optional, one, several, slot };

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

// Every repair that has a command.
std::span<const Repair_Definition> repair_definitions();
// Null for Repair::wait and Repair::by_hand, or if there is no such name.
const Repair_Definition* find_repair(Repair repair);
const Repair_Definition* find_repair(std::string_view name);

// Whether a text is not empty and has only ASCII letters, digits and `others`.
bool is_word(std::string_view text, std::string_view others = "_-.");

// Whether a node name can stand in a prompt or a command line without quotes.
bool is_plain_name(std::string_view name);

// Whether a path names a configuration file that only root can have created: /etc/primgr*.conf, or
// a file in a directory of such a name.
bool is_system_config(std::string_view path);

// The command line of a repair. `config`: for --config; empty: the default file. Returns an empty
// string if the arguments do not fit the repair or their patterns.
std::string build_command(const Repair_Definition& repair, const std::vector<std::string>& targets,
                          const std::string& config);

}  // namespace primgr
