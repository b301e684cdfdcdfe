// A real cluster that lab/lab brings up.

#pragma once

#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/json.hpp"
#include "daemon/http/http.hpp"
#include "tests/support.hpp"

using primgr::Answer;

// While this object exists, the calling thread opens its sockets in a network namespace.
class In_Namespace {
 public:
  explicit In_Namespace(const std::string& name);
  ~In_Namespace();
  In_Namespace(const In_Namespace&) = delete;
  In_Namespace& operator=(const In_Namespace&) = delete;

 private:
  const int home_;
};

// The folder of the lab of this process. If there is enough memory, it is in memory, because on a
// disk it takes longer to remove a cluster than to make one.
const std::string& lab_folder();
// The variables with which lab/lab finds that lab.
std::string lab_variables();

// A cluster of lab/lab, which is up while this object exists. Verbs are run as a user runs them.
class Lab {
 public:
  explicit Lab(const std::string& options = "");
  // The test fails if a log of primgr or repmgrd has a report of a sanitizer.
  ~Lab();

  // Runs a verb. Returns its output, including standard error.
  Ran attempt(const std::string& verb) const;
  // Runs a verb that must succeed. Returns its standard output.
  std::string run(const std::string& verb) const;
  // Runs SQL on a node, as superuser.
  std::string sql(const std::string& node, const std::string& statement) const;
  // Runs primgr on a node, with the configuration of that node. Returns its output, including
  // standard error.
  Ran run_primgr(const std::string& node, const std::string& arguments) const;
  // The command of run_primgr(), without `arguments`. Every user of the node's host may run it.
  std::string primgr_command(const std::string& node) const;
  // A value that `lab/lab conf` prints.
  std::string conf(const std::string& node, const std::string& key) const;
  // Sets a key in a configuration file of a node: `file` is primgr_conf or repmgr_conf.
  void configure(const std::string& node, const std::string& file, const std::string& key,
                 const std::string& value) const;
  // The value of a key there; empty: it is not set.
  std::string setting(const std::string& node, const std::string& file,
                      const std::string& key) const;
  // The log of a node's primgr.
  std::string log(const std::string& node) const;
  // Waits until that log has the text, and returns whether it did in time. If not, prints the log.
  bool logs(const std::string& node, const std::string& text, double seconds = 20) const;

  // The answer of a node's primgr. status 0: no answer.
  Answer ask(const std::string& node, const std::string& path = "/state") const;
  Answer ask_at(const std::string& address, const std::string& path) const;
  // The answer of a node's primgr to /node. Null: no valid answer.
  primgr::Json node_document(const std::string& node) const;
  // Waits until the node answers with that status. Returns whether it did in time.
  bool answers(const std::string& node, int status, const std::string& path = "/state",
               double seconds = 20) const;
  // Waits until the node holds a list of so many voters for its site, and no other one is pending.
  bool holds_list(const std::string& node, std::size_t voters) const;
  // A number of /metrics, by its name and labels. -1: there is none.
  double metric(const std::string& node, const std::string& name) const;
  std::string address(const std::string& node) const { return conf(node, "address"); }
  const std::string& hub() const { return hub_; }

  // The node that HAProxy's port leads to. Empty: none.
  std::string server(const std::string& port) const;
  std::vector<std::string> nodes() const;

 private:
  Ran call(const std::string& verb, const std::string& redirection) const;

  bool has_hosts_;
  std::string hub_;
  // What `lab/lab conf` prints of a node, except for process ids, which change.
  mutable std::map<std::string, std::map<std::string, std::string>> conf_;
  mutable std::vector<std::string> nodes_;
};

// Requests a node's /state again and again, and records each change of its status. The test fails
// if there was no answer at all: then ever() would prove nothing.
class Watcher {
 public:
  Watcher(const Lab& lab, const std::string& node);
  ~Watcher();
  // Waits for a status. Returns how many seconds after `start` it was first seen, or -1 if it was
  // not seen in time.
  double seen(int status, Steady::time_point start, double seconds) const;
  bool ever(int status) const;

 private:
  const std::string address_;
  mutable std::mutex mutex_;
  std::vector<std::pair<Steady::time_point, int>> changes_;
  std::atomic<bool> ending_{false};
  std::thread thread_;
};
