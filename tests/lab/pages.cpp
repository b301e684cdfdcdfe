// What the pages for operators show, tried: pieces of configuration files by the programs that read
// them, and commands on a cluster, by user and host. doc/setup.md is in setup.cpp.

#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <regex>
#include <sstream>

#include "base/file.hpp"
#include "tests/certificates.hpp"
#include "tests/lab/hosts.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// ---- configuration files ------------------------------------------------------------------------

// Lines that a page shows of a file: a block of code, or a part of one, that begins with
// `# /etc/FILE`.
struct Piece {
  std::string page, file, text;
};

std::vector<Piece> pieces_of(const std::string& page) {
  std::vector<Piece> pieces;
  bool inside = false;
  std::size_t indent = 0;
  std::istringstream lines(read_file(page));
  for (std::string line; std::getline(lines, line);) {
    const std::size_t begin = std::min(line.find_first_not_of(' '), line.size());
    if (begin >= 4 && line.substr(begin).starts_with("# /etc/")) {
      std::istringstream words(line.substr(begin + 2));
      pieces.push_back({page, "", ""});
      words >> pieces.back().file;
      indent = begin;
      inside = true;
    }
    inside = inside && (begin >= indent || begin == line.size());
    if (inside) pieces.back().text += line.substr(std::min(indent, line.size())) + "\n";
  }
  return pieces;
}

std::string replaced(std::string text, const std::string& from, const std::string& to) {
  for (std::size_t at = 0; (at = text.find(from, at)) != text.npos; at += to.size()) {
    text.replace(at, from.size(), to);
  }
  return text;
}

// Checks a piece with the program that reads the file. Files that it names are in `folder`.
// Returns what the program complains of. Empty: it accepts the piece.
std::string complaints(const Piece& piece, const std::string& folder) {
  const std::string file = folder + "/checked";
  const auto check = [&](const std::string& text, const std::string& command) {
    std::ofstream(file) << text;
    return shell(command + " 2>&1");
  };
  if (piece.file.ends_with("/primgr.conf")) {
    const std::string here = replaced(replaced(piece.text, "/etc/", folder + "/"),
                                      "/var/lib/primgr", folder + "/primgr");
    const Ran ran = check(here, program() + " --check-config --config " + file);
    return ran.status == 0 ? "" : ran.output;
  }
  if (piece.file.ends_with("/haproxy.cfg")) {
    const std::string defaults =
        "defaults\n mode tcp\n timeout client 1m\n timeout server 1m\n timeout connect 1s\n";
    const Ran ran =
        check(defaults + piece.text + defaults + "listen somewhere\n bind 127.0.0.1:1\n",
              "haproxy -c -f " + file);
    return ran.status == 0 && ran.output.find("WARNING") == ran.output.npos ? "" : ran.output;
  }
  if (piece.file.ends_with("/repmgr.conf")) {
    // There is no database, but repmgr first says what is wrong with its file.
    const Ran ran = check(
        "node_id = 1\nnode_name = n1\nconninfo = 'host=/nowhere'\n"
        "data_directory = '/nowhere'\n" +
            piece.text,
        "setpriv --reuid postgres --regid postgres --clear-groups repmgr -f " + file +
            " node status");
    const bool asked = ran.output.find("connection to database failed") != ran.output.npos;
    return asked && ran.output.find("in the configuration file") == ran.output.npos ? ""
                                                                                    : ran.output;
  }
  return "no program is known here that checks this file";
}

}  // namespace

TEST_CASE("each piece of a configuration file in a page is accepted by its program") {
  if (!lab_possible("configuration files in pages")) return;
  const Certificates certificates;
  const std::string& folder = certificates.folder;
  REQUIRE(shell("cd " + folder +
                " && chmod 755 . && mkdir primgr repmgr repmgr/15 &&"
                " cp node.crt node.key ca.crt primgr && printf 'node_id = 1\\nnode_name = n1\\n' >"
                " repmgr/15/repmgr.conf && cp repmgr/15/repmgr.conf .")
              .status == 0);
  std::map<std::string, int> checked;
  std::vector<std::string> pages{"README.md"};
  for (const auto& page : std::filesystem::directory_iterator("doc")) {
    if (page.path().extension() == ".md") pages.push_back(page.path().string());
  }
  for (const std::string& page : pages) {
    for (const Piece& piece : pieces_of(page)) {
      CAPTURE(piece.page);
      CAPTURE(piece.text);
      CHECK(complaints(piece, folder) == "");
      ++checked[std::filesystem::path(piece.file).filename()];
    }
  }
  CHECK(checked["primgr.conf"] >= 3);
  CHECK(checked["haproxy.cfg"] >= 2);
  CHECK(checked["repmgr.conf"] >= 3);
  // A mistake is found.
  for (const char* file : {"/etc/primgr.conf", "/etc/haproxy.cfg", "/etc/repmgr.conf"}) {
    CAPTURE(file);
    CHECK(complaints({"", file, "mistake = 1\n"}, folder) != "");
  }
}

// ---- commands -----------------------------------------------------------------------------------

