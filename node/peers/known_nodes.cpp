#include "node/peers/known_nodes.hpp"

#include <algorithm>

namespace primgr {

namespace {

// The shortest time from one question for a vote to the next.
constexpr Time min_interval = 50ms;

// When the node `id` last had a regular role, by a report that was requested at `sent_at`. Its
// clock may tick 1 % slower. If it reports no such role, only its present state tells.
std::optional<Regular_Role> last_regular_role(int id, const State_Report& report, Time sent_at) {
  if (const auto& ago = report.regular_role) {
    return Regular_Role{sent_at - ago->age - ago->age / 100, ago->primary};
  }
  if (report.state == State::primary) return Regular_Role{sent_at, id};
  if (report.state != State::standby || report.promoting) return std::nullopt;
  return Regular_Role{sent_at, report.wal ? report.wal->from : 0};
}

// Stores what a reply tells about the node that sent it. `sent_at`: when the question was sent,
// less the time that the clock has not counted since.
void take_answer(Known_Node& member, const Replied& reply, Time now, Time sent_at) {
  const Time asked_at = member.poll(reply.kind).asked_at.value_or(now);
  if (const auto* said = std::get_if<Ballot>(&reply.says)) {
    // A reply without a name does not replace the earlier vote, which counts until it expires: the
    // voter keeps its promise even while it or its database is down.
    Vote& vote = member.vote ? *member.vote : member.vote.emplace();
    if (!said->names.empty()) {
      vote = {reply.sent_at - (asked_at - sent_at), said->names, "", said->lease};
      // The voter rounds down to whole ms, so 1 ms is added in order not to ask too early. A voter
      // that is free now became free after it was asked, or when its promise ended.
      member.bound_until = said->bound_for == Time::zero() ? std::min(member.bound_until, asked_at)
                                                           : now + said->bound_for + 1ms;
      vote.bound_until = member.bound_until;
      if (!said->before.empty()) vote.before = {said->before, now - said->since, said->handed_back};
      vote.forgetful = said->lists && said->lists->forgetful;
      // The promise began before this reply arrived.
      if (!said->token.empty() && said->lease != Time::max()) {
        member.held = {said->token, now + said->lease};
      }
    }
    vote.why = reply.why;
  } else if (const auto* report = std::get_if<State_Report>(&reply.says)) {
    const bool answered = reply.answered || reply.something_answers;
    if (!reply.answered && !member.reported) member.instance.clear();
    member.reported.reset();
    member.silent_before = member.silent;
    member.silent = answered ? std::nullopt : std::optional(asked_at);
    if (answered) member.something_answered = asked_at;
    if (!reply.answered) return;
    if (!report->instance.empty()) member.instance = report->instance;
    if (const auto& ago = report->idle) {
      // The peer answered between asked_at and now, and its clock may tick 1 % faster.
      const Interval idle{now - (ago->from - ago->from / 100), sent_at - (ago->to + ago->to / 100)};
      if (idle.from <= idle.to) {
        member.idle = idle;
        member.idle_list = report->list;
      }
    }
    const std::optional<Regular_Role> role = last_regular_role(reply.from, *report, sent_at);
    if (role && (!member.regular_role || role->at >= member.regular_role->at)) {
      member.regular_role = role;
    }
    member.reported.emplace(*report, sent_at);
  } else if (const auto* sync = std::get_if<Sync_Report>(&reply.says)) {
    // If one reply is lost, the earlier report still counts until it is too old.
    if (reply.answered) member.sync = {*sync, sent_at};
    member.sync.first.why = sync->why;
  }
}

}  // namespace

// ---- one node -----------------------------------------------------------------------------------

// A voter that is bound to another node is also asked again when its promise ends, but not sooner
// than min_interval, whatever it answers.
Time Known_Node::due(Question_Kind kind, Time interval, Time now) const {
  const Poll& poll = this->poll(kind);
  if (poll.under_way) return Time::max();
  if (!poll.asked_at) return now + interval;
  const Time next = *poll.asked_at + interval;
  const bool is_bound = kind == Question_Kind::vote && bound_until > *poll.asked_at;
  return is_bound ? std::min(next, std::max(*poll.asked_at + min_interval, bound_until)) : next;
}

// Known_Nodes::replied() ignores a reply whose question is not the one that is under way.
void Known_Node::give_up_vote() {
  vote.reset();
  poll(Question_Kind::vote).under_way = 0;
  if (!held.token.empty()) to_hand_back = std::exchange(held, {});
}

// ---- all nodes ----------------------------------------------------------------------------------

const Known_Node& Known_Nodes::operator[](int id) const {
  static const Known_Node unknown;
  const auto found = all.find(id);
  return found == all.end() ? unknown : found->second;
}

void Known_Nodes::ask(Question::Content content, const Node& peer, Time interval, Time now,
                      std::vector<Question>& to_send) {
  const auto kind = static_cast<Question_Kind>(content.index());
  Known_Node& member = all[peer.id];
  Known_Node::Poll& poll = member.poll(kind);
  if (poll.under_way || (poll.asked_at && now < member.due(kind, interval, now))) return;
  to_send.push_back({peer, content, questions + 1});
  poll.content = std::move(content);
  poll.under_way = ++questions;
  poll.asked_at = now;
  poll.missed_before = missed;
}

void Known_Nodes::forget_questions(std::uint64_t from) noexcept {
  for (auto& [id, member] : all) {
    for (Known_Node::Poll& poll : member.polls) {
      if (poll.under_way == 0 || poll.under_way < from) continue;
      poll.under_way = 0;
      poll.asked_at.reset();  // the next one is due at once
    }
  }
}

Known_Node* Known_Nodes::replied(const Replied& reply, Time now) {
  const auto found = all.find(reply.from);
  if (found == all.end()) return nullptr;  // it was unregistered meanwhile
  Known_Node& member = found->second;
  Known_Node::Poll& poll = member.poll(reply.kind);
  if (poll.under_way != reply.number) return nullptr;  // registered again, or given up
  poll.under_way = 0;
  poll.answered = true;
  const Time sent_at = poll.asked_at.value_or(now) - (missed - poll.missed_before);
  take_answer(member, reply, now, sent_at);
  const auto* handed_back = std::get_if<Handed_Back>(&poll.content);
  if (handed_back && reply.answered && handed_back->token == member.to_hand_back.token) {
    member.to_hand_back = {};
  }
  return &member;
}

void Known_Nodes::age(Time not_counted) {
  missed += not_counted;
  for (auto& [id, member] : all) {
    if (member.vote) member.vote->sent_at -= not_counted;
    member.sync.second -= not_counted;
    if (member.reported) member.reported->second -= not_counted;
    if (member.regular_role) member.regular_role->at -= not_counted;
    if (member.granted_at) *member.granted_at -= not_counted;
    if (auto& idle = member.idle) idle = {idle->from - not_counted, idle->to - not_counted};
  }
  hurry();
}

void Known_Nodes::hurry() {
  for (auto& [id, member] : all) {
    Known_Node::Poll& poll = member.poll(Question_Kind::vote);
    if (!poll.under_way) poll.asked_at.reset();
  }
}

}  // namespace primgr
