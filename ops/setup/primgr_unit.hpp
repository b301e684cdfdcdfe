// The systemd units of primgr, which are all derived from deploy/primgr.service.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Where the unit is on a host without a package: primgr.service, or primgr@.service.
std::string unit_path(const Agent& agent);
std::string unit_text(const Agent& agent, const std::string& user = primgr_name);

// Where `make install` puts the unit.
std::string make_install_unit_path(const Agent& agent);

// The directory for drop-ins of this cluster's unit.
std::string drop_in_directory(const Agent& agent);

// Whether the unit reads the agent's configuration file without a drop-in.
bool has_usual_config(const Agent& agent);

// A drop-in that starts the daemon with the agent's configuration file, and with those arguments.
// They must be words that mean nothing to systemd.
std::string arguments_drop_in(const Agent& agent, const Strings& arguments);

// The value of event_notification_command that makes this cluster's daemon query its database.
std::string look_command(const Host& host, const std::string& program);

}  // namespace primgr::ops
