// The page in a browser.

#include <doctest/doctest.h>

#include <atomic>
#include <nlohmann/json.hpp>

#include "base/json.hpp"
#include "base/time.hpp"
#include "tests/lab/browser.hpp"
#include "tests/lab/lab.hpp"
#include "tests/served.hpp"
#include "tests/settled_nodes.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

const std::string n1 = "[data-node=n1]", n2 = "[data-node=n2]", n3 = "[data-node=n3]";

void check_healthy_cluster(const Lab& lab, Browser& page) {
  page.open("http://" + lab.address("n2") + ":5999/");
  page.shows("h1", "Healthy");
  page.shows("#summary", "n1 accepts writes, and a standby is ready for a manual failover.");
  page.shows("#seen", "Live, seen from n2 at ");
  CHECK(page.title() == "Healthy, primary n1 - primgr");
  CHECK(page.texts("main h2") == std::vector<std::string>{"Site default"});
  CHECK(page.texts("li h3") ==
        std::vector<std::string>{"n1\nPrimary", "n2\nStandby", "n3\nStandby"});
  CHECK(page.text("#stale").empty());
  page.shows(n1, "Votes: 3 of 3, 2 needed");
  page.shows(n1, "Attached standbys: n2, n3");
  page.shows(n1, "Role\nprimary");
  page.shows(n2, "Upstream\n" + lab.address("n1"));
  page.shows(n2, "Replay lag\n0 B");
  page.shows(n2, "timeline 1");
  page.shows("#remarks", "If n1 fails: n2 and n3 can take over.");
  page.shows("#balancers summary", "Load balancers: 1");
  page.type("#balancers summary", "\ue007");
  page.shows("#balancers tbody", "postgres_write n1 OPTIONS /state");
  page.shows("#legend", "Unreachable");
  // The votes are unfolded by keyboard. They stay so, with the focus, when the page is updated.
  CHECK(page.text(n1 + " tbody").empty());
  page.type(n1 + " summary", "\ue007");
  page.shows(n1 + " thead", "Voter Vote Age Lease left");
  page.shows_new_answer();
  CHECK(count(page.text(n1 + " tbody"), "counts") == 3);
  CHECK(page.run("return document.activeElement.textContent") == "Votes: 3 of 3, 2 needed");
  CHECK(page.console_messages() == "");
  page.screenshot("page-before");
}

void check_failover(const Lab& lab, Browser& page) {
  lab.run("kill n1");
  page.shows("h1", "No primary");
  page.shows(n1 + " h3", "Down");
  page.shows(n1 + " .problem", "is not running");
  page.shows(n2, " stale");
  page.shows("#summary", "No node accepts writes.");
  page.shows("#told", "No primary");
  lab.run("primgr n1 stop");
  page.shows(n1 + " h3", "Unreachable");
  page.shows(n1 + " .problem", "connection refused at ");
  page.shows(n1, "Last seen\nDown, ");
  CHECK(page.title() == "No primary - primgr");
  page.screenshot("page-during");

  lab.run("promote n2");
  lab.run("follow n3");
  page.shows("h1", "Degraded");
  page.shows("#overview tbody", "n1 old primary");
  page.shows(n2 + " h3", "Primary");
  page.shows(n2, "timeline 2");
  page.shows(n2, "Votes: 2 of 3, 2 needed");
  CHECK(page.text(n2 + " .problem").empty());  // n1's own problem explains the missing vote
  page.shows(n3, "Replay lag\n0 B");
  page.shows("#summary", "n2 accepts writes, but one more failure could stop them.");
  CHECK(page.title() == "Degraded, primary n2 - primgr");
  page.screenshot("page-after");
}

// What the strips of a node show, oldest first: the states, then the marks of handovers.
std::string strip_of(Browser& page, const std::string& node) {
  const Json shown = page.run(
      "const strip = document.querySelector('" + node +
      " .strip'), drawn = [...strip.querySelectorAll('rect')];"
      "return [...drawn.sort((a, b) => parseFloat(a.dataset.key) - parseFloat(b.dataset.key))"
      ".map(rect => rect.getAttribute('class')), ...strip.querySelectorAll('line')]"
      ".map(part => typeof part === 'string' ? part : 'handover').join(' ')");
  return shown.is_string() ? shown.get<std::string>() : shown.dump();
}

