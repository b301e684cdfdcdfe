// Whether a failover would work: the votes that a standby would have, what that means for a site,
// and `primgr --check-cluster`.

#include "node/rules/report.hpp"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "cli/cluster_checks.hpp"
#include "cli/status.hpp"
#include "cluster/status/outlook.hpp"
#include "tests/world.hpp"

TEST_SUITE_BEGIN("failover");

namespace {

std::string described(const Failover_Votes& votes) {
  std::string text = std::to_string(votes.counted) + "/" + std::to_string(votes.needed) + "/" +
                     std::to_string(votes.of);
  for (const Missing_Vote& missing : votes.missing) text += " " + missing.name + ": " + missing.why;
  return text;
}

// The votes of n2 in a site of `size` nodes whose Primary is n1. `why_not`: by the name of the
// voter.
std::string votes_of_n2(int size, const std::map<std::string, std::string>& why_not) {
  return described(foresee_votes({make_site(size)}, "N1", [&](const Node& voter) {
    const auto found = why_not.find(voter.name);
    return found == why_not.end() ? Reason() : Reason(found->second);
  }));
}

// The same as n2 reports it, if n3 answers that. `asked`: n1 asks n2 for its vote.
std::string votes_with(int status, const std::string& n3, const std::string& type = "standby",
                       bool asked = true) {
  World world(World::named("n2"));
  Facts facts = standby_facts(0x3000, 0x3000, 0x3000);
  facts.nodes[2].type = type;
  world.primary_reports(0x3000);
  world.states["n3"] = {status, n3, ""};
  for (int i = 0; i < 3; ++i) {
    world.now += 1s;
    world.look(facts);
    if (asked) world.vote_for("n1");
  }
  const Report report = world.node.get_report();
  REQUIRE(report.failover);
  return described(*report.failover);
}

}  // namespace

TEST_CASE("the votes that a standby would have without the Primary") {
  CHECK(votes_of_n2(3, {}) == "2/2/3");
  CHECK(votes_of_n2(2, {}) == "1/2/2");
  CHECK(votes_of_n2(5, {}) == "4/3/5");
  CHECK(votes_of_n2(3, {{"n3", "timed out"}}) == "1/2/3 n3: timed out");
}

TEST_CASE("why a voter would not vote for a standby") {
  const std::string list = R"(,"list":")" + digest({1, 2, 3}) + "\"";
  const auto standby = [](const std::string& more) {
    return R"({"state":"Standby","unbound":null)" + more + "}";
  };
  const std::string unknown = R"({"state":"Unknown","unbound":null)" + list + "}";
  CHECK(votes_with(202, standby(list)) == "2/2/3");
  CHECK(votes_with(503, R"({"state":"Down","unbound":null})") ==
        "1/2/3 n3: its PostgreSQL is down");
  CHECK(votes_with(202, standby(R"(,"list":"of others")")) ==
        "1/2/3 n3: it has a different membership");
  CHECK(votes_with(202, standby(list + R"(,"late":10000)")) == "2/2/3");
  CHECK(votes_with(202, standby(list + R"(,"late":600000)")).find("10 min") != std::string::npos);
  CHECK(votes_with(202, R"({"state":"Standby","unbound":9000)" + list + "}") ==
        "1/2/3 n3: it is not voting for any node: see its log");
  CHECK(votes_with(202, standby(list), "standby", false).starts_with("1/2/3 n2: it is not voting"));
  // An old primary that still runs names itself. A witness votes, though it is always Unknown.
  CHECK(votes_with(509, unknown).find("not a standby") != std::string::npos);
  CHECK(votes_with(509, unknown, "witness") == "2/2/3");
}

TEST_CASE("of several lists of voters, the one in which most votes are missing counts") {
  const auto well = [](const Node&) { return Reason(); };
  CHECK(described(foresee_votes({make_site(5), make_site(2), make_site(3)}, "n1", well)) ==
        "1/2/2");
  CHECK(described(foresee_votes({make_site(2), make_site(5)}, "n1", well)) == "1/2/2");
}

