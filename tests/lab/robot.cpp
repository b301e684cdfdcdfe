// The robot is an operator who knows nothing. It runs the first command that `primgr --status`
// prints, until the cluster is healthy. `make robot` plays the scenes of a directory (see
// robot_scene.hpp), and CI a few of them. `make robot SEED=7` breaks the cluster as the
// model checker does (prove/operator.hpp), and compares the first command.

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <iomanip>
#include <iostream>
#include <regex>

#include "base/text.hpp"
#include "prove/operator.hpp"
#include "tests/lab/robot_campaign.hpp"
#include "tests/lab/robot_cluster.hpp"
#include "tests/lab/robot_ending.hpp"
#include "tests/lab/robot_lifetime.hpp"
#include "tests/lab/robot_operator.hpp"
#include "tests/monitoring_rule.hpp"

namespace robot {

namespace {

constexpr const char* own_scenes = "tests/lab/scenes";

// An operator arrives after the leases have expired, and so does not see what the nodes knew
// before the fault.
constexpr auto reaction_time = 6s;

std::string title(const Scene& scene) {
  return scene.name + " (" + level_name(scene.level) + ")";
}

// A row of the table of results.
struct Scene_Result {
  std::string scene;
  std::string result;
  std::size_t steps = 0;
  std::optional<std::size_t> lost_rows = std::nullopt;
  bool is_as_expected = false;
};

Scene_Result judge(const Scene& scene, const Outcome& outcome) {
  Scene_Result row{title(scene), scene.ends.empty() ? "healed" : "left to the operator",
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
    const std::string directory = "build/logs-" +
                                  primgr::joined(primgr::split(scene.name, ' '), "-") +
                                  (scene.level == Level::health_check ? "-health-check" : "");
    cluster.save_logs(directory);
    std::cout << "  the logs are in " << directory << '\n';
  }

  const Scene_Cluster& cluster;
  const Scene& scene;
  bool is_needed = true;
};

// Whether the daemon that answers --status has the same verdict in its metrics, if any answers.
bool exports_verdict(const Scene_Cluster& cluster) {
  const primgr::Cluster_Status status = cluster.read_status();
  // A daemon that does not know the other nodes exports none.
  if (!status.verdict || status.nodes().size() < 2) return true;
  const Ran metrics = cluster.type({"root", status.from, "curl -s localhost:5999/metrics"});
  return shows_verdict(metrics.output, *status.verdict);
}

// `options`: for `lab/lab up`.
Scene_Result play(const Scene& scene, const std::string& options) try {
  std::cout << scene.name << ": (" << level_name(scene.level) << ") " << scene.description << '\n'
            << std::flush;
  Scene_Cluster cluster(scene, options);
  Log_Keeper logs{cluster, scene};
  cluster.apply_fault();
  if (!scene.ends_with_crash) std::this_thread::sleep_for(reaction_time);
  const bool must_be_broken = !scene.is_round_of_campaign && !scene.ends_with_crash;
  const auto is_broken = [&] { return !cluster.find_illness().empty() || has_advice(cluster); };
  if (must_be_broken && !eventually(30, is_broken))
    return {title(scene), "not played: the fault has no effect"};
  if (must_be_broken && !eventually(20, [&] { return exports_verdict(cluster); }))
    return {title(scene), "the metrics lack the verdict"};
  Scene_Result result = judge(scene, scene.ends_with_crash ? crash_when_healthy(cluster, scene)
                                                           : follow_advice(cluster, scene));
  logs.is_needed = !result.is_as_expected;
  return result;
} catch (const std::runtime_error& error) {
  return {title(scene), "not played: " + primgr::one_line(error.what())};
} catch (const doctest::detail::TestFailureException&) {
  // The other scenes are still worth their time.
  return {title(scene), "not played: the lab failed"};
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
    const Outcome outcome = follow_advice(cluster, life.scene, true);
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
    std::cout << "  " << title(scene) << ": " << rows.back().result << '\n' << std::flush;
  }
  print_results(rows);
  for (const Scene_Result& row : rows) {
    CHECK_MESSAGE(row.is_as_expected, row.scene, ": ", row.result);
  }
}

void play_own_scene(const std::string& name, Level level, const std::string& options = "") {
  play_all(read_scenes(own_scenes, name, level), "--hosts debian " + options);
}

std::string variable_or(const char* name, const char* otherwise) {
  const char* const value = std::getenv(name);
  return value != nullptr && *value != '\0' ? value : otherwise;
}

std::optional<Level> selected_level() {
  return parse_level(variable_or("LEVEL", ""));
}

// For `make robot`: each kind of cluster is made once, and then copied. Small WAL segments make
// the copies small, and let a scene fill a disk quickly. repmgr needs ssh to move other nodes.
void play_on_copies(std::vector<Scene> scenes) {
  for (Scene& scene : scenes) {
    if (scene.level == Level::health_check) scene.up += " --custom";
  }
  const std::string cache = std::filesystem::absolute("build/robot-hosts");
  std::filesystem::create_directories(cache);
  shell("find " + shell_word(cache) + " -mindepth 1 -maxdepth 1 -mmin +180 -exec rm -r {} +");
  setenv("LAB_CACHE", cache.c_str(), 1);
  play_all(scenes, "--wal-segsize 1 --ssh --hosts " + shell_word(variable_or("HOSTS", "debian")));
}

}  // namespace