TEST_CASE("the commands of the guides and of Troubleshooting work as they stand" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("doc/runbook.md")) return;
  const Lab lab("--hosts debian --ssh --no-repmgrd");
  const Hosts hosts(lab);
  const std::string unit = lab.run("env | sed -n 's/^PG_UNIT=//p'");
  const auto follow = [&](const std::string& page, const std::string& heading) {
    const std::string section = std::regex_replace(text_below(read_file("doc/" + page), heading),
                                                   std::regex("postgresql@15-main"), unit);
    for (const Command& command : commands_of(section)) hosts.follow(command);
  };
  const auto has_all_votes = [&](const std::string& node) {
    return eventually(30, [&] { return lab.metric(node, "primgr_votes") == 3; });
  };
  const auto admits_clients = [&](const std::string& node) {
    return hosts.run(node, "postgres", "psql -Xc 'SELECT 1' -d postgres").status == 0;
  };
  // Makes `standby` the primary, and starts the old primary again.
  const auto fail_over = [&](const std::string& primary, const std::string& standby) {
    // n3 could not follow if it had received more WAL than `standby`.
    lab.run("cut " + primary + " n3");
    const std::string written = lab.sql(primary, "SELECT pg_current_wal_flush_lsn()");
    REQUIRE(eventually(20, [&] {
      return lab.sql(standby, "SELECT pg_last_wal_receive_lsn() >= '" + written + "'") == "t";
    }));
    lab.run("kill " + primary);
    lab.run("heal");
    hosts.must(standby, "postgres", "repmgr standby promote");
    hosts.must("n3", "postgres", "repmgr standby follow");
    REQUIRE(lab.answers(standby, 200));
    lab.run("start " + primary);
    REQUIRE(lab.answers(primary, 509));
  };
  follow("operations.md", "## Drain a standby");
  follow("operations.md", "## Restart PostgreSQL");
  CHECK(
      eventually(20, [&] { return lab.sql("n3", "SHOW wal_retrieve_retry_interval") == "500ms"; }));
  follow("operations.md", "## Pause automatic failover");
  REQUIRE(has_all_votes("n1"));
  follow("nodes.md", "## Rename or move a node");
  follow("runbook.md", "## repmgr.nodes is blocked");

  fail_over("n1", "n2");
  follow("runbook.md", "## After a failover");
  CHECK(lab.answers("n1", 202));
  hosts.must("n1", "postgres", "repmgr standby switchover --siblings-follow");
  REQUIRE(has_all_votes("n1"));

  // These hosts have the program, but not the package with its examples.
  REQUIRE(shell("cp -r deploy/examples " + lab_folder()).status == 0);
  for (const std::string& node : lab.nodes()) {
    hosts.must(node, "root", "install -D -t /usr/share/doc/primgr/examples /run/lab/examples/*");
  }
  // Their daemons were started without a configuration file, so a reload adds the hook.
  follow("hooks.md", "### Install the fence");
  CHECK(admits_clients("n1"));
  fail_over("n1", "n2");
  CHECK(eventually(20, [&] { return !admits_clients("n1"); }));
  follow("runbook.md", "## After a failover");
  CHECK(lab.answers("n1", 202));
  CHECK(eventually(20, [&] { return admits_clients("n1"); }));

  hosts.must("n1", "postgres", "repmgr standby switchover --siblings-follow");
  REQUIRE(has_all_votes("n1"));
  lab.run("cut n1");
  lab.run("cut n2");
  follow("runbook.md", "## Quorum is lost for good");
  CHECK(lab.answers("n3", 200));
  CHECK(eventually(20, [&] { return lab.metric("n3", "primgr_voters") == 1; }));
}

TEST_CASE("a site is lost and comes back, by the commands of doc/multisite.md" *
          doctest::test_suite("lab-long")) {
  if (!hosts_possible("doc/multisite.md")) return;
  const std::string page = read_file("doc/multisite.md");
  const Lab lab("--hosts debian --site east:2 --site west:2 --witness east --names e1,e2,w1,w2,e3");
  const Hosts hosts(lab);
  // The first Primary makes the list of west a moment after its own.
  for (const char* node : {"w1", "w2"}) REQUIRE(lab.holds_list(node, 2));
  // The page promotes the standby with the highest position. That is w1, if w2 is cut off first.
  lab.run("partition e1 / w2");
  const std::string written = lab.sql("e1", "SELECT pg_logical_emit_message(true, '', '')");
  REQUIRE(eventually(20, [&] {
    return lab.sql("w1", "SELECT pg_last_wal_receive_lsn() >= '" + written + "'") == "t";
  }));
  lab.run("partition e1,e2,e3 / w1,w2 --hub second");
  for (const Command& command : commands_of(text_below(page, "### East is lost"))) {
    hosts.follow(command);
  }
  CHECK(eventually(20, [&] { return lab.server("write") == "w1"; }));
  lab.run("heal");
  // Both are Primary, and HAProxy lets nobody write.
  CHECK(lab.answers("e1", 200));
  CHECK(eventually(20, [&] { return lab.attempt("write 'SELECT 1'").status != 0; }));
  for (const Command& command : commands_of(text_below(page, "### East is back"))) {
    if (command.hosts.front() != "e3") {
      hosts.follow(command);
      continue;
    }
    // repmgrd on the witness may be faster.
    const Ran ran = hosts.run("e3", command.user, command.text);
    CAPTURE(ran.output);
    CHECK((ran.status == 0 || ran.output.find("does not need this repair") != ran.output.npos));
  }
  CHECK(eventually(
      20, [&] { return hosts.run("e3", "root", "primgr --once primary").output == "w1"; }));
  CHECK(eventually(20, [&] { return lab.server("write") == "w1"; }));
  for (const char* node : {"e1", "e2", "w2"}) CHECK(lab.answers(node, 202));
  CHECK(eventually(20, [&] { return lab.metric("w1", "primgr_votes") == 2; }));
}

TEST_SUITE_END();
