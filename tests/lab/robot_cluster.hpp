// The cluster of a scene: its hosts, the rows that it has acknowledged, and whether it is healthy.

#pragma once

#include <cstddef>
#include <future>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/lab/haproxy_watch.hpp"
#include "tests/lab/hosts.hpp"
#include "tests/lab/robot_scene.hpp"

namespace robot {

class Scene_Cluster {
 public:
  // Brings up a healthy cluster. `options`: for `lab/lab up`, besides those of the scene, which
  // must outlive this object. Throws std::runtime_error.
  Scene_Cluster(const Scene& scene, const std::string& options);

  // Runs the actions of the fault. Throws std::runtime_error if one fails.
  void apply_fault();

  // Runs a command exactly as it is. A lost host cannot be reached.
  Ran type(const Typed_Command& command) const;
  // The output of `primgr --status OPTIONS` on the first host where primgr answers. Empty: there is
  // no such host.
  std::string status(const std::string& options = "") const;

  // Why the cluster does not serve clients with all its nodes; empty: it does. This writes a row.
  std::string find_illness();
  // The problems of `primgr --check-cluster` that the scene does not allow, and the commands of
  // `also` that fail; empty: there are none. This takes 12 s.
  std::string find_remaining_problems() const;
  // How many acknowledged rows the primary lacks. None: there is no primary to ask.
  std::optional<std::size_t> count_lost_rows() const;
  // Kills the primary of a cluster that --status calls healthy. Returns why the verdict is another
  // one, or the failover took longer than estimated; empty: all is well.
  std::string try_next_failover();
  // Whether HAProxy ever had two servers for writes.
  bool had_two_write_servers() const { return !haproxy_.overlaps().empty(); }
  // Waits for the actions that the scene delays with `later`. Returns whether there were any.
  bool await_delayed_actions();

 private:
  Ran act(const std::string& action);
  // `node`: empty for HAProxy.
  Ran write_rows(int count, const std::string& node);
  std::vector<std::string> find_primaries() const;
  std::string find_illness_of(const std::string& node, const std::string& primary) const;
  std::string host_of(const std::string& name) const;

  const Scene& scene_;
  const Lab lab_;
  const Hosts hosts_;
  const Haproxy_Watch haproxy_;
  std::vector<std::string> remaining_;  // the nodes that are not lost
  std::set<int> acknowledged_;
  int last_row_ = 0;
  std::vector<std::future<Ran>> delayed_;
};

}  // namespace robot
