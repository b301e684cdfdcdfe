// What a repair refuses on hosts: to believe a stranger, and to destroy commits without consent.

#include <doctest/doctest.h>

#include <fstream>

#include "base/text.hpp"
#include "tests/lab/repair_lab.hpp"

namespace {

// What --status on n1 would be told if n1 were an old primary, and n2 its successor.
primgr::Json forge_failover(primgr::Json cluster) {
  primgr::Json& nodes = cluster["sites"][0]["nodes"];
  std::swap(nodes[0], nodes[1]);
  for (const char* key : {"name", "id"}) std::swap(nodes[0][key], nodes[1][key]);
  nodes[0].update({{"state", "Unknown"}, {"replication", nullptr}, {"primary", "n2"}});
  nodes[0]["history"] = {{{"from", "Primary"}, {"to", "Unknown"}, {"agoSeconds", 90}}};
  nodes[1].update({{"timeline", 2}, {"primary", "n2"}});
  nodes[1]["history"] = {{{"from", "Standby"}, {"to", "Primary"}, {"agoSeconds", 60}}};
  nodes[1]["votes"].update({{"counted", 3}, {"needed", 2}});
  nodes[1]["nodes"][1]["reachedBy"] = "host=lb port=15432";
  nodes[2]["primary"] = "n2";
  return cluster;
}

// Serves that answer on the stopped daemon's port of n1, as that user.
void impersonate_daemon(const Repair_Lab& cluster, const std::string& user) {
  const Hosts& hosts = cluster.hosts;
  hosts.must("n1", "root",
             "systemctl stop primgr impostor; systemd-run -q --collect -u impostor -p User=" +
                 user + " python3 -m http.server -d /run/lab 5999");
  REQUIRE(eventually(
      30, [&] { return hosts.run("n1", "root", "curl -fs localhost:5999/cluster").status == 0; }));
}

}  // namespace

TEST_SUITE_BEGIN("lab");

TEST_CASE("repair: neither a local user nor the daemon's user can have the primary stopped") {
  if (!hosts_possible("forged reports")) return;
  const Repair_Lab cluster("--hosts debian");
  const Hosts& hosts = cluster.hosts;
  cluster.await_health();
  const std::string started = cluster.lab.sql("n1", "SELECT pg_postmaster_start_time()");
  const primgr::Json forged =
      forge_failover(primgr::parse_json(cluster.lab.ask("n1", "/cluster").body, 9));
  std::ofstream(lab_folder() + "/cluster") << forged;

  impersonate_daemon(cluster, "nobody");
  const Ran on_same_host = hosts.run("n1", "root", "primgr --repair stop --yes");
  CHECK_MESSAGE(mentions(on_same_host, "nothing was changed"), on_same_host.output);
  hosts.must("n2", "root", "systemctl stop primgr");
  hosts.must("n3", "root", "systemctl stop primgr");
  const Ran on_other_host = hosts.run("n2", "root", "primgr --repair --dry-run");
  CHECK_MESSAGE(mentions(on_other_host, "signed with the cluster key"), on_other_host.output);

  impersonate_daemon(cluster, "primgr");
  const Ran typed = hosts.run("n1", "root", "primgr --repair stop --yes");
  CHECK_MESSAGE(mentions(typed, "servers do not confirm"), typed.output);
  hosts.must("n1", "root", "rm -f /run/primgr-repair/*");
  const Ran timer = hosts.run("n1", "root", "primgr --repair --unattended --json");
  CHECK_MESSAGE(mentions(timer, "fewer than a majority of the servers confirm"), timer.output);
  CHECK(cluster.lab.sql("n1", "SELECT pg_postmaster_start_time()") == started);
}

