// Each piece of a configuration file that a page shows is checked by the program that reads it.
// The commands of the pages are played in tests/manual.

#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>

#include "base/file.hpp"
#include "tests/certificates.hpp"
#include "tests/lab/lab.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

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
  if (piece.file.starts_with("/etc/primgr")) {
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
                " repmgr/15/repmgr.conf && cp repmgr/15/repmgr.conf . &&"
                " cp repmgr.conf repmgr-second.conf")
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

TEST_SUITE_END();
