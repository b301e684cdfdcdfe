#include "node/rules/lists.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

namespace primgr::lists {

namespace {

Round own_round(const Participant& node) {
  return {node.campaign.round, node.id};
}

// A round above all that are noted, held or found.
std::uint64_t next_round(const Participant& node) {
  return 1 + std::max({noted(node.held).number, node.campaign.round,
                       node.campaign.found.number.round.number});
}

// Another round has been noted somewhere. If it is higher than this node's own, the node chooses a
// higher one: it cannot make a list under a lower round any more.
void pass(Participant& node, const Round& other) {
  if (node.campaign.round == 0 || other <= own_round(node)) return;
  node.campaign.round = other.number + 1;
  for (auto& [voter, report] : node.campaign.reports) report.noted = false;
}

// The number of the pending list that counts.
Number highest_pending(const Participant& node) {
  const Campaign& c = node.campaign;
  if (c.leads) return c.found.number;
  Number highest = node.held.pending.number;
  for (const auto& [voter, report] : c.reports) highest = std::max(highest, report.held);
  return highest > node.held.current.number ? highest : Number{};
}

// That list; null if its members are not known here. REQUIRES: there is one.
const List* pending_that_counts(const Participant& node) {
  const Number number = highest_pending(node);
  for (const List* list : {&node.campaign.found, &node.held.pending}) {
    if (list->number == number) return list;
  }
  return nullptr;
}

Members voters(const Campaign& campaign, const auto& which) {
  Members found;
  for (const auto& [voter, report] : campaign.reports) {
    if (which(report)) found.push_back(voter);
  }
  return found;
}

Members difference(const Members& members, const Members& without) {
  Members rest;
  std::ranges::set_difference(members, without, std::back_inserter(rest));
  return rest;
}

// Makes `list` current, and drops a pending list that is not newer.
void make_current(Held& held, List list) {
  held.current = std::move(list);
  if (held.pending.number <= held.current.number) held.pending = {};
}

// What `node` has after it has fetched the lists of `from`.
void learn(Participant& node, int from, const Served& theirs, bool bound) {
  Held& held = node.held;
  const List& current = theirs.held.current;
  if (theirs.held.scope != held.scope) return;
  if (current.number > held.current.number) {
    // A node that is no voter yet has nothing that it could have lost.
    node.forgetful = node.forgetful || (!held.current.number && has(current.members, node.id));
    make_current(held, current);
  }
  if (!current.number || current.number != held.current.number) return;
  node.forgetful = node.forgetful && !theirs.leads;
  if (bound || node.forgetful) return;
  held.noted = std::max(held.noted, {theirs.round, theirs.round ? from : 0});
  const List& pending = theirs.held.pending;
  if (theirs.made && pending.number > std::max(held.current.number, held.pending.number)) {
    held.pending = pending;
  }
}

// Whether the voters that reported are enough by that list: a majority that has forgotten nothing,
// or all.
bool is_enough(const Campaign& campaign, const Members& members) {
  return is_majority(members, voters(campaign, [](const Report& r) { return !r.forgetful; })) ||
         difference(members, voters(campaign, [](const Report&) { return true; })).empty();
}

}  // namespace

bool has(const Members& members, int id) {
  return std::ranges::binary_search(members, id);
}

Round noted(const Held& held) {
  return std::max({held.noted, held.current.number.round, held.pending.number.round});
}

bool is_majority(const Members& members, const Members& have) {
  const auto missing = difference(members, have).size();
  return 2 * missing < members.size();
}

Served served(const Participant& node) {
  return {node.held, node.campaign.round, node.campaign.leads, node.campaign.made};
}

Stated stated(const Participant& node, const Numbers& asked, bool bound) {
  const Held& held = node.held;
  const Number &current = held.current.number, &pending = held.pending.number;
  Stated stated;
  auto& [says, fetch] = stated;
  says.current = asked.current;
  says.noted = noted(held);
  says.newer = asked.current < current;
  fetch = asked.current > current || node.forgetful;
  if (bound || (asked.current != current && asked.current != pending) || says.newer) return stated;
  says.vote = true;
  says.forgetful = node.forgetful;
  says.held = pending;
  if (asked.pending == pending) says.acknowledged = pending;
  fetch = fetch || asked.pending > std::max(current, pending) ||
          (current && Round{asked.round, asked.candidate} > says.noted);
  return stated;
}

Participant unstored(const Participant& before, Participant decided) {
  const Number& current = decided.held.current.number;
  const bool same = current == before.held.current.number;
  decided.held.noted = before.held.noted;
  decided.held.pending = before.held.pending.number > current ? before.held.pending : List{};
  decided.campaign.made = same && before.campaign.made;
  return decided;
}

Participant fetched(Participant node, int from, const Served& theirs, bool bound,
                    const Members& votes) {
  Campaign& c = node.campaign;
  const Held before = node.held;
  learn(node, from, theirs, bound);
  if (node.held.current.number != before.current.number) {
    c = {};
    return node;
  }
  if (node.held.pending.number != before.pending.number) {
    c.made = false;
    for (auto& [voter, report] : c.reports) report.acknowledged = false;
  }
  pass(node, noted(node.held));
  const List& pending = theirs.held.pending;
  if (theirs.held.scope == node.held.scope && !c.leads && pending.number == highest_pending(node)) {
    c.found = pending;
  }
  return settled(std::move(node), votes);
}

Numbers ask(Participant& node) {
  Campaign& c = node.campaign;
  if (c.round == 0) c.round = next_round(node);
  return {node.id, node.held.current.number, c.round, c.made ? node.held.pending.number : Number{}};
}

std::vector<List> counted(const Participant& node) {
  if (!node.held.current.number) return {};
  std::vector<List> lists = {node.held.current};
  const Number number = highest_pending(node);
  if (!number) return lists;
  const List* pending = pending_that_counts(node);
  lists.push_back(pending ? *pending : List{number, false, {}});
  return lists;
}

bool is_elected(const Participant& node) {
  const List& current = node.held.current;
  if (!current.number || !is_enough(node.campaign, current.members)) return false;
  if (!highest_pending(node)) return true;
  const List* pending = pending_that_counts(node);
  return pending && is_enough(node.campaign, pending->members);
}

Participant settled(Participant node, const Members& votes) {
  Campaign& c = node.campaign;
  std::erase_if(c.reports, [&](const auto& report) { return !has(votes, report.first); });
  if (!c.leads && c.found.number != highest_pending(node)) c.found = {};
  const bool elected = is_elected(node);
  if (c.leads && !elected) {
    c = {};
  } else if (!c.leads && elected) {
    c.found = highest_pending(node) ? *pending_that_counts(node) : List{};
    c.leads = true;
    for (auto& [voter, report] : c.reports) report.held = {};
  }
  return node;
}

Heard heard(Participant node, int from, const Statement& says, Members votes) {
  node = settled(std::move(node), votes);
  Campaign& c = node.campaign;
  if (says.vote && (says.current == node.held.current.number || c.leads)) {
    c.reports[from] = {says.forgetful, c.round != 0 && says.noted == own_round(node),
                       c.made && says.acknowledged == node.held.pending.number,
                       c.leads ? Number{} : says.held};
    votes.insert(std::lower_bound(votes.begin(), votes.end(), from), from);
  }
  pass(node, says.noted);
  const bool fetch =
      says.newer || (!c.leads && says.vote && says.held && says.held == highest_pending(node) &&
                     !pending_that_counts(node));
  return {settled(std::move(node), votes), fetch};
}

Members to_ask(const Participant& node, Members wished) {
  Members all = std::move(wished);
  for (const List* list : {&node.held.current, &node.held.pending, &node.campaign.found}) {
    all.append_range(list->members);
  }
  std::ranges::sort(all);
  all.erase(std::unique(all.begin(), all.end()), all.end());
  return all;
}

Participant proposed(Participant node, const Members& wished, const Members& answering,
                     const Members& votes) {
  node = settled(std::move(node), votes);
  Campaign& c = node.campaign;
  Held& held = node.held;
  const Members noting = voters(c, [](const Report& report) { return report.noted; });
  if (!c.leads || c.round == 0 || !is_majority(held.current.members, noting)) return node;
  const bool carries = !c.found.members.empty();
  const bool passed = c.made && held.pending.number.round != own_round(node);
  const Members& latest = c.made ? held.pending.members : held.current.members;
  if (!passed && (carries ? c.made : wished == latest)) return node;
  if (!carries && (wished.size() > most_members || !is_majority(wished, answering))) return node;
  Number number{own_round(node), 0};
  for (const List* list : {&held.current, &held.pending}) {
    if (list->number.round == number.round) {
      number.count = std::max(number.count, list->number.count + 1);
    }
  }
  held.pending = {number, carries, carries ? c.found.members : wished};
  c.made = true;
  for (auto& [voter, report] : c.reports) report.acknowledged = false;
  return node;
}

Participant confirmed(Participant node, const Members& votes) {
  node = settled(std::move(node), votes);
  Campaign& c = node.campaign;
  Held& held = node.held;
  const Members have = voters(c, [](const Report& report) { return report.acknowledged; });
  if (!c.leads || !c.made || !is_majority(held.current.members, have) ||
      !is_majority(held.pending.members, have)) {
    return node;
  }
  held.current = std::exchange(held.pending, {});
  c.made = false;
  c.found = {};
  for (auto& [voter, report] : c.reports) report.acknowledged = false;
  return settled(std::move(node), votes);
}

// The count is the 32-bit FNV-1a hash of the members.
List first_list(const Members& members) {
  std::uint32_t hash = 0x811c9dc5;
  for (const int id : members) {
    for (int shift = 0; shift < 32; shift += 8) {
      hash = (hash ^ (static_cast<std::uint32_t>(id) >> shift & 0xff)) * 0x01000193;
    }
  }
  return {{{1, 0}, hash}, false, members};
}

// The votes count under this list, too, so the node leads from the beginning, and who fetches the
// list is not forgetful.
Participant started(Participant node, const Members& read, const Members& votes, bool remembers) {
  node = settled(std::move(node), votes);
  const Members know_none = voters(node.campaign, [](const Report& r) { return !r.forgetful; });
  const bool enough =
      remembers ? is_majority(read, know_none) : difference(read, know_none).empty();
  if (node.held.current.number || node.forgetful || read.empty() || read.size() > most_members ||
      !enough) {
    return node;
  }
  make_current(node.held, first_list(read));
  return settled(std::move(node), votes);
}

std::optional<Participant> without(Participant node, const Members& lost) {
  Held& held = node.held;
  const auto lists = counted(node);
  if (lists.empty() || lists.back().members.empty()) return std::nullopt;
  const Members pending = difference(lists.back().members, lost);
  Members current = difference(held.current.members, lost);
  if (current.empty() && has(pending, node.id)) current = pending;
  if (current.empty()) return std::nullopt;
  const Round round{next_round(node), node.id};
  held.current = {{round, 0}, false, current};
  held.pending = {};
  if (!pending.empty() && pending != current) held.pending = {{round, 1}, true, pending};
  node.campaign = {};
  return node;
}

}  // namespace primgr::lists
