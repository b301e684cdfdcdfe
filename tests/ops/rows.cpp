// Each row of the table of requirements on its own. A case begins with a host that is set up,
// changes one thing, and states what the row plans then.

#include <doctest/doctest.h>
#include <unistd.h>

#include <functional>
#include <set>

#include "tests/ops/example_host.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

// The parts of a plan that a case expects. An empty text means that the part must be empty.
struct Expected {
  std::string action = {}, task = {}, remark = {};
};

struct Row_Case {
  const char* row;
  const char* situation;
  int node_id;
  std::function<void(Example_Host&)> change;
  Expected expected;
};

using Row_Cases = std::vector<Row_Case>;
constexpr int on_primary = 1, on_standby = 2;

void install_package(Example_Host& example) {
  example.host.agent.is_packaged = true;
  example.host.agent.program = "/usr/bin/primgr";
}

// apt prints a warning before each answer.
auto with_unattended_upgrades(const char* blacklist, const char* held = "",
                              const char* interval = "=1\n") {
  return [=](Example_Host& example) {
    example.files["/usr/bin/unattended-upgrade"].exists = true;
    example.host.run = [=](const auto& /*user*/, const ops::Strings& arguments,
                           const auto& /*environment*/, Time /*limit*/) {
      const std::string answer = arguments.back().ends_with("Blacklist") ? blacklist
                                 : arguments.back() == "showhold"        ? held
                                                                         : interval;
      return ops::Program_Result{"", "W: Unable to read a file\n" + answer};
    };
  };
}

auto with_dnf_automatic(const char* configuration) {
  return [configuration](Example_Host& example) {
    example.files["/etc/systemd/system/timers.target.wants/dnf-automatic.timer"].exists = true;
    example.files["/etc/dnf/automatic.conf"] = {true, configuration};
  };
}

void lose_role(Example_Host& example) {
  example.probes.has_role = false;
  example.own_database = {};
}

Row_Cases installation_cases() {
  return {
      {"system-user",
       "no user",
       on_primary,
       [](auto& e) { e.host.agent.has_system_user = false; },
       {"useradd --system"}},
      {"program",
       "another version",
       on_primary,
       [](auto& e) { e.host.agent.is_installed = false; },
       {"Install this program"}},
      {"program",
       "a package after a copy",
       on_primary,
       install_package,
       {"ln -sfn /usr/bin/primgr /usr/local/bin/primgr"}},
      {"unit",
       "an older unit",
       on_primary,
       [](auto& e) { e.files["/etc/systemd/system/primgr.service"].text = "old"; },
       {"daemon-reload"}},
      {"unit",
       "a package after a copy",
       on_primary,
       install_package,
       {"rm -r /etc/systemd/system/primgr.service"}},
      {"unit",
       "a socket in /tmp",
       on_primary,
       [](auto& e) { e.host.postgres.socket["host"] = "/tmp"; },
       {"PrivateTmp=no"}},
      {"unit",
       "--config with another path",
       on_primary,
       [](auto& e) { e.host.agent.config_path = "/srv/a.conf"; },
       {"ExecStart=/usr/local/bin/primgr --config /srv/a.conf"}},
      {"configuration",
       "an unreadable repmgr.conf",
       on_standby,
       [](auto& e) { e.host.repmgr.is_readable_by_daemon = false; },
       {"node_name = 'n2'"}},
      {"configuration",
       "another port",
       on_primary,
       [](auto& e) { e.host.postgres.socket["port"] = "5433"; },
       {"port=5433"}},
      {"timing",
       "requested for a new node",
       on_primary,
       [](auto& e) { e.inputs.timing = tolerant_timing; },
       {"vote_lease = '14s'"}},
      {"service",
       "stopped",
       on_primary,
       [](auto& e) { e.host.agent.unit.active = false; },
       {"systemctl enable --now primgr\n"}},
      {"service",
       "disabled",
       on_primary,
       [](auto& e) { e.host.agent.unit.enabled = false; },
       {"systemctl enable primgr\n"}},
      {"service",
       "an old process",
       on_primary,
       [](auto& e) { e.host.agent.runs_old_program = true; },
       {"systemctl restart primgr\n"}},
      {"service",
       "no systemd",
       on_primary,
       [](auto& e) { e.host.has_systemd = false; },
       {.task = "runuser -u primgr"}},
      {"event-command",
       "not set",
       on_primary,
       [](auto& e) { e.set_repmgr_key("event_notification_command", ""); },
       {"'/usr/local/bin/primgr --look'"}},
      {"event-command",
       "the administrator's",
       on_primary,
       [](auto& e) { e.set_repmgr_key("event_notification_command", "mail"); },
       {.remark = "also runs `/usr/local/bin/primgr --look`"}},
      {"saved-nodes",
       "a node has moved",
       on_primary,
       [](auto& e) { e.register_conninfo(3, "host=10.0.0.3 port=5433 password=secret"); },
       {R"({"id":3,"name":"n3","host":"10.0.0.3","hostaddr":"","port":5433})"}},
      {"auto-rejoin",
       "requested",
       on_primary,
       [](auto& e) { e.inputs.auto_rejoin = true; },
       {.action = "enable --now primgr-rejoin.timer", .remark = "discards any commits"}},
      {"auto-rejoin",
       "no systemd",
       on_primary,
       [](auto& e) {
         e.inputs.auto_rejoin = true;
         e.host.has_systemd = false;
       },
       {.task = "`primgr --repair --unattended`"}},
      {"auto-rejoin",
       "a witness",
       on_standby,
       [](auto& e) {
         e.inputs.auto_rejoin = true;
         e.make_witness();
       },
       {.remark = "installs nothing"}},
  };
}

