// The links into the manual that released versions contain. Users keep their copies of alerts.yml
// and of the examples, so these links must survive every rewrite of the pages.

#include <doctest/doctest.h>

#include <string>

#include "base/file.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("documents");

TEST_CASE("each anchor in a released alert leads to its section of Troubleshooting") {
  struct Section {
    std::string anchor, heading;
  };
  const std::string page = read_file("doc/runbook.md");

  const Section renamed[] = {{"what-is-wrong", "Start here"},
                             {"what-you-see", "Symptoms"},
                             {"two-nodes-take-writes", "Split brain"},
                             {"a-primary-but-no-writes", "Clients cannot write"},
                             {"one-node-answers-509", "A node answers 509"},
                             {"reads-answer-503", "Replication lag"},
                             {"a-voter-is-gone-for-long", "A voter is missing"},
                             {"no-node-could-take-over", "Failover is not possible"},
                             {"a-load-balancer-does-not-fit", "A load balancer is misconfigured"}};
  for (const Section& section : renamed) {
    const std::string lines = "<a id=\"" + section.anchor + "\"></a>\n\n## " + section.heading;
    CAPTURE(lines);
    CHECK(page.find("\n" + lines + "\n") != page.npos);
  }

  // The released anchor of these sections is the one that their heading generates.
  for (const std::string heading :
       {"After a failover", "primgr does not answer", "A certificate is refused",
        "repmgr.nodes is blocked", "on_change fails"}) {
    CAPTURE(heading);
    CHECK(page.find("\n## " + heading + "\n") != page.npos);
  }
}

TEST_CASE("each page that a released message or example refers to still has that subject") {
  // The messages about a daemon that logs in as a superuser.
  CHECK(read_file("doc/health-check.md").find("\n## Log in without superuser privileges\n") !=
        std::string::npos);
  // fence and fence.sql.
  CHECK(read_file("doc/hooks.md").find("\n### Install the fence\n") != std::string::npos);
  // haproxy-keepalived.conf.
  CHECK(read_file("doc/loadbalancer.md").find("cp haproxy-keepalived.conf ") != std::string::npos);
}

TEST_SUITE_END();
