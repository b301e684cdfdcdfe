// The same events for both configurations that we hand out: the short sections and the generated
// file. Each shares its HAProxy with an operator's web servers.

#include <doctest/doctest.h>

#include <array>
#include <chrono>
#include <future>
#include <memory>
#include <span>
#include <string>
#include <thread>

#include "base/file.hpp"
#include "tests/lab/lab.hpp"
#include "tests/lab/nodes.hpp"

TEST_SUITE_BEGIN("lab");

namespace haproxy_events {
namespace {

constexpr int write_port = 5000, read_port = 5001;
// The check_delay of the two timings, in seconds.
constexpr double fast_delay = 1, tolerant_delay = 7;

// ---- the configurations -------------------------------------------------------------------------

struct Configuration {
  std::string text;
  // The check_delay that its checks need, in seconds.
  double check_delay = 0;
};

// A few of them delay the first checks of the nodes. With many, those begin almost together.
std::string web_servers(const std::string& backend, int number) {
  return "backend " + backend + "\n    server-template web " + std::to_string(number) +
         " 127.0.0.1:8080 check inter 30s\n";
}

// The lab's haproxy.cfg and its conf.d, edited as the comments of the sections say.
Configuration short_sections(const std::string& sections, double check_delay) {
  std::string own = primgr::read_file("lab/templates/quickstart/haproxy.cfg");
  own.erase(own.find("listen old_write\n"));
  own.insert(own.find("\ndefaults\n") + 1, sections);
  // Front expects these two paths.
  own += "global\n    stats socket /run/haproxy.sock level admin\n    # /run/haproxy.state\n";
  return {.text = own + primgr::read_file("lab/templates/quickstart/haproxy-wiki.cfg"),
          .check_delay = check_delay};
}

Configuration fast_short_sections() {
  return short_sections(primgr::read_file("deploy/haproxy-sections.cfg"), fast_delay);
}

Configuration tolerant_short_sections() {
  return short_sections(tolerant_haproxy_sections(), tolerant_delay);
}

Configuration generated_file(const std::string& text, double check_delay) {
  const std::string own_defaults = "defaults\n    timeout connect 5s\n    timeout server 50s\n";
  return {.text = text + own_defaults + web_servers("images", 3), .check_delay = check_delay};
}

Front::Edits whole_file(const std::string& text) {
  return {{primgr::read_file("deploy/haproxy.cfg"), text}};
}

// Changes a setting in each section that has it.
std::string with_setting(std::string text, const std::string& before, const std::string& after) {
  REQUIRE(count(text, before) > 0);
  for (std::size_t at = 0; (at = text.find(before, at)) != std::string::npos; at += after.size()) {
    text.replace(at, before.size(), after);
  }
  return text;
}

// ---- what the events share ----------------------------------------------------------------------

// As with the distribution's unit.
void start_plainly(Front& front) {
  front.start(/*drop_in=*/false);
}

std::unique_ptr<Session> open_session(int port, const std::string& server) {
  std::unique_ptr<Session> session;
  REQUIRE(eventually(60, [&] {
    session = std::make_unique<Session>(port);
    return session->server() == server;
  }));
  return session;
}

// From now on, no packet reaches that address, and neither end is told.
void lose_host(const std::string& address) {
  REQUIRE(shell("ip address del " + address + "/32 dev lo").status == 0);
}

// Drops the packets that match an expression of nftables. REQUIRES: an Own_Network.
void drop_packets(const std::string& match) {
  const Ran ran = shell(
      "nft 'add table ip loss; add chain ip loss input { type filter hook input priority 0; }; "
      "add rule ip loss input " +
      match + " drop' 2>&1");
  REQUIRE_MESSAGE(ran.status == 0, ran.output);
}

void pass_packets() {
  REQUIRE(shell("nft delete table ip loss").status == 0);
}

// ---- the events ---------------------------------------------------------------------------------

// In a Fake_Cluster, n1 is the primary, n2 a standby, and n3 an old primary.

// HAProxy checks the nodes in the order of their numbers.
void check_restart(const Configuration& configuration, int primary, int old_primary) {
  Fake_Cluster cluster;
  cluster[primary].primary();
  cluster[old_primary].unknown();
  const std::string name = "n" + std::to_string(primary);
  // HAProxy would spread the first checks over the interval of the web servers. An hour cannot be
  // mistaken for a slow start on a busy machine.
  Front front(whole_file(with_setting(configuration.text, "check inter 30s", "check inter 1h")));
  const Clients writers(write_port, 8), readers(read_port, 8);
  for (int round = 0; round < 3; ++round) {
    start_plainly(front);
    open_session(write_port, name);
    open_session(read_port, "n2");
    CHECK(front.has("postgres_read/n3 DOWN"));
    front.stop();
  }
  INFO(front.log());
  CHECK(count(front.log(), "config :") == 0);  // HAProxy's warnings about its files
  CHECK(writers.on("n2") == 0);
  CHECK(cluster[old_primary].connections() == 0);
}

void restart_with_primary(const Configuration& configuration) {
  check_restart(configuration, /*primary=*/1, /*old_primary=*/3);
  check_restart(configuration, /*primary=*/3, /*old_primary=*/1);
}

// Two servers fail their first checks at once. Until the check of the third times out, that server
// is the only one that is up.
void restart_without_primary(const Configuration& configuration) {
  Fake_Cluster cluster;
  cluster[1].standby();
  cluster[3].silent();
  Front front(whole_file(configuration.text + web_servers("farm", 50)));
  const Clients writers(write_port, 8), readers(read_port, 8);
  for (int round = 0; round < 3; ++round) {
    start_plainly(front);
    CHECK(front.has("postgres_write/n3 DOWN"));
    open_session(read_port, "n2");
    front.stop();
  }
  INFO(front.log());
  CHECK(writers.on("n1") + writers.on("n2") == 0);
  CHECK(cluster[3].connections() == 0);
  start_plainly(front);
  cluster[2].primary();
  open_session(write_port, "n2");
}

void plain_reload(const Configuration& configuration) {
  Fake_Cluster cluster;
  cluster[3].silent();
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1"), reader = open_session(read_port, "n2");
  const Clients writers(write_port, 8), readers(read_port, 8);
  front.reload_alone();
  CHECK(writer->ends(20));
  CHECK(reader->ends(20));
  open_session(write_port, "n1");
  open_session(read_port, "n2");
  INFO(front.log());
  CHECK(writers.on("n2") == 0);
  CHECK(cluster[3].connections() == 0);
}

enum class Queue { unread, unacknowledged };

// How many TCP sockets at that address have bytes in that queue.
std::size_t count_filled(Queue queue, const std::string& address) {
  const std::string column = queue == Queue::unread ? "$1" : "$2";
  const Ran ran = shell("ss -Htn state established src " + address + " | awk '" + column +
                        " > 0 { print \"filled\" }'");
  return count(ran.output, "filled");
}

void lost_idle_client(const Configuration& configuration) {
  const Fake_Cluster cluster;
  // 5 s instead of a minute.
  std::string text = with_setting(configuration.text, "clitcpka-idle 30s", "clitcpka-idle 2s");
  text = with_setting(text, "clitcpka-intvl 10s", "clitcpka-intvl 1s");
  Front front(whole_file(with_setting(text, "bind 127.0.0.1:", "bind *:")));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1"), reader = open_session(read_port, "n2");
  REQUIRE(shell("ip address add 10.0.0.9/32 dev lo").status == 0);
  const int client = start_child(
      "exec bash -c 'exec 3<>/dev/tcp/10.0.0.9/5000 4<>/dev/tcp/10.0.0.9/5001; exec sleep 60'");
  const auto sessions = [&] { return count(front.ask("show sess"), " src=10.0.0.9:"); };
  CHECK(eventually(20, [&] { return sessions() == 2; }));
  // The kernel sends no keepalives while data is unacknowledged, which doc/loadbalancer.md states
  // as a limit. So both greetings must have arrived, and then have been acknowledged.
  CHECK(eventually(20, [] { return count_filled(Queue::unread, "10.0.0.9") == 2; }));
  CHECK(eventually(20, [] { return count_filled(Queue::unacknowledged, "10.0.0.9") == 0; }));
  lose_host("10.0.0.9");
  CHECK(eventually(20, [&] { return sessions() == 0; }));
  end_child(client);
  // These clients have been idle for even longer, but their host answers the keepalives.
  CHECK(writer->commits());
  CHECK(reader->commits());
}

void lost_servers(const Configuration& configuration) {
  const Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1"), idle = open_session(read_port, "n2"),
             querying = open_session(read_port, "n2");
  lose_host("10.0.0.2");
  // The kernel sends no keepalives while data is unacknowledged.
  CHECK_FALSE(querying->commits());
  CHECK(querying->ends(15));
  CHECK(idle->ends(15));
  CHECK(writer->commits());
  lose_host("10.0.0.1");
  CHECK(writer->ends(15));
}

// HAProxy can still reach the old primary's PostgreSQL. Its primgr answers 509, or not at all.
void check_partition(const Configuration& configuration, void (Fake_Node::*isolate)(),
                     double limit) {
  Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1");
  const Clients writers(write_port, 4);
  (cluster[1].*isolate)();
  CHECK(eventually(20, [&] { return !writer->commits(); }));
  cluster[2].primary();
  open_session(write_port, "n2");
  INFO(front.log());
  // The added second allows for a busy machine. tests/documents/haproxy.cpp has the exact sums.
  CHECK(cluster[1].last_byte() - cluster[1].last_200() < limit + 1);
  CHECK(cluster[3].connections() == 0);
}

void partition_from_voters(const Configuration& configuration) {
  constexpr double switchover_delay = 1;
  check_partition(configuration, &Fake_Node::unknown, switchover_delay);
}

void partition_from_checks(const Configuration& configuration) {
  check_partition(configuration, &Fake_Node::silent, configuration.check_delay);
}

void interruption(const Configuration& configuration) {
  const Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto reader = open_session(read_port, "n2"), writer = open_session(write_port, "n1");
  Session querying(read_port, 20);
  // The worst moment is shortly before the first keepalive.
  std::this_thread::sleep_for(2500ms);
  drop_packets("ip daddr 10.0.0.0/24");
  auto query = std::async(std::launch::async, [&] { return querying.commits(); });
  CHECK_FALSE(writer->ends(4.5));
  pass_packets();
  CHECK(query.get());
  CHECK(writer->commits());
  CHECK(reader->commits());
}

void lost_first_packets(const Configuration& configuration) {
  Fake_Cluster cluster;
  cluster[3].standby();
  Front front(whole_file(configuration.text));
  start_plainly(front);
  open_session(read_port, "n3");
  drop_packets("ip daddr 10.0.0.1 tcp dport 5432 tcp flags syn numgen inc mod 2 0");
  CHECK(Session(write_port).server() == "n1");
  // One of two readers is first sent to n2.
  drop_packets("ip daddr 10.0.0.2 tcp dport 5432");
  const Session first(read_port), second(read_port);
  CHECK(first.server() == "n3");
  CHECK(second.server() == "n3");
}

// `timeout connect` is longer than HAProxy takes to obey a refusal. HAProxy 3.0.11 leaves this
// client hanging, and other versions disconnect it.
void late_connection(const Configuration& configuration) {
  Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  open_session(write_port, "n1");
  drop_packets("tcp dport 5432");
  auto client = std::async(std::launch::async, [] {
    Session session(write_port, 2);
    return session.commits();
  });
  CHECK(eventually(20, [] { return !shell("ss -Htn state syn-sent dport 5432").output.empty(); }));
  cluster[1].unknown();
  CHECK(front.has("postgres_write/n1 DOWN"));
  pass_packets();
  CHECK_FALSE(client.get());
}

void forgotten_sessions(const Configuration& configuration) {
  Fake_Cluster cluster;
  Front front(whole_file(with_setting(configuration.text, "client-fin 30s", "client-fin 100ms")));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1"), reader = open_session(read_port, "n2");
  // Keepalives towards the servers are due within a minute, before a firewall forgets a session.
  const std::string timers = shell("ss -Htno state established dport 5432").output;
  CHECK_MESSAGE(count(timers, "keepalive") == 2, timers);
  CHECK_MESSAGE(count(timers, "min") == 0, timers);
  const auto sessions = [&] { return count(front.ask("show sess"), " be=postgres_"); };
  CHECK(sessions() == 2);
  cluster[1].close_sessions();
  cluster[2].close_sessions();
  CHECK(eventually(20, [&] { return sessions() == 0; }));
}

// Not even shutdown-sessions ends these, and primgr would report that this setting is missing.
void abandoned_sessions(const Configuration& configuration) {
  Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  auto writer = open_session(write_port, "n1"), reader = open_session(read_port, "n2");
  cluster[1].busy();
  cluster[2].busy();
  const auto sessions = [&] { return count(front.ask("show sess"), " be=postgres_"); };
  CHECK(sessions() == 2);
  writer.reset();
  reader.reset();
  CHECK(eventually(20, [&] { return sessions() == 0; }));
}

void late_standby(const Configuration& configuration) {
  Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto reader = open_session(read_port, "n2");
  cluster[2].late();
  CHECK(front.has("postgres_read/n2 NOLB"));
  CHECK(Session(read_port).server() == "n1");
  // More checks than would mark a server as down.
  const std::size_t checks = cluster[2].checks("/replica").size();
  CHECK(eventually(20, [&] { return cluster[2].checks("/replica").size() > checks + 4; }));
  CHECK(reader->commits());
  cluster[2].stale();
  CHECK(reader->ends(20));
}

void promoted_standby(const Configuration& configuration) {
  Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto reader = open_session(read_port, "n2");
  cluster[2].unknown();
  CHECK(reader->ends(20));
}

void primary_answers_404(const Configuration& configuration) {
  Fake_Cluster cluster;
  cluster[2].stale();
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1");
  const auto reader = open_session(read_port, "n1");
  cluster[1].not_found();
  CHECK(writer->ends(20));
  CHECK(reader->ends(20));
}

std::string without_n3(const std::string& text) {
  return with_setting(text, "    server n3 10.0.0.3:5432 check\n", "");
}

// Sends what /haproxy.cfg?add=NODE prints. Returns how many servers HAProxy has added.
std::size_t add_server(const Front& front, int number) {
  std::string commands = tolerant_haproxy_addition(number);
  commands.pop_back();  // Front::ask() ends the line
  return count(front.ask(commands), "New server registered");
}

// HAProxy 2.4 cannot add a server with a check, so it keeps the restart.
bool can_add_servers(const Front& front) {
  return count(front.ask("show info"), "\nVersion: 2.4") == 0;
}

void added_standby(const Configuration& configuration) {
  Fake_Cluster cluster;
  cluster[3].standby();
  Front front(whole_file(without_n3(configuration.text)));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1"), reader = open_session(read_port, "n2");
  const bool can_add = can_add_servers(front);
  {
    const Clients writers(write_port, 8), readers(read_port, 4);
    CHECK(add_server(front, 3) == (can_add ? 2 : 0));
    if (can_add) CHECK(front.has("postgres_write/n3 DOWN"));
    if (can_add) CHECK(eventually(20, [&] { return readers.on("n3") > 0; }));
    INFO(writers.seen(), readers.seen(), front.log());
    CHECK(writers.on("n3") + writers.on("") + readers.on("") == 0);
  }
  // The commands for a server that it has already.
  for (const int number : {1, 2}) CHECK(add_server(front, number) == 0);
  open_session(write_port, "n1");
  CHECK(writer->commits());
  CHECK(reader->commits());
  if (!can_add) return;

  cluster[2].stale();
  const auto new_reader = open_session(read_port, "n3");
  cluster[1].unknown();
  cluster[3].primary();
  CHECK(new_reader->ends(20));
  const auto new_writer = open_session(write_port, "n3");
  open_session(read_port, "n3");
  cluster[3].unknown();
  CHECK(new_writer->ends(20));
}

// The checks of the new server time out, so that it stays unchecked for as long as possible.
void added_without_primary(const Configuration& configuration) {
  Fake_Cluster cluster;
  cluster[3].silent();
  Front front(whole_file(without_n3(configuration.text)));
  start_plainly(front);
  open_session(write_port, "n1");
  cluster[1].unknown();
  REQUIRE(front.has("postgres_write/n1 DOWN"));
  const Clients writers(write_port, 8), readers(read_port, 4);
  add_server(front, 3);
  if (can_add_servers(front)) CHECK(front.has("postgres_write/n3 DOWN"));
  CHECK(cluster[3].connections() == 0);
}

// HAProxy has the name n2 for the host of n3, and other ports.
void added_under_old_name(const Configuration& configuration) {
  Fake_Cluster cluster;
  Front front(whole_file(with_setting(without_n3(configuration.text), "n2 10.0.0.2:5432 check",
                                      "n2 10.0.0.3:6432 check port 6999")));
  start_plainly(front);
  if (!can_add_servers(front)) return;
  const auto writer = open_session(write_port, "n1");
  REQUIRE(front.has("postgres_read/n2 DOWN"));
  // As the option `addr` would. HAProxy 3.4.7 refuses this command.
  front.ask("set server postgres_read/n2 check-addr 10.0.0.3");
  CHECK(add_server(front, 2) == 0);
  open_session(read_port, "n2");
  CHECK(writer->commits());
  CHECK(cluster[3].connections() == 0);
}

// The host of n2 becomes the primary of another cluster.
void removed_standby(const Configuration& configuration) {
  Fake_Cluster cluster;
  Front front(whole_file(configuration.text));
  start_plainly(front);
  const auto writer = open_session(write_port, "n1"), reader = open_session(read_port, "n2");
  std::string commands = haproxy_removal("n2");
  commands.pop_back();  // Front::ask() ends the line
  front.ask(commands);
  CHECK(reader->ends(20));
  if (can_add_servers(front)) {
    CHECK(eventually(20, [&] {
      front.ask(commands);
      return count(front.ask("show stat"), ",n2,") == 0;
    }));
  }
  const std::size_t connections = cluster[2].connections();
  cluster[2].primary();
  CHECK(writer->commits());
  cluster[1].unknown();
  REQUIRE(front.has("postgres_write/n1 DOWN"));
  CHECK(Session(write_port).server().empty());
  CHECK(cluster[2].connections() == connections);
}

struct Event {
  const char* outcome;
  void (*play)(const Configuration&);
};

constexpr std::array fast_events = {
    Event{"after a restart, clients are served at once", restart_with_primary},
    Event{"a restart admits nobody to a last unchecked server", restart_without_primary},
    Event{"a reload ends the sessions, and admits nobody to an unchecked server", plain_reload},
    Event{"the idle sessions of a lost client end", lost_idle_client},
    Event{"the sessions on a lost server end", lost_servers},
    Event{"an old primary that loses its quorum loses its clients", partition_from_voters},
    Event{"an old primary that cannot be checked loses its clients", partition_from_checks},
    Event{"a late standby keeps its sessions, until it receives no WAL", late_standby},
    Event{"a promoted standby loses its readers", promoted_standby},
    Event{"a 404 keeps no session that can write", primary_answers_404},
};

constexpr std::array tolerant_events = {
    Event{"a restart admits nobody to a last unchecked server", restart_without_primary},
    Event{"an old primary that loses its quorum loses its clients", partition_from_voters},
    Event{"an old primary that cannot be checked loses its clients", partition_from_checks},
    Event{"a short interruption closes no session", interruption},
    Event{"a lost packet or a lost standby fails no connection", lost_first_packets},
    Event{"a connection that reaches an old primary late cannot write", late_connection},
    Event{"idle sessions are kept alive, and freed once closed", forgotten_sessions},
    Event{"a session ends if its client has left a busy server", abandoned_sessions},
    Event{"a standby is added without a closed session or a rejected client", added_standby},
    Event{"an added server gets no client before its first check", added_without_primary},
    Event{"a name that HAProxy has already gets its new address", added_under_old_name},
    Event{"a removed server gets no client, whatever its host answers", removed_standby},
};

void play_events(std::span<const Event> events, const Configuration& configuration) {
  for (const Event& event : events) {
    INFO(std::string(event.outcome));
    event.play(configuration);
  }
}

}  // namespace

TEST_CASE("HAProxy events: the short sections protect clients in an operator's file") {
  if (lab_possible("events with the short sections"))
    play_events(fast_events, fast_short_sections());
}

TEST_CASE("HAProxy events: the generated file protects clients beside an operator's sections") {
  if (!lab_possible("events with the generated file")) return;
  play_events(fast_events, generated_file(primgr::read_file("deploy/haproxy.cfg"), fast_delay));
}

TEST_CASE("HAProxy events: the tolerant short sections bear silence, and obey a refusal") {
  if (lab_possible("the tolerant short sections"))
    play_events(tolerant_events, tolerant_short_sections());
}

TEST_CASE("HAProxy events: the tolerant generated file bears silence, and obeys a refusal") {
  if (!lab_possible("the tolerant generated file")) return;
  play_events(tolerant_events, generated_file(tolerant_haproxy_cfg(), tolerant_delay));
}

TEST_CASE("HAProxy starts with our lines before its host has the address for clients") {
  if (!lab_possible("an address that comes late")) return;
  const Fake_Cluster cluster;
  const primgr::Haproxy_Request request{"10.0.0.100"};
  Configuration configuration;
  SUBCASE("the short sections") {
    configuration = short_sections(tolerant_haproxy_sections(request), tolerant_delay);
  }
  SUBCASE("the generated file") {
    configuration = generated_file(tolerant_haproxy_cfg(request), tolerant_delay);
  }
  Front front(whole_file(configuration.text));
  start_plainly(front);
  REQUIRE(shell("ip address add 10.0.0.100/32 dev lo").status == 0);
  const std::string greeting = "timeout 5 bash -c 'head -c 2 </dev/tcp/10.0.0.100/5000' 2>&1";
  CHECK(eventually(60, [&] { return shell(greeting).output == "n1"; }));
}

TEST_CASE("the short sections log their clients where the operator's file says") {
  if (!lab_possible("the log of the short sections")) return;
  const Fake_Cluster cluster;
  Front front(
      whole_file("global\n    log stdout format raw local0\n" + tolerant_short_sections().text));
  start_plainly(front);
  open_session(write_port, "n1");
  open_session(read_port, "n2");
  for (const std::string section : {"(postgres_write/TCP)", "(postgres_read/TCP)"})
    CHECK_MESSAGE(eventually(20, [&] { return count(front.log(), section) > 0; }), section);
}

}  // namespace haproxy_events

TEST_SUITE_END();