Row_Cases database_cases() {
  return {
      {"database-role", "missing", on_primary, lose_role, {"the script primgr.sql"}},
      {"database-role",
       "wider privileges",
       on_primary,
       [](auto& e) { e.own_database.has_wider_privileges = true; },
       {"the script primgr.sql"}},
      {"database-role",
       "wider privileges on a standby",
       on_standby,
       [](auto& e) { e.own_database.has_wider_privileges = true; },
       {}},
      {"database-role",
       "missing on a standby",
       on_standby,
       lose_role,
       {.task = "root@n1# primgr --setup"}},
      {"database-role",
       "missing on a delayed standby",
       on_standby,
       [](auto& e) {
         lose_role(e);
         e.database().settings["recovery_min_apply_delay"] = {"3600000"};
       },
       {.task = "wait for the recovery_min_apply_delay of n2"}},
      {"cluster-key",
       "missing",
       on_primary,
       [](auto& e) { e.own_database.key.clear(); },
       {"primgr.create_key()"}},
      {"cluster-key", "no schema yet", on_primary, lose_role, {"primgr.create_key()"}},
      {"cluster-key",
       "missing on a standby",
       on_standby,
       [](auto& e) { e.own_database.key.clear(); },
       {.task = "To do on n1: The cluster key is missing on n2"}},
      {"cluster-key",
       "a key file",
       on_primary,
       [](auto& e) {
         e.own_database.key.clear();
         e.host.agent.config.cluster_key_file = "/key";
       },
       {}},
      {"cluster-key", "a witness with the key", on_standby, [](auto& e) { e.make_witness(); }, {}},
      {"cluster-key",
       "a witness after a rotation",
       on_standby,
       [](auto& e) {
         e.make_witness();
         e.primary_database.key = "b";
       },
       {"Copy the cluster key from n1"}},
      {"cluster-key",
       "a new witness",
       on_standby,
       [](auto& e) {
         e.make_witness();
         lose_role(e);
       },
       {"Copy the cluster key from n1"}},
      {"cluster-key",
       "a witness before the primary",
       on_standby,
       [](auto& e) {
         e.make_witness();
         e.primary_database = {};
       },
       {"Create the database role primgr and its schema on n1"}},
      {"cluster-key",
       "a primary without a key",
       on_standby,
       [](auto& e) {
         e.make_witness();
         e.primary_database.key.clear();
       },
       {"Create the cluster key on n1"}},
      {"cluster-key",
       "a witness without the primary",
       on_standby,
       [](auto& e) {
         e.make_witness();
         e.primary_database.answers = false;
       },
       {.task = "connection refused"}},
      {"peer-rule",
       "no rule",
       on_primary,
       [](auto& e) {
         e.database().hba.rules.clear();
         e.files.erase("/hba/pg_hba.conf");
       },
       {"local repmgr primgr peer"}},
      {"peer-rule",
       "a reject rule",
       on_primary,
       [](auto& e) { e.database().hba.rules[0].method = "reject"; },
       {.task = "/hba/pg_hba.conf:90 decides"}},
      {"database-login",
       "refused",
       on_primary,
       [](auto& e) {
         e.probes.daemon_login = {true, "", "refused"};
       },
       {.task = "refused"}},
      {"database-login",
       "not tried",
       on_primary,
       [](auto& e) {
         e.probes.daemon_login = {false, "", "not root"};
       },
       {.remark = "unchecked: not root"}},
      {"database-login",
       "the rule is gone before a reload",
       on_primary,
       [](auto& e) { e.database().hba.rules.clear(); },
       {.task = "no longer admits"}},
  };
}

Row_Cases postgres_cases() {
  const auto forbid_alter_system = [](Example_Host& e) {
    e.database().settings["allow_alter_system"] = {"off"};
  };
  return {
      {"hba-syntax",
       "an error",
       on_primary,
       [](auto& e) {
         e.database().hba.rules[0] = {"/hba/pg_hba.conf", 90};
         e.database().hba.rules[0].error = "bad method";
       },
       {.task = "pg_hba.conf:90 is not valid"}},
      {"rewind-config",
       "missing",
       on_primary,
       [](auto& e) { e.files.erase("/data/postgresql.conf"); },
       {"hba_file = "}},
      {"rewind-config",
       "that of an older version",
       on_primary,
       [](auto& e) {
         e.files["/data/postgresql.conf"].text = "include '" + e.host.postgres.config_file + "'\n";
       },
       {"hba_file = "}},
      {"rewind-config",
       "the administrator's",
       on_primary,
       [](auto& e) { e.files["/data/postgresql.conf"].text = "port = 1\n"; },
       {}},
      {"rewindable",
       "lost+found",
       on_primary,
       [](auto& e) { e.host.postgres.data.rewind_obstacle = "it may not read lost+found"; },
       {.task = "because it may not read lost+found"}},
      {"rewindable",
       "no full pages",
       on_primary,
       [](auto& e) { e.database().settings["full_page_writes"] = {"off"}; },
       {.task = "full_page_writes is off"}},
      {"rewindable",
       "only another node has checksums",
       on_primary,
       [](auto& e) {
         e.database().settings["data_checksums"] = {"off"};
         e.probes.nodes.back().server->has_checksums = true;
       },
       {.task = "data checksums are off on this node, but not on n3"}},
      {"rewindable",
       "repmgr's role may not read files",
       on_standby,
       [](auto& e) {
         e.own_database.denied_functions = {{"a()"}, {"b()"}};
       },
       {.task = "postgres@n1$ psql -X -q -d repmgr -c 'GRANT EXECUTE ON FUNCTION pg_catalog.a(), "
                "pg_catalog.b() TO \"postgres\"'"}},
      {"rewindable",
       "repmgr's role may not run CHECKPOINT",
       on_primary,
       [](auto& e) { e.own_database.denies_checkpoint = true; },
       {.task = "GRANT pg_checkpoint TO"}},
      {"rewindable",
       "no grant allows CHECKPOINT",
       on_primary,
       [](auto& e) {
         e.own_database.denies_checkpoint = true;
         e.host.postgres.version = 14;
       },
       {}},
      {"follow-fallback",
       "repmgr's role may not switch the WAL",
       on_standby,
       [](auto& e) { e.own_database.denied_functions = {{"pg_switch_wal()"}}; },
       {.task = "GRANT EXECUTE ON FUNCTION pg_catalog.pg_switch_wal()"}},
      {"recovery-target",
       "a timeline",
       on_primary,
       [](auto& e) {
         e.probes.next_settings["recovery_target_timeline"] = "1";
         e.files[e.host.postgres.config_file] = {true, "recovery_target_timeline = 1\n"};
       },
       {"Remove recovery_target_timeline"}},
      {"recovery-target",
       "a timeline that no file sets",
       on_primary,
       [](auto& e) { e.probes.next_settings["recovery_target_timeline"] = "1"; },
       {.task = "the command that starts the server"}},
      {"recovery-target",
       "the default",
       on_primary,
       [](auto& e) { e.probes.next_settings["recovery_target_timeline"] = "latest"; },
       {}},
      {"recovery-target",
       "a standby, which --status covers",
       on_standby,
       [](auto& e) { e.probes.next_settings["recovery_target_timeline"] = "1"; },
       {}},
      {"wal-keep-size",
       "not set",
       on_primary,
       [](auto& e) { e.database().settings["wal_keep_size"] = {"0"}; },
       {"wal_keep_size = '1GB'"}},
      {"wal-retry",
       "not set",
       on_standby,
       [](auto& e) { e.database().settings["wal_retrieve_retry_interval"] = {"5000"}; },
       {"wal_retrieve_retry_interval = '500ms'"}},
      {"wal-retry",
       "the operator has set it",
       on_standby,
       [](auto& e) {
         e.database().settings["wal_retrieve_retry_interval"] = {"5000", false};
       },
       {}},
      {"wal-keep-size",
       "set to 0",
       on_primary,
       [](auto& e) {
         e.database().settings["wal_keep_size"] = {"0", false};
       },
       {}},
      {"wal-keep-size",
       "no ALTER SYSTEM",
       on_primary,
       [=](auto& e) {
         e.database().settings["wal_keep_size"] = {"0"};
         forbid_alter_system(e);
       },
       {.task = "wal_keep_size = '1GB'"}},
      {"restart-settings",
       "no hints",
       on_primary,
       [](auto& e) { e.database().settings["wal_log_hints"] = {"off"}; },
       {.task = "service pause"}},
      {"restart-settings",
       "checksums",
       on_primary,
       [](auto& e) {
         e.database().settings["wal_log_hints"] = {"off"};
         e.database().settings["data_checksums"] = {"on"};
       },
       {}},
      {"restart-settings",
       "other libraries",
       on_primary,
       [](auto& e) { e.database().settings["shared_preload_libraries"] = {"a, \"b\""}; },
       {.task = "shared_preload_libraries = 'a', 'b', 'repmgr'"}},
      {"restart-settings",
       "no ALTER SYSTEM",
       on_primary,
       [=](auto& e) {
         e.database().settings["wal_log_hints"] = {"off"};
         forbid_alter_system(e);
       },
       {.task = "Change the file first"}},
  };
}

