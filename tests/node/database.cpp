#include <doctest/doctest.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <optional>
#include <set>

#include "base/file.hpp"
#include "base/text.hpp"
#include "node/database/conninfo.hpp"
#include "node/database/database.hpp"
#include "tests/fake_postgres.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"
#include "tests/world.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("database");

namespace {

// A server that answers what the test says, and a Database that looks at it in virtual time.
struct Faked {
  explicit Faked(std::size_t connections = 3, const std::string& keywords = "")
      : database({.conninfo = server.conninfo() + keywords,
                  .max_connections_in_pool = connections,
                  .db_timeout = 1s},
                 {}) {}

  // The answer to each statement, by the words it begins with; the longest that fits.
  std::map<std::string, std::optional<std::string>> answers = {
      {"", pg_error("42601", "what?") + pg_ready()},
      {"SELECT pg_catalog.pg_backend_pid()",
       pg_table(1, {{std::to_string(Fake_Postgres::backend)}})},
      {"EXECUTE primgr_pulse", pg_table(1, {{"f"}})},
      {"SELECT CASE",
       pg_table(12,
                {{"0/10", "000000020000000000000001", {}, {}, {}, {}, {}, {}, {}, {}, {}, {}}})},
      {"SELECT application_name", pg_table(6, {})},
      {"SELECT node_id",
       pg_table(
           9, {{"1", "n1", "s", "primary", "t", "host=10.0.0.1", "100", {}, "/etc/repmgr.conf"}})}};
  std::vector<std::string> asked;
  // What comes before the first statement of each connection is apart.
  std::string preparation_answer = pg_complete("BEGIN") + pg_complete("SET") + pg_complete("SET") +
                                   pg_complete("SET") + pg_complete("SET") +
                                   pg_complete("PREPARE") + pg_complete("COMMIT");
  std::vector<std::string> preparations;
  // How many statements began with that.
  std::ptrdiff_t count_asked(const std::string& words) const {
    return std::count_if(asked.begin(), asked.end(),
                         [&](const std::string& sql) { return sql.starts_with(words); });
  }
  Fake_Postgres server{[this](std::string sql) -> std::optional<std::string> {
    const std::string end = "COMMIT; ";
    const auto at = sql.starts_with("BEGIN;") ? sql.find(end) + end.size() : 0;
    if (at) preparations.push_back(sql.substr(0, at));
    sql.erase(0, at);
    asked.push_back(sql);
    const auto* best = &*answers.begin();
    for (const auto& answer : answers) {
      if (sql.starts_with(answer.first)) best = &answer;
    }
    if (!at || !best->second) return best->second;
    if (preparation_answer.ends_with(pg_ready())) return preparation_answer;  // it fails
    return preparation_answer + *best->second;
  }};
  Database database;
  Time now = 1000s;

  // Drives both sides until a look is over, and a little longer: the facts.
  Facts look() {
    now += 1s;
    database.begin(now);
    for (int i = 0; i < 3000; ++i, now += 1ms) {
      server.step();
      auto facts = database.advance(now);
      if (!facts) continue;
      const auto later = wait(20ms);  // the survey may come after the pulse
      return later ? *later : *facts;
    }
    FAIL("a look takes 3 s at a timeout of 1 s");
    return {};
  }
  // Goes on for so long: the last facts, if any.
  std::optional<Facts> wait(Time time) {
    std::optional<Facts> last;
    for (const Time end = now + time; now < end; now += 1ms) {
      server.step();
      if (auto facts = database.advance(now)) last = facts;
      if (!database.looking()) database.look_needed();
    }
    return last;
  }
};

// What another Database sees of that server.
Facts look_at(Faked& faked, Database& database) {
  database.begin(faked.now += 1s);
  std::optional<Facts> facts;
  for (int i = 0; i < 3000 && !facts; ++i, faked.now += 1ms) {
    faked.server.step();
    facts = database.advance(faked.now);
  }
  REQUIRE(facts);
  return *facts;
}

}  // namespace

TEST_CASE("the first user logs in whom the server lets in") {
  const std::vector<std::string> users = {"primgr", "postgres", "repmgr"};
  // That many do not exist. Of the one after these, the server wants a password.
  for (std::size_t missing = 0; missing <= users.size(); ++missing) {
    for (const bool wants_password : {false, true}) {
      CAPTURE(missing);
      CAPTURE(wants_password);
      Faked faked;
      const auto first = users.begin() + static_cast<std::ptrdiff_t>(missing);
      faked.server.missing_roles = {users.begin(), first};
      if (wants_password && first != users.end()) {
        faked.server.refuse = [name = "user" + std::string(1, '\0') +
                                      *first](const std::string& started) -> std::string {
          return started.find(name) == started.npos ? "" : pg_message('R', big_endian(3, 4));
        };
      }
      std::vector<std::string> log;
      Database database({.conninfo = faked.server.conninfo() + " user=primgr require_auth=none",
                         .other_users = {"postgres", "repmgr"},
                         .db_timeout = 1s},
                        {}, [&](Log_Level, const std::string& line) { log.push_back(line); });
      const std::size_t expected = missing + (wants_password ? 1 : 0);
      for (int times = 0; times < 2; ++times) {
        const Facts facts = look_at(faked, database);
        CHECK(facts.reachable == (expected < users.size()));
        CHECK_FALSE(facts.gone);
        const bool tells_first =
            facts.problem.find("\"primgr\" does not exist") != std::string::npos;
        CHECK(tells_first == (expected >= users.size() && missing > 0));
        CHECK(facts.problem.find("requirement") == std::string::npos);
      }
      REQUIRE(log.size() == (expected < users.size() ? 1 : 0));
      if (!log.empty()) CHECK(log[0].ends_with(", as " + users[expected]));
    }
  }
}

