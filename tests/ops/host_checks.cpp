// The checks of a host that read other programs' files, or look at real ones.

#include <doctest/doctest.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/host/system/unit_environment.hpp"
#include "ops/setup/database_needs.hpp"
#include "ops/setup/repmgrd_log.hpp"
#include "ops/setup/sudo_rules.hpp"
#include "tests/ops/example_host.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

// Its probes run as the user of the test.
struct Own_Standby : Example_Host {
  Own_Standby() : Example_Host(2) {
    complete_setup();
    host.postgres.owner = ops::user_with_id(geteuid());
  }
  State_Folder directory;
};

std::string sudo_entry(const std::string& users, const std::string& options) {
  return "Sudoers entry:\n    RunAsUsers: " + users + "\n" + options + "    Commands:\n\tALL\n\n";
}

}  // namespace

TEST_CASE("an EnvironmentFile is read as systemd reads it, and not as a shell would") {
  const ops::Environment expected = {{"TOKEN", "a=1&b=$2 #c"},
                                     {"OPTIONS", "--name 'x y'"},
                                     {"QUOTED", "one\ntwo \\n"},
                                     {"ESCAPED", "\"$ \\n end"},
                                     {"CONTINUED", "ab "},
                                     {"EMPTY", ""},
                                     {"LAST", "2"}};
  CHECK(ops::parse_environment_file("# IGNORED='\n;ALSO=1\nno assignment\nexport SHELL=1\n"
                                    "TOKEN=a=1&b=$2 #c  \r\n  OPTIONS = --name 'x y'\n"
                                    "QUOTED='one\ntwo \\n'\nESCAPED=\"\\\"\\$ \\n \\\nend\"\n"
                                    "CONTINUED=a\\\nb\\ \nEMPTY=\nLAST=1\nLAST=2") == expected);
  CHECK(ops::parse_environment_property(R"(A={1} "B=x \"y\" & z" C=)") ==
        ops::Environment{{"A", "{1}"}, {"B", "x \"y\" & z"}, {"C", ""}});
}

TEST_CASE("only the rules for root decide whether sudo asks for a password") {
  const std::string allowed = sudo_entry("root", "    Options: !authenticate\n");
  const auto needs_password = [](const std::string& listing) {
    return ops::sudo_needs_password(listing, "/usr/bin/systemctl reload postgresql");
  };
  CHECK(needs_password(allowed + sudo_entry("backup, barman", "")) == false);
  CHECK(needs_password(allowed + sudo_entry("backup, ALL", "")) == true);
  CHECK_FALSE(needs_password(allowed + sudo_entry("ALL, !root", "")).has_value());
  CHECK_FALSE(
      needs_password("    Defaults!/bin/ls !authenticate\n" + sudo_entry("root", "")).has_value());
}

TEST_CASE("`sameuser` admits each role only to the database of its name") {
  const ops::Hba hba = {.rules = {{.type = "local",
                                   .roles = {"primgr", "repmgr"},
                                   .own_databases = {{"repmgr", {"repmgr"}}}}},
                        .role = "primgr"};
  CHECK(hba.rules[0].matches("repmgr", "repmgr"));
  CHECK(ops::find_local_rule(hba, "repmgr") == nullptr);
}

TEST_CASE("a repair logs in with all of libpq's variables that repmgrd has") {
  ops::Host host;
  host.repmgrd.environment = {{"PGSSLROOTCERT", "/ca"}, {"LANG", "de_DE"}, {"PATH", "/opt"}};
  CHECK(ops::repmgr_environment(host) == ops::Environment{{"PGSSLROOTCERT", "/ca"}});
}

TEST_CASE_FIXTURE(Own_Standby, "a command passes only if it consists of plain words") {
  using Verdict = ops::Command_Probe::Verdict;
  const std::string program = directory.path("repmgr");
  std::ofstream(program) << "#!/bin/sh\n";
  chmod(program.c_str(), 0755);
  const auto judge = [&](const std::string& command) {
    return ops::probe_command(host, "promote_command", command).verdict;
  };
  for (const char* plain : {" standby promote", " >/dev/null 2>&1", " && true"})
    CHECK_MESSAGE(judge(program + plain) == Verdict::runs, std::string(plain));
  for (const char* more : {" >>/var/log/promote.log 2>&1", " </input", " -f ~/r.conf", " &"})
    CHECK_MESSAGE(judge(program + more) == Verdict::unknown, std::string(more));
  for (const char* first : {"cd /missing && ", "exit 1; ", "PATH=/none ", "/missing || "})
    CHECK_MESSAGE(judge(first + program) == Verdict::unknown, std::string(first));
  CHECK(judge("/missing/repmgr standby promote >>/var/log/promote.log") == Verdict::fails);
}

