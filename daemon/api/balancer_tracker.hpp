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
// - He can say that he has dropped the Primary, once in drop_interval for each name. Each name has
//   its own list of these, so he displaces nothing of a real load balancer or of the node's
//   history.
// - With a single check, he keeps --status from saying for some seconds that no load balancer
//   checks.
// - He can pose as a section for writes, and stop. A cluster without a load balancer is then
//   DEGRADED for an hour, and the daemon writes a file once a minute.
//
// What a client says that waits no longer is old, and does not count (Request::abandoned): HAProxy
// gives a check up after its timeout, and this process may have been stopped meanwhile.

#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/mutex.hpp"
#include "cluster/reports/load_balancers.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

// Remembers who checks this node.
//
// Thread-safe. The mutex is held for a look-up in a small map. Throws std::bad_alloc only.
class Load_Balancers {
 public:
  static constexpr std::size_t max_balancers = 64, max_of_address = 16, max_drops = 10;
  static constexpr Time drop_interval = 10s;

  // Who has checked for less than `least_time` is no load balancer yet.
  explicit Load_Balancers(Time least_time = 10s) : least_time_(least_time) {}

  // Notes a check, and the status of its answer. Returns the load balancer if the check shows that
  // it has begun to use this node, or has stopped using it, with its last_check as the time of
  // that. If it has dropped the Primary, the result has that one drop. Ignores curl, browsers and
  // similar clients, unless they send X-Haproxy-Server-State.
  std::optional<Load_Balancer> checked(const Request& check, Check_For purpose, int status,
                                       Time now);

  // Those that have checked this node at least ten times, and last within a minute. The first to
  // come is the first, so that nobody who comes later hides him where only some are shown.
  std::vector<Load_Balancer> list(Time now) const;

  // The time of the last check, also of a client that is not listed yet. None: there was none.
  std::optional<Time> last_check() const;

  // The time since a section for writes last reported its state. Once one has been listed, the
  // first check of any other counts, as after a restart of HAProxy. None: not within the last hour.
  std::optional<Time> time_since_write_report(Time now) const;
  // Continues with the time_since_write_report() of an earlier process. The time without a daemon
  // does not count, because no check could arrive then.
  void restore_write_report(Time silence, Time now);

  // When a section for writes last had this node as its only server, or had sessions on it. With
  // two servers that are up, HAProxy refuses new writers. None: never.
  std::optional<Time> last_routed_write() const;

 private:
  // The address; and the names of the balancer and the server, or the request if there are none.
  using Key = std::pair<std::string, std::string>;
  struct Entry : Load_Balancer {
    // The longest interval of this minute and of the one before.
    Time minute_began{}, longest_now{}, longest_before{};
    Time status_since{};           // since when each answer had this status
    std::optional<Time> told;      // the `status_since` of the last change that it has begun
    std::optional<Time> last_200;  // the last 200 that it was sent while it used this node
    bool accepts_200 = false;  // it is up, and has counted a 200 as a success since `status_since`
    std::vector<Time> dropped_at;
    std::optional<Time> shared_since;
  };

  bool make_room(const std::string& address, Time now) REQUIRES(mutex_);
  bool counts(const Entry& entry, Time now) const;
  static bool is_new_process(const Entry& entry, const Server_State& state, Time now);
  static void end_use(Entry& entry);
  static void count_interval(Entry& entry, Time now);
  bool note_drop(Entry& entry, const Server_State& state, int status, Time now) const;
  static bool take_state(Entry& entry, Server_State state, Time now);

  const Time least_time_;
  mutable Mutex mutex_;
  std::map<Key, Entry> entries_ GUARDED_BY(mutex_);
  std::optional<Time> last_check_ GUARDED_BY(mutex_);
  std::optional<Time> last_write_report_ GUARDED_BY(mutex_);
  std::optional<Time> last_routed_write_ GUARDED_BY(mutex_);
};

}  // namespace primgr
