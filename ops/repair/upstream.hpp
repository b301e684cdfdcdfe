// The primary that this node is to follow, and where this host keeps its data.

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
  bool lists_this_node = false;   // in repmgr.nodes, under its present name
  bool may_manage_slots = false;  // repmgr's role may do so with SQL
  bool has_checksums = false;     // on its data pages
  int abandoned_timeline = 0;     // see find_abandoned_timeline()
};

// The role as which that login is made.
std::string user_of(const Login& login);

// login_at() the address that the evidence has for that node. Throws Plan_Error if it has none.
Login login_to(const Repair_Context& context, const Node_Status& node);

// Logs in to the node that the repair names, as repmgr and for replication, and verifies that it is
// the primary. Throws Plan_Error.
Upstream connect_upstream(const Repair_Context& context, Plan& plan);

// For a rewind or a clone, after which this server has the upstream's setting.
void warn_of_lost_checksums(const Host& host, const Upstream& upstream, Plan& plan);

// The directories on this host that take the upstream's data, without the sizes that they need.
Data_Areas find_data_areas(const Host& host, const Upstream& upstream);

// Throws Plan_Error if one of the areas cannot be used. Adds the action that creates spare_home(),
// if that is needed.
Area_Survey check_data_areas(const Host& host, const Upstream& upstream, const Data_Areas& areas,
                             const Keep_Request& request, Plan& plan);

}  // namespace primgr::ops
