// When repmgrd is helped, and what --status says until then.

#include "cluster/failover/repmgrd_state.hpp"

#include <doctest/doctest.h>

#include "tests/nodes.hpp"

TEST_SUITE_BEGIN("repmgrd");

namespace {

Repmgrd_Times validated_times() {
  Repmgrd_Times times = times_for(15s).value();
  times.asks_primgr = true;
  return times;
}

// A repmgrd has lost its upstream after `last_sight`, and needs the notice that the watch sees
// first at `first`. Returns whether the watch would withdraw it at any later moment.
bool withdraws_needed_notice(Time last_sight, Time first) {
  for (Time now = first; now < first + 5s; now += 250ms) {
    const Repmgrd_State state{.in_recovery = true,
                              .runs = true,
                              .notice = 2,
                              .unseen = std::chrono::floor<std::chrono::seconds>(now - last_sight)};
    if (find_assistance(state, validated_times(), now - first) == Assistance::withdraw_notice)
      return true;
  }
  return false;
}

}  // namespace

TEST_CASE("a notice is withdrawn if and only if repmgrd has seen its upstream since") {
  for (Time later = 250ms; later < 5s; later += 250ms) {
    CAPTURE(later / 1ms);
    CHECK_FALSE(withdraws_needed_notice(10s, 10s + later));
  }
  for (const bool is_witness : {false, true}) {
    for (const int notice : {rerun_notice, 1, 2}) {
      Repmgrd_State state{.in_recovery = !is_witness, .is_witness = is_witness, .runs = true};
      state.notice = notice;
      state.unseen = 1s;
      CHECK(find_assistance(state, validated_times(), 2s) == Assistance::withdraw_notice);
      // A new election may have sent the same notice.
      state.unseen = 3s;
      CHECK(find_assistance(state, validated_times(), 1min) == Assistance::none);
    }
  }
}

TEST_CASE("an election is repeated only when its result is overdue, and primgr validates it") {
  Repmgrd_State state{.in_recovery = true, .runs = true, .unseen = 16s};
  CHECK(find_assistance(state, validated_times(), 0s) == Assistance::none);
  state.unseen = 17s;
  CHECK(find_assistance(state, validated_times(), 0s) == Assistance::rerun_election);
  CHECK(find_assistance(state, times_for(15s).value(), 0s) == Assistance::none);
  SUBCASE("the result has arrived") {
    state.notice = 2;
  }
  SUBCASE("repmgrd is paused") {
    state.is_paused = true;
  }
  SUBCASE("a witness holds no election") {
    state.is_witness = true;
  }
  CHECK(find_assistance(state, validated_times(), 0s) == Assistance::none);
}

TEST_CASE("an election is not repeated while repmgrd would cancel it for lack of a majority") {
  const Repmgrd_State standby{.in_recovery = true}, witness{.is_witness = true}, primary;
  CHECK(can_hold_election({}, 2));
  CHECK_FALSE(can_hold_election({}, 3));
  CHECK(can_hold_election({witness}, 3));
  CHECK(can_hold_election({standby}, 4));
  CHECK_FALSE(can_hold_election({standby}, 5));
  CHECK(can_hold_election({standby, standby}, 5));
  CHECK(can_hold_election({primary}, 5));
}

TEST_CASE("a standby without repmgrd follows only if it has lost the primary and is not paused") {
  Repmgrd_State state{.in_recovery = true, .unseen = 5s, .uptime = 1min};
  CHECK(find_assistance(state, validated_times(), 0s) == Assistance::follow);
  for (const auto member : {&Repmgrd_State::has_wal_receiver, &Repmgrd_State::is_paused,
                            &Repmgrd_State::is_cascading, &Repmgrd_State::runs}) {
    Repmgrd_State other = state;
    other.*member = true;
    CHECK(find_assistance(other, validated_times(), 0s) == Assistance::none);
  }
}

TEST_CASE("a witness is registered again only if its repmgrd ignores the notice of a new primary") {
  Repmgrd_State state{.primary_id = 1, .is_witness = true, .runs = true, .notice = 2, .unseen = 9s};
  Time notice_age = 3s;
  CHECK(find_assistance(state, validated_times(), notice_age) == Assistance::register_witness);
  SUBCASE("repmgrd may be about to read the notice") {
    notice_age = 2s;
  }
  SUBCASE("repmgrd has seen its upstream since the notice arrived") {
    notice_age = 10s;
  }
  SUBCASE("the witness names that node already") {
    state.primary_id = 2;
  }
  SUBCASE("the election is repeated") {
    state.notice = rerun_notice;
  }
  SUBCASE("there is no notice") {
    state.notice.reset();
  }
  SUBCASE("repmgrd is stopped") {
    state.runs = false;
  }
  SUBCASE("repmgrd is paused") {
    state.is_paused = true;
  }
  CHECK(find_assistance(state, validated_times(), notice_age) == Assistance::none);
}

TEST_CASE("--status prints the command for a stale notice, and for a repmgrd that waits for one") {
  Nodes nodes;
  Json& repmgr = nodes.at(3)["repmgr"];
  repmgr["primarySeenSeconds"] = 1;
  std::string problem = "an earlier election has left a notice on n3";
  SUBCASE("a stale notice") {
    repmgr["hasNotice"] = true;
  }
  SUBCASE("a lone election") {
    repmgr["primarySeenSeconds"] = 30;
    problem = "waits for the result of an election";
  }
  CHECK(nodes.next() == "root@n3 primgr --repair restart-repmgrd");
  CHECK(joined(describe_repmgrd_lacks(nodes.told())).find(problem) != std::string::npos);
}

TEST_SUITE_END();
