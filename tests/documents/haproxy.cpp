// What the shipped HAProxy configuration is computed to do.

#include <doctest/doctest.h>

#include <fstream>
#include <regex>
#include <set>
#include <sstream>
#include <tuple>
#include <vector>

#include "base/file.hpp"
#include "base/text.hpp"
#include "config/config.hpp"
#include "daemon/api/haproxy_cfg.hpp"
#include "repmgr_node.hpp"
#include "tests/balancer.hpp"
#include "tests/matches.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"
#include "tests/world.hpp"

using namespace primgr;

namespace {

// The word after `key`; empty if there is none.
std::string after(const std::string& text, const std::string& key) {
  std::istringstream words(text.substr(std::min(text.find(" " + key + " "), text.size())));
  std::string found, value;
  words >> found;
  if (key.find(' ') != key.npos) words >> found;
  words >> value;
  return value;
}

double seconds(const std::string& value) {
  return std::chrono::duration<double>(parse_duration(value, 0s, 1h)).count();
}

// Whether deploy/haproxy.cfg admits clients only after the first checks of the nodes, with that
// `inter` for its timer. Each of those checks takes the nodes' `inter` at most.
bool opens_last(const std::string& inter, const Check_Times& times) {
  return seconds(inter) > 1.5 * times.inter;
}

// How long HAProxy still uses a node that answers each check at once, with a refusal.
double time_to_obey(const Check_Times& times) {
  return times.inter + (times.fall - 1) * times.fastinter;
}

// The longest silence that has ended when the last of the checks begins.
double tolerated_silence(const Check_Times& times) {
  return (times.fall - 1) * (times.timeout + times.fastinter);
}

// The times of the first default-server line that is no comment.
Check_Times check_times(const std::string& text) {
  std::string line, used;
  for (std::istringstream lines(text); std::getline(lines, line);) {
    const auto begin = line.find_first_not_of(' ');
    if (begin != line.npos && line[begin] != '#') used += " " + line.substr(begin) + "\n";
  }
  const auto from = used.find(" default-server ");
  REQUIRE(from != used.npos);
  const std::string server = used.substr(from, used.find('\n', from) - from) + " ";
  Check_Times times;
  times.inter = times.timeout = seconds(after(server, "inter"));
  const std::string fastinter = after(server, "fastinter");
  times.fastinter = fastinter.empty() ? times.inter : seconds(fastinter);
  times.fall = std::stoi(after(server, "fall"));
  // A server that is down is not used, so how often it is checked adds nothing; less often would
  // make a new primary wait.
  for (auto at = used.find(" default-server "); at != used.npos;
       at = used.find(" default-server ", at + 1)) {
    const std::string down = after(used.substr(at, used.find('\n', at) - at) + " ", "downinter");
    if (!down.empty()) CHECK(seconds(down) <= times.inter);
  }
  if (const std::string timeout = after(used, "timeout check"); !timeout.empty()) {
    const double connect = seconds(after(used, "timeout connect"));
    times.timeout = seconds(timeout) + std::min(times.inter, connect);
  }
  return times;
}

}  // namespace

TEST_SUITE_BEGIN("haproxy");

TEST_CASE("HAProxy uses no server for longer than check_delay after its last 200") {
  const double check_delay = std::chrono::duration<double>(Node_Settings().check_delay).count();
  const std::string shipped = read_file("deploy/haproxy.cfg");
  const Check_Times times = check_times(shipped);
  CAPTURE(times.delay());
  CHECK(times.delay() <= check_delay);
  CHECK(times.delay() == doctest::Approx(0.95));
  CHECK(times.fall >= 3);  // one lost packet, or two, decides nothing
  const std::string last = shipped.substr(shipped.find("    server first_checks "));
  CHECK(opens_last(after(last, "inter"), times));
  // With `timeout check` a check may take that, after it was connected.
  CHECK(check_times(
            " timeout check 100ms\n timeout connect 3s\n default-server inter 1s fastinter 1s "
            "fall 2 x\n")
            .delay() == doctest::Approx(1.1 + 1 + 2.2 + 1));
}

