// --validate-failover as a process: whatever keeps it from judging is a veto.

#include <doctest/doctest.h>

#include <fstream>

#include "config/loss_limit.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

TEST_SUITE_BEGIN("repmgrd");

TEST_CASE("the veto stands if primgr.conf or repmgr.conf cannot be used, under every limit") {
  const State_Folder folder;
  const std::string path = folder.path("primgr.conf");
  for (const char* text : {"log_level = verbose\n", "repmgr_conf = /nonexistent/repmgr.conf\n"}) {
    std::ofstream(path) << text;
    for (const char* limit : {"any", "30s", "16MB", "0"}) {
      const Ran ran =
          shell((program() + " --config " + path + " --validate-failover ").append(limit));
      CHECK(ran.status == primgr::veto_status);
      CHECK(ran.output.starts_with("primgr vetoes this promotion: the loss cannot be determined"));
    }
  }
}

// Its output is a pipe that is full, so it is certain to be running when the signal comes.
TEST_CASE("a timeout or a crash of the veto ends it with the status of a veto") {
  if (emulated("signals of the veto")) return;
  const State_Folder folder;
  const std::string script =
      "cd " + folder.folder +
      " && rm -f pipe && mkfifo pipe && exec 3<>pipe; "
      "dd if=/dev/zero of=pipe oflag=nonblock 2>/dev/null; "
      "\"$1\" --config missing.conf --validate-failover any >pipe & "
      "for i in $(seq 2000); do grep -q pipe_write /proc/$!/wchan && break; sleep 0.01; done; "
      "kill -s \"$2\" $!; wait $!";
  for (const char* signal : {"ALRM", "SEGV", "ABRT", "TERM"}) {
    const std::string command =
        "bash -c " + shell_word(script) + " - \"$(realpath " + program() + ")\" ";
    CHECK_MESSAGE(shell(command + signal).status == primgr::veto_status, signal);
  }
}

TEST_SUITE_END();
