// The robot is an operator who knows nothing. It runs the first command that `primgr --status`
// prints, until the cluster is healthy. `make robot` plays the scenes of a directory (see
// robot_scene.hpp), and `make check` a few of them. `make robot SEED=7` breaks the cluster as the
// model checker does (prove/operator.hpp), and compares the first command.

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <iomanip>
#include <iostream>
#include <nlohmann/json.hpp>
#include <regex>

#include "base/text.hpp"
#include "prove/operator.hpp"
#include "tests/lab/robot_campaign.hpp"
#include "tests/lab/robot_cluster.hpp"
#include "tests/lab/robot_lifetime.hpp"

namespace robot {

namespace {

constexpr const char* own_scenes = "tests/lab/scenes";

// An operator arrives after the leases have expired, and so does not see what the nodes knew
// before the fault.
constexpr auto reaction_time = 6s;
// The rest are seconds for which the advice must stay the same. The robot then runs its command;
constexpr double reading_time = 1.5;
// or the command of an alternative, if the first step is to wait or has to be done by hand;
constexpr double patience_for_alternative = 25;
// or gives up. That a host is gone is certain after wal_receiver_timeout, which is a minute.
constexpr double patience = 100;
constexpr std::size_t most_commands = 12;

// The steps that --status advises.
struct Advice_Shown {
  std::string text;  // their reasons
  std::string gist;  // the same with the commands and without times, to tell whether it has changed
  bool starts_with_command = false;
  bool has_command = false;
};

Advice_Shown read_advice(const Scene_Cluster& cluster) {
  static const std::regex duration(R"(\b\d[\d.]*( (ms|s|min|h|bytes|kB|MB)\b)?)");
  const primgr::Json status = primgr::parse_json(cluster.status("--json"), 9);
  Advice_Shown advice;
  for (const primgr::Json& step : primgr::list_at(status, "steps")) {
    const std::string command = primgr::text_at(step, "command");
    const std::string why = primgr::text_at(step, "why");
    if (advice.text.empty()) advice.starts_with_command = !command.empty();
    advice.has_command = advice.has_command || !command.empty();
    advice.text += (advice.text.empty() ? "" : " Or: ") + why;
    advice.gist += primgr::text_at(step, "node") + command + std::regex_replace(why, duration, "");
  }
  return advice;
}

struct Outcome {
  std::string failure;  // empty: the cluster is as healthy as the scene expects
  std::string last_advice;
  std::vector<std::string> commands;
  std::optional<std::size_t> lost_rows;

  // A rejoin needs --yes too, but only a promotion may exceed --max-loss.
  bool has_accepted_loss() const {
    return std::ranges::any_of(commands, [](const std::string& text) {
      return text.find("--repair promote") != text.npos && text.ends_with(" --yes");
    });
  }
};

// What the manual says of advice that has no command. Empty: the advice is not such.
std::vector<Typed_Command> follow_manual(const std::string& advice,
                                         const std::vector<std::string>& nodes) {
  std::smatch found;
  // It was run before the archive was back.
  if (std::regex_search(advice, found, std::regex(R"(^On (\w+), the repair archive-wal failed)")))
    return {{"root", found[1], "primgr --repair archive-wal"}};
  if (!std::regex_search(advice, found, std::regex(R"(^Move ([0-9A-F]{8})\.history)"))) return {};
  const std::string timeline = found[1];
  std::vector<Typed_Command> commands = {
      {"postgres", nodes.front(),
       std::string("rm -rf {/run/lab/repository/archive/main/*,") + archive_directory + "}/" +
           timeline + "*"}};
  for (const std::string& node : nodes) {
    commands.push_back({"postgres", node,
                        "rm -f $(psql -XAtc 'SHOW data_directory')/pg_wal/" + timeline +
                            ".history; primgr --rehearse"});
  }
  return commands;
}

class Robot {
 public:
  // In a lifetime and in a round of the campaign, it also follows the manual.
  Robot(Scene_Cluster& cluster, const Scene& scene, bool is_lifetime = false)
      : cluster_(cluster), scene_(scene), is_lifetime_(is_lifetime) {}

