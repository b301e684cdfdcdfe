// doc/upgrade.md on Debian's hosts: from the package of the previous release to this version and
// back, while clients write and read through HAProxy. OLD_PRIMGR is a checkout of that release, in
// which `make deb` was run. With MAX_LOSS, that release first sets that limit.

#include <doctest/doctest.h>

#include <cstdlib>
#include <regex>

#include "base/file.hpp"
#include "tests/lab/hosts.hpp"
#include "tests/lab/row_writers.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

class Upgrade {
 public:
  explicit Upgrade(const std::string& old) {
    const std::string folder = lab_folder();
    const Ran copied = shell("cd " + shell_word(old + "/build") +
                             " && exec 2>&1 && cp primgr_*.deb " + folder + " && ls primgr_*.deb");
    INFO(copied.output);
    REQUIRE(copied.status == 0);
    old_package_ = copied.output;
    old_version_ = split(old_package_, '_').at(1);
    make_package(folder);
    const char* const limit = getenv("MAX_LOSS");
    for (const std::string& node : lab_.nodes()) {
      hosts_.must(node, "root",
                  "cp /run/lab/*.deb . && apt-get install ./" + old_package_ +
                      " && primgr --setup" + (limit ? " --max-loss " + shell_word(limit) : ""));
    }
    REQUIRE(eventually(30, [&] { return lab_.metric("n1", "primgr_votes") == 3; }));
    hosts_.must("lb", "root",
                "curl -fo /etc/haproxy/haproxy.cfg http://n1:5999/haproxy.cfg && "
                "systemctl restart haproxy");
    REQUIRE(eventually(
        60, [&] { return hosts_.run("n1", "root", "primgr --status").status == 0 && serves(); }));
    lab_.run("write 'CREATE TABLE written (n bigint PRIMARY KEY)'");
    writers_.emplace(lab_.hub());
    reader_.emplace(lab_.hub());
  }

  void run() const {
    const std::string page = read_file("doc/upgrade.md");
    const std::vector<Command> up = commands_of(text_below(page, "## Rolling upgrade"));
    REQUIRE(up.size() == 3);
    const Command &install = up[0], &wait = up[1], &set_up = up[2];
    std::vector<Command> back = commands_of(text_below(page, "## Rollback"));
    REQUIRE(back.size() == 4);
    back.erase(back.begin() + 1);  // the command for hosts without a package
    for (Command& command : back)
      command.text = std::regex_replace(command.text, std::regex(R"(primgr_\S*deb)"), old_package_);
    back.push_back(wait);

    step("nothing, for comparison", [&] { hosts_.follow(wait); });
    change_to(PRIMGR_VERSION, {install, wait});
    step("--setup", [&] {
      for (const std::string& node : lab_.nodes()) hosts_.follow(set_up, node);
    });
    step("the new haproxy.cfg", [&] { hosts_.follow(haproxy_installation()); });
    hosts_.must("n1", "root", "primgr --check-cluster");
    change_to(old_version_, back);
  }

 private:
  bool serves() const { return lab_.server("write") == "n1" && !lab_.server("read").empty(); }

  void change_to(const std::string& version, const std::vector<Command>& commands) const {
    for (const std::string node : {"n3", "n2", "n1"}) {
      const auto first_change = [&] { return lab_.node_document(node)["history"][0]["reason"]; };
      const Json before = first_change();
      step(node + " gets " + version, [&] {
        for (const Command& command : commands) hosts_.follow(command, node);
      });
      CHECK(count(lab_.ask(node, "/metrics").body, "version=\"" + version + "\"") == 1);
      CHECK(before.is_string());
      CHECK(first_change() == before);
    }
  }

  // Clients hardly notice the work.
  void step(const std::string& what, const std::function<void()>& work) const {
    CAPTURE(what);
    const double from = seconds_now();
    work();
    CHECK(eventually(20, [&] { return serves(); }));
    const double to = seconds_now();
    // The client that keeps its session, and the one that opens a connection for each row.
    std::vector<Read> writes[2];
    for (const Row& row : writers_->rows())
      writes[row.number % 2].push_back({row.sent, row.acknowledged, row.server});
    const double write =
        std::max(longest_gap(writes[0], from, to), longest_gap(writes[1], from, to));
    const double read = longest_gap(reader_->reads(), from, to);
    MESSAGE(what, ": ", write, " s without a write, ", read, " s without a read");
    CHECK(write < 2);
    CHECK(read < 2);
  }

  const Lab lab_{"--hosts debian --bare"};
  const Hosts hosts_{lab_};
  std::string old_package_, old_version_;
  std::optional<Row_Writers> writers_;
  std::optional<Reader> reader_;
};

}  // namespace

TEST_CASE("an upgrade from OLD_PRIMGR and back" * doctest::skip(!getenv("OLD_PRIMGR"))) {
  if (hosts_possible("an upgrade")) Upgrade(getenv("OLD_PRIMGR")).run();
}

TEST_SUITE_END();
