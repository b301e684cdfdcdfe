#include "cli/status.hpp"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "base/time.hpp"
#include "cli/shared_texts.hpp"
#include "cli/table.hpp"
#include "config/timing.hpp"

namespace primgr {

namespace {

// ---- parts of both commands

// A text that may begin a line. Only a suggested command is indented by four spaces.
std::string at_margin(const std::string& text) {
  return std::string(trimmed(text));
}

// In milliseconds below a second: load balancers check several times a second.
std::string print_interval(Time interval) {
  return interval < 1s ? std::to_string(std::llround(in_seconds(interval) * 1000)) + " ms"
                       : describe_duration(interval);
}

// A sentence that begins at the left margin.
std::string print_sentence(const std::string& text, const Terminal& terminal) {
  return terminal.paragraph("", text, 2);
}

// The parts that are not empty, with a blank line between them.
std::string join_sections(std::vector<std::string> sections) {
  std::erase(sections, "");
  return joined(sections, "\n");
}

Table::Cell state_cell(const std::string& state) {
  if (state == "Primary") return {state, Colour::bold_green};
  if (state == "Standby") return {state, Colour::green};
  return {state, state == "Unknown" ? Colour::yellow : Colour::red};
}

// On a terminal, the name of the only site is not worth its width. Scripts always get it.
std::string print_with_sites(Table table, const Cluster_Status& cluster, const Terminal& terminal) {
  if (terminal.width != 0 && cluster.sites.size() == 1) table.remove_column("Site");
  return table.print(terminal);
}

// ---- --status

struct Health_Label {
  Health health;
  const char* text;
  Colour colour;
};
constexpr Health_Label health_labels[] = {{Health::healthy, "HEALTHY", Colour::bold_green},
                                          {Health::degraded, "DEGRADED", Colour::bold_yellow},
                                          {Health::no_primary, "NO PRIMARY", Colour::bold_red},
                                          {Health::split_brain, "SPLIT BRAIN", Colour::bold_red}};

std::string print_verdict(const Cluster_Status& cluster, const Terminal& terminal) {
  for (const auto& [health, text, colour] : health_labels) {
    if (!cluster.verdict || cluster.verdict->health != health) continue;
    return terminal.paragraph(terminal.paint(text, colour) + ": ", cluster.verdict->summary, 2);
  }
  return terminal.paragraph(terminal.paint("UNKNOWN", Colour::bold_yellow) + ": ",
                            "The node that answered runs another version of primgr, which does "
                            "not rate the health of the cluster.",
                            2);
}

std::string print_primary(const Cluster_Status& cluster, const Terminal& terminal) {
  std::string primary =
      cluster.real_primary.empty() ? "No primary" : "Primary: " + cluster.real_primary;
  if (!cluster.claimants.empty())
    primary = "MORE THAN ONE PRIMARY: " + joined(cluster.claimants, " ");
  return terminal.paragraph(primary + " ", "(seen from " + cluster.from + " at " + cluster.at + ")",
                            2);
}

// For how long a node has been in its state, in the largest unit: "12 s", "58 min", "3 h", "2 d".
std::string since_cell(Time time) {
  if (time >= 48h) return std::to_string(time / 24h) + " d";
  if (time >= 2h) return std::to_string(time / 1h) + " h";
  if (time >= 2min) return std::to_string(time / 1min) + " min";
  return std::to_string(time / 1s) + " s";
}

Table::Cell lag_cell(const Cluster_Node& node) {
  const Lag& lag = node.lag;
  std::string text = lag.replay ? describe_size(static_cast<double>(*lag.replay)) : "unknown";
  if (lag.delay && *lag.delay > 0s) text += ", " + describe_duration(*lag.delay);
  // Without a sender, the lag is only that of the WAL which it has already.
  if (!lag.streaming) text = lag.replay > 0U ? text + ", not streaming" : "not streaming";
  if (!node.may_be_stale) return {text, lag.replay && lag.streaming ? Colour::none : Colour::red};
  return {
      text + (lag.stale ? "; up to " + describe_duration(*lag.stale) + " stale" : "; may be stale"),
      Colour::red};
}

Table::Row node_row(const Cluster_Status& cluster, const Site_Status& site,
                    const Cluster_Node& node) {
  const bool is_old_primary = std::ranges::contains(cluster.old_primaries, node.row.name);
  const std::string role = is_old_primary ? "old primary" : node.row.type;
  Table::Cell state = state_cell(node.answered ? std::string(to_string(node.decision.state)) : "");
  // Unknown is the normal state of a witness.
  if (role == "witness" && node.is(State::unknown)) state.colour = Colour::none;
  if (!node.is_reachable) state = {"unreachable", Colour::red};
  const Vote_Count& votes = node.votes;
  const std::optional<int>& timeline = node.replication.timeline;
  return {at_margin(site.name),
          at_margin(node.row.name),
          role,
          state,
          node.answered ? since_cell(node.time_in_state) : "",
          votes.of == 0 ? "" : std::to_string(votes.counted) + " of " + std::to_string(votes.of),
          timeline ? std::to_string(*timeline) : "",
          node.position ? print_lsn(*node.position) : "",
          node.is_standby() ? lag_cell(node) : ""};
}

std::string print_nodes(const Cluster_Status& cluster, const Terminal& terminal) {
  Table table{{{"Site", 1},
               {"Node"},
               {"Role"},
               {"State"},
               {"Since", 5},
               {"Votes", 2},
               {"Timeline", 3, "TL"},
               {"Position", 4},
               {"Replay lag", 0, "Lag"}}};
  for (const Site_Status& site : cluster.sites) {
    for (const Cluster_Node& node : site.nodes) {
      table.rows.push_back(node_row(cluster, site, node));
    }
  }
  return print_with_sites(std::move(table), cluster, terminal);
}

// The nodes to which a load balancer sends clients.
std::string describe_used_nodes(const Balancer_Section& balancer) {
  if (!balancer.reports_use) return "unknown";
  std::vector<std::string> used = balancer.up;
  for (const std::string& node : balancer.drained) used.push_back(node + " (drained)");
  // A section for reads does not report that its clients go to the primary instead.
  if (used.empty()) return balancer.for_writes ? "no node" : "no standby";
  return joined(used) + (balancer.some_drained ? " (some drained)" : "");
}

std::string print_balancers(const Cluster_Status& cluster, const Terminal& terminal) {
  Table table{{{"Load balancer", 0, "Balancer"},
               {"Section"},
               {"Check", 1},
               {"Every", 3},
               {"Sessions", 2},
               {"Routes to"}}};
  for (const Balancer_Section& balancer : cluster.balancers) {
    table.rows.push_back({at_margin(balancer.name), balancer.section, balancer.request,
                          print_interval(balancer.interval),
                          balancer.reports_use ? std::to_string(balancer.sessions) : "",
                          describe_used_nodes(balancer)});
  }
  std::string notes;
  for (const std::string& text : {cluster.no_balancer, describe_unreported(cluster.balancers)}) {
    if (!text.empty()) notes += print_sentence(at_margin(text), terminal);
  }
  return join_sections({table.rows.empty() ? "" : table.print(terminal), notes});
}

// What begins a sentence about that site; empty if it is the only one.
std::string site_prefix(const Cluster_Status& cluster, const Site_Status& site) {
  return cluster.sites.size() > 1 ? "Site " + site.name + ": " : "";
}

// Without a primary, the forecast is of use only if a standby could be the next one.
bool is_forecast_moot(const Cluster_Status& cluster, const Site_Status& site) {
  if (!site.failover.veto.empty()) return true;
  return cluster.real_primary.empty() && site.failover.candidates.empty() &&
         (std::ranges::any_of(site.nodes, &Cluster_Node::writes) ||
          std::ranges::none_of(site.nodes, &Cluster_Node::is_standby));
}

// Whether a standby that would get a quorum would be promoted, unless that is vetoed.
bool has_successor(const Site_Failover& failover) {
  return failover.works ? !failover.candidates.empty()
                        : std::ranges::contains(failover.candidates, failover.promotes);
}

// Empty if the cluster is not healthy, or its primary reports no timing.
std::string describe_cluster_timing(const Cluster_Status& cluster) {
  if (!cluster.verdict || cluster.verdict->health != Health::healthy) return "";
  const auto nodes = cluster.nodes();
  const auto primary = std::ranges::find_if(nodes, &Cluster_Node::is_primary);
  if (primary == nodes.end() || !(*primary)->timing) return "";
  const Timing& timing = *(*primary)->timing;
  const bool is_shared = std::ranges::all_of(nodes, [&](const Cluster_Node* node) {
    return node->timing && is_same_timing(*node->timing, timing);
  });
  return (is_shared ? "The cluster has " : "The primary has ") + describe_timing(timing) + ".";
}

// What a failover would do, the replicas that take no part in it, the timing, and whether the nodes
// authenticate each other.
std::string print_notes(const Cluster_Status& cluster, const Terminal& terminal) {
  std::string text;
  for (const Site_Status& site : cluster.sites) {
    if (is_forecast_moot(cluster, site)) continue;
    const std::string summary = site.failover.summary;
    if (!summary.empty()) text += print_sentence(site_prefix(cluster, site) + summary, terminal);
    if (!has_successor(site.failover)) continue;  // there would be no failover to describe
    for (const std::string& sentence : {site.failover.loss, site.failover.unrehearsed}) {
      if (!sentence.empty()) text += print_sentence(sentence, terminal);
    }
    if (const std::string& caveat = site.failover.caveat; !caveat.empty())
      text += print_sentence("Warning: " + caveat, terminal);
  }
  for (const std::string& sentence :
       {cluster.other_replicas, describe_cluster_timing(cluster), cluster.authentication.summary}) {
    if (!sentence.empty()) text += print_sentence(sentence, terminal);
  }
  return text;
}

// Whether that node's own problem says why it has failed.
bool reports_failure(const Cluster_Status& cluster, const std::string& name) {
  return std::ranges::any_of(cluster.nodes(), [&](const Cluster_Node* node) {
    return names_equal(node->row.name, name) && !node->problems.empty() &&
           (node->is(State::down) || !node->answered);
  });
}

// Whether that node's own problem says why it would not vote for a promoted standby.
bool reports_hindrance(const Cluster_Status& cluster, const std::string& name) {
  return reports_failure(cluster, name) ||
         std::ranges::any_of(cluster.nodes(), [&](const Cluster_Node* node) {
           return names_equal(node->row.name, name) && !node->problems.empty() &&
                  (node->replication.paused || (node->writes() && !node->is_primary()));
         });
}

// A node's problems, without what only follows from the failure of another node.
std::vector<std::string> own_problems(const Cluster_Status& cluster, const Cluster_Node& node) {
  const auto all_voters = [&](const auto& is_meant) {
    return std::ranges::all_of(node.voters, [&](const Voter& voter) {
      return !is_meant(voter) || reports_failure(cluster, voter.name);
    });
  };
  const bool lacks_upstream = !node.lag.streaming && reports_failure(cluster, node.primary);
  const bool are_votes_explained = all_voters([](const Voter& voter) { return !voter.counts; });
  const bool is_silence_explained =
      all_voters([](const Voter& voter) { return voter.names.empty(); });
  std::vector<std::string> problems;
  for (const Problem& problem : node.problems) {
    if (problem.cause == Problem::Kind::replication && lacks_upstream) continue;
    if (problem.cause == Problem::Kind::missing_votes && are_votes_explained) continue;
    // The reason lacks only the advice on what to check.
    const bool is_reason_enough = problem.cause == Problem::Kind::no_quorum && is_silence_explained;
    problems.push_back(is_reason_enough ? std::string(node.decision.reason) : std::string(problem));
  }
  return problems;
}

// A site's problems, without the one that is printed as the next step, and without the lack of
// votes whose causes the nodes report. The forecast has the consequence.
std::vector<std::string> own_problems(const Cluster_Status& cluster, const Site_Status& site) {
  Problems problems = site.failover.problems;
  if (!cluster.steps.empty()) std::erase(problems, cluster.steps.front().why);
  const auto is_explained = [&](const Missing_Vote& vote) {
    return reports_hindrance(cluster, vote.name);
  };
  for (const Cluster_Node* node : cluster.nodes()) {
    if (node->failover && !node->failover->missing.empty() &&
        std::ranges::all_of(node->failover->missing, is_explained)) {
      std::erase_if(problems, [&](const Problem& problem) {
        return problem.cause == Problem::Kind::too_few_votes && problem.subject == node->row.name;
      });
    }
  }
  return texts_of(problems);
}

std::string print_problems(const Cluster_Status& cluster, const Terminal& terminal) {
  std::string text;
  const auto add = [&](const std::string& prefix, const std::vector<std::string>& problems) {
    for (const std::string& problem : problems) text += print_sentence(prefix + problem, terminal);
  };
  for (const Site_Status& site : cluster.sites) {
    Shared_Texts of_nodes;
    for (const Cluster_Node& node : site.nodes) {
      for (const std::string& problem : own_problems(cluster, node))
        of_nodes.add(node.row.name, problem);
    }
    add("", of_nodes.all());
    const std::string prefix = site_prefix(cluster, site);
    add(prefix.empty() ? "Cluster: " : prefix, own_problems(cluster, site));
  }
  for (const Balancer_Section& balancer : cluster.balancers) {
    if (!balancer.problem.empty())
      add(balancer.name + " (" + balancer.section + "): ", {balancer.problem});
  }
  return text;
}

// The next step, then its alternatives. A warning stands above its command, so that it is read
// before the command is copied.
std::string print_next_steps(const Cluster_Status& cluster, const Terminal& terminal) {
  std::vector<std::string> steps;
  for (const Step& step : cluster.steps) {
    const std::string label = steps.empty() ? terminal.paint("Next step", Colour::bold) : step.when;
    std::string text = print_sentence(label + ": " + step.why, terminal);
    if (!step.risk.empty()) {
      text += terminal.paragraph(terminal.paint("Warning", Colour::bold_red) + ": ", step.risk, 2);
    }
    if (!step.command.empty()) text += "    " + step.prompt_and_command() + "\n";
    steps.push_back(std::move(text));
  }
  return join_sections(std::move(steps));
}

// ---- --history

// Rows with the columns of print_changes().
using History_Rows = std::vector<Table::Row>;

std::string describe_change(const Reported_Change& change) {
  std::vector<std::string> parts = {
      change.from ? "was " + std::string(to_string(*change.from)) + " for " +
                        describe_duration(change.lasted)
                  : "primgr started",
      change.handover ? "took over in " + describe_duration(*change.handover) : "", change.reason};
  std::erase(parts, "");
  return joined(parts, "; ");
}

void add_node_history(History_Rows& rows, const Site_Status& site, const Cluster_Node& node) {
  const std::string& name = node.row.name;
  for (const Reported_Change& change : node.history) {
    rows.push_back({at_margin(change.time), site.name, name,
                    change.to ? state_cell(std::string(to_string(*change.to))) : "(end)",
                    describe_change(change)});
    if (!change.lost) continue;
    rows.push_back({at_margin(change.time), site.name, name, Table::Cell("data loss", Colour::red),
                    describe_loss(*change.lost)});
  }
  for (const Discarded_Commits& discarded : node.repairs.discarded) {
    const std::string details =
        "a repair discarded " + discarded.describe() + ", after " +
        print_lsn(discarded.position.value_or(0)) + " on timeline " +
        std::to_string(discarded.timeline) +
        (discarded.kept_in.empty()      ? ""
         : discarded.is_partly_recycled ? "; what was left of their WAL is in " + discarded.kept_in
                                        : "; their WAL is in " + discarded.kept_in);
    rows.push_back({at_margin(discarded.time), site.name, name,
                    Table::Cell("data loss", Colour::red), details});
  }
  for (const Load_Balancer& balancer : node.balancers) {
    for (const Time ago : balancer.dropped)
      rows.push_back({print_time(ago), site.name, name, "", describe_drop(balancer)});
    // The last time that it stopped sending writes to the node.
    if (!balancer.state || !balancer.stopped || !balancer.used_for || !balancer.for_writes)
      continue;
    const std::string details = "load balancer " + balancer.state->balancer + " (" +
                                balancer.state->server + ") stopped sending writes " +
                                print_interval(*balancer.used_for) +
                                " after the last successful health check";
    rows.push_back({print_time(*balancer.stopped), site.name, name, "", details});
  }
}

// An outage is placed at the time when it began. If the leases have expired, the successor knows
// only the latest possible time.
void add_outages(History_Rows& rows, const Site_Status& site) {
  for (const Outage& outage : site.outages) {
    const std::string details =
        (outage.next.empty() ? "for " : "for at least ") + describe_duration(outage.lasted) +
        (outage.next.empty() ? " so far" : ", until " + outage.next + " became the primary");
    rows.push_back(
        {at_margin(outage.at), site.name, "", Table::Cell("no primary", Colour::red), details});
  }
}

// Leaves only the time of day in each row, and puts each date into a row of its own.
void separate_dates(Table& table) {
  table.columns.front().heading = "When (UTC)";
  std::vector<Table::Row> rows;
  std::string last_date;
  for (Table::Row& row : table.rows) {
    const std::vector<std::string> parts =
        split(row.front().text, 'T');  // 2026-01-31T12:00:00.000Z
    if (parts.size() == 2 && parts[1].ends_with('Z')) {
      if (std::exchange(last_date, parts[0]) != parts[0]) {
        rows.emplace_back(row.size(), "").front() = {last_date, Colour::bold};
      }
      row.front().text = trimmed(parts[1].substr(0, parts[1].size() - 1));
    }
    rows.push_back(std::move(row));
  }
  table.rows = std::move(rows);
}

}  // namespace

std::string print_status(const Cluster_Status& cluster, const Terminal& terminal) {
  return join_sections({print_verdict(cluster, terminal) + print_primary(cluster, terminal),
                        print_nodes(cluster, terminal), print_balancers(cluster, terminal),
                        print_notes(cluster, terminal), print_problems(cluster, terminal),
                        print_next_steps(cluster, terminal)});
}

std::string print_changes(const Cluster_Status& cluster, const Terminal& terminal) {
  History_Rows rows;
  std::string missing;
  for (const Site_Status& site : cluster.sites) {
    for (const Cluster_Node& node : site.nodes) {
      add_node_history(rows, site, node);
      if (node.answered) continue;
      const char* const reason = node.is_reachable ? "" : ", because it is unreachable";
      missing += print_sentence("The history of " + node.row.name + " is missing" + reason + ".",
                                terminal);
    }
    add_outages(rows, site);
  }
  Table table{{{"When"}, {"Site", 1}, {"Node"}, {"State"}, {"Details"}}};
  // The ages of events cannot be compared, because each node has answered at another moment.
  std::ranges::stable_sort(rows, {}, [](const Table::Row& row) { return row.front().text; });
  table.rows = std::move(rows);
  if (terminal.width != 0) separate_dates(table);
  return join_sections({print_with_sites(std::move(table), cluster, terminal), missing});
}

}  // namespace primgr
