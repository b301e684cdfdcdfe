// deploy/haproxy.cfg and what belongs to it, with a real HAProxy: each of its lines does what its
// comment says. What it has in common with the short sections is in haproxy_events.cpp.

#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <memory>
#include <random>
#include <regex>
#include <sstream>
#include <vector>

#include "base/file.hpp"
#include "cluster/reports/load_balancers.hpp"
#include "repmgr_node.hpp"
#include "tests/lab/haproxy_watch.hpp"
#include "tests/lab/lab.hpp"
#include "tests/lab/nodes.hpp"
#include "tests/lab/row_writers.hpp"
#include "tests/libpq.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

constexpr int writes = 5000, reads = 5001;
const double check_delay = std::chrono::duration<double>(Node_Settings().check_delay).count();

// Rounds of the tests that look for what is rare: HAPROXY_ROUNDS=50.
std::uint64_t rounds(std::uint64_t otherwise) {
  return from_environment("HAPROXY_ROUNDS", otherwise);
}

// A HAProxy that has checked all of a Fake_Cluster.
struct Checked_Front : Front {
  explicit Checked_Front(const Edits& edits = {}, bool drop_in = true) : Front(edits) {
    start(drop_in);
    REQUIRE(has_started());
  }
};

}  // namespace

// ---- start --------------------------------------------------------------------------------------

TEST_CASE("haproxy.cfg: what clients reach is no process of root's, and sees no files") {
  if (!lab_possible("the user of HAProxy")) return;
  const Fake_Cluster cluster;
  Checked_Front front;
  CHECK(front.workers() == "haproxy /var/lib/haproxy");
  // Its socket and its state file are root's all the same: a reload uses both.
  CHECK(front.reload());
  CHECK(front.has("postgres_write/n2 DOWN"));
  CHECK(eventually(20, [&] { return front.workers() == "haproxy /var/lib/haproxy"; }));
}

// ---- reload -------------------------------------------------------------------------------------

TEST_CASE("haproxy.cfg: a reload rejects no client, and ends the sessions that it cannot check") {
  if (!lab_possible("the reload of HAProxy")) return;
  Fake_Cluster cluster;
  Checked_Front front;
  REQUIRE(front.has("postgres_read/n2 UP"));
  const Clients writers(writes, 4), readers(reads, 4);
  REQUIRE(eventually(20, [&] { return writers.on("n1") > 0 && readers.on("n2") > 0; }));
  for (std::uint64_t i = 0; i < rounds(10); ++i) {
    Session write(writes), read(reads);
    CHECK(write.commits());
    CHECK(read.server() == "n2");
    const bool reloaded = front.reload();
    INFO(front.log());
    REQUIRE(reloaded);
    CHECK(write.ends(1));
    CHECK(read.ends(1));
    // The process that takes the connections now has checked all of its servers.
    CHECK(front.has("postgres_write/n2 DOWN"));
    const std::size_t before = writers.on("n1");
    CHECK(eventually(20, [&] { return writers.on("n1") > before + 10; }));
    CHECK(front.denied("postgres_write") == 0);
    CHECK(front.denied("postgres_read") == 0);
  }
  INFO("writers: " << writers.seen());
  INFO("readers: " << readers.seen());
  INFO(front.log());
  CHECK(writers.on("n2") == 0);
  CHECK(cluster[3].connections() == 0);
}

TEST_CASE("haproxy.cfg: reloads right after one another are all done") {
  if (!lab_possible("the reload of HAProxy")) return;
  const Fake_Cluster cluster;
  Checked_Front front;
  for (std::uint64_t i = 0; i < rounds(10); ++i) {
    const bool reloaded = front.reload();
    INFO(i << front.log());
    REQUIRE(reloaded);
  }
}

TEST_CASE("haproxy.cfg: a reload sends no reader to a standby that is late") {
  if (!lab_possible("the reload of HAProxy")) return;
  Fake_Cluster cluster;
  cluster[2].late();
  Checked_Front front;
  const Clients readers(reads, 4);
  for (std::uint64_t i = 0; i < rounds(3); ++i) REQUIRE(front.reload());
  CHECK(eventually(20, [&] { return readers.on("n1") > 0; }));
  CHECK(cluster[2].connections() == 0);
}

