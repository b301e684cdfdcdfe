// Runs the model checker of the default limit on data loss.

#include "prove/lost_span.hpp"

#include <doctest/doctest.h>

#include <set>
#include <utility>
#include <vector>

TEST_SUITE_BEGIN("prove");

namespace {

using primgr::prove::Span_Rule;
using primgr::prove::Span_Scope;

// Each scope, and the rules whose necessity it shows.
std::vector<std::pair<Span_Scope, std::vector<Span_Rule>>> span_scopes() {
  using namespace primgr::prove;
  using enum Span_Rule;
  return {
      {{1, 2}, {long_span_is_refused, unknown_span_is_too_long, span_ends_at_last_position}},
      {{1, 1, late_answers}, {span_begins_at_reading}},
      {{1, 1, quorum_ends}, {age_of_data_is_a_bound}},
      {{2, 1}, {other_standby_vouches, only_less_wal_vouches}},
      {{1, 1, wal_without_commits},
       {wal_without_commits_is_no_loss, running_transaction_proves_nothing,
        forecast_ignores_transactions}},
      {{1, 1, daemons_restart | servers_restart},
       {veto_records_position, record_outlasts_restart_of_server}},
      {{1, 1, primary_restarts}, {downtime_is_no_loss, only_downtime_before_position_counts}},
      {{1, 1, vote_requests}, {request_states_position, request_proves_no_freshness}},
      {{2, 1, daemons_restart}, {}},
      {{1, 1, late_answers | quorum_ends}, {}},
      {{1, 1, wal_without_commits | daemons_restart}, {}},
  };
}

}  // namespace

TEST_CASE("no failover loses the known commits of more than 5 s, and no veto is needless") {
  for (const auto& entry : span_scopes()) {
    const Span_Scope& scope = entry.first;
    const primgr::prove::Span_Search found = search_lost_span(scope);
    INFO(scope.standbys, " standbys, events ", scope.events, ": ", found.states, " states");
    CHECK(found.violation == "");
    CHECK(found.vetoes > 0);
    CHECK(found.approved_losses > 0);
  }
}

TEST_CASE("without any one rule of the span, commits are lost, or a veto or a forecast is wrong") {
  std::set<Span_Rule> shown = {Span_Rule::none};
  for (auto [scope, rules] : span_scopes()) {
    for (const Span_Rule rule : rules) {
      CAPTURE(static_cast<int>(rule));
      scope.left_out = rule;
      CHECK(search_lost_span(scope).violation != "");
      shown.insert(rule);
    }
  }
  CHECK(shown.size() == static_cast<std::size_t>(Span_Rule::record_outlasts_restart_of_server) + 1);
}

TEST_SUITE_END();
