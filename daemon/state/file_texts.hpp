// The texts of the files in state_directory. That of the lists of voters is in node/peers/wire.hpp.
// Thread-safe: functions without state.

#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "node/auth/authenticator.hpp"
#include "node/rules/history.hpp"
#include "node/rules/model.hpp"
#include "node/rules/report.hpp"

namespace primgr {

// What `primgr --drain` writes.
std::string print_drain(const Drain& drain);
// A text that print_drain() did not write is a drain, too: the file shows that somebody wants no
// reads on this node. The reason then states that the file cannot be read.
Drain parse_drain(const std::string& text);

// What `primgr --lost` leaves for the daemon.
std::string print_lost_note(const Lost_Declaration& note);
// None if print_lost_note() did not write it.
std::optional<Lost_Declaration> parse_lost_note(const std::string& text);

// The cluster keys of the database, as last read.
std::string print_saved_keys(const Saved_Keys& keys);
// None if print_saved_keys() did not write it.
std::optional<Saved_Keys> parse_saved_keys(const std::string& text);

// For how long no section for writes has reported. None: this node knows of no such section.
std::string print_write_silence(std::optional<std::chrono::minutes> silence);
// Also none if print_write_silence() did not write it.
std::optional<std::chrono::minutes> parse_write_silence(const std::string& text);

// The last changes of state. `node` and `other`: the names of the node that has this history;
// empty: none.
std::string print_history(const History& history, const std::string& node,
                          const std::string& other = "");
// Throws Input_Error if print_history() did not write it, or if it is of a node that has neither of
// these names (this machine is then a copy of that node's machine). A file of version 1.0 has no
// name, and is accepted.
History parse_history(const std::string& text, const std::string& node,
                      const std::string& other = "");

}  // namespace primgr