namespace {

// The lines of the file that a cluster gets for its servers, each word separated by one blank.
std::vector<std::string> server_lines(const std::string& cfg, const std::string& section) {
  std::vector<std::string> servers;
  const auto from = cfg.find("\nlisten " + section + " ");
  REQUIRE(from != cfg.npos);
  for (const std::string& line : split(cfg.substr(from + 1, cfg.find("\n\n", from) - from), '\n')) {
    if (line.starts_with("    server ")) servers.push_back(line.substr(11));
  }
  return servers;
}

// Whether the HAProxy of this host takes it; true if there is none.
bool is_taken(const std::string& cfg) {
  if (shell("type haproxy").status != 0) return true;
  const State_Folder folder;
  std::ofstream(folder.path("cfg")) << cfg;
  const auto tried = shell("unshare -n$([ $(id -u) = 0 ] || echo r) timeout 20 haproxy -c -f " +
                           folder.path("cfg") + " 2>&1");
  CAPTURE(tried.output);
  CHECK(tried.status == 0);
  // The state of the servers is there from the first reload on.
  const std::regex expected("server state file|could not resolve|for nameserver");
  for (const std::string& line : split(tried.output, '\n')) {
    if (count(line, "WARNING") > 0) CHECK_MESSAGE(std::regex_search(line, expected), line);
  }
  CHECK(count(tried.output, "ALERT") == 0);
  return tried.status == 0;
}

Config on_n1() {
  Config config;
  config.node.node_name = "n1";
  return config;
}

// What DNS and /etc/hosts say to n1.
std::vector<std::string> resolve(const std::string& host, Time) {
  if (host == "n1.example.com") return {"127.0.1.1"};  // as Debian has it
  if (host == "n2.example.com") return {"fe80::2%eth0", "10.0.0.2"};
  if (host.find_first_not_of("0123456789.") == host.npos || host.find(':') != host.npos)
    return {host};
  return {};
}

std::string make_cfg(const std::vector<Node>& nodes, const Config& config = on_n1(),
                     const std::string& bind = "127.0.0.1") {
  return make_haproxy_cfg(nodes, config, config.peers, resolve, {bind});
}

Node at_host(int id, const std::string& name, const std::string& host) {
  Node node = make_node(id, name);
  node.host = host;
  return node;
}

std::string make_sections(const std::vector<Node>& nodes, const Config& config = on_n1(),
                          const std::string& bind = "127.0.0.1") {
  return make_haproxy_sections(nodes, config, config.peers, resolve, {bind});
}

std::vector<Node> example_nodes() {
  return {at_host(1, "n1", "10.0.0.1"), at_host(2, "n2", "10.0.0.2"), at_host(3, "n3", "10.0.0.3")};
}

// The generated file of a node with that primgr.conf.
std::string cfg_for(const std::string& conf) {
  return make_cfg(example_nodes(), parse_config(conf, "primgr.conf"));
}

std::string sections_for(const std::string& conf) {
  return make_sections(example_nodes(), parse_config(conf, "primgr.conf"));
}

// An operator's file that has those lines before its first `defaults`, and a common name for its
// own resolvers.
std::string in_own_file(const std::string& sections) {
  std::string own = read_file("lab/templates/quickstart/haproxy.cfg");
  own.erase(own.find("listen old_write\n"));
  own.insert(own.find("\ndefaults\n") + 1, sections);
  return own + "resolvers system\n    nameserver own 127.0.0.1:53\n";
}

// From the first `begin` to the end of its paragraph.
std::string paragraph_from(const std::string& text, const std::string& begin) {
  const auto at = text.find(begin);
  REQUIRE(at != text.npos);
  return text.substr(at, text.find("\n\n", at) - at);
}

// REQUIRES: both are for the same timing.
void check_same_times(const std::string& sections, const std::string& cfg) {
  const std::string writes = paragraph_from(sections, "listen postgres_write\n");
  const std::string reads = paragraph_from(sections, "listen postgres_read\n");
  for (const std::string& section : {writes, reads}) {
    CHECK(check_times(section).delay() == check_times(cfg).delay());
    CHECK(time_to_obey(check_times(section)) == time_to_obey(check_times(cfg)));
    CHECK(after(section, "downinter") == after(cfg, "downinter"));
  }
  CHECK(after(writes, "timeout connect") == after(cfg, "timeout connect"));
  CHECK(after(reads, "srvtcpka-cnt") == after(cfg, "srvtcpka-cnt"));
  const std::string generated_reads = cfg.substr(cfg.find("\nlisten postgres_read"));
  for (const std::string key : {"httpchk OPTIONS", "timeout connect", "check inter"})
    CHECK_MESSAGE(after(reads, key) == after(generated_reads, key), key);
}

void check_generated_times(int check_ms, int switchover_ms) {
  const int lease = check_ms / 1000 + 5;
  const std::string conf = "vote_lease = " + std::to_string(lease) +
                           "s\ncheck_delay = " + std::to_string(check_ms) +
                           "ms\nswitchover_delay = " + std::to_string(switchover_ms) + "ms\n";
  CAPTURE(conf);
  const std::string cfg = cfg_for(conf);
  const Check_Times times = check_times(cfg);
  constexpr double rounding = 1e-6;
  CHECK(1000 * times.delay() <= check_ms + rounding);
  CHECK(1000 * time_to_obey(times) <= 0.9 * switchover_ms + rounding);
  // The checks use the time that they have, unless switchover_delay keeps them short.
  CHECK(1000 * times.delay() > 0.8 * std::min(check_ms, 7 * switchover_ms));
  CHECK(times.fall >= 3);
  CHECK(times.fastinter >= 0.001);
  CHECK(opens_last(after(paragraph_from(cfg, " server first_checks "), "inter"), times));
  CHECK(std::stoi(after(cfg, "srvtcpka-cnt")) - 1 > tolerated_silence(times));
  CHECK(count(cfg, "&delay=" + std::to_string(lease + 6) + "s&") == 1);
  check_same_times(sections_for(conf), cfg);
}

}  // namespace