// After the failover: on the strips, by keyboard, in the table, and for the site.
void check_history(const Lab& lab, Browser& page) {
  const auto ends_with = [&](const std::string& node, const std::string& what) {
    std::string shown;
    const bool found =
        eventually(10, [&] { return (shown = strip_of(page, node)).ends_with(what); });
    CHECK_MESSAGE(found, node << " has " << shown);
  };
  ends_with(n1, "Primary Down");  // as it told before it ended
  ends_with(n2, " Primary handover");
  ends_with(n3, "Standby");
  page.shows("#history .outage", ", until n2 became the primary");
  page.shows("#missing", "The history of n1 after ");
  CHECK(page.text(n2 + " .strip text") != "");

  page.run("document.querySelector('" + n2 + " .strip').focus()");
  page.shows(n2 + " dl + p", "Primary, from ");
  page.shows(n2 + " dl + p", "took over in ");
  page.screenshot("page-history");
  // On paper it is light, and the strips keep their colours.
  page.print("page-history");
  CHECK(page.run("return getComputedStyle(document.body).backgroundColor") == "rgb(244, 245, 247)");
  CHECK(page.run("return getComputedStyle(document.querySelector('.strip')).printColorAdjust") ==
        "exact");
  const std::string position = "return +document.activeElement.getAttribute('aria-valuenow')";
  const int last = page.run(position).get<int>();
  page.type(n2 + " .strip", "\ue012");  // the left arrow
  page.shows(n2 + " dl + p", ", from ");
  CHECK(page.run(position) == last - 1);
  CHECK(page.run("return document.activeElement.getAttribute('aria-valuetext')") ==
        page.text(n2 + " dl + p"));
  page.run("document.activeElement.blur()");
  CHECK(page.text(n2 + " dl + p").empty());
  page.shows("#history .Primary", "took over in ");

  // The same in a terminal.
  const std::string text = lab.run_primgr("n3", "--history").output;
  CAPTURE(text);
  CHECK(text.find("| no primary |") < text.find("until n2 became the primary"));
  CHECK(text.find("; took over in ") != text.npos);
  CHECK(text.contains("is missing, because it is unreachable"));
}

// A page that comes by plain HTTP from another host has no navigator.clipboard.
void check_copy(Browser& page) {
  REQUIRE(page.run("return isSecureContext") == false);
  page.shows("#steps .command code", "primgr");
  page.run("addEventListener('copy', () => window.copied = String(getSelection()))");
  page.click("#steps button");
  page.shows("#told", "Copied");
  CHECK(page.run("return window.copied") == page.text("#steps .command code"));
}

// The primgr that serves the page ends, starts, and hangs.
void check_own_node(const Lab& lab, Browser& page) {
  lab.run("primgr n2 stop");
  page.shows("#stale", "Not live: last answer ");
  page.shows("#stale", " s ago (no connection to primgr)");
  page.shows("#seen", "Last seen from n2 at ");
  CHECK(page.title() == "Not live - primgr");
  CHECK(page.text("h1") == "Not live");
  CHECK(page.text("#summary") + page.text("#next") == "");
  CHECK(page.run("return document.querySelector('#stale a:last-child').href") ==
        "http://" + lab.address("n3") + ":5999/");
  page.screenshot("page-not-live");
  lab.run("primgr n2 start");
  page.shows("#seen", "Live, seen from n2 at ");
  page.shows("#summary", "n2 accepts writes");
  CHECK(page.text("#stale").empty());
  lab.run("primgr n2 pause");
  page.shows("#stale", "(no answer ");
  lab.run("primgr n2 resume");
  page.shows("#seen", "Live, seen from n2 at ");
  page.shows("#summary", "n2 accepts writes");
}

}  // namespace

TEST_CASE("the page in a browser, before, during and after a failover") {
  if (!lab_possible("the page")) return;
  if (!browser_possible("the page")) return;
  const Lab lab("--no-repmgrd");
  for (const std::string& node : lab.nodes()) {
    lab.configure(node, "repmgr_conf", "failover", "manual");  // so that no repmgrd is missed
  }
  Browser page(lab.hub());
  check_healthy_cluster(lab, page);
  check_failover(lab, page);
  check_history(lab, page);
  check_copy(page);
  check_own_node(lab, page);

  // A name with markup is text.
  page.console_messages();
  const std::string name = "<img src=x onerror=alert(1)>";
  lab.sql("n2", "UPDATE repmgr.nodes SET node_name = '" + name + "' WHERE node_name = 'n1'");
  page.shows("li h3", name + "\nUnreachable");
  page.shows("#overview tbody th", name);
  CHECK_FALSE(page.has_dialog());
  CHECK(page.run("return document.images.length") == 0);
  CHECK(page.console_messages() == "");
}

