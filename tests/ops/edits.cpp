// Seeded property tests of the edits of primgr.conf, shell variables and whole lines. Those of
// repmgr.conf are in host.cpp.

#include "ops/host/server_files/edits.hpp"

#include <doctest/doctest.h>

#include <random>

#include "config/config.hpp"
#include "ops/host/system/shell_words.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

constexpr unsigned edit_seeds = 500;

class Random_Text {
 public:
  explicit Random_Text(unsigned seed) : random_(seed) {}

  std::string one_of(const std::vector<std::string>& choices) {
    return choices[random_() % choices.size()];
  }
  std::string some_of(const std::vector<std::string>& choices) {
    std::string text;
    while (random_() % 5 != 0) text += one_of(choices);
    return text;
  }

 private:
  std::mt19937 random_;
};

// Sets the key on the line between `before` and `after`, and checks what holds for every syntax.
std::string checked_edit(ops::Syntax syntax, const std::string& key, const std::string& value,
                         const std::string& before, const std::string& line,
                         const std::string& after) {
  std::string edited = ops::with_setting(before + line + after, syntax, key, value);
  CAPTURE(edited);
  CHECK(edited.starts_with(before));
  CHECK(edited.ends_with(after));
  CHECK(ops::with_setting(edited, syntax, key, value) == edited);
  CHECK(ops::find_setting(edited, syntax, key) == ops::quote_value(syntax, value));
  CHECK(ops::without_setting(edited, syntax, key) == before + after.substr(after.find('\n') + 1));
  return edited;
}

}  // namespace

TEST_CASE("a key of primgr.conf is read back as it was set, and every other byte is kept") {
  const std::vector<std::string> others = {"# node_name = x\n", "log_level = info\r\n", "\n",
                                           "# gr\xc3\xbcn\n"};
  for (unsigned seed = 0; seed < edit_seeds; ++seed) {
    CAPTURE(seed);
    Random_Text random(seed);
    const std::string value = "n" + random.some_of({"a", "'", "\\", " ", "#", "=", "\""}) + "1";
    const std::string before = random.one_of(others);
    const std::string line =
        random.one_of({"node_name=old", "\tnode_name = two words", "node_name = 'a''# b'"});
    const std::string after =
        random.one_of({"\n", "\r\n", "  # it's\n"}) + random.one_of({"", "# end"});
    const std::string edited =
        checked_edit(ops::Syntax::primgr, "node_name", value, before, line, after);
    CHECK(parse_config(edited, "primgr.conf").node.node_name == value);
  }
}

TEST_CASE("a shell variable is read back as it was set, and every other byte is kept") {
  const std::vector<std::string> others = {"#OPTS=x\n", "OPTS2='a b'\n", "\n", "MY_OPTS=1\n"};
  for (unsigned seed = 0; seed < edit_seeds; ++seed) {
    CAPTURE(seed);
    Random_Text random(seed);
    const std::string value = random.some_of({"a", "'", "\\", " ", "#", "$", "\"", "`", ";"});
    const std::string before = random.some_of(others);
    const std::string line = random.one_of({"OPTS=", "export OPTS=\"a 'b\"", " OPTS='a # b'",
                                            "OPTS=a\\ b", "OPTS=`a b`", "OPTS=\"$(a \"b c\")\""});
    const std::string after = random.one_of({"\n", " # it's\n"}) + random.some_of(others);
    const std::string edited = checked_edit(ops::Syntax::shell, "OPTS", value, before, line, after);
    CHECK(ops::shell_variable(edited, "OPTS") == value);
  }
}

TEST_CASE("adding a line is idempotent, and removing it restores the text") {
  for (unsigned seed = 0; seed < edit_seeds; ++seed) {
    CAPTURE(seed);
    Random_Text random(seed);
    const std::string lines = random.some_of({"# rule\n", "rule 2\n", "\n", "x\r\n", "\xfc\n"});
    const std::string last = random.one_of({"", "no newline"});
    const std::string text = lines + last;
    const std::string first = ops::with_first_line(text, "rule");
    CHECK(first == "rule\n" + text);
    CHECK(ops::with_first_line(first, "rule") == first);
    CHECK(ops::with_line(first, "rule") == first);
    CHECK(ops::without_line(first, "rule") == text);
    const std::string appended = ops::with_line(text, "rule");
    CHECK(appended == text + (last.empty() ? "" : "\n") + "rule\n");
    CHECK(ops::with_line(appended, "rule") == appended);
  }
}

TEST_SUITE_END();
