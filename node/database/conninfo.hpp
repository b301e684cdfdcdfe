// libpq connection strings: parsing, checking, and printing without secrets.

#pragma once

#include <expected>
#include <map>
#include <string>
#include <string_view>

#include "node/rules/model.hpp"

namespace primgr {

// The version of libpq that is linked in: "17.6".
std::string libpq_version();

// The values of a connection, by the keywords of libpq.
using Conninfo_Values = std::map<std::string, std::string>;

// The values in a connection string; none if libpq cannot read it.
Conninfo_Values conninfo_values(const std::string& conninfo);

// What libpq would connect with: the values of the string, its service, the environment, and the
// defaults. Connects to nothing. The error is libpq's reason for refusing one of them. `user`:
// the default user; null: that of this process.
std::expected<Conninfo_Values, std::string> connection_values(const std::string& conninfo,
                                                              const char* user = nullptr);

// Whether a value of `host` is a host that TCP reaches: not empty, no socket folder, no socket in
// the abstract namespace.
bool is_tcp_host(std::string_view host);

// A node with the host, hostaddr, port, limits and reached_by that a connection string has. `host`
// has the hosts that TCP reaches, as libpq uses them; a certificate must be for that name. Without
// `host` in the string, it is its `hostaddr`. It is empty if there is none, if there is an @ (it
// may be part of a password), or if the string cannot be parsed. `reached_by` is empty if an @ is
// in it.
Node conninfo_host(const std::string& conninfo);

// How primgr logs in to the server that `conninfo` means, from the server's own host: over its Unix
// socket. `place`: its server_place(), if that is known.
std::string local_conninfo(const std::string& conninfo, const Conninfo_Values& place = {});

// What primgr appends to that if it has no configuration file, so that libpq sends no password.
const char* no_password_option();

// Where the server of that data directory listens, by its postmaster.pid: `host` and `port`. Empty
// if it does not run, or if this user may not read that.
Conninfo_Values server_place(const std::string& data_directory);

// Checks a connection string, and returns it unchanged. Throws Input_Error if libpq cannot parse
// it, or would refuse one of its values or those of its service and the environment when it
// connects. The text of Input_Error quotes no part of a password.
std::string parse_conninfo(const std::string& text);

// Whether a server answers there, even if it refuses this user: PQping() of libpq. False while it
// is starting or stopping. Blocks, 2 s at most for each address.
bool is_server_up(const std::string& conninfo);

// The connection string as keywords and values, with ******** for each secret. Empty if it cannot
// be parsed. `secrets_left_out`: leaves the secrets out instead, so that libpq looks for them
// elsewhere.
std::string print_conninfo(const std::string& conninfo, bool secrets_left_out = false);

}  // namespace primgr
