// Follows the logs of repmgrd and PostgreSQL on Debian hosts, and records the steps of a failover.

#pragma once

#include <atomic>
#include <ios>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

// In the order in which repmgrd takes them. After it has cancelled an election, it holds no other
// until it has seen a primary and resumes monitoring.
enum class Failover_Step {
  notices,
  gives_up,
  elects,
  checks,
  promotes,
  notifies,
  follows,
  cancels,
  resumes
};

// What repmgrd does in that step, such as "gives up".
const char* describe(Failover_Step step);

// Times are results of seconds_now().
struct Seen_Step {
  Failover_Step step;
  std::string node;
  double time;
};

class Failover_Watch {
 public:
  // Where repmgr.conf must put the log.
  static constexpr const char* repmgrd_log = "/var/log/postgresql/repmgrd.log";

  // Watches these hosts of this process's lab from now on, also across a loss of power.
  explicit Failover_Watch(const std::vector<std::string>& nodes);
  ~Failover_Watch();

  // A promotion is recorded once, when it is requested, whether by repmgrd or by an operator.
  // Thread-safe.
  std::vector<Seen_Step> seen(Failover_Step step) const;

 private:
  struct Log {
    std::string path;  // on the host
    std::streamoff read = 0;
  };
  struct Host {
    std::string name;
    std::vector<Log> logs;
    bool is_being_promoted = false;
  };
  static std::vector<std::string> read_new_lines(Host& host);
  void note(Host& host, const std::string& line);

  std::vector<Host> hosts_;
  mutable std::mutex mutex_;  // guards seen_
  std::vector<Seen_Step> seen_;
  std::atomic<bool> is_ending_{false};
  std::thread thread_;
};