TEST_CASE("a server whose socket primgr cannot see is not taken for a stopped one") {
  Faked faked;
  const std::string folder = conninfo_values(faked.server.conninfo())["host"];
  std::filesystem::remove(folder + "/.s.PGSQL.5432");
  Database database({.conninfo = faked.server.conninfo(), .db_timeout = 1s}, {});
  const Facts facts = look_at(faked, database);
  CHECK(facts.problem.cause() == Cause::other_socket);
  CHECK(facts.problem.find("PrivateTmp") != std::string::npos);
  CHECK_FALSE(facts.gone);
}

TEST_CASE("until the first login, postmaster.pid says where the server listens") {
  Faked faked;
  const std::string folder = conninfo_values(faked.server.conninfo())["host"];
  const State_Folder data;
  Database database({.conninfo = "host=/nowhere dbname=d user=u",
                     .data_directory = data.folder,
                     .db_timeout = 1s},
                    {});
  CHECK_FALSE(look_at(faked, database).reachable);  // it is not started yet
  std::ofstream(data.path("postmaster.pid")) << "1\n/data\n0\n5432\n" << folder << "\n";
  CHECK(look_at(faked, database).reachable);
  std::filesystem::remove(data.path("postmaster.pid"));
  faked.server.disconnect();
  CHECK(look_at(faked, database).reachable);
}

TEST_CASE("a FIFO in place of postmaster.pid is not read") {
  const State_Folder data;
  const std::string path = data.path("postmaster.pid"), text = "1\n/data\n0\n5432\n/sockets\n";
  REQUIRE(mkfifo(path.c_str(), 0600) == 0);
  // With these lines in the FIFO, a reader fails the test instead of blocking it.
  const Descriptor fifo(open(path.c_str(), O_RDWR | O_CLOEXEC));
  REQUIRE(write(fifo.get(), text.data(), text.size()) == std::ssize(text));
  CHECK(server_place(data.folder).empty());
}

TEST_CASE("a server that others reach on another port is found by its data directory") {
  Faked faked;
  const std::string sockets = conninfo_values(faked.server.conninfo())["host"];
  Database database({.conninfo = "host=" + sockets + " port=15432 dbname=d user=u",
                     .data_directory = "/unreadable/main",
                     .db_timeout = 1s},
                    {});
  // Runs `check` while the listener is a process with that data directory in its command line.
  const auto with_server = [&](const char* data_directory, const auto& check) {
    const pid_t server =
        faked.server.listen_as({"sh", "-c", "kill -STOP $$", "-D", data_directory});
    REQUIRE(waitpid(server, nullptr, WUNTRACED) == server);
    check();
    kill(server, SIGKILL);
    waitpid(server, nullptr, 0);
  };
  with_server("/unreadable/another", [&] {
    CHECK_FALSE(look_at(faked, database).reachable);
    CHECK(faked.server.started.empty());
  });
  with_server("/unreadable/main/", [&] { CHECK(look_at(faked, database).reachable); });
}

TEST_CASE("replication slots are a list, which is empty without slots and unknown after an error") {
  const auto slots = [](const std::string& answer) {
    Faked faked;
    faked.answers["SELECT repmgr.repmgrd_is_running()"] = answer;
    return faked.look().notes.slots;
  };
  const auto with_slots = [](const char* names) {
    Pg_Row row(18);
    row[14] = names;
    return pg_table(row.size(), {row});
  };
  CHECK(slots(with_slots("a b")) == std::vector<std::string>{"a", "b"});
  CHECK(slots(with_slots("")) == std::vector<std::string>{});
  CHECK_FALSE(slots(pg_error("42501", "no") + pg_ready()));
}

TEST_CASE("an error of the pulse keeps its cause") {
  Faked faked;
  faked.answers["EXECUTE primgr_pulse"] = pg_error("42501", "no") + pg_ready();
  const Facts facts = faked.look();
  CHECK_FALSE(facts.reachable);
  CHECK(facts.problem.cause() == Cause::right);
}

TEST_CASE("a look reads the state, the nodes and replication, on two connections") {
  Faked faked;
  const Facts facts = faked.look();
  CHECK(facts.reachable);
  CHECK_FALSE(facts.in_recovery);
  CHECK_FALSE(facts.superuser);
  REQUIRE(facts.nodes_known);
  REQUIRE(facts.nodes.size() == 1);
  CHECK(facts.nodes[0].name == "n1");
  CHECK(facts.nodes[0].host == "10.0.0.1");
  CHECK(facts.blocked == "");
  CHECK(facts.replication.known);
  CHECK(facts.replication.position == Lsn{0x10});
  CHECK(facts.replication.timeline == 2);
  // One login is enough for the first answer.
  CHECK(faked.database.connections() == 1);
  CHECK(faked.look().nodes_known);
  CHECK(faked.database.connections() == 2);
  // The pulse has its connection for itself.
  CHECK(std::count(faked.asked.begin(), faked.asked.end(), "EXECUTE primgr_pulse") == 2);
}

