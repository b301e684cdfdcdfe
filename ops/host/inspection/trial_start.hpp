// Whether the configuration on disk would let the running server start again.

#pragma once

#include <map>
#include <string>

#include "ops/host/system/process.hpp"

namespace primgr::ops {

struct Host;

struct Trial_Start {
  enum class Verdict { starts, fails, unknown } verdict = Verdict::starts;
  std::string error = {};  // PostgreSQL's own, or why it is not known
  bool skips_tls = false;  // the key needs ssl_passphrase_command, which is never run
};

// Starts a postmaster with the server's configuration files on a temporary directory that has no
// data and no WAL. It loads the settings, the libraries, the certificates and pg_hba.conf, and ends
// when it finds no WAL. It listens on no network address, and has little shared memory, so neither
// of these is tried. The real data directory is only read. `next`: the
// settings that a restart would apply.
Trial_Start try_start(const Host& host, std::map<std::string, std::string> next);

}  // namespace primgr::ops
