// Each value has a function that binds all its members. So a new member does not compile until this
// file states whether it matters. The encoding leaves out:
//   - texts for users: reasons, Promise_History, Vote::before, bound_until, texts of Decision,
//     whether a peer answered, `complete` (it is for --once).
//   - values that only decide when to act next (freed_at, bound_until, answered_at,
//     list_changed_at, Poll::asked_at of a question that has ended). In the search, a node may act
//     at any time.
//   - times that have passed: all of them have the same effect. Only the order of two such times is
//     lost. The order decides only whether a record is written that is already there.
//   - values that a turn sets at its beginning (Core::turn), because hosts are compared between
//     turns.
//   - the age of a look, because a scope takes less time than cache_ttl.

#include "prove/core/encoding.hpp"

#include <algorithm>
#include <cctype>
#include <cstring>
#include <deque>
#include <map>
#include <utility>

#include "node/rules/voting.hpp"
#include "prove/private_members.hpp"

namespace primgr::prove {

namespace {

// Private members have no structured binding. A new one changes the size of these copies'
// originals.
struct Like_Promise {
  Promise_History history;
  Time vote_lease;
  Time bound_until, last_since;
  Grant grant;
  std::optional<Grant> saved;
  struct Awaited {
    Grant promise;
    Ballot ballot;
  };
  std::optional<Awaited> awaited;
};
struct Like_Staleness {
  std::deque<int> reported;
  Time min_interval;
  std::optional<int> timeline;
  Lsn received;
  std::optional<int> received_timeline;
  std::optional<Time> last_asked_at, fresh_at, since;
  Time counted;
  std::optional<Time> no_primary_until;
};
static_assert(sizeof(Promise) == sizeof(Like_Promise), "a new member: see Encoder::promise()");
static_assert(sizeof(Staleness) == sizeof(Like_Staleness),
              "a new member: see Encoder::staleness()");

class Encoder {
 public:
  explicit Encoder(const Host& host) : host_(host), settings_(*host.settings), now_(host.now) {}

  Encoded run() && {
    number(host_.self);
    core(host_.core);
    database(host_.database);
    flag(host_.has_file);
    const Grant saved = at(Promise_Saved{}, host_.core.promise).value_or(Grant());
    const bool same = host_.kept == saved;
    flag(same);
    if (!same) {
      flag(host_.kept.has_value());
      if (host_.kept) grant(*host_.kept);
    }
    if (settings_.lists) voter_lists(host_.lists);
    number(host_.missed / std::chrono::milliseconds(1));
    for (const std::string& report : host_.reports) text(report);
    return std::move(out_);
  }

 private:
  void byte(unsigned value) { out_.bytes += static_cast<char>(value & 0xff); }
  void flag(bool value) { byte(value); }
  void number(std::int64_t value) {
    if (value >= 0 && value < 0xf0) return byte(static_cast<unsigned>(value));
    byte(0xff);
    for (int shift = 0; shift < 64; shift += 8) byte(static_cast<unsigned>(value >> shift));
  }
  void text(const std::string& value) {
    number(static_cast<std::int64_t>(value.size()));
    out_.bytes += value;
  }
  void token(const std::string& value) {
    if (value.empty()) return byte(0);
    const auto found = std::find(out_.tokens.begin(), out_.tokens.end(), value);
    number(1 + (found - out_.tokens.begin()));
    if (found == out_.tokens.end()) out_.tokens.push_back(value);
  }
  // How far the time is in the future, in ms. 0: it has passed.
  void until(Time time) {
    number(std::max(time - now_, Time::zero()) / std::chrono::milliseconds(1));
  }
  // How far the time is in the past, in ms. Longer than 30 s counts as 30 s, because more does not
  // matter.
  void since(Time time) {
    constexpr Time longest = std::chrono::seconds(30);
    number(1 + std::min(now_ - time, longest) / std::chrono::milliseconds(1));
  }
  void since(const std::optional<Time>& time) { time ? since(*time) : byte(0); }

