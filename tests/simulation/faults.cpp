// What goes wrong, and how it ends.

#include "tests/simulation/simulation.hpp"

void Simulation::fault() {
  if (now_ >= faults_end_) return;
  const std::size_t i = any_host(), j = any_host();
  Host& host = hosts_[i];
  // Somebody sets the wall clock.
  if (broken_ == Broken::wall_clock) host.jump += (uniform() - 0.5) * 40;
  switch (random_() % 20) {
    case 0:
    case 1:
    case 2:  // a failover; the old primary may not know
      follow(i, uniform() * 4);
      break;
    case 3:  // a database names another node
      if (members_) {
        chance(0.5) ? change_members() : split();
      } else {
        host.names = j;
        set_recovery(i, chance(0.5));
      }
      break;
    case 4:
      host.db_up = !host.db_up && !host.gone;
      break;
    case 5:
    case 6:
      if (host.node) {
        crash(i);
      } else if (!host.gone) {
        start(i);
      }
      break;
    case 7:  // a restart, which is quick
      if (!host.gone) restart(i);
      break;
    case 8:
      if (host.paused) {
        resume(host);
      } else if (host.node) {
        pause(host);
      }
      break;
    case 9:
      if (i != j && !cut_.insert({i, j}).second) cut_.erase({i, j});
      break;
    case 10:
    case 11:
      loss_ = chance(0.5) ? 0 : uniform() * 0.5;
      slowness_ = chance(0.5) ? 0.05 : uniform() * 2;
      break;
    case 12:
    case 13:
      lose_primary();
      break;
    case 14:
    case 15:
      fail_over();
      break;
    case 16:
      forge(i);
      break;
    case 17:
    case 18:
      if (members_) {
        host.replicates = chance(0.7);
        chance(0.5) ? change_members() : split();
      } else {
        repair();
      }
      break;
    default:
      repair();
  }
  if (!members_ && chance(0.1)) go_back();
  if (chance(0.05)) cut_off_standby();
  if (members_ && chance(0.03)) lose_for_good(j);
  if (chance(0.1)) hosts_[j].replays = chance(0.5);
  at(now_ + uniform() * tempo_, [this] { fault(); });
}

void Simulation::lose_for_good(std::size_t p) {
  if (hosts_[p].gone || !hosts_[p].node || rows_[p].type == "witness") return;
  Lost_Declaration lost{{}, "then"};
  for (const Node& voter : list_of(p)) {
    const std::size_t i = host_of(voter);
    if (i == p || (!hosts_[i].gone && chance(0.3))) continue;
    crash(i);
    hosts_[i].gone = true;
    hosts_[i].db_up = false;
    lost.names.push_back(voter.name);
  }
  promote(p, 1);
  at(now_ + uniform() * 3, [this, p, lost] {
    if (hosts_[p].node && !hosts_[p].paused && now_ < faults_end_) {
      hosts_[p].node->tell({lost});
    }
  });
}

void Simulation::go_back() {
  const std::size_t p = a_primary(), next = another_of_its_site(p);
  if (next == p) return;
  for (std::size_t k = 0; k < hosts_.size(); ++k) cut_.insert({{p, k}, {k, p}});
  follow(next, 1);
  hosts_[p].names = p;
  at(now_ + 6 + 3 * uniform(), [this, p] {
    if (now_ >= faults_end_) return;
    for (std::size_t k = 0; k < hosts_.size(); ++k) {
      cut_.erase({p, k}), cut_.erase({k, p});
      if (rows_[k].type == "witness" || chance(0.3)) hosts_[k].names = p;
    }
  });
}

void Simulation::lose_primary() {
  const std::size_t p = a_primary(), next = another_of_its_site(p);
  (chance(0.5) ? hosts_[p].slow : hosts_[p].slow_replies) = uniform();
  at(now_ + 1 + uniform(), [this, p, next] {
    if (now_ >= faults_end_) return;
    for (std::size_t k = 0; k < hosts_.size(); ++k) cut_.insert({{p, k}, {k, p}});
    if (members_ && chance(0.5)) at(now_ + uniform(), [this] { change_members(); });
    follow(next, 1);
  });
}

