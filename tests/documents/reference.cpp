// doc/http.md against what is answered, both ways: what it lists is answered, and what is answered
// it lists, with its type, and null or absent only where it says so. doc/monitoring.md against
// /metrics. The man page and doc/command-line.md against --help.

#include <doctest/doctest.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "base/file.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "cli/options.hpp"
#include "cluster/advice/steps.hpp"
#include "cluster/reports/fields.hpp"
#include "cluster/status/cluster_status.hpp"
#include "daemon/api/endpoints.hpp"
#include "tests/all_help.hpp"
#include "tests/certificates.hpp"
#include "tests/documents/field_reference.hpp"
#include "tests/matches.hpp"
#include "tests/served.hpp"
#include "tests/state_folder.hpp"

namespace {

// The paths in the table of endpoints.
std::set<std::string> documented_paths() {
  std::set<std::string> found;
  for (const std::string& cell : matches(read_file("doc/http.md"), "\n\\| (`/[^|]*)")) {
    for (const std::string& path : matches(cell, "`([^`]*)`")) found.insert(path);
  }
  return found;
}

// What n1 held before it started: a pending list that another node has made besides.
Voter_Lists held_lists() {
  Voter_Lists held = known_site(3);
  held.addresses[2] = {"n2", "db2", "10.0.0.2"};
  held.voted.lost = 3;
  held.held[0].pending = {{{2, 3}, 0}, false, {1, 2, 3}};
  return held;
}
std::string held_number() {
  return "1.0." + std::to_string(held_lists().held[0].current.number.count);
}

// A node n1 in every situation that changes what is answered. Its peers' answers to /node are in
// `documents`; who is not there cannot be reached.
struct Situations {
  Situations() {
    config.node.max_connections_in_pool = 3;
    world.names("n2", "n1");
  }
  // At most `max_waiting` requests may wait. Each time it is asked anew: /cluster remembers.
  std::string ask(const std::string& path, const Params& params = {}, std::size_t max_waiting = 1) {
    Endpoints endpoints(config, world.node, tls, log, peers, max_waiting, 0s);
    endpoints.answer({"GET", "/nowhere", params, "127.0.0.1", false});  // for a counter
    check(endpoints);
    if (!config.repmgr_conf.empty()) endpoints.note_reload(config);
    // A first scrape has no verdict.
    if (path == "/metrics") endpoints.answer({"GET", "/cluster", params, "127.0.0.1", false});
    return endpoints.answer({"GET", path, params, "127.0.0.1", false}).body;
  }
  // Calls back in each situation.
  void each(const std::function<void()>& call) {
    call();  // nothing was ever read
    config.state_file = config.state_directory = "/nowhere";
    documents["n2"] = ask("/node");  // of a node that is not n2
    config.repmgr_conf = folder.path("repmgr.conf");
    std::ofstream(config.repmgr_conf)
        << "node_name=n1\nfailover=automatic\ndata_directory='" << folder.folder << "'\n";
    std::ofstream(folder.path("postmaster.pid")) << getpid();
    ask("/node");
    world.states["n3"] = {0, "", "out of memory"};
    for (const Facts& facts : all_facts()) {
      world.look(facts, facts.blocked.empty() ? 0s : 7s);
      world.pass(1s);
      documents["n3"] = as("n3", "Standby");
      call();
    }
    std::ofstream(config.repmgr_conf, std::ios::app)
        << "data_directory='/var/lib/postgresql/15/main'\nreconnect_attempts=three\n";
    world.found_at["n2"] = "db2";
    world.states["n2"] = {202, R"({"state":"Standby","unbound":null,"id":2})", ""};
    world.look(known_primary());
    world.pass(1s);
    documents["n2"] = as("n2", "Standby");
    documents["n3"] = as("n3", "Standby");
    call();  // repmgrd would promote one of them
    for (const char* count : {"1", "0"}) {
      std::ofstream(config.repmgr_conf, std::ios::app)
          << "standby_disconnect_on_failover=on\nfailover_validation_command=validate\n"
          << "child_nodes_disconnect_command=fence\nchild_nodes_connected_min_count=" << count
          << "\nchild_nodes_disconnect_min_count=" << count << "\n";
      for (const char* name : {"n2", "n3"}) documents[name] = as(name, "Standby");
      call();  // it is not known how long that takes
    }
    for (const char* name : {"n2", "n3"}) {
      Json standby = Json::parse(documents[name]);
      standby["stateSeconds"] = 60;
      standby["replication"] = {{"streaming", true}};
      if (name == std::string("n3")) standby["primary"] = "n9";
      documents[name] = standby.dump();
    }
    call();  // n3 is to follow n1
    Json replaced = Json::parse(documents["n3"]);
    replaced["state"] = "Down";
    replaced["history"] = {{{"from", "Primary"}, {"to", "Down"}, {"agoSeconds", 40}}};
    documents["n3"] = replaced.dump();
    documents["n2"] = as("n2", "Primary");
    call();  // n3 is an old primary
    documents["n2"] = as("n2", "Standby");
    world.states["n3"] = {200, R"({"state":"Primary"})", ""};
    world.look(make_facts(make_site(3)));
    world.pass(1s);
    documents["n3"] = as("n3", "Primary");
    call();  // two that claim to be Primary
    hand_over();
    call();
    for (const char* reason : {"", "a new disk"}) {
      world.node.set_drain(Drain{reason, "2026-01-31T12:00:00.000Z"});
      call();
    }
    world.node.set_drain(std::nullopt);
    // It has a cluster key. n2 responds without one, and n3 has not responded.
    Authenticator& authenticator = world.node.authenticator();
    authenticator.use_database_keys({{std::string(shortest_key, 'k')}});
    authenticator.request(make_node(2, "n2"), "/state", [](const std::string&) {
      return Http_Reply{202, "", {}};
    });
    world.pass(1ms);
    call();
    unregister();
    call();
    world.states.erase("n2");
    world.now += 1ms;  // what it answered before is no sign of life
    world.node.tell({Lost_Declaration{{"n2"}, "2026-01-31T12:00:00.000Z"}});
    call();
    for (int i = 0; i < 2; ++i) world.pass(1s);
    call();
  }

