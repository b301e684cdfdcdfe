// The plans of --install, and the timing that --install and --setup choose.

#include <doctest/doctest.h>

#include <set>

#include "base/error.hpp"
#include "config/repmgr_commands.hpp"
#include "config/timing.hpp"
#include "ops/host/actions/plan_output.hpp"
#include "ops/host/inspection/server_unit.hpp"
#include "ops/setup/next_steps.hpp"
#include "ops/setup/timing_choice.hpp"
#include "tests/ops/example_host.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("install");

namespace {

using Peer = ops::Peer_Daemon;
using Peers = std::vector<Peer>;

constexpr const char* config_path = "/etc/primgr.conf";
constexpr const char* service_path = "/etc/systemd/system/primgr.service";
constexpr const char* tmpfiles_path = "/etc/tmpfiles.d/primgr-veto.conf";
constexpr Timing other_timing{{9s, 6s}, 6s};

Peer member(const char* name, const Timing& timing) {
  return {name, Peer::Kind::member, timing};
}

// n2 of repmgr's quickstart, on which --install runs, or else --setup.
struct New_Node : Example_Host {
  explicit New_Node(const Peers& peers = {{"n1", Peer::Kind::absent}, {"n3", Peer::Kind::absent}},
                    bool installs = true)
      : Example_Host(2) {
    host.installs_health_check = installs;
    host.agent.daemon_user = host.postgres.owner;
    host.repmgrd.pid = 77;
    database().superuser.conninfo["user"] = "postgres";
    set_repmgr_key("failover", "automatic");
    set_repmgr_key("follow_command", "repmgr standby follow");
    inputs.ask_peers = [peers] { return peers; };
  }

  void write_config(const std::string& text) {
    files[config_path] = {.exists = true, .text = text};
    host.agent.config = parse_config(text, config_path);
  }

  // As the daemon would read it after the plan.
  Timing planned_timing() {
    write_files(plan());
    return parse_config(files[config_path].text.value_or(""), config_path).node.timing();
  }

  std::string print_next_steps() const {
    ops::Plan ending(host);
    ops::add_next_steps(inputs, ops::choose_timing(inputs).timing, ending);
    std::string text;
    for (const ops::Task& task : ending.tasks()) text += ops::print_task(task, host.name());
    for (const std::string& note : ending.notes()) text += note + "\n";
    return text;
  }
};

}  // namespace

TEST_CASE("--install changes the program, two units, the timing and two commands, and no more") {
  New_Node node;
  ops::Plan plan = node.plan();
  plan.reload_repmgrd();
  std::set<std::string> files;
  ops::Strings commands;
  for (const ops::Action& action : plan.actions()) {
    const ops::Operation_Summary summary = ops::summarize(action.operation);
    if (summary.file.empty()) commands.push_back(summary.command);
    if (!summary.file.empty()) files.insert(summary.file);
  }
  CHECK(files == std::set<std::string>{ops::copied_program, service_path, config_path,
                                       "/etc/repmgr.conf", tmpfiles_path,
                                       ops::crash_drop_in_path(node.host.postgres.unit)});
  CHECK(commands == ops::Strings{"systemctl daemon-reload", "systemctl enable --now primgr",
                                 "systemctl daemon-reload",
                                 std::string("systemd-tmpfiles --create ") + tmpfiles_path,
                                 "kill -HUP 77"});
  CHECK(plan.actions().back().user.name == "postgres");
  CHECK(plan.tasks().empty());

  std::map<std::string, std::string> settings = node.host.repmgr.conf.settings;
  settings["follow_command"] =
      "/usr/local/bin/primgr --prepare-follow %n; repmgr standby follow || /usr/local/bin/primgr "
      "--repair follow --unattended";
  settings[validation_key] =
      "/usr/local/bin/primgr --validate-failover any || test $? = 127 || exit 1";
  CHECK(plan.repmgr_settings() == settings);
  node.write_files(plan);
  CHECK(count(node.files[tmpfiles_path].text.value_or(""),
              "\nd /run/primgr-veto/5999 0755 postgres -\n") == 1);
  CHECK(count(node.files[service_path].text.value_or(""), "\nUser=postgres\n") == 1);
}

