// Nodes that are registered, unregistered, renamed and moved.
//
// What repmgr.nodes holds is replicated, so it has a history, in which each change and each
// promotion makes a version. A database that follows another becomes what that is, and is rewound
// if it must be, whatever it held.

#include "tests/simulation/simulation.hpp"

lists::Scope Simulation::scope_of(std::size_t i) {
  if (cluster_) return {};
  for (const Node& row : rows_of(i)) {
    if (host_of(row) == i) return {row.site};
  }
  return {hosts_[i].site};
}

void Simulation::take_at_once(std::size_t i) {
  if (broken_ != Broken::list_counts_at_once || list_of(i).empty()) return;
  for (lists::Held& held : hosts_[i].lists.held) {
    if (held.scope != scope_of(i)) continue;
    const lists::Round round{lists::noted(held).number + 1, static_cast<int>(i) + 1};
    held.current = {{round, 0}, false, members_of(list_of(i))};
    held.pending = {};
  }
  restart(i);
}

Facts Simulation::facts_of(std::size_t i) {
  const bool witness = rows_[i].type == "witness";
  Facts facts = make_facts(rows_of(i), hosts_[i].in_recovery && !witness);
  for (Node& row : facts.nodes) {
    const bool named = host_of(row) == primary_of(i);
    if (named && row.type != "witness") row.type = "primary";
  }
  slip(facts.nodes, primary_of(i));
  const Host& host = hosts_[i];
  Replication& r = facts.replication;
  r.known = true;
  r.asked_at = clock(i);
  r.server_started = std::to_string(host.starts);
  r.timeline = static_cast<int>(host.timeline) + 1;
  r.position = host.replayed;
  if (reads_standbys_) r.standbys_asked_at = clock(i);
  for (std::size_t k = 0; reads_standbys_ && k < hosts_.size(); ++k) {
    if (!hosts_[k].streaming || (members_ ? hosts_[k].upstream : hosts_[k].names) != i) continue;
    if (rows_[k].type == "witness") continue;
    Attached_Standby& standby = r.standbys.emplace_back();
    standby.name = hosts_[k].name;
    standby.flushed = hosts_[k].received;
  }
  if (!facts.in_recovery) return facts;
  facts.notes.promotion_pending = host.promoting;
  r.received = host.received;
  r.receiving = host.streaming;
  if (!host.streaming) return facts;
  r.status = "streaming";
  r.sender_lsn = host.received;
  return facts;
}

void Simulation::slip(std::vector<Node>& rows, std::size_t primary) const {
  const auto is_primary = [=](const Node& row) { return host_of(row) == primary; };
  if (slip_ == Slip::no_rows) rows.clear();
  if (slip_ == Slip::no_own_row) std::erase_if(rows, is_primary);
  for (Node& row : rows) {
    if (slip_ == Slip::inactive) row.active = false;
    if (slip_ == Slip::all_primary) row.type = "primary";
  }
}

Voter_List Simulation::list_of(std::size_t i) {
  for (const Node& row : rows_of(i)) {
    if (host_of(row) != i) continue;
    return electorate(rows_of(i), cluster_ ? std::nullopt : std::optional(row.site));
  }
  return {};
}

void Simulation::promote(std::size_t p, double seconds, const std::vector<std::size_t>& followers) {
  if (rows_[p].type == "witness") return;
  std::vector<Node> rows = held(p).rows;
  if (!has_row(rows, p)) add_row(rows, p);
  write(p, std::move(rows), p);
  set_recovery(p, false);
  for (const std::size_t i : followers) {
    if (i == p) continue;
    at(now_ + uniform() * seconds, [this, i, p] {
      if (now_ >= faults_end_) return;
      hosts_[i].upstream = p;
      set_recovery(i, true);
    });
  }
}

void Simulation::promote(std::size_t p, double seconds) {
  std::vector<std::size_t> followers;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (!chance(0.15)) followers.push_back(i);
  }
  promote(p, seconds, followers);
}