Row_Cases repmgr_cases() {
  using Verdict = ops::Command_Probe::Verdict;
  return {
      {"repmgr-link",
       "PGDG's RPM",
       on_primary,
       [](auto& e) {
         e.host.repmgr.is_in_path = false;
         e.host.repmgr.pgdg_program = "/usr/pgsql-15/bin/repmgr";
       },
       {"/usr/pgsql-15/bin/repmgr /usr/local/bin/repmgr"}},
      {"sudo-rule",
       "missing",
       on_primary,
       [](auto& e) {
         e.probes.commands[0].verdict = Verdict::fails;
         e.files.erase("/etc/sudoers.d/repmgr");
       },
       {"postgres ALL = NOPASSWD: /usr/bin/systemctl start postgresql@15-main,"}},
      {"sudo-rule",
       "in another file",
       on_primary,
       [](auto& e) { e.files.erase("/etc/sudoers.d/repmgr"); },
       {}},
      {"service-commands",
       "one is missing",
       on_primary,
       [](auto& e) { e.set_repmgr_key("service_stop_command", ""); },
       {"'sudo systemctl stop postgresql@15-main'"}},
      {"service-commands",
       "no sudo",
       on_primary,
       [](auto& e) {
         e.set_repmgr_key("service_restart_command", "");
         e.host.has_sudo = false;
       },
       {.action = "--skip-systemctl-redirect 15 main restart", .remark = "install sudo"}},
      {"failover-settings",
       "missing",
       on_primary,
       [](auto& e) { e.set_repmgr_key("failover", ""); },
       {"failover = 'automatic'"}},
      {"failover-settings",
       "manual",
       on_primary,
       [](auto& e) { e.set_repmgr_key("failover", "manual"); },
       {}},
      {"failover-settings",
       "a witness",
       on_standby,
       [](auto& e) { e.make_witness(); },
       {"witness_sync_interval = 1"}},
      {"failover-settings",
       "a witness with an interval of its own",
       on_standby,
       [](auto& e) {
         e.make_witness();
         e.set_repmgr_key("witness_sync_interval", "15");
       },
       {}},
      {"follow-fallback",
       "repmgr's own command",
       on_standby,
       [](auto& e) { e.set_repmgr_key("follow_command", "repmgr standby follow 2>&1"); },
       {"'/usr/local/bin/primgr --prepare-follow %n; repmgr standby follow 2>&1 || "
        "/usr/local/bin/primgr --repair follow --unattended'"}},
      {"follow-fallback",
       "a script",
       on_standby,
       [](auto& e) { e.set_repmgr_key("follow_command", "/usr/local/bin/follow %n"); },
       {.remark = "%n; YOUR_COMMAND || /usr/local/bin/primgr --repair follow --unattended`"}},
      {"promote-command",
       "a longer timeout",
       on_primary,
       [](auto& e) { e.set_repmgr_key("promote_check_timeout", "600"); },
       {"pg_ctl -w -t 600 -D /data promote"}},
      {"promote-command",
       "the administrator's",
       on_primary,
       [](auto& e) { e.set_repmgr_key("service_promote_command", "promote"); },
       {}},
      {"ssh-and-log",
       "no options",
       on_primary,
       [](auto& e) { e.set_repmgr_key("ssh_options", ""); },
       {"ConnectTimeout=10"}},
      {"ssh-and-log",
       "no log",
       on_primary,
       [](auto& e) { e.files["/var/log/postgresql"].exists = true; },
       {"/var/log/postgresql/repmgrd.log"}},
      {"outage",
       "requested",
       on_primary,
       [](auto& e) { e.inputs.outage = 15s; },
       {"reconnect_attempts = "}},
      {"outage",
       "longer than the lease",
       on_primary,
       [](auto& e) {
         e.inputs.outage = 15s;
         e.host.agent.config.node.vote_lease = 14s;
       },
       {"reconnect_attempts = "}},
      {"outage",
       "two addresses",
       on_primary,
       [](auto& e) {
         e.inputs.outage = 15s;
         e.host.addresses = [](const auto& /*user*/, const auto& /*node*/) { return 2; };
       },
       {.action = "reconnect_attempts = ",
        .remark = "for about 24.0 s. To avoid that, add `hostaddr`"}},
      {"outage",
       "shorter than the lease",
       on_primary,
       [](auto& e) {
         e.inputs.outage = 8s;
         e.host.agent.config.node.vote_lease = 14s;
       },
       {.action = "reconnect_attempts = ", .remark = "cannot be met with vote_lease = 14s"}},
      {"repmgrd-service",
       "stopped",
       on_primary,
       [](auto& e) { e.host.repmgrd.pid = 0; },
       {"systemctl restart repmgrd"}},
      {"repmgrd-service",
       "disabled",
       on_primary,
       [](auto& e) { e.host.repmgrd.unit.enabled = false; },
       {"systemctl enable repmgrd"}},
      {"repmgrd-boot",
       "disabled",
       on_primary,
       [](auto& e) { e.host.repmgrd.unit.enabled = false; },
       {"systemctl enable repmgrd"}},
      {"repmgrd-boot",
       "as Debian's package leaves it",
       on_primary,
       [](auto& e) { e.files["/etc/default/repmgrd"].text = "REPMGRD_ENABLED=no\n"; },
       {"/etc/default/repmgrd"}},
      {"repmgrd-boot", "only stopped", on_primary, [](auto& e) { e.host.repmgrd.pid = 0; }, {}},
      {"repmgrd-service",
       "started by hand",
       on_primary,
       [](auto& e) { e.host.repmgrd.is_stray = true; },
       {"kill 77"}},
      {"repmgrd-service",
       "PGDG's unit",
       on_primary,
       [](auto& e) {
         e.host.repmgrd.origin = ops::Repmgrd::Origin::pgdg;
         e.host.repmgrd.unit.name = "repmgr-15";
       },
       {"REPMGRDCONF=/etc/repmgr.conf"}},
      {"repmgrd-service",
       "no systemd",
       on_primary,
       [](auto& e) {
         e.host.has_systemd = false;
         e.host.repmgrd.pid = 0;
       },
       {.task = "repmgrd -f /etc/repmgr.conf --daemonize"}},
      {"commands",
       "one fails",
       on_primary,
       [](auto& e) {
         e.probes.commands = {{"follow_command", Verdict::fails, "missing"}};
       },
       {.task = "cannot run follow_command"}},
      {"commands",
       "two fail for one reason",
       on_primary,
       [](auto& e) {
         e.probes.commands = {{"promote_command", Verdict::fails, "missing"},
                              {"follow_command", Verdict::fails, "missing"}};
       },
       {.task = "cannot run promote_command, follow_command of"}},
      {"commands",
       "one needs a shell",
       on_primary,
       [](auto& e) {
         e.probes.commands = {{"follow_command", Verdict::unknown, "shell"}};
       },
       {.remark = "unchecked: follow_command"}},
  };
}

