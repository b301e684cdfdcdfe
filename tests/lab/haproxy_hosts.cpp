// HAProxy and the hosts around it: names that DNS does not know, and two HAProxy hosts that share
// an address.

#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <fstream>
#include <optional>
#include <string>
#include <thread>

#include "base/file.hpp"
#include "base/text.hpp"
#include "daemon/api/haproxy_cfg.hpp"
#include "tests/lab/lab.hpp"
#include "tests/lab/nodes.hpp"
#include "tests/libpq.hpp"
#include "tests/world.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// A DNS server at 127.0.0.1. It has 10.0.0.1 for each name, or knows none.
class Name_Server {
 public:
  Name_Server() : fd_(::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0)) {
    const timeval patience{0, 50'000};
    ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    sockaddr_in at{};
    at.sin_family = AF_INET;
    at.sin_port = htons(53);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    REQUIRE(::bind(fd_, reinterpret_cast<sockaddr*>(&at), sizeof at) == 0);
    thread_ = std::thread([this] { serve(); });
  }
  ~Name_Server() {
    ending_ = true;
    thread_.join();
    ::close(fd_);
  }
  void knows(bool names) { knows_ = names; }
  int refusals() const { return refusals_; }

 private:
  void serve() {
    while (!ending_) {
      std::array<char, 512> buffer{};
      sockaddr_in client{};
      socklen_t size = sizeof client;
      const ssize_t n = ::recvfrom(fd_, buffer.data(), buffer.size(), 0,
                                   reinterpret_cast<sockaddr*>(&client), &size);
      if (n < 17) continue;
      // The header, the name, its type and class. What follows is an option of the client's.
      const std::string question(buffer.data(), static_cast<std::size_t>(n));
      const std::size_t end = question.find('\0', 12) + 5;
      const bool answers = knows_ && question[end - 3] == 1;  // an IPv4 address
      if (!knows_) ++refusals_;
      std::string reply = question.substr(0, 2) + "\x81" + (knows_ ? "\x80" : "\x83");
      reply += std::string("\0\1\0", 3) + (answers ? '\1' : '\0') + std::string(4, '\0');
      reply += question.substr(12, end - 12);
      if (answers) reply += std::string("\xc0\x0c\0\1\0\1\0\0\0\1\0\4\x0a\0\0\1", 16);
      ::sendto(fd_, reply.data(), reply.size(), 0, reinterpret_cast<sockaddr*>(&client), size);
    }
  }

  const int fd_;
  std::atomic<bool> knows_ = false, ending_ = false;
  std::atomic<int> refusals_ = 0;
  std::thread thread_;
};

}  // namespace

TEST_CASE("haproxy.cfg: a node is used as soon as DNS knows its name, and from then on") {
  if (!lab_possible("names that DNS does not know")) return;
  Fake_Cluster cluster;
  Name_Server dns;
  std::vector<Node> nodes = {make_node(1, "n1"), make_node(2, "n2"), make_node(3, "n3")};
  for (Node& node : nodes) node.host = "10.0.0." + std::to_string(node.id);
  nodes[0].host = "n1.example.invalid";
  const auto resolve = [](const std::string& host, Time) {
    return host.ends_with(".invalid") ? std::vector<std::string>() : std::vector{host};
  };
  Front front({{read_file("deploy/haproxy.cfg"), make_haproxy_cfg(nodes, {}, {}, resolve, {"*"})},
               // HAProxy would take the address away after 1 s, but for the retries.
               {"    parse-resolv-conf\n", "    nameserver dns 127.0.0.1:53\n    hold nx 1s\n"}});
  front.start();
  REQUIRE(eventually(20, [] { return Session(5001).server() == "n2"; }));
  CHECK(Session(5000).server() == "");
  dns.knows(true);
  CHECK(eventually(20, [] { return Session(5000).server() == "n1"; }));
  cluster[2].late();
  CHECK(eventually(20, [] { return Session(5001).server() == "n1"; }));
  Session session(5000);
  dns.knows(false);
  const int before = dns.refusals();
  CHECK(eventually(60, [&] { return dns.refusals() > before + 16; }));
  CHECK(session.commits());
  CHECK(Session(5000).server() == "n1");
  INFO(front.log());
  CHECK(front.log().find("DNS NX status") == std::string::npos);
}

