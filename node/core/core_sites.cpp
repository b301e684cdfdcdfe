// The lists of voters of other sites.
//
// A site without a Primary has no node that could change its list, so the Primary of the cluster
// does. It takes the votes of that site as a candidate there would, makes the list, and hands the
// votes back. It does so once while it is Primary, as its own copy of that site's list may be out
// of date. It does so again whenever its own database lists other voters there.
//
// A site may have no registered node any more, as after a change of `location`. If the Primary was
// a voter of that site, the site gets the voters of the Primary's own site. So the list of which
// the Primary also needs a majority keeps changing with the Primary's own list.
//
// Each scope follows the rule of node/rules/lists.hpp on its own, so nothing here can make two
// Primaries: a vote that the Primary holds in another site is a vote that no node of that site has.

#include <algorithm>

#include "node/core/core_step.hpp"

namespace primgr {

bool is_voter_elsewhere(const Core& core, const lists::Participant& part) {
  const auto& [scope, current, pending, noted] = part.held;
  return scope != core.scope && scope.site && core.scope.site &&
         scope.system == core.scope.system &&
         (lists::has(current.members, part.id) || lists::has(pending.members, part.id));
}

std::vector<std::pair<lists::Scope, lists::Members>> listed_elsewhere(const Core& core) {
  std::vector<std::pair<lists::Scope, lists::Members>> found;
  const lists::Participant* own = core.part();
  const auto counted = own ? lists::counted(*own) : std::vector<lists::List>();
  for (const lists::Participant& part : core.parts) {
    if (!is_voter_elsewhere(core, part)) continue;
    for (const lists::List* list : {&part.held.current, &part.held.pending}) {
      if (std::ranges::contains(counted, list->members, &lists::List::members)) continue;
      if (lists::has(list->members, part.id)) found.emplace_back(part.held.scope, list->members);
    }
  }
  return found;
}

// Updates the other sites: their wished lists, and the nodes to ask there.
void Core_Step::watch_sites() {
  std::vector<Core::Site> sites;  // none if this node does not make their lists
  const bool makes_lists =
      core_.scope.site && core_.names_itself() && core_.state_at(now_) == State::primary;
  for (const Node& node : makes_lists ? core_.nodes : Voter_List()) {
    const lists::Scope scope{node.site, core_.scope.system};
    if (scope == core_.scope || std::ranges::contains(sites, scope, &Core::Site::scope)) continue;
    sites.push_back({scope, electorate(core_.nodes, node.site), {}});
  }
  for (const lists::Participant& part : core_.parts) {
    const lists::Scope& scope = part.held.scope;
    const bool has_nodes = !members_of(core_.nodes, scope.site).empty();
    if (!makes_lists || has_nodes || !is_voter_elsewhere(core_, part)) continue;
    sites.push_back({scope, wished_voters(), {}});
  }
  for (Core::Site& known : core_.sites) {
    if (!std::ranges::contains(sites, known.scope, &Core::Site::scope)) end_site(known);
  }
  for (Core::Site& site : sites) {
    const auto known = std::ranges::find(core_.sites, site.scope, &Core::Site::scope);
    const lists::Members wished = members_of(site.wished);
    const bool same = known != core_.sites.end() && members_of(known->wished) == wished;
    if (known != core_.sites.end()) site.voters = known->voters;
    if (same && site.voters.empty()) continue;
    const lists::Participant* part = core_.part(site.scope);
    const bool is_known = part && part->campaign.leads && !part->held.pending.number &&
                          part->held.current.members == wished;
    if (is_known) {
      end_site(site);
    } else {
      site.voters = core_.nodes_of(part ? lists::to_ask(*part, wished) : wished);
    }
  }
  core_.sites = std::move(sites);
}

void Core_Step::ask_sites() {
  // These, with the node itself, are asked by scope_to_ask().
  const lists::Members own = core_.voters_in(core_.scope);
  for (const Core::Site& site : core_.sites) {
    if (site.voters.empty()) continue;
    Voter_List others = site.voters;
    std::erase_if(others, [&](const Node& node) { return lists::has(own, node.id); });
    ask_votes(others, candidacy(site.scope));
  }
}

// The scope about which a voter of this node is asked next. Only one question for a vote is under
// way to a voter at a time, so it is asked about one scope after the other. Its promise is the same
// for all of them, so each answer renews its vote.
lists::Scope Core_Step::scope_to_ask(const Node& voter) const {
  const lists::Scope& asked = core_.members[voter.id].asked_for_vote().lists.scope;
  bool is_next = asked == core_.scope;
  for (const Core::Site& site : core_.sites) {
    if (!find_node(site.voters, voter.id)) continue;
    if (is_next) return site.scope;
    is_next = asked == site.scope;
  }
  return core_.scope;
}

// This node as a voter of another site: it votes for itself, from its stored lists.
void Core_Step::vote_in(const Core::Site& site, lists::Participant& part) const {
  const lists::Participant* stored = core_.part(site.scope);
  if (!stored || !find_node(site.voters, part.id)) return;
  const lists::Members votes = supporters(site.scope);
  const lists::Stated said = lists::stated(*stored, lists::ask(part), !lists::has(votes, part.id));
  part = lists::heard(std::move(part), stored->id, said.statement, votes).node;
  if (said.fetch) part = lists::fetched(part, part.id, lists::served(part), false, votes);
}

// Its votes are handed back in this turn.
void Core_Step::end_site(Core::Site& site) {
  const lists::Members own = core_.voters_in(core_.scope);
  for (const Node& voter : site.voters) {
    if (!lists::has(own, voter.id)) core_.members.all[voter.id].give_up_vote();
  }
  site.voters.clear();
  if (core_.part(site.scope)) part_of(core_.parts, site.scope).campaign = {};
}

}  // namespace primgr
