// The primary that this node is to follow, as this host finds it by logging in there.

#pragma once

#include <optional>
#include <string>

#include "ops/repair/data_files.hpp"
#include "ops/repair/gather.hpp"
#include "ops/repair/repair_plan.hpp"

namespace primgr::ops {

struct Upstream {
  std::string name = {};
  std::string id = {};     // its node_id
  Login login = {};        // to repmgr's database
  Login replication = {};  // as the WAL receiver will log in
  std::string system_identifier = {};
  int version = 0;  // the major version
  int timeline = 0;
  bool lists_this_node = false;  // in repmgr.nodes, under its present name
};

// login_at() the address that the evidence has for that node. Throws Repair_Error if it has none.
Login login_to(const Repair_Context& context, const Node_Status& node);

// Logs in to the node that the repair names, as repmgr and for replication, and verifies that it is
// the primary. Throws Repair_Error.
Upstream connect_upstream(const Repair_Context& context, Repair_Plan& plan);

// The directories on this host that take the upstream's data, with the sizes that they need. Throws
// Repair_Error if one of them cannot be used.
Data_Areas find_data_areas(const Host& host, const Upstream& upstream, Repair_Plan& plan);

// For a program: the connection string without secrets, and the environment that has the password.
std::string conninfo_argument(const Login& login);
Environment environment_of(const Login& login);

}  // namespace primgr::ops
