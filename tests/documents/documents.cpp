// The pages for people (README.md, CONTRIBUTING.md, doc/, bench/results.md): what they link to and
// what they name exists.

#include <doctest/doctest.h>

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <iterator>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <vector>

#include "base/file.hpp"
#include "config/config.hpp"
#include "tests/all_help.hpp"
#include "tests/matches.hpp"
#include "tests/support.hpp"

using namespace primgr;

namespace {

struct Page {
  std::string path, text;
};

std::vector<Page> pages() {
  std::vector<std::string> paths{"README.md",           "CONTRIBUTING.md", "SECURITY.md",
                                 "bench/results.md",    "lab/README.md",   "tests/README.md",
                                 "node/peers/README.md"};
  for (const auto& file : std::filesystem::directory_iterator("doc")) {
    if (file.path().extension() == ".md") paths.push_back(file.path().string());
  }
  std::vector<Page> found;
  for (const std::string& path : paths) found.push_back({path, read_file(path)});
  REQUIRE(found.size() > 5);
  return found;
}

// The anchor that GitHub and GitLab give a heading.
std::string anchor_of(const std::string& heading) {
  std::string anchor;
  for (const char c : heading) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == ' ') anchor += '-';
    if (std::isalnum(byte) || c == '-' || c == '_' || byte >= 0x80) {
      anchor += static_cast<char>(std::tolower(byte));
    }
  }
  return anchor;
}

// Those of the headings, and the explicit ones that keep links to a former heading working.
std::set<std::string> anchors(const std::string& text) {
  const std::vector<std::string> explicit_anchors = matches(text, "<a id=\"([^\"]+)\"></a>");
  std::set<std::string> found(explicit_anchors.begin(), explicit_anchors.end());
  std::map<std::string, int> seen;
  for (const std::string& heading : matches(text, "(?:^|\n)#+ ([^\n]+)")) {
    const std::string anchor = anchor_of(heading);
    const int before = seen[anchor]++;
    found.insert(before ? anchor + "-" + std::to_string(before) : anchor);
  }
  return found;
}

// What is in `code`, and the lines of blocks of code.
std::vector<std::string> code_of(const Page& page) {
  std::vector<std::string> code = matches(page.text, "`([^`\n]+)`");
  for (std::string& line : matches(page.text, "\n {4,}([^\n]+)")) code.push_back(std::move(line));
  return code;
}

}  // namespace

TEST_SUITE_BEGIN("documents");

TEST_CASE("each link of a page leads to a file and a heading that exist") {
  for (const Page& page : pages()) {
    CAPTURE(page.path);
    const auto folder = std::filesystem::path(page.path).parent_path();
    for (const std::string& link : matches(page.text, R"(\]\(([^)\s]+)\))")) {
      if (link.find("://") != link.npos) continue;
      CAPTURE(link);
      const std::string file = link.substr(0, link.find('#'));
      const std::string target = file.empty() ? page.path : (folder / file).string();
      CHECK(std::filesystem::exists(target));
      if (link.find('#') == link.npos || !std::filesystem::exists(target)) continue;
      CHECK(anchors(read_file(target)).contains(link.substr(link.find('#') + 1)));
    }
  }
}

TEST_CASE("each page and heading that the program or a shipped file refers to exists") {
  const std::string references = shell(
                                     "grep -rhoE 'doc/[a-z-]+\\.md(#[a-z0-9_-]+)?' base node "
                                     "config cluster ops daemon cli deploy web *.cpp"
                                     " primgr.conf.example CHANGELOG.md | sort -u")
                                     .output;
  const std::vector<std::string> found = matches(references, "[^\n]+");
  REQUIRE(found.size() > 10);
  for (const std::string& reference : found) {
    CAPTURE(reference);
    const std::size_t hash = reference.find('#');
    const std::string file = reference.substr(0, hash);
    REQUIRE(std::filesystem::exists(file));
    if (hash == reference.npos) continue;
    CHECK(anchors(read_file(file)).contains(reference.substr(hash + 1)));
  }
}

TEST_CASE("a test plays each section of the manual that has commands, and each example file") {
  const Ran checked = shell("tools/check-recipes 2>&1");
  INFO(checked.output);
  CHECK(checked.status == 0);
}

TEST_CASE("the diagrams are those that tools/draw-diagrams draws") {
  const Ran compared = shell(
      "exec 2>&1; drawn=$(mktemp -d); trap 'rm -r $drawn' EXIT;"
      " tools/draw-diagrams $drawn && diff -q -x '*.png' $drawn doc/images");
  INFO(compared.output);
  CHECK(compared.status == 0);
}

TEST_CASE("doc/architecture.md lists the modules in the order that tools/check-rooms enforces") {
  const std::string modules = matches(read_file("tools/check-rooms"), R"(\nrooms=\(([^)]+))").at(0);
  std::vector<std::string> enforced = matches(modules, R"(\S+)");
  std::ranges::reverse(enforced);
  const std::string table =
      matches(read_file("doc/architecture.md"), R"(\n\| Module \|[^#]+)").at(0);
  CHECK(matches(table, R"(\n\| `([a-z_/]+?)(?:/|\.cpp)`)") == enforced);
}

