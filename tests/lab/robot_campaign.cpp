#include "tests/lab/robot_campaign.hpp"

#include <random>

#include "base/text.hpp"

namespace robot {

namespace {

// In all lines, @1, @2 and @3 stand for the names of the nodes, and a line with @* is repeated for
// each node that has the cluster's data. @1 is the primary at first.
struct Ingredient {
  const char* name;
  const char* up = "";
  std::vector<std::string> actions = {};
  std::vector<std::string> checks = {};  // in the end
  bool needs_two_standbys = false;
};

constexpr const char* list_own_files =
    "cd $files/data && stat -c '%N %U %a' server.* log/own && cat server.key log/own";

constexpr const char* save_password = "umask 077 && echo '*:*:*:*:a\\:b c' >~/.pgpass";

// Each is drawn with a probability of one in three.
std::vector<Ingredient> host_traits() {
  return {
      {"slots",
       "--repmgr-set use_replication_slots=true --postgres-set 'hot_standby_feedback = on'"},
      {"synchronous replication",
       "",
       {"postgres@@*$ psql -Xc \"ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'\" -c "
        "'SELECT pg_reload_conf()'"},
       {},
       true},
      {"a replication user",
       "",
       {"postgres@@1$ psql -Xc 'CREATE ROLE streamer LOGIN REPLICATION' -d repmgr -c \"UPDATE "
        "repmgr.nodes SET repluser = 'streamer'\"",
        "postgres@@*$ echo \"replication_user = 'streamer'\" >>/etc/repmgr.conf",
        "postgres@@*$ sed -i '/^host.*replication.*repmgr/{p;s/repmgr/streamer/g}' $(psql "
        "-XAtc 'SHOW hba_file') && psql -Xc 'SELECT pg_reload_conf()'"},
       {"postgres@@1$ psql -XAtc 'SHOW primary_conninfo' | grep -q user=streamer"}},
      {"passwords",
       "",
       {("postgres@@1$ psql -XAtc \"SELECT format('ALTER ROLE %I PASSWORD %L;', rolname, 'a:b c') "
         "FROM pg_roles WHERE rolname IN ('repmgr', 'streamer')\" | psql -X"),
        std::string("postgres@@1$ ") + save_password, std::string("postgres@@2$ ") + save_password,
        std::string("postgres@@3$ ") + save_password,
        ("postgres@@*$ sed -i -E '/^host.*(repmgr|streamer)/s/trust/scram-sha-256/' $(psql -XAtc "
         "'SHOW hba_file') && psql -Xc 'SELECT pg_reload_conf()'")}},
      {"a cascade",
       "",
       {"postgres@@3$ repmgr standby follow --upstream-node-id=2",
        "root@@3# systemctl restart repmgrd || systemctl restart 'repmgr-*'"},
       {},
       true},
      {"a linked pg_wal",
       "",
       {"root@@1# cd $files/data && pkill -STOP -x postgres && mv pg_wal /var/lib/wal && "
        "ln -s /var/lib/wal pg_wal && chown -h postgres: pg_wal && pkill -CONT -x postgres"},
       {"root@@1# test $(realpath $files/data/pg_wal) = /var/lib/wal"}},
      {"a mount point",
       "",
       {"root@@1# mount --bind $files/data $files/data && mkdir -m 700 $files/data/lost+found"},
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
      {"an archive that was unavailable",
       "",
       {"postgres@@1$ mkdir ~/archive && touch ~/archive/closed && psql -Xc \"ALTER SYSTEM SET "
        "archive_command = 'test ! -e ~postgres/archive/closed && cp %p ~postgres/archive/%f'\" -c "
        "'SELECT "
        "pg_reload_conf()'",
        "rows 1",
        "postgres@@1$ until psql -XAtc 'SHOW archive_command' | grep -q closed; do sleep 0.1; "
        "done; psql -XAtc 'SELECT pg_walfile_name(pg_switch_wal())' >~/switched"},
       {"postgres@@1$ test -s ~/archive/$(cat ~/switched) || test -s "
        "~/primgr-unarchived-*/$(cat ~/switched)"}},
      // A clone then fits only in place of the old data.
      {"little disk space",
       "",
       {"root@@1# mount -o remount,size=$(($(df -m --output=used /run | tail -n 1) + 72))m /run"}}};
}

constexpr const char* await_successor =
    "root@@2# for i in $(seq 900); do primgr --status | grep -q -e '^Primary: @2 ' -e '^Primary: "
    "@3 ' && exit; sleep 0.1; done; exit 1";

std::vector<Ingredient> primary_faults() {
  return {
      {"a crash", "", {"kill @1", await_successor}},
      {"a lost host that returns", "", {"poweroff @1", await_successor, "boot @1"}},
      {"sessions that stall, and then a lost host",
       "",
       {("postgres@@1$ kill -STOP $(psql -XAtc \"SELECT pid FROM pg_stat_activity WHERE usename "
         "= 'repmgr' AND backend_type = 'client backend'\")"),
        "sleep 3", "poweroff @1", await_successor, "boot @1"}},
      {"a clean stop", "", {"stop @1", await_successor}},
      {"a crash while the standbys lag",
       "",
       {"postgres@@1$ kill -STOP $(psql -XAtc 'SELECT pid FROM pg_stat_replication')",
        "postgres@@1$ psql -Xc 'SET synchronous_commit = local' -c 'UPDATE robot SET n = n' -c "
        "'CREATE TABLE unsent AS SELECT generate_series(1, 50000)'",
        "kill @1", await_successor}},
      {"a crash, after which the WAL is recycled",
       "--postgres-set 'wal_keep_size = 1MB'",
       {"kill @1", await_successor,
        "postgres@@2$ h=$(primgr --status | sed -n 's/^Primary: \\([^ ]*\\).*/\\1/p'); for i "
        "in $(seq 8); do psql -XqAt -h $h -U repmgr repmgr -c 'SELECT txid_current(), "
        "pg_switch_wal()' -c CHECKPOINT; done"}}};
}

// The primary does not simply disappear, so it is open whether a standby takes over.
std::vector<Ingredient> unclear_faults() {
  const std::string postmaster = "$(head -n 1 $files/data/postmaster.pid)";
  const std::string start_repmgrd = "# systemctl start --no-block repmgrd";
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
       {"poweroff @1", "poweroff @2", "poweroff @3", "boot @2", "boot @3",
        "root@@2" + start_repmgrd, "root@@3" + start_repmgrd, "sleep 15", "boot @1",
        "root@@1" + start_repmgrd}}};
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

// Starts the repair in the background, and returns when it has reached that step or has ended.
std::vector<std::string> begin_repair(const std::string& repair, std::size_t step) {
  const std::string command = "primgr --repair " + repair +
                              " $(primgr --status | sed -n 's/^Primary: \\([^ ]*\\).*/\\1/p')";
  return {
      "root@@1# for i in $(seq 90); do " + command + " --dry-run && exit; sleep 0.5; done; exit 1",
      "root@@1# systemd-run -q --unit=repair -p KillMode=process -p "
      "StandardOutput=truncate:/root/repair.log " +
          command +
          " --yes; "
          "until grep -qs '^\\[" +
          std::to_string(step) +
          "/' /root/repair.log || ! systemctl is-active -q repair; do sleep 0.01; done"};
}

Ingredient invariants() {
  return {
      "",
      "",
      {"postgres@@1$ psql -Xc 'CREATE EXTENSION amcheck' -c 'CREATE INDEX ON robot (n)'"},
      {"postgres@@*$ $(dirname $(cut -d ' ' -f 1 $files/data/postmaster.opts))/pg_amcheck -d "
       "postgres -t robot",
       "postgres@@*$ test $(psql -XAtc 'SELECT count(*) FROM pg_replication_slots WHERE NOT "
       "active') = 0",
       "root@@1# ! pgrep -x 'pg_basebackup|pg_rewind'",
       "root@@1# test ! -e $files/data/primgr-new -a ! -e $(realpath $files/data).primgr-repair"}};
}

class Scene_Builder {
 public:
  Scene_Builder(std::vector<std::string> names, bool has_witness)
      : names_(std::move(names)), data_nodes_(has_witness ? 2 : 3) {
    scene.up =
        "--names " + primgr::joined(names_, ",") + (has_witness ? " --nodes 2 --witness" : "");
    scene.description = primgr::joined(names_) + (has_witness ? " (a witness)" : "");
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
      const std::size_t copies = line.find("@*") == std::string::npos ? 1 : data_nodes_;
      for (std::size_t copy = 0; copy < copies; ++copy) {
        std::string& text = expanded.emplace_back(line);
        replace(text, "@*", names_[copy]);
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

Scene draw_repair_scene(unsigned seed) {
  std::mt19937 random(seed);
  const auto one_in = [&](unsigned count) { return random() % count == 0; };
  const auto one_of = [&](const std::vector<Ingredient>& choices) {
    return choices[random() % choices.size()];
  };
  const bool has_witness = one_in(5);
  const std::vector<std::string> names[] = {
      {"n1", "n2", "n3"}, {"n1", "n2", "n3"}, {"pg-1", "pg-2", "pg-3"}, {"db.a", "db.b", "db.c"}};
  Scene_Builder builder(names[random() % std::size(names)], has_witness);
  builder.add(seed % 2 == 0 ? Ingredient{"Debian", "--hosts debian"}
                            : Ingredient{"Red Hat's layout", "--hosts redhat"});
  builder.add(invariants());
  for (const Ingredient& trait : host_traits()) {
    if (one_in(3) && !(has_witness && trait.needs_two_standbys)) builder.add(trait);
  }
  // Without synchronous replication, a crash may lose what the standbys have not received yet.
  builder.add({"",
               "",
               {"rows 5",
                "postgres@@1$ until [ $(psql -XAtc 'SELECT bool_and(replay_lsn = "
                "pg_current_wal_lsn()) FROM pg_stat_replication') = t ]; do sleep 0.1; done"}});
  const bool is_unclear = one_in(4);
  builder.add(one_of(is_unclear ? unclear_faults() : primary_faults()));
  if (!is_unclear && !one_in(6)) {
    const std::string repair = one_in(3) ? "clone" : "rejoin";
    const std::size_t step = 1 + random() % 7;
    const std::string name = repair + " is interrupted in step " + std::to_string(step);
    builder.add({name.c_str(), "", begin_repair(repair, step)});
    builder.add(one_of(interruptions()));
  }
  Scene scene = builder.scene;
  scene.name = "seed " + std::to_string(seed);
  scene.is_round_of_campaign = true;
  return scene;
}

}  // namespace robot
