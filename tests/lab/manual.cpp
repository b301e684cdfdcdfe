// The commands of README.md, and what that page says about their effects.

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "base/file.hpp"
#include "tests/lab/hosts.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("README's installation backs up haproxy.cfg and installs no invalid one") {
  if (!hosts_possible("README's haproxy.cfg")) return;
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

  hosts.follow(install);
  CHECK_FALSE(is_own("haproxy.cfg"));
  CHECK(is_own("haproxy.cfg.~1~"));
  CHECK(eventually(20, [&] { return lab.server("write") == "n1"; }));
}

TEST_SUITE_END();
