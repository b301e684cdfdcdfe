// What this daemon has guessed because its configuration is silent, and what speaks against those
// guesses. cluster/advice/guesses.hpp turns that into advice.

#pragma once

#include <string>
#include <vector>

#include "base/threads.hpp"
#include "cluster/reports/node_status.hpp"
#include "config/config.hpp"
#include "node/database/conninfo.hpp"
#include "repmgr_node.hpp"

namespace primgr {

// A daemon that listens on another port than the default still asks its peers on the default port,
// unless peer_port is set. On hosts with two clusters, the daemons of the other one answer there.
// No vote depends on any of this. Thread-safe.
struct Port_Guess {
  Peer_Addresses peers = {};
  int listen_port = Peer_Addresses().port;

  // Whether the port of that other node is such a guess.
  bool covers(const std::string& peer) const;
  // Whether the guess may be wrong: nothing answers there, or the answers do not fit this node's
  // server.
  bool is_in_doubt(const Repmgr_Node& node) const;
  // The nodes that report the state Primary, without those whose answer comes from a guessed port
  // and contradicts the local database.
  std::vector<std::string> believed_claimants(const Repmgr_Node& node) const;
};

// What the disk says about a guess.
struct Guess_Evidence {
  std::vector<std::string> repmgr_confs;  // as list_repmgr_confs()
  Conninfo_Values place;                  // as server_place()
};

// Reads the disk in a detached thread, and blocks for 100 ms at most. Thread-safe.
Guesses find_guesses(const Repmgr_Node& node, const Config& config, const Port_Guess& port,
                     Look_Ups<Guess_Evidence>& known);

}  // namespace primgr
