// The commands of README.md, and what it says about their effects.

#include <doctest/doctest.h>

#include <string>

#include "tests/lab/hosts.hpp"

TEST_SUITE_BEGIN("lab");

TEST_CASE("--haproxy configures a real HAProxy, and restores its file if it does not start") {
  if (!hosts_possible("--haproxy")) return;
  const Ran ran = shell(lab_variables() + " tests/lab/haproxy_command.sh 2>&1");
  CHECK_MESSAGE(ran.status == 0, ran.output);
}

// make check-health-check runs the other variants of the script.
TEST_CASE("README's health check lives through a first month, and loses no commit") {
  if (!hosts_possible("README's health check")) return;
  const Ran ran =
      shell(lab_variables() + " tests/lab/health_check.sh debian own-port first-month 2>&1");
  CHECK_MESSAGE(ran.status == 0, ran.output);
}

TEST_SUITE_END();
