#include "cluster/told.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <system_error>
#include <tuple>
#include <utility>

#include "base/text.hpp"
#include "cluster/fields.hpp"
#include "config/repmgr_conf.hpp"
#include "node/database/conninfo.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

// ---- the fields ---------------------------------------------------------------------------------

namespace {

constexpr std::pair<Server, std::string_view> servers[] = {{Server::up, "up"},
                                                           {Server::starting, "starting"},
                                                           {Server::stopped, "stopped"},
                                                           {Server::refuses, "refuses"},
                                                           {Server::silent, "silent"}};

void count_fields(Fields& f, Vote_Count& votes) {
  f("counted", votes.counted)("needed", votes.needed)("of", votes.of);
}

}  // namespace

void fields(Fields& f, Former_List& list) {
  count_fields(f, list);
  f("missing", list.missing);
}

void fields(Fields& f, Voter& voter) {
  f("name", voter.name)("counts", voter.counts)("names", voter.names)("ageSeconds", voter.age);
  f("leaseSeconds", voter.left).reason("error", "cause", voter.why);
}

void fields(Fields& f, Missing_Vote& voter) {
  f("name", voter.name).reason("error", "cause", voter.why);
}

void fields(Fields& f, Authentication& authentication) {
  f("enforced", authentication.enforced)("olderNodesAllowed", authentication.older_nodes_allowed);
  f("key", authentication.key)("lacking", authentication.lacking);
}

void fields(Fields& f, Failover_Votes& votes) {
  count_fields(f, votes);
  f("missing", votes.missing);
}

void fields(Fields& f, Failed_Repair& failure) {
  f("name", failure.name)("target", failure.target)("cause", failure.cause);
  f("walDiverged", failure.wal_diverged)("agoSeconds", failure.ago);
  f("needsYes", failure.needs_yes);
}

void fields(Fields& f, Replication_Slot& slot) {
  f("name", slot.name)("logical", slot.is_logical)("active", slot.is_active);
  f("failover", slot.survives_failover)("retainedBytes", slot.retained);
}

void fields(Fields& f, Drain& drain) {
  f("since", drain.since)("reason", drain.reason);
}

void fields(Fields& f, Elsewhere& node) {
  f("name", node.name)("answersAt", node.at).text("listedAt", node.listed);
}

void fields(Fields& f, Attached_Standby& standby) {
  f("name", standby.name)("address", standby.address)("state", standby.state);
  f("sync", standby.sync)("lagBytes", standby.behind)("lagSeconds", standby.lag);
  f("silentSeconds", standby.silent);
}

void fields(Fields& f, Node& row) {
  f("id", row.id)("name", row.name).text("site", row.site)("type", row.type);
  f("active", row.active);
  f("priority", row.priority).positive("upstream", row.upstream)("conf", row.conf);
  f("reachedBy", row.reached_by)("connectTimeout", row.connect_timeout);
  f("tcpUserTimeout", row.user_timeout);
}

void fields(Fields& f, Child_Node_Limits& limits) {
  f.positive("connectedMinCount", limits.min_connected);
  f.positive("disconnectMinCount", limits.min_disconnected);
  f("includeWitness", limits.include_witness);
}

void fields(Fields& f, Told_Change& change) {
  f.shown("at", print_time(std::chrono::system_clock::now() - change.at));
  f("agoSeconds", change.ago)("from", change.from)("to", change.to);
  f("seconds", change.lasted).text("reason", change.reason)("primary", change.primary);
  f("handoverSeconds", change.handover);
}

void fields(Fields& f, Load_Balancer& balancer) {
  Server_State state;
  state.total_weight = 1 << 30;  // an older version tells no weights: then no server is drained
  if (balancer.state) state = *balancer.state;
  bool reports = balancer.state.has_value();
  const auto add = [&](const char* key, auto& value) {
    bool is_there = reports;
    f.known(key, is_there, value);
  };
  f.known("up", reports, state.up);
  add("name", state.balancer);
  add("server", state.server);
  add("weight", state.weight);
  add("totalWeight", state.total_weight);
  add("sessions", state.sessions);
  if (reports) balancer.state = state;
  f("address", balancer.address)("request", balancer.request)("status", balancer.status);
  f("forWrites", balancer.for_writes)("ageSeconds", balancer.age);
  f("intervalSeconds", balancer.interval)("longestIntervalSeconds", balancer.longest_interval);
  f("usedForSeconds", balancer.used_for)("stoppedAgoSeconds", balancer.stopped);
}

