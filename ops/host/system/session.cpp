#include "ops/host/system/session.hpp"

#include <libpq-fe.h>
#include <poll.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

using Result = std::unique_ptr<PGresult, decltype(&PQclear)>;

// These override what ALTER DATABASE or ALTER ROLE have set.
constexpr const char* session_settings =
    "SET search_path = pg_catalog, pg_temp; SET default_transaction_read_only = off; "
    "SET standard_conforming_strings = on; SET jit = off";

// $1: the role that has logged in, which settings cannot disguise as they can session_user. The
// authors are those who can replace an object of repmgr, overload a function, or add a trigger.
constexpr const char* may_use_repmgr_sql = R"(
WITH schema AS (SELECT * FROM pg_namespace WHERE oid = 'repmgr'::regnamespace),
objects AS (SELECT objid AS oid FROM pg_depend
            WHERE refclassid = 'pg_namespace'::regclass AND refobjid = 'repmgr'::regnamespace),
authors (oid) AS (
  SELECT nspowner FROM schema
  UNION SELECT grantee FROM schema, aclexplode(nspacl) WHERE privilege_type = 'CREATE'
  UNION SELECT extowner FROM pg_extension JOIN objects USING (oid)
  UNION SELECT proowner FROM pg_proc JOIN objects USING (oid)
  UNION SELECT relowner FROM pg_class JOIN objects USING (oid)
  UNION SELECT grantee FROM pg_class JOIN objects USING (oid), aclexplode(relacl)
        WHERE privilege_type = 'TRIGGER')
SELECT EXISTS (SELECT FROM pg_roles WHERE rolname = $1::name AND NOT rolsuper)
  OR NOT EXISTS (SELECT FROM authors LEFT JOIN pg_roles USING (oid) WHERE rolsuper IS NOT TRUE))";

// Sets variables for as long as it exists. libpq takes some settings from nowhere else.
class Scoped_Environment {
 public:
  explicit Scoped_Environment(const Environment& variables) {
    for (const auto& [name, value] : variables) {
      const char* const present = getenv(name.c_str());
      former_[name] = present ? std::optional<std::string>(present) : std::nullopt;
      setenv(name.c_str(), value.c_str(), 1);
    }
  }
  Scoped_Environment(const Scoped_Environment&) = delete;
  Scoped_Environment& operator=(const Scoped_Environment&) = delete;
  ~Scoped_Environment() {
    for (const auto& [name, value] : former_) {
      if (value) {
        setenv(name.c_str(), value->c_str(), 1);
      } else {
        unsetenv(name.c_str());
      }
    }
  }

 private:
  std::map<std::string, std::optional<std::string>> former_;
};

// Calls PQconnectdbParams() or PQpingParams().
template <class Function>
auto call_with(Login login, Function function) {
  login.conninfo.insert(
      {{"connect_timeout", "3"}, {"fallback_application_name", "primgr command"}});
  std::vector<const char*> keywords, settings;
  for (const auto& [keyword, value] : login.conninfo) {
    keywords.push_back(keyword.c_str());
    settings.push_back(value.c_str());
  }
  keywords.push_back(nullptr);
  settings.push_back(nullptr);
  const Scoped_Environment environment(login.environment);
  return function(keywords.data(), settings.data(), 0);
}

bool await_input(const PGconn* connection, Time limit) {
  pollfd readable{PQsocket(connection), POLLIN, 0};
  return poll(&readable, 1, static_cast<int>(limit / 1ms)) > 0;
}

// The result of the last statement. Throws std::runtime_error at the first error.
Result await_result(PGconn* connection, Time patience) {
  const Time end = boottime() + patience;
  for (Result last(nullptr, PQclear);;) {
    while (PQisBusy(connection) != 0) {
      if (boottime() > end) throw std::runtime_error("it did not finish in time");
      if (await_input(connection, 1s) && PQconsumeInput(connection) == 0)
        throw std::runtime_error(PQerrorMessage(connection));
    }
    Result result(PQgetResult(connection), PQclear);
    if (!result) return last;
    const ExecStatusType status = PQresultStatus(result.get());
    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK && status != PGRES_EMPTY_QUERY) {
      // The other fields may quote a parameter, which may be a secret.
      const char* const message = PQresultErrorField(result.get(), PG_DIAG_MESSAGE_PRIMARY);
      throw std::runtime_error(message ? message : PQerrorMessage(connection));
    }
    last = std::move(result);
  }
}

