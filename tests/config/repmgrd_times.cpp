#include "config/repmgrd_times.hpp"

#include <doctest/doctest.h>

#include <cstdlib>

#include "base/file.hpp"

#include <limits>

#include "config/loss_limit.hpp"
#include "config/repmgr_commands.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("config");

TEST_CASE("repmgrd's settings say how long nobody writes after a crash and a lost host") {
  Repmgrd_Times defaults;
  CHECK(defaults.after_crash() == 53s);
  CHECK_FALSE(defaults.after_lost_host());  // conninfo has no limits
  defaults.connect_timeout = 2s;
  CHECK_FALSE(defaults.after_lost_host());  // an answer may be waited for
  defaults.user_timeout = 3s;
  CHECK(defaults.after_lost_host() == 69s);
  defaults.connect_timeout = 10s;  // tcp_user_timeout ends it
  CHECK(defaults.after_lost_host() == 77s);
  defaults.connect_timeout = 0s;  // then only the first probe waits for tcp_user_timeout
  defaults.user_timeout = 30s;
  CHECK(defaults.after_lost_host() == 97s);
}

TEST_CASE("one number gives settings that fit each other") {
  CHECK_FALSE(times_for(shortest_outage - 1s));
  Time fault = 0s;
  for (Time outage = shortest_outage; outage < 10min; outage += 1s) {
    CAPTURE(outage / 1s);
    const auto times = times_for(outage);
    REQUIRE(times);
    const auto lost = times->after_lost_host();
    REQUIRE(lost);
    CHECK(*lost <= outage);
    CHECK(times->fits_consensus() == (outage >= 13s));
    CHECK(times->attempts >= (outage < 11s ? 1 : 2));
    // Replication and pg_rewind use these limits too.
    CHECK(times->connect_timeout == 2s);
    CHECK(times->user_timeout == 3s);
    CHECK(times->interval > 0);
    // Who allows more time lets the primary come back for longer.
    if (outage % 30s == 0s) {
      CHECK(times->shortest_fault() > fault);
      fault = times->shortest_fault();
    }
  }
}

namespace {

// A repmgr.conf after `--setup --outage`, with these settings in addition.
Repmgr_Settings set_up_with(Time outage, Repmgr_Settings settings = {}) {
  settings.merge(settings_for_outage(outage, {}));
  settings.insert({{"conninfo", "host=n2 connect_timeout=2 tcp_user_timeout=3000"},
                   {"promote_command", "/usr/bin/repmgr -f /etc/repmgr.conf standby promote"},
                   {"follow_command", "repmgr standby follow --upstream-node-id=%n >>log 2>&1"},
                   {"service_promote_command", "/usr/lib/postgresql/15/bin/pg_ctl -w promote"},
                   {"event_notification_command", "/usr/local/bin/primgr --look"}});
  return settings;
}

}  // namespace

TEST_CASE("--outage writes the settings of earlier releases for 13 s and more") {
  const auto written = [](Time outage) {
    Repmgr_Settings settings = settings_for_outage(outage, {});
    return settings["reconnect_attempts"] + " " + settings["reconnect_interval"] + " " +
           settings["monitor_interval_secs"];
  };
  CHECK(written(8s) == "1 1 1");
  CHECK(written(13s) == "2 2 1");
  CHECK(written(15s) == "3 1 1");
  CHECK(written(30s) == "6 2 2");
  CHECK(written(69s) == "6 10 2");
}

TEST_CASE("--outage refuses a time with which primary_visibility_consensus cancels the failover") {
  const Repmgr_Settings present = {{"primary_visibility_consensus", "True"},
                                   {"reconnect_attempts", "6"}};
  CHECK(error_of([&] { settings_for_outage(12s, present); }).find("Use --outage 13s or longer") !=
        std::string::npos);
  CHECK(error_of([&] { settings_for_outage(13s, present); }) == "no error");
}

