// The parts of inspect_host(), in the order in which it calls them. Each fills in its part of the
// host from the parts before it.

#pragma once

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Finds and reads repmgr.conf, and with it the server's owner and data directory.
void inspect_repmgr_conf(Host& host);
void inspect_postgres(Host& host);
void inspect_data_directory(Host& host);
void inspect_repmgr_programs(Host& host);
void inspect_agent(Host& host);
void inspect_repmgrd(Host& host);

}  // namespace primgr::ops