TEST_CASE("a standby reports the votes that it would have, and which nodes do not answer it") {
  World world(World::named("n2"));
  Facts facts = standby_facts(0x3000, 0x3000, 0x3000);
  world.primary_reports(0x3000);
  world.look(facts);
  const auto second = [&] {
    world.pass(1s);
    world.vote_for("n1");  // as the Primary asks
  };
  for (int i = 0; i < 9; ++i) second();
  Report report = world.node.get_report();
  REQUIRE(report.failover);
  INFO(described(*report.failover));
  CHECK(report.failover->of == 3);
  world.states["n3"] = {0, "", "no route to host", {}};
  second(), second();
  report = world.node.get_report();
  CHECK(described(*report.failover) == "1/2/3 n3: no route to host");
  REQUIRE(report.unanswered.size() == 1);
  CHECK(report.unanswered[0].name == "n3");
  CHECK(report.unanswered[0].why == "no route to host");

  // n3 answers, and nobody has its vote, though there is a Primary that asks for it.
  world.states["n3"] = {202, R"({"state":"Standby","unbound":9000,"list":""})", {}};
  second(), second();
  report = world.node.get_report();
  CHECK(described(*report.failover).find("n3: it is not voting for any node") != std::string::npos);
}

TEST_CASE("a standby in another site than the Primary needs no promises to be able to take over") {
  World world(World::named("n2"), {[] { return Grant{}; }, nullptr}, {}, {});
  Facts facts = standby_facts(0x3000, 0x3000, 0x3000);
  facts.nodes[1].site = facts.nodes[2].site = "west";
  world.primary_reports(0x3000);
  for (int i = 0; i < 10; ++i) {
    world.now += 1s;
    world.look(facts);
    const std::string list = report_of(world.node).list;
    world.states["n3"] = {202, R"({"state":"Standby","unbound":9000,"list":")" + list + "\"}", ""};
  }
  const Report report = world.node.get_report();
  REQUIRE(report.failover);
  CHECK(described(*report.failover) == "2/2/2");
}

TEST_CASE("a standby reports how late it learns who the primary is") {
  World world(World::named("n2"));
  Facts facts = standby_facts(0x3000, 0x3000, 0x3000);
  world.look(facts);
  CHECK(report_of(world.node).late == 0s);
  SUBCASE("recovery_min_apply_delay") {
    facts.replication.apply_delay = 10min;
    world.look(facts);
    CHECK(report_of(world.node).late == 10min);
  }
  SUBCASE("replay is paused, and nothing is written") {
    facts.replication.paused = true;
    world.look(facts);
    world.now += 10min;
    world.look(facts);
    CHECK(report_of(world.node).late == 10min);
    facts.replication.paused = false;
    world.look(facts);
    CHECK(report_of(world.node).late == 0s);
  }
  SUBCASE("repmgr.nodes is blocked") {
    facts.blocked = "a lock";
    world.look(facts, 10min);
    CHECK(report_of(world.node).late == 10min);
  }
}

// ---- a site -------------------------------------------------------------------------------------

namespace {

Json votes(int counted, int needed, int of, const Json& missing = Json::array()) {
  return {{"counted", counted}, {"needed", needed}, {"of", of}, {"missing", missing}};
}
const Json no_answer = Json::array({{{"name", "n3"}, {"error", "timed out"}}});

Node at_address(int id, const std::string& address) {
  Node node = make_node(id, "n" + std::to_string(id));
  node.host = address;
  return node;
}

// A site of so many voters, of which n1 is Primary and all others are standbys.
struct Site {
  explicit Site(int size) {
    for (int i = 1; i <= size; ++i) nodes.push_back(at_address(i, "10.0.0." + std::to_string(i)));
    const int needed = size / 2 + 1;
    documents.push_back({{"state", "Primary"}, {"votes", votes(size, needed, size)}});
    for (int i = 2; i <= size; ++i) {
      documents.push_back({{"state", "Standby"}, {"failover", votes(size - 1, needed, size)}});
    }
  }
  Outlook outlook() const {
    std::vector<Node_Status> members;
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      members.push_back(read_node_status(nodes[i], documents[i]));
    }
    return find_outlook(members, &members[0]);
  }

  std::vector<Node> nodes;
  std::vector<Json> documents;  // null: it does not answer
};

}  // namespace

