#include "daemon/api/metrics.hpp"

#include <openssl/crypto.h>

#include <nlohmann/json.hpp>

#include "base/format.hpp"
#include "daemon/api/host_notes.hpp"
#include "node/database/conninfo.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

// A label's value. The format requires UTF-8, and has only the escapes \\, \" and \n.
std::string escaped(const std::string& text) {
  std::string safe;
  // printable() wants UTF-8, and dump() replaces bytes that are none.
  for (const char c : printable(Json::parse(dump(text)).get<std::string>())) {
    if (c == '\\' || c == '"') safe += '\\';
    safe += c;
  }
  return safe;
}

void write_state(Metrics& m, const Report& report, const Process& process, const History& history) {
  m.family("build_info", "gauge", "Always 1. The labels identify the versions and the node.")
      .sample(1, {{"version", PRIMGR_VERSION},
                  {"node", report.self ? report.self->name : report.name},
                  {"site", report.self ? report.self->site : ""},
                  {"role", report.self ? report.self->type : ""},
                  {"openssl", OpenSSL_version(OPENSSL_VERSION_STRING)},
                  {"libpq", libpq_version()}});
  m.gauge("start_time_seconds", "Start time of the daemon, in seconds since the Unix epoch.",
          std::chrono::system_clock::to_time_t(std::chrono::system_clock::now() -
                                               (boottime() - process.started)));
  m.family("state", "gauge", "1 for the current state of this node, and 0 for the other states.");
  for (const State state : all_states) {
    m.sample(report.decision.state == state, {{"state", to_string(state)}});
  }
  m.gauge("state_seconds", "Time since this node entered its current state.", report.time_in_state);
  m.gauge("drained", "1 if this node was drained with primgr --drain.", report.drain.has_value());
  m.gauge("authentication_enforced", "1 if this node rejects peers that lack the cluster key.",
          report.authentication && report.authentication->enforced);
  m.gauge("cache_age_seconds", "Age of the database probe on which responses are based.",
          report.cache_age);
  m.gauge("nodes_age_seconds", "Age of the copy of repmgr.nodes that is in use.", report.nodes_age);
  // While this node is Primary, the times are by its own clock. Else they are from the history,
  // whose times are wall times.
  std::optional<Time> began, ended;
  for (const State_Change& change : history) {
    if (change.from != State::primary) continue;
    ended = std::chrono::system_clock::now() - change.at;
    began = *ended + change.lasted;
  }
  if (report.decision.state == State::primary) {
    began = report.time_in_state;
    ended = Time::zero();
  }
  m.gauge("last_primary_began_seconds", "Time since this node last entered the state Primary.",
          began);
  m.gauge("last_primary_ended_seconds",
          "Time since this node last left the state Primary; 0 while it is in that state.", ended);
}

void write_votes(Metrics& m, const Report& report, const Process& process) {
  if (!report.voters.empty()) {
    m.gauge("votes", "Votes that this node holds now.", report.votes.counted);
    m.gauge("votes_needed", "Votes needed for a quorum.", report.votes.needed);
    m.gauge("voters", "Number of voters, including this node.", report.votes.of);
    m.gauge("vote_lease_seconds",
            "Time until the quorum is lost if no lease is renewed; 0 without a quorum.",
            report.lease);
  }
  if (const auto& handover = report.handover) {
    m.gauge("last_handover_seconds",
            "Minimum duration of the last takeover, from the previous primary's last 200 to this "
            "node's first.",
            handover->total());
    m.family("last_handover_wait_seconds", "gauge", "Duration of each phase of the last takeover.")
        .sample(handover->database, {{"for", "database"}})
        .sample(handover->promise, {{"for", "promise"}})
        .sample(handover->votes, {{"for", "votes"}});
  }
  const Conf_Notes conf = find_conf_notes(report, process, boottime());
  if (report.notes.repmgrd_runs && conf.automatic == true) {
    m.gauge("repmgrd_ready", "1 if repmgrd is running on this host and is not paused.",
            *report.notes.repmgrd_runs && report.notes.repmgrd_paused != true);
  }
  const std::string& name = report.self ? report.self->name : report.name;
  const auto rehearsal = read_rehearsal(name, process.config.listen.port);
  m.gauge("rehearsed", "1 if this node has a recent result of a rehearsal.", rehearsal.has_value());
  m.gauge("rehearsal_failed", "1 if the last rehearsal has failed.",
          rehearsal && !rehearsal->has_passed());
  if (!report.failover) return;
  m.gauge("failover_votes",
          "Votes that this standby would get if the primary failed and repmgr promoted it.",
          report.failover->counted);
  m.gauge("failover_votes_needed", "Votes that this standby would need after a failover.",
          report.failover->needed);
  m.gauge("failover_voters", "Number of voters in a failover, including the failed primary.",
          report.failover->of);
}

