// The commands of README.md and doc/loadbalancer.md, and what those pages say about their effects.

#include <doctest/doctest.h>

#include <fstream>
#include <string>
#include <vector>

#include "base/file.hpp"
#include "tests/lab/hosts.hpp"
#include "tests/state_folder.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("the installation of haproxy.cfg backs up the old file and installs no invalid one") {
  if (!hosts_possible("the generated haproxy.cfg")) return;
  const Lab lab("--hosts debian --no-repmgrd");
  const Hosts hosts(lab);
  const Command install = haproxy_installation();
  REQUIRE(install.hosts == std::vector<std::string>{"lb"});
  const auto is_own = [&](const std::string& file) {
    return hosts.run("lb", "root", "grep -qx '# my own' /etc/haproxy/" + file).status == 0;
  };
  hosts.must("lb", "root", "echo '# my own' >>/etc/haproxy/haproxy.cfg");

  // A download that fails, and one that is not a configuration.
  const std::string path = "5999/haproxy.cfg";
  for (const char* wrong : {"5999/nothing", "5999/node"}) {
    CAPTURE(wrong);
    std::string command = install.text;
    command.replace(command.find(path), path.size(), wrong);
    CHECK(hosts.run("lb", "root", command).status != 0);
    CHECK(is_own("haproxy.cfg"));
  }

  // An older write section in conf.d.
  hosts.must("lb", "root",
             "mkdir /etc/haproxy/conf.d && printf 'listen old\\n bind :5000\\n' "
             ">/etc/haproxy/conf.d/old.cfg");
  const Ran refused = hosts.run("lb", "root", install.text);
  CHECK(refused.status != 0);
  CHECK(count(refused.output, "conf.d/old.cfg") == 1);
  CHECK(is_own("haproxy.cfg"));
  hosts.must("lb", "root", "rm /etc/haproxy/conf.d/old.cfg");

  hosts.follow(install);
  const Ran checked = hosts.run("lb", "root", "haproxy -c -f /etc/haproxy/haproxy.cfg");
  CHECK_MESSAGE(count(checked.output, "WARNING") + count(checked.output, "state") == 0,
                checked.output);
  CHECK_FALSE(is_own("haproxy.cfg"));
  CHECK(is_own("haproxy.cfg.~1~"));
  CHECK(eventually(20, [&] { return lab.server("write") == "n1"; }));
}

TEST_CASE("README's command for the timing loses nothing, and changes only a new node") {
  const State_Folder folder;
  const std::string conf = folder.path("primgr.conf");
  const auto install = [&] {
    const Ran ran = shell(
        "umask 077; lab/commands README.md 'The health check' | sed -nE "
        "'/vote_lease/ { s/^[^ ]* //; s#/etc/|/var/lib/primgr/#" +
        folder.path("") + "#gp }' | bash 2>&1");
    CHECK_MESSAGE(ran.status == 0, ran.output);
    return primgr::read_file(conf);
  };
  const std::string timing = install();
  CHECK(count(timing, "\nvote_lease = 14s\n") == 1);
  CHECK(shell("stat -c %a " + conf).output == "644");
  CHECK(install() == timing);

  const std::string without_newline = "#vote_lease = 4s\nnode_name = n1";
  std::ofstream(conf) << without_newline;
  REQUIRE(shell("chmod 640 " + conf).status == 0);
  CHECK(install() == without_newline + timing);
  CHECK(shell("stat -c %a " + conf).output == "640");

  std::ofstream(conf) << " check_delay=2s\n";
  CHECK(install() == " check_delay=2s\n");

  std::ofstream(conf) << without_newline;
  std::ofstream(folder.path("voters")) << "\n";
  CHECK(install() == without_newline);
}

// make check-health-check runs the other variants of the script.
TEST_CASE("README's health check lives through a first month, and loses no commit") {
  if (!hosts_possible("README's health check")) return;
  const Ran ran = shell(lab_variables() + " tests/lab/health_check.sh debian first-month 2>&1");
  CHECK_MESSAGE(ran.status == 0, ran.output);
}

TEST_SUITE_END();