TEST_CASE("which nodes can take over, and how many may be lost") {
  CHECK(Site(3).outlook().summary ==
        "If n1 fails: n2 and n3 can take over. The cluster tolerates the loss of any one node.");
  CHECK(Site(3).outlook().problems.empty());
  CHECK(Site(5).outlook().losses == 2);
  CHECK(Site(7).outlook().losses == 3);
  CHECK(Site(4).outlook().losses == 1);
  const Outlook pair = Site(2).outlook();
  CHECK(pair.losses == 0);
  CHECK(pair.candidates.empty());
  CHECK(
      pair.summary.ends_with("cannot tolerate any node failure: add a witness in this location."));
  CHECK(pair.problems.empty());

  Site broken(3);  // a firewall between the two standbys
  broken.documents[1]["failover"] = votes(1, 2, 3, no_answer);
  CHECK(broken.outlook().candidates == std::vector<std::string>{"n3"});
  CHECK(broken.outlook().losses == 1);
  CHECK(joined(texts_of(broken.outlook().problems)).find("n2 could not take over") !=
        std::string::npos);
  CHECK(joined(texts_of(broken.outlook().problems)).find("n3: timed out") != std::string::npos);
  broken.documents[2]["failover"] = votes(1, 2, 3);
  CHECK(broken.outlook().losses == 0);
  CHECK(broken.outlook().summary ==
        "If n1 fails: no node can take over. The cluster tolerates the loss of one other node.");

  Site short_of_votes(3);  // n3 does not vote for n1
  short_of_votes.documents[0]["votes"] = votes(2, 2, 3);
  CHECK(short_of_votes.outlook().summary ==
        "If n1 fails: n2 and n3 can take over. n1 has no vote to spare: writes stop if one more "
        "voter fails.");

  Site cut_off(5);  // n2 is asked, and reaches only n1
  cut_off.documents[1]["failover"] = votes(1, 3, 5);
  for (const std::size_t i : {2u, 3u, 4u}) cut_off.documents[i] = nullptr;
  CHECK(cut_off.outlook().summary.starts_with(
      "If n1 fails: the outcome is unknown, because n3, n4 and n5 do not answer this node."));
}

// Tries each set of lost nodes: whether one that is left would be Primary.
TEST_CASE("as many nodes may be lost as the outlook says, whichever they are") {
  for (int size = 1; size <= 7; ++size) {
    const auto losses = static_cast<int>(Site(size).outlook().losses.value());
    int survived = size;
    for (unsigned lost = 0; lost < 1u << size; ++lost) {
      const int count = __builtin_popcount(lost), left = size - count;
      if (left < size / 2 + 1) survived = std::min(survived, count - 1);
    }
    CAPTURE(size);
    CHECK(losses == survived);
  }
}

TEST_CASE("mistakes of a set-up that no node sees alone") {
  const auto problems = [](const Site& site) { return joined(texts_of(site.outlook().problems)); };
  Site site(3);
  site.documents[2]["consensus"] = "cluster";
  site.documents[1]["consensus"] = "site";
  CHECK(problems(site).find("consensus differs: cluster on n3, site on n2") != std::string::npos);

  site = Site(3);
  site.nodes[2].host = site.nodes[1].host;  // two primgr on one host
  CHECK(problems(site).find("n2 and n3 have the same address") != std::string::npos);
  site.nodes[2].hostaddr = "10.0.0.3";
  CHECK(problems(site).empty());
  site = Site(5);
  site.nodes[2].host = site.nodes[1].host;  // three others are left
  CHECK(problems(site).empty());

  const Node witness = make_node(9, "w", "witness", "elsewhere");
  const auto alone = {read_node_status(witness, {{"state", "Unknown"}, {"consensus", "site"}})};
  CHECK(joined(texts_of(find_outlook(alone, nullptr).problems)).find("only witnesses") !=
        std::string::npos);
}

