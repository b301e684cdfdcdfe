// PostgreSQL shows the blocking sessions only for a conflict about a lock. For the other conflicts,
// they follow from the WAL record that is to be replayed next (see standby.c in its source).

#include "ops/host/actions/replay_conflict.hpp"

#include <stdexcept>

#include "base/text.hpp"
#include "node/database/wal_timeline.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

// pg_blocking_pids() does not know the startup process.
constexpr const char* startup_wait_sql =
    "SELECT CASE WHEN wait_event_type = 'Lock' THEN 'Lock'"
    " WHEN wait_event = 'BufferCleanup' THEN 'BufferPin' ELSE wait_event END,"
    " (SELECT string_agg(DISTINCT held.pid::text, ' ')"
    " FROM pg_locks AS wanted JOIN pg_locks AS held USING (database, relation)"
    " WHERE wanted.pid = a.pid AND NOT wanted.granted AND held.granted AND held.pid <> a.pid),"
    " pg_last_wal_replay_lsn() FROM pg_stat_activity AS a";

// The sessions whose snapshot may still need the removed row versions.
constexpr const char* old_snapshots_sql =
    "SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend'"
    " AND $1::oid IN (0, datid) AND age(backend_xmin) >= age($2::xid) AND pid <> pg_backend_pid()";

// No view shows who has pinned a buffer. That session has a lock on the relation, and a pin that
// lasts is most likely that of the oldest such transaction.
constexpr const char* oldest_reader_sql =
    "SELECT pid FROM pg_locks JOIN pg_stat_activity USING (pid)"
    " WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() AND database = $1::oid"
    " AND relation = pg_filenode_relation($2::oid, $3::oid) ORDER BY xact_start LIMIT 1";

Strings first_column(const Rows& rows) {
  Strings values;
  for (const Strings& row : rows) values.push_back(row.at(0));
  return values;
}

std::optional<Wal_Change> read_wal_change(const Host& host, const Login& login,
                                          const std::string& position) {
  const Rows timeline = host.query({login, wal_timeline_sql("$1::pg_lsn - '0/0'"), {position}});
  const Program_Result dumped = host.run(
      host.postgres.owner,
      {host.server_program("pg_waldump"), "--path=" + host.postgres.data_directory + "/pg_wal",
       "--timeline=" + std::to_string(whole_number(timeline.at(0).at(0), 16).value_or(1)),
       "--start=" + position, "--limit=1"},
      {{"LC_ALL", "C"}}, inspection_limit);
  return parse_wal_change(one_line(dumped.output));
}

Strings find_by_record(const Host& host, Login login, const std::string& conflict,
                       const Wal_Change& change) {
  if (conflict == "RecoveryConflictSnapshot" && !change.removed_xid.empty()) {
    return first_column(
        host.query({login, old_snapshots_sql, {change.database, change.removed_xid}}));
  }
  if (conflict != "BufferPin") return {};
  // Only a session in the relation's database can map its file to it.
  const Rows database =
      host.query({login, "SELECT datname FROM pg_database WHERE oid = $1::oid", {change.database}});
  if (!database.empty()) login.conninfo["dbname"] = database[0].at(0);
  return first_column(host.query(
      {login, oldest_reader_sql, {change.database, change.tablespace, change.file_node}}));
}

}  // namespace

std::optional<Wal_Change> parse_wal_change(const std::string& line) {
  Strings words = split(line, ' ');
  for (std::string& word : words) word.erase(word.find_last_not_of(":,;") + 1);
  const auto word_after = [&](std::initializer_list<std::string_view> labels) {
    const auto label = std::ranges::find_first_of(words, labels);
    return words.end() - label >= 2 ? *std::next(label) : std::string();
  };
  const Strings file = split(word_after({"rel"}), '/');
  const auto is_number = [](const std::string& text) {
    return whole_number<unsigned>(text).has_value();
  };
  if (file.size() != 3 || !std::ranges::all_of(file, is_number)) return std::nullopt;
  // The label differs between record types and versions. The value may begin with an epoch.
  const std::string text = split(word_after({"snapshotConflictHorizon", "latestRemovedXid",
                                             "remxid", "xid", "XID", "newestredirectxid"}),
                                 ':')
                               .back();
  std::optional<unsigned> xid = whole_number<unsigned>(text);
  // Before version 16, this record has the first transaction that is not frozen. The IDs below 3
  // are skipped at a wraparound.
  if (xid && word_after({"FREEZE_PAGE"}) == "cutoff") xid = *xid == 3 ? ~0U : *xid - 1;
  return Wal_Change{file[0], file[1], file[2], xid ? std::to_string(*xid) : ""};
}

Strings find_sessions_blocking_replay(const Host& host) {
  const Login login = local_login(host);
  const Query startup_wait{login, startup_wait_sql + std::string(" WHERE ") + replay_waits_sql};
  const Rows waiting = host.query(startup_wait);
  if (waiting.empty()) return {};
  const Strings& wait = waiting.front();
  if (!wait.at(1).empty()) return split(wait.at(1), ' ');
  const std::optional<Wal_Change> change = read_wal_change(host, login, wait.at(2));
  Strings sessions = change ? find_by_record(host, login, wait.at(0), *change) : Strings();
  // The conflict may have ended meanwhile.
  if (host.query(startup_wait) != waiting) return {};
  if (!sessions.empty()) return sessions;
  throw std::runtime_error("replay waits (" + wait.at(0) +
                           "), but the blocking sessions cannot be identified. Look for long "
                           "transactions in pg_stat_activity");
}

// Once a conflict is resolved, replay may wait for other sessions at a later record.
void perform(const Host& host, const End_Replay_Conflicts& /*end*/) {
  const Login login = local_login(host);
  const auto replayed = [&] { return run_query({login, "SELECT pg_last_wal_replay_lsn()"}); };
  const auto is_unblocked = [&] {
    const Rows blocked_at = replayed();
    const Strings sessions = find_sessions_blocking_replay(host);
    for (const std::string& pid : sessions) {
      run_query({login, "SELECT pg_terminate_backend($1::int)", {pid}});
    }
    // The startup process sleeps for up to a second before it notices that a session has ended.
    if (!sessions.empty()) holds_within(5s, [&] { return replayed() != blocked_at; });
    return sessions.empty();
  };
  if (!holds_within(2min, is_unblocked)) throw Plan_Error("New sessions keep blocking replay.");
}

}  // namespace primgr::ops
