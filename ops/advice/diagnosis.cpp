#include "ops/advice/diagnosis.hpp"

#include <algorithm>
#include <sstream>
#include <tuple>
#include <utility>

#include "base/text.hpp"
#include "node/rules/voting.hpp"
#include "ops/advice/outlook.hpp"
#include "ops/advice/typing.hpp"

namespace primgr {

namespace {

using Advices = std::vector<Advice>;
using Nodes = std::vector<const Told_Node*>;

// The advice, and the first of the others as an alternative to it.
Advices or_else(Advices advices, const char* when, const Advices& others) {
  if (others.empty()) return advices;
  advices.push_back(others[0]);
  advices.back().when = when;
  return advices;
}

// ---- what is known ------------------------------------------------------------------------------

// No more WAL than that is little: other things matter more for who is promoted.
constexpr Lsn little_wal = 16 << 20;

int timeline_of(const Told_Node& node) {
  return node.replication.timeline.value_or(0);
}

bool names(const Told_Node& node, const Told_Node& primary) {
  return names_equal(node.primary, primary.row.name);
}

// Why that voter gives it no vote; null: it does.
const Voter* missing_vote(const Told_Node& node, const std::string& voter) {
  const auto found = std::ranges::find_if(node.voters, [&](const Voter& other) {
    return !other.counts && names_equal(other.name, voter);
  });
  return found == node.voters.end() ? nullptr : &*found;
}

// A voter that replays later than max_late_vote names a new primary too late.
bool is_late(const Told_Node& node) {
  return node.replication.apply_delay > max_late_vote;
}

// Whether that standby receives WAL from this node, by its host.
bool sends_to(const Told_Node& node, const Told_Node& standby) {
  return !node.row.host.empty() && node.row.host == standby.replication.from;
}

// Whether its server is off, and can start without taking writes.
bool is_safe_to_start(const Told_Node& node) {
  return node.server == Server::stopped && !node.wrote() && !node.conf.no_data;
}

struct View {
  explicit View(const std::vector<Told_Node>& nodes) : all(nodes), last(find_last_primary(nodes)) {
    for (const Told_Node& node : all) {
      up_first.push_back(&node);
      if (node.is_standby()) standbys.push_back(&node);
      if (node.is_primary()) primaries.push_back(&node);
      if (node.writes()) writers.push_back(&node);
      if (!starting && node.server == Server::starting && !node.is_witness()) starting = &node;
      const auto reigned = node.reigned();
      if (reigned && (!reigned_last || *reigned < *reigned_last->reigned())) reigned_last = &node;
    }
    std::stable_partition(up_first.begin(), up_first.end(),
                          [](const Told_Node* node) { return node->is_up(); });
    if (primaries.size() == 1) last = primary = primaries[0];
    for (const Told_Node& node : all) {
      const Told_Node* lost = find(node.lost_wal);
      if (lost && !lost->is_standby()) lacks_wal = lost;
    }
    // Nobody waits for that. It may take a minute to stop, since its standbys are ahead.
    if (starting == lacks_wal) starting = nullptr;
    if (last) promotion = foresee_promotion(all, last->row);
  }

  const Told_Node* find(const std::string& name) const { return find_told(all, name); }
  // Whether another server hears from its server, so that this runs. A standby sends a message each
  // 10 s.
  bool is_heard(const Told_Node& node) const {
    return std::ranges::any_of(all, [&](const Told_Node& other) {
      return std::ranges::any_of(other.replication.standbys, [&](const Attached_Standby& standby) {
        return names_equal(standby.name, node.row.name) && standby.silent.value_or(12s) < 12s;
      });
    });
  }
  // Whether a standby streams from it. One that replays late may name it, and stream from another.
  bool is_followed(const Told_Node& node) const {
    return std::ranges::any_of(all, [&](const Told_Node& standby) {
      const bool from_another = std::ranges::any_of(
          all, [&](const Told_Node& other) { return &other != &node && sends_to(other, standby); });
      return standby.lag.streaming && names(standby, node) && !from_another;
    });
  }
  // Whether the Primary says so. REQUIRES: there is one.
  bool streams(const Told_Node& node) const {
    return std::ranges::any_of(primary->replication.standbys, [&](const Attached_Standby& standby) {
      return names_equal(standby.name, node.row.name);
    });
  }
  // Late on purpose, to have what was deleted by mistake.
  bool is_kept_late(const Told_Node& node) const {
    return is_late(node) && last && node.row.site != last->row.site;
  }

