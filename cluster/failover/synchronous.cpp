#include "cluster/failover/synchronous.hpp"

#include <strings.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <iterator>

#include "base/text.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

bool Synchronous::has(const std::string& standby) const {
  return std::ranges::any_of(names, [&](const std::string& name) {
    return name == "*" || strcasecmp(name.c_str(), standby.c_str()) == 0;
  });
}

Synchronous parse_synchronous(const std::string& setting) {
  if (setting.empty()) return {};
  // ANY 2 (n2, n3), FIRST 1 (…), 1 (…), or names alone, which mean one of them.
  const std::size_t list = setting.find('('), number = setting.find_first_of("0123456789");
  Synchronous parsed{number < list && list != setting.npos ? std::atol(&setting[number]) : 1};
  for (const std::string& part : split(setting.substr(list == setting.npos ? 0 : list + 1), ',')) {
    std::ranges::remove_copy_if(part, std::back_inserter(parsed.names.emplace_back()),
                                [](char c) { return std::strchr(" \"()", c); });
  }
  return parsed;
}

Synchronous synchronous_of(const Node_Status& node) {
  return parse_synchronous(node.notes.synchronous_commit == false ? "" : node.notes.synchronous);
}

std::string print_standby_names(std::vector<std::string> names) {
  for (std::string& name : names) {
    const bool is_keyword =
        strcasecmp(name.c_str(), "any") == 0 || strcasecmp(name.c_str(), "first") == 0;
    if (is_word(name, "_") && !is_keyword && !whole_number(name.substr(0, 1))) continue;
    name = '"' + joined(split(name, '"'), "\"\"") + '"';
  }
  return joined(names);
}

std::string Commit_Quorum::setting() const {
  return "ANY " + std::to_string(needed) + " (" + print_standby_names(names) + ")";
}

bool Commit_Quorum::is_met_by(const Synchronous& present) const {
  return present.needed >= needed &&
         (present.needed == needed || tolerates_failure(present.needed)) &&
         std::ranges::all_of(present.names, [&](const std::string& name) { return has(name); }) &&
         std::ranges::all_of(names, [&](const std::string& name) { return present.has(name); });
}

Commit_Quorum find_commit_quorum(const std::vector<Node>& rows, const Node& primary,
                                 bool votes_for_cluster) {
  Commit_Quorum quorum;
  std::size_t voters = 0;
  for (const Node& row : rows) {
    const bool votes = have_same_voters(votes_for_cluster, primary, row);
    if (votes) ++voters;
    if (row.type == "witness") continue;
    if (votes) quorum.names.push_back(row.name);
    const Node* upstream = find_node(rows, row.upstream);
    if (votes && row.active && upstream && upstream->type == "standby") {
      quorum.obstacle = row.name + " streams from the standby " + upstream->name +
                        ", so no commit can wait for it. Let it follow the primary";
    } else if (!votes && row.priority > 0) {
      quorum.obstacle = "repmgrd may promote " + row.name +
                        ", whose location has a quorum of its own. Give it priority = 0, or set "
                        "consensus = cluster";
    }
  }
  quorum.needed = std::max(static_cast<long>(voters) - static_cast<long>(votes_needed(voters)), 1L);
  if (!quorum.tolerates_failure(quorum.needed)) {
    quorum.obstacle = "commits would stop when one node fails, because only " +
                      std::to_string(quorum.names.size()) + " of the voters have the data, and " +
                      std::to_string(quorum.needed + 2) + " are needed. Add a standby";
  }
  return quorum;
}

}  // namespace primgr
