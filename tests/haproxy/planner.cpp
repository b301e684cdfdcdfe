// What `primgr --haproxy` plans for a load balancer's files and its running process.

#include "ops/haproxy/planner.hpp"

#include <doctest/doctest.h>

#include <map>

#include "base/text.hpp"
#include "config/haproxy_lines.hpp"
#include "ops/host/system/plan_error.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("haproxy");

namespace {

using namespace primgr;
using namespace primgr::ops;
using namespace primgr::ops::haproxy;

constexpr const char* own_file = "global\n    user haproxy\n\n# Ours.\ndefaults\n    mode http\n";

Haproxy_Server database_node(int number) {
  const std::string digit = std::to_string(number), address = "10.0.0." + digit;
  return {.name = "n" + digit,
          .site = number < 3 ? "east" : "west",
          .is_primary = number == 1,
          .database = Address{address, 5432},
          .resolved = address,
          .check_port = 5999};
}

// lb is 10.0.0.9. It runs HAProxy with `own_file` and an empty file in conf.d.
struct Balancer_Host {
  Balancer_Host() {
    wishes.cluster.servers = {database_node(1), database_node(2), database_node(3)};
    wishes.daemon = {false, {"n1", 5999}};
    service.unit = {.name = "haproxy", .exists = true, .active = true};
    service.files = {{"/haproxy.cfg", own_file}, {"/conf.d/a.cfg", ""}};
    service.free_socket = "/run/haproxy.sock";
    service.look_up = [](const std::string& name) {
      if (name == "db2") return Strings{"10.0.0.2"};
      return parse_bind_address(name) ? Strings{name} : Strings();
    };
    service.address_towards = [](const std::string& to) { return to.empty() ? "" : "10.0.0.9"; };
    service.port_users = [](int) { return std::vector<Port_User>(); };
    service.validate = [](const auto&) { return std::string(); };
    host.file = [this](const User&, const std::string& path) {
      const auto file = std::ranges::find(service.files, path, &Config_File::path);
      return file == service.files.end() ? File_State() : File_State{true, file->text};
    };
  }

  // Plans, and writes the files. Returns the steps, or else the obstacles.
  std::string run(const Follow_Ups& pending = {}) {
    plan.emplace(host, pending);
    obstacles = plan_haproxy(service, wishes, *plan);
    std::string said = obstacles.awaited;
    for (const Conflict& conflict : obstacles.conflicts) said += conflict.text + "\n";
    commands.clear();
    for (const Action& action : plan->actions()) {
      said += action.description + "\n";
      if (const auto* write = std::get_if<Write_File>(&action.operation))
        std::ranges::find(service.files, write->path, &Config_File::path)->text = write->contents;
      if (const auto* send = std::get_if<Command_Haproxy>(&action.operation))
        commands += joined(send->commands, "\n") + "\n";
    }
    return said;
  }

  // Installs the sections, and lets the process have the servers of the file.
  void install() {
    REQUIRE(count(run(), "Restart HAProxy") == 1);
    restart();
  }

  void restart() {
    service.process = Running_Process{{"/run/haproxy.sock"}, true, {}};
    for (const Section& section : parse_sections(service.files, {})) {
      for (const haproxy::Server& server : find_servers(section)) {
        service.process->backends[section.name()][server.name()] = {
            {service.look_up(server.address.host).at(0), server.address.port}, {}};
      }
    }
  }

  void edit(const std::string& before, const std::string& after) {
    std::string& text = *service.files[0].text;
    REQUIRE(text.contains(before));
    for (std::size_t at = 0; (at = text.find(before, at)) != std::string::npos; at += after.size())
      text.replace(at, before.size(), after);
  }

  const std::string& file() const { return *service.files[0].text; }
  std::vector<Haproxy_Server>& nodes() { return wishes.cluster.servers; }

  Service service;
  Wishes wishes;
  Host host;
  std::optional<Plan> plan;
  Obstacles obstacles;
  std::string commands;
};

}  // namespace

TEST_CASE_FIXTURE(Balancer_Host, "--haproxy only adds lines, and a second run changes nothing") {
  install();
  CHECK(file().starts_with("global\n    user haproxy\n\n# primgr's sections"));
  CHECK(file().ends_with("/nowhere\n\n# Ours.\ndefaults\n    mode http\n"));
  CHECK(count(file(), "stats socket /run/haproxy.sock mode 600 level admin\n") == 1);
  CHECK(count(file(), "bind 10.0.0.9:5001 transparent\n") == 1);
  CHECK(count(joined(plan->notes()), "must admit 10.0.0.9") == 1);
  CHECK(std::get<Write_File>(plan->after_failure.at(0).operation).contents == own_file);
  CHECK(run().empty());
  CHECK(count(run({Follow_Up::restart_haproxy}), "Restart HAProxy") == 1);
}