namespace {

// lb1 or lb2: a host in the network of a lab, with HAProxy and keepalived as doc/loadbalancer.md
// sets them up.
class Balancer_Host {
 public:
  Balancer_Host(const Lab& lab, int number)
      : hub_(lab.hub()),
        netns_(hub_ + "-lb" + std::to_string(number)),
        port_("l" + std::to_string(number)) {
    const std::string own = "10.99.0.20" + std::to_string(number),
                      other = "10.99.0.20" + std::to_string(3 - number);
    const Ran made = shell("{ ip netns add " + netns_ + " && " + in(hub_) + "ip link add " + port_ +
                           " type veth peer name eth0 netns " + netns_ + " && " + in(hub_) +
                           "ip link set " + port_ + " master br0 up && " + in(netns_) +
                           "ip link set lo up && " + in(netns_) + "ip address add " + own +
                           "/24 dev eth0 && " + in(netns_) + "ip link set eth0 up; } 2>&1");
    INFO(made.output);
    REQUIRE(made.status == 0);
    const std::string socket = folder_.path("socket"), check = folder_.path("check");
    write("cfg", lab.ask("n1", "/haproxy.cfg?bind=*").body,
          {{"/run/haproxy.sock", socket}, {"/run/haproxy.state", folder_.path("state")}});
    write("check", read_file("deploy/examples/haproxy-check"),
          {{"'/run/haproxy.sock'", "'" + socket + "'"}});
    REQUIRE(::chmod(check.c_str(), 0755) == 0);
    write("keepalived.conf", read_file("deploy/examples/haproxy-keepalived.conf"),
          {{"/usr/local/lib/primgr/haproxy-check", check},
           {"unicast_src_ip 10.0.0.8", "unicast_src_ip " + own},
           {"        10.0.0.9\n", "        " + other + "\n"},
           {"        10.0.0.100/24", "        10.99.0.200/24"}});
    start_haproxy();
    keepalived_ = start_child("exec " + in(netns_) + "keepalived -n -l -P -f " +
                              folder_.path("keepalived.conf") + " -p " + folder_.path("pid") +
                              " -r " + folder_.path("vrrp") + " >" + folder_.path("log") + " 2>&1");
  }
  ~Balancer_Host() {
    end_child(keepalived_);
    if (haproxy_ >= 0) end_child(haproxy_);
    shell("ip netns del " + netns_);
  }
  Balancer_Host(const Balancer_Host&) = delete;
  Balancer_Host& operator=(const Balancer_Host&) = delete;

  void start_haproxy() {
    haproxy_ = start_child("exec " + in(netns_) + "haproxy -db -f " + folder_.path("cfg") + " >>" +
                           folder_.path("haproxy.log") + " 2>&1");
  }
  void kill_haproxy() {
    ::kill(haproxy_, SIGKILL);
    end_child(std::exchange(haproxy_, -1));
  }
  void cut(bool off) const {
    CHECK(shell(in(hub_) + "ip link set " + port_ + (off ? " down" : " up")).status == 0);
  }
  // What is sent to the nodes vanishes.
  void lose(const Lab& lab, bool lost) const {
    for (const std::string& node : lab.nodes()) {
      CHECK(shell(in(netns_) + "ip neigh " + (lost ? "replace " : "del ") + lab.address(node) +
                  " dev eth0" + (lost ? " lladdr 02:00:00:00:de:ad nud permanent" : ""))
                .status == 0);
    }
  }
  bool has_address() const {
    return !shell(in(netns_) + "ip -o address show to 10.99.0.200").output.empty();
  }
  std::string log() const { return read_file(folder_.path("log")); }

 private:
  static std::string in(const std::string& netns) {
    return "nsenter --net=/run/netns/" + netns + " ";
  }
  void write(const std::string& name, std::string text, const Front::Edits& edits) const {
    for (const auto& edit : edits) {
      const std::string& from = edit.first;
      CAPTURE(from);
      REQUIRE(count(text, from) == 1);
      text.replace(text.find(from), from.size(), edit.second);
    }
    std::ofstream(folder_.path(name)) << text;
  }

  const State_Folder folder_;
  const std::string hub_, netns_, port_;
  int haproxy_ = -1, keepalived_ = -1;
};

}  // namespace

TEST_CASE("two HAProxy hosts: their address moves to the one that has a Primary") {
  if (!lab_possible("two HAProxy hosts")) return;
  if (shell("type keepalived").status != 0) {
    skipped.push_back("two HAProxy hosts: keepalived is not installed (make test-deps)");
    return;
  }
  const Lab lab("--no-repmgrd --no-haproxy --state-file");
  REQUIRE(lab.answers("n1", 200));
  Balancer_Host lb1(lab, 1), lb2(lab, 2);
  const In_Namespace there(lab.hub());
  const auto writes = [] {
    const Connection connection =
        open_connection("host=10.99.0.200 port=5000 user=app dbname=postgres connect_timeout=2");
    return connection && query(connection, "SELECT txid_current()");
  };
  const auto are_back = [&](const std::string& what) {
    const auto start = Steady::now();
    CHECK(eventually(30, writes));
    MESSAGE(what, ": clients write again after ", seconds_since(start), " s");
    CHECK(seconds_since(start) < 10);
  };
  // Who has the address alone, for longer than it takes to lose it.
  const auto settled = [&]() -> Balancer_Host& {
    auto since = Steady::now();
    INFO(lb1.log() << lb2.log());
    CHECK(eventually(30, [&] {
      if (lb1.has_address() == lb2.has_address()) since = Steady::now();
      return seconds_since(since) > 3;
    }));
    return lb1.has_address() ? lb1 : lb2;
  };
  REQUIRE(eventually(20, writes));
  Balancer_Host& first = settled();
  first.kill_haproxy();
  are_back("HAProxy was killed");
  Balancer_Host& second = settled();
  CHECK(&second != &first);
  first.start_haproxy();
  CHECK(&settled() == &second);  // it does not move back

  second.cut(true);
  are_back("its host was cut off");
  second.cut(false);
  Balancer_Host& third = settled();
  CHECK(writes());

  third.lose(lab, true);
  are_back("it reached no node");
  third.lose(lab, false);
  CHECK(&settled() != &third);
  CHECK(writes());
}

TEST_SUITE_END();
