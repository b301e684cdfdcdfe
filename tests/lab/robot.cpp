// An operator who knows nothing types the first command of `primgr --status`, until the cluster is
// healthy. `make robot` plays all scenes, `make robot ROBOT=witness` those whose name has that
// word, `make check` the first ones. `make robot SEED=7` breaks it as the model of the search does
// (prove/operator.hpp), and compares the first command.

#include <doctest/doctest.h>

#include <cstdlib>
#include <regex>
#include <set>

#include "base/text.hpp"
#include "prove/operator.hpp"
#include "tests/lab/hosts.hpp"

TEST_SUITE_BEGIN("lab");

namespace {

struct Scene {
  std::string name;
  std::vector<std::string> fault;   // commands with a prompt, and verbs of lab/lab
  std::set<std::string> gone = {};  // hosts that need not come back
  const char* up = "--no-repmgrd";
};

const Scene scenes[] = {
    {"the server of the primary is killed", {"kill n1"}},
    {"primgr is stopped on the primary", {"root@n1# systemctl stop primgr"}},
    {"n2 was promoted past repmgr",
     {"stop n1", "postgres@n2$ psql -Xc 'SELECT pg_promote()'", "wait n2 Unknown"}},
    {"the host of the primary is gone", {"cut n1"}, {"n1"}},
    // Those above are a part of `make check`.
    {"the others are gone for good", {"cut n1", "cut n2"}, {"n1", "n2"}},
    {"two servers take writes", {"postgres@n2$ psql -Xc 'SELECT pg_promote()'"}},
    {"both standbys are stopped", {"stop n2", "stop n3"}},
    {"the witness names the old primary",
     {"stop n1", "postgres@n2$ repmgr standby promote"},
     {},
     "--no-repmgrd --nodes 2 --witness"},
    {"replay is paused",
     {"postgres@n2$ psql -Xc 'SELECT pg_wal_replay_pause()'", "write 'SELECT 1'"}},
    {"n3 follows n2",
     {"postgres@n3$ psql -Xc \"ALTER SYSTEM SET primary_conninfo = 'host=n2 user=repmgr "
      "application_name=n3'\" -c 'SELECT pg_reload_conf()'"}},
    {"the primary refuses writes",
     {"postgres@n1$ psql -Xc 'ALTER SYSTEM SET default_transaction_read_only = on' -c 'SELECT "
      "pg_reload_conf()'"}},
    {"the role of primgr was dropped",
     {"postgres@n1$ psql -X -d repmgr -c 'DROP OWNED BY primgr' -c 'DROP ROLE primgr'"}},
    {"the primary has removed WAL that n3 needs",
     {"stop n3",
      "postgres@n1$ psql -Xc 'ALTER SYSTEM SET wal_keep_size = 0' -c 'SELECT pg_reload_conf()'; "
      "for i in 1 2 3 4 5; do psql -Xc 'CREATE TABLE IF NOT EXISTS f (n int)' -c 'INSERT INTO f "
      "SELECT 1' -c 'SELECT pg_switch_wal()' -c CHECKPOINT; done",
      "start n3"}},
    {"n2 is ahead of the node that was promoted",
     {"cut n1", "cut n2", "postgres@n3$ repmgr standby promote", "root@n3# primgr --lost n1 n2",
      "wait n3 Primary 60", "heal n1", "heal n2"}},
    {"the data of n2 are gone",
     {"stop n2",
      "postgres@n2$ rm -rf \"$(sed -n \"s/^data_directory *= *'\\(.*\\)'/\\1/p\" "
      "/etc/repmgr.conf)\"/*"}},
    {"n3 was started as a primary",
     {"stop n3",
      "postgres@n3$ rm \"$(sed -n \"s/^data_directory *= *'\\(.*\\)'/\\1/p\" "
      "/etc/repmgr.conf)/standby.signal\"",
      "start n3"}},
    {"all servers stopped after a failover",
     {"stop n1", "promote n2", "follow n3", "wait n2 Primary 60", "stop n3", "stop n2"}},
    {"n2 and n3 were promoted",
     {"stop n1", "postgres@n2$ psql -Xc 'SELECT pg_promote()'",
      "postgres@n3$ psql -Xc 'SELECT pg_promote()'"}},
    {"the primary got more connections than its standbys",
     {"postgres@n1$ psql -Xc 'ALTER SYSTEM SET max_connections = 200'", "restart n1",
      "write 'SELECT txid_current()'"}},
    {"n3 stopped at a recovery target",
     {"postgres@n3$ psql -Xc \"ALTER SYSTEM SET recovery_target_name = 'x'\"", "restart n3",
      "postgres@n1$ psql -Xc \"SELECT pg_create_restore_point('x')\"",
      "write 'SELECT txid_current()'"}},
    {"the extension repmgr was dropped",
     {"postgres@n1$ psql -X -d repmgr -c 'DROP EXTENSION repmgr CASCADE'"}},
    {"n3 has a delay when the primary fails",
     {"postgres@n3$ psql -Xc \"ALTER SYSTEM SET recovery_min_apply_delay = '10min'\" -c 'SELECT "
      "pg_reload_conf()'",
      "stop n1", "postgres@n2$ repmgr standby promote"}},
};

const std::regex prompt(R"( *([a-z]+)@([\w.-]+)[$#] (.+))");

class Robot {
 public:
  explicit Robot(const char* up)
      : up_(up), lab_("--hosts debian " + std::string(up)), hosts_(lab_) {
    const bool well = eventually(60, [&] { return illness().empty(); });
    // doctest calls for the text when a check fails, and no check may run within that.
    const std::string why = well ? "" : illness() + status();
    INFO(why);
    REQUIRE(well);
  }

