// What a clone takes from pg_basebackup_options in repmgr.conf.

#pragma once

#include <string>

#include "config/repmgr_conf.hpp"

namespace primgr::ops {

// A value is empty if its option is not given.
struct Basebackup_Options {
  std::string max_rate;
  std::string wal_directory;
};

// Accepts every spelling that pg_basebackup does, and ignores all other options. Not thread-safe.
Basebackup_Options read_basebackup_options(const Repmgr_Conf& conf);

}  // namespace primgr::ops
