#include "cli/status.hpp"

#include <algorithm>
#include <limits>
#include <ranges>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "base/time.hpp"
#include "cli/table.hpp"

namespace primgr {

namespace {

// ---- parts of both commands

// A text that may begin a line. Only a suggested command is indented by four spaces.
std::string at_margin(const std::string& text) {
  return std::string(trimmed(text));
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

std::string print_balancers(const Cluster_Status& cluster, const Cluster_Display& display,
                            const Terminal& terminal) {
  Table table{{{"Load balancer", 0, "Balancer"},
               {"Section"},
               {"Check", 1},
               {"Every", 3},
               {"Sessions", 2},
               {"Routes to"}}};
  for (const auto& [balancer, route] : std::views::zip(cluster.balancers, display.routes)) {
    table.rows.push_back({at_margin(balancer.name), balancer.section, balancer.request,
                          describe_interval(balancer.interval),
                          balancer.reports_use ? std::to_string(balancer.sessions) : "", route});
  }
  std::string notes;
  for (const std::string& text : {cluster.no_balancer, display.unreported_balancers}) {
    if (!text.empty()) notes += print_sentence(at_margin(text), terminal);
  }
  return join_sections({table.rows.empty() ? "" : table.print(terminal), notes});
}

std::string print_notes(const Cluster_Display& display, const Terminal& terminal) {
  std::string text;
  for (const auto& [sentence, is_warning] : display.notes)
    text += print_sentence(is_warning ? "Warning: " + sentence : at_margin(sentence), terminal);
  return text;
}

std::string print_problems(const Cluster_Display& display, const Terminal& terminal) {
  std::string text;
  for (const Display_Problem& problem : display.problems)
    text += print_sentence(at_margin(problem.subject + ": " + problem.text), terminal);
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

Table::Cell event_cell(const std::string& event) {
  return event == History_Entry::end ? Table::Cell(event) : state_cell(event);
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
  const Cluster_Display& display = cluster.display;
  return join_sections({print_verdict(cluster, terminal) + print_primary(cluster, terminal),
                        print_nodes(cluster, terminal), print_balancers(cluster, display, terminal),
                        print_notes(display, terminal), print_problems(display, terminal),
                        print_next_steps(cluster, terminal)});
}

std::string print_changes(const Cluster_Status& cluster, const Terminal& terminal) {
  // A terminal has room for the entries that the daemon has left out.
  const Cluster_History history =
      cluster.history.omitted == 0
          ? cluster.history
          : compose_history(cluster, std::numeric_limits<std::size_t>::max());
  Table table{{{"When"}, {"Site", 1}, {"Node"}, {"State"}, {"Details"}}};
  for (const auto& [at, site, node, event, details] : history.entries)
    table.rows.push_back(
        {at_margin(at), site, node, event.empty() ? "" : event_cell(event), details});
  if (terminal.width != 0) separate_dates(table);
  std::string missing;
  for (const std::string& sentence : history.missing)
    missing += print_sentence(at_margin(sentence), terminal);
  return join_sections({print_with_sites(std::move(table), cluster, terminal), missing});
}

}  // namespace primgr