void fields(Fields& f, Told_Node& told) {
  Server_Notes& notes = told.notes;
  Replication& replication = told.replication;
  std::string server;
  for (const auto& [value, word] : servers) {
    if (value == told.server) server = word;
  }
  f("name", told.row.name).positive("id", told.row.id)("site", told.row.site);
  f("role", told.row.type).known("state", told.answered, told.decision.state);
  f.shown("since", print_time(told.time_in_state))("stateSeconds", told.time_in_state);
  f.reason("reason", "cause", told.decision.reason)("problems", told.problems);
  f("drain", told.drain)("database", server)("startedSeconds", notes.started);
  f("configuredSeconds", notes.configured)("rewindable", notes.rewindable);
  f("readOnly", notes.read_only)("synchronousStandbyNames", notes.synchronous);
  f("synchronousCommit", notes.synchronous_commit)("standbyLimits", notes.limits);
  f.position("promotedAt", notes.promoted_at).position("oldestWal", notes.oldest_wal);
  f("slot", notes.slot)("slots", notes.slots)("readOnlyDatabase", notes.read_only_database);
  f.object("repmgr", [&](Fields& r) {  // what commands need, and how repmgrd would fail over
    Conf_Notes& conf = told.conf;
    r("conf", told.conf_path)("running", notes.repmgrd_runs)("paused", notes.repmgrd_paused);
    r("primarySeenSeconds", notes.upstream_seen)("connectedSeconds", notes.repmgrd_connected);
    r("registered", notes.repmgrd_registered);
    if (r.writes() && conf.user.empty()) return;
    r("user", conf.user)("unit", conf.unit)("automatic", conf.automatic);
    r("reconnectAttempts", conf.times.attempts)("reconnectInterval", conf.times.interval);
    r("monitorInterval", conf.times.monitor)("visibilityConsensus", conf.visibility);
    conf.times.consensus = conf.visibility == true;
    r("reconnectLoopSync", conf.times.loop_sync)("checksByQuery", conf.times.checks_by_query);
    r("failoverDelay", conf.times.failover_delay)("promoteDelay", conf.times.promote_delay);
    r("promoteSleep", conf.times.promote_sleep);
    r("notificationTimeout", conf.times.notification_timeout);
    r("disconnectTimeout", conf.times.disconnect_timeout)("commands", conf.times.commands);
    r("childNodes", conf.child_nodes);
    r("findsRewind", conf.finds_rewind)("changedSeconds", conf.changed);
    r("refused", conf.refused)("noData", conf.no_data)("noSpace", conf.no_space);
    r("stalePidFile", conf.stale_pid_file);
  });
  f("nodes", told.nodes)("claimants", told.claimants)("primary", told.primary);
  bool is_candidate = told.votes.of > 0;
  f.object("votes", is_candidate, [&](Fields& v) {
    count_fields(v, told.votes);
    v("leaseSeconds", told.lease)("voters", told.voters)("before", told.former_lists);
  });
  f("failover", told.failover)("unanswered", told.unanswered)("elsewhere", told.elsewhere);
  bool took_over = told.handover.has_value();
  f.object("handover", took_over, [&](Fields& h) {
    if (!told.handover) told.handover.emplace();
    Handover& handover = *told.handover;
    h("from", handover.from).shown("seconds", in_seconds(handover.total()));
    h("databaseSeconds", handover.database)("promiseSeconds", handover.promise);
    h("votesSeconds", handover.votes)("handedBack", handover.handed_back);
    h("agoSeconds", told.handover_age);
  });
  f("history", told.history).object("lost", [&](Fields& l) {
    l("declared", told.declaration.since)("pending", told.declaration_pending)("names", told.lost);
  });
  f("lostWal", told.lost_wal)("timeline", replication.timeline).position("position", told.position);
  f.position("lastPosition", told.last_position);
  f.object("replication", told.in_recovery, [&](Fields& r) {
    Lag& lag = told.lag;
    r("streaming", lag.streaming)("streamedAgoSeconds", told.streamed);
    r("from", replication.from)("receiveLagBytes", lag.receive);
    r("replayLagBytes", lag.replay)("replayLagSeconds", lag.delay)("staleSeconds", lag.stale);
    r.shown("staleBy", to_string(lag.rule))("replayPaused", replication.paused);
    r("replayBlocked", notes.replay_blocked)("recoveryTarget", notes.recovery_target);
    r("promotionPending", notes.promotion_pending)("promotionWaitsFor", notes.promotion_waits_for);
    r("applyDelaySeconds", replication.apply_delay).reason("problem", "cause", lag.problem);
  });
  f.known("standbys", replication.known, replication.standbys);
  f("loadBalancers", told.balancers)("cacheAgeSeconds", told.cache_age);
  f("nodesAgeSeconds", told.nodes_age).reason("nodesProblem", "nodesCause", told.nodes_problem);
  f("primaryRows", told.primary_rows).object("connections", [&](Fields& c) {
    c("open", told.connections)("most", told.most_connections)("user", told.role);
    c("overTcp", told.uses_tcp);
  });
  f("stateFile", told.state_file)("stateDirectory", told.state_directory);
  f("authentication", told.authentication);
  f("consensus", told.consensus)("version", told.version)("uptimeSeconds", told.uptime);
  f("slotDetails", notes.slot_details).object("repair", told.can_repair, [&](Fields& r) {
    r("config", told.config_file)("failed", told.failed_repair);
  });

  for (const auto& [value, word] : servers) {
    if (word == server) told.server = value;
  }
}

