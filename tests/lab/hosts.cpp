#include "tests/lab/hosts.hpp"

#include <doctest/doctest.h>

#include <iostream>
#include <regex>
#include <sstream>

#include "base/file.hpp"
#include "base/text.hpp"

using primgr::split;

// ---- the page -----------------------------------------------------------------------------------

namespace {

std::string squeezed(const std::string& text) {
  std::istringstream words(text);
  std::string all;
  for (std::string word; words >> word;) all += word + " ";
  return all;
}

// Whether an output is the answer, but for white space; … in that stands for anything.
bool fits(const std::string& answer, const std::string& output) {
  static const std::string any = "…";
  std::string rest = squeezed(answer), text = squeezed(output);
  bool anywhere = false;  // whether a … stands before the rest
  for (std::size_t end; (end = rest.find(any)) != rest.npos; anywhere = true) {
    const std::size_t at = text.find(rest.substr(0, end));
    if (at == text.npos || (at != 0 && !anywhere)) return false;
    text.erase(0, at + end);
    rest.erase(0, end + any.size());
  }
  return anywhere ? text.ends_with(rest) : text == rest;
}

}  // namespace

std::string text_below(const std::string& page, const std::string& heading) {
  const auto begin = page.find("\n" + heading + "\n");
  REQUIRE(begin != page.npos);
  const std::string rest = page.substr(begin + heading.size() + 2);
  return rest.substr(0, rest.find("\n#"));
}

std::vector<Command> commands_of(const std::string& page) {
  static const std::regex prompt(" {4,}(root|postgres)@([a-z0-9,]+)([#$]) (.+)");
  static const std::regex comment(" {4,}# As (root|postgres) on ([a-z0-9, ]+):"), comma(", | and ");
  std::vector<Command> commands;
  bool inside = false;   // of a block that has begun with a command
  bool of_file = false;  // or of one that shows a file
  bool to_paste =
      false;  // or of one that is a single command, below a comment that names its hosts
  for (const std::string& line : split(page, '\n')) {
    CAPTURE(line);
    REQUIRE_FALSE(line.starts_with("```"));
    std::smatch found;
    if (!line.starts_with("    ")) {
      inside = of_file = to_paste = false;
    } else if (to_paste) {
      commands.back().text += line.substr(4) + "\n";
    } else if (std::regex_match(line, found, comment)) {
      const std::string hosts = std::regex_replace(found.str(2), comma, ",");
      commands.push_back({found[1], split(hosts, ','), "", ""});
      to_paste = true;
    } else if (of_file || (!inside && line.starts_with("    # /etc/"))) {
      of_file = true;
    } else if (std::regex_match(line, found, prompt)) {
      REQUIRE((found[1] == "root") == (found[3] == "#"));
      commands.push_back({found[1], split(found.str(2), ','), found[4], ""});
      inside = true;
    } else {
      REQUIRE(inside);
      REQUIRE_FALSE(std::regex_search(line, std::regex("^ *[a-z]+@[a-z0-9,]+[#$] ")));
      commands.back().answer += line + "\n";
    }
  }
  REQUIRE_FALSE(commands.empty());
  return commands;
}

std::vector<Command> commands_below(const std::string& path, const std::string& heading) {
  return commands_of(text_below(primgr::read_file(path), heading));
}

std::vector<Command> managed_node_commands() {
  return {commands_below("doc/setup.md", "## Install the managed node").at(0),
          haproxy_installation(), commands_below("doc/setup.md", "## Check the cluster").at(0)};
}

Command haproxy_installation() {
  return commands_below("doc/loadbalancer.md", "### The generated file").at(0);
}

// ---- the hosts ----------------------------------------------------------------------------------

bool hosts_possible(const char* test) {
  if (!lab_possible(test)) return false;
  const Ran ran = shell(
      "exec 2>&1; command -v systemctl pg_createcluster unshare >/dev/null ||"
      " { echo 'needs Debian and systemd'; exit 1; };"
      " unshare --mount --cgroup sh -c 'mount -t tmpfs tmpfs /sys/fs/cgroup &&"
      " mount -t cgroup2 cgroup2 /sys/fs/cgroup && mount -t tmpfs tmpfs /run &&"
      " mkdir /run/upper /run/work &&"
      " mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc'");
  if (ran.status != 0) skipped.push_back(std::string(test) + ": no hosts here: " + ran.output);
  return ran.status == 0;
}

void make_package(const std::string& folder) {
  const Ran made =
      shell("DPKG_DEB_COMPRESSOR_LEVEL=1 VERSION=" PRIMGR_VERSION " OUT=" + folder +
            " tools/make-package deb " + program() + " $(dpkg --print-architecture) 2>&1");
  INFO(made.output);
  REQUIRE(made.status == 0);
}

bool register_repmgrd_if_advised(const Lab& lab, const primgr::Cluster_Status& cluster) {
  if (cluster.steps.empty() || cluster.steps.front().repair != "restart-repmgrd") return false;
  const std::string& node = cluster.steps.front().node;
  if (lab.attempt("register-repmgrd " + shell_word(node)).status != 0) return false;
  std::cout << "  repmgrd had not registered on " << node << ", and was restarted\n" << std::flush;
  return true;
}

Ran Hosts::run(const std::string& host, const std::string& user, const std::string& command) const {
  return lab_.attempt("on " + host + " " + user + " " + shell_word(command));
}

void Hosts::must(const std::string& host, const std::string& user,
                 const std::string& command) const {
  const Ran ran = run(host, user, command);
  INFO(host << ": " << command << "\n" << ran.output);
  REQUIRE(ran.status == 0);
}

void Hosts::follow(const Command& command) const {
  for (const std::string& host : command.hosts) follow(command, host);
}

// An answer that the page shows may take a moment to come.
void Hosts::follow(const Command& command, const std::string& host) const {
  Ran ran;
  const bool right = eventually(command.answer.empty() ? 0 : 120, [&] {
    ran = run(host, command.user, command.text);
    return ran.status == 0 && (command.answer.empty() || fits(command.answer, ran.output));
  });
  if (right) return;
  std::string logs;
  for (const std::string& node : lab_.nodes()) {
    logs += node + ":\n" +
            run(node, "root", "journalctl -n 60 --no-pager -u primgr -u repmgrd").output + "\n";
  }
  FAIL(command.user, "@", host, ": ", command.text, "\nended with ", ran.status, ":\n", ran.output,
       "\nthe page has:\n", command.answer, "\n", logs);
}
