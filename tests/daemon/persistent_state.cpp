#include "daemon/state/persistent_state.hpp"

#include <doctest/doctest.h>
#include <sys/stat.h>

#include <filesystem>

#include "base/file.hpp"
#include "daemon/state/file_texts.hpp"
#include "node/peers/wire.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"
#include "tests/world.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("state");

namespace {

// What a daemon that starts in a folder knows.
struct Started {
  explicit Started(const State_Folder& state) {
    Config config;
    config.state_directory = state.folder;
    config.node.node_name = "n1";
    Persistent_State saved([this](Log_Level, const std::string& line) { log += line + "\n"; });
    status = saved.open(config);
    known = saved.environment();
    drain = saved.drain();
  }
  std::string log;
  int status = -1;
  Node_Environment known;
  std::optional<Drain> drain;
};

void write(const State_Folder& state, const char* name, const std::string& contents) {
  REQUIRE(State_Directory::write(state.path(name), contents, 0600) == "");
}

}  // namespace

TEST_CASE("a first start knows of no list, no history and no drain, and complains of nothing") {
  const State_Folder state;
  const Started first(state);
  CHECK(first.status == 0);
  CHECK(first.log == "");
  CHECK(first.known.voters == Voter_Lists());
  CHECK(first.known.history.empty());
  CHECK_FALSE(first.drain);
}

TEST_CASE("what was saved is known at the next start") {
  const State_Folder state;
  Voter_Lists lists;
  lists::Held held;
  held.scope.site = "default";
  held.current = lists::first_list({1, 2, 3});
  lists.held.push_back(held);
  State_Change change;
  change.at = Wall_Time(1s);
  change.to = State::primary;
  write(state, voters_file, print_held(lists));
  write(state, history_file, print_history({change}, "n1"));
  write(state, drain_file, print_drain({"why", "then"}));
  const Started again(state);
  CHECK(again.log == "");
  CHECK(again.known.voters.held == lists.held);
  CHECK(again.known.voters.unreadable == "");
  REQUIRE(again.known.history.size() == 2);  // with the end of that run
  CHECK_FALSE(again.known.history.back().to);
  CHECK(parse_history(print_history(again.known.history, "n1"), "n1").back().is_last_sign);
  CHECK(again.drain == Drain{"why", "then"});
}

TEST_CASE("a history and a promise are read under either name, and stored under the node_id") {
  Config config;
  config.node.node_name = "n1";
  config.repmgr_id = 1;
  config.found_repmgr_conf = true;
  const std::string owner = "node_id 1";
  for (const std::string before : {R"("node":"n1",)", R"("node":"node_id 1",)", ""}) {
    CAPTURE(before);
    const State_Folder state;
    config.state_directory = state.folder;
    config.state_file = state.path();
    write(state, history_file,
          R"({"version":"primgr 1",)" + before +
              R"("changes":[{"at":1,"to":"Primary","lasted":0}]})");
    const Grant grant{"n2", boottime() + 30s, "token", {}};
    {
      Grant_File file(state.path(), before.find("n1") == std::string::npos ? owner : "n1");
      std::string why;
      file.load(why);
      REQUIRE(file.save({"n3", boottime() + 30s, "", {}}) == "");
    }
    std::string log;
    {
      Persistent_State saved([&](Log_Level, const std::string& line) { log += line + "\n"; });
      REQUIRE(saved.open(config) == 0);
      CHECK(saved.environment().history.size() == 2);  // with the end of that run
      CHECK(saved.environment().grants.load().value().to == "n3");
      CHECK(saved.environment().grants.save(grant, Steady::now() + 10s) == grant);
      saved.end(saved.environment().history);
    }
    // The destructor waits only briefly for a slow disk.
    REQUIRE(
        eventually(30, [&] { return count(read_file(state.path(history_file)), "\"at\":") == 2; }));
    CHECK(log == "");
    std::string why;
    Grant stored = Grant_File(state.path(), owner).load(why).value();
    CHECK(stored.until > grant.until);  // see on_kernel_clock()
    stored.until = grant.until;
    CHECK(stored == grant);
    const std::string text = read_file(state.path(history_file));
    CHECK(parse_history(text, "n1").size() == 2);
    CHECK(parse_history(text, "node_id 1").size() == 2);
    CHECK(error_of([&] { parse_history(text, "n2", "node_id 2"); }) ==
          "belongs to another node, \"" + owner + "\"");
  }
}

