#include "tests/lab/robot_campaign.hpp"

#include <random>

#include "base/text.hpp"
#include "tests/lab/campaign_timing.hpp"
#include "tests/lab/robot_audit.hpp"

namespace robot {

namespace {

// In all lines, @1 to @5 stand for the names of the nodes. A line with @* is repeated for each node
// that has the cluster's data, and one with @+ for the witness too. @1 is the primary at first.
struct Ingredient {
  const char* name;
  const char* up = "";
  std::vector<std::string> actions = {};
  std::vector<std::string> checks = {};  // in the end
};

struct Layout : Ingredient {
  std::size_t data_nodes = 3;
  bool has_witness = false;
  bool allows_zero_loss = true;
  bool has_ordinary_third = true;  // repmgrd may promote @3
};

constexpr const char* restart_repmgrd =
    "# systemctl restart repmgrd || systemctl restart 'repmgr-*'";

// Registers a node anew with these lines in its repmgr.conf.
std::vector<std::string> reconfigure(const std::string& node, const std::string& lines,
                                     const std::string& options = "") {
  return {"postgres@" + node + "$ printf '%s\\n' " + lines +
              " >>/etc/repmgr.conf && repmgr standby register --force" + options,
          "root@" + node + restart_repmgrd};
}

std::vector<std::string> operator+(std::vector<std::string> first,
                                   const std::vector<std::string>& more) {
  first.insert(first.end(), more.begin(), more.end());
  return first;
}

std::vector<Layout> layouts() {
  const std::string elsewhere = R"("location = 'west'" 'priority = 0')";
  const std::vector<std::string> delay = {
      "postgres@@4$ psql -Xc \"ALTER SYSTEM SET recovery_min_apply_delay = '12s'\" -c 'SELECT "
      "pg_reload_conf()'"};
  const std::vector<std::string> cascade = {
      "postgres@@4$ repmgr standby follow --upstream-node-id=3"};
  return {
      {{"three nodes"}},
      {{"three nodes"}},
      {{"two nodes and a witness"}, 2, true, false, false},
      {{"three nodes and a witness"}, 3, true},
      {{"five nodes"}, 5},
      {{"a cascade",
        "",
        {"postgres@@3$ repmgr standby follow --upstream-node-id=2",
         std::string("root@@3") + restart_repmgrd}},
       3,
       false,
       false,
       false},
      {{"a voter with priority 0", "", reconfigure("@3", "'priority = 0'")}, 3, false, true, false},
      {{"a delayed standby", "", reconfigure("@4", elsewhere) + delay}, 4},
      {{"a cascade in a second site", "",
        cascade + reconfigure("@4", elsewhere, " --upstream-node-id=3")},
       4}};
}

Ingredient loss_limit(const char* name) {
  return {name, "", {std::string("root@@*# primgr --setup ") + name}};
}

Ingredient own_synchronous_replication() {
  return {"synchronous replication",
          "",
          {"postgres@@*$ psql -Xc \"ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'\" -c "
           "'SELECT pg_reload_conf()'"}};
}

// Checkpoints are spread over most of the time, and recycle WAL within a round.
Ingredient busy_database(const char* name, const char* kept_wal) {
  return {name,
          "--wal-segsize 1 --postgres-set 'max_prepared_transactions = 50' --postgres-set "
          "'shared_buffers = 16MB' "
          "--postgres-set 'checkpoint_timeout = 30s' --postgres-set 'max_wal_size = 16MB' "
          "--postgres-set 'min_wal_size = 4MB'",
          {std::string("postgres@@*$ psql -Xc \"ALTER SYSTEM SET wal_keep_size = '") + kept_wal +
           "'\" -c 'SELECT pg_reload_conf()'"}};
}

// `before`: the beginning of archive_command. It fails on a host that has /etc/archive-is-down.
Ingredient archive(const char* name, const std::string& before, bool restores) {
  const std::string directory = archive_directory;
  const std::string restore = restores ? "cp " + directory + "/%f %p" : "";
  return {
      name,
      "",
      {"root@@1# install -d -o postgres " + directory,
       "postgres@@*$ psql -Xc \"ALTER SYSTEM SET archive_command = '" + before +
           "test ! -e /etc/archive-is-down && cp %p " + directory + "/new.%f && mv " + directory +
           "/new.%f " + directory + "/%f'\" -c \"ALTER SYSTEM SET restore_command = '" + restore +
           "'\" -c 'SELECT pg_reload_conf()'"}};
}

Ingredient workload_and_backup() {
  return {
      "",
      "",
      {"workload",
       std::string("root@lb# install -d -o postgres -m 700 /var/lib/space ") + backup_directory,
       std::string("postgres@lb$ $(ls /usr/lib/postgresql/*/bin/pg_basebackup | "
                   "tail -n 1) -h @1 -U repmgr -c fast -D ") +
           backup_directory,
       // pg_basebackup fails on this directory.
       "root@@1# ! mountpoint -q $files/data || mkdir -m 700 $files/data/lost+found", "healthy"}};
}

constexpr const char* list_own_files =
    "cd $files/data && stat -c '%N %U %a' server.* log/own && cat server.key log/own";

constexpr const char* save_password = "umask 077 && echo '*:*:*:*:a\\:b c' >~/.pgpass";

// On the primary and on the witness. `roles`: a list of SQL literals.
std::string change_password(const std::string& roles, const std::string& password) {
  return "postgres@@+$ psql -XAtc \"SELECT format('ALTER ROLE %I PASSWORD %L;', rolname, '" +
         password + "') FROM pg_roles WHERE rolname IN (" + roles +
         ") AND NOT pg_is_in_recovery()\" | psql -X";
}

// Each is drawn with a probability of one in three.
std::vector<Ingredient> host_traits() {
  return {
      {"slots",
       "--repmgr-set use_replication_slots=true --postgres-set 'hot_standby_feedback = on'"},
      {"a replication user",
       "",
       {"postgres@@*$ umask 077 && echo '*:*:*:streamer:stream' >>~/.pgpass",
        ("postgres@@1$ psql -Xc \"CREATE ROLE streamer LOGIN REPLICATION PASSWORD 'stream'\" "
         "-d repmgr -c \"UPDATE repmgr.nodes SET repluser = 'streamer'\""),
        "postgres@@*$ echo \"replication_user = 'streamer'\" >>/etc/repmgr.conf",
        std::string("root@@*") + restart_repmgrd,
        ("postgres@@*$ sed -i \"/^host.*replication.*$role/{p;s/$role/streamer/g}\" $(psql "
         "-XAtc 'SHOW hba_file') && psql -Xc 'SELECT pg_reload_conf()'")},
       // After some faults, @1 remains the primary.
       {"postgres@@1$ psql -XAtc \"SELECT setting ~ 'user=streamer' OR (setting = '' AND NOT "
        "pg_is_in_recovery()) FROM pg_settings WHERE name = 'primary_conninfo'\" | grep -qx t"}},
      {"passwords",
       "",
       {change_password("'$role', 'streamer'", "a:b c"),
        std::string("postgres@lb$ ") + save_password, std::string("postgres@@+$ ") + save_password,
        ("postgres@@*$ sed -i -E '/^host.*(repmgr|streamer)/s/trust/scram-sha-256/' $(psql -XAtc "
         "'SHOW hba_file') && psql -Xc 'SELECT pg_reload_conf()'")}},
      {"a linked pg_wal",
       "",
       {"root@@1# cd $files/data && pkill -STOP -x postgres && mv pg_wal /var/lib/wal && "
        "ln -s /var/lib/wal pg_wal && chown -h postgres: pg_wal && pkill -CONT -x postgres"},
       {"root@@1# test $(realpath $files/data/pg_wal) = /var/lib/wal"}},
      {"a mount point",
       "",
       {"root@@1# mount --bind $files/data $files/data"},
       {"root@@1# test -d $files/data/lost+found"}},
      {"a tablespace",
       "",
       {"root@@*# install -d -o postgres -m 700 /var/lib/space",
        "postgres@@1$ psql -Xc \"CREATE TABLESPACE space LOCATION '/var/lib/space'\" -c 'ALTER "
        "TABLE robot SET TABLESPACE space'"}},
      {"files of other owners and modes",
       "",
       {"postgres@@*$ cd $files/data && mkdir -p log && hostname | tee log/own >server.key && "
        "chmod 400 server.key && ln -s /etc/hostname server.crt",
        std::string("root@@1# cd $files/data && install -m 644 /dev/null server.ca && { ") +
            list_own_files + "; } >/root/own-files"},
       {std::string("root@@1# { ") + list_own_files + "; } | cmp - /root/own-files"}},
      {"a limit below the primary's at the next start",
       "",
       {"postgres@@1$ psql -Xc 'ALTER SYSTEM SET max_connections = 50'"}}};
}

// Each is made while the workload runs. Where it is half done, the rehearsal must object.
std::vector<Ingredient> routine_changes() {
  const std::string reload = " && psql -Xc 'SELECT pg_reload_conf()'";
  const std::string objects =
      "postgres@@2$ for i in $(seq 5); do primgr --rehearse || exit 0; sleep 1; done; exit 1";
  const std::string passes =
      "postgres@@*$ for i in $(seq 9); do primgr --rehearse && exit; sleep 1; done; exit 1";
  const std::string renew =
      "postgres@@*$ openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "
      "/CN=db -keyout ~/db.key -out ~/db.crt && psql -Xc \"ALTER SYSTEM SET ssl_key_file = "
      "'$HOME/db.key'\" -c \"ALTER SYSTEM SET ssl_cert_file = '$HOME/db.crt'\" -c 'ALTER SYSTEM "
      "SET ssl = on'";
  return {
      {"a new password",
       "",
       {("postgres@@+$ umask 077 && sed -i \"1i *:*:*:$role:second\" ~/.pgpass || echo "
         "\"*:*:*:$role:second\" >~/.pgpass"),
        change_password("'$role'", "second"),
        "postgres@@*$ sed -i -E '/^host.*repmgr/s/trust/scram-sha-256/' $(psql -XAtc 'SHOW "
        "hba_file')" +
            reload,
        "postgres@@2$ chmod 644 ~/.pgpass", objects, "postgres@@2$ chmod 600 ~/.pgpass", passes}},
      {"a new certificate",
       "",
       {renew + reload, "postgres@@2$ chmod 644 ~/db.key", objects,
        "postgres@@2$ chmod 600 ~/db.key", passes}},
      {"a limit is lowered, and then raised",
       "",
       {"postgres@@2$ psql -Xc 'ALTER SYSTEM SET max_locks_per_transaction = 32'", objects,
        "postgres@@*$ psql -Xc 'ALTER SYSTEM SET max_locks_per_transaction = 128'", passes}}};
}

// A clone then fits only in place of the old data.
Ingredient little_disk_space() {
  return {
      "little disk space",
      "",
      {"root@@1# mount -o remount,size=$(($(df -m --output=used /run | tail -n 1) + 90))m /run"}};
}

constexpr const char* find_primary =
    "$(primgr --status | sed -n 's/^Primary: \\([^ ]*\\).*/\\1/p')";

std::string hold_wal_senders(const std::string& condition) {
  return "postgres@@1$ kill -STOP $(psql -XAtc \"SELECT pid FROM pg_stat_replication WHERE " +
         condition + "\")";
}

// Writes WAL that no standby gets, and waits until the primary has reported it.
std::vector<std::string> write_unsent_wal(int megabytes) {
  return {hold_wal_senders("true"),
          "postgres@@1$ psql -Xc 'SET synchronous_commit = local' -c 'UPDATE robot SET n = n' -c "
          "\"SELECT count(pg_logical_emit_message(true, 'x', repeat('x', 1000000))) FROM "
          "generate_series(1, " +
              std::to_string(megabytes) + ")\"",
          "sleep 3"};
}

// Any commit would complete the record, so the clients of the workload have to wait for locks.
std::vector<std::string> end_workload_within_record() {
  return {
      ("postgres@@1$ for table in ledger bulk pgbench_accounts; do setsid psql -Xc \"LOCK $table "
       "IN SHARE MODE; SELECT pg_sleep(300)\" &>/dev/null & done"),
      "partial-record @1"};
}

// The restored server writes WAL of its own, which only the repair gets a chance to archive. On
// Debian, the boot may have started it already.
Ingredient restored_snapshot() {
  return {
      "a clean stop, after which the host is restored from a snapshot",
      "",
      {"root@@1# touch /etc/archive-is-down", "snapshot @1", "root@@1# rm /etc/archive-is-down",
       "healthy", "rows 5", "failover stop", "then poweroff @1", "then revert @1", "then boot @1",
       "then sh lab/lab start @1 || true", "then postgres@@1$ until pg_isready; do sleep 0.2; done",
       "then kill @1", "root@@1# rm -f /etc/archive-is-down"}};
}

std::vector<Ingredient> primary_faults(const Layout& layout, bool archive_fails) {
  using Lines = std::vector<std::string>;
  std::vector<Ingredient> faults = {
      {"a crash", "", {"failover kill"}},
      {"a lost host that returns", "", {"failover poweroff", "boot @1"}},
      {"a crash within a WAL record", "", end_workload_within_record() + Lines{"failover kill"}},
      {"a host that is lost within a WAL record, and returns", "",
       end_workload_within_record() + Lines{"failover poweroff", "boot @1"}},
      {"sessions that stall, and then a lost host",
       "",
       {("postgres@@1$ kill -STOP $(psql -XAtc \"SELECT pid FROM pg_stat_activity WHERE usename "
         "= '$role' AND backend_type = 'client backend'\")"),
        "sleep 3", "failover poweroff", "boot @1"}},
      {"a clean stop", "", {"failover stop"}},
      {"a crash while the standbys lack 2 MB", "", write_unsent_wal(2) + Lines{"failover kill"}},
      {"a crash while the standbys lack 12 MB", "", write_unsent_wal(12) + Lines{"failover kill"}},
      {"a crash, after which the WAL is recycled",
       "",
       {"failover kill",
        std::string("then postgres@@2$ h=") + find_primary +
            "; for i in $(seq 40); do psql -XqAt -h $h -U repmgr repmgr -c 'SELECT txid_current(), "
            "pg_switch_wal()' -c CHECKPOINT; done"}}};
  // The WAL that waits for the archiver would be lost with the disk.
  if (!archive_fails) faults.push_back(restored_snapshot());
  if (layout.has_ordinary_third) {
    faults.push_back(
        {"a crash while all standbys but one lag",
         "",
         {hold_wal_senders("application_name <> '@3'"), "sleep 4", "failover kill @3"}});
  }
  return faults;
}

// The primary does not simply disappear, so it is open whether a standby takes over.
std::vector<Ingredient> unclear_faults() {
  const std::string postmaster = "$(head -n 1 $files/data/postmaster.pid)";
  return {
      {"a hung postmaster", "", {"root@@1# kill -STOP " + postmaster}},
      // The backend holds the lock for writing WAL while it sleeps for commit_delay.
      {"WAL that is not written",
       "--postgres-set 'fsync = on'",
       {"postgres@@1$ PGAPPNAME=stall PGOPTIONS='-c commit_delay=100000 -c commit_siblings=0' "
        "setsid psql -Xc 'DO $$ BEGIN FOR i IN 1..999 LOOP UPDATE robot SET n = n WHERE n = 1; "
        "COMMIT; END LOOP; END $$' </dev/null >/dev/null 2>&1 & sleep 2; kill -STOP $(psql -XAtc "
        "\"SELECT pid FROM pg_stat_activity WHERE application_name = 'stall'\")"}},
      {"a shutdown that hangs",
       "",
       {"root@@1# pkill -STOP -f ': [a]rchiver' && kill -INT " + postmaster}},
      {"a power failure, after which the primary boots last",
       "",
       {"poweroff @1", "poweroff @2", "poweroff @3", "boot @2", "boot @3", "sleep 15", "boot @1"}}};
}

std::vector<Ingredient> interruptions() {
  const std::string send = "root@@1# systemctl kill --kill-who=main repair -s ";
  const std::string await_end = "root@@1# while systemctl is-active -q repair; do sleep 0.1; done";
  const std::string find_source =
      "sh source=$(lab/lab states | awk '$3 == \"Primary\" { print $1 }'); ";
  return {
      {"SIGINT", "", {send + "INT || true"}},
      {"SIGHUP", "", {send + "HUP || true", await_end}},
      {"SIGKILL", "", {send + "KILL || true"}},
      {"a power loss", "", {"poweroff @1", "boot @1"}},
      {"a restart of the source", "", {find_source + "lab/lab restart $source", await_end}},
      // This is a second failure as well.
      {"the loss of the source's host",
       "",
       {find_source + "lab/lab poweroff $source; lab/lab on @1 root 'while systemctl is-active -q "
                      "repair; do sleep 0.1; done'; lab/lab boot $source"}}};
}

// `needs_address`: the primary's name does not resolve, and root has no copy of the nodes.
std::string repair_command(const std::string& repair, bool needs_address) {
  const std::string primary = find_primary;
  return "primgr --repair " + repair + " " + primary +
         (needs_address ? " host-" + primary + ":$PGPORT" : "");
}

std::string await_repairable(const std::string& command) {
  return "root@@1# for i in $(seq 90); do " + command +
         " --dry-run && exit; sleep 0.5; done; exit 1";
}

// Starts the repair in the background, and returns when it has reached that step or has ended.
std::vector<std::string> begin_repair(const std::string& command, std::size_t step) {
  return {await_repairable(command),
          "root@@1# systemd-run -q --unit=repair -p KillMode=process -p "
          "StandardOutput=truncate:/root/repair.log " +
              command + " --yes; until grep -qs '^\\[" + std::to_string(step) +
              "/' /root/repair.log || ! systemctl is-active -q repair; do sleep 0.01; done"};
}

std::vector<std::string> complete_repair(const std::string& command) {
  return {await_repairable(command), "root@@1# " + command + " --yes"};
}

// For what needs a new primary.
Ingredient unless_vetoed(Ingredient ingredient) {
  for (std::string& action : ingredient.actions) action = "then " + action;
  return ingredient;
}

Ingredient invariants() {
  return {
      "",
      "",
      {"postgres@@1$ psql -Xc 'CREATE EXTENSION amcheck' -c 'CREATE INDEX ON robot (n)'"},
      // PostgreSQL 13 has no pg_amcheck.
      {"postgres@@*$ check=$(dirname $(cut -d ' ' -f 1 $files/data/postmaster.opts))/pg_amcheck; "
       "if [ -e $check ]; "
       "then $check -h /run/postgresql -d postgres --heapallindexed -t robot -t ledger -t "
       "'pgbench*'; "
       "else psql -Xc \"SELECT bt_index_check('ledger_pkey', true), "
       "bt_index_check('pgbench_accounts_pkey', true)\"; fi",
       // A delayed standby does not stream while the archive is ahead of it.
       "postgres@@*$ test $(psql -d repmgr -XAtc \"SELECT count(*) FROM pg_replication_slots WHERE "
       "NOT active AND slot_name::text NOT IN (SELECT slot_name FROM repmgr.nodes WHERE slot_name "
       "<> '' AND location = 'west' AND current_setting('restore_command') <> '')\") = 0",
       "root@@1# ! pgrep -x 'pg_basebackup|pg_rewind'",
       "root@@1# test ! -e $files/data/primgr-new -a ! -e $(realpath $files/data).primgr-repair"}};
}

class Scene_Builder {
 public:
  // `prefix`: of the nodes' names.
  Scene_Builder(const std::string& prefix, const Layout& layout) : data_nodes_(layout.data_nodes) {
    for (std::size_t i = 1; i <= data_nodes_ + (layout.has_witness ? 1 : 0); ++i)
      names_.push_back(prefix + std::to_string(i));
    scene.up = "--names " + primgr::joined(names_, ",") + " --nodes " +
               std::to_string(data_nodes_) + (layout.has_witness ? " --witness" : "");
    scene.description = names_.front() + " to " + names_.back();
  }

