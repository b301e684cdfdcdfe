// What the nodes know of the load balancers that check them, and what is wrong with these.

#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/time.hpp"
#include "node/rules/model.hpp"
#include "node/rules/report.hpp"

namespace primgr {

// Load balancers that do not say that they are one ask at least this often. Monitoring and scripts
// do not.
constexpr Time usual_check_interval = 5s;

// For how long a daemon remembers that a section for writes has reported.
constexpr Time write_report_memory = 1h;

// What a load balancer learns from a 200.
enum class Check_For {
  writes,  // the node is the Primary
  reads,   // the node is to be read from
  neither  // nothing of the kind: standbys and old primaries answer so, too
};

// What an HAProxy reports about a server in X-Haproxy-Server-State.
struct Server_State {
  bool up = false;             // its checks succeed
  std::string server;          // its section and its name there: "postgres_write/n1"
  std::string balancer;        // the name of the HAProxy: `node` in its section `global`
  std::uint64_t sessions = 0;  // that it has on this server
  // The weight of the server, and of all servers of its section that get new sessions. A drained
  // server may keep its weight, but the sum is without it.
  std::uint64_t weight = 1, total_weight = 1;
  bool is_changing = false;  // its last checks point to the other state, as in "UP 2/3"
  bool is_last_try = false;  // one more failed check marks it as down, as in "UP 1/3"

  std::string section() const { return server.substr(0, server.find('/')); }
  // It gets no new sessions. False if it may be another server that gets none.
  bool is_drained() const { return weight == 0 || total_weight < weight; }
  // Whether another server of its section gets new sessions too.
  bool is_shared() const { return up && weight > 0 && total_weight > weight; }
  // Whether clients may reach the server.
  bool is_used() const { return up && (!is_drained() || sessions > 0); }
  bool operator==(const Server_State&) const = default;
};

// Parses the value of that field, as HAProxy writes it since 1.5. None for any other value.
// Thread-safe. Throws std::bad_alloc only.
std::optional<Server_State> parse_server_state(std::string_view field);

// A load balancer, or one section of an HAProxy. All times are by this node's clock.
struct Load_Balancer {
  std::string address;                // the IP address that its checks come from
  std::string request;                // the method and path of its checks: "OPTIONS /state"
  Check_For purpose{};                // of that request
  std::optional<Server_State> state;  // of the last check; none: it does not report it
  int status = 0;                     // of the last answer
  std::uint64_t checks = 0;
  Time first_check{}, last_check{};
  // From one check to the next, since it last began or ceased to use the node: the moving average,
  // and the longest interval of the last one to two minutes. None: there was no second check yet.
  std::optional<Time> interval, longest_interval;
  // As far as was seen, it uses the node only while the node is Primary.
  bool for_writes = false;
  // For how long it used the node after the last 200, until `stopped_at`. If that is none, it still
  // uses the node.
  std::optional<Time> stopped_at, used_for;
  bool has_used_standby = false;   // in that time, although the node had answered 202
  std::optional<Time> down_since;  // since when it has not used the node; none: it does
  // When it was listed, or told: the time since `last_check` and `stopped_at`.
  std::optional<Time> age, stopped;
  Time checked_for{};  // from `first_check` to `last_check`, likewise
  // When it was listed, or told: how long ago it has reported the node as down although the node
  // had answered each check with 200. Oldest first.
  std::vector<Time> dropped;
  // When it was listed: for how long each check has reported is_shared(). None: the last did not.
  std::optional<Time> shared_for;
  bool takes_404 = false;    // its check has `disable-on-404`
  bool is_too_slow = false;  // checks_too_slowly(), with the timing of the node that tells it

  // Whether it still checks. One that has stopped is no evidence, for a route or against it.
  bool is_recent() const { return age && (*age <= 5s || *age <= 3 * interval.value_or(0s)); }
};

// "lb1 (postgres_write/n1, 10.0.0.9)", or the address if it does not report its name. Anybody can
// report any name, so the address is always there.
std::string describe_balancer(const Load_Balancer& balancer);

// The message for one of Load_Balancer::dropped.
std::string describe_drop(const Load_Balancer& balancer);

// Whether it sends writes to the node, and may go on doing so for longer after the last 200 than
// that timing allows.
bool checks_too_slowly(const Load_Balancer& balancer, const Timing& timing);

// How to change that timing for slower checks, as an imperative clause.
std::string describe_longer_timing(const Timing& timing);

// What is wrong at `now` with the load balancers that check `node`, one text for each problem.
std::vector<std::string> find_balancer_problems(const std::vector<Load_Balancer>& balancers,
                                                const Report& node, const Timing& timing, Time now);

// One section of an HAProxy, or a load balancer that does not report its name, over all nodes.
struct Balancer_Section {
  std::string name;     // of the HAProxy; else the address
  std::string section;  // empty: it reports none
  std::string request;  // the method and path of its checks
  bool for_writes = false;
  Time interval{};      // from one check to the next: the longest
  std::string problem;  // empty: none

  bool reports_use = false;          // if not, the rest is not known
  std::vector<std::string> up;       // the nodes that it uses
  std::vector<std::string> drained;  // the nodes that are up, but get no new sessions
  bool some_drained = false;         // nor do some of `up`; HAProxy does not tell which
  std::uint64_t sessions = 0;        // on all nodes
};

// Sentences on the load balancers that do not report which nodes they use, and on what to check
// there. Empty: all of them report it.
std::string describe_unreported(const std::vector<Balancer_Section>& sections);

// The load balancers of a cluster, from what all its nodes report in /node. Not thread-safe. Throws
// std::bad_alloc only.
class Balancer_Sections {
 public:
  // Adds the load balancers that a node tells.
  void add(const std::string& node, const std::vector<Load_Balancer>& balancers);

  // `loadBalancers` of /cluster: by name and section, 64 at most.
  std::vector<Balancer_Section> list() const;

 private:
  struct Section : Balancer_Section {
    std::vector<std::string> writes_to;          // the nodes that it uses for writes
    std::vector<std::string> standbys_up;        // the nodes that it uses, and that answer it 202
    std::vector<std::string> addresses;          // from which it checks
    std::uint64_t weight = 0, total_weight = 0;  // of `up`; as HAProxy has it, without drained ones
  };
  std::string name_at(const std::string& address) const;

  // By the name of the HAProxy, or the address of the load balancer; and by section, or request.
  std::map<std::pair<std::string, std::string>, Section> sections_;
};

}  // namespace primgr
