// The SQL of Database, and how it reads each result.

#include <algorithm>
#include <cstdint>
#include <stdexcept>
#include <string_view>
#include <utility>

#include "base/json.hpp"
#include "base/text.hpp"
#include "node/database/conninfo.hpp"
#include "node/database/database.hpp"
#include "node/database/wal_timeline.hpp"

namespace primgr {

namespace {

// How long a statement is skipped that primgr has no right to run: each failed attempt is a line in
// PostgreSQL's log.
constexpr Time denied_interval = 1min;
constexpr Time notes_interval = 2s;
constexpr Time faults_interval = 5s;
constexpr Time oldest_wal_interval = 10s;
constexpr Time always = 0s, never = 24h * 365 * 100;

// What the statements read without the schema primgr, and the functions of deploy/primgr.sql that
// return the same without any secret.
constexpr std::pair<std::string_view, std::string_view> schema_functions[] = {
    {"repmgr.nodes", "primgr.nodes()"},
    {"repmgr.repmgrd_is_running()", "primgr.repmgrd_is_running()"},
    {"repmgr.repmgrd_is_paused()", "primgr.repmgrd_is_paused()"},
    {"repmgr.get_repmgrd_pid()", "primgr.get_repmgrd_pid()"},
    {"repmgr.get_upstream_last_seen()", "primgr.get_upstream_last_seen()"},
    {"repmgr.get_new_primary()", "primgr.get_new_primary()"},
    {"pg_stat_wal_receiver", "primgr.stat_wal_receiver()"},
    {"pg_stat_replication", "primgr.stat_replication()"},
    {"pg_stat_activity", "primgr.stat_activity()"}};

// A number from 0 to 1e9; none otherwise.
std::optional<double> number(std::string_view text) {
  const auto value = take_number(text);
  return value && *value >= 0 && *value < 1e9 ? value : std::nullopt;
}

// Seconds as extract(epoch …) writes them. If two hosts' clocks differ, they may be negative: then
// the result is zero.
std::optional<Time> seconds(const std::string& text) {
  if (text.starts_with('-')) return Time::zero();
  const auto value = number(text);
  return value ? std::optional(from_seconds(*value)) : std::nullopt;
}

// Reads a field into a variable of each type.
struct Field {
  const std::string text;