TEST_CASE("a first survey that hangs takes one connection, and the later ones get another") {
  for (const std::size_t max : {2, 3}) {
    CAPTURE(max);
    Faked faked(max);
    const auto nodes = std::exchange(faked.answers["SELECT node_id"], "");
    for (int i = 0; i < 4; ++i) {
      const Facts facts = faked.look();
      CHECK(facts.reachable);
      CHECK_FALSE(facts.nodes_known);
      CHECK(faked.database.connections() <= max);
    }
    faked.answers["SELECT node_id"] = nodes;
    faked.wait(2s);
    CHECK(faked.look().nodes_known);
  }
}

TEST_CASE("each session begins with its settings") {
  setenv("PGOPTIONS", "-c geqo=off", 1);
  Faked faked;
  faked.look();
  faked.look();
  unsetenv("PGOPTIONS");
  REQUIRE(faked.server.started.size() == 2);
  for (const std::string& started : faked.server.started) {
    const auto at = started.find(std::string("\0options\0-c geqo=off ", 21));
    REQUIRE(at != started.npos);
    const std::string options = started.c_str() + at + 9;
    CHECK(options.find(" -c statement_timeout=900 ") != options.npos);
    CHECK(options.find(" -c lock_timeout=500 ") != options.npos);
    // A login event trigger may write, and finds its tables.
    CHECK(options.find("read_only") == options.npos);
    CHECK(options.find("search_path") == options.npos);
    CHECK(options.find(" -c default_transaction_isolation=read\\ committed ") != options.npos);
  }
  CHECK(faked.preparations ==
        std::vector<std::string>(
            2,
            "BEGIN; SET default_transaction_read_only = on; SET search_path = pg_catalog, pg_temp; "
            "SET idle_session_timeout = 0; SET transaction_timeout = 0; PREPARE "
            "primgr_pulse AS SELECT pg_catalog.pg_is_in_recovery(); COMMIT; "));
  CHECK(faked.count_asked("SELECT pg_catalog.pg_backend_pid()") == 2);

  Faked older;
  older.server.version = "16.9";
  older.preparation_answer = pg_complete("BEGIN") + pg_complete("SET") + pg_complete("SET") +
                             pg_complete("SET") + pg_complete("PREPARE") + pg_complete("COMMIT");
  CHECK(older.look().reachable);
  CHECK(older.preparations.at(0).find("transaction_timeout") == std::string::npos);

  Faked refusing;
  refusing.preparation_answer = pg_error("57014", "no such thing") + pg_ready();
  const Facts facts = refusing.look();
  CHECK_FALSE(facts.reachable);
  CHECK(facts.problem == "no such thing");
  CHECK(refusing.database.connections() <= 1);
}

TEST_CASE("a session prepares a statement once, and again when its text changes") {
  Faked faked(1);
  const auto preparations = [&] {
    return std::ranges::count(faked.server.prepared, "primgr_nodes");
  };
  for (int look = 0; look < 3; ++look) CHECK(faked.look().nodes_known);
  CHECK(preparations() == 1);
  faked.server.disconnect();
  CHECK(faked.look().nodes_known);
  CHECK(preparations() == 2);
  faked.answers["SELECT bool_or("] = pg_table(2, {{"t", "f"}});
  for (int look = 0; look < 3; ++look) CHECK(faked.look().nodes_known);
  CHECK(preparations() == 3);
  CHECK(count(joined(faked.asked), "FROM primgr.nodes()") == 3);
}

TEST_CASE("without the schema, only the keys and a superuser's statement are left out") {
  const auto statements_of = [](const char* has_schema, bool is_superuser) {
    Faked faked(1);
    faked.server.is_superuser = is_superuser;
    faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{"t"}});
    faked.answers["SELECT bool_or("] = pg_table(2, {Pg_Row{has_schema, "f"}});
    faked.look();
    std::set<std::string> names(faked.server.prepared.begin(), faked.server.prepared.end());
    if (faked.count_asked(promotion_sql()) > 0) names.insert("primgr_promotion");
    return names;
  };
  // Whatever is erased here belongs in the manual's list: see tests/lab/without_schema.cpp.
  std::set<std::string> expected = statements_of("t", false);
  CHECK(expected.erase("primgr_keys") == 1);
  CHECK(statements_of("f", true) == expected);
  CHECK(expected.erase("primgr_promotion") == 1);
  CHECK(statements_of("f", false) == expected);
}

TEST_CASE("a promotion that ends between the pulse and its own statement is not forgotten") {
  for (const bool has_ended : {false, true}) {
    Faked faked(1);
    faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{"t"}});
    faked.answers["SELECT bool_or("] = pg_table(2, {{"t", "f"}});
    faked.answers["SELECT primgr.pending_promotion"] = pg_table(2, {{"", has_ended ? "f" : "t"}});
    CHECK(faked.look().notes.promotion_pending == has_ended);
  }
}

TEST_CASE("an error that a new preparation does not cure is reported after a few attempts") {
  const std::map<std::string, int> attempts = {
      {"42501", 1}, {"0A000", 2}, {"26000", 11}, {"42P05", 11}};
  for (const auto& expected : attempts) {
    CAPTURE(expected.first);
    Faked faked(1);
    REQUIRE(faked.look().nodes_known);
    faked.asked.clear();
    const auto working =
        std::exchange(faked.answers["SELECT node_id"], pg_error(expected.first, "no") + pg_ready());
    CHECK(faked.look().problem == "no");
    CHECK(faked.count_asked("SELECT node_id") == expected.second);
    faked.answers["SELECT node_id"] = working;
    CHECK(faked.look().nodes_known);
  }
}

