#include "ops/haproxy/conflicts.hpp"

#include <algorithm>

#include "base/format.hpp"
#include "base/text.hpp"

namespace primgr::ops::haproxy {

namespace {

std::string describe_section(const Section& section) {
  return "`" + std::string(trimmed(section.kind() + " " + section.name())) + "`";
}

bool is_proxy(const Section& section) {
  const std::string kind = section.kind();
  return kind == "listen" || kind == "frontend" || kind == "backend" || kind == "defaults";
}

bool has_same_name(const Section& one, const Section& other) {
  return !one.name().empty() && one.name() == other.name() &&
         (one.kind() == other.kind() || (is_proxy(one) && is_proxy(other)));
}

// A server may follow the checks of another one, with `track BACKEND/SERVER` or `track SERVER`.
bool follows_primgr(const Server& server, const Section& backend, const Known_Node& node,
                    const Sections& all, const Known_Nodes& nodes) {
  if (nodes.is_checked(node, server)) return true;
  const Strings tracked = split(value_after(server.options, "track"), '/');
  const std::string name = tracked.size() > 1 ? tracked.front() : backend.name();
  return std::ranges::any_of(all, [&](const Section& section) {
    return section.name() == name && std::ranges::any_of(find_servers(section), [&](auto& other) {
             return other.name() == tracked.back() && nodes.is_checked(node, other);
           });
  });
}

// The name of a node whose PostgreSQL the section offers without primgr's check; empty: none.
std::string find_unchecked_node(const Section& front, const std::vector<Bind>& binds,
                                const Sections& all, const Known_Nodes& nodes) {
  const auto has_port = [&](const Server& server, int port) {
    if (server.address.port != 0) return server.address.port == port;
    return std::ranges::any_of(
        binds, [&](const Bind& bind) { return bind.first_port <= port && port <= bind.last_port; });
  };
  if (front.find("bind").empty() || !front.find("disabled").empty()) return {};
  for (const Section* backend : find_backends(front, all)) {
    for (const Server& server : find_servers(*backend)) {
      for (const Known_Node& node : nodes.all) {
        if (node.server.database && has_port(server, node.server.database->port) &&
            nodes.is_at(node, server.address.host) &&
            !follows_primgr(server, *backend, node, all, nodes))
          return node.server.name;
      }
    }
  }
  return {};
}

// The first of `binds` that overlaps one of `others`; null: none.
const Bind* find_overlap(const std::vector<Bind>& binds, const std::vector<Bind>& others) {
  const auto found = std::ranges::find_if(binds, [&](const Bind& bind) {
    return std::ranges::any_of(others, [&](const Bind& other) { return bind.overlaps(other); });
  });
  return found == binds.end() ? nullptr : &*found;
}

Conflict describe_old_section(const Section& section, const std::vector<Bind>& binds,
                              const std::string& node, bool may_stay) {
  return {.text = formatted("{}: {} leads to PostgreSQL on {} without primgr's check, so it can "
                            "send writes to an old primary. Remove that section.",
                            section.heading.place(), describe_section(section), node),
          .old_address = binds.empty() ? std::nullopt : std::optional(binds.front().address()),
          .may_stay = may_stay};
}

Conflict describe_overlap(const Section& section, const Bind& bind, const Bind& own) {
  return {
      formatted("{}: {} has an address that overlaps primgr's {}, so the kernel would divide "
                "the clients between both. Remove that line, or give primgr another address.",
                bind.place, describe_section(section), print_address(own.address()))};
}

Conflict describe_name(const Section& section) {
  return {
      formatted("{}: {} has a name that primgr needs. If it is left from earlier sections for "
                "this cluster, remove it. Otherwise rename it.",
                section.heading.place(), describe_section(section))};
}

}  // namespace

std::vector<Conflict> find_conflicts(const Sections& own, const Sections& others,
                                     const Known_Nodes& nodes, const Find_Port_Users& port_users) {
  std::vector<Conflict> conflicts;
  std::vector<Bind> own_binds;
  for (const Section& section : own) {
    const std::vector<Bind> binds = find_binds(section, nodes.look_up);
    if (const Bind* bind = find_overlap(binds, own_binds))
      conflicts.push_back(describe_overlap(section, *bind, *find_overlap(own_binds, binds)));
    own_binds.append_range(binds);
  }
  Sections all = own;
  all.append_range(others);
  for (const Section& section : others) {
    const std::vector<Bind> binds = find_binds(section, nodes.look_up);
    const Bind* const overlap = find_overlap(binds, own_binds);
    const bool takes_name =
        std::ranges::any_of(own, [&](const Section& one) { return has_same_name(one, section); });
    if (const auto node = find_unchecked_node(section, binds, all, nodes); !node.empty()) {
      conflicts.push_back(describe_old_section(section, binds, node, !overlap && !takes_name));
    } else if (takes_name) {
      conflicts.push_back(describe_name(section));
    } else if (overlap) {
      conflicts.push_back(describe_overlap(section, *overlap, *find_overlap(own_binds, binds)));
    }
  }
  for (const Bind& bind : own_binds) {
    const std::vector<Port_User> users = port_users(bind.first_port);
    const auto user =
        std::ranges::find_if(users, [&](const Port_User& u) { return u.bind.overlaps(bind); });
    if (user == users.end()) continue;
    conflicts.push_back({formatted("{} is in use by {}. Stop it, or give primgr another address.",
                                   print_address(bind.address()), user->process)});
  }
  return conflicts;
}

}  // namespace primgr::ops::haproxy
