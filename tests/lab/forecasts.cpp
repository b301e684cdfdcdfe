// Whether the forecast of a failover comes true: it is read, the primary fails while a client
// writes, and what happens is compared. `make forecasts` tries all set-ups, `make check` the first
// ones.

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdlib>
#include <nlohmann/json.hpp>

#include "base/json.hpp"
#include "tests/lab/lab.hpp"
#include "tests/lab/row_writers.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

enum Failure { crash, lost_host };

struct Setup {
  const char* name;
  const char* up;
  std::vector<const char*> change = {};  // verbs of lab/lab
  // In the conninfo of each node, as repmgr.nodes has it.
  const char* limits = "connect_timeout=2 tcp_user_timeout=3000";
  const char* synchronous = "";  // synchronous_standby_names of each node
  const char* outage = "";       // for `primgr --setup --outage`, on each node
  const char* depends_on = "";   // the setting whose effect the estimate cannot know
  // Seconds of the estimate for a lost host, which repmgrd skips if both standbys look for each
  // other's WAL receiver at the same moment.
  double possible_wait = 0;
};

const char* const defaults =
    "--repmgr-set reconnect_attempts=6 --repmgr-set reconnect_interval=10 "
    "--repmgr-set monitor_interval_secs=2";

// Fast, unless a set-up has times of its own: the last line counts.
const char* const hosts =
    "--hosts debian --repmgr-set reconnect_attempts=2 --repmgr-set reconnect_interval=1 "
    "--repmgr-set monitor_interval_secs=1 ";

const Setup setups[] = {
    {.name = "--outage 8s", .up = "", .outage = "8s"},
    {"repmgrd is paused", "", {"repmgr n1 service pause"}},
    // Those above are a part of `make check`.
    {"every repmgrd runs", ""},
    {"no repmgrd runs", "--no-repmgrd"},
    {"repmgr's defaults", defaults},
    {.name = "--outage 11s", .up = "", .outage = "11s"},
    {.name = "--outage 15s", .up = "", .outage = "15s"},
    {.name = "--outage 30s", .up = "", .outage = "30s"},
    {.name = "--outage 8s with a witness", .up = "--nodes 2 --witness", .outage = "8s"},
    {.name = "the tolerant timing", .up = "--timing tolerant", .outage = "15s"},
    {.name = "the tolerant timing with a witness and --outage 8s",
     .up = "--timing tolerant --nodes 2 --witness",
     .outage = "8s"},
    {"no attempt", "--repmgr-set reconnect_attempts=0"},
    {"promote_delay", "--repmgr-set promote_delay=15"},
    {"failover_delay", "--repmgr-set failover_delay=15"},
    {"reconnect_loop_sync",
     "--repmgr-set reconnect_loop_sync=on --repmgr-set reconnect_interval=10"},
    {"promote_check_interval",
     "--repmgr-set promote_check_interval=12",
     {"on n2 root 'sed -i /^service_promote_command/d /etc/repmgr.conf'", "repmgrd n2 restart"}},
    {.name = "standby_disconnect_on_failover",
     .up = "--repmgr-set standby_disconnect_on_failover=on",
     .possible_wait = 30},
    {.name = "sibling_nodes_disconnect_timeout",
     .up = "--repmgr-set standby_disconnect_on_failover=on "
           "--repmgr-set sibling_nodes_disconnect_timeout=8",
     .possible_wait = 8},
    {"standby_disconnect_on_failover with a witness",
     "--nodes 2 --witness --repmgr-set standby_disconnect_on_failover=on"},
    {.name = "failover_validation_command",
     .up = "--repmgr-set \"failover_validation_command='sleep 8'\"",
     .depends_on = "failover_validation_command"},
    {.name = "a short primary_notification_timeout",
     .up = "--repmgr-set promote_delay=8 --repmgr-set primary_notification_timeout=3",
     .depends_on = "primary_notification_timeout"},
    {"one attempt", "--repmgr-set reconnect_attempts=1"},
    {"a long monitor_interval_secs",
     "--repmgr-set monitor_interval_secs=8 --repmgr-set reconnect_interval=10"},
    // The lab's own primary_notification_timeout would be over before the promotion.
    {"a long connect_timeout",
     "--repmgr-set primary_notification_timeout=60",
     {},
     "connect_timeout=5 tcp_user_timeout=5000"},
    {"no connect_timeout", "", {}, "tcp_user_timeout=3000"},
    {"a consensus that fits",
     "--repmgr-set primary_visibility_consensus=true --repmgr-set reconnect_interval=4"},
    {"connections are tried", "--repmgr-set connection_check_type=connection"},
    {"a query is tried", "--repmgr-set connection_check_type=query"},
    {"monitoring_history", "--repmgr-set monitoring_history=yes"},
    {"five nodes", "--nodes 5"},
    {.name = "each node waits for one of the others", .up = "", .synchronous = "n1, n2, n3"},
    {.name = "each node waits for n2", .up = "", .synchronous = "n2"},
    {.name = "each node waits for two", .up = "", .synchronous = "ANY 2 (n1, n2, n3)"},
    {.name = "each node waits for n2, but synchronous_commit is local",
     .up = "--postgres-set synchronous_commit=local",
     .synchronous = "n2"},
    {"repmgrd is stopped on n2 of five", "--nodes 5", {"repmgrd n2 stop"}},
    {"repmgrd is killed on n2 of five", "--nodes 5", {"repmgrd n2 kill"}},
    {"repmgrd is stopped on n2", "", {"repmgrd n2 stop"}},
    {"repmgrd is stopped on n1", "", {"repmgrd n1 stop"}},
    {"repmgrd is stopped on both standbys", "", {"repmgrd n2 stop", "repmgrd n3 stop"}},
    {"repmgrd is paused on n2", "", {"psql n2 -c 'SELECT repmgr.repmgrd_pause(true)'"}},
    {"repmgrd is paused on n3", "", {"psql n3 -c 'SELECT repmgr.repmgrd_pause(true)'"}},
    {"n2 has priority 0",
     "",
     {"psql n1 -c 'UPDATE repmgr.nodes SET priority = 0 WHERE node_id = 2'", "repmgrd n2 restart",
      "repmgrd n3 restart"}},
    // With this setting, --setup would not have started repmgrd.
    {"failover = manual",
     "",
     {"on n1 root 'sed -i /^failover=/s/automatic/manual/ /etc/repmgr.conf'",
      "on n2 root 'sed -i /^failover=/s/automatic/manual/ /etc/repmgr.conf'",
      "on n3 root 'sed -i /^failover=/s/automatic/manual/ /etc/repmgr.conf'", "repmgrd n1 restart",
      "repmgrd n2 restart", "repmgrd n3 restart"}},
    {"n2 replays late",
     "",
     {"psql n2 -c \"ALTER SYSTEM SET recovery_min_apply_delay = '10min'\"", "restart n2"}},
    {"n3 replays late",
     "",
     {"psql n3 -c \"ALTER SYSTEM SET recovery_min_apply_delay = '10min'\"", "restart n3"}},
    {"a firewall between the standbys", "", {"cut n2 n3"}},
    {"two nodes", "--nodes 2"},
    {"two nodes and a witness", "--nodes 2 --witness"},
    {"a witness elsewhere", "--site east:2 --witness west"},
    {"two sites", "--site east:1 --site west:2"},
    {"n3 is stopped", "", {"stop n3"}},
    {"a row is inactive",
     "",
     {"psql n1 -c 'UPDATE repmgr.nodes SET active = false WHERE node_id = 2'"}},
};