TEST_CASE("a connection pooler is refused before anything is set in its sessions") {
  Faked faked;
  faked.answers["SELECT pg_catalog.pg_backend_pid()"] = pg_table(1, {{"8"}});
  for (int i = 0; i < 3; ++i) {
    const Facts facts = faked.look();
    CHECK_FALSE(facts.reachable);
    CHECK_FALSE(facts.gone);
    CHECK(facts.problem.find("connection pooler, such as PgBouncer") != std::string::npos);
  }
  CHECK(faked.preparations.empty());
  CHECK(faked.asked == std::vector<std::string>(3, "SELECT pg_catalog.pg_backend_pid()"));
  for (const std::string& answer :
       {pg_ready(), pg_complete("SELECT 0") + pg_ready(), pg_table(1, {}),
        pg_table(1, {{"7"}, {"7"}}), pg_table(2, {{"7", "7"}}), pg_table(1, {{std::nullopt}}),
        pg_error("57014", "x") + pg_ready()}) {
    CAPTURE(answer);
    Faked other;
    other.answers["SELECT pg_catalog.pg_backend_pid()"] = answer;
    const Facts facts = other.look();
    CHECK_FALSE(facts.reachable);
    CHECK(facts.problem != "");
    CHECK(other.preparations.empty());
  }
}

TEST_CASE("with one connection allowed, pulse and survey share it") {
  Faked faked(1);
  const Facts facts = faked.look();
  CHECK(facts.nodes_known);
  CHECK(faked.database.connections() == 1);
  CHECK(faked.server.started.at(0).find("-c statement_timeout=500 ") != std::string::npos);
  // The survey gets no answer: the pulse waits for the connection, and gives up in time.
  faked.answers["SELECT node_id"] = "";
  CHECK(faked.look().reachable);
  CHECK_FALSE(faked.look().reachable);
  CHECK(faked.database.connections() <= 1);
}

TEST_CASE("a blocked repmgr.nodes keeps the last list in use; an error does not") {
  Faked faked;
  CHECK(faked.look().nodes_known);
  const Time read_at = faked.now;
  for (const std::string sqlstate : {"55P03", "57014", "40001", "53200"}) {
    CAPTURE(sqlstate);
    faked.answers["SELECT node_id"] = pg_error(sqlstate, "later") + pg_ready();
    const Facts facts = faked.look();
    CHECK(facts.reachable);
    REQUIRE(facts.nodes_known);
    CHECK(facts.nodes.size() == 1);
    CHECK(facts.nodes_read_at <= read_at);
    CHECK(facts.blocked == "later");
    CHECK(facts.replication.known);
  }
  for (const std::string sqlstate : {"42501", "42P01", "3F000", "XX001"}) {
    CAPTURE(sqlstate);
    faked.answers["SELECT node_id"] = pg_error(sqlstate, "no") + pg_ready();
    const Facts facts = faked.look();
    CHECK(facts.reachable);
    CHECK_FALSE(facts.nodes_known);
    CHECK_FALSE(facts.nodes_pending);
    CHECK(facts.nodes.empty());
    CHECK(facts.problem == "no");
  }
  // A list that an error made unknown does not come back when the table is blocked.
  faked.answers["SELECT node_id"] = pg_error("55P03", "later") + pg_ready();
  const Facts facts = faked.look();
  CHECK_FALSE(facts.nodes_known);
  CHECK(facts.problem == "it is blocked, and no earlier copy exists: later");
}

TEST_CASE("a statement without any result has failed: its last result does not stand") {
  Faked faked;
  CHECK(faked.look().replication.known);
  faked.answers["SELECT CASE"] = faked.answers["SELECT node_id"] = pg_ready();
  const Facts facts = faked.look();
  CHECK(facts.reachable);
  CHECK_FALSE(facts.replication.known);
  CHECK(facts.replication.problem == "the server sent an empty answer");
  CHECK_FALSE(facts.nodes_known);
  CHECK(facts.problem == "the server sent an empty answer");
}

TEST_CASE("a blocked repmgr.nodes is read every 5 s, or at once by an urgent look") {
  Faked faked;
  faked.answers["SELECT node_id"] = pg_error("55P03", "later") + pg_ready();
  const auto asked = [&] { return faked.count_asked("SELECT node_id"); };
  const auto look = [&](bool urgent) {
    faked.now += 1s;
    faked.database.begin(faked.now, urgent);
    faked.wait(20ms);
    CHECK_FALSE(faked.database.looking());
  };
  look(false);
  CHECK(asked() == 1);
  look(false);
  look(false);
  CHECK(asked() == 1);
  look(true);
  CHECK(asked() == 2);
  for (int i = 0; i < 5; ++i) look(false);
  CHECK(asked() == 3);
}

TEST_CASE(
    "a survey without an answer does not delay the pulse; in the end replication is unknown") {
  Faked faked;
  faked.look();
  faked.answers["SELECT node_id"] = "";
  for (int i = 0; i < 8; ++i) {
    const Facts facts = faked.look();
    CHECK(facts.reachable);
    CHECK(facts.nodes_known);
    CHECK(facts.replication.known);
    CHECK(faked.database.connections() <= 3);
    CHECK(faked.server.clients() <= 3);
  }
  // Replication comes from the same survey: an old answer is not reported for ever.
  faked.answers["SELECT CASE"] = "";
  faked.wait(3s);
  faked.look();
  faked.wait(2s);
  const Facts facts = faked.look();
  CHECK(facts.reachable);
  CHECK_FALSE(facts.replication.known);
  CHECK(facts.replication.problem == "no answer within db_timeout (1000 ms)");
}

