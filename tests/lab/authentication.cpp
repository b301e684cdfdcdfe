// Authentication between the nodes and the privileges of the role primgr, on hosts that were set up
// as README.md says.

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/file.hpp"
#include "tests/lab/hosts.hpp"

TEST_SUITE_BEGIN("lab");

namespace {

// Two nodes and a witness, without SSL, which Debian enables if the machine has a certificate.
struct Authenticating_Hosts {
  const Lab lab{"--hosts debian --nodes 2 --witness --no-repmgrd --postgres-set 'ssl = off'"};
  const Hosts hosts{lab};

  bool all_enforce() const {
    return eventually(30, [&] {
      return std::ranges::all_of(lab.nodes(), [&](const std::string& node) {
        return lab.metric(node, "primgr_authentication_enforced") == 1;
      });
    });
  }
  bool has_votes(int votes) const {
    return eventually(30, [&] { return lab.metric("n1", "primgr_votes") == votes; });
  }
  bool status_says(const std::string& text) const {
    return eventually(30, [&] {
      return hosts.run("n1", "root", "primgr --status").output.find(text) != std::string::npos;
    });
  }
  bool role_may(const std::string& sql) const {
    return hosts
               .run("n1", "root",
                    "cd /; runuser -u primgr -- psql -X -d repmgr -c " + shell_word(sql))
               .status == 0;
  }
};

void check_role(const Authenticating_Hosts& cluster) {
  CHECK(cluster.role_may("SELECT conninfo FROM primgr.nodes()"));
  for (const char* sql : {"SELECT conninfo FROM repmgr.nodes", "SELECT repmgr.repmgrd_pause(false)",
                          "SELECT primgr.rotate_key()"}) {
    CAPTURE(sql);
    CHECK(!cluster.role_may(sql));
  }
  const std::pair<std::string, std::string> conninfos[] = {
      {"host=a password=secret port = 1", "host=a port=1"},
      {R"(password='secret host=secret\'' host='a b' sslpassword=secret)", "host='a b'"},
      {R"(password=secret\ host=secret user=u)", "user=u"},
      {"password= host=secret user=u", "user=u"},
      {"password='secret host=secret", ""},
      {"postgresql://u:sec?ret@a:1/d?password=secret&sslmode=require",
       "postgresql://u@a:1/d?sslmode=require"},
      {"postgres://a/d?%70assword=secret", "postgres://a/d"},
      {"postgres://u:sec@ret@a/d", ""}};
  for (const auto& [conninfo, expected] : conninfos) {
    CHECK(cluster.lab.sql("n1", "SELECT primgr.without_secrets($c$" + conninfo + "$c$)") ==
          expected);
  }
}

void check_rotation(const Authenticating_Hosts& cluster) {
  cluster.lab.sql("n1", "SELECT primgr.rotate_key()");
  CHECK(cluster.status_says("w3 does not have the newest cluster key yet"));
  CHECK(cluster.has_votes(3));
  const Ran copied = cluster.hosts.run("w3", "root", "primgr --setup");
  const std::string key =
      cluster.lab.sql("n1", "SELECT key FROM primgr.cluster_keys ORDER BY generation DESC LIMIT 1");
  REQUIRE(key.size() == 64);
  CHECK(copied.output.find(key) == std::string::npos);
  CHECK(count(copied.output, "Warning: The cluster key reaches n2, w3 unencrypted") == 1);
  for (const std::string& node : cluster.lab.nodes()) {
    std::string log;
    CHECK(eventually(30, [&] {
      log = cluster.hosts.run(node, "root", "journalctl -u primgr").output;
      return count(log, "the oldest accepted cluster key is ") >= 2;
    }));
    CHECK(log.find(key) == log.npos);
  }
  CHECK(cluster.has_votes(3));
}

// The node keeps only a key of its own, as a process would have that listens in its place.
void replace_saved_key(const Authenticating_Hosts& cluster, const std::string& node) {
  const std::string file = R"({"format":1,"keys":[")" + std::string(64, 'x') + "\"]}";
  cluster.hosts.must(node, "root",
                     "systemctl stop primgr && echo " + shell_word(file) +
                         " >/var/lib/primgr/keys && systemctl start primgr");
}

void check_wrong_key(const Authenticating_Hosts& cluster) {
  cluster.lab.sql("w3", "SELECT primgr.store_keys('[]')");
  replace_saved_key(cluster, "w3");
  CHECK(cluster.has_votes(2));
  CHECK(cluster.status_says("has a different cluster key"));
  cluster.hosts.must("w3", "root", "primgr --setup");
  CHECK(cluster.has_votes(3));
}