namespace {

const std::string markup = "<img src=x onerror=alert(1)><script>alert(2)</script>";

// What n3, n4, … answer to /node when they are hostile.
std::vector<Json> hostile_nodes() {
  const auto node_of = [](const char* state, const Json& value) {
    Json node = {{"state", state}};
    for (const char* key :
         {"role", "since", "stateSeconds", "reason", "primary", "votes", "timeline", "position",
          "replication", "standbys", "cacheAgeSeconds", "nodesAgeSeconds", "nodesProblem",
          "connections", "version", "uptimeSeconds", "problems", "history"}) {
      node[key] = value;
    }
    return node;
  };
  std::vector<Json> hostile = {node_of("Down", markup)};
  hostile[0]["votes"] = {
      {"counted", 1}, {"of", 3}, {"voters", {{{"name", markup}, {"error", markup}}}}};
  hostile[0]["problems"] = {markup};
  hostile[0]["history"] = Json::array(
      {{{"at", markup}, {"agoSeconds", 9}, {"to", markup}, {"from", markup}, {"reason", markup}},
       {{"at", 1}, {"agoSeconds", 5}, {"to", "Primary"}, {"handoverSeconds", 1e308}, {"reason", 1}},
       {{"agoSeconds", 1e17}, {"to", "Down"}, {"seconds", -1}}});
  hostile[0]["standbys"] = {{{"name", markup}, {"state", markup}, {"address", markup}}};
  for (const Json& value : {Json(nullptr), Json(true), Json(-1), Json(1e308), Json("x"),
                            Json::array({nullptr, 1, "x"}), Json{{"x", 1}}}) {
    for (const char* state : {"Primary", "Standby", "Unknown"}) {
      hostile.push_back(node_of(state, value));
    }
  }
  return hostile;
}

}  // namespace

namespace {

// A day of a node: a standby, Primary after a failover and after a switchover, and some minutes of
// other states between.
Json busy_day() {
  Json history = Json::array();
  double before = 90000;
  Json from = "Standby";
  const auto add = [&](double ago, const Json& to, const Json& handover = nullptr) {
    history.push_back(
        {{"at", print_time(std::chrono::milliseconds(static_cast<long long>(ago * 1000)))},
         {"agoSeconds", ago},
         {"from", from},
         {"to", to},
         {"seconds", before - ago},
         {"reason", "the reason for this"},
         {"primary", "n1"},
         {"handoverSeconds", handover}});
    before = ago;
    from = to;
  };
  add(60000, "Primary", 4.1);
  add(30000, "Down");
  add(29000, "Standby");
  add(3000, "Unknown");
  add(2900, "Primary", 1.1);
  add(1800, "Down");
  add(1500, nullptr);
  add(1400, "Standby");
  add(1000, "Unknown");
  add(700, "Primary", 1.2);
  return history;
}

void show_answer(Browser& page, const Cluster_Status& cluster) {
  page.run("window.real ||= show; show = () => real(" + print_cluster_status(cluster) +
           "); show()");
}

// The verdict and the nodes come first. A warning stands above its command, and is no less legible.
void check_order_and_warning(Browser& page) {
  page.shows("#steps .risk", "Warning: ");
  page.shows("#steps .command code", "primgr --repair stop");
  double above = -1;
  for (const std::string part : {"h1", "#overview", "#steps .risk", "#steps .command", "main"}) {
    const double top =
        page.run("return document.querySelector('" + part + "').offsetTop").get<double>();
    CHECK_MESSAGE(top > above, part);
    above = top;
  }
  const auto font_size = [&](const std::string& part) {
    return page.run("return parseFloat(getComputedStyle(document.querySelector('" + part +
                    "')).fontSize)");
  };
  CHECK(font_size("#steps .risk") >= font_size("body"));
}

}  // namespace

TEST_CASE("the page says that no load balancer checks, and has the commands for the timeouts") {
  if (!browser_possible("a new installation on the page")) return;
  Settled_Nodes nodes;
  for (Json& document : nodes.documents) {
    document.update(
        {{"healthCheckOnly", true}, {"uncheckedSeconds", 30}, {"problems", Json::array()}});
    document["repmgr"].update({{"conf", "/etc/repmgr.conf"}, {"plainConninfo", true}});
    for (Json& row : document["nodes"]) row["tcpUserTimeout"] = 0;
  }
  const Cluster_Status status = nodes.status();
  World world;
  const Served served(world);
  Browser page;
  page.open("http://127.0.0.1:" + std::to_string(served.port) + "/");
  show_answer(page, status);
  page.shows("#no-balancer", "no load balancer");
  page.shows("#steps .command code", status.steps.at(0).command);
  CHECK(status.steps.at(0).command.starts_with("sed "));
  page.emulate(320, 740, "light");
  CHECK(page.run("return [...document.querySelectorAll('#steps .word')]"
                 ".filter(word => word.textContent === '--repair')"
                 ".map(word => word.offsetHeight < 30).includes(false)") == false);
  CHECK(std::ranges::contains(page.texts("#steps .word"), "--repair"));
}

