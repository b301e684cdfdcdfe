#include "daemon/api/metrics.hpp"

#include <openssl/crypto.h>

#include <cstdio>
#include <nlohmann/json.hpp>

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
  m.family("build_info", "gauge", "The program and the node that it answers for.")
      .sample(1, {{"version", PRIMGR_VERSION},
                  {"node", report.self ? report.self->name : report.name},
                  {"site", report.self ? report.self->site : ""},
                  {"role", report.self ? report.self->type : ""},
                  {"openssl", OpenSSL_version(OPENSSL_VERSION_STRING)},
                  {"libpq", libpq_version()}});
  m.gauge("start_time_seconds", "When this process started, since the epoch.",
          std::chrono::system_clock::to_time_t(std::chrono::system_clock::now() -
                                               (boottime() - process.started)));
  m.family("state", "gauge", "1 for the state that this node is in.");
  for (const State state : all_states) {
    m.sample(report.decision.state == state, {{"state", to_string(state)}});
  }
  m.gauge("state_seconds", "How long it has been in that state.", report.time_in_state);
  m.gauge("drained", "1 if an operator has taken it out of the service of reads.",
          report.drain.has_value());
  m.gauge("authentication_enforced", "1 if it refuses peers that do not have the cluster key.",
          report.authentication && report.authentication->enforced);
  m.gauge("cache_age_seconds", "How old the look at the database is that answers rest on.",
          report.cache_age);
  m.gauge("nodes_age_seconds", "How old the list of nodes in use is.", report.nodes_age);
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
  m.gauge("last_primary_began_seconds", "How long ago it became Primary the last time.", began);
  m.gauge("last_primary_ended_seconds",
          "How long ago it was Primary the last time; 0 while it is Primary.", ended);
}

void write_votes(Metrics& m, const Report& report, const Process& process) {
  if (!report.voters.empty()) {
    m.gauge("votes", "Votes that count for this node now.", report.votes.counted);
    m.gauge("votes_needed", "Votes that are a majority.", report.votes.needed);
    m.gauge("voters", "Nodes that have a vote, this one too.", report.votes.of);
    m.gauge("vote_lease_seconds", "Until too few votes are left; 0 without a majority.",
            report.lease);
  }
  if (const auto& handover = report.handover) {
    m.gauge("last_handover_seconds",
            "From the last 200 of the Primary before to the first 200 of this node.",
            handover->total());
    m.family("last_handover_wait_seconds", "gauge", "What it waited for in that time.")
        .sample(handover->database, {{"for", "database"}})
        .sample(handover->promise, {{"for", "promise"}})
        .sample(handover->votes, {{"for", "votes"}});
  }
  const Conf_Notes conf =
      look_up_conf(process.repmgr_confs, conf_path(report, process), boottime());
  if (report.notes.repmgrd_runs && conf.automatic == true) {
    m.gauge("repmgrd_ready", "1 if repmgrd runs on this host and is not paused.",
            *report.notes.repmgrd_runs && report.notes.repmgrd_paused != true);
  }
  if (!report.failover) return;
  m.gauge("failover_votes",
          "Votes that this standby would have if the Primary were gone and repmgr promoted it.",
          report.failover->counted);
  m.gauge("failover_votes_needed", "Votes that it would need then.", report.failover->needed);
  m.gauge("failover_voters", "Nodes that have a vote then, the lost Primary too.",
          report.failover->of);
}

void write_peers(Metrics& m, const Report& report) {
  m.gauge("claimants", "Nodes of the whole cluster that say they are Primary.",
          report.claimants.size());
  m.gauge("rivals",
          "Of a Primary: other nodes of its site, and voters declared lost, that are Primary too.",
          report.other_primaries.size());
  m.family("peer_requests_total", "counter", "Questions to other nodes, by kind and result.");
  for (const Poll_Count& q : report.polls) {
    m.sample(q.replied, {{"peer", q.peer}, {"question", q.kind}, {"result", "ok"}});
    m.sample(q.failed, {{"peer", q.peer}, {"question", q.kind}, {"result", "failed"}});
  }
  m.family("peer_request_seconds_total", "counter", "Time that questions to other nodes took.");
  for (const Poll_Count& q : report.polls) {
    m.sample(q.total_time, {{"peer", q.peer}, {"question", q.kind}});
  }
}

void write_balancers(Metrics& m, const Process& process) {
  const Time now = boottime();
  std::vector<Load_Balancer> balancers = process.balancers.list(now);
  m.gauge("load_balancer_problems", "Problems with load balancers that /node lists.",
          find_balancer_problems(balancers, process.config.node.check_delay, now).size());
  std::erase_if(balancers, [](const Load_Balancer& balancer) { return !balancer.state; });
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
  write("load_balancer_up", "1 if that HAProxy uses this node.",
        [](const Load_Balancer& b) { return b.state->up && !b.state->is_drained(); });
  write("load_balancer_sessions", "Sessions of that HAProxy on this node.",
        [](const Load_Balancer& b) { return b.state->sessions; });
  write("load_balancer_check_seconds", "From one check of that HAProxy to the next, on average.",
        [](const Load_Balancer& b) { return b.interval; });
  write("load_balancer_used_seconds",
        "For how long that HAProxy used this node after the last 200.",
        [](const Load_Balancer& b) { return b.used_for; });
}

void write_database(Metrics& m, const Report& report, const Process& process) {
  m.family("refresh_seconds", "summary", "Time that looks at the local database took.")
      .sample(report.looks.total_time, {}, "_sum")
      .sample(report.looks.replied + report.looks.failed, {}, "_count");
  m.family("database_errors_total", "counter", "Looks at the local database that failed.")
      .sample(report.looks.failed);
  m.gauge("pool_connections", "Connections to the local database.", report.connections);
  m.gauge("pool_connections_max", "The most connections that there may be.",
          process.config.node.max_connections_in_pool);
  if (report.in_recovery) {
    m.gauge("streaming", "1 if this standby's WAL receiver streams.", report.lag.streaming);
    m.gauge("receive_lag_bytes", "WAL that its sender has and this standby has not flushed.",
            report.lag.receive);
    m.gauge("replay_lag_bytes", "WAL that its sender has and this standby has not replayed.",
            report.lag.replay);
    m.gauge("replay_lag_seconds", "How long the oldest WAL not replayed has been there.",
            report.lag.delay);
    m.gauge("stale_seconds", "For how long it may miss commits of a Primary.", report.lag.stale);
    m.family("stale_by", "gauge", "1 for the rule by which stale_seconds is known.");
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
            "The most WAL that an inactive replication slot retains.", most);
  }
  if (report.replication.known) {
    m.gauge("standbys", "Servers that stream from this one (32 are counted at most).",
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
  char number[48];
  std::snprintf(number, sizeof number, " %.15g\n", value.number);
  text += number;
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
  write_balancers(metrics, process);
  write_database(metrics, report, process);
}

}  // namespace primgr