TEST_CASE("primgr's sections go before the first defaults, outside any condition") {
  CHECK(insert_before_defaults("global", "X\n") == "global\n\nX\n");
  CHECK(insert_before_defaults("global\n.if a\n defaults\n.endif\n", "X\n") ==
        "global\nX\n\n.if a\n defaults\n.endif\n");
}

TEST_CASE_FIXTURE(Balancer_Host, "--haproxy stops at real conflicts, and at no others") {
  service.environment["PORT"] = "5001";
  const std::pair<bool, const char*> rows[] = {
      {true, "frontend it\n bind :4000-5000"},
      {true, "frontend it\n bind [::]:5001"},
      {true, "frontend it\n bind /run/a,tcp4@10.0.0.9:5000"},
      {true, "frontend it\n bind \":${PORT}\""},
      {true, "global\n stats socket ipv4@*:5000"},
      {true, "backend postgres_start"},
      {true, "listen it\r\n\tbind :1\r\n\tserver a db2:5432 # old\r"},
      {true, "listen it\n bind :5432\n server a 10.0.0.1"},
      {true, "listen it\n bind :1\n option httpchk\n server a db2:5432 check port 8008"},
      {true, "listen it\n bind :1\n option httpchk\n server a db2:5432 port 5999"},
      {true, "frontend it\n bind /run/a\n use_backend b if x\nbackend b\n server a db2:5432"},
      {true, "defaults\n default_backend b\nfrontend it\n bind :1\nbackend b\n server a db2:5432"},
      {false, "frontend it\n bind :::5000 v6only\n bind 10.0.0.8:5000\n bind quic4@:5000"},
      {false, "frontend it\n bind :80\n bind :80\n # bind :5000"},
      {false, "listen it\n bind :1\n server a db2:5433\n server b 10.0.0.7:5432"},
      {false, "listen it\n disabled\n bind :5000\n server a db2:5432"},
      {false, "backend it\n server a db2:5432"},
      {false,
       "defaults\n option httpchk\n default-server check port 5999\n"
       "listen it\n bind :1\n server a db2:5432\nlisten too\n bind :2\n"
       " server b db2:5432 no-check track it/a"}};
  for (const auto& [stops, text] : rows) {
    INFO(std::string(text));
    service.files = {{"/haproxy.cfg", own_file}, {"/conf.d/a.cfg", text}};
    CHECK(run().starts_with("/conf.d/a.cfg:") == stops);
    CHECK((file() == own_file) == stops);
  }
}

TEST_CASE_FIXTURE(Balancer_Host, "an old section may stay with --yes, on another port only") {
  service.files[1].text = "listen old\n bind :5000\n server a db2:5432\n";
  wishes.is_agreed = true;
  CHECK(count(run(), "/conf.d/a.cfg:1: `listen old`") == 1);
  CHECK(print_address(obstacles.conflicts.at(0).old_address.value()) == "*:5000");
  wishes.binds = {{"*", 6000}};
  install();
  CHECK(count(file(), "bind *:6001\n") == 1);
  wishes.is_agreed = false;
  CHECK(run().empty());
  CHECK(plan->warnings.size() == 1);
  wishes.binds = {{"*", 7000}};
  CHECK_THROWS_AS(run(), Plan_Error);
}

TEST_CASE_FIXTURE(Balancer_Host, "--haproxy plans nothing with which HAProxy would not start") {
  SUBCASE("a port is in use") {
    service.port_users = [](int port) { return std::vector<Port_User>{{{"*", port, port}, "x"}}; };
    CHECK(count(run(), "is in use by x") == 2);
  }
  SUBCASE("the file is invalid") {
    service.validate = [](const auto&) { return std::string("[ALERT]"); };
    CHECK_THROWS_AS(run(), Plan_Error);
  }
  SUBCASE("both ports are the same") {
    wishes.binds = {{"*", 6000}, {"10.0.0.9", 6000}};
    CHECK_THROWS_AS(run(), Plan_Error);
  }
  CHECK(plan->actions().empty());
}

TEST_CASE_FIXTURE(Balancer_Host, "the first run of --haproxy waits for exactly one primary") {
  nodes()[1].is_primary = true;
  CHECK(run() == "several nodes are primaries");
  nodes()[0].is_primary = nodes()[1].is_primary = false;
  CHECK(run() == "no primary is known");
}