  void add(const Ingredient& ingredient) {
    if (*ingredient.name != '\0') scene.description += std::string("; ") + ingredient.name;
    scene.up += std::string(" ") + ingredient.up;
    for (const std::string& line : expand(ingredient.actions)) scene.fault.push_back(line);
    for (const std::string& line : expand(ingredient.checks))
      scene.also.push_back(parse_typed_command(line).value());
  }

  Scene scene;

 private:
  std::vector<std::string> expand(const std::vector<std::string>& lines) const {
    const auto replace = [](std::string& text, const std::string& mark, const std::string& name) {
      for (std::size_t at = 0; (at = text.find(mark)) != std::string::npos;)
        text.replace(at, mark.size(), name);
    };
    std::vector<std::string> expanded;
    for (const std::string& line : lines) {
      const std::size_t copies = line.find("@+") != std::string::npos   ? names_.size()
                                 : line.find("@*") != std::string::npos ? data_nodes_
                                                                        : 1;
      for (std::size_t copy = 0; copy < copies; ++copy) {
        std::string& text = expanded.emplace_back(line);
        for (const char* mark : {"@*", "@+"}) replace(text, mark, names_[copy]);
        for (std::size_t i = 0; i < names_.size(); ++i)
          replace(text, "@" + std::to_string(i + 1), names_[i]);
      }
    }
    return expanded;
  }

