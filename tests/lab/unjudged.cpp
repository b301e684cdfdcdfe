// With README's installation: no failure of primgr lets a failover through, and a crash needs none.

#include "tests/lab/repair_lab.hpp"

namespace {

// The veto gives a restart 21 s with these timeouts, and repmgrd repeats an election after 2 s.
std::string options_of_checked_cluster() {
  std::string options =
      "--hosts debian --no-setup --timing fast --repmgr-set " +
      shell_word("conninfo = 'host=%n user=repmgr dbname=repmgr connect_timeout=2 " +
                 std::string(primgr::conninfo_timeouts) + "'");
  for (const char* setting :
       {"reconnect_attempts=6", "reconnect_interval=1", "monitor_interval_secs=1",
        "election_rerun_interval=2", "log_file='/var/log/postgresql/repmgrd.log'"})
    options += " --repmgr-set " + shell_word(setting);
  return options;
}

class Checked_Cluster : public Repair_Lab {
 public:
  Checked_Cluster() : Repair_Lab(options_of_checked_cluster()) {
    await_status("HEALTHY");
    REQUIRE(eventually(30, [&] { return client("CREATE TABLE orders (n int)").status == 0; }));
  }

  Ran client(const std::string& statement) const {
    return hosts.run("lb", "root",
                     "PGCONNECT_TIMEOUT=2 psql -XAtq -h lb -p 5000 -U app -d postgres -c " +
                         shell_word(statement));
  }
  void await_status(const std::string& text) const {
    std::string shown;
    const auto is_shown = [&] {
      shown = hosts.run("n3", "root", "primgr --status").output;
      return primgr::one_line(shown).contains(text);
    };
    REQUIRE_MESSAGE(eventually(90, is_shown), "no \"", text, "\" in:\n", shown);
  }
  void await_rows(const std::string& rows) const {
    Ran ran{};
    REQUIRE(
        eventually(90, [&] { return (ran = client("SELECT count(*) FROM orders")).status == 0; }));
    CHECK(ran.output == rows);
  }
  // Of repmgrd's own run of the command, on either standby.
  void await_veto(const std::string& reason) const {
    const auto is_logged = [&](const char* node) {
      return mentions(hosts.run(node, "root", "cat /var/log/postgresql/repmgrd.log"),
                      "primgr vetoes this promotion: " + reason);
    };
    REQUIRE_MESSAGE(eventually(90, [&] { return is_logged("n2") || is_logged("n3"); }),
                    status().output);
    for (const char* node : {"n2", "n3"}) CHECK(lab.sql(node, "SELECT pg_is_in_recovery()") == "t");
  }
};

void check_announcements(const Checked_Cluster& cluster) {
  const Hosts& hosts = cluster.hosts;
  hosts.must(
      "n2", "root",
      "sed -i /^failover_validation_command/d /etc/repmgr.conf && systemctl restart repmgrd");
  cluster.await_status("root@n2# primgr --install");
  hosts.must("n2", "root", "primgr --install");
  cluster.await_status("HEALTHY");
  follow_manual(hosts, "doc/synchronous.md", "### A time");
  hosts.must("n2", "root", "primgr --install");
  cluster.await_status("(--max-loss 30s)");

  hosts.must("n2", "root", "echo 'listen = *:6000' >/etc/primgr.conf");
  cluster.await_status(
      "primgr vetoes every promotion of n2, because the veto asks the daemon at 127.0.0.1:6000");
  hosts.must("n2", "root", "rm /etc/primgr.conf");
  cluster.await_status("HEALTHY");
}

// Before each crash, the primary acknowledges a commit that no standby receives.
void check_two_crashes(const Checked_Cluster& cluster) {
  cluster.await_status("A crashed server is restarted");
  for (const char* rows : {"1", "2"}) {
    // A crash before the end of the unit's start counts as a start that has failed.
    REQUIRE(eventually(30, [&] {
      return cluster.hosts.run("n1", "root", "systemctl -q is-active 'postgresql@*'").status == 0;
    }));
    cluster.hosts.run("n1", "root", "pkill -STOP -f ': [w]alsender'");
    REQUIRE(cluster.client("INSERT INTO orders VALUES (1)").status == 0);
    cluster.lab.run("crash n1");
    cluster.await_rows(rows);
  }
  cluster.await_status("HEALTHY: n1");
}

void check_veto_after_typo(const Checked_Cluster& cluster) {
  const Hosts& hosts = cluster.hosts;
  hosts.must("n2", "root", "echo 'log_level = verbose' >/etc/primgr.conf");
  cluster.await_status("primgr vetoes every promotion of n2, because line 1 of /etc/primgr.conf");
  cluster.lab.run("kill n1");
  cluster.await_veto("the loss cannot be determined");
  cluster.await_status("primgr --check-config");
  hosts.must("n2", "root", "rm /etc/primgr.conf");
  cluster.await_rows("2");
}

}  // namespace

TEST_SUITE_BEGIN("lab-long");

TEST_CASE(
    "with the health check, crashes lose nothing, and a veto that cannot judge is announced and "
    "stands") {
  if (!hosts_possible("the veto of the health check")) return;
  const Checked_Cluster cluster;
  check_announcements(cluster);
  check_two_crashes(cluster);
  check_veto_after_typo(cluster);
}

TEST_CASE("a primary that only its own requests leave is not replaced while clients commit") {
  if (!hosts_possible("a firewall on the primary")) return;
  const Checked_Cluster cluster;
  const Lab& lab = cluster.lab;
  lab.run("exec-node n1 nft " +
          shell_word(
              "add table inet test; add chain inet test in { type filter hook input priority 0; };"
              " add rule inet test in ip saddr { " +
              lab.address("n2") + ", " + lab.address("n3") + " } tcp dport { 5432, 5999 } drop"));
  for (int row = 0; row < 3; ++row)
    REQUIRE(cluster.client("INSERT INTO orders VALUES (1)").status == 0);
  cluster.await_veto("n");
  cluster.await_status("firewall");
  lab.run("exec-node n1 nft 'delete table inet test'");
  cluster.await_rows("3");
}

TEST_SUITE_END();