// Three nodes with repmgrd, as a test changes them.
struct Guarded : Site {
  explicit Guarded(int size = 3) : Site(size) {
    for (std::size_t i = 0; i < nodes.size(); ++i) {
      nodes[i].upstream = i ? 1 : 0;
      nodes[i].active = true;
      nodes[i].connect_timeout = 2;
      nodes[i].user_timeout = 3;
      documents[i]["repmgr"] = {{"running", true}, {"automatic", true}, {"primarySeenSeconds", 0}};
      documents[i]["repair"] = Json::object();
      documents[i]["standbys"] = Json::array();
      if (i > 0) documents[i]["replication"] = {{"streaming", true}};
    }
    documents[0]["standbys"] = {{{"name", "n2"}, {"sync", "sync"}},
                                {{"name", "n3"}, {"sync", "sync"}}};
  }
  void set(const char* key, const Json& value) {
    for (Json& document : documents) document["repmgr"][key] = value;
  }
  std::vector<Node_Status> members() const {
    std::vector<Node_Status> read;
    for (std::size_t i = 0; i < nodes.size(); ++i)
      read.push_back(read_node_status(nodes[i], documents[i]));
    return read;
  }
  Promotion promotion() const { return foresee_promotion(members(), nodes[0]); }
  Outlook outlook() const {
    const auto all = members();
    return find_outlook(all, &all[0], foresee_promotion(all, nodes[0]));
  }
  std::string problems() const { return joined(texts_of(outlook().problems), "\n"); }
};

TEST_CASE("the forecast says that a crashed primary is restarted only if it reports that") {
  Guarded site;
  site.documents[1]["restartsAfterCrash"] = true;
  CHECK_FALSE(site.outlook().summary.contains("is restarted"));
  site.documents[0]["restartsAfterCrash"] = true;
  CHECK(site.outlook().summary.contains(
      "no commits if it is back within 50 s. Writes stop for about 53 s if it cannot start"));
}

TEST_CASE("the forecast has a time after a crash, and one if the host is lost") {
  Guarded site;
  CHECK(site.problems() == "");
  CHECK(site.outlook().summary.find("Writes stop for about 53 s after a crash, and for 69 s if "
                                    "the host is lost.") != std::string::npos);
  site.set("monitorInterval", 10);
  CHECK(site.promotion().after_crash == 57);
  // Those of the standby that is promoted, and the limits of the primary.
  site.documents[1]["repmgr"]["reconnectInterval"] = 2;
  site.nodes[1].user_timeout = 0;
  CHECK(site.promotion().after_crash == 17);
  CHECK(site.promotion().after_lost_host == 33);
  site.nodes[0].user_timeout = 0;
  CHECK_FALSE(site.promotion().after_lost_host);
  CHECK(site.outlook().summary.find("a quarter of an hour") != std::string::npos);
  CHECK(site.problems().find("no tcp_user_timeout on n1 and n2. ") != std::string::npos);
  // They are not known if the conninfo cannot be parsed.
  for (Node& node : site.nodes) node.connect_timeout = node.user_timeout = std::nullopt;
  CHECK(site.problems() == "");
}

TEST_CASE("the estimate includes the delays of every standby that has to follow") {
  Guarded site;
  site.documents[1]["repmgr"]["promoteDelay"] = 10;
  site.documents[2]["repmgr"]["promoteDelay"] = 30;  // n3 is not promoted
  CHECK(site.promotion().after_lost_host == 79);
  site.documents[2]["repmgr"]["failoverDelay"] = 5;
  CHECK(site.promotion().after_lost_host == 84);
  site.set("disconnectTimeout", 30);
  CHECK(site.promotion().after_crash == 68);
  CHECK(site.promotion().after_lost_host == 123);
  CHECK(site.outlook().summary.find("--outage 15s") == std::string::npos);
}

TEST_CASE("the estimate includes the replay of the winner, and of a standby whose vote it needs") {
  Guarded site;
  for (const std::size_t lagging : {1U, 2U}) {
    site.documents[lagging]["replication"]["catchUpSeconds"] = 30;  // it ends while repmgrd waits
    CHECK(site.promotion().after_crash == 53);
    site.documents[lagging]["replication"]["catchUpSeconds"] = 100;
    CHECK(site.promotion().after_crash == 102);
    CHECK(site.promotion().after_lost_host == 102);
    CHECK(site.outlook().summary.ends_with("100 s in which a lagging standby replays its WAL."));
    site.documents[lagging]["replication"]["catchUpSeconds"] = 0;
  }
}

