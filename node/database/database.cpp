#include "node/database/database.hpp"

#include <sys/socket.h>

#include <algorithm>
#include <iterator>
#include <new>
#include <set>
#include <utility>

#include "base/format.hpp"
#include "base/text.hpp"
#include "node/database/conninfo.hpp"
#include "node/database/server_socket.hpp"

namespace primgr {

namespace {

// How long a query waits for its survey after the pulse, so that both are reported together.
constexpr Time survey_grace = 100ms;

// After the server refused a connection for the survey, the next attempt is made after this time.
// Each attempt is a line in PostgreSQL's log.
constexpr Time connect_interval = 1min;
// The same if the database refuses all of them: repmgr.nodes cannot be read meanwhile.
constexpr Time refusal_interval = 5s;

// How many times an exchange is repeated after a lost connection, or a statement that was blocked
// or must be prepared again.
constexpr int max_retries = 10;

// Another database than that in conninfo: each server has it, and everybody may connect to it.
constexpr std::string_view other_database = "postgres";

// PostgreSQL's manual, appendix A. Messages are in the language of the server.
Cause cause_of(const std::string& sqlstate) {
  if (sqlstate.starts_with("28")) return Cause::login;
  if (sqlstate == "42501") return Cause::right;
  if (sqlstate == "53300") return Cause::connections;
  if (sqlstate == "55P03") return Cause::locked;
  if (sqlstate == "57P03") return Cause::starting;
  const bool is_missing = sqlstate == "3D000" || sqlstate == "3F000" || sqlstate == "42P01" ||
                          sqlstate == "42883";  // database, schema, table, function
  return is_missing ? Cause::missing : Cause::other;
}

// PostgreSQL's error classes 40 (transaction rollback, as by a conflict with recovery), 53
// (insufficient resources) and 57 (operator intervention, which includes statement_timeout), and
// 55P03 (lock_not_available). See PostgreSQL's manual, appendix A.
bool is_blocked(const std::string& sqlstate) {
  return sqlstate.starts_with("40") || sqlstate.starts_with("53") || sqlstate.starts_with("57") ||
         sqlstate == "55P03";
}

// Why an answer has no rows; empty: it has some, or could have.
Reason problem_of(const PGresult* answer) {
  if (!answer) return "the server sent an empty answer";
  if (PQresultStatus(answer) == PGRES_TUPLES_OK) return {};
  const char* sqlstate = PQresultErrorField(answer, PG_DIAG_SQLSTATE);
  const char* message = PQresultErrorField(answer, PG_DIAG_MESSAGE_PRIMARY);
  const std::string text = one_line(message ? message : PQresultErrorMessage(answer));
  if (text.empty()) return "the server reported an error without a message";
  return {text, cause_of(sqlstate ? sqlstate : "")};
}

// PostgreSQL's function that refuses a role which is not there, or has no right to log in. Its
// SQLSTATE is that of pg_hba.conf.
constexpr const char* knows_no_role = "InitializeSessionUserId";

// The error of a connection whose other end is not the backend that answers.
constexpr const char* pooled =
    "conninfo points to a connection pooler, such as PgBouncer, which shares a session between "
    "clients: change conninfo to connect to PostgreSQL directly";

// The keywords of libpq that primgr sets itself, whatever conninfo, its service and the environment
// say. Of the others, libpq refuses what it was not built for (gssencmode=require), db_timeout
// stands for connect_timeout, and all that remain mean what they mean to libpq.
constexpr std::pair<const char*, const char*> own_values[] = {
    {"fallback_application_name", "primgr"},
    {"client_encoding", "UTF8"},
    // Any state of the server is an answer. A server that must be read-write would refuse each
    // session of primgr, since these are read-only.
    {"target_session_attrs", "any"},
    // Several hosts are ways to one server, the best one first.
    {"load_balance_hosts", "disable"},
    {"replication", "false"}};

// The settings of each session, for libpq's `options`. They are sent with the request for the
// connection. So they are in force from its first moment, and override the settings of the server,
// the database and the role.
// - statement_timeout: no statement runs longer than db_timeout. If one connection serves both
//   exchanges, a slow survey must leave time for the pulse.
// - lock_timeout: a statement that waits for a lock fails soon, so that the next survey, with the
//   state of replication, is not late.
// - default_transaction_…: a hot standby refuses serializable transactions, and deferrable ones
//   wait for those of others.
// - row_security: which rows are visible.
// - DateStyle, TimeZone, extra_float_digits: how results are written.
// - exit_on_error: an error would end the session.
// - jit, max_parallel_workers_per_gather: with these, the server could compile each of these small
//   statements, and start a process for it.
// - client_min_messages: nobody reads these messages.
// Not changed: `role`, by which an operator may give rights, and settings that make no difference
// to these statements.
std::string session_options(const Database_Settings& settings) {
  const Time timeout = settings.db_timeout;
  const Time statement = settings.max_connections_in_pool > 1 ? timeout * 9 / 10 : timeout / 2;
  const Time lock = std::min<Time>(500ms, timeout / 2);
  return "-c statement_timeout=" + print_milliseconds(statement) +
         " -c lock_timeout=" + print_milliseconds(lock) +
         " -c default_transaction_isolation=read\\ committed"
         " -c default_transaction_deferrable=off"
         " -c row_security=on -c DateStyle=ISO -c TimeZone=UTC -c extra_float_digits=0"
         " -c exit_on_error=off -c jit=off -c max_parallel_workers_per_gather=0"
         " -c client_min_messages=error";
}

// The statements before the first statement on a new connection, sent with it in one query. They
// set what must not be set earlier:
// - A login event trigger (PostgreSQL 17) may write, and finds its tables by the search_path of
//   the database. If it fails, so does the login. After that, primgr writes nothing, and names mean
//   what they mean to PostgreSQL.
// - Some settings do not exist in each version; as session options they would make such a server
//   refuse the connection.
std::string preparation(const PGconn* connection) {
  constexpr int version_14 = 140000, version_17 = 170000;
  const int version = PQserverVersion(connection);
  return std::string("BEGIN; SET default_transaction_read_only = on;") +
         " SET search_path = pg_catalog, pg_temp;" +
         (version >= version_14 ? " SET idle_session_timeout = 0;" : "") +
         (version >= version_17 ? " SET transaction_timeout = 0;" : "") +
         " PREPARE primgr_pulse AS SELECT pg_catalog.pg_is_in_recovery(); COMMIT; ";
}

// Looks up the host names in `values`, which are those of a connection, and adds their addresses.
// libpq would do it with getaddrinfo(3), which has no time limit. Returns why there is no address
// at all.
std::string resolve_hosts(const Resolve& resolve, Time budget, Conninfo_Values& values) {
  std::vector<std::string> names = split(values["host"], ',');
  std::vector<std::string> addresses = split(values["hostaddr"], ',');
  std::vector<std::string> ports = split(values["port"], ',');
  const std::size_t hosts = std::max(names.size(), addresses.size());
  names.resize(hosts);
  addresses.resize(hosts);
  if (ports.size() < hosts) ports.resize(hosts, ports[0]);
  std::string unresolved;
  std::map<std::string, std::vector<std::string>> used;
  for (std::size_t i = 0; i < hosts; ++i) {
    std::vector<std::string> found = {addresses[i]};
    if (addresses[i].empty() && is_tcp_host(names[i])) {
      found = resolve(names[i], budget / static_cast<int>(hosts));
      if (found.empty()) unresolved = "no address found for " + names[i];
    }
    for (const std::string& address : found) {
      used["host"].push_back(names[i]);
      used["hostaddr"].push_back(address);
      used["port"].push_back(ports[i]);
    }
  }
  if (used.empty()) return unresolved;
  for (const auto& [keyword, list] : used) values[keyword] = joined(list, ",");
  return {};
}

// Whether a server that serves sessions has refused this one. Not so in these classes of SQLSTATE:
// 08 is a failed protocol, as with a pooler; 57 is a server that is starting or shutting down; 58,
// F0 and XX are errors of the system and of its files, which make a server useless.
bool is_refusal(const std::set<std::string>& sqlstates) {
  return !sqlstates.empty() && std::ranges::none_of(sqlstates, [](const std::string& sqlstate) {
    constexpr std::string_view others = "08 57 58 F0 XX";
    return others.contains(sqlstate.substr(0, 2));
  });
}

// After the first login, the socket is known to be the right one.
Reason describe_missing_socket(const std::string& directory, const std::string& port,
                               const Database_Settings& settings, bool has_logged_in) {
  const bool is_guessed = !settings.data_directory.empty();
  std::string other = has_logged_in ? "" : describe_other_socket(directory, port, is_guessed);
  if (!other.empty()) return {std::move(other), Cause::other_socket};
  return {"PostgreSQL is not running: no server is listening in " + directory + ", port " + port,
          Cause::stopped};
}

// libpq's message would blame a requirement that the operator has not made.
bool sends_no_password(const Database_Settings& settings) {
  return settings.conninfo.ends_with(no_password_option());
}

}  // namespace

// If no connection can be opened, only libpq's verbose message has the SQLSTATE: "FATAL:  57P03:
// the database system is starting up", and a line "LOCATION:  …" with the function that says so.
// Returns the SQLSTATEs in `message`, and knows_no_role if it is that, and changes `message` to
// what libpq has without being verbose.
std::set<std::string> Database::take_sqlstates(std::string& message) {
  std::set<std::string> states;
  std::string plain;
  for (std::string& line : split(message, '\n')) {
    if (line.starts_with("LOCATION:  ")) {
      if (line.contains(knows_no_role)) states.insert(knows_no_role);
      continue;
    }
    const auto at = line.find(":  ");
    if (at != line.npos && line.size() > at + 10 && line.compare(at + 8, 2, ": ") == 0) {
      states.insert(line.substr(at + 3, 5));
      line.erase(at + 3, 7);
    }
    plain += line + "\n";
  }
  message = std::move(plain);
  return states;
}

// PostgreSQL refuses logins with the same SQLSTATE while it starts and while it stops. But a
// shutdown begins by terminating the sessions, and is done by the same postmaster.
void Database::note_termination(const PGresult* error) {
  const char* sqlstate = PQresultErrorField(error, PG_DIAG_SQLSTATE);
  if (!sqlstate || sqlstate != std::string_view("57P01")) return;
  was_terminated_ = true;
  // The death of the postmaster and an immediate shutdown have the same SQLSTATE, and other
  // sources.
  const char* source = PQresultErrorField(error, PG_DIAG_SOURCE_FUNCTION);
  if (source && source == std::string_view("ProcessInterrupts")) was_shut_down_ = true;
}

void Database::note_end(const Exchange& exchange) {
  Server_End& end = down_.notes.end = {was_shut_down_};
  end.has_crashed = !was_shut_down_ && exchange.gone;
  if (!end.has_crashed) return;
  for (const Time crash : crashes_) end.earlier_crashes.push_back(exchange.asked_at - crash);
  crashes_.insert(crashes_.begin(), exchange.asked_at);
  if (crashes_.size() > 2) crashes_.pop_back();
}

Database::Database(Database_Settings settings, Resolve resolve, Logger log,
                   std::function<void(std::vector<std::string>)> use_keys)
    : settings_(std::move(settings)),
      resolve_(std::move(resolve)),
      log_(std::move(log)),
      use_keys_(std::move(use_keys)),
      pool_(settings_.max_connections_in_pool) {}

void Database::close() {
  for (Exchange* exchange : {&pulse_, &survey_, &login_}) {
    // The pool closes the socket at once, so only statement_timeout ends a running statement.
    if (exchange->connection) pool_.discard(exchange->connection);
    *exchange = {};
  }
  pool_.close();
  looking_ = false;
}

void Database::begin(Time now, bool urgent) {
  looking_ = true;
  urgent_ = urgent;
  no_slot_ = false;
  pulse_ = {Phase::waiting, pulse, now, now + settings_.db_timeout};
  if (!refusal_.empty() && now >= own_due_) {  // a new connection tries its own database first
    while (PGconn* connection = pool_.take()) pool_.discard(connection);
  }
  if (!take_idle(pulse_)) return;
  // If the server hung right after its last answer, this must be noticed db_timeout after that
  // answer, not a refresh_interval later. But each query has at least half of db_timeout.
  pulse_.deadline = std::max(answered_at_ + settings_.db_timeout, now + settings_.db_timeout / 2);
}

std::optional<Facts> Database::advance(Time now) {
  advance_login_probe(now);
  bool surveyed = false;
  for (bool again = true; again;) {
    again = pulse_.phase != Phase::idle && advance(pulse_, now);
    if (again && pulse_.connection) {  // it was answered
      answered_at_ = now;
      if (survey_.phase == Phase::idle) {
        survey_ = {Phase::waiting, schema, now, now + settings_.db_timeout};
      }
      // The survey takes a connection before the pulse returns its own, so that the survey opens a
      // second one if it may. The first survey uses that of the pulse, which saves a login.
      if (survey_.phase == Phase::waiting && !first_survey_ && !take_idle(survey_)) {
        open(survey_, now);
      }
      give_back(std::exchange(pulse_.connection, nullptr));
    }
    if (survey_.phase != Phase::idle && advance(survey_, now)) {
      surveyed = true;
      first_survey_ = false;
      if (survey_.connection) {
        survey_hung_ = false;
        give_back(std::exchange(survey_.connection, nullptr));
      }
      begin_login_probe(now);
      again = again || pulse_.phase == Phase::waiting;
    }
  }
  if (!looking_) return surveyed && facts_.reachable ? std::optional(facts()) : std::nullopt;
  if (pulse_.phase != Phase::idle) return std::nullopt;
  // Waits for the state of replication, but not for a list of nodes that was blocked before.
  const bool survey_may_come =
      facts_.reachable && survey_.phase != Phase::idle &&
      (facts_.blocked.empty() || facts_.replication.asked_at < survey_.asked_at);
  if (survey_may_come && now < survey_awaited_until()) return std::nullopt;
  looking_ = false;
  return facts();
}

// A primary that has restarted may have lost WAL, and must not ask for votes with the position of
// the previous server. So its survey is awaited until that is read, or until the survey fails.
Time Database::survey_awaited_until() const {
  const bool has_previous_wal = !facts_.in_recovery && facts_.replication.asked_at < gone_at_;
  return has_previous_wal ? Time::max() : answered_at_ + survey_grace;
}

bool Database::look_needed() {
  const bool lost = pool_.discard_lost();
  pool_.reap_closed();
  return lost || (no_slot_ && pool_.open() < settings_.max_connections_in_pool);
}

Time Database::deadline() const {
  const bool waits_for_survey = looking_ && pulse_.phase == Phase::idle;
  Time earliest = waits_for_survey ? survey_awaited_until() : Time::max();
  for (const Exchange* exchange : {&pulse_, &survey_, &login_}) {
    if (exchange->phase != Phase::idle) earliest = std::min(earliest, exchange->deadline);
  }
  return earliest;
}

void Database::add_pollfds(std::vector<pollfd>& pollfds) const {
  // Without a connection it is -1, which poll(2) ignores.
  for (const auto& e : {&pulse_, &survey_, &login_})
    pollfds.push_back({PQsocket(e->connection), e->events, 0});
  pool_.add_pollfds(pollfds);
}

Facts Database::facts() const {
  if (!facts_.reachable) return down_;
  Facts facts = facts_;
  if (facts.nodes_known) return facts;
  facts.nodes_pending = facts.problem.empty() && facts.blocked.empty();
  if (!facts.blocked.empty()) {
    facts.problem = {"it is blocked, and no earlier copy exists: " + facts.blocked,
                     facts.blocked.cause()};
  }
  return facts;
}

pid_t Database::listener_of(const PGconn* connection) {
  ucred peer{};
  socklen_t size = sizeof peer;
  const int result = getsockopt(PQsocket(connection), SOL_SOCKET, SO_PEERCRED, &peer, &size);
  return result == 0 && peer.pid > 0 ? peer.pid : 0;
}

// Puts a connection back that works. One to another database ends when its own one lets primgr in.
void Database::give_back(PGconn* connection) {
  if (std::exchange(renew_, false)) {
    while (PGconn* idle = pool_.take()) pool_.discard(idle);
    return pool_.discard(connection);
  }
  if (refusal_.empty() && PQdb(connection) != own_database_) return pool_.discard(connection);
  pool_.put(connection);
}

// Takes an idle connection for the exchange; false if there is none that it may use.
bool Database::take_idle(Exchange& exchange) {
  // One connection is reserved for the pulse, so that a delay of the survey cannot delay the pulse.
  // Both share a connection if only one is allowed, and for the first survey. They also share it if
  // the server refuses a second one and the last survey did not hang.
  const bool refused = !survey_connect_error_.empty() || !refusal_.empty();
  const bool shares =
      settings_.max_connections_in_pool == 1 || first_survey_ || (refused && !survey_hung_);
  if (&exchange == &survey_ && !pulse_.connection && pool_.idle() < 2 && !shares) return false;
  exchange.connection = pool_.take();
  if (!exchange.connection) return false;
  exchange.prepared = true;
  send(exchange);
  return true;
}

// Starts to open a connection; false if that fails or failed before, or if there is no free slot.
bool Database::open(Exchange& exchange, Time now) {
  if (!exchange.connect_error.empty()) return false;
  const bool is_survey = &exchange == &survey_;
  if (is_survey && !survey_connect_error_.empty() && now < survey_connect_due_) return false;
  pool_.reap_closed();
  // The survey must leave a slot for the pulse.
  if (!pool_.reserve(is_survey && looking_ && !pulse_.connection ? 1 : 0)) return false;
  connect(exchange, exchange.deadline - now);
  if (!exchange.connection) pool_.discard(nullptr);
  return exchange.connection != nullptr;
}

// Takes or opens a connection. True when the exchange has one or has failed; false: try again
// later. REQUIRES: Phase::waiting.
bool Database::get_connection(Exchange& exchange, Time now) {
  if (take_idle(exchange) || open(exchange, now)) return true;
  const bool is_pulse = &exchange == &pulse_;
  const bool failed = !exchange.connect_error.empty();
  // The connection of the other exchange may become idle in time.
  const Phase other = is_pulse ? survey_.phase : pulse_.phase;
  if (other == Phase::asking || other == Phase::checking) return false;
  if (other == Phase::connecting && !failed) return false;
  if (failed) return fail(exchange, exchange.connect_error);
  if (!is_pulse && !survey_connect_error_.empty()) return fail(exchange, survey_connect_error_);
  // The server is about to close a connection that it refused, or that begin() has ended.
  if (!refusal_.empty()) return false;
  if (is_pulse) no_slot_ = true;
  Reason problem = is_pulse ? down_.problem : facts_.blocked;
  // The server may not have closed a connection yet that it has refused. Then its reason counts.
  if (problem.empty()) problem = exchange.last_problem;
  if (problem.empty()) problem = "the server has not closed the previous connections yet";
  return fail(exchange, problem);
}

// Starts to connect. On failure, sets connect_error.
void Database::connect(Exchange& exchange, Time budget) try {
  auto given = connection_values(settings_.conninfo);
  exchange.connect_error = Reason(given.error_or(""));
  if (!given) return;
  Conninfo_Values& values = *given;
  if (resolve_) exchange.connect_error = Reason(resolve_hosts(resolve_, budget, values));
  if (!exchange.connect_error.empty()) return;
  for (const auto& [keyword, value] : own_values) {
    if (libpq_has_keyword(keyword)) values[keyword] = value;
  }
  values["options"] += " " + session_options(settings_);
  if (exchange.elsewhere) values["dbname"] = other_database;
  const std::size_t skipped = &exchange == &login_ ? refused_users_ : 0;
  exchange.user = (user_ + skipped) % (settings_.other_users.size() + 1);
  if (exchange.user) values["user"] = settings_.other_users[exchange.user - 1];
  if (own_database_.empty() && !settings_.data_directory.empty()) {
    place_ = locate_server(values, settings_.data_directory);
  }
  for (const auto& [keyword, value] : place_) values[keyword] = value;
  std::vector<const char*> keywords, texts;
  for (const auto& [keyword, value] : values) {
    keywords.push_back(keyword.c_str());
    texts.push_back(value.c_str());
  }
  keywords.push_back(nullptr);
  exchange.connection = PQconnectStartParams(keywords.data(), texts.data(), 0);
  if (!exchange.connection) throw std::bad_alloc();
  // libpq passes an error that arrives in an idle session on as a notice.
  const auto receive = [](void* self, const PGresult* notice) {
    static_cast<Database*>(self)->note_termination(notice);
  };
  PQsetNoticeReceiver(exchange.connection, receive, this);
  PQsetErrorVerbosity(exchange.connection, PQERRORS_VERBOSE);  // for take_sqlstates()
  exchange.phase = Phase::connecting;
  exchange.prepared = exchange.contacted = false;
  exchange.refused_by = 0;
  exchange.events = POLLOUT;  // libpq's manual: as if PQconnectPoll() had returned …_WRITING
} catch (const std::bad_alloc&) {
  exchange.connect_error = "out of memory";
}

// Asks for the process ID of the backend that answers: a pooler reports a made-up process ID for
// the connection. advance() notices a failure by the connection's status.
void Database::check(Exchange& exchange) {
  survey_connect_error_.clear();  // the server accepts connections again
  was_terminated_ = was_shut_down_ = false;
  const std::string user = PQuser(exchange.connection);
  if (!settings_.other_users.empty() && log_ && std::exchange(let_in_, user) != user) {
    log_(Log_Level::info,
         formatted("logged in to PostgreSQL at {}, port {}, as {}", PQhost(exchange.connection),
                   PQport(exchange.connection), user));
  }
  if (!exchange.elsewhere) {
    own_database_ = PQdb(exchange.connection);
    refusal_.clear();
  }
  exchange.phase = Phase::checking;
  exchange.events = POLLIN | POLLOUT;
  PQsetnonblocking(exchange.connection, 1);
  PQsendQuery(exchange.connection, "SELECT pg_catalog.pg_backend_pid()");
}

void Database::send(Exchange& exchange) {
  exchange.phase = Phase::asking;
  exchange.events = POLLIN | POLLOUT;
  const std::string before = exchange.prepared ? "" : preparation(exchange.connection);
  std::string sql = sql_of(exchange.statement);
  const Prepare prepare = statements[exchange.statement].prepare;
  if (prepare == Prepare::yes || (prepare == Prepare::with_schema && has_schema_)) {
    Prepared_Statements& prepared = pool_.statements_of(exchange.connection);
    sql = prepared.query(statements[exchange.statement].name, std::move(sql));
  }
  if (exchange.statement == nodes && exchange.rereads_nodes)
    sql += std::string("; EXECUTE ") + statements[nodes].name;
  PQsendQuery(exchange.connection, (before + sql).c_str());
}

// The connection failed. If it was established, another connection is tried, since the server may
// be running. If connecting then fails, it is tried once more: the cause that ended the first
// connection may also have ended the second. If the database refuses the pulse, another one is
// asked.
void Database::connection_lost(Exchange& exchange) {
  const bool was_open = exchange.phase != Phase::connecting;
  std::string message = PQerrorMessage(exchange.connection);
  const std::set<std::string> sqlstates = take_sqlstates(message);
  const bool refused = !was_open && is_refusal(sqlstates);
  if (refused) exchange.refused_by = listener_of(exchange.connection);
  // 28000: the role does not exist, or pg_hba.conf does not let it in. If the server refuses all
  // users, its reason for the first counts.
  const bool user_is_refused = !was_open && !settings_.other_users.empty() &&
                               (sqlstates.contains("28000") || wants_password(exchange.connection));
  if (user_is_refused) user_ = (exchange.user + 1) % (settings_.other_users.size() + 1);
  Reason& problem = exchange.last_problem;
  if (!user_is_refused || exchange.user == 0 || problem.empty()) {
    problem = {one_line(message), wants_password(exchange.connection) ? Cause::login
                                  : sqlstates.contains(knows_no_role) ? Cause::right
                                  : sqlstates.empty()                 ? Cause::other
                                                      : cause_of(*sqlstates.begin())};
    if (problem.cause() == Cause::starting && was_terminated_ &&
        listener_of(exchange.connection) == listener_) {
      problem = {problem, Cause::stopping};
    }
    if (!was_open && !exchange.contacted) was_terminated_ = false;
    const std::string_view host = was_open ? "" : PQhost(exchange.connection);
    if (!exchange.contacted && host.starts_with('/')) {
      problem = describe_missing_socket(std::string(host), PQport(exchange.connection), settings_,
                                        !own_database_.empty());
    }
    if (wants_password(exchange.connection) && sends_no_password(settings_))
      problem = {"the server asks for a password, and primgr sends none (see its key conninfo)",
                 Cause::login};
  }
  // PgBouncer refuses the options of the session, unless it is configured to ignore them.
  if (problem.contains("unsupported startup parameter")) {
    problem += std::string(": ") + pooled;
  }
  // libpq gives no message if socket(2) fails.
  if (problem.empty()) problem = "no connection; libpq gives no reason";
  const bool ask_elsewhere = refused && &exchange == &pulse_ && !exchange.elsewhere &&
                             facts_.nodes_known && own_database_ != other_database &&
                             exchange.asked_at >= elsewhere_due_;
  bool again = true;
  if (was_open) {
    again = exchange.retries++ < max_retries;
    exchange.connect_failed_once = false;
  } else if (user_is_refused && user_ != 0) {
    // Tries the next user.
  } else if (ask_elsewhere) {
    exchange.elsewhere = true;
    refusal_ = facts_.blocked = problem;
    own_due_ = exchange.asked_at + refusal_interval;
  } else {
    again = exchange.retries > 0 && !std::exchange(exchange.connect_failed_once, true);
  }
  if (!again) {
    // libpq has closed the socket if the server has: one that is stopping does so without a word. A
    // TLS alert is one, such as for a certificate that has expired. 57P03: the server is starting
    // up or shutting down.
    const bool closed = PQsocket(exchange.connection) < 0 && !message.contains(" alert ");
    exchange.gone = !was_open && problem.cause() != Cause::other_socket &&
                    (!exchange.contacted || closed || sqlstates.contains("57P03"));
    exchange.connect_error = problem;
    if (exchange.elsewhere) elsewhere_due_ = exchange.asked_at + connect_interval;
    if (&exchange == &survey_) {
      survey_connect_error_ = exchange.connect_error;
      survey_connect_due_ = exchange.asked_at + connect_interval;
    }
  }
  pool_.discard(std::exchange(exchange.connection, nullptr));
  exchange.phase = Phase::waiting;
  exchange.answer.reset();
}

// Ends the exchange with an error. Returns true: it is over.
bool Database::fail(Exchange& exchange, const Reason& problem) {
  const bool is_survey = &exchange == &survey_;
  if (is_survey && exchange.connection) survey_hung_ = true;
  if (exchange.connection) pool_.discard(std::exchange(exchange.connection, nullptr));
  exchange.phase = Phase::idle;
  // See the second rule in database.hpp.
  const bool last_answer_stands = facts_.reachable && !facts_.in_recovery && exchange.refused_by &&
                                  exchange.refused_by == listener_;
  if (is_survey && exchange.statement > nodes) {
    // repmgr.nodes is done. What hangs is for people only, so it is not tried again soon.
    due_[exchange.statement] = exchange.asked_at + statements[exchange.statement].failing;
  } else if (is_survey || last_answer_stands) {
    facts_.blocked = problem;
    if (!is_survey) facts_.refusal = problem;
    const bool read_replication = facts_.replication.asked_at >= exchange.asked_at;
    if (is_survey && !read_replication) {
      Result none{nullptr, exchange.asked_at, problem};
      statements[replication].store(*this, none);
    }
  } else {
    if (std::exchange(facts_.reachable, false)) note_end(exchange);
    down_.asked_at = exchange.asked_at;
    down_.gone = exchange.gone;
    if (exchange.gone) gone_at_ = exchange.asked_at;
    down_.problem = problem;
    due_[nodes] = due_[standbys] = due_[system] = due_[notes] = due_[faults] = {};
    // The next server may answer before its notes are read, and these are not true of it.
    if (exchange.gone) facts_.notes.upstream_seen = facts_.notes.started = std::nullopt;
    facts_.login_problem.clear();
    facts_.refuses_own_login = false;
  }
  return true;
}

Reason Database::timeout_message(const Exchange& late) const {
  const bool connected = late.phase == Phase::asking || late.phase == Phase::checking;
  return {std::string(connected ? "no answer" : "no connection") + " within db_timeout (" +
              print_milliseconds(settings_.db_timeout) + " ms)",
          Cause::silent};
}

bool Database::advance(Exchange& exchange, Time now) {
  // Bounded, so that a server that sends data without end cannot keep the caller here.
  for (int i = 0; i < 100; ++i) {
    const bool late = now >= exchange.deadline;
    if (exchange.phase == Phase::waiting) {
      if (late) return fail(exchange, refusal_.empty() ? timeout_message(exchange) : refusal_);
      if (!get_connection(exchange, now)) return false;
      if (exchange.phase == Phase::idle) return true;
    }
    if (PQstatus(exchange.connection) == CONNECTION_BAD) {
      connection_lost(exchange);
      continue;
    }
    // After the deadline, an answer that has arrived still counts: this process may be late, and
    // not the server.
    pollfd ready{PQsocket(exchange.connection), exchange.events, 0};
    const bool is_ready = ::poll(&ready, 1, 0) > 0;
    if (late && (!is_ready || now >= exchange.deadline + settings_.db_timeout)) {
      return fail(exchange, timeout_message(exchange));
    }
    if (!is_ready) return false;

    if (exchange.phase == Phase::connecting) {
      const auto next = PQconnectPoll(exchange.connection);
      exchange.events = next == PGRES_POLLING_READING ? POLLIN : POLLOUT;
      // libpq has sent something, and waits for the answer.
      if (next == PGRES_POLLING_READING) exchange.contacted = true;
      if (next == PGRES_POLLING_OK) check(exchange);
      continue;
    }
    exchange.events =
        static_cast<short>(PQflush(exchange.connection) > 0 ? POLLIN | POLLOUT : POLLIN);
    if ((ready.revents & ~POLLOUT) && PQconsumeInput(exchange.connection) == 0) continue;
    if (read_results(exchange)) return true;
  }
  return false;
}

// Reads what has arrived. True when the exchange is over.
bool Database::read_results(Exchange& exchange) {
  while (!PQisBusy(exchange.connection)) {
    std::unique_ptr<PGresult, decltype(&PQclear)> result(PQgetResult(exchange.connection), PQclear);
    // A null result: the answer to one query is complete.
    if (!result) return PQstatus(exchange.connection) != CONNECTION_BAD && take_answer(exchange);
    note_termination(result.get());
    const ExecStatusType status = PQresultStatus(result.get());
    // In a COPY state, PQgetResult() would return the same result again and again. No statement
    // here asks for COPY, so the server is faulty.
    if (status != PGRES_TUPLES_OK && status != PGRES_COMMAND_OK && status != PGRES_FATAL_ERROR) {
      return fail(exchange, Reason(std::string("the server answered with ") + PQresStatus(status)));
    }
    if (exchange.phase == Phase::asking && !exchange.prepared && status == PGRES_COMMAND_OK) {
      exchange.prepared = PQcmdStatus(result.get()) == std::string_view("COMMIT");
    } else if (!pool_.statements_of(exchange.connection).confirm(PQcmdStatus(result.get()))) {
      exchange.answer = std::move(result);
    }
  }
  return false;
}

bool Database::must_prepare_again(Exchange& exchange, const char* sqlstate) {
  if (!sqlstate || !exchange.prepared) return false;
  Prepared_Statements& prepared = pool_.statements_of(exchange.connection);
  return prepared.invalidate(statements[exchange.statement].name, sqlstate) &&
         exchange.retries++ < max_retries;
}

// On a witness, repmgrd refills the table with TRUNCATE and INSERT in one transaction. EXECUTE
// takes its snapshot before it waits for that lock, and then sees neither the old rows nor the new
// ones. So send() runs the statement twice in one transaction: the first run takes the lock, and
// the second has a snapshot from after that.
bool Database::must_reread_nodes(Exchange& exchange) {
  const PGresult* const answer = exchange.answer.get();
  return exchange.statement == nodes && exchange.phase == Phase::asking &&
         PQresultStatus(answer) == PGRES_TUPLES_OK && PQntuples(answer) == 0 &&
         !std::exchange(exchange.rereads_nodes, true);
}

// Handles the answer to a query, and sends the next one. True when the exchange is over. If there
// is no memory to store an answer, this is called again with it.
bool Database::take_answer(Exchange& exchange) {
  const PGresult* const answer = exchange.answer.get();
  const char* sqlstate = PQresultErrorField(answer, PG_DIAG_SQLSTATE);
  if (must_prepare_again(exchange, sqlstate) || must_reread_nodes(exchange)) {
    exchange.answer.reset();
    send(exchange);
    return false;
  }
  Result result{answer, exchange.asked_at, problem_of(answer),
                exchange.prepared && sqlstate && is_blocked(sqlstate)};
  if (exchange.phase == Phase::checking) {
    const bool same = PQntuples(result.rows) == 1 && PQnfields(result.rows) == 1 &&
                      result.text(0) == std::to_string(PQbackendPID(exchange.connection));
    if (result.problem.empty() && !same) result.problem = pooled;
  } else if (exchange.prepared || result.problem.empty()) {
    const Statement& statement = statements[exchange.statement];
    const Time blocked_for = result.blocked ? blocked_interval : Time::zero();
    const Time failing = std::max(blocked_for, statement.failing);
    due_[exchange.statement] =
        exchange.asked_at + (result.problem.empty() ? statement.every : failing);
    statement.store(*this, result);
  }
  exchange.answer.reset();
  // After an error, the survey goes on with its next statement.
  const bool is_pulse = &exchange == &pulse_;
  if (!result.problem.empty() && (is_pulse || !exchange.prepared)) {
    if (!result.blocked || exchange.retries++ >= max_retries) return fail(exchange, result.problem);
  } else if (exchange.phase == Phase::asking) {
    // An urgent query also runs what was blocked a moment ago. No other database has repmgr.nodes.
    // Without a WAL receiver, a standby replays from the archive.
    const auto skipped = [&](int statement) {
      const Replication& known = facts_.replication;
      const bool from_archive = facts_.in_recovery && known.known && !known.receiving;
      return due_[statement] - exchange.asked_at > (urgent_ ? blocked_interval : Time::zero()) ||
             (statement == keys && !has_schema_) || (statement == timeline && !from_archive) ||
             (statement == promotion && !can_read_promotion()) ||
             (statement == nodes && PQdb(exchange.connection) != own_database_);
    };
    const int end = is_pulse ? pulse + 1 : statement_end;
    do ++exchange.statement;
    while (exchange.statement < end && skipped(exchange.statement));
    if (exchange.statement == end) {
      exchange.phase = Phase::idle;
      return true;
    }
  }
  send(exchange);
  return false;
}

}  // namespace primgr