struct Outage {
  std::string next;  // the node that takes the first row after the failure; "nobody"
  double seconds;    // from when the failure had certainly happened
  double slack = 0;  // how much earlier it may have happened
};
Outage fail(const Lab& lab, Failure failure, double patience) {
  lab.run("prefer");
  const double begun = seconds_now();
  lab.run(failure == crash ? "kill n1" : "cut n1");
  const double failed = seconds_now();
  if (failure == lost_host) lab.run("kill n1");
  // Not before: with rows under way, the standby that received more is promoted, and not n2.
  const Row_Writers writers(lab.hub());
  Outage found{"nobody", 0};
  eventually(patience, [&] {
    for (const std::string& node : lab.nodes()) {
      const auto first = writers.first_after(lab.address(node), failed);
      if (first) found = {node, *first - failed, failed - begun};
    }
    return found.next != "nobody";
  });
  // A commit that waits for a lost synchronous standby would keep the writers from ending.
  if (found.next == "nobody") {
    for (const std::string& node : lab.nodes()) lab.attempt("kill " + node);
  }
  return found;
}

// The entry of n1's site in /cluster.
Json site_of_n1(const Lab& lab) {
  Json site;
  const Json cluster = Json::parse(lab.ask("n1", "/cluster").body);
  for (const Json& each : cluster["sites"]) {
    if (site.is_null() || each["site"] == lab.conf("n1", "site")) site = each;
  }
  return site;
}

// A node does not know that for a minute after its query has timed out, as on busy processors.
bool knows_whether_repmgrd_runs(const Json& node) {
  return at(node, "database") != "up" || at(at(node, "repmgr"), "running").is_boolean();
}

