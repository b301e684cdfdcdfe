#include "tests/lab/robot_lifetime.hpp"

#include <algorithm>

#include "base/text.hpp"
#include "tests/lab/robot_audit.hpp"

namespace robot {

namespace {

// In all lines, @P is the primary, @S a drawn standby, and @N the number of the event. A line with
// @* is repeated for each node that has the cluster's data, one with @- for each standby, one with
// @W for the witness, and one with @+ for all nodes.
using Life_Lines = std::vector<std::string>;

// The node that is removed and added.
constexpr const char* spare_node = "n4";

Life_Lines in_order(std::initializer_list<Life_Lines> parts) {
  Life_Lines all;
  for (const Life_Lines& part : parts) all.insert(all.end(), part.begin(), part.end());
  return all;
}

// An operator's edit is on the disk long before the next power cut.
Life_Lines new_certificate() {
  return {
      ("postgres@@+$ umask 077 && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 "
       "-nodes -subj /CN=db -keyout db.key -out db.crt && sync db.key db.crt . && "
       "psql -Xc 'SELECT pg_reload_conf()'")};
}

Life_Lines new_password() {
  const std::string alter = "$ psql -Xc \"ALTER ROLE repmgr PASSWORD 'secret@N'\"";
  return {"postgres@@P$ repmgr service pause", "postgres@@P" + alter, "postgres@@W" + alter,
          "postgres@@+$ umask 077 && echo '*:*:*:repmgr:secret@N' >.pgpass && sync .pgpass .",
          "postgres@@P$ repmgr service unpause"};
}

// Like the `test ! -f` of PostgreSQL's manual, it fails for a file that the archive has already. A
// host may repeat its own attempt, because a power cut makes PostgreSQL forget its last successes.
Life_Lines archive_without_overwriting() {
  const std::string directory = archive_directory, sender = directory + "/%f";
  return {"root@@P# install -d -o postgres " + directory,
          "postgres@@*$ psql -Xc \"ALTER SYSTEM SET archive_command = '! grep -sv \\$(hostname) " +
              sender + " && pgbackrest --stanza=main archive-push %p && hostname >" + sender +
              "'\" -c 'SELECT pg_reload_conf()'"};
}

Life_Lines installation(const std::string& setup, bool refuses_to_overwrite) {
  const std::string settings = "$(echo /etc/postgresql/*/main)";
  return in_order(
      {{"postgres@@+$ printf \"ssl = on\\nssl_key_file = '$HOME/db.key'\\nssl_cert_file = "
        "'$HOME/db.crt'\\nwal_keep_size = 8MB\\n\" >" +
            settings + "/conf.d/own.conf",
        "postgres@@+$ psql -Xc 'ALTER SYSTEM RESET wal_keep_size'"},
       new_certificate(),
       new_password(),
       {"pgbackrest"},
       refuses_to_overwrite ? archive_without_overwriting() : Life_Lines(),
       {"postgres@@+$ sed -i -E '/^host.*repmgr/{s/^host /hostssl /;s/trust/scram-sha-256/}' " +
            settings + "/pg_hba.conf && psql -Xc 'SELECT pg_reload_conf()'",
        "root@@+# " + setup, "workload", "root@@+# sync -f /etc/passwd", "healthy"}});
}

// `@S` takes over.
constexpr const char* switch_over = "postgres@@S$ repmgr standby switchover --siblings-follow";

std::string restart_server(const std::string& node) {
  return "root@" + node + "# systemctl restart postgresql@$(ls /etc/postgresql)-main";
}

// As in operations.md, nodes.md, security.md and upgrade.md.
std::vector<Life_Event> routine_work() {
  const std::string pause = "postgres@@P$ repmgr service pause";
  const std::string unpause = "postgres@@P$ repmgr service unpause";
  const std::string await_server = "postgres@@P$ until pg_isready; do sleep 0.5; done";
  return {
      {"a switchover", {switch_over}, false, "@S"},
      {"a reboot of a standby", {"reboot @S", "votes"}},
      {"a reboot of the primary", {pause, "reboot @P", await_server, "votes", unpause}},
      {"a minor upgrade",
       {restart_server("@-") + " && sleep 5", "votes", switch_over, "votes", restart_server("@P")},
       false,
       "@S"},
      {"an upgrade of primgr",
       {"root@@+# cp /run/lab/primgr . && echo @N >>primgr && ./primgr --setup && sleep 5"}},
      {"a new key",
       {"postgres@@P$ psql -X -d repmgr -c 'SELECT primgr.rotate_key()'",
        "root@@W# primgr --setup"}},
      {"a new password", in_order({new_password(), {"root@@+# primgr --rehearse"}})},
      {"a new certificate", new_certificate()},
      {"a setting that needs a restart",
       {"postgres@@*$ psql -Xc \"ALTER SYSTEM SET max_connections = $((100 + @N))\"",
        restart_server("@-") + " && sleep 5", "votes", pause, restart_server("@P"), unpause}}};
}

Life_Event removal_of_spare() {
  return {"n4 is removed",
          {("postgres@@P$ psql -XAtc 'SHOW synchronous_standby_names' | sed -En \"s/(.*), "
            ".?n4\\\"?(.*)/"
            "ALTER SYSTEM SET synchronous_standby_names = '\\1\\2'; SELECT pg_reload_conf()/p\" | "
            "psql -X"),
           "postgres@n4$ repmgr standby unregister",
           ("root@@P# until journalctl -u primgr -o cat | grep 'the voters are now' | tail -n 1 | "
            "grep -q 'they were.*n4'; do sleep 0.5; done"),
           "root@n4# systemctl disable --now repmgrd primgr && systemctl stop 'postgresql@*'",
           "postgres@@P$ psql -Xc \"SELECT pg_drop_replication_slot('repmgr_slot_4')\"",
           "haproxy-file"}};
}

Life_Event addition_of_spare(const std::string& setup) {
  const std::string copy = "/run/lab/copied.tar";
  return {
      "n4 is added",
      {"root@@P# tar -C ~postgres -cf " + copy + " .pgpass && chmod 644 " + copy,
       "postgres@n4$ tar -xf " + copy + " && rm -rf $files/data/*",
       "postgres@n4$ repmgr -h @P -U repmgr -d repmgr standby clone --fast-checkpoint",
       "postgres@n4$ repmgr node service --action=start", "postgres@n4$ repmgr standby register",
       "root@n4# " + setup + " && systemctl restart repmgrd primgr", "root@n4# sync -f /etc/passwd",
       "haproxy-file"}};
}

// As in nodes.md. The lab has no further host, so the lost one boots without its services, and is
// emptied. If the failover is vetoed, it returns with its data instead.
Life_Event replacement_of_primary(const std::string& setup) {
  const std::string units = "/etc/systemd/system/{primgr,repmgrd,postgresql@}.service.d";
  const std::string successor = "/run/lab/successor";
  return {
      "the primary's host is lost for good, and replaced",
      {"root@@P# for unit in " + units +
           "; do mkdir -p $unit && printf '[Unit]\\nConditionPathExists=/missing\\n' "
           ">$unit/lost.conf; done; sync -f /etc/passwd",
       "failover poweroff",
       "then root@@-# [ $(primgr --once real-primary) = $(hostname) ] || exit 0; hostname | "
       "install -m 644 /dev/stdin " +
           successor +
           "; for i in $(seq 60); do said=$(primgr --repair unregister @P) && break; sleep 1; "
           "done; "
           "grep 'Take a new base backup' <<<$said && "
           "runuser -u postgres -- psql -Xqc CHECKPOINT && "
           "runuser -u postgres -- pgbackrest --stanza=main backup",
       "then write-off @P", "boot @P",
       "root@@P# rm " + units +
           "/lost.conf && for i in $(seq 60); do systemctl daemon-reload && break; sleep 1; done",
       ("then root@@P# rm -rf $files/data/* /var/lib/primgr/* /var/lib/primgr-repair "
        "~postgres/primgr-* ~postgres/*/*primgr-*"),
       "then postgres@@P$ repmgr -h $(cat " + successor +
           ") -U repmgr -d repmgr standby clone --fast-checkpoint",
       "then postgres@@P$ repmgr node service --action=start",
       "then postgres@@P$ repmgr standby register",
       "then root@@P# " + setup + " && systemctl restart repmgrd primgr",
       "root@@P# systemctl start primgr && sync -f /etc/passwd"},
      true};
}

std::vector<Life_Event> life_faults() {
  const std::string bulk_load =
      "postgres@@P$ setsid psql -Xc \"SELECT pg_logical_emit_message(true, 'x', repeat('x', "
      "3000000)), pg_sleep(0.05) FROM generate_series(1, 100)\" </dev/null >/dev/null 2>&1 & sleep "
      "0.4";
  // In a bulk load, the standbys drift further apart than this cluster's small wal_keep_size, so
  // the slower one could not follow. For that event they have the value that --setup would set.
  const auto in_settings = [](const std::string& command) {
    return "postgres@@-$ cd /etc/postgresql/*/main/conf.d && " + command +
           " && sync . && psql -Xc 'SELECT pg_reload_conf()'";
  };
  const std::string hold_senders =
      "postgres@@P$ kill -STOP $(psql -XAtc 'SELECT pid FROM pg_stat_replication') && sleep 1";
  // The old primary may not know its successor yet. The timer of --auto-rejoin may be faster.
  const std::string begin_rejoin =
      "root@@P# for i in $(seq 20); do "
      "rejoin=\"primgr --repair rejoin $(primgr --once real-primary)\"; "
      "$rejoin --dry-run && break; sleep 0.5; done; "
      "systemd-run -q --collect --unit=repair -p StandardOutput=truncate:/run/repair.log $rejoin "
      "--yes; "
      "until grep -qs \"^\\[$((@N % 7 + 1))/\" /run/repair.log || ! systemctl is-active -q repair; "
      "do sleep 0.01; done; "
      "grep '^\\[' /run/repair.log || systemctl is-enabled primgr-rejoin.timer";
  return {{"a crash", {"failover kill"}, true},
          {"a crash with commits that no standby has", {hold_senders, "failover kill"}, true},
          {"a crash during a bulk load",
           {in_settings("echo 'wal_keep_size = 1GB' >wal.conf"), bulk_load, "failover kill",
            in_settings("rm wal.conf")},
           true},
          {"the primary's host is lost", {"failover poweroff", "boot @P"}, true},
          {"a power cut of a standby", {"poweroff @S", "sleep 5", "boot @S"}, true},
          {"a mistaken promotion",
           {"postgres@@S$ pg_ctlcluster $(ls /etc/postgresql) main promote"},
           true},
          {"the archive is down for a while",
           {"postgres@@*$ pgbackrest stop", "sleep 15", "postgres@@*$ pgbackrest start"},
           true},
          {"a crash while the primary cannot archive",
           {"postgres@@P$ pgbackrest stop", "sleep 8", "failover kill",
            "later 25 on @P postgres 'pgbackrest start'"},
           true},
          {"a power cut during a rejoin",
           {hold_senders, "failover kill", "then " + begin_rejoin, "poweroff @P", "boot @P"},
           true},
          {"a power cut of all hosts", {"blackout", "boot @+"}, true}};
}

void replace_marks(std::string& text, const std::string& mark, const std::string& value) {
  for (std::size_t at = 0; (at = text.find(mark, at)) != std::string::npos; at += value.size())
    text.replace(at, mark.size(), value);
}

}  // namespace

Lifetime::Lifetime(unsigned seed) : random_(seed), data_nodes_{"n1", "n2", "n3"} {
  const unsigned layout = seed % 4;
  has_spare_ = layout == 1;
  has_witness_ = layout >= 2;
  if (has_spare_) data_nodes_.emplace_back(spare_node);
  if (layout == 2) data_nodes_.pop_back();
  setup_ = "primgr --setup --outage 15s";
  const auto limit = random_() % 3;
  if (limit == 0 && data_nodes_.size() > 2) setup_ += " --max-loss 0";
  if (limit == 1) setup_ += " --max-loss 8MB";
  if (random_() % 2 == 0) setup_ += " --auto-rejoin";
  const bool refuses_to_overwrite = random_() % 2 == 0;

  scene.name = "lifetime " + std::to_string(seed);
  scene.description = primgr::joined(members()) + "; " + setup_ +
                      (refuses_to_overwrite ? "; the archive refuses to overwrite" : "");
  // Checkpoints recycle WAL between two events. With a low min_wal_size, they would remove it.
  scene.up = "--hosts debian --ssh --ext4 --wal-segsize 4 --names " +
             primgr::joined(members(), ",") + " --nodes " + std::to_string(data_nodes_.size()) +
             (has_witness_ ? " --witness" : "") + " --repmgr-set use_replication_slots=true";
  for (const std::string setting :
       {"max_prepared_transactions = 50", "shared_buffers = 16MB", "checkpoint_timeout = 30s",
        "max_wal_size = 96MB", "min_wal_size = 48MB"})
    scene.up += " --postgres-set '" + setting + "'";
  scene.fault = expand(installation(setup_, refuses_to_overwrite), "n1", "n2");
}

std::vector<std::string> Lifetime::members() const {
  std::vector<std::string> nodes = data_nodes_;
  if (has_witness_) nodes.emplace_back("w");
  return nodes;
}

Life_Event Lifetime::draw_event(const std::string& primary) {
  ++events_;
  if (deck_.empty()) {
    deck_ = routine_work();
    for (const Life_Event& fault : life_faults()) deck_.push_back(fault);
    deck_.push_back(replacement_of_primary(setup_));
    if (has_spare_) deck_.insert(deck_.end(), 2, Life_Event());
    std::shuffle(deck_.begin(), deck_.end(), random_);
  }
  Life_Event event = deck_.back();
  deck_.pop_back();
  std::vector<std::string> standbys = data_nodes_;
  std::erase(standbys, primary);
  const std::string standby = standbys[random_() % standbys.size()];
  if (event.name.empty() && scene.lost.empty()) {
    event = removal_of_spare();
    if (primary == spare_node) {
      event.actions = in_order({{switch_over, "votes"}, expand(event.actions, standby, standby)});
      event.successor = standby;
    }
    data_nodes_.pop_back();
    scene.lost = {spare_node};
  } else if (event.name.empty()) {
    event = addition_of_spare(setup_);
    data_nodes_.emplace_back(spare_node);
    scene.lost.clear();
  }
  replace_marks(event.successor, "@S", standby);
  scene.fault = expand(event.actions, primary, standby);
  return event;
}

std::vector<std::string> Lifetime::expand(const std::vector<std::string>& lines,
                                          const std::string& primary,
                                          const std::string& standby) const {
  std::vector<std::string> standbys = data_nodes_, expanded;
  std::erase(standbys, primary);
  const std::pair<std::string, Life_Lines> groups[] = {
      {"@*", data_nodes_},
      {"@-", standbys},
      {"@+", members()},
      {"@W", Life_Lines(has_witness_ ? 1 : 0, "w")}};
  for (std::string line : lines) {
    replace_marks(line, "@P", primary);
    replace_marks(line, "@S", standby);
    replace_marks(line, "@N", std::to_string(events_));
    const auto* group = std::ranges::find_if(groups, [&](const auto& each) {
      return line.find("@" + each.first) != std::string::npos || line.ends_with(" " + each.first);
    });
    if (group == std::end(groups)) {
      expanded.push_back(line);
      continue;
    }
    for (const std::string& node : group->second)
      expanded.emplace_back(line).replace(line.find(group->first), group->first.size(), node);
  }
  return expanded;
}

}  // namespace robot
