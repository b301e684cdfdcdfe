// A scene of `make robot`: how to break a cluster, and what must hold after the repairs.
//
// A scene is a text file. It begins with a description, which is followed by these keys. All are
// optional except `fault`.
//
//   needs: TEXT      what it needs of --setup. It is then played only on managed nodes
//   lacks: TEXT      what of --setup must be missing. It is then played only with the health check
//   up: OPTIONS      for `lab/lab up`
//   lost: NODES      hosts that are gone for good, and need not come back
//   rows: COUNT      how many acknowledged rows may be lost; default 0
//   allow: REGEX     problems that `primgr --check-cluster` may still report in the end
//   alias: NAME=NODE other names of hosts, as after a node was renamed
//   begins: REGEX    what the first command must contain
//   ends: REGEX      no command can heal this cluster, and the last advice must contain this. That
//                    takes the place of --check-cluster; the nodes must still serve their clients
//   broken: NODES    with `ends`: nodes that need not serve any
//   manual: REGEX    advice without a command that may occur. The robot then follows the manual
//   ending: crash    `fault` is routine work, and robot_ending.hpp has the rest. The scene is
//   played
//                    with repmgr's default intervals, on three servers and with n3 as a witness
//   steps: REGEX     with `ending`: the commands that --status may ask for
//   fault:           what breaks the cluster, one indented line for each action
//   also:            commands that must succeed in the end, one indented line for each
//
// A value or an action that begins with `[health-check]` or `[managed]` applies only at that level.
// `[servers]` and `[witness]` do the same for the two layouts of `ending`, and may follow a level.
//
// The keys `right`, `first`, `said` and `answer` are notes for the reader, and are ignored. So are
// lines that begin with #. An action is one of these:
//
//   USER@NODE$ COMMAND   runs on that host, by `lab/lab type`; root's prompt ends with #
//   sh COMMAND           runs on this machine, by `lab/lab sh`
//   rows COUNT [NODE]    writes rows through HAProxy, or directly on that node
//   sleep SECONDS
//   later SECONDS VERB   a verb of lab/lab that runs while the repairs are under way
//   workload             starts the clients of workload.hpp
//   healthy              waits for the verdict HEALTHY
//   writes SECONDS       waits that long at most until a new client can write through HAProxy
//   says NODE REGEX      waits until --status on that node, read as one line, contains this
//   session              opens a session through HAProxy that commits until it is closed
//   session-commits      fails unless that session commits another row
//   partial-record NODE  leaves a transaction open on that primary, so that the WAL of its standbys
//                        ends within a record. The primary must fail next
//   failover VERB [NODE] applies that verb of lab/lab to the primary, and fails unless the estimate
//                        of --status comes true. NODE must be the estimated and the real successor
//   ready                waits until --status says that the loss of a node is tolerated
//   votes                waits until the primary has all votes
//   haproxy-file         installs haproxy.cfg again, as doc/loadbalancer.md does
//   blackout             all hosts lose power at once
//   write-off NODE       the audits no longer expect its kept WAL, or a count of its last commits
//   then ACTION          is left out if the last failover needs an operator, or `ready` has failed
//   VERB                 any other verb of lab/lab

#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace robot {

// A line of the form USER@NODE$ COMMAND.
struct Typed_Command {
  std::string user;
  std::string node;
  std::string text;
};

// None: the line has no prompt.
std::optional<Typed_Command> parse_typed_command(const std::string& line);

// How primgr is installed: as in README.md, or with --setup.
enum class Level { health_check, managed };

// The two layouts of a scene that ends with a crash.
enum class Third_Node { server, witness };

std::string level_name(Level level);
// None: the name is empty. Throws Input_Error if it is unknown.
std::optional<Level> parse_level(const std::string& name);

struct Scene {
  std::string name;
  std::string description;
  Level level = Level::managed;
  std::string up;
  std::set<std::string> lost;
  std::size_t rows = 0;
  std::string allow;
  std::map<std::string, std::string> aliases;
  std::string begins;
  std::string ends;
  std::set<std::string> broken;
  std::string manual;
  bool ends_with_crash = false;
  std::string steps;
  std::vector<std::string> fault;
  std::vector<Typed_Command> also;
  // The fault may include a repair that completes. In the end, Scene_Cluster::audit() must pass.
  bool is_round_of_campaign = false;
  // The verdict HEALTHY takes the place of --check-cluster, which needs 12 s.
  bool ends_when_healthy = false;
};

// None: the scene is not played at that level, or in that layout. Throws Input_Error, which names
// the file and the line.
std::optional<Scene> parse_scene(const std::string& path, const std::string& text, Level level,
                                 Third_Node layout = Third_Node::server);

// The scenes of a directory, in the order of their names. `words`: only those whose name contains
// one of these words; empty: all. `only_level`: none for each level of a scene. Throws Input_Error,
// also if there is none.
std::vector<Scene> read_scenes(const std::string& directory, const std::string& words = "",
                               std::optional<Level> only_level = std::nullopt);

}  // namespace robot
