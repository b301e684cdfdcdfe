// Automatic rejoin: the timer of `primgr --setup --auto-rejoin`, on hosts with systemd.

#include <doctest/doctest.h>

#include <cstdlib>

#include "tests/lab/haproxy_watch.hpp"
#include "tests/lab/hosts.hpp"
#include "tests/lab/row_writers.hpp"

namespace {

class Rejoining_Cluster {
 public:
  explicit Rejoining_Cluster(const std::string& kind)
      : lab_("--hosts " + kind +
             " --repmgr-set reconnect_attempts=3 --repmgr-set reconnect_interval=1"
             " --repmgr-set monitor_interval_secs=1"),
        hosts_(lab_),
        haproxy_(lab_folder() + "/haproxy.admin", "postgres_write") {
    lab_.run("write 'CREATE TABLE written (n bigint PRIMARY KEY)'");
    for (const std::string& node : lab_.nodes()) {
      hosts_.must(node, "root", "primgr --setup --auto-rejoin");
      // The worst case: after a boot, the old primary starts by itself and accepts writes.
      hosts_.must(node, "root",
                  kind == "debian" ? "systemctl enable postgresql"
                                   : "systemctl enable /lib/systemd/system/postgresql-*.service");
    }
  }

  // Stops n1, the primary, as an operator does. Returns the new primary.
  std::string check_stopped_server_is_left_alone() const {
    lab_.run("stop n1");
    std::string primary = await_primary_after("n1");
    await_standstill("n1", "stopped on purpose");
    CHECK(lab_.conf("n1", "postgres_pid").empty());
    return primary;
  }

  void check_pause_holds_rejoin(const std::string& primary) const {
    lab_.sql(primary, "SELECT repmgr.repmgrd_pause(true)");
    await_standstill("n1", "repmgrd is paused");
    lab_.run("start n1");
    REQUIRE(lab_.answers("n1", 509));
    await_standstill("n1", "repmgrd is paused");
    CHECK(lab_.sql("n1", "SELECT pg_is_in_recovery()") == "f");

    // A server that hangs has to be killed, which must not look like a crash.
    lab_.run("pause n1");
    REQUIRE(lab_.answers("n1", 503));
    REQUIRE(eventually(
        60, [&] { return hosts_.run("n1", "root", "primgr --repair stop").status == 0; }));
    lab_.sql(primary, "SELECT repmgr.repmgrd_pause(false)");
    await_standstill("n1", "stopped on purpose");
    // This fails if a run of the timer that has already begun stops the starting server.
    lab_.attempt("start n1");
    await_streaming("n1", primary);
    await_finished_repair("n1");
  }

  void check_rejoin_after_power_failure(const std::string& old_primary) const {
    const Row_Writers writers(lab_.hub());
    const auto await_row_on = [&](const std::string& node) {
      const std::string address = lab_.address(node);
      const double now = seconds_now();
      REQUIRE(eventually(60, [&] { return writers.first_after(address, now).has_value(); }));
    };
    await_row_on(old_primary);
    lab_.run("poweroff " + old_primary);
    const std::string primary = await_primary_after(old_primary);
    await_row_on(primary);

    lab_.run("prefer");
    const double boot = seconds_now();
    lab_.run("boot " + old_primary);
    lab_.run("prefer");
    await_streaming(old_primary, primary);
    const double seconds = seconds_now() - boot;
    MESSAGE("from the boot of the old primary to streaming: ", seconds, " s");
    CHECK(seconds <= 30);

    await_finished_repair(old_primary);
    CHECK_FALSE(writers.first_after(lab_.address(old_primary), boot).has_value());
    CHECK(stale_rows(writers.rows()).empty());
    CHECK(haproxy_.rounds() > 0);
    CHECK(haproxy_.overlaps().empty());
  }

