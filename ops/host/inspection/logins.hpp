// The logins that --setup and --repair make. All are made as the server's owner.

#pragma once

#include <string>
#include <vector>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// The variables of libpq that repmgrd has, and the operator's password.
Environment repmgr_environment(const Host& host);

// To repmgr's database over a Unix socket: as the role of the server's owner, then as repmgr's.
// Both have substitutes.
std::vector<Login> socket_logins(const Host& host, const Conninfo_Values& socket);

// A superuser's login to repmgr's database, also if the server was started after the inspection.
Login local_login(const Host& host);

// repmgr's login by a conninfo of repmgr.conf or repmgr.nodes.
Login login_by(const Host& host, const std::string& conninfo);

// The login at that address, with the user and the secrets of this node's own conninfo.
Login login_at(const Host& host, const Node& address);

// The same login at another address.
Login redirected(Login login, const Node& address);

// The WAL receiver's login to a node. repmgr builds it from that node's row.
Login replication_login(const Host& host, const std::string& conninfo, const std::string& user);

// Creates a physical slot through a replication_login(). Unlike the SQL function, that needs no
// REPLICATION of repmgr's own role.
Query slot_creation(const Login& replication, const std::string& slot);

// For a program: the connection string without secrets, and the environment that has the password.
std::string conninfo_argument(const Login& login);
Environment environment_of(const Login& login);

}  // namespace primgr::ops
