// What the PostgreSQL servers must confirm, whatever the daemons report.

#include "cluster/guards/evidence.hpp"

#include <doctest/doctest.h>

#include "cluster/guards/consent.hpp"
#include "tests/world.hpp"

namespace {

using Role = Server_Evidence::Role;

// Three servers as the host of n1 finds them. n1 is the primary on timeline 1.
struct Servers {
  Servers() {
    evidence.others.resize(2);
    for (const int id : {1, 2, 3}) {
      at(id) = {.node = make_node(id, "n" + std::to_string(id)),
                .role = id == 1 ? Role::writer : Role::standby,
                .system_identifier = "7",
                .timeline = 1,
                .ancestors = std::vector<Timeline_End>(),
                .is_streaming = id != 1,
                .is_promoting = false};
      names(id, 1);
    }
  }
  Server_Evidence& at(int id) { return id == 1 ? evidence.self : evidence.others.at(id - 2); }
  void names(int id, int primary) {
    at(id).rows.clear();
    for (const int row : {1, 2, 3}) {
      at(id).rows.push_back(
          {row, "n" + std::to_string(row), "east", row == primary ? "primary" : "standby", true});
    }
  }
  void has_history(int id, int timeline, const std::string& file) {
    at(id).timeline = timeline;
    at(id).ancestors = parse_timeline_history(file);
  }
  // n1 has crashed, n2 was promoted, and n3 follows it.
  void fail_over() {
    at(1).role = Role::stopped;
    at(1).rows.clear();
    at(2).role = Role::writer;
    for (const int id : {2, 3}) {
      names(id, 2);
      has_history(id, 2, "1\t0/3000000\tno recovery target specified\n");
    }
  }
  std::string contradiction(Repair repair, const std::string& other = "n2") const {
    return find_contradiction(evidence, repair, other);
  }

  Evidence evidence;
};

}  // namespace

TEST_SUITE_BEGIN("repair");

TEST_CASE("no report makes a repair stop or replace the primary that the servers follow") {
  Servers servers;
  CHECK(servers.contradiction(Repair::stop).starts_with("a majority of the nodes name n1"));
  CHECK(servers.contradiction(Repair::restart).ends_with("neither hangs nor is being promoted"));
  CHECK(servers.contradiction(Repair::rejoin) == "the source does not accept writes");
  CHECK(servers.contradiction(Repair::unregister_node) == "PostgreSQL on n2 answers");

  SUBCASE("not for a standby that has promoted itself") {
    servers.at(2).role = Role::writer;
    servers.names(2, 2);
    CHECK(servers.contradiction(Repair::clone).ends_with("as the primary, and not n2"));
  }
  SUBCASE("not for a witness, whose server accepts writes too") {
    servers.at(3).role = Role::writer;
    servers.at(3).system_identifier = "8";
    CHECK_FALSE(servers.contradiction(Repair::stop, "n3").empty());
  }
  SUBCASE("but it is stopped for a standby that has WAL which it has lost") {
    servers.at(2).wal_end = 1;
    CHECK(servers.contradiction(Repair::stop).empty());
  }
}

TEST_CASE("no second primary is started or promoted") {
  Servers servers;
  servers.at(1).role = Role::stopped;
  CHECK(servers.contradiction(Repair::start).empty());
  servers.at(3).is_promoting = true;
  CHECK(servers.contradiction(Repair::start) == "n3 is being promoted");
  servers.at(2).role = Role::writer;
  CHECK(servers.contradiction(Repair::promote) == "n2 accepts writes");
  servers.evidence.has_standby_signal = true;
  CHECK(servers.contradiction(Repair::start).empty());
}

TEST_CASE("a server that does not answer is named as not checked") {
  Servers servers;
  servers.at(3) = {.node = make_node(3, "n3"), .error = "timeout expired"};
  CHECK(
      describe_unconfirmed(servers.evidence, Repair::start) ==
      std::vector<std::string>{"whether n3 accepts writes or is being promoted: timeout expired"});
}

TEST_CASE("unattended, a node is rewound only towards its successor") {
  Servers servers;
  servers.fail_over();
  const auto doubt = [&] { return find_doubt(servers.evidence, Repair::rejoin, "n2"); };
  CHECK(doubt().empty());
  CHECK_FALSE(has_own_timeline(servers.evidence, "n2"));

  SUBCASE("which a majority names") {
    servers.names(3, 1);
    CHECK(doubt().starts_with("fewer than a majority"));
  }
  SUBCASE("which has the same voters") {
    servers.at(2).rows.at(0).site = "west";
    CHECK(doubt() == "n2 has the quorum of another site than that of n1");
    servers.evidence.votes_for_cluster = true;
    CHECK(doubt().empty());
  }
  SUBCASE("and not towards an older timeline") {
    servers.has_history(1, 3, "1\t0/3000000\t\n\n2\t0/4000000\t\n");
    CHECK(doubt().starts_with("the history of n2 is not known to continue"));
    CHECK(has_own_timeline(servers.evidence, "n2"));
  }
  SUBCASE("nor towards a higher timeline of another branch") {
    servers.has_history(1, 2, "1\t0/2000000\t\n");
    servers.has_history(2, 3, "1\t0/3000000\t\n\n2\t0/4000000\t\n");
    CHECK_FALSE(doubt().empty());
    CHECK(has_own_timeline(servers.evidence, "n2"));
  }
  SUBCASE("nor if a history cannot be read") {
    servers.at(2).ancestors.reset();
    CHECK_FALSE(doubt().empty());
  }
}

TEST_CASE("naming a repair agrees to its own loss, and to no greater one") {
  const Invocation follow{Repair::follow}, rejoin{Repair::rejoin};
  CHECK(judge_consent(follow, Loss::none, true) == Consent::given);
  CHECK(judge_consent(follow, Loss::last_commits, true) == Consent::missing);
  CHECK(judge_consent(rejoin, Loss::last_commits, true) == Consent::given);
  CHECK(judge_consent({Repair::clone}, Loss::all_data, true) == Consent::missing);
  CHECK(judge_consent({}, Loss::none, false) == Consent::missing);

  const Invocation piped{.named = Repair::follow, .can_ask = true};
  CHECK(judge_consent(piped, Loss::none, true) == Consent::given);
  CHECK(judge_consent(piped, Loss::last_commits, true) == Consent::ask);

  const Invocation watched{.named = Repair::rejoin, .is_interactive = true, .can_ask = true};
  CHECK(judge_consent(watched, Loss::last_commits, true) == Consent::ask);
  CHECK(judge_consent(watched, Loss::own_timeline, true) == Consent::missing);
  CHECK(judge_consent({.named = Repair::rejoin, .yes = true}, Loss::own_timeline, true) ==
        Consent::given);
  CHECK(judge_consent({Repair::rejoin, true, true}, Loss::own_timeline, true) == Consent::missing);
}

TEST_SUITE_END();
