#include "tests/lab/workload.hpp"

#include "tests/libpq.hpp"

namespace {

// Several clusters share the processors, so the rates are low and the lab's WAL settings small.
constexpr const char* start_pgbench = R"sh(
  pgbench="$(ls /usr/lib/postgresql/*/bin/pgbench | tail -n 1) -h lb -p 5000 -U app"
  export PGDATABASE=postgres
  $pgbench -i -q &&
  echo 'TRUNCATE bulk; INSERT INTO bulk SELECT generate_series(1, 20000)' >/root/bulk.sql &&
  systemd-run -q -u pgbench -E PGDATABASE -p Restart=always -p RestartSec=1 \
    -p StartLimitIntervalSec=0 -p 'ExecStartPre=test ! -e /root/hold' \
    $pgbench -n -c 2 -R 30 -T 3600 -b tpcb-like@150 -f /root/bulk.sql@1)sh";

bool succeeds(const Connection& connection, const std::string& sql) {
  return PQresultStatus(Result(PQexec(connection.get(), sql.c_str())).get()) == PGRES_COMMAND_OK;
}

}  // namespace

Workload::Workload(const Lab& lab, const Hosts& hosts) : hosts_(hosts) {
  lab.run("write 'CREATE TABLE ledger (n int PRIMARY KEY); CREATE TABLE bulk (n int)'");
  hosts.must("lb", "root", start_pgbench);
  thread_ = std::thread([this, hub = lab.hub()] { keep_ledger(hub); });
}

Workload::~Workload() {
  is_ending_ = true;
  thread_.join();
}

void Workload::hold(bool is_held) {
  is_held_ = is_held;
  hosts_.must("lb", "root",
              is_held ? "touch /root/hold; systemctl kill pgbench || true" : "rm /root/hold");
}

std::set<int> Workload::acknowledged() const {
  const std::lock_guard lock(mutex_);
  return acknowledged_;
}

void Workload::keep_ledger(const std::string& hub) {
  const In_Namespace there(hub);
  Connection connection;
  for (int number = 1; !is_ending_; ++number) {
    std::this_thread::sleep_for(connection ? 50ms : 300ms);
    if (is_held_) continue;
    if (!connection) {
      connection = open_connection(
          "host=10.99.0.254 port=5000 user=app dbname=postgres connect_timeout=2 "
          "tcp_user_timeout=3000 password=app-secret");
    }
    if (!connection) continue;
    const std::string text = std::to_string(number),
                      insert = "INSERT INTO ledger VALUES (" + text + ")";
    const bool has_two_phases = number % 5 == 0, stays_prepared = number % 200 == 0;
    if (!succeeds(connection, has_two_phases
                                  ? "BEGIN; " + insert + "; PREPARE TRANSACTION '" + text + "'"
                                  : insert)) {
      connection.reset();
      continue;
    }
    {
      const std::lock_guard lock(mutex_);
      acknowledged_.insert(number);
    }
    if (has_two_phases && !stays_prepared) succeeds(connection, "COMMIT PREPARED '" + text + "'");
  }
}
