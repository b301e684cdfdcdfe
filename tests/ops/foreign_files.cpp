// What primgr reads of the files and listings of other programs.

#include <doctest/doctest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "base/file.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/setup/sudo_rules.hpp"
#include "tests/state_folder.hpp"

using namespace primgr::ops;

TEST_SUITE_BEGIN("setup");

TEST_CASE("a recovery.conf that repmgr writes is removed, and fails the step") {
  const State_Folder data;
  const std::string path = data.path("recovery.conf");
  Host host;
  host.postgres.owner = user_with_id(geteuid());
  host.postgres.data_directory = data.folder;
  host.file = inspect_file;
  const auto rewrite = [&](const std::string& script) {
    perform(host, Rewrite_Auto_Conf{{{"sh", "-c", script, path}}});
  };
  SUBCASE("repmgr reports success") {
    CHECK_THROWS(rewrite("touch $0"));
  }
  SUBCASE("repmgr fails") {
    CHECK_THROWS(rewrite("touch $0; false"));
  }
  SUBCASE("an interrupted repair has left it") {
    std::ofstream(path) << "standby_mode = 'on'\n";
    CHECK_NOTHROW(rewrite("true"));
  }
  CHECK_FALSE(std::filesystem::exists(path));
}

TEST_CASE("restore_command is restored although a repeated repair has hidden a timeline twice") {
  const State_Folder data;
  const std::string path = auto_conf_path(data.folder), text = "restore_command = 'fetch %f %p'\n";
  std::ofstream(path) << text;
  std::filesystem::create_directories(data.path("pg_wal/archive_status"));
  Host host;
  host.postgres.owner = user_with_id(geteuid());
  host.postgres.data_directory = data.folder;
  perform(host, Hide_Timeline{2});
  perform(host, Hide_Timeline{3});
  CHECK(primgr::read_file(path).find("00000003.history") != std::string::npos);
  perform(host, Resume_Restore_Command{});
  CHECK(primgr::read_file(path) == text);
}

TEST_CASE("a value that repmgr has corrupted in postgresql.auto.conf is restored") {
  const std::string others = "primary_conninfo = 'password=''a'''\nwork_mem = '4MB'\n";
  const std::string valid = others + "archive_command = 'test -f ''%p'''\n";
  const std::string corrupted = others + "archive_command = 'test -f '%p''\n";
  const std::map<std::string, std::string> expected = {{"archive_command", "test -f '%p'"}};
  CHECK(find_quoted_settings(valid) == expected);
  CHECK(find_quoted_settings(corrupted) == expected);
  CHECK(find_corrupted_settings(valid).empty());
  CHECK(find_corrupted_settings(corrupted).contains("archive_command"));
  CHECK(with_quoted_settings(corrupted, expected) == valid);
  CHECK(find_quoted_settings("a = 'x\\\\y'\n").at("a") == "x\\y");
  CHECK(find_quoted_settings(valid + "archive_command = 'true'\n").empty());
}

TEST_CASE("sudo needs a password unless the last rule that matches says otherwise") {
  const std::string listing =
      "User postgres may run the following commands on n1:\n\n"
      "Sudoers entry:\n    RunAsUsers: root\n    Options: !authenticate\n    Commands:\n"
      "\t/bin/systemctl * postgresql\n\t/usr/bin/pg_ctlcluster\n\n"
      "Sudoers entry:\n    RunAsUsers: root\n    Commands:\n\t/usr/bin/systemctl stop postgresql\n";
  CHECK(sudo_needs_password(listing, "/usr/bin/systemctl start postgresql") == false);
  CHECK(sudo_needs_password(listing, "/usr/bin/pg_ctlcluster 15 main start") == false);
  CHECK(sudo_needs_password(listing, "/usr/bin/systemctl stop postgresql") == true);
  CHECK(sudo_needs_password("    env_reset, !authenticate\n" + listing,
                            "/usr/bin/systemctl stop postgresql") == false);
  CHECK_FALSE(sudo_needs_password(listing, "/usr/bin/reboot").has_value());
}

TEST_SUITE_END();