TEST_CASE("a survey that hangs never takes the pulse's connection") {
  for (const std::size_t most : {2, 3}) {
    CAPTURE(most);
    // It closes nothing while `stuck`, like a backend that waits for its disk.
    Faked faked(most);
    faked.look();
    bool stuck = true;
    faked.answers["SELECT node_id"] = "";
    for (int i = 0; i < 12; ++i) {
      faked.database.begin(faked.now);
      std::optional<Facts> last;
      for (int step = 0; step < 1000; ++step, faked.now += 1ms) {
        // A client that has asked for the list is served no more: its end is not seen.
        faked.server.step([&](const std::string& asked_last) {
          return !(stuck && asked_last.starts_with("SELECT node_id"));
        });
        if (auto facts = faked.database.advance(faked.now)) last = facts;
      }
      REQUIRE(last);
      CHECK(last->reachable);
      CHECK(last->nodes_known);
      CHECK(faked.database.connections() <= most);
    }
    // Once while all was well, and once on each connection but the pulse's.
    CHECK(faked.count_asked("SELECT node_id") == static_cast<std::ptrdiff_t>(most));
    stuck = false;
    faked.answers["SELECT node_id"] =
        pg_table(9, {{"1", "n1", "s", "primary", "t", "host=h", "100", {}, {}}});
    faked.wait(100ms);
    CHECK(faked.look().blocked == "");
  }
}

TEST_CASE("a folder of WAL that hangs delays one list of nodes, and is rarely read") {
  Faked faked;
  faked.answers["SELECT min("] = "";
  CHECK(faked.look().nodes_known);
  faked.wait(2s);
  for (int i = 0; i < 5; ++i) {
    const Time before = faked.now;
    const Facts facts = faked.look();
    CHECK(facts.nodes_read_at >= before);
    CHECK(facts.blocked == "");
    CHECK(faked.database.connections() <= 3);
  }
  CHECK(faked.count_asked("SELECT min(") == 1);
}

TEST_CASE(
    "a server that accepts one connection only: pulse and survey share it, more are rarely tried") {
  Faked faked;
  std::size_t refused = 0;
  faked.server.admit = [&](std::size_t clients) {
    if (clients < 1) return true;
    ++refused;
    return false;
  };
  for (int i = 0; i < 30; ++i) {
    const Facts facts = faked.look();
    CHECK(facts.reachable);
    CHECK(facts.nodes_known);
    CHECK(facts.blocked == "");
    CHECK(facts.replication.known);
  }
  CHECK(refused >= 1);
  CHECK(refused <= 3);
}

TEST_CASE("a blocked pg_stat_replication is not read at every look either") {
  Faked faked;
  faked.answers["SELECT application_name"] = pg_error("55P03", "later") + pg_ready();
  for (int i = 0; i < 5; ++i) {
    faked.now += 1s;
    faked.database.begin(faked.now, false);
    const auto facts = faked.wait(20ms);
    REQUIRE(facts);
    CHECK(facts->replication.known);
    CHECK(facts->nodes_known);
  }
  CHECK(faked.count_asked("SELECT application_name") == 1);
}

TEST_CASE("standbys that are awaited anew are told with the time at which they were asked for") {
  Faked faked;
  auto& standbys = faked.answers["SELECT application_name"];
  standbys = pg_table(6, {{"n2", "10.0.0.2", "streaming", "sync", "0/10", {}}});
  const Replication first = faked.look().replication;
  REQUIRE(first.standbys.size() == 1);
  CHECK(first.standbys_asked_at == first.asked_at);
  standbys.reset();  // no answer
  const Replication second = faked.look().replication;
  REQUIRE(second.standbys.size() == 1);
  CHECK(second.asked_at > first.asked_at);
  CHECK(second.standbys_asked_at == first.standbys_asked_at);
}

TEST_CASE("a connection is replaced only when the server has closed it") {
  Faked faked;
  faked.look();
  // It reads nothing more, and closes nothing.
  const auto hang = [&](int looks) {
    for (int i = 0; i < looks; ++i) {
      faked.now += 1s;
      faked.database.begin(faked.now);
      std::optional<Facts> facts;
      for (int step = 0; step < 3000 && !facts; ++step, faked.now += 1ms) {
        facts = faked.database.advance(faked.now);
      }
      REQUIRE(facts);
      CHECK_FALSE(facts->reachable);
      CHECK(facts->problem.find("within db_timeout (1000 ms)") != std::string::npos);
      CHECK(faked.database.connections() <= 3);
    }
  };
  hang(6);
  CHECK(faked.database.connections() == 3);
  CHECK_FALSE(faked.database.look_needed());
  // It wakes up: each connection that was given up ends, and the next look finds places.
  faked.server.step();
  CHECK(eventually(10, [&] {
    faked.server.step();
    return faked.database.look_needed();
  }));
  CHECK(faked.look().reachable);
  CHECK(faked.look().nodes_known);
  CHECK(faked.database.connections() == 2);
}

