// The daemon reports the same without the schema primgr, except for what the manual lists.

#include <doctest/doctest.h>

#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "base/file.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "tests/lab/hosts.hpp"

TEST_SUITE_BEGIN("lab");

namespace without_schema {
namespace {

using Field_Names = std::set<std::string>;

// Leaves out the elements of arrays, which come and go.
void add_known_fields(const primgr::Json& object, const std::string& prefix, Field_Names& names) {
  for (const auto& field : object.items()) {
    if (!field.value().is_null()) names.insert(prefix + field.key());
    if (field.value().is_object())
      add_known_fields(field.value(), prefix + field.key() + ".", names);
  }
}

// The fields of /node that have a value on the primary or on the standby.
Field_Names known_fields(const Lab& lab) {
  Field_Names names;
  for (const std::string& node : lab.nodes()) add_known_fields(lab.node_document(node), "", names);
  return names;
}

// The rows of the manual's list that begin with these words.
std::string listed_rows(const std::string& beginning) {
  const std::string list =
      text_below(primgr::read_file("doc/health-check.md"), "## Without the schema primgr");
  std::string rows;
  for (const std::string& line : primgr::split(list, '\n')) {
    if (line.starts_with("| " + beginning)) rows += line;
  }
  return rows;
}

// Restarts the daemons, so that nothing remains of what they have read before.
void log_in_as(const Lab& lab, const std::string& role) {
  for (const std::string& node : lab.nodes()) {
    const std::string conninfo = "host=" + lab.conf(node, "socket") + " dbname=repmgr user=" + role;
    lab.configure(node, "primgr_conf", "conninfo", conninfo);
    lab.run("primgr " + node + " restart");
  }
}

void check_missing_fields(const Lab& lab, const Field_Names& expected, const std::string& listed) {
  std::vector<std::string> hidden;
  eventually(30, [&] {
    const Field_Names known = known_fields(lab);
    hidden.clear();
    for (const std::string& name : expected) {
      if (!known.contains(name) && count(listed, "`" + name + "`") == 0) hidden.push_back(name);
    }
    return hidden.empty();
  });
  CHECK(primgr::joined(hidden) == "");
}

bool reports_archiver(const Lab& lab) {
  return eventually(30, [&] { return lab.metric("n1", "primgr_archiver_failing") == 1; });
}

}  // namespace

TEST_CASE("without the schema, a daemon misses only what the manual lists") {
  if (!lab_possible("without the schema")) return;
  const Lab lab(
      "--nodes 2 --no-haproxy --postgres-set 'archive_mode = on'"
      " --postgres-set 'archive_command = false' --postgres-set 'include_if_exists = absent'");
  const auto count_skipped_includes = [&] {
    return count(primgr::read_file(lab.conf("n1", "log")), "skipping missing configuration file");
  };
  const auto skipped_at_start = count_skipped_includes();
  lab.sql("n1", "ALTER SYSTEM SET archive_command = 'false ''quoted'''");
  lab.sql("n1", "SELECT primgr.create_key(), pg_switch_wal()");
  REQUIRE(reports_archiver(lab));
  // A passing problem would add fields that are rightly missing later.
  Field_Names with_schema;
  REQUIRE(eventually(30, [&] {
    with_schema = known_fields(lab);
    return with_schema.contains("quotedSetting") && with_schema.contains("authentication.key") &&
           !with_schema.contains("cause") && !with_schema.contains("replication.problem") &&
           !with_schema.contains("nodesProblem");
  }));

  lab.sql("n1",
          "DROP SCHEMA primgr CASCADE; REVOKE ALL ON FUNCTION pg_ls_waldir FROM primgr;"
          " GRANT USAGE ON SCHEMA repmgr TO primgr; GRANT SELECT ON repmgr.nodes TO primgr;"
          " GRANT pg_read_all_stats TO primgr");
  REQUIRE(
      eventually(30, [&] { return lab.sql("n2", "SELECT to_regnamespace('primgr')").empty(); }));
  log_in_as(lab, "primgr");
  check_missing_fields(lab, with_schema, listed_rows(""));
  CHECK(reports_archiver(lab));

  log_in_as(lab, "postgres");
  check_missing_fields(lab, with_schema, listed_rows("any role |"));
  CHECK(reports_archiver(lab));
  // Neither primgr.faults() nor its body alone may log anything for a read of the configuration.
  CHECK(count_skipped_includes() == skipped_at_start);
}

}  // namespace without_schema

TEST_SUITE_END();
