#include "cluster/status/history.hpp"

#include <algorithm>
#include <utility>

#include "base/format.hpp"
#include "cluster/status/cluster_status.hpp"
#include "cluster/status/signs_of_life.hpp"

namespace primgr {

namespace {

using History_Entries = std::vector<History_Entry>;

std::string describe_change(const Reported_Change& change) {
  std::vector<std::string> parts = {
      change.from
          ? formatted("was {} for {}{}", to_string(*change.from),
                      change.is_last_sign ? "at least " : "", describe_duration(change.lasted))
          : "primgr started",
      change.handover ? "took over in " + describe_duration(*change.handover) : "", change.reason};
  std::erase(parts, "");
  return joined(parts, "; ");
}

std::string describe_discarded(const Discarded_Commits& discarded) {
  std::string text =
      formatted("a repair discarded {}, after {} on timeline {}", discarded.describe(),
                print_lsn(discarded.position.value_or(0)), discarded.timeline);
  if (discarded.kept_in.empty()) return text;
  return formatted("{}; {} is in {}", text,
                   discarded.is_partly_recycled ? "what was left of their WAL" : "their WAL",
                   discarded.kept_in);
}

void add_node_entries(History_Entries& entries, const Site_Status& site, const Cluster_Node& node,
                      const Signs_Of_Life& signs) {
  const auto add = [&](std::string at, std::string event, std::string details) {
    entries.push_back(
        {std::move(at), site.name, node.row.name, std::move(event), std::move(details)});
  };
  for (const Reported_Change& change : signs.dated_changes(node)) {
    add(change.time, change.to ? to_string(*change.to) : History_Entry::end,
        describe_change(change));
    if (change.lost) add(change.time, History_Entry::data_loss, describe_loss(*change.lost));
  }
  for (const Discarded_Commits& commits : node.past ? node.past->discarded : node.repairs.discarded)
    add(commits.time, History_Entry::data_loss, describe_discarded(commits));
  for (const Load_Balancer& balancer : node.balancers) {
    for (const Time ago : balancer.dropped) add(print_time(ago), "", describe_drop(balancer));
    // The last time that it stopped sending writes to the node.
    if (!balancer.state || !balancer.stopped || !balancer.used_for || !balancer.for_writes)
      continue;
    add(print_time(*balancer.stopped), "",
        formatted("load balancer {} ({}) stopped sending writes {} after the last successful "
                  "health check",
                  balancer.state->balancer, balancer.state->server,
                  describe_interval(*balancer.used_for)));
  }
}

// An outage is placed at the time when it began. If the leases have expired, the successor knows
// only the latest possible time.
std::string describe_outage(const Outage& outage) {
  const bool is_over = !outage.next.empty();
  const std::string length = describe_duration(outage.lasted);
  const std::string end = is_over ? ", until " + outage.next + " became the primary" : " so far";
  if (outage.begins_at_last_sign)
    return "for up to " + length + end + "; this time is the primary's last sign of life";
  return (is_over ? "for at least " : "for ") + length + end;
}

std::string describe_missing_history(const Cluster_Node& node) {
  return formatted("The history of {}{} is missing{}.", node.row.name,
                   node.past ? " after " + print_time(node.past->age) : "",
                   node.is_reachable ? "" : ", because it is unreachable");
}

// Removes the oldest entries that fit the condition, until `most` are left.
void drop_oldest(History_Entries& entries, std::size_t most, bool (*may_go)(const History_Entry&)) {
  std::size_t surplus = entries.size() - std::min(entries.size(), most);
  History_Entries kept;
  for (History_Entry& entry : entries) {
    if (surplus > 0 && may_go(entry)) {
      --surplus;
    } else {
      kept.push_back(std::move(entry));
    }
  }
  entries = std::move(kept);
}

}  // namespace

Cluster_History compose_history(const Cluster_Status& cluster, std::size_t most) {
  Cluster_History history;
  History_Entries& entries = history.entries;
  Signs_Of_Life signs;
  for (const Cluster_Node* node : cluster.nodes()) signs.add(*node);
  for (const Site_Status& site : cluster.sites) {
    for (const Cluster_Node& node : site.nodes) {
      add_node_entries(entries, site, node, signs);
      if (!node.answered) history.missing.push_back(describe_missing_history(node));
    }
    for (const Outage& outage : site.outages)
      entries.push_back(
          {outage.at, site.name, "", History_Entry::no_primary, describe_outage(outage)});
  }
  // The ages of events cannot be compared, because each node has answered at another moment.
  std::ranges::stable_sort(entries, {}, &History_Entry::at);
  const std::size_t all = entries.size();
  drop_oldest(entries, most,
              [](const History_Entry& entry) { return entry.event != History_Entry::data_loss; });
  drop_oldest(entries, most, [](const History_Entry&) { return true; });
  history.omitted = all - entries.size();
  return history;
}

}  // namespace primgr
