#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "cli/status.hpp"
#include "daemon/api/cluster.hpp"
#include "daemon/api/node_document.hpp"
#include "daemon/state/file_texts.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("history");

namespace {

Json change(double ago, const Json& from, const Json& to, double seconds,
            const Json& handover = nullptr) {
  return {{"at", "2026-01-31T12:00:00.000Z"},
          {"agoSeconds", ago},
          {"from", from},
          {"to", to},
          {"seconds", seconds},
          {"reason", "reason"},
          {"handoverSeconds", handover}};
}

Json node(const std::string& name, const Json& history) {
  return {{"name", name}, {"reachable", true}, {"state", "Standby"}, {"history", history}};
}

// n1 was Primary until 100 s ago, n2 is since 97 s ago; both know of an hour.
const Json old_primary = {change(3600, nullptr, "Primary", 0),
                          change(100, "Primary", "Down", 3500)};
const Json standby = Json::array({change(3600, nullptr, "Standby", 0)});
Json new_primary(const Json& handover) {
  return {change(3600, nullptr, "Standby", 0), change(97, "Standby", "Primary", 3503, handover)};
}

struct Finder : Outage_Finder {
  void add(const std::string& name, const Json& document) {
    Outage_Finder::add(name, read_node_status({}, document).history);
  }
};

std::string found(const Finder& finder) {
  std::string text;
  for (const Outage& outage : finder.find()) {
    const double began = in_seconds(outage.ago), ended = began - in_seconds(outage.lasted);
    text += std::to_string(began) + "-" + std::to_string(ended) + " " + outage.next + "\n";
  }
  return text;
}

}  // namespace

TEST_CASE("without a Primary: between two that all nodes tell of") {
  Finder finder;
  finder.add("n1", old_primary);
  CHECK(found(finder) == "");
  finder = {};
  finder.add("n1", node("n1", old_primary));
  finder.add("n2", node("n2", new_primary(nullptr)));
  finder.add("n3", node("n3", standby));
  CHECK(found(finder) == "100.000000-97.000000 n2\n");
}

TEST_CASE("without a Primary: what the new one knows of the handover counts more") {
  Finder finder;
  finder.add("n1", node("n1", old_primary));
  finder.add("n2", node("n2", new_primary(4.5)));
  CHECK(found(finder) == "101.500000-97.000000 n2\n");

  SUBCASE("also if the old one does not answer") {
    finder = {};
    finder.add("n3", nullptr);
    finder.add("n2", node("n2", new_primary(4.5)));
    CHECK(found(finder) == "101.500000-97.000000 n2\n");
  }
}

TEST_CASE("without a Primary: what nobody knows is not told") {
  Finder finder;
  finder.add("n1", node("n1", old_primary));
  finder.add("n2", node("n2", new_primary(nullptr)));
  SUBCASE("a node does not answer: it may have been Primary") {
    finder.add("n3", nullptr);
  }
  SUBCASE("a node remembers less") {
    finder.add("n3", node("n3", Json::array({change(50, nullptr, "Standby", 0)})));
  }
  SUBCASE("a node says what is no history") {
    finder.add("n3", node("n3", "x"));
  }
  CHECK(found(finder) == "");
}

TEST_CASE("without a Primary: until now, and not where two overlap") {
  Finder finder;
  finder.add("n1", node("n1", old_primary));
  CHECK(found(finder) == "100.000000-0.000000 \n");
  finder.add("n2", node("n2", {change(3600, nullptr, "Standby", 0),
                               change(120, "Standby", "Primary", 3480)}));
  CHECK(found(finder) == "");
}

TEST_CASE("without a Primary: a list that was cut still tells what its first change ended") {
  Finder finder;
  finder.add("n1", node("n1", Json::array({change(100, "Primary", "Down", 3500)})));
  CHECK(found(finder) == "100.000000-0.000000 \n");
}

TEST_CASE("without a Primary: hostile histories end nothing") {
  for (const Json& value : {Json(nullptr), Json(-1), Json(1e308), Json("x"), Json::array({1})}) {
    Finder finder;
    finder.add("n1",
               node("n1", {value,
                           change(10, "Primary", "Down", 5),
                           {{"agoSeconds", value}, {"to", "Primary"}, {"seconds", value}},
                           {{"agoSeconds", 5}, {"to", "Primary"}, {"handoverSeconds", value}}}));
    for (const Outage& outage : finder.find()) CHECK(outage.lasted > 0s);
  }
}

