// What primgr-watch costs, and what it runs and logs.

#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab-release");

TEST_CASE("the watch keeps one session on a standby, and follows with the PATH of repmgrd") {
  if (!hosts_possible("the service that watches repmgrd")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Lab& lab = cluster.lab;
  const Hosts& hosts = cluster.hosts;
  const auto sessions = [&](const std::string& node, const std::string& condition) {
    return lab.sql(node,
                   "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'primgr command'"
                   " AND " +
                       condition);
  };
  const auto await_session = [&] {
    return eventually(
        60, [&] { return sessions("n3", "query_start > backend_start + interval '3 s'") == "1"; });
  };
  // Only the shell that starts repmgrd can tell this PATH.
  hosts.must("n3", "root",
             "mkdir /usr/own && printf '#!/bin/sh\\ntouch /tmp/followed; exec \"$@\"\\n'"
             " >/usr/own/wrap && chmod 755 /usr/own /usr/own/wrap &&"
             " echo 'export PATH=$PATH:/usr/own' >>/etc/default/repmgrd &&"
             " sed -i \"s/^follow_command *= *'/&wrap /\" /etc/repmgr.conf &&"
             " systemctl restart repmgrd primgr-watch");
  CHECK(await_session());
  CHECK(eventually(30, [&] { return sessions("n1", "true") == "0"; }));

  // The crash of a backend empties repmgr's shared memory, but the postmaster stays.
  const std::string uptime = "SELECT now() - pg_postmaster_start_time() > interval '20 s'";
  REQUIRE(eventually(30, [&] { return lab.sql("n3", uptime) == "t"; }));
  hosts.must("n3", "root", "systemctl kill --kill-who=main -s STOP repmgrd");
  hosts.must("n3", "root",
             "kill -KILL " + lab.sql("n3",
                                     "SELECT pid FROM pg_stat_activity"
                                     " WHERE backend_type = 'checkpointer'"));
  const std::string registers = "SELECT repmgr.set_repmgrd_pid(" +
                                hosts.run("n3", "root", "pgrep -x repmgrd").output +
                                ", NULL) WHERE repmgr.get_upstream_last_seen() = -1";
  REQUIRE(eventually(30, [&] {
    return hosts
               .run("n3", "postgres",
                    "psql -Xd repmgr -c " + shell_word(registers) + " | grep '1 row'")
               .status == 0;
  }));
  Ran journal;
  REQUIRE(eventually(60, [&] {
    journal = hosts.run("n3", "root", "journalctl -u primgr-watch | grep 'repeat its election'");
    return journal.status == 0;
  }));
  CHECK_MESSAGE(std::regex_search(journal.output, std::regex(R"(primary for 1?\d\.\d s)")),
                journal.output);
  hosts.must("n3", "root", "systemctl kill --kill-who=main -s KILL repmgrd");
  hosts.must("n3", "root", "systemctl stop repmgrd");
  lab.run("kill n1");
  hosts.run("n3", "root", "systemctl start repmgrd");
  CHECK(lab.answers("n2", 200, "/state", 90));
  CHECK(hosts.run("n3", "root", "test -e /tmp/followed").status == 0);
}

TEST_SUITE_END();
