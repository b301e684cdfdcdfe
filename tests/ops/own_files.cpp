// --install, --setup and --check-cluster on a host whose files and unit are not the usual ones.

#include <doctest/doctest.h>

#include "base/error.hpp"
#include "cli/check_cluster.hpp"
#include "cli/rehearse.hpp"
#include "config/repmgr_commands.hpp"
#include "ops/host/inspection/repmgrd_process.hpp"
#include "ops/setup/follow_command.hpp"
#include "ops/setup/primgr_unit.hpp"
#include "tests/ops/example_host.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("own-files");

namespace {

constexpr const char* edited_unit = "/etc/systemd/system/primgr.service";
constexpr const char* kept_arguments = "/etc/systemd/system/primgr.service.d/config.conf";

// A host with the health check, whose unit the operator edits.
struct Edited_Host : Example_Host {
  Edited_Host() : Example_Host(2) {
    host.installs_health_check = true;
    host.agent.daemon_user = host.postgres.owner;
  }

  // Writes this version's unit with another line in place of that setting.
  void edit_unit(const std::string& setting, const std::string& line) {
    std::string text = ops::unit_text(host.agent, "postgres");
    const std::size_t start = text.find("\n" + setting + "=") + 1;
    text.replace(start, text.find('\n', start) - start, line);
    files[ops::unit_path(host.agent)] = {.exists = true, .text = text};
  }

  void add_drop_in(const std::string& name, const std::string& start) {
    const std::string path = ops::drop_in_directory(host.agent) + "/" + name;
    files[path] = {.exists = true, .text = "[Service]\nExecStart=\nExecStart=" + start + "\n"};
    host.agent.unit.drop_ins.push_back(path);
  }
};

}  // namespace

TEST_CASE("the file of repmgrd is known only from an absolute path in its arguments") {
  const std::pair<ops::Strings, const char*> cases[] = {
      {{"repmgrd", "-f", "/a.conf"}, "/a.conf"},
      {{"repmgrd", "-vdf/a.conf"}, "/a.conf"},
      {{"repmgrd", "--daemonize=false", "--config-file", "/a.conf"}, "/a.conf"},
      {{"repmgrd", "--no-pid-file", "--config=/b/../a.conf"}, "/a.conf"},
      {{"repmgrd", "-f", "/b.conf", "-f", "/a.conf", "-p", "/run/a.pid"}, "/a.conf"},
      {{"repmgrd", "-p", "-f/a.conf"}, ""},
      {{"repmgrd", "-f", "/a.conf", "-f", "repmgr.conf"}, ""},
      {{"repmgrd", "-f"}, ""},
      {{"repmgrd"}, ""},
      {{}, ""}};
  for (const auto& [arguments, path] : cases) CHECK(ops::parse_repmgrd_conf(arguments) == path);
}

TEST_CASE("nothing is planned or confirmed for a repmgr.conf that repmgrd does not read") {
  for (const bool installs : {true, false}) {
    Edited_Host example;
    example.host.installs_health_check = installs;
    example.host.repmgrd.other_conf = "/srv/repmgr.conf";
    const char* const text = "repmgrd reads /srv/repmgr.conf, but primgr uses /etc/repmgr.conf";
    CHECK_THROWS_WITH_AS(example.plan(), doctest::Contains(text), Input_Error);
    CHECK_NOTHROW(example.print_removal());
    const checks::Findings findings = checks::check_requirements(example.inputs);
    CHECK(count(checks::print_findings(findings, {}), std::string("WARNING  n2: ") + text) == 1);
    CHECK(checks::count_level(findings, checks::Level::ok) == 0);
  }
}

