// This node's answer to /node, and how that of another node is accepted.

#pragma once

#include <cstddef>
#include <expected>
#include <string>
#include <vector>

#include "cluster/reports/node_status.hpp"
#include "daemon/api/process.hpp"
#include "node/peers/wire.hpp"
#include "repmgr_node.hpp"

namespace primgr {

// The last changes of state, oldest first: `most` at most, and only as many as fit into
// max_history_size, in bytes.
inline constexpr std::size_t max_history_size = 32 * 1024;
std::vector<Reported_Change> last_changes(const History& history, std::size_t most);

// What this node tells, with the last `changes` changes of state. Thread-safe; reads the cache, and
// blocks as look_up_conf() does.
Json make_node_document(const Repmgr_Node& node, const Process& process,
                        std::size_t changes = max_changes);

// Parses the answer of the node of that name to /node. The error says why it is not the document of
// this node. Without a name, the document of any node is accepted. The answer is not trusted:
// values nested deeper than 5 are left out, and only `name` is checked.
std::expected<Json, Reason> parse_node_document(const std::string& node, const Http_Reply& reply);

}  // namespace primgr
