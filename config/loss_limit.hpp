// The value of --max-loss. It is stored in one place: in failover_validation_command of
// repmgr.conf, as the argument of the command that enforces it.

#pragma once

#include <optional>
#include <string>

#include "base/text.hpp"

namespace primgr {

// What a failover may lose, as set by --max-loss: any amount, a size, or zero.
struct Loss_Limit {
  std::optional<Lsn> bytes = {};  // of WAL; none: any amount

  // Only a stale standby is vetoed.
  bool allows_any() const { return !bytes; }
  // The promoted standby may lack that much WAL. Commits wait for no standby.
  bool is_size() const { return bytes && *bytes > 0; }
  // No acknowledged commit may be lost, so commits wait for standbys.
  bool is_zero() const { return bytes && *bytes == 0; }

  bool operator==(const Loss_Limit&) const = default;
};

inline constexpr Loss_Limit any_loss = {}, zero_loss = {0};

// Throws Input_Error unless the text is `any` or a size.
Loss_Limit parse_loss_limit(const std::string& text);
// One word that parse_loss_limit() reads back: "any", "0", "16MB".
std::string print_loss_limit(const Loss_Limit& limit);

constexpr const char* validation_key = "failover_validation_command";

// The exit status of --validate-failover for a veto.
constexpr int veto_status = 69;

// The two parts of a failover_validation_command.
struct Validation_Command {
  Loss_Limit limit;
  std::string operators_own;  // runs after primgr has approved; empty: there is none
  bool asks_primgr = true;    // if not, there is only `operators_own`

  // `primgr`: the shell command that runs primgr with this cluster's configuration.
  std::string print(const std::string& primgr) const;
};

Validation_Command read_validation_command(const std::string& command);

}  // namespace primgr
