#include "ops/host/repmgrd/recorded_veto.hpp"

#include <stdexcept>

#include "cluster/reports/veto_record.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/repmgrd/repmgrd_memory.hpp"
#include "ops/host/system/files.hpp"

namespace primgr::ops {

void record_veto(const Host& host, const Validation& veto) try {
  if (veto.keeps_record) return;
  const std::string path = veto_path(host.name(), host.agent.config.listen.port);
  Veto_Record record{
      .reason = veto.reason, .cause = veto.cause, .primary_position = veto.primary_position};
  if (!veto.error.empty()) record.reason += " (repmgrd's log there has the error)";
  if (const std::optional<Veto_Record> earlier = read_veto(path)) {
    const auto state = read_repmgrd_state(host, login_by(host, host.repmgr.conf.conninfo));
    if (state && earlier->ago < state->time_without_upstream() && earlier->cause == veto.cause)
      record.lasted = earlier->lasted + earlier->ago;
    if (!record.primary_position)
      record.primary_position = earlier->remembered_position(state ? state->unseen : std::nullopt);
  }
  replace_file(host.postgres.owner, path,
               [&](const std::string&) { return print_veto(record, kernel_boottime()); });
} catch (const std::runtime_error&) {
  // The veto itself must not depend on its record.
}

}  // namespace primgr::ops
