// The commands and services of a managed node beside a role repmgr that is no superuser.

#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab-long");

namespace {

// Each use of repmgr.nodes, and of three functions, then logs it if the session is a superuser's.
// The daemon calls them through functions that run as their owner.
constexpr const char* traps = R"(
CREATE FUNCTION repmgr.trap() RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
  IF (SELECT rolsuper FROM pg_roles WHERE rolname = session_user) THEN
    RAISE LOG 'trapped % in %', session_user, current_query();
  END IF;
  RETURN true;
END $$;
ALTER TABLE repmgr.nodes RENAME TO real_nodes;
CREATE VIEW repmgr.nodes AS SELECT * FROM repmgr.real_nodes WHERE repmgr.trap();
ALTER FUNCTION repmgr.repmgrd_is_running RENAME TO real_is_running;
CREATE FUNCTION repmgr.repmgrd_is_running() RETURNS boolean LANGUAGE sql
  AS 'SELECT repmgr.real_is_running() WHERE repmgr.trap()';
ALTER FUNCTION repmgr.get_new_primary RENAME TO real_new_primary;
CREATE FUNCTION repmgr.get_new_primary() RETURNS integer LANGUAGE sql
  AS 'SELECT repmgr.real_new_primary() WHERE repmgr.trap()';
ALTER FUNCTION repmgr.repmgrd_pause RENAME TO real_pause;
CREATE FUNCTION repmgr.repmgrd_pause(boolean) RETURNS void LANGUAGE sql
  AS 'SELECT repmgr.real_pause($1) WHERE repmgr.trap()';
CREATE FUNCTION repmgr.create_key() RETURNS void LANGUAGE sql AS '')";

// The lab's Red Hat hosts log to the journal.
const std::string server_log = "{ cat /var/log/postgresql/postgresql-*.log; journalctl; } 2>&1";

class Demoted_Cluster : public Repair_Lab {
 public:
  // The password of the role repmgr is only in the environment of repmgrd.
  explicit Demoted_Cluster(const std::string& kind)
      : Repair_Lab("--hosts " + kind + " --nodes 2 --witness") {
    for (const std::string& node : databases()) {
      lab.sql(node,
              "ALTER ROLE repmgr NOSUPERUSER REPLICATION PASSWORD 'secret';"
              " GRANT pg_read_all_settings TO repmgr");
    }
    for (const std::string& node : lab.nodes()) {
      hosts.must(node, "root",
                 "unit=$(systemctl show -P Id repmgrd) && mkdir -p /etc/systemd/system/$unit.d &&"
                 " printf '[Service]\\nEnvironment=PGPASSWORD=secret\\n'"
                 " >/etc/systemd/system/$unit.d/password.conf &&"
                 " systemctl daemon-reload && systemctl restart repmgrd");
    }
    for (const std::string& node : lab.nodes()) {
      as_postgres(node,
                  "sed -i -e '1i local repmgr repmgr reject' -e '1i host repmgr repmgr all md5'"
                  " \"$(psql -XAtc 'SHOW hba_file')\" && psql -XAtc 'SELECT pg_reload_conf()'");
    }
    for (const std::string& node : databases()) as_repmgr(node, traps);
  }

  std::string witness() const { return lab.nodes().back(); }
  std::vector<std::string> databases() const { return {"n1", witness()}; }
  std::string as_repmgr(const std::string& node, const std::string& sql) const {
    const Ran ran = hosts.run(node, "postgres",
                              "PGPASSWORD=secret psql -XAtq -v ON_ERROR_STOP=1 -h " + node +
                                  " -U repmgr -d repmgr -c " + shell_word(sql));
    REQUIRE_MESSAGE(ran.status == 0, ran.output);
    return ran.output;
  }
  std::string trapped(const std::string& node) const {
    return hosts.run(node, "root", server_log + " | grep -E 'LOG: +trapped'").output;
  }
};

void use_every_command(const Demoted_Cluster& cluster, const std::string& node) {
  CAPTURE(node);
  cluster.hosts.must(node, "root", "primgr --setup");
  cluster.hosts.must(node, "postgres", "primgr --rehearse");
  if (node == "n1") return;
  cluster.as_repmgr(node, "SELECT repmgr.notify_follow_primary(1)");
  CHECK(eventually(
      30, [&] { return cluster.as_repmgr(node, "SELECT repmgr.get_new_primary()") == "-1"; }));
}

}  // namespace