void write_peers(Metrics& m, const Report& report) {
  m.gauge("claimants", "Nodes in the whole cluster that report the state Primary.",
          report.claimants.size());
  m.gauge("rivals",
          "On a primary: other nodes of its site, or declared lost, that also report the state "
          "Primary (split brain).",
          report.other_primaries.size());
  m.family("peer_requests_total", "counter", "Requests to other nodes, by kind and result.");
  for (const Poll_Count& q : report.polls) {
    m.sample(q.replied, {{"peer", q.peer}, {"question", q.kind}, {"result", "ok"}});
    m.sample(q.failed, {{"peer", q.peer}, {"question", q.kind}, {"result", "failed"}});
  }
  m.family("peer_request_seconds_total", "counter",
           "Total duration of the requests to other nodes.");
  for (const Poll_Count& q : report.polls) {
    m.sample(q.total_time, {{"peer", q.peer}, {"question", q.kind}});
  }
}

void write_balancers(Metrics& m, const Report& report, const Process& process) {
  const Time now = boottime();
  std::vector<Load_Balancer> balancers = process.balancers.list(now);
  m.gauge("load_balancer_problems", "Number of load balancer problems that /node reports.",
          find_balancer_problems(balancers, report, process.config.node.timing(), now).size());
  std::erase_if(balancers, [](const Load_Balancer& balancer) {
    return !balancer.state || !balancer.is_recent();
  });
  const auto write = [&](const char* name, const char* help, auto value) {
    bool first = true;
    for (const Load_Balancer& balancer : balancers) {
      const std::optional<Metrics::Value> number = value(balancer);
      if (!number) continue;
      if (std::exchange(first, false)) m.family(name, "gauge", help);
      m.sample(*number, {{"balancer", balancer.state->balancer},
                         {"address", balancer.address},
                         {"server", balancer.state->server}});
    }
  };
  const auto routes = [](const Load_Balancer& b) { return b.state->up && !b.state->is_drained(); };
  write("load_balancer_up", "1 if the HAProxy backend routes connections to this node.", routes);
  write("load_balancer_writes_up",
        "Like primgr_load_balancer_up, but only for backends whose checks select the primary.",
        [&](const Load_Balancer& b) {
          return b.for_writes ? std::optional(routes(b)) : std::nullopt;
        });
  write("load_balancer_sessions", "Open sessions of the HAProxy backend on this node.",
        [](const Load_Balancer& b) { return b.state->sessions; });
  write("load_balancer_check_seconds",
        "Average interval between the health checks of the HAProxy backend.",
        [](const Load_Balancer& b) { return b.interval; });
  write("load_balancer_used_seconds",
        "How long the HAProxy backend kept using this node after the last 200.",
        [](const Load_Balancer& b) { return b.used_for; });
}

