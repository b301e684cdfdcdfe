// Queries the local database: whether it answers, whether it is in recovery, how far replication
// is, and what repmgr.nodes lists.

#pragma once

#include <libpq-fe.h>
#include <poll.h>
#include <sys/types.h>

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/error.hpp"
#include "base/mutex.hpp"
#include "node/database/libpq_versions.hpp"
#include "node/database/prepared_statements.hpp"
#include "node/rules/facts.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// The SQL expression for Server_Notes::opted_out.
inline constexpr const char* opted_out_sql =
    " CASE WHEN current_setting('synchronous_commit') NOT IN ('on', 'remote_apply')"
    " AND (SELECT source !~ 'user|database' FROM pg_settings WHERE name = 'synchronous_commit')"
    " THEN 'the server' ELSE (SELECT min(concat_ws(' in ',"
    " 'the role ' || pg_get_userbyid(nullif(setrole, 0)), 'the database ' || datname,"
    " CASE WHEN setrole = 0 AND setdatabase = 0 THEN 'every role' END))"
    " FROM pg_db_role_setting LEFT JOIN pg_database AS d ON d.oid = setdatabase,"
    " unnest(setconfig) AS c WHERE c ~* '^synchronous_commit=(?!on$|true|yes|1|remote_apply)') END";

// Statements that return the same as primgr.pending_promotion(), for a superuser. They do not call
// that function: the schema may be missing, be outdated until --setup has run, or belong to a role
// that a superuser must not trust.
std::string promotion_sql();

// The connections to the local database, `max` at most. A connection counts until the *server* has
// closed its end: a backend that hangs keeps its slot and its locks after its client has gone.
//
// Thread-safe. Under the mutex, libpq is called only where it does not block, and no other mutex is
// taken. It may be taken while Repmgr_Node's mutex is held. A connection that take() has returned
// belongs to the caller until put() or discard().
class Connection_Pool {
 public:
  explicit Connection_Pool(std::size_t max) : max_(max) { closing_.reserve(max); }

  // An idle connection, or null. Give it back with put() or discard().
  PGconn* take();
  // Reserves a slot for a connection that the caller will open; false if that would leave fewer
  // than `spare` free slots. The caller must call put() or discard() later.
  bool reserve(std::size_t spare = 0);
  void put(PGconn* connection);
  // What the session of a connection has prepared. It belongs to the caller as the connection does.
  Prepared_Statements& statements_of(const PGconn* connection);
  // Cancels the connection's statement and shuts down the client's side. The slot becomes free when
  // reap_closed() finds that the server has closed its side. Null: frees a slot that was reserved.
  void discard(PGconn* connection);
  // Sends pending cancel requests, and frees discarded connections that the server has closed.
  void reap_closed();
  // Discards the idle connections that are broken. Returns whether there were any.
  bool discard_lost();
  // Adds what poll(2) must wait for before reap_closed() or discard_lost() has work to do.
  void add_pollfds(std::vector<pollfd>& pollfds) const;
  // Closes all connections that are idle or discarded, without waiting for the server. To be called
  // at the end.
  void close();
  // Also counts reserved slots and discarded connections.
  std::size_t open() const {
    const Mutex_Lock lock(mutex_);
    return open_;
  }
  std::size_t idle() const {
    const Mutex_Lock lock(mutex_);
    return idle_.size();
  }

 private:
  // A discarded connection, and the request to cancel its statement.
  struct Closing {
    std::unique_ptr<PGconn, decltype(&PQfinish)> connection;
    Cancel_Request cancel;
  };

  const std::size_t max_;
  mutable Mutex mutex_;
  std::deque<PGconn*> idle_ GUARDED_BY(mutex_);
  std::vector<Closing> closing_ GUARDED_BY(mutex_);
  std::map<const PGconn*, Prepared_Statements> statements_ GUARDED_BY(mutex_);
  std::size_t open_ GUARDED_BY(mutex_) = 0;
};