TEST_CASE("the arguments of a unit go into a drop-in before the unit is replaced") {
  Edited_Host example;
  std::string start = "/usr/local/bin/primgr";
  SUBCASE("with the usual configuration") {
    example.edit_unit("ExecStart", "ExecStart = /opt/primgr  --log-format=json -L debug");
  }
  SUBCASE("with another one") {
    example.host.agent.config_path = "/srv/a.conf";
    example.edit_unit("ExecStart",
                      "ExecStart=/usr/local/bin/primgr --log-format json -c /srv/a.conf -L debug");
    start += " --config /srv/a.conf";
  }
  SUBCASE("with a package") {
    example.edit_unit("ExecStart", "ExecStart=/usr/local/bin/primgr --log-format json -L debug");
    example.host.agent.is_packaged = true;
    example.host.agent.program = start = "/usr/bin/primgr";
  }
  const std::string actions = example.print_row("unit").actions;
  CHECK(actions.find(kept_arguments) < actions.find(edited_unit + std::string("\n")));
  CHECK(count(actions, edited_unit + std::string("\n")) == 1);
  CHECK(count(actions, "ExecStart=" + start + " --log-format json -L debug\n") == 1);
  CHECK(example.print_row("unit").remarks.empty());
  CHECK(count(example.print_plan({kept_arguments}).actions, edited_unit + std::string("\n")) == 0);

  // As after an interruption, systemd does not know the drop-in yet.
  example.write_files(example.plan());
  CHECK(count(example.print_row("unit").actions, kept_arguments) == 0);
}

TEST_CASE("a unit is not replaced while its ExecStart is not recognized") {
  for (const char* start :
       {"/usr/local/bin/primgr $OPTIONS", "/usr/local/bin/primgr \\\n  --log-format json",
        "/usr/local/bin/primgr --config \"/etc/a.conf\"", "/usr/local/bin/primgr -c /etc/%H.conf",
        "/usr/local/bin/primgr -c a.conf", "/usr/local/bin/primgr --log-format",
        "/usr/local/bin/primgr --conf /etc/a.conf", "/usr/bin/nice /usr/local/bin/primgr",
        "-/usr/local/bin/primgr", ""}) {
    CAPTURE(start);
    Edited_Host example;
    example.edit_unit("ExecStart", std::string("ExecStart=") + start);
    CHECK_THROWS_WITH_AS(example.plan(), doctest::Contains("systemctl edit primgr`"), Input_Error);
    CHECK_NOTHROW(example.plan({edited_unit}));
    example.add_drop_in("override.conf", "/usr/local/bin/primgr $OPTIONS");
    CHECK(count(example.print_row("unit").actions, edited_unit) == 1);
  }
}

TEST_CASE("the command stops if the service would read another primgr.conf than it does") {
  Edited_Host example;
  const char* advice = "Run this command with --config /srv/a.conf";
  SUBCASE("by its unit") {
    example.edit_unit("ExecStart", "ExecStart=/usr/local/bin/primgr --config /srv/a.conf");
  }
  SUBCASE("by our drop-in") {
    example.add_drop_in("config.conf", "/usr/local/bin/primgr --config /srv/a.conf");
  }
  SUBCASE("by the operator's drop-in, which overrides ours") {
    example.host.agent.config_path = "/srv/a.conf";
    example.add_drop_in("override.conf", "/usr/local/bin/primgr --log-format json");
    advice = "override.conf does not name /srv/a.conf";
  }
  CHECK_THROWS_WITH_AS(example.plan(), doctest::Contains(advice), Input_Error);
}

TEST_CASE("a service may read /etc/primgr.conf under the name of a link's target") {
  Edited_Host example;
  example.edit_unit("ExecStart", "ExecStart=/usr/local/bin/primgr -c /etc/primgr/primgr.conf");
  CHECK_THROWS_WITH(example.plan(), doctest::Contains(". Make /etc/primgr.conf a symbolic link"));
  example.files["/etc/primgr.conf"] = {.exists = true, .text = "", .link = "primgr/primgr.conf"};
  CHECK_NOTHROW(example.plan());
}

