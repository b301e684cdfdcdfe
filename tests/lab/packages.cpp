// The scripts and the unit of the packages, on a host with a real systemd.

#include <doctest/doctest.h>

#include "base/file.hpp"
#include "tests/lab/hosts.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// The script of deploy/primgr.spec that stands between these two sections.
std::string rpm_scriptlet(const std::string& section, const std::string& next_section) {
  const std::string spec = read_file("deploy/primgr.spec");
  const std::size_t heading = spec.find("\n" + section + "\n");
  const std::size_t end = spec.find("\n" + next_section + "\n");
  REQUIRE(heading < end);
  REQUIRE(end != spec.npos);
  const std::size_t begin = heading + section.size() + 2;
  return spec.substr(begin, end - begin);
}

}  // namespace

TEST_CASE("the service reloads without /bin/kill, and the RPM's removal stops it") {
  if (!hosts_possible("the scripts of the packages")) return;
  const Lab lab("--hosts debian --no-wait");
  const Hosts hosts(lab);
  const auto systemctl_says = [&](const std::string& question) {
    return hosts.run("n3", "root", "systemctl " + question + " primgr").output;
  };

  hosts.must("n3", "root", "mount --bind /dev/null /bin/kill && systemctl reload primgr");
  CHECK(eventually(20, [&] {
    return hosts.run("n3", "root", "journalctl -u primgr | grep -q 'reload: '").status == 0;
  }));
  hosts.must("n3", "root", "umount /bin/kill");

  // RPM passes the number of versions that will be left.
  const std::string before_removal = "sh -c " + shell_word(rpm_scriptlet("%preun", "%postun"));
  hosts.must("n3", "root", before_removal + " - 1");
  CHECK(systemctl_says("is-active") == "active");
  hosts.must("n3", "root", before_removal + " - 0");
  INFO(hosts.run("n3", "root", "journalctl -u primgr -n 20").output);
  CHECK(systemctl_says("is-active") == "inactive");
  CHECK(systemctl_says("is-enabled") == "disabled");
}

TEST_SUITE_END();
