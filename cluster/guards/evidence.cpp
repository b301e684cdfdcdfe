#include "cluster/guards/evidence.hpp"

#include <algorithm>
#include <limits>

#include "base/text.hpp"
#include "cluster/failover/wal_account.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

using Role = Server_Evidence::Role;

// Another server of this cluster that accepts writes, or is about to. Null: none answers.
const Server_Evidence* find_rival(const Evidence& evidence) {
  const auto rival = std::ranges::find_if(evidence.others, [&](const Server_Evidence& other) {
    return other.system_identifier == evidence.self.system_identifier &&
           (other.role == Role::writer || other.is_promoting == true);
  });
  return rival == evidence.others.end() ? nullptr : &*rival;
}

std::string describe_rival(const Server_Evidence* rival) {
  if (!rival) return {};
  return rival->node.name +
         (rival->role == Role::writer ? " accepts writes" : " is being promoted");
}

// The names of the nodes that vote on a server, according to its own repmgr.nodes.
std::vector<std::string> voters_of(const Evidence& evidence, const Server_Evidence& server) {
  std::vector<std::string> voters;
  const Node* own_row = find_node(server.rows, server.node.name);
  for (const Node& row : server.rows) {
    const bool votes = own_row ? have_same_voters(evidence.votes_for_cluster, *own_row, row)
                               : evidence.votes_for_cluster;
    if (votes) voters.push_back(row.name);
  }
  return voters;
}

// Whether the history of `later` passes through the present timeline of `earlier`. None: a history
// file could not be read.
std::optional<bool> passes_through(const Server_Evidence& later, const Server_Evidence& earlier) {
  if (later.timeline < earlier.timeline) return false;
  if (!later.ancestors || !earlier.ancestors) return std::nullopt;
  const auto [own, next] = std::ranges::mismatch(*earlier.ancestors, *later.ancestors);
  const int next_timeline = next == later.ancestors->end() ? later.timeline : next->timeline;
  return own == earlier.ancestors->end() && next_timeline == earlier.timeline;
}

std::string why_not_stop(const Evidence& evidence, const Server_Evidence* other) {
  const Server_Evidence& self = evidence.self;
  if (self.role == Role::standby) return self.node.name + " is a standby";
  if (self.is_stalled) return {};
  const bool cannot_follow = other && other->role == Role::standby &&
                             (!other->is_streaming || other->wal_end > self.wal_end);
  if (!is_named_by_majority(evidence, self) || find_rival(evidence) || cannot_follow) return {};
  return "a majority of the nodes name " + self.node.name +
         " as the primary, and no other server accepts writes";
}

// `other`: for a primary that answers, the standby that is said to be cut off from it.
std::string why_not_restart(const Server_Evidence& self, const Server_Evidence* other) {
  if (self.role == Role::silent || self.is_promoting == true) return {};
  if (self.role == Role::writer && other) {
    if (other->role == Role::standby && !other->is_streaming) return {};
    if (other->role == Role::silent) {
      return "PostgreSQL on " + other->node.name +
             " does not answer here, so its repmgrd cannot be paused. Run SELECT "
             "repmgr.repmgrd_pause(true) on each standby, restart PostgreSQL by hand, and then run "
             "primgr --status";
    }
  }
  return "PostgreSQL on " + self.node.name + " neither hangs nor is being promoted";
}

std::string why_not_replace_data(const Evidence& evidence, const Server_Evidence* other) {
  if (!other || other->role != Role::writer) return "the source does not accept writes";
  if (!is_named_by_majority(evidence, evidence.self) || is_named_by_majority(evidence, *other)) {
    return {};
  }
  return "a majority of the nodes name " + evidence.self.node.name + " as the primary, and not " +
         other->node.name;
}

bool makes_writer(const Evidence& evidence, Repair repair) {
  return repair == Repair::promote || (repair == Repair::start && !evidence.has_standby_signal);
}

}  // namespace

std::vector<Timeline_End> parse_timeline_history(const std::string& text) {
  std::vector<Timeline_End> ancestors;
  for (const std::string& line : split(text, '\n')) {
    const std::vector<std::string> fields = split(line, '\t');
    const auto timeline = whole_number(fields.front());
    const auto position = fields.size() > 1 ? parse_lsn(fields[1]) : std::nullopt;
    if (timeline && position) ancestors.push_back({*timeline, *position});
  }
  return ancestors;
}

const Server_Evidence* Evidence::find(const std::string& name) const {
  if (names_equal(name, self.node.name)) return &self;
  const auto found = std::ranges::find_if(
      others, [&](const Server_Evidence& other) { return names_equal(other.node.name, name); });
  return found == others.end() ? nullptr : &*found;
}

std::string find_contradiction(const Evidence& evidence, Repair repair, const std::string& other) {
  const Server_Evidence& self = evidence.self;
  const Server_Evidence* named = evidence.find(other);
  if (makes_writer(evidence, repair)) return describe_rival(find_rival(evidence));
  if (repair == Repair::stop) return why_not_stop(evidence, named);
  if (repair == Repair::rejoin || repair == Repair::clone) {
    return why_not_replace_data(evidence, named);
  }
  if (repair == Repair::restart) return why_not_restart(self, named);
  if (repair == Repair::unregister_node && named && named->role != Role::silent) {
    return "PostgreSQL on " + other + " answers";
  }
  return {};
}