  std::vector<std::string> names_;
  std::size_t data_nodes_;
};

}  // namespace

Scene draw_repair_scene(unsigned seed, bool is_debian_only, std::optional<Level> only_level) {
  std::mt19937 random(seed);
  const auto one_in = [&](unsigned count) { return random() % count == 0; };
  const auto one_of = [&](const auto& choices) { return choices[random() % choices.size()]; };
  const Level level = only_level.value_or(one_in(2) ? Level::health_check : Level::managed);
  const bool is_managed = level == Level::managed;
  const Layout layout = one_of(layouts());
  Scene_Builder builder(one_of(std::vector{"n", "n", "pg-", "db.a"}), layout);
  builder.add(seed % 2 == 0 || is_debian_only ? Ingredient{"Debian", "--hosts debian"}
                                              : Ingredient{"Red Hat's layout", "--hosts redhat"});
  const bool is_custom = seed % 4 >= 2;
  const bool needs_address = is_custom && !is_managed;
  if (is_custom) builder.add({"custom hosts", "--custom"});
  if (one_in(2) && !is_managed)
    builder.add({"the changes of --check-cluster", "", {"follow-check-cluster"}});
  builder.add(invariants());
  builder.add(one_of(std::vector{busy_database("8 MB of WAL are kept", "8MB"),
                                 busy_database("24 MB of WAL are kept", "24MB")}));
  builder.add(layout);
  for (const Ingredient& trait : host_traits()) {
    if (one_in(4)) builder.add(trait);
  }
  const auto limit = random() % 6;
  if (limit < 3 && is_managed && layout.allows_zero_loss) builder.add(loss_limit("--max-loss 0"));
  if (limit == 3 && is_managed) builder.add(loss_limit("--max-loss 8MB"));
  if (limit == 4 && layout.allows_zero_loss) builder.add(own_synchronous_replication());
  const bool archive_fails = one_in(3), restores = one_in(3);
  builder.add(archive_fails ? archive("an archive that fails", "", restores)
              : one_in(2)   ? archive("an archive that lags", "sleep 0.5; ", restores)
                            : archive("", "", restores));
  if (restores) builder.add({"a restore_command"});
  builder.add(workload_and_backup());
  if (one_in(2)) builder.add(one_of(routine_changes()));
  if (one_in(4)) builder.add(little_disk_space());
  if (archive_fails) builder.add({"", "", {"root@@1# touch /etc/archive-is-down"}});
  builder.add({"", "", {"rows 5", "sleep " + std::to_string(3 + random() % 10)}});

  const bool is_unclear = one_in(5);
  builder.add(one_of(is_unclear ? unclear_faults() : primary_faults(layout, archive_fails)));
  const auto sequel = is_unclear ? 0 : random() % 6;
  if (sequel >= 3) {
    const std::string repair = one_in(3) ? "clone" : "rejoin";
    const std::size_t step = 1 + random() % 7;
    const std::string name = repair + " is interrupted in step " + std::to_string(step);
    builder.add(unless_vetoed(
        {name.c_str(), "", begin_repair(repair_command(repair, needs_address), step)}));
    builder.add(unless_vetoed(one_of(interruptions())));
  } else if (sequel > 0) {
    builder.add(
        unless_vetoed({"a rejoin", "", complete_repair(repair_command("rejoin", needs_address))}));
    // No node could be rewound or cloned from one with that directory, as --check-cluster says.
    builder.add({"", "", {"root@@1# chown -f postgres $files/data/lost+found || true"}});
    builder.add(unless_vetoed({"a second failover at once", "", {"ready", "failover kill"}}));
  }
  if (archive_fails) builder.add({"", "", {"root@@1# rm /etc/archive-is-down"}});
  Scene scene = builder.scene;
  scene.name = "seed " + std::to_string(seed);
  scene.level = level;
  scene.up += " --timing " + draw_timing(seed);
  scene.description += "; the " + draw_timing(seed) + " timing";
  scene.is_round_of_campaign = true;
  return scene;
}

}  // namespace robot