void write_database(Metrics& m, const Report& report, const Process& process) {
  m.family("refresh_seconds", "summary", "Duration of the probes of the local database.")
      .sample(report.looks.total_time, {}, "_sum")
      .sample(report.looks.replied + report.looks.failed, {}, "_count");
  m.family("database_errors_total", "counter", "Failed probes of the local database.")
      .sample(report.looks.failed);
  m.family("database_crashes_total", "counter", "Crashes and immediate stops of the local server.")
      .sample(report.crashes);
  m.gauge("pool_connections", "Open connections to the local database.", report.connections);
  m.gauge("pool_connections_max", "Limit on the connections to the local database.",
          process.config.node.max_connections_in_pool);
  m.family("clients_blocked", "gauge",
           "1 for the cause for which new clients cannot work, although PostgreSQL is up.");
  for (const Cause cause : {Cause::silent, Cause::connections, Cause::stopping, Cause::wal_stalled,
                            Cause::refused, Cause::not_listening}) {
    m.sample(report.clients_blocked.cause() == cause, {{"cause", std::string(to_string(cause))}});
  }
  m.gauge("archiver_failing", "1 if WAL archiving fails, or has made no progress for a minute.",
          report.notes.faults.archiver_fails);
  if (report.in_recovery) {
    m.gauge("streaming", "1 if the WAL receiver of this standby is streaming.",
            report.lag.streaming);
    m.gauge("receive_lag_bytes", "WAL of the primary that this standby has not flushed.",
            report.lag.receive);
    m.gauge("replay_lag_bytes", "WAL of the primary that this standby has not replayed.",
            report.lag.replay);
    m.gauge("replay_lag_seconds",
            "Replication lag: how long the oldest unreplayed WAL has been waiting.",
            report.lag.delay);
    m.gauge("stale_seconds", "Period for which this standby may be missing the primary's commits.",
            report.lag.stale);
    m.family("stale_by", "gauge", "1 for the rule by which primgr_stale_seconds was determined.");
    for (const Staleness_Rule rule : all_staleness_rules) {
      m.sample(report.lag.rule == rule, {{"rule", to_string(rule)}});
    }
  }
  if (report.notes.slots) {
    std::int64_t most = 0;
    for (const Replication_Slot& slot : report.notes.slot_details) {
      if (!slot.is_active) most = std::max(most, slot.retained);
    }
    m.gauge("inactive_slot_retained_bytes",
            "Largest amount of WAL retained by an inactive replication slot.", most);
  }
  if (report.replication.known) {
    m.gauge("standbys", "Servers that stream WAL from this node; at most 256 are counted.",
            report.replication.standbys.size());
  }
}

}  // namespace

Metrics& Metrics::family(const char* name, const char* type, const char* help) {
  name_ = name;
  text += std::string("# HELP primgr_") + name + " " + help + "\n# TYPE primgr_" + name + " " +
          type + "\n";
  return *this;
}

Metrics& Metrics::sample(Value value, const Labels& labels, const char* suffix) {
  text += std::string("primgr_") + name_ + suffix;
  const char* separator = "{";
  for (const auto& [label, meaning] : labels) {
    text += separator + std::string(label) + "=\"" + escaped(meaning) + "\"";
    separator = ",";
  }
  if (!labels.empty()) text += "}";
  text += formatted(" {:.15g}\n", value.number);
  return *this;
}

void Metrics::gauge(const char* name, const char* help, std::optional<Value> value) {
  if (value) family(name, "gauge", help).sample(*value);
}

void write_node_metrics(Metrics& metrics, const Report& report, const Process& process,
                        const History& history) {
  write_state(metrics, report, process, history);
  write_votes(metrics, report, process);
  write_peers(metrics, report);
  write_balancers(metrics, report, process);
  write_database(metrics, report, process);
}

void write_verdict_metrics(Metrics& metrics, const Cluster_Verdict& verdict) {
  metrics.family("verdict", "gauge",
                 "1 for the verdict of primgr --status on this node, and 0 for the others.");
  for (const Health health :
       {Health::healthy, Health::degraded, Health::no_primary, Health::split_brain}) {
    metrics.sample(verdict.health == health, {{"health", std::string(to_string(health))}});
  }
  metrics.gauge("verdict_cannot_write", "1 if the verdict is that clients cannot write.",
                verdict.cannot_write);
  metrics.gauge("verdict_may_be_intended",
                "1 if the cluster is degraded only by a state that may be intended.",
                verdict.may_be_intended);
}

}  // namespace primgr
