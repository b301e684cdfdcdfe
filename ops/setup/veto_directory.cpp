#include "ops/setup/veto_directory.hpp"

#include "base/error.hpp"
#include "base/format.hpp"
#include "cluster/reports/veto_record.hpp"
#include "ops/host/system/units.hpp"

namespace primgr::ops {

namespace {

std::string tmpfiles_path(const Agent& agent) {
  return "/etc/tmpfiles.d/primgr-veto" + (agent.instance.empty() ? "" : "-" + agent.instance) +
         ".conf";
}

}  // namespace

void plan_veto_directory(const Host& host, Plan& plan) {
  if (!host.has_systemd) return;
  const std::string& owner = host.postgres.owner.name;
  if (!is_safe_user_name(owner))
    throw Input_Error("the name of the user \"" + owner + "\" is not safe for systemd");
  const std::string path = tmpfiles_path(host.agent);
  const std::string directory = veto_directory(host.agent.config.listen.port);
  const std::string text = formatted(
      "# Written by primgr. --validate-failover records its last veto here.\nd {} 0755 {} -\n",
      directory, owner);
  const bool is_current = host.file({}, path).text == text;
  const bool is_written = plan.add(Action{
      "Let each boot create the directory for the veto's record", {}, Write_File{path, text}});
  if (!is_written || (is_current && host.file({}, directory).exists)) return;
  plan.add(
      Action{"Create that directory now", {}, Run_Program{{"systemd-tmpfiles", "--create", path}}});
}

void plan_veto_directory_removal(const Host& host, Plan& plan) {
  plan.add(Action{"Stop creating the directory for the veto's record",
                  {},
                  Remove_Path{tmpfiles_path(host.agent)}});
  plan.add(Action{
      "Remove the veto's record", {}, Remove_Path{veto_directory(host.agent.config.listen.port)}});
}

}  // namespace primgr::ops