// The server, and what of it may be used.
struct Database_Settings {
  std::string conninfo = "host=/var/run/postgresql dbname=repmgr user=primgr";
  // Where conninfo is not configured, and the server does not let its user in: these, the first one
  // first.
  std::vector<std::string> other_users = {};
  // Of the server. Until the first login, its postmaster.pid says where it listens, or else
  // find_server_port().
  std::string data_directory = {};
  std::size_t max_connections_in_pool = 3;
  Time db_timeout = std::chrono::seconds(5);  // the limit of each exchange
};

// Queries the local database without ever waiting for it. It uses libpq's asynchronous calls,
// driven by the caller's poll(2) loop, with one deadline for connecting and answering together.
// Only the look-up of the server's host name may block, as Resolve does, for db_timeout at most.
//
// A query of the database ("look" in the identifiers) is two exchanges, each on its own connection
// if max_connections_in_pool allows two. The pulse asks for pg_is_in_recovery() and nothing else,
// so no lock, slow view or slow disk that delays the survey can delay it. (The first survey uses
// the connection of the first pulse, so that a started node answers after one login.) The pulse
// alone decides whether the server is reachable, and whether it is in recovery. The survey reads
// replication and repmgr.nodes. If it gets no answer, replication is unknown, and the last list of
// nodes remains in use.
//
// The server must not suffer: each session has its own statement_timeout and lock_timeout,
// statements are prepared and are sent one by one, each in its own transaction, and an abandoned
// statement is cancelled.
//
// A server that refuses a connection lives. So an error is not taken for a server that is down:
// 1. The pulse asks in another database, `postgres`, if its own one refuses: it was renamed, or is
//    being restored. A server is in recovery or not as a whole, so each database knows that.
// 2. If that one refuses too, as when others use up all connections, the last answer stands if it
//    was "not in recovery" and the process that listens is the one that gave it. A server enters
//    recovery only when it starts, and it refuses as starting or ending (SQLSTATE 57P03) meanwhile.
//    The process is known over a Unix socket only. Facts::asked_at stays that of the answer, so it
//    stands for cache_ttl at most. (A server whose backend crashed starts anew in the same process.
//    It would go on as a standby only if somebody had put standby.signal there while it ran.)
// Both need a list of nodes that was read before, and that list stands meanwhile.
//
// Open sessions do not show that a new client can connect. So while the pool has a free slot, a
// third exchange logs in every 10 s, and sends no statement. It never makes the server unreachable.
//
// Other clients that share a session must not suffer either. So a connection pooler is detected
// before anything is changed in its sessions, and then the database counts as unreachable.
//
// Not thread-safe, except for connections(): it belongs to the refresher.
class Database {
 public:
  // `resolve` may be empty: then libpq looks host names up, and blocks. `log` is told who was let
  // in, if there are other_users; may be empty. `use_keys` gets the cluster keys, the newest first,
  // each time that they are read, before repmgr.nodes is; may be empty. They are secrets, so they
  // are not part of Facts, which is reported.
  Database(Database_Settings settings, Resolve resolve, Logger log = nullptr,
           std::function<void(std::vector<std::string>)> use_keys = nullptr);
  ~Database() { close(); }

  // Starts a query of the database. `urgent`: also runs statements that were blocked less than 5 s
  // ago. REQUIRES: !looking().
  void begin(Time now, bool urgent = true);
  bool looking() const { return looking_; }
  // Does what can be done without waiting. Returns the facts when the query is over (answered,
  // failed or timed out), and again if the survey ends later.
  std::optional<Facts> advance(Time now);
  // Between two queries: whether a new one should start at once, because a connection was lost, or
  // because a slot became free that the last query needed. Also discards lost connections, and
  // reaps closed ones.
  bool look_needed();
  // Abandons the current query and closes all connections.
  void close();

