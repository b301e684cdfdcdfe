// The JSON form of Node_Status.

#include <nlohmann/json.hpp>
#include <utility>

#include "cluster/reports/fields.hpp"
#include "cluster/reports/node_status.hpp"
#include "cluster/reports/position_field.hpp"
#include "config/config.hpp"

namespace primgr {

namespace {

constexpr std::pair<Server, std::string_view> servers[] = {
    {Server::up, "up"},           {Server::starting, "starting"}, {Server::stopping, "stopping"},
    {Server::stopped, "stopped"}, {Server::refuses, "refuses"},   {Server::silent, "silent"}};

// Other versions and scripts go by these words, so each keeps its meaning.
constexpr std::pair<Problem::Kind, std::string_view> problem_causes[] = {
    {Problem::Kind::down, "down"},
    {Problem::Kind::no_quorum, "noQuorum"},
    {Problem::Kind::missing_votes, "missingVotes"},
    {Problem::Kind::rival_primary, "rivalPrimary"},
    {Problem::Kind::replication, "replication"},
    {Problem::Kind::promotion_pending, "promotionPending"},
    {Problem::Kind::replay_paused, "replayPaused"},
    {Problem::Kind::no_primary, "noPrimary"},
    {Problem::Kind::wrong_primary, "wrongPrimary"},
    {Problem::Kind::clients_blocked, "clientsBlocked"},
    {Problem::Kind::login_refused, "loginRefused"},
    {Problem::Kind::archiver, "archiver"},
    {Problem::Kind::drain, "drain"},
    {Problem::Kind::state_directory, "stateDirectory"},
    {Problem::Kind::namesake, "namesake"},
    {Problem::Kind::too_many_nodes, "tooManyNodes"},
    {Problem::Kind::moved_node, "movedNode"},
    {Problem::Kind::lost_voter, "lostVoter"},
    {Problem::Kind::old_node_list, "oldNodeList"},
    {Problem::Kind::load_balancer, "loadBalancer"},
    {Problem::Kind::archive_gap, "archiveGap"},
    {Problem::Kind::rehearsal, "rehearsal"},
    {Problem::Kind::failed_guess, "failedGuess"},
    {Problem::Kind::too_few_votes, "tooFewVotes"},
    {Problem::Kind::synchronous_standby, "synchronousStandby"},
    {Problem::Kind::consensus, "consensus"},
    {Problem::Kind::version, "version"},
    {Problem::Kind::left_out, "leftOut"},
    {Problem::Kind::location, "location"},
    {Problem::Kind::shared_address, "sharedAddress"},
    {Problem::Kind::prerequisite, "prerequisite"},
    {Problem::Kind::loss_limit, "lossLimit"},
    {Problem::Kind::lost_wal, "lostWal"},
};

template <class Value, std::size_t size>
using Words = const std::pair<Value, std::string_view>[size];

template <class Value, std::size_t size>
std::string print_word(Words<Value, size>& words, Value wanted, std::string_view otherwise) {
  for (const auto& [value, word] : words) {
    if (value == wanted) return std::string(word);
  }
  return std::string(otherwise);
}

template <class Value, std::size_t size>
Value parse_word(Words<Value, size>& words, std::string_view text, Value otherwise) {
  for (const auto& [value, word] : words) {
    if (word == text) return value;
  }
  return otherwise;
}

struct Problem_Detail {
  std::string cause, subject;
};

void fields(Fields& f, Problem_Detail& detail) {
  f("cause", detail.cause)("subject", detail.subject);
}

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
  f("voteLeaseSeconds", voter.lease);
}

void fields(Fields& f, Timing& timing) {
  f("voteLeaseSeconds", timing.vote_lease)("checkDelaySeconds", timing.check_delay);
  f("switchoverDelaySeconds", timing.switchover_delay);
  // The advice prints these as settings, and derives its deadlines from them.
  for (Time* time : {&timing.vote_lease, &timing.check_delay, &timing.switchover_delay})
    *time = std::chrono::round<std::chrono::milliseconds>(std::min(*time, longest_lease));
}

void fields(Fields& f, Missing_Vote& voter) {
  f("name", voter.name).reason("error", "cause", voter.why);
}

void fields(Fields& f, Last_Answer& answer) {
  f("name", answer.name)("agoSeconds", answer.ago);
}

void fields(Fields& f, Authentication& authentication) {
  bool never = false;  // nothing suspends the enforcement, but scripts may read the field
  f("enforced", authentication.enforced)("olderNodesAllowed", never);
  f("key", authentication.key)("lacking", authentication.lacking);
  f("olderKeysAccepted", authentication.accepts_older_keys);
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

void fields(Fields& f, Running_Repair& repair) {
  f("name", repair.name)("agoSeconds", repair.ago);
}

void fields(Fields& f, Guesses& guesses) {
  f("noRepmgrConf", guesses.lacks_repmgr_conf)("otherRepmgrConfs", guesses.other_repmgr_confs);
  f("conninfo", guesses.conninfo)("hasConnected", guesses.has_connected);
  f.positive("peerPort", guesses.peer_port);
}

void fields(Fields& f, Commit_Wait& wait) {
  std::optional<Lsn> since = wait.since;
  f("standbyNames", wait.standby_names).position("since", since);
  wait.since = since.value_or(0);
}

void fields(Fields& f, Lost_Wal& lost) {
  f("primary", lost.primary)("bytes", lost.bytes);
}

void fields(Fields& f, Primary_Position& seen) {
  f("name", seen.name).position("position", seen.position)("ageSeconds", seen.age);
  f("intervalSeconds", seen.interval)("commitWait", seen.commit_wait);
}

void fields(Fields& f, Veto_Fault& fault) {
  f("cause", fault.cause)("remedy", fault.remedy);
}

void fields(Fields& f, Last_Vote& vote) {
  f("system", vote.system).positive("timeline", vote.timeline)("primary", vote.primary);
}

void fields(Fields& f, Transactions& transactions) {
  f("xmin", transactions.xmin)("xmax", transactions.xmax);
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
  f("silentSeconds", standby.silent)("flushLagBytes", standby.unsent);
}

void fields(Fields& f, Node& row) {
  f("id", row.id)("name", row.name).text("site", row.site)("type", row.type);
  f("active", row.active);
  f("priority", row.priority).positive("upstream", row.upstream)("conf", row.conf);
  f("reachedBy", row.reached_by)("connectTimeout", row.connect_timeout);
  f("tcpUserTimeout", row.user_timeout)("keepalivesIdle", row.keepalives_idle);
}

void fields(Fields& f, Child_Node_Limits& limits) {
  f.positive("connectedMinCount", limits.min_connected);
  f.positive("disconnectMinCount", limits.min_disconnected);
  f("includeWitness", limits.include_witness);
}

void fields(Fields& f, Reported_Change& change) {
  if (f.writes()) change.time = print_time(std::chrono::system_clock::now() - change.at);
  f("at", change.time)("agoSeconds", change.ago)("from", change.from)("to", change.to);
  f("seconds", change.lasted).text("reason", change.reason)("primary", change.primary);
  f("handoverSeconds", change.handover)("lostWal", change.lost);
  f("lastSign", change.is_last_sign);
}

void fields(Fields& f, Load_Balancer& balancer) {
  Server_State state = balancer.state.value_or(Server_State());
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
  f("checkedSeconds", balancer.checked_for);
  f("intervalSeconds", balancer.interval)("longestIntervalSeconds", balancer.longest_interval);
  f("usedForSeconds", balancer.used_for)("stoppedAgoSeconds", balancer.stopped);
  f("tooSlow", balancer.is_too_slow)("droppedAgoSeconds", balancer.dropped);
  f("sharedSeconds", balancer.shared_for)("disableOn404", balancer.takes_404);
}

void problem_fields(Fields& f, Problems& problems) {
  std::vector<std::string> texts;
  std::vector<Problem_Detail> details;
  if (f.writes()) {
    texts = texts_of(problems);
    for (const Problem& problem : problems)
      details.push_back({print_word(problem_causes, problem.cause, "other"), problem.subject});
  }
  f("problems", texts)("problemDetails", details);
  if (f.writes()) return;
  // Only the order tells which details belong to which text.
  if (details.size() != texts.size()) details.assign(texts.size(), {});
  for (std::size_t i = 0; i < texts.size(); ++i)
    problems.emplace_back(texts[i],
                          parse_word(problem_causes, details[i].cause, Problem::Kind::unknown),
                          details[i].subject);
}

void fields(Fields& f, Conf_Notes& conf) {
  f("user", conf.user)("unit", conf.unit)("automatic", conf.automatic);
  f("reconnectAttempts", conf.times.attempts)("reconnectInterval", conf.times.interval);
  f("monitorInterval", conf.times.monitor)("visibilityConsensus", conf.visibility);
  conf.times.consensus = conf.visibility == true;
  f("reconnectLoopSync", conf.times.loop_sync)("checksByQuery", conf.times.checks_by_query);
  f("failoverDelay", conf.times.failover_delay)("promoteDelay", conf.times.promote_delay);
  f("promoteSleep", conf.times.promote_sleep);
  f("notificationTimeout", conf.times.notification_timeout);
  f("disconnectTimeout", conf.times.disconnect_timeout)("commands", conf.times.commands);
  f("childNodes", conf.child_nodes)("asksPrimgr", conf.times.asks_primgr);
  f("primaryAddresses", conf.times.addresses);
  f("findsRewind", conf.finds_rewind)("lacksPgCtl", conf.lacks_pg_ctl);
  f("hiddenFromCommands", conf.is_hidden_from_commands);
  f("fallbackAroundScript", conf.has_fallback_around_script);
  f("plainConninfo", conf.has_plain_conninfo);
  f("lacksFollowFallback", conf.lacks_follow_fallback)("changedSeconds", conf.changed);
  f("refused", conf.refused)("noData", conf.no_data)("noSpace", conf.no_space);
  f("stalePidFile", conf.stale_pid_file)("maxLossBytes", conf.max_loss.bytes);
  f("maxLossSeconds", conf.max_loss.span)("vetoConfig", conf.veto_config);
}

void fields(Fields& f, Node_Status& status) {
  Server_Notes& notes = status.notes;
  Replication& replication = status.replication;
  std::string server = print_word(servers, status.server, "");
  f("name", status.row.name).positive("id", status.row.id)("site", status.row.site);
  f("role", status.row.type).known("state", status.answered, status.decision.state);
  f.shown("since", print_time(status.time_in_state))("stateSeconds", status.time_in_state);
  f.reason("reason", "cause", status.decision.reason);
  problem_fields(f, status.problems);
  f("drain", status.drain)("database", server)("startedSeconds", notes.started);
  f("startingSeconds", status.time_starting);
  f("shutDown", notes.end.was_shut_down)("earlierCrashSeconds", notes.end.earlier_crashes);
  f("restartsAfterCrash", status.restarts_after_crash)("restartDelaySeconds", status.restart_delay);
  f("configuredSeconds", notes.configured)("rewindable", notes.rewindable);
  f("pendingRestart", notes.pending_restart);
  f("readOnly", notes.read_only)("synchronousStandbyNames", notes.synchronous);
  f("synchronousCommit", notes.synchronous_commit)("synchronousOptOut", notes.opted_out);
  f("standbyLimits", notes.limits);
  f.position("promotedAt", notes.promoted_at).position("oldestWal", notes.oldest_wal);
  f.position("receivedAtPromotion", notes.received_at_promotion);
  f("slot", notes.slot)("slots", notes.slots)("readOnlyDatabase", notes.read_only_database);
  f.object("repmgr", [&](Fields& r) {  // what commands need, and how repmgrd would fail over
    r("conf", status.conf_path)("running", notes.repmgrd_runs)("paused", notes.repmgrd_paused);
    r("primarySeenSeconds", notes.upstream_seen)("connectedSeconds", notes.repmgrd_connected);
    r("registered", notes.repmgrd_registered)("hasNotice", notes.repmgrd_has_notice);
    r("seenSeconds", status.repmgrd_seen)("veto", status.veto)("vetoFault", status.veto_fault);
    r("missedPromotion", status.repmgrd_missed_promotion);
    if (!r.writes() || !status.conf.user.empty()) fields(r, status.conf);
  });
  f("nodes", status.nodes)("claimants", status.claimants)("primary", status.primary);
  bool is_candidate = status.votes.of > 0;
  f.object("votes", is_candidate, [&](Fields& v) {
    count_fields(v, status.votes);
    v("leaseSeconds", status.lease)("voters", status.voters)("before", status.former_lists);
  });
  f("failover", status.failover)("unanswered", status.unanswered)("elsewhere", status.elsewhere);
  f("votesForUnreachable", status.votes_for_unreachable)("lastAnswers", status.last_answers);
  bool took_over = status.handover.has_value();
  f.object("handover", took_over, [&](Fields& h) {
    if (!status.handover) status.handover.emplace();
    Handover& handover = *status.handover;
    h("from", handover.from).shown("seconds", in_seconds(handover.total()));
    h("databaseSeconds", handover.database)("promiseSeconds", handover.promise);
    h("votesSeconds", handover.votes)("handedBack", handover.handed_back);
    h("agoSeconds", status.handover_age);
  });
  f("history", status.history).object("lost", [&](Fields& l) {
    l("declared", status.declaration.since)("pending", status.declaration_pending)("names",
                                                                                   status.lost);
  });
  f("lostWal", status.lost_wal)("overtaken", status.overtaken)("overtakenBy", status.overtaken_by);
  f("yieldsTo", status.yields_to);
  f("lastVote", status.last_vote)("unknownLeaseSeconds", status.unknown_lease);
  f("timeline", replication.timeline).position("position", status.position);
  f.position("lastPosition", status.last_position)("primaryPosition", status.primary_position);
  position_field(f, "statedPosition", status.stated_position);
  f("transactions", status.transactions);
  f.object("replication", status.in_recovery, [&](Fields& r) {
    Lag& lag = status.lag;
    r("streaming", lag.streaming)("streamedAgoSeconds", status.streamed);
    r.position("receivedPosition", replication.received);
    r.position("replayedPosition", replication.position)("catchUpSeconds", lag.catch_up);
    r("replayIdleSeconds", status.replay_idle);
    r("from", replication.from)("receiveLagBytes", lag.receive);
    r("replayLagBytes", lag.replay)("replayLagSeconds", lag.delay)("staleSeconds", lag.stale);
    r.shown("staleBy", to_string(lag.rule))("receivedAgeSeconds", lag.received_age);
    r("replayPaused", replication.paused)("conflictEnds", lag.conflict_ends);
    r("replayBlocked", notes.replay_blocked)("recoveryTarget", notes.recovery_target);
    r("recoveryTargetTimeline", notes.fixed_timeline)("replayAwaitsWal", notes.replay_awaits_wal);
    r("promotionPending", notes.promotion_pending)("promotionWaitsFor", notes.promotion_waits_for);
    r("applyDelaySeconds", replication.apply_delay)("replayOnSchedule", notes.replay_on_schedule);
    r("hasRestoreCommand", notes.has_restore_command);
    r.reason("problem", "cause", lag.problem);
  });
  f.known("standbys", replication.known, replication.standbys);
  f("loadBalancers", status.balancers)("uncheckedSeconds", status.unchecked);
  f.positive("httpPort", status.http_port);
  f("writesRoutedSeconds", status.without_writes);
  f("writeSectionSeconds", status.writes_reported)("cacheAgeSeconds", status.cache_age);
  f("nodesAgeSeconds", status.nodes_age).reason("nodesProblem", "nodesCause", status.nodes_problem);
  f("primaryRows", status.primary_rows).object("connections", [&](Fields& c) {
    c("open", status.connections)("most", status.most_connections)("user", status.role);
    c("overTcp", status.uses_tcp)("loginRefused", status.refuses_own_login);
  });
  f("stateFile", status.state_file)("stateDirectory", status.state_directory);
  f("authentication", status.authentication)("certificateSeconds", status.certificate_left);
  f("consensus", status.consensus)("version", status.version)("uptimeSeconds", status.uptime);
  f("slotDetails", notes.slot_details).object("repair", [&](Fields& r) {
    r("config", status.config_file)("failed", status.failed_repair);
    r("running", status.running_repair);
  });
  f("discarded", status.repairs.discarded)("archiveGap", status.repairs.archive_gap);
  f("abandonedHistory", status.repairs.abandoned_history);
  f.reason("clientsBlocked", "clientsBlockedCause", status.clients_blocked);
  f("archiverFails", notes.faults.archiver_fails)("quotedSetting", notes.faults.quoted_setting);
  f("slotSyncLacksDbname", notes.faults.lacks_dbname)("rehearsal", status.rehearsal);
  f("healthCheckOnly", status.lacks_setup)("guesses", status.guesses)("timing", status.timing);
  f("reloadedTiming", status.reloaded_timing);

  status.server = parse_word(servers, server, status.server);
  // A newer peer may have a word that this version does not know. Its state shows as much.
  const bool is_down = status.decision.state == State::down;
  if (status.answered && status.server == Server::unknown && !is_down) status.server = Server::up;
}

Node_Status read_node_status(const Node& row, const Json& document) {
  Node_Status status;
  if (document.is_object()) {
    Fields read(document);
    fields(read, status);
  }
  status.row = row;
  return status;
}

}  // namespace primgr
