// The lists of voters: when the rule of node/rules/lists.hpp is applied, and what follows from the
// result.

#include <algorithm>

#include "node/core/core_step.hpp"
#include "node/rules/report.hpp"

namespace primgr {

namespace {

// The time from a store that failed to the next one. A store that hangs takes 100 ms, in which the
// node does not vote.
constexpr Time store_again = 5s;
// The highest number of scopes whose lists are held.
constexpr std::size_t most_parts = 100;
// The highest number of scopes whose lists are to be fetched from one node.
constexpr std::size_t most_wanted = 16;

auto find_part(auto& parts, const lists::Scope& scope) -> decltype(&parts.front()) {
  const auto found = std::ranges::find_if(
      parts, [&](const lists::Participant& part) { return part.held.scope == scope; });
  return found == parts.end() ? nullptr : &*found;
}

// The voters of the lists of other scopes that this node remembers, and in which it is a voter: of
// the time before `location` or `consensus` was changed.
std::vector<lists::Members> remembered_lists(const Core& core) {
  std::vector<lists::Members> found;
  for (const lists::Participant& part : core.parts) {
    const auto& [scope, current, pending, noted] = part.held;
    if (scope == core.scope || scope.system != core.scope.system || part.forgetful) continue;
    for (const lists::List* list : {&current, &pending}) {
      if (lists::has(list->members, core.id)) found.push_back(list->members);
    }
  }
  return found;
}

// What the store should hold. Where this node is forgetful, the store may hold more than it knows.
Voter_Lists to_store(const Core& core, const Core::Storing& next, Time now) {
  if (!core.saved.unreadable.empty()) return core.saved;
  Voter_Lists store;
  for (const lists::Participant& part : next.parts) {
    if (part.held.current.number && !part.forgetful) store.held.push_back(part.held);
  }
  if (store.held.empty()) return core.saved;
  store.addresses = core.addresses();
  store.lost = next.lost;
  store.voted = core.voted.last;
  // Promises of earlier processes, which may have had a longer vote_lease, last for that time after
  // this process started.
  const Time before = core.saved.vote_lease;
  const bool are_over = now - core.looks.first_over.value_or(now) >= before;
  store.vote_lease = std::max(core.settings.vote_lease, are_over ? Time::zero() : before);
  return store;
}

}  // namespace

// ---- the lists ----------------------------------------------------------------------------------

// A node that is cut off could register itself in another site, and be a majority there. So a node
// that comes to another site also needs a majority of its former voters. This ends when the node
// knows that it is no voter there any more (Core_Step::take_state()), or that the former site
// has the same voters as its own site (Core_Step::watch_sites()).
std::vector<Voter_List> Core::required() const {
  if (!settings.asks_for_votes || !list_number()) return {registered_voters()};
  std::vector<Voter_List> found;
  for (const lists::List& list : lists::counted(*part())) found.push_back(nodes_of(list.members));
  for (const auto& [site, voters] : listed_elsewhere(*this)) found.push_back(nodes_of(voters));
  return found;
}

lists::Members Core::voters_in(const lists::Scope& of) const {
  if (of != scope) {
    const auto site = std::ranges::find(sites, of, &Site::scope);
    return site == sites.end() ? lists::Members() : members_of(site->voters);
  }
  const lists::Participant* own = part();
  if (!settings.asks_for_votes || !own) return members_of(nodes, scope.site);
  // Without a list, the other nodes of the cluster matter, too (node/rules/lists.hpp, 11 and 12).
  lists::Members asked = list_number() ? members_of(nodes, scope.site) : members_of(nodes);
  for (const auto& [site, voters] : listed_elsewhere(*this)) {
    asked.insert(asked.end(), voters.begin(), voters.end());
  }
  return lists::to_ask(*own, std::move(asked));
}

Voter_List Core::asked_for_votes() const {
  return candidate() && !is_copy() ? nodes_of(voters_in(scope)) : Voter_List();
}

std::string Core::list_digest() const {
  if (!list_number()) return digest(members_of(nodes, scope.site));
  const lists::Held& held = part()->held;
  std::string text = digest(held.current.members);
  if (held.pending.number) text += "." + digest(held.pending.members);
  return text;
}

const lists::Participant* Core::part(const lists::Scope& of) const {
  return find_part(parts, as_held(of));
}

lists::Scope Core::as_held(lists::Scope of) const {
  if (of.system == 0 || scope.system == 0) of.system = scope.system;
  return of;
}

lists::Served Core::served_lists(const lists::Scope& of) const {
  const lists::Participant* known = part(of);
  return known ? lists::served(*known) : lists::Served{.held = {.scope = of}};
}

// This node's state in that scope; it is created if there is none.
lists::Participant& Core_Step::part_of(std::vector<lists::Participant>& parts,
                                       const lists::Scope& scope) {
  if (lists::Participant* known = find_part(parts, scope)) return *known;
  const bool forgetful = !core_.saved.unreadable.empty();
  parts.push_back({.id = core_.id, .held = {.scope = scope}, .forgetful = forgetful});
  return parts.back();
}

// ---- the rows of the database -------------------------------------------------------------------

// Each row costs threads and requests, so there is a limit. Above it, this node keeps the rows that
// votes depend on: its own, the primary's and those of the voters. It also keeps those that it knew
// before. So a healthy Primary is not affected, and a failover works. Leaving rows out is safe,
// because the rows are only a wish for the next membership. A node that has no membership and no
// earlier rows would make the first membership from them, so it uses none.
void Core_Step::limit_rows() {
  Facts& facts = core_.facts;
  const std::size_t registered = facts.nodes.size();
  const std::size_t ignored_before = std::exchange(core_.ignored_rows, 0);
  if (registered <= max_nodes) return;
  lists::Members voters;
  for (const lists::Participant& part : core_.parts)
    voters = lists::to_ask(part, std::move(voters));
  if (voters.empty() && core_.nodes.empty()) {
    facts.nodes.clear();
    facts.nodes_known = false;
    facts.problem = Reason(describe_too_many_rows(registered));
    return;
  }
  const Node* primary = named_primary(facts.nodes);
  const int primary_id = primary ? primary->id : 0;
  std::erase_if(facts.nodes, [&](const Node& row) {
    const bool is_own =
        row.id == core_.settings.node_id || names_equal(row.name, core_.settings.node_name);
    return !is_own && row.id != primary_id && !lists::has(voters, row.id) &&
           !find_node(core_.nodes, row.id);
  });
  core_.ignored_rows = registered - facts.nodes.size();
  if (core_.ignored_rows && !ignored_before)
    log(Log_Level::error, describe_too_many_rows(registered));
}

// Rows that name one primary stay until there are others that do. Rows that name none, or several,
// come from a mistake: repmgr exchanges the primary in one transaction. They would take a healthy
// Primary out, since no voter would name it.
//
// That is safe, as it is whatever a database names: a vote is a promise (cast_vote()). A node that
// is demoted is still noticed: rows then name another primary, or its server is in recovery. A
// database of another cluster begins anew.
void Core_Step::keep_working_rows(const Facts& before) {
  Facts& facts = core_.facts;
  const bool other_cluster = are_two_clusters(facts.system, core_.voted.last.system);
  if (other_cluster || named_primary(facts.nodes) || !named_primary(core_.nodes)) return;
  std::vector<std::string> active;
  for (const Node& node : facts.nodes) {
    if (node.type == "primary" && node.active) active.push_back(node.name);
  }
  facts.blocked = active.empty() ? Reason("it lists no active primary", Cause::no_primary_row)
                                 : Reason("several are active primaries: " + joined(active));
  facts.primary_rows = std::move(active);
  facts.nodes = core_.nodes;
  if (before.nodes_known) facts.nodes_read_at = before.nodes_read_at;
}

// A node is found by its name; case does not matter, and '_' equals '-'. A row whose name equals
// that of a known node is left out until it is renamed. Otherwise neither node would be found, and
// anybody who registers such a node would take a healthy Primary out.
void Core_Step::leave_out_namesakes() {
  std::vector<Node>& rows = core_.facts.nodes;
  std::vector<int> namesakes;
  std::string first;  // the known node with that name
  for (const Node& row : rows) {
    const Node* known = find_node(core_.nodes, row.name);
    const Node* other = known ? find_node(rows, known->id) : nullptr;
    if (!other || other->id == row.id || !names_equal(other->name, row.name)) continue;
    namesakes.push_back(row.id);
    first = other->name;
  }
  std::erase_if(rows, [&](const Node& row) { return std::ranges::count(namesakes, row.id); });
  if (namesakes != core_.namesakes && !namesakes.empty()) {
    log(Log_Level::warning,
        "primgr ignores node_id " + std::to_string(namesakes.front()) +
            " in repmgr.nodes: its name differs from " + first +
            " only in upper and lower case, or in _ and -. Give it another node_name in its "
            "repmgr.conf, and register it again with --force");
  }
  core_.namesakes = std::move(namesakes);
}

// This node is the row with its node_id, whatever its name; without a node_id, the row with its
// name. A node that is listed for the first time gets a Known_Node.
void Core_Step::take_names() {
  const std::vector<Node>& nodes = core_.facts.nodes;
  std::string& own = core_.settings.node_name;
  const Node* self = find_node(nodes, core_.settings.node_id);
  if (!self) self = find_node(nodes, own);
  if (!self) self = find_node(nodes, core_.settings.host_name);
  if (self && self->name != own) {
    log(Log_Level::warning, "this node is now " + self->name + " in repmgr.nodes; it was " + own);
    own = self->name;
  }
  // 0: it was renamed, and knew its row by the name alone.
  if (self || find_node(nodes, core_.id)) core_.id = self ? self->id : 0;
  for (const Node& node : nodes) {
    Voter_Address& address = core_.members.all[node.id].address;
    // Another host counts once the node has answered there, see take_state().
    if (address.name.empty()) address = {node.name, node.host, node.hostaddr};
    address.name = node.name;
  }
}

// Creates this node's state in its own scope, once its row of repmgr.nodes is known.
void Core_Step::have_own_part() {
  const Node* self = core_.self();
  if (self) part_of(core_.parts, core_.scope);
  for (lists::Participant& part : core_.parts) {
    const bool is_new = self && part.id != self->id;
    if (is_new) part.id = self->id;
    if (is_new || core_.voters_in(part.held.scope).empty()) part.campaign = {};
  }
}

// Forgets the nodes that are neither asked nor voters.
void Core_Step::forget_others() {
  lists::Members kept = members_of(core_.watched());
  for (const lists::Participant& part : core_.parts) kept = lists::to_ask(part, std::move(kept));
  std::erase_if(core_.members.all, [&](const auto& known) {
    return known.first != core_.id && !lists::has(kept, known.first);
  });
}

// ---- votes --------------------------------------------------------------------------------------

// Must be called whenever a vote may have expired, before anything else: a gap ends a lead.
void Core_Step::settle_votes() {
  if (core_.storing) return;
  for (lists::Participant& part : core_.parts) {
    if (core_.voters_in(part.held.scope).empty()) continue;
    const lists::Members votes = supporters(part.held.scope);
    part = lists::settled(std::move(part), votes);
  }
}

// What this node says as a candidate.
Candidacy Core_Step::candidacy(const lists::Scope& scope) {
  return {scope, lists::ask(part_of(core_.parts, scope)), core_.timeline, core_.stored_wal(now_)};
}

// This node has to fetch that node's lists. It fetches them from the node's own address, as anybody
// may have asked in the node's name. Anybody may also name any number of scopes. So those that this
// node knows come first, and of the others only some are kept.
void Core_Step::want(int from, const lists::Scope& scope) {
  if (from != core_.id && !find_node(core_.others(), from)) return;
  std::vector<lists::Scope>& wanted = core_.members.all[from].to_fetch;
  const lists::Scope held = core_.as_held(scope);
  const auto is_known = [&](const lists::Scope& of) {
    const bool has_nodes = !members_of(core_.nodes, of.site).empty();
    return (has_nodes && of.system == core_.scope.system) || find_part(core_.parts, of);
  };
  if (!std::ranges::contains(wanted, held)) {
    wanted.push_back(held);
    // The first one may be under way, see take_lists().
    std::stable_partition(wanted.begin() + 1, wanted.end(), is_known);
    if (wanted.size() > most_wanted) wanted.pop_back();
  }
  if (from != core_.id) effects.turn = true;
}

void Core_Step::count(const Core::Voter_Statement& said) {
  const auto& [scope, from, says, votes] = said;
  if (core_.storing) return core_.storing->late.push_back(said);
  lists::Participant* part = find_part(core_.parts, scope);
  if (!part || !lists::has(core_.voters_in(scope), from)) return;
  lists::Heard taken = lists::heard(*part, from, says, votes);
  *part = std::move(taken.node);
  if (taken.fetch && from != part->id) want(from, scope);
}

// This node's part, with the first list of its scope if this node may make that now
// (node/rules/lists.hpp, 10 to 12).
lists::Participant Core_Step::with_first_list(const lists::Participant& own) const {
  if (own.held.current.number) return own;
  const lists::Members votes = supporters(core_.scope);
  const auto remembered = remembered_lists(core_);
  const bool remembers =
      !remembered.empty() && std::ranges::all_of(remembered, [&](const lists::Members& members) {
        return lists::is_majority(members, votes);
      });
  if (!remembers && may_have_lost_list(votes)) return own;
  return lists::started(own, members_of(wished_voters()), votes, remembers);
}

// Whether another node may be Primary by a list that this node has lost, or has of another scope.
bool Core_Step::may_have_lost_list(const lists::Members& votes) const {
  const std::size_t nodes = core_.nodes.size();
  if (core_.timeline <= 1 || !core_.lost.declaration.since.empty()) return false;
  // A node that saves no lists loses them with each restart, so it begins all the same.
  if (nodes > 1 && !core_.settings.keeps_lists) return false;
  return nodes == 1 || votes.size() + 1 < nodes || !remembered_lists(core_).empty();
}

// Why this node is not Primary although a majority votes for it; empty: it may be Primary.
std::string Core_Step::why_lists_forbid() const {
  if (!core_.settings.asks_for_votes) return {};
  if (!core_.list_number()) {
    if (!core_.saved.unreadable.empty()) return core_.saved.unreadable;
    const lists::Members votes = supporters(core_.scope), wished = members_of(wished_voters());
    if (may_have_lost_list(votes) && std::ranges::includes(votes, wished)) {
      return "this server was promoted earlier, its stored membership is lost, and too few other "
             "nodes vote for it: if no other node accepts writes, run: primgr --found";
    }
    return "it does not know the membership yet: a new cluster needs the votes of all nodes in "
           "repmgr.nodes";
  }
  if (are_two_clusters(core_.facts.system, core_.voted.last.system)) {
    return "its database now has the system identifier of another cluster";
  }
  return core_.part()->campaign.leads
             ? ""
             : "it does not know yet whether a membership change is in progress";
}

// Whether this node is a candidate that is about to learn, or to start, another list.
bool Core_Step::lists_may_change() const {
  const lists::Participant* own = core_.part();
  if (!own || !core_.candidate() || !core_.settings.asks_for_votes) return false;
  // The other nodes fetch the list, and vote at the next question.
  const bool just_changed =
      core_.list_changed_at && now_.time - *core_.list_changed_at < core_.settings.peer_timeout;
  if (core_.storing || just_changed) return true;
  for (const auto& [id, member] : core_.members.all) {
    if (id != core_.id && !(member.to_fetch.empty() && member.fetched.empty())) return true;
  }
  return with_first_list(*own).held != own->held;
}

// ---- what others serve --------------------------------------------------------------------------

void Core_Step::take_lists(Known_Node& from, const Replied& event) {
  if (!from.to_fetch.empty()) from.to_fetch.erase(from.to_fetch.begin());  // see ask_states()
  const auto* lists = std::get_if<Served_Lists>(&event.says);
  if (!lists) return;
  for (const auto& [id, address] : lists->addresses) {
    if (!find_node(core_.nodes, id)) core_.members.all[id].address = address;
  }
  std::erase_if(from.fetched, [&](const lists::Served& known) {
    return known.held.scope == lists->served.held.scope;
  });
  from.fetched.push_back(lists->served);
  effects.turn = true;
}

void Core_Step::take_fetched(std::vector<lists::Participant>& parts) {
  for (auto& [id, member] : core_.members.all) {
    const bool bound = core_.promise.is_bound_to_another(as_caller(id), now_.time);
    for (lists::Served& served : std::exchange(member.fetched, {})) {
      const lists::Scope scope = core_.as_held(served.held.scope);
      served.held.scope = scope;
      const bool is_news = parts.size() < most_parts && served.held.current.number;
      if (!find_part(parts, scope) && !is_news) continue;
      lists::Participant& part = part_of(parts, scope);
      part = lists::fetched(std::move(part), id, served, bound, supporters(scope));
      // A node that saves no lists loses them with each restart, so it votes all the same
      // (doc/guarantees.md, "Who may vote").
      if (!core_.settings.keeps_lists) part.forgetful = false;
    }
  }
}

// ---- decisions ----------------------------------------------------------------------------------

// The voters of a list that this node makes for itself: those by its own database, except for those
// that are lost. These stay out until they vote again, see watch_lost().
Voter_List Core_Step::wished_voters() const {
  Voter_List wished = core_.registered_voters();
  for (const Lost_Voter& lost : core_.lost.voters) {
    std::erase_if(wished, [&](const Node& node) { return node.id == lost.node.id; });
  }
  return wished;
}

// As a Primary: makes the wished list, as far as that is possible now.
void Core_Step::decide_list(lists::Participant& part, const Voter_List& wished) {
  const lists::Members votes = supporters(part.held.scope);
  lists::Members answering;
  for (const Node& node : wished) {
    if (node.id == part.id || core_.members[node.id].reported) answering.push_back(node.id);
  }
  part = lists::proposed(std::move(part), members_of(wished), answering, votes);
  part = lists::confirmed(std::move(part), votes);
}

// Updates the lists from what is known now. If the result has to be stored, it takes effect when it
// is stored.
void Core_Step::decide_lists() {
  if (!core_.looks.first_over || !core_.settings.asks_for_votes) return;
  if (must_wait()) return;
  settle_votes();
  take_timeline();
  watch_sites();
  Core::Storing next{core_.parts, core_.lost.voters, {}, {}, false, {}};
  take_fetched(next.parts);
  lists::Participant* own = find_part(next.parts, core_.scope);
  if (own && core_.candidate()) {
    const lists::Members votes = supporters(core_.scope);
    if (!std::exchange(core_.members.all[core_.id].to_fetch, {}).empty()) {
      const bool bound = core_.promise.is_bound_to_another(as_caller(core_.id), now_.time);
      *own = lists::fetched(*own, own->id, lists::served(*own), bound, votes);
    }
    *own = with_first_list(*own);
    if (core_.state_at(now_) == State::primary) {
      const lists::Members before = own->held.current.members;
      decide_list(*own, wished_voters());
      const lists::Members& now = own->held.current.members;
      if (now != before) {
        next.log.emplace_back(Log_Level::info, "the voters are now " +
                                                   names_of(core_.nodes_of(now)) + "; they were " +
                                                   names_of(core_.nodes_of(before)));
      }
    }
  }
  for (const Core::Site& site : core_.sites) {
    if (site.voters.empty()) continue;
    lists::Participant& part = part_of(next.parts, site.scope);
    vote_in(site, part);
    const lists::Number before = part.held.current.number;
    part = lists::started(std::move(part), members_of(site.wished), supporters(site.scope));
    decide_list(part, site.wished);
    // Begins to lead anew: it leads when a majority votes under the new list, and so holds it (as
    // its current or its pending list).
    if (part.held.current.number != before) part.campaign = {};
  }
  if (core_.lost.declared_at) declare(next);
  watch_lost(next);
  own = find_part(next.parts, core_.scope);  // there may be more parts now
  if (own && own->held.current.number && !own->forgetful) core_.saved.unreadable.clear();
  Voter_Lists store = to_store(core_, next, now_.time);
  const bool fails = core_.store_again_at && now_.time < *core_.store_again_at;
  // A store that has timed out may have been written all the same.
  const bool is_stored = store == core_.saved && !core_.store_again_at;
  if (is_stored || fails) return take_effect(next, !fails);
  effects.store_lists = next.store = std::move(store);
  core_.storing = std::move(next);
}

// This cluster has a list, so the lists of another cluster are of no use any more.
void Core_Step::drop_other_histories() {
  std::erase_if(core_.parts, [&](const lists::Participant& part) {
    return part.held.scope.system != core_.scope.system;
  });
}

void Core_Step::operator()(const Stored& event) {
  if (core_.promise.awaits_store()) {
    const auto asked = std::exchange(core_.awaited, std::nullopt).value_or(Core::Awaited());
    return give_ballot(core_.promise.stored(event.grant), asked);
  }
  if (!core_.storing) return;
  Core::Storing next = *std::exchange(core_.storing, std::nullopt);
  if (event.lists) core_.saved = std::move(next.store);
  core_.store_again_at = event.lists ? std::nullopt : std::optional(now_.time + store_again);
  take_effect(next, event.lists);
  effects.turn = effects.turn || event.lists;
  for (const Core::Voter_Statement& said : next.late) count(said);
}

void Core_Step::take_effect(Core::Storing& next, bool is_stored) {
  for (lists::Participant& part : next.parts) {
    if (is_stored) break;
    const lists::Participant* before = find_part(core_.parts, part.held.scope);
    part = lists::unstored(before ? *before : lists::Participant(), std::move(part));
  }
  const lists::Number before = core_.list_number();
  core_.parts = std::move(next.parts);
  core_.lost.voters = std::move(next.lost);
  if (next.judged) core_.lost.declared_at.reset();
  effects.log.splice(effects.log.end(), next.log);
  if (!before && core_.list_number()) drop_other_histories();
  forget_others();
  if (core_.list_number() == before) return;
  core_.list_changed_at = now_.time;
  for (auto& [id, member] : core_.members.all) member.poll(Question_Kind::vote).answered = false;
  core_.members.hurry();
  effects.turn = true;
  // A Primary may need the votes of others now. What its clients were told of the time before
  // stays.
  if (core_.decision.state != State::primary) return;
  const Decision now = decide(core_.facts, core_.settings.node_name, core_.votes(), core_.lease(),
                              now_.of_votes(), core_.required());
  const Time until = now.state == State::primary ? now.until : now_.time;
  core_.decision.until = std::min(core_.decision.until, until);
}

// ---- lost voters --------------------------------------------------------------------------------

// Takes the voters for lost that the operator has declared lost, when each of them has answered a
// question that was sent after the declaration, or has not answered two of them. A voter that was
// not asked yet, or of which one packet was lost, is not lost.
void Core_Step::declare(Core::Storing& next) {
  const Time declared_at = *core_.lost.declared_at;
  Voter_List lost, answering;
  for (const std::string& name : core_.lost.declaration.names) {
    const int id = core_.id_of(name);
    if (!id || id == core_.id || find_node(lost, id)) continue;
    const Known_Node& member = core_.members[id];
    if (member.something_answered >= declared_at) {
      answering.push_back(core_.node_of(id));
    } else if (member.silent_since(declared_at)) {
      lost.push_back(core_.node_of(id));
    } else {
      return;
    }
  }
  if (!answering.empty()) {
    next.log.emplace_back(
        Log_Level::error,
        names_of(answering) +
            (answering.size() == 1 ? " was not declared lost: it still answers"
                                   : " were not declared lost: they still answer") +
            ". --lost is only for nodes that are gone for good");
  }
  next.judged = true;
  const lists::Members gone = members_of(lost);
  std::vector<lists::Participant> parts = next.parts;
  for (lists::Participant& part : parts) {
    // Only lists of which this node needs a majority matter.
    if (part.held.scope != core_.scope && !is_voter_elsewhere(core_, part)) continue;
    const auto counted = lists::counted(part);
    const bool listed = std::ranges::any_of(counted, [&](const lists::List& list) {
      return std::ranges::any_of(gone, [&](int id) { return lists::has(list.members, id); });
    });
    if (!listed) continue;
    auto without = lists::without(part, gone);
    if (!without) {
      next.log.emplace_back(
          Log_Level::error,
          "--lost changed nothing: without " + names_of(lost) +
              ", no voter would be left, or this node does not know the membership yet");
      return;
    }
    part = std::move(*without);
  }
  next.parts = std::move(parts);
  next.log.emplace_back(
      Log_Level::warning,
      lost.empty()
          ? "no voter is declared lost any more"
          : "declared lost by the operator, and removed from the membership: " + names_of(lost));
  next.lost.clear();
  for (const Node& node : lost) next.lost.push_back({node, core_.lost.declaration.since});
}

// A lost voter that answers, and votes for this node, does not count as lost any more. Its vote may
// be of the time before it was lost.
void Core_Step::watch_lost(Core::Storing& next) {
  if (next.lost.empty() || !core_.candidate()) return;
  const lists::Members votes = supporters(core_.scope);
  const Voter_List registered = core_.registered_voters();
  std::erase_if(next.lost, [&](const Lost_Voter& lost) {
    const int id = lost.node.id;
    if (!find_node(registered, id) || !core_.members[id].reported || !lists::has(votes, id)) {
      return false;
    }
    next.log.emplace_back(Log_Level::info,
                          lost.node.name + " is voting again, so it is no longer treated as lost");
    return true;
  });
}

}  // namespace primgr