TEST_SUITE_BEGIN("lab");

TEST_CASE("with only the health check, writes resume by themselves after a crash in a bulk load") {
  play_own_scene("crash-during-bulk-load", Level::health_check);
}

TEST_CASE("who types what --status prints has a healthy cluster, after a manual promotion" *
          doctest::test_suite("lab-long")) {
  play_own_scene("promoted-without-repmgr", Level::managed);
}

TEST_CASE("with only the health check, a stale standby is not promoted" *
          doctest::test_suite("lab-long")) {
  play_own_scene("failover-across-broken-link", Level::health_check);
}

TEST_CASE("who types what --status prints has a healthy cluster, after a veto" *
          doctest::test_suite("lab-long")) {
  play_own_scene("failover-vetoed", Level::managed);
}

TEST_CASE("--status names the error of a failed rehearsal, and advises to correct it" *
          doctest::test_suite("lab-release")) {
  play_own_scene("rehearsal-fails", Level::managed);
}

TEST_CASE("who types what --status prints has a healthy cluster, after two promotions at once" *
          doctest::test_suite("lab-long")) {
  play_own_scene("both-standbys-promoted", Level::managed);
}

TEST_CASE("who types what --status prints has a healthy cluster, after the primary has lost WAL" *
          doctest::test_suite("lab-long")) {
  play_own_scene("primary-lost-wal", Level::managed);
}

TEST_CASE("a host that is restored from a snapshot after a switchover gets every commit back" *
          doctest::test_suite("lab-long")) {
  play_own_scene("snapshot-restored", Level::managed, "--ssh");
}

TEST_CASE("who types what --status prints has a healthy cluster, after a failover and a full stop" *
          doctest::test_suite("lab-long")) {
  play_own_scene("all-stopped-after-failover", Level::managed);
}

TEST_CASE("a failover works although the primary has failed in the middle of a WAL record") {
  play_own_scene("failure-within-record", Level::managed);
}

TEST_CASE("a failover works although the standbys have a WAL record up to the end of a segment" *
          doctest::test_suite("lab-release")) {
  play_own_scene("failure-at-end-of-segment", Level::managed);
}

TEST_CASE("a failover works although the archive ends in the middle of a WAL record" *
          doctest::test_suite("lab-long")) {
  play_own_scene("archive-ends-within-record", Level::health_check);
}

TEST_CASE("a repmgrd that follows before the promotion is registered needs no restart" *
          doctest::test_suite("lab-release")) {
  play_own_scene("repmgrd-follows-early", Level::health_check);
}

TEST_CASE("a standby that follows before the promotion is registered skips its partial record" *
          doctest::test_suite("lab-release")) {
  play_own_scene("standby-follows-early-from-archive", Level::health_check);
}

