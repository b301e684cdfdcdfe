// Logins and SQL for the commands of operators. They run in a child process of the login's
// operating system user, so root neither talks to a server nor opens the files that a connection
// string names. Every session has the search_path `pg_catalog, pg_temp`, so no function or operator
// of another role is called. ops/host/system/session.hpp has the rule for the objects of repmgr.

#pragma once

#include <functional>
#include <string>
#include <vector>

#include "node/database/conninfo.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

struct Login {
  User user;
  Conninfo_Values conninfo;  // may contain a password, so it is never shown
  Environment environment = {};
  bool has_repmgrs_role = false;  // it names the same role as the conninfo in repmgr.conf
  // The logins of that role to the same server, in the order in which to try them. It is called as
  // `user`, and only if a statement must not run with this login.
  std::function<std::vector<Login>()> substitutes = {};
  // local_login() has found no superuser's login, perhaps only because the server is stopped.
  bool is_provisional = false;
};

// The values of a row are text. NULL is empty, and a boolean is "t" or "f".
using Rows = std::vector<Strings>;

struct Query {
  Login login;
  // Without parameters it may be a script: several statements, and psql's \gexec. Empty: only logs
  // in.
  std::string sql = {};
  Strings parameters = {};
  bool only_defines = false;  // it neither reads nor calls the objects of repmgr that it names
};

struct Query_Result {
  bool logged_in = false;
  std::string error = {};  // on one line; empty: it succeeded
  Rows rows = {};          // of the last statement
};

// Runs the queries in parallel, each in a session of its own.
std::vector<Query_Result> run_queries(const std::vector<Query>& queries,
                                      Time limit = inspection_limit);

// Runs one query. Throws std::runtime_error with the server's message.
Rows run_query(const Query& query, Time limit = inspection_limit);

// Whether each server accepts connections, whether or not it would accept that login.
std::vector<bool> ping_servers(const std::vector<Login>& logins);

// The same for one server. It rejects connections while it starts, recovers or shuts down.
enum class Ping { accepts, rejects, no_answer };
Ping ping_server(const Login& login, Time limit);

// A string constant of SQL, whatever standard_conforming_strings is.
std::string quote_literal(const std::string& text);

}  // namespace primgr::ops
