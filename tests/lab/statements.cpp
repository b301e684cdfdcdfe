// The daemon's prepared statements on a real server whose objects and privileges change.

#include <doctest/doctest.h>
#include <poll.h>

#include <string>
#include <vector>

#include "base/file.hpp"
#include "base/text.hpp"
#include "node/database/database.hpp"
#include "tests/lab/lab.hpp"
#include "tests/libpq.hpp"

TEST_SUITE_BEGIN("lab");

namespace prepared_statements {
namespace {

// One server, a superuser's session, and a Database that logs in as the role primgr.
class Surveyed_Server {
 public:
  Surveyed_Server() {
    REQUIRE(admin_);
    lab_.run("primgr n1 stop");
  }

  void run(const std::string& sql) const {
    const Result result(PQexec(admin_.get(), sql.c_str()));
    REQUIRE(std::string(PQresultErrorMessage(result.get())) == "");
  }

  // Which statements fail in the next survey. Its clock says that all of them are due.
  std::string failures() {
    has_keys_ = false;
    const primgr::Facts facts = survey();
    std::vector<std::string> failed;
    if (!facts.reachable) failed.emplace_back("pulse");
    if (!facts.replication.problem.empty()) failed.emplace_back("replication");
    if (!facts.notes.started) failed.emplace_back("notes");
    if (!facts.nodes_known || !facts.blocked.empty()) failed.emplace_back("nodes");
    if (!facts.notes.oldest_wal) failed.emplace_back("oldest_wal");
    return primgr::joined(failed);
  }
  primgr::Server_Notes notes() { return survey().notes; }
  // The rows of a survey that has waited for a transaction like the one with which repmgrd refills
  // repmgr.nodes on a witness.
  std::size_t count_nodes_after_refill() {
    run("BEGIN; CREATE TEMP TABLE copy ON COMMIT DROP AS TABLE repmgr.nodes;"
        " TRUNCATE repmgr.nodes; INSERT INTO repmgr.nodes TABLE copy");
    REQUIRE(PQsendQuery(admin_.get(), R"(DO $$ BEGIN
      WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted)
        AND clock_timestamp() < now() + '1 min' LOOP END LOOP; END $$; COMMIT)") == 1);
    const primgr::Facts facts = survey();
    while (const Result result{PQgetResult(admin_.get())})
      CHECK(std::string(PQresultErrorMessage(result.get())) == "");
    return facts.nodes.size();
  }
  bool has_keys() const { return has_keys_; }

  void end_sessions() const {
    const std::string sessions = " FROM pg_stat_activity WHERE usename = 'primgr'";
    run("SELECT pg_terminate_backend(pid)" + sessions);
    REQUIRE(eventually(20, [&] { return lab_.sql("n1", "SELECT count(*)" + sessions) == "0"; }));
  }
  std::string log() const { return primgr::read_file(lab_.conf("n1", "log")); }

 private:
  std::string login(const std::string& role) const {
    return "host=" + lab_.conf("n1", "socket") + " dbname=repmgr user=" + role;
  }

