#include "tests/ops/example_host.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <stdexcept>

#include "ops/host/actions/plan_output.hpp"

using namespace primgr;

namespace {

Printed_Plan print_whole(const ops::Plan& plan, const std::string& node) {
  Printed_Plan text;
  for (const ops::Action& action : plan.actions())
    text.actions += ops::print_action(action, 1, node);
  for (const ops::Task& task : plan.tasks()) text.tasks += ops::print_task(task, node);
  for (const ops::Unchecked& unchecked : plan.unchecked()) {
    text.remarks += "unchecked: " + unchecked.with_output().reason + "\n";
  }
  for (const std::string& warning : plan.warnings) text.remarks += "Warning: " + warning + "\n";
  for (const std::string& note : plan.notes()) text.remarks += note + "\n";
  return text;
}

ops::Hba debians_hba() {
  return {.rules = {{.file = "/hba/pg_hba.conf",
                     .line = 90,
                     .type = "local",
                     .method = "scram-sha-256",
                     .for_all_roles = true,
                     .databases = {"repmgr"},
                     .roles = {"primgr"}}},
          .role = "primgr"};
}

}  // namespace

std::string limited_conninfo(int node_id) {
  return "host=n" + std::to_string(node_id) +
         " connect_timeout=2 keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000";
}

ops::Registered_Node example_row(int node_id) {
  const std::string name = "n" + std::to_string(node_id);
  const bool is_primary = node_id == 1;
  const Node row{.id = node_id,
                 .name = name,
                 .site = "a",
                 .type = is_primary ? "primary" : "standby",
                 .active = true,
                 .priority = 100,
                 .upstream = is_primary ? 0 : 1};
  return {ops::with_address(row, "host=" + name), "host=" + name, "repmgr"};
}

Example_Host::Example_Host(int node_id) {
  const std::string name = "n" + std::to_string(node_id);
  host.has_systemd = host.has_sudo = host.has_dpkg = true;
  host.systemctl = "/usr/bin/systemctl";
  host.file = [this](const ops::User& /*user*/, const std::string& path) {
    return files.contains(path) ? files.at(path) : ops::File_State();
  };
  host.addresses = [](const auto& /*user*/, const auto& /*node*/) { return 1; };
  host.kept = [this](const auto& /*user*/, const auto& /*areas*/) { return kept_directories; };
  host.queries = [this](const std::vector<ops::Query>& queries, Time /*limit*/) {
    std::vector<ops::Query_Result> results;
    for (const ops::Query& query : queries) {
      try {
        results.push_back({true, "", answer(query)});
      } catch (const std::runtime_error& error) {
        results.push_back({false, error.what()});
      }
    }
    return results;
  };
  files["/bin/pg_rewind"] = {.exists = true};
  host.agent = {.config_path = "/etc/primgr.conf",
                .unit = {"primgr"},
                .rejoin_timer = {"primgr-rejoin.timer"},
                .rehearsal_timer = {"primgr-rehearsal.timer"},
                .watch_service = {"primgr-watch"}};
  host.repmgr = {.conf_path = "/etc/repmgr.conf",
                 .is_readable_by_daemon = true,
                 .database = "repmgr",
                 .program = "repmgr",
                 .is_in_path = true};
  set_repmgr_key("node_name", name);
  set_repmgr_key("node_id", std::to_string(node_id));
  set_repmgr_key("conninfo", "host=" + name);
  set_repmgr_key("data_directory", "/data");
  host.repmgrd = {.origin = ops::Repmgrd::Origin::debian, .unit = {"repmgrd", true}};
  host.postgres = {.owner = {"postgres", 26},
                   .data_directory = "/data",
                   .version = 15,
                   .bindir = "/bin",
                   .config_file = "/etc/postgresql/15/main/postgresql.conf",
                   .debian_cluster = "15/main",
                   .socket = {{"host", "/var/run/postgresql"}, {"port", "5432"}},
                   .unit = {"postgresql@15-main", true, true}};
  host.postgres.database =
      ops::Database_Facts{.in_recovery = node_id != 1,
                          .settings = {{"hba_file", {"/hba/pg_hba.conf"}},
                                       {"recovery_min_apply_delay", {"0"}},
                                       {"wal_keep_size", {"0"}},
                                       {"wal_log_hints", {"on"}},
                                       {"shared_preload_libraries", {"repmgr"}}},
                          .nodes = {example_row(1), example_row(2), example_row(3)},
                          .hba = debians_hba()};
  probes.own_server.emplace();
  for (const ops::Registered_Node& node : database().nodes) {
    probes.registrations[node.id] = node.conninfo;
    if (node.id != node_id)
      probes.nodes.push_back({node, "", "", debians_hba(), ops::Server_Probe()});
  }
}

