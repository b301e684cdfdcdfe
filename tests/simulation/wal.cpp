// WAL, and who may be read from.
//
// Each server that takes writes adds a record each 0.1 s; if its node is Primary, that is a
// commit that a client had acknowledged. Standbys receive what the server has that they name. A
// promotion begins a timeline.

#include "tests/simulation/simulation.hpp"

std::string Simulation::older_timeline(std::size_t i) {
  const bool kept = broken_ == Broken::nothing || broken_ == Broken::timelines_ignored;
  // A server that is a standby again was on another timeline when primgr looked at it.
  if (members_ || !kept || hosts_[i].in_recovery) return {};
  const int own = static_cast<int>(hosts_[i].timeline) + 1;
  std::size_t newer = 0;
  const Voter_List voters = list_of(i);
  for (const Node& voter : voters) {
    if (hosts_[host_of(voter)].lists.voted.number > own) ++newer;
  }
  if (newer < votes_needed(voters.size())) return {};
  return "n" + std::to_string(i + 1) + " is Primary at " + std::to_string(now_) +
         " s on the older timeline " + std::to_string(own);
}

bool Simulation::has(std::size_t timeline, Lsn last, std::size_t of, Lsn record) const {
  while (timeline != of) {
    if (timeline == 0) return false;
    last = std::min(last, timelines_[timeline].fork);
    timeline = timelines_[timeline].parent;
  }
  return record <= last;
}

void Simulation::set_recovery(std::size_t i, bool in_recovery) {
  Host& host = hosts_[i];
  if (host.in_recovery && !in_recovery) {
    timelines_.push_back({host.timeline, host.received});
    host.timeline = timelines_.size() - 1;
    host.replayed = host.received;
  }
  if (!host.in_recovery && in_recovery) ++host.starts;
  host.in_recovery = in_recovery;
  host.streaming = false;
}

void Simulation::receive(std::size_t i) {
  Host& host = hosts_[i];
  const std::size_t source = members_ ? host.upstream : host.names;
  const Host& sender = hosts_[source];
  host.streaming = host.db_up && sender.db_up && source != i && takes_writes(source) &&
                   !cut_.contains({i, source}) && !cut_.contains({source, i}) &&
                   (!members_ || host.replicates) && !host.promoting;
  if (!host.streaming) return;
  // One that has diverged is rewound.
  if (!has(sender.timeline, sender.received, host.timeline, host.received)) {
    host.replayed = std::min(host.replayed, sender.received);
    ++host.starts;
  }
  host.timeline = sender.timeline;
  host.received = sender.received;
  if (host.replays) host.replayed = host.received;
}

void Simulation::write_wal() {
  constexpr double interval = 0.1;
  bool primary = false;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (!takes_writes(i)) continue;
    hosts_[i].replayed = ++hosts_[i].received;
    if (!is_primary(i)) continue;
    primary = true;
    // What the Primary does not have is lost, and can be read nowhere.
    std::deque<Commit> lost;
    std::erase_if(commits_, [&](const Commit& commit) {
      if (has(hosts_[i].timeline, hosts_[i].received, commit.timeline, commit.record)) return false;
      lost.push_back(commit);
      return true;
    });
    if (what_.empty()) what_ = lost_too_much(i, lost);
    commits_.push_back({hosts_[i].timeline, hosts_[i].received, primary_time_});
  }
  if (primary) primary_time_ += interval;
  while (!commits_.empty() && primary_time_ - commits_.front().primary_time > 60) {
    commits_.pop_front();
  }
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (hosts_[i].in_recovery) receive(i);
    if (is_traced) trace_lag(i);
    if (what_.empty() && one_primary_) what_ = stale_read(i);
  }
  at(now_ + interval, [this] { write_wal(); });
}

bool Simulation::serves(std::size_t i, Time delay) const {
  const Host& host = hosts_[i];
  if (!host.node || host.paused) return false;
  const auto lag = lag_of(*host.node);
  return lag && lag_problem(*lag, std::nullopt, delay, max_age_of(*host.node), host.lease).empty();
}

