// The value of --max-loss. It is stored in one place: in failover_validation_command of
// repmgr.conf, as the argument of the command that enforces it.

#pragma once

#include <algorithm>
#include <optional>
#include <string>

#include "base/text.hpp"
#include "base/time.hpp"

namespace primgr {

// What a failover may lose, as set by --max-loss: an amount of WAL, and the commits of a time.
struct Loss_Limit {
  std::optional<Lsn> bytes = {};  // of WAL; none: any amount
  std::optional<Time> span = {};  // of known commits; none: default_lost_span()

  // Any amount of WAL, so that only a stale standby is vetoed.
  bool allows_any() const { return !bytes; }
  // The promoted standby may lack that much WAL. Commits wait for no standby.
  bool is_size() const { return bytes && *bytes > 0; }
  // No acknowledged commit may be lost, so commits wait for standbys.
  bool is_zero() const { return bytes && *bytes == 0; }

  bool operator==(const Loss_Limit&) const = default;
};

inline constexpr Loss_Limit any_loss = {}, zero_loss = {0};

// The span of a standby that keeps up can reach two intervals, because the primary reads its
// position once in each, and so does the standby ask.
constexpr Time default_lost_span(Time refresh_interval) {
  return std::max<Time>(5s, 2 * refresh_interval + 3s);
}

// Throws Input_Error unless the text is `any`, a size, a time of 5 s or more, or a size and a time
// with a comma or a space between them.
Loss_Limit parse_loss_limit(const std::string& text);
// One word that parse_loss_limit() reads back: "any", "0", "16MB", "30s", "1GB,30s".
std::string print_loss_limit(const Loss_Limit& limit);

constexpr const char* validation_key = "failover_validation_command";

// The exit status of --validate-failover for a veto.
constexpr int veto_status = 69;

// The two parts of a failover_validation_command.
struct Validation_Command {
  // The shell command that runs primgr with this cluster's configuration. Empty: there is only
  // `operators_own`.
  std::string primgr = {};
  Loss_Limit limit = {};
  std::string operators_own = {};  // runs after primgr has approved; empty: there is none
  // It is the line of 3.1.0 for `any`, which approves if SIGKILL ends primgr.
  bool is_lenient = false;

  bool asks_primgr() const { return !primgr.empty(); }
  // A line that vetoes whatever becomes of primgr, unless the program is gone.
  std::string print() const;
};

Validation_Command read_validation_command(const std::string& command);

}  // namespace primgr
