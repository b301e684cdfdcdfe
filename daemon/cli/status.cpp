#include "daemon/cli/status.hpp"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <set>

#include "base/text.hpp"
#include "base/time.hpp"
#include "ops/advice/steps.hpp"

namespace primgr {

namespace {

// ---- reading an answer, in which anything may be missing or of another type

// Appends the texts in the list at a key, each between `before` and `after`.
void add_texts(std::vector<std::string>& to, const Json& json, const char* key,
               const std::string& before = "", const std::string& after = "") {
  for (const Json& text : list_at(json, key)) {
    if (text.is_string()) to.push_back(before + printable(text.get<std::string>()) + after);
  }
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

// ---- tables

// Parameters of the escape sequence SGR: ECMA-48 8.3.117.
constexpr const char *green = "32", *yellow = "33", *red = "31", *bold_green = "1;32";

std::string coloured(const std::string& text, const char* colour) {
  return std::string("\x1b[") + colour + "m" + text + "\x1b[0m";
}

struct Cell {
  Cell(const char* words) : text(words) {}
  Cell(std::string words, const char* with = "") : text(std::move(words)), colour(with) {}
  // In columns of a terminal: bytes that begin a UTF-8 character. Wide characters count as one.
  std::size_t width() const {
    return static_cast<std::size_t>(
        std::count_if(text.begin(), text.end(), [](char c) { return (c & 0xc0) != 0x80; }));
  }

  std::string text;
  const char* colour = "";
};
using Row = std::vector<Cell>;

// The table as text. The first row is its heading.
std::string print_table(const std::vector<Row>& rows, bool colour) {
  std::vector<std::size_t> widths(rows[0].size());
  for (const Row& row : rows) {
    for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].width());
  }
  std::string text;
  for (const Row& row : rows) {
    std::string line;
    for (std::size_t i = 0; i < row.size(); ++i) {
      line += i ? " | " : " ";
      line += colour && *row[i].colour ? coloured(row[i].text, row[i].colour) : row[i].text;
      if (i + 1 < row.size()) line.append(widths[i] - row[i].width(), ' ');
    }
    text += line.erase(line.find_last_not_of(' ') + 1) + "\n";
    if (&row != &rows.front()) continue;
    for (std::size_t i = 0; i < widths.size(); ++i) {
      text += (i ? "+" : "") + std::string(widths[i] + 2, '-');
    }
    text += "\n";
  }
  return text;
}

Cell state_cell(const std::string& state) {
  return {state, state == "Primary"   ? bold_green
                 : state == "Standby" ? green
                 : state == "Unknown" ? yellow
                                      : red};
}

// ---- --status

Cell lag_cell(const Json& replication) {
  const auto bytes = number_at(replication, "replayLagBytes");
  const std::string delay = duration_at(replication, "replayLagSeconds");
  const std::string lag =
      (bytes ? describe_size(*bytes) : "unknown") + (delay.empty() ? "" : ", " + delay);
  const std::string by = text_at(replication, "staleBy");
  if (by.empty() || by == "fresh") return {lag, bytes ? "" : red};
  const std::string stale = duration_at(replication, "staleSeconds");
  return {lag + "; stale " + (stale.empty() ? "for an unknown time" : stale) + " (" + by + ")",
          red};
}

Row node_row(const Json& site, const Json& node) {
  const Json& votes = at(node, "votes");
  const std::string counted = whole_at(votes, "counted"), of = whole_at(votes, "of");
  const Cell state =
      at(node, "reachable") == true ? state_cell(text_at(node, "state")) : Cell("unreachable", red);
  return {std::string(trimmed(text_at(site, "site"))),
          text_at(node, "name"),
          text_at(node, "role"),
          state,
          duration_at(node, "stateSeconds"),
          counted.empty() || of.empty() ? "" : counted + " of " + of,
          whole_at(node, "timeline"),
          text_at(node, "position"),
          state.text == "Standby" ? lag_cell(at(node, "replication")) : ""};
}

// The table of load balancers, with their problems below; empty if none is known.
std::string print_balancers(const Json& cluster, bool colour) {
  const Json& balancers = list_at(cluster, "loadBalancers");
  if (balancers.empty()) return {};
  std::vector<Row> rows = {{"Load balancer", "Section", "Checks", "Every", "Uses", "Sessions"}};
  std::string problems;
  for (const Json& balancer : balancers) {
    const std::string name = text_at(balancer, "name"), problem = text_at(balancer, "problem");
    const std::string section = text_at(balancer, "section");
    std::vector<std::string> used;
    add_texts(used, balancer, "up");
    add_texts(used, balancer, "drained", "", " (drained)");
    std::string nodes = joined(used);
    if (at(balancer, "someDrained") == true) nodes += " (some drained)";
    // HAProxy reports nothing of its backup servers, by which reads may go to the Primary.
    if (nodes.empty() && at(balancer, "up").is_array()) {
      nodes = at(balancer, "forWrites") == true ? "no node" : "no standby";
    }
    rows.push_back({name, section, text_at(balancer, "request"),
                    print_interval(number_at(balancer, "intervalSeconds").value_or(0)), nodes,
                    whole_at(balancer, "sessions")});
    if (!problem.empty()) problems += name + " (" + section + "): " + problem + "\n";
  }
  return print_table(rows, colour) + "\n" + problems;
}

// The next step with its alternatives, in the form of the documents: USER@NODE$ COMMAND.
std::string print_steps(const Json& cluster) {
  std::string text;
  for (const Step& step : read_steps(cluster)) {
    text += text.empty() ? "\nWhat to do now:\n" : "\n";
    if (!step.when.empty()) text += "  " + step.when + ":\n";
    text += "  " + step.why + "\n";
    if (!step.risk.empty()) text += "  Warning: " + step.risk + "\n";
    if (!step.command.empty()) text += "    " + step.prompt_and_command() + "\n";
  }
  return text;
}

std::string print_verdict(const Json& cluster, bool colour) {
  const std::string primary = text_at(cluster, "realPrimary");
  std::string verdict = primary.empty() ? "No primary" : "Primary: " + primary;
  if (at(cluster, "claimants").is_array()) {
    std::vector<std::string> claimants = {"MORE THAN ONE PRIMARY:"};
    add_texts(claimants, cluster, "claimants");
    verdict = joined(claimants, " ");
  }
  return colour ? coloured(verdict, primary.empty() ? red : bold_green) : verdict;
}

// ---- --history

Row change_row(const Json& site, const Json& node, const Json& change) {
  const std::string from = text_at(change, "from"), to = text_at(change, "to");
  const std::string handover = duration_at(change, "handoverSeconds");
  return {text_at(change, "at"),
          text_at(site, "site"),
          text_at(node, "name"),
          to.empty() ? "(end)" : state_cell(to),
          from.empty() ? "(start)" : from,
          from.empty() ? "" : duration_at(change, "seconds"),
          text_at(change, "reason") + (handover.empty() ? "" : "; took over in " + handover)};
}

}  // namespace

