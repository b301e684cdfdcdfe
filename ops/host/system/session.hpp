// A session with a server, in this process. Use it only as the operating system user of its login;
// ops/host/system/sql.hpp does that for a single query.
//
// Whoever can change an object of repmgr decides what code runs when that object is used. SET ROLE
// is no protection, because that code can reset it. So a superuser's session uses these objects
// only while nobody but superusers can change them. Otherwise the session is replaced by one of the
// role with which repmgrd itself uses them.

#pragma once

#include <functional>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>

#include "ops/host/system/sql.hpp"

struct pg_conn;

namespace primgr::ops {

struct Login_Error : std::runtime_error {
  using std::runtime_error::runtime_error;
};

class Session {
 public:
  // Logs in. `timeout` returns the statement_timeout, and is called after each login. Throws
  // Login_Error.
  Session(Login login, std::function<Time()> timeout);

  // Returns the rows of the last statement. The query's own login is ignored. `patience` limits the
  // wait for each answer. Throws Login_Error if no substitute can log in, and std::runtime_error
  // with the server's message. The session must not be used after that.
  Rows run(const Query& query, Time patience);

  // Whether the server has closed it. Does not wait.
  bool has_ended() const;

 private:
  void log_in(Login login);
  void prepare(Time patience);
  void drop_privileges();

  Login login_;
  std::function<Time()> timeout_;
  std::unique_ptr<pg_conn, void (*)(pg_conn*)> connection_;
  bool is_prepared_ = false;
};

// Whether the SQL names an object in the schema repmgr outside of comments, string constants in
// single quotes, and quoted names. A cast such as 'repmgr.nodes'::regclass only reads the catalog.
bool names_repmgr_object(std::string_view sql);

// ping_server() without a child process.
Ping ping_in_this_process(const Login& login);

}  // namespace primgr::ops