Told_Node read_told(const Node& row, const Json& document) {
  Told_Node told;
  if (document.is_object()) {
    Fields read(document);
    fields(read, told);
  }
  told.row = row;
  // Version 1.0 does not tell it.
  const bool is_down = told.decision.state == State::down;
  if (told.answered && told.server == Server::unknown && !is_down) told.server = Server::up;
  return told;
}

// ---- what follows from them ---------------------------------------------------------------------

std::optional<bool> Told_Node::repmgrd_runs() const {
  const double patience = conf.times.monitor + conf.times.interval + 5;
  const bool has_just_started = notes.started.value_or(1e9) < patience;
  return notes.repmgrd_runs == false && has_just_started ? true : notes.repmgrd_runs;
}

bool Told_Node::repmgrd_hangs() const {
  const double longest = conf.times.monitor + in_seconds(conf.times.shortest_fault()) + 15;
  return lag.streaming && notes.repmgrd_runs == true && notes.upstream_seen.value_or(0) > longest;
}

// It connects anew when it reads other settings. Both ages are some seconds old.
bool Told_Node::repmgrd_is_outdated() const {
  return conf.changed.value_or(1e9) + 5 < notes.repmgrd_connected.value_or(0);
}

bool Told_Node::is_unused(bool for_writes, bool others) const {
  return std::ranges::any_of(balancers, [&](const Load_Balancer& balancer) {
    return balancer.is_recent() && balancer.state && !balancer.state->up &&
           balancer.for_writes == for_writes && (balancer.state->total_weight > 0) == others;
  });
}

bool Told_Node::wrote() const {
  const auto last = std::ranges::find_if(history.rbegin(), history.rend(), [](const auto& change) {
    return change.from && change.from != State::down;
  });
  return last != history.rend() && last->from != State::standby;
}

std::optional<double> Told_Node::reigned() const {
  for (auto change = history.rbegin(); change != history.rend(); ++change) {
    if (change->from == State::primary)
      return change->ago < 0s ? std::nullopt : std::optional(in_seconds(change->ago));
    // Without votes it still is the one that was Primary.
    const bool went_on = change->from == State::unknown && change->to != State::standby;
    if (change->from && change->from != State::down && !went_on) return std::nullopt;
  }
  return std::nullopt;
}

std::optional<double> Told_Node::took_over() const {
  std::optional<double> first;
  for (auto change = history.rbegin(); change != history.rend() && change->ago >= 0s; ++change) {
    if (change->to == State::primary) first = in_seconds(change->ago);
    if (change->from == State::standby) return first;
  }
  return std::nullopt;
}

const Told_Node* find_told(const std::vector<Told_Node>& nodes, const std::string& name) {
  const auto found = std::ranges::find_if(
      nodes, [&](const Told_Node& node) { return names_equal(node.row.name, name); });
  return found == nodes.end() ? nullptr : &*found;
}

