// The cluster of a scene: its hosts, the rows that it has acknowledged, and whether it is healthy.

#pragma once

#include <cstddef>
#include <future>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/status/cluster_status.hpp"
#include "tests/lab/haproxy_watch.hpp"
#include "tests/lab/hosts.hpp"
#include "tests/lab/robot_audit.hpp"
#include "tests/lab/robot_scene.hpp"
#include "tests/lab/workload.hpp"

namespace robot {

class Scene_Cluster {
 public:
  // Brings up a healthy cluster. `options`: for `lab/lab up`, besides those of the scene, which
  // must outlive this object. Throws std::runtime_error.
  Scene_Cluster(const Scene& scene, const std::string& options);

  // Runs the actions of the fault. Throws std::runtime_error if one fails.
  void apply_fault();
  // The same for one action. Commands with a prompt, verbs of lab/lab and `sleep` are thread-safe.
  void apply(const std::string& action);

  const Lab& lab() const { return lab_; }

  // Runs a command exactly as it is. A lost host cannot be reached.
  Ran type(const Typed_Command& command) const;
  // The output of `primgr --status OPTIONS` on the first host where primgr answers. Empty: there is
  // no such host.
  std::string status(const std::string& options = "") const;
  primgr::Cluster_Status read_status() const;
  // Whether the verdict is HEALTHY.
  bool is_healthy() const;

  // Whether a new client can write a row through HAProxy.
  bool accepts_writes() { return write_rows(1, "").status == 0; }
  // See overdue_wait.hpp.
  std::string find_overdue_wait();
  // Why the cluster does not serve clients with all its nodes; empty: it does. This writes a row.
  std::string find_illness();
  // The problems of `primgr --check-cluster` that the scene does not allow, and the commands of
  // `also` that fail; empty: there are none. This takes 12 s.
  std::string find_remaining_problems() const;
  // Only the commands of `also` that fail.
  std::vector<std::string> find_failing_commands() const;
  // The nodes that are not lost for good.
  const std::vector<std::string>& remaining() const { return remaining_; }
  // How many acknowledged rows the primary lacks. None: there is no primary to ask.
  std::optional<std::size_t> count_lost_rows() const;
  // For a round of the campaign, after its repairs: checks what robot_audit.hpp lists, and that
  // every estimate has come true, also for one more failover. Returns what does not hold; empty:
  // all does. `has_accepted_loss`: a promotion was run with --yes.
  std::string audit(bool has_accepted_loss);
  // The part of audit() that leaves the cluster as it is.
  std::string audit_promises(bool has_accepted_loss);
  // For hosts with enough space and WAL: audit_growth(), and that every loss was counted and kept.
  std::string audit_bounds() const;
  // What was lost since the last audit was counted, and is within the limit.
  std::string audit_losses(bool has_accepted_loss);
  // The cluster becomes HEALTHY, and stays so for some seconds. Returns the last status.
  std::optional<primgr::Cluster_Status> await_quiet();
  // Writes the logs of PostgreSQL and repmgrd, and the journal, of each host that is on.
  void save_logs(const std::string& directory) const;
  // Whether HAProxy ever had two servers for writes.
  bool had_two_write_servers() const { return haproxy_.overlaps().size() > overlaps_of_starts_; }
  // Waits for the actions that the scene delays with `later`. Returns whether there were any.
  bool await_delayed_actions();

 private:
  Ran act(const std::string& action);
  bool await_healthy_verdict() const;
  // Makes the primary fail by that verb of the lab, and compares what follows with the estimate.
  // `successor`: the only standby that can be expected to win; empty: any candidate can.
  Ran fail_over(const std::string& verb, const std::string& successor);
  Ran await_text(const std::string& node, const std::string& pattern) const;
  Ran install_haproxy_file();
  Ran cut_all_power() const;
  std::set<int> read_numbers(const std::string& node, const std::string& sql) const;
  // `node`: empty for HAProxy.
  Ran write_rows(int count, const std::string& node);
  std::vector<std::string> find_primaries() const;
  std::string find_illness_of(const std::string& node, const std::string& primary) const;
  std::string host_of(const std::string& name) const;

  const Scene& scene_;
  const Lab lab_;
  const Hosts hosts_;
  const Haproxy_Watch haproxy_;
  std::vector<std::string> remaining_;  // the nodes that are neither lost nor broken
  std::set<int> acknowledged_;
  int last_row_ = 0;
  std::vector<std::future<Ran>> delayed_;
  std::optional<Workload> workload_;
  Loss_Audit losses_;
  // A new HAProxy takes all servers for up until their first check, and admits no client meanwhile.
  std::size_t overlaps_of_starts_ = 0;
  bool has_no_successor_ = false;  // see the action `then`
};

}  // namespace robot