  const State_Folder folder;
  const Certificates certificates;
  Config config = certificates.config("node");
  Stderr_Log log{Log_Level::none};
  Tls tls{config.tls, log};
  static Node_Settings settings() {
    Node_Settings settings = World::named("n1");
    settings.instance = "any";
    return settings;
  }
  World world{settings(), {[] { return Grant{}; }, nullptr}, earlier_run(), held_lists()};
  std::map<std::string, std::string> documents;
  Http_Get peers = [this](const Node& peer, const std::string&, Time,
                          std::function<void(Http_Reply)> done) {
    const auto found = documents.find(peer.name);
    done(found == documents.end() ? Http_Reply{0, {}, "refused", {}}
                                  : Http_Reply{200, found->second, "", {}});
  };

 private:
  // Four load balancers check the node: one sends it writes; one has stopped using it, unless it
  // is Primary; in one it is drained; and one does not report what it does.
  static void check(Endpoints& endpoints) {
    const Params none;
    const std::string address = "10.0.0.9";
    const auto send = [&](const char* path, const std::string& state) {
      endpoints.answer({"OPTIONS", path, none, address, false, state});
    };
    for (int i = 0; i < 10; ++i) {
      send("/leader", "UP; name=write/n; node=lb1; scur=2/3");
      send("/health", "UP; name=other/n");
      send("/replica", "UP; name=drained/n; weight=0/1");
      send("/replica", "UP; name=read/n; weight=1/2");
      send("/state", "");
    }
    for (int i = 0; i < 2; ++i) send("/leader", "UP; name=other/n");
    send("/leader", "DOWN; name=other/n");
  }
  static History earlier_run() {
    History history;
    State_Change start;
    start.at = std::chrono::system_clock::now() - 2h;
    start.to = State::standby;
    add_change(history, start);
    end_run(history, start.at + 1min, Daemon_End::stopped);
    return history;
  }
  // n1 alone unregisters the others, which do not answer it.
  void unregister() {
    for (const char* peer : {"n2", "n3"}) world.primaries[peer] = {0, "", Cause::timed_out, {}};
    world.pass(10s);
    world.look(make_facts(make_site(1)));
  }
  // n1 is Primary once more, after n2; then it votes for n2 again.
  void hand_over() {
    world.look(make_facts(make_site(3), true));
    world.pass(5s);
    world.primaries["n2"] = {
        200, R"({"Primary":"n1","lease":4000,"before":"n2","since":1,"handedBack":true})", ""};
    world.look(make_facts(make_site(3)));
    world.pass(5s);
    auto nodes = make_site(3);
    nodes[0].type = "standby";
    nodes[1].type = "primary";
    world.states["n2"] = {
        200, R"({"state":"Primary","unbound":null,"position":"0/100","timeline":3})", ""};
    world.states["n3"] = {202, R"({"state":"Standby"})", ""};
    Facts standby = standby_facts(0x2000, 0x1800, 0x1000);
    standby.nodes = nodes;
    world.look(standby);
    world.standbys["n2"] = {200, R"({"sync":"async","ageSeconds":0.5})", ""};
    world.node.request_synchrony();  // so that it asks n2
    world.pass(5s);
    world.vote_for("n2");
  }
  // This node's own answer to /node, as that of another.
  std::string as(const std::string& name, const std::string& state) {
    Json document = Json::parse(ask("/node"));
    document["name"] = name;
    document["state"] = state;
    document["stateSeconds"] = 100;
    return document.dump();
  }
  static Facts known_primary() {
    Facts primary = make_facts(make_site(3));
    primary.replication.known = true;
    primary.replication.position = primary.replication.stored = 0x1000;
    primary.replication.timeline = 3;
    primary.replication.transactions = {700, 705};
    primary.replication.standbys = {{"n2", "10.0.0.2", "streaming", "async", Lsn{0x800}, 20ms, 3s},
                                    {"n3", "", "", "", std::nullopt, std::nullopt}};
    primary.notes = {true, false, 1.0, false, "n2, n3", 1, 1, "100 8 10 0 64"};
    primary.notes.received_at_promotion = 1;
    primary.notes.started = primary.notes.configured = 9;
    primary.notes.repmgrd_connected = 1;
    primary.notes.rewindable = primary.notes.repmgrd_registered = true;
    primary.notes.synchronous_commit = true;
    primary.notes.slot_details = {{"n2_slot"}};
    for (Node& node : primary.nodes) {
      node.conf = "/etc/repmgr.conf";
      node.reached_by = "host=" + node.name;
      node.connect_timeout = node.user_timeout = node.keepalives_idle = 3;
      node.upstream = node.id == 1 ? 0 : 1;
    }
    return primary;
  }
  static std::vector<Facts> all_facts() {
    const Facts primary = known_primary();
    Facts old_list = primary;
    old_list.blocked = {"the last list is 7 s old: a lock", Cause::locked};
    old_list.primary_rows = {"n1", "n2"};
    Facts cut_off = make_facts(make_site(3), true);
    cut_off.replication.known = true;
    Facts unlisted = make_facts({make_node(2, "n2", "primary")});
    Facts standby = standby_facts(0x2000, 0x1800, 0x1800);
    standby.replication.since_commit = 2s;
    standby.notes.slot = "n1_slot";
    Facts denied = standby;
    denied.replication = {};
    denied.replication.problem = {"permission denied", Cause::right};
    Facts refused;
    refused.problem = {"no entry in pg_hba.conf", Cause::login};
    Facts in_capitals = make_facts(make_site(3));
    in_capitals.nodes[0].name = "N1";
    Facts of_a_cluster = primary;
    of_a_cluster.system = 7;
    of_a_cluster.notes.slots = {"n2_slot"};
    of_a_cluster.notes.read_only_database = "old";
    of_a_cluster.notes.faults = {true, "archive_command", true};
    of_a_cluster.notes.free_connections = 0;
    of_a_cluster.notes.pending_restart = {"shared_buffers"};
    of_a_cluster.notes.opted_out = "the database old";
    of_a_cluster.notes.commit_wait = {"n2, n3", 0x800};
    of_a_cluster.replication.standbys[0].flushed = 0x900;
    return {refused,     denied,   standby, cut_off,     unlisted,
            in_capitals, old_list, primary, of_a_cluster};
  }
};

// The question of a candidate that has the lists that the voter held first, or older ones.
Params vote_params(const std::string& current, const std::string& timeline = "3",
                   const std::string& id = "1") {
  return {{"candidate", "n" + id}, {"id", id},          {"round", "9"},        {"current", current},
          {"pending", "2.3.0"},    {"site", "default"}, {"timeline", timeline}};
}

// The headings of a section of the man page, each of which names one thing or several.
std::set<std::string> man_page(const std::string& section, const std::regex& name) {
  std::istringstream lines(read_file("deploy/primgr.8"));
  std::set<std::string> found;
  bool inside = false, heading = false;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with(".SH ")) inside = line == ".SH " + section;
    if (inside && heading) {
      line = std::regex_replace(line, std::regex(R"(\\)"), "");
      for (std::sregex_iterator at(line.begin(), line.end(), name), end; at != end; ++at) {
        found.insert(at->str(1));
      }
    }
    heading = line == ".TP";
  }
  return found;
}

}  // namespace

