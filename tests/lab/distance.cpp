// A third voter in another region, whose vote decides when one of the two near nodes is lost.

#include <doctest/doctest.h>

#include <chrono>
#include <nlohmann/json.hpp>
#include <string>

#include "base/json.hpp"
#include "config/loss_limit.hpp"
#include "tests/lab/lab.hpp"
#include "tests/libpq.hpp"

namespace distance {
namespace {

// n1 is the primary, n2 the near standby, and n3 the distant voter. HAProxy is near n1 and n2.
struct Scene {
  std::chrono::milliseconds round_trip;
  bool has_tls = false;
  bool is_witness = false;

  bool needs_more_time() const { return has_tls && round_trip > 200ms; }
};

// primary_notification_timeout has repmgr's default, because the election outlasts the lab's 5 s. A
// witness that misses the notice finds the winner only if its copy of repmgr.nodes is current.
std::string options_of(const Scene& scene) {
  const std::string veto =
      primgr::Validation_Command{"%d/../primgr --config %d/primgr.conf"}.print();
  return "--timing tolerant --state-file --names n1,n2,n3 --repmgr-set " +
         shell_word("failover_validation_command = '" + veto + "'") +
         " --repmgr-set primary_notification_timeout=60" +
         (scene.is_witness ? " --nodes 2 --witness" : "") + (scene.has_tls ? " --tls" : "") +
         (scene.needs_more_time() ? " --set peer_timeout=1500ms --set switchover_delay=7s" : "");
}

void await_health(const Lab& lab) {
  Ran status;
  const bool is_healthy = eventually(60, [&] {
    status = lab.run_primgr("n1", "--status");
    return status.output.starts_with("HEALTHY") && count(status.output, "3 of 3") > 0;
  });
  REQUIRE_MESSAGE(is_healthy, status.output);
}

Connection open_write_session(const Lab& lab) {
  const In_Namespace there(lab.hub());
  Connection session;
  REQUIRE(eventually(30, [&] {
    session = open_connection("host=10.99.0.254 port=5000 user=app dbname=postgres");
    return session != nullptr;
  }));
  return session;
}

// Lab::node_document() does not speak TLS.
primgr::Json status_of_primary(const Lab& lab) {
  const std::string response = lab.run("http n1 /node");
  return primgr::Json::parse(response.substr(response.find('{')));
}

// A check with TLS must fit into HAProxy's interval too, or it never reaches a distant standby.
// switchover_delay must then be as long as check_delay.
void lengthen_check_interval(const Lab& lab) {
  const std::string edit = "s/inter 500ms .* fall 11/inter 1s fastinter 500ms fall 3/";
  REQUIRE(shell("sed -i '" + edit + "' " + lab_folder() + "/haproxy.cfg").status == 0);
  lab.run("haproxy restart");
}

void play(const Scene& scene) {
  const Lab lab(options_of(scene));
  if (scene.needs_more_time()) lengthen_check_interval(lab);
  lab.run("degrade n3 " + std::to_string(scene.round_trip.count() / 2) + " 0 0");
  // The first request to a daemon that has restarted needs a new challenge, and is the slowest.
  lab.run("primgr n3 restart");
  await_health(lab);

  const Connection session = open_write_session(lab);
  lab.run("stop n2");
  REQUIRE(eventually(60, [&] { return status_of_primary(lab)["votes"]["counted"] <= 2; }));
  CHECK(status_of_primary(lab)["state"] == "Primary");
  lab.run("start n2");
  lab.run("repmgrd n2 restart");
  await_health(lab);
  CHECK_MESSAGE(query(session, "SELECT txid_current()") != nullptr, lab.log("n1"));

  lab.run("kill n1");
  const bool has_taken_over = lab.attempt("wait n2 Primary 90").status == 0;
  REQUIRE_MESSAGE(has_taken_over, lab.run_primgr("n2", "--status").output);
  CHECK(query(open_write_session(lab), "SELECT txid_current()") != nullptr);
}

}  // namespace

TEST_CASE("a witness 100 ms away keeps the sessions open and decides a failover, with TLS" *
          doctest::test_suite("lab-release")) {
  if (!lab_possible("a distant voter")) return;
  play({.round_trip = 100ms, .has_tls = true, .is_witness = true});
}

TEST_CASE("a voter counts at each distance that doc/multisite.md allows" *
          doctest::test_suite("lab-manual")) {
  if (!lab_possible("distant voters")) return;
  for (const auto round_trip : {100ms, 300ms}) {
    for (const bool has_tls : {false, true}) {
      for (const bool is_witness : {false, true}) {
        const Scene scene{round_trip, has_tls, is_witness};
        const std::string name = std::to_string(round_trip.count()) + " ms " + options_of(scene);
        SUBCASE(name.c_str()) {
          play(scene);
        }
      }
    }
  }
}

}  // namespace distance
