// A real cluster among programs that were there before primgr: load balancers that are set up for
// Patroni, or to ask PostgreSQL itself, and nodes that run the original of the same name.

#include <doctest/doctest.h>

#include <fstream>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <sstream>

#include "base/json.hpp"
#include "tests/lab/lab.hpp"
#include "tests/lab/original.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// ---- load balancers -----------------------------------------------------------------------------

// A section of HAProxy's configuration, with a server for each node.
std::string section(const Lab& lab, const std::string& head, const std::string& check) {
  std::string text = "\nlisten " + head + "\n";
  for (const std::string& node : lab.nodes()) {
    text += "    server " + node + " " + lab.address(node) + ":5432 " + check + "\n";
  }
  return text;
}

// A check that Patroni's users have, and the nodes that are up by it: P the Primary, S the
// standbys.
struct Patroni_Check {
  std::string name, httpchk, up;
};

// The templates of Patroni 4 have the first three; the others are of its documentation.
const std::vector<Patroni_Check> patroni_checks = {
    {"primary", "HEAD /primary", "P"},
    {"replicas", "HEAD /replica", "S"},
    {"batman", "", "P"},
    {"options", "OPTIONS /primary", "P"},
    {"leader", "GET /leader", "P"},
    {"master", "OPTIONS /master", "P"},
    {"read-write", "HEAD /read-write", "P"},
    {"streaming", "HEAD /replica?replication_state=streaming&lag=16MB&tag_x=y", "S"},
    {"async", "HEAD /async?lag=10MB", "S"},
    {"sync", "HEAD /sync", ""},
    {"quorum", "HEAD /quorum", ""},
    {"read-only", "GET /read-only", "PS"},
    {"read-only-sync", "HEAD /read-only-sync", "P"},
    {"read-only-quorum", "HEAD /read-only-quorum", "P"},
    {"readiness", "GET /readiness?lag=16MB&mode=apply", "PS"},
    {"health", "HEAD /health", "PS"},
    {"liveness", "GET /liveness", "PS"}};

// HAProxy as Patroni's users have it, but for Patroni's port, 8008; beside it a check that says
// nothing of what to expect, and one that asks PostgreSQL.
std::string patroni_configuration(const Lab& lab) {
  std::string text =
      "global\n    maxconn 100\n\ndefaults\n    mode tcp\n    retries 2\n"
      "    timeout client 30m\n    timeout connect 4s\n    timeout server 30m\n"
      "    timeout check 5s\n    default-server inter 3s fall 3 rise 2 on-marked-down "
      "shutdown-sessions\n";
  int port = 5000;
  for (const Patroni_Check& check : patroni_checks) {
    text +=
        section(lab,
                check.name + "\n    bind *:" + std::to_string(port++) + "\n    option httpchk " +
                    check.httpchk + "\n    http-check expect status 200",
                "maxconn 100 check port 5999");
  }
  return text +
         section(lab, "bare\n    bind *:6004\n    option httpchk", "check inter 1s port 5999") +
         section(lab, "postgres\n    bind *:6003\n    option pgsql-check user app",
                 "check inter 1s");
}

// The servers of a section that are up by a check, not only since none was made yet.
std::string found_up(const std::string& name) {
  const std::string socket = lab_folder() + "/haproxy.stats";
  const Ran ran =
      shell("curl -s --max-time 2 --unix-socket " + socket + " 'http://haproxy/;csv' |" +
            " awk -F, '$1 == \"" + name + "\" && $18 == \"UP\" && $37 ~ /OK$/ {" +
            " printf \"%s%s\", at++ ? \" \" : \"\", $2 }'");
  return ran.output;
}

// Checks that each section has these servers up, soon.
void check_up(const std::map<std::string, std::string>& expected) {
  for (const auto& each : expected) {
    const std::string &name = each.first, &up = each.second;
    CAPTURE(name);
    const bool came = eventually(20, [&] { return found_up(name) == up; });
    INFO("up: " << found_up(name));
    CHECK(came);
  }
}

