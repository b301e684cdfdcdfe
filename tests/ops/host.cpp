// Edits of files, actions, and the rules of pg_hba.conf.

#include <doctest/doctest.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <random>
#include <thread>

#include "base/file.hpp"
#include "cli/state_access.hpp"
#include "config/repmgr_conf.hpp"
#include "ops/host/actions/apply.hpp"
#include "ops/host/server_files/pg_hba.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/shell_words.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

TEST_CASE("setting a key is idempotent, is read back, and keeps every other byte") {
  const State_Folder directory;
  const std::string path = directory.path("repmgr.conf");
  const std::vector<std::string> others = {"# key = 'x'\n", "keys = 1\r\n", "\n", "# gr\xfcn\n",
                                           "  other 'a # b'  # it's\n"};
  const std::vector<std::string> present = {"key=old", "\tkey 'a''b'", R"(key = 'a\' #')"};
  for (unsigned seed = 0; seed < 300; ++seed) {
    CAPTURE(seed);
    std::mt19937 random(seed);
    const auto pick = [&](const auto& from) { return from[random() % from.size()]; };
    std::string value;
    while (random() % 6 != 0)
      value +=
          pick(std::string("ab'\\ #=\n\xfc"
                           "7"));
    const std::string before = "node_name=n1\n" + pick(others) + pick(others);
    const std::string after = " # comment\n" + pick(others) + "last=1";
    const std::string text = before + pick(present) + after;
    const std::string edited = ops::with_setting(text, ops::Syntax::repmgr, "key", value);
    CHECK(edited.starts_with(before));
    CHECK(edited.ends_with(after));
    CHECK(ops::with_setting(edited, ops::Syntax::repmgr, "key", value) == edited);
    const std::string added = ops::with_setting(text, ops::Syntax::repmgr, "new", value);
    CHECK(ops::without_setting(added, ops::Syntax::repmgr, "new") == text + "\n");
    CHECK(ops::without_line(ops::with_first_line(text, "rule"), "rule") == text);
    std::ofstream(path) << edited;
    CHECK(read_repmgr_conf(path).value("key") == value);
  }
}

TEST_CASE("time limits get into every form of conninfo") {
  const Conninfo_Values limits = {{"connect_timeout", "2"}, {"tcp_user_timeout", "3000"}};
  CHECK(ops::conninfo_with("password='a b' connect_timeout = 9", limits, false) ==
        "password='a b' connect_timeout = 9 tcp_user_timeout=3000");
  CHECK(ops::conninfo_with("connect_timeout = 9 host=n1", limits, true) ==
        "connect_timeout = 2 host=n1 tcp_user_timeout=3000");
  CHECK(ops::conninfo_with("postgresql://u@n1/db?connect_timeout=9", limits, true) ==
        "postgresql://u@n1/db?connect_timeout=2&tcp_user_timeout=3000");
  CHECK_FALSE(ops::conninfo_with("host=n1 password=", limits, false));
}

TEST_CASE("a shell variable has the value of its last assignment") {
  CHECK(ops::shell_variable("A=1\nexport A=\"x y\" # z\n", "A") == "x y");
}

TEST_CASE("unsafe names do not reach sudoers, systemd or pg_hba.conf, nor passwords the screen") {
  CHECK_THROWS(
      ops::summarize(ops::Allow_Unit_Control{"/f", "postgres", "/bin/systemctl", "a, ALL"}));
  CHECK_THROWS(ops::summarize(ops::Allow_Unit_Control{"/f", "ALL", "/bin/systemctl", "a"}));
  CHECK_THROWS(ops::summarize(ops::Control_Unit{{"stop"}, "--all"}));
  CHECK_THROWS(ops::print_peer_rule("a\nlocal all all trust", "primgr"));
  CHECK(ops::print_peer_rule("all", "primgr") == "local \"all\" primgr peer");
  const ops::Set_Keys set{"/f", ops::Syntax::repmgr, {{"conninfo", "host=a password=secret"}}};
  CHECK(count(ops::summarize(set).lines.at(0), "secret") == 0);
  CHECK(count(ops::without_passwords("a password=secret b\npostgres://u:secret@h"), "secret") == 0);
}

TEST_CASE("a trust rule is found unless an earlier rule decides for that address") {
  const ops::Hba_Rule trust{.line = 2,
                            .type = "host",
                            .address = "10.0.0.0",
                            .netmask = "255.255.255.0",
                            .method = "trust",
                            .databases = {"repmgr"},
                            .roles = {"repmgr"}};
  ops::Hba hba{.rules = {trust}, .superusers = {"repmgr"}};
  CHECK(ops::find_trusted_superuser(hba, "10.0.0.9"));
  CHECK_FALSE(ops::find_trusted_superuser(hba, "10.0.1.9"));
  hba.rules = {trust, trust};
  hba.rules[0].method = "scram-sha-256";
  CHECK_FALSE(ops::find_trusted_superuser(hba, "10.0.0.9"));
  hba.rules[0].type = "hostssl";
  CHECK(ops::find_trusted_superuser(hba, "10.0.0.9"));
}