// The role repmgr loses SUPERUSER, and tries to get it back through a function of its own.
void check_neighbours(const Authenticating_Hosts& cluster) {
  const auto as_postgres = [&](const std::string& sql) {
    return cluster.hosts.run("n1", "postgres", "psql -XAtqd repmgr -c " + shell_word(sql)).output;
  };
  as_postgres(
      "CREATE ROLE backup; GRANT USAGE ON SCHEMA repmgr TO backup;"
      " GRANT SELECT ON ALL TABLES IN SCHEMA repmgr, primgr TO backup");
  cluster.hosts.must("n1", "root", "primgr --setup");
  CHECK(as_postgres("SELECT has_table_privilege('backup', 'primgr.cluster_keys', 'SELECT')") ==
        "f");
  cluster.hosts.must("n1", "postgres", "pg_dump --role backup -f /dev/null repmgr");
  as_postgres("REFRESH MATERIALIZED VIEW primgr.cluster_keys");
  CHECK(as_postgres("SELECT count(*) FROM primgr.cluster_keys") == "2");
  CHECK(as_postgres("BEGIN; ALTER ROLE repmgr NOSUPERUSER; CREATE OR REPLACE FUNCTION"
                    " repmgr.repmgrd_is_paused() RETURNS boolean LANGUAGE sql AS"
                    " 'SELECT rolsuper FROM pg_roles WHERE rolname = current_user';"
                    " SELECT primgr.repmgrd_is_paused(); ROLLBACK") == "f");
}

void check_migration_of_schema(const Authenticating_Hosts& cluster) {
  const std::string all_keys =
      "SELECT json_agg(k ORDER BY generation) FROM primgr.cluster_keys AS k";
  const std::string keys = cluster.lab.sql("n1", all_keys);
  cluster.lab.sql("n1", "SET client_min_messages = error; BEGIN; DROP SCHEMA primgr CASCADE;" +
                            primgr::read_file("tests/golden/schema-2.3.0.sql") +
                            "INSERT INTO primgr.cluster_keys"
                            " SELECT * FROM json_populate_recordset(NULL::primgr.cluster_keys, '" +
                            keys + "'); SELECT primgr.allow_older_nodes()");
  CHECK(cluster.has_votes(3));
  CHECK(cluster.all_enforce());
  cluster.hosts.must("n1", "root", "primgr --setup");
  CHECK(cluster.lab.sql("n1", "SELECT matviewname FROM pg_matviews") == "cluster_keys");
  CHECK(cluster.lab.sql("n1", all_keys) == keys);
  CHECK(cluster.lab.sql("n1", "SELECT count(*) FROM pg_proc WHERE proname ~ 'older_nodes'") == "0");
  CHECK(cluster.lab.sql("n1", "SELECT pg_has_role('primgr', 'pg_read_all_stats', 'MEMBER')") ==
        "f");
  CHECK(cluster.lab.sql("n1",
                        "BEGIN; SET LOCAL client_min_messages = error;"
                        " CREATE PUBLICATION everything FOR ALL TABLES; SELECT count(*)"
                        " FROM pg_publication_tables WHERE schemaname = 'primgr'; ROLLBACK") ==
        "0");
}

void check_wider_privileges(const Authenticating_Hosts& cluster) {
  cluster.lab.sql("n1",
                  "GRANT USAGE ON SCHEMA repmgr TO primgr; GRANT SELECT ON repmgr.nodes TO primgr");
  CHECK(cluster.role_may("SELECT conninfo FROM repmgr.nodes"));
  cluster.hosts.must("n1", "root", "primgr --setup");
  CHECK(!cluster.role_may("SELECT conninfo FROM repmgr.nodes"));
}

}  // namespace

TEST_CASE("after --setup only nodes with the cluster key vote, and the role reads no secret") {
  if (!hosts_possible("authentication between the nodes")) return;
  const Authenticating_Hosts cluster;
  REQUIRE(cluster.all_enforce());
  CHECK(cluster.status_says("Authentication between the nodes is enforced"));
  CHECK(cluster.lab.ask("n2", "/primary?candidate=n1").status == 403);
  REQUIRE(cluster.has_votes(3));
  {
    const Watcher primary(cluster.lab, "n1");
    check_role(cluster);
    check_rotation(cluster);
    check_wrong_key(cluster);
    check_migration_of_schema(cluster);
    check_neighbours(cluster);
    check_wider_privileges(cluster);
    CHECK(!primary.ever(509));
  }

  // A node that starts while its database is down has the saved key.
  cluster.lab.run("stop n2");
  cluster.hosts.must("n2", "root", "systemctl restart primgr");
  CHECK(cluster.lab.ask("n2", "/primary?candidate=n1").status == 403);

  // A repair gets the key that this node lacks from the primary's database, and is logged.
  replace_saved_key(cluster, "n2");
  CHECK(cluster.status_says("n2 does not have the cluster key"));
  CHECK(eventually(
      30, [&] { return cluster.hosts.run("n2", "root", "primgr --repair start").status == 0; }));
  CHECK(cluster.has_votes(3));
  cluster.hosts.must("n2", "root",
                     "journalctl -t primgr | grep -q -e '--repair start (run by .*root)'");

  // The service does not log in as a superuser when its own role is refused.
  cluster.lab.sql("w3", "ALTER ROLE primgr NOLOGIN");
  cluster.hosts.must("w3", "root", "systemctl restart primgr");
  CHECK(cluster.lab.answers("w3", 503));
  cluster.hosts.must("w3", "root", "primgr --setup");
  CHECK(cluster.lab.answers("w3", 509));
}

TEST_SUITE_END();