  primgr::Facts survey() {
    primgr::Facts facts;
    database_.look_needed();  // frees the sessions that have ended
    database_.begin(now_ += 2h);
    while (true) {
      facts = database_.advance(now_).value_or(facts);
      if (database_.deadline() == primgr::Time::max()) return facts;
      std::vector<pollfd> awaited;
      database_.add_pollfds(awaited);
      REQUIRE(::poll(awaited.data(), awaited.size(), 60'000) > 0);
    }
  }

  const Lab lab_{"--nodes 1 --no-repmgrd --no-haproxy"};
  const Connection admin_ = open_connection(login("postgres"));
  bool has_keys_ = false;
  primgr::Time now_{};
  // The pool has room for new sessions while the server is still closing old ones.
  primgr::Database database_{
      {.conninfo = login("primgr"), .max_connections_in_pool = 10, .db_timeout = 30s},
      nullptr,
      nullptr,
      [this](const std::vector<std::string>& /*keys*/) { has_keys_ = true; }};
};

// The role then reads repmgr's objects itself.
const std::string drop_schema =
    "DROP SCHEMA primgr CASCADE; GRANT USAGE ON SCHEMA repmgr TO primgr;"
    " GRANT SELECT ON repmgr.nodes TO primgr; GRANT pg_read_all_stats TO primgr";

struct Disturbance {
  std::string begin, end, failures;
};

const std::vector<Disturbance> disturbances = {
    {"BEGIN; LOCK repmgr.nodes", "COMMIT", "nodes"},
    {"REVOKE EXECUTE ON FUNCTION pg_ls_waldir FROM primgr",
     "GRANT EXECUTE ON FUNCTION pg_ls_waldir TO primgr", "oldest_wal"},
    {"ALTER FUNCTION repmgr.repmgrd_is_paused RENAME TO gone",
     "ALTER FUNCTION repmgr.gone RENAME TO repmgrd_is_paused", "notes"},
    // An update of the extension may change the type of a column in a result.
    {"DROP VIEW repmgr.show_nodes; ALTER TABLE repmgr.nodes ALTER priority TYPE smallint",
     "ALTER TABLE repmgr.nodes ALTER priority TYPE integer", ""},
    {"DROP EXTENSION repmgr", "CREATE EXTENSION repmgr; GRANT SELECT ON repmgr.nodes TO primgr",
     "notes, nodes"}};

// Each disturbance meets sessions that have prepared their statements, and then new ones.
void disturb(Surveyed_Server& server) {
  server.run("ALTER EXTENSION repmgr DROP VIEW repmgr.show_nodes");
  for (const Disturbance& disturbance : disturbances) {
    CAPTURE(disturbance.begin);
    CHECK(server.failures() == "");
    server.run(disturbance.begin);
    CHECK(server.failures() == disturbance.failures);
    server.end_sessions();
    CHECK(server.failures() == disturbance.failures);
    server.run(disturbance.end);
    CHECK(server.failures() == "");
  }
}

}  // namespace

TEST_CASE("the settings that wait for a restart include those that the role may not read") {
  if (!lab_possible("settings that wait for a restart")) return;
  Surveyed_Server server;
  CHECK(server.notes().pending_restart.empty());
  server.run("ALTER SYSTEM SET max_connections = 77");
  server.run("ALTER SYSTEM SET shared_preload_libraries = repmgr, pg_stat_statements");
  server.run("SELECT pg_reload_conf()");
  const auto has_pending = [&](const std::string& names) {
    return eventually(20, [&] { return primgr::joined(server.notes().pending_restart) == names; });
  };
  CHECK(has_pending("max_connections, shared_preload_libraries"));
  // PostgreSQL leaves pending_restart set for a setting that it has not taken from a file.
  server.run("ALTER SYSTEM SET max_files_per_process = 777");
  server.run("SELECT pg_reload_conf()");
  CHECK(has_pending("max_connections, max_files_per_process, shared_preload_libraries"));
  server.run("ALTER SYSTEM RESET max_files_per_process");
  server.run("SELECT pg_reload_conf()");
  CHECK(has_pending("max_connections, shared_preload_libraries"));
  CHECK(server.notes().conflict_limit == std::chrono::seconds(30));
  server.run("DROP FUNCTION primgr.pending_restart");
  CHECK(has_pending("max_connections"));
}

TEST_CASE("a setting of the daemon's role is not reported as that of the server") {
  if (!lab_possible("settings of the daemon's role")) return;
  Surveyed_Server server;
  server.run("ALTER ROLE primgr SET default_transaction_read_only = on");
  server.run("ALTER ROLE primgr SET synchronous_commit = off");
  const primgr::Server_Notes notes = server.notes();
  CHECK_FALSE(notes.read_only);
  CHECK(notes.synchronous_commit == true);
  CHECK(notes.opted_out == "the role primgr");

  server.run("ALTER ROLE primgr RESET ALL");
  server.run("ALTER SYSTEM SET default_transaction_read_only = on");
  server.run("ALTER SYSTEM SET synchronous_commit = off");
  server.run("SELECT pg_reload_conf()");
  server.end_sessions();
  CHECK(eventually(20, [&] { return server.notes().read_only; }));
  CHECK(server.notes().synchronous_commit == false);
  CHECK(server.notes().opted_out == "the server");
}

TEST_CASE("repmgr.nodes is not read as empty while it is refilled") {
  if (!lab_possible("a refill of repmgr.nodes")) return;
  Surveyed_Server server;
  for (const std::string& schema : {drop_schema, primgr::read_file("deploy/primgr.sql")}) {
    server.run(schema);
    CHECK(server.failures() == "");  // this prepares the statements
    CHECK(server.count_nodes_after_refill() == 1);
  }
}

TEST_CASE("a prepared statement fails alone, and heals by itself") {
  if (!lab_possible("prepared statements")) return;
  Surveyed_Server server;
  server.run(drop_schema);
  CHECK(server.failures() == "");
  disturb(server);
  CHECK_FALSE(server.has_keys());

  // As --setup does. The second time, the relations of the keys are replaced.
  for (int round = 0; round < 2; ++round) {
    server.run(primgr::read_file("deploy/primgr.sql") + "SELECT primgr.create_key()");
    CHECK(server.failures() == "");
    CHECK(server.has_keys());
  }
  disturb(server);

  server.run(drop_schema);
  CHECK(server.failures() == "");
  CHECK(count(server.log(), "ERROR:  prepared statement") == 0);
}

}  // namespace prepared_statements

TEST_SUITE_END();
