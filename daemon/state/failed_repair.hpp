// The record that a failed `primgr --repair` leaves on its host. The daemon reports it in /node, so
// that the diagnosis shows the cause instead of suggesting the same repair again.

#pragma once

#include <optional>
#include <string>

#include "cluster/reports/node_status.hpp"

namespace primgr {

// After this time, the repair is suggested again.
constexpr Time failed_repair_lifetime = 10min;

// The file of the node with this name and port. It is below /run, where only root can write.
std::string failed_repair_path(const std::string& node_name, int port);

// None: there is no valid record, or it has expired.
std::optional<Failed_Repair> read_failed_repair(const std::string& path);

// Replaces the record, or removes it if there is no failure. Does nothing if this user may not, or
// if the disk is full: the failure has been shown to the operator in any case.
void record_failed_repair(const std::string& path, const std::optional<Failed_Repair>& failure);

}  // namespace primgr