TEST_CASE("a history is stored and read again; what is no history is said to be none") {
  History history;
  for (const auto& [from, to] :
       {std::pair<std::optional<State>, std::optional<State>>{std::nullopt, State::standby},
        {State::standby, State::primary},
        {State::primary, std::nullopt}}) {
    State_Change entry;
    entry.at = Wall_Time(1'700'000'000'123ms + history.size() * 1s);
    entry.from = from;
    entry.to = to;
    entry.reason = "it \"said\" so\n";
    entry.primary = "n2";
    entry.lasted = 1500ms;
    if (to == State::primary) entry.handover = 1100ms;
    add_change(history, entry);
  }
  const std::string text = print_history(history, "n1");
  for (State_Change& entry : history) entry.reason = "it \"said\" so\\x0a";  // for terminals
  CHECK(parse_history(text, "N1") == history);
  for (std::size_t size = 0; size + 2 < text.size(); ++size) {
    CHECK_THROWS_AS(parse_history(text.substr(0, size), "n1"), Input_Error);
  }
  for (const char* change :
       {R"("at":-1)", R"("at":"x")", R"("at":1e300)", R"("at":1,"lasted":1e13)",
        R"("at":1,"lasted":1,"to":"Prime")", R"("at":1,"lasted":1,"from":7)",
        R"("at":1,"lasted":1,"handover":"x")"}) {
    CAPTURE(change);
    const std::string all = R"({"version":"primgr 1","changes":[{)" + std::string(change) + "}]}";
    CHECK_THROWS_AS(parse_history(all, "n1"), Input_Error);
  }
  const auto why_not = [](const std::string& all, const std::string& node) {
    return error_of([&] { parse_history(all, node); });
  };
  CHECK(why_not(text, "n2") == "belongs to another node, \"n1\"");
  CHECK(why_not(R"({"version":"primgr 2","changes":[]})", "n1") ==
        "was written by another version of primgr");
  CHECK(why_not(R"({"version":"primgr 1","node":7,"changes":[]})", "n1") == "has no valid node");
  // Of 1.0, which named no node.
  CHECK(parse_history(R"({"version":"primgr 1","changes":[]})", "n1").empty());
}

TEST_CASE("what says that a node is drained is believed, also if it is damaged") {
  const Drain drain{"a new disk", "2026-01-31T12:00:00.000Z"};
  CHECK(parse_drain(print_drain(drain)) == drain);
  for (const std::string& text :
       {std::string(), std::string("x"), std::string("{}"), std::string(R"({"since":"now"})"),
        std::string(R"({"since":7,"reason":""})")}) {
    CHECK(parse_drain(text).reason.find("cannot be read") != std::string::npos);
  }
  const Drain hostile = parse_drain(print_drain({std::string(5000, '\1'), drain.since}));
  CHECK(hostile.reason.size() <= max_reason);
}

TEST_CASE("/node tells as many changes as were asked for, and as have room") {
  History history;
  for (std::size_t i = 0; i < max_changes; ++i) {
    State_Change entry;
    entry.at = std::chrono::system_clock::now();
    entry.to = State::standby;
    entry.reason = std::to_string(i);
    add_change(history, entry);
  }
  CHECK(last_changes(history, 1000).size() == max_changes);
  CHECK(last_changes(history, 0).empty());
  const auto three = last_changes(history, 3);
  REQUIRE(three.size() == 3);
  CHECK(three[2].reason == std::to_string(max_changes - 1));
  for (State_Change& entry : history) entry.reason = std::string(max_reason, '\1');
  const auto fit = last_changes(history, 1000);
  CHECK(fit.size() > 10);
  CHECK(fit.size() * 6 * max_reason < max_history_size);  // an escape has six characters
}

TEST_CASE("--history: in order of time, with what is missing") {
  Json cluster = {{"sites",
                   {{{"site", "default"},
                     {"nodes",
                      {node("n1", old_primary),
                       node("n2", new_primary(4.5)),
                       {{"name", "n3"}, {"reachable", false}}}},
                     {"withoutPrimary",
                      {{{"at", "2026-01-31T11:59:59.000Z"},
                        {"agoSeconds", 101.5},
                        {"seconds", 4.5},
                        {"next", "n2"}}}}}}}};
  const std::string text = print_changes(with_display(read_cluster_status(cluster)), {});
  CAPTURE(text);
  const auto position = [&](const char* what) {
    const auto at = text.find(what);
    CHECK_MESSAGE(at != text.npos, what);
    return at;
  };
  CHECK(position("no primary") < position("| Down "));
  CHECK(position("| Down ") <
        position("| Primary    | was Standby for 58 min 23 s; took over in 4.5 s; reason"));
  CHECK(text.find("until n2 became the primary") != text.npos);
  CHECK(text.ends_with("\n\nThe history of n3 is missing, because it is unreachable.\n"));
  for (const Json& value : {Json(nullptr), Json(1e308), Json("x"), Json::array({1, nullptr})}) {
    cluster["sites"][0]["withoutPrimary"] = value;
    cluster["sites"][0]["nodes"][0]["history"] = value;
    CHECK(print_changes(with_display(read_cluster_status(cluster)), {0, true}).find("58 min") !=
          std::string::npos);
    CHECK_FALSE(print_changes(with_display(read_cluster_status(value)), {80, true}).empty());
  }
}

TEST_SUITE_END();