const Told_Node* find_last_primary(const std::vector<Told_Node>& nodes) {
  const Told_Node* found = nullptr;
  const auto is_later = [&](const Told_Node& node) {
    const auto reigned = node.reigned();
    return reigned && (!found || !found->reigned() || *reigned < *found->reigned());
  };
  if (std::ranges::none_of(nodes, &Told_Node::is_up)) {
    for (const Told_Node& node : nodes) {
      if (is_later(node)) found = &node;
    }
    if (found) return found;
  }
  int newest = -1;
  for (const Told_Node& node : nodes) {
    const int timeline = node.is_primary() ? 1 << 30 : node.replication.timeline.value_or(0);
    const Node* named = named_primary(node.nodes);
    const Told_Node* known = named ? find_told(nodes, named->name) : nullptr;
    if (!known || timeline <= newest) continue;
    newest = timeline;
    found = known;
  }
  // That database may be of a witness, which an old primary has told that it is the one.
  for (const Told_Node& node : nodes) {
    const bool is_rival = found && !found->is_primary() && found->reigned() && node.reigned();
    if (is_rival && node.reigned() < found->reigned()) found = &node;
  }
  return found;
}

void use_newest_rows(std::vector<Told_Node>& nodes, const std::vector<Node>& own) {
  const auto newest = std::ranges::max_element(nodes, {}, [](const Told_Node& node) {
    return std::tuple(!node.nodes.empty(), node.is_primary(),
                      node.replication.timeline.value_or(0));
  });
  for (Told_Node& node : nodes) {
    const Node* row = find_node(newest->nodes, node.row.name);
    if (!row) continue;
    const Node before = std::exchange(node.row, *row);
    node.row.host = before.host;
    node.row.hostaddr = before.hostaddr;
    const Node* known = find_node(own, before.name);
    if (!own.empty()) node.row.reached_by = known ? known->reached_by : "";
  }
}

// ---- the host -----------------------------------------------------------------------------------

namespace {

Conf_Notes read_notes(const std::string& path, const Repmgr_Conf& conf) {
  Conf_Notes notes;
  notes.user = conf.owner();
  notes.unit = conf.unit();
  notes.stale_pid_file = conf.stale_pid_file();
  notes.automatic = conf.value("failover") == "automatic";
  notes.times = read_times(conf.settings);
  notes.visibility = notes.times.consensus;
  notes.child_nodes = read_child_node_limits(conf.settings);
  for (const char* number : {"reconnect_attempts", "reconnect_interval", "monitor_interval_secs",
                             "priority", "promote_check_timeout", "promote_check_interval",
                             "log_status_interval", "degraded_monitoring_timeout"}) {
    const std::string value = conf.value(number);
    if (!value.empty() && !whole_number(value)) notes.refused = number;
  }
  // Without pg_bindir, repmgr looks in the PATH, which is that of systemd or of a login.
  std::vector<std::string> folders = {conf.value("pg_bindir")};
  if (folders[0].empty()) folders = {"/usr/local/bin", "/usr/bin", "/bin"};
  std::error_code error;
  notes.finds_rewind = std::ranges::any_of(folders, [&](const std::string& folder) {
    return std::filesystem::exists(folder + "/pg_rewind", error) || error;
  });
  struct stat status {};
  stat(path.c_str(), &status);
  const std::chrono::duration<double> changed =
      std::chrono::system_clock::now().time_since_epoch() - std::chrono::seconds(status.st_mtime);
  notes.changed = std::max(changed.count(), 0.0);
  if (const std::string& data = conf.data_directory; !data.empty()) {  // and if it can be seen
    notes.no_data = !std::filesystem::exists(data + "/global/pg_control", error) && !error;
    for (const char* folder : {"", "/pg_wal"}) {    // which may have a disk of its own
      constexpr std::uintmax_t segment = 16 << 20;  // of WAL, without which no server starts
      const auto space = std::filesystem::space(data + folder, error);
      notes.no_space |= !error && space.available < segment;
    }
  }
  return notes;
}

}  // namespace

Conf_Notes look_up_conf(Look_Ups<Conf_Notes>& known, const std::string& path, Time now) {
  const auto read = [](const std::string& file) {
    Conf_Notes notes;
    try {
      notes = read_notes(file, read_repmgr_conf(file));
    } catch (const std::exception&) {
      // This user may not read it, or there is no memory.
    }
    return std::optional(std::move(notes));
  };
  if (path.empty()) return {};
  return known.get(path, read, now, {.fresh = 3s, .patience = 100ms, .takes_old = false});
}

std::string conf_path(const Report& report, const Process& process) {
  const std::string& configured = process.config.repmgr_conf;
  return configured.empty() && report.self ? report.self->conf : configured;
}

// ---- the document -------------------------------------------------------------------------------

