// The last veto that repmgrd has asked for on a host. `--validate-failover` writes this file as the
// server's owner, and the daemon publishes its contents. It never affects votes.

#pragma once

#include <optional>
#include <string>

#include "base/time.hpp"
#include "node/rules/report.hpp"

namespace primgr {

class Fields;

// After this time, the veto is no longer published, unless it still remembers a position.
constexpr Time veto_lifetime = 10min;

// The first two can stand until an operator acts. The others end with the next election.
enum class Veto_Cause { primary_in_use, loss, other };

struct Veto_Record {
  std::string reason = {};  // a clause of our own, without the output of any other program
  Veto_Cause cause = Veto_Cause::other;
  Time ago{};
  // For how long repmgrd had been vetoed by then, without seeing its upstream in between.
  Time lasted{};
  // How far the primary was known to have come; its age counts from the veto. The daemons keep that
  // position only in memory, and their restart must not end a veto.
  std::optional<Primary_Position> primary_position = {};

  // That position with its present age, until repmgrd has seen its upstream again. `unseen`: since
  // repmgrd last did. A restart of the server erases that time, so none proves nothing.
  std::optional<Primary_Position> remembered_position(std::optional<Time> unseen) const;
};

void fields(Fields& fields, Veto_Record& veto);

// systemd-tmpfiles creates it for the server's owner.
std::string veto_directory(int port);
std::string veto_path(const std::string& node_name, int port);

// `now`: by kernel_boottime(). The text is not trusted. None: it is no record.
std::optional<Veto_Record> parse_veto(const std::string& text, Time now);
std::string print_veto(Veto_Record veto, Time now);

// None: there is no such file, or parse_veto() rejects it.
std::optional<Veto_Record> read_veto(const std::string& path);

}  // namespace primgr