  // Adds what poll(2) must wait for before the next call of advance() or look_needed().
  void add_pollfds(std::vector<pollfd>& pollfds) const;
  // When to call advance() at the latest; Time::max() if it has nothing to do.
  Time deadline() const;

  // Connections that count against max_connections_in_pool. Thread-safe.
  std::size_t connections() const { return pool_.open(); }

 private:
  // The least time for which a statement that was blocked is skipped: each failed attempt is a line
  // in PostgreSQL's log.
  static constexpr Time blocked_interval = std::chrono::seconds(5);
  // The answer to a statement.
  struct Result {
    const PGresult* rows;  // null: there is none; that reads like one without rows
    Time asked_at;
    Reason problem;        // why there are no rows; empty: there are
    bool blocked = false;  // the statement is valid but could not run now

    // A field as text; empty if it is NULL or not in the result.
    std::string text(int column, int row = 0) const;
    // Reads the fields of a row into as many variables, in the order of the columns.
    void read_row(int row, auto&... to) const;
  };
  // Whether Prepared_Statements handles a statement. The pulse is prepared with its session, and
  // PostgreSQL cannot prepare the DO block that stands in for a function of the schema.
  enum class Prepare { yes, no, with_schema };
  // A statement, and the function that stores its result.
  struct Statement {
    const char* name;  // as a prepared statement
    const char* sql;
    void (*store)(Database& database, Result& result);
    // For how long it is skipped after it succeeded, or failed. That is blocked_interval at least
    // if it was only blocked.
    Time every = {}, failing = {};
    Prepare prepare = Prepare::yes;
  };
  // The pulse's, and those of the survey, in the order in which they are sent.
  enum {
    pulse,
    schema,
    keys,
    replication,
    timeline,
    system,
    standbys,
    notes,
    promotion,
    nodes,
    oldest_wal,
    faults,
    statement_end
  };
  static const Statement statements[statement_end];
  // The text of a statement, for the privileges that the role has.
  std::string sql_of(int statement) const;
  // Fills in Server_Notes::commit_wait. `flushed`: the end of the WAL; none in recovery.
  void note_commit_wait(Server_Notes& read, std::optional<Lsn> flushed);
  bool can_read_promotion() const {
    return facts_.in_recovery && (has_schema_ || facts_.superuser);
  }
  enum class Phase { idle, waiting, connecting, checking, asking };
  // Statements that are sent one after the other on one connection. Phase::waiting: waits for a
  // connection. Phase::checking: checks whether the connection is to the server itself.
  struct Exchange {
    Phase phase = Phase::idle;
    int statement = pulse;  // the current one
    Time asked_at{}, deadline{};
    PGconn* connection = nullptr;
    bool prepared = false;  // preparation() was done on the connection
    std::size_t user = 0;   // whom it logs in as: see user_
    short events = 0;
    // to the current statement; handled when it is complete
    std::unique_ptr<PGresult, decltype(&PQclear)> answer = {nullptr, PQclear};
    bool contacted = false;     // something listens there
    Reason connect_error = {};  // why no connection can be opened
    Reason last_problem = {};   // why the last connection was lost or refused
    bool gone = false;          // as in Facts, after a failed connection
    bool elsewhere = false;     // its own database refuses, so it asks in another one
    pid_t refused_by = 0;       // the process that listens there, if it refused the connection
    int retries = 0;            // after a lost connection or a blocked statement
    bool connect_failed_once = false;  // connecting has failed once since a connection was lost
    bool rereads_nodes = false;        // see must_reread_nodes()
  };