TEST_CASE("each setting of repmgrd adds its time to the estimate") {
  const struct {
    Repmgr_Settings settings;
    Time crash, lost_host;  // added to those of --outage 15s
  } cases[] = {
      {{}, 0s, 0s},
      {{{"failover_delay", "7"}}, 7s, 7s},
      {{{"promote_delay", "7"}}, 7s, 7s},
      {{{"reconnect_attempts", "0"}}, -2s, -8s},
      {{{"reconnect_loop_sync", "on"}}, 1s, -2s},
      {{{"reconnect_loop_sync", "on"}, {"reconnect_interval", "5"}}, 13s, 4s},
      {{{"connection_check_type", "query"}}, 0s, 3s},
      {{{"standby_disconnect_on_failover", "true"}}, 0s, 39s},
      {{{"standby_disconnect_on_failover", "1"}, {"sibling_nodes_disconnect_timeout", "5"}},
       0s,
       14s},
      {{{"sibling_nodes_disconnect_timeout", "5"}}, 0s, 0s},
      {{{"promote_check_interval", "6"}}, 0s, 0s},
      {{{"promote_check_interval", "6"}, {"service_promote_command", ""}}, 6s, 6s},
      {{{"promote_delay", "soon"}}, 0s, 0s}};
  for (const auto& one : cases) {
    CAPTURE(&one - cases);
    const Repmgrd_Times times = read_times(set_up_with(15s, one.settings));
    CHECK(times.after_crash() == 3500ms + one.crash);
    CHECK(times.after_lost_host() == 13500ms + one.lost_host);
    CHECK(times.unknowns().empty());
  }
}

TEST_CASE("a setting whose effect cannot be computed is named, and the times are lower bounds") {
  const Repmgr_Settings unknowns = {{"failover_validation_command", "/bin/true"},
                                    {"promote_command", "sleep 9; repmgr standby promote"},
                                    {"follow_command", "/usr/local/bin/follow %n"},
                                    {"service_promote_command", "/usr/local/bin/promote"},
                                    {"event_notification_command", "primgr --look && mail"},
                                    {"standby_follow_restart", "yes"},
                                    {"primary_notification_timeout", "1"},
                                    {"primary_visibility_consensus", "on"}};
  for (const auto& setting : unknowns) {
    const Repmgrd_Times times = read_times(set_up_with(8s, {setting}));
    CHECK(times.unknowns() == std::vector{setting.first});
    CHECK(describe_downtime(times).find("at least 8 s") != std::string::npos);
    CHECK(describe_downtime(times).find("depends on " + setting.first) != std::string::npos);
  }
  const Repmgr_Settings later_events = {{"event_notification_command", "/usr/local/bin/mail"},
                                        {"event_notifications", "standby_follow, repmgrd_start"}};
  CHECK(read_times(set_up_with(8s, later_events)).unknowns().empty());
}

TEST_CASE("what --setup adds to follow_command can be removed, and does no harm if primgr fails") {
  CHECK(shell(with_follow_fallback("true", "false")).status == 0);
  CHECK(shell(with_follow_fallback("false", "false")).status == 1);

  const std::string primgr = "/usr/bin/primgr --config /etc/primgr/a.conf";
  const std::string command = with_follow_fallback("repmgr standby follow", primgr);
  CHECK(with_follow_fallback(command, primgr) == command);
  CHECK(without_follow_fallback(command) == "repmgr standby follow");
  CHECK(without_follow_fallback("notify; " + command).starts_with("notify; "));
  CHECK(read_times(set_up_with(8s, {{"follow_command", command}})).unknowns().empty());
}