TEST_CASE("a unit is not replaced while it has variables or credentials of the operator's") {
  for (const std::string line :
       {"Environment=PGPASSWORD=sesame", "EnvironmentFile = -/etc/sesame", "PassEnvironment=sesame",
        "UnsetEnvironment=sesame", "LoadCredential=sesame", "SupplementaryGroups=sesame"}) {
    CAPTURE(line);
    Edited_Host example;
    example.edit_unit("UMask", line);
    const std::string error =
        "/etc/systemd/system/primgr.service has " + line.substr(0, line.find_first_of(" =")) +
        "=, which would be lost, so nothing was changed. Move each such line "
        "into the section [Service] of a drop-in, with `systemctl edit primgr`";
    CHECK_THROWS_WITH_AS(example.plan(), error.c_str(), Input_Error);
    CHECK_NOTHROW(example.plan({edited_unit}));
    example.host.installs_health_check = false;
    CHECK_THROWS_WITH_AS(example.plan(), error.c_str(), Input_Error);
    example.host.agent.is_packaged = true;
    example.host.agent.program = "/usr/bin/primgr";
    CHECK_THROWS_WITH_AS(example.plan(), error.c_str(), Input_Error);
    example.edit_unit("UMask", "# " + line);
    CHECK_NOTHROW(example.plan());
  }
}

TEST_CASE("--setup takes User= out of a drop-in, and keeps its variables") {
  Example_Host example(2);
  example.complete_setup();
  const std::string path = ops::drop_in_directory(example.host.agent) + "/override.conf";
  example.files[path] = {.exists = true, .text = "[Service]\nUser=postgres\nEnvironment=TZ=UTC\n"};
  example.host.agent.unit.drop_ins.push_back(path);
  example.host.agent.unit.user = "postgres";
  CHECK(count(example.print_row("unit").actions, "Remove User=postgres") == 1);
  CHECK_NOTHROW(example.plan());
}

TEST_CASE("--setup loses no variable of its other services") {
  for (const std::string name : {"primgr-watch", "primgr-rehearsal", "primgr-rejoin"}) {
    Example_Host example(2);
    example.inputs.auto_rejoin = true;
    example.complete_setup();
    std::optional<std::string>& text =
        example.files["/etc/systemd/system/" + name + ".service"].text;
    text = text.value_or("") + "[Service]\nEnvironment=PGPASSFILE=/etc/a\n";
    const std::string advice = "`systemctl edit " + name + "`";
    CHECK_THROWS_WITH_AS(example.plan(), doctest::Contains(advice.c_str()), Input_Error);
  }
}

TEST_CASE("the unit of `make install` is overridden with the care that a replaced unit gets") {
  Edited_Host example;
  const auto install_with = [&](const std::string& setting, const std::string& line) {
    example.edit_unit(setting, line);
    example.files["/usr/local/lib/systemd/system/primgr.service"] = example.files[edited_unit];
    example.files.erase(edited_unit);
  };
  install_with("UMask", "EnvironmentFile=/etc/a");
  CHECK_THROWS_WITH(example.plan(), doctest::Contains("/usr/local/lib/systemd/system/primgr"));
  install_with("ExecStart", "ExecStart=/usr/local/bin/primgr -L debug");
  CHECK(count(example.print_row("unit").actions, "ExecStart=/usr/local/bin/primgr -L debug") == 1);
  CHECK(count(example.print_removal().tasks, "make uninstall") == 1);
}

TEST_CASE("--install and --setup warn that they do not replace the program of a package") {
  for (const bool installs : {true, false}) {
    Edited_Host example;
    example.host.installs_health_check = installs;
    example.host.agent.is_packaged = true;
    CHECK(count(example.print_plan().remarks, "install a newer package") == 1);
  }
}