TEST_CASE("repair: the only copy of a site's commits is not discarded without --yes") {
  if (!hosts_possible("repairs between two sites")) return;
  const Repair_Lab cluster("--hosts debian --site east:2 --site west:1 --no-repmgrd");
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  const std::string data = lab.sql("n3", "SHOW data_directory");
  REQUIRE(lab.holds_list("n3", 1));
  lab.run("partition n1,n2 / n3 --hub second");
  cluster.as_postgres("n3", "repmgr standby promote");
  REQUIRE(lab.answers("n3", 200, "/state", 60));
  lab.sql("n3", "CREATE TABLE only_in_west ()");
  lab.sql("n1", "CREATE TABLE only_in_east ()");
  REQUIRE(
      eventually(30, [&] { return !lab.sql("n2", "SELECT to_regclass('only_in_east')").empty(); }));
  lab.run("kill n1");
  lab.run("heal");

  // follow would have to become a rewind.
  const std::string follow = "primgr --repair follow n3";
  Ran scripted;
  REQUIRE_MESSAGE(eventually(60,
                             [&] {
                               scripted = hosts.run("n2", "root", follow);
                               return mentions(scripted, "needs consent");
                             }),
                  scripted.output);
  CHECK_FALSE(mentions(scripted, "\\x0a"));
  const Ran piped =
      hosts.run("n2", "root", "echo n | script -qc '" + follow + " 2>&1 | tee log' /dev/null");
  CHECK_MESSAGE(mentions(piped, "Continue? [y/N]"), piped.output);
  CHECK(mentions(piped, "declined"));
  CHECK(lab.sql("n2", "SELECT to_regclass('only_in_east')") == "only_in_east");

  lab.run("kill n3");
  // n1 would yield to n3 if it still had a report of that server running.
  REQUIRE(lab.answers("n3", 503));
  REQUIRE(lab.answers("n1", 503, "/realPrimary"));
  lab.run("start n1");
  // n1 waits for the server of n3, until the operator gives that one up.
  REQUIRE(lab.answers("n1", 509, "/state", 60));
  hosts.must("n1", "root", "primgr --forget-timeline");

  const Command rejoin = cluster.suggested("n3", "rejoin n1");
  const Ran timer = hosts.run("n3", "root", "primgr --repair --unattended --json");
  CHECK_MESSAGE(mentions(timer, "Nothing to do without an operator"), timer.output);
  const Ran refused = hosts.run("n3", "root", rejoin.text);
  CHECK(refused.status == 69);
  CHECK_MESSAGE(mentions(refused, "n1 has an older history than n3"), refused.output);
  hosts.must("n3", "root", "test ! -e " + data + "/standby.signal");

  cluster.repair("n3", "rejoin n1 --yes");
  CHECK(lab.sql("n3", "SELECT to_regclass('only_in_west')").empty());
}

TEST_CASE("repair: a pending promotion is reported, and keeps the old primary from starting") {
  if (!hosts_possible("a pending promotion")) return;
  const Repair_Lab cluster("--hosts debian --no-repmgrd --repmgr-set failover=manual");
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  const std::string data = lab.sql("n2", "SHOW data_directory");
  cluster.set_and_reload("n2",
                         "restore_command = 'while test -e /tmp/hangs$(echo %f | tr -d 0-9A-F); do "
                         "sleep 0.2; done; false'");
  cluster.as_postgres("n2", "touch /tmp/hangs");
  lab.run("kill n1");
  cluster.suggested("n1", "start");
  const auto hangs_on = [&](const std::string& file) {
    return eventually(30, [&] {
      return hosts.run("n2", "root", "pgrep -f 'hangs.*echo [0-9A-F]*" + file + " '").status == 0;
    });
  };
  const auto check_start_is_refused = [&] {
    CHECK(eventually(30, [&] {
      return mentions(cluster.status(), "n2 is being promoted, and waits for restore_command");
    }));
    CHECK(hosts.run("n1", "root", "primgr --repair start").status == 69);
  };
  REQUIRE(hangs_on(""));
  lab.sql("n2", "SELECT pg_promote(false)");
  check_start_is_refused();

  // PostgreSQL removes the file with the request, and then looks for the next timeline's history.
  cluster.as_postgres("n2", "mv /tmp/hangs /tmp/hangs.history");
  REQUIRE(hangs_on(".history"));
  hosts.must("n2", "root", "test ! -e " + data + "/promote && systemctl restart primgr");
  check_start_is_refused();

  // The archive answers the restarted server.
  hosts.must("n2", "root", "sed -i /^restore_command/d " + data + "/postgresql.auto.conf");
  cluster.repair("n2", "restart");
  CHECK(lab.sql("n2", "SELECT pg_is_in_recovery()") == "t");
  cluster.repair("n1", "start");
}

TEST_SUITE_END();