TEST_CASE("--setup says how long a failover takes, what triggers one, and which network it needs") {
  const std::string shortest = describe_failover(read_times(set_up_with(8s)));
  CHECK(shortest.find("about 2 s after a crash, and for 8 s if") != std::string::npos);
  CHECK(shortest.find("Any restart of PostgreSQL") != std::string::npos);
  CHECK(shortest.find("never interrupted for 3 s or longer") != std::string::npos);
  CHECK(describe_failover(read_times(set_up_with(8s)), true).find("restart") == std::string::npos);
  const std::string defaults = describe_failover(read_times(set_up_with(69s)));
  CHECK(defaults.find("about 52 s after a crash, and for 68 s if") != std::string::npos);
  CHECK(defaults.find("`primgr --setup --outage 15s`") != std::string::npos);
  CHECK(defaults.find("if it takes 50 s") != std::string::npos);
}

TEST_CASE("no downtime is shorter than the timing allows, but the veto's times stay") {
  const Repmgrd_Times fast = read_times(set_up_with(8s));
  Repmgrd_Times tolerant = fast;
  tolerant.vote_lease = 14s;
  tolerant.check_delay = 7s;
  CHECK(describe_failover(tolerant).find("7 s after a crash, and for 14 s") != std::string::npos);
  CHECK(tolerant.after_failed_restart() == 7s);
  CHECK(tolerant.restart_patience() == fast.restart_patience());
  CHECK(tolerant.longest_failover() == fast.longest_failover());
}

TEST_CASE("a second address delays only the failover from a lost host") {
  const Repmgrd_Times one =
      read_times(set_up_with(15s, {{validation_key, Validation_Command{"primgr"}.print()}}));
  Repmgrd_Times two = one;
  two.addresses = 2;
  CHECK(two.after_lost_host() > one.after_lost_host());
  CHECK(two.longest_failover() > two.after_lost_host());
  // A running host refuses at once at each address, and the veto does not count them.
  CHECK(two.after_crash() == one.after_crash());
  CHECK(two.after_failed_restart() == one.after_failed_restart());
  CHECK(two.shortest_fatal_restart() == one.shortest_fatal_restart());
}

TEST_CASE("no --outage is suggested that the lease rules out") {
  const auto describe_with_long_lease = [](Time outage) {
    Repmgrd_Times times = read_times(set_up_with(outage));
    times.vote_lease = 24s;
    return describe_downtime(times);
  };
  CHECK(describe_with_long_lease(15s).ends_with("for 24 s if the host is lost."));
  CHECK(describe_with_long_lease(69s).ends_with("24s` on each node reduces that to 24 s."));
}

TEST_CASE("with the veto, a restart gets the time of a lost host, and ends within --outage") {
  const Repmgr_Settings veto = {{validation_key, Validation_Command{"primgr"}.print()}};
  for (Time outage = shortest_outage; outage < 10min; outage += 1s) {
    CAPTURE(outage / 1s);
    const Repmgrd_Times times = read_times(set_up_with(outage, veto));
    CHECK(times.unknowns().empty());
    CHECK(times.shortest_fatal_restart() > times.shortest_fault());
    CHECK(times.after_failed_restart() <= times.after_lost_host());
    CHECK(times.longest_failover() > times.after_lost_host());
  }
  CHECK(describe_failover(read_times(set_up_with(15s, veto)))
            .find("no failover if it takes less than 11 s") != std::string::npos);
  Repmgrd_Times restarted = read_times(set_up_with(8s, veto));
  restarted.restart_delay = 0s;
  CHECK(restarted.after_crash() == time_to_restart + 1s);
  Repmgrd_Times impatient = read_times(set_up_with(15s, veto));
  impatient.notification_timeout = 10;
  CHECK(impatient.restart_patience() == 7s);
}

TEST_CASE("the forecast of a crash uses the unit's delay, as the veto does") {
  Repmgrd_Times times =
      read_times(set_up_with(15s, {{validation_key, Validation_Command{"primgr"}.print()}}));
  const Time without_restart = times.after_crash();
  times.restart_delay = 4s;
  CHECK(times.after_crash() == 4s + time_to_restart + 1s);
  CHECK(describe_downtime(times).starts_with(
      "A crashed server is restarted after 4 s, which costs only that time and its recovery"));
  times.restart_delay = 30s;
  CHECK(times.after_crash() == without_restart);
  CHECK(describe_downtime(times).starts_with(
      "A crashed server is restarted after 30 s, but repmgrd may replace it first."));
}

