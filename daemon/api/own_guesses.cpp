#include "daemon/api/own_guesses.hpp"

#include <algorithm>
#include <exception>

#include "config/repmgr_conf.hpp"

namespace primgr {

namespace {

// 0: not known. A witness's own server has another identifier than its cluster.
std::uint64_t own_system_identifier(const Core& core) {
  const Node* self = core.self();
  if (self && self->type == "witness") return 0;
  return core.facts.system != 0 ? core.facts.system : core.voted.last.system;
}

// The database of an old primary names that node itself, and contradicts its rightful successor.
bool is_successor(const Core& core, const std::string& claimant) {
  const Node* node = find_node(core.nodes, claimant);
  const std::uint64_t own = own_system_identifier(core);
  if (!node || own == 0 || core.is_copy()) return false;
  const State_Report report = core.members[node->id].report();
  const int own_timeline = core.timeline != 0 ? core.timeline : core.voted.last.number;
  return report.system == own && report.timeline > own_timeline;
}

bool is_believed(const Port_Guess& guess, const Core& core, const std::string& claimant) {
  const Node* named = named_primary(core.nodes);
  return names_equal(claimant, core.settings.node_name) || !guess.covers(claimant) ||
         (named && names_equal(named->name, claimant)) || is_successor(core, claimant);
}

// One node with the same system identifier is enough, since they differ during a major upgrade.
bool answers_do_not_fit(const Port_Guess& guess, const Core& core) {
  const std::uint64_t own = own_system_identifier(core);
  bool is_asked = false, is_answered = false, has_same = false, has_other = false;
  for (const Node& peer : core.others()) {
    if (!guess.covers(peer.name)) continue;
    is_asked = true;
    const auto& reported = core.members[peer.id].reported;
    if (!reported) continue;
    is_answered = true;
    const State_Report& report = reported->first;
    if (report.state == State::primary && !is_believed(guess, core, peer.name)) return true;
    has_same |= own != 0 && report.system == own;
    has_other |= own != 0 && report.system != 0 && report.system != own;
  }
  return is_asked && (!is_answered || core.is_copy() || (has_other && !has_same));
}

std::optional<Guess_Evidence> read_guess_evidence(const std::string& data_directory) try {
  return Guess_Evidence{list_repmgr_confs(),
                        data_directory.empty() ? Conninfo_Values() : server_place(data_directory)};
} catch (const std::exception&) {
  return std::nullopt;  // there is no memory
}

// The first login that the daemon would try as its own system user.
std::string suggest_conninfo(const Node_Settings& settings, const Conninfo_Values& place) {
  const std::string conninfo = local_conninfo(settings.conninfo, place);
  if (settings.other_users.empty()) return conninfo;
  return conninfo.substr(0, conninfo.rfind(" user=")) + " user=" + settings.other_users.front();
}

}  // namespace

bool Port_Guess::covers(const std::string& peer) const {
  if (peers.is_port_set || listen_port == Peer_Addresses().port) return false;
  return std::ranges::none_of(peers.by_name, [&](const auto& entry) {
    return names_equal(entry.first, peer) && entry.second.port != 0;
  });
}

bool Port_Guess::is_in_doubt(const Repmgr_Node& node) const {
  return node.read([&](const Core& core, Now) { return answers_do_not_fit(*this, core); });
}

std::vector<std::string> Port_Guess::believed_claimants(const Repmgr_Node& node) const {
  return node.read([&](const Core& core, Now now) {
    std::vector<std::string> names = core.claimants(now);
    std::erase_if(names, [&](const std::string& name) { return !is_believed(*this, core, name); });
    return names;
  });
}

Guesses find_guesses(const Repmgr_Node& node, const Config& config, const Port_Guess& port,
                     Look_Ups<Guess_Evidence>& known) {
  Guesses guesses;
  guesses.lacks_repmgr_conf = config.lacks_repmgr_conf;
  guesses.has_connected = std::ranges::any_of(node.get_history(), [](const State_Change& change) {
    return change.to && change.to != State::down;
  });
  if (port.is_in_doubt(node)) guesses.peer_port = port.peers.port;

  // A node that works has no reason to search the disk.
  const bool works = node.read([](const Core& core, Now now) {
    return core.self() != nullptr && core.state_at(now) != State::down;
  });
  const bool is_conf_guessed = config.lacks_repmgr_conf || config.found_repmgr_conf;
  Guess_Evidence evidence;
  if (config.lacks_repmgr_conf || (!works && (is_conf_guessed || !config.has_conninfo))) {
    evidence = known.get(config.node.data_directory, read_guess_evidence, boottime(),
                         {.fresh = 3s, .patience = 100ms, .takes_old = true});
  }
  if (is_conf_guessed) guesses.other_repmgr_confs = std::move(evidence.repmgr_confs);
  std::erase(guesses.other_repmgr_confs, config.repmgr_conf);
  if (!config.has_conninfo) guesses.conninfo = suggest_conninfo(config.node, evidence.place);
  return guesses;
}

}  // namespace primgr
