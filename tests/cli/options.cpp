#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <future>

#include "base/address.hpp"
#include "base/error.hpp"
#include "base/file.hpp"
#include "cli/options.hpp"
#include "daemon/state/file_texts.hpp"
#include "daemon/state/state_directory.hpp"
#include "tests/served.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("options");

namespace {

Options parse(std::vector<std::string> words) {
  words.insert(words.begin(), "primgr");
  std::vector<char*> argv;
  for (auto& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  return parse_options(static_cast<int>(words.size()), argv.data());
}

}  // namespace

TEST_CASE("a repair that makes a standby takes one plain address after the node") {
  for (const std::string address : {"db-2.example", "10.0.0.2:5433", "[fd00::2]:5433"})
    CHECK(print_address(parse({"--repair", "rejoin", "n2", address}).repair_address) == address);
  for (const char* address : {"", "a,b", "/tmp", "a user=b", "a:0", "a:b", "fd00::2", "$(id)"})
    CHECK_THROWS_AS(parse({"--repair", "clone", "n2", address}), Input_Error);
  CHECK_THROWS_AS(parse({"--repair", "unregister", "n2", "db2"}), Input_Error);
  CHECK_THROWS_AS(parse({"--repair", "follow", "n2", "db2", "--unattended"}), Input_Error);
}

TEST_CASE("the command line") {
  CHECK(parse({}).mode == Options::Mode::daemon);
  CHECK(parse({"--prepare-follow", "2"}).followed_node == 2);
  CHECK(parse({"--once"}).subject == "state");
  CHECK(parse({"--once", "primary", "--json"}).json);
  CHECK(parse({"--status", "--nagios"}).nagios);
  CHECK(parse({"--json", "--once", "real-primary"}).subject == "real-primary");
  CHECK(parse({"--config", "a", "--check-config"}).config_file == "a");
  CHECK(parse({"--look", "--listen", "[::]:1"}).mode == Options::Mode::look);
  for (const auto& words :
       std::vector<std::vector<std::string>>{{"x"},
                                             {"--once", "x"},
                                             {"--json"},
                                             {"--config"},
                                             {"--frob"},
                                             {"-z"},
                                             {"--once", "state", "primary"},
                                             {"--config", ""},
                                             {"--listen", ""},
                                             {"--listen", "x"},
                                             {"--log-level", ""},
                                             {"--url", ""},
                                             {"--once", "--status"},
                                             {"--status", "--check-config"},
                                             {"--look", "--once"},
                                             {"--look", "--json"},
                                             {"--history", "--nagios"},
                                             {"--status", "--nagios", "--watch"},
                                             {"--look", "x"},
                                             {"--prepare-follow"},
                                             {"--prepare-follow", "%n"},
                                             {"--lost", "--look"},
                                             {"--lost", "n2", "--found"},
                                             {"--lost", ""},
                                             {"--lost", "n2", ""},
                                             {"--found", "n2"},
                                             {"--forget-timeline", "n2"},
                                             {"--forget-timeline", "--lost"},
                                             {"--drain", "--undrain"},
                                             {"--undrain", "why"},
                                             {"--history", "--status"},
                                             {"--history", "--watch"},
                                             {"--lost", "n2", "--json"},
                                             {"--dry-run"},
                                             {"--status", "--remove"},
                                             {"--outage", "20s"},
                                             {"--setup", "--remove", "--outage", "20s"},
                                             {"--status", "--version"}}) {
    CAPTURE(words[0]);
    CHECK(error_of([&] { parse(words); }) != "no error");
  }
  CHECK(error_of([&] { parse({"-s", "-1"}); }) == "--once and --status cannot be used together");
  CHECK(error_of([&] { parse({"--listen", ""}); }).starts_with("--listen: "));
  CHECK(parse({"--history", "--json", "--url", "http://n2"}).mode == Options::Mode::history);
  CHECK(parse({"--drain"}).reason.empty());
  CHECK(parse({"--drain", "a new", "disk"}).reason == "a new disk");
  CHECK(parse({"--forget-timeline"}).mode == Options::Mode::forget_timeline);
  CHECK(parse({"--lost", "--help"}).help);
  CHECK(parse({"--found"}).mode == Options::Mode::found);
  CHECK(parse({"--lost", "n2", "n 3"}).lost == std::vector<std::string>{"n2", "n 3"});
  CHECK(parse({"--setup", "--dry-run"}).dry_run);
  CHECK(parse({"--remove", "--setup"}).remove);
  CHECK(parse({"--setup", "--auto-rejoin"}).auto_rejoin);
  CHECK(error_of([&] { parse({"--setup", "--remove", "--auto-rejoin"}); }) != "no error");
  CHECK(parse({"--setup", "--outage", "20s"}).outage == "20s");
  CHECK(parse({"--install", "--max-loss", "30s"}).max_loss.size() == 1);
  CHECK(parse({"--setup", "--max-loss", "1GB", "--max-loss", "30s"}).max_loss.size() == 2);
  CHECK(error_of([&] {
          parse({"--install", "--max-loss", "1GB,30s"});
        }).contains("requires --setup"));
  CHECK(error_of([&] { parse({"--setup", "-M", "1GB", "-M", "0"}); }).contains("two sizes"));
  CHECK(error_of([&] { parse({"--setup", "--outage", "5s"}); }).ends_with("between 8s and 1h"));
  CHECK(parse({"--once", "--once"}).mode == Options::Mode::once);
}

TEST_CASE("an abbreviation means what it meant in the first release that knew it") {
  using Mode = Options::Mode;
  const std::pair<const char*, Mode> known[] = {{"--s", Mode::status},
                                                {"--st", Mode::status},
                                                {"--o", Mode::once},

                                                {"--chec", Mode::check_config},
                                                {"--check-", Mode::check_config},
                                                {"--d", Mode::drain},
                                                {"--dr", Mode::drain},
                                                {"--e", Mode::example_config},
                                                {"--check-cl", Mode::check_cluster},
                                                {"--se", Mode::setup}};
  for (const auto& abbreviation : known) {
    CAPTURE(abbreviation.first);
    CHECK(parse({abbreviation.first}).mode == abbreviation.second);
  }
  CHECK(parse({"--h"}).help);
  CHECK(parse({"--repair", "rejoin", "--help"}).mode == Mode::repair);
  CHECK(parse({"--s", "--u", "http://n2"}).url == "http://n2");
  CHECK(parse({"--setup", "--r"}).remove);
  CHECK(parse({"--setup", "--ou", "20s"}).outage == "20s");
  // None of these was ever clear.
  for (const char* word : {"--l", "--lo", "--log", "--c", "--f", "--fo"}) {
    CAPTURE(word);
    CHECK(error_of([&] { parse({word, "x"}); }) == std::string("unknown option ") + word);
  }
}

TEST_CASE("only --found withdraws --lost, and not an empty variable in a script") {
  const State_Folder state;
  std::ofstream(state.path(alive_file)).flush();
  World world;
  world.look(make_facts(make_site(3)));
  Config config;
  config.state_directory = state.folder;
  const Served served(world, config);
  const std::string file = state.path("primgr.conf"), note = state.path(lost_note_file);
  std::ofstream(file) << "node_name = n1\nlisten = 127.0.0.1:" << served.port << "\n";
  for (const char* name : {"n2", "n3"}) world.states[name] = {202, R"({"state":"Standby"})", ""};
  world.pass(1s);
  const std::string command = program() + " --config " + file + " 2>&1 ";
  for (const char* names : {"$GONE", "\"$GONE\"", "\"$A $B\"", "$A,$B", "'' ', ,'", "--"}) {
    CAPTURE(names);
    const Ran refused = shell("GONE= A= B=; " + command + "--lost " + names);
    CHECK(refused.status == 64);
    CHECK(refused.output.find("use --found") != std::string::npos);
    CHECK_FALSE(std::filesystem::exists(note));
  }

  auto ran = std::async(std::launch::async, [&] { return shell(command + "--found"); });
  REQUIRE(eventually(10, [&] { return std::filesystem::exists(note); }));
  const auto told = parse_lost_note(read_file(note));
  REQUIRE(told);
  CHECK(told->names.empty());
  std::filesystem::remove(note);
  world.node.tell({*told});
  for (int i = 0; i < 3; ++i) world.pass(1s);
  const Ran done = ran.get();
  CAPTURE(done.output);
  CHECK(done.status == 0);
}

TEST_CASE("--url") {
  CHECK(parse_url("http://db1").address.port == 5999);
  CHECK_FALSE(parse_url("http://db1:80/").tls);
  CHECK(parse_url("https://[::1]:7").tls);
  CHECK(parse_url("https://[::1]:7").address.host == "::1");
  for (const char* url :
       {"", "db1:5999", "ftp://x", "http://", "http://a/b", "http://a:b", "http://u@h"}) {
    CAPTURE(url);
    CHECK_THROWS_AS(parse_url(url), Input_Error);
  }
}

TEST_SUITE_END();
