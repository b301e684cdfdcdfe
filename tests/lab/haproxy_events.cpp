// One table of events for both configurations that we hand out: the short sections of README.md and
// doc/loadbalancer.md, and the generated file. Each shares its HAProxy with an operator's web
// servers.

#include <doctest/doctest.h>

#include <array>
#include <chrono>
#include <memory>
#include <string>

#include "base/file.hpp"
#include "config/config.hpp"
#include "tests/lab/lab.hpp"
#include "tests/lab/nodes.hpp"

TEST_SUITE_BEGIN("lab");

namespace haproxy_events {
namespace {

constexpr int write_port = 5000, read_port = 5001;

// ---- the configurations -------------------------------------------------------------------------

struct Configuration {
  std::string text;
  // What the manual tells the operator to add, so that a reload closes the sessions.
  std::string for_reloads;
  // Whether the primary serves reads while no standby is up.
  bool reads_fall_back = false;
};

// The first block of code on a page that shows haproxy.cfg.
std::string lines_of(const std::string& page) {
  const std::string text = primgr::read_file(page);
  const auto begin = text.find("    # /etc/haproxy/haproxy.cfg\n");
  REQUIRE(begin != std::string::npos);
  return text.substr(begin, text.find("\n\n", begin) + 1 - begin);
}

// A few of them delay the first checks of the nodes. With many, those begin almost together.
std::string web_servers(const std::string& backend, int number) {
  return "backend " + backend + "\n    server-template web " + std::to_string(number) +
         " 127.0.0.1:8080 check inter 30s\n";
}

// The lab's haproxy.cfg and its conf.d, edited as README.md says.
Configuration short_sections() {
  std::string own = primgr::read_file("lab/templates/quickstart/haproxy.cfg");
  own.erase(own.find("listen old_write\n"));
  own.insert(own.find("\ndefaults\n") + 1, lines_of("README.md") + lines_of("doc/loadbalancer.md"));
  // Front expects these two paths.
  own += "global\n    stats socket /run/haproxy.sock level admin\n    # /run/haproxy.state\n";
  return {.text = own + primgr::read_file("lab/templates/quickstart/haproxy-wiki.cfg"),
          .for_reloads = "global\n    hard-stop-after 100ms\n",
          .reads_fall_back = false};
}

Configuration generated_file() {
  const std::string own_defaults = "defaults\n    timeout connect 5s\n    timeout server 50s\n";
  return {.text = primgr::read_file("deploy/haproxy.cfg") + own_defaults + web_servers("images", 3),
          .for_reloads = "",
          .reads_fall_back = true};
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
  CHECK((configuration.reads_fall_back || readers.on(name) == 0));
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
  Front front(whole_file(configuration.text + configuration.for_reloads));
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
  Front front(whole_file(text));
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
void check_partition(const Configuration& configuration, void (Fake_Node::*isolate)()) {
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
  // The second check_delay allows for a busy machine. tests/documents/haproxy.cpp has the exact
  // sum.
  const std::chrono::duration<double> limit = 2 * primgr::Node_Settings().check_delay;
  CHECK(cluster[1].last_byte() - cluster[1].last_200() < limit.count());
  CHECK(cluster[3].connections() == 0);
}

void partition_from_voters(const Configuration& configuration) {
  check_partition(configuration, &Fake_Node::unknown);
}

void partition_from_checks(const Configuration& configuration) {
  check_partition(configuration, &Fake_Node::silent);
}

struct Event {
  const char* outcome;
  void (*play)(const Configuration&);
};

constexpr std::array events = {
    Event{"after a restart, clients are served at once", restart_with_primary},
    Event{"a restart admits nobody to a last unchecked server", restart_without_primary},
    Event{"a reload ends the sessions, and admits nobody to an unchecked server", plain_reload},
    Event{"the idle sessions of a lost client end", lost_idle_client},
    Event{"the sessions on a lost server end", lost_servers},
    Event{"an old primary that loses its quorum loses its clients", partition_from_voters},
    Event{"an old primary that cannot be checked loses its clients", partition_from_checks},
};

void play_events(const Configuration& configuration) {
  for (const Event& event : events) {
    INFO(std::string(event.outcome));
    event.play(configuration);
  }
}

}  // namespace

TEST_CASE("HAProxy events: the short sections protect clients in an operator's file") {
  if (lab_possible("events with the short sections")) play_events(short_sections());
}

TEST_CASE("HAProxy events: the generated file protects clients beside an operator's sections") {
  if (lab_possible("events with the generated file")) play_events(generated_file());
}

}  // namespace haproxy_events

TEST_SUITE_END();