std::vector<std::string> describe_unconfirmed(const Evidence& evidence, Repair repair) {
  std::vector<std::string> texts;
  if (!makes_writer(evidence, repair)) return texts;
  for (const Server_Evidence& other : evidence.others) {
    if (other.role == Role::writer || other.is_promoting.has_value()) continue;
    texts.push_back("whether " + other.node.name +
                    " accepts writes or is being promoted: " + other.error);
  }
  return texts;
}

bool has_own_timeline(const Evidence& evidence, const std::string& other) {
  const Server_Evidence* source = evidence.find(other);
  return source && source->system_identifier == evidence.self.system_identifier &&
         passes_through(*source, evidence.self) == false;
}

std::optional<Timeline_End> find_fork(const Evidence& evidence, const std::string& other) {
  const Server_Evidence* source = evidence.find(other);
  if (!source || !source->ancestors || !evidence.self.ancestors) return std::nullopt;
  if (source->system_identifier != evidence.self.system_identifier) return std::nullopt;
  const auto history_of = [](const Server_Evidence& server) {
    std::vector<Timeline_End> history = *server.ancestors;
    history.push_back({server.timeline, std::numeric_limits<Lsn>::max()});
    return history;
  };
  const std::vector<Timeline_End> own = history_of(evidence.self), theirs = history_of(*source);
  const auto [mine, other_end] = std::ranges::mismatch(own, theirs);
  if (mine == own.end() || other_end == theirs.end()) return std::nullopt;
  if (mine->timeline != other_end->timeline) {
    if (mine == own.begin()) return std::nullopt;
    return Timeline_End{mine->timeline, std::prev(mine)->position};
  }
  if (other_end->position < mine->position)
    return Timeline_End{mine->timeline, other_end->position};
  return Timeline_End{std::next(mine)->timeline, mine->position};
}

bool holds_protected_wal(const Evidence& evidence, const std::string& other, Lsn limit) {
  const Server_Evidence& self = evidence.self;
  const std::optional<Timeline_End> fork = find_fork(evidence, other);
  if (!fork || is_named_by_majority(evidence, *evidence.find(other))) return false;
  const Synchronous voters{1, voters_of(evidence, *evidence.find(other))};
  // Where exactly the WAL of a stopped server ends is not known.
  const Lsn end = limit == 0 ? std::numeric_limits<Lsn>::max() : self.wal_end;
  return is_protected(limit, voters, self.node.name, end, fork->position);
}

bool names_as_primary(const Server_Evidence& voter, const Server_Evidence& server) {
  const Node* named = named_primary(voter.rows);
  return named && names_equal(named->name, server.node.name);
}

bool is_named_by_majority(const Evidence& evidence, const Server_Evidence& server) {
  const std::vector<std::string> voters = voters_of(evidence, server);
  const auto naming = std::ranges::count_if(voters, [&](const std::string& name) {
    const Server_Evidence* voter = evidence.find(name);
    return voter && names_as_primary(*voter, server);
  });
  return server.role == Role::writer &&
         static_cast<std::size_t>(naming) >= votes_needed(voters.size());
}

const Server_Evidence* find_only_writer(const Evidence& evidence) {
  const auto writes = [&](const Server_Evidence& other) {
    return other.role == Role::writer && other.system_identifier == evidence.self.system_identifier;
  };
  if (std::ranges::count_if(evidence.others, writes) != 1) return nullptr;
  return &*std::ranges::find_if(evidence.others, writes);
}

std::string find_doubt_for_repmgrd(const Evidence& evidence) {
  const Server_Evidence& self = evidence.self;
  const Server_Evidence* writer = find_only_writer(evidence);
  if (!writer) return "no single server accepts writes";
  if (self.role != Role::standby) return self.node.name + " is no running standby";
  if (self.is_held_back) return "WAL replay is held back on " + self.node.name;
  if (self.replayed == writer->replayed) return {};
  return "WAL replay on " + self.node.name + " does not stand at the promotion of " +
         writer->node.name;
}

std::string find_doubt(const Evidence& evidence, Repair repair, const std::string& other) {
  const Server_Evidence& self = evidence.self;
  const Server_Evidence* primary = evidence.find(other);
  if (!primary) return "this host has no address of " + other;
  if (!is_named_by_majority(evidence, *primary)) {
    return "fewer than a majority of the servers confirm that " + other + " is the primary";
  }
  if (repair != Repair::rejoin) return {};
  const auto is_self = [&](const std::string& name) { return names_equal(name, self.node.name); };
  if (std::ranges::none_of(voters_of(evidence, *primary), is_self)) {
    return other + " has the quorum of another site than that of " + self.node.name;
  }
  if (primary->timeline == self.timeline || passes_through(*primary, self) != true) {
    return "the history of " + other + " is not known to continue that of " + self.node.name;
  }
  return {};
}

}  // namespace primgr