  Outcome repair() {
    while (await_command()) {
      const std::string status = cluster_.status();
      const std::vector<std::string> lines = primgr::split(status, '\n');
      const auto line = std::ranges::find_if(
          lines, [](const std::string& text) { return parse_typed_command(text).has_value(); });
      if (line == lines.end()) continue;  // the advice has just changed
      const std::string command(primgr::trimmed(*line));
      if (outcome_.commands.size() == most_commands ||
          std::ranges::count(outcome_.commands, command) == 3) {
        outcome_.failure = "the commands do not help" + in_parentheses(outcome_.failure);
        break;
      }
      if (outcome_.commands.empty() && refusals_ == 0) std::cout << indented(status);
      run(command);
    }
    outcome_.lost_rows = cluster_.count_lost_rows();
    if (outcome_.failure.empty() && scene_.is_round_of_campaign)
      outcome_.failure = cluster_.audit(outcome_.has_accepted_loss());
    if (!outcome_.failure.empty() || !scene_.ends.empty()) std::cout << indented(cluster_.status());
    if (cluster_.had_two_write_servers()) outcome_.failure = "HAProxy had two servers for writes";
    return outcome_;
  }

 private:
  static std::string in_parentheses(const std::string& text) {
    return text.empty() ? "" : " (" + text + ")";
  }
  static std::string indented(const std::string& text) {
    return "      " + primgr::joined(primgr::split(text, '\n'), "\n      ") + "\n";
  }

  // Returns false if there is nothing more to run, because the cluster is healthy or because no
  // command is offered.
  bool await_command() {
    std::string gist;
    auto since = Steady::now();
    while (true) {
      outcome_.failure = cluster_.find_illness();
      const Advice_Shown advice = read_advice(cluster_);
      outcome_.last_advice = advice.text;
      if (std::exchange(gist, advice.gist) != advice.gist) since = Steady::now();
      const double unchanged = seconds_since(since);
      if (advice.starts_with_command && unchanged >= reading_time) return true;
      if (unchanged >= reading_time && unchanged < patience && work_by_hand(advice.text)) continue;

      if (!advice.starts_with_command && outcome_.failure.empty()) {
        if (cluster_.await_delayed_actions()) continue;
        outcome_.failure = find_unexpected_end(advice);
        if (outcome_.failure.empty()) return false;
      }
      if (advice.has_command && unchanged >= patience_for_alternative) return true;
      if (unchanged >= patience) return false;
      std::this_thread::sleep_for(unchanged < 10 ? 1500ms : 4s);
    }
  }

  // For a cluster that serves its clients. Empty: the scene may end here.
  std::string find_unexpected_end(const Advice_Shown& advice) const {
    if (scene_.ends.empty()) return cluster_.find_remaining_problems();
    if (!std::regex_search(advice.text, std::regex(scene_.ends)))
      return "the advice lacks \"" + scene_.ends + "\"";
    return primgr::joined(cluster_.find_failing_commands(), "; ");
  }

  bool work_by_hand(const std::string& advice) {
    if (!is_lifetime_ && !scene_.is_round_of_campaign) return false;
    const std::vector<Typed_Command> commands = follow_manual(advice, cluster_.remaining());
    if (commands.empty()) return false;
    std::cout << "  " << advice << '\n' << std::flush;
    for (const Typed_Command& command : commands) cluster_.type(command);
    std::this_thread::sleep_for(1500ms);
    return true;
  }

  void run(const std::string& command) {
    outcome_.commands.push_back(command);
    std::cout << "  " << outcome_.last_advice << "\n    " << command << '\n' << std::flush;
    const Ran ran = cluster_.type(parse_typed_command(command).value());
    // The timer of --auto-rejoin is at work, so this attempt does not count.
    if (is_lifetime_ && ran.output.find("another repair is running") != std::string::npos &&
        ++refusals_ < 30) {
      outcome_.commands.pop_back();
      std::this_thread::sleep_for(3s);
    }
    // The last line of a successful command is its result.
    const std::string shown = ran.status == 0
                                  ? ran.output.substr(ran.output.rfind('\n') + 1)
                                  : ran.output + "\nexit status " + std::to_string(ran.status);
    std::cout << indented(shown) << std::flush;
  }

