// The implementation of step(): the effect of each event. For node/core/core*.cpp only.

#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "node/core/core.hpp"

namespace primgr {

// One step: the Core that it changes, the time, and the effects.
class Core_Step {
 public:
  Core_Step(Core& core, Now now) : core_(core), now_(now) {}

  // In node/core/core.cpp.
  void operator()(const Looked& event);
  void operator()(const Turn& event);
  void operator()(const Told& event);
  void operator()(const Read_Wanted& event);
  void operator()(const Not_Sent& event);
  // In node/core/core_lists.cpp.
  void operator()(const Stored& event);
  // In node/core/core_votes.cpp.
  void operator()(const Asked& event);
  void operator()(const Handed_Back& event);
  void operator()(const Replied& event);

  Effects effects;

 private:
  void log(Log_Level level, std::string line) { effects.log.emplace_back(level, std::move(line)); }
  // Whether the store is at work. Then this event changes nothing, and has to be passed again.
  bool must_wait() { return effects.busy = core_.awaits_store(); }
  // Asks, unless such a question is under way, or was sent less than `interval` ago.
  void ask(Question::Content content, const Node& peer, Time interval) {
    core_.members.ask(std::move(content), peer, interval, now_.time, effects.ask);
  }
  void ask_states();
  void watch_staleness();
  Decision decide_by_votes() const;
  void decide_state();
  // In node/core/core_votes.cpp.
  // The node_ids of the voters in that scope whose votes for this node are unexpired.
  lists::Members supporters(const lists::Scope& of) const;
  void vote_for_itself(const Turn& turn);
  void vote(Core::Awaited&& asked);
  void verify_candidate(int id);
  void ask_state_soon(int id);
  void refuse(const Core::Awaited& asked);
  void give_ballot(Ballot&& ballot, const Core::Awaited& asked);
  void own_ballot(const Ballot& ballot, const Core::Awaited& asked);
  void ask_votes(const Voter_List& voters, const Candidacy& lists);
  void take_vote(const Replied& event);
  void take_state(const Replied& event, const State_Report& report);
  void hand_votes_back();
  // That node, as it asks for a vote.
  Caller as_caller(int id) const;
  // In node/core/core_timelines.cpp.
  void forget_timeline();
  void take_timeline();
  void watch_own_wal();
  void watch_wal();
  std::optional<const Node*> named_for(int candidate);
  void begin_history(std::uint64_t system);
  // In node/core/core_lists.cpp. It applies the rule for lists of voters (node/rules/lists.hpp).
  lists::Participant& part_of(std::vector<lists::Participant>& parts, const lists::Scope& scope);
  Voter_List wished_voters() const;
  void decide_list(lists::Participant& part, const Voter_List& wished);
  void limit_rows();
  void keep_working_rows(const Facts& before);
  void leave_out_namesakes();
  void take_names();
  void have_own_part();
  void forget_others();
  void settle_votes();
  Candidacy candidacy(const lists::Scope& scope);
  void want(int from, const lists::Scope& scope);
  void count(const Core::Voter_Statement& said);
  lists::Participant with_first_list(const lists::Participant& own) const;
  bool may_have_lost_list(const lists::Members& votes) const;
  std::string why_lists_forbid() const;
  bool lists_may_change() const;
  void take_lists(Known_Node& from, const Replied& event);
  void decide_lists();
  void take_fetched(std::vector<lists::Participant>& parts);
  void drop_other_histories();
  void take_effect(Core::Storing& next, bool is_stored);
  void declare(Core::Storing& next);
  void watch_lost(Core::Storing& next);
  // In node/core/core_overtaking.cpp.
  void note_role_and_confirmations(const Facts& before);
  void count_time_as_primary(const Decision& next);
  void watch_overtaking();
  void log_void_promotions();
  void note_return(const Decision& by_votes);
  void look_before_return();
  // Why this node is not Primary yet although it has its quorum again; empty: it may be.
  Reason why_return_waits() const;
  // In node/core/core_precedence.cpp.
  void watch_precedence();
  void note_service(const Decision& next);
  // The part of --forget-timeline that concerns this node as a candidate.
  void prefer_this_node();
  // Why this node leaves the state Primary to another one, although it has a quorum; empty: it may
  // be Primary.
  Reason why_it_yields() const;
  // In node/core/core_sites.cpp.
  void watch_sites();
  void ask_sites();
  lists::Scope scope_to_ask(const Node& voter) const;
  void vote_in(const Core::Site& site, lists::Participant& part) const;
  void end_site(Core::Site& site);

  Core& core_;
  Now now_;
};

// Whether these are the system identifiers of two clusters; 0: one is not known.
inline bool are_two_clusters(std::uint64_t a, std::uint64_t b) {
  return a && b && a != b;
}

// Whether this node is a voter by the lists of another site than its own.
bool is_voter_elsewhere(const Core& core, const lists::Participant& part);
// The scopes and the voters of the lists of other sites in which this node is a voter, as far as it
// knows, except for lists whose voters equal those of a list that counts anyway.
std::vector<std::pair<lists::Scope, lists::Members>> listed_elsewhere(const Core& core);

// When a node that asked for votes hands them back, unless it becomes Primary before.
// None if it is Primary, or has nothing to hand back, or may yet be Primary by these votes: it is a
// candidate that its own database names, and no list that counts has a majority of voters that
// names another node. So votes are over if its database is gone, is in recovery or names another
// node, or if such a majority exists.
std::optional<Time> votes_over_at(const Core& core, Time now);

// Whether this node is Primary, or its previous process was a moment ago.
bool has_unbroken_quorum(const Core& core, Now now);

// Whether that node is in this node's record of void promotions, and nothing has cleared it since.
bool is_recorded_as_overtaken(const Core& core, int id);

// Whether that node's promotion is void: by this voter's record, or by that node's own report if it
// is in another site.
bool has_void_promotion(const Core& core, int id);

// Whether this node is a primary that returns, and has yet to ask a node for its state.
bool has_to_look(const Core& core);

// The time from one question for a vote to the next.
Time vote_interval(const Core& core, Time now);

// The time from one question to the next, while the node is undecided or hands votes back.
inline constexpr Time undecided_interval = std::chrono::milliseconds(200);

}  // namespace primgr
