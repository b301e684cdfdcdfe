#include "ops/host/repmgrd/stranded_standby.hpp"

#include <algorithm>
#include <csignal>
#include <filesystem>

#include "base/text.hpp"
#include "config/repmgr_commands.hpp"
#include "ops/host/actions/lock.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/repmgrd/repmgrd_memory.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

// The lock is released at once, because primgr's parts of follow_command take it themselves.
bool is_being_repaired(const Host& host) try {
  lock_host(host, Lock_Scope::cluster, [] { throw std::runtime_error("the host is locked"); });
  return false;
} catch (const std::runtime_error&) {
  return true;
}

// The only server that accepts writes, once its own repmgr.nodes names it as the primary. That is
// the last step of `repmgr standby promote`, and repmgrd too would notify this standby only
// afterwards.
std::optional<Registered_Node> find_promoted_standby(const Host& host, const Login& own) {
  const std::vector<Registered_Node> nodes = read_other_nodes(host, own);
  std::vector<Repmgrd_State> writers = read_repmgrd_states(host, nodes);
  std::erase_if(writers, [](const Repmgrd_State& state) { return !state.writes(); });
  if (writers.size() != 1 || writers[0].primary != writers[0].name) return std::nullopt;
  const auto node = std::ranges::find(nodes, writers[0].name, &Registered_Node::name);
  if (node == nodes.end()) return std::nullopt;
  // The writer is new to this standby unless it is its registered upstream. The writer's type does
  // not tell: this standby may have replayed the promotion from an archive, without having
  // followed.
  const Query is_new{
      own,
      "SELECT upstream_node_id IS DISTINCT FROM $2 FROM repmgr.nodes WHERE node_id = $1",
      {std::to_string(host.repmgr.conf.node_id), std::to_string(node->id)}};
  return host.try_query(is_new).rows == Rows{{"t"}} ? std::optional(*node) : std::nullopt;
}

// That of repmgrd, whose PATH and other variables the operator's commands may rely on.
Environment command_environment(const Host& host) {
  Environment environment = host.passwords;
  environment.insert(host.repmgrd.environment.begin(), host.repmgrd.environment.end());
  return environment;
}

std::string describe_result(const Program_Result& result) {
  if (result.succeeded()) return {};
  return " That failed (" + result.error + "): " + one_line(last_lines(result.output));
}

bool has_new_timeline(const Host& host) {
  namespace fs = std::filesystem;
  const auto recently = fs::file_time_type::clock::now() - 1min;
  return std::ranges::any_of(fs::directory_iterator(host.postgres.data_directory + "/pg_wal"),
                             [&](const fs::directory_entry& file) {
                               return file.path().extension() == ".history" &&
                                      file.last_write_time() > recently;
                             });
}

}  // namespace

std::string follow_without_repmgrd(const Host& host, const Login& own) {
  const Repmgr_Conf& conf = host.repmgr.conf;
  if (conf.value("failover") != "automatic" || is_being_repaired(host)) return {};
  const std::optional<Registered_Node> primary = find_promoted_standby(host, own);
  if (!primary) return {};
  const Unit unit = inspect_host(host.agent.config.file, true).repmgrd.unit;
  if (!unit.active && !unit.is_failing && !unit.is_unknown) return {};
  const std::string command = follow_command_for(conf.value("follow_command"), primary->id);
  const Program_Result result =
      run_program(host.postgres.owner, {"sh", "-c", command}, command_environment(host), 10min);
  return "Ran follow_command for the new primary " + primary->name + " in place of repmgrd." +
         describe_result(result);
}

std::string register_witness(const Host& host, const Login& own, int notice) {
  if (is_being_repaired(host)) return {};
  const std::optional<Registered_Node> primary = find_promoted_standby(host, own);
  if (!primary || primary->id != notice) return {};
  const Login login = login_by(host, primary->conninfo);
  // The command would also bring back a witness that the operator has unregistered.
  const Query is_listed{login,
                        "SELECT 1 FROM repmgr.nodes WHERE node_id = $1 AND type = 'witness'",
                        {std::to_string(host.repmgr.conf.node_id)}};
  if (host.try_query(is_listed).rows.empty()) return {};
  const Host whole = inspect_host(host.agent.config.file, true);
  // After SIGTERM, repmgrd exits with 0, and systemd does not start it again.
  if (whole.repmgrd.pid == 0 || kill(whole.repmgrd.pid, SIGKILL) != 0) return {};
  const Strings command =
      whole.repmgr_command({"-d", conninfo_argument(login), "witness", "register", "--force"});
  const Program_Result result =
      run_program(host.postgres.owner, command, environment_of(login), 1min);
  return "Killed repmgrd, which did not follow the new primary " + primary->name +
         ", and registered this witness there." + describe_result(result);
}

std::string start_after_timeline_switch(const Host& host) {
  if (!has_new_timeline(host) || is_being_repaired(host)) return {};
  const Host whole = inspect_host(host.agent.config.file);
  if (!whole.postgres.has_standby_signal || !whole.postgres.data.has_crashed) return {};
  const Program_Result result =
      run_program(whole.postgres.owner, whole.repmgr_command({"node", "service", "--action=start"}),
                  command_environment(host), 10min);
  return "Started PostgreSQL, which had crashed at the switch to a new timeline." +
         describe_result(result);
}

}  // namespace primgr::ops
