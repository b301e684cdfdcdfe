#include "ops/host/system/sql.hpp"

#include <ranges>
#include <stdexcept>

#include "base/text.hpp"
#include "ops/host/system/session.hpp"

namespace primgr::ops {

namespace {

// Runs in the child. Returns the error of the query, the number of columns, and the values. Throws
// Login_Error.
Strings answer_query(const Query& query, Time limit) {
  // A server that waits for a lock does not notice that this process has ended, so it must give up
  // first.
  const Time end = boottime() + limit - std::min<Time>(limit / 5, 1s);
  Session session(query.login, [end] { return end - boottime(); });
  Rows rows;
  try {
    if (!query.sql.empty()) rows = session.run(query, 2 * limit);
  } catch (const Login_Error&) {
    throw;
  } catch (const std::runtime_error& error) {
    return {error.what(), "0"};
  }
  Strings answer = {"", std::to_string(rows.empty() ? 0 : rows.front().size())};
  for (const Strings& row : rows) answer.append_range(row);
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
    return Strings{std::to_string(static_cast<int>(ping_in_this_process(login)))};
  };
  return {login.user, ping, login.environment};
}

Ping read_ping(const Call_Result& result) {
  const auto number = result.values.empty() ? std::nullopt : whole_number(result.values.front());
  return number ? static_cast<Ping>(*number) : Ping::no_answer;
}

}  // namespace

std::vector<Query_Result> run_queries(const std::vector<Query>& queries, Time limit) {
  std::vector<Call> calls;
  for (const Query& query : queries) {
    calls.push_back({query.login.user, [&query, limit] { return answer_query(query, limit); },
                     query.login.environment});
  }
  return call_all(calls, limit) | std::views::transform(read_answer) |
         std::ranges::to<std::vector>();
}

Rows run_query(const Query& query, Time limit) {
  const Query_Result result = run_queries({query}, limit).front();
  if (!result.error.empty()) throw std::runtime_error(result.error);
  return result.rows;
}

std::vector<bool> ping_servers(const std::vector<Login>& logins) {
  const auto calls = logins | std::views::transform(ping_call) | std::ranges::to<std::vector>();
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
  return !text.contains('\\') ? quoted : "E" + joined(split(quoted, '\\'), "\\\\");
}

}  // namespace primgr::ops