TEST_CASE("--install sets the time of --max-loss, and a later run keeps it") {
  New_Node node;
  node.inputs.max_loss = Loss_Limit{.span = 30s};
  const std::string command = node.plan().repmgr_settings().at(validation_key);
  CHECK(command.contains(" --validate-failover 30s || "));
  node.write_config("refresh_interval = 14s\nvote_lease = 30s\n");
  CHECK(error_of([&] { node.plan(); }).ends_with("the shortest time is 31s"));
  node.set_repmgr_key(validation_key, command);
  node.inputs.max_loss.reset();
  CHECK(node.plan().repmgr_settings().at(validation_key) == command);
}

TEST_CASE("the veto's line of 3.1.0 is replaced, but is no finding and no task") {
  New_Node node;
  const std::string line =
      "/usr/local/bin/primgr --validate-failover any || test $? != 69 || exit 1";
  node.set_repmgr_key(validation_key, line);
  CHECK_FALSE(node.print_row("validation-command").all().contains(validation_key));
  node.inputs.is_installing = true;
  CHECK(node.plan().repmgr_settings().at(validation_key).contains("test $? = 127"));
  CHECK_FALSE(node.print_plan({"repmgr.conf"}).all().contains(validation_key));
}

TEST_CASE("the veto's line with a mistyped limit is not kept as a command of the operator's") {
  New_Node node;
  node.set_repmgr_key(validation_key, "primgr --validate-failover 2m || test $? = 127 || exit 1");
  CHECK(error_of([&] {
          node.plan();
        }).starts_with("failover_validation_command in /etc/repmgr.conf: \"2m\""));
}

TEST_CASE("a repmgrd with tablespace_mapping is restarted, and never reloaded") {
  New_Node node;
  node.set_repmgr_key("tablespace_mapping", "/old=/new");
  for (const bool has_unit : {true, false}) {
    node.host.repmgrd.is_stray = !has_unit;
    ops::Plan plan = node.plan();
    plan.reload_repmgrd();
    std::string commands;
    for (const ops::Action& action : plan.actions())
      commands += ops::summarize(action.operation).command;
    CHECK_FALSE(commands.contains("HUP"));
    CHECK(commands.contains("systemctl restart repmgrd") == has_unit);
    CHECK(plan.tasks().empty() == has_unit);
  }
  const std::string tasks = node.print_plan({"repmgr.conf"}).tasks;
  CHECK(tasks.contains("Then restart repmgrd"));
  CHECK_FALSE(tasks.contains("reload repmgrd"));
}

TEST_CASE("no value is written that is too long for repmgr") {
  New_Node node;
  const std::size_t own_part = Validation_Command{ops::copied_program, {}, "x"}.print().size() - 1;
  node.set_repmgr_key(validation_key, std::string(longest_repmgr_value - own_part, 'x'));
  CHECK(node.plan().repmgr_settings().at(validation_key).size() == 1023);
  node.set_repmgr_key(validation_key, std::string(longest_repmgr_value - own_part + 1, 'x'));
  CHECK(error_of([&] {
          node.plan();
        }).starts_with("failover_validation_command in /etc/repmgr.conf would have 1024 bytes"));
  node.set_repmgr_key(validation_key, "");
  node.set_repmgr_key("follow_command", "repmgr standby follow -f /" + std::string(950, 'x'));
  CHECK(error_of([&] { node.plan(); }).starts_with("follow_command in /etc/repmgr.conf"));
}

TEST_CASE("a line for a template says that stars stand for the operator's arguments") {
  New_Node node;
  CHECK_FALSE(node.print_plan({"repmgr.conf"}).tasks.contains("stars"));
  node.set_repmgr_key(validation_key, "/bin/gate --min-nodes 2");
  CHECK(node.print_plan({"repmgr.conf"})
            .tasks.contains("Keep your own values in place of the stars"));
}

TEST_CASE("--install gives a package's unit the daemon's user in a drop-in, unless it has it") {
  New_Node node;
  node.host.agent.is_packaged = true;
  node.host.agent.unit = {.name = "primgr", .exists = true, .user = "primgr"};
  CHECK(count(node.print_row("unit").actions, "user.conf:\n      [Service]\n      User=postgres") ==
        1);
  node.host.agent.daemon_user = ops::User{"primgr", 900};
  CHECK(node.print_row("unit").all().empty());
  node.host.agent.daemon_user = ops::User{"a\nExecStart=b", 900};
  CHECK_THROWS_AS(node.print_row("unit"), Input_Error);
}