TEST_SUITE_BEGIN("reference");

TEST_CASE("doc/http.md has each endpoint, and no other") {
  const auto paths =
      matches(read_file("daemon/api/endpoints.cpp"), "\n    \\{\"(/[^\"]*)\", &Endpoints");
  CHECK(documented_paths() == std::set<std::string>(paths.begin(), paths.end()));
}

TEST_CASE("documents: the manual has each field, with its type, and when it is null") {
  Situations situations;
  std::set<std::string> paths = documented_paths();
  for (const char* text : {"/metrics", "/haproxy.cfg"}) paths.erase(text);
  const bool writes = std::getenv("WRITE_DOCUMENTS") != nullptr;
  Reference reference(writes);
  situations.each([&] {
    for (const std::string& path : paths) {
      reference.check(path, Json::parse(situations.ask(path)));
      for (const Params& params :
           {Params{{"lag", "x"}}, Params{{"name", "n2"}}, Params{{"node", "n1"}},
            Params{{"node", "n1"}, {"site", "default"}}, vote_params(held_number()),
            vote_params("1.0.0"), vote_params(held_number(), "2"),
            // While the vote is promised to n1, if it is.
            vote_params(held_number(), "3", "2")}) {
        reference.check(path, Json::parse(situations.ask(path, params)), true);
      }
    }
  });
  reference.check("/cluster", Json::parse(situations.ask("/cluster", {}, 0)));
  // Only root can record a failed repair, and only a real server can be promoted.
  Json after_failure = Json::parse(situations.ask("/node"));
  Node_Status told = read_node_status({}, after_failure);
  told.config_file = "/etc/primgr/other.conf";
  for (const char* target : {"", "n2"}) {
    told.notes.promotion_pending = told.in_recovery = true;
    told.notes.promotion_waits_for = "replay";
    told.notes.recovery_target = "recovery_target_name";
    told.notes.fixed_timeline = "current";
    told.failed_repair = Failed_Repair{"rejoin", target, "The login failed."};
    told.veto = Veto_Record{"n1 is running"};
    if (*target != '\0') told.veto->primary_position = {"n1", 1000, 1s};
    told.lag.received_age = 1s;
    told.time_starting = told.unknown_lease = 3s;
    told.certificate_left.reset();
    told.conf.max_loss = {0, 30s};
    told.conf.veto_config = told.config_file;
    told.veto_fault = {"line 3 of /etc/primgr.conf has an error", "Correct it."};
    told.stated_position = {"n2", 0x100, 1s};
    told.guesses = {true, {"/var/lib/pgsql/repmgr.conf"}, target, false, 5999};
    told.overtaken = {"n3"};
    told.running_repair = {"clone", 1s};
    told.last_answers = {{"n3", 1s}};
    told.notes.end.earlier_crashes = {8s};
    told.overtaken_by = told.yields_to = target;
    told.history.emplace_back().lost = {"n2", 4096};
    told.history.back().from = told.history.back().to = State::standby;
    told.primary_position = {"n2", 0x100, 1s, Commit_Wait{target}};
    told.conf.unit = "postgresql@15-main";
    told.repairs.archive_gap = {"000000010000000000000003", target};
    told.repairs.abandoned_history = "00000003.history";
    told.rehearsal = Rehearsal{1s, {{"disk", "It is full.", false, target, target}}, {"the start"}};
    told.problems = {Problem("too few", Problem::Kind::too_few_votes, target)};
    told.repairs.discarded = {
        {{3, "2026-01-31 12:00:00", "2026-01-31 12:00:01"}, 1, 0x100, "/kept", "then"},
        {{}, 1, 0x100, "", "then"}};
    Json written;
    Fields writer(written);
    fields(writer, told);
    for (const char* key : {"statedPosition",
                            "repair",
                            "replication",
                            "repmgr",
                            "discarded",
                            "archiveGap",
                            "history",
                            "primaryPosition",
                            "rehearsal",
                            "problemDetails",
                            "overtaken",
                            "overtakenBy",
                            "yieldsTo",
                            "earlierCrashSeconds",
                            "guesses",
                            "startingSeconds",
                            "abandonedHistory",
                            "certificateSeconds",
                            "unknownLeaseSeconds",
                            "lastAnswers"})
      after_failure[key] = written[key];
    reference.check("/node", after_failure);
  }
  Cluster_Status with_alternative = read_cluster_status(Json::parse(situations.ask("/cluster")));
  Node_Status primary;
  primary.row.name = "n2";
  primary.row.reached_by = "host=db2";
  told.row.name = "n1";
  told.lacks_setup = true;
  Site_Failover& failover = with_alternative.sites.at(0).failover;
  failover.loss = failover.veto = failover.caveat = "n2 lacks WAL";
  failover.loss_bytes = 1;
  with_alternative.no_balancer = "No check has come.";
  with_alternative.other_replicas = "reporting is not a node.";
  with_alternative.steps =
      make_steps(or_else({{Repair::start, told, "Start it."}}, "If it does not start",
                         {{Repair::clone, told, primary, "Clone it."}}));
  reference.check("/cluster", Json::parse(print_cluster_status(with_alternative)));
  with_alternative.steps = make_steps({{Repair::clone, told, primary, "Clone it."}});
  reference.check("/cluster", Json::parse(print_cluster_status(with_alternative)));
  Advice add_timeouts(Repair::register_node, told, "Add the timeouts.");
  add_timeouts.timeouts_in = "/etc/repmgr.conf";
  with_alternative.steps = make_steps(or_else({add_timeouts}, "Then", {add_timeouts}));
  reference.check("/cluster", Json::parse(print_cluster_status(with_alternative)));
  with_alternative.balancers.clear();
  reference.check("/cluster", Json::parse(print_cluster_status(with_alternative)));
  Voter_Lists lost = held_lists();
  lost.voted = {0, 4, 0, 1};
  World voter{World::named("n2"), {[] { return Grant{}; }, nullptr}, {}, lost};
  voter.look(make_facts(make_site(3), true));
  reference.check("/primary",
                  Json::parse(get_reported_primary(voter.node, vote_params(held_number())).body),
                  true);
  Voter_Lists overtaken = held_lists();
  overtaken.voted = {0, 1, 3, 0, {1}};
  World refuses{World::named("n2"), {[] { return Grant{}; }, nullptr}, {}, overtaken};
  Facts pending = make_facts(make_site(3), true);
  pending.notes.promotion_pending = true;
  refuses.look(pending);
  reference.check("/primary",
                  Json::parse(get_reported_primary(refuses.node, vote_params(held_number())).body),
                  true);
  reference.check("/state", Json::parse(get_reported_state(refuses.node, {{"node", "n2"}}).body),
                  true);
  State_Report claims;
  claims.claim = {.served_timeline = 1, .contends = true, .holder_node = 1, .is_void = true};
  reference.check("/state", Json::parse(state_answer(claims).body), true);
  Voter_Lists unreadable;
  unreadable.unreadable = "damaged";
  World forgetful{World::named("n2"), {[] { return Grant{}; }, nullptr}, {}, unreadable};
  forgetful.look(make_facts(make_site(3), true));
  reference.check("/primary",
                  Json::parse(get_reported_primary(forgetful.node, vote_params("0.0.0")).body),
                  true);
  const Params question = {{"node", "n2"}, {"site", "default"}};
  reference.check("/lists", Json::parse(get_lists(voter.node, question).body));
  for (const auto& [path, page] : reference.pages()) {
    if (writes) std::ofstream(path) << page;
    const std::string advice = "`make docs` writes the tables of " + path;
    INFO(advice, ". Then describe each new field there.");
    CHECK((read_file(path) == page));
  }
}

