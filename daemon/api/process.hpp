// What the endpoints know of the daemon's process: its configuration, and what it has looked up.

#pragma once

#include <optional>
#include <utility>

#include "base/mutex.hpp"
#include "base/threads.hpp"
#include "cluster/reports/node_status.hpp"
#include "config/config.hpp"
#include "config/crash_policy.hpp"
#include "daemon/api/balancer_tracker.hpp"
#include "daemon/api/own_guesses.hpp"
#include "daemon/http/tls.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

// A value as the configuration had it when it was read last. Thread-safe.
template <class Value>
class Reloaded_Value {
 public:
  explicit Reloaded_Value(Value value) : value_(std::move(value)) {}

  Value get() const {
    const Mutex_Lock lock(mutex_);
    return value_;
  }
  void set(Value value) {
    const Mutex_Lock lock(mutex_);
    value_ = std::move(value);
  }

 private:
  mutable Mutex mutex_;
  Value value_ GUARDED_BY(mutex_);
};

// What other files of this host than repmgr.conf say.
struct Host_Notes {
  std::optional<Veto_Fault> veto_fault;
  std::optional<Crash_Restart> restart;
};

// What this process knows besides its Repmgr_Node.
struct Process {
  const Config& config;  // as at the start
  const Load_Balancers& balancers;
  const Tls& tls;
  Time started = boottime();
  mutable Look_Ups<Conf_Notes> repmgr_confs = {};
  mutable Look_Ups<Host_Notes> host_notes = {};
  mutable Look_Ups<Repair_Record> repair_records = {};
  const Conninfo_Values login = conninfo_values(config.node.conninfo);
  Reloaded_Value<Peer_Addresses> peers{config.peers};
  Reloaded_Value<std::optional<Timing>> reloaded_timing{std::nullopt};  // not in force
  mutable Look_Ups<Guess_Evidence> guess_evidence = {};
  mutable Look_Ups<int> address_counts = {};

  Port_Guess port_guess() const { return {peers.get(), config.listen.port}; }
};

}  // namespace primgr