  const std::vector<Told_Node>& all;
  // In each group the order of the cluster is kept: those whose server is up come first. So
  // standbys follow before an old primary rejoins, which they might follow otherwise.
  Nodes up_first, standbys, primaries, writers;
  const Told_Node* primary = nullptr;       // the one Primary
  const Told_Node* last = nullptr;          // that one, or the one that was Primary last
  const Told_Node* reigned_last = nullptr;  // of those that are Primary no more, by their history
  const Told_Node* starting = nullptr;
  const Told_Node* lacks_wal = nullptr;  // its server has lost WAL that a standby has
  Promotion promotion;                   // what repmgrd does without `last`
};

// ---- one server, and how it comes back ----------------------------------------------------------

// Stops a server that is not to be the primary, since `other` is. repmgrd would promote a standby
// of it, so it is paused first.
Advices stop(const View& view, const Sentence& because, const Told_Node& node,
             const Told_Node& other) {
  const bool may_be_replaced = std::ranges::any_of(view.standbys, [&](const Told_Node* standby) {
    return names(*standby, node) && standby->repmgrd_runs() == true &&
           standby->notes.repmgrd_paused == false && standby->conf.automatic == true;
  });
  return {{may_be_replaced ? action::pause_repmgrd : action::stop, because, &node, &other}};
}

// Makes a node a standby of the other one. Of a server that is stopped it is not known whether
// pg_rewind can do that, and all of a cluster are mostly alike.
Advices rejoin(const Sentence& because, const Told_Node& node, const Told_Node& other) {
  const auto rewindable = node.notes.rewindable ? node.notes.rewindable : other.notes.rewindable;
  const Advices clone = {{action::clone, because, &node, &other}};
  if (node.conf.finds_rewind == false || rewindable == false || node.conf.no_space) return clone;
  return or_else({{action::rejoin, because, &node, &other}}, when::if_it_fails,
                 {{action::clone, because::instead, &node, &other}});
}

// A server that is up, but does not let primgr in, or not read what it must. Roles and rights are
// made where writes are possible.
Advices let_in(const Told_Node& node, const View& view) {
  const Reason& reason = node.decision.reason;
  const bool here = view.writers.empty() ? !view.last : node.writes() || node.is_witness();
  const Told_Node& writer = here ? node : view.writers.empty() ? *view.last : *view.writers[0];
  // --setup manages the role primgr, and its rule in pg_hba.conf.
  const bool managed = node.role.empty() || node.role == "primgr";
  Advices grant = {
      {managed ? action::set_up : action::grant, because::refuses_primgr, &writer, &node}};
  switch (reason.cause()) {
    case Cause::login:
      if (node.uses_tcp) return {{action::drop_conninfo, because::refuses_tcp, &node}};
      if (!managed) return {{action::by_hand, because::refuses_own_role, &node}};
      if (&writer == &node) return grant;
      return or_else({{action::set_up, because::refuses_primgr, &node}}, when::if_no_help, grant);
    case Cause::right:
      // Debian's packages make an empty cluster there.
      return or_else(grant, when::if_no_help, {{action::by_hand, because::not_mounted, &node}});
    default:
      break;
  }
  if (node.lag.problem.cause() == Cause::right) return grant;
  return {{action::by_hand, because::refuses_oddly, &node, reason}};
}

// Makes a standby go on to replay.
Advices replay(const Told_Node& node, const View& view) {
  if (view.is_kept_late(node)) return {};
  // To resume would promote it.
  if (const std::string& target = node.notes.recovery_target; target.starts_with("recovery_target"))
    return {{action::end_recovery_target, because::recovery_target, &node, target}};
  if (!node.replication.paused) return {};
  // To resume would end its server.
  std::istringstream own(node.notes.limits), of_primary(view.last ? view.last->notes.limits : "");
  for (const std::string setting : standby_limits) {
    int limit = 0, needed = 0;
    if (own >> limit && of_primary >> needed && limit < needed)
      return {{action::raise_limit, because::low_limit, &node, view.last,
               setting + " = " + std::to_string(needed)}};
  }
  return {{action::resume_replay, because::replay_paused, &node}};
}

// This one follows the primary, but does not stream from it. Then pg_hba.conf may be the reason,
// unless the primary has read that since.
Advices let_standbys_in(const Told_Node& standby, const Told_Node& primary) {
  // A version that does not tell it would be blamed for ever.
  if (!primary.notes.configured || !names(standby, primary) ||
      standby.row.upstream != primary.row.id)
    return {};
  const double read = *primary.notes.configured,
               cut = std::min(in_seconds(standby.streamed.value_or(24h)),
                              standby.notes.started.value_or(1e9));
  // For a while: something else may have made it read its configuration.
  const bool was_read_since = read < 120 && read + 5 <= cut;
  // wal_retrieve_retry_interval is 5 s.
  if (primary.notes.started.value_or(1e9) < 15)
    return {{action::wait, because::just_started, &primary}};
  if (was_read_since && read < 15) return {{action::wait, because::just_configured, &primary}};
  if (was_read_since) return {};
  return or_else({{action::let_standbys_in, because::standbys_not_let_in, &primary, &standby}},
                 when::if_it_fails, {{action::follow, because::not_following, &standby, &primary}});
}

// Brings a standby to name the other node, which takes writes.
Advices follow(const Told_Node& standby, const Told_Node& primary, const View& view) {
  if (Advices advices = replay(standby, view); !advices.empty()) return advices;
  const bool votes = standby.row.site == primary.row.site || standby.votes_for_cluster();
  if (votes && is_late(standby)) return {{action::end_delay, because::late_vote, &standby}};
  if (standby.lag.streaming && standby.notes.replay_blocked) {
    if (standby.lag.delay > 10s || primary.time_in_state > 20s)
      return {{action::end_queries, because::long_queries, &standby}};
    return {{action::wait, because::not_replayed, &standby, &primary}};
  }
  if (standby.lag.streaming && names(standby, primary)) return {};
  const Advices follow = {{action::follow, because::not_following, &standby, &primary}};
  if (!standby.lag.streaming &&
      std::ranges::count(standby.unanswered, primary.row.name, &Missing_Vote::name))
    return or_else({{action::by_hand, because::unreached_primary, &standby, &primary}},
                   when::if_only_port, follow);
  const std::string& slot = standby.notes.slot;
  if (!slot.empty() && primary.notes.slots && !std::ranges::count(*primary.notes.slots, slot))
    return {{action::create_slot, because::missing_slot, &primary, &standby, slot}};
  if (standby.position && standby.position < primary.notes.oldest_wal)
    return or_else({{action::wait, because::wal_is_gone, &standby, &primary}}, when::if_not_growing,
                   {{action::clone, because::instead, &standby, &primary}});
  const auto& promoted_at = primary.notes.promoted_at;
  if (promoted_at && standby.position > promoted_at && timeline_of(standby) < timeline_of(primary))
    return rejoin(because::has_more_rows, standby, primary);
  if (timeline_of(primary) && timeline_of(standby) > timeline_of(primary))
    return rejoin(because::has_diverged, standby, primary);
  if (Advices advices = let_standbys_in(standby, primary); !advices.empty()) return advices;
  return or_else(
      or_else(follow, when::if_it_fails, rejoin(because::has_diverged, standby, primary)),
      when::if_it_fails, {{action::clone, because::instead, &standby, &primary}});
}

// Brings a server that is stopped back as a standby.
Advices bring_back(const Told_Node& node, const Told_Node& primary, const View& view) {
  // pg_rewind would not notice that.
  if (&node == view.lacks_wal) return {{action::clone, because::has_lost_rows, &node, &primary}};
  if (node.conf.no_data) return {{action::clone, because::no_data, &node, &primary}};
  const Advices rewind = rejoin(because::old_primary, node, primary);
  // repmgr would accept one that wrote on the timeline of the Primary, with rows of its own.
  if (node.wrote() && !node.reigned() && node.row.type != "primary")
    return or_else({{action::clone, because::wrote_alone, &node, &primary}}, when::if_on_purpose,
                   rewind);
  if (node.row.type == "primary" || node.wrote()) return rewind;
  return or_else({{action::start, because::standby_stopped, &node, &primary}}, when::if_no_start,
                 {{action::clone, because::instead, &node, &primary}});
}

// Brings a voter to name the other node, which takes writes.
Advices win_vote(const Told_Node& voter, const Told_Node& primary, const View& view) {
  if (voter.is_witness()) {
    if (voter.is_up())
      return {{action::register_witness, because::witness_is_late, &voter, &primary}};
    if (voter.server == Server::silent)
      return {{action::restart, because::hangs, &voter, &primary}};
    if (voter.server != Server::stopped) return {};
    if (voter.conf.no_data) return {{action::by_hand, because::witness_no_data, &voter}};
    return {{action::start, because::witness_stopped, &voter, &primary}};
  }
  if (voter.is_standby()) return follow(voter, primary, view);
  // An old primary must not take writes again.
  const bool was_primary = voter.row.type == "primary" || voter.wrote();
  if (voter.server == Server::silent)
    return {{was_primary ? action::stop : action::restart, because::hangs, &voter, &primary}};
  if (voter.server != Server::stopped) return {};
  const Advices back = bring_back(voter, primary, view);
  if (!std::ranges::count(primary.replication.standbys, "backup", &Attached_Standby::state))
    return back;
  return or_else({{action::wait, because::is_copied, &voter, &primary}}, when::if_not_there, back);
}

// ---- which node goes on -------------------------------------------------------------------------

// Of nodes that take writes, the one to keep: that which was Primary last. Without a history, how
// recently a node was promoted can be seen in its timeline only. On one timeline, a standby may
// have been started as a primary.
const Told_Node* to_keep(const Nodes& nodes) {
  return std::ranges::max(nodes, {}, [](const Told_Node* node) {
    // Of two that are Primary now, it does not matter who was it before.
    const auto reigned = node->is_primary() ? std::nullopt : node->reigned();
    return std::tuple(node->is_primary(), reigned.has_value(), -reigned.value_or(0),
                      timeline_of(*node), node->position.value_or(0));
  });
}

// Whether it has all rows that the other one is known to have had.
bool has_all_rows_of(const Told_Node& node, const Told_Node& other) {
  const auto& end = other.last_position;
  const auto& own = node.in_recovery ? node.position : node.notes.promoted_at;
  return end && own && *own >= *end;
}

// The last Primary, if it may have rows that the writer lacks, and can go on: then it is to; or a
// standby that has such rows. A writer that never was Primary has none of its own.
const Told_Node* find_heir(const View& view, const Told_Node& writer) {
  const Told_Node* heir = view.reigned_last;
  // repmgr.nodes keeps a lost primary as an inactive one. Only one that the heir has so was it
  // before that.
  const auto was_primary = [](const Told_Node& told, const Told_Node& node) {
    const Node* row = find_node(told.nodes, node.row.name);
    return row && row->type == "primary" && !row->active;
  };
  // Nor was there one between if the writer was promoted soon after the heir's time.
  const bool is_next = heir && *heir->reigned() < in_seconds(writer.time_in_state) + 600;
  const bool may_have_reigned_since =
      !is_next && std::ranges::any_of(view.all, [&](const Told_Node& node) {
        return !node.answered && was_primary(writer, node) && !(heir && was_primary(*heir, node));
      });
  const bool can_go_on = heir && heir != &writer && heir != view.lacks_wal &&
                         (heir->server == Server::stopped || heir->server == Server::silent) &&
                         !heir->conf.no_space && !may_have_reigned_since;
  if (writer.reigned()) return nullptr;
  if (can_go_on && !has_all_rows_of(writer, *heir)) return heir;
  const auto has_more = [&](const Told_Node* standby) {
    constexpr Lsn page = 8192;
    const Lsn begin = writer.notes.promoted_at.value_or(0), end = standby->position.value_or(0);
    // It may be the beginning of a record, which ends with the page. One that is not meant to be
    // promoted has to be worth it.
    const bool is_part = end % page == 0 && end <= begin + page;
    const bool is_meant = standby->row.priority > 0 && standby->row.site == writer.row.site;
    return begin && end > begin + (is_meant ? 0 : little_wal) && !is_part && !is_late(*standby) &&
           timeline_of(*standby) < timeline_of(writer);
  };
  const auto found = std::ranges::find_if(view.standbys, has_more);
  return found == view.standbys.end() ? nullptr : *found;
}

// A standby to promote. None that lacks many rows of another one, whatever its site and priority.
const Told_Node* best_standby(const View& view) {
  if (view.standbys.empty()) return nullptr;
  const auto end = [](const Told_Node* node) {
    return std::pair(timeline_of(*node), node->position.value_or(0));
  };
  const auto furthest = end(std::ranges::max(view.standbys, {}, end));
  return std::ranges::max(view.standbys, {}, [&](const Told_Node* node) {
    const auto [timeline, position] = end(node);
    const bool has_most = timeline == furthest.first && position + little_wal >= furthest.second;
    return std::tuple(has_most && !is_late(*node), node->row.priority > 0,
                      view.last && node->row.site == view.last->row.site, timeline, position,
                      node->row.priority);
  });
}

// ---- the situations -----------------------------------------------------------------------------

Advices two_primaries(const View& view) {
  const Nodes& primaries = view.primaries;
  if (primaries.size() < 2) return {};
  for (const Told_Node* unheard : primaries) {
    if (!unheard->answered) return {{action::by_hand, because::unheard_primary, unheard}};
  }
  const auto has_lost = [&](const Told_Node* node) {
    return std::ranges::any_of(primaries, [&](const Told_Node* other) {
      return std::ranges::count(node->lost, other->row.name) > 0;
    });
  };
  const auto declared = std::ranges::find_if(primaries, has_lost);
  const Told_Node* keep = declared == primaries.end() ? to_keep(primaries) : *declared;
  return stop(view, because::two_primaries, *primaries[primaries[0] == keep], *keep);
}

// A primary that lacks rows which a standby has. It is stopped, so that this can be promoted.
Advices has_lost_rows(const View& view) {
  const Told_Node* lost = view.lacks_wal;
  if (!lost || (view.primary && view.primary != lost)) return {};
  const auto voter = std::ranges::find_if(
      view.all, [&](const Told_Node& node) { return names_equal(node.lost_wal, lost->row.name); });
  const Advices forget = {{action::forget_timeline, because::lost_rows_forgotten, &*voter, lost}};
  if (view.primary) return forget;
  const Told_Node* best = best_standby(view);
  if (!lost->writes() || !best) return {};
  return or_else({{action::stop, because::lost_rows, lost, best}}, when::if_on_purpose, forget);
}

Advices just_started(const View& view) {
  if (view.primary) return {};
  if (view.starting && (!view.last || view.starting == view.last)) {
    const Told_Node* best = view.starting->time_in_state > 5min ? best_standby(view) : nullptr;
    const Advices wait = {{action::wait, because::starting, view.starting}};
    if (!best || !view.last) return wait;
    return or_else(wait, when::if_urgent,
                   {{action::promote, because::promote_instead, best, view.last}});
  }
  for (const Told_Node* writer : view.writers) {
    if (writer->time_in_state < 6s) return {{action::wait, because::asks_for_votes, writer}};
  }
  return {};
}

// Its primgr answers as another node, or nobody knows its host.
Advices has_another_name(const View& view) {
  for (const Told_Node& node : view.all) {
    const Reason& error = node.error;
    if (error.cause() == Cause::unresolved && view.primary) {
      const bool is_told = node.is_witness() && view.last;
      return {{is_told ? action::register_witness : action::register_node, because::wrong_host,
               &node, is_told ? view.last : &node, error}};
    }
    if (error.cause() != Cause::another_node) continue;
    const std::string other(error.detail());
    const Told_Node* known = view.find(other);
    const bool has_its_host = known && !node.row.host.empty() && known->row.host == node.row.host;
    if (!is_word(node.row.name) || has_its_host || (known && !known->answered))
      return {{action::by_hand, because::wrong_address, &node, other}};
    return {{action::configure_primgr, because::wrong_name, &node, known ? known : &node,
             "node_name = " + node.row.name}};
  }
  return {};
}

// Its server may take writes, so nobody may be promoted.
Advices primgr_is_off(const View& view) {
  Nodes nodes = view.up_first;
  if (view.last) nodes.insert(nodes.begin(), view.last);
  for (const Told_Node* node : nodes) {
    const Cause cause = node->error.cause();
    const bool silent = (is_silence(cause) || cause == Cause::unresolved) && !view.is_heard(*node);
    if (node->answered || node->is_claimant || (silent && !view.is_followed(*node))) continue;
    const auto misses_it = [&](const Told_Node& other) {
      const double seen = other.repmgrd_runs() == true ? other.notes.upstream_seen.value_or(0) : 0;
      const Time stale = other.lag.stale.value_or(Time::zero());
      return ((seen > 10 && seen < 90) || (stale > 2s && stale < 90s)) && names(other, *node);
    };
    // Its standbys count as streaming for a minute after its host is gone.
    if (silent && std::ranges::any_of(view.all, misses_it))
      return {{action::wait, because::primgr_off_or_gone, node}};
    if (!is_silence(cause) && cause != Cause::refused)
      return {{action::by_hand, because::primgr_useless, node,
               with_advice(node->error, node->row.name)}};
    return or_else({{action::restart_primgr, because::primgr_off, node, node->error}},
                   when::if_it_runs, {{action::by_hand, because::port_is_closed, node}});
  }
  return {};
}

Advices refuses_primgr(const View& view) {
  for (const Told_Node& node : view.all) {
    // Without the extension, to register the primary makes it.
    const bool no_rights = node.is(State::unknown) && node.decision.reason.cause() == Cause::right;
    if (node.server == Server::refuses || no_rights || node.lag.problem.cause() == Cause::right)
      return let_in(node, view);
    if (node.server == Server::stopped && node.time_in_state > 5s && view.is_heard(node))
      return {{action::drop_conninfo, because::looks_elsewhere, &node}};
  }
  return {};
}

// The primary first: its standbys have its locks.
Advices rows_are_locked(const View& view) {
  for (const Told_Node* node : view.up_first) {
    if (node->nodes_problem.cause() != Cause::locked &&
        node->decision.reason.cause() != Cause::locked)
      continue;
    const bool here = !view.primary || view.primary->nodes_problem.empty();
    return {{action::end_lock, because::locked, here ? node : view.primary, node}};
  }
  return {};
}

Advices two_servers(const View& view) {
  if (view.primary || view.writers.size() < 2) return {};
  const Told_Node& keep = *to_keep(view.writers);
  const Told_Node& other = *view.writers[view.writers[0] == &keep];
  if (timeline_of(other) != timeline_of(keep) || find_heir(view, keep))
    return stop(view, other.reigned() ? because::older_promotion : because::never_primary, other,
                keep);
  // pg_rewind would not tell their histories apart.
  if (!names(keep, keep)) return {{action::register_primary, because::unnamed_primary, &keep}};
  return {{action::clone, because::both_promoted, &other, &keep}};
}

// A server that starts for long may lack WAL. `with`: the primary that has it.
Advices await_start(const View& view, const Told_Node& with) {
  if (!view.starting) return {};
  return or_else({{action::wait, because::starting, view.starting, &with}}, when::if_wal_missing,
                 {{action::clone, because::instead, view.starting, &with}});
}

// The writer is to go on, and lacks votes.
Advices win_majority(const Told_Node& writer, const View& view) {
  if (Advices advices = rows_are_locked(view); !advices.empty()) return advices;
  if (!names(writer, writer))
    return {{action::register_primary, because::unnamed_primary, &writer}};
  if (writer.votes.of == 0) return {};
  // After a restore from a backup. No server may be off that has newer data.
  const bool all_up = std::ranges::all_of(view.all, [&](const Told_Node& node) {
    return std::ranges::count(writer.lost, node.row.name) ||
           (node.is_up() && timeline_of(node) <= timeline_of(writer));
  });
  const auto is_newer = [](const Voter& voter) {
    return !voter.counts && voter.why.cause() == Cause::newer_timeline;
  };
  for (const Voter& voter : writer.voters) {
    const Told_Node* known = view.find(voter.name);
    if (all_up && known && is_newer(voter))
      return {{action::forget_timeline, because::restored, known, &writer}};
  }
  std::vector<std::string> silent;
  const Told_Node* newer = nullptr;  // it was Primary after the writer, and is gone
  for (const Told_Node* voter : view.up_first) {
    const Voter* missing = missing_vote(writer, voter->row.name);
    if (!missing || voter == &writer) continue;
    if (!voter->answered) silent.push_back(voter->row.name);
    // It knows of a newer primary, so it must not be registered with this one.
    const Told_Node* named = view.find(voter->primary);
    const bool knows_newer = writer.reigned() && named && !named->answered &&
                             !std::ranges::count(writer.lost, named->row.name);
    if (knows_newer) newer = named;
    if (voter->is_witness() && (knows_newer || is_newer(*missing))) continue;
    if (Advices advices = win_vote(*voter, writer, view); !advices.empty()) return advices;
  }
  if (Advices advices = await_start(view, writer); !advices.empty()) return advices;
  for (const Voter& voter : writer.voters) {  // that are unregistered
    if (!voter.counts && !view.find(voter.name) && is_silence(voter.why.cause()))
      silent.push_back(voter.name);
  }
  if (silent.empty() && writer.time_in_state < 20s)
    return {{action::wait, because::asks_for_votes, &writer}};
  if (silent.empty())
    return {{action::by_hand, because::no_votes, &writer, writer.decision.reason}};
  const std::string who = listed(silent);
  const Advices give_up = {{action::declare_lost,
                            newer ? because::gives_up_rows : because::gone_for_good, &writer,
                            joined(silent, " ")}};
  if (newer)
    return or_else({{action::by_hand, because::newer_primary_gone, newer, &writer}}, when::if_gone,
                   give_up);
  if (writer.is_unused(true, true) || (writer.is_unused(false, true) && view.standbys.empty()))
    return {{action::by_hand, because::balancer_uses_others, &writer, who}};
  return or_else(
      {{action::by_hand, writer.reigned() ? because::silent_voters_or_cut : because::silent_voters,
        &writer, who}},
      when::if_gone, give_up);
}

// One node was promoted, or is back, and lacks votes.
Advices no_majority(const View& view) {
  if (view.primary || view.writers.size() != 1) return {};
  const Told_Node& writer = *view.writers[0];
  const Told_Node* later = view.reigned_last;
  if (later && later != &writer && writer.reigned())
    return stop(view, because::older_primary, writer, *later);
  for (const Told_Node* standby : view.standbys) {
    if (timeline_of(writer) && timeline_of(*standby) > timeline_of(writer) &&
        !names(*standby, writer))
      return stop(view, because::older_timeline, writer, *standby);
  }
  const Told_Node* heir = find_heir(view, writer);
  if (!heir) return win_majority(writer, view);
  const Advices mount = {{action::by_hand, because::last_primary_no_data, heir}};
  return or_else(heir->conf.no_data ? mount : stop(view, because::never_primary, writer, *heir),
                 when::if_gone, win_majority(writer, view));
}

// Starts the server of the last primary, if that is off, else one that may have more rows than the
// others.
Advices start_server(const View& view) {
  const Told_Node* last = view.last;
  if (last && last->server == Server::silent)
    return {{action::restart, because::last_primary_hangs, last}};
  if (last && last->server == Server::stopped && last->conf.no_data)
    return {{action::by_hand, because::last_primary_no_data, last}};
  if (last && last->server == Server::stopped && last != view.lacks_wal)
    return {{action::start, because::last_primary_stopped, last}};
  for (const Told_Node& node : view.all) {
    if (last && node.row.type == "standby" && node.server == Server::silent)
      return {{action::restart, because::standby_hangs, &node, last}};
    if (!is_safe_to_start(node)) continue;
    if (!last) return {{action::start, because::nobody_known, &node}};
    if (node.row.type == "standby")
      return {{action::start, because::may_have_more_rows, &node, last}};
  }
  return {};
}

// Whether the last primary may go on beyond a cut: those that answer here are no majority of its
// voters. `best`: the standby to promote.
bool may_go_on(const View& view, const Told_Node& best) {
  std::size_t voters = 0, answering = 0;
  for (const Told_Node& node : view.all) {
    if (!best.votes_for_cluster() && node.row.site != view.last->row.site) continue;
    ++voters;
    answering += node.answered ? 1 : 0;
  }
  return answering < votes_needed(voters);
}

// Only standbys are left.
Advices no_server_writes(const View& view) {
  if (view.primary || !view.writers.empty()) return {};
  const Advices start = start_server(view);
  if (!view.last) return start;  // no primgr has read repmgr.nodes since its start
  const Told_Node& last = *view.last;
  // It is being restored, and has to stop there.
  if (const std::string& target = last.notes.recovery_target; last.is_standby() && !target.empty())
    return {{action::by_hand, because::restoring, &last, target}};
  const Told_Node* best = best_standby(view);
  const Promotion& promotion = view.promotion;
  // Its times are not known if repmgr.conf was changed after repmgrd had read it.
  const bool comes = !promotion.by.empty() && promotion.why_not.empty();
  const bool host_answers = last.answered && promotion.after_crash;
  const double longest =
      host_answers ? *promotion.after_crash : promotion.longest().value_or(comes ? 60 : 0);
  if (best && longest > 0) {
    const double seen = best->notes.upstream_seen.value_or(0),
                 stale = in_seconds(best->lag.stale.value_or(Time::zero())),
                 since = in_seconds(last.time_in_state);
    if (std::max({stale, seen, since}) < 2 * longest + 10)
      return {{action::wait, because::repmgrd_promotes, view.find(promotion.by), &last,
               describe_duration(from_seconds(longest))}};
  }
  if (!best && start.empty()) return {{action::by_hand, because::host_gone, &last}};
  if (!best) {
    for (const Told_Node& node : view.all) {
      if (&node != &last && &node != start[0].on && is_safe_to_start(node))
        return or_else(start, when::if_it_fails, {{action::start, because::safe_to_start, &node}});
    }
    return start;
  }
  // It was tried, or nobody hurries.
  constexpr Time long_off = 30s;
  const bool has_all = !start.empty() && start[0].on == &last && has_all_rows_of(*best, last);
  if (has_all && (last.conf.no_space || last.time_in_state > long_off))
    return or_else({{action::promote, because::has_all_rows, best, &last}}, when::if_on_purpose,
                   start);
  const Advices promote = {{action::promote,
                            &last == view.lacks_wal ? because::promote_has_more
                            : start.empty()         ? because::nobody_promotes
                                                    : because::promote_instead,
                            best, &last}};
  const bool goes_on = may_go_on(view, *best);
  if (start.empty() && view.starting)
    return or_else({{action::wait, because::starts_with_more_rows, view.starting, &last}},
                   goes_on ? when::if_alone : when::if_wal_missing, promote);
  // After a start of all hosts, that of the last primary may be the next.
  if (start.empty() && (goes_on || !best->streamed))
    return or_else({{action::by_hand, because::host_gone_or_cut, &last}}, when::if_gone, promote);
  if (start.empty()) return promote;
  return or_else(start, goes_on ? when::if_alone : when::if_no_start, promote);
}

// A server that takes writes and is not the Primary, or one that does not follow that.
Advices not_following(const View& view) {
  if (!view.primary) return {};
  const Told_Node& primary = *view.primary;
  const Told_Node* needed = nullptr;  // it may name the Primary all the same, which needs that vote
  for (const Told_Node* writer : view.writers) {
    if (writer == &primary) continue;
    if (primary.votes.spare() == 0 && names(*writer, primary)) needed = writer;
    if (writer == needed) continue;
    if (timeline_of(*writer) == timeline_of(primary))
      return {{action::clone, because::started_as_primary, writer, &primary}};
    return stop(view, because::old_primary_writes, *writer, primary);
  }
  for (const Told_Node* node : view.up_first) {
    if (node == &primary || !node->answered) continue;
    // It has no vote here, and names the old primary until it has replayed the change. It receives
    // nothing while it replays what it has.
    const bool replays = node->replication.paused || node->lag.delay > 0s ||
                         node->time_in_state < node->replication.apply_delay;
    if (view.is_kept_late(*node) && (node->lag.streaming || replays)) continue;
    const bool lags = node->is_standby() && !view.streams(*node) && !node->lag.streaming;
    if (node->is_up() && names(*node, primary) && !lags) continue;
    if (node->is_standby() && node->time_in_state < 5s)
      return {{action::wait, because::just_started, node}};
    if (Advices advices = win_vote(*node, primary, view); !advices.empty()) return advices;
  }
  // In one command: it votes again at once.
  if (!needed) return {};
  if (timeline_of(*needed) != timeline_of(primary))
    return rejoin(because::old_primary_writes, *needed, primary);
  const Advices copy = {{action::clone, because::started_and_needed, needed, &primary}};
  const auto silent = std::ranges::find(view.all, false, &Told_Node::answered);
  if (silent == view.all.end()) return copy;
  return or_else({{action::by_hand, because::gone, &*silent}}, when::if_gone, copy);
}

// The standbys for which the Primary waits, if one of them streams soon.
const Told_Node* comes_soon(const View& view) {
  const Told_Node& primary = *view.primary;
  for (const Told_Node& node : view.all) {
    const bool soon = node.server == Server::starting || is_safe_to_start(node) ||
                      (node.is_standby() && node.time_in_state < 5s);
    if (&node != &primary && !node.is_witness() && soon && is_waited_for(primary, node.row.name))
      return &node;
  }
  return nullptr;
}

Advices clients_cannot_write(const View& view) {
  if (!view.primary) return {};
  const Told_Node& primary = *view.primary;
  if (primary.conf.no_space) return {{action::by_hand, because::disk_full, &primary}};
  if (primary.notes.read_only) return {{action::allow_writes, because::read_only, &primary}};
  const Told_Node* best = best_standby(view);
  const bool is_checked = std::ranges::any_of(primary.balancers, &Load_Balancer::is_recent);
  if (!is_checked && primary.time_in_state >= 10s && best &&
      std::ranges::any_of(view.all, [](const auto& node) { return node.is_unused(true, false); })) {
    const bool helps = std::ranges::any_of(best->balancers, &Load_Balancer::is_recent);
    return {{helps ? action::switch_over : action::by_hand, because::unreached_by_balancer, best,
             &primary}};
  }
  if (!commits_wait(primary)) return {};
  const Advices alone = {
      {action::commit_alone, because::commits_wait, &primary, primary.notes.synchronous}};
  const auto next =
      std::ranges::find(primary.replication.standbys, "potential", &Attached_Standby::sync);
  const bool catches_up = next != primary.replication.standbys.end();
  const Told_Node* soon = comes_soon(view);
  if (catches_up || (soon && soon->server == Server::starting))
    return or_else({{action::wait, because::commits_wait_for, &primary,
                     catches_up ? next->name : soon->row.name}},
                   when::if_urgent, alone);
  // What takes longer comes after that: nobody writes meanwhile.
  return soon ? or_else(not_following(view), when::if_urgent, alone) : alone;
}

Advices paused_or_drained(const View& view) {
  for (const Told_Node& node : view.all) {
    if (view.is_kept_late(node)) continue;
    if (node.replication.paused) return replay(node, view);
    if (node.notes.replay_blocked && node.lag.delay > 10s)
      return {{action::end_queries, because::long_queries, &node}};
    if (node.drain) return {{action::undrain, because::drained, &node}};
  }
  return {};
}

Advices replays_late(const View& view) {
  for (const Told_Node* standby : view.standbys) {
    if (view.primary && standby->row.site == view.primary->row.site && is_late(*standby))
      return {{action::end_delay, because::late_vote, standby}};
  }
  return {};
}

Advices rows_are_wrong(const View& view) {
  if (!view.primary) return {};
  const Told_Node& primary = *view.primary;
  if (primary.nodes_problem.cause() == Cause::no_primary_row)
    return {{action::register_primary, because::unnamed_primary, &primary}};
  // With `cluster` there is one Primary at the most.
  const auto for_cluster = std::ranges::count_if(view.all, &Told_Node::votes_for_cluster);
  const auto telling = std::ranges::count_if(
      view.all, [](const Told_Node& node) { return !node.consensus.empty(); });
  const std::string consensus =
      primary.votes_for_cluster() || 2 * for_cluster > telling ? "cluster" : "site";
  for (const Told_Node& node : view.all) {
    const auto register_node = [&](const Sentence& because) {
      const Command& action = node.is_witness() ? action::register_witness : action::register_node;
      return Advices{{action, because, &node, &primary}};
    };
    if (std::ranges::count(primary.elsewhere, node.row.name, &Elsewhere::name))
      return register_node(because::other_host_listed);
    if (!node.consensus.empty() && node.consensus != consensus)
      return {{action::configure_primgr, because::consensus_differs, &node,
               "consensus = " + consensus}};
    const Node* row = find_node(primary.nodes, node.row.name);
    if (!row || !node.is_up()) continue;
    if (!row->active) return register_node(because::inactive_row);
    const bool is_primary_row =
        row->type == "primary" || std::ranges::count(primary.primary_rows, row->name);
    if (node.is_standby() && is_primary_row) return register_node(because::listed_as_primary);
    // A Primary withdraws that by itself.
    for (const std::string& name : node.is_standby() ? node.lost : std::vector<std::string>()) {
      const Told_Node* lost = view.find(name);
      if (lost && lost->answered)
        return {{action::withdraw_lost, because::lost_answers, &node, lost}};
    }
  }
  return {};
}

// The same command on each of these nodes.
Advices on_each(const Command& action, const Sentence& because, const Nodes& nodes,
                const std::string& value = "") {
  Advices advices;
  for (const Told_Node* node : nodes) {
    advices.push_back({action, because, node, value});
    if (advices.size() > 1) advices.back().when = when::also;
  }
  return advices;
}

// A new primary that would wait for the lost one, as if its configuration is the same everywhere.
Advices would_wait(const View& view) {
  // Of two, one is the lost one: then it is time to let the other commit alone.
  if (!view.primary || view.promotion.anybody.empty()) return {};
  return on_each(action::wait_for_any, because::commits_would_wait, view.promotion.would_wait,
                 view.promotion.anybody);
}

// What a failover or the way back needs, and a node may lack.
struct Lack {
  bool (*is_there)(const Told_Node&);
  const Command& cure;
  const Sentence& what;
  bool of_repmgrd = true;  // who promotes by hand does not need it
};
constexpr Lack lacks[] = {
    {[](const Told_Node& n) { return !n.row.active && !n.nodes.empty() && n.is_up(); },
     action::register_node, because::inactive_row, false},
    {[](const Told_Node& n) { return n.repmgrd_runs() == false || n.repmgrd_hangs(); },
     action::restart_repmgrd, because::repmgrd_off},
    {[](const Told_Node& n) { return n.is_standby() && n.notes.started && !n.notes.repmgrd_runs; },
     action::set_up, because::no_library},
    {[](const Told_Node& n) { return n.notes.repmgrd_paused == true; }, action::unpause_repmgrd,
     because::repmgrd_paused},
    {[](const Told_Node& n) { return n.repmgrd_is_outdated() && n.repmgrd_runs() == true; },
     action::restart_repmgrd, because::repmgrd_outdated},
    {[](const Told_Node& n) { return n.conf.visibility == true && !n.conf.times.fits_consensus(); },
     action::set_times, because::times_do_not_fit},
    {[](const Told_Node& n) { return n.row.user_timeout == 0 && !n.is_witness(); }, action::set_up,
     because::no_time_limit},
    {[](const Told_Node& n) { return n.conf.unit.starts_with("postgresql@") && !n.is_witness(); },
     action::set_up, because::no_start_command, false},
    {[](const Told_Node& n) { return n.conf.finds_rewind == false && !n.is_witness(); },
     action::set_up, because::no_pg_rewind, false},
    {[](const Told_Node& n) { return n.notes.rewindable == false && !n.is_witness(); },
     action::log_hints, because::no_hints, false},
};

Nodes find_lacking(const Lack& lack, const std::vector<Told_Node>& nodes, bool has_primary) {
  const bool acts = has_primary && std::ranges::any_of(nodes, &Told_Node::promotes_itself);
  Nodes found;
  for (const Told_Node& node : nodes) {
    if ((acts || !lack.of_repmgrd) && lack.is_there(node)) found.push_back(&node);
  }
  return found;
}

Advices lacks_something(const View& view) {
  if (!view.primary) return {};
  for (const Told_Node& node : view.all) {
    const std::string& setting = node.conf.refused;
    if (node.notes.repmgrd_runs == false && !setting.empty())
      return {{action::configure_repmgr, because::repmgrd_cannot_read, &node, setting}};
  }
  for (const Lack& lack : lacks) {
    Nodes found = find_lacking(lack, view.all, true);
    // One command does it for all. What needs a restart of PostgreSQL is no step.
    if (&lack.cure == &action::unpause_repmgrd && !found.empty()) found.resize(1);
    if (&lack.cure != &action::log_hints && !found.empty())
      return on_each(lack.cure, lack.what, found);
  }
  const Promotion& promotion = view.promotion;
  if (!promotion.known || promotion.manual || !promotion.by.empty()) return {};
  for (const Told_Node* standby : view.standbys) {
    if (standby->conf.automatic == false && standby->row.priority > 0)
      return {{action::configure_repmgr, because::manual_there, standby, "failover=automatic"}};
  }
  return {};
}

// A node that is gone. `declared`: one that was declared lost.
template <bool declared>
Advices unregister(const View& view) {
  if (!view.primary) return {};
  const Told_Node& primary = *view.primary;
  const Told_Node* gone = nullptr;
  for (const Told_Node& node : view.all) {
    const bool is_lost = std::ranges::count(primary.lost, node.row.name) > 0;
    if (node.answered || is_lost != declared) continue;
    // Another node reaches it: only the network to it is broken.
    const auto reaches_it = [&](const Told_Node& other) {
      return other.is_up() &&
             !std::ranges::count(other.unanswered, node.row.name, &Missing_Vote::name);
    };
    if (std::ranges::any_of(view.all, reaches_it)) continue;
    // repmgr unregisters no node that others have as their upstream.
    if (!gone || std::ranges::count(primary.nodes, gone->row.id, &Node::upstream)) gone = &node;
  }
  if (!gone) return {};
  const Advice unregister{action::unregister,
                          declared ? because::declared_lost : because::vote_not_needed, &primary,
                          gone, std::to_string(gone->row.id)};
  if (declared) return {unregister};
  return or_else({{action::by_hand, because::gone, gone}}, when::if_gone, {unregister});
}

Advices is_starting(const View& view) {
  return view.primary ? await_start(view, *view.primary) : Advices();
}

// repmgr may not know a standby on purpose, such as one for reports. So that comes last.
Advices unlisted(const View& view) {
  if (!view.primary) return {};
  const Told_Node& primary = *view.primary;
  if (const std::string& database = primary.notes.read_only_database; !database.empty())
    return {{action::allow_writes_there, because::read_only_database, &primary, database}};
  for (const Told_Node* node : view.standbys) {
    const auto sender = std::ranges::find_if(
        view.all, [&](const Told_Node& other) { return sends_to(other, *node); });
    if (!node->lag.streaming || view.streams(*node) || sender == view.all.end()) continue;
    // A cascade is on purpose, unless it goes by an old primary.
    if (&*sender != &primary && (node->row.upstream == primary.row.id || sender->reigned()))
      return {{action::follow, because::not_following, node, &primary}};
  }
  for (const Attached_Standby& standby : primary.replication.standbys) {
    // A version that reports no authentication also cuts its rows off, at about 28.
    constexpr std::size_t complete_in_older_versions = 16;
    const bool may_be_cut =
        !primary.authentication && primary.nodes.size() > complete_in_older_versions;
    const bool is_listed = find_node(primary.nodes, standby.name) || may_be_cut;
    if (is_listed || !standby.behind || standby.state == "logical") continue;
    for (const Told_Node* node : view.standbys) {
      if (node->lag.streaming && node->row.upstream == primary.row.id && !view.streams(*node))
        return {{action::register_and_follow, because::other_name_streams, node, &primary,
                 standby.name}};
    }
    // What pg_basebackup -R names so is no node of repmgr.
    if (standby.name == "walreceiver" || !is_word(standby.name)) continue;
    const auto unlisted = std::make_shared<Told_Node>();
    unlisted->row.name = standby.name;
    unlisted->row.type = "standby";
    Advice advice(action::register_new, because::unlisted_standby, unlisted.get(), &primary);
    advice.owned = unlisted;
    return {advice};
  }
  return {};
}

// From the most urgent down. The first one that has steps is what --status shows.
constexpr Advices (*situations[])(const View&) = {
    two_primaries,         // one must stop
    has_lost_rows,         // a standby has them, and must be promoted
    just_started,          // it heals by itself
    has_another_name,      // it has no vote
    primgr_is_off,         // start it: nobody can know what its server does
    refuses_primgr,        // let it in: the same
    two_servers,           // one must stop before others vote
    no_majority,           // the others must follow, or are lost
    no_server_writes,      // start the last primary, or promote a standby
    clients_cannot_write,  // there is a Primary from here on
    not_following,         // stop, start, follow, rejoin
    unregister<true>,      // its row would count again
    paused_or_drained,     // it serves no reads
    replays_late,          // a failover would lack its vote
    would_wait,            // after a failover nobody could commit
    rows_are_wrong,        // it does not count in a failover
    rows_are_locked,       // a new primary could not be named
    lacks_something,       // there would be no failover, or no way back
    is_starting,           // it serves nothing yet
    unregister<false>,     // its vote is missing
    unlisted,              // it may be on purpose
};

}  // namespace

std::vector<Advice> diagnose(const std::vector<Told_Node>& nodes) {
  const View view(nodes);
  for (const auto situation : situations) {
    Advices advices = situation(view);
    if (advices.empty()) continue;
    const auto joins = std::ranges::find_if(advices, [](const Advice& advice) {
      return advice.action == &action::rejoin || advice.action == &action::clone;
    });
    if (joins == advices.end()) return advices;
    const Advices let_in = {
        {action::let_standbys_in, because::then_again, joins->other, joins->on}};
    return or_else(std::move(advices), when::if_refused, let_in);
  }
  return {};
}

std::vector<std::string> describe_lacks(const std::vector<Told_Node>& nodes, bool has_primary) {
  std::vector<std::string> texts;
  for (const Lack& lack : lacks) {
    const Nodes found = find_lacking(lack, nodes, has_primary);
    if (found.empty()) continue;
    std::vector<std::string> names;
    for (const Told_Node* node : found) names.push_back(node->row.name);
    const Step step = print_steps({{lack.cure, lack.what, found[0]}})[0];
    Told_Node all;
    all.row.name = listed(names);
    std::string what = Words(all, all).fill(lack.what.text);
    what.pop_back();  // the full stop
    texts.push_back(what + ": as " + step.user + " there, " + step.command);
  }
  return texts;
}

}  // namespace primgr
