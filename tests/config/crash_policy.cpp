// What the files of the server's unit say about a crash, as the daemon finds them.

#include "config/crash_policy.hpp"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>

#include "config/unit_file.hpp"
#include "tests/state_folder.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("config");

namespace {

struct Unit_Files {
  void write(const std::string& path, const std::string& text) const {
    std::filesystem::create_directories(std::filesystem::path(root.folder + path).parent_path());
    std::ofstream(root.folder + path) << text;
  }
  void add_drop_in(const std::string& unit, const std::string& heading) const {
    write("/etc/systemd/system/" + unit + ".service.d/" + crash_drop_in_name,
          heading + "[Service]\nRestartForceExitStatus=SIGKILL\nRestartSec=0\n");
  }
  void activate(const std::string& unit) const {
    std::filesystem::create_directories(root.path("run/systemd/units"));
    std::filesystem::create_symlink("1",
                                    root.path("run/systemd/units/invocation:" + unit + ".service"));
  }
  std::optional<Time> delay(const std::string& config = "") const {
    return find_crash_restart(config, root.folder).transform([](Crash_Restart found) {
      return found.delay;
    });
  }

  State_Folder root;
};

}  // namespace

TEST_CASE("time spans are read as systemd reads them") {
  CHECK(parse_time_span("5") == 5s);
  CHECK(parse_time_span("100ms") == 100ms);
  CHECK(parse_time_span("1min 30 sec") == 90s);
  CHECK(parse_time_span("1m30s") == 90s);
  CHECK(parse_time_span("infinity") == 24h);
  for (const char* text : {"", "soon", "5 weeks ago", "-1"})
    CHECK(parse_time_span(text) == std::nullopt);
}

TEST_CASE("the daemon finds the delay that is in force, also after the installation") {
  const Unit_Files files;
  files.write("/lib/systemd/system/postgresql@.service", "[Service]\nRestartSec=5s\n");
  CHECK(files.delay() == std::nullopt);
  files.add_drop_in("postgresql@15-main", crash_drop_in_heading("/etc/primgr.conf"));
  CHECK(files.delay() == 0s);
  CHECK_FALSE(find_crash_restart("", files.root.folder).value_or({}).is_unit_active);
  files.activate("postgresql@15-main");
  CHECK(find_crash_restart("", files.root.folder).value_or({}).is_unit_active);

  files.write("/etc/systemd/system/postgresql@.service.d/override.conf", "RestartSec=8\n");
  CHECK(files.delay() == 8s);
  files.write("/etc/systemd/system/postgresql@15-main.service.d/override.conf", "RestartSec=9\n");
  CHECK(files.delay() == 9s);
  files.write("/run/systemd/system/service.d/z.conf", "RestartPreventExitStatus=KILL\n");
  CHECK(files.delay() == std::nullopt);
}

TEST_CASE("of several units with the drop-in, the daemon takes that of its own running server") {
  const Unit_Files files;
  for (const std::string version : {"15", "16", "17"})
    files.write("/lib/systemd/system/postgresql-" + version + ".service", "");
  files.add_drop_in("postgresql-17", crash_drop_in_heading("/etc/primgr/other.conf"));
  CHECK(files.delay() == std::nullopt);
  CHECK(files.delay("/etc/primgr/other.conf") == 0s);

  files.add_drop_in("postgresql-15", "");
  files.add_drop_in("postgresql-16", "");
  files.write("/etc/systemd/system/postgresql-15.service.d/own.conf", "RestartSec=3\n");
  files.activate("postgresql-15");
  CHECK(files.delay() == 3s);
}

TEST_CASE("systemd undoes a stop from outside only if the unit then counts as failed, or always") {
  const auto undoes_stop = [](const std::string& text) {
    return parse_crash_policy({text}).undoes_stop;
  };
  CHECK(undoes_stop("Restart=on-failure\nExecStop=pg_ctlcluster stop"));
  CHECK(undoes_stop("Restart=always"));
  CHECK_FALSE(undoes_stop("Restart=on-failure"));
  CHECK_FALSE(undoes_stop("Restart=on-failure\nExecStop=-pg_ctlcluster stop"));
  CHECK_FALSE(undoes_stop("RestartForceExitStatus=KILL\nExecStop=pg_ctlcluster stop"));
}

TEST_SUITE_END();
