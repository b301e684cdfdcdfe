// What primgr itself needs on a node.

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/inspection/saved_nodes.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/clock.hpp"
#include "ops/setup/database_access.hpp"
#include "ops/setup/primgr_unit.hpp"
#include "ops/setup/rehearsal.hpp"
#include "ops/setup/rejoin_timer.hpp"
#include "ops/setup/requirements.hpp"
#include "ops/setup/timing_choice.hpp"
#include "ops/setup/unit_changes.hpp"

namespace primgr::ops {

namespace {

void compare_system_user(const Inputs& inputs, Plan& plan) {
  if (inputs.host.agent.has_system_user) return;
  plan.add(
      Action{"Create the system user primgr",
             {},
             Run_Program{{"useradd", "--system", "--user-group", "--no-create-home", "--home-dir",
                          "/nonexistent", "--shell", "/usr/sbin/nologin", primgr_name}}});
}

void compare_program(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Agent& agent = host.agent;
  if (!agent.is_packaged && !agent.is_installed) {
    plan.add(Action{"Install this program",
                    {},
                    Install_Program{agent.program, agent.own_program},
                    {Follow_Up::restart_primgr}});
  } else if (!agent.is_installed) {
    plan.note("Warning: the service runs " + agent.program +
              " of the package, which differs from this program. To upgrade, install a newer "
              "package.");
  }
  // A copy from before the package would come first in the PATH, and repmgr.conf may name it.
  if (agent.program != copied_program && host.file({}, copied_program).exists) {
    plan.add(Action{"Replace the copied program with a link to that of the package",
                    {},
                    Make_Link{copied_program, agent.program}});
  }
}

void check_names_for_systemd(const Host& host) {
  const Agent& agent = host.agent;
  if (agent.unit.name.empty() || !is_safe_path(agent.config_path)) {
    throw Input_Error(
        agent.config_path +
        ": for systemd, use only letters, digits and the characters ._- in this path");
  }
  const bool sets_listen =
      find_setting(host.file(agent.config_editor, agent.config_path).text.value_or(""),
                   Syntax::primgr, "listen")
          .has_value();
  if (!agent.instance.empty() && !sets_listen &&
      std::ranges::contains(agent.other_units, primgr_name)) {
    throw Input_Error(agent.config_path +
                      ": primgr.service already has the default port: set listen to another one");
  }
  if (host.is_hidden_from_service(agent.config_path)) {
    throw Input_Error(agent.config_path +
                      ": the service cannot see /home/, /root/, /tmp/ or /var/tmp/: move the file "
                      "to /etc/primgr/");
  }
}

// The database to which the daemon logs in as primgr over the Unix socket. None: its configuration
// has another login.
std::optional<std::string> peer_database(const Host& host) {
  if (!host.agent.config.has_conninfo) return host.repmgr.database;
  Conninfo_Values login = conninfo_values(host.agent.config.node.conninfo);
  const bool is_primgr = login["user"].empty() || login["user"] == primgr_name;
  if (!is_primgr || is_tcp_host(login["host"]) || login.contains("hostaddr")) return std::nullopt;
  return login["dbname"].empty() ? primgr_name : login["dbname"];
}

// Why the daemon would not work as the user primgr, and what to do. Empty: it would.
std::string find_obstacle_to_own_user(const Inputs& inputs) {
  const Host& host = inputs.host;
  const Config& config = host.agent.config;
  if (inputs.database().in_recovery && !inputs.probes.has_role)
    return "the role primgr has not arrived from the primary. Set the primary up first.";
  if (!peer_database(host)) {
    return "conninfo in " + host.agent.config_path +
           " has a login of its own. Remove that key, or its user and any TCP host.";
  }
  const User reader = find_user(primgr_name).value_or(user_with_id(nobody));
  for (const std::string& path :
       {config.file, config.cluster_key_file, config.tls.key, config.tls.cert, config.tls.ca}) {
    if (path.empty() || host.file(reader, path).text) continue;
    return "the user primgr cannot read " + path + ". Let the group primgr read that file.";
  }
  return {};
}

// The health check runs as the server's owner, and votes. It must not be replaced by a daemon that
// cannot. Returns whether the unit has to stay as it is for now.
bool postpone_change_of_user(const Inputs& inputs, Plan& plan) {
  const std::string& owner = inputs.host.postgres.owner.name;
  const Unit& unit = inputs.host.agent.unit;
  if (!unit.active || unit.user != owner) return false;
  const std::string obstacle = find_obstacle_to_own_user(inputs);
  if (obstacle.empty()) return false;
  plan.add(Task{.description = "primgr keeps running as " + owner + ", because " + obstacle +
                               " Then run --setup here again.",
                .commands = {setup_command(inputs)}});
  return true;
}

// With a package, a drop-in makes the health check run as the server's owner.
void remove_owner_from_drop_ins(const Host& host, const Follow_Ups& restart, Plan& plan) {
  const std::string& owner = host.postgres.owner.name;
  const auto names_owner = [&](std::string line) {
    std::erase(line, ' ');
    return line == "User=" + owner || line == "Group=" + owner;
  };
  if (host.agent.unit.user != owner) return;
  for (const std::string& path : host.agent.unit.drop_ins) {
    if (!path.starts_with("/etc/systemd/system/primgr")) continue;
    Strings lines = split(host.file({}, path).text.value_or(""), '\n');
    if (std::erase_if(lines, names_owner) == 0) continue;
    const std::string rest = joined(lines, "\n");
    const Operation change =
        one_line(rest) == "[Service]" ? Operation(Remove_Path{path}) : Write_File{path, rest};
    plan.add(Action{
        "Remove User=" + owner + ", so that primgr runs as its own user", {}, change, restart});
  }
}

// A managed node runs the daemon as primgr. The health check keeps the user that it finds.
std::string planned_user(const Host& host) {
  if (!host.installs_health_check) return primgr_name;
  const std::string& name = host.agent.daemon_user->name;
  if (!is_safe_user_name(name))
    throw Input_Error("the name of the user \"" + name + "\" is not safe for systemd");
  return name;
}

// A new daemon of the health check gets the user of another cluster's, which may not suit it.
void check_shared_user(const Inputs& inputs, const std::string& user) {
  const Host& host = inputs.host;
  const Agent& agent = host.agent;
  const bool suits = user == host.postgres.owner.name || agent.config.has_conninfo ||
                     (user == primgr_name && inputs.database().has_daemon_role);
  if (suits || agent.unit.active || agent.other_units.empty()) return;
  throw Input_Error(formatted(
      "the daemons of a host must share a user, and {} runs as {}, which is not the owner of this "
      "server. Install or disable that service first, or set a conninfo for that user in {}",
      agent.other_units.front(), user, agent.config_path));
}

// A package's unit takes the place of one that starts the copied program.
bool has_unit_from_before_package(const Host& host) {
  const Agent& agent = host.agent;
  const std::string present = host.file({}, unit_path(agent)).text.value_or("");
  return agent.is_packaged && agent.program != copied_program &&
         present.contains(std::string("\nExecStart=") + copied_program);
}

// Returns whether the unit that was there before the package is removed.
bool plan_unit_file(const Host& host, const std::string& user, const Follow_Ups& restart,
                    Plan& plan) {
  const Agent& agent = host.agent;
  const std::string path = unit_path(agent);
  const bool is_due = !agent.is_packaged || has_unit_from_before_package(host);
  const bool is_replaced = is_due && !plan.is_kept(path);
  // The arguments come first, so that an interruption cannot lose them.
  if (!plan_unit_arguments(host, is_replaced, plan) || !is_due) return false;
  if (is_replaced) note_lost_unit_settings(host, plan);
  if (!agent.is_packaged) {
    plan.add(Action{"Install the systemd unit of this version",
                    {},
                    Write_File{path, unit_text(agent, user)},
                    restart});
    return false;
  }
  if (host.has_systemd) {
    plan.add(Action{"Disable the unit that was installed before the package",
                    {},
                    Control_Unit{{"disable"}, agent.unit.name}});
  }
  return plan.add(Action{
      "Remove the old unit, which overrides the package's unit", {}, Remove_Path{path}, restart});
}

void compare_unit(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Agent& agent = host.agent;
  check_names_for_systemd(host);
  const Follow_Ups restart = {Follow_Up::reload_systemd, Follow_Up::restart_primgr};
  const std::string drop_ins = drop_in_directory(agent);
  const std::string user = planned_user(host);
  if (host.installs_health_check) {
    check_shared_user(inputs, user);
  } else {
    if (postpone_change_of_user(inputs, plan)) return;
    remove_owner_from_drop_ins(host, restart, plan);
  }
  const bool is_old_unit_removed = plan_unit_file(host, user, restart, plan);
  // The package's unit names primgr. The user that systemd reports may be that of the old unit.
  if (agent.is_packaged && host.installs_health_check &&
      user != (is_old_unit_removed ? primgr_name : agent.unit.user)) {
    plan.add(Action{"Let the service run as " + user,
                    {},
                    Write_File{drop_ins + "/user.conf", "[Service]\nUser=" + user + "\n"},
                    restart});
  }
  const auto let_service_see = [&](const std::string& what, const char* name, const char* line) {
    if (host.file({}, drop_ins + "/" + name).exists) return;
    plan.add(Action{"Let the service see " + what,
                    {},
                    Write_File{drop_ins + "/" + name, "[Service]\n" + std::string(line) + "\n"},
                    restart});
  };
  if (host.postgres.socket.at("host").starts_with("/tmp"))
    let_service_see("PostgreSQL's socket in /tmp", "tmp.conf", "PrivateTmp=no");
  if (host.repmgr.is_in_home)
    let_service_see("repmgr.conf in a home directory", "home.conf", "ProtectHome=read-only");
  plan.reload_systemd();
}

// Whether the rules on disk let the daemon in. They may not be the ones in force yet.
bool admits_daemon(const Inputs& inputs, const Hba_Rule* rule) {
  if (refuses_role(inputs.database().hba, rule)) return false;
  const bool needs_nothing =
      rule->method == "trust" || (rule->method == "peer" && !rule->has_options);
  return needs_nothing || inputs.probes.daemon_login.role == primgr_name;
}

void compare_peer_rule(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const std::optional<std::string> database = peer_database(host);
  const Hba_Rule* const rule =
      database ? find_local_rule(inputs.database().hba, *database) : nullptr;
  const std::string path = inputs.database().setting("hba_file");
  const bool is_unknown = rule && rule->method != "reject" && !rule->for_all_roles &&
                          !inputs.probes.daemon_login.was_tried && host.agent.has_system_user;
  if (!database || is_unknown || admits_daemon(inputs, rule)) {
    // Nothing to add; the row database-login tries the login itself.
  } else if (rule && (!rule->for_all_roles || rule->method == "reject")) {
    plan.add(Task{
        .description = rule->place() + " decides how the role primgr logs in (" + rule->method +
                       "), and primgr overrides no such rule. Give primgr a conninfo that "
                       "satisfies the rule, or add this line above it and reload PostgreSQL.",
        .file = path,
        .lines = {print_peer_rule(*database, primgr_name)}});
  } else {
    plan.add(Action{"Add a first rule that admits the role primgr by peer authentication",
                    host.postgres.hba_editor,
                    Add_Peer_Rule{path, *database, primgr_name},
                    {Follow_Up::reload_postgres}});
  }
  plan.reload_postgres();
}

// With a conninfo, the daemon tries no other role than the one named there.
std::string with_own_role(const Inputs& inputs, const std::string& conninfo) {
  Conninfo_Values login = inputs.database().superuser.conninfo;
  return conninfo_with(conninfo, {{"user", login["user"]}}, true).value_or(conninfo);
}

// Only the server's owner can read the data directory, where the server notes its socket. Another
// user may not even read repmgr.conf.
void compare_configuration(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Agent& agent = host.agent;
  const Config& config = agent.config;
  const Repmgr& repmgr = host.repmgr;
  Set_Keys set{agent.config_path, Syntax::primgr, {}};
  const bool needs_name = config.node.node_name.empty() && !repmgr.is_readable_by_daemon;
  if (needs_name) set.settings.emplace_back("node_name", host.name());

  const bool reads_repmgr_conf = config.node.node_name.empty() && !needs_name;
  const std::string found =
      reads_repmgr_conf ? local_conninfo(repmgr.conf.conninfo) : Node_Settings().conninfo;
  const std::string actual = local_conninfo(repmgr.conf.conninfo, host.postgres.socket);
  const bool is_owner = planned_user(host) == host.postgres.owner.name;
  const bool finds_socket =
      is_owner && reads_repmgr_conf && !host.is_hidden_from_service(host.postgres.data_directory);
  const bool needs_conninfo =
      !config.has_conninfo && !finds_socket && conninfo_values(actual) != conninfo_values(found);
  if (needs_conninfo)
    set.settings.emplace_back("conninfo", is_owner ? with_own_role(inputs, actual) : actual);

  // With another port in conninfo, primgr takes a repmgr.conf that it finds for another cluster's.
  if (config.repmgr_conf.empty() && (needs_conninfo || !agent.instance.empty())) {
    set.settings.emplace_back("repmgr_conf", repmgr.conf_path);
  }
  if (const int port = planned_peer_port(agent); port != config.peers.port)
    set.settings.emplace_back("peer_port", std::to_string(port));
  if (set.settings.empty()) return;
  plan.add(Action{"Configure primgr for this node and its server",
                  agent.config_editor,
                  set,
                  {Follow_Up::restart_primgr}});
}

void compare_service(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Agent& agent = host.agent;
  const Unit& unit = agent.unit;
  if (!host.has_systemd) {
    const std::string start = quote_command(host.primgr_command({}, agent.program));
    plan.add(Task{
        .description = "This host has no systemd. Start primgr now, and at each boot.",
        .commands = {{"root", "setsid runuser -u " + planned_user(host) + " -- " + start + " &"}}});
    return;
  }
  const bool will_exist = unit.exists || has_action(plan, "unit") || agent.is_packaged;
  if (!will_exist && !host.file({}, unit_path(agent)).exists) return;  // its file is kept
  // A daemon that has run would keep the default timing.
  if (!unit.active && has_task(plan, "timing")) {
    plan.add(Task{.description =
                      "primgr is not started until it has its timing. Then run this command again.",
                  .commands = {setup_command(inputs)}});
    return;
  }
  if (!unit.active) {
    plan.add(Action{"Start primgr, now and at each boot",
                    {},
                    Control_Unit{{"enable", "--now"}, unit.name},
                    {},
                    Follow_Up::restart_primgr});
    return;
  }
  const bool is_replaced = std::ranges::any_of(plan.actions(), [](const Action& action) {
    const auto* control = std::get_if<Control_Unit>(&action.operation);
    return action.requirement == "unit" && control && control->verb == Strings{"disable"};
  });
  if (!unit.enabled || is_replaced) {
    plan.add(Action{"Start primgr at each boot", {}, Control_Unit{{"enable"}, unit.name}});
  }
  if (plan.is_due(Follow_Up::restart_primgr) || agent.runs_old_program) {
    plan.add(Action{
        "Restart primgr", {}, Control_Unit{{"restart"}, unit.name}, {}, Follow_Up::restart_primgr});
  }
}

void compare_database_login(const Inputs& inputs, Plan& plan) {
  // The login was tried before the changes that are planned.
  if (!plan.actions().empty() || !plan.tasks().empty()) return;
  const Daemon_Login& login = inputs.probes.daemon_login;
  const std::optional<std::string> database = peer_database(inputs.host);
  const std::vector<Typed_Command> commands = {setup_command(inputs)};
  const Hba& hba = inputs.database().hba;
  const Hba_Rule* const rule = database ? find_local_rule(hba, *database) : nullptr;
  // Without root, only the rules can tell.
  const bool is_refused =
      login.was_tried
          ? login.role == primgr_name && !admits_daemon(inputs, rule)
          : inputs.socket_logins.contains(inputs.host.name()) && refuses_role(hba, rule);
  if (login.was_tried && login.role.empty()) {
    plan.add(Task{.description = "primgr cannot open a new connection, so this node will be Down "
                                 "after the next restart of PostgreSQL or primgr.",
                  .commands = commands,
                  .output = login.error});
  } else if (database && is_refused) {
    plan.add(Task{
        .description = inputs.database().setting("hba_file") +
                       " no longer admits the role primgr, so this node will be Down after the "
                       "next restart of PostgreSQL.",
        .commands = commands});
  } else if (!login.was_tried) {
    plan.add(Unchecked{.reason = login.error, .kind = Unchecked::Kind::expected});
  }
}

void compare_event_command(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const std::string present = host.repmgr.conf.value("event_notification_command");
  const std::string look = look_command(host, host.agent.program);
  if (present.empty()) {
    plan.set_repmgr_keys("Make repmgr notify primgr of each event",
                         {{"event_notification_command", look}});
  } else if (present.find("--look", present.find(primgr_name)) == present.npos) {
    plan.note(host.repmgr.conf_path + " already has an event_notification_command. " +
              (inputs.is_witness()
                   ? "After a switchover, this witness can miss the next failover unless"
                   : "primgr notices a promotion sooner if") +
              " that command also runs `" + look + "`.");
  }
}

void compare_saved_nodes(const Inputs& inputs, Plan& plan) {
  plan.add(Action{
      "Save the addresses of the nodes, for repairs while PostgreSQL is down",
      {},
      Write_File{saved_nodes_path(inputs.host.agent), print_saved_nodes(inputs.database().nodes)}});
}

}  // namespace

Requirements primgr_requirements() {
  return {
      {"system-user", "the system user primgr exists",
       "the daemon would need another user's privileges", Severity::none, compare_system_user},
      {"program", "this version of primgr is installed", "the service would run another version",
       Severity::none, compare_program},
      {"unit", "systemd has a unit for this cluster's primgr", "nothing would start the daemon",
       Severity::none, compare_unit},
      {"database-role",
       "the database role primgr has the privileges that it needs, and no wider ones",
       "the database role primgr is missing, or its privileges or its schema are not those of this "
       "version",
       Severity::warning, compare_database_role, Needed_By::managed_node},
      {"cluster-key", "this node's database has the cluster key",
       "the cluster key is missing or outdated, so the nodes cannot authenticate each other",
       Severity::warning, compare_cluster_key, Needed_By::managed_node},
      {"key-encryption", "the cluster key crosses the network encrypted",
       "an eavesdropper could vote as any node", Severity::warning, compare_key_encryption,
       Needed_By::managed_node},
      {"peer-rule", "pg_hba.conf admits the role primgr",
       "pg_hba.conf has no rule that admits the role primgr", Severity::warning, compare_peer_rule,
       Needed_By::managed_node},
      {"configuration", "primgr's configuration identifies this node and its server",
       "the daemon would not find its node or its server", Severity::none, compare_configuration},
      {"timing", "a new node has the timing of its cluster",
       "its votes might not count, or the health checks might be too slow for it", Severity::none,
       compare_timing},
      {"service", "primgr is running, and starts at boot", "nothing would answer the health checks",
       Severity::none, compare_service},
      {"database-login", "primgr can open a new connection to PostgreSQL",
       "the node would be Down after the next restart", Severity::problem, compare_database_login},
      {"event-command", "repmgr notifies primgr of each event",
       "primgr would notice a promotion up to refresh_interval later", Severity::none,
       compare_event_command},
      {"clock-slew", "chrony, if it is installed, keeps the clock's rate steady",
       "chrony has no maxslewrate, so it may change the clock's rate by more than leases allow",
       Severity::warning, compare_clock_slew},
      {"saved-nodes", "root has a copy of the nodes' addresses",
       "a repair could not find the other nodes while PostgreSQL is down", Severity::none,
       compare_saved_nodes},
      {"auto-rejoin", "the timer for automatic rejoin is installed, if it was requested",
       "an old primary would wait for an operator", Severity::none, compare_rejoin_timer},
      {"rehearsal", "a timer rehearses a failover once a minute",
       "the timer for the rehearsal is missing, stopped or outdated, so --status might not notice "
       "most changes of this host",
       Severity::warning, compare_rehearsal_timer, Needed_By::managed_node},
  };
}

}  // namespace primgr::ops