TEST_CASE("documents: the examples of HAProxy's lines are those of a cluster with the defaults") {
  for (const auto& [path, lines] :
       {std::pair("deploy/haproxy.cfg", make_cfg(example_nodes())),
        std::pair("deploy/haproxy-sections.cfg", make_sections(example_nodes()))}) {
    if (std::getenv("WRITE_DOCUMENTS")) std::ofstream(path) << lines;
    INFO(path, " is not what its template gives. `make docs` writes it");
    CHECK(read_file(path) == lines);
  }
}

TEST_CASE("/haproxy.cfg is the shipped file with the nodes of the cluster") {
  std::vector<Node> nodes = example_nodes();
  nodes.push_back(make_node(4, "w", "witness"));
  nodes[1].host = "db2.example.com,10.9.9.9";
  nodes[1].hostaddr = "fd00::2,";
  nodes[1].port = 5433;
  nodes[2].host = "";
  Config config = on_n1();
  config.listen.port = 6001;
  config.peers.port = 6000;
  config.peers.by_name = {{"N3", {"10.1.0.3", 6003}}};
  const std::string cfg = make_cfg(nodes, config);
  CHECK(server_lines(cfg, "postgres_write") ==
        std::vector<std::string>{"n1 10.0.0.1:5432 check port 6001", "n2 [fd00::2]:5433 check",
                                 "n3 10.1.0.3:5432 check port 6003"});
  CHECK(server_lines(cfg, "postgres_read") == server_lines(cfg, "postgres_write"));
  CHECK(cfg.find("default-server port 6000 inter") != cfg.npos);
  CHECK(is_taken(cfg));

  nodes[2].host = "10.0.0.3";  // PostgreSQL there, primgr elsewhere
  CHECK(server_lines(make_cfg(nodes, config), "postgres_write").back() ==
        "n3 10.0.0.3:5432 check addr 10.1.0.3 port 6003");
}

