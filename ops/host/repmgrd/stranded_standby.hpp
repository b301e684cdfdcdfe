// Standbys and witnesses that a failover leaves behind, because no repmgrd makes them follow.
//
// Call these as the server's owner. They need only inspect_configuration() and repmgrd's
// environment, and leave a host alone on which a repair is running. Each returns what it has done,
// as sentences; empty: nothing. They throw std::runtime_error if the host cannot be inspected.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Does what repmgrd would do if it could: runs follow_command if another standby has been
// promoted, and is the only server that accepts writes. A repmgrd that an operator has stopped gets
// no such help.
std::string follow_without_repmgrd(const Host& host, const Login& own);

// The same for a witness, which follows by being registered again. Does nothing unless the notice
// names that promoted standby. repmgrd would wait for the old primary for ever, and copy no more
// rows, so it is killed. Its unit starts it again; otherwise --status reports that it is down.
std::string register_witness(const Host& host, const Login& own, int notice);

// A cascading standby learns of a new timeline from its upstream alone. If it has a partial record
// of the old one, PostgreSQL may panic (ops/host/actions/partial_record.hpp), and a new start gets
// past that. So this starts a standby that has crashed just after it received a timeline history
// file.
std::string start_after_timeline_switch(const Host& host);

}  // namespace primgr::ops
