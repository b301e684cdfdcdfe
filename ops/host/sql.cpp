#include "ops/host/sql.hpp"

#include <libpq-fe.h>

#include <memory>
#include <stdexcept>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

using Connection = std::unique_ptr<PGconn, decltype(&PQfinish)>;
using Result = std::unique_ptr<PGresult, decltype(&PQclear)>;

// These override what ALTER DATABASE or ALTER ROLE have set.
constexpr const char* session_settings =
    "SET search_path = pg_catalog, pg_temp; SET default_transaction_read_only = off; "
    "SET standard_conforming_strings = on; SET jit = off";

// Calls PQconnectdbParams() or PQpingParams().
template <class Function>
auto call_with(Conninfo_Values values, Function function) {
  values.insert({{"connect_timeout", "3"}, {"fallback_application_name", "primgr command"}});
  std::vector<const char*> keywords, settings;
  for (const auto& [keyword, value] : values) {
    keywords.push_back(keyword.c_str());
    settings.push_back(value.c_str());
  }
  keywords.push_back(nullptr);
  settings.push_back(nullptr);
  return function(keywords.data(), settings.data(), 0);
}

Rows execute(PGconn* connection, const std::string& sql, const Strings& parameters = {}) {
  std::vector<const char*> values;
  for (const std::string& parameter : parameters) values.push_back(parameter.c_str());
  const Result result(values.empty()
                          ? PQexec(connection, sql.c_str())
                          : PQexecParams(connection, sql.c_str(), static_cast<int>(values.size()),
                                         nullptr, values.data(), nullptr, nullptr, 0),
                      PQclear);
  const ExecStatusType status = PQresultStatus(result.get());
  if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK && status != PGRES_EMPTY_QUERY) {
    // The other fields may quote a parameter, which may be a secret.
    const char* const message = PQresultErrorField(result.get(), PG_DIAG_MESSAGE_PRIMARY);
    throw std::runtime_error(message ? message : PQerrorMessage(connection));
  }
  Rows rows(static_cast<std::size_t>(PQntuples(result.get())));
  for (std::size_t row = 0; row < rows.size(); ++row) {
    for (int column = 0; column < PQnfields(result.get()); ++column) {
      rows[row].emplace_back(PQgetvalue(result.get(), static_cast<int>(row), column));
    }
  }
  return rows;
}

Rows execute_script(PGconn* connection, std::string script) {
  constexpr std::string_view gexec = "\\gexec";
  for (std::size_t at; (at = script.find(gexec)) != script.npos;) {
    for (const Strings& row : execute(connection, script.substr(0, at))) {
      for (const std::string& statement : row) execute(connection, statement);
    }
    script.erase(0, at + gexec.size());
  }
  return execute(connection, script);
}

// Runs in the child. Returns the error of the query, the number of columns, and the values. Throws
// std::runtime_error if the login fails.
Strings answer_query(const Query& query, Time limit) {
  const Time began = boottime();
  const Connection connection(call_with(query.login.conninfo, PQconnectdbParams), PQfinish);
  if (PQstatus(connection.get()) != CONNECTION_OK) {
    throw std::runtime_error(PQerrorMessage(connection.get()));
  }
  Rows rows;
  try {
    if (!query.sql.empty()) {
      // The replication protocol has no SQL. A server that waits for a lock does not notice that
      // this process has ended, so it must give up first.
      const Time left = limit - (boottime() - began) - std::min<Time>(limit / 5, 1s);
      const auto timeout = std::max<Time>(left, 1ms) / 1ms;
      if (!query.login.conninfo.contains("replication")) {
        execute(connection.get(),
                session_settings + ("; SET statement_timeout = " + std::to_string(timeout)));
      }
      rows = query.parameters.empty() ? execute_script(connection.get(), query.sql)
                                      : execute(connection.get(), query.sql, query.parameters);
    }
  } catch (const std::runtime_error& error) {
    return {error.what(), "0"};
  }
  Strings answer = {"", std::to_string(rows.empty() ? 0 : rows.front().size())};
  for (const Strings& row : rows) answer.insert(answer.end(), row.begin(), row.end());
  return answer;
}

Query_Result read_answer(const Call_Result& answer) {
  const Strings& values = answer.values;
  if (values.size() < 2) return {false, one_line(answer.error)};
  Query_Result result{true, one_line(values[0])};
  const std::ptrdiff_t columns = whole_number(values[1]).value_or(0);
  for (auto row = values.begin() + 2; columns > 0 && values.end() - row >= columns;
       row += columns) {
    result.rows.emplace_back(row, row + columns);
  }
  return result;
}

// The login must outlive the call.
Call ping_call(const Login& login) {
  const auto ping = [&login] {
    Conninfo_Values values = login.conninfo;
    values["connect_timeout"] = "2";
    return Strings{std::to_string(call_with(values, PQpingParams))};
  };
  return {login.user, ping, login.environment};
}

Ping read_ping(const Call_Result& result) {
  const auto is = [&](PGPing ping) { return result.values == Strings{std::to_string(ping)}; };
  if (is(PQPING_OK)) return Ping::accepts;
  return is(PQPING_REJECT) ? Ping::rejects : Ping::no_answer;
}

}  // namespace

std::vector<Query_Result> run_queries(const std::vector<Query>& queries, Time limit) {
  std::vector<Call> calls;
  for (const Query& query : queries) {
    calls.push_back({query.login.user, [&query, limit] { return answer_query(query, limit); },
                     query.login.environment});
  }
  std::vector<Query_Result> results;
  for (const Call_Result& answer : call_all(calls, limit)) results.push_back(read_answer(answer));
  return results;
}

Rows run_query(const Query& query, Time limit) {
  const Query_Result result = run_queries({query}, limit).front();
  if (!result.error.empty()) throw std::runtime_error(result.error);
  return result.rows;
}

std::vector<bool> ping_servers(const std::vector<Login>& logins) {
  std::vector<Call> calls;
  for (const Login& login : logins) calls.push_back(ping_call(login));
  std::vector<bool> answers;
  for (const Call_Result& result : call_all(calls))
    answers.push_back(read_ping(result) == Ping::accepts);
  return answers;
}

Ping ping_server(const Login& login, Time limit) {
  return read_ping(call_all({ping_call(login)}, limit).front());
}

std::string quote_literal(const std::string& text) {
  const std::string quoted = "'" + joined(split(text, '\''), "''") + "'";
  return text.find('\\') == text.npos ? quoted : "E" + joined(split(quoted, '\\'), "\\\\");
}

}  // namespace primgr::ops