TEST_CASE("/haproxy.cfg: a name that does not resolve keeps HAProxy from nothing") {
  std::vector<Node> nodes = {at_host(1, "n1", "n1.example.com"), at_host(2, "n2", "n2.example.com"),
                             at_host(3, "n3", "127.0.0.3")};
  const std::string cfg = make_cfg(nodes);
  // The address of n1 on its way to another node.
  CHECK(server_lines(cfg, "postgres_write") ==
        std::vector<std::string>{"n1 n1.example.com:5432 check init-addr libc,127.0.0.1",
                                 "n2 n2.example.com:5432 check init-addr libc,10.0.0.2",
                                 "n3 127.0.0.3:5432 check"});
  CHECK(cfg.find("resolvers") == cfg.npos);
  CHECK(is_taken(cfg));

  nodes.push_back(at_host(4, "n4", "n4.example.invalid"));
  const std::string with_n4 = make_cfg(nodes);
  CHECK(server_lines(with_n4, "postgres_write")
            .back()
            .starts_with("n4 n4.example.invalid:5432 check init-addr libc,none resolvers system "));
  CHECK(is_taken(with_n4));

  // One whose primgr is elsewhere, where HAProxy has no such way.
  Config config = on_n1();
  config.peers.by_name = {{"n3", {"n3.example.invalid", 0}}, {"n2", {"n1.example.com", 0}}};
  const std::string elsewhere = make_cfg(nodes, config);
  const auto lines = server_lines(elsewhere, "postgres_write");
  REQUIRE(lines.size() == 3);
  CHECK(lines[1].find(" check addr 127.0.0.1 ") != lines[1].npos);
  CHECK(is_taken(elsewhere));
}

TEST_CASE("/haproxy.cfg: no session ends by its age") {
  const std::string cfg = " " + read_file("deploy/haproxy.cfg");
  for (const char* timeout : {"timeout client", "timeout server"}) {
    const auto at = cfg.find(std::string(timeout) + "  ");
    REQUIRE(at != cfg.npos);
    CHECK(std::stoi(cfg.substr(at + 16)) == 24);
    CHECK(cfg.substr(at + 18, 2) == "d\n");
  }
}

TEST_CASE("/haproxy.cfg: names and hosts of the database stay text") {
  const std::string names[] = {
      "n 1",    "n#1",  "n\"1",     "n'1",      "n\\1", "n\n    bind *:1",      "é",
      "$HOME",  "",     "primary2", "n_1",      "..",   std::string(5000, 'x'), "10.0.0.1:5432",
      "server", "n1\r", "\xff",     "primary1", "n%1"};
  std::vector<Node> nodes;
  for (const std::string& name : names) {
    const int id = static_cast<int>(nodes.size()) + 1;
    nodes.push_back(at_host(id, name, "10.0.0." + std::to_string(id)));
  }
  const std::size_t usable = nodes.size();
  for (const char* host :
       {"10.0.0.1 disabled", "h#", "\"h", "h\nbind", "é", "unix@x", "$H", "/tmp"}) {
    nodes.push_back(at_host(static_cast<int>(nodes.size()) + 1, "odd\nhost", host));
  }
  const std::string cfg = make_cfg(nodes);
  const std::vector<std::string> lines = server_lines(cfg, "postgres_write");
  CHECK(lines.size() == usable);
  const std::regex plain("[-A-Za-z0-9._:]{1,110} 10[.0-9]+:5432 check");
  std::set<std::string> different;
  for (const std::string& line : lines) {
    CAPTURE(line);
    CHECK(std::regex_match(line, plain));
    different.insert(line.substr(0, line.find(' ')));
  }
  CHECK(different.size() == usable);
  CHECK(count(cfg, "\n") == count(read_file("deploy/haproxy.cfg"), "\n") + 2 * nodes.size() - 6);
  CHECK(is_taken(cfg));
  CHECK(is_taken(in_own_file(make_sections(nodes))));
}

TEST_CASE("/haproxy.cfg: its times fit every timing") {
  for (int check_ms = 30'000; check_ms >= 100; check_ms = check_ms * 9 / 10) {
    for (int switchover_ms = check_ms; switchover_ms > 100; switchover_ms /= 2)
      check_generated_times(check_ms, switchover_ms);
    check_generated_times(check_ms, 100);
  }
  CHECK(is_taken(cfg_for("check_delay = 0\n")));
  CHECK(is_taken(cfg_for("vote_lease = 35s\ncheck_delay = 30s\n")));
}

TEST_CASE("the short sections for the tolerant timing let sessions survive 5 s of silence") {
  const std::string sections =
      sections_for("vote_lease = 14s\ncheck_delay = 7s\nswitchover_delay = 1s\n");
  CHECK(tolerated_silence(check_times(sections)) > 5);
}