TEST_CASE("--install sets a conninfo only if the owner's daemon cannot find the socket itself") {
  New_Node node;
  node.host.postgres.socket = {{"host", "/tmp"}, {"port", "5432"}};
  CHECK(count(node.print_row("unit").actions, "PrivateTmp=no") == 1);
  CHECK(node.print_row("configuration").all().empty());
  node.host.postgres.data_directory = "/home/postgres/data";
  CHECK(count(node.print_row("configuration").actions, "host=/tmp") == 1);
  node.host.postgres.data_directory = "/data";
  node.host.repmgr.is_readable_by_daemon = false;
  const std::string actions = node.print_row("configuration").actions;
  CHECK_MESSAGE(count(actions, "user=postgres") == 1, actions);
  CHECK(count(actions, "user=primgr") == 0);
}

TEST_CASE("--install prints the line for a follow_command that it does not recognize") {
  New_Node node;
  node.set_repmgr_key("follow_command", "/etc/follow.sh %n");
  CHECK(node.print_row("follow-fallback").actions.empty());
  CHECK(
      count(node.print_row("follow-fallback").tasks,
            "follow_command = '/usr/local/bin/primgr --prepare-follow %n; /etc/follow.sh %n || ") ==
      1);
  node.set_repmgr_key("follow_command", "repmgr standby follow; true");
  CHECK(count(node.print_row("follow-fallback").tasks, "%n; YOUR_COMMAND || ") == 1);

  node.own_database.denied_functions = node.primary_database.denied_functions = {{"f()"}};
  CHECK(count(node.print_row("follow-fallback").tasks, "GRANT EXECUTE") == 1);
}

TEST_CASE("a new node takes the timing that the members report") {
  for (const bool installs : {true, false}) {
    for (const Timing& timing : {tolerant_timing, default_timing, other_timing}) {
      // A daemon without a membership may be that of a package, with its defaults.
      New_Node node({{"n0", Peer::Kind::new_daemon}, member("n1", timing), {"n3"}}, installs);
      CHECK(is_same_timing(node.planned_timing(), timing));
    }
  }
}

TEST_CASE("a new cluster gets the tolerant timing from --install, and the defaults from --setup") {
  for (const Peers& peers : {Peers(), Peers{{"n1", Peer::Kind::absent}, {"n3"}},
                             Peers{{"n1", Peer::Kind::new_daemon}}}) {
    CHECK(is_same_timing(New_Node(peers).planned_timing(), tolerant_timing));
    CHECK(New_Node(peers, false).print_row("timing").all().empty());
  }
}

TEST_CASE("if the other nodes do not tell one timing, --install stops and --setup warns") {
  const std::pair<Peers, const char*> cases[] = {
      {{member("n1", tolerant_timing), member("n3", default_timing)}, "n3 has the fast timing"},
      {{member("n1", tolerant_timing), {"n3", Peer::Kind::unclear}}, "n3 does not tell"},
      {{{"n1"}, {"n3"}}, "a firewall may block TCP port 5999"},
      {{member("n1", {{4s, 50s}, 1s})}, "cannot have"},
      {{member("n1", {{2s, 1s}, 1s})}, "cannot have"},
      {{member("n1", {{14s, 7s}, 8s})}, "cannot have"}};
  for (const auto& [peers, why] : cases) {
    New_Node node(peers);
    CHECK_THROWS_WITH(node.plan(), doctest::Contains(why));
    CHECK_THROWS_WITH(node.plan(), doctest::Contains("--timing"));
    node.inputs.timing = tolerant_timing;
    CHECK(is_same_timing(node.planned_timing(), tolerant_timing));

    const Printed_Plan setup = New_Node(peers, false).print_row("timing");
    CHECK(setup.actions.empty());
    CHECK(count(setup.remarks, why) == 1);
  }
}

TEST_CASE("a node with a key of the timing keeps it, and refuses another --timing") {
  for (const bool installs : {true, false}) {
    for (const char* text : {"vote_lease = 4s\n", "check_delay = 500ms\n"}) {
      New_Node node({member("n1", tolerant_timing)}, installs);
      node.write_config(text);
      CHECK(node.print_row("timing").all().empty());
      node.inputs.timing = tolerant_timing;
      CHECK_THROWS_WITH_AS(node.plan(), doctest::Contains("Change the timing"), Input_Error);
    }
  }
}