TEST_CASE("a connection that breaks is replaced within the look, a few times at most") {
  Faked faked;
  faked.look();
  const std::string working = *faked.answers["EXECUTE primgr_pulse"];
  faked.answers["EXECUTE primgr_pulse"].reset();  // ends the connection
  faked.asked.clear();
  faked.now += 1s;
  faked.database.begin(faked.now);
  std::optional<Facts> facts;
  for (int i = 0; i < 2000 && !facts; ++i, faked.now += 1ms) {
    faked.server.step();
    if (std::count(faked.asked.begin(), faked.asked.end(), "EXECUTE primgr_pulse") == 3)
      faked.answers["EXECUTE primgr_pulse"] = working;
    facts = faked.database.advance(faked.now);
  }
  REQUIRE(facts);
  CHECK(facts->reachable);
  faked.answers["EXECUTE primgr_pulse"].reset();
  const Facts down = faked.look();
  CHECK_FALSE(down.reachable);
  CHECK(down.problem != "");
}

TEST_CASE("a server that ends a new connection without a word is about to stop") {
  Faked faked;
  REQUIRE(faked.look().reachable);
  faked.database.begin(faked.now += 1s);
  std::optional<Facts> facts;
  for (int i = 0; i < 3000 && !facts; ++i, faked.now += 1ms) {
    faked.server.step([](const std::string&) { return false; });  // accepts, and does not answer
    faked.server.disconnect();
    facts = faked.database.advance(faked.now);
  }
  REQUIRE(facts);
  CHECK_FALSE(facts->reachable);
  CHECK(facts->gone);
}

TEST_CASE("a primary that has restarted is not reported with the WAL of the previous server") {
  Faked faked;
  REQUIRE(faked.look().replication.position == 0x10);
  faked.server.disconnect();
  faked.server.refuse = [](const std::string&) { return pg_error("57P03", "starting up"); };
  REQUIRE(faked.look().gone);

  faked.server.refuse = nullptr;
  faked.answers["SELECT CASE"] = "";  // no answer
  const Facts facts = faked.look();
  CHECK(facts.reachable);
  CHECK_FALSE(facts.replication.known);
}

TEST_CASE("a refusal is told also while the server has not closed the connection yet") {
  Faked faked(1);
  faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{"t"}});
  REQUIRE(faked.look().reachable);
  faked.answers["EXECUTE primgr_pulse"].reset();  // ends the connection
  faked.server.admit = [](std::size_t) { return false; };
  faked.server.keeps_refused = true;
  const Facts down = faked.look();
  CHECK_FALSE(down.reachable);
  INFO(down.problem);
  CHECK(down.problem.find("too many connections") != std::string::npos);
}

namespace {

// Whether a session is to a database.
bool is_to(const std::string& started, const std::string& database) {
  return started.find(std::string("\0database\0", 10) + database + '\0') != started.npos;
}

}  // namespace

TEST_CASE("while its database refuses, another one is asked, and the last list of nodes stands") {
  for (const std::size_t connections : {1, 2, 3}) {
    CAPTURE(connections);
    Faked faked(connections);
    // With one free connection there is no login probe, which would be counted below.
    Pg_Row notes(20);
    notes.back() = "1";
    faked.answers["SELECT repmgr.repmgrd_is_running()"] = pg_table(notes.size(), {notes});
    REQUIRE(faked.look().nodes_known);
    faked.server.refuse = [](const std::string& started) {
      return is_to(started, "d") ? pg_error("3D000", "database \"d\" does not exist") : "";
    };
    faked.server.disconnect();
    for (int look = 0; look < 20; ++look) {
      const Facts facts = faked.look();
      REQUIRE(facts.reachable);
      CHECK_FALSE(facts.in_recovery);
      CHECK(facts.nodes.size() == 1);
      CHECK(facts.blocked.find("does not exist") != std::string::npos);
      CHECK(facts.replication.known);
      CHECK(faked.database.connections() <= connections);
    }
    CHECK(is_to(faked.server.started.back(), "postgres"));
    // What that one says counts.
    faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{"t"}});
    CHECK(faked.look().in_recovery);
    // The database is back: its nodes are read, and nothing is connected to the other one.
    faked.server.refuse = nullptr;
    faked.server.started.clear();
    bool read = false;
    for (int look = 0; look < 8; ++look) read = faked.look().blocked.empty();
    CHECK(read);
    for (const std::string& started : faked.server.started) CHECK(is_to(started, "d"));
    CHECK(faked.server.started.size() == std::min<std::size_t>(connections, 2));
    CHECK(faked.server.clients() == faked.server.started.size());
  }
}

TEST_CASE("a primary that refuses every database is what it was while its process lives") {
  const auto refuse_with = [](Faked& faked, const char* sqlstate) {
    faked.server.refuse = [=](const std::string&) { return pg_error(sqlstate, "no entry"); };
    faked.server.disconnect();
  };
  Faked faked;
  const Time asked_at = faked.look().asked_at;
  refuse_with(faked, "53300");
  for (int look = 0; look < 3; ++look) {
    const Facts facts = faked.look();
    CHECK(facts.reachable);
    CHECK_FALSE(facts.in_recovery);
    CHECK(facts.asked_at == asked_at);  // so it ends after cache_ttl
    CHECK(facts.refusal.find("no entry") != std::string::npos);
    CHECK(facts.blocked == facts.refusal);
  }
  SUBCASE("a server that was restarted is another one") {
    faked.server.restart();
  }
  SUBCASE("it is starting or shutting down") {
    refuse_with(faked, "57P03");
  }
  SUBCASE("it is broken") {
    refuse_with(faked, "58P01");
  }
  SUBCASE("a standby, which may have been promoted") {
    faked.server.refuse = nullptr;
    faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{"t"}});
    const Facts answered = faked.look();
    CHECK(answered.in_recovery);
    CHECK(answered.refusal == "");
    refuse_with(faked, "53300");
  }
  const Facts down = faked.look();
  CHECK_FALSE(down.reachable);
  CHECK(down.problem.find("no entry") != std::string::npos);
  // It is not believed again before it has answered.
  refuse_with(faked, "53300");
  CHECK_FALSE(faked.look().reachable);
}

