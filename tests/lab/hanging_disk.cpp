// A primary whose disk hangs, as a frozen file system does.

#include "tests/lab/repair_lab.hpp"

TEST_SUITE_BEGIN("lab-release");

namespace {

constexpr const char* data_directory = "data=$(echo /var/lib/postgresql/*/main); ";

// The lab could not be removed while the file system is frozen.
class Frozen_Disk {
 public:
  explicit Frozen_Disk(const Hosts& hosts) : hosts_(hosts) {
    hosts_.must("n1", "root",
                data_directory + std::string("mountpoint $data && fsfreeze -f $data"));
  }
  Frozen_Disk(const Frozen_Disk&) = delete;
  Frozen_Disk& operator=(const Frozen_Disk&) = delete;
  ~Frozen_Disk() { hosts_.run("n1", "root", data_directory + std::string("fsfreeze -u $data")); }

 private:
  const Hosts& hosts_;
};

}  // namespace

TEST_CASE("the advised stop lets a standby take over while the disk and the queries hang") {
  if (!hosts_possible("a hanging disk")) return;
  const Repair_Lab cluster(hosts_with_quick_failover);
  const Hosts& hosts = cluster.hosts;
  cluster.as_postgres("n1", "repmgr service pause");
  hosts.must("n1", "root",
             data_directory +
                 std::string("unit=postgresql@$(ls /etc/postgresql)-main; systemctl stop $unit &&"
                             " mv $data /tmp/files && mkdir $data &&"
                             " truncate -s 400M /tmp/image && mkfs.ext4 -q /tmp/image &&"
                             " mount -o loop /tmp/image $data && rmdir $data/lost+found &&"
                             " cp -a /tmp/files/. $data && systemctl start $unit"));
  REQUIRE(eventually(
      60, [&] { return hosts.run("n1", "postgres", "repmgr service unpause").status == 0; }));
  cluster.await_health();
  cluster.lab.sql("n1", "CREATE TABLE written (id integer); INSERT INTO written VALUES (0)");

  const Frozen_Disk frozen(hosts);
  cluster.as_postgres("n1",
                      "setsid psql -Xd repmgr -c 'INSERT INTO written VALUES (1)'"
                      " >/dev/null 2>&1 </dev/null &");
  const Command stop = cluster.suggested("n1", "stop");
  const Ran ran = hosts.run("n1", stop.user, stop.text);
  CHECK_MESSAGE(mentions(ran, "Stop PostgreSQL immediately"), ran.output);
  CHECK_FALSE(mentions(ran, "Pause repmgrd"));
  CHECK_MESSAGE(cluster.lab.answers("n2", 200, "/state", 90), cluster.status().output);
}

TEST_SUITE_END();