TEST_CASE_FIXTURE(Balancer_Host, "a later run adds, removes and moves servers of edited sections") {
  install();
  edit("postgres_", "pg_");
  edit(":5432 check", ":6432 check maxconn 7");
  edit("n1 10.0.0.1", "first 10.0.0.1");
  edit("n2 10.0.0.2:6432 check maxconn 7", "n2 db2:6432 check maxconn 7 backup # far");
  restart();
  CHECK(run().empty());

  nodes()[1].database->host = nodes()[1].resolved = "10.0.1.2";
  nodes()[2] = database_node(4);
  nodes()[2].site = "east";
  CHECK(count(run(), "Restart") == 0);
  CHECK(count(file(),
              "    server first 10.0.0.1:6432 check maxconn 7\n"
              "    server n2 10.0.1.2:6432 check maxconn 7 backup # far\n"
              "    server n4 10.0.0.4:6432 check maxconn 7\n") == 2);
  CHECK(count(file(), " n3 ") == 0);
  CHECK(count(commands, "/first") == 0);
  CHECK(count(commands, "del server pg_read/n3") == 1);
  CHECK(count(commands, "set server pg_write/n2 addr 10.0.1.2 port 6432") == 1);
  CHECK(
      count(commands,
            "add server pg_write/n4 10.0.0.4:6432 port 5999 inter 150ms fastinter 100ms downinter "
            "50ms fall 3 rise 1 on-marked-down shutdown-sessions check maxconn 7") == 1);
}

TEST_CASE_FIXTURE(Balancer_Host, "a later run ends only a maintenance that a removal has left") {
  install();
  service.process->backends["postgres_read"]["n3"].is_in_maintenance = true;
  CHECK(run().empty());
  edit("    server n3 10.0.0.3:5432 check\n", "");
  nodes()[2].site = "east";
  run();
  CHECK(count(commands, "state ready") == 1);
}

TEST_CASE_FIXTURE(Balancer_Host, "a later run needs --yes for a restart or a doubtful change") {
  install();
  SUBCASE("no admin socket") {
    service.process.reset();
    CHECK(run().empty());
    nodes().pop_back();
  }
  SUBCASE("HAProxy 2.4") {
    service.process->can_add_servers = false;
    nodes().push_back(database_node(4));
  }
  SUBCASE("a location was left out") {
    edit("    server n3 10.0.0.3:5432 check\n", "");
  }
  SUBCASE("the node knows no primary") {
    nodes().erase(nodes().begin());
  }
  CHECK_THROWS_WITH_AS(run(), doctest::Contains("--yes"), Plan_Error);
  wishes.is_agreed = true;
  CHECK(count(run(), "Edit the servers") == 1);
}

TEST_CASE_FIXTURE(Balancer_Host, "a later run remembers the site") {
  wishes.site = "west";
  install();
  CHECK(count(file(), ":5432 check") == 2);
  wishes.site.clear();
  CHECK(run().empty());
  wishes.site = "north";
  CHECK_THROWS_AS(run(), Plan_Error);
}

TEST_CASE_FIXTURE(Balancer_Host, "--haproxy leaves the sections of another cluster alone") {
  install();
  const std::string before = file();
  SUBCASE("on other hosts") {
    for (Haproxy_Server& node : nodes()) node.database->host = node.resolved += "0";
    CHECK(count(run(), "has a name that primgr needs") == 3);
    CHECK(file() == before);
  }
  SUBCASE("on the same hosts") {
    wishes.cluster.peer_port = 6999;
    wishes.cluster.write_port = 7000;
    for (Haproxy_Server& node : nodes()) node.check_port = 6999, node.database->port = 5433;
    install();
    CHECK(count(file(), ":5432 check\n") == 6);
    CHECK(count(file(), "use_backend postgres_write_6999 if") == 1);
    CHECK(count(file(), "stats socket") == 1);
  }
}

TEST_CASE_FIXTURE(Balancer_Host, "--dedicated restarts HAProxy unless only the servers change") {
  wishes.is_dedicated = true;
  wishes.binds = {{"10.0.0.100", 5432}};
  install();
  CHECK(file().starts_with("# HAProxy for a repmgr cluster."));
  CHECK(plan->warnings.size() == 1);
  wishes.binds.clear();
  nodes().push_back(database_node(4));
  CHECK(count(run(), "Restart") == 0);
  CHECK(count(commands, "add server") == 2);
  CHECK(count(file(), "bind 10.0.0.100:5433 transparent\n") == 1);
  wishes.binds = {{"*"}};
  CHECK(count(run(), "Restart") == 1);
  CHECK(count(file(), "bind *:5432\n") == 1);
}

TEST_CASE("a stopped HAProxy's files are those of its unit's command") {
  CHECK(expand_unit_command("{ path=/h ; argv[]=/h -f ${CONFIG} $MORE $NONE ; ignore_errors=no }",
                            {{"CONFIG", "/a"}, {"MORE", "-f /b"}, {"NONE", ""}}) ==
        Strings{"/h", "-f", "/a", "-f", "/b"});
}

TEST_SUITE_END();
