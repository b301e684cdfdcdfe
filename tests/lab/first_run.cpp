#include <doctest/doctest.h>

#include "tests/lab/hosts.hpp"
#include "tests/lab/lab.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("lab-long");

TEST_CASE("a wrong guess of the health check is named, and the printed remedy works") {
  if (!hosts_possible("the health check's guesses")) return;
  const Ran ran = shell(lab_variables() + " tests/lab/first_run.sh 2>&1");
  CHECK_MESSAGE(ran.status == 0, ran.output);
}

TEST_SUITE_END();
