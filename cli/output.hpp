// The standard output and standard error of a command.

#pragma once

#include <string>

#include "base/error.hpp"

namespace primgr {

// Prints what a command has done, or was asked for. Returns the exit status.
int print_result(const std::string& text);

// Prints an error, made printable(), on standard error. Returns `status`.
int report_error(const std::string& message, int status = exit_unavailable);

// Throws std::runtime_error if standard output could not be written.
void flush_output();

}  // namespace primgr
