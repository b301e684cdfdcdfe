// Where its configuration is silent, primgr guesses which repmgr.conf is that of its node, how to
// log in to the server, and on which port the other nodes answer. If a node fails while it rests on
// such a guess, the guess may be all that is wrong. So the first step names the guess and the key
// that replaces it, and no repair is advised.

#pragma once

#include <string>
#include <vector>

#include "cluster/advice/advice.hpp"

namespace primgr {

enum class Guess { none, repmgr_conf, socket, login, peer_port };

// The guess on which a failure of that node rests, by what the node reports of itself.
Guess find_failed_guess(const Node_Status& node);

// Rewrites the reason and the problems of a node's own status that are only true if its guess is.
void qualify_by_guess(Node_Status& own);

// What a node reports while Guesses::peer_port is in doubt.
std::string describe_port_guess(int port);

// Sentences that ask for repmgr_conf where only the daemon finds the file. Empty: nowhere.
std::string describe_hidden_confs(const std::vector<Node_Status>& nodes);

// Says that the node has no repmgr.conf, or perhaps the wrong one, and lists the candidates.
Advice name_repmgr_conf(const Node_Status& node);

// For a daemon that cannot read the repmgr.conf of a node with only the health check.
Advice name_unreadable_conf(const Node_Status& node);

// The configuration file of the node's daemon, as a step may name it to root.
std::string config_file_of(const Node_Status& node);

}  // namespace primgr