TEST_CASE("what is refused has an error") {
  World world;
  const Served served(world);
  Reference reference;
  for (const auto& [method, path] : {std::pair("GET", "/nowhere"), std::pair("POST", "/state")}) {
    const Json answer = Json::parse(served.ask(method, path).body);
    CHECK(answer.contains("error"));
    reference.check(path, answer);
  }
}

TEST_CASE("each example response in the manual has only documented fields, of their types") {
  Reference reference;
  const std::regex command(R"(    \$ curl .*:5999(/[^?' ]*).*)"), status(R"( \d{3}$)");
  std::vector<std::pair<std::string, std::string>> examples;  // the path, and the body
  bool inside = false;
  const std::string pages = read_file("doc/http.md") + read_file("doc/status-fields.md");
  for (const std::string& line : split(pages, '\n')) {
    if (std::smatch part; std::regex_match(line, part, command)) {
      examples.emplace_back(part[1], "");
      inside = true;
    } else if (inside && line.starts_with("    ")) {
      examples.back().second += line;
    } else {
      inside = false;
    }
  }
  CHECK(examples.size() > 8);
  for (const auto& [path, printed] : examples) {
    reference.check(path, Json::parse(std::regex_replace(printed, status, "")), true);
  }
}

TEST_CASE("doc/status-fields.md has each cause, and no other") {
  const std::string page = read_file("doc/status-fields.md");
  const std::size_t begin = page.find("\n## Causes\n");
  REQUIRE(begin != page.npos);
  const std::string section = page.substr(begin, page.find("\n#", begin + 1) - begin);
  const auto causes = matches(read_file("node/rules/reason.cpp"), R"re(\{Cause::\w+, "(\w+)")re");
  CHECK(causes.size() > 20);
  CHECK(joined(matches(section, "\n\\| `(\\w+)`")) == joined(causes));
}