TEST_CASE("haproxy.cfg: a reload can narrow the bound address, and widen it again") {
  if (!lab_possible("the reload of HAProxy")) return;
  const Fake_Cluster cluster;
  const Front::Edits every_address = {{"127.0.0.1:5000", "*:5000"}};
  const auto listeners = [] {
    return shell("ss -Hltn 'sport = :5000' | awk '{ print $4 }'").output;
  };
  Checked_Front front(every_address);
  for (const bool is_narrow : {true, false}) {
    front.configure(is_narrow ? Front::Edits() : every_address);
    const bool reloaded = front.reload();
    INFO(front.log());
    REQUIRE(reloaded);
    const std::string expected = is_narrow ? "127.0.0.1:5000" : "0.0.0.0:5000";
    CHECK(eventually(20, [&] { return listeners() == expected; }));
    CHECK(eventually(20, [] { return Session(writes).server() == "n1"; }));
  }
}

TEST_CASE("haproxy.cfg: a reload takes new ports and addresses, also for a server that is down") {
  if (!lab_possible("the reload of HAProxy")) return;
  // HAProxy first looks for n3 in a wrong place: this text replaces its address.
  for (const std::string before : {"10.0.0.3:5433", "10.0.0.3:5432 port 5998", "10.0.0.9:5432",
                                   "10.0.0.3:5432 addr 10.0.0.2", "localhost:5432"}) {
    CAPTURE(before);
    Fake_Cluster cluster;
    Checked_Front front({{"n3 10.0.0.3:5432", "n3 " + before}});
    REQUIRE(front.has("postgres_write/n3 DOWN"));
    front.configure({});
    REQUIRE(front.reload());
    CHECK(front.denied("postgres_write") == 0);
    cluster[1].unknown();
    cluster[3].primary();
    CHECK(eventually(10, [&] { return Session(writes).server() == "n3"; }));
  }
}

TEST_CASE("haproxy.cfg: a reload sends nobody to a server whose port only HAProxy can work out") {
  if (!lab_possible("the reload of HAProxy")) return;
  Fake_Cluster cluster;
  cluster[1].unknown();
  Checked_Front front({{"n3 10.0.0.3:5432", "n3 10.0.0.3:5433"}});
  front.configure({{"n3 10.0.0.3:5432", R"(n3 "10.0.0.3:${UNSET_PORT-5432}")"}});
  const Clients writers(writes, 4);
  REQUIRE(front.reload());
  REQUIRE(front.has_started());
  CHECK(cluster[3].connections() == 0);
  cluster[3].primary();
  CHECK(eventually(10, [&] { return writers.on("n3") > 0; }));
}

TEST_CASE("haproxy.cfg: a reload right before a takeover adds nothing to check_delay") {
  if (!lab_possible("takeovers and reloads")) return;
  Fake_Cluster cluster;
  Checked_Front front;
  double latest = 0;
  std::minstd_rand random(1);
  int old = 1, next = 2;
  const Clients writers(writes, 4);
  for (std::uint64_t i = 0; i < rounds(5); ++i, std::swap(old, next)) {
    std::unique_ptr<Session> session;
    const bool began = eventually(20, [&] {
      session = std::make_unique<Session>(writes);
      return session->server() == "n" + std::to_string(old);
    });
    INFO(front.servers() << "\n" << front.log());
    REQUIRE(began);
    std::atomic<bool> over = false;
    std::thread commits([&] {
      while (!over && session->commits()) std::this_thread::sleep_for(2ms);
    });
    std::thread takeover([&, pause = std::chrono::milliseconds(random() % 300)] {
      std::this_thread::sleep_for(pause);
      cluster[old].unknown();
    });
    const bool reloaded = front.reload();
    takeover.join();
    CHECK(reloaded);
    // Nothing comes for a while: it is over.
    CHECK(eventually(20, [&] {
      return seconds_now() > std::max(cluster[old].last_200(), cluster[old].last_byte()) + 1.5;
    }));
    over = true;
    commits.join();
    latest = std::max(latest, cluster[old].last_byte() - cluster[old].last_200());
    cluster[next].primary();
    cluster[old].standby();
  }
  MESSAGE("an old primary was used for ", latest, " s after its last 200 at most");
  INFO(front.log());
  CHECK(latest > 0);
  CHECK(latest <= check_delay);
}