constexpr const char* veto_of_zero = "/usr/local/bin/primgr --validate-failover 0 || exit 1";

void promise_no_loss(Example_Host& example) {
  example.set_repmgr_key("failover_validation_command", veto_of_zero);
  example.set_repmgr_key("election_rerun_interval", "2");
  example.database().settings["synchronous_commit"] = example.database().settings["fsync"] = {"on"};
  example.database().settings["synchronous_standby_names"] = {"ANY 1 (n1, n2, n3)"};
}

// A host with --max-loss 0, on which one more thing is changed.
auto promising_no_loss(const std::function<void(Example_Host&)>& change) {
  return [change](Example_Host& example) {
    promise_no_loss(example);
    change(example);
  };
}

void add_standby(Example_Host& example, const std::string& location) {
  auto& nodes = example.database().nodes;
  const int id = static_cast<int>(nodes.size()) + 1;
  const Node row{id, "pg-" + std::to_string(id), location, "standby", true};
  nodes.push_back({row, "", "repmgr"});
  nodes.back().upstream = 1;
}

Row_Cases max_loss_cases() {
  const char* const synchronous = "synchronous-replication";
  return {
      {synchronous, "the promise is kept", on_primary, promise_no_loss, {}},
      {"max-loss", "the promise is kept", on_primary, promise_no_loss, {}},
      {synchronous,
       "the operator's own setting is enough",
       on_primary,
       promising_no_loss([](auto& e) {
         e.database().settings["synchronous_standby_names"] = {"FIRST 1 (n3, n2, n1)"};
       }),
       {}},
      {synchronous,
       "the setting is that of a larger cluster",
       on_primary,
       promising_no_loss([](auto& e) {
         e.database().settings["synchronous_standby_names"] = {"ANY 2 (n1, n2, n3)"};
       }),
       {"ANY 1 (n1, n2, n3)"}},
      {"kept-files",
       "a clone has kept the old data",
       on_standby,
       [](auto& e) {
         e.kept_directories = {{"/data.primgr-old-1", 48 << 20}};
       },
       {.remark = "the data from before a clone in /data.primgr-old-1 (48 MB)"}},
      {"kept-files",
       "2.5.0 has linked WAL, of which a part is overwritten",
       on_standby,
       [](auto& e) {
         e.kept_directories = {{"/primgr-diverged-1", 0, true, {"0001"}}};
       },
       {"Replace the hard links in /primgr-diverged-1", "",
        "cannot be replayed or archived: 0001"}},
      {"timelines",
       "the archive has an abandoned timeline",
       on_standby,
       [](auto& e) { e.probes.abandoned_history = "00000002.history"; },
       {.task = "would find 00000002.history"}},
      {"timelines",
       "a repair was interrupted during the start",
       on_standby,
       [](auto& e) {
         e.database().settings["restore_command"] = {
             "test %f != 00000002.history || exit 1; : suspended by primgr; fetch"};
       },
       {"Let restore_command fetch all files again"}},
      {"crash-restart",
       "no drop-in",
       on_standby,
       [](auto& e) {
         e.files.erase("/etc/systemd/system/postgresql@15-main.service.d/00-primgr-crash.conf");
       },
       {"daemon-reload"}},
      {"automatic-updates",
       "needrestart is installed",
       on_standby,
       [](auto& e) { e.files["/etc/needrestart/conf.d"].exists = true; },
       {"quotemeta('postgresql@15-main.service')"}},
      {"automatic-updates",
       "unattended-upgrades holds back other packages",
       on_standby,
       with_unattended_upgrades("=linux-\n=postgresql-14\n", "postgresql-14\n"),
       {.remark = "unattended-upgrades may upgrade"}},
      {"automatic-updates",
       "it holds back PostgreSQL",
       on_standby,
       with_unattended_upgrades("=postgres.*-\n"),
       {}},
      {"automatic-updates",
       "apt holds the package",
       on_standby,
       with_unattended_upgrades("", "postgresql-15\n"),
       {}},
      {"automatic-updates",
       "unattended-upgrades is off",
       on_standby,
       with_unattended_upgrades("", "", "=0\n"),
       {}},
      {"automatic-updates",
       "dnf-automatic installs updates",
       on_standby,
       with_dnf_automatic("apply_updates =\tYes\r\n"),
       {.remark = "dnf-automatic may upgrade"}},
      {"automatic-updates",
       "it only downloads them",
       on_standby,
       with_dnf_automatic("apply_updates = no\n"),
       {}},
      {"automatic-updates",
       "it excludes PostgreSQL",
       on_standby,
       with_dnf_automatic("apply_updates=yes\nexcludepkgs = kernel*,postgresql*\r\n"),
       {}},
      {"kept-files", "nothing was kept", on_standby, [](auto& /*e*/) {}, {}},
      {synchronous,
       "a database does not wait",
       on_primary,
       promising_no_loss([](auto& e) { e.own_database.opted_out = "the database shop"; }),
       {.remark = "synchronous_commit is turned down for the database shop"}},
      {synchronous,
       "a backup tool could confirm commits",
       on_primary,
       promising_no_loss(
           [](auto& e) { e.database().settings["synchronous_standby_names"] = {"*"}; }),
       {"ANY 1 (n1, n2, n3)"}},
      {synchronous,
       "two nodes were added",
       on_primary,
       promising_no_loss([](auto& e) {
         add_standby(e, "a");
         add_standby(e, "a");
       }),
       {R"(ANY 2 (n1, n2, n3, "pg-4", "pg-5"))"}},
      {synchronous,
       "no standby streams",
       on_primary,
       promising_no_loss([](auto& e) {
         add_standby(e, "a");
         e.own_database.streaming.clear();
       }),
       {"", "all commits would hang"}},
      {synchronous,
       "two nodes and a witness",
       on_primary,
       promising_no_loss([](auto& e) { e.database().nodes.back().type = "witness"; }),
       {"", "only 2 of the voters have the data"}},
      {synchronous,
       "a cascade",
       on_primary,
       promising_no_loss([](auto& e) { e.database().nodes.back().upstream = 2; }),
       {"", "n3 streams from the standby n2"}},
      {synchronous,
       "a candidate in another location",
       on_primary,
       promising_no_loss([](auto& e) { add_standby(e, "far"); }),
       {"", "repmgrd may promote pg-4"}},
      {synchronous,
       "commits are not flushed on the standby",
       on_standby,
       promising_no_loss(
           [](auto& e) { e.database().settings["synchronous_commit"] = {"remote_write"}; }),
       {"", "synchronous_commit is remote_write"}},
      {synchronous,
       "the limit is lifted",
       on_standby,
       promising_no_loss([](auto& e) { e.inputs.max_loss = any_loss; }),
       {"", "Commits still wait"}},
      {"max-loss",
       "the operator has a command",
       on_standby,
       [](auto& e) {
         e.set_repmgr_key("failover_validation_command", "/bin/check %n");
         e.inputs.max_loss = Loss_Limit{16 << 20};
       },
       {"--validate-failover 16MB || test $? = 127 || exit 1; /bin/check %n'"}},
      {"validation-command",
       "the limit is lifted, and the operator's command stays",
       on_standby,
       [](auto& e) {
         e.set_repmgr_key("failover_validation_command",
                          veto_of_zero + std::string("; /bin/check %n"));
         e.inputs.max_loss = any_loss;
       },
       {"--validate-failover any || test $? = 127 || exit 1; /bin/check %n'"}},
      {"validation-command",
       "an earlier version has installed none",
       on_standby,
       [](auto& e) { e.set_repmgr_key("failover_validation_command", ""); },
       {"--validate-failover any"}},
      {"validation-command",
       "the veto could not read the configuration",
       on_standby,
       [](auto& e) { e.files["/etc/primgr.conf"] = {.exists = true}; },
       {"", "Let that user read /etc/primgr.conf"}},
      {"max-loss",
       "so the rehearsal does not fail",
       on_standby,
       [](auto& e) { e.set_repmgr_key("failover_validation_command", ""); },
       {}},
      {"repmgrd-watch",
       "stopped",
       on_standby,
       [](auto& e) { e.host.agent.watch_service.active = false; },
       {"enable --now primgr-watch"}},
      {"repmgrd-watch",
       "masked",
       on_standby,
       [](auto& e) {
         e.files["/etc/systemd/system/primgr-watch.service"] = {.exists = true,
                                                                .link = "/dev/null"};
         e.host.agent.watch_service.active = false;
       },
       {}},
      {"repmgrd-watch",
       "a package has replaced the copy",
       on_standby,
       install_package,
       {"systemctl restart primgr-watch"}},
      {"max-loss",
       "a package has replaced the copy",
       on_standby,
       promising_no_loss(install_package),
       {"'/usr/bin/primgr --validate-failover 0"}},
  };
}