// Returns whether somebody was to take over.
bool compare(const Setup& setup, Failure failure) {
  const std::string name = std::string(setup.name) + (failure ? ", lost host" : ", crash");
  CAPTURE(name);
  const Lab lab(std::string(hosts) + setup.up);
  lab.run("write 'CREATE TABLE written (n bigint PRIMARY KEY)'");
  for (const std::string& node : lab.nodes()) {
    if (*setup.outage)
      lab.run("on " + node + " root 'primgr --setup --outage " + setup.outage + "'");
  }
  lab.sql("n1",
          "UPDATE repmgr.nodes SET conninfo = regexp_replace(conninfo, 'connect_timeout=.*', '" +
              std::string(setup.limits) + "')");
  for (const std::string& node : lab.nodes()) {
    if (node != "n1" && std::string(setup.up) != "--no-repmgrd")
      lab.run("repmgrd " + node + " restart");
    if (!*setup.synchronous) continue;
    lab.run("psql " + node + " -qc \"ALTER SYSTEM SET synchronous_standby_names = '" +
            setup.synchronous + "'\" -c 'SELECT pg_reload_conf()'");
  }
  for (const char* change : setup.change) lab.run(change);
  REQUIRE(lab.answers("n1", 200));
  std::this_thread::sleep_for(12s);  // what is late must be seen to be late
  Json site;
  REQUIRE(eventually(150, [&] {
    site = site_of_n1(lab);
    return std::all_of(site["nodes"].begin(), site["nodes"].end(), knows_whether_repmgrd_runs);
  }));
  const Json& said = site["failover"];
  const Json& candidates = said["candidates"];
  const std::string promotes = text_at(said, "promotes");
  const bool works = said["works"] == true &&
                     std::find(candidates.begin(), candidates.end(), promotes) != candidates.end();
  const auto seconds = number_at(said, failure ? "lostHostSeconds" : "promotionSeconds");
  const Outage found = fail(lab, failure, works ? 2 * seconds.value_or(60) + 20 : 30);
  MESSAGE(name << ": said: " << (works ? promotes : "nobody") << ", " << seconds.value_or(0)
               << " s (" << text_at(said, "summary") << " " << said["problems"].dump()
               << "); happened: " << found.next << ", " << found.seconds << " s");
  CHECK(found.next == (works ? promotes : "nobody"));
  CHECK(said["dependsOn"] == (*setup.depends_on ? Json::array({setup.depends_on}) : Json::array()));
  if (works) CHECK(seconds.has_value() == !*setup.depends_on);
  if (works && seconds) {
    constexpr double chance = 1;  // when repmgrd looks, and what else the machine does
    CHECK(found.seconds < *seconds * 4 / 3 + chance);
    const double shortest = *seconds - (failure == lost_host ? setup.possible_wait : 0);
    CHECK(found.seconds + found.slack > shortest * 2 / 3 - chance);
  }
  return works;
}

}  // namespace

TEST_CASE(
    "forecasts: no node may be lost if child_nodes_disconnect_command then stops the primary" *
    doctest::skip(!getenv("FORECASTS") || getenv("FORECASTS")[0] != '1')) {
  if (!lab_possible("forecasts")) return;
  const Lab lab(
      std::string(hosts) +
      "--repmgr-set \"child_nodes_disconnect_command='repmgr node service --action=stop'\""
      " --repmgr-set child_nodes_connected_min_count=2"
      " --repmgr-set child_nodes_disconnect_timeout=2");
  CHECK(eventually(150, [&] {
    const Json said = site_of_n1(lab)["failover"];
    return said["candidates"].size() == 2 && said["losses"] == 0 &&
           text_at(said, "summary").find("child_nodes_disconnect_command") != std::string::npos;
  }));
  // repmgrd runs the command only for a child node that it has seen attached, as it does at its
  // start.
  lab.run("on n1 root ': >/var/log/postgresql/repmgrd.log'");
  lab.run("repmgrd n1 restart");
  REQUIRE(eventually(60, [&] {
    return lab.attempt("on n1 root 'grep -q \"n3.*is attached\" /var/log/postgresql/repmgrd.log'")
               .status == 0;
  }));
  lab.run("stop n3");
  CHECK(lab.answers("n1", 503, "/state", 60));
}
// FORECASTS=2/4: the second of four parts, which can run side by side.
TEST_CASE("forecasts: each set-up" * doctest::skip(!getenv("FORECASTS"))) {
  if (!lab_possible("forecasts")) return;
  unsigned part = 1, parts = 1;
  sscanf(getenv("FORECASTS"), "%u/%u", &part, &parts);
  for (std::size_t i = part - 1; i < std::size(setups); i += parts) {
    if (compare(setups[i], crash)) compare(setups[i], lost_host);
  }
}

TEST_SUITE_END();