void check_load_balancers(const Lab& lab) {
  std::ofstream(lab_folder() + "/haproxy.cfg") << patroni_configuration(lab);
  lab.run("haproxy start");
  const std::map<std::string, std::string> nodes = {
      {"", ""}, {"P", "DB_1"}, {"S", "Db_2 db-3"}, {"PS", "DB_1 Db_2 db-3"}};
  std::map<std::string, std::string> expected = {{"bare", nodes.at("PS")},
                                                 {"postgres", nodes.at("PS")}};
  for (const Patroni_Check& check : patroni_checks) expected[check.name] = nodes.at(check.up);
  check_up(expected);
  CHECK(lab.server("write") == "DB_1");
  const std::string reads = lab.server("read");
  CHECK((reads == "Db_2" || reads == "db-3"));
  lab.run("haproxy stop");
}

// ---- synchronous standbys
// ------------------------------------------------------------------------

// Which nodes answer /sync, /quorum and /async with 200 while the primary has these
// synchronous_standby_names.
void check_synchrony(const Lab& lab, const std::string& names, const std::string& expected) {
  CAPTURE(names);
  lab.run("psql DB_1 -qAtc " +
          shell_word("ALTER SYSTEM SET synchronous_standby_names = '" + names + "'") +
          " -c 'SELECT pg_reload_conf()'");
  std::string seen;
  const bool came = eventually(20, [&] {
    seen.clear();
    for (const char* path : {"/sync", "/quorum", "/async", "/read-only-sync"}) {
      seen += path;
      for (const std::string& node : lab.nodes()) {
        if (lab.ask(node, path).status == 200) seen += " " + node;
      }
      seen += "; ";
    }
    return seen == expected;
  });
  INFO(seen);
  CHECK(came);
}

void check_synchrony(const Lab& lab) {
  check_synchrony(lab, "FIRST 1 (\"db-3\", \"Db_2\")",
                  "/sync db-3; /quorum; /async Db_2; /read-only-sync DB_1 db-3; ");
  check_synchrony(lab, "ANY 1 (\"Db_2\", \"db-3\")",
                  "/sync; /quorum Db_2 db-3; /async; /read-only-sync DB_1; ");
  check_synchrony(lab, "", "/sync; /quorum; /async Db_2 db-3; /read-only-sync DB_1; ");
  // Nobody tells any more, and the standbys are standbys all the same.
  lab.run("primgr DB_1 stop");
  check_synchrony(lab, "", "/sync; /quorum; /async; /read-only-sync; ");
  const std::string why = lab.ask("db-3", "/async").body;
  INFO(why);
  CHECK(why.find("DB_1 did not report whether this standby is synchronous: ") != why.npos);
  CHECK(lab.ask("db-3", "/replica").status == 200);
  lab.run("primgr DB_1 start");
  REQUIRE(lab.answers("DB_1", 200));
}

// ---- node by node -------------------------------------------------------------------------------

// What both programs answer alike: the original knows neither OPTIONS nor /replica.
std::string migration_checks(const Lab& lab) {
  const auto state = [&](const std::string& head, const char* status) {
    return section(lab,
                   head + "\n    option httpchk GET /state\n    http-check expect status " + status,
                   "check port 5999 inter 1s fastinter 200ms");
  };
  return "defaults\n    mode tcp\n    timeout client 30m\n    timeout connect 4s\n"
         "    timeout server 30m\n" +
         state("write\n    bind *:5000", "200") + state("read\n    bind *:5001", "202");
}

// Each node runs primgr or the original.
class Migration {
 public:
  explicit Migration(const Lab& lab) : lab_(lab), nodes_(lab.nodes()), originals_(nodes_.size()) {}