Row_Cases conninfo_cases() {
  return {
      {"time-limits",
       "missing",
       on_primary,
       [](auto& e) { e.set_repmgr_key("conninfo", "host=n1"); },
       {limited_conninfo(1)}},
      {"time-limits",
       "the administrator's",
       on_primary,
       [](auto& e) {
         e.set_repmgr_key(
             "conninfo",
             "connect_timeout=9 tcp_user_timeout=9000 keepalives_idle=9 keepalives_interval=9");
       },
       {}},
      {"time-limits",
       "they cannot be appended",
       on_primary,
       [](auto& e) { e.set_repmgr_key("conninfo", "host=n1 password="); },
       {.task = "Add connect_timeout=2"}},
      {"upstream-limits",
       "missing",
       on_standby,
       [](auto& e) { e.register_conninfo(1, "host=n1"); },
       {"keepalives for n1 in repmgr.nodes"}},
      {"upstream-limits",
       "not replayed yet",
       on_standby,
       [](auto& e) { e.database().nodes[0].conninfo = "host=n1"; },
       {"Wait until this standby has the new conninfo of n1"}},
      {"upstream-limits",
       "not replayed by a delayed standby",
       on_standby,
       [](auto& e) {
         e.database().nodes[0].conninfo = "host=n1";
         e.database().settings["recovery_min_apply_delay"] = {"3600000"};
       },
       {}},
      {"upstream-limits",
       "no primary",
       on_standby,
       [](auto& e) {
         e.register_conninfo(1, "host=n1");
         e.probes.registrations.clear();
       },
       {}},
      {"registration",
       "no limits",
       on_standby,
       [](auto& e) { e.register_conninfo(2, "host=n2"); },
       {"keepalives for n2 in repmgr.nodes"}},
      {"registration",
       "limits only in the row",
       on_primary,
       [](auto& e) { e.set_repmgr_key("conninfo", "host=n1"); },
       {}},
      {"registration",
       "another host",
       on_primary,
       [](auto& e) { e.register_conninfo(1, "host=old"); },
       {"--force primary register", "To do on n2,n3"}},
      {"registration",
       "a standby",
       on_standby,
       [](auto& e) { e.register_conninfo(2, "host=old"); },
       {"standby register --wait-sync=30 --upstream-node-id=1"}},
      {"registration",
       "a delayed standby",
       on_standby,
       [](auto& e) {
         e.register_conninfo(2, "host=old");
         e.database().settings["recovery_min_apply_delay"] = {"1000"};
       },
       {"standby register --upstream-node-id=1"}},
      {"registration",
       "a row that is not replayed yet",
       on_standby,
       [](auto& e) { e.database().nodes[1].conninfo = "host=n2"; },
       {}},
      {"registration",
       "a witness",
       on_standby,
       [](auto& e) {
         e.make_witness();
         e.register_conninfo(1, "host=n1 password=secret");
         e.register_conninfo(2, "host=old");
       },
       {"witness register -d host=n1\n"}},
      {"repmgrd-conninfo",
       "older than the row",
       on_standby,
       [](auto& e) { e.probes.upstream_changed = 5s; },
       {"systemctl restart repmgrd"}},
      {"repmgrd-conninfo",
       "younger than the row",
       on_standby,
       [](auto& e) { e.probes.upstream_changed = 1h; },
       {}},
      {"repmgrd-conninfo",
       "no primary",
       on_standby,
       [](auto& e) {
         e.probes.registrations.clear();
         e.probes.primary_error = "down";
       },
       {.remark = "repmgr.events cannot be read: down"}},
  };
}