TEST_CASE("a script that follows before the promotion is registered gets past a partial record" *
          doctest::test_suite("lab-release")) {
  play_own_scene("standby-follows-early-by-script", Level::health_check);
}

TEST_CASE("a failover works although the last WAL reaches the archive late" *
          doctest::test_suite("lab-release")) {
  play_own_scene("archive-gets-last-wal-late", Level::managed);
}

TEST_CASE("without the fallback of follow_command, --status warns, and then advises the follow" *
          doctest::test_suite("lab-release")) {
  play_own_scene("follow-without-fallback", Level::health_check);
}

TEST_CASE("a witness follows the failover after a switchover" *
          doctest::test_suite("lab-release")) {
  play_own_scene("witness-has-old-notice", Level::managed, "--ssh");
}

TEST_CASE("a witness follows a failover whose notice its repmgrd does not read" *
          doctest::test_suite("lab-long")) {
  play_own_scene("witness-ignores-notice", Level::managed, "--ssh");
}

TEST_CASE("a standby that notices the crash late follows past its partial record" *
          doctest::test_suite("lab-release")) {
  play_own_scene("standby-elects-late", Level::managed);
}

TEST_CASE("--repair follow attaches a standby that waits for the rest of a long WAL record" *
          doctest::test_suite("lab-release")) {
  play_own_scene("archive-ends-within-long-record", Level::health_check);
}

TEST_CASE("a primary that does not listen at its address is replaced" *
          doctest::test_suite("lab-release")) {
  play_own_scene("primary-does-not-listen", Level::managed);
}

TEST_CASE("a primary whose postmaster hangs is not replaced while its sessions commit" *
          doctest::test_suite("lab-long")) {
  play_own_scene("postmaster-hangs-under-load", Level::managed);
}

TEST_CASE("a primary that the standbys cannot reach is not replaced while clients commit on it" *
          doctest::test_suite("lab-long")) {
  play_own_scene("primary-in-use-behind-firewall", Level::managed);
}

TEST_CASE("a repmgrd that has reconnected to its primary without registering is restarted" *
          doctest::test_suite("lab-release")) {
  play_own_scene("repmgrd-unregistered", Level::health_check);
}

TEST_CASE("the veto of --max-loss outlasts a reboot of the witness" *
          doctest::test_suite("lab-long")) {
  play_own_scene("witness-reboots-during-veto", Level::managed);
}

TEST_CASE("the printed lines end the outage that different timings have caused" *
          doctest::test_suite("lab-release")) {
  play_own_scene("timing-shorter-in-failover", Level::health_check);
}

TEST_CASE("a crash at the first HEALTHY after a minor upgrade causes a failover" *
          doctest::test_suite("lab-release")) {
  play_own_scene("routine-minor-upgrade", Level::health_check);
}

TEST_CASE("a crash at the first HEALTHY after a switchover causes a failover" *
          doctest::test_suite("lab-release")) {
  play_own_scene("routine-switchover", Level::managed, "--ssh");
}

TEST_CASE("robot: the scenes of a directory" * doctest::skip(std::getenv("ROBOT") == nullptr)) {
  const std::string words = variable_or("ROBOT", "all");
  play_on_copies(read_scenes(variable_or("SCENES", own_scenes), words == "all" ? "" : words,
                             selected_level()));
}

TEST_CASE("repairs: a round of the campaign" * doctest::skip(std::getenv("ROUND") == nullptr)) {
  // conda-forge's servers cannot notify systemd, as Red Hat's unit expects.
  const bool is_debian_only = std::getenv("LAB_PGBIN") != nullptr;
  const auto seed = static_cast<unsigned>(from_environment("ROUND", 0));
  play_all({draw_repair_scene(seed, is_debian_only, selected_level())}, "--ssh");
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
  scene.level = selected_level().value_or(Level::managed);
  scene.fault = drawn.lines;
  scene.begins = std::regex_replace(drawn.first, std::regex(R"([^\w -])"), R"(\$&)");
  play_on_copies({scene});
}

TEST_SUITE_END();

}  // namespace robot