TEST_CASE("lists of voters that cannot be read are said to be so, and not taken for none") {
  const State_Folder state;
  SUBCASE("damaged") {
    write(state, voters_file, "{");
  }
  SUBCASE("empty") {
    write(state, voters_file, "");
  }
  SUBCASE("of a later version") {
    write(state, voters_file, R"({"version":"primgr 3","lists":[],"addresses":[]})");
  }
  SUBCASE("no file") {
    std::filesystem::create_directory(state.path(voters_file));
  }
  const Started node(state);
  CHECK(node.status == 0);
  CAPTURE(node.log);
  CHECK(node.log.find("may have lost its stored membership") != std::string::npos);
  CHECK(node.known.voters.held.empty());
  CHECK(node.known.voters.unreadable.starts_with("state_directory: voters: "));
}

TEST_CASE("a history that cannot be read, or is another node's, begins anew, and is not lost") {
  const State_Folder state;
  std::string text;
  SUBCASE("damaged") {
    text = "{";
  }
  SUBCASE("of a later version") {
    text = R"({"version":"primgr 2","changes":[]})";
  }
  SUBCASE("of another node") {
    State_Change change;
    change.to = State::primary;
    text = print_history({change}, "n2");
  }
  SUBCASE("no file") {
    std::filesystem::create_directory(state.path(history_file));
  }
  if (!text.empty()) write(state, history_file, text);
  const Started node(state);
  CHECK(eventually(10, [&] { return !std::filesystem::exists(state.path(history_file)); }));
  const std::string aside = state.path("history.set-aside");
  CHECK((text.empty() ? std::filesystem::is_directory(aside) : read_file(aside) == text));
  CHECK(node.status == 0);
  CHECK(node.known.history.empty());
  CHECK(node.log.find("starts a new history") != std::string::npos);
}

TEST_CASE(
    "what a command leaves counts if it is a regular file that can be read; else it is logged") {
  const State_Folder state;
  std::string heeded = "logged";
  SUBCASE("empty") {
    write(state, drain_file, "");
    heeded = "drained";
  }
  SUBCASE("garbage") {
    write(state, drain_file, "garbage");
    heeded = "drained";
  }
  SUBCASE("a folder") {
    std::filesystem::create_directory(state.path(drain_file));
  }
  SUBCASE("a FIFO") {
    REQUIRE(mkfifo(state.path(drain_file).c_str(), 0600) == 0);
  }
  SUBCASE("no text") {
    write(state, drain_file, std::string("a\0b", 3));
  }
  const Started node(state);
  CAPTURE(node.log);
  CHECK(node.drain.has_value() == (heeded == "drained"));
  CHECK((node.log.find("ignores drained") != std::string::npos) == (heeded == "logged"));
}

TEST_CASE("the silence of the sections for writes is saved by the minute, for the next start") {
  const State_Folder folder;
  Config config;
  config.state_directory = folder.folder;
  const auto restart = [&](std::optional<Time> silence) {
    Persistent_State saved([](Log_Level, const std::string&) {});
    REQUIRE(saved.open(config) == 0);
    const std::optional<Time> before = saved.write_silence();
    saved.save_write_silence(silence);
    const auto is_saved = [&] {
      const std::string path = folder.path(routed_file);
      const std::string text = std::filesystem::exists(path) ? read_file(path) : "";
      return parse_write_silence(text) == saved.write_silence();
    };
    REQUIRE(eventually(20, is_saved));
    return before;
  };
  CHECK_FALSE(restart(std::nullopt).has_value());
  CHECK_FALSE(std::filesystem::exists(folder.path(routed_file)));
  CHECK_FALSE(restart(300ms).has_value());
  const auto written = std::filesystem::last_write_time(folder.path(routed_file));
  CHECK(restart(59s) == 0s);
  CHECK(std::filesystem::last_write_time(folder.path(routed_file)) == written);
  CHECK(restart(150s) == 0s);
  CHECK(restart(std::nullopt) == 2min);
  CHECK_FALSE(restart(std::nullopt).has_value());
  for (const char* damaged : {"", "{", R"({"silentMinutes":-1})", R"({"silentMinutes":1e30})"})
    CHECK_FALSE(parse_write_silence(damaged).has_value());
}

TEST_SUITE_END();
