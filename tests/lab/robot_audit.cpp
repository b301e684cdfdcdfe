#include "tests/lab/robot_audit.hpp"

#include "base/text.hpp"

namespace robot {

namespace {

// Runs on lb, where no server's paths are in use.
std::string restore_command(const std::string& query, const std::string& timeline) {
  return std::string("cd ") + backup_directory +
         R"sh( && bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
    rm -f postgresql.auto.conf && touch recovery.signal && echo 'local all all peer' >pg_hba.conf
    printf '%s\n' "listen_addresses = ''" 'hot_standby = off' 'max_prepared_transactions = 50' \
      'fsync = off' "restore_command = 'cp )sh" +
         archive_directory + R"sh(/%f %p'" >postgresql.conf
    echo "recovery_target_timeline = )sh" +
         timeline + R"sh(" >>postgresql.conf
    $bin/pg_ctl -s -D . -l restore.log start
    for i in $(seq 200); do psql -XAtc )sh" +
         shell_word(query) + R"sh( 2>/dev/null && exit
      test -e postmaster.pid || break; sleep 0.3; done
    grep -v 'restored log' restore.log | tail -n 8)sh";
}

}  // namespace

std::string audit_losses(const Hosts& hosts, const primgr::Cluster_Status& cluster,
                         std::size_t lost_commits, bool has_accepted) {
  std::size_t counted = 0;
  for (const primgr::Cluster_Node* node : cluster.nodes()) {
    const primgr::Loss_Limit& limit = node->conf.max_loss;
    if (limit == 0U && lost_commits > 0 && !has_accepted) return "--max-loss 0 has lost commits";
    for (const primgr::Reported_Change& change : node->history) {
      if (limit > 0U && change.lost && change.lost->bytes > limit && !has_accepted)
        return "a failover has lost more than the limit";
    }
    for (const primgr::Discarded_Commits& discarded : node->repairs.discarded) {
      counted += discarded.count.value_or(lost_commits) + discarded.prepared;
      const std::string directory = primgr::split(discarded.kept_in, ',').front();
      if (!directory.empty() &&
          hosts.run(node->row.name, "root", "test -d " + directory).status != 0)
        return directory + " is missing on " + node->row.name;
    }
  }
  if (lost_commits <= counted) return {};
  return std::to_string(lost_commits) + " commits are lost, and " + std::to_string(counted) +
         " were counted";
}

std::string audit_backup(const Lab& lab, const Hosts& hosts, const std::string& primary) {
  const auto ask = [&](const std::string& sql) {
    return lab.attempt("psql " + primary + " -d postgres -qAtc " + shell_word(sql)).output;
  };
  const std::string query =
      "SELECT count(*), sum(n) FROM ledger WHERE n < " + ask("SELECT max(n) FROM ledger");
  const std::string expected = ask(query), segment = ask("SELECT pg_walfile_name(pg_switch_wal())");
  const std::string is_archived = std::string("test -e ") + archive_directory + "/" + segment;
  if (!eventually(60, [&] { return hosts.run("lb", "root", is_archived).status == 0; }))
    return "the primary does not archive " + segment;
  // doc/backups.md asks for the timeline, in case a promotion was abandoned.
  const std::string timeline = std::to_string(std::stoi(segment.substr(0, 8), nullptr, 16));
  const std::string restored = hosts.run("lb", "postgres", restore_command(query, timeline)).output;
  return restored == expected ? ""
                              : "the restored backup has " + restored + " instead of " + expected;
}

std::string audit_disks(const Lab& lab, const Hosts& hosts) {
  constexpr const char* audit = R"sh(
    [ $(df -m --output=avail /run | tail -n 1) -ge 4 ] || echo 'the disk is full'
    for kept in $(find /var/lib -maxdepth 4 -type d -user postgres -name '*primgr-*' -prune); do
      [ -n "$said" ] || said=$(primgr --setup --dry-run)
      grep -qF $kept <<<"$said" || echo "$kept is not announced"
    done)sh";
  for (const std::string& node : lab.nodes()) {
    const std::string found = hosts.run(node, "root", audit).output;
    if (!found.empty()) return "on " + node + ", " + found;
  }
  return {};
}

}  // namespace robot