  void list(const lists::List& list) {
    const auto& [of, carries, members] = list;
    list_number(of);
    flag(carries);
    ids(members);
  }
  void list_number(const lists::Number& value) {
    const auto& [round, count] = value;
    this->round(round);
    number(count);
  }
  void round(const lists::Round& round) {
    const auto& [of, maker] = round;
    number(static_cast<std::int64_t>(of));
    number(maker);
  }
  void ids(const lists::Members& members) {
    number(static_cast<std::int64_t>(members.size()));
    for (const int id : members) number(id);
  }
  void held(const lists::Held& held) {
    const auto& [scope, current, pending, noted] = held;
    of(scope);
    list(current), list(pending), round(noted);
  }
  void of(const lists::Scope& scope) {
    const auto& [site, system] = scope;
    text(site.value_or("")), number(static_cast<std::int64_t>(system));
  }
  void timeline(const Primary_Timeline& voted) {
    const auto& [system, on, node, lost, overtaken, standing] = voted;
    number(static_cast<std::int64_t>(system)), number(on), number(node);
    if (settings_.snapshots) number(lost);
    if (settings_.histories) ids(overtaken);
    // Without reports of states, no node learns another's.
    if (!settings_.reads) return;
    const auto& [served, newer, awaited, voided, yields_to, has_quorum, is_preferred] = standing;
    number(served), number(newer), number(awaited), number(voided), number(yields_to);
    flag(has_quorum), flag(is_preferred);
  }
  void participant(const lists::Participant& part) {
    const auto& [id, its, forgetful, candidate] = part;
    number(id), flag(forgetful);
    held(its);
    const auto& [round, leads, made, found, reports] = candidate;
    number(static_cast<std::int64_t>(round));
    flag(leads), flag(made), list(found);
    number(static_cast<std::int64_t>(reports.size()));
    for (const auto& [voter, report] : reports) {
      const auto& [forgets, noted, acknowledged, pending] = report;
      number(voter), flag(forgets), flag(noted), flag(acknowledged), list_number(pending);
    }
  }
  void nodes(const std::vector<Node>& nodes) {
    number(static_cast<std::int64_t>(nodes.size()));
    for (const Node& node : nodes) {
      const auto& [id, name, site, type, active, host, hostaddr, port, priority, upstream, conf,
                   reached_by, connect_timeout, user_timeout, keepalives_idle] = node;
      number(id);
      byte(static_cast<unsigned char>(type.empty() ? ' ' : type[0]));
      flag(active);
      if (name != Host::name(id - 1)) text(name);
      if (site != "s") text(site);
    }
  }
  void grant(const Grant& grant) {
    const auto& [to, until_time, its_token, kept_until, instance] = grant;
    text(to);
    until(until_time);
    token(its_token);
    until(kept_until);
    text(instance);
  }
  void voter_lists(const Voter_Lists& lists) {
    const auto& [each, addresses, lost, voted, vote_lease, unreadable] = lists;
    number(static_cast<std::int64_t>(each.size()));
    for (const lists::Held& part : each) held(part);
    known(addresses);
    number(static_cast<std::int64_t>(lost.size()));
    for (const Lost_Voter& voter : lost) number(voter.node.id);
    timeline(voted);
    flag(!unreadable.empty());
  }
  void known(const Addresses& addresses) {
    number(static_cast<std::int64_t>(addresses.size()));
    for (const auto& [id, address] : addresses) number(id), text(address.name);
  }
  void vote(const Vote* vote) {
    if (!vote) return byte(0);
    const auto& [sent_at, names, why, lease, before, bound_until, forgetful, to] = *vote;
    const Time expiry = vote_expiry(*vote, host_.core.lease());
    if (names.empty() || expiry <= now_) return byte(0);
    byte(forgetful ? 2 : 1), text(names), number(to), until(expiry);
  }
  void facts(const Facts& facts) {
    const auto& [asked_at, reachable, gone, in_recovery, superuser, system, nodes_known, rows,
                 nodes_read_at, blocked, nodes_pending, primary_rows, problem, replication, notes,
                 refusal, login_problem, refuses_own_login] = facts;
    flag(reachable);
    if (!reachable) return;
    flag(in_recovery), flag(nodes_known), flag(nodes_pending);
    nodes(rows);
    if (!settings_.reads) return;
    // `stored` is `position` here.
    const auto& [read_at, known, trouble, position, stored, timeline, transactions, server_started,
                 standbys, standbys_asked_at, receiving, status, from, sender_lsn, received,
                 since_commit, paused, apply_delay, has_awaited_wal] = replication;
    since(read_at);
    flag(known), flag(receiving), text(status);
    number(static_cast<std::int64_t>(position.value_or(0)));
    number(timeline.value_or(0));
    number(static_cast<std::int64_t>(received.value_or(0)));
    if (!settings_.histories) return;
    flag(notes.promotion_pending == true);
    for (const Attached_Standby& standby : standbys) text(standby.name);
    byte(0);
  }
  void database(const Database_State& database) {
    const auto& [up, in_recovery, names, rows, position, timeline, promoting, followers] = database;
    flag(up), flag(in_recovery), number(names), byte(rows), byte(position), byte(timeline);
    if (settings_.histories) flag(promoting), byte(followers);
  }

