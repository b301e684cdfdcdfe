// The codec of /cluster, against answers that were recorded on hosts.

#include "cluster/status/cluster_status.hpp"

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "base/file.hpp"
#include "cluster/status/assessment.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("status");

namespace {

constexpr const char* recorded_states[] = {"healthy", "no-primary", "after-failover", "host-lost"};

Json recorded_answer(const std::string& state) {
  return Json::parse(read_file("tests/golden/cluster-" + state + ".json"));
}

// What depends on the clock of the process that answers.
void remove_times(Json& answer) {
  answer.erase("at");
  for (Json& outage : answer["sites"][0]["withoutPrimary"]) outage.erase("at");
}

// The differences from a recorded answer, but for fields that were added since.
std::string find_changes(const Json& recorded, const Json& made) {
  Json changes = Json::array();
  for (const Json& change : Json::diff(recorded, made)) {
    const bool is_new_field =
        change["op"] == "add" && !change["path"].get<std::string>().ends_with("/-");
    if (!is_new_field) changes.push_back(change);
  }
  return changes.dump();
}

}  // namespace

TEST_CASE("a recorded answer to /cluster is read and written without a change") {
  for (const std::string state : recorded_states) {
    CAPTURE(state);
    const Json answer = recorded_answer(state);
    CHECK(find_changes(answer, Json::parse(print_cluster_status(read_cluster_status(answer)))) ==
          "[]");
  }
}

TEST_CASE("the nodes of a recorded answer lead to the same verdict, steps and forecast") {
  for (const std::string state : recorded_states) {
    CAPTURE(state);
    Json expected = recorded_answer(state);
    const Cluster_Status recorded = read_cluster_status(expected);
    std::vector<Cluster_Node> members = recorded.sites.at(0).nodes;
    for (Cluster_Node& node : members) {
      node.row.host = node.row.name;
      node.version = previous_release;
      node.conf.times.asks_primgr = true;
    }
    Json made = Json::parse(print_cluster_status(assess_cluster(recorded.from, members, {})));
    remove_times(expected);
    remove_times(made);
    CHECK(find_changes(expected, made) == "[]");
  }
}

TEST_CASE("the loss of a manual failover is that of a standby which can take over") {
  std::vector<Cluster_Node> members =
      read_cluster_status(recorded_answer("healthy")).sites.at(0).nodes;
  for (Cluster_Node& node : members) node.conf.automatic = false;
  const auto loss = [&] { return assess_cluster("n1", members, {}).sites.at(0).failover.loss; };
  CHECK(loss().find("n2") != std::string::npos);
  members.at(1).failover.value().counted = 1;
  CHECK(loss().find("n3") != std::string::npos);
}

TEST_CASE("the fields that only a newer peer knows are passed on") {
  const Json document = {{"state", "Standby"}, {"votes", {{"weight", 2}}}, {"future", {1, 2}}};
  const Cluster_Node peer = make_cluster_node({1, "n1"}, document, {});
  const Json answer = Json::parse(print_cluster_status(assess_cluster("n2", {peer}, {})));
  CHECK(answer["sites"][0]["nodes"][0]["future"] == document["future"]);
  CHECK(answer["sites"][0]["nodes"][0]["votes"] == document["votes"]);
}

TEST_SUITE_END();