void Example_Host::complete_setup() {
  const ops::Plan first = plan();
  write_files(first);
  for (const auto& [key, value] : first.repmgr_settings()) set_repmgr_key(key, value);
  for (const int node_id : {1, 2, 3}) register_conninfo(node_id, limited_conninfo(node_id));
  host.agent.has_system_user = host.agent.is_installed = true;
  host.agent.unit = {host.agent.unit.name, true, true, true};
  host.agent.rehearsal_timer = {host.agent.rehearsal_timer.name, true, true, true};
  host.agent.watch_service = {host.agent.watch_service.name, true, true, true};
  files[ops::copied_program] = files["/run/primgr-rehearsal/5999"] = {.exists = true};
  files["/run/primgr-veto/5999"] = {.exists = true};
  host.repmgrd.unit = {host.repmgrd.unit.name, true, true, true};
  host.repmgrd.pid = 77;
  host.repmgrd.age = 1min;
  database().settings["wal_keep_size"] = {"1024", false};
  database().hba.rules.at(0).method = "peer";
  own_database = primary_database = {.has_role = true, .key = "a"};
  probes.has_role = true;
  probes.daemon_login = {true, "primgr"};
  probes.commands = {{"service_restart_command"}};
  for (ops::Node_Probe& probe : probes.nodes) {
    probe.hba = database().hba;
    probe.server = ops::Server_Probe{.has_daemon = true};
  }
}

void Example_Host::make_witness() {
  database().nodes.at(static_cast<std::size_t>(host.repmgr.conf.node_id) - 1).type = "witness";
  database().in_recovery = false;
}

void Example_Host::set_repmgr_key(const std::string& key, const std::string& value) {
  Repmgr_Conf& conf = host.repmgr.conf;
  ops::File_State& file = files[host.repmgr.conf_path];
  file.exists = true;
  file.text = ops::without_setting(file.text.value_or(""), ops::Syntax::repmgr, key);
  conf.settings.erase(key);
  conf.files.erase(key);
  if (!value.empty()) {
    file.text = ops::with_setting(*file.text, ops::Syntax::repmgr, key, value);
    conf.settings[key] = value;
    conf.files[key] = host.repmgr.conf_path;
  }
  conf.copy_named_settings();
}

void Example_Host::register_conninfo(int node_id, const std::string& conninfo) {
  ops::Registered_Node& row = database().nodes.at(static_cast<std::size_t>(node_id) - 1);
  row = {ops::with_address(row, conninfo), conninfo, row.replication_user};
  probes.registrations.at(node_id) = conninfo;
}

void Example_Host::write_files(const ops::Plan& plan) {
  for (const ops::Action& action : plan.actions()) {
    const ops::Edit edit = ops::edit_of(action.operation);
    if (!edit) continue;
    ops::File_State& file = files[ops::summarize(action.operation).file];
    file = {.exists = true, .text = edit(file.text.value_or(""))};
  }
}

ops::Plan Example_Host::plan(const ops::Strings& kept) const {
  ops::Plan result(host, {}, kept);
  ops::plan_setup(inputs, result);
  return result;
}

Printed_Plan Example_Host::print_plan(const ops::Strings& kept) const {
  return print_whole(plan(kept), host.name());
}

Printed_Plan Example_Host::print_row(const std::string& name) const {
  const auto row = std::ranges::find(ops::requirements(), name, &ops::Requirement::name);
  REQUIRE(row != ops::requirements().end());
  ops::Plan result(host);
  result.begin(name);
  row->compare(inputs, result);
  return print_whole(result, host.name());
}

Printed_Plan Example_Host::print_removal() const {
  ops::Plan result(host);
  ops::plan_removal(host, result);
  return print_whole(result, host.name());
}

// The statements are told apart by a name that only one of them contains.
ops::Rows Example_Host::answer(const ops::Query& query) const {
  const Example_Database& asked = query.login.conninfo.empty() ? own_database : primary_database;
  if (!asked.answers) throw std::runtime_error("connection refused");
  const auto has = [&](const char* name) { return query.sql.find(name) != std::string::npos; };
  const auto boolean = [](bool value) { return ops::Rows{{value ? "t" : "f"}}; };
  if (has("pg_stat_ssl")) return asked.unencrypted;
  if (has("pg_db_role_setting")) return {{asked.opted_out}};
  if (has("AS signature")) return asked.denied_functions;
  if (has("pg_checkpoint")) return asked.denies_checkpoint ? ops::Rows{{"repmgr"}} : ops::Rows();
  if (has("pg_stat_replication")) return asked.streaming;
  if (has("rolcanlogin")) return boolean(asked.has_role);
  if (has("grantor_name")) return asked.foreign_grants;
  if (has("aclexplode")) return boolean(!asked.has_wider_privileges);
  if (has("is_superuser")) return boolean(true);
  if (!asked.has_role) throw std::runtime_error("schema primgr does not exist");
  return has("sha256") ? ops::Rows{{asked.key}} : boolean(!asked.key.empty());
}
