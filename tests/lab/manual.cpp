// The commands of README.md and doc/loadbalancer.md, and what those pages say about their effects.

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "tests/lab/hosts.hpp"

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
  CHECK(count(refused.output, "primgr needs this port: conf.d/old.cfg") == 1);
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

// make check-health-check runs the other variants of the script.
TEST_CASE("README's health check lives through a first month, and loses no commit") {
  if (!hosts_possible("README's health check")) return;
  const Ran ran =
      shell(lab_variables() + " tests/lab/health_check.sh debian own-port first-month 2>&1");
  CHECK_MESSAGE(ran.status == 0, ran.output);
}

TEST_SUITE_END();