  // Does what can be done without waiting. True when the exchange is over, successful or not.
  bool advance(Exchange& exchange, Time now);
  bool take_idle(Exchange& exchange);
  bool open(Exchange& exchange, Time now);
  bool get_connection(Exchange& exchange, Time now);
  void connect(Exchange& exchange, Time budget);
  void check(Exchange& exchange);
  // ---- login_probe.cpp
  bool has_room_for_login_probe() const;
  void begin_login_probe(Time now);
  void advance_login_probe(Time now);
  void end_login_probe(Reason problem);
  void end_refused_login_probe(bool tries_next_user, Time now);
  // ----
  // The SQLSTATEs for which no connection could be opened. `message`: libpq's, which loses them.
  static std::set<std::string> take_sqlstates(std::string& message);
  // Notes an error that ends a session, as a shutdown does.
  void note_termination(const PGresult* error);
  // Notes how the server has ended, when it has just become unreachable.
  void note_end(const Exchange& exchange);
  void send(Exchange& exchange);
  bool read_results(Exchange& exchange);
  // After an error: whether to send the statement again at once, with a new preparation.
  bool must_prepare_again(Exchange& exchange, const char* sqlstate);
  // Whether repmgr.nodes may only have seemed empty. The next reading then settles that.
  static bool must_reread_nodes(Exchange& exchange);
  bool take_answer(Exchange& exchange);
  void connection_lost(Exchange& exchange);
  // The process that listens at the other end of a Unix socket, which is the server's first one. 0:
  // not known, as over TCP, or if it is in a container of its own.
  static pid_t listener_of(const PGconn* connection);
  void give_back(PGconn* connection);
  bool fail(Exchange& exchange, const Reason& problem);
  Reason timeout_message(const Exchange& late) const;
  Time survey_awaited_until() const;
  Facts facts() const;

  const Database_Settings settings_;
  const Resolve resolve_;
  const Logger log_;
  const std::function<void(std::vector<std::string>)> use_keys_;
  bool has_schema_ = false;  // the role may use the schema primgr (deploy/primgr.sql)
  // A schema from before 3.1.0 lacks pending_restart(), until primgr.sql is run again.
  bool has_restart_function_ = false;
  std::optional<Commit_Wait> commit_wait_;    // as last read, also before a restart of the server
  std::size_t user_ = 0;                      // 0: that of conninfo; n: the nth of other_users
  std::string let_in_;                        // whom the server let in last, as logged
  std::map<std::string, std::string> place_;  // see server_place(); empty: as in conninfo
  Connection_Pool pool_;
  Exchange pulse_, survey_, login_;
  Time login_due_ = Time::max();   // when to begin the next probe of a login
  std::size_t refused_users_ = 0;  // how many that probe has just tried in vain, from user_ on
  bool was_terminated_ = false;    // the server has ended a session since the last login
  bool was_shut_down_ = false;     // it has done so as in a fast shutdown
  std::vector<Time> crashes_;      // the last two, the latest first
  // The last results of both. `problem`: why repmgr.nodes could not be read.
  Facts facts_;
  Facts down_;                    // what is reported while the server is not reachable
  Time due_[statement_end] = {};  // until then, that statement is skipped
  bool looking_ = false;
  bool urgent_ = false;
  bool first_survey_ = true;     // no survey is over yet
  bool no_slot_ = false;         // the pulse found no free slot for a connection
  bool survey_hung_ = false;     // the last survey had a connection, and no answer in time
  Reason survey_connect_error_;  // why the survey could not connect; empty: it can
  Time survey_connect_due_{};    // if it could not: when to try again
  Time answered_at_{};           // when the last pulse was answered
  Time gone_at_{};               // when a pulse last found that the server had ended
  // A session whose role was dropped may do nothing, also if there is such a role again. So if a
  // right is missing, all sessions are renewed; when that is due again.
  bool renew_ = false;
  Time renew_due_{};
  // The name of that in conninfo, once it let primgr in. Before that, no other one is asked.
  std::string own_database_;
  Reason refusal_;        // why it refuses now; empty: it does not
  Time own_due_{};        // if it does: when to try it again
  Time elsewhere_due_{};  // when to try another one, if that one refused too
  pid_t listener_ = 0;    // the process that listens for the server that answered; 0: not known
};

}  // namespace primgr
