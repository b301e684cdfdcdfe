// Brings the servers of one of primgr's sections in step with the nodes: its `server` lines, and
// the running process. Pure functions.

#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <vector>

#include "ops/haproxy/service.hpp"

namespace primgr::ops::haproxy {

// A node as a server of that section. A line that leads to a node keeps its name, so that a renamed
// node keeps its sessions.
struct Wanted_Server {
  Known_Node node;  // with the server's name, and a pooler's port if the section has one
  // For the runtime API: those of `default-server`, and the server's own.
  std::string options;
  bool is_new = false;  // the file has had no line for it
};

struct Section_Update {
  std::string section, file;
  std::vector<Wanted_Server> servers = {};
  // By the number of a line, what takes its place: nothing, or lines without indentation. An empty
  // line stands for the present one.
  std::map<std::size_t, Strings> replacements = {};
  Strings changes = {};  // for the operator: "add n4"
  bool removes_server = false;
};

// Throws Plan_Error if a node that needs a new line has no address. REQUIRES: is_own_section().
Section_Update update_section(const Section& section, const Known_Nodes& nodes);

// The text of that file after those updates that concern it.
std::string apply_updates(const Config_File& file, const std::vector<Section_Update>& updates);

struct Runtime_Change {
  enum class Kind { add, move, remove } kind;
  std::string description;
  Strings commands;
};

// What the running process lacks. It closes no session on a server that stays where it is.
std::vector<Runtime_Change> find_runtime_changes(const Section_Update& update,
                                                 const Running_Servers& running);

}  // namespace primgr::ops::haproxy
