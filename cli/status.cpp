#include "cli/status.hpp"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "base/text.hpp"
#include "base/time.hpp"
#include "cli/table.hpp"
#include "cluster/steps.hpp"
#include "cluster/verdict.hpp"

namespace primgr {

namespace {

// ---- reading an answer, in which anything may be missing or of another type

// The texts in the list at a key.
std::vector<std::string> texts_at(const Json& json, const char* key) {
  std::vector<std::string> texts;
  for (const Json& text : list_at(json, key)) {
    if (text.is_string()) texts.push_back(printable(text.get<std::string>()));
  }
  return texts;
}

// A text that may begin a line. Only a suggested command is indented by four spaces.
std::string name_at(const Json& json, const char* key) {
  return std::string(trimmed(text_at(json, key)));
}

// The number at a key as a whole one; empty if there is none.
std::string whole_at(const Json& json, const char* key) {
  const auto number = number_at(json, key);
  return number ? std::to_string(std::llround(*number)) : "";
}

// The seconds at a key, for people to read; empty if there are none.
std::string duration_at(const Json& json, const char* key) {
  const auto seconds = number_at(json, key);
  return seconds ? describe_duration(from_seconds(*seconds)) : "";
}

// In milliseconds below a second: load balancers check several times a second.
std::string print_interval(double seconds) {
  return seconds < 1 ? std::to_string(std::llround(seconds * 1000)) + " ms"
                     : describe_duration(from_seconds(seconds));
}

// ---- parts of both commands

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
std::string print_with_sites(Table table, const Json& cluster, const Terminal& terminal) {
  if (terminal.width != 0 && list_at(cluster, "sites").size() == 1) table.remove_column("Site");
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

std::string print_verdict(const Json& cluster, const Terminal& terminal) {
  const Json& verdict = at(cluster, "verdict");
  for (const auto& [health, text, colour] : health_labels) {
    if (text_at(verdict, "health") != to_string(health)) continue;
    return terminal.paragraph(terminal.paint(text, colour) + ": ", text_at(verdict, "summary"), 2);
  }
  return terminal.paragraph(terminal.paint("UNKNOWN", Colour::bold_yellow) + ": ",
                            "The node that answered runs another version of primgr, which does "
                            "not rate the health of the cluster.",
                            2);
}

std::string print_primary(const Json& cluster, const Terminal& terminal) {
  const std::string name = text_at(cluster, "realPrimary");
  std::string primary = name.empty() ? "No primary" : "Primary: " + name;
  if (at(cluster, "claimants").is_array()) {
    primary = "MORE THAN ONE PRIMARY: " + joined(texts_at(cluster, "claimants"), " ");
  }
  return terminal.paragraph(
      primary + " ",
      "(seen from " + text_at(cluster, "from") + " at " + text_at(cluster, "at") + ")", 2);
}

// For how long a node has been in its state, in the largest unit: "12 s", "58 min", "3 h", "2 d".
std::string since_cell(const Json& node) {
  const auto seconds = number_at(node, "stateSeconds");
  if (!seconds) return {};
  const Time time = from_seconds(*seconds);
  if (time >= 48h) return std::to_string(time / 24h) + " d";
  if (time >= 2h) return std::to_string(time / 1h) + " h";
  if (time >= 2min) return std::to_string(time / 1min) + " min";
  return std::to_string(time / 1s) + " s";
}

Table::Cell lag_cell(const Json& replication) {
  const auto bytes = number_at(replication, "replayLagBytes");
  const std::string delay = duration_at(replication, "replayLagSeconds");
  const bool has_delay = number_at(replication, "replayLagSeconds") > 0;
  const std::string lag =
      (bytes ? describe_size(*bytes) : "unknown") + (has_delay ? ", " + delay : "");
  const std::string rule = text_at(replication, "staleBy");
  if (rule.empty() || rule == "fresh") return {lag, bytes ? Colour::none : Colour::red};
  const std::string stale = duration_at(replication, "staleSeconds");
  return {lag + (stale.empty() ? "; may be stale" : "; up to " + stale + " stale"), Colour::red};
}

Table::Row node_row(const Json& cluster, const Json& site, const Json& node) {
  const Json& old_primaries = list_at(cluster, "oldPrimaries");
  const bool is_old_primary = std::find(old_primaries.begin(), old_primaries.end(),
                                        at(node, "name")) != old_primaries.end();
  const std::string role = is_old_primary ? "old primary" : text_at(node, "role");
  Table::Cell state = state_cell(text_at(node, "state"));
  // Unknown is the normal state of a witness.
  if (role == "witness" && state.text == "Unknown") state.colour = Colour::none;
  if (at(node, "reachable") != true) state = {"unreachable", Colour::red};
  const Json& votes = at(node, "votes");
  const std::string counted = whole_at(votes, "counted");
  const std::string of = whole_at(votes, "of");
  return {name_at(site, "site"),
          name_at(node, "name"),
          role,
          state,
          since_cell(node),
          counted.empty() || of.empty() ? "" : counted + " of " + of,
          whole_at(node, "timeline"),
          text_at(node, "position"),
          state.text == "Standby" ? lag_cell(at(node, "replication")) : ""};
}

std::string print_nodes(const Json& cluster, const Terminal& terminal) {
  Table table{{{"Site", 1},
               {"Node"},
               {"Role"},
               {"State"},
               {"Since", 5},
               {"Votes", 2},
               {"Timeline", 3, "TL"},
               {"Position", 4},
               {"Replay lag", 0, "Lag"}}};
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& node : list_at(site, "nodes")) {
      table.rows.push_back(node_row(cluster, site, node));
    }
  }
  return print_with_sites(std::move(table), cluster, terminal);
}

// The nodes to which a load balancer sends clients; empty if it does not report them.
std::string describe_used_nodes(const Json& balancer) {
  std::vector<std::string> used = texts_at(balancer, "up");
  for (const std::string& node : texts_at(balancer, "drained")) used.push_back(node + " (drained)");
  // HAProxy reports nothing of its backup servers, by which reads may go to the primary.
  if (used.empty() && at(balancer, "up").is_array()) {
    return at(balancer, "forWrites") == true ? "no node" : "no standby";
  }
  return joined(used) + (at(balancer, "someDrained") == true ? " (some drained)" : "");
}

std::string print_balancers(const Json& cluster, const Terminal& terminal) {
  Table table{{{"Load balancer", 0, "Balancer"},
               {"Section"},
               {"Check", 1},
               {"Every", 3},
               {"Sessions", 2},
               {"Routes to"}}};
  for (const Json& balancer : list_at(cluster, "loadBalancers")) {
    table.rows.push_back({name_at(balancer, "name"), text_at(balancer, "section"),
                          text_at(balancer, "request"),
                          print_interval(number_at(balancer, "intervalSeconds").value_or(0)),
                          whole_at(balancer, "sessions"), describe_used_nodes(balancer)});
  }
  return table.rows.empty() ? "" : table.print(terminal);
}

// What begins a sentence about that site; empty if it is the only one.
std::string site_prefix(const Json& cluster, const Json& site) {
  return list_at(cluster, "sites").size() > 1 ? "Site " + text_at(site, "site") + ": " : "";
}

// What a failover would do, and whether the nodes authenticate each other.
std::string print_notes(const Json& cluster, const Terminal& terminal) {
  std::string text;
  for (const Json& site : list_at(cluster, "sites")) {
    const std::string summary = text_at(at(site, "failover"), "summary");
    if (!summary.empty()) text += print_sentence(site_prefix(cluster, site) + summary, terminal);
  }
  const std::string authentication = text_at(at(cluster, "authentication"), "summary");
  return authentication.empty() ? text : text + print_sentence(authentication, terminal);
}

std::string print_problems(const Json& cluster, const Terminal& terminal) {
  std::string text;
  const auto add = [&](const std::string& prefix, const Json& owner) {
    for (const std::string& problem : texts_at(owner, "problems")) {
      text += print_sentence(prefix + problem, terminal);
    }
  };
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& node : list_at(site, "nodes")) add(text_at(node, "name") + ": ", node);
    const std::string prefix = site_prefix(cluster, site);
    add(prefix.empty() ? "Cluster: " : prefix, at(site, "failover"));
  }
  for (const Json& balancer : list_at(cluster, "loadBalancers")) {
    const std::string problem = text_at(balancer, "problem");
    if (problem.empty()) continue;
    text += print_sentence(
        text_at(balancer, "name") + " (" + text_at(balancer, "section") + "): " + problem,
        terminal);
  }
  return text;
}