namespace {

// Two sites with long names. The first standby lags, and its predecessor has lost commits.
Cluster_Status eventful_cluster() {
  const std::string old_primary = "postgres-production-frankfurt-01";
  const std::string standby = "postgres_production_amsterdam_03";
  const Json sections = {{{"up", true},
                          {"name", "haproxy-production.frankfurt.example.com"},
                          {"server", "postgres_write/n2"},
                          {"request", "OPTIONS /state"},
                          {"ageSeconds", 0},
                          {"intervalSeconds", 0.5},
                          {"droppedAgoSeconds", {50}}}};
  Json primary = {{"state", "Primary"},
                  {"history", busy_day()},
                  {"loadBalancers", sections},
                  {"votes", {{"counted", 2}, {"needed", 2}, {"of", 3}}},
                  {"standbys", {{{"name", standby}, {"state", "streaming"}, {"lagBytes", 5e8}}}}};
  primary["history"][0]["lostWal"] = {{"primary", old_primary}, {"bytes", 49152}};
  primary["votes"]["voters"] = {{{"name", old_primary}, {"error", "timed out"}},
                                {{"name", "n2"}, {"counts", true}, {"leaseSeconds", 13.2}}};
  const Json lagging = {
      {"state", "Standby"},
      {"problems", {"drained since 2026-01-31T12:00:00.000Z"}},
      {"pendingRestart", {"shared_buffers"}},
      {"replication", {{"streaming", true}, {"replayLagBytes", 5e8}, {"replayLagSeconds", 75}}},
      {"discarded",
       {{{"at", "2026-01-31T12:10:00.000Z"},
         {"commits", 1},
         {"lastCommit", "2026-01-31 12:00:01"},
         {"keptIn", "/var/lib/postgresql/15/main.primgr-diverged-20260131T121000"}}}}};
  const auto member = [](const Node& row, Json document) {
    document.update({{"role", row.type}, {"version", PRIMGR_VERSION}});
    return make_cluster_node(row, document, {});
  };
  Cluster_Status cluster =
      assess_cluster("n2",
                     {make_cluster_node(make_node(1, old_primary, "primary", "frankfurt-am-main"),
                                        {}, "timed out"),
                      member(make_node(2, "n2", "primary", "frankfurt-am-main"), primary),
                      member(make_node(3, standby, "standby", "amsterdam-schiphol-rijk"), lagging)},
                     {});
  Site_Failover& failover = cluster.sites.back().failover;
  failover.works = true;
  failover.candidates = {standby};
  failover.caveat = "follow_command lacks the fallback.";
  return cluster;
}

// No word of these elements is broken, and none is outside the screen.
bool is_legible(Browser& page, const std::string& selector) {
  return page.run("return [...document.querySelectorAll('" + selector +
                  "')].filter(cell => cell.offsetWidth && cell.textContent).every(cell => {"
                  "  const range = new Range(); range.selectNodeContents(cell);"
                  "  const lines = [...range.getClientRects()];"
                  "  return lines.length === 1 && lines[0].right <= innerWidth; })") == true;
}

}  // namespace