  void promise(const Promise& promise) {
    const std::optional<Grant>& saved = at(Promise_Saved{}, promise);
    flag(saved.has_value());
    grant(at(Promise_Grant{}, promise));
    grant(saved.value_or(Grant()));
    flag(promise.awaits_store());
    if (!checks_reads_) return;
    since(at(Promise_Bound_Until{}, promise)), since(at(Promise_Last_Since{}, promise));
  }

  void member(const Known_Nodes& members, int id) {
    const auto found = members.all.find(id);
    flag(found != members.all.end());
    if (found == members.all.end()) return;
    const auto& [address, polls, reported, idle, idle_list, silent_before, silent,
                 something_answered, sync, seen, its_vote, bound_until, mine, to_hand_back,
                 stated_wal, regular_role, granted_at, confirms, time_unconfirmed, to_fetch,
                 fetched] = found->second;
    for (const Question_Kind kind : {Question_Kind::vote, Question_Kind::state,
                                     Question_Kind::lists, Question_Kind::hand_back}) {
      const auto& [asked_at, under_way, missed_before, content, answered] =
          polls[static_cast<int>(kind)];
      // A node with an instance is not Primary before it has asked its own address.
      const bool asks_itself = kind == Question_Kind::state && id == host_.core.id &&
                               !host_.core.settings.instance.empty();
      if (asks_itself) flag(answered);
      // Where a scope does not need these questions, they are always lost.
      const bool never = (kind == Question_Kind::lists && !settings_.lists) ||
                         (kind == Question_Kind::state && !settings_.lists && !settings_.reads);
      if (never && !asks_itself) continue;
      flag(under_way != 0);
      // The same question is not sent twice at one time.
      const bool again = host_.core.settings.refresh_interval == Time::zero() &&
                         (kind == Question_Kind::vote || kind == Question_Kind::state);
      flag(asked_at && *asked_at >= now_ && !again);
      if (!under_way) continue;
      since(asked_at);
      number((members.missed - missed_before) / std::chrono::milliseconds(1));
      if (const auto* vote = std::get_if<Handed_Back>(&content)) token(vote->token);
    }
    vote(its_vote ? &*its_vote : nullptr);
    token(mine.token);
    if (!mine.token.empty() && id != host_.core.id) until(mine.until);
    const bool hands_back = found->second.has_to_hand_back(now_);
    flag(hands_back);
    if (hands_back) token(to_hand_back.token), until(to_hand_back.until);
    if (settings_.lists) {
      flag(reported.has_value()), text(address.name);
      const auto& candidacy = found->second.asked_for_vote().lists;
      of(candidacy.scope);
      number(static_cast<std::int64_t>(to_fetch.size()));
      for (const lists::Scope& its : to_fetch) of(its);
      number(static_cast<std::int64_t>(fetched.size()));
      for (const auto& [its, its_round, leads, made] : fetched) {
        held(its), number(static_cast<std::int64_t>(its_round)), flag(leads), flag(made);
      }
    }
    if (const auto& declared_at = host_.core.lost.declared_at) {
      for (const auto& time : {silent_before, silent, something_answered}) {
        flag(time && *time >= *declared_at);
      }
    }
    if (const auto& returns_since = host_.core.overtaking.returns_since) {
      flag(std::max(silent, something_answered) >= returns_since);
    }
    if (!settings_.reads) return;
    if (id == host_.core.id) flag(regular_role && regular_role->primary != id);
    if (settings_.histories) {
      flag(regular_role.has_value());
      if (regular_role) since(regular_role->at), number(regular_role->primary);
      since(granted_at), flag(confirms), number(time_unconfirmed / std::chrono::milliseconds(1));
    }
    flag(reported.has_value());
    if (reported) {
      const auto& [state, unbound_for, idle_ago, list, position, on, wal, system, commit_wait,
                   instance, node_id, late, detailed, name, regular_role_ago, promoting, absentees,
                   claim] = reported->first;
      const auto& [served, contends, holder, is_void] = claim;
      number(served), flag(contends), number(holder), flag(is_void);
      flag(promoting), flag(absentees.has_value());
      if (absentees) ids(absentees->absent), ids(absentees->overtaken);
      byte(static_cast<unsigned>(state));
      number(static_cast<std::int64_t>(position.value_or(0)));
      number(on.value_or(0));
      since(reported->second), flag(idle_ago.has_value());
      if (wal)
        number(static_cast<std::int64_t>(wal->end)), since(now_ - wal->age), number(wal->from);
    }
    if (!checks_reads_) return;
    flag(idle.has_value());
    if (idle) {
      const auto& [from, to] = *idle;
      since(from), since(to), text(idle_list);
    }
  }