  Scene_Cluster& cluster_;
  const Scene& scene_;
  bool is_lifetime_;
  int refusals_ = 0;
  Outcome outcome_;
};

// A row of the table of results.
struct Scene_Result {
  std::string scene;
  std::string result;
  std::size_t steps = 0;
  std::optional<std::size_t> lost_rows = std::nullopt;
  bool is_as_expected = false;
};

Scene_Result judge(const Scene& scene, const Outcome& outcome) {
  Scene_Result row{scene.name, scene.ends.empty() ? "healed" : "left to the operator",
                   outcome.commands.size(), outcome.lost_rows};
  if (!outcome.failure.empty()) row.result = outcome.failure + ". " + outcome.last_advice;
  row.is_as_expected = outcome.failure.empty() && outcome.lost_rows.has_value();
  const auto fail = [&](const std::string& why) {
    row.result = why + "; " + row.result;
    row.is_as_expected = false;
  };
  if (!scene.is_round_of_campaign && outcome.lost_rows > scene.rows) fail("too many rows are lost");
  const std::string first = outcome.commands.empty() ? "" : outcome.commands.front();
  if (!std::regex_search(first, std::regex(scene.begins))) {
    fail("the first command lacks \"" + scene.begins + "\"");
  }
  return row;
}

// Keeps the logs of a scene that has failed, also by an exception.
struct Log_Keeper {
  ~Log_Keeper() {
    if (!is_needed) return;
    const std::string directory =
        "build/logs-" + primgr::joined(primgr::split(scene.name, ' '), "-");
    cluster.save_logs(directory);
    std::cout << "  the logs are in " << directory << '\n';
  }