std::string Simulation::stale_read(std::size_t i) const {
  const Host& host = hosts_[i];
  // A server that was started again was down until primgr has looked at it.
  if (host.starts != host.starts_known) return {};
  if (commits_.empty() || !host.replays || !serves(i, 1s)) return {};
  const double bound = std::chrono::duration<double>(max_age_of(*host.node) + 2s + 200ms).count();
  const double age = primary_time_ - commits_.front().primary_time;
  if (age <= bound) return {};
  for (const Commit& commit : commits_) {
    const double old = primary_time_ - commit.primary_time;
    if (old <= bound) break;
    if (has(host.timeline, host.replayed, commit.timeline, commit.record)) continue;
    return "n" + std::to_string(i + 1) + " serves a stale read at " + std::to_string(now_) +
           " s: it misses a commit of " + std::to_string(old) + " s ago";
  }
  return {};
}

bool Simulation::can_be_told(std::size_t i) {
  const Voter_List voters = list_of(i);
  const auto living = std::count_if(voters.begin(), voters.end(), [&](const Node& voter) {
    return hosts_[host_of(voter)].node != nullptr;
  });
  return voters.size() - static_cast<std::size_t>(living) < votes_needed(voters.size());
}

void Simulation::promote_in_vain(std::size_t i) {
  const Voter_List voters = list_of(i);
  std::size_t votes = 1;
  if (votes >= votes_needed(voters.size()) || rows_[i].type == "witness") return;
  set_recovery(i, false);
  hosts_[i].names = i;
  for (const Node& voter : voters) {
    if (host_of(voter) == i || votes + 1 >= votes_needed(voters.size()) || chance(0.3)) continue;
    hosts_[host_of(voter)].names = i;
    ++votes;
  }
}

bool Simulation::reads_outlive_the_primary() {
  // One that was Primary by votes of before the last fault may lose them once more.
  double since = now_;
  for (const double end = now_ + 5 + 2 * settle_bound(); now_ < end && now_ - since < 5;) {
    if (!step()) return false;
    if (!is_primary(leader_)) since = now_;
  }
  // One wrong statement on repmgr.nodes costs no healthy Primary its votes.
  const bool steady = now_ - since >= 5;
  slip_ = steady ? static_cast<Slip>(random_() % 5) : Slip::none;
  for (const double end = now_ + 6; steady && now_ < end;) {
    if (!step()) return false;
    if (is_primary(leader_)) continue;
    what_ = "a wrong statement on repmgr.nodes takes the Primary out at " + std::to_string(now_);
    return false;
  }
  slip_ = Slip::none;
  Time delay = 0s;  // until the promises are over, and that is known everywhere
  for (const Host& host : hosts_) delay = std::max(delay, host.lease + host.lease / 4);
  delay += 4s;
  std::vector<std::size_t> served;
  for (std::size_t i = 0; i < hosts_.size(); ++i) {
    if (serves(i, delay)) served.push_back(i);
  }
  hosts_[leader_].db_up = false;
  if (chance(0.5)) {
    crash(leader_);  // its host: nothing is handed back
  } else {
    look(leader_);
  }
  std::erase_if(served, [&](std::size_t i) { return !can_be_told(i) || !can_be_told(leader_); });
  if (!served.empty() && chance(0.7)) {
    // Until then it is known everywhere that the Primary is gone.
    const double promotion = now_ + 3 + uniform() * 8;
    const std::size_t promoted = served[random_() % served.size()];
    at(promotion, [this, promoted] { promote_in_vain(promoted); });
    std::erase(served, promoted);  // only standbys serve
  }
  for (const double end = now_ + 40; now_ < end;) {
    if (!step()) return false;
    for (const std::size_t i : served) {
      if (serves(i, delay)) continue;
      what_ =
          "n" + std::to_string(i + 1) + " does not serve any more at " + std::to_string(now_) +
          " s, though no node can be Primary: " + describe_decision(hosts_[i].node->get_report());
      if (const auto lag = lag_of(*hosts_[i].node)) {
        what_ += "; " + lag_problem(*lag, std::nullopt, delay, max_age_of(*hosts_[i].node),
                                    hosts_[i].lease);
      }
      return false;
    }
  }
  outlived_ += static_cast<long>(served.size());
  return true;
}
