#include "ops/repair/basebackup_options.hpp"

#include <doctest/doctest.h>

#include <string>

TEST_SUITE_BEGIN("repair");

TEST_CASE("pg_basebackup_options is read as pg_basebackup reads it") {
  const auto read = [](const std::string& text) {
    primgr::Repmgr_Conf conf;
    conf.settings["pg_basebackup_options"] = text;
    return primgr::ops::read_basebackup_options(conf);
  };
  for (const std::string text : {"--max-rate=50M", "--max-rate 50M", "-r 50M", "-r50M", "-Pr 50M",
                                 "--max 50M", "-r 1M --wal-method stream -r '50M' -Xstream"}) {
    CAPTURE(text);
    CHECK(read(text).max_rate == "50M");
    CHECK(read(text).wal_directory == "");
  }
  for (const std::string text : {"", "-r", "--max-rate", "--progress", "-l -r1", "-r $RATE"}) {
    CAPTURE(text);
    CHECK(read(text).max_rate == "");
  }
  CHECK(read("--waldir=/wal").wal_directory == "/wal");
  CHECK(read("-r 1M --waldir '/my wal'").wal_directory == "/my wal");
}

TEST_SUITE_END();
