#include "cluster/advice/routing.hpp"

#include <algorithm>
#include <set>

#include "base/text.hpp"
#include "cluster/advice/doubts.hpp"
#include "node/peers/places.hpp"

namespace primgr {

Lack_Of_Checks find_lack_of_checks(const std::vector<Node_Status>& nodes) {
  std::optional<Time> shortest;
  bool is_since_start = true;
  for (const Node_Status& node : nodes) {
    if (!node.answered) continue;
    const Time unchecked = node.is_checked() ? 0s : node.unchecked.value_or(0s);
    is_since_start = is_since_start && node.unchecked && unchecked >= node.uptime;
    if (!node.is_witness()) shortest = std::min(shortest.value_or(unchecked), unchecked);
  }
  return {shortest.value_or(0s), is_since_start};
}

std::string print_haproxy_command(const Url& daemon) {
  Address address = daemon.address;
  if (address.port == Peer_Addresses().port) address.port = 0;
  const std::string node = (daemon.tls ? "https://" : "") + print_address(address);
  return "./primgr --haproxy " + (node.contains('[') ? "'" + node + "'" : node);
}

}  // namespace primgr

namespace primgr::situations {

namespace {

// A load balancer gets that long to notice a new primary, or a daemon that has restarted.
constexpr Time time_to_route = 10s;

// After its start, HAProxy has every server up until the first checks have ended.
constexpr Time time_for_first_checks = 5s;

// Where a load balancer reaches that node's daemon. The host comes from a peer, and goes into a
// command.
Url daemon_of(const Node_Status& node) {
  const std::string host = split(node.row.host, ',').front();
  return {.tls = node.certificate_left.has_value(),
          .address = {is_word(host, "_-.:") ? host : "HOST", node.http_port}};
}

// "lb1 (postgres_write)"
std::string section_of(const Load_Balancer& check) {
  const Server_State state = check.state.value_or(Server_State());
  return (state.balancer.empty() ? check.address : state.balancer) + " (" + state.section() + ")";
}

struct Write_Routes {
  std::set<std::string> failing;  // the sections for writes that do not use the primary
  std::set<std::string> shared;   // those that use it, and a server that no node reports
  bool may_reach_primary = false;
};

bool has_settled_primary(const Cluster_View& view) {
  return view.primary && view.primary->answered && view.primary->time_in_state >= time_to_route;
}

// REQUIRES: has_settled_primary().
Write_Routes find_write_routes(const Cluster_View& view) {
  const Node_Status& primary = *view.primary;
  Write_Routes routes;
  // To the primary, a section that rejects its 200 looks like one for reads, and one that accepts
  // any node looks like one for writes. The other nodes know.
  std::set<std::string> for_writes, for_reads, with_server, without_server, with_other_server;
  for (const Node_Status& node : view.all) {
    // Another site may have a load balancer for a primary of its own.
    const bool is_near = have_same_voters(view.all, primary, node);
    for (const Load_Balancer& check : node.balancers) {
      if (&node == &primary || !check.state || !check.is_recent()) continue;
      if (check.state->up) with_other_server.insert(section_of(check));
      if (check.state->up && !check.for_writes) for_reads.insert(section_of(check));
      if (!check.for_writes) continue;
      for_writes.insert(section_of(check));
      if (check.state->total_weight > 0) with_server.insert(section_of(check));
      if (check.state->total_weight == 0 && is_near) without_server.insert(section_of(check));
    }
  }
  for (const Load_Balancer& check : primary.balancers) {
    if (!check.is_recent()) continue;
    if (!check.state) {
      routes.may_reach_primary |= check.status == 200;
      continue;
    }
    const std::string section = section_of(check);
    const bool seems_for_writes = check.for_writes && !for_reads.contains(section);
    if (!seems_for_writes && !for_writes.contains(section)) continue;
    with_server.erase(section);
    without_server.erase(section);
    if (check.shared_for >= time_for_first_checks && !with_other_server.contains(section)) {
      routes.shared.insert(section);
    } else if (check.state->up && !check.state->is_drained()) {
      routes.may_reach_primary = true;
    } else if (!with_other_server.contains(section)) {
      routes.failing.insert(section);
    }
  }
  // The primary does not list the remaining sections: they do not check it, or have just begun to.
  routes.failing.merge(without_server);
  routes.may_reach_primary |= !with_server.empty();
  return routes;
}

Advices check_routes(const Cluster_View& view, const Write_Routes& routes) {
  if (routes.failing.empty()) return {};
  return {
      Advice(Repair::by_hand, *view.primary,
             "{node} answers its health checks with 200, but gets no writes from {value}. "
             "Check there whether that server is drained or disabled, whether it is so far away "
             "that its checks time out, and whether its check includes a pooler or a port that "
             "does not answer.")
          .with_value(listed({routes.failing.begin(), routes.failing.end()}))};
}

Advices remove_second_server(const Cluster_View& view, const Write_Routes& routes) {
  if (routes.shared.empty()) return {};
  Advice advice(Repair::by_hand, *view.primary,
                "Remove the second server that is up in {value}, such as a removed node whose host "
                "now belongs to another cluster. With primgr's lines, HAProxy rejects new writers "
                "meanwhile, and would send them to that server if {node} failed.");
  advice.value = listed({routes.shared.begin(), routes.shared.end()});
  advice.remark = "On HAProxy's host, run `" + print_haproxy_command(daemon_of(*view.primary)) +
                  "` as root: see doc/loadbalancer.md#change-the-list-of-servers.";
  return {advice};
}

bool has_recent_check(const Node_Status& node) {
  return std::ranges::any_of(node.balancers, &Load_Balancer::is_recent);
}

// Empty unless sections for writes have reported to the primary's electorate, and all have stopped.
Advices start_load_balancer(const Cluster_View& view) {
  const Node_Status& primary = *view.primary;
  // A node that was switched off for long has stored a report which the primary knows to be old.
  if (!primary.writes_reported && primary.uptime >= write_report_memory) return {};
  std::optional<Time> silence;
  for (const Node_Status& node : view.all) {
    if (!have_same_voters(view.all, primary, node)) continue;
    // Its checks may be further apart than time_to_route.
    const auto checks_writes = [](const Load_Balancer& check) {
      return check.state && check.for_writes && check.is_recent();
    };
    if (std::ranges::any_of(node.balancers, checks_writes)) return {};
    if (const std::optional<Time>& time = node.writes_reported)
      silence = std::min(silence.value_or(*time), *time);
  }
  if (!silence || *silence < time_to_route) return {};
  return {Advice(Repair::by_hand, primary,
                 "Start HAProxy, or repair the network to it: its checks for writes ended at least "
                 "{value} ago, so clients cannot reach {node} through it. If you have removed it "
                 "on purpose, wait for an hour. To end this sooner, delete the file `routed` in "
                 "primgr's state_directory and restart primgr, on one node at a time.")
              .with_value(describe_duration(*silence))};
}

}  // namespace

Advices writes_are_not_routed(const Cluster_View& view) {
  if (!view.primary) return {};
  // A load balancer needs time to notice a new primary, but checks that node all along.
  if (!has_settled_primary(view))
    return view.primary->unchecked >= time_to_route ? start_load_balancer(view) : Advices();
  const Write_Routes routes = find_write_routes(view);
  if (routes.may_reach_primary) return {};
  if (!routes.shared.empty()) return remove_second_server(view, routes);
  if (routes.failing.empty()) return start_load_balancer(view);
  const Node_Status* best = view.best_standby();
  if (!best || has_recent_check(*view.primary)) return check_routes(view, routes);
  return {{has_recent_check(*best) ? Repair::switchover : Repair::by_hand, *best, *view.primary,
           "A load balancer reaches the other nodes but not {other}, the primary, so clients "
           "cannot write. The network between them may be broken, or so slow that its checks time "
           "out. Correct that, or switch over."}};
}

Advices one_route_fails(const Cluster_View& view) {
  return has_settled_primary(view) ? check_routes(view, find_write_routes(view)) : Advices();
}

Advices second_server_is_up(const Cluster_View& view) {
  return has_settled_primary(view) ? remove_second_server(view, find_write_routes(view))
                                   : Advices();
}

// The command asks the standby's own daemon, so that it fails if the network is the cause.
Advices standby_is_left_out(const Cluster_View& view) {
  if (!view.primary) return {};
  std::vector<Node_Status> near = view.all;
  std::erase_if(near, [&](const Node_Status& node) {
    return !have_same_voters(view.all, *view.primary, *view.find(node.row.name));
  });
  for (const Left_Out_Node& left_out : find_left_out(near)) {
    if (!left_out.is_certain || !left_out.node->is_standby()) continue;
    const Node_Status& standby = *view.find(left_out.node->row.name);
    Advice advice(Repair::by_hand, standby,
                  "Add {node} to the HAProxy {value}, which would send it no writes after a "
                  "failover.");
    advice.value = left_out.balancer;
    advice.remark = "On HAProxy's host, run `" + print_haproxy_command(daemon_of(standby)) +
                    "` as root, which closes no session: see "
                    "doc/loadbalancer.md#change-the-list-of-servers. If it cannot connect, check "
                    "the network.";
    return {advice};
  }
  return {};
}

}  // namespace primgr::situations
