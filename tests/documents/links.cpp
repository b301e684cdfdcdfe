// The links into the manual that released versions contain. Users keep their copies of alerts.yml
// and of the examples, so these links must survive every rewrite of the pages.

#include <doctest/doctest.h>

#include <string>

#include "base/file.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("documents");

TEST_CASE("each anchor in a released alert leads to its section of Troubleshooting") {
  const std::string page = read_file("doc/runbook.md");
  // The anchors are those that these headings generate.
  for (const std::string heading : {"Start here",
                                    "Symptoms",
                                    "No primary",
                                    "A failover is vetoed",
                                    "Split brain",
                                    "Clients cannot write",
                                    "A server is up, but clients cannot work",
                                    "After a failover",
                                    "A node is Down",
                                    "Replication lag",
                                    "The disk fills with WAL",
                                    "WAL archiving fails",
                                    "A voter is missing",
                                    "Failover is not possible",
                                    "A rehearsal fails",
                                    "A load balancer is misconfigured",
                                    "primgr does not answer",
                                    "A certificate is refused",
                                    "repmgr.nodes is blocked",
                                    "on_change fails"}) {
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