Row_Cases cluster_cases() {
  const auto trust_all = [](Example_Host& e) {
    e.inputs.balancer_addresses = {"10.0.0.9"};
    e.probes.nodes[0].hba = ops::Hba{.rules = {{.type = "host",
                                                .address = "all",
                                                .method = "trust",
                                                .databases = {"repmgr"},
                                                .roles = {"repmgr"}}},
                                     .superusers = {"repmgr"}};
  };
  return {
      {"node-logins",
       "no login",
       on_primary,
       [](auto& e) { e.probes.nodes[0].login_error = "refused"; },
       {.task = "cannot log in to n2. The error is: refused"}},
      {"node-logins",
       "no replication",
       on_primary,
       [](auto& e) { e.probes.nodes[1].replication_error = "refused"; },
       {.task = "could not follow n3"}},
      {"daemon-logins",
       "the rule is gone",
       on_primary,
       [](auto& e) {
         e.inputs.socket_logins = {"n2"};
         e.probes.nodes[0].hba->rules.clear();
       },
       {.task = "To do on n2"}},
      {"daemon-logins",
       "unreadable rules",
       on_primary,
       [](auto& e) {
         e.inputs.socket_logins = {"n2"};
         e.probes.nodes[0].hba.reset();
       },
       {.remark = "unchecked"}},
      {"trust", "every address", on_primary, trust_all, {.task = "load balancer at 10.0.0.9"}},
      {"logical-slots",
       "only on the primary",
       on_primary,
       [](auto& e) { e.probes.own_server->logical_slots = {"feed"}; },
       {.task = "feed does not exist on n2, n3"}},
      {"logical-slots",
       "on one standby",
       on_standby,
       [](auto& e) {
         e.probes.own_server->logical_slots = e.probes.nodes[0].server->logical_slots = {"feed"};
       },
       {.task = "To do on n1: The logical replication slot feed does not exist on n3,"}},
      {"logical-slots",
       "on all nodes",
       on_primary,
       [](auto& e) {
         e.probes.nodes[0].server = e.probes.nodes[1].server = e.probes.own_server =
             ops::Server_Probe{.logical_slots = {"feed"}};
       },
       {}},
      {"logical-slots",
       "PostgreSQL 17",
       on_primary,
       [](auto& e) {
         e.probes.own_server->logical_slots = {"feed"};
         e.host.postgres.version = 17;
       },
       {.task = "sync_replication_slots"}},
      {"logical-slots",
       "no primary",
       on_standby,
       [](auto& e) { e.probes.nodes[0].server.reset(); },
       {.remark = "unchecked"}},
      {"voters",
       "two in this location",
       on_primary,
       [](auto& e) { e.database().nodes[2].site = "b"; },
       {.remark = "only two voters"}},
      {"other-nodes",
       "a new standby",
       on_primary,
       [](auto& e) { e.register_conninfo(3, "host=n3"); },
       {.task = "To do on n3:"}},
      {"other-nodes",
       "a primary whose limits a standby has set",
       on_standby,
       [](auto& e) { e.probes.nodes[0].server->has_daemon = false; },
       {.task = "To do on n1:"}},
  };
}

// The primary admits the application from the load balancer.
void admit_application(Example_Host& example) {
  example.inputs.balancer_addresses = {"10.0.0.9"};
  example.database().hba.rules.push_back({.type = "host",
                                          .address = "all",
                                          .method = "scram-sha-256",
                                          .databases = {"orders"},
                                          .roles = {"app"}});
}

auto with_chrony(const std::string& configuration) {
  return [configuration](Example_Host& example) {
    example.files["/etc/chrony.conf"] = {.exists = true, .text = configuration};
    example.host.run = [configuration](const auto&...) {
      return ops::Program_Result{"", configuration};
    };
  };
}