TEST_CASE("haproxy.cfg: a reload does not restart the count of the tolerant checks") {
  if (!lab_possible("a reload with the tolerant timing")) return;
  for (const bool has_failed_checks : {false, true}) {
    CAPTURE(has_failed_checks);
    Fake_Cluster cluster;
    Checked_Front front({{read_file("deploy/haproxy.cfg"), tolerant_haproxy_cfg()}});
    cluster[1].silent();
    if (has_failed_checks) REQUIRE(front.has("postgres_write/n1 UP 10/11"));
    REQUIRE(front.reload());
    // Eleven more checks would take 5.9 s.
    CHECK(front.has("postgres_write/n1 DOWN", has_failed_checks ? 0 : 3));
    CHECK(Session(reads).server() == "n2");
  }
}

// ---- writes -------------------------------------------------------------------------------------

TEST_CASE("haproxy.cfg: writes go to the one Primary, soon, and to none where there are two") {
  if (!lab_possible("writes")) return;
  Fake_Cluster cluster;
  const Checked_Front front;
  Session session(writes);
  CHECK(session.server() == "n1");

  // on-marked-down: an old primary's sessions end.
  cluster[1].unknown();
  CHECK(session.ends(5));
  CHECK(front.has("postgres_write/n1 DOWN"));
  CHECK(Session(writes).server() == "");

  // downinter: a server that is down is asked more often than one that is up.
  const auto checks = [&] { return cluster[3].checks("/state"); };
  const std::size_t seen = checks().size();
  REQUIRE(eventually(20, [&] { return checks().size() > seen + 20; }));
  const auto all = checks();
  double least = 1;
  for (std::size_t i = seen + 1; i < all.size(); ++i)
    least = std::min(least, all[i].when - all[i - 1].when);
  CHECK(least < 0.1);

  cluster[2].primary();
  CHECK(eventually(20, [] { return Session(writes).server() == "n2"; }));
  cluster[3].primary();
  CHECK(front.has("postgres_write/n3 UP"));
  CHECK(Session(writes).server() == "");
  cluster[3].standby();
  CHECK(eventually(20, [] { return Session(writes).server() == "n2"; }));

  // retries 0: an error at once, while the server is still up.
  bool at_once = false;
  CHECK(eventually(20, [&] {
    cluster[2].listen(false);
    const auto start = Steady::now();
    at_once = Session(writes).server() == "" && seconds_since(start) < 0.5;
    const bool up = front.has("postgres_write/n2 UP", 0);
    cluster[2].listen(true);
    return at_once && up;
  }));
  CHECK(at_once);
}

TEST_CASE("doc/other-load-balancers.md: a PgBouncer behind HAProxy that is absent is noticed") {
  if (!lab_possible("a PgBouncer behind HAProxy")) return;
  Fake_Cluster cluster;
  const std::string page = read_file("doc/other-load-balancers.md");
  const auto begin = page.find("    option httpchk\n    http-check connect default port 5999\n");
  REQUIRE(begin != page.npos);
  std::string lines = page.substr(begin, page.find("\n\n", begin) + 1 - begin);
  lines.replace(lines.find("6432"), 4, "5432");  // the port that can be shut here
  const Checked_Front front(
      {{"    option httpchk OPTIONS /state\n    http-check expect status 200\n", lines}});
  CHECK(Session(writes).server() == "n1");
  cluster[1].listen(false);
  CHECK(front.has("postgres_write/n1 DOWN"));
  cluster[1].listen(true);
  CHECK(eventually(20, [] { return Session(writes).server() == "n1"; }));
  cluster[1].unknown();
  CHECK(front.has("postgres_write/n1 DOWN"));
}

