// The requirements on what the role primgr finds in the database: its privileges and the cluster
// key. Their rows are in primgr_requirements.cpp.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// Whether that database has all that deploy/primgr.sql creates. Throws std::runtime_error.
bool has_complete_role(const Host& host, const Login& superuser);

void compare_database_role(const Inputs& inputs, Plan& plan);
void compare_cluster_key(const Inputs& inputs, Plan& plan);
void compare_key_encryption(const Inputs& inputs, Plan& plan);

}  // namespace primgr::ops