Rows execute(PGconn* connection, Time patience, const std::string& sql,
             const Strings& parameters = {}) {
  std::vector<const char*> values;
  for (const std::string& parameter : parameters) values.push_back(parameter.c_str());
  const int is_sent =
      values.empty() ? PQsendQuery(connection, sql.c_str())
                     : PQsendQueryParams(connection, sql.c_str(), static_cast<int>(values.size()),
                                         nullptr, values.data(), nullptr, nullptr, 0);
  if (is_sent == 0) throw std::runtime_error(PQerrorMessage(connection));
  const Result result = await_result(connection, patience);
  Rows rows(static_cast<std::size_t>(PQntuples(result.get())));
  for (std::size_t row = 0; row < rows.size(); ++row) {
    for (int column = 0; column < PQnfields(result.get()); ++column) {
      rows[row].emplace_back(PQgetvalue(result.get(), static_cast<int>(row), column));
    }
  }
  return rows;
}

Rows execute_script(PGconn* connection, Time patience, std::string script) {
  constexpr std::string_view gexec = "\\gexec";
  for (std::size_t at = 0; (at = script.find(gexec)) != script.npos;) {
    for (const Strings& row : execute(connection, patience, script.substr(0, at))) {
      for (const std::string& statement : row) execute(connection, patience, statement);
    }
    script.erase(0, at + gexec.size());
  }
  return execute(connection, patience, script);
}

}  // namespace

Session::Session(Login login, std::function<Time()> timeout)
    : timeout_(std::move(timeout)), connection_(nullptr, PQfinish) {
  log_in(std::move(login));
}

Rows Session::run(const Query& query, Time patience) {
  prepare(patience);
  if (!login_.has_repmgrs_role && !query.only_defines && names_repmgr_object(query.sql)) {
    const Strings role = {PQuser(connection_.get())};
    if (execute(connection_.get(), patience, may_use_repmgr_sql, role) != Rows{{"t"}}) {
      drop_privileges();
      prepare(patience);
    }
  }
  return query.parameters.empty()
             ? execute_script(connection_.get(), patience, query.sql)
             : execute(connection_.get(), patience, query.sql, query.parameters);
}

// The server sends a message before it closes the connection.
bool Session::has_ended() const {
  while (await_input(connection_.get(), 0s)) {
    if (PQconsumeInput(connection_.get()) == 0) return true;
  }
  return PQstatus(connection_.get()) != CONNECTION_OK;
}

void Session::log_in(Login login) {
  connection_.reset();
  connection_.reset(call_with(login, PQconnectdbParams));
  if (PQstatus(connection_.get()) != CONNECTION_OK)
    throw Login_Error(PQerrorMessage(connection_.get()));
  PQsetNoticeProcessor(
      connection_.get(), [](void* /*unused*/, const char* /*notice*/) {}, nullptr);
  login_ = std::move(login);
  is_prepared_ = false;
}

// A session for physical replication has no SQL. With another value of that keyword, which a row of
// repmgr.nodes may have, the session can be an ordinary one.
void Session::prepare(Time patience) {
  const auto replication = login_.conninfo.find("replication");
  const bool is_physical = replication != login_.conninfo.end() && replication->second == "true";
  if (std::exchange(is_prepared_, true) || is_physical) return;
  const auto timeout = std::max<Time>(timeout_(), 1ms) / 1ms;
  execute(connection_.get(), patience,
          session_settings + ("; SET statement_timeout = " + std::to_string(timeout)));
}

void Session::drop_privileges() {
  if (!login_.substitutes) {
    throw std::runtime_error("primgr does not use the objects of repmgr as the superuser " +
                             std::string(PQuser(connection_.get())) +
                             ", because a role that is no superuser can change them. Register "
                             "every node with the role of repmgr.conf");
  }
  std::string first_error;
  for (const Login& substitute : login_.substitutes()) {
    try {
      return log_in(substitute);
    } catch (const Login_Error& error) {
      if (first_error.empty()) first_error = error.what();
    }
  }
  throw Login_Error(
      "a role that is no superuser can change the objects of repmgr, so primgr uses them only with "
      "the conninfo of repmgr.conf, and that login fails: " +
      first_error);
}

bool names_repmgr_object(std::string_view sql) {
  while (!sql.empty() && !sql.starts_with("repmgr.")) {
    const char first = sql.front();
    const std::size_t last = sql.starts_with("--")           ? sql.find('\n')
                             : first == '\'' || first == '"' ? sql.find(first, 1)
                                                             : 0;
    sql.remove_prefix(last == sql.npos ? sql.size() : last + 1);
  }
  return !sql.empty();
}

Ping ping_in_this_process(const Login& login) {
  Login impatient = login;
  impatient.conninfo["connect_timeout"] = "2";
  const PGPing ping = call_with(impatient, PQpingParams);
  if (ping == PQPING_OK) return Ping::accepts;
  return ping == PQPING_REJECT ? Ping::rejects : Ping::no_answer;
}

}  // namespace primgr::ops