TEST_CASE("haproxy.cfg: each check says what HAProxy makes of the server") {
  if (!lab_possible("send-state")) return;
  Fake_Cluster cluster;
  const Checked_Front front;
  const auto told = [&](const char* path, const std::string& begin, const std::string& name) {
    std::string last;
    const bool came = eventually(20, [&] {
      last = cluster[1].checks(path).back().state;
      return last.starts_with(begin) && last.find("; name=" + name + ";") != last.npos;
    });
    INFO(last);
    CHECK(came);
  };
  told("/state", "UP", "postgres_write/n1");
  told("/replica", "DOWN", "postgres_read/n1");
  const auto state = [&] { return parse_server_state(cluster[1].checks("/state").back().state); };
  for (const char* word : {"drain", "ready"}) {
    front.ask("set server postgres_write/n1 state " + std::string(word));
    CHECK(eventually(20, [&] {
      const auto told = state();
      return told && told->up && told->is_drained() == (word == std::string("drain"));
    }));
  }
  cluster[1].unknown();
  told("/state", "DOWN", "postgres_write/n1");
}

TEST_CASE("haproxy.cfg: two HAProxys agree, and neither is in the other's way") {
  if (!lab_possible("two HAProxys")) return;
  Fake_Cluster cluster;
  const Checked_Front first, second({{"1:5000", "1:6000"}, {"1:5001", "1:6001"}});
  Session one(writes), other(6000);
  CHECK(one.server() == "n1");
  CHECK(other.server() == "n1");
  CHECK(Session(reads).server() == "n2");
  CHECK(Session(6001).server() == "n2");
  cluster[1].unknown();
  CHECK(one.ends(5));
  CHECK(other.ends(5));
  cluster[2].primary();
  CHECK(eventually(20, [] { return Session(writes).server() == "n2"; }));
  CHECK(eventually(20, [] { return Session(6000).server() == "n2"; }));
}

TEST_CASE("haproxy-wait.lua: clients wait for the one Primary, and get no error") {
  if (!lab_possible("haproxy-wait.lua")) return;
  Fake_Cluster cluster;
  std::istringstream example(read_file("deploy/examples/haproxy-wait.lua"));
  std::string lines, reject = "    tcp-request connection reject if { ";
  for (std::string line; std::getline(example, line);) {
    if (line.starts_with("--     tcp-request ")) lines += line.substr(2) + "\n";
  }
  Front front(
      {{"    maxconn 8000\n",
        "    maxconn 8000\n    lua-load " +
            std::filesystem::absolute("deploy/examples/haproxy-wait.lua").string() + "\n"},
       {reject + "srv_is_up(start/first_checks) } || { var(proc.starting) -m bool }\n", lines},
       {reject + "nbsrv(postgres_write) gt 1 }\n", ""}});
  front.start();
  REQUIRE(eventually(20, [] { return Session(reads).server() == "n2"; }));
  CHECK(Session(writes).server() == "n1");
  {
    const Clients writers(writes, 8);
    REQUIRE(eventually(20, [&] { return writers.on("n1") > 50; }));
    cluster[1].unknown();
    CHECK(front.has("postgres_write/n1 DOWN"));
    const auto start = Steady::now();
    CHECK(eventually(5, [&] { return seconds_since(start) > 1; }));
    // Who had a session when n1 was marked down has lost it.
    const std::size_t lost = writers.on("");
    CHECK(lost <= 8);
    cluster[3].primary();
    CHECK(eventually(20, [&] { return writers.on("n3") > 50; }));
    CHECK(writers.on("") == lost);
    CHECK(front.reload());
    const auto goes_on = [&] {
      const std::size_t before = writers.on("n3");
      CHECK(eventually(20, [&] { return writers.on("n3") > before + 50; }));
    };
    goes_on();
    INFO(writers.seen() << front.log());
    // So has who had one in the old process, which ended with it. Nobody else has lost one.
    const std::size_t all = writers.on("");
    CHECK(all <= lost + 8);
    goes_on();
    CHECK(writers.on("") == all);
    CHECK(writers.on("n2") == 0);
  }
  // Not for ever.
  cluster[3].unknown();
  CHECK(front.has("postgres_write/n3 DOWN"));
  const auto start = Steady::now();
  CHECK(Session(writes, 30).server() == "");
  CHECK(seconds_since(start) < 15);
}