TEST_CASE("only a script's commands pass for the fallback of follow_command") {
  const std::string calls = with_follow_fallback("repmgr standby follow", "/usr/local/bin/primgr");
  Edited_Host example;
  const auto is_accepted = [&](const std::string& command, const std::string& file) {
    example.files["/opt/file"] = {.exists = true, .text = file};
    example.set_repmgr_key("follow_command", command);
    return example.print_row("follow-fallback").all().empty();
  };
  CHECK(is_accepted("/opt/file %n", "[ $# = 1 ] && echo 'step #1' && " + calls + " # follow\n"));
  CHECK(is_accepted("/bin/sh -f /opt/file %n", calls));
  CHECK(is_accepted("sudo -u repmgr /opt/file %n", calls));
  CHECK_FALSE(is_accepted("/opt/file %n", "  #" + calls));
  CHECK_FALSE(is_accepted("/opt/file %n", "repmgr standby follow;# was: " + calls));
  CHECK_FALSE(is_accepted("/opt/file --look; true", std::string(1, '\0') + calls));
  CHECK_FALSE(is_accepted("repmgr standby follow -f /opt/file && logger followed", calls));
  CHECK_FALSE(is_accepted(with_follow_fallback("/opt/file %n #", "/usr/local/bin/primgr"), ""));
  example.set_repmgr_key("event_notification_command", calls);
  CHECK_FALSE(is_accepted("/opt/file /etc/repmgr.conf %n", ""));
}

TEST_CASE("the fallback is put only around a follow_command that the shell still reads then") {
  Example_Host example(2);
  const auto is_wrapped = [&](const std::string& command) {
    example.set_repmgr_key("follow_command", command);
    return count(example.print_row("follow-fallback").actions, "--prepare-follow") > 0;
  };
  CHECK(is_wrapped("PGPASSWORD=a#b repmgr standby follow >>/tmp/log 2>&1"));
  for (const std::string end : {";", " &", " # comment", " && true"}) {
    CAPTURE(end);
    CHECK_FALSE(is_wrapped("repmgr standby follow" + end));
  }
}

TEST_CASE("the removal turns the failover off before the veto goes, and restores short timeouts") {
  Example_Host example(2);
  example.inputs.outage = 2min;
  example.complete_setup();
  CHECK(count(example.print_removal().actions, "failover = 'manual'") == 1);
  CHECK(count(example.print_removal().actions, "reconnect_attempts") == 0);
  example.inputs.outage = 15s;
  example.complete_setup();
  const Printed_Plan plan = example.print_removal();
  std::size_t at = 0;
  for (const char* step :
       {"failover = 'manual'", "reconnect_attempts = 6", "reconnect_interval = 10",
        "monitor_interval_secs = 2", "failover_validation_command", "restart repmgrd"}) {
    at = plan.actions.find(step, at);
    REQUIRE_MESSAGE(at != std::string::npos, plan.actions);
  }
  CHECK(count(plan.remarks, "set failover = automatic in /etc/repmgr.conf") == 1);

  SUBCASE("no service manages repmgrd") {
    example.host.repmgrd.is_stray = true;
    CHECK(count(example.print_removal().actions, "kill -HUP") == 1);
  }
  SUBCASE("failover is manual") {
    example.set_repmgr_key("failover", "manual");
    CHECK(count(example.print_removal().actions, "reconnect_attempts") == 0);
    CHECK(count(example.print_removal().remarks, "automatic") == 0);
  }
}

TEST_CASE("a witness needs repmgr's library if another node fails over automatically") {
  Example_Host example(3);
  example.make_witness();
  example.database().settings["shared_preload_libraries"] = {""};
  const auto print_checks = [&](bool is_automatic) {
    Cluster_Status cluster;
    cluster.sites.emplace_back().nodes.emplace_back().conf.automatic = is_automatic;
    add_reports_of_daemons(example.inputs, cluster, 0s);
    return checks::print_findings(checks::check_requirements(example.inputs), {});
  };
  CHECK(count(print_checks(false), "shared_preload_libraries") == 0);
  CHECK(count(print_checks(true), "PROBLEM  n3: repmgrd cannot run") == 1);
}

TEST_CASE("the warning about wal_keep_size names the switchover") {
  for (const char* allows_alter_system : {"on", "off"}) {
    Example_Host example;
    example.database().settings["allow_alter_system"] = {allows_alter_system};
    const checks::Findings findings = checks::check_requirements(example.inputs);
    const auto warning = std::ranges::find(findings, "wal-keep-size", &checks::Finding::check);
    REQUIRE(warning != findings.end());
    CHECK(count(warning->text, "switchover") == 1);
  }
}

