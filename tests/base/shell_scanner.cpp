// Command lines as people write them in repmgr.conf. /bin/sh itself confirms what is expected.

#include "base/shell_scanner.hpp"

#include <doctest/doctest.h>

#include "base/text.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("shell");

namespace {

// Runs the line with a command `run`, which prints its words to the test despite any redirection.
Ran run_in_sh(const std::string& line) {
  const std::string run = R"(run() { printf '[%s]' run "$@" >&3; echo >&3; })";
  return shell("/bin/sh -c " + shell_word(run + "\n" + line) + " 3>&1 2>/dev/null");
}

}  // namespace

TEST_CASE("a command line has the commands and words that /bin/sh runs") {
  for (const std::string line : {
           "run standby\tfollow  -f /etc/repmgr.conf --upstream-node-id=%n",
           R"(run -d 'host=a password=b;$c`' "it's" '' a"b c"'d')",
           R"(run /my\ files/a \; \# \$a 'b\' "\$c \d \" \\")",
           "run a >/dev/null 2>&1 && run b; run c;",
           "run a>>/dev/null b </dev/null 2 >|/dev/null '2'>/dev/null c2>/dev/null",
           ">/dev/null run a#b '#' # it's $(not) run",
           "run a;# comment\nrun b &&\n\nrun c",
           "run a \\\n b\\\nc \"d\\\ne\" f\r",
       }) {
    CAPTURE(line);
    const auto commands = split_commands(line);
    REQUIRE(commands);
    std::string printed;
    for (const auto& words : *commands) printed += "[" + joined(words, "][") + "]\n";
    CHECK(printed == run_in_sh(line).output + "\n");
  }
  CHECK(split_commands("a | b || c & d &>/dev/null").value().size() == 4);
}

TEST_CASE("a command line is not split if only a shell can tell, or if /bin/sh refuses it") {
  for (const std::string line :
       {"$RUN a", "run \"$A\"", "run `a`", "run >$(a)", "(run)", "{ run; }"}) {
    CAPTURE(line);
    CHECK_FALSE(split_commands(line));
  }
  for (const std::string line :
       {"run 'a", "run &&", "; run", "run; || run", "run >", "run > ; run"}) {
    CAPTURE(line);
    CHECK_FALSE(split_commands(line));
    CHECK(run_in_sh(line).status != 0);
  }
}

TEST_CASE("a substitution is part of its word, whatever it contains") {
  for (const std::string word : {"A=$B", "A=`echo a; echo b`", "A=`echo \\`echo a b\\``",
                                 "A=$(echo $(echo a b) ') ' \\))", R"sh(A="$(echo "a b") c")sh",
                                 "A=${B:-a b}", "A=$((1 + (2 * 3)))", "A=\"`echo \"a b\"`\""}) {
    CAPTURE(word);
    CHECK(run_in_sh(word + " run").output == "[run]");
    CHECK(scan_shell_word(word + " run").size == word.size());
    CHECK_FALSE(scan_shell_word(word + " run").value);
  }
}

TEST_CASE("an open quote extends to the end") {
  for (const std::string open : {"'a b", R"("a\" b\)", "$(a b", "`a b", "${a b"}) {
    CAPTURE(open);
    CHECK(scan_shell_word(open).size == open.size());
    CHECK_FALSE(scan_shell_word(open).value);
  }
}

TEST_CASE("only a # that begins a word begins a comment") {
  for (const std::string kept :
       {"", "a ", "a;", "( a ", "a)", "a '#' b#c \\# $# ${#d} ", "a \"$(b \" #\")\" "}) {
    CHECK(without_shell_comment(kept) == kept);
    CHECK(without_shell_comment(kept + "# it's") == kept);
  }
}

TEST_CASE("an alternative can be appended to a simple command") {
  for (const std::string line : {"run", "run '#;' a#b \\&", "run >/dev/null 2>&1"}) {
    CAPTURE(line);
    CHECK(is_simple_command(line));
    CHECK(run_in_sh("! " + line + " || run other").output.ends_with("[other]"));
  }
  for (const std::string line : {"", "run;", "run &", "run # comment", "run\n", "run && run"}) {
    CAPTURE(line);
    CHECK_FALSE(is_simple_command(line));
  }
}

TEST_SUITE_END();
