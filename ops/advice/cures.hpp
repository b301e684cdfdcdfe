// The cures: what to type, and the sentence that says why. This is the table to read and to
// correct. diagnosis.cpp decides which of them is right, and typing.hpp has the places in braces.

#pragma once

namespace primgr {

// ---- what to type -------------------------------------------------------------------------------

struct Command {
  const char* command;  // empty: there is nothing to type
  // "owner": who owns the server; "root"; "server": root, if the server is a unit of systemd.
  const char* user = "owner";
  const char* more = "";  // a sentence that follows the reason
  const char* risk = "";  // a sentence: what may be lost
};

namespace action {

inline constexpr char loses_rows[] =
    "Rows that only {node} has are lost: if they matter, copy its data directory first.";

inline constexpr Command
    wait = {""},
    by_hand = {""},
    start = {"{start}", "server", "If it does not start, the end of its log says why."},
    stop = {"{stop}", "server"}, restart = {"{restart}", "server"},
    promote = {"{repmgr} standby promote", "owner", "", "Rows that {other} did not send are lost."},
    follow = {"{enlisted}{repmgr} standby follow"},
    // The checkpoint is for pg_rewind, which would bring the configuration of the other node.
    rejoin =
        {"psql -X {-d other} -c CHECKPOINT -c 'SELECT 1' && {stopped}{enlisted}{repmgr} node "
         "rejoin {-d other} --force-rewind "
         "--config-files=postgresql.conf,postgresql.auto.conf,pg_hba.conf",
         "owner", "", loses_rows},
    clone =
        {"{stopped}{repmgr} {-d other} standby clone --force && {repmgr} node service "
         "--action=start && {repmgr} standby register --force",
         "owner", "This copies the whole database.", loses_rows},
    switch_over = {"{repmgr} standby switchover --siblings-follow"},
    register_node = {"{repmgr} {type} register --force", "owner",
                     "This writes its row anew, by its repmgr.conf."},
    register_new = {"{repmgr} standby register"},
    register_primary = {"{repmgr} primary register --force"},
    register_witness = {"repmgr -f {conf} {-d other} witness register --force"},
    register_and_follow = {"{repmgr} standby register --force && {repmgr} standby follow"},
    unregister = {"{repmgr} {other type} unregister --node-id={value}"},
    pause_repmgrd =
        {"{repmgr} service pause", "owner",
         "First this keeps repmgrd from promoting a standby of {node} when that is stopped."},
    unpause_repmgrd = {"{repmgr} service unpause"},
    restart_repmgrd = {"systemctl restart repmgrd", "root",
                       "On Debian, /etc/default/repmgrd has to enable it first."},
    set_up = {"primgr --setup", "root"}, set_times = {"primgr --setup --outage 15s", "root"},
    log_hints = {"psql -c 'ALTER SYSTEM SET wal_log_hints = on', then restart PostgreSQL"},
    // The second one names a mistake in its files.
    restart_primgr = {"systemctl restart primgr || primgr --check-config", "root"},
    configure_primgr =
        {"sed -i '/^ *{key} *=/d' /etc/primgr.conf; echo {word} >>/etc/primgr.conf; systemctl "
         "restart primgr",
         "root"},
    configure_repmgr = {"sed -i '/^ *{key} *=/d' {conf}; {setting}systemctl restart repmgrd",
                        "root"},
    drop_conninfo = {"sed -i '/^ *conninfo *=/d' /etc/primgr.conf; systemctl restart primgr",
                     "root", "Without conninfo it finds the server by itself."},
    // Only the administrator knows which authentication method and which addresses are right.
    let_standbys_in =
        {"{psql} -At {reload}", "owner",
         "First add rules to pg_hba.conf on {node} that admit the role {login} from the address of "
         "{other}, for replication and for repmgr's database. This command then loads them."},
    // A role of the operator's own inherits the privileges from the role primgr.
    grant = {"{psql} -c \"GRANT primgr TO {role}\""},
    resume_replay = {"{psql} -c \"SELECT pg_wal_replay_resume()\""},
    raise_limit =
        {"{psql} -c \"ALTER SYSTEM SET {key} = '{set}'\" && {repmgr} node service "
         "--action=restart"},
    end_recovery_target =
        {"{psql} -c \"ALTER SYSTEM SET {name} = ''\" && {repmgr} node service --action=restart"},
    end_delay = {"{psql} -c \"ALTER SYSTEM SET recovery_min_apply_delay = 0\" {reload}"},
    end_queries =
        {"{psql} -c \"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = "
         "'client backend' AND xact_start < now() - interval '10 s'\""},
    end_lock =
        {"{psql} {database} -c \"SELECT pg_terminate_backend(pid) FROM pg_locks WHERE mode = "
         "'AccessExclusiveLock' AND relation = 'repmgr.nodes'::regclass AND database = (SELECT oid "
         "FROM pg_database WHERE datname = current_database())\"",
         "owner", "", "What that session has not committed is lost."},
    create_slot = {"{psql} -c \"SELECT pg_create_physical_replication_slot('{value}')\""},
    allow_writes = {"{psql} -c \"ALTER SYSTEM SET default_transaction_read_only = off\" {reload}"},
    allow_writes_there =
        {"{psql} -c 'SET default_transaction_read_only = off' -c \"ALTER DATABASE {name} RESET "
         "default_transaction_read_only\""},
    commit_alone = {"{psql} -c \"ALTER SYSTEM SET synchronous_standby_names = ''\" {reload}",
                    "owner", "",
                    "Until it is set again, a failover may lose rows that were acknowledged."},
    wait_for_any = {"{psql} -c \"ALTER SYSTEM SET synchronous_standby_names = '{names}'\" {reload}",
                    "owner", "", "Then one standby has each commit for certain, and not more."},
    undrain = {"primgr --undrain", "root"},
    declare_lost = {"primgr --lost {words}", "root", "",
                    "If one of them still runs, two nodes take writes."},
    withdraw_lost = {"primgr --found", "root"},
    forget_timeline = {"primgr --forget-timeline", "root"};

}  // namespace action

// ---- why ----------------------------------------------------------------------------------------

struct Sentence {
  const char* text;
  const char* risk = nullptr;  // null: that of the command
};

namespace because {

inline constexpr char keeps_rows[] =
    "Rows that only {node} has are not in the cluster any more: keep its data directory.";

inline constexpr Sentence
    two_primaries = {"Two nodes take writes. {other} is to go on.", keeps_rows},
    unheard_primary =
        {"Two nodes take writes, and {node} does not answer here: run primgr --status on a host "
         "that reaches both."},
    lost_rows =
        {"{node} has lost rows that {other} still has, as after its machine was restored from a "
         "snapshot. It is stopped, so that {other} can be promoted.",
         keeps_rows},
    lost_rows_forgotten = {"Then {node} votes for {other} again, although that has lost rows.",
                           "Rows that only the standbys have are lost: clone each of them again."},
    starting = {"Wait: PostgreSQL on {node} is starting."},
    asks_for_votes = {"Wait: {node} asks the others for their votes."},
    primgr_off = {"primgr on {node} does not answer ({value}), but its host does."},
    primgr_off_or_gone =
        {"Wait: neither primgr nor PostgreSQL on {node} answers. If its host is gone, that is "
         "certain within a minute."},
    primgr_useless = {"The primgr on {node} gives no answer to use: {value}"},
    port_is_closed = {"Open port 5999 of {node} for the other nodes."},
    wrong_host =
        {"repmgr.nodes has a host for {node}, but {value}. If the name is right, correct DNS "
         "instead."},
    wrong_address =
        {"{value} answers at the address of {node}: correct the conninfo in the repmgr.conf of "
         "{node}, and register it again with --force."},
    wrong_name = {"primgr on {node} still has the name {other}."},
    refuses_primgr =
        {"PostgreSQL on {other} runs, but refuses primgr: it would be wrong to promote another "
         "node."},
    refuses_own_role =
        {"PostgreSQL on {node} runs, but does not admit the role {role}, which primgr is "
         "configured "
         "to use. Add a rule for it to pg_hba.conf, and do not promote another node."},
    not_mounted =
        {"Perhaps the disk of {node} is not mounted, and an empty server runs there: stop that, "
         "and mount it."},
    refuses_tcp = {"PostgreSQL on {node} runs, but does not let primgr in over TCP."},
    refuses_oddly =
        {"PostgreSQL on {node} refuses primgr: {value}. Correct that, and promote no other node."},
    looks_elsewhere = {"PostgreSQL on {node} runs, but primgr looks for it elsewhere."},
    never_primary =
        {"{node} was promoted, but never was Primary, and may lack rows that {other} has: that is "
         "to go on.",
         ""},
    older_promotion =
        {"Both nodes were promoted, and neither has a majority. {other} was Primary last, and is "
         "to go on.",
         keeps_rows},
    both_promoted = {"Both {node} and {other} were promoted."},
    older_primary = {"{node} is an old primary: {other} was Primary after it.", keeps_rows},
    older_timeline = {"{node} is an old primary: {other} follows one that was promoted after it.",
                      keeps_rows},
    unnamed_primary = {"repmgr.nodes does not name {node} as the primary."},
    restored =
        {"{node} has voted for a Primary on a newer timeline. No server has that any more, as "
         "after a restore from a backup."},
    late_vote =
        {"{node} replays late (recovery_min_apply_delay), so it votes late in a failover. If that "
         "is on purpose, give it a location of its own instead."},
    not_replayed = {"Wait: {node} has not replayed the promotion yet."},
    balancer_uses_others =
        {"A load balancer uses other nodes than {node}, so {value} may live: mend the network "
         "between them, and declare nobody lost."},
    silent_voters =
        {"Start the hosts of {value}, or mend the network to them: then {node} is Primary by "
         "itself."},
    silent_voters_or_cut =
        {"Start the hosts of {value}, or mend the network to them: then {node} is Primary by "
         "itself. If only its own network is cut, another node may be Primary."},
    newer_primary_gone =
        {"Start the host of {node}, or mend the network to it: it was Primary after {other}, and "
         "has newer rows."},
    gives_up_rows = {"This goes on without {value}.", "Rows that the newer primary took are lost."},
    gone_for_good = {"This goes on without {value}."},
    no_votes = {"{node} is not Primary: {value}."},
    restoring =
        {"{node}, the last primary, is being restored, and has stopped at its {value}. When its "
         "data are right, end that there (pg_wal_replay_resume), and make the others its "
         "standbys."},
    recovery_target = {"{node} stopped replaying at its {value}."},
    low_limit = {"{node} cannot replay with a lower limit than {other} has."},
    replay_paused = {"Replay is paused on {node}."},
    long_queries =
        {"Long transactions on {node} keep it from replaying. This ends them, with their "
         "sessions."},
    unreached_primary = {"{node} does not reach {other}: mend the network between them."},
    not_following = {"{node} does not follow {other}."},
    wal_is_gone =
        {"{other} no longer has the WAL that {node} needs. If that has a restore_command, wait "
         "while its Position grows."},
    has_more_rows =
        {"{node} has rows of the old primary that {other} did not have when it was promoted."},
    has_diverged = {"{node} becomes a standby of {other}."},
    missing_slot =
        {"{other} needs this replication slot (primary_slot_name), and {node} does not have it."},
    witness_is_late = {"The witness does not know yet that {other} is the primary."},
    hangs = {"PostgreSQL on {node} hangs."},
    witness_stopped = {"PostgreSQL of the witness {node} is stopped."},
    no_data =
        {"The data directory of {node} is empty, or not whole. If its disk is not mounted, mount "
         "that instead.",
         ""},
    witness_no_data =
        {"The data directory of the witness {node} is empty. Mount its disk, or make a new server "
         "there and register the witness again."},
    is_copied = {"Wait: somebody copies the data of {other} now, perhaps to {node}."},
    old_primary = {"{node} was the primary before, and becomes a standby of {other}."},
    wrote_alone = {"{node} took writes, and was never Primary."},
    standby_stopped = {"PostgreSQL on {node} is stopped."},
    last_primary_hangs = {"PostgreSQL on {node}, the last primary, hangs."},
    last_primary_no_data =
        {"The data directory of {node}, the last primary, is empty. If its disk is not mounted, "
         "mount it and start the server: then nothing is lost."},
    last_primary_stopped =
        {"PostgreSQL on {node}, the last primary, is stopped. Nothing is lost if it starts again."},
    standby_hangs = {"PostgreSQL on {node} hangs, and may have more rows than the other standbys."},
    nobody_known =
        {"No server runs, and nobody knows the last primary. A standby is safe to start, and knows "
         "it."},
    may_have_more_rows =
        {"{other} does not answer, and {node} may have more rows than the other standbys."},
    repmgrd_promotes =
        {"Wait: repmgrd on {node} promotes it when it has given {other} up, about {value} after "
         "its failure."},
    host_gone = {"Start the host of {node}, the last primary: no server that runs has its rows."},
    host_gone_or_cut = {"Start the host of {node}, the last primary, or mend the network to it."},
    safe_to_start = {"A standby is safe to start."},
    has_all_rows = {"{other} is off, and {node} has all rows that it is known to have had.",
                    "{other} must not start before it has rejoined."},
    has_lost_rows = {"{node} has lost rows, and pg_rewind would not notice that."},
    promote_has_more = {"{node} has rows that {other} has lost."},
    nobody_promotes =
        {"{other} does not answer, and no repmgrd promotes a standby. If its host can come back "
         "soon, wait for it."},
    promote_instead = {"This promotes {node}. {other} must not start before it has rejoined."},
    starts_with_more_rows = {"Wait: PostgreSQL on {node} is starting, and may have more rows."},
    started_as_primary =
        {"{node} was started without standby.signal, and takes writes. {other} is Primary."},
    started_and_needed =
        {"{node} was started without standby.signal, and its vote is needed: nobody can write "
         "until it is copied."},
    old_primary_writes =
        {"{node} takes writes, and {other} is Primary. {node} is stopped, and then made a standby.",
         ""},
    just_started = {"Wait: {node} has just started."},
    just_configured = {"Wait: {node} has just read its configuration."},
    disk_full = {"The disk of {node} is full: make room, and delete nothing in pg_wal."},
    read_only = {"The Primary refuses writes, since default_transaction_read_only is on."},
    read_only_database =
        {"The database {value} refuses writes, since default_transaction_read_only is on there. "
         "Perhaps it is meant to."},
    unreached_by_balancer =
        {"A load balancer reaches the others, but not {other}, which is Primary. So nobody can "
         "write. Mend the network between them, or switch over."},
    commits_wait =
        {"Commits wait for a standby (synchronous_standby_names is {value}), and none of these "
         "streams."},
    commits_would_wait =
        {"If {node} is promoted, commits there would wait for the lost primary "
         "(synchronous_standby_names)."},
    commits_wait_for = {"Wait: commits go on when {value} has caught up."},
    standbys_not_let_in =
        {"{other} does not stream from {node}, although it reaches its host. The log of PostgreSQL "
         "on {node} shows whether pg_hba.conf refuses it."},
    drained =
        {"{node} takes no reads, since it was drained. This ends that, when the work there is "
         "finished."},
    other_host_listed =
        {"repmgr.nodes has another host for {node} than the one at which it answers."},
    consensus_differs =
        {"{node} has another consensus than other nodes: two nodes could be Primary."},
    inactive_row = {"repmgr.nodes has {node} as inactive, so repmgrd does not count it."},
    listed_as_primary = {"repmgr.nodes has {node} as a primary, but it is a standby."},
    other_name_streams = {"{node} streams from {other} under another name, {value}."},
    unlisted_standby =
        {"{node} follows {other}, but repmgr.nodes does not list it, so it has no vote."},
    locked = {"A session on {node} has locked repmgr.nodes for long."},
    repmgrd_off = {"repmgrd does not run on {node}."},
    no_library = {"repmgrd cannot run, since shared_preload_libraries has no repmgr on {node}."},
    repmgrd_outdated = {"repmgr.conf was changed after repmgrd had read it on {node}."},
    times_do_not_fit =
        {"primary_visibility_consensus does not fit so short a reconnect_interval, so repmgrd may "
         "promote nobody, on {node}."},
    no_time_limit =
        {"repmgrd may wait for a quarter of an hour if a host is lost, since conninfo has no "
         "tcp_user_timeout on {node}."},
    no_start_command =
        {"repmgr cannot start PostgreSQL, since there is no service_start_command on {node}."},
    no_pg_rewind =
        {"a crashed primary cannot come back, since repmgr finds no pg_rewind (pg_bindir) on "
         "{node}."},
    no_hints = {"a crashed primary cannot come back, since wal_log_hints is off on {node}."},
    repmgrd_cannot_read =
        {"repmgrd does not start on {node}, since repmgr.conf has no valid value for {value}. This "
         "takes the line out."},
    repmgrd_paused = {"repmgrd is paused on {node}."},
    manual_there =
        {"failover = manual is set on {node}, but not everywhere, so nobody is promoted when the "
         "Primary fails."},
    declared_lost = {"{other} was declared lost, and would count again when it answers."},
    lost_answers = {"{node} has {other} declared lost, but that answers."},
    gone = {"Start the host of {node}, or mend the network to it."},
    vote_not_needed = {"Then its vote is not needed any more."}, instead = {""},
    then_again = {"Run the first command again afterwards."};

}  // namespace because

// ---- when an alternative is right ---------------------------------------------------------------

namespace when {

inline constexpr char if_it_fails[] = "If that fails";
inline constexpr char if_refused[] = "If pg_hba.conf of {node} refuses it";
inline constexpr char if_no_start[] = "If it does not start";
inline constexpr char if_it_runs[] = "If it runs";
inline constexpr char if_not_there[] = "If it is not copied to {node}";
inline constexpr char if_no_help[] = "If that does not help";
inline constexpr char if_wal_missing[] = "If its log says that WAL is missing";
inline constexpr char if_alone[] = "If it cannot start, and nobody writes beyond a cut";
inline constexpr char if_gone[] = "Only if that is gone for good, and stays off";
inline constexpr char if_on_purpose[] = "Only if that was on purpose";
inline constexpr char if_only_port[] = "If only port 5999 is closed";
inline constexpr char if_not_growing[] = "If it does not grow";
inline constexpr char if_urgent[] = "If clients cannot wait";
inline constexpr char also[] = "The same there";

}  // namespace when

}  // namespace primgr
