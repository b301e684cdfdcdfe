// Carries actions out, so that a run can be killed at any point and then be repeated.

#pragma once

#include <string>

#include "ops/host/actions/action.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// The follow-ups that earlier actions have made necessary. Whether a file has its new contents can
// be seen, but not whether a service has read them. So each follow-up is recorded before the action
// that needs it, and is removed when it is complete. The records are below /run, because a reboot
// completes them all.
class Follow_Up_Log {
 public:
  // `instance`: that of primgr, since each cluster of a host has services of its own.
  explicit Follow_Up_Log(std::string instance, std::string directory = "/run/primgr-setup");

  Follow_Ups pending() const;
  // These throw std::runtime_error.
  void record(Follow_Up follow_up) const;
  void complete(Follow_Up follow_up) const;

 private:
  std::string path_of(Follow_Up follow_up) const;

  std::string instance_, directory_;
};

// Applies one action. Throws std::runtime_error with the reason, which contains no password.
void apply_action(const Action& action, const Host& host, const Follow_Up_Log& log);

// How far an action is that another process is applying. Empty: that cannot be seen.
std::string describe_progress(const Action& action, const Host& host);

}  // namespace primgr::ops
