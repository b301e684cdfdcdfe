#include "ops/setup/repmgr_grants.hpp"

#include "base/text.hpp"
#include "ops/host/inspection/privileges.hpp"

namespace primgr::ops {

namespace {

std::string repmgrs_role(const Host& host) {
  const std::string role = conninfo_values(host.repmgr.conf.conninfo)["user"];
  return role.empty() ? host.postgres.owner.name : role;
}

// Privileges are replicated, so every node knows them, and only the primary can change them.
void add_grant(const Inputs& inputs, const std::string& description, const std::string& privilege,
               Plan& plan) {
  const std::string role = joined(split(repmgrs_role(inputs.host), '"'), "\"\"");
  Task task{.description = description,
            .commands = {psql_command(inputs.host, "GRANT " + privilege + " TO \"" + role + "\"")}};
  if (const Registered_Node* primary = inputs.primary()) task.nodes = {primary->name};
  plan.add(std::move(task));
}

void require_functions(const Inputs& inputs, const Strings& functions,
                       const std::string& consequence, Plan& plan) {
  const Strings denied = find_denied_functions(inputs.host, inputs.database().superuser,
                                               repmgrs_role(inputs.host), functions);
  if (denied.empty()) return;
  add_grant(inputs, consequence + ", because repmgr's role lacks a privilege.",
            "EXECUTE ON FUNCTION pg_catalog." + joined(denied, ", pg_catalog."), plan);
}

}  // namespace

void require_rewind_privileges(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  require_functions(inputs, rewind_functions(),
                    "An old primary could not be rewound, and would have to be cloned", plan);
  if (host.postgres.version < 15 ||
      may_run_checkpoint(host, inputs.database().superuser, repmgrs_role(host))) {
    return;
  }
  add_grant(inputs,
            "A rejoin may have to wait some minutes for a checkpoint, because repmgr's role lacks "
            "the privilege to run one.",
            "pg_checkpoint", plan);
}

void require_follow_privileges(const Inputs& inputs, Plan& plan) {
  require_functions(inputs, partial_record_functions(),
                    "A standby could not follow after a failure in the middle of a WAL record",
                    plan);
}

}  // namespace primgr::ops