TEST_CASE("the page tells what the terminal tells, also on a phone") {
  if (!browser_possible("the page on a phone")) return;
  Cluster_Status cluster = eventful_cluster();
  World world;
  world.look(make_facts(make_site(3), true));
  const Served served(world);
  Browser page;
  page.open("http://127.0.0.1:" + std::to_string(served.port) + "/");
  show_answer(page, cluster);
  page.shows("#remarks .caveat", "Warning: follow_command lacks the fallback.");
  page.shows("#remarks", "(shared_buffers)");
  page.shows("#missing", "The history of postgres-production-frankfurt-01 is missing");
  page.shows("#history", "marked this node as down while it was Primary");
  // The losses are the oldest entries, and are shown although the history is folded.
  const std::vector<std::string> losses = page.texts("#history .loss");
  REQUIRE(losses.size() == 2);
  CHECK(losses[0].contains("the failover lost at least 48 kB"));
  CHECK(losses[1].starts_with("2026-01-31 12:10:00"));
  page.screenshot("page-eventful");

  page.click("#unfold");
  page.run("for (const part of document.querySelectorAll('details')) part.open = true");
  const std::vector<std::string> details = page.texts("#history .details");
  CHECK(details.size() == compose_history(cluster, most_history_entries).entries.size());
  CHECK_FALSE(std::ranges::contains(details, ""));
  const std::string all = page.text("body");
  CHECK(count(all, "UTC") == 2);
  CHECK(page.text("#history h2") == "History (UTC)");
  CHECK_FALSE(all.contains(".000Z"));
  for (const int width : {1280, 720, 320}) {
    CAPTURE(width);
    page.emulate(width, 740, "dark");
    CHECK(is_legible(page, "#history td:first-child, #history .event, #overview .state span"));
    page.shows("#overview tbody .lag", "477 MB, 1 min 15 s");
    CHECK(page.texts("#overview .lag .whole") ==
          std::vector<std::string>{"477 MB", "1 min", "15 s"});
    CHECK(is_legible(page, ".whole"));
  }
  page.click("#overview small a:not([hidden])");
  page.shows("li:target .problem", "drained since");
  page.screenshot("page-unfolded");

  page.shows("#remarks", "Site frankfurt-am-main: If n2 fails");
  cluster.sites.back().failover.veto = "primgr vetoes the promotion.";
  show_answer(page, cluster);
  CHECK_FALSE(page.text("body").contains("Site frankfurt-am-main: If n2 fails"));
  CHECK(page.console_messages() == "");
}

TEST_CASE("the page with two primaries, and with hostile answers of peers") {
  if (!browser_possible("hostile peers on the page")) return;
  const std::vector<Json> hostile = hostile_nodes();
  World world(World::named("n2"));
  auto nodes = make_site(2 + static_cast<int>(hostile.size()));
  nodes[2].site = "east";
  world.look(make_facts(nodes, true));
  std::atomic<bool> are_hostile = false;
  const Served served(world, {}, [&](const Node& peer, const std::string&, Time, const auto& done) {
    Json told = {{"state", peer.id == 1 || peer.id == 3 ? "Primary" : "Standby"}};
    told["problems"] = Json::array();
    told["version"] = PRIMGR_VERSION;
    if (peer.id == 1) told["problems"] = {"n3 also reports the state Primary"};
    if (peer.id == 1) told["history"] = busy_day();
    if (peer.id == 4) told["problems"] = {"replay is paused", "repmgr.nodes is blocked (locked)"};
    if (peer.id == 5) told["problems"] = {"run `primgr --setup` or `<b>this</b>`"};
    if (are_hostile && peer.id >= 3) told = hostile[static_cast<std::size_t>(peer.id) - 3];
    told["name"] = peer.name;
    done({200, told.dump(), "", {}});
  });

  Browser page;
  page.open("http://127.0.0.1:" + std::to_string(served.port) + "/");
  page.shows("h1", "Split brain");
  CHECK(page.title() == "Split brain - primgr");
  page.shows("#summary", "n1 and n3 accept writes at the same time");
  page.shows("[data-node=n1] .problem", "n3 also reports the state Primary");
  page.shows("[data-node=n4] .problem", "repmgr.nodes is blocked (locked)");
  page.shows("[data-node=n4] .problem", "replay is paused");
  CHECK(page.texts("main h2") == std::vector<std::string>{"Site default", "Site east"});
  CHECK(strip_of(page, "[data-node=n1]") ==
        "Standby Unknown Primary Down Off Standby Unknown Primary handover handover");
  check_order_and_warning(page);
  // A quoted command is shown as code, and is still only text.
  CHECK(page.text("[data-node=n5] .problem") == "run primgr --setup or <b>this</b>");
  CHECK(page.texts("[data-node=n5] .problem code") ==
        std::vector<std::string>{"primgr --setup", "<b>this</b>"});
  page.screenshot("page-two-primaries");

  are_hostile = true;
  page.shows("[data-node=n3] .problem", markup);
  page.shows("#summary", "8 nodes accept writes");
  CHECK(page.text("[data-node=n1] h3") == "n1\nPrimary");
  CHECK(page.text("[data-node=n2] h3") == "n2\nStandby");
  CHECK(page.texts("li").size() == nodes.size());
  CHECK(page.text("#stale").empty());
  CHECK(count(page.text("[data-node=n3]"), markup) > 3);
  page.shows_new_answer();
  page.screenshot("page-hostile");
  CHECK_FALSE(page.has_dialog());
  CHECK(page.run("return document.images.length + document.scripts.length") == 1);
  CHECK(page.console_messages() == "");
}

TEST_SUITE_END();
