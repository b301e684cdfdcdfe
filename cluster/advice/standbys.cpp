// A node does not replicate from the primary, or does not replay what it receives.

#include <algorithm>

#include "cluster/advice/situations.hpp"
#include "cluster/advice/succession.hpp"
#include "cluster/advice/waits.hpp"
#include "cluster/failover/following.hpp"

namespace primgr::situations {

namespace {

constexpr std::string_view if_damaged = "If its data files or WAL are damaged";

Advice follow(const Node_Status& standby, const Node_Status& primary) {
  return {Repair::follow, standby, primary, "Make {node} stream from {other}."};
}

Advice advise_clone(const Node_Status& node, const Node_Status& primary) {
  return {Repair::clone, node, primary, "Clone {node} from {other}."};
}

Advice clear_apply_delay(const Node_Status& standby) {
  return {Repair::clear_apply_delay, standby,
          "{node} is a delayed standby (recovery_min_apply_delay), so it votes late in a failover. "
          "If the delay is intended, give it a location of its own instead."};
}

Advice cancel_queries(const Node_Status& standby) {
  return {Repair::cancel_queries, standby, "Long transactions on {node} block WAL replay."};
}

Advice await_replay(const Node_Status& standby, const Node_Status& writer) {
  return wait_for_recovery({Repair::wait, standby, writer, "Wait: {node} is still replaying WAL."});
}

// Makes a standby continue to replay WAL.
Advices resume_replay(const Cluster_View& view, const Node_Status& node) {
  // An operator may have stopped such a standby, to read what was deleted on the primary.
  const bool may_be_intended = view.is_delayed_on_purpose(node);
  // Resuming at a recovery target would promote the standby.
  if (const std::string& target = node.notes.recovery_target; !target.empty()) {
    if (may_be_intended) return {};
    return {Advice(Repair::clear_recovery_target, node, "{node} stopped replaying at its {value}.")
                .with_value(target)};
  }
  if (!node.replication.paused) return {};
  // Resuming with too low a limit would shut the server down.
  if (const std::string setting = view.last ? find_lower_limit(node, *view.last) : "";
      !setting.empty()) {
    Advice raise = Advice(Repair::raise_limits, node, *view.last,
                          "{node} cannot replay WAL, because its {value} is lower than on {other}.")
                       .with_subject(setting);
    if (!may_be_intended) return {raise};
    return {
        std::move(raise).with_warning("The restart resumes replay. If you have paused {node} to "
                                      "read earlier data, save them first.")};
  }
  if (may_be_intended) return {};
  return {{Repair::resume_replay, node, "WAL replay is paused on {node}."}};
}

// A writer without a quorum gets the vote of a stopped old primary sooner by a rewind than that of
// a standby by a clone. This is the step that would be due if the standby's host were down.
Advices rejoin_for_vote(const Cluster_View& view, const Node_Status& writer) {
  if (view.primary) return {};
  for (const Voter& voter : writer.voters) {
    const Node_Status* node = view.find(voter.name);
    if (!node || !node->answered || node->server != Server::stopped) continue;
    Advices advices = win_vote(view, *node, writer);
    if (!advices.empty() && advices.front().repair == Repair::rejoin) return advices;
  }
  return {};
}

// The writer no longer has the WAL at the standby's position.
Advices replace_recycled_wal(const Cluster_View& view, const Node_Status& standby,
                             const Node_Status& writer) {
  constexpr std::string_view if_no_rejoin = "If that rejoin is not possible";
  const Advices rejoin = rejoin_for_vote(view, writer);
  if (is_stranded(standby, writer)) {
    const Advices clone = {{Repair::clone, standby, writer,
                            "Clone {node}: {other} no longer has the WAL that {node} needs, and "
                            "there is no restore_command to fetch it."}};
    return rejoin.empty() ? clone : or_else(rejoin, if_no_rejoin, clone);
  }
  const Advice await_archive = wait_for_recovery(
      {Repair::wait, standby, writer,
       "{other} no longer has the WAL that {node} needs. If {node} has a restore_command, wait "
       "while its position advances."},
      "{other} no longer has the WAL that {node} needs, and WAL from an archive is overdue "
      "there. If {node} has a restore_command, check its log.");
  const Advice wait =
      standby.notes.has_restore_command ? await_archive : await_replay(standby, writer);
  return or_else(or_else({wait}, if_it_stands_still, rejoin),
                 rejoin.empty() ? if_it_stands_still : if_no_rejoin,
                 {advise_clone(standby, writer)});
}

// The standby receives no WAL from the writer, or does not name it as the primary.
Advices restore_streaming(const Cluster_View& view, const Node_Status& standby,
                          const Node_Status& writer) {
  if (!standby.lag.streaming &&
      std::ranges::contains(standby.unanswered, writer.row.name, &Missing_Vote::name)) {
    return or_else({Advice(Repair::by_hand, standby, writer,
                           "{node} does not reach {other}: repair the network between them.")
                        .with_symptom(Symptom::does_not_reach_primary)},
                   "If only port 5999 is closed", {follow(standby, writer)});
  }
  const std::string& slot = standby.notes.slot;
  if (!slot.empty() && writer.notes.slots && !std::ranges::contains(*writer.notes.slots, slot)) {
    return {Advice(Repair::follow, standby, writer,
                   "{other} lacks the replication slot that primary_slot_name on {node} names.")
                .with_symptom(Symptom::lacks_slot)};
  }
  if (standby.position && standby.position < writer.notes.oldest_wal)
    return replace_recycled_wal(view, standby, writer);
  if (has_wal_past_promotion(standby, writer)) {
    Advices rewind = {{Repair::rejoin, standby, writer,
                       "Rewind {node}: it has WAL of the old primary that {other} did not have "
                       "when it was promoted."}};
    // Replay may still show that this WAL is only a part of a record.
    if (!is_replaying_towards(standby, writer)) return rewind;
    return or_else({await_replay(standby, writer)}, if_it_stands_still, rewind);
  }
  if (timeline_of(writer) != 0 && timeline_of(standby) > timeline_of(writer)) {
    return {{Repair::rejoin, standby, writer,
             "Rewind {node}: it followed a server on a timeline that {other} does not have."}};
  }
  if (!standby.notes.fixed_timeline.empty() && !names_as_primary(standby, writer)) {
    return {{Repair::clear_recovery_target, standby, writer,
             "{node} cannot follow {other}, because its recovery_target_timeline is not latest."}};
  }
  if (!names_as_primary(standby, writer) || standby.row.upstream != writer.row.id) {
    return {follow(standby, writer)};
  }
  // A standby tries again every wal_retrieve_retry_interval, which is 5 s by default.
  if (is_within(writer.notes.started, 15s)) {
    return {{Repair::wait, writer, "Wait: {node} has just started."}};
  }
  return {
      Advice(
          Repair::follow, standby, writer,
          "{node} does not stream from {other}. The repair tests the login, and shows the server "
          "log.")
          .with_symptom(Symptom::does_not_stream)};
}

Advices attach_standby(const Cluster_View& view, const Node_Status& standby,
                       const Node_Status& writer) {
  if (Advices advices = resume_replay(view, standby); !advices.empty()) return advices;
  const bool votes = have_same_voters(view.all, standby, writer);
  if (votes && is_delayed(standby)) return {clear_apply_delay(standby)};
  // PostgreSQL starts no WAL receiver while replay waits, so no follow would help either.
  if (standby.notes.replay_blocked) {
    if (standby.lag.delay > 10s || writer.time_in_state > 20s) return {cancel_queries(standby)};
    return {{Repair::wait, standby, writer, "Wait: {node} has not replayed the promotion yet."}};
  }
  if (standby.lag.streaming && names_as_primary(standby, writer)) return {};
  const Advices advices = restore_streaming(view, standby, writer);
  const bool has_failed = advices.front().repair == Repair::follow && standby.failed_repair &&
                          standby.failed_repair->name == find_repair(Repair::follow)->name;
  return has_failed ? or_else(advices, if_damaged, {advise_clone(standby, writer)}) : advices;
}

// Brings a stopped server back as a standby.
Advices bring_back(const Cluster_View& view, const Node_Status& node, const Node_Status& writer) {
  if (&node == view.lacks_wal) {
    return {{Repair::clone, node, writer,
             "Clone {node} from {other}: {node} has lost WAL, which pg_rewind would not notice."}};
  }
  if (node.conf.no_data) {
    return {Advice(Repair::clone, node, writer,
                   "The data directory of {node} is empty or incomplete. If its disk is not "
                   "mounted, mount it; otherwise clone {node} from {other}.")
                .with_warning("")};
  }
  if (node.wrote() && !node.reigned() && node.row.type != "primary") {
    return {{Repair::rejoin, node, writer,
             "Rejoin {node} as a standby of {other}: {node} accepted writes, but never had a "
             "quorum."}};
  }
  if (node.row.type == "primary" || node.wrote()) {
    return {
        {Repair::rejoin, node, writer, "Rejoin {node}, an old primary, as a standby of {other}."}};
  }
  Advices start = {{Repair::start, node, writer, "Start PostgreSQL on {node}."}};
  if (!node.failed_repair) return start;
  return or_else(start, if_damaged, {advise_clone(node, writer)});
}

Advices attach_witness(const Node_Status& witness, const Node_Status& writer) {
  if (witness.is_up()) {
    if (names_as_primary(witness, writer)) return {};
    return {{Repair::register_node, witness, writer,
             "Register the witness {node} again: it does not know that {other} is the primary."}};
  }
  if (witness.hangs()) {
    return {{Repair::restart, witness, writer, "Restart PostgreSQL on {node}: it hangs."}};
  }
  if (witness.server != Server::stopped) return {};
  if (witness.conf.no_data) {
    return {{Repair::by_hand, witness,
             "The data directory of the witness {node} is empty. Mount its disk, or create a new "
             "server there and register the witness again."}};
  }
  return {{Repair::start, witness, writer, "Start PostgreSQL on the witness {node}."}};
}

// Whether the primary would lose its quorum without the vote of this second writer. A node whose
// promotion is void votes for the primary, whichever node it names.
bool is_needed_writer(const Node_Status& node, const Node_Status& primary) {
  return node.writes() && is_vote_needed(node, primary) &&
         (names_as_primary(node, primary) || holds_void(node, node));
}

Advices demote(const Node_Status& writer, const Node_Status& primary) {
  if (timeline_of(writer) == timeline_of(primary)) {
    return {{Repair::clone, writer, primary,
             "Clone {node} from {other}, the primary: {node} was started without standby.signal, "
             "and accepts writes."}};
  }
  constexpr std::string_view why =
      "Stop {node}: it accepts writes, but {other} is the primary. The next step makes {node} a "
      "standby.";
  if (writer.was_primary()) return {stop_in_favour_of(writer, primary, why)};
  return {{Repair::stop, writer, primary, why}};
}

// One repair does all of it, so that the node votes again as soon as possible.
Advices demote_needed_writer(const Cluster_View& view, const Node_Status& writer) {
  const Node_Status& primary = *view.primary;
  if (timeline_of(writer) != timeline_of(primary)) {
    return {{Repair::rejoin, writer, primary,
             "Rejoin {node} as a standby of {other}, the primary. Its vote is needed, so writes "
             "stop until it has rejoined."}};
  }
  Advices clone = {{Repair::clone, writer, primary,
                    "Clone {node} from {other}: it was started without standby.signal. Its vote is "
                    "needed, so writes stop until the copy is complete."}};
  const auto silent = std::ranges::find(view.all, false, &Node_Status::answered);
  if (silent == view.all.end()) return clone;
  return or_else(
      {{Repair::by_hand, *silent, "Start the host of {node}, or repair the network to it."}},
      if_gone_for_good, clone);
}

}  // namespace

Advices win_vote(const Cluster_View& view, const Node_Status& voter, const Node_Status& writer) {
  if (voter.server == Server::stopping && !voter.hangs()) {
    return {{Repair::wait, voter, writer, "Wait: PostgreSQL on {node} is shutting down."}};
  }
  if (voter.is_witness()) return attach_witness(voter, writer);
  if (voter.is_standby()) return attach_standby(view, voter, writer);
  if (voter.hangs()) {
    if (voter.row.type == "primary" || voter.wrote()) {
      return {stop_in_favour_of(voter, writer,
                                "Stop PostgreSQL on {node}: it hangs, and as an old primary it "
                                "must not accept writes again.")};
    }
    return {{Repair::restart, voter, writer, "Restart PostgreSQL on {node}: it hangs."}};
  }
  if (voter.server != Server::stopped) return {};
  Advices back = bring_back(view, voter, writer);
  if (!std::ranges::contains(writer.replication.standbys, "backup", &Attached_Standby::state)) {
    return back;
  }
  // primgr sees neither whom the backup is for, nor how far it has come.
  return or_else({{Repair::by_hand, voter, writer,
                   "A base backup of {other} is running. If it is a clone for {node}, let it "
                   "finish; pg_stat_progress_basebackup on {other} shows whether it advances."}},
                 "If that backup is not for {node}", back);
}

Advices await_voter(const Node_Status& voter, const Node_Status& writer) {
  if (!voter.is_up() || names_as_primary(voter, writer)) return {};
  if (is_replaying_towards(voter, writer)) return {await_replay(voter, writer)};
  const bool is_refused = voter.conf.lacks_follow_fallback && ends_in_partial_record(voter, writer);
  const bool can_follow = voter.is_witness() ||
                          (voter.is_standby() && voter.promotes_itself() && !is_held_back(voter) &&
                           !has_wal_past_promotion(voter, writer) && !is_refused);
  const bool has_repmgrd = voter.repmgrd_may_act() && voter.notes.repmgrd_paused != true;
  constexpr Time longest_follow = 20s;
  if (!can_follow || !has_repmgrd || writer.time_in_state >= longest_follow) return {};
  return {{Repair::wait, voter, writer, "Wait: repmgrd on {node} is about to follow {other}."}};
}

Advices after_replay(const Cluster_View& view, const Node_Status& promoted, const Advices& back) {
  // A server archives its last WAL as it stops, and a standby looks there every 5 s by default.
  const bool is_just_archived = promoted.time_in_state < 10s;
  for (const Node_Status& node : view.all) {
    if (node.row.type != "standby" || &node == &promoted) continue;
    if (view.is_delayed_on_purpose(node) || has_wal_past_promotion(node, promoted)) continue;
    if (is_safe_to_start(node) && !node.failed_repair) {
      return {{Repair::start, node, promoted,
               "Start the standby {node}, to see whether it follows the promotion of {other}."}};
    }
    if (Advices advices = resume_replay(view, node); !advices.empty()) return advices;
    const Advice wait(
        Repair::wait, node, promoted,
        "Wait: {node} is still replaying WAL, and may then follow the promotion of {other}.");
    if (node.notes.has_restore_command && is_just_archived)
      return or_else({wait}, if_it_stands_still, back);
    const bool replays = is_replaying(node) && !ends_in_partial_record(node, promoted);
    if (node.server == Server::starting || replays)
      return or_else({wait_for_recovery(wait)}, if_it_stands_still, back);
  }
  return back;
}

Advices await_start(const Cluster_View& view, const Node_Status& writer) {
  if (!view.starting) return {};
  return or_else({wait_for_recovery({Repair::wait, *view.starting, writer,
                                     "Wait: PostgreSQL on {node} is starting."})},
                 "If its log says that WAL is missing", {advise_clone(*view.starting, writer)});
}

Advices reattach(const Cluster_View& view, const Node_Status& node) {
  const Node_Status& primary = *view.primary;
  if (&node == &primary || !node.answered || is_needed_writer(node, primary)) return {};
  if (node.writes()) return demote(node, primary);
  // A delayed standby names the old primary until it has replayed the change, and does not start to
  // stream while it has other WAL to replay.
  const bool has_wal = node.notes.replay_on_schedule || node.lag.delay > 0s ||
                       node.replication.paused || node.notes.replay_blocked;
  const bool is_on_course =
      (node.lag.streaming || has_wal) && !has_wal_past_promotion(node, primary);
  if (view.is_delayed_on_purpose(node) && is_on_course) return {};
  const bool is_cut_off = node.is_standby() && !is_attached(node, primary) && !node.lag.streaming;
  if (node.is_up() && names_as_primary(node, primary) && !is_cut_off) return {};
  if (node.is_standby() && node.time_in_state < 5s) {
    return {{Repair::wait, node, "Wait: {node} has just started."}};
  }
  return win_vote(view, node, primary);
}

Advices detached_node(const Cluster_View& view) {
  if (!view.primary) return {};
  // A rewind stops the server, so writes go on only if another node has got its vote back first.
  Advices postponed;
  Step_Choice choice;
  for (const Node_Pointers* nodes : {&view.writers, &view.up_first}) {
    for (const Node_Status* node : *nodes) {
      Advices advices = reattach(view, *node);
      if (advices.empty()) continue;
      const bool stops_writes =
          advices.front().repair == Repair::rejoin && is_vote_needed(*node, *view.primary);
      if (!stops_writes && choice.offer(advices)) return choice.steps();
      if (stops_writes && postponed.empty()) postponed = std::move(advices);
    }
  }
  if (choice.offer(postponed)) return choice.steps();
  for (const Node_Status* writer : view.writers) {
    if (writer != view.primary && choice.offer(demote_needed_writer(view, *writer))) break;
  }
  return choice.steps();
}

Advices no_reads(const Cluster_View& view) {
  for (const Node_Status& node : view.all) {
    if (view.is_delayed_on_purpose(node)) {
      if (Advices advices = resume_replay(view, node); !advices.empty()) return advices;
      continue;
    }
    if (node.is_standby() && !node.clients_blocked.empty()) return admit_clients(node);
    if (node.replication.paused) return resume_replay(view, node);
    if (node.notes.replay_blocked && node.lag.delay > max_late_vote && !node.lag.conflict_ends)
      return {cancel_queries(node)};
  }
  return {};
}

Advices drained_node(const Cluster_View& view) {
  for (const Node_Status& node : view.all) {
    if (!node.drain || view.is_delayed_on_purpose(node)) continue;
    return {{Repair::undrain, node,
             "{node} is drained, so it serves no reads as a standby. Undrain it when the work "
             "there is finished."}};
  }
  return {};
}

Advices delayed_voter(const Cluster_View& view) {
  if (!view.primary) return {};
  for (const Node_Status* standby : view.standbys) {
    if (standby->row.site == view.primary->row.site && is_delayed(*standby)) {
      return {clear_apply_delay(*standby)};
    }
  }
  return {};
}

Advices standby_is_starting(const Cluster_View& view) {
  return view.primary ? await_start(view, *view.primary) : Advices();
}

Advices unexpected_standby(const Cluster_View& view) {
  if (!view.primary) return {};
  const Node_Status& primary = *view.primary;
  for (const Node_Status* node : view.standbys) {
    if (!node->lag.streaming || is_attached(*node, primary)) continue;
    const auto sender = std::ranges::find_if(
        view.all, [&](const Node_Status& other) { return receives_from(*node, other); });
    if (sender == view.all.end() || &*sender == &primary) continue;
    // Cascading replication is intended, unless it runs through an old primary.
    if (node->row.upstream == primary.row.id || sender->reigned()) return {follow(*node, primary)};
  }
  const std::vector<std::string> unknown = find_unregistered_replicas(primary);
  for (const Node_Status* node : view.standbys) {
    if (unknown.empty() || !node->lag.streaming || node->row.upstream != primary.row.id ||
        is_attached(*node, primary))
      continue;
    return {Advice(Repair::follow, *node, primary,
                   "{node} streams from {other} under another name, {value}.")
                .with_symptom(Symptom::wrong_application_name)
                .with_value(unknown.front())};
  }
  return {};
}

}  // namespace primgr::situations
