// Whether the winner of repmgrd's election may be promoted now, apart from --max-loss. It has no
// clock and does no I/O.
//
// It keeps two promises, of which the first has priority. A primary that has not crashed, and is
// known to have commits that the winner lacks, gets one bounded time to deliver them. Every other
// failover ends within about --outage. tests/cluster/veto_sequences.cpp checks both together.
//
// Ordinarily, only positive evidence makes this judge delay or veto a promotion. Its caller vetoes
// if the evidence cannot be gathered. A restart gets the patience, which ends when the loss of the
// host would have led to a promotion. So does a crash, if systemd is known to restart the server,
// and does so in time.
//
// A sign that the primary is in use begins a veto, and reverses the burden of proof, because every
// commit since the standbys were cut off is then at stake. That veto stands until positive evidence
// ends it, or until the patience and a minute have passed since the last sign of use. A clean
// shutdown counts as one such sign if the winner still lacks a transaction after the patience.
//
// Nothing is approved either while a shutdown is still sending WAL. That needs no daemon, so it
// covers a reboot. It is no sign of use, because every shutdown sends a last record.

#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "cluster/failover/repmgrd_state.hpp"
#include "cluster/failover/wal_account.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr {

// What the primary's server says to the winner. It rejects connections while it shuts down, starts,
// or recovers from a crash.
enum class Primary_Answer { none, rejects, writes };

struct Election_Evidence {
  Repmgrd_State self = {};
  Primary_Answer primary = Primary_Answer::none;
  std::vector<Repmgrd_State> siblings = {};  // the standbys and witnesses that answer
  std::size_t registered = 0;                // the number of active nodes
  std::vector<Node_Status> reports = {};     // empty: this host's daemon does not answer
  // How long ago new WAL last arrived at the winner. None: it has no WAL receiver, or may not see
  // it.
  std::optional<Time> since_new_wal = {};
  // Its WAL receiver has been told of more WAL than it has received.
  bool has_wal_backlog = false;
  // How long ago this host last recorded a veto for a sign of use. None: not recently.
  std::optional<Time> since_in_use = {};
  std::optional<Veto_Record> last_veto = {};  // of any cause

  bool has_promoted_sibling() const {
    return std::ranges::any_of(siblings, &Repmgrd_State::writes);
  }
};

struct Validation {
  enum class Result { approved, pending, vetoed } result = Result::approved;
  // Of the veto, or of the one that follows if nothing changes while the result is pending.
  std::string reason = {};  // as a clause
  Veto_Cause cause = Veto_Cause::other;
  bool has_successor = false;  // another node has been promoted, and this one has to follow it
  std::string error = {};      // may quote another program, so it is logged and not published
  // The record of a standing veto dates the last sign of use. Recording this veto in its place
  // would move the deadline, end the standing veto, or let a shutdown begin a second one. With an
  // approval, this applies to a veto of --max-loss.
  bool keeps_record = false;
  std::optional<Primary_Position> primary_position = {};  // for the record; none: not known
};

struct Standing_Veto {
  std::string reason = {};  // as a clause
  Time since_use{};
  Time time_left{};  // until its deadline
};

// The veto that keeps a primary which shows no sign of use at present. None: no veto has stood, or
// it has ended.
std::optional<Standing_Veto> find_standing_veto(const Election_Evidence& evidence,
                                                const Repmgrd_Times& times);

// Whether the primary's shutdown begins a veto once the patience has ended.
bool shutdown_begins_veto(const Election_Evidence& evidence, const Repmgrd_Times& times);

// Why the reports cannot show what the other daemons know of a loss, as a clause; empty: they can.
// The winner's daemon collects them, and has to know the nodes for that.
std::string find_lack_of_reports(const Election_Evidence& evidence);

// The account by which the winner is judged. It always includes the winner and the position that
// its last veto has recorded, even if its daemon does not answer or has not seen its server start.
Wal_Account election_account(const Election_Evidence& evidence);

// For one election.
class Election_Judge {
 public:
  explicit Election_Judge(Repmgrd_Times times) : times_(std::move(times)) {}

  // Call it with new evidence for as long as the result is pending.
  Validation judge(const Election_Evidence& evidence, Time now);

 private:
  Validation decide(const Election_Evidence& evidence, const std::optional<Standing_Veto>& standing,
                    Time now);
  bool awaits_restart(const Election_Evidence& evidence, Time now);
  Time restart_began() const;

  Repmgrd_Times times_;
  std::optional<Time> began_;
  Time last_seen_ = Time::max();   // the primary by repmgrd, at the latest
  std::optional<Time> went_down_;  // the primary's server, if its daemon has seen that
  bool has_awaited_restart_ = false;
};

// Whether the node's crash is the third in ten minutes. The second is awaited like the first: just
// after a restart, the standbys have not reconnected, so a failover would lose most.
bool keeps_crashing(const Node_Status& node);

// Whether the node's host does not answer at all, so that a login there would only cost time.
bool is_host_silent(const std::vector<Node_Status>& reports, const std::string& name);

}  // namespace primgr