TEST_CASE("the estimate says that it cannot know how long an operator's command takes") {
  Guarded site;
  site.documents[2]["repmgr"]["commands"] = {"promote_command"};  // n3 is not promoted
  CHECK(site.promotion().unknowns.empty());
  site.documents[2]["repmgr"]["commands"] = {"follow_command"};
  CHECK(site.promotion().unknowns == std::vector<std::string>{"follow_command"});
  const std::string summary = site.outlook().summary;
  CHECK(summary.find("at least 53 s after a crash") != std::string::npos);
  CHECK(summary.find("that depends on follow_command.") != std::string::npos);
}

TEST_CASE("repmgrd skips a standby whose repmgrd was stopped, but not one where it was killed") {
  Guarded site(5);
  site.documents[1]["repmgr"]["running"] = false;
  site.documents[1]["repmgr"]["registered"] = true;
  CHECK_FALSE(site.outlook().works);
  site.documents[1]["repmgr"]["registered"] = false;
  CHECK(site.promotion().by == "n3");
  CHECK(site.outlook().summary.starts_with("If n1 fails: n3, n4 and n5 can take over."));
  for (const std::size_t i : {2u, 3u, 4u}) site.nodes[i].priority = 0;
  CHECK(describe_obstacle(site.promotion().obstacle.value()) == "repmgrd does not run on n2");

  Guarded three;  // n3 is promoted, but needs the vote of n2, which does not follow it
  three.documents[1]["repmgr"]["running"] = three.documents[1]["repmgr"]["registered"] = false;
  CHECK(three.outlook().summary.ends_with("repmgrd promotes n3, which would have no quorum."));
  CHECK(three.outlook().problems.at(0).ends_with("(n2: its repmgrd is not running)"));
}

TEST_CASE("child_nodes_disconnect_command limits how many nodes may be lost") {
  const auto outlook = [](int size, const Json& limits) {
    Guarded site(size);
    site.set("childNodes", limits);
    return site.outlook();
  };
  CHECK(outlook(3, Json::object()).summary == Guarded().outlook().summary);
  CHECK(outlook(3, {{"connectedMinCount", 2}}).losses == 0);
  CHECK(outlook(3, {{"disconnectMinCount", 1}}).summary.find("If n1 loses a child node, ") !=
        std::string::npos);
  CHECK(outlook(5, {{"disconnectMinCount", 2}}).losses == 1);
  CHECK(outlook(5, {{"connectedMinCount", 2}}).losses == 2);
}

TEST_CASE("commits wait for no standby if synchronous_commit is off or local") {
  Guarded site;
  site.documents[0]["standbys"] = Json::array();
  for (Json& document : site.documents) document["synchronousStandbyNames"] = "n2";
  CHECK(commits_wait(site.members()[0]));
  for (Json& document : site.documents) document["synchronousCommit"] = false;
  CHECK_FALSE(commits_wait(site.members()[0]));
  CHECK(site.outlook().works);
  CHECK(site.problems() == "");
}

TEST_CASE("a standby that repmgrd never promotes does not take over") {
  Guarded site;
  site.nodes[1].priority = 0;
  CHECK(site.outlook().summary.starts_with(
      "If n1 fails: n3 can take over. The cluster tolerates the loss of any one node."));
  site.nodes[2].priority = 0;
  CHECK(site.outlook().summary.find("because priority = 0 is set on n2 and n3.") !=
        std::string::npos);
  site.nodes[2].upstream = 0;  // nobody elects it
  CHECK(site.outlook().summary.find("because priority = 0 is set on n2.") != std::string::npos);
  site.set("automatic", false);
  CHECK(site.outlook().summary.starts_with("If n1 fails: n2 and n3 can take over."));
}