// ---- reads --------------------------------------------------------------------------------------

TEST_CASE(
    "haproxy.cfg: who meets a server for reads that has just stopped is sent to another at once") {
  if (!lab_possible("redispatch")) return;
  Fake_Cluster cluster;
  cluster[3].standby();
  const Checked_Front front;
  REQUIRE(front.has("postgres_read/n3 UP"));
  cluster[2].listen(false);
  // Every other one meets it. Who is not sent on at once waits for a second.
  int late = 0;
  for (int i = 0; i < 20; ++i) {
    const auto start = Steady::now();
    CHECK(Session(reads).server() == "n3");
    late += seconds_since(start) > 0.9;
  }
  CHECK(late < 5);
  CHECK(front.has("postgres_read/n2 UP"));  // it was still taken for well
}

TEST_CASE("haproxy.cfg: without a standby reads go to the Primary, whose sessions end with it") {
  if (!lab_possible("reads from the Primary")) return;
  Fake_Cluster cluster;
  Checked_Front front;
  CHECK(Session(reads).server() == "n2");
  cluster[2].late();
  CHECK(front.has("postgres_read/n2 NOLB"));
  // They can write: they do not outlive a reload.
  Session before(reads);
  CHECK(before.server() == "n1");
  CHECK(front.reload());
  CHECK(before.ends(1));
  Session session(reads);
  CHECK(session.server() == "n1");
  CHECK(session.commits());
  cluster[1].unknown();
  CHECK(session.ends(5));
  CHECK(front.has("postgres_write/n1 DOWN"));
  CHECK(Session(reads).server() == "");
  // Neither of two primaries gets a reader.
  cluster[1].primary();
  cluster[3].primary();
  CHECK(front.has("postgres_write/n1 UP"));
  CHECK(front.has("postgres_write/n3 UP"));
  CHECK(Session(reads).server() == "");
  cluster[2].standby();
  CHECK(eventually(20, [] { return Session(reads).server() == "n2"; }));
}

// ---- on a cluster -------------------------------------------------------------------------------

TEST_CASE("haproxy.cfg: no row goes to an old primary after the new one's first, with reloads") {
  if (!lab_possible("takeovers and reloads on a cluster")) return;
  const Lab lab("--no-repmgrd --state-file");
  REQUIRE(eventually(20, [&] {
    return lab.attempt("write 'CREATE TABLE written (n bigint PRIMARY KEY)'").status == 0;
  }));
  const Row_Writers writers(lab.hub());
  std::string old = "n1", next = "n2";
  const auto writes_to = [&](const std::string& node) {
    const double since = seconds_now();
    return eventually(30,
                      [&] { return writers.first_after(lab.address(node), since).has_value(); });
  };
  for (std::uint64_t i = 0; i < rounds(2); ++i, std::swap(old, next)) {
    REQUIRE(writes_to(old));
    // HAProxy reaches the old primary, its peers do not.
    lab.run("cut " + old + " n3");
    lab.run("cut " + old + " " + next);
    std::thread reload([&] { CHECK(lab.attempt("haproxy reload").status == 0); });
    lab.run("takeover " + next);
    reload.join();
    const bool took = writes_to(next);
    INFO(lab.attempt("status").output);
    REQUIRE(took);
    lab.run("heal");
    REQUIRE(eventually(60, [&] {
      lab.attempt("rejoin " + old + " " + next);
      return lab.answers(old, 202, "/state", 5);
    }));
    CHECK(lab.answers("n3", 200, "/replica"));
  }
  const auto stale = stale_rows(writers.rows());
  MESSAGE(writers.rows().size(), " rows, ", stale.size(),
          " to an old primary after the new one's first");
  for (const auto& [row, newer] : stale)
    MESSAGE("row ", row.number, " sent to ", row.server, " at ", row.sent, ", after ", newer.server,
            " acknowledged at ", newer.acknowledged);
  CHECK(stale.empty());
  lab.run("shipped");
}

