// doc/requirements.md and doc/automation.md against the requirements, the JSON and the Ansible
// role.

#include <doctest/doctest.h>

#include <filesystem>
#include <nlohmann/json.hpp>

#include "base/file.hpp"
#include "base/text.hpp"
#include "cli/findings.hpp"
#include "ops/host/actions/plan_output.hpp"
#include "tests/matches.hpp"
#include "tests/ops/example_host.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

struct Documented_Row {
  std::string name, what, severity, change, removal;
};

std::vector<Documented_Row> documented_rows() {
  const std::string page = read_file("doc/requirements.md");
  const std::size_t begin = page.find("| name | requirement | check |");
  REQUIRE(begin != page.npos);
  std::vector<Documented_Row> rows;
  for (const std::string& line :
       split(page.substr(begin, page.find("\n\n", begin) - begin), '\n')) {
    if (!line.starts_with("| `")) continue;
    const ops::Strings cells = split(line, '|');
    const auto cell = [&](std::size_t column) { return std::string(trimmed(cells.at(column))); };
    rows.push_back({split(cell(1), '`').at(1), cell(2), cell(3), cell(4), cell(5)});
  }
  return rows;
}

Documented_Row documented_row(const std::string& name) {
  const std::vector<Documented_Row> rows = documented_rows();
  const auto row = std::ranges::find(rows, name, &Documented_Row::name);
  REQUIRE(row != rows.end());
  return *row;
}

// What an operation changes: its file, and the keys that it sets unless --outage chooses them.
ops::Strings changed_names(const ops::Action& action) {
  const std::string file = ops::summarize(action.operation).file;
  if (file.empty()) return {};
  ops::Strings names = {std::filesystem::path(file).filename()};
  const auto* set = std::get_if<ops::Set_Keys>(&action.operation);
  if (set && set->syntax != ops::Syntax::shell && action.requirement != "outage") {
    for (const auto& [key, value] : set->settings) names.push_back(key);
  }
  return names;
}

}  // namespace

TEST_CASE("doc/requirements.md lists every requirement, in order, with its severity") {
  const std::vector<Documented_Row> rows = documented_rows();
  REQUIRE(rows.size() == ops::requirements().size());
  const ops::Strings severities = {"", "warning", "problem"};
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const ops::Requirement& requirement = ops::requirements()[i];
    CHECK(rows[i].name == std::string(requirement.name));
    CHECK(rows[i].what == std::string(requirement.what));
    CHECK(rows[i].severity == severities.at(static_cast<std::size_t>(requirement.severity)));
    CHECK(rows[i].change.starts_with("only reports") == rows[i].removal.empty());
  }
}

TEST_CASE("doc/requirements.md names each file and key that --setup changes") {
  Example_Host example(2);
  example.inputs.auto_rejoin = true;
  example.inputs.outage = 15s;
  example.host.repmgr.is_readable_by_daemon = false;
  example.files["/var/log/postgresql"].exists = true;
  const ops::Plan plan = example.plan();
  REQUIRE(plan.actions().size() > 20);
  for (const ops::Action& action : plan.actions()) {
    const std::string change = documented_row(action.requirement).change;
    CAPTURE(change);
    CHECK_FALSE(change.starts_with("only reports"));
    for (const std::string& name : changed_names(action)) {
      CHECK_MESSAGE(count(change, name + "`") > 0, name);
    }
  }
}

TEST_CASE("doc/requirements.md says of each file whether --remove undoes the change") {
  Example_Host example;
  example.inputs.auto_rejoin = true;
  const ops::Plan setup = example.plan();
  example.complete_setup();
  ops::Plan removal(example.host);
  ops::plan_removal(example.host, removal);
  for (const ops::Action& action : setup.actions()) {
    const ops::Strings names = changed_names(action);
    if (names.empty()) continue;
    const auto undoes = [&](const ops::Action& other) {
      const auto* key = std::get_if<ops::Remove_Key>(&other.operation);
      if (key) return std::ranges::count(names, key->key) > 0;
      if (std::holds_alternative<ops::Set_Keys>(other.operation))
        return other.requirement == action.requirement;
      return ops::summarize(other.operation).file == ops::summarize(action.operation).file;
    };
    CAPTURE(action.requirement);
    const bool is_undone = std::ranges::any_of(removal.actions(), undoes);
    CHECK((documented_row(action.requirement).removal != "leaves it") == is_undone);
  }
}

TEST_CASE("doc/automation.md has each field of the JSON, each kind of action, and each variable") {
  ops::Strings names =
      matches(read_file("ops/host/actions/action.cpp"), R"re((?:return |summary)\{"([a-z-]+)")re");
  CHECK(std::ranges::count(names, "procedure") == 1);
  const std::string variables = read_file("deploy/ansible/roles/primgr/defaults/main.yml");
  for (const std::string& variable : matches(variables, "\n(primgr_\\w+):"))
    names.push_back(variable);
  const Json findings = checks::findings_json({{checks::Level::ok, "a", "b"}});
  for (const Json& object : {ops::action_json({"", {}, ops::Remove_Path{"/a"}}),
                             ops::task_json({""}, "n1"), findings, findings.at("checks").at(0)}) {
    for (const auto& field : object.items()) names.push_back(field.key());
  }
  const std::string page = read_file("doc/automation.md");
  for (const std::string& name : names) CHECK_MESSAGE(count(page, "`" + name + "`") > 0, name);
}

TEST_SUITE_END();
