// Model-checks the default limit on data loss, with a clock: every order of commits, replication,
// reports, failures, restarts and elections, with the shipped measure of the span and the shipped
// veto.

#pragma once

#include <cstddef>
#include <string>

namespace primgr::prove {

// A rule is left out by hiding from it the fact that it reads.
enum class Span_Rule {
  none,
  long_span_is_refused,
  unknown_span_is_too_long,
  span_begins_at_reading,
  span_ends_at_last_position,
  age_of_data_is_a_bound,
  other_standby_vouches,
  only_less_wal_vouches,
  wal_without_commits_is_no_loss,
  running_transaction_proves_nothing,
  forecast_ignores_transactions,
  downtime_is_no_loss,
  only_downtime_before_position_counts,
  request_states_position,
  request_proves_no_freshness,
  veto_records_position,
  record_outlasts_restart_of_server,
};

// What else can happen.
enum Span_Events : unsigned {
  late_answers = 1,         // the primary's daemon answers with a position that it has read earlier
  wal_without_commits = 2,  // and a transaction may end while an older one is running
  quorum_ends = 4,          // before the primary fails
  daemons_restart = 8,
  servers_restart = 16,   // those of the standbys
  primary_restarts = 32,  // once, and its server is down for longer than the limit
  vote_requests = 64,     // they carry the primary's position too, and arrive after any delay
};

struct Span_Scope {
  std::size_t standbys = 1;  // of the two nodes beside the primary; the other one is a witness
  std::size_t records = 1;   // of WAL
  unsigned events = 0;
  Span_Rule left_out = Span_Rule::none;
};

struct Span_Search {
  std::size_t states = 0, vetoes = 0;
  std::size_t approved_losses = 0;  // approvals of a standby that is known to lack a commit
  std::string violation;            // empty: there is none
};

// Checks three properties:
// - An approved standby lacks no known commit from more than five seconds before the primary's last
//   known position, not counting the time in which its server was down. A position is known while a
//   daemon that answers remembers it from any message, and from the time of a veto that rests on
//   it.
// - No veto is needless: a standby is approved if the daemons have heard enough to tell that,
//   however late the election is.
// - The forecast vetoes every standby exactly if the loss of the primary's host would now lead to
//   that, and always if a crash would.
Span_Search search_lost_span(const Span_Scope& scope);

}  // namespace primgr::prove