TEST_CASE("the short sections have the nodes of the cluster, but no witness") {
  std::vector<Node> nodes = example_nodes();
  nodes[1].host = "fd00::2";
  nodes[2].port = 5001;
  nodes.push_back(at_host(4, "w", "10.0.0.4"));
  nodes.back().type = "witness";
  const std::string sections = make_sections(nodes);
  CHECK(count(sections, " server n2 [fd00::2]:5432 check") == 2);
  CHECK(count(sections, " server n3 10.0.0.3:5001 check") == 2);
  CHECK(count(sections, "10.0.0.4") == 0);
  CHECK(is_taken(in_own_file(sections)));
}

TEST_CASE("the short sections of clusters with different ports share no name and no port") {
  std::vector<Node> nodes = example_nodes();
  nodes[2].host = "n3.example.invalid";
  std::string all;
  std::set<std::string> taken;
  for (const int port : {5999, 6999, 6000, 5998, 15999, 5000, 1, 65535}) {
    CAPTURE(port);
    Config config = on_n1();
    config.file = "/etc/primgr/" + std::to_string(port) + ".conf";
    config.listen.port = config.peers.port = port;
    const std::string sections = make_sections(nodes, config);
    CHECK(count(sections, "default-server port " + std::to_string(port) + " inter") == 2);
    const std::vector<std::string> found = matches(sections, R"((postgres_\w+|bind \S+))");
    for (const std::string& name : std::set(found.begin(), found.end()))
      CHECK_MESSAGE(taken.insert(name).second, name);
    all += sections;
  }
  CHECK(count(all, "\nlisten postgres_write\n") == 1);
  CHECK(count(all, "\n    bind 127.0.0.1:5000\n") == 1);
  CHECK(count(all, "\nlisten postgres_write_6999\n") == 1);
  CHECK(count(all, "\n    bind 127.0.0.1:7000\n") == 1);
  CHECK(count(all, "\nlisten postgres_read_6999\n") == 1);
  CHECK(count(all, "\n    bind 127.0.0.1:7001\n") == 1);
  CHECK(is_taken(in_own_file(all)));
}

TEST_CASE("the short sections of a host's first cluster bind the ports that README names") {
  Config config = on_n1();
  config.file = "/etc/primgr.conf";
  config.listen.port = config.peers.port = 8008;
  CHECK(matches(make_sections(example_nodes(), config), R"(bind (\S+))") ==
        std::vector<std::string>{"127.0.0.1:5000", "127.0.0.1:5001"});
}

TEST_CASE("/haproxy.cfg binds one address, and the generated file also localhost") {
  using Binds = std::vector<std::string>;
  const std::tuple<std::string, std::string, Binds> rows[] = {
      {"10.0.0.9", "10.0.0.9", {"10.0.0.9", "127.0.0.1", "::"}},
      {"127.0.0.1", "127.0.0.1", {"127.0.0.1", "::"}},
      {"*", "*", {"*", "::"}},
      {"fd00::9", "[fd00::9]", {"[fd00::9]", "127.0.0.1"}},
      {"::", "[::]", {"[::]"}}};
  for (const auto& [bind, in_sections, in_file] : rows) {
    const std::string sections = make_sections(example_nodes(), on_n1(), bind);
    const std::string cfg = make_cfg(example_nodes(), on_n1(), bind);
    for (const char* port : {"5000", "5001"}) {
      // The address `::` without brackets is that of HAPROXY_LISTEN_IPV6.
      const std::string line = R"(\n +bind (\S+):)" + std::string(port);
      CHECK(matches(sections, line) == Binds{in_sections});
      CHECK(matches(cfg, line) == in_file);
    }
    const std::size_t single = bind == "10.0.0.9" || bind == "fd00::9" ? 2 : 0;
    for (const std::string& text : {sections, cfg}) CHECK(count(text, " transparent\n") == single);
    CHECK(is_taken(in_own_file(sections)));
    CHECK(is_taken(cfg));
  }
}

// HAProxy 3.3 refuses a section that has the name of a `defaults`.
TEST_CASE("/haproxy.cfg leaves the usual names to an operator's own sections") {
  const std::string cfg = make_cfg(example_nodes());
  for (const std::string& name : matches(cfg, R"(\ndefaults (\S+))"))
    CHECK_MESSAGE(name.starts_with("postgres_"), name);
  CHECK(is_taken(cfg + "listen postgres\n    bind 127.0.0.1:5432\n"));
}

