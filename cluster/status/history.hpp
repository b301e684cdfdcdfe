// The history of a cluster as one list, which --history and the web page both show.

#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace primgr {

struct Cluster_Status;

struct History_Entry {
  std::string at;  // as print_time(), by the clock of the node that reports it
  std::string site;
  std::string node;   // empty: the entry concerns the site
  std::string event;  // a state, one of the words below, or empty for a load balancer's action
  std::string details;

  static constexpr const char* end = "(end)";
  static constexpr const char* no_primary = "no primary";
  static constexpr const char* data_loss = "data loss";
};

struct Cluster_History {
  std::vector<History_Entry> entries;  // oldest first
  std::size_t omitted = 0;             // how many older ones are left out
  std::vector<std::string> missing;    // sentences on the nodes that do not tell their history
};

// So many entries keep /cluster small with any number of nodes.
constexpr std::size_t most_history_entries = 400;

// The newest `most` entries. A loss of data is left out only if all the others are losses too.
Cluster_History compose_history(const Cluster_Status& cluster, std::size_t most);

}  // namespace primgr