Row_Cases next_failover_cases() {
  return {
      {"client-rules",
       "only on the primary",
       on_primary,
       admit_application,
       {"", "no rule admits the role app to the database orders"}},
      {"client-rules",
       "standbys that are never promoted",
       on_primary,
       [](auto& e) {
         admit_application(e);
         for (ops::Registered_Node& node : e.database().nodes) node.priority = 0;
       },
       {}},
      {"client-rules",
       "on all nodes",
       on_primary,
       [](auto& e) {
         admit_application(e);
         for (ops::Node_Probe& probe : e.probes.nodes) probe.hba = e.database().hba;
       },
       {}},
      {"hba-syntax",
       "hostssl while ssl is off",
       on_primary,
       [](auto& e) { e.database().hba.rules.push_back({.type = "hostssl", .error = "no SSL"}); },
       {}},
      {"auto-conf",
       "a quote",
       on_standby,
       [](auto& e) { e.files["/data/postgresql.auto.conf"].text = "archive_command = 'a ''b'''"; },
       {"", "ALTER SYSTEM RESET archive_command"}},
      {"slot-sync",
       "repmgr has written primary_conninfo",
       on_standby,
       [](auto& e) {
         e.database().settings["sync_replication_slots"] = {"on"};
         e.database().settings["primary_conninfo"] = {"host=n1 password=secret"};
       },
       {"Add the dbname"}},
      {"repmgrd-restart",
       "Debian's init script",
       on_standby,
       [](auto& e) { e.files.erase("/etc/systemd/system/repmgrd.service.d/primgr-restart.conf"); },
       {"PIDFile=/run/repmgrd.pid"}},
      {"repmgrd-restart",
       "the administrator's unit",
       on_standby,
       [](auto& e) { e.host.repmgrd.origin = ops::Repmgrd::Origin::administrator; },
       {"", "", "Add Restart=on-failure"}},
      {"clock-slew", "chrony's default", on_standby, with_chrony("pool a\n"), {"maxslewrate 4000"}},
      {"clock-slew", "too high", on_standby, with_chrony("maxslewrate 9000\n"), {"", "Lower it"}},
      {"clock-slew", "low enough", on_standby, with_chrony("maxslewrate 1000\n"), {}},
      {"key-encryption",
       "no SSL",
       on_primary,
       [](auto& e) {
         e.own_database.unencrypted = {{"n2"}, {"n3"}};
       },
       {"", "", "reaches n2, n3 unencrypted"}},
      {"key-encryption",
       "the primary does not answer",
       on_standby,
       [](auto& e) { e.probes.registrations.clear(); },
       {.remark = "unchecked: the primary cannot be queried"}},
  };
}

void break_command(Example_Host& example, const std::string& key, const std::string& command) {
  example.set_repmgr_key(key, command);
  example.probes.commands = {ops::probe_command(example.host, key, command)};
}

Row_Cases rehearsed_cases() {
  return {{"rehearsal",
           "a stopped timer",
           on_standby,
           [](auto& e) { e.host.agent.rehearsal_timer.active = false; },
           {"enable --now primgr-rehearsal.timer"}},
          {"rehearsal",
           "a configuration that postgres cannot read",
           on_standby,
           [](auto& e) { e.files["/etc/primgr.conf"] = {.exists = true}; },
           {"disable --now primgr-rehearsal.timer", "", "postgres cannot read /etc/primgr.conf"}},
          {"repmgr-library",
           "it is missing now",
           on_standby,
           [](auto& e) { e.database().settings["shared_preload_libraries"] = {"other"}; },
           {.task = "repmgrd cannot run"}},
          {"repmgr-library",
           "it will be missing",
           on_standby,
           [](auto& e) { e.probes.next_settings["shared_preload_libraries"] = "other"; },
           {.task = "after the next restart"}},
          {"server-start",
           "the trial fails",
           on_primary,
           [](auto& e) {
             e.probes.start = {ops::Trial_Start::Verdict::fails, "bad key"};
           },
           {.task = "The error is: bad key"}},
          {"server-start",
           "a key with a passphrase",
           on_primary,
           [](auto& e) { e.probes.start.skips_tls = true; },
           {.remark = "TLS is left out"}},
          {"repmgr-library",
           "an outdated extension",
           on_standby,
           [](auto& e) {
             e.probes.extension_version = "5.2";
             e.probes.package_version = "5.3";
           },
           {.task = "ALTER EXTENSION repmgr UPDATE"}},
          {"node-logins",
           "no replication to its own server",
           on_standby,
           [](auto& e) { e.probes.own_replication_error = "refused"; },
           {.task = "its own server"}},
          {"commands",
           "one that no failover runs",
           on_standby,
           [](auto& e) {
             e.probes.commands = {
                 {"service_stop_command", ops::Command_Probe::Verdict::fails, "no", false, false}};
           },
           {.remark = "cannot run service_stop_command"}},
          {"commands",
           "no temporary file",
           on_standby,
           [](auto& e) { e.probes.temporary_error = "/tmp (Read-only file system)"; },
           {.task = "cannot create a file in /tmp (Read-only file system), so it would veto"}},
          {"commands",
           "the operator's script",
           on_standby,
           [](auto& e) {
             e.host.postgres.owner = ops::user_with_id(geteuid());
             break_command(e, "promote_command", "/bin/cat promote");
           },
           {.remark = "promote_command runs a script"}},
          {"rehearsal",
           "a masked timer",
           on_standby,
           [](auto& e) {
             e.files["/etc/systemd/system/primgr-rehearsal.timer"] = {.exists = true,
                                                                      .link = "/dev/null"};
             e.host.agent.rehearsal_timer.active = false;
           },
           {"rm -r /run/primgr-rehearsal/5999", "", "is masked"}},
          {"server-start",
           "a limit below the primary's",
           on_standby,
           [](auto& e) {
             e.probes.nodes.at(0).server->limits["max_connections"] = 100;
             e.probes.next_settings["max_connections"] = "60";
           },
           {.task = "max_connections = 60, and a standby needs the 100 of n1"}},
          {"other-nodes",
           "the options of this run",
           on_primary,
           [](auto& e) {
             e.register_conninfo(3, "host=n3");
             e.inputs.outage = 15s;
             e.inputs.auto_rejoin = true;
             e.host.agent.own_program = "/root/primgr";
             e.host.agent.is_in_private_directory = true;
           },
           {.task = "root@n3# /root/primgr --setup --outage 15s --auto-rejoin"}},
          {"other-nodes",
           "any user of that host could create this run's path",
           on_primary,
           [](auto& e) {
             e.register_conninfo(3, "host=n3");
             e.host.agent.own_program = "/tmp/primgr";
           },
           {.task = "root@n3# /root/primgr --setup"}},
          {"repmgrd-service",
           "its log cannot be opened",
           on_standby,
           [](auto& e) {
             e.host.repmgrd.pid = 0;
             e.probes.log_error = "No such file or directory";
           },
           {}},
          {"disk",
           "it is full",
           on_standby,
           [](auto& e) { e.probes.disk_error = "no room"; },
           {.task = "could not write new WAL: no room"}},
          {"promote-command",
           "a major upgrade",
           on_standby,
           [](auto& e) {
             break_command(e, "service_promote_command",
                           "/usr/lib/postgresql/13/bin/pg_ctl -w -D /old promote");
           },
           {"/bin/pg_ctl -w -D /data promote"}},
          {"promote-command",
           "the administrator's own after a major upgrade",
           on_standby,
           [](auto& e) {
             break_command(e, "service_promote_command",
                           "/usr/pgsql-13/bin/pg_ctl promote -D /old");
           },
           {}},
          {"service-commands",
           "a major upgrade",
           on_standby,
           [](auto& e) {
             break_command(e, "service_stop_command", "sudo systemctl stop postgresql@13-main");
           },
           {"sudo systemctl stop postgresql@15-main"}},
          {"logical-slots",
           "an old primary's own slot of that name",
           on_primary,
           [](auto& e) {
             e.probes.own_server->logical_slots = e.probes.own_server->failover_slots = {"feed"};
             for (auto& node : e.probes.nodes) node.server->logical_slots = {"feed"};
             e.probes.nodes.at(0).server->synced_slots = {"feed"};
           },
           {.task = "pg_drop_replication_slot"}}};
}

