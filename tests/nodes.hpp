// What three nodes report of themselves and each other, and the steps that --status makes of it.

#pragma once

#include <doctest/doctest.h>

#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/steps.hpp"
#include "prove/operator.hpp"
#include "tests/world.hpp"

inline Json rows(int primary, int size) {
  Json list = Json::array();
  for (int i = 1; i <= size; ++i) {
    const std::string name = "n" + std::to_string(i);
    list.push_back({{"id", i},
                    {"name", name},
                    {"site", "default"},
                    {"type", i == primary ? "primary" : "standby"},
                    {"active", true},
                    {"priority", 100},
                    {"upstream", i == primary ? Json(nullptr) : Json(primary)},
                    {"conf", "/etc/repmgr.conf"},
                    {"reachedBy", "host=" + name + " user=repmgr dbname=repmgr"}});
  }
  return list;
}

// Three nodes: n1 is Primary, and all is well. A test changes what they report.
struct Nodes {
  Nodes() {
    for (int i = 1; i <= 3; ++i) {
      documents.push_back({{"name", "n" + std::to_string(i)},
                           {"version", previous_release},
                           {"stateSeconds", 100},
                           {"configuredSeconds", 9000},
                           {"database", "up"},
                           {"primary", "n1"},
                           {"timeline", 1},
                           {"position", "0/3000000"},
                           {"repmgr",
                            {{"running", true},
                             {"paused", false},
                             {"primarySeenSeconds", 0},
                             {"automatic", true},
                             {"reconnectAttempts", 2},
                             {"reconnectInterval", 1}}},
                           {"nodes", rows(1, 3)}});
      i == 1 ? writes(1, "Primary", 3) : follows(i, "n1");
    }
    at(1)["standbys"] = {{{"name", "n2"}, {"lagBytes", 0}}, {{"name", "n3"}, {"lagBytes", 0}}};
  }
  Json& at(int id) { return documents[static_cast<std::size_t>(id - 1)]; }
  void writes(int id, const char* state, int votes) {
    at(id)["state"] = state;
    at(id)["replication"] = nullptr;
    Json voters = Json::array();
    for (int i = 1; i <= 3; ++i) {
      voters.push_back({{"name", "n" + std::to_string(i)}, {"counts", i == id || i <= votes}});
    }
    at(id)["votes"] = {{"counted", votes}, {"needed", 2}, {"of", 3}, {"voters", voters}};
  }
  void follows(int id, const std::string& primary) {
    at(id)["state"] = "Standby";
    at(id)["primary"] = primary;
    at(id)["replication"] = {{"streaming", true},
                             {"streamedAgoSeconds", 0},
                             {"staleSeconds", 0},
                             {"hasRestoreCommand", true}};
  }
  // Its server does not answer its primgr.
  void down(int id, const char* how, const char* reason = "", const char* cause = nullptr) {
    at(id)["state"] = "Down";
    at(id)["database"] = how;
    at(id)["reason"] = reason;
    if (cause) at(id)["cause"] = cause;
    at(id)["replication"] = at(id)["votes"] = at(id)["primary"] = at(id)["timeline"] = nullptr;
    if (id == 1) orphaned();
  }
  // Nothing answers at the host of n1.
  void gone(int id, const Reason& why = Cause::timed_out) {
    at(id) = nullptr;
    errors[id] = why;
    for (Json& other : documents) {
      if (other.is_object()) other["unanswered"].push_back({{"name", "n" + std::to_string(id)}});
    }
    if (id == 1) orphaned();
  }
  void orphaned() {
    for (Json& other : documents) {
      if (other.is_object() && other["replication"].is_object()) {
        other["replication"] = {{"streaming", false},
                                {"streamedAgoSeconds", 1000},
                                {"staleSeconds", 1000},
                                {"hasRestoreCommand", true}};
      }
    }
  }
  void no_repmgrd() {
    for (Json& other : documents) other["repmgr"]["running"] = false;
  }
  // After a promotion, as its database has it.
  void promoted(int id) {
    at(id)["primary"] = "n" + std::to_string(id);
    at(id)["timeline"] = 2;
    at(id)["nodes"] = rows(id, 3);
    at(id)["nodes"][0]["type"] = "primary";
    at(id)["nodes"][0]["active"] = false;
  }

  // The nodes as the diagnosis gets them.
  std::vector<Node_Status> told() const {
    std::vector<Node_Status> members;
    for (int i = 1; i <= 3; ++i) {
      const Json& document = documents[static_cast<std::size_t>(i - 1)];
      Node node = make_node(i, "n" + std::to_string(i));
      node.host = node.name;
      members.push_back(read_node_status(node, document));
      if (document.is_null()) members.back().error = errors.at(i);
      members.back().is_claimant = claimed.contains(i);
    }
    combine_reports(members, {});
    return members;
  }
  // What --status offers first, and then.
  std::vector<std::string> steps() const {
    const std::vector<Node_Status> members = told();
    CHECK(primgr::prove::find_endless_wait(members) == "");
    std::vector<std::string> texts;
    for (const Step& step : make_steps(diagnose(Cluster_View(members)))) {
      CAPTURE(step.why);
      CHECK((!step.why.starts_with(" ") && step.why.find("  ") == std::string::npos));
      const std::string command = step.user + "@" + step.node + " " + step.command;
      texts.push_back(step.command.empty() ? step.why : command);
    }
    return texts;
  }
  // The first command that it offers. If it says something before that, both.
  std::string next() const {
    const std::vector<std::string> all = steps();
    if (all.empty()) return "";
    const bool says = all.size() > 1 && all[0].find('@') == std::string::npos;
    return all[0] + (says ? " Else: " + all[1] : "");
  }
  std::string alternative() const { return steps().at(1); }

  std::vector<Json> documents;
  std::map<int, Reason> errors;
  std::set<int> claimed;  // Primary, as others say
};