TEST_CASE("a member without a key gets the timing of all others, whatever was installed before") {
  for (const bool installs : {true, false}) {
    for (const Timing& timing : {tolerant_timing, Timing{{14s, 1s}, 1s}, default_timing}) {
      New_Node node({member("n1", timing), member("n3", timing)}, installs);
      node.inputs.has_membership = node.files["/var/lib/primgr-nodes"].exists = true;
      node.set_repmgr_key("follow_command",
                          with_follow_fallback("repmgr standby follow", "primgr"));
      node.inputs.ask_own_timing = [] { return tolerant_timing; };
      node.inputs.timing = other_timing;
      CHECK_THROWS_WITH_AS(node.plan(), doctest::Contains("Change the timing"), Input_Error);
      node.inputs.timing.reset();
      CHECK(is_same_timing(node.planned_timing(), timing));
    }
  }
}

TEST_CASE(
    "if the others differ or are silent, a member keeps its file, unless that lost a timing") {
  for (const bool installs : {true, false}) {
    for (const Peers& peers :
         {Peers{member("n1", tolerant_timing), member("n3", default_timing)},
          Peers{member("n1", tolerant_timing), {"n3", Peer::Kind::unclear}},
          Peers{member("n1", default_timing), {"n3"}}, Peers{{"n1"}, {"n3"}}}) {
      New_Node node(peers, installs);
      node.inputs.has_membership = true;
      node.inputs.ask_own_timing = [] { return default_timing; };
      CHECK(node.print_row("timing").all().empty());
      CHECK(ops::choose_timing(node.inputs).source == ops::Timing_Choice::Source::node);
      node.inputs.ask_own_timing = [] { return tolerant_timing; };
      CHECK_THROWS_WITH_AS(node.plan(), doctest::Contains("Set `vote_lease = 14s`, "), Input_Error);
    }
  }
}

TEST_CASE("a member does not take the timing of some others while one more does not answer") {
  for (const Peer::Kind kind : {Peer::Kind::silent, Peer::Kind::absent}) {
    New_Node node({member("n1", tolerant_timing), {"n3", kind}});
    node.inputs.has_membership = true;
    CHECK(node.print_row("timing").actions.empty());
    CHECK(count(node.print_row("timing").remarks, "fast timing, because n3 does not answer") == 1);
  }
}

TEST_CASE("a second run keeps the fast timing before the cluster has a membership") {
  New_Node node;
  node.host.agent.unit = {.name = "primgr", .exists = true, .active = true, .user = "postgres"};
  CHECK(node.print_row("timing").all().empty());
  node.host.agent.is_packaged = true;
  node.host.agent.unit.user = "primgr";
  node.set_repmgr_key("follow_command", with_follow_fallback("repmgr standby follow", "primgr"));
  CHECK(is_same_timing(node.planned_timing(), tolerant_timing));
}

TEST_CASE("--install refuses the user of another cluster's daemon if that could not log in") {
  New_Node node;
  node.host.agent.other_units = {"primgr@first"};
  CHECK_NOTHROW(node.plan());
  for (const char* user : {"other_owner", "primgr"}) {
    node.host.agent.daemon_user = ops::User{user, 900};
    CHECK_THROWS_WITH_AS(node.plan(), doctest::Contains("primgr@first runs as"), Input_Error);
  }
  node.database().has_daemon_role = true;
  CHECK_NOTHROW(node.plan());
}

TEST_CASE("the removal of a host's first cluster deletes its membership, and no other") {
  New_Node node;
  node.host.agent.other_units = {"primgr@second"};
  node.files["/var/lib/primgr"].exists = node.files["/var/lib/primgr/voters"].exists = true;
  CHECK(count(node.print_removal().actions, "rm -r /var/lib/primgr") == 1);
  CHECK(count(node.print_removal().actions, "rm -r /var/lib/primgr/voters") == 1);

  node.host.agent.other_units = {"primgr@keys"};
  node.files["/var/lib/primgr/keys"].exists = true;
  CHECK(count(node.print_removal().actions, "rm -r /var/lib/primgr/keys") == 0);
}

