// What the databases need of the operating system, which replication does not copy: their locales,
// and the libraries of their extensions. A standby that lacks one replays WAL without an error.

#pragma once

#include "ops/setup/requirements.hpp"

namespace primgr::ops {

// Sets Probes::locales from the locales that the databases use. It needs the trial start's result.
void probe_locales(const Host& host, const Strings& used, Probes& probes);

// Logs in to each database, so a rehearsal leaves it out.
Host_Lacks probe_libraries(const Host& host);

// The rows `locales` and `extensions`.
void compare_locales(const Inputs& inputs, Plan& plan);
void compare_extensions(const Inputs& inputs, Plan& plan);

}  // namespace primgr::ops