std::string print_status(const Json& cluster, bool colour) {
  std::vector<Row> rows = {
      {"Site", "Node", "Role", "State", "Since", "Votes", "Timeline", "Position", "Replay lag"}};
  std::vector<std::string> lines;
  const Json& sites = list_at(cluster, "sites");
  for (const Json& site : sites) {
    for (const Json& node : list_at(site, "nodes")) {
      rows.push_back(node_row(site, node));
      add_texts(lines, node, "problems", text_at(node, "name") + ": ");
    }
    // What would happen if the Primary failed, after what is to be mended for that.
    const Json& failover = at(site, "failover");
    const std::string prefix = sites.size() > 1 ? "Site " + text_at(site, "site") + ": " : "";
    add_texts(lines, failover, "problems", prefix);
    const std::string summary = text_at(failover, "summary");
    if (!summary.empty()) lines.push_back(prefix + summary);
  }
  const std::string authentication = text_at(at(cluster, "authentication"), "summary");
  if (!authentication.empty()) lines.insert(lines.begin(), authentication);
  // Only a command is indented that far, whatever a node is called.
  for (std::string& line : lines) line = std::string(trimmed(line));
  lines.push_back(print_verdict(cluster, colour) + " (seen from " + text_at(cluster, "from") +
                  " at " + text_at(cluster, "at") + ")\n");
  return print_table(rows, colour) + "\n" + print_balancers(cluster, colour) + joined(lines, "\n") +
         print_steps(cluster);
}

std::string print_changes(const Json& cluster, bool colour) {
  std::multimap<double, Row, std::greater<>> changes;  // by how many seconds ago they were
  std::string missing;
  for (const Json& site : list_at(cluster, "sites")) {
    for (const Json& node : list_at(site, "nodes")) {
      const std::string name = text_at(node, "name");
      if (!at(node, "history").is_array()) {
        missing += name + ": its changes are not known\n";
        continue;
      }
      for (const Json& change : at(node, "history")) {
        changes.emplace(number_at(change, "agoSeconds").value_or(0),
                        change_row(site, node, change));
      }
      // The last time that a load balancer stopped sending writes to the node.
      for (const Json& balancer : list_at(node, "loadBalancers")) {
        const auto ago = number_at(balancer, "stoppedAgoSeconds");
        const auto used = number_at(balancer, "usedForSeconds");
        if (!ago || !used || at(balancer, "forWrites") != true) continue;
        const std::string what = "load balancer " + text_at(balancer, "name") + " (" +
                                 text_at(balancer, "server") + ") sent no more writes here, " +
                                 print_interval(*used) + " after the last 200";
        changes.emplace(*ago, Row{print_time(from_seconds(*ago)), text_at(site, "site"), name, "",
                                  "", "", what});
      }
    }
    // An outage is placed at the time when it began.
    for (const Json& outage : list_at(site, "withoutPrimary")) {
      const std::string next = text_at(outage, "next");
      const std::string until = next.empty() ? "until now" : "until " + next + " was Primary";
      changes.emplace(number_at(outage, "agoSeconds").value_or(0),
                      Row{text_at(outage, "at"), text_at(site, "site"), "", Cell("no Primary", red),
                          "", duration_at(outage, "seconds"), until});
    }
  }
  std::vector<Row> rows = {{"When", "Site", "Node", "State", "Before", "For", "Why"}};
  for (const auto& [ago, row] : changes) rows.push_back(row);
  return print_table(rows, colour) + (missing.empty() ? "" : "\n" + missing);
}

std::string wrapped(const std::string& text, std::size_t width) {
  std::string result;
  for (std::string line : split(text, '\n')) {
    const std::string margin = line.starts_with("  ") ? "  " : "";
    const bool is_fixed = line.starts_with("    ") || line.find(" | ") != line.npos;
    while (!is_fixed && line.size() > width) {
      const std::size_t end = line.rfind(' ', width);
      if (end == line.npos || end <= margin.size()) break;
      result += line.substr(0, end) + "\n";
      line = margin + line.substr(end + 1);
    }
    result += line + "\n";
  }
  result.pop_back();
  return result;
}

}  // namespace primgr