  // Which nodes run the original, a bit each.
  unsigned state() const {
    unsigned bits = 0;
    for (std::size_t i = 0; i < originals_.size(); ++i) bits |= (originals_[i] ? 1U : 0U) << i;
    return bits;
  }
  void exchange(std::size_t i) {
    swapped_at_ = Steady::now();
    if (originals_[i]) {
      originals_[i].reset();
      lab_.run("primgr " + nodes_[i] + " start");
    } else {
      lab_.run("primgr " + nodes_[i] + " stop");
      originals_[i] = std::make_unique<Original>(lab_, nodes_[i], 200ms);
    }
  }
  // Waits until the first node is Primary by the votes of all, asked for since the last exchange,
  // and the others are standbys.
  void check() const {
    std::string seen;
    const bool settled = eventually(20, [&] {
      seen.clear();
      bool right = true;
      for (std::size_t i = 0; i < nodes_.size(); ++i) {
        const Answer answer = lab_.ask(nodes_[i]);
        seen += nodes_[i] + (originals_[i] ? " (original) " : " ") + answer.body + "\n";
        right = right && answer.status == (i == 0 ? 200 : 202);
      }
      return right && votes() == nodes_.size();
    });
    INFO(seen << votes() << " votes");
    CHECK(settled);
    const std::map<std::string, std::string> expected = {{"write", nodes_[0]},
                                                         {"read", nodes_[1] + " " + nodes_[2]}};
    check_up(expected);
  }

 private:
  std::size_t votes() const {
    if (originals_[0]) return originals_[0]->votes_since(swapped_at_);
    const Json node = lab_.node_document(nodes_[0]);
    std::size_t votes = 0;
    for (const Json& voter : at(at(node, "votes"), "voters")) {
      const Json& age = at(voter, "ageSeconds");
      if (at(voter, "counts") == true && age.is_number() && age < seconds_since(swapped_at_))
        ++votes;
    }
    return votes;
  }

  const Lab& lab_;
  const std::vector<std::string> nodes_;
  std::vector<std::unique_ptr<Original>> originals_;
  Steady::time_point swapped_at_ = Steady::now();
};

}  // namespace

TEST_CASE(
    "node names that are no host names; Patroni's load balancers, pgsql-check, the original") {
  if (!lab_possible("neighbours")) return;
  const Lab lab(
      "--no-repmgrd --no-haproxy --state-file --names DB_1,Db_2,db-3"
      " --set 'refresh_interval = 200ms'");
  REQUIRE(lab.answers("DB_1", 200));
  CHECK(lab.ask("Db_2", "/primary").body == R"({"Primary":"db-1","node":"DB_1"})");
  const auto once = [&](const std::string& arguments) {
    return lab.run_primgr("Db_2", "--once " + arguments).output;
  };
  CHECK(once("primary") == "DB_1");
  CHECK(eventually(20, [&] { return once("real-primary") == "DB_1"; }));
  CHECK(once("primary --json") == R"({"Primary":"db-1","node":"DB_1"})");

  check_load_balancers(lab);
  check_synchrony(lab);

  // Which node is exchanged next: each once in either direction from each mixture of the two
  // programs. So every order in which three nodes are migrated, and taken back, is made of these
  // steps.
  std::ofstream(lab_folder() + "/haproxy.cfg") << migration_checks(lab);
  lab.run("haproxy start");
  Migration migration(lab);
  std::set<std::pair<unsigned, char>> steps;
  for (const char node : std::string("001001200101121221202212")) {
    CAPTURE(migration.state());
    CAPTURE(node);
    CHECK(steps.emplace(migration.state(), node).second);
    migration.exchange(static_cast<std::size_t>(node - '0'));
    migration.check();
  }
  CHECK(steps.size() == 8 * 3);
  CHECK(migration.state() == 0);
  lab.run("haproxy stop");

  // A node that is known by its host name only, as without node_name and repmgr_conf.
  lab.run("exec-node DB_1 sh -c " + shell_word("sed -i 's/^repmgr_conf.*/node_name = db-1/' " +
                                               lab.conf("DB_1", "primgr_conf")));
  lab.run("primgr DB_1 restart");
  CHECK(lab.answers("DB_1", 200));
}

TEST_SUITE_END();