// The next step, then its alternatives. A warning stands above its command, so that it is read
// before the command is copied.
std::string print_next_steps(const Json& cluster, const Terminal& terminal) {
  std::vector<std::string> steps;
  for (const Step& step : read_steps(cluster)) {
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

// Rows with the columns of print_changes(), by how many seconds ago they happened.
using History_Rows = std::multimap<double, Table::Row, std::greater<>>;

std::string describe_change(const Json& change) {
  const std::string from = text_at(change, "from");
  const std::string handover = duration_at(change, "handoverSeconds");
  std::vector<std::string> parts = {
      from.empty() ? "primgr started" : "was " + from + " for " + duration_at(change, "seconds"),
      handover.empty() ? "" : "took over in " + handover, text_at(change, "reason")};
  std::erase(parts, "");
  return joined(parts, "; ");
}

void add_node_history(History_Rows& rows, const Json& site, const Json& node) {
  const std::string site_name = text_at(site, "site");
  const std::string name = text_at(node, "name");
  for (const Json& change : list_at(node, "history")) {
    const std::string to = text_at(change, "to");
    rows.emplace(number_at(change, "agoSeconds").value_or(0),
                 Table::Row{name_at(change, "at"), site_name, name,
                            to.empty() ? "(end)" : state_cell(to), describe_change(change)});
  }
  // The last time that a load balancer stopped sending writes to the node.
  for (const Json& balancer : list_at(node, "loadBalancers")) {
    const auto ago = number_at(balancer, "stoppedAgoSeconds");
    const auto used = number_at(balancer, "usedForSeconds");
    if (!ago || !used || at(balancer, "forWrites") != true) continue;
    const std::string details = "load balancer " + text_at(balancer, "name") + " (" +
                                text_at(balancer, "server") + ") stopped sending writes " +
                                print_interval(*used) + " after the last successful health check";
    rows.emplace(*ago, Table::Row{print_time(from_seconds(*ago)), site_name, name, "", details});
  }
}

// An outage is placed at the time when it began.
void add_outages(History_Rows& rows, const Json& site) {
  for (const Json& outage : list_at(site, "withoutPrimary")) {
    const std::string next = text_at(outage, "next");
    const std::string details =
        "for " + duration_at(outage, "seconds") +
        (next.empty() ? " so far" : ", until " + next + " became the primary");
    rows.emplace(number_at(outage, "agoSeconds").value_or(0),
                 Table::Row{name_at(outage, "at"), text_at(site, "site"), "",
                            Table::Cell("no primary", Colour::red), details});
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

std::string print_status(const Json& cluster, const Terminal& terminal) {
  return join_sections({print_verdict(cluster, terminal) + print_primary(cluster, terminal),
                        print_nodes(cluster, terminal), print_balancers(cluster, terminal),
                        print_notes(cluster, terminal), print_problems(cluster, terminal),
                        print_next_steps(cluster, terminal)});
}

std::string print_changes(const Json& cluster, const Terminal& terminal) {
  History_Rows rows;
  std::string missing;
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& node : list_at(site, "nodes")) {
      add_node_history(rows, site, node);
      if (at(node, "history").is_array()) continue;
      const char* const reason = at(node, "reachable") == true ? "" : ", because it is unreachable";
      missing += print_sentence(
          "The history of " + text_at(node, "name") + " is missing" + reason + ".", terminal);
    }
    add_outages(rows, site);
  }
  Table table{{{"When"}, {"Site", 1}, {"Node"}, {"State"}, {"Details"}}};
  for (const auto& [ago, row] : rows) table.rows.push_back(row);
  if (terminal.width != 0) separate_dates(table);
  return join_sections({print_with_sites(std::move(table), cluster, terminal), missing});
}

}  // namespace primgr