  const Scene_Cluster& cluster;
  const Scene& scene;
  bool is_needed = true;
};

// `options`: for `lab/lab up`.
Scene_Result play(const Scene& scene, const std::string& options) try {
  std::cout << scene.name << ": " << scene.description << '\n' << std::flush;
  Scene_Cluster cluster(scene, options);
  Log_Keeper logs{cluster, scene};
  cluster.apply_fault();
  std::this_thread::sleep_for(reaction_time);
  const auto is_broken = [&] {
    return !cluster.find_illness().empty() || !read_advice(cluster).text.empty();
  };
  if (!scene.is_round_of_campaign && !eventually(30, is_broken))
    return {scene.name, "not played: the fault has no effect"};
  Scene_Result result = judge(scene, Robot(cluster, scene).repair());
  logs.is_needed = !result.is_as_expected;
  return result;
} catch (const std::runtime_error& error) {
  return {scene.name, "not played: " + primgr::one_line(error.what())};
} catch (const doctest::detail::TestFailureException&) {
  // The other scenes are still worth their time.
  return {scene.name, "not played: the lab failed"};
}

// An application ends its prepared transactions sooner or later.
Typed_Command commit_old_transactions(const std::string& primary) {
  return {"postgres", primary,
          "psql -XAtc \"SELECT format('COMMIT PREPARED %L;', gid) FROM pg_prepared_xacts WHERE "
          "prepared < now() - interval '20 s'\" | psql -Xq"};
}

// Returns what has gone wrong; empty: nothing has. `played` counts the events that have passed.
std::string live(unsigned seed, long events, long& played) try {
  Lifetime life(seed);
  std::cout << life.scene.name << ": " << life.scene.description << '\n' << std::flush;
  Scene_Cluster cluster(life.scene, "");
  Log_Keeper logs{cluster, life.scene};
  cluster.apply_fault();
  std::string primary = "n1";
  for (; played < events; ++played) {
    const Life_Event event = life.draw_event(primary);
    std::cout << played + 1 << ". " << primgr::print_time() << " " << event.name << '\n'
              << std::flush;
    cluster.apply_fault();
    if (event.is_fault) std::this_thread::sleep_for(reaction_time);
    const Outcome outcome = Robot(cluster, life.scene, true).repair();
    if (!outcome.failure.empty())
      return event.name + ": " + outcome.failure + ". " + outcome.last_advice;
    const std::optional<primgr::Cluster_Status> quiet = cluster.await_quiet();
    if (!quiet) return event.name + ": --status raises an alarm:\n" + cluster.status();
    const std::string expected = event.successor.empty() ? primary : event.successor;
    primary = quiet->real_primary;
    if (!event.is_fault && primary != expected) return event.name + " has caused a failover";
    if (const std::string found = cluster.audit_losses(outcome.has_accepted_loss()); !found.empty())
      return event.name + ": " + found;
    cluster.type(commit_old_transactions(primary));
    if ((played + 1) % 10 != 0 && played + 1 != events) continue;
    for (const std::string& found : {cluster.audit_promises(false), cluster.audit_bounds()}) {
      if (!found.empty()) return "the audit finds: " + found;
    }
    std::cout << "  the audit has passed\n" << std::flush;
  }
  if (cluster.had_two_write_servers()) return "HAProxy had two servers for writes";
  logs.is_needed = false;
  return {};
} catch (const std::runtime_error& error) {
  return error.what();
} catch (const doctest::detail::TestFailureException&) {
  return "the lab failed";
}

void print_results(const std::vector<Scene_Result>& rows) {
  std::size_t width = 0;
  for (const Scene_Result& row : rows) width = std::max(width, row.scene.size());
  const auto print = [&](const std::string& scene, const std::string& steps,
                         const std::string& lost, const std::string& result) {
    std::cout << std::left << std::setw(static_cast<int>(width)) << scene << " | " << std::right
              << std::setw(5) << steps << " | " << std::setw(9) << lost << " | " << result << '\n';
  };
  std::cout << '\n';
  print("scene", "steps", "lost rows", "result");
  for (const Scene_Result& row : rows) {
    print(row.scene, std::to_string(row.steps),
          row.lost_rows ? std::to_string(*row.lost_rows) : "unknown", row.result);
  }
  std::cout << '\n' << std::flush;
}

void play_all(const std::vector<Scene>& scenes, const std::string& options) {
  if (!hosts_possible("the operator who types what --status prints")) return;
  std::vector<Scene_Result> rows;
  for (const Scene& scene : scenes) {
    rows.push_back(play(scene, options));
    std::cout << "  " << scene.name << ": " << rows.back().result << '\n' << std::flush;
  }
  print_results(rows);
  for (const Scene_Result& row : rows) {
    CHECK_MESSAGE(row.is_as_expected, row.scene, ": ", row.result);
  }
}

std::string variable_or(const char* name, const char* otherwise) {
  const char* const value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : otherwise;
}

// For `make robot`: each kind of cluster is made once, and then copied. Small WAL segments make
// the copies small, and let a scene fill a disk quickly. repmgr needs ssh to move other nodes.
void play_on_copies(const std::vector<Scene>& scenes) {
  const std::string cache = std::filesystem::absolute("build/robot-hosts");
  std::filesystem::create_directories(cache);
  shell("find " + shell_word(cache) + " -mindepth 1 -maxdepth 1 -mmin +180 -exec rm -r {} +");
  setenv("LAB_CACHE", cache.c_str(), 1);
  play_all(scenes, "--wal-segsize 1 --ssh --hosts " + shell_word(variable_or("HOSTS", "debian")));
}

}  // namespace

TEST_SUITE_BEGIN("lab");

TEST_CASE("who types what --status prints has a healthy cluster, after a crash") {
  play_all(read_scenes(own_scenes, "primary-killed"), "--hosts debian");
}

TEST_CASE("who types what --status prints has a healthy cluster, after a manual promotion") {
  play_all(read_scenes(own_scenes, "promoted-without-repmgr"), "--hosts debian");
}

TEST_CASE("who types what --status prints has a healthy cluster, after a veto") {
  play_all(read_scenes(own_scenes, "failover-vetoed"), "--hosts debian");
}

TEST_CASE("--status names the error of a failed rehearsal, and advises to correct it") {
  play_all(read_scenes(own_scenes, "rehearsal-fails"), "--hosts debian");
}

TEST_CASE("who types what --status prints has a healthy cluster, after two promotions at once") {
  play_all(read_scenes(own_scenes, "both-standbys-promoted"), "--hosts debian");
}

TEST_CASE("who types what --status prints has a healthy cluster, after the primary has lost WAL") {
  play_all(read_scenes(own_scenes, "primary-lost-wal"), "--hosts debian");
}

TEST_CASE(
    "who types what --status prints has a healthy cluster, after a failover and a full stop") {
  play_all(read_scenes(own_scenes, "all-stopped-after-failover"), "--hosts debian");
}

TEST_CASE("a failover works although the primary has failed in the middle of a WAL record") {
  play_all(read_scenes(own_scenes, "failure-within-record"), "--hosts debian");
}

TEST_CASE("a failover works although the standbys have a WAL record up to the end of a segment") {
  play_all(read_scenes(own_scenes, "failure-at-end-of-segment"), "--hosts debian");
}

TEST_CASE("a failover works although the archive ends in the middle of a WAL record") {
  play_all(read_scenes(own_scenes, "archive-ends-within-record"), "--hosts debian");
}

TEST_CASE("a failover works although the last WAL reaches the archive late") {
  play_all(read_scenes(own_scenes, "archive-gets-last-wal-late"), "--hosts debian");
}

TEST_CASE("a witness follows the failover after a switchover") {
  play_all(read_scenes(own_scenes, "witness-has-old-notice"), "--hosts debian --ssh");
}

TEST_CASE("a standby that notices the crash late follows past its partial record") {
  play_all(read_scenes(own_scenes, "standby-elects-late"), "--hosts debian");
}

TEST_CASE("--repair follow attaches a standby that waits for the rest of a long WAL record") {
  play_all(read_scenes(own_scenes, "archive-ends-within-long-record"), "--hosts debian");
}

TEST_CASE("robot: the scenes of a directory" * doctest::skip(std::getenv("ROBOT") == nullptr)) {
  const std::string words = variable_or("ROBOT", "all");
  play_on_copies(read_scenes(variable_or("SCENES", own_scenes), words == "all" ? "" : words));
}

TEST_CASE("repairs: a round of the campaign" * doctest::skip(std::getenv("ROUND") == nullptr)) {
  // conda-forge's servers cannot notify systemd, as Red Hat's unit expects.
  const bool is_debian_only = std::getenv("LAB_PGBIN") != nullptr;
  play_all({draw_repair_scene(static_cast<unsigned>(from_environment("ROUND", 0)), is_debian_only)},
           "--ssh");
}

TEST_CASE("lifetime: one cluster" * doctest::skip(std::getenv("LIFETIME") == nullptr)) {
  REQUIRE(hosts_possible("a lifetime"));
  const auto seed = static_cast<unsigned>(from_environment("LIFETIME", 0));
  const long events = from_environment("EVENTS", 35);
  long played = 0;
  const std::string failure = live(seed, events, played);
  std::cout << "seed " << seed << ": " << played << " of " << events << " events have passed"
            << (failure.empty() ? "" : "; then " + primgr::one_line(failure)) << '\n'
            << std::flush;
  CHECK_MESSAGE(failure.empty(), failure);
}

TEST_CASE("robot: what the model draws" * doctest::skip(std::getenv("SEED") == nullptr)) {
  const auto seed = static_cast<unsigned>(from_environment("SEED", 0));
  const primgr::prove::Drawn_Faults drawn = primgr::prove::draw_faults(seed);
  Scene scene;
  scene.name = "seed " + std::to_string(seed);
  scene.description = drawn.what;
  scene.up = seed % 2 == 1 ? "--no-repmgrd --nodes 2 --witness --names n1,n2,n3" : "--no-repmgrd";
  scene.fault = drawn.lines;
  scene.begins = std::regex_replace(drawn.first, std::regex(R"([^\w -])"), R"(\$&)");
  play_on_copies({scene});
}

TEST_SUITE_END();

}  // namespace robot
