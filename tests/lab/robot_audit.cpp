#include "tests/lab/robot_audit.hpp"

#include <algorithm>
#include <utility>

#include "base/text.hpp"

namespace robot {

namespace {

// Runs on lb, where no server's paths are in use.
std::string restore_command(bool has_pgbackrest, const std::string& timeline) {
  const std::string pgbackrest =
      std::string("pgbackrest --stanza=main --pg1-path=") + backup_directory;
  const std::string fetch = has_pgbackrest ? pgbackrest + " archive-get %f %p"
                                           : std::string("cp ") + archive_directory + "/%f %p";
  return (has_pgbackrest ? pgbackrest +
                               " --log-level-console=off --log-level-stderr=error --delta "
                               "--type=none restore && cd "
                         : "cd ") +
         backup_directory +
         R"sh( && bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
    rm -f postgresql.auto.conf && touch recovery.signal && echo 'local all all peer' >pg_hba.conf
    printf '%s\n' "listen_addresses = ''" 'hot_standby = off' 'max_prepared_transactions = 50' \
      'fsync = off' "restore_command = ')sh" +
         fetch + R"sh('" >postgresql.conf
    echo "recovery_target_timeline = )sh" +
         timeline + R"sh(" >>postgresql.conf
    $bin/pg_ctl -s -D . -l restore.log start)sh";
}

// Prints the query's result and stops the restored server, or the log if that has ended. Fails
// while it is still recovering, which takes longer the older the cluster is.
std::string result_command(const std::string& query) {
  return std::string("cd ") + backup_directory + " && psql -XAtc " + shell_word(query) +
         R"sh( 2>/dev/null && exec $(ls /usr/lib/postgresql/*/bin/pg_ctl | tail -n 1) -s -D . stop
    test -e postmaster.pid && sleep 1 && exit 1
    grep -v 'restored log' restore.log | tail -n 8)sh";
}

std::string audit_kept_wal(const Hosts& hosts, const std::string& node,
                           const primgr::Discarded_Commits& discarded) {
  const std::string directory = primgr::split(discarded.kept_in, ',').front();
  if (directory.empty()) return {};
  if (hosts.run(node, "root", "test -d " + directory).status != 0)
    return directory + " is missing on " + node;
  if (!discarded.count || !discarded.position || discarded.is_partly_recycled) return {};
  const std::string found =
      hosts
          .run(node, "postgres",
               "$(ls /usr/lib/postgresql/*/bin/pg_waldump | tail -n 1) -r Transaction -p " +
                   directory + " -t " + std::to_string(discarded.timeline) + " -s " +
                   primgr::print_lsn(*discarded.position) + " 2>/dev/null | grep -c 'desc: COMMIT'")
          .output;
  const std::string expected = std::to_string(*discarded.count + discarded.of_repmgr);
  if (found == expected) return {};
  return directory + " on " + node + " has " + found + " of " + expected + " commits";
}

// Each line of the script's output is a finding.
std::string audit_each(const Hosts& hosts, const std::vector<std::string>& nodes,
                       const char* script) {
  for (const std::string& node : nodes) {
    std::string found;
    // A rehearsal or a health check may be under way.
    if (!eventually(10, [&] { return (found = hosts.run(node, "root", script).output).empty(); }))
      return "on " + (node + ", ").append(found);
  }
  return {};
}

}  // namespace

void Loss_Audit::collect(const primgr::Cluster_Status& cluster) {
  for (const primgr::Cluster_Node* node : cluster.nodes()) {
    for (const primgr::Discarded_Commits& discarded : node->repairs.discarded) {
      const std::string position =
          std::to_string(discarded.timeline) + " " + std::to_string(discarded.position.value_or(0));
      records_[{node->row.name, position}] = discarded;
    }
  }
}

void Loss_Audit::write_off(const std::string& node) {
  std::erase_if(records_, [&](const auto& record) { return record.first.first == node; });
  has_written_off_ = true;
}

std::string Loss_Audit::audit_new(const primgr::Cluster_Status& cluster, std::size_t lost_commits,
                                  bool has_accepted) {
  collect(cluster);
  const std::size_t lost = lost_commits - std::min(lost_commits, lost_commits_);
  lost_commits_ = lost_commits;
  for (const primgr::Cluster_Node* node : cluster.nodes()) {
    const primgr::Loss_Limit& limit = node->conf.max_loss;
    if (limit.is_zero() && lost > 0 && !has_accepted) return "--max-loss 0 has lost commits";
    for (const primgr::Reported_Change& change : node->history) {
      if (!change.lost) continue;
      if (has_accepted) accepted_sizes_.insert(change.lost->bytes);
      if (limit.is_size() && change.lost->bytes > limit.bytes &&
          !accepted_sizes_.contains(change.lost->bytes))
        return "a failover has lost more than the limit";
    }
  }
  std::size_t counted = 0;
  for (const auto& [place, discarded] : records_) {
    if (audited_.insert(place).second)
      counted += discarded.count.value_or(lost) + discarded.prepared;
  }
  if (std::exchange(has_written_off_, false) || lost <= counted) return {};
  return std::to_string(lost) + " commits are lost, and " + std::to_string(counted) +
         " were counted";
}