  // Whether the scene can be played here: the scenes before it have left all as it was.
  bool fits(const Scene& scene) const {
    return up_ == scene.up && gone_.empty() && lab_.ask("n1").status == 200;
  }
  void break_it(const Scene& scene) {
    scene_ = scene.name;
    gone_ = scene.gone;
    for (const std::string& step : scene.fault) {
      if (!type(step)) lab_.run(step);
    }
    REQUIRE(eventually(20, [&] { return !illness().empty(); }));
  }

  // Returns what is still wrong. `first`: what the first command has to be; empty: anything.
  std::string heal(const std::string& first = "") {
    constexpr int most = 12;
    for (int steps = 0; steps < most; ++steps) {
      std::string command;
      // That a host is gone is certain after PostgreSQL's wal_receiver_timeout, a minute.
      const bool well = eventually(120, [&] {
        if (illness().empty()) return true;
        const std::string offered = offer();
        return !offered.empty() && offered == std::exchange(command, offered);
      });
      if (illness().empty()) return "";
      if (!well) return illness() + ", and no command is offered: " + status();
      MESSAGE(scene_ << ": " << command);
      if (steps == 0) CHECK(command.find(first) != command.npos);
      CHECK(type(command));
      eventually(20, [&] { return illness().empty() || offer() != command; });
    }
    return illness();
  }

 private:
  // Whether the line is a command with a prompt. Its failure shows in what is wrong afterwards.
  bool type(const std::string& line) {
    std::smatch part;
    if (!std::regex_match(line, part, prompt)) return false;
    const Ran ran = hosts_.run(part[2], part[1], part[3]);
    if (ran.status != 0) MESSAGE(line << " ended with " << ran.status << ": " << ran.output);
    return true;
  }
  std::string status() const {
    for (const std::string& node : lab_.nodes()) {
      if (gone_.contains(node)) continue;
      const Ran ran = hosts_.run(node, "root", "primgr --status");
      if (ran.status == 0 || ran.status == 2) return ran.output;
    }
    return "";
  }
  // The first command of the status.
  std::string offer() const {
    const std::string text = status();
    for (const std::string& line : primgr::split(text, '\n')) {
      if (std::regex_match(line, prompt)) return line;
    }
    return "";
  }
  std::string illness() const {
    std::string primary;
    for (const std::string& node : lab_.nodes()) {
      if (gone_.contains(node)) continue;
      const int code = lab_.ask(node).status;
      if (lab_.conf(node, "kind") == "witness") {
        if (code == 509) continue;
        return node + " does not vote";
      }
      if (code == 200 && !primary.empty()) return "two nodes are Primary";
      if (code == 200) primary = node;
      if (code == 200 || lab_.ask(node, "/replica?lag=16MB&delay=10s").status == 200) continue;
      return node + " serves nothing";
    }
    if (primary.empty()) return "no node is Primary";
    if (lab_.attempt("write 'CREATE TEMP TABLE robot ()'").status != 0) return "writes fail";
    for (const std::string& node : lab_.nodes()) {
      if (gone_.contains(node) || node == primary || lab_.conf(node, "kind") == "witness") {
        continue;
      }
      const std::string from = "SELECT 1 FROM pg_stat_replication WHERE application_name = '";
      if (lab_.sql(primary, from + node + "'").empty()) return node + " does not follow " + primary;
    }
    return "";
  }

  const std::string up_;
  std::string scene_;
  std::set<std::string> gone_;
  const Lab lab_;
  const Hosts hosts_;
};

// `part`: only scenes whose name has that text.
void play(std::size_t from, std::size_t to, const std::string& part = "") {
  if (!hosts_possible("the operator who types what --status prints")) return;
  std::optional<Robot> robot;
  for (std::size_t i = from; i < to; ++i) {
    const std::string& name = scenes[i].name;
    CAPTURE(name);
    if (name.find(part) == name.npos) continue;
    if (!robot || !robot->fits(scenes[i])) {
      robot.reset();  // its cluster has the same name
      robot.emplace(scenes[i].up);
    }
    robot->break_it(scenes[i]);
    const std::string illness = robot->heal();
    CHECK(illness == "");
    if (!illness.empty()) robot.reset();
  }
}

constexpr std::size_t short_part = 4;

}  // namespace

TEST_CASE("who types what --status prints has a healthy cluster, after a crash and mistakes") {
  play(0, short_part - 1);
}
TEST_CASE("who types what --status prints has a healthy cluster, after a host is lost") {
  play(short_part - 1, short_part);
}
TEST_CASE("robot: the other scenes" * doctest::skip(!getenv("ROBOT"))) {
  const std::string wanted = getenv("ROBOT");
  play(short_part, std::size(scenes), wanted == "all" ? "" : wanted);
}
TEST_CASE("robot: what the model draws" * doctest::skip(!getenv("SEED"))) {
  if (!hosts_possible("the operator who types what --status prints")) return;
  const auto seed = static_cast<unsigned>(std::atoi(getenv("SEED")));
  const auto drawn = primgr::prove::draw_faults(seed);
  CAPTURE(drawn.what);
  const char* up = seed % 2 ? "--no-repmgrd --nodes 2 --witness --names n1,n2,n3" : "--no-repmgrd";
  const Scene scene{drawn.what, drawn.lines, {}, up};
  Robot robot(scene.up);
  robot.break_it(scene);
  std::this_thread::sleep_for(6s);  // an operator comes later than what the nodes knew before
  CHECK(robot.heal(drawn.first) == "");
}

TEST_SUITE_END();