TEST_CASE("the commands that add a server have the cluster's timing, ports and TLS") {
  std::vector<Node> nodes = example_nodes();
  nodes[1] = at_host(2, "n 2", "n2.example.com");
  nodes[1].port = 5433;
  nodes[2].host = "n3.example.invalid";
  Config config =
      parse_config("vote_lease = 14s\ncheck_delay = 7s\nswitchover_delay = 1s\n", "primgr.conf");
  config.tls.cert = "cert";
  config.peers.port = 6999;
  config.peers.by_name = {{"n 2", {"10.1.0.2", 6002}}};
  const auto addition = [&](int id) {
    return make_haproxy_addition(nodes, config, config.peers, resolve, id);
  };
  const std::string commands = addition(2).value_or("");
  const std::string settings =
      "/n_2 10.0.0.2:5433 port 6999 inter 500ms fastinter 40ms downinter 150ms fall 11 rise 1 "
      "check-ssl verify none on-marked-down shutdown-sessions check addr 10.1.0.2 port 6002";
  CHECK(
      matches(commands, "add server ([^;]+)") ==
      std::vector<std::string>{"postgres_write_6999" + settings, "postgres_read_6999" + settings});
  CHECK(count(commands, "\n") == 1);
  CHECK_FALSE(addition(3));
}

TEST_CASE("/haproxy.cfg: the checks speak TLS where primgr does") {
  const std::vector<Node> nodes = {at_host(1, "n1", "10.0.0.1")};
  Config config = on_n1();
  config.tls.cert = "cert";
  const std::string cfg = make_cfg(nodes, config);
  CHECK(cfg.find("\n    default-server check-ssl verify none\n") != cfg.npos);
  CHECK(is_taken(cfg));
  CHECK(count(make_sections(nodes, config), " rise 1 check-ssl verify none") == 2);
  CHECK(is_taken(in_own_file(make_sections(nodes, config))));
  config.tls.ca = "ca";
  CHECK(count(make_sections(nodes, config), " rise 1 check-ssl verify required ca-file /etc/") ==
        2);
  CHECK(make_cfg(nodes, config)
            .find("\n    default-server check-ssl verify required ca-file /etc/haproxy/") !=
        cfg.npos);
}

TEST_CASE("each row of times in doc/loadbalancer.md has its sum, and fits together") {
  std::istringstream lines(read_file("doc/loadbalancer.md"));
  std::size_t rows = 0, impossible = 0;
  const std::regex cell("`([^`]*)`"), sum("([0-9.]+) (m?s)");
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("| `inter ")) continue;
    CAPTURE(line);
    std::vector<std::string> cells;
    for (std::istringstream row(line.substr(1)); std::getline(row, line, '|');) {
      cells.push_back(line);
    }
    REQUIRE(cells.size() == 6);
    std::string cfg;
    for (std::sregex_iterator at(cells[0].begin(), cells[0].end(), cell), end; at != end; ++at) {
      const std::string setting = (*at)[1];
      cfg += (setting.starts_with("inter") ? " default-server " : " ") + setting + "\n";
    }
    const Check_Times times = check_times(cfg);
    std::smatch found;
    REQUIRE(std::regex_search(cells[2], found, sum));
    CHECK(times.delay() == doctest::Approx(seconds(found.str(1) + found.str(2))));
    std::vector<std::string> values;
    for (std::size_t i = 3; i < cells.size(); ++i) {
      if (std::regex_search(cells[i], found, cell)) values.push_back(found[1]);
    }
    if (values.empty()) {
      ++impossible;
      CHECK(times.delay() > 30);
      continue;
    }
    ++rows;
    REQUIRE(std::regex_search(cells[1], found, sum));
    CHECK(tolerated_silence(times) == doctest::Approx(seconds(found.str(1) + found.str(2))));
    REQUIRE(values.size() >= 2);
    if (values.size() > 2) CHECK(time_to_obey(times) < seconds(values[2]));
    const Config config =
        parse_config("check_delay = " + values[0] + "\nvote_lease = " + values[1] + "\n", "it");
    CHECK(times.delay() <= seconds(values[0]));
    CHECK(config.node.vote_lease >= config.node.check_delay + 3s);
  }
  CHECK(rows == 5);
  CHECK(impossible == 1);
}

TEST_SUITE_END();