void Simulation::split() {
  const std::size_t p = a_primary();
  if (hosts_[p].in_recovery) return;
  std::vector<std::size_t> kept = {p}, left;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const bool votes = cluster_ || rows_[i].site == hosts_[p].site;
    if (i != p && votes) (chance(0.4) ? kept : left).push_back(i);
  }
  if (left.empty()) return;
  std::vector<std::size_t> near = kept, far = left;
  if (kept.size() > 2 && chance(0.5)) {
    far.push_back(near.back());
    near.pop_back();
  }
  const bool replicated = chance(0.5);
  for (const std::size_t i : left) hosts_[i].replicates = replicated;
  std::vector<Node> rows = held(p).rows;
  std::erase_if(rows, [&](const Node& row) { return holds(left, row); });
  write(p, std::move(rows), held(p).primary);
  take_at_once(p);
  if (chance(0.5)) separate(kept, left);
  const auto divide = [=, this] {
    if (now_ >= faults_end_) return;
    cut_.clear();
    separate(near, far);
    for (const std::size_t i : far) {
      if (hosts_[i].node && chance(broken_ == Broken::lists_not_kept ? 0.7 : 0.3)) restart(i);
    }
    const std::size_t next = left[random_() % left.size()];
    promote(next, 0.5, far);
    if (chance(0.5)) {
      std::vector<Node> only = held(next).rows;
      std::erase_if(only, [&](const Node& row) { return holds(near, row); });
      for (const std::size_t i : far) {
        if (!has_row(only, i)) add_row(only, i);
      }
      write(next, std::move(only), next);
    }
    if (chance(0.5)) promote(near[random_() % near.size()], 0.5, near);
  };
  if (chance(0.3)) {
    at(now_ + 0.3 + 4 * uniform(), divide);
  } else {
    when_confirmed_[p] = divide;
  }
}

void Simulation::separate(const std::vector<std::size_t>& some,
                          const std::vector<std::size_t>& others) {
  for (const std::size_t i : some) {
    for (const std::size_t k : others) cut_.insert({{i, k}, {k, i}});
  }
}

void Simulation::note_confirmed(std::size_t i, const Voter_Lists& lists) {
  const auto current = [&](const Voter_Lists& known) {
    for (const lists::Held& held : known.held) {
      if (held.scope == scope_of(i)) return held.current.number;
    }
    return lists::Number();
  };
  const auto waiting = when_confirmed_.find(i);
  if (waiting == when_confirmed_.end() || current(lists) == current(hosts_[i].lists)) return;
  at(now_ + (chance(0.5) ? 0 : uniform() * 2), waiting->second);
  when_confirmed_.erase(waiting);
}

void Simulation::add_row(std::vector<Node>& rows, std::size_t i) const {
  rows.push_back(rows_[i]);
  rows.back().name = hosts_[i].name;
  std::sort(rows.begin(), rows.end(), [](const Node& a, const Node& b) { return a.id < b.id; });
}

void Simulation::replicate(std::size_t i) {
  Host& host = hosts_[i];
  const std::size_t p = host.upstream;
  if (i == p || !host.in_recovery || !host.replicates || !hosts_[p].db_up) return;
  if (cut_.contains({i, p}) || cut_.contains({p, i})) return;
  host.version = hosts_[p].version;
}

void Simulation::change_members() {
  std::vector<std::size_t> writable;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    const bool server = hosts_[i].db_up && !hosts_[i].in_recovery && !list_of(i).empty();
    if (server) writable.push_back(i);
  }
  if (writable.empty()) return;
  const std::size_t p = writable[random_() % writable.size()], k = any_host();
  std::vector<Node> rows = held(p).rows;
  const auto row =
      std::find_if(rows.begin(), rows.end(), [&](const Node& node) { return host_of(node) == k; });
  const int what = static_cast<int>(random_() % 8);
  if (what < 3) {  // unregistered
    std::erase_if(rows, [&](const Node& node) { return host_of(node) != p && chance(0.5); });
  } else if (what < 6) {  // registered
    for (std::size_t i = 0; i < hosts_.size(); ++i) {
      if (!has_row(rows, i) && chance(0.5)) add_row(rows, i);
    }
  } else if (k == p || row == rows.end()) {
    return;
  } else if (what == 6) {  // renamed
    row->name = (row->name[0] == 'n' ? "m" : "n") + std::to_string(k + 1);
    at(now_ + uniform() * 2, [this, k, name = row->name] {
      if (now_ < faults_end_) rename(k, name);
    });
  } else if (hosts_[k].in_recovery && !is_primary(k) && !std::exchange(moved_, true)) {
    row->site = row->site == "a" ? "b" : "a";
  }
  write(p, std::move(rows), held(p).primary);
  take_at_once(p);
}

void Simulation::rename(std::size_t i, const std::string& name) {
  if (hosts_[i].name == name) return;
  hosts_[i].name = name;
  hosts_[i].kept.reset();  // the promise is of another node
  if (hosts_[i].node) restart(i);
}
