#include "prove/operator.hpp"

#include <algorithm>
#include <bit>
#include <random>
#include <set>
#include <utility>

#include "cluster/advice/diagnosis.hpp"
#include "cluster/advice/steps.hpp"
#include "cluster/guards/guards.hpp"
#include "prove/operator_model.hpp"

namespace primgr::prove {

namespace {

using model::Cluster, model::Fault, model::Host, model::name_of;

constexpr int most_steps = 14;

// ---- whether the advice heals the cluster -------------------------------------------------------

// The operator reads --status, and agrees to every loss. Returns as model::run() does.
std::string obey(Cluster& cluster, const Advice& advice, const Known& known) {
  cluster.let_time_pass();
  std::string contradiction = run(cluster, advice, {.named = advice.repair, .yes = true}, known);
  cluster.settle();
  return contradiction;
}

// The most acknowledged rows that one node has whose host is there. Another one may be gone for
// good, and so may the data of a standby without any. What a failover has left behind is lost.
unsigned most_rows(const Cluster& cluster) {
  unsigned most = 0;
  for (const Host& host : cluster.hosts) {
    const unsigned rows = host.rows & ~cluster.left_behind;
    if (host.on && (host.has_data || host.took_over) && std::popcount(rows) > std::popcount(most)) {
      most = rows;
    }
  }
  return most;
}

unsigned existing_batches(const Cluster& cluster) {
  unsigned batches = 0;
  for (const Host& host : cluster.hosts) batches |= host.rows;
  return batches;
}

// Whether that node was promoted, and has neither had a quorum nor been overtaken.
bool awaits_quorum(const Cluster& cluster, int i) {
  const Host& host = cluster.hosts[i];
  return host.promoted != 0 && host.took_over == 0 && !cluster.is_overtaken(i);
}

// Whether it is settled which history goes on. What that lacks was lost by the failover.
bool is_decided(const Cluster& cluster) {
  for (int i = 0; i < model::size; ++i) {
    const Host& host = cluster.hosts[i];
    if (host.promoting || awaits_quorum(cluster, host.witness ? host.named : host.follows))
      return true;
    for (int other = 0; other < model::size; ++other) {
      if (awaits_quorum(cluster, other) && cluster.takes_up(i, other)) return true;
    }
  }
  return cluster.primary() >= 0;
}

// What is wrong with the first step of --status, before it is typed. Empty: nothing.
std::string judge_step(const Cluster& cluster, const Advice& advice, const Step& words) {
  const int on = advice.on->row.id - 1;
  const Host& host = cluster.hosts[on];
  if (words.why.ends_with("No commits are lost.") && existing_batches(cluster) & ~host.rows) {
    return "it promises that no commits are lost";
  }
  if (std::ranges::count(cluster.hosts, Host::waits, &Host::returns) > 0 &&
      advice.repair != Repair::wait) {
    return "it does not wait with the old primary";
  }
  if (cluster.primary() < 0 && advice.repair == Repair::follow && host.has_backlog && !host.paused)
    return "it does not wait for a voter that is replaying";
  if (advice.repair != Repair::stop) return "";
  const Host& kept = cluster.hosts[advice.other->row.id - 1];
  if (host.took_over != 0 && host.rows & ~kept.rows && words.risk.empty()) {
    return "it does not say that the node has acknowledged commits";
  }
  if (!awaits_quorum(cluster, on) || kept.took_over == 0 || kept.timeline >= host.timeline)
    return "";
  for (int i = 0; i < model::size; ++i) {
    const bool reports = cluster.is_up(i) && cluster.hosts[i].primgr;
    if (reports && cluster.takes_up(i, on)) return "it goes back to the old primary";
  }
  return "";
}

// The operator may have stopped the primary that overtook that node, in order to fail over.
bool stops_last_writer(const Cluster& cluster, const Advice& advice) {
  const int on = advice.on->row.id - 1;
  if (advice.repair != Repair::stop || !cluster.is_overtaken(on)) return false;
  for (int i = 0; i < model::size; ++i) {
    if (cluster.takes_writes(i) != (i == on)) return false;
  }
  return true;
}

// Runs what a bare --repair offers on each host whose daemon is off. Returns as the next one does.
std::string run_without_daemon(const Cluster& cluster, const Known& known) {
  for (int i = 0; i < model::size; ++i) {
    if (!cluster.hosts[i].on || cluster.hosts[i].primgr) continue;
    const std::vector<Node_Status> told = model::tell_host(cluster, i, known);
    const std::optional<Advice> offer = find_offer(Cluster_View(told), told[i]);
    if (!offer) continue;
    Cluster after = cluster;
    obey(after, *offer, known);
    const std::string what = make_step(*offer).prompt_and_command() + " without a daemon ";
    if (cluster.primary() >= 0 && after.primary() < 0) return what + "ended running writes";
    if (cluster.primary() < 0 && (most_rows(cluster) & ~most_rows(after)) != 0)
      return what + "lost rows";
  }
  return "";
}

// Runs on each host what may run there out of order: the unattended repair, and every rejoin and
// clone that the host accepts. Returns what is wrong; empty: nothing.
std::string run_out_of_order(const Cluster& cluster, const Known& known) {
  const std::vector<Node_Status> told = model::tell(cluster, known);
  const Cluster_View view(told);
  for (const Node_Status& node : told) {
    if (!node.answered) continue;
    const Verdict unattended = find_unattended_repair(view, node);
    if (cluster.primary() < 0) {
      if (unattended.approved) return "a repair runs unattended without a quorum";
      continue;
    }
    for (const Verdict& verdict :
         {unattended, judge_repair(view, node, Repair::clone, name_of(cluster.primary()))}) {
      if (!verdict.approved) continue;
      Cluster after = cluster;
      obey(after, *verdict.approved, known);
      if (after.primary() != cluster.primary()) return "a repair out of order ended running writes";
    }
  }
  return "";
}

// Advances the clocks of the reports, as if nothing else happened in that time.
void let_reports_age(std::vector<Node_Status>& nodes, Time time, const Known& known) {
  const auto advance = [&](std::optional<double>& seconds) {
    if (seconds) *seconds += in_seconds(time);
  };
  for (Node_Status& node : nodes) {
    if (!node.answered) continue;
    node.time_in_state += time;
    node.uptime += time;
    advance(node.notes.started);
    if (node.time_starting) *node.time_starting += time;
    if (node.replay_idle && known.progress) *node.replay_idle += time;
    for (Reported_Change& change : node.history) {
      if (change.ago >= 0s) change.ago += time;
    }
    // The daemon ends that wait, unless its server admits no clients.
    if (node.decision.reason.cause() == Cause::awaits_promotion && node.clients_blocked.empty())
      node.decision.reason = "it has no quorum";
    const Node_Status* primary = find_status(nodes, node.primary);
    const bool has_primary = primary && primary->is_up();
    if (auto& seen = node.primary_position; seen && (!has_primary || seen->name != node.primary))
      seen->age += time;
    if (has_primary) continue;
    advance(node.notes.upstream_seen);
    if (node.lag.stale) *node.lag.stale += time;
  }
}

// Types the first line until all is well. Returns what is wrong; empty: nothing.
std::string operate(Cluster cluster, const Known& known, std::string& story) {
  const unsigned had = is_decided(cluster) ? 0 : most_rows(cluster);
  const std::size_t first_new_batch = cluster.batches.size();
  std::set<Cluster> seen;
  for (int step = 0; step < most_steps; ++step) {
    if (cluster.is_healthy()) {
      const Host& primary = cluster.hosts[static_cast<std::size_t>(cluster.primary())];
      for (std::size_t b = first_new_batch; b < cluster.batches.size(); ++b) {
        if (!(primary.rows >> b & 1)) return "commits are lost that were made between the steps";
      }
      return had & ~primary.rows ? "rows are lost that another order keeps" : "";
    }
    if (!seen.insert(cluster).second) return "it does not come to an end";
    Known just_now = known;
    just_now.since = 1s;
    for (const Known& moment : {just_now, known}) {
      std::string wrong = find_endless_wait(model::tell(cluster, moment), known);
      if (!wrong.empty()) return wrong;
    }
    const std::vector<Node_Status> told = model::tell(cluster, known);
    const std::vector<Advice> advices = diagnose(Cluster_View(told));
    if (advices.empty()) return "nothing is offered";
    const Advice& advice = advices[0];
    const Step words = make_steps(advices)[0];
    const Repair_Definition* repair = find_repair(advice.repair);
    if (repair && repair->is_planned_on_host() &&
        !judge_repair(Cluster_View(told), *advice.on, advice.repair,
                      words.targets.empty() ? "" : words.targets.front())
             .approved) {
      return "the host refuses the repair that was advised";
    }
    if (const std::string wrong = judge_step(cluster, advice, words); !wrong.empty()) {
      return wrong + ": " + words.why;
    }
    if (advices.size() == 1 && stops_last_writer(cluster, advice))
      return "the only step is to stop the only server that accepts writes";
    const bool wrote = cluster.primary() >= 0;
    const Cluster before = cluster;
    if (const std::string why = obey(cluster, advice, known); !why.empty()) {
      return "the host refuses " + words.command + " on " + words.node + ": " + why;
    }
    // An operator who has waited in vain takes the alternatives.
    for (std::size_t i = 1; i < advices.size() && words.command.empty(); ++i) {
      Cluster same = cluster;
      for (int h = 0; h < model::size; ++h) same.hosts[h].configured = before.hosts[h].configured;
      if (same != before) break;
      obey(cluster, advices[i], known);
    }
    story +=
        "  " +
        (words.command.empty() ? words.why : words.user + "@" + words.node + " " + words.command) +
        "\n     ->" + describe(cluster) + "\n";
    if (wrote && cluster.primary() < 0) return "it ended writes that went on";
  }
  return "it takes too many steps";
}

// ---- whether commits disappear without consent --------------------------------------------------

// The batches whose loss the operator has accepted, in terms that no guard computes.
unsigned accepted_loss(const Cluster& cluster, const Advice& advice, const Invocation& invocation) {
  if (invocation.unattended) {
    return cluster.hosts[advice.on->row.id - 1].was_told_to_stop ? 0 : cluster.left_behind;
  }
  if (advice.repair != Repair::rejoin && advice.repair != Repair::clone) return 0;
  // The warning speaks of an old primary's last commits, not of a history that is newer.
  const unsigned lineage = cluster.hosts[advice.other->row.id - 1].lineage;
  unsigned batches = 0;
  for (std::size_t b = 0; b < cluster.batches.size(); ++b) {
    if ((cluster.batches[b].lineage & ~lineage) == 0) batches |= 1u << b;
  }
  return batches;
}

using Command = std::pair<Advice, Invocation>;

// The timer, and every repair that a host accepts from a script without --yes.
std::vector<Command> accepted_commands(const Cluster_View& view) {
  std::vector<Command> commands;
  for (const Node_Status& node : view.all) {
    if (const Verdict timer = find_unattended_repair(view, node); timer.approved) {
      commands.push_back({*timer.approved, {.named = timer.approved->repair, .unattended = true}});
    }
    for (const Advice& advice : find_repairs_for(view, node)) {
      commands.push_back({advice, {advice.repair}});
    }
    if (!view.primary || view.primary == &node || node.lag.streaming) continue;
    for (const Repair repair : {Repair::follow, Repair::rejoin}) {
      const Verdict typed = judge_repair(view, node, repair, view.primary->row.name);
      if (typed.approved) commands.push_back({*typed.approved, {repair}});
    }
  }
  return commands;
}

// A cluster that has had a failover before, so that there are older histories than its own. Its
// daemons refuse no promotion, so that the guards alone must protect commits.
Cluster cluster_with_past(Layout layout) {
  Cluster cluster = model::healthy_cluster(layout, false);
  cluster.promote(0);
  cluster.hosts[0].took_over = cluster.clock;
  cluster.commit(0);
  cluster.let_time_pass();
  cluster.settle();
  return cluster;
}

}  // namespace

std::string find_endless_wait(std::vector<Node_Status> nodes, const Known& known) {
  const Advices now = diagnose(Cluster_View(nodes));
  if (now.empty() || now.front().repair != Repair::wait) return "";
  const std::string wait = now.front().fill(now.front().why);
  let_reports_age(nodes, 1h, known);
  const Cluster_View view(nodes);
  const Advices later = diagnose(view);
  if (later.empty()) return view.primary ? "" : "nothing is offered after: " + wait;
  if (later.front().repair == Repair::wait) return "a wait has no end: " + wait;
  const bool has_way_out = std::ranges::count(later, false, &Advice::is_overdue) > 0;
  // Without a standby that runs, there is nothing to do but to see to the server that is awaited.
  if (has_way_out || view.primary || view.standbys.empty()) return "";
  return "only an overdue wait is offered after: " + wait;
}

Operator_Result search_losses(int events, Layout layout, Known known, std::size_t most_stories) {
  const std::vector<Fault> faults = model::diverging_faults();
  std::vector<std::pair<Cluster, std::string>> states = {{cluster_with_past(layout), ""}};
  std::set<Cluster> seen = {states.front().first};
  Operator_Result result;
  for (int event = 1; event <= events; ++event) {
    for (const auto& [state, story] : std::exchange(states, {})) {
      const auto add = [&, &story = story](Cluster next, const std::string& what) {
        next.settle();
        if (event == events || !seen.insert(next).second) return;
        states.emplace_back(next, story + "- " + what + "\n     ->" + describe(next) + "\n");
      };
      for (const Fault& fault : faults) {
        if (event == events) break;  // only a command can be wrong
        Cluster next = state;
        fault.happens(next);
        add(next, fault.what);
      }
      for (int i = 0; i < model::size; ++i) {
        const std::string wrong = model::check_follow_for_repmgrd(state, i, known);
        if (wrong.empty() || !known.histories) continue;
        result.stories.push_back(story + "  WRONG: " + name_of(i) + " " + wrong);
        if (result.stories.size() == most_stories) return result;
      }
      const std::vector<Node_Status> told = model::tell(state, known);
      const Cluster_View view(told);
      for (const auto& [advice, invocation] : accepted_commands(view)) {
        Cluster next = state;
        run(next, advice, invocation, known);
        const std::string what =
            (invocation.unattended ? "the timer: " : "") + make_step(advice).prompt_and_command();
        const unsigned lost = existing_batches(state) & ~existing_batches(next);
        if ((lost & ~accepted_loss(state, advice, invocation)) != 0) {
          result.stories.push_back(story + "  WRONG: commits are lost without consent by " + what);
          if (result.stories.size() == most_stories) return result;
        }
        add(next, what);
      }
      ++result.states;
    }
  }
  return result;
}

Drawn_Faults draw_faults(unsigned seed) {
  std::mt19937 random(seed);
  const Layout layout = seed % 2 == 1 ? Layout::witness : Layout::standbys;
  std::vector<Fault> faults = model::curable_faults();
  std::erase_if(faults, [](const Fault& fault) { return fault.line.empty(); });
  while (true) {
    Cluster cluster = model::healthy_cluster(layout, true);
    Drawn_Faults drawn;
    for (int i = 0; i < 2; ++i) {
      const Fault& fault = faults[random() % faults.size()];
      fault.happens(cluster);
      cluster.settle();
      drawn.what += (i ? ", " : "") + fault.what;
      drawn.lines.push_back(fault.line);
    }
    if (cluster.is_healthy() || !cluster.is_answered()) continue;
    for (Host& host : cluster.hosts) host.repmgrd = false;  // as in that lab
    for (int step = 0; step < most_steps && drawn.first.empty(); ++step) {
      const std::vector<Node_Status> told = model::tell(cluster, {.since = 8s});
      const std::vector<Advice> advices = diagnose(Cluster_View(told));
      if (advices.empty()) break;
      drawn.first = make_steps(advices)[0].command;
      obey(cluster, advices[0], {});
    }
    return drawn;
  }
}

Operator_Result search_cures(int faults, Layout layout, Known known, std::size_t most_stories) {
  const Cluster well = model::healthy_cluster(layout, known.voids);
  const std::vector<Fault> all = model::curable_faults();
  std::vector<std::pair<Cluster, std::string>> states = {{well, ""}};
  std::set<Cluster> seen = {well};
  Operator_Result result;
  for (std::size_t begin = 0, round = 0; round < static_cast<std::size_t>(faults); ++round) {
    const std::size_t end = states.size();
    for (std::size_t i = std::exchange(begin, end); i < end; ++i) {
      for (const Fault& fault : all) {
        Cluster broken = states[i].first;
        fault.happens(broken);
        broken.settle();
        if (broken.is_answered() && seen.insert(broken).second) {
          states.emplace_back(broken, states[i].second + "- " + fault.what + "\n");
        }
      }
    }
  }
  result.states = states.size();
  for (const auto& [state, what] : states) {
    std::string story;
    std::string wrong = run_out_of_order(state, known);
    if (wrong.empty()) wrong = run_without_daemon(state, known);
    if (wrong.empty()) wrong = operate(state, known, story);
    if (wrong.empty()) {
      ++result.healed;
    } else if (result.stories.size() < most_stories) {
      result.stories.push_back(what + "    " + describe(state) + "\n" + story +
                               "  WRONG: " + wrong + "\n");
    }
  }
  return result;
}

}  // namespace primgr::prove