TEST_CASE("a follow-up stays pending until its own action has succeeded") {
  const State_Folder directory;
  const ops::Follow_Up_Log log("b", directory.path("log"));
  const ops::User self = ops::user_with_id(geteuid());
  constexpr auto restart = ops::Follow_Up::restart_primgr;
  CHECK_THROWS(ops::apply_action({"", self, ops::Run_Program{{"false"}}, {restart}}, {}, log));
  CHECK_THROWS(ops::apply_action({"", self, ops::Run_Program{{"false"}}, {}, restart}, {}, log));
  CHECK(log.pending().contains(restart));
  CHECK(ops::Follow_Up_Log("", directory.path("log")).pending().empty());
  ops::apply_action({"", self, ops::Run_Program{{"true"}}, {}, restart}, {}, log);
  CHECK(log.pending().empty());
  CHECK_FALSE(ops::run_program(self, {"sleep", "60"}, {}, 50ms).succeeded());
}

TEST_CASE("root changes for a user only what that user could change, and keeps owner and mode") {
  if (geteuid() != 0) return skipped.push_back("files of other users: needs root");
  namespace fs = std::filesystem;
  const State_Folder directory;
  const ops::User user = ops::user_with_id(ops::nobody);
  const std::string home = directory.path("home"), roots = directory.path("roots");
  const std::string own = directory.path("own");
  fs::permissions(directory.folder, fs::perms(0755));
  fs::create_directory(home);
  std::ofstream(roots) << "a\n";
  std::ofstream(own) << "a\n";
  fs::permissions(own, fs::perms(0640));
  REQUIRE(chown(home.c_str(), user.uid, user.gid) == 0);
  REQUIRE(chown(own.c_str(), user.uid, 0) == 0);
  fs::create_symlink(roots, home + "/link");
  REQUIRE(mkfifo((home + "/fifo").c_str(), 0666) == 0);
  const ops::Edit append = [](const std::string& text) { return text + "b\n"; };

  CHECK(ops::control_of(roots).root_only);
  CHECK(ops::control_of(home + "/link").owner == user.uid);
  CHECK_FALSE(ops::inspect_file(user, home + "/link").replaceable);
  CHECK_THROWS(ops::replace_file(user, home + "/link", append));
  CHECK(read_file(roots) == "a\n");
  CHECK_FALSE(ops::inspect_file(user, home + "/fifo").text);
  CHECK_THROWS(ops::replace_file(user, home + "/fifo", append));
  ops::replace_file(user, own, append);
  CHECK(shell("stat -c '%u %g %a' " + own + "; cat " + own).output == "65534 0 640\na\nb");
  // Only root can replace that file, and follows its own links to it, but not the user's.
  fs::create_symlink(own, directory.path("link"));
  CHECK(ops::inspect_file(user, directory.path("link")).replaceable);
  CHECK_NOTHROW(ops::replace_file(user, directory.path("link"), append));
  fs::create_symlink(own, home + "/own");
  fs::create_directory_symlink(directory.folder, home + "/up");
  for (const std::string& path : {home + "/own", home + "/up/own"}) {
    CHECK_FALSE(ops::inspect_file(user, path).replaceable);
    CHECK_THROWS(ops::replace_file(user, path, append));
  }
  CHECK(read_file(own) == "a\nb\nb\n");
  const auto enter_home = [&] {
    become_controller_of(home);
    return ops::Strings{std::to_string(getuid())};
  };
  CHECK(ops::call_as({}, enter_home) == ops::Strings{"65534"});
  ops::remove_path(home);
  CHECK_FALSE(fs::exists(home));
  CHECK(fs::exists(roots));
}

// Root controls the unit of such a process, so a user must not be able to name another user's.
TEST_CASE("a process ID that a user has chosen counts only for a process of that user") {
  const ops::User self = ops::user_with_id(geteuid());
  CHECK(ops::inspect_process_of(self, getpid()));
  CHECK_FALSE(ops::inspect_process_of(ops::user_with_id(geteuid() + 1), getpid()));
}

TEST_CASE("a child ends although its parent has ended before the child first ran") {
  const auto leave_orphan = [] {
    const pid_t parent = getpid();
    const pid_t child = fork();
    if (child != 0) return ops::Strings{std::to_string(child)};
    ops::holds_within(20s, [&] { return getppid() != parent; });
    ops::end_with_parent(parent);
    ops::holds_within(30s, [] { return false; });
    _exit(EXIT_SUCCESS);
  };
  const int orphan = std::stoi(ops::call_as(ops::user_with_id(geteuid()), leave_orphan).at(0));
  CHECK(ops::holds_within(10s, [&] { return !ops::inspect_process(orphan); }));
}

TEST_CASE("a postmaster is recognized under each of its names") {
  const auto is_postmaster = [](const char* name) {
    bool result = false;
    // A thread has an ID and a name of its own.
    std::thread([&] {
      pthread_setname_np(pthread_self(), name);
      result = ops::is_postmaster(ops::user_with_id(geteuid()), gettid());
    }).join();
    return result;
  };
  CHECK(is_postmaster("postgres"));
  CHECK(is_postmaster("postmaster"));
  CHECK(is_postmaster("postgres.bin"));
  CHECK_FALSE(is_postmaster("pgbouncer"));
}

TEST_CASE("a repmgr.conf whose includes add up to too many lines is refused") {
  const State_Folder directory;
  std::string part, main = "node_name=n1\n";
  for (int i = 0; i < 999; ++i) {
    part += "a=b\n";
    main += "include 'part.conf'\n";
  }
  std::ofstream(directory.path("part.conf")) << part;
  std::ofstream(directory.path("repmgr.conf")) << main;
  CHECK(count(error_of([&] { read_repmgr_conf(directory.path("repmgr.conf")); }), "more than") ==
        1);
}

TEST_SUITE_END();
