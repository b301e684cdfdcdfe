// What one rehearsal tells the next ones, so that they do not repeat an attempt that has left an
// error in a log. The marks lie beside the result, and only the server's owner can read them.

#pragma once

#include <string>

#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// Empty: there is no such mark, or this is no rehearsal.
std::string read_mark(const Host& host, const std::string& name);

// Does nothing outside a rehearsal, or if its results are not recorded.
void write_mark(const Host& host, const std::string& name, const std::string& text);

// Lets the next rehearsal try everything again. Throws std::runtime_error.
void forget_marks(const Host& host);

}  // namespace primgr::ops
