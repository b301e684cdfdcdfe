// A cluster on hosts, and the repairs that --status suggests for it.

#pragma once

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>
#include <regex>

#include "base/file.hpp"
#include "tests/lab/hosts.hpp"

constexpr const char* hosts_with_quick_failover =
    "--hosts debian --repmgr-set reconnect_attempts=3 --repmgr-set reconnect_interval=1 "
    "--repmgr-set monitor_interval_secs=1";

inline bool mentions(const Ran& ran, const std::string& text) {
  return ran.output.find(text) != std::string::npos;
}

inline void follow_manual(const Hosts& hosts, const std::string& page, const std::string& heading) {
  for (const Command& command : commands_of(text_below(primgr::read_file(page), heading)))
    hosts.follow(command);
}

class Repair_Lab {
 public:
  explicit Repair_Lab(const std::string& options) : lab(options), hosts(lab) {}

  Ran status() const { return hosts.run("n2", "root", "primgr --status"); }

  // Waits until --status suggests that repair on that host, and returns the command. Both are
  // regular expressions.
  Command suggested(const std::string& host, const std::string& repair) const {
    const std::regex line("\n    ([a-z]+)@(" + host + ")[#$] (primgr --repair " + repair +
                          ")(\n|$)");
    std::string text;
    std::smatch found;
    const bool is_suggested = eventually(90, [&] {
      text = status().output;
      return std::regex_search(text, found, line);
    });
    REQUIRE_MESSAGE(is_suggested, "--status does not suggest ", repair, ":\n", text);
    return {found[1], {found[2]}, found[3], ""};
  }
  // Runs the suggested repair, which succeeds only when the daemon no longer reports the problem.
  void repair(const std::string& host, const std::string& name) const {
    const Command command = suggested(host, name);
    const Ran ran = hosts.run(command.hosts.front(), command.user, command.text);
    REQUIRE_MESSAGE(ran.status == 0, ran.output);
  }
  // Waits until --status suggests nothing. Meanwhile, it runs one repair if that is suggested: the
  // restart of a repmgrd that has not registered.
  void await_health() const {
    const auto needs_nothing = [&] {
      const auto cluster = primgr::parse_cluster_status(lab.ask("n2", "/cluster").body);
      if (!cluster) return false;
      register_repmgrd_if_advised(lab, *cluster);
      return cluster->steps.empty();
    };
    REQUIRE_MESSAGE(eventually(60, needs_nothing), status().output);
  }

  void as_postgres(const std::string& host, const std::string& command) const {
    hosts.must(host, "postgres", command);
  }
  void set_and_reload(const std::string& host, const std::string& setting) const {
    lab.sql(host, "ALTER SYSTEM SET " + setting);
    lab.sql(host, "SELECT pg_reload_conf()");
  }
  // Leaves a session of that name in a transaction that has run that statement.
  void hold(const std::string& host, const std::string& statement,
            const std::string& name = "holder", const std::string& database = "repmgr") const {
    as_postgres(host, "PGAPPNAME=" + name + " setsid psql -Xd " + database + " -c " +
                          shell_word("BEGIN ISOLATION LEVEL REPEATABLE READ; " + statement +
                                     "; SELECT pg_sleep(300)") +
                          " >/dev/null 2>&1 </dev/null &");
    REQUIRE(eventually(30, [&] { return is_held(host, name); }));
  }
  bool is_held(const std::string& host, const std::string& name) const {
    return lab.sql(host,
                   "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND "
                   "application_name = '" +
                       name + "'") == "1";
  }

  const Lab lab;
  const Hosts hosts;
};