std::string Loss_Audit::audit_kept(const Hosts& hosts) const {
  for (const auto& [place, discarded] : records_) {
    if (std::string found = audit_kept_wal(hosts, place.first, discarded); !found.empty())
      return found;
  }
  return {};
}

std::string Loss_Audit::audit_complete() const {
  for (const auto& [place, discarded] : records_) {
    if (!discarded.count || (discarded.kept_in.empty() && !discarded.are_none())) {
      return "the repair of " + place.first + " at " + discarded.time +
             " has not counted or kept its loss";
    }
  }
  return {};
}

std::string audit_backup(const Lab& lab, const Hosts& hosts, const std::string& primary) {
  const auto ask = [&](const std::string& sql) {
    return lab.attempt("psql " + primary + " -d postgres -qAtc " + shell_word(sql)).output;
  };
  const std::string query =
      "SELECT count(*), sum(n) FROM ledger WHERE n < " + ask("SELECT max(n) FROM ledger");
  const std::string expected = ask(query), segment = ask("SELECT pg_walfile_name(pg_switch_wal())");
  const bool has_pgbackrest = hosts.run("lb", "root", "test -d /run/lab/repository").status == 0;
  const std::string is_archived = has_pgbackrest
                                      ? "ls /run/lab/repository/archive/main/*/*/" + segment + "-*4"
                                      : std::string("test -e ") + archive_directory + "/" + segment;
  hosts.must("lb", "root", std::string("install -d -o postgres -m 700 ") + backup_directory);
  if (!eventually(60, [&] { return hosts.run("lb", "root", is_archived).status == 0; }))
    return "the primary does not archive " + segment;
  // doc/backups.md asks for the timeline, in case a promotion was abandoned.
  const std::string timeline = std::to_string(std::stoi(segment.substr(0, 8), nullptr, 16));
  // pg_ctl may give up waiting before the server is consistent.
  std::string restored =
      hosts.run("lb", "postgres", restore_command(has_pgbackrest, timeline)).output;
  eventually(1200, [&] {
    const Ran ran = hosts.run("lb", "postgres", result_command(query));
    if (ran.status == 0) restored = ran.output;
    return ran.status == 0;
  });
  return restored == expected ? ""
                              : "the restored backup has " + restored + " instead of " + expected;
}

std::string audit_contents(const Lab& lab, const std::vector<std::string>& nodes,
                           const std::string& primary) {
  // For each table, the number of rows and the sum of their hashes.
  constexpr const char* query = R"(
    SELECT relname, xpath('//sums/text()', query_to_xml(format(
      'SELECT (count(*), sum(hashtextextended(r::text, 0))) AS sums FROM %I AS r', relname),
      false, false, ''))
    FROM pg_class WHERE relkind = 'r' AND relpersistence = 'p'
      AND relnamespace = 'public'::regnamespace ORDER BY relname)";
  const auto read = [&](const std::string& node) {
    return lab.attempt("psql " + node + " -d postgres -qAtc " + shell_word(query));
  };
  for (const std::string& node : nodes) {
    if (node == primary || lab.conf(node, "kind") == "witness") continue;
    Ran expected, found;
    // A standby may be delayed.
    const bool is_equal = eventually(60, [&] {
      expected = read(primary);
      found = read(node);
      return expected.status == 0 && !expected.output.empty() && found.output == expected.output;
    });
    if (!is_equal) {
      return primgr::one_line("the tables of " + node + " have " + found.output + " instead of " +
                              expected.output);
    }
  }
  return {};
}

std::string audit_growth(const Hosts& hosts, const std::vector<std::string>& nodes) {
  constexpr const char* audit = R"sh(
    at_most() { [ "$2" -le $1 ] || echo "there are $2 $3"; }
    count() { runuser -u postgres -- psql -XAtc "SELECT count(*) FROM $1" 2>/dev/null; }
    pid=$(systemctl show -p MainPID --value primgr)
    at_most 0 "$(count 'pg_replication_slots WHERE NOT active')" 'inactive slots'
    at_most 3 "$(count "pg_stat_activity WHERE usename = 'primgr'")" 'sessions of primgr'
    at_most 8 "$(count "pg_stat_activity WHERE usename = 'repmgr' AND datname <> ''")" 'sessions of repmgr'
    at_most 50 "$(ls /proc/$pid/fd | wc -l)" 'descriptors of primgr'
    at_most 15000 "$(ps -o rss= $pid | xargs)" 'kB of memory of primgr'
    at_most 20 "$(find /run/primgr* /var/lib/primgr* -type f | wc -l)" 'files of primgr'
    at_most 0 "$(find /var/lib/postgresql/*/main /tmp -maxdepth 2 -name '*primgr-*' | wc -l)" 'temporary files')sh";
  return audit_each(hosts, nodes, audit);
}

std::string audit_disks(const Hosts& hosts, const std::vector<std::string>& nodes) {
  constexpr const char* audit = R"sh(
    [ $(df -m --output=avail /run/host | tail -n 1) -ge 4 ] || echo 'the disk is full'
    for kept in $(find /var/lib -maxdepth 4 -type d -user postgres -name '*primgr-*' -prune); do
      [ -n "$said" ] || said=$(primgr --setup --dry-run)
      grep -qF $kept <<<"$said" || echo "$kept is not announced"
    done
    grep -i damaged <<<"$said")sh";
  return audit_each(hosts, nodes, audit);
}

}  // namespace robot