TEST_CASE("the daemon is not started while the timing is left to the operator") {
  const Printed_Plan plan = New_Node().print_plan({"primgr.conf"});
  CHECK(count(plan.tasks, "vote_lease = '14s'") == 1);
  CHECK(count(plan.tasks, "primgr --install") == 1);
  CHECK(count(plan.actions, "enable") == 0);
}

TEST_CASE("--install ends with the timing, its price, and what is next") {
  New_Node node;
  node.inputs.timing = tolerant_timing;
  const std::string text = node.print_next_steps();
  for (const char* part :
       {"root@n1,n3# primgr --install --timing tolerant", "the tolerant timing", "at least 7s",
        "`./primgr --haproxy n2`", "repmgr pg_bindir and timeouts in conninfo"}) {
    CHECK_MESSAGE(count(text, part) == 1, text);
  }
  CHECK(count(text, "firewall") == 0);

  node.inputs.ask_peers = [] { return Peers{{"n1"}, {"n3"}}; };
  node.register_conninfo(2, limited_conninfo(2));
  node.set_repmgr_key("service_reload_command", "reload");
  node.set_repmgr_key("service_restart_command", "restart");
  CHECK(count(node.print_next_steps(), "firewall") == 1);
  CHECK(count(node.print_next_steps(), "DEGRADED") == 0);
}

TEST_CASE("--install on a node that joins a cluster prints the command that adds it to HAProxy") {
  CHECK(count(New_Node().print_next_steps(), "has joined") == 0);
  New_Node node({member("n1", tolerant_timing), member("n3", tolerant_timing)});
  CHECK(count(node.print_next_steps(), "`./primgr --haproxy n2`") == 1);
  CHECK(count(node.print_next_steps(), "every node has primgr") == 0);
  node.inputs.has_membership = true;
  CHECK(count(node.print_next_steps(), "--haproxy") == 0);
}

TEST_CASE("--install warns of two voters, and does not promise HEALTHY") {
  New_Node node;
  CHECK(count(node.print_plan().remarks, "only two voters") == 0);
  CHECK(count(node.print_next_steps(), "must end in HEALTHY") == 1);
  node.database().nodes.pop_back();
  CHECK(count(node.print_plan().remarks, "only two voters") == 1);
  CHECK(count(node.print_next_steps(), "must end in HEALTHY") == 0);
}

TEST_CASE("--install --remove restores follow_command first, and needs no database") {
  New_Node node;
  const ops::Plan installation = node.plan();
  node.write_files(installation);
  node.set_repmgr_key("follow_command", installation.repmgr_settings().at("follow_command"));
  node.files[ops::copied_program].exists = true;
  node.host.postgres.database.reset();
  const Printed_Plan plan = node.print_removal();
  const std::size_t restored = plan.actions.find("follow_command = 'repmgr standby follow'\n");
  CHECK(restored < plan.actions.find("kill -HUP 77"));
  CHECK(plan.actions.find("kill -HUP 77") < plan.actions.find("rm -r /usr/local/bin/primgr"));
  CHECK(count(plan.actions, "rm -r /usr/local/bin/primgr") == 1);
  CHECK(count(plan.tasks, "rm -f /etc/primgr.conf\n") == 1);
}

TEST_CASE(
    "--install --remove turns the failover off, and leaves the operator's command and times") {
  New_Node node;
  node.set_repmgr_key("reconnect_attempts", "2");
  node.set_repmgr_key(validation_key, "/bin/check %n");
  const ops::Plan installation = node.plan();
  const std::string command = installation.repmgr_settings().at(validation_key);
  CHECK(command.ends_with("--validate-failover any || test $? = 127 || exit 1; /bin/check %n"));
  node.write_files(installation);
  node.set_repmgr_key(validation_key, command);
  const std::string actions = node.print_removal().actions;
  const std::size_t reload = actions.find("kill -HUP 77");
  REQUIRE(reload != std::string::npos);
  CHECK(actions.find("failover = 'manual'\n") < reload);
  CHECK(actions.find("failover_validation_command = '/bin/check %n'\n") < reload);
  CHECK(count(actions, tmpfiles_path) == 1);
  CHECK(count(actions, "reconnect_attempts") == 0);
}

TEST_SUITE_END();
