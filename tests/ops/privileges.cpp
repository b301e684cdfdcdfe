// What primgr installs may do, what it does not show, and doc/security.md about both.

#include <doctest/doctest.h>

#include <filesystem>
#include <map>

#include "base/file.hpp"
#include "base/text.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/session.hpp"
#include "ops/host/system/shell_words.hpp"
#include "tests/matches.hpp"
#include "tests/ops/example_host.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

struct Documented_Program {
  std::string command, user, frequency, sandbox;
};

// By the name of the unit, or the key of repmgr.conf.
std::multimap<std::string, Documented_Program> documented_programs() {
  const std::string page = read_file("doc/security.md");
  const std::size_t begin = page.find("| Started by | Command |");
  REQUIRE(begin != page.npos);
  std::multimap<std::string, Documented_Program> programs;
  for (const std::string& line :
       split(page.substr(begin, page.find("\n\n", begin) - begin), '\n')) {
    if (!line.starts_with("| `")) continue;
    const ops::Strings cells = split(line, '|');
    const auto cell = [&](std::size_t column) { return std::string(trimmed(cells.at(column))); };
    programs.insert(
        {split(cell(1), '`').at(1), {split(cell(2), '`').at(1), cell(3), cell(5), cell(6)}});
  }
  return programs;
}

// The first value of a key in a unit file.
std::string unit_value(const std::string& text, const std::string& key, const char* otherwise) {
  const ops::Strings values = matches(text, "\n" + key + "=(.*)");
  return values.empty() ? otherwise : values.front();
}

}  // namespace

TEST_CASE("doc/security.md lists each unit and each call by repmgrd as --setup installs it") {
  Example_Host example(2);
  example.inputs.auto_rejoin = true;
  example.files["/var/log/postgresql"].exists = true;
  const ops::Plan plan = example.plan();
  example.write_files(plan);
  std::multimap<std::string, Documented_Program> documented = documented_programs();
  const auto take = [&](const std::string& name, const std::string& command) {
    const auto [first, last] = documented.equal_range(name);
    const auto row = std::find_if(first, last, [&](const auto& entry) {
      return entry.second.command == std::string(trimmed(command));
    });
    REQUIRE_MESSAGE(row != last, name, ": ", command);
    return documented.extract(row).mapped();
  };

  for (const auto& [path, file] : example.files) {
    if (!path.ends_with(".service")) continue;
    const std::string text = file.text.value_or("");
    const std::string command = unit_value(text, "ExecStart", "");
    const Documented_Program row =
        take(std::filesystem::path(path).filename(), command.substr(command.find("primgr")));
    CAPTURE(command);
    CHECK(row.user == unit_value(text, "User", "root"));
    const bool has_sandbox = !matches(text, "\n(Protect|Private|Restrict|NoNew)").empty();
    CHECK(row.sandbox == (has_sandbox ? "yes" : "no"));
    const auto timer = example.files.find(std::filesystem::path(path).replace_extension("timer"));
    if (timer == example.files.end()) {
      CHECK(row.frequency.starts_with("always"));
      continue;
    }
    std::string interval = unit_value(timer->second.text.value_or(""), "OnUnit\\w+Sec", "");
    interval.insert(interval.find_first_not_of("0123456789"), " ");
    CHECK(row.frequency.starts_with("every " + interval));
  }
  for (const auto& [path, file] : example.files) {
    for (const std::string& user :
         matches(file.text.value_or(""), "\nExecStartPre=.*runuser -u (\\w+)")) {
      CHECK(take("ExecStartPre", "sh").user == user);
    }
  }
  for (const auto& [key, value] : plan.repmgr_settings()) {
    for (const std::string& call : matches(value, "/(primgr(?: --[a-z-]+| follow)*)"))
      CHECK(take(key, call).user == example.host.postgres.owner.name);
  }
  for (const auto& row : documented) FAIL_CHECK("--setup installs no ", row.first);
}

TEST_CASE("a statement uses an object of repmgr unless it only quotes the name") {
  for (const char* sql : {"TABLE repmgr.nodes", "SELECT 'a''b', \"'\", repmgr.f()",
                          "-- it's\nDO $$ BEGIN PERFORM repmgr.f(); END $$"}) {
    CHECK_MESSAGE(ops::names_repmgr_object(sql), sql);
  }
  for (const char* sql : {"", "SELECT 'repmgr.nodes'::regclass", "GRANT primgr TO \"repmgr.a\"",
                          "ALTER SYSTEM SET a = 'it''s /etc/repmgr.conf' -- repmgr.nodes"}) {
    CHECK_FALSE_MESSAGE(ops::names_repmgr_object(sql), sql);
  }
}

TEST_CASE("a plan shows no argument of the operator's validation command but paths") {
  Example_Host example(2);
  example.set_repmgr_key("failover_validation_command",
                         "PGPASSWORD=hidden /bin/check -u me:hidden %n");
  const std::string printed = example.print_plan().all();
  CHECK(count(printed, "|| exit 1; ******** /bin/check ******** ******** %n'") == 1);
  CHECK(count(example.print_plan({"repmgr.conf"}).all() + printed, "hidden") == 0);
  example.complete_setup();
  CHECK(count(*example.files["/etc/repmgr.conf"].text, "PGPASSWORD=hidden") == 1);
  CHECK(count(example.print_removal().all(), "hidden") == 0);
}

TEST_CASE("the secrets in any other command, and in a log, are masked") {
  const std::pair<const char*, const char*> lines[] = {
      {"PGPASSWORD=a\\ b repmgr follow", "PGPASSWORD=******** repmgr follow"},
      {"AWS_SECRET_ACCESS_KEY='a b'; push %p", "AWS_SECRET_ACCESS_KEY=********; push %p"},
      {"repmgr -d 'host=a password = b'", "repmgr -d 'host=a password = ********"},
      {"PGPASSWORD=$(echo a b) TOKEN=`echo c` push", "PGPASSWORD=******** TOKEN=******** push"},
      {"failed: password=a>b(c)d host=e", "failed: password=******** host=e"},
      {"push --api-token a --to=b", "push --api-token ******** --to=b"},
      {"curl https://me:a@b@host:80/c", "curl https://me:********@host:80/c"},
      {"PGPASSFILE=/a psql --no-password b", "PGPASSFILE=/a psql --no-password b"}};
  for (const auto& [line, masked] : lines) CHECK(ops::mask_secrets(line) == masked);
  const ops::Set_Keys set{"/f", ops::Syntax::repmgr, {{"archive_command", "TOKEN=hidden push"}}};
  CHECK(count(ops::summarize(set).lines.at(0), "hidden") == 0);
  CHECK(ops::without_passwords("DETAIL: PGPASSWORD=a check") == "DETAIL: PGPASSWORD=********");
}

TEST_SUITE_END();
