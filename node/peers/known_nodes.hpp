// What a node knows of the nodes of its cluster, itself included: its questions to them that are
// under way, and their last answers. A node is its node_id; its name may change.

#pragma once

#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "node/peers/wire.hpp"
#include "node/rules/facts.hpp"
#include "node/rules/model.hpp"
#include "node/rules/reads.hpp"

namespace primgr {

// One node.
struct Known_Node {
  // The questions of one kind to it.
  struct Poll {
    std::optional<Time> asked_at;
    std::uint64_t under_way = 0;  // the number of the question; 0: none is
    Time missed_before{};         // Known_Nodes::missed when it was sent
    Question::Content content;    // of the last question
    bool answered = false;        // or failed, at least once; for votes: since it was a candidate
  };
  // A promise to this node, by its token, and the latest time at which it ends.
  struct Held {
    std::string token;
    Time until{};
  };

  Poll& poll(Question_Kind kind) { return polls[static_cast<int>(kind)]; }
  const Poll& poll(Question_Kind kind) const { return polls[static_cast<int>(kind)]; }
  // When the next question may be sent; Time::max() while one is under way.
  Time due(Question_Kind kind, Time interval, Time now) const;

  // The last question for its vote.
  const Vote_Question& asked_for_vote() const {
    return std::get<Vote_Question>(poll(Question_Kind::vote).content);
  }
  // The state by its last reply; Unknown if there was none, or it failed.
  State state() const { return reported ? reported->first.state : State::unknown; }
  // The same of all that it says.
  State_Report report() const { return reported ? reported->first : State_Report(); }
  // Whether the last two questions for its state were both sent at `since` or later, and nothing
  // answered.
  bool silent_since(Time since) const { return silent && silent_before >= since; }
  // Forgets its vote, and what it answers to a question for one that is under way. The promise is
  // to be handed back.
  void give_up_vote();
  bool has_to_hand_back(Time now) const {
    return !to_hand_back.token.empty() && now < to_hand_back.until;
  }

  // Its name, and its address: where it answered last, or else as repmgr.nodes had it first. An
  // empty name: not known.
  Voter_Address address;
  Poll polls[std::size(question_kinds)];  // by Question_Kind

  // The last reply to /state, and when it was requested; none if the last question had no reply.
  std::optional<std::pair<State_Report, Time>> reported;
  // The last interval, by this node's clock, in which it is known to have been idle, see
  // Core::idle_time(), and the State_Report::list of that report.
  std::optional<Interval> idle;
  std::string idle_list;
  // When the last two questions for its state were sent, if nothing answered; and when the last one
  // that something answered was sent.
  std::optional<Time> silent_before, silent, something_answered;
  // Its last report about this node as its standby, and when it was requested. After a question
  // without a reply, this is still the report before, with a new `why`.
  std::pair<Sync_Report, Time> sync{{"", {}, "it has not answered yet"}, {}};
  // The Core_Settings::instance that last answered at its address; empty: none did, or the last two
  // questions had no answer.
  std::string instance;

  std::optional<Vote> vote;  // its last one; none: it was never asked for one
  Time bound_until{};        // until when it is, or was known to be, bound to another node
  Held held, to_hand_back;   // its promises

  // The furthest WAL in its requests that got this node's vote, and the time of the last reading in
  // them. None: it has reported its WAL in an answer since.
  struct Stated_Wal : Wal_Sample {
    int timeline = 0;
  };
  std::optional<Stated_Wal> stated_wal;

  // See node/rules/overtaking.hpp. None: not since this process started.
  std::optional<Regular_Role> regular_role;
  std::optional<Time> granted_at;  // when this node last voted for it
  bool confirms = false;           // it confirms WAL to this node's server
  // For how long this node has been Primary since it did, up to the grace period.
  Time time_unconfirmed{};

  std::vector<lists::Scope> to_fetch;  // the lists to fetch from it
  std::vector<lists::Served> fetched;  // lists that it has sent, and that are not evaluated yet
};

// All nodes. At most one question of each kind is under way to each, except for questions for votes
// that were given up.
//
// A value without a clock. Not thread-safe. Throws std::bad_alloc only. After that,
// forget_questions() forgets the questions of the call that failed.
struct Known_Nodes {
  // An empty one if nothing is known of the node.
  const Known_Node& operator[](int id) const;

  // Adds that question to `peer` to `to_send`, unless one of that kind is under way or was sent
  // less than `interval` ago.
  void ask(Question::Content content, const Node& peer, Time interval, Time now,
           std::vector<Question>& to_send);
  // The questions with this number and later ones were not sent.
  void forget_questions(std::uint64_t from) noexcept;
  // Stores a reply. Returns the node; null if the question is not under way any more. The question
  // first counts as answered, so that std::bad_alloc loses only the content of the reply.
  Known_Node* replied(const Replied& reply, Time now);
  // Makes all votes older by this time, which the clock did not count, and makes them due to be
  // asked for again at once.
  void age(Time not_counted);
  // Makes votes due to be asked for again at once.
  void hurry();

  std::map<int, Known_Node> all;  // by node_id
  Time missed{};                  // all time that the clock did not count
  std::uint64_t questions = 0;    // how many there were, and the number of the last one
};

}  // namespace primgr
