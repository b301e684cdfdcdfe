// The load balancers that check this node: how often, and whether they use it. HAProxy reports the
// latter with each check, in the field X-Haproxy-Server-State (`http-check send-state`).
//
// For people. No vote and no answer to a check depends on it: any client can send anything, and
// nothing that it sends proves that it is a load balancer. So this is all that a stranger can do:
//
// - To be shown, he has to go on for ten seconds; a minute after his last check he is gone. He is
//   shown with his address, which he cannot choose, as a request needs a connection.
// - An address has 16 names at most, and a name keeps its place for an hour. So that is how many
//   time series an address can make in an hour. All together have 64 places. When these are taken,
//   a newcomer gets one from the address that has most, if that keeps as many as the newcomer's
//   address then has. So one address cannot keep the others out.
// - He can say that he uses the node or not, and how many sessions he has. Names are made of the
//   characters that HAProxy allows, so they cannot pass for anything else on a terminal.
//
// What a client says that waits no longer is old, and does not count (Request::abandoned): HAProxy
// gives a check up after its timeout, and this process may have been stopped meanwhile.

#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json.hpp"
#include "base/mutex.hpp"
#include "base/time.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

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

  // It gets no new sessions. False if it may be another server that gets none.
  bool is_drained() const { return weight == 0 || total_weight < weight; }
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
  std::optional<Time> down_since;  // since when it has not used the node; none: it does
  // When it was listed, or told: the time since `last_check` and `stopped_at`.
  std::optional<Time> age, stopped;

  bool is_recent() const { return age && *age <= 5s; }
};

// "lb1 (postgres_write/n1, 10.0.0.9)", or the address if it does not report its name. Anybody can
// report any name, so the address is always there.
std::string describe_balancer(const Load_Balancer& balancer);

// What is wrong with these load balancers at `now`, one text for each problem.
std::vector<std::string> find_balancer_problems(const std::vector<Load_Balancer>& balancers,
                                                Time check_delay, Time now);

// Remembers who checks this node.
//
// Thread-safe. The mutex is held for a look-up in a small map. Throws std::bad_alloc only.
class Load_Balancers {
 public:
  static constexpr std::size_t max_balancers = 64, max_of_address = 16;

  // Who has checked for less than `least_time` is no load balancer yet.
  explicit Load_Balancers(Time least_time = 10s) : least_time_(least_time) {}

  // Notes a check, and the status of its answer. Returns the load balancer if the check shows that
  // it has begun to use this node, or has stopped using it, with its last_check as the time of
  // that. Ignores curl, browsers and similar clients, unless they send X-Haproxy-Server-State.
  std::optional<Load_Balancer> checked(const Request& check, Check_For purpose, int status,
                                       Time now);

  // Those that have checked this node at least ten times, and last within a minute. The first to
  // come is the first, so that nobody who comes later hides him where only some are shown.
  std::vector<Load_Balancer> list(Time now) const;

 private:
  // The address; and the names of the balancer and the server, or the request if there are none.
  using Key = std::pair<std::string, std::string>;
  struct Entry : Load_Balancer {
    // The longest interval of this minute and of the one before.
    Time minute_began{}, longest_now{}, longest_before{};
    Time status_since{};           // since when each answer had this status
    std::optional<Time> told;      // the `status_since` of the last change that it has begun
    std::optional<Time> last_200;  // the last 200 that it was sent while it used this node
  };

  bool make_room(const std::string& address, Time now) REQUIRES(mutex_);
  bool counts(const Entry& entry, Time now) const;
  static void count_interval(Entry& entry, Time now);
  static bool take_state(Entry& entry, Server_State state, Time now);

  const Time least_time_;
  mutable Mutex mutex_;
  std::map<Key, Entry> entries_ GUARDED_BY(mutex_);
};

// The load balancers of a cluster, from what all its nodes report in /node. Not thread-safe. Throws
// std::bad_alloc only.
class Balancer_Sections {
 public:
  // Adds the load balancers that a node tells.
  void add(const std::string& node, const std::vector<Load_Balancer>& balancers);

  // `loadBalancers` of /cluster: by name and section, 64 at most.
  Json list() const;

 private:
  // One section of an HAProxy; or a load balancer that does not report its name.
  struct Section {
    std::string section;  // its name; empty: it reports none
    std::string request;  // the method and path of its checks
    bool for_writes = false;
    std::vector<std::string> up;                 // the nodes that it uses
    std::vector<std::string> drained;            // the nodes that are up, but get no new sessions
    std::vector<std::string> writes_to;          // the nodes that it uses for writes
    std::vector<std::string> standbys_up;        // the nodes that it uses, and that answer it 202
    std::vector<std::string> addresses;          // from which it checks
    std::uint64_t sessions = 0;                  // on all nodes
    Time interval{};                             // from one check to the next: the longest
    std::uint64_t weight = 0, total_weight = 0;  // of `up`; as HAProxy has it, without drained ones
  };
  std::string name_at(const std::string& address) const;

  // By the name of the HAProxy, or the address of the load balancer; and by section, or request.
  std::map<std::pair<std::string, std::string>, Section> sections_;
};

}  // namespace primgr