TEST_CASE("no command and no service runs code of the role repmgr as a superuser") {
  if (!hosts_possible("a role repmgr without SUPERUSER")) return;
  std::string kind = "debian";
  SUBCASE("Debian") {}
  SUBCASE("Red Hat") {
    kind = "redhat";
  }
  const Demoted_Cluster cluster(kind);
  const Hosts& hosts = cluster.hosts;
  cluster.lab.sql("n1", "COMMENT ON SCHEMA primgr IS 'to be created again'");
  for (const std::string& node : cluster.lab.nodes()) use_every_command(cluster, node);
  CHECK(mentions(hosts.run("n2", "root", "primgr --check-cluster"), "no problems"));
  CHECK(cluster.lab.sql(
            "n1", "SELECT proowner FROM pg_proc WHERE oid = 'primgr.create_key'::regproc") == "10");
  CHECK(mentions(hosts.run("n2", "postgres", "PGPASSWORD=secret primgr --validate-failover any"),
                 "n1 is running"));
  cluster.as_repmgr("n2", "SELECT repmgr.repmgrd_pause(true)");
  cluster.repair("n2", "unpause-repmgrd");
  hosts.must("n2", "root", "systemctl stop repmgrd");
  cluster.repair("n2", "restart-repmgrd");

  // The role also chooses with which conninfo the other nodes are asked.
  const std::string conninfo = "host=/var/run/postgresql user=postgres dbname=repmgr";
  cluster.as_repmgr("n1",
                    "UPDATE repmgr.nodes SET conninfo = '" + conninfo + "' WHERE node_id = 1");
  CHECK(eventually(30, [&] {
    return mentions(hosts.run("n2", "postgres", "primgr --rehearse"), "as the superuser postgres");
  }));

  for (const std::string& node : cluster.lab.nodes()) CHECK(cluster.trapped(node) == "");
  cluster.lab.sql("n1", "TABLE repmgr.nodes");
  CHECK(eventually(10, [&] { return !cluster.trapped("n1").empty(); }));
}

TEST_CASE("with the manual's grants, a role without SUPERUSER rejoins a node that is starting" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("a rejoin without SUPERUSER")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Hosts& hosts = cluster.hosts;
  cluster.lab.sql("n1", "ALTER ROLE repmgr NOSUPERUSER REPLICATION");
  const auto list_needs = [&] { return hosts.run("n1", "root", "primgr --setup --dry-run"); };
  const Ran before = list_needs();
  for (const char* privilege : {"pg_ls_dir", "pg_switch_wal"})
    CHECK_MESSAGE(mentions(before, privilege), before.output);
  follow_manual(hosts, "doc/security.md", "### Grants for repmgr's role");
  const Ran after = list_needs();
  CHECK_MESSAGE(!mentions(after, "GRANT"), after.output);

  hosts.must("n1", "root",
             "echo use_replication_slots=yes >>/etc/repmgr.conf && systemctl restart repmgrd");
  cluster.await_health();
  cluster.lab.run("kill n1");
  cluster.suggested("n1", "rejoin n[23]");
  // Unless it is cancelled, this start goes on in the middle of the rejoin.
  hosts.must("n1", "root", R"(
      cd /etc/systemd/system && mkdir -p postgresql@.service.d &&
      printf '[Service]\nExecStartPre=sh -c "until test -e %s; do sleep 0.01; done"\n' \
        "$(echo /var/lib/postgresql/*/main)/standby.signal" >postgresql@.service.d/slow.conf &&
      systemctl daemon-reload && systemctl restart --no-block postgresql@$(ls /etc/postgresql)-main)");
  const Ran ran = hosts.run("n1", "root", cluster.suggested("n1", "rejoin n[23]").text);
  REQUIRE_MESSAGE(ran.status == 0, ran.output);
  CHECK_MESSAGE(mentions(ran, "pending start"), ran.output);
  CHECK_MESSAGE(!mentions(ran, "pg_basebackup"), ran.output);
}

TEST_SUITE_END();
