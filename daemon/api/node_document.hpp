// This node's answer to /node, and how that of another node is accepted.

#pragma once

#include <cstddef>
#include <expected>
#include <optional>
#include <string>
#include <vector>

#include "base/threads.hpp"
#include "cluster/reports/node_status.hpp"
#include "config/config.hpp"
#include "config/crash_policy.hpp"
#include "config/repmgr_conf.hpp"
#include "daemon/api/balancer_tracker.hpp"
#include "daemon/api/own_guesses.hpp"
#include "daemon/http/tls.hpp"
#include "node/database/conninfo.hpp"
#include "node/peers/wire.hpp"
#include "repmgr_node.hpp"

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

// What the repmgr.conf of this host says. It is read every three seconds at most, in a detached
// thread: its disk may hang, and so may name service, which knows the owner of the server. Then
// what was known before is used. Without `user`: its path is empty, this user may not read it, or
// that takes longer than 100 ms the first time. Blocks for that time at most. Thread-safe.
Conf_Notes look_up_conf(Look_Ups<Conf_Notes>& known, const std::string& path, Time now);
std::string conf_path(const Report& report, const Process& process);
// look_up_conf() for this node, or else what its rehearsal has noted of that file.
Conf_Notes find_conf_notes(const Report& report, const Process& process, Time now);
// Read and cached like repmgr.conf.
Host_Notes find_host_notes(const Process& process, const Conf_Notes& conf, Time now);
// The text of conf_notes_path(). It has no value of repmgr.conf that could be a secret.
std::string print_conf_notes(const std::string& path, const Repmgr_Conf& conf);

// The last changes of state, oldest first: `most` at most, and only as many as fit into
// max_history_size, in bytes.
inline constexpr std::size_t max_history_size = 32 * 1024;
std::vector<Reported_Change> last_changes(const History& history, std::size_t most);

// What this node tells, with the last `changes` changes of state. Thread-safe; reads the cache, and
// blocks as look_up_conf() does.
Json make_node_document(const Repmgr_Node& node, const Process& process,
                        std::size_t changes = max_changes);

// Parses the answer of the node of that name to /node. The error says why it is not the document of
// this node. Without a name, the document of any node is accepted. The answer is not trusted:
// values nested deeper than 5 are left out, and only `name` is checked.
std::expected<Json, Reason> parse_node_document(const std::string& node, const Http_Reply& reply);

}  // namespace primgr