TEST_CASE("follow_command gets its placeholders as from repmgrd") {
  CHECK(follow_command_for("follow %n %%n %s %", 12) == "follow 12 %n %s %");
}

TEST_CASE("the estimate does not overflow, whatever a node reports") {
  for (const int number : {std::numeric_limits<int>::max(), std::numeric_limits<int>::min(), 0}) {
    for (const bool loop_sync : {false, true}) {
      const Repmgrd_Times times{number, number, number, Time::max(), Time::max(), loop_sync, true,
                                true,   number, number, number,      number,      number};
      CHECK(times.after_crash() > 0s);
      CHECK(times.after_lost_host() > times.after_crash());
    }
  }
}

TEST_CASE("variables before repmgr leave a command plain") {
  for (const std::string prefix :
       {"PGPASSWORD=x ", "PGPASSWORD='a b;$c' LANG=C ", "env PGPASSWORD=\"a|b\" ",
        "PGPASSWORD=a\\ b ", "PGPASSWORD=$(cat /etc/secret) "}) {
    CAPTURE(prefix);
    const std::string follow = prefix + "repmgr standby follow";
    CHECK(is_plain_follow(follow));
    CHECK(without_follow_fallback(with_follow_fallback(follow, "primgr")) == follow);
    CHECK(read_times({{"promote_command", prefix + "repmgr standby promote"}}).commands.empty());
    CHECK_FALSE(is_plain_follow(prefix + "follow.sh"));
    CHECK_FALSE(is_plain_follow(follow + "; true"));
  }
  for (const std::string prefix : {"A=1;notify ", "A='open ", "./a=b "})
    CHECK_FALSE(is_plain_follow(prefix + "repmgr standby follow"));
}

TEST_CASE("a command is plain if the shell runs nothing else, however it is written") {
  for (const char* command :
       {R"("/usr/bin/repmgr" standby follow -f "/etc/a;b.conf")",
        "repmgr\tstandby 'follow' -f '$a'", "sudo -u postgres repmgr standby follow>>/tmp/log 2>&1",
        "repmgr standby follow # a; b",
        R"sh(PGPASSWORD="$(cut -d " " -f 2 /a)" A=`b c` repmgr standby follow)sh"}) {
    CAPTURE(command);
    CHECK(is_plain_follow(command));
  }
  for (const char* command :
       {"repmgr standby follow & notify", "repmgr standby # follow", "repmgr standby >follow",
        "repmgr standby follow | logger", "repmgr standby follow -f `find_conf`",
        "A=1 && repmgr standby follow", "repmgr standby follow ||", "'repmgr standby follow'"}) {
    CAPTURE(command);
    CHECK_FALSE(is_plain_follow(command));
  }
  CHECK(waits_for_promotion("pg_ctl -D '/data -W' promote # not --no-wait"));
  CHECK_FALSE(waits_for_promotion("pg_ctl '-W' promote"));
}

TEST_CASE("the manual's follow_command has the fallback, and still follows without primgr") {
  const std::string own =
      "repmgr standby follow -f /etc/repmgr.conf --log-to-file --upstream-node-id=%n";
  const std::string line = with_follow_fallback(own, "/usr/local/bin/primgr");
  CHECK(read_file("doc/setup.md").find("follow_command='" + line + "'") != std::string::npos);
  CHECK(has_follow_fallback(line));
  CHECK_FALSE(has_follow_fallback(own));

  const auto succeeds = [](const char* follow) {
    return std::system(("exec 2>&-; " + with_follow_fallback(follow, "/removed/primgr")).c_str()) ==
           0;
  };
  CHECK(succeeds("true"));
  CHECK_FALSE(succeeds("false"));
}

TEST_SUITE_END();