TEST_CASE("a password that only repmgr gets is a problem, unless repmgr passes it on") {
  Example_Host example(2);
  example.probes.nodes.back().receiver_error = "no password supplied";
  CHECK(count(example.print_row("node-logins").tasks, "WAL receiver could not log in to n3") == 1);
  example.probes.saves_follow_password = true;
  CHECK(example.print_row("node-logins").tasks.empty());
  CHECK(count(example.print_row("node-logins").remarks, "fallback") == 1);
  example.probes.nodes.back().accepts_connections = false;
  CHECK(example.print_row("node-logins").all().empty());
}

TEST_CASE("the unit of several clusters is replaced only if it has no arguments of its own") {
  Edited_Host example;
  example.host.agent.config_path = "/etc/primgr/b.conf";
  example.host.agent.instance = "b";
  const std::string start = "ExecStart=/usr/local/bin/primgr --config /etc/primgr/%i.conf";
  example.edit_unit("ExecStart", start);
  CHECK(example.print_row("unit").all().empty());
  example.edit_unit("ExecStart", start + " --log-format json");
  CHECK_THROWS_WITH_AS(example.plan(), doctest::Contains("systemctl edit primgr@`"), Input_Error);
}

TEST_CASE("the plan names the settings that a replaced unit loses, but no secret") {
  Edited_Host example;
  example.edit_unit("UMask", "UMask=0077\nNice=-5\nExecStartPre=/bin/unlock sesame");
  const std::string remarks = example.print_row("unit").remarks;
  CHECK_MESSAGE(count(remarks, "without Nice=-5 and ExecStartPre=...") == 1, remarks);
  CHECK(count(remarks, "sesame") == 0);
  example.edit_unit("ProtectHome", "");
  CHECK(count(example.print_row("unit").remarks, "has been edited") == 1);
  example.edit_unit("UMask", "# A comment.\nUMask=0077");
  CHECK(example.print_row("unit").remarks.empty());
}

TEST_CASE("the service sees /home only if repmgr.conf is there, and until the removal") {
  Edited_Host example;
  CHECK(count(example.print_row("unit").actions, "home.conf") == 0);
  example.host.repmgr.is_in_home = true;
  CHECK(count(example.print_row("unit").actions,
              "home.conf:\n      [Service]\n      ProtectHome=read-only") == 1);
  example.write_files(example.plan());
  CHECK(example.print_row("unit").all().empty());
  example.host.installs_health_check = false;
  example.host.agent.is_packaged = true;
  CHECK(count(example.print_removal().actions, "primgr.service.d/home.conf") == 1);
}

TEST_CASE("a password in follow_command is used if it is plain, and otherwise is not known") {
  Example_Host example(2);
  example.files["/opt/follow"] = {.exists = true, .text = "export PGPASSWORD=a\n"};
  const auto variables_of = [&](const std::string& command) {
    example.set_repmgr_key("follow_command", with_follow_fallback(command, "primgr"));
    return ops::find_follow_variables(example.host);
  };
  example.files["/opt/other"] = {.exists = true, .text = "# Needs PGPASSWORD=.\n"};
  CHECK(variables_of("repmgr standby follow -f $CONF") == ops::Environment());
  CHECK(variables_of("PGPASSWORD='a %% b=' repmgr standby follow") ==
        ops::Environment{{"PGPASSWORD", "a % b="}});
  CHECK(variables_of("env LANG=C PGPASSFILE=/a PGSSLMODE=require /opt/other %n") ==
        ops::Environment{{"PGPASSFILE", "/a"}, {"PGSSLMODE", "require"}});
  for (const char* command :
       {"PGPASSWORD=$(cat /a) repmgr standby follow", "PGPASSFILE=~/a repmgr standby follow",
        "export PGPASSWORD=a; repmgr standby follow", "nice env PGPASSWORD=a repmgr standby follow",
        "/opt/follow %n"}) {
    CHECK_MESSAGE(!variables_of(command), command);
  }
  example.probes.knows_follow_password = false;
  CHECK(count(example.print_row("node-logins").remarks, "unchecked: follow_command") == 1);
}

TEST_SUITE_END();
