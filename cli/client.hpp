// How a command asks a daemon.

#pragma once

#include "config/config.hpp"
#include "daemon/http/tls.hpp"
#include "daemon/state/note_folder.hpp"

namespace primgr {

// How long a command waits for an answer of the daemon of this host, which answers from its cache.
constexpr auto answer_limit = 2s;

// The URL of the daemon of this host, by its configuration.
Url own_daemon_url(const Config& config);

// Its answer to /node, without its history.
Own_Daemon ask_own_node(const Config& config, const Tls& tls);

}  // namespace primgr