TEST_CASE(
    "doc/monitoring.md has each metric with its type, its labels and its text, and no other") {
  Situations situations;
  std::map<std::string, std::string> types, labels, texts;
  situations.each([&] {
    const std::string answer = situations.ask("/metrics");
    for (const std::string& help : matches(answer, "# HELP ([^\n]*)")) {
      const std::string name = help.substr(0, help.find(' '));
      texts[name] = help.substr(name.size() + 1);
      types[name] = matches(answer, "# TYPE " + name + " (\\w+)").at(0);
      const auto sample = matches(answer, "\n" + name + "\\{([^\n]*)\\} ");
      if (sample.empty()) continue;
      labels[name] = "`" + joined(matches(sample[0], "([a-z]+)=\""), "`, `") + "` ";
    }
  });
  const std::string page = read_file("doc/monitoring.md");
  for (const auto& [name, text] : texts) {
    const std::string row =
        "\n| `" + name + "` | " + types[name] + " | " + labels[name] + "| " + text + " |\n";
    CAPTURE(row);
    CHECK(page.find(row) != page.npos);
  }
  CHECK(matches(page, "\n\\| `(primgr_\\w+)`").size() == texts.size());
}

TEST_CASE("the metrics tell a section for writes by its checks, whatever its name") {
  const std::string metrics = Situations().ask("/metrics");
  const auto servers =
      matches(metrics, R"re(primgr_load_balancer_writes_up\{.*server="(.*)"\} 1)re");
  CHECK(joined(servers) == "write/n");
  CHECK(matches(metrics, "(primgr_load_balancer_writes_up.*drained/n)").empty());
}