std::vector<Told_Change> last_changes(const History& history, std::size_t most) {
  const Wall_Time now = std::chrono::system_clock::now();
  std::vector<Told_Change> changes;
  std::size_t size = 0;
  for (auto change = history.rbegin(); change != history.rend() && changes.size() < most;
       ++change) {
    changes.push_back({*change, std::max<Time>(now - change->at, 0s)});
    constexpr std::size_t keys = 200;  // with the numbers
    size += keys + dump(change->reason).size() + dump(change->primary).size();
    if (size > max_history_size) break;
  }
  std::reverse(changes.begin(), changes.end());
  return changes;
}

namespace {

// Every row is listed, because the advice takes a node without a row for unregistered. To bound the
// document, a row of an absurd size loses the values that only commands need.
void shorten_rows(std::vector<Node>& rows) {
  constexpr std::size_t longest = 2048;
  for (Node& row : rows) {
    if (dump({row.conf, row.reached_by}).size() > longest) row.conf = row.reached_by = "";
  }
}

}  // namespace

Json make_node_document(const Repmgr_Node& node, const Process& process, std::size_t changes) {
  const Config& config = process.config;
  const Time now = boottime();
  Told_Node told;
  static_cast<Report&>(told) = node.get_report();
  told.answered = true;
  told.row.name = told.name;
  if (told.self) told.row = *told.self;
  told.problems = find_problems(told);
  told.balancers = process.balancers.list(now);
  for (auto& problem : find_balancer_problems(told.balancers, config.node.check_delay, now)) {
    told.problems.push_back(std::move(problem));
  }
  constexpr std::size_t most_balancers = 16;
  if (told.balancers.size() > most_balancers) told.balancers.resize(most_balancers);
  // In words, for people.
  told.decision.reason = {describe_decision(told), told.decision.reason.cause()};
  told.conf_path = conf_path(told, process);
  told.conf = look_up_conf(process.repmgr_confs, told.conf_path, now);
  shorten_rows(told.nodes);
  // The lists of voters that count in addition to the list of repmgr.nodes.
  for (const auto& voters : listed_lists(told.lists)) {
    Former_List& list = told.former_lists.emplace_back(Former_List{count_votes(voters), {}});
    for (const Voter& voter : voters) {
      if (!voter.counts) list.missing.push_back(voter.name);
    }
  }
  if (!told.former_lists.empty()) told.former_lists.erase(told.former_lists.begin());
  for (Attached_Standby& standby : told.replication.standbys) {
    const auto& written = told.replication.position;
    if (standby.replayed && written) {
      standby.behind = *written - std::min(*written, *standby.replayed);
    }
  }
  told.history = last_changes(node.get_history(), changes);
  // Absolute paths, null if they are not set.
  const auto absolute = [](const std::string& path) {
    std::error_code error;
    const auto found = std::filesystem::absolute(path, error);
    return path.empty() || error ? path : found.string();
  };
  told.state_file = absolute(config.state_file);
  told.state_directory = absolute(config.state_directory);
  told.most_connections = config.node.max_connections_in_pool;
  const auto user = process.login.find("user"), host = process.login.find("host");
  told.role = user == process.login.end() ? "primgr" : user->second;
  told.uses_tcp = host != process.login.end() && is_tcp_host(host->second);
  told.consensus = config.node.consensus_cluster ? "cluster" : "site";
  told.version = PRIMGR_VERSION;
  told.uptime = now - process.started;
  told.can_repair = true;
  if (config.file != "/etc/primgr.conf") told.config_file = absolute(config.file);
  told.failed_repair = read_failed_repair(failed_repair_path(told.row.name, config.listen.port));
  Json document;
  Fields written(document);
  fields(written, told);
  return document;
}

Json parse_node_document(const std::string& node, const Http_Reply& reply, Reason& why) {
  constexpr int max_depth = 5;
  Json document = reply.status == 200 ? parse_json(reply.body, max_depth) : Json();
  const Json& name = at(document, "name");
  if (reply.status == 0) {
    why = reply.error;
  } else if (reply.status != 200) {
    why = Reason("HTTP status " + std::to_string(reply.status) +
                 " for /node: it may run another version of primgr");
  } else if (!name.is_string()) {
    why = "its response to /node is not valid";
  } else if (!node.empty() && !names_equal(name.get<std::string>(), node)) {
    why = {Cause::another_node, name.get<std::string>()};
  } else {
    return document;
  }
  return nullptr;
}

}  // namespace primgr