TEST_CASE("a new login that fails counts against the server unless it may be about primgr") {
  Faked faked;
  Pg_Row notes(20);
  notes.back() = "50";  // free connections, of which the probe takes one
  faked.answers["SELECT repmgr.repmgrd_is_running()"] = pg_table(notes.size(), {notes});
  const auto cause_after = [&](const std::string& refusal) {
    faked.server.refuse = [&](const std::string& /*started*/) { return refusal; };
    for (int look = 0; look < 12; ++look) REQUIRE(faked.look().reachable);
    return faked.look().login_problem.cause();
  };
  CHECK(cause_after("") == Cause::none);
  CHECK(cause_after(pg_error("58P01", "no shared memory segment")) == Cause::refused);
  CHECK(cause_after(pg_error("28000", "no entry")) == Cause::none);
  CHECK(cause_after(pg_error("53200", "out of memory")) == Cause::refused);
  CHECK(cause_after(pg_error("53300", "too many for this role")) == Cause::none);
  CHECK(cause_after(std::string("Ecould not fork\n") + '\0') == Cause::refused);
  CHECK(cause_after(pg_message('R', big_endian(3, 4))) == Cause::none);  // asks for a password
}

TEST_CASE("a problem with logins is probed until it ends, however few connections are free") {
  Faked faked;
  const auto has_free_connections = [&](const char* number) {
    Pg_Row notes(20);
    notes.back() = number;
    faked.answers["SELECT repmgr.repmgrd_is_running()"] = pg_table(notes.size(), {notes});
  };
  const auto cause_after = [&](const std::string& refusal) {
    faked.server.refuse = [refusal](const std::string& /*started*/) { return refusal; };
    for (int look = 0; look < 25; ++look) REQUIRE(faked.look().reachable);
    return faked.look().login_problem.cause();
  };
  const std::string fault = pg_error("58P01", "no shared memory segment");
  has_free_connections("1");
  REQUIRE(cause_after("") == Cause::none);
  CHECK(cause_after(fault) == Cause::none);  // the last connection is left to the clients
  has_free_connections("50");
  REQUIRE(cause_after(fault) == Cause::refused);

  SUBCASE("the clients take every connection") {
    has_free_connections("0");
  }
  SUBCASE("their number cannot be read") {
    faked.answers.erase("SELECT repmgr.repmgrd_is_running()");
  }
  CHECK(cause_after(fault) == Cause::refused);
  CHECK(cause_after(pg_error("53300", "too many clients already")) == Cause::none);
}

TEST_CASE("logins are probed although the number of free connections cannot be read") {
  Faked faked;
  for (int look = 0; look < 3; ++look) REQUIRE_FALSE(faked.look().notes.free_connections);
  faked.server.refuse = [](const std::string& /*started*/) { return pg_error("58P01", "fault"); };
  for (int look = 0; look < 12; ++look) REQUIRE(faked.look().reachable);
  CHECK(faked.look().login_problem.cause() == Cause::refused);
}

TEST_CASE("a refused login of primgr is reported unless another of its users is admitted") {
  Faked faked;
  Pg_Row notes(20);
  notes.back() = "50";  // free connections, of which the probe takes one
  faked.answers["SELECT repmgr.repmgrd_is_running()"] = pg_table(notes.size(), {notes});
  Database database({.conninfo = faked.server.conninfo(), .other_users = {"second"}}, {});
  const auto is_reported = [&](const std::string& to_first, const std::string& to_second) {
    faked.server.refuse = [&](const std::string& started) {
      return count(started, "second") ? to_second : to_first;
    };
    for (int look = 0; look < 25; ++look) {
      database.look_needed();  // frees the slot of the last probe
      REQUIRE(look_at(faked, database).login_problem == "");
    }
    return look_at(faked, database).refuses_own_login;
  };
  const std::string no_entry = pg_error("28000", "no entry");
  CHECK_FALSE(is_reported("", ""));
  CHECK_FALSE(is_reported(no_entry, ""));
  CHECK(is_reported(pg_message('R', big_endian(3, 4)), no_entry));  // asks for a password
  CHECK_FALSE(is_reported(pg_error("53300", "too many for this role"), no_entry));
  CHECK(is_reported(pg_error("28P01", "wrong password"), ""));
  CHECK_FALSE(is_reported("", no_entry));
}

TEST_CASE("a server that refuses one connection and does not answer on the next is Down") {
  Faked faked;
  REQUIRE(faked.look().reachable);
  faked.server.refuse = [](const std::string& started) {
    return is_to(started, "d") ? pg_error("53300", "too many connections") : "";
  };
  faked.answers["SELECT pg_catalog.pg_backend_pid()"] = "";
  faked.server.disconnect();
  CHECK_FALSE(faked.look().reachable);
}

TEST_CASE("a database that refuses from the start is Down") {
  Faked faked;
  faked.server.refuse = [](const std::string& started) {
    return is_to(started, "d") ? pg_error("3D000", "database \"d\" does not exist") : "";
  };
  const Facts facts = faked.look();
  CHECK_FALSE(facts.reachable);
  CHECK(facts.problem.find("does not exist") != std::string::npos);
}

