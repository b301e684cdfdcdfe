#include "cli/terminal.hpp"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/ioctl.h>

#include <cstdlib>

#include "base/file.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("terminal");

TEST_CASE("a paragraph is wrapped at spaces, with a hanging indent") {
  const Terminal terminal{20, false};
  CHECK(terminal.paragraph("n1: ", "PostgreSQL is not running on this host.", 2) ==
        "n1: PostgreSQL is\n  not running on\n  this host.\n");
  CHECK(terminal.paragraph("", "exactly twenty chars", 2) == "exactly twenty chars\n");
  CHECK(terminal.paragraph("", "exactly twenty chars.", 2) == "exactly twenty\n  chars.\n");
  CHECK(terminal.paragraph("ok", "", 2) == "ok\n");
}

TEST_CASE("a paragraph stays on one line if the output is not a terminal") {
  const std::string text = std::string(200, 'a') + "  and " + std::string(200, 'b');
  CHECK(Terminal().paragraph("n1: ", text, 2) == "n1: " + text + "\n");
}

TEST_CASE("a paragraph is never broken inside a word or a quoted command") {
  const Terminal terminal{20, false};
  CHECK(terminal.paragraph("", "Run `primgr --repair rejoin n2`, then wait.", 2) ==
        "Run\n  `primgr --repair rejoin n2`,\n  then wait.\n");
  CHECK(terminal.paragraph("n1: ", "/var/lib/postgresql/15/main is full", 2) ==
        "n1: /var/lib/postgresql/15/main\n  is full\n");
  // A backtick without a partner quotes nothing.
  CHECK(terminal.paragraph("", "a stray ` does not stop the wrapping", 0) ==
        "a stray ` does not\nstop the wrapping\n");
}

TEST_CASE("colours and multibyte characters do not count towards the width") {
  const Terminal terminal{20, true};
  const std::string label = terminal.paint("PROBLEM", Colour::red);
  CHECK(label == "\x1b[31mPROBLEM\x1b[0m");
  CHECK(count_columns(label) == 7);
  CHECK(terminal.paragraph(label + " ", "Zürich ÄÖÜäö fails", 8) ==
        label + " Zürich ÄÖÜäö\n        fails\n");
  CHECK(Terminal().paint("PROBLEM", Colour::red) == "PROBLEM");
}

TEST_CASE("the width is that of the terminal, and unlimited for a file") {
  const Descriptor pseudo_terminal(posix_openpt(O_RDWR | O_NOCTTY));
  REQUIRE(pseudo_terminal.get() >= 0);
  const auto width_with = [&](unsigned short columns) {
    const winsize size{24, columns, 0, 0};
    REQUIRE(ioctl(pseudo_terminal.get(), TIOCSWINSZ, &size) == 0);
    return find_terminal(pseudo_terminal.get()).width;
  };
  CHECK(width_with(80) == 80);
  CHECK(width_with(10) == 40);
  CHECK(width_with(0) == 0);

  const Descriptor file(open("/dev/null", O_WRONLY | O_CLOEXEC));
  CHECK(find_terminal(file.get()).width == 0);
  CHECK_FALSE(find_terminal(file.get()).colour);
}

TEST_SUITE_END();