TEST_CASE("what a failover or the way back needs is named, with the command") {
  const std::tuple<const char*, Json, const char*> lacks[] = {
      {"findsRewind", false, "finds no pg_rewind"},
      {"unit", "postgresql@15-main", "no service_start_command"},
      {"paused", true, "is paused"},
      {"running", false, "is not running"}};
  for (const auto& [key, value, found] : lacks) {
    Guarded site;
    site.set(key, value);
    CAPTURE(site.problems());
    CHECK(count(site.problems(), "\n") == 0);
    CHECK(site.problems().find(found) != std::string::npos);
    CHECK(site.problems().find(" on n1, n2 and n3. Run there as ") != std::string::npos);
  }
  Guarded site;
  site.documents[2]["rewindable"] = false;
  CHECK(site.problems().find("wal_log_hints is off on n3. ") != std::string::npos);

  site = Guarded();
  site.set("visibilityConsensus", true);
  CHECK(site.problems() == "");
  site.documents[1]["repmgr"]["reconnectAttempts"] = 2;
  site.documents[1]["repmgr"]["reconnectInterval"] = 1;
  CHECK(site.problems().find("primary_visibility_consensus") != std::string::npos);

  site = Guarded();
  site.set("connectedSeconds", 100);
  site.set("changedSeconds", 98);  // both are some seconds old
  CHECK(site.problems() == "");
  site.set("changedSeconds", 90);
  CHECK(site.problems().find("repmgr.conf was changed") != std::string::npos);
  site.set("connectedSeconds", nullptr);
  CHECK(site.problems() == "");
}

TEST_CASE("synchronous_standby_names with which a lost node ends all commits") {
  const auto problems = [](const char* names) {
    Guarded site;
    for (Json& document : site.documents) document["synchronousStandbyNames"] = names;
    return std::pair(site.outlook().works, site.problems());
  };
  using Told = std::pair<bool, std::string>;
  for (const char* names : {"n1, n2, n3", "*", "ANY 1 (n1,\"n2\",N3)", "FIRST 1 (n3, n2)"})
    CHECK(problems(names) == Told(true, ""));
  const std::string cure = ": on each node, set synchronous_standby_names to 'n1, n2, n3'",
                    wait = ", waiting for a synchronous standby that is gone" + cure;
  CHECK(problems("n2") == Told(false, "if n2 is lost, commits will hang on n1" + cure +
                                          "\nif n1 is lost, commits will hang on n2" + wait));
  CHECK(problems("2 (n1, n2, n3)") ==
        Told(false, "if n2 or n3 is lost, commits will hang on n1" + cure +
                        "\nif n1 is lost, commits will hang on n2 or n3" + wait));
}

TEST_CASE("repmgrd is not said to hang or to be off while it waits") {
  const auto read = [](int seen, int monitor, const Json& running = true, int started = 1000) {
    return read_node_status({}, {{"state", "Standby"},
                                 {"startedSeconds", started},
                                 {"replication", {{"streaming", true}}},
                                 {"repmgr",
                                  {{"running", running},
                                   {"primarySeenSeconds", seen},
                                   {"monitorInterval", monitor},
                                   {"reconnectAttempts", 2},
                                   {"reconnectInterval", 1}}}});
  };
  using enum Repmgrd_Readiness;
  CHECK(read(20, 20).repmgrd() == ready);
  CHECK(read(15, 2).repmgrd() == ready);
  CHECK(read(20, 2).repmgrd() == hangs);
  CHECK(read(0, 20, false, 10).repmgrd() == waking);  // its server was started just now
  CHECK(read(0, 20, false).repmgrd() == stopped);
  CHECK(read(0, 20, nullptr).repmgrd() == unknown);

  // Without the primary it waits for it, and could not be started again.
  Guarded site;
  site.set("running", false);
  const auto all = site.members();
  CHECK(find_outlook(all, nullptr).problems.empty());
}

TEST_CASE("the outlook of a site whose nodes answer anything") {
  for (const Json& odd :
       {Json(1), Json{{"state", 3}}, Json{{"state", "Primary"}, {"votes", 7}},
        Json{{"state", "Primary"}, {"votes", {{"counted", -5}, {"needed", "x"}, {"of", 1e300}}}},
        Json{{"state", "Standby"},
             {"failover", {{"counted", 1e300}, {"missing", {1, nullptr}}}}}}) {
    Site site(3);
    site.documents[0] = site.documents[1] = odd;
    CAPTURE(odd.dump());
    CHECK(site.outlook().candidates.size() <= 3);
  }
}

// ---- primgr --check-cluster ---------------------------------------------------------------------