  void read(std::string& to) const { to = text; }
  void read(bool& to) const { to = text == "t" || text == "on"; }
  void read(std::optional<bool>& to) const { to = text.empty() ? to : text == "t"; }
  void read(int& to) const { to = whole_number(text).value_or(to); }
  void read(std::uint64_t& to) const { to = whole_number<std::uint64_t>(text).value_or(to); }
  void read(std::optional<Lsn>& to) const { to = parse_lsn(text); }
  void read(std::optional<double>& to) const { to = number(text); }
  void read(std::optional<Time>& to) const { to = seconds(text); }
  void read(Time& to) const { to = seconds(text).value_or(to); }
};

// Where the WAL of a file begins, by the last 16 digits of its name and the size of such files.
std::optional<Lsn> read_wal_begin(const std::string& name, const std::string& size) {
  if (name.size() != 16) return std::nullopt;
  const auto high = whole_number<Lsn>(name.substr(0, 8), 16),
             number = whole_number<Lsn>(name.substr(8), 16), bytes = whole_number<Lsn>(size);
  if (!high || !number || !bytes) return std::nullopt;
  return (*high << 32) + *number * *bytes;
}

// "NAME,TYPE,ACTIVE,FAILOVER,BYTES" for each slot, with spaces between them.
std::vector<Replication_Slot> read_slot_details(const std::string& text) {
  std::vector<Replication_Slot> slots;
  for (const std::string& slot : split(text, ' ')) {
    const std::vector<std::string> parts = split(slot, ',');
    if (parts.size() != 5) continue;
    slots.push_back({parts[0], parts[1] == "logical", parts[2] == "t", parts[3] == "true",
                     whole_number<std::int64_t>(parts[4]).value_or(0)});
  }
  return slots;
}

// Server_Notes, and the columns from which some of its members are derived.
struct Notes_Row : Server_Notes {
  std::string slot_names, slot_list, pending_names;
  std::optional<Lsn> flushed;
};

struct Notes_Column {
  void (*read)(const Field& field, Notes_Row& row);
  const char* sql;
};

template <auto member>
void into(const Field& field, Notes_Row& row) {
  field.read(row.*member);
}

constexpr Notes_Column notes_columns[] = {
    {into<&Notes_Row::repmgrd_runs>, "repmgr.repmgrd_is_running()"},
    {into<&Notes_Row::repmgrd_paused>, "repmgr.repmgrd_is_paused()"},
    {into<&Notes_Row::upstream_seen>, "repmgr.get_upstream_last_seen()"},
    // reset_val, because primgr's own session is read-only. It may come from primgr's role, and
    // then says nothing about clients.
    {into<&Notes_Row::read_only>,
     "(SELECT reset_val::bool FROM pg_settings WHERE name = 'default_transaction_read_only')"
     " AND NOT EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) AS c"
     " WHERE pg_get_userbyid(setrole) = session_user AND c ~* '^default_transaction_read_only='"
     " AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database())))"},
    {into<&Notes_Row::synchronous>, "current_setting('synchronous_standby_names')"},
    {into<&Notes_Row::promoted_at>,
     "CASE WHEN NOT pg_is_in_recovery() THEN pg_last_wal_replay_lsn() END"},
    {into<&Notes_Row::limits>,
     "concat_ws(' ', current_setting('max_connections'), current_setting('max_worker_processes'),"
     " current_setting('max_wal_senders'), current_setting('max_prepared_transactions'),"
     " current_setting('max_locks_per_transaction'))"},
    {into<&Notes_Row::recovery_target>, "CASE WHEN pg_is_in_recovery() THEN target END"},
    {into<&Notes_Row::replay_blocked>, "pg_is_in_recovery() AND waits_for_query"},
    {into<&Notes_Row::started>,
     "extract(epoch FROM clock_timestamp() - pg_postmaster_start_time())"},
    {into<&Notes_Row::configured>, "extract(epoch FROM clock_timestamp() - pg_conf_load_time())"},
    {into<&Notes_Row::rewindable>,
     "'on' IN (current_setting('wal_log_hints'), current_setting('data_checksums'))"},
    {into<&Notes_Row::repmgrd_connected>, "extract(epoch FROM clock_timestamp() - repmgr_login)"},
    {into<&Notes_Row::slot>,
     "CASE WHEN pg_is_in_recovery() THEN current_setting('primary_slot_name', true) END"},
    {into<&Notes_Row::slot_names>,
     "(SELECT concat(string_agg(slot_name, ' '))"
     " FROM (SELECT slot_name FROM pg_replication_slots LIMIT 100) AS s)"},
    {into<&Notes_Row::read_only_database>,
     "(SELECT min(datname) FROM pg_db_role_setting JOIN pg_database AS d ON d.oid = setdatabase"
     " WHERE setrole = 0 AND"
     " array_to_string(setconfig, ' ') ~* 'default_transaction_read_only=(on|true|yes|1)')"},
    {into<&Notes_Row::repmgrd_registered>, "repmgr.get_repmgrd_pid() > 0"},
    {into<&Notes_Row::synchronous_commit>,
     "current_setting('synchronous_commit') NOT IN ('off', 'local') OR"
     " (SELECT source ~ 'user|database' FROM pg_settings WHERE name = 'synchronous_commit') OR"
     " EXISTS (SELECT FROM pg_db_role_setting, unnest(setconfig) AS c"
     " WHERE c ~* '^synchronous_commit=(on|true|yes|1|remote_)')"},
    {into<&Notes_Row::slot_list>,
     "(SELECT string_agg(concat_ws(',', slot_name, slot_type, active, failover, bytes), ' ') FROM"
     " (SELECT slot_name, slot_type, active, coalesce(to_jsonb(s) ->> 'failover', 'false'),"
     " greatest(pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()"
     " ELSE pg_current_wal_lsn() END, restart_lsn), 0) FROM pg_replication_slots AS s"
     // A standby's copy of a failover slot follows the primary's, and cannot be dropped there.
     " WHERE NOT temporary AND (NOT active OR slot_type = 'logical')"
     " AND NOT (pg_is_in_recovery() AND to_jsonb(s) ->> 'synced' IS NOT DISTINCT FROM 'true')"
     " ORDER BY 5 DESC LIMIT 16)"
     " AS s (slot_name, slot_type, active, failover, bytes))"},
    {into<&Notes_Row::free_connections>,
     "greatest(current_setting('max_connections')::int - clients -"
     " current_setting('superuser_reserved_connections')::int -"
     " coalesce(current_setting('reserved_connections', true)::int, 0), 0)"},
    {into<&Notes_Row::waits_for_wal>, "waits_for_wal"},
    {into<&Notes_Row::flushed>,
     "CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_flush_lsn() END"},
    {into<&Notes_Row::opted_out>, opted_out_sql},
    {into<&Notes_Row::replay_on_schedule>,
     "pg_is_in_recovery() AND delay > '0' AND (waits_for_delay OR"
     " clock_timestamp() - pg_last_xact_replay_timestamp() - delay BETWEEN '-1 s' AND '5 s')"},
    {into<&Notes_Row::repmgrd_has_notice>, "repmgr.get_new_primary() <> -1"},
    {into<&Notes_Row::has_restore_command>, "current_setting('restore_command') <> ''"},
    {into<&Notes_Row::fixed_timeline>,
     "CASE WHEN pg_is_in_recovery() THEN"
     " nullif(current_setting('recovery_target_timeline'), 'latest') END"},
    {into<&Notes_Row::replay_awaits_wal>, "replay_awaits_wal"},
    {into<&Notes_Row::received_at_promotion>,
     "CASE WHEN NOT pg_is_in_recovery() AND target IS NULL THEN pg_last_wal_receive_lsn() END"},
    {into<&Notes_Row::repmgrd_pid>, "repmgr.get_repmgrd_pid()"},
    {into<&Notes_Row::pending_names>,
     "(SELECT string_agg(name, ' ' ORDER BY name) FROM {pending restart} AS pending (name))"},
    {into<&Notes_Row::conflict_limit>,
     "extract(epoch FROM nullif(current_setting('max_standby_streaming_delay'), '-1')::interval)"},
};

std::string notes_sql() {
  std::vector<std::string> columns;
  for (const Notes_Column& column : notes_columns) columns.emplace_back(column.sql);
  return "SELECT " + joined(columns) +
         " FROM (SELECT count(*) FILTER (WHERE backend_type = 'client backend'),"
         " bool_or(wait_event ~* '^wal(init)?(write|sync)$'),"
         " bool_or(wait_event = 'RecoveryApplyDelay'),"
         " bool_or(wait_event IN ('RecoveryRetrieveRetryInterval', 'RecoveryWalStream')),"
         " bool_or(backend_type = 'startup' AND (wait_event_type = 'Lock' OR"
         " wait_event ~ '^(RecoveryConflict|BufferPin|BufferCleanup)')),"
         " max(backend_start)"
         " FILTER (WHERE datname = current_database() AND application_name = 'repmgr')"
         " FROM pg_stat_activity)"
         " AS activity (clients, waits_for_wal, waits_for_delay, replay_awaits_wal,"
         " waits_for_query, repmgr_login),"
         // Not from pg_settings, which formats every setting each time that it is read.
         " (SELECT min('recovery_target' || kind)"
         " FROM unnest(ARRAY['', '_lsn', '_name', '_time', '_xid']) AS kind"
         " WHERE current_setting('recovery_target' || kind) <> '') AS recovery (target),"
         " CAST(current_setting('recovery_min_apply_delay') AS interval) AS delay";
}

constexpr std::string_view schema_script =
#include "primgr.sql.inc"
    ;

// The body of a function of deploy/primgr.sql, which stands between two such dollar quotes. Use it
// for constants, so that a script without that function does not compile.
constexpr std::string_view function_body(std::string_view head, std::string_view quote) {
  const std::size_t opening = schema_script.find('$', schema_script.find(head));
  if (opening == schema_script.npos || !schema_script.substr(opening).starts_with(quote))
    throw std::logic_error("deploy/primgr.sql has no such function with this dollar quote");
  const std::size_t begin = schema_script.find_first_not_of(" \n", opening + quote.size());
  const std::size_t end = schema_script.find(quote, begin);
  if (end == schema_script.npos) throw std::logic_error("the function has no closing quote");
  return schema_script.substr(begin, end - begin);
}

constexpr std::string_view pending_promotion_body =
    function_body("REPLACE FUNCTION primgr.pending_promotion(", "$promotion$");
constexpr std::string_view faults_body = function_body("REPLACE FUNCTION primgr.faults(", "$$");
constexpr std::string_view pending_restart_body =
    function_body("REPLACE FUNCTION primgr.pending_restart(", "$$");

// Without pg_file_settings, only the flag of a setting that came from a file is known to be
// current.
constexpr std::string_view unprivileged_pending_restart_sql =
    "SELECT name FROM pg_settings WHERE pending_restart AND source = 'configuration file'";

// What any role can read of primgr.faults(). The statistics show an archiver that fails, but not
// one that hangs, so they never show that archiving works. pg_settings omits primary_conninfo
// unless the role may read it.
constexpr const char* unprivileged_faults_sql =
    "SELECT CASE WHEN last_failed_time > coalesce(last_archived_time, '-infinity') AND"
    " (current_setting('archive_mode') = 'always' OR"
    " current_setting('archive_mode') = 'on' AND NOT pg_is_in_recovery()) THEN true END, NULL,"
    " CASE WHEN pg_is_in_recovery() AND current_setting('sync_replication_slots', true) = 'on' THEN"
    " (SELECT setting !~ 'dbname *=|^postgres(ql)?://[^/]*/[^?]' FROM pg_settings"
    " WHERE name = 'primary_conninfo') END FROM pg_stat_archiver";

}  // namespace

std::string promotion_sql() {
  return "DO $$ DECLARE waits_for text; BEGIN " + std::string(pending_promotion_body) +
         "; PERFORM set_config('primgr.waits_for', waits_for, false); END $$;"
         " SELECT current_setting('primgr.waits_for')";
}

std::string Database::Result::text(int column, int row) const {
  if (row >= PQntuples(rows) || column >= PQnfields(rows)) return {};
  return {PQgetvalue(rows, row, column), static_cast<std::size_t>(PQgetlength(rows, row, column))};
}

void Database::Result::read_row(int row, auto&... to) const {
  int column = 0;
  (Field{text(column++, row)}.read(to), ...);
}

// What has no schema here is PostgreSQL's own: see preparation().
const Database::Statement Database::statements[] = {
    {"primgr_pulse", "EXECUTE primgr_pulse",
     [](Database& database, Result& result) {
       const std::string answer = result.text(0);
       if (result.problem.empty() &&
           (PQntuples(result.rows) != 1 || (answer != "t" && answer != "f"))) {
         result.problem = "pg_is_in_recovery() is neither true nor false";
       }
       if (!result.problem.empty()) return;
       PGconn* const connection = database.pulse_.connection;
       const char* superuser = PQparameterStatus(connection, "is_superuser");
       database.listener_ = listener_of(connection);
       database.down_ = {};
       Facts& facts = database.facts_;
       facts.asked_at = result.asked_at;
       facts.reachable = true;
       facts.refusal.clear();
       if (std::exchange(facts.in_recovery, answer == "t") != facts.in_recovery)
         database.due_[notes] = {};
       facts.superuser = superuser && superuser == std::string_view("on");
     },
     always, always, Prepare::no},
    // Asked in each survey, because --setup revokes the direct privileges while the daemon runs. A
    // schema that another role has created under that name is not used, unless that role decides
    // what the nodes are anyway.
    {"primgr_schema",
     "SELECT bool_or(p.proname = 'nodes'), bool_or(p.proname = 'pending_restart')"
     " FROM pg_namespace AS n JOIN pg_roles AS r ON r.oid = n.nspowner"
     " JOIN pg_proc AS p ON p.pronamespace = n.oid"
     " WHERE n.nspname = 'primgr' AND p.proname IN ('nodes', 'pending_restart')"
     " AND (r.rolsuper OR r.oid IN (SELECT extowner FROM pg_extension WHERE extname = 'repmgr'))"
     " AND has_schema_privilege(n.oid, 'USAGE') AND has_function_privilege(p.oid, 'EXECUTE')",
     [](Database& database, Result& result) {
       if (result.problem.empty())
         result.read_row(0, database.has_schema_, database.has_restart_function_);
     }},
    {"primgr_keys",
     "SELECT left(key, 256) FROM primgr.cluster_keys ORDER BY generation DESC LIMIT 3",
     [](Database& database, Result& result) {
       if (PQntuples(result.rows) == 0 || !database.use_keys_) return;
       std::vector<std::string> keys;
       for (int r = 0; r < PQntuples(result.rows) && keys.size() < most_keys; ++r) {
         std::string key;
         result.read_row(r, key);
         if (key.size() >= shortest_key) keys.push_back(std::move(key));
       }
       database.use_keys_(std::move(keys));
     },
     always, blocked_interval},
    {"primgr_replication",
     "SELECT CASE WHEN r THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END,"
     " CASE WHEN NOT r THEN pg_walfile_name(pg_current_wal_lsn()) END, w.pid, w.status,"
     " CASE WHEN r THEN"
     " coalesce(w.received_tli, (SELECT timeline_id FROM pg_control_checkpoint())) END,"
     " w.sender_host, w.latest_end_lsn, pg_last_wal_receive_lsn(), CASE WHEN r THEN"
     " extract(epoch FROM clock_timestamp() - pg_last_xact_replay_timestamp()) END,"
     " CASE WHEN r THEN pg_is_wal_replay_paused() END, pg_postmaster_start_time(), CASE WHEN r THEN"
     " extract(epoch FROM current_setting('recovery_min_apply_delay')::interval) END,"
     // Without a WAL receiver, what was received may be of an older timeline.
     " CASE WHEN r THEN greatest(pg_last_wal_replay_lsn(),"
     " CASE WHEN w.pid IS NOT NULL THEN pg_last_wal_receive_lsn() END)"
     " ELSE pg_current_wal_flush_lsn() END,"
     " pg_snapshot_xmin(pg_current_snapshot()), pg_snapshot_xmax(pg_current_snapshot())"
     " FROM pg_is_in_recovery() AS r LEFT JOIN pg_stat_wal_receiver AS w"
     " ON w.status IS DISTINCT FROM 'connecting'",  // a status of PostgreSQL 19
     [](Database& database, Result& result) {
       Replication& known = database.facts_.replication;
       Replication read;
       read.asked_at = result.asked_at;
       if (!result.problem.empty()) {
         read.problem = result.problem;
         known = std::move(read);
         return;
       }
       const int rows = PQntuples(result.rows);
       read.known = rows == 1;
       if (!read.known)
         read.problem = Reason(std::to_string(rows) + " rows of replication instead of one");
       std::string file, receiver, restartpoint;
       Transactions ended;
       result.read_row(0, read.position, file, receiver, read.status, restartpoint, read.from,
                       read.sender_lsn, read.received, read.since_commit, read.paused,
                       read.server_started, read.apply_delay, read.stored, ended.xmin, ended.xmax);
       if (ended.xmax != 0) read.transactions = ended;
       read.receiving = !receiver.empty();
       // A promotion is likely now, and a primary that returns must learn of it in time.
       if (!read.receiving && database.facts_.notes.promotion_pending.has_value()) {
         database.due_[promotion] = {};
       }
       // The first eight digits of a WAL file's name are its timeline.
       read.timeline =
           file.empty() ? whole_number(restartpoint) : whole_number(file.substr(0, 8), 16);
       if (read.server_started != known.server_started) {
         database.facts_.system = 0;
         database.due_[system] = {};
       }
       // The wait event alone comes and goes, as with each run of restore_command.
       if (read.position == known.position && read.received == known.received)
         read.has_awaited_wal = known.has_awaited_wal;
       // The standbys stay as they are until they are read by a later statement.
       read.standbys = std::move(known.standbys);
       read.standbys_asked_at = known.standbys_asked_at;
       known = std::move(read);
     }},
    // Without a WAL receiver, the timeline above is that of the last restartpoint, which may be
    // minutes old. That of what is replayed now is in the name of the WAL file from which it comes.
    // Its SQL is that of wal_timeline_sql().
    {"primgr_timeline", "",
     [](Database& database, Result& result) {
       const int found = whole_number(result.text(0), 16).value_or(0);
       auto& known = database.facts_.replication.timeline;
       if (found > 0) known = std::max(known.value_or(0), found);
     },
     always, denied_interval},
    // A statement of its own, so that a server that denies this right can still answer the others.
    // The identifier does not change while the server runs. SQL shows it as a signed number,
    // although it is unsigned in PostgreSQL.
    {"primgr_system", "SELECT system_identifier FROM pg_control_system()",
     [](Database& database, Result& result) {
       if (result.blocked) {
         database.due_[system] = result.asked_at + blocked_interval;
       } else {
         database.facts_.system =
             static_cast<std::uint64_t>(whole_number<std::int64_t>(result.text(0)).value_or(0));
       }
     },
     never, never},
    // A subscription is no standby.
    {"primgr_standbys",
     "SELECT application_name, client_addr,"
     " CASE WHEN EXISTS (SELECT FROM pg_replication_slots AS s"
     " WHERE s.active_pid = r.pid AND s.slot_type = 'logical') THEN 'logical' ELSE state END,"
     " sync_state, replay_lsn, extract(epoch FROM replay_lag),"
     " extract(epoch FROM clock_timestamp() - reply_time), flush_lsn"
     " FROM pg_stat_replication AS r ORDER BY application_name, pid LIMIT 256",
     [](Database& database, Result& result) {
       Replication& known = database.facts_.replication;
       known.standbys.clear();
       if (result.problem.empty()) {
         known.standbys_asked_at = result.asked_at;
       } else {
         known.problem = result.problem;
       }
       for (int r = 0; r < PQntuples(result.rows); ++r) {
         Attached_Standby& read = known.standbys.emplace_back();
         result.read_row(r, read.name, read.address, read.state, read.sync, read.replayed, read.lag,
                         read.silent, read.flushed);
       }
     }},
    // For people only, so it need not come with each look. Its SQL is that of notes_sql().
    {"primgr_notes", "",
     [](Database& database, Result& result) {
       Notes_Row row;
       int index = 0;
       for (const Notes_Column& column : notes_columns) column.read({result.text(index++)}, row);
       Server_Notes& read = row;
       read.read_at = result.asked_at;
       if (PQntuples(result.rows) > 0) database.note_commit_wait(read, row.flushed);
       read.slot_details = read_slot_details(row.slot_list);
       if (!row.pending_names.empty()) read.pending_restart = split(row.pending_names, ' ');
       if (PQntuples(result.rows) > 0) {
         read.slots =
             row.slot_names.empty() ? std::vector<std::string>() : split(row.slot_names, ' ');
       }
       if (read.replay_awaits_wal) database.facts_.replication.has_awaited_wal = true;
       // These are read by later statements.
       const Server_Notes& known = database.facts_.notes;
       read.oldest_wal = known.oldest_wal;
       read.faults = known.faults;
       if (database.can_read_promotion()) {
         read.promotion_pending = known.promotion_pending;
         read.promotion_waits_for = known.promotion_waits_for;
       }
       database.facts_.notes = std::move(read);
     },
     notes_interval, denied_interval},
    {"primgr_promotion", "SELECT primgr.pending_promotion(), pg_is_in_recovery()",
     [](Database& database, Result& result) {
       Server_Notes& known = database.facts_.notes;
       if (result.blocked) database.due_[promotion] = result.asked_at + blocked_interval;
       // If a pending promotion were forgotten, the voters would take the node for a standby again.
       if (!result.problem.empty() && known.promotion_pending == true) return;
       // So they would if recovery has ended since the pulse, which still says that it is a
       // standby.
       known.promotion_waits_for = result.text(1) == "f" ? "replay" : result.text(0);
       known.promotion_pending.reset();
       if (result.problem.empty()) known.promotion_pending = !known.promotion_waits_for.empty();
     },
     notes_interval, denied_interval, Prepare::with_schema},
    // It is a table, so other sessions may lock it, and the statements above must not wait for it.
    // Rows and fields are bounded, so that no content of the table can exhaust this process's
    // memory.
    {"primgr_nodes",
     "SELECT node_id, left(node_name, 256), left(location, 256), left(type, 256), active,"
     " CASE WHEN octet_length(conninfo) <= 8192 THEN conninfo END,"
     " priority, upstream_node_id, left(config_file, 1024)"
     " FROM repmgr.nodes ORDER BY node_id LIMIT 10000",
     [](Database& database, Result& result) {
       Facts& facts = database.facts_;
       if (result.blocked) {
         facts.blocked = result.problem;
         return;
       }
       if (result.problem.cause() == Cause::right && result.asked_at >= database.renew_due_) {
         database.renew_ = true;
         database.renew_due_ = result.asked_at + blocked_interval;
       }
       std::vector<Node> read;
       for (int r = 0; r < PQntuples(result.rows); ++r) {
         std::string conninfo = result.text(5, r);
         Node& node = read.emplace_back(conninfo_host(conninfo));
         result.read_row(r, node.id, node.name, node.site, node.type, node.active, conninfo,
                         node.priority, node.upstream, node.conf);
       }
       facts.nodes = std::move(read);
       facts.nodes_known = result.problem.empty();
       if (facts.nodes_known) facts.nodes_read_at = result.asked_at;
       facts.blocked.clear();
       facts.problem = result.problem;
     }},
    // Whether a standby that fell behind can still get all that it needs. For people only, and a
    // folder of many files is slow to read, so repmgr.nodes does not wait for it. Without
    // primgr.sql, a role may lack the privilege to read it.
    {"primgr_oldest_wal",
     "SELECT min(right(f.name, 16)), pg_size_bytes(current_setting('wal_segment_size'))"
     " FROM pg_ls_waldir() AS f WHERE f.name ~ '^[0-9A-F]{24}$'",
     [](Database& database, Result& result) {
       database.facts_.notes.oldest_wal = read_wal_begin(result.text(0), result.text(1));
     },
     oldest_wal_interval, 1h},
    {"primgr_faults", "SELECT * FROM primgr.faults()",
     [](Database& database, Result& result) {
       Server_Faults read;
       result.read_row(0, read.archiver_fails, read.quoted_setting, read.lacks_dbname);
       database.facts_.notes.faults = std::move(read);
     },
     faults_interval, denied_interval},
};

void Database::note_commit_wait(Server_Notes& read, std::optional<Lsn> flushed) {
  const std::string names = read.synchronous_commit == false ? "" : read.synchronous;
  // A standby that is promoted has had its setting since before its first commit.
  if (!flushed || !commit_wait_ || commit_wait_->standby_names != names)
    commit_wait_ = {names, flushed.value_or(0)};
  if (flushed) read.commit_wait = commit_wait_;
}

std::string Database::sql_of(int statement) const {
  if (statement == promotion && !has_schema_) return promotion_sql() + ", pg_is_in_recovery()";
  if (statement == faults && !has_schema_)
    return facts_.superuser ? std::string(faults_body) : unprivileged_faults_sql;
  if (statement == timeline) return wal_timeline_sql("pg_last_wal_replay_lsn() - '0/1'::pg_lsn");
  std::string sql = statement == notes ? notes_sql() : statements[statement].sql;
  if (constexpr std::string_view place = "{pending restart}"; statement == notes) {
    const std::string direct(facts_.superuser ? pending_restart_body
                                              : unprivileged_pending_restart_sql);
    sql.replace(sql.find(place), place.size(),
                has_restart_function_ ? "primgr.pending_restart()" : "(" + direct + ")");
  }
  if (!has_schema_) return sql;
  for (const auto& [direct, function] : schema_functions) {
    for (std::size_t at = 0; (at = sql.find(direct, at)) != sql.npos; at += function.size()) {
      sql.replace(at, direct.size(), function);
    }
  }
  return sql;
}

}  // namespace primgr