TEST_CASE("doc/command-line.md has a heading for each option of --help, with its letter") {
  const std::string page = read_file("doc/command-line.md");
  const auto listed = matches(all_help(), "\n  (-\\w, --[a-z-]+)");
  const std::set<std::string> options(listed.begin(), listed.end());
  CHECK(options.size() > 10);
  for (const std::string& option : options) {
    CAPTURE(option);
    const std::string letter = option.substr(0, 2), name = option.substr(4);
    const std::regex section("\n### " + name + "\n\n    (primgr )?" + letter + "(,| \\|) " + name);
    CHECK(std::regex_search(page, section));
  }
  CHECK(matches(page, "\n### (--[a-z-]+)").size() == options.size());
}

TEST_CASE("the man page has each option of --help, and no other; so has the completion") {
  const std::regex option("(--[a-z-]+)");
  std::set<std::string> told;
  const std::string text = all_help();
  for (std::sregex_iterator at(text.begin(), text.end(), option), end; at != end; ++at) {
    told.insert(at->str(1));
  }
  CHECK(told.size() > 10);
  CHECK(man_page("OPTIONS", option) == told);
  const std::string completion = read_file("deploy/primgr.bash");
  for (const std::string& name : told) {
    CAPTURE(name);
    CHECK(completion.find(name) != std::string::npos);
  }
}

TEST_CASE("--help fits two screens, and a command's help and the completion name the repairs") {
  const std::vector<std::string> lines = split(help_for(Options::Mode::daemon), '\n');
  CHECK(lines.size() <= 2 * 25);
  for (const std::string& line : split(all_help(), '\n')) CHECK_MESSAGE(line.size() <= 80, line);
  const std::string completed =
      shell(
          "bash -c '. deploy/primgr.bash; COMP_WORDS=(primgr --repair \"\") COMP_CWORD=2; _primgr; "
          "printf \" %s \" \"${COMPREPLY[@]}\"'")
          .output;
  for (const Repair_Definition& repair : repair_definitions) {
    const std::string word = std::string(" ") + repair.name + " ";
    CAPTURE(word);
    const bool is_listed = help_for(Options::Mode::repair).find("\n " + word) != std::string::npos;
    CHECK(is_listed == repair.is_planned_on_host());
    CHECK((completed.find(word) != std::string::npos) == repair.is_planned_on_host());
  }
}

TEST_SUITE_END();
