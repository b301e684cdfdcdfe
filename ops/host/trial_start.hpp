// Whether the configuration on disk would let the server start, whether or not it is running now.

#pragma once

#include <string>

#include "ops/host/process.hpp"

namespace primgr::ops {

struct Host;

struct Trial_Start {
  enum class Verdict { starts, fails, unknown } verdict = Verdict::starts;
  std::string error = {};  // PostgreSQL's own, or why it is not known
};

// Starts a postmaster with the server's configuration files on a temporary directory that has no
// data and no WAL. It loads the settings, the libraries, the certificates and pg_hba.conf, and ends
// when it finds no WAL. It listens on no network address, and has little shared memory, so neither
// of these is tried. The real data directory is only read.
Trial_Start try_start(const Host& host);

}  // namespace primgr::ops
