#include "cluster/repairs.hpp"

#include <algorithm>

namespace primgr {

namespace {

constexpr const char* discards_commits =
    "This discards any commits that exist only on {node}. If they matter, copy its data directory "
    "first.";

// web/page.html has the same names and commands; a test compares them.
constexpr Repair_Definition definitions[] = {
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
    {Repair::drop_slots, "drop-slots", Targets::slot,
     "drop SLOT, an inactive replication slot that retains much WAL",
     "The standby, subscriber or backup tool that uses the slot {value} has to be rebuilt."},

    // The daemon there does not answer, so its version is unknown. The second command names a
    // mistake in its configuration.
    {Repair::restart_primgr, "restart-primgr", Targets::none, "", "",
     "systemctl restart primgr || primgr --check-config"},
    {Repair::set_up, "setup", Targets::none, "", "", "primgr --setup"},
    {Repair::set_outage, "set-outage", Targets::none, "", "", "primgr --setup --outage 15s"},
    {Repair::undrain, "undrain", Targets::none, "", "", "primgr --undrain"},
    {Repair::declare_lost, "lost", Targets::several, "",
     "If one of these nodes is still running, two nodes can accept writes (split brain).",
     "primgr --lost"},
    {Repair::withdraw_lost, "found", Targets::none, "", "", "primgr --found"},
    {Repair::forget_timeline, "forget-timeline", Targets::none, "", "", "primgr --forget-timeline"},
};

bool accepts_count(Targets targets, std::size_t count) {
  switch (targets) {
    case Targets::none:
      return count == 0;
    case Targets::optional:
    case Targets::slot:
      return count <= 1;
    case Targets::one:
      return count == 1;
    case Targets::several:
      return count >= 1;
  }
  return false;
}

}  // namespace

std::span<const Repair_Definition> repair_definitions() {
  return definitions;
}

const Repair_Definition* find_repair(Repair repair) {
  const auto* found = std::ranges::find(definitions, repair, &Repair_Definition::repair);
  return found == std::end(definitions) ? nullptr : found;
}

const Repair_Definition* find_repair(std::string_view name) {
  const auto* found = std::ranges::find(definitions, name, &Repair_Definition::name);
  return found == std::end(definitions) ? nullptr : found;
}

bool is_word(std::string_view text, std::string_view others) {
  return !text.empty() && std::ranges::all_of(text, [&](char c) {
    const bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
    return is_letter || (c >= '0' && c <= '9') || others.find(c) != std::string_view::npos;
  });
}

bool is_plain_name(std::string_view name) {
  return is_word(name) && name.front() != '-';
}

bool is_system_config(std::string_view path) {
  return path.starts_with("/etc/primgr") && path.ends_with(".conf") && is_word(path, "_-./") &&
         path.find("..") == std::string_view::npos;
}

std::string build_command(const Repair_Definition& repair, const std::vector<std::string>& targets,
                          const std::string& config) {
  if (!accepts_count(repair.targets, targets.size())) return {};
  if (!std::ranges::all_of(targets, is_plain_name)) return {};
  if (!config.empty() && !is_system_config(config)) return {};
  std::string command =
      repair.is_planned_on_host() ? std::string("primgr --repair ") + repair.name : repair.command;
  for (const std::string& target : targets) command += " " + target;
  return config.empty() ? command : command + " --config " + config;
}

}  // namespace primgr