auto with_public_log(const char* path, const char* conninfo) {
  return [=](Example_Host& example) {
    example.set_repmgr_key("log_file", path);
    example.set_repmgr_key("conninfo", conninfo);
    example.probes.public_logs = {{path, true}};
  };
}

Row_Cases host_cases() {
  constexpr const char* usual_log = "/var/log/postgresql/repmgrd.log";
  return {{"private-log",
           "a new log",
           on_standby,
           [=](auto& e) { e.set_repmgr_key("log_file", usual_log); },
           {"install -m 600 /dev/null"}},
          {"private-log",
           "a public one",
           on_standby,
           with_public_log(usual_log, "host=n2"),
           {"chmod 600 /var/log/postgresql/repmgrd.log"}},
          {"private-log",
           "the administrator's, with a password",
           on_standby,
           with_public_log("/log", "host=n2 password=a"),
           {.remark = "Every user of this host can read /log"}},
          {"private-log",
           "the administrator's, without one",
           on_standby,
           with_public_log("/log", "host=n2"),
           {}},
          {"locales",
           "one is missing",
           on_standby,
           [](auto& e) { e.probes.locales.missing = {"de_DE"}; },
           {.task = "lacks the locale de_DE"}},
          {"locales",
           "on a node that is never promoted",
           on_standby,
           [](auto& e) {
             e.probes.locales.missing = {"de_DE"};
             e.database().nodes.at(1).priority = 0;
           },
           {.remark = "lacks the locale de_DE"}},
          {"extensions",
           "a library is missing",
           on_standby,
           [](auto& e) { e.probes.libraries.missing = {"hstore"}; },
           {.task = "lacks hstore"}},
          {"server-start",
           "a new value that the trial overrides",
           on_standby,
           [](auto& e) { e.probes.untried_settings = "huge_pages"; },
           {.remark = "leaves out the new value of huge_pages"}},
          {"commands",
           "a link to the data directory",
           on_standby,
           [](auto& e) { e.database().settings["data_directory"] = {"/real"}; },
           {.remark = "refuses a switchover"}},
          {"repmgrd-conninfo",
           "a registration before the first rehearsal",
           on_standby,
           [](auto& e) {
             e.probes.upstream_changed = 1s;
             e.probes.is_upstream_change_unsure = true;
           },
           {.remark = "registered again before the first rehearsal"}},
          {"repmgrd-service",
           "the same",
           on_standby,
           [](auto& e) { e.probes.is_upstream_change_unsure = true; },
           {"systemctl restart repmgrd"}}};
}

Row_Cases all_row_cases() {
  Row_Cases all;
  for (const Row_Cases& part : {installation_cases(), database_cases(), postgres_cases(),
                                repmgr_cases(), max_loss_cases(), conninfo_cases(), cluster_cases(),
                                next_failover_cases(), rehearsed_cases(), host_cases()}) {
    all.insert(all.end(), part.begin(), part.end());
  }
  return all;
}

bool has_expected(const std::string& printed, const std::string& expected) {
  return expected.empty() ? printed.empty() : printed.find(expected) != std::string::npos;
}

}  // namespace

TEST_CASE("no requirement asks for anything on a host that is set up") {
  for (const int node_id : {on_primary, on_standby}) {
    Example_Host example(node_id);
    example.complete_setup();
    CHECK(example.print_plan().all() == "");
  }
}

TEST_CASE("each requirement plans what its situation needs, and nothing else") {
  for (const Row_Case& row_case : all_row_cases()) {
    Example_Host example(row_case.node_id);
    example.complete_setup();
    row_case.change(example);
    const Printed_Plan plan = example.print_row(row_case.row);
    INFO(std::string(row_case.row), ", ", std::string(row_case.situation), ":\n", plan.all());
    CHECK(has_expected(plan.actions, row_case.expected.action));
    CHECK(has_expected(plan.tasks, row_case.expected.task));
    CHECK(has_expected(plan.remarks, row_case.expected.remark));
  }
}

TEST_CASE("--max-loss is refused, before anything is changed, where it cannot be kept") {
  Example_Host example;
  example.database().nodes.back().type = "witness";
  example.inputs.max_loss = zero_loss;
  CHECK_THROWS_AS(example.plan(), Input_Error);
}

TEST_CASE("each requirement has a case in which it does not hold") {
  std::set<std::string> covered;
  for (const Row_Case& row_case : all_row_cases()) {
    const Expected& expected = row_case.expected;
    if (!(expected.action + expected.task + expected.remark).empty()) covered.insert(row_case.row);
  }
  for (const ops::Requirement& row : ops::requirements()) {
    CHECK_MESSAGE(covered.contains(row.name), std::string(row.name));
  }
}

TEST_SUITE_END();