namespace {

// A session through the port for reads, on that server.
Connection session_on(const Lab& lab, const std::string& node) {
  const In_Namespace there(lab.hub());
  Connection connection;
  // Sessions on the other server, which is sent no more than this one: leastconn.
  std::vector<Connection> others;
  const bool came = eventually(20, [&] {
    if (connection) others.push_back(std::move(connection));
    connection =
        open_connection("host=10.99.0.254 port=5001 user=app dbname=postgres connect_timeout=2");
    const Result on = connection ? query(connection, "SELECT host(inet_server_addr())") : nullptr;
    return on && PQgetvalue(on.get(), 0, 0) == lab.address(node);
  });
  REQUIRE(came);
  return connection;
}

}  // namespace

TEST_CASE("haproxy.cfg: a session for reads ends in seconds when its host is gone, and no other") {
  if (!lab_possible("a host that is gone")) return;
  const Lab lab("--no-repmgrd");
  const Connection idle = session_on(lab, "n2"), waiting = session_on(lab, "n2"),
                   asking = session_on(lab, "n2"), other = session_on(lab, "n3");
  REQUIRE(PQsendQuery(waiting.get(), "SELECT pg_sleep(100)") == 1);
  lab.run("cut n2");
  const auto start = Steady::now();
  REQUIRE(PQsendQuery(asking.get(), "SELECT 1") == 1);
  const std::pair<std::string, const Connection*> sessions[] = {
      {"idle", &idle}, {"waiting for a result", &waiting}, {"asking", &asking}};
  for (const auto& each : sessions) {
    const std::string& what = each.first;
    PGconn* const session = each.second->get();
    CAPTURE(what);
    CHECK(eventually(20, [session] {
      PQconsumeInput(session);
      return PQstatus(session) == CONNECTION_BAD;
    }));
    const double took = seconds_since(start);
    MESSAGE(what, ": ended ", took, " s after the host was gone");
    CHECK(took < 15);
  }
  CHECK(query(other, "SELECT 1"));
  lab.run("heal");
}

TEST_CASE("haproxy.cfg: over TLS, with a reload and a restart as the examples have them") {
  if (!lab_possible("HAProxy over TLS")) return;
  const Lab lab("--tls --no-repmgrd");
  const std::string folder = lab_folder();
  REQUIRE(eventually(20, [&] { return lab.server("write") == "n1"; }));
  lab.run("haproxy reload");
  // On a busy host one check over TLS may be late, and after a reload one is enough.
  CHECK(eventually(20, [&] { return lab.server("write") == "n1"; }));
  // The primary serves reads until a standby has passed its checks.
  CHECK(eventually(20, [&] {
    const std::string reader = lab.server("read");
    return reader == "n2" || reader == "n3";
  }));
  lab.run("shipped");
  // A mistake in the file changes nothing.
  const std::string cfg = read_file(folder + "/haproxy.cfg");
  std::ofstream(folder + "/haproxy.cfg") << cfg << "nonsense\n";
  CHECK(lab.attempt("haproxy reload").status != 0);
  CHECK(eventually(20, [&] { return lab.server("write") == "n1"; }));
  std::ofstream(folder + "/haproxy.cfg") << cfg;
  // What was is over.
  std::ofstream(folder + "/haproxy.state") << "1\n";
  lab.run("haproxy restart");
  CHECK_FALSE(std::filesystem::exists(folder + "/haproxy.state"));
  CHECK(eventually(20, [&] { return lab.server("write") == "n1"; }));
}

TEST_SUITE_END();
