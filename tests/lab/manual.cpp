// The commands of README.md and doc/synchronous.md, and what those pages say about their effects.

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "base/file.hpp"
#include "tests/lab/hosts.hpp"

TEST_SUITE_BEGIN("lab");

namespace {

std::vector<Command> commands_below(const std::string& page, const std::string& heading) {
  return commands_of(text_below(primgr::read_file(page), heading));
}

}  // namespace

TEST_CASE("README's installation backs up haproxy.cfg and installs no invalid one") {
  if (!hosts_possible("README's haproxy.cfg")) return;
  const Lab lab("--hosts debian --no-repmgrd");
  const Hosts hosts(lab);
  const Command install = commands_below("README.md", "## Install").at(1);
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

  hosts.follow(install);
  CHECK_FALSE(is_own("haproxy.cfg"));
  CHECK(is_own("haproxy.cfg.~1~"));
  CHECK(eventually(20, [&] { return lab.server("write") == "n1"; }));
}

TEST_CASE("the setting of doc/synchronous.md keeps commits across a failover") {
  if (!hosts_possible("doc/synchronous.md")) return;
  const Lab lab("--hosts debian --no-repmgrd");
  const Hosts hosts(lab);
  for (const Command& command :
       commands_below("doc/synchronous.md", "## Set up synchronous replication")) {
    hosts.follow(command);
  }
  CHECK(lab.answers("n2", 200, "/sync"));
  CHECK(lab.answers("n3", 200, "/async"));
  lab.sql("n1", "CREATE TABLE kept AS SELECT 42 AS n");

  lab.run("kill n1");
  hosts.must("n2", "postgres", "repmgr standby promote");
  hosts.must("n3", "postgres", "repmgr standby follow");
  REQUIRE(lab.answers("n2", 200));
  CHECK(lab.answers("n3", 200, "/sync"));
  CHECK(lab.sql("n2", "SELECT n FROM kept") == "42");
  lab.sql("n2", "INSERT INTO kept VALUES (43)");
}

TEST_SUITE_END();