  // A rejoin that took the server for stopped would fail when systemd starts it, and the timer
  // would then do nothing for ten minutes.
  void check_rejoin_waits_for_slow_start() const {
    hosts_.must("n1", "root", R"(
        cd /etc/systemd/system && mkdir postgresql-.service.d &&
        printf '[Service]\nExecStartPre=sh -c "until test -e /run/go; do sleep 0.1; done"\n' \
          >postgresql-.service.d/slow.conf)");
    lab_.run("poweroff n1");
    const std::string primary = await_primary_after("n1");
    lab_.run("boot n1");
    const auto is_due_and_queued = [&] {
      return hosts_
                 .run("n1", "root",
                      "primgr --repair --unattended --dry-run | grep -q '^Rejoin n1' &&"
                      " systemctl list-jobs primgr-rejoin.service | grep -q waiting")
                 .status == 0;
    };
    const auto has_begun = [&] { return journal("n1").find("[1/") != std::string::npos; };
    REQUIRE(eventually(60, [&] { return has_begun() || is_due_and_queued(); }));
    CHECK_FALSE(has_begun());
    hosts_.must("n1", "root", "touch /run/go");
    await_streaming("n1", primary);
    await_finished_repair("n1");
  }

 private:
  std::string await_primary_after(const std::string& old_primary) const {
    std::string primary;
    REQUIRE(eventually(90, [&] {
      for (const std::string& node : lab_.nodes()) {
        if (node != old_primary && lab_.ask(node, "/state?name=test").status == 200) primary = node;
      }
      return !primary.empty();
    }));
    return primary;
  }

  // Waits until an unattended repair declines for that reason, and then lets the service of the
  // timer run to its end.
  void await_standstill(const std::string& node, const std::string& reason) const {
    std::string output;
    const bool declines = eventually(60, [&] {
      output = hosts_.run(node, "root", "primgr --repair --unattended --dry-run").output;
      return output.find(reason) != std::string::npos;
    });
    REQUIRE_MESSAGE(declines, output);
    hosts_.must(node, "root", "systemctl start primgr-rejoin.service");
  }

  void await_streaming(const std::string& node, const std::string& primary) const {
    const std::string query =
        "SELECT state FROM pg_stat_replication WHERE application_name = '" + node + "'";
    const bool streams = eventually(90, [&] { return lab_.sql(primary, query) == "streaming"; });
    const std::string log = streams ? "" : journal(node);
    REQUIRE_MESSAGE(streams, log);
  }

  // Until the node takes part in the next failover.
  void await_finished_repair(const std::string& node) const {
    std::string output;
    const bool is_finished = eventually(90, [&] {
      output = journal(node);
      return output.find(node + " is streaming from") != std::string::npos;
    });
    REQUIRE_MESSAGE(is_finished, output);
    CHECK(lab_.answers(node, 200, "/replica?name=test"));
    CHECK(lab_.sql(node, "SELECT repmgr.repmgrd_is_running()") == "t");
  }

  std::string journal(const std::string& node) const {
    return hosts_.run(node, "root", "journalctl --no-pager -n 60 -u primgr-rejoin").output;
  }

  const Lab lab_;
  const Hosts hosts_;
  const Haproxy_Watch haproxy_;
};

}  // namespace

TEST_SUITE_BEGIN("lab");

// HOSTS=redhat runs it on the other kind of host.
TEST_CASE("automatic rejoin follows a boot within 30 s; an operator's stop or pause holds it" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("automatic rejoin")) return;
  const char* const kind = std::getenv("HOSTS");
  const Rejoining_Cluster cluster(kind != nullptr ? kind : "debian");
  const std::string primary = cluster.check_stopped_server_is_left_alone();
  cluster.check_pause_holds_rejoin(primary);
  cluster.check_rejoin_after_power_failure(primary);
}

// On Debian the daemon itself starts after PostgreSQL, which would hide the race.
TEST_CASE("automatic rejoin waits until systemd has started PostgreSQL at boot" *
          doctest::test_suite("lab-release")) {
  if (!hosts_possible("automatic rejoin")) return;
  Rejoining_Cluster("redhat").check_rejoin_waits_for_slow_start();
}

TEST_SUITE_END();
