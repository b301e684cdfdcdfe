// How planning and applying fail.

#pragma once

#include <optional>
#include <stdexcept>
#include <string>

#include "cluster/advice/repairs.hpp"

namespace primgr::ops {

// Why a plan cannot be made, or an action has failed. what() has whole sentences, and no secret:
// /node publishes it.
struct Plan_Error : std::runtime_error {
  using std::runtime_error::runtime_error;

  std::string log;                // the end of a log or of a program's output, for the terminal
  std::optional<Repair> instead;  // a more drastic repair, towards the same node, that can work
  bool wal_diverged = false;      // as Failed_Repair::wal_diverged
};

[[noreturn]] void fail_with_log(const std::string& cause, std::string log);
[[noreturn]] void fall_back_to(Repair instead, const std::string& cause, std::string log = {});

// The output of a program, with the rest of a line removed wherever a password may begin.
std::string without_passwords(const std::string& output);

// The last lines of a text, without passwords.
std::string last_lines(const std::string& text);

}  // namespace primgr::ops
