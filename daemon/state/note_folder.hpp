// Finds the state_directory to which a command (--drain, --lost, --forget-timeline) writes its
// file.

#pragma once

#include <expected>
#include <nlohmann/json.hpp>
#include <string>

#include "base/file.hpp"
#include "base/json.hpp"
#include "config/config.hpp"
#include "node/rules/reason.hpp"

namespace primgr {

// The result of the request to the daemon at the configured address.
struct Own_Daemon {
  Json node;              // its answer to /node; null: no answer, or that of another node
  bool answered = false;  // whether anything answered
  std::string address;    // the address of the request
  Reason why;             // why there is no answer
};

// The folder of a shipped unit: primgr.service or primgr@NAME.service. Empty for another
// configuration file.
std::string folder_of_unit(const std::string& config_file);

// The folder of the daemon that uses this configuration. If no daemon answers, it is
// state_directory. If that is not set, it is the folder of the shipped unit with this
// configuration. The error says why the folder is not certain. Several daemons on
// a host have a folder each, and a file in the wrong folder would act on the wrong daemon.
std::expected<std::string, std::string> find_note_folder(const Config& config,
                                                         const Own_Daemon& daemon);

// Lets no other command work in the folder until `lock` is closed. Waits for one that does, 30 s at
// most. Returns empty on success, else the reason.
std::string lock_out_commands(const std::string& folder, Descriptor& lock);

}  // namespace primgr
