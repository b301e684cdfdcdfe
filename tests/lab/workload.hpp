// The clients of a busy database, which do not pause for a fault: pgbench, a ledger whose
// acknowledged entries are remembered, two-phase commits, and bulk loads. All go through HAProxy.

#pragma once

#include <atomic>
#include <mutex>
#include <set>
#include <thread>

#include "tests/lab/hosts.hpp"

class Workload {
 public:
  // Creates the tables. The cluster needs max_prepared_transactions, and must outlive this object.
  Workload(const Lab& lab, const Hosts& hosts);
  ~Workload();

  // Keeps the clients from beginning more transactions, or lets them go on.
  void hold(bool is_held);

  // The numbers whose COMMIT or PREPARE TRANSACTION has succeeded.
  std::set<int> acknowledged() const;
  // Lists the numbers that a server has, as a row or as a prepared transaction.
  static constexpr const char* entries_sql =
      "SELECT n FROM ledger UNION ALL SELECT gid::int FROM pg_prepared_xacts";

 private:
  void keep_ledger(const std::string& hub);

  const Hosts& hosts_;
  mutable std::mutex mutex_;
  std::set<int> acknowledged_;
  std::atomic<bool> is_ending_{false}, is_held_{false};
  std::thread thread_;
};
