// What differs between the versions of libpq, with the version that is linked.

#include "node/database/libpq_versions.hpp"

#include <doctest/doctest.h>

#include "node/database/database.hpp"
#include "tests/lab/lab.hpp"
#include "tests/libpq.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

TEST_CASE("libpq: the keywords of the linked version are known") {
  CHECK(libpq_has_keyword("host"));
  CHECK_FALSE(libpq_has_keyword("hos"));
  CHECK(libpq_has_keyword("require_auth") == (PQlibVersion() >= 160000));
}

TEST_CASE("libpq: the statement of a discarded connection is cancelled") {
  if (!lab_possible("a cancelled statement")) return;
  const Lab lab("--nodes 1 --no-repmgrd --no-haproxy --no-wait");
  Connection connection =
      open_connection("host=" + lab.conf("n1", "socket") + " user=postgres dbname=postgres");
  REQUIRE(connection);
  REQUIRE(PQsendQuery(connection.get(), "SELECT pg_sleep(600)") == 1);
  REQUIRE(eventually(20, [&] {
    return lab.sql("n1", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") ==
           "1";
  }));

  Connection_Pool pool(1);
  REQUIRE(pool.reserve());
  pool.discard(connection.release());
  CHECK(eventually(20, [&] {
    pool.reap_closed();
    return pool.open() == 0;
  }));
}

TEST_SUITE_END();