void Simulation::fail_over() {
  const std::size_t p = a_primary(), next = another_of_its_site(p);
  hosts_[p].db_up = false;
  look(p);
  at(now_ + 0.9 + uniform(), [this, p, next] {
    if (now_ >= faults_end_) return;
    const std::size_t named = hosts_[p].names;
    follow(next, 0.5);
    at(now_ + 0.5, [this, p, named] { hosts_[p].names = named; });
    hosts_[p].db_up = !hosts_[p].gone;
    look(p);
  });
}

void Simulation::forge(std::size_t j) {
  const std::string candidate = hosts_[primary_of(j)].name;
  if (!hosts_[j].node || hosts_[j].paused) return;
  Repmgr_Node& voter = *hosts_[j].node;
  const Answer said = get_reported_primary(voter, parameters_of(request_target(voter, candidate)));
  const Json body = Json::parse(said.body);
  if (body.contains("token")) ++forged_;
  const std::string token = body.contains("token") ? body["token"].get<std::string>() : "?";
  serve(j, j, 0, "/primary?candidate=" + candidate + "&handback=" + (chance(0.8) ? token : "1"),
        {});
}

void Simulation::repair() {
  cut_.clear();
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    hosts_[i].slow = hosts_[i].slow_replies = 0;
    resume(hosts_[i]);
    if (hosts_[i].gone && now_ < faults_end_) continue;
    hosts_[i].gone = false;
    if (!hosts_[i].node) start(i);
    hosts_[i].db_up = true;
  }
}

void Simulation::settle() {
  loss_ = 0;
  slowness_ = 0.05;
  do leader_ = members_ ? last_primary_ : any_host();
  while (rows_[leader_].type == "witness");
  repair();
  set_recovery(leader_, true);  // so that it is promoted last
  if (members_) return settle_members();
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    set_recovery(i, i != leader_);
    hosts_[i].names = leader_;
    hosts_[i].replays = true;
  }
  // What was on its way when the faults ended must not undo that.
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    for (const double t : {1.0, 2.0, 3.0, 4.0})
      at(now_ + t, [this, i] { hosts_[i].names = leader_; });
  }
}

void Simulation::promote_leader_afresh() {
  for (const bool in_recovery : {true, false}) {
    Facts facts = facts_of(leader_);
    facts.asked_at = clock(leader_);
    facts.in_recovery = in_recovery;
    hosts_[leader_].node->learn(std::move(facts));
  }
}

bool Simulation::lacks_renamed_voters() {
  if (!members_) return false;
  const lists::Served served = lists_of(*hosts_[leader_].node, scope_of(leader_));
  const Addresses addresses = addresses_of(*hosts_[leader_].node);
  for (const lists::List* list : {&served.held.current, &served.held.pending}) {
    lists::Members there;
    for (const int id : list->members) {
      const auto address = addresses.find(id);
      const Host& host = hosts_[static_cast<std::size_t>(id) - 1];
      if (address != addresses.end() && address->second.name == host.name) {
        there.push_back(id);
      }
    }
    if (!list->members.empty() && !lists::is_majority(list->members, there)) return true;
  }
  return false;
}

void Simulation::settle_members() {
  std::vector<Node> rows = held(leader_).rows;
  if (!has_row(rows, leader_)) add_row(rows, leader_);
  write(leader_, rows, leader_);
  for (const Node& row : rows) rename(host_of(row), row.name);
  // Those that were unregistered are asked under the names that the leader knows.
  const Addresses known = addresses_of(*hosts_[leader_].node);
  for (const auto& [id, address] : known) {
    const std::size_t i = static_cast<std::size_t>(id) - 1;
    if (!has_row(rows, i)) rename(i, address.name);
  }
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    hosts_[i].version = hosts_[leader_].version;
    hosts_[i].upstream = leader_;
    hosts_[i].replicates = hosts_[i].replays = true;
    set_recovery(i, i != leader_);
  }
}
