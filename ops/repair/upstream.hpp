// The primary that this node is to follow, and the parts of follow, rejoin and clone that concern
// it.

#pragma once

#include <string>

#include "ops/repair/planners.hpp"

namespace primgr::ops {

struct Upstream {
  std::string name = {};
  std::string id = {};             // its node_id
  Login login = {};                // to repmgr's database
  Login replication = {};          // as the WAL receiver will log in
  std::string conninfo_user = {};  // the user of the conninfo in its row
  std::string system_identifier = {};
  int version = 0;  // the major version
  int timeline = 0;
  bool lists_this_node = false;  // in repmgr.nodes, under its present name
};

// login_at() the address that the evidence has for that node. Throws Plan_Error if it has none.
Login login_to(const Repair_Context& context, const Node_Status& node);

// Logs in to the node that the repair names, as repmgr and for replication, and verifies that it is
// the primary. Throws Plan_Error.
Upstream connect_upstream(const Repair_Context& context, Plan& plan);

// The directories on this host that take the upstream's data, without the sizes that they need.
Data_Areas find_data_areas(const Host& host, const Upstream& upstream);

// Throws Plan_Error if one of the areas cannot be used.
Area_Survey check_data_areas(const Host& host, const Upstream& upstream, const Data_Areas& areas,
                             Plan& plan);

// Adds the actions that make a server with the upstream's history stream from it, and register it.
// `add_activation`: add_start() for a stopped server, add_reload() for a running one.
void add_attachment(const Repair_Context& context, const Upstream& upstream,
                    void (*add_activation)(const Host&, Plan&), Plan& plan);

}  // namespace primgr::ops
