#include "ops/setup/timing_choice.hpp"

#include <algorithm>
#include <stdexcept>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "config/timing.hpp"

namespace primgr::ops {

namespace {

using Timing_Source = Timing_Choice::Source;

std::string read_config_text(const Host& host) {
  return host.file(host.agent.config_editor, host.agent.config_path).text.value_or("");
}

// Only the keys that differ from their defaults.
Set_Keys set_timing(const Agent& agent, const Timing& timing) {
  Set_Keys set{agent.config_path, Syntax::primgr, {}};
  const auto add = [&](const char* key, Time value, Time default_value) {
    if (value != default_value) set.settings.emplace_back(key, print_duration(value));
  };
  add("vote_lease", timing.vote_lease, default_timing.vote_lease);
  add("check_delay", timing.check_delay, default_timing.check_delay);
  add("switchover_delay", timing.switchover_delay, timing.check_delay);
  return set;
}

// Whether the daemon would run with exactly that timing, beside the other keys of its file.
bool is_accepted(const Host& host, const Timing& timing) try {
  const std::string text = edit_of(set_timing(host.agent, timing))(read_config_text(host));
  return is_same_timing(parse_config(text, host.agent.config_path).node.timing(), timing);
} catch (const Input_Error&) {
  return false;
}

// A key may also set its default.
bool has_timing_key(const Host& host) {
  if (!is_same_timing(host.agent.config.node.timing(), default_timing)) return true;
  const std::string text = read_config_text(host);
  return std::ranges::any_of(
      Strings{"vote_lease", "check_delay", "switchover_delay"},
      [&](const std::string& key) { return find_setting(text, Syntax::primgr, key).has_value(); });
}

// There is no membership until every node has a daemon, and --timing fast leaves no key. So until
// then, only the running service shows that the defaults were chosen, unless a package has started
// it.
Timing_Choice choose_for_new_cluster(const Host& host) {
  const Agent& agent = host.agent;
  const bool is_installed =
      agent.unit.active && !(agent.is_packaged && agent.unit.user == primgr_name);
  return {host.installs_health_check && !is_installed ? tolerant_timing : default_timing,
          Timing_Source::new_cluster};
}

Timing_Choice find_timing_of_cluster(const Inputs& inputs) {
  const auto unknown = [](const std::string& doubt) {
    return Timing_Choice{default_timing, Timing_Source::unknown, doubt};
  };
  if (const std::string silence = describe_silence(inputs); !silence.empty())
    return unknown(silence);
  std::optional<Peer_Daemon> first;
  for (const Peer_Daemon& peer : inputs.ask_peers()) {
    if (peer.kind == Peer_Daemon::Kind::unclear)
      return unknown(peer.name + " does not tell its timing (" + peer.why + ")");
    if (peer.kind != Peer_Daemon::Kind::member) continue;
    if (!first) first = peer;
    if (is_same_timing(peer.timing, first->timing)) continue;
    return unknown(formatted("{} has {}, but {} has {}", first->name,
                             describe_timing(first->timing), peer.name,
                             describe_timing(peer.timing)));
  }
  if (!first) return choose_for_new_cluster(inputs.host);
  if (is_accepted(inputs.host, first->timing)) return {first->timing, Timing_Source::cluster};
  return unknown(formatted("{} has {}, which {} cannot have", first->name,
                           describe_timing(first->timing), inputs.host.agent.config_path));
}

// A node whose daemon does not answer may be a member with another timing. Empty: all answer.
std::string find_missing_daemon(const Inputs& inputs) {
  for (const Peer_Daemon& peer : inputs.ask_peers()) {
    if (peer.kind == Peer_Daemon::Kind::silent || peer.kind == Peer_Daemon::Kind::absent)
      return peer.name;
  }
  return {};
}

// As when the example configuration was copied over the file.
void require_timing_is_not_lost(const Inputs& inputs, const Timing& chosen) {
  const Timing running = inputs.ask_own_timing().value_or(default_timing);
  if (is_same_timing(running, default_timing) || is_same_timing(running, chosen)) return;
  Strings lines;
  for (const auto& [key, value] : set_timing(inputs.host.agent, running).settings)
    lines.push_back("`" + key + " = " + value + "`");
  throw Input_Error(
      inputs.host.agent.config_path +
      " lacks the timing with which primgr runs, so a restart could stop writes. Set " +
      listed(lines) + " there, or follow \"Change the timing\" in the manual's loadbalancer.md");
}

}  // namespace

// Taking the timing of all other members costs no vote, whereas a fast node among tolerant ones
// gives votes that count for nobody. In the middle of a change of the timing, the others agree only
// if this node is the first or the last to make a step, and either side of a step is safe.
Timing_Choice choose_timing(const Inputs& inputs) {
  const Timing_Choice own{inputs.host.agent.config.node.timing(), Timing_Source::node};
  if (has_timing_key(inputs.host)) return own;
  if (inputs.timing && !inputs.has_membership) {
    require_timing_is_not_lost(inputs, *inputs.timing);
    return {*inputs.timing, Timing_Source::option};
  }
  const Timing_Choice others = find_timing_of_cluster(inputs);
  const std::string missing = find_missing_daemon(inputs);
  const bool is_agreed = others.source == Timing_Source::cluster && missing.empty();
  Timing_Choice chosen = inputs.has_membership ? own : others;
  if (others.source == Timing_Source::cluster && !is_same_timing(others.timing, chosen.timing)) {
    if (is_agreed) return others;
    chosen.doubt =
        missing + " does not answer, although the others have " + describe_timing(others.timing);
  }
  if (!is_agreed) require_timing_is_not_lost(inputs, chosen.timing);
  return chosen;
}

void compare_timing(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Agent& agent = host.agent;
  const auto [timing, source, doubt] = choose_timing(inputs);
  if (inputs.timing && !is_same_timing(*inputs.timing, timing)) {
    throw Input_Error((source == Timing_Source::cluster ? "the cluster" : host.name()) + " has " +
                      describe_timing(timing) +
                      ", and a change on one node can stop writes. Leave --timing out, or follow "
                      "\"Change the timing\" in the manual's loadbalancer.md");
  }
  if (source == Timing_Source::unknown) {
    const std::string why = "the timing of the cluster is not known, because " + doubt + ". ";
    if (host.installs_health_check) {
      throw std::runtime_error(why +
                               "To install nonetheless, give --timing tolerant or --timing fast. A "
                               "node without vote_lease in its primgr.conf has the fast timing");
    }
    plan.warnings.push_back(why +
                            "This node gets the fast timing. If the others have another "
                            "one, see \"Change the timing\" in the manual's loadbalancer.md.");
  }
  if (source == Timing_Source::node && !doubt.empty()) {
    plan.warnings.push_back(host.name() + " keeps the fast timing, because " + doubt +
                            ". Run this command again when every node answers.");
  }
  const Set_Keys set = set_timing(agent, timing);
  if (source == Timing_Source::node || set.settings.empty()) return;
  plan.add(Action{"Give this node " + describe_timing(timing) +
                      (source == Timing_Source::cluster ? ", like the other nodes" : ""),
                  agent.config_editor,
                  set,
                  {Follow_Up::restart_primgr}});
}

std::string describe_silence(const Inputs& inputs) {
  const std::vector<Peer_Daemon> peers = inputs.ask_peers();
  const auto is_silent = [](const Peer_Daemon& peer) {
    return peer.kind == Peer_Daemon::Kind::silent;
  };
  if (peers.empty() || !std::ranges::all_of(peers, is_silent)) return {};
  return formatted(
      "no other node answers ({}: {}); a firewall may block TCP port {} between the nodes",
      peers.front().name, peers.front().why, planned_peer_port(inputs.host.agent));
}

}  // namespace primgr::ops
