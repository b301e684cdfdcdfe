// The commands of a page, run as an operator runs them: each by the user and on the host that its
// prompt names. The hosts are those of `lab/lab up --hosts`.

#pragma once

#include <string>
#include <vector>

#include "cluster/status/cluster_status.hpp"
#include "tests/lab/lab.hpp"

// A command of a page, with the answer that the page shows. An empty answer: whatever it may be.
struct Command {
  std::string user;
  std::vector<std::string> hosts;
  std::string text;
  std::string answer;
};

// The text below a heading of a page, up to the next one.
std::string text_below(const std::string& page, const std::string& heading);

// The commands of a page, or of a part of it: each line of a block of code is a command with its
// prompt, `root@n1,n2# …`, or belongs to the answer of the command before it. Blocks that show a
// file begin with `# /etc/`, and are left out. A block that begins with `# As root on n1 and n2:`
// is one command without a prompt.
std::vector<Command> commands_of(const std::string& page);

// The commands below a heading of the page at that path.
std::vector<Command> commands_below(const std::string& path, const std::string& heading);

// The commands that install managed nodes and HAProxy, and check the cluster.
std::vector<Command> managed_node_commands();

// Of those, the one that installs haproxy.cfg. The guides link to it.
Command haproxy_installation();

// Whether this machine can make hosts. If not, the test counts as skipped.
bool hosts_possible(const char* test);

// Makes the Debian package of the program under test in that folder.
void make_package(const std::string& folder);

// Any long restart of the primary can leave its repmgrd running but unregistered (doc/runbook.md).
// If the next step is to restart repmgrd, and for that cause, runs it. Returns whether it has.
bool register_repmgrd_if_advised(const Lab& lab, const primgr::Cluster_Status& cluster);

// The hosts of a lab, which lasts longer: each node by its name, and the hub, which is `lb`.
class Hosts {
 public:
  explicit Hosts(const Lab& lab) : lab_(lab) {}

  Ran run(const std::string& host, const std::string& user, const std::string& command) const;
  // Runs a command that must succeed.
  void must(const std::string& host, const std::string& user, const std::string& command) const;
  // Runs a command of a page on each of its hosts, until it gives the answer of the page.
  void follow(const Command& command) const;
  // The same on that host, whichever the page names.
  void follow(const Command& command, const std::string& host) const;

 private:
  const Lab& lab_;
};