TEST_CASE("--setup does not miss the program that it installs") {
  Example_Host example(2);
  example.complete_setup();
  ops::Host& host = example.host;
  const State_Folder directory;
  example.files.erase(ops::copied_program);
  host.agent.program = directory.path("primgr");
  host.agent.own_program = "/root/primgr";
  const auto is_missed = [&](const std::string& program) {
    const std::string key = "child_nodes_disconnect_command";
    example.set_repmgr_key(key, program + " --look");
    ops::Host probed = host;
    probed.postgres.owner = ops::user_with_id(geteuid());
    probed.repmgrd.environment["PATH"] = directory.folder;
    example.probes.commands = {ops::probe_command(probed, key, program + " --look")};
    return count(example.print_plan().all(), program + " is missing or not executable") > 0;
  };
  CHECK(is_missed(host.agent.program));
  host.agent.is_installed = false;
  CHECK_FALSE(is_missed(host.agent.program));
  CHECK_FALSE(is_missed("primgr"));
  CHECK(is_missed("/missing/primgr"));
}

TEST_CASE_FIXTURE(Own_Standby, "the directories that the trial start replaces are looked at") {
  host.postgres.debian_cluster = "";
  host.postgres.data_directory = directory.folder;
  std::map<std::string, std::string> next = {
      {"logging_collector", "yes"},
      {"log_directory", "log/"},
      {"log_filename", "postgresql-%a.log"},
      {"unix_socket_directories", "@abstract, \"" + directory.folder + "\""}};
  CHECK(ops::find_unwritable_paths(host, next).empty());
  next["log_directory"] = "missing/log";
  next["unix_socket_directories"] += ",/missing";
  CHECK(ops::find_unwritable_paths(host, next).size() == 2);
  next["logging_collector"] = "off";
  probes.unwritable_paths = ops::find_unwritable_paths(host, next);
  REQUIRE(probes.unwritable_paths.size() == 1);
  CHECK(count(print_row("server-start").tasks, "/missing/") == 1);
}

TEST_CASE_FIXTURE(Own_Standby, "a locale is missing only if the server's program accepts another") {
  host.postgres.programs["postgres"] = "postgres";
  std::set<std::string> installed = {"lc_monetary=C", "lc_monetary=en_US.UTF-8"};
  host.run = [&](const auto& /*user*/, const ops::Strings& arguments, const auto& /*environment*/,
                 Time /*limit*/) {
    return ops::Program_Result{installed.contains(arguments.back()) ? "" : "exit status 1", ""};
  };
  const ops::Strings used = {"C", "de_DE.UTF-8", "en_US.UTF-8"};
  ops::probe_locales(host, used, probes);
  CHECK(probes.locales.missing == std::set<std::string>{"de_DE.UTF-8"});
  installed.clear();
  probes.locales = {};
  ops::probe_locales(host, used, probes);
  CHECK(probes.locales.missing.empty());
  CHECK(probes.locales.unknown.size() == 1);
}

TEST_CASE_FIXTURE(Own_Standby, "repmgrd's log and its copies are public only by their whole path") {
  set_repmgr_key("log_file", directory.path("repmgrd.log"));
  for (const auto& [name, mode] : std::map<std::string, mode_t>{
           {"repmgrd.log", 0640}, {"repmgrd.log.2.gz", 0644}, {"other.log", 0644}}) {
    std::ofstream(directory.path(name)) << "password=secret\n";
    chmod(directory.path(name).c_str(), mode);
  }
  CHECK(ops::find_public_logs(host).empty());
  chmod(directory.folder.c_str(), 0755);
  const std::vector<ops::Public_Log> logs = ops::find_public_logs(host);
  REQUIRE(logs.size() == 1);
  CHECK(logs[0].path == directory.path("repmgrd.log.2.gz"));
  CHECK(logs[0].is_owners);
}

TEST_CASE("the postmaster is found by its directory if postmaster.pid cannot be read") {
  Own_Standby example;
  const std::string data = example.host.postgres.data_directory = example.directory.folder;
  example.files[data + "/postmaster.pid"] = {.exists = true, .error = "it did not finish in time"};
  CHECK(ops::find_postmaster(example.host) == 0);
  std::filesystem::copy_file("/bin/sleep", data + "/postgres");
  const pid_t server = fork();
  REQUIRE(server >= 0);
  if (server == 0) {
    if (chdir(data.c_str()) == 0) execl("./postgres", "sleep", "60", nullptr);
    _exit(1);
  }
  CHECK(eventually(20, [&] { return ops::find_postmaster(example.host) == server; }));
  kill(server, SIGKILL);
  waitpid(server, nullptr, 0);
}

TEST_SUITE_END();