  void staleness(const Staleness& staleness) {
    const auto& reported = at(Staleness_Reported{}, staleness);
    number(static_cast<std::int64_t>(reported.size()));
    for (const auto& report : reported) {
      const auto& [asked_at, position] = report;
      since(asked_at), number(static_cast<std::int64_t>(position));
    }
    number(at(Staleness_Timeline{}, staleness).value_or(0));
    number(static_cast<std::int64_t>(at(Staleness_Received{}, staleness)));
    number(at(Staleness_Received_Timeline{}, staleness).value_or(0));
    since(at(Staleness_Last_Asked_At{}, staleness));
    since(at(Staleness_Fresh_At{}, staleness));
    since(at(Staleness_Since{}, staleness));
    since(at(Staleness_Counted{}, staleness));
    since(at(Staleness_No_Primary_Until{}, staleness));
  }

  void received(const Wal_Sample& received) {
    const auto& [known_since, end] = received;
    number(static_cast<std::int64_t>(end)), since(known_since);
  }

  void core(const Core& core) {
    const auto& [settings, id, its_facts, its_nodes, namesakes, ignored_rows, its_timeline, own_wal,
                 looks, reads, members, parts, scope, list_changed_at, sites, lost, voted,
                 overtaking, precedence, saved, store_again_at, storing, its_promise, awaited,
                 bound_until, freed_at, last_200, decision, complete] = core;
    const auto& [first_over, answered_at, decided_on] = looks;
    const auto& [server_started, replay, receipt, paused_since, has_conflict, its_staleness,
                 flushed_wal, downtime, primary_end, followed_site, wanted_at] = reads;
    const auto& [lost_voters, declaration, declared_at] = lost;
    const auto& [last, to_forget, outdated, refused, wal] = voted;
    if (settings_.snapshots) {
      const auto& [node, on, by_standbys, doubted] = wal;
      timeline(last), number(node), number(on), received(by_standbys), received(doubted);
    }
    if (settings_.at_once) {
      const auto& [on, stored, waits_until] = own_wal;
      number(on), number(static_cast<std::int64_t>(stored)), until(waits_until);
    }
    const auto& [kept_until, for_now, logged, returns_since, continues_until] = overtaking;
    since(returns_since);
    if (settings_.reads) until(continues_until);
    if (settings_.histories) {
      since(kept_until.value_or(first_over.value_or(now_))), ids(for_now);
      timeline(host_.lists.voted);
    }
    // Each decision finds `newest` afresh. Of the two times, only their order with reports matters.
    const auto& [evidence, forgot_at, down_since] = precedence;
    if (settings_.reads) {
      flag(down_since == Time::max());
      for (const auto& [its_id, known] : members.all) {
        if (!known.reported) continue;
        flag(known.reported->second >= forgot_at), flag(known.reported->second >= down_since);
      }
    }
    const auto& [newest, elsewhere] = evidence;
    const auto& [sighted, seen_at, waits_since] = elsewhere;
    number(sighted);
    if (sighted != 0) since(seen_at), since(waits_since);
    facts(its_facts);
    flag(first_over.has_value());
    if (!its_facts.reachable) nodes(its_nodes);
    promise(its_promise);
    flag(awaited.has_value());
    for (int k = 1; k <= settings_.nodes; ++k) member(members, k);
    until(last_200 ? hand_back_due(*last_200, settings.check_delay) : Time());
    const auto& [state, valid_until, reason] = decision;
    byte(static_cast<unsigned>(state));
    if (state == State::primary) until(valid_until);
    if (settings_.histories) number(static_cast<int>(reason.cause()));
    number(static_cast<std::int64_t>(parts.size()));
    for (const lists::Participant& part : parts) participant(part);
    if (checks_reads_) {
      staleness(its_staleness);
      text(followed_site), since(first_over), since(last_200);
    }
    timeline(last);
    number(its_timeline), flag(to_forget), number(outdated);
    if (!settings_.lists) return;
    of(scope);
    voter_lists(saved);
    flag(store_again_at.has_value());
    if (store_again_at) until(*store_again_at);
    number(static_cast<std::int64_t>(sites.size()));
    for (const auto& [its, wished, asked] : sites) of(its), nodes(wished), nodes(asked);
    number(static_cast<std::int64_t>(namesakes.size()));
    number(static_cast<std::int64_t>(lost_voters.size()));
    for (const Lost_Voter& voter : lost_voters) number(voter.node.id);
    flag(storing.has_value());
    flag(declared_at.has_value());
    if (declared_at) {
      for (const std::string& name : declaration.names) text(name);
    }
  }

  const Host& host_;
  const Host_Settings& settings_;
  // Else how stale a read would be does not matter.
  const bool checks_reads_ = settings_.reads && !settings_.snapshots && !settings_.histories;
  const Time now_;
  Encoded out_;
};

}  // namespace

Encoded encode(const Host& host) {
  return Encoder(host).run();
}

std::size_t find_token(const std::string& text, std::size_t from) {
  for (;; ++from) {
    from = text.find(token_prefix, from);
    if (from == text.npos || from + 2 + token_digits > text.size()) return text.npos;
    const auto digits = text.begin() + static_cast<std::ptrdiff_t>(from) + 2;
    if (std::all_of(digits, digits + token_digits,
                    [](unsigned char c) { return std::isdigit(c) != 0; })) {
      return from;
    }
  }
}

}  // namespace primgr::prove
