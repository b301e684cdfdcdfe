// Finds out whether the server still accepts new clients.

#include <algorithm>
#include <utility>

#include "node/database/database.hpp"

namespace primgr {

namespace {

constexpr Time login_interval = 10s;
constexpr Time look_up_limit = 100ms;  // of the host name, which blocks the refresher

// The errors of resources, of the system, of its files and of PostgreSQL itself, which every client
// meets. The others may concern only primgr's role or database, and so may a limit on connections.
bool is_error_of_server(const std::string& sqlstate) {
  constexpr std::string_view classes[] = {"53", "58", "F0", "XX"};
  return sqlstate != "53300" && std::ranges::contains(classes, sqlstate.substr(0, 2));
}

}  // namespace

// The probe takes neither the last connection from the clients, nor a slot that the survey needs.
// If the number of free connections cannot be read, that must not hide a postmaster that hangs.
bool Database::has_room_for_login_probe() const {
  const std::optional<double>& free = facts_.notes.free_connections;
  return refusal_.empty() && (!free || *free > 1) && pool_.idle() >= 2;
}

// A login that hangs keeps its slot in the pool, so its result stands until the server moves again.
void Database::begin_login_probe(Time now) {
  if (login_due_ == Time::max()) login_due_ = now + login_interval;
  if (now < login_due_ || login_.connection) return;
  // Only another probe can end a problem, and the clients that have queued up meanwhile may take
  // every connection.
  const bool is_wanted = !facts_.login_problem.empty() || has_room_for_login_probe();
  if (!is_wanted || !pool_.reserve()) return;
  login_due_ = now + login_interval;
  login_ = {Phase::idle, pulse, now, now + settings_.db_timeout};
  connect(login_, look_up_limit);
  if (!login_.connection) pool_.discard(nullptr);
}

void Database::advance_login_probe(Time now) {
  while (login_.connection && PQstatus(login_.connection) != CONNECTION_BAD) {
    pollfd ready{PQsocket(login_.connection), login_.events, 0};
    if (::poll(&ready, 1, 0) <= 0) {
      if (now < login_.deadline) return;
      return end_login_probe(
          {"new clients hang, because the postmaster does not answer", Cause::silent});
    }
    const auto next = PQconnectPoll(login_.connection);
    if (next == PGRES_POLLING_OK) return end_login_probe({});
    login_.events = next == PGRES_POLLING_READING ? POLLIN : POLLOUT;
    if (next == PGRES_POLLING_READING) login_.contacted = true;
  }
  if (!login_.connection) return;
  std::string message = PQerrorMessage(login_.connection);
  const std::set<std::string> sqlstates = take_sqlstates(message);
  if (sqlstates.contains("57P03")) {
    return end_login_probe(
        {"new clients are refused, because PostgreSQL is shutting down", Cause::stopping});
  }
  // A postmaster that cannot fork sends no SQLSTATE, and neither does a backend that dies. Over
  // TCP, the same may mean that primgr does not trust the server's certificate.
  const bool has_no_backend = sqlstates.empty() && login_.contacted &&
                              *PQhost(login_.connection) == '/' &&
                              !wants_password(login_.connection);
  if (has_no_backend || std::ranges::any_of(sqlstates, is_error_of_server)) {
    return end_login_probe(
        {"new clients are refused, because the server cannot start a session (its log says why)",
         Cause::refused});
  }
  // A limit on connections is no lasting refusal: primgr's open sessions count against it.
  if (sqlstates.contains("53300") || !login_.contacted) return end_login_probe({});
  const bool tries_next_user = sqlstates.contains("28000") || wants_password(login_.connection);
  end_refused_login_probe(tries_next_user, now);
}

// The refusal is reported only when the other users have failed too, as a new session would try
// them.
void Database::end_refused_login_probe(bool tries_next_user, Time now) {
  const std::size_t refused = refused_users_ + 1;
  const bool is_final = !tries_next_user || refused > settings_.other_users.size();
  const bool was_refused = facts_.refuses_own_login;
  end_login_probe({});
  facts_.refuses_own_login = facts_.reachable && (is_final || was_refused);
  if (is_final) return;
  refused_users_ = refused;
  login_due_ = now;
}

void Database::end_login_probe(Reason problem) {
  pool_.discard(std::exchange(login_.connection, nullptr));
  login_.phase = Phase::idle;
  refused_users_ = 0;
  facts_.refuses_own_login = false;
  if (facts_.reachable) facts_.login_problem = std::move(problem);
}

}  // namespace primgr