TEST_CASE("each page of doc/ is linked from doc/README.md") {
  const std::string index = read_file("doc/README.md");
  for (const Page& page : pages()) {
    if (page.path == "doc/README.md") continue;
    CAPTURE(page.path);
    const std::string link = std::filesystem::path(page.path).lexically_relative("doc").string();
    CHECK(index.find("](" + link) != index.npos);
  }
}

TEST_CASE("each file, target of make and alert that a page names exists") {
  const std::string makefile = shell("cat Makefile tools/*.mk").output,
                    alerts = read_file("deploy/alerts.yml"),
                    installed = "\n" + shell("tools/install-files list").output + "\n";
  for (const Page& page : pages()) {
    CAPTURE(page.path);
    for (const std::string& code : code_of(page)) {
      CAPTURE(code);
      const std::string folders = "deploy|lab|tests|tools|bench|fuzz|prove|web|doc";
      for (const std::string& path :
           matches(code, "(?:^| )((?:" + folders + R"()/[\w./-]*\w)(?![\w*/]))")) {
        CAPTURE(path);
        // CORPUS or TARGET stands for any name.
        if (!std::regex_search(path, std::regex("/[A-Z]+$")))
          CHECK((std::filesystem::exists(path) || std::filesystem::exists(path + ".cpp")));
      }
      for (const std::string& path : matches(code, R"(/usr/(share/doc/primgr/[\w./-]*\w))")) {
        CAPTURE(path);
        CHECK((installed.find("\n" + path + "\n") != installed.npos ||
               installed.find("\n" + path + "/") != installed.npos));
      }
      for (const std::string& target : matches(code, "^make ([a-z-]+)(?= |$)")) {
        const std::regex rule("(^|\n)([a-z0-9 -]+ )?" + target + "( [a-z0-9 -]+)?:");
        const bool is_cross = shell("grep -qw " + target + " tools/architectures.mk").status == 0;
        CHECK((std::regex_search(makefile, rule) || is_cross));
      }
      for (const std::string& alert : matches(code, "^Primgr[A-Z]\\w+$")) {
        CHECK(alerts.find("- alert: " + alert + "\n") != alerts.npos);
      }
    }
  }
}

// A table whose first column is headed "primgr says" quotes messages. …, names of nodes and a
// final sync_state stand for any text.
TEST_CASE("each message of primgr that a table of a page quotes exists") {
  const std::string sources =
      shell(
          "find base node config cluster ops daemon cli *.?pp -name '*.?pp' | xargs cat |"
          " tr -s ' \\n' ' ' | sed 's/\" \"//g'")
          .output;
  std::size_t quoted = 0;
  for (const Page& page : pages()) {
    CAPTURE(page.path);
    for (const std::string& table :
         matches(page.text, "\n\\|[^|\n]*primgr says \\|[^\n]*\n\\|[^\n]*((?:\n\\|[^\n]*)+)")) {
      for (const std::string& cell : matches(table, "\n\\|([^|]*)")) {
        for (const std::string& message : matches(cell, "`([^`]+)`")) {
          const std::regex any(" ?… ?|\\b ?n?[0-9]| (async|quorum)$");
          std::istringstream parts(std::regex_replace(message, any, "\n"));
          for (std::string words; std::getline(parts, words);) {
            if (std::count(words.begin(), words.end(), ' ') < 2) continue;
            CAPTURE(message);
            CHECK(sources.find(words) != sources.npos);
            ++quoted;
          }
        }
      }
    }
  }
  CHECK(quoted > 20);
}

TEST_CASE("each alert is in the table of monitoring.md, with its severity") {
  const std::string page = read_file("doc/monitoring.md");
  const auto found = matches(read_file("deploy/alerts.yml"), "- alert: (\\w+)");
  REQUIRE(found.size() > 10);
  for (const std::string& alert : found) {
    CAPTURE(alert);
    CHECK(std::regex_search(page,
                            std::regex("\n\\| [^|]*`" + alert + "`[^|]*\\| (critical|warning)")));
  }
}

TEST_CASE("each option of primgr that a page names exists") {
  const std::string usage = all_help();
  std::size_t commands = 0;
  for (const Page& page : pages()) {
    CAPTURE(page.path);
    for (const std::string& code : code_of(page)) {
      // Behind a prompt or in parentheses too; up to a comment or another command.
      for (const std::string& command : matches(code, R"((?:^|[ (/])primgr( --[^#|;)&>]*))")) {
        CAPTURE(command);
        ++commands;
        for (const std::string& option : matches(command, " (--[a-z][a-z-]*)")) {
          CHECK(std::regex_search(usage, std::regex("[ \\[]" + option + "[^a-z-]")));
        }
      }
    }
  }
  CHECK(commands > 30);
}

TEST_CASE("each example of /etc/primgr.conf in a page is accepted") {
  std::size_t examples = 0;
  for (const Page& page : pages()) {
    // Up to a line that is empty, or that begins another file.
    for (const std::string& example :
         matches(page.text, "\n +# /etc/primgr\\.conf[^\n]*\n((?: +[^ #\n][^\n]*\n)+)")) {
      CAPTURE(page.path);
      ++examples;
      CHECK(error_of([&] { parse_config(example, "it"); }) == "no error");
    }
  }
  CHECK(examples > 3);
}

TEST_SUITE_END();