TEST_CASE("conninfo means what it means to libpq, but for what primgr sets itself") {
  Faked writable(3, " target_session_attrs=read-write load_balance_hosts=random replication=true");
  CHECK(writable.look().reachable);
  CHECK(writable.server.started[0].find(std::string("replication\0false", 17)) !=
        std::string::npos);
  setenv("PGTARGETSESSIONATTRS", "read-write", 1);
  Faked by_environment;
  CHECK(by_environment.look().reachable);
  unsetenv("PGTARGETSESSIONATTRS");

  // Each host of a list is tried, with its own port; names are looked up by `resolve`.
  Faked faked;
  const std::string folder = conninfo_values(faked.server.conninfo())["host"];
  std::vector<std::string> asked;
  Database several({.conninfo = "host=gone,/nowhere," + folder + " port=1,2,5432 dbname=d user=u",
                    .db_timeout = 1s},
                   [&](const std::string& host, Time) {
                     asked.push_back(host);
                     return std::vector<std::string>();
                   });
  Time now = 1h;
  several.begin(now);
  std::optional<Facts> facts;
  for (int i = 0; i < 2000 && !facts; ++i, now += 1ms) {
    faked.server.step();
    facts = several.advance(now);
  }
  REQUIRE(facts);
  CHECK_MESSAGE(facts->reachable, facts->problem);
  CHECK(asked.front() == "gone");
}

TEST_CASE("the system identifier is asked for once as long as the server runs") {
  Faked faked;
  const std::string statement = "SELECT system_identifier";
  const auto started = [&](const char* when) {
    faked.answers["SELECT CASE"] = pg_table(
        12, {{"0/10", "000000020000000000000001", {}, {}, {}, {}, {}, {}, {}, {}, when, "600"}});
  };
  started("10:00");
  faked.answers[statement] = pg_table(1, {{"7412345678901234567"}});
  const Facts first = faked.look();
  CHECK(first.system == 7412345678901234567U);
  CHECK(first.replication.apply_delay == 10min);
  faked.look();
  faked.look();
  CHECK(faked.count_asked(statement) == 1);
  started("11:00");
  faked.answers[statement] = pg_table(1, {{"-2"}});  // a server has it without a sign
  CHECK(faked.look().system == 18446744073709551614U);
  CHECK(faked.count_asked(statement) == 2);
  // Who may not ask is asked no more, and no other statement fails for it.
  started("12:00");
  faked.answers[statement] = pg_error("42501", "permission denied") + pg_ready();
  for (int i = 0; i < 3; ++i) {
    const Facts facts = faked.look();
    CHECK(facts.system == 0);
    CHECK(facts.reachable);
    CHECK(facts.nodes_known);
    CHECK(facts.replication.timeline == 2);
  }
  CHECK(faked.count_asked(statement) == 3);
  started("13:00");
  for (const char* odd : {"", "7.5", "x7", "7x", "18446744073709551616"}) {
    CAPTURE(odd);
    started(odd);
    faked.answers[statement] = pg_table(1, {{odd}});
    CHECK(faked.look().system == 0);
  }
}

TEST_CASE("malformed answers of the server are reported and do no harm") {
  const Pg_Row six(6, "1");
  for (const std::string& answer :
       {pg_table(0, {{}}), pg_table(5, {Pg_Row(5, "1")}), pg_table(7, {Pg_Row(7, "1")}),
        pg_columns(6) + pg_row(Pg_Row(2, "1")) + pg_complete("SELECT 1") + pg_ready(),
        pg_row(six) + pg_complete("SELECT 1") + pg_ready(), pg_complete("SELECT 0") + pg_ready(),
        pg_ready(), pg_error("", "") + pg_ready(), pg_message('G', big_endian(0, 3)) + pg_ready(),
        pg_message('H', big_endian(0, 3)), pg_message('W', big_endian(0, 3)),
        pg_message('I', "") + pg_ready(), pg_message('3', "") + pg_ready(),
        pg_table(6, {Pg_Row(6, std::nullopt)}), pg_table(6, {Pg_Row(6, std::string(70000, 'x'))}),
        std::string("\0\0\0\0\0", 5), std::string("T\xff\xff\xff\xff")}) {
    for (const std::string statement :
         {"EXECUTE primgr_pulse", "SELECT CASE", "SELECT system_identifier",
          "SELECT application_name", "SELECT node_id", "SELECT pg_catalog.pg_backend_pid()"}) {
      Faked faked;
      faked.answers[statement] = answer;
      CAPTURE(statement);
      CAPTURE(answer.substr(0, 100));
      const Facts facts = faked.look();
      faked.wait(3s);
      CHECK(faked.database.connections() <= 3);
      if (!facts.reachable) CHECK(facts.problem != "");
      if (!facts.nodes_known) CHECK(facts.nodes.empty());
      if (statement.starts_with("SELECT") && statement.find("backend") == statement.npos) {
        CHECK(facts.reachable);
      }
    }
  }
  // NULL is no true, no name and no position.
  Faked faked;
  faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{std::nullopt}});
  CHECK_FALSE(faked.look().reachable);
  faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{"t"}, {"t"}});
  CHECK_FALSE(faked.look().reachable);
  faked.answers["EXECUTE primgr_pulse"] = pg_table(1, {{"f"}});
  faked.answers["SELECT CASE"] = pg_table(12, {});
  const Facts facts = faked.look();
  CHECK(facts.reachable);
  CHECK(facts.replication.problem == "0 rows of replication instead of one");
}

TEST_SUITE_END();