namespace {

Json good_cluster() {
  const auto node = [](const std::string& name, double uptime) {
    return Json{{"name", name},
                {"reachable", true},
                {"state", name == "n1" ? "Primary" : "Standby"},
                {"problems", Json::array()},
                {"unanswered", Json::array()},
                {"stateFile", "/run/grants"},
                {"stateDirectory", "/var/lib/primgr"},
                {"uptimeSeconds", uptime}};
  };
  return {{"from", "n1"},
          {"realPrimary", "n1"},
          {"loadBalancers",
           {{{"name", "lb1"}, {"section", "w"}, {"up", {"n1"}}, {"problem", nullptr}}}},
          {"sites",
           {{{"site", "default"},
             {"failover",
              {{"summary", "If n1 fails: n2 can take over."},
               {"candidates", {"n2"}},
               {"problems", Json::array()}}},
             {"nodes", {node("n1", 100), node("n2", 5)}}}}}};
}

// The problems that are found in this cluster, and in what it is 10 s later.
std::string checked(const Json& cluster, double rate_of_n2 = 1) {
  Json after = cluster;
  Json& nodes = after["sites"][0]["nodes"];
  nodes[0]["uptimeSeconds"] = 110.0;
  nodes[1]["uptimeSeconds"] = 5 + 10 * rate_of_n2;
  std::string problems;
  for (const checks::Finding& finding : checks::check_answers(
           read_cluster_status(cluster), read_cluster_status(after), std::nullopt)) {
    if (finding.level == checks::Level::problem) problems += finding.text + "\n";
  }
  return problems;
}

}  // namespace

TEST_CASE("--check-cluster finds what a first set-up gets wrong") {
  CHECK(checked(good_cluster()) == "");
  CHECK(checked(good_cluster(), 1.009) == "");
  CHECK(checked(good_cluster(), 1.02).find("clock of n2") != std::string::npos);
  CHECK(checked(good_cluster(), 0.97).find("clock of n2") != std::string::npos);
  CHECK(checked(good_cluster(), -0.4) == "");  // it was restarted

  using Change = std::function<void(Json & cluster, Json & site, Json & node)>;
  const std::pair<const char*, Change> mistakes[] = {
      {"no node is Primary", [](Json& c, Json&, Json&) { c["realPrimary"] = nullptr; }},
      {"more than one",
       [](Json& c, Json&, Json&) {
         c["realPrimary"] = nullptr;
         c["claimants"] = {"n1", "n2"};
       }},
      {"n2: GRANT", [](Json&, Json&, Json& n) { n["problems"] = {"GRANT it"}; }},
      {"n2 does not reach n3 (timed out)",
       [](Json&, Json&, Json& n) { n["unanswered"] = no_answer; }},
      {"n2: state_file is not set", [](Json&, Json&, Json& n) { n["stateFile"] = nullptr; }},
      {"n2: state_directory is not set",
       [](Json&, Json&, Json& n) { n["stateDirectory"] = nullptr; }},
      {"no node can",
       [](Json&, Json& s, Json&) {
         s["failover"] = {{"summary", "no node can take over."}, {"candidates", Json::array()}};
       }},
      {"add a witness",
       [](Json&, Json& s, Json&) { s["failover"]["problems"] = {"add a witness"}; }},
      {"send-state", [](Json& c, Json&, Json&) { c["loadBalancers"] = Json::array(); }},
      {"lb1 checks other nodes, but no check reaches n1. If HAProxy has no server",
       [](Json&, Json& s, Json& n) {
         s["nodes"][0]["loadBalancers"] = Json::array();
         n["loadBalancers"] = {
             {{"name", "lb1"}, {"server", "w/n2"}, {"up", true}, {"ageSeconds", 0}},
             {{"name", "lb2"}}};
       }},
      {"lb1 (w): odd", [](Json& c, Json&, Json&) { c["loadBalancers"][0]["problem"] = "odd"; }},
  };
  for (const auto& [found, change] : mistakes) {
    Json cluster = good_cluster();
    Json& site = cluster["sites"][0];
    change(cluster, site, site["nodes"][1]);
    const std::string problems = checked(cluster), expected(found);
    CAPTURE(expected);
    CAPTURE(problems);
    CHECK(problems.find(expected) != std::string::npos);
    CHECK(count(problems, "\n") == 1);
  }
}

TEST_SUITE_END();
