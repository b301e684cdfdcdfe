// The command line.

#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "config/config.hpp"

namespace primgr {

// The parsed command line.
struct Options {
  enum class Mode {
    daemon,
    once,
    status,
    history,
    check_cluster,
    look,
    lost,
    found,
    forget_timeline,
    drain,
    undrain,
    check_config,
    example_config,
    install,
    setup,
    haproxy,
    repair,
    validate_failover,
    prepare_follow,
    rehearse,
    version
  } mode = Mode::daemon;
  bool help = false;  // only explains the command
  std::string config_file;
  std::string listen;
  std::string log_level;
  std::string log_format = "text";  // or "json"
  std::string subject = "state";    // of --once: "state", "primary" or "real-primary"
  std::string url;                  // of --status, --history and --check-cluster
  std::vector<std::string> lost;    // of --lost: names of nodes; none with --found
  std::string reason;               // of --drain; empty: none
  bool watch = false;
  bool json = false;
  bool nagios = false;                   // with --status or --check-cluster
  std::vector<std::string> keep;         // with --install and --setup: the files to leave alone
  bool dry_run = false, remove = false;  // with --install and --setup
  std::string timing;                    // with these too; empty: that of the cluster
  std::string outage;                    // with --setup; empty: leaves repmgr's times as they are
  std::vector<std::string> max_loss;     // its parts; empty: leaves the limit as it is
  std::string validated_limit;           // of --validate-failover
  int followed_node = 0;                 // of --prepare-follow: a node_id
  std::string repair;                    // of --repair: its name; empty: whichever is due
  std::string repair_target;             // the node that the repair names; empty: none
  Address repair_address;                // of that node's server; without a host: none
  std::string haproxy_node;              // of --haproxy
  std::vector<std::string> binds;        // with --haproxy: for writes, and for reads
  std::string dedicated;                 // with --haproxy: a service whose whole file is primgr's
  bool auto_rejoin = false;              // with --setup
  bool yes = false, unattended = false;  // with --repair; `yes` also with --haproxy

  bool is(std::initializer_list<Mode> modes) const { return std::ranges::contains(modes, mode); }
};

// Parses the command line. Throws Input_Error on wrong usage. Not thread-safe: getopt(3).
Options parse_options(int argc, char** argv);

// Whether a command line has --nagios, even if it cannot be parsed. Not thread-safe.
bool asks_for_nagios(int argc, char** argv);

// load_config() of the file, with the values of the command line in place of those in the file. For
// --once, --status, --history and --check-cluster, the name is not read from repmgr_conf. Throws
// Input_Error.
Config load_config(const Options& options);

}  // namespace primgr
