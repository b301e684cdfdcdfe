// The last veto that repmgrd has asked for on a host. `--validate-failover` writes this file as the
// server's owner, and the daemon publishes its contents. It never affects votes.

#pragma once

#include <optional>
#include <string>

#include "base/time.hpp"

namespace primgr {

class Fields;

// After this time, the veto is no longer published.
constexpr Time veto_lifetime = 10min;

// The first two can stand until an operator acts. The others end with the next election.
enum class Veto_Cause { primary_in_use, loss, other };

struct Veto_Record {
  std::string reason = {};  // a clause of our own, without the output of any other program
  Veto_Cause cause = Veto_Cause::other;
  Time ago{};
  // For how long repmgrd had been vetoed by then, without seeing its upstream in between.
  Time lasted{};
};

void fields(Fields& fields, Veto_Record& veto);

// In a directory that the unit of the watch creates for the server's owner.
std::string veto_path(const std::string& node_name, int port);

// `now`: by kernel_boottime(). The text is not trusted. None: it is no record, or has expired.
std::optional<Veto_Record> parse_veto(const std::string& text, Time now);
std::string print_veto(Veto_Record veto, Time now);

// None: there is no such file, or parse_veto() rejects it.
std::optional<Veto_Record> read_veto(const std::string& path);

}  // namespace primgr
