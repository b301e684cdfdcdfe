// What primgr.conf.example says of the keys, against the program. The man page and
// doc/configuration.md have the same text: `make docs` writes it there.

#include <doctest/doctest.h>

#include <cstdlib>
#include <fstream>
#include <regex>
#include <string>
#include <utility>
#include <vector>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "config/config.hpp"
#include "tests/support.hpp"

using namespace primgr;

namespace {

// What the example says of a key.
struct Entry {
  std::string heading;  // above it; empty: there is none
  std::string name, help, type, value, effect;
  std::string line;  // that sets the key
};

std::vector<Entry> entries() {
  const std::regex entry("\n(?:# ---- (.*) ----\n\n)?((?:# .*\n)+)#((\\S+) = .*)\n"),
      sentences("(.*) Type: (.*?)[.] Default: (.*)[.] A change needs a (.*)[.] ");
  const std::string text = example_file;
  std::vector<Entry> found;
  for (std::sregex_iterator at(text.begin(), text.end(), entry), end; at != end; ++at) {
    const std::string lines = std::regex_replace(at->str(2), std::regex("# (.*)\n"), "$1 ");
    CAPTURE(lines);
    std::smatch part;
    REQUIRE(std::regex_match(lines, part, sentences));
    const std::string name = at->str(4) == "peer.n2" ? "peer.<name>" : at->str(4);
    found.push_back({at->str(1), name, part[1], part[2], part[3], part[4], at->str(3)});
  }
  return found;
}

// The type, by what the program says to a value of another one; empty: it takes any text.
std::string type_of(const Config_Key& key) try {
  Config config;
  if (key.type.parse) key.type.parse(config, "-1");
  return "";
} catch (const Input_Error& error) {
  const std::string type =
      std::regex_replace(error.what(), std::regex("^\"-1\" is not (an? )?"), "");
  return std::regex_replace(type, std::regex("between (.*) and "), "duration from $1 to ");
}

std::string man_page() {
  const auto roff = [](const std::string& text) {
    std::string page = std::regex_replace(text, std::regex("-"), "\\-");
    // Keys, options and the table have names that no other word looks like.
    const std::regex names("[a-z]+(_[a-z]+)+|(\\\\-){2}[a-z]+(\\\\-[a-z]+)*|repmgr[.]nodes");
    page = std::regex_replace(page, names, "\\fB$&\\fR");
    return std::regex_replace(page, std::regex("[.] (?=\\S)"), ".\n") + "\n";
  };
  std::string text;
  for (const Entry& key : entries()) {
    if (!key.heading.empty()) text += ".SS " + roff(key.heading);
    text += ".TP\n.B " + key.name + "\n" + roff(key.help) + ".br\n" +
            roff("Default: " + key.value + "." +
                 (key.effect == "reload" ? " A change needs a reload." : ""));
  }
  return text;
}

// The text with its settings, options and paths as code. Other keys become links.
std::string markdown(const std::string& text, const std::string& own_key) {
  const std::regex code(
      R"(peer[.](<name>|'a=b')|<name>|(primgr )?--[a-z-]+|repmgr[.]nodes|[a-z]+(_[a-z]+)+|)"
      R"(~?/[\w./-]*\w|[*](:\d+)?(?= means|$)|user=.*)");
  std::string page = std::regex_replace(text, code, "`$&`");
  for (const Config_Key& key : config_keys()) {
    const std::string name = key.name;
    if (name == own_key || name.find('_') == name.npos) continue;
    page = std::regex_replace(page, std::regex("`" + name + "`"), "[$&](#" + name + ")");
  }
  return page;
}

std::string paragraph(const std::string& text) {
  constexpr std::size_t width = 120;
  std::string lines, line;
  for (const std::string& word : split(text, ' ')) {
    // A line that began with a sign of a formula would be an item of a list.
    const bool may_break = word.size() > 1 && line.size() + 1 + word.size() > width;
    if (may_break) lines += std::exchange(line, "") + "\n";
    line += (line.empty() ? "" : " ") + word;
  }
  return lines + line + "\n\n";
}

std::string reference_page() {
  std::string text = "\n";
  for (const Entry& key : entries()) {
    if (!key.heading.empty()) text += "## " + key.heading + "\n\n";
    text += "### `" + key.name + "`\n\n" + paragraph(markdown(key.help, key.name));
    text += "- Type: " + key.type + "\n- Default: " + markdown(key.value, key.name) + "\n";
    if (key.effect == "reload") text += "- A reload applies a change\n";
    if (key.line != key.name + " = " + key.value) text += "- Example: `" + key.line + "`\n";
    text += "\n";
  }
  return text;
}

// Checks that the file has `keys` between its two marks. Under `make docs`, writes them first.
void check_generated(const std::string& path, const std::string& keys) {
  const std::string before = read_file(path);
  const std::size_t first_mark = before.find("The keys: written by make docs"),
                    last_mark = before.find("End of the keys");
  REQUIRE(first_mark < last_mark);
  REQUIRE(last_mark != before.npos);
  const std::string expected = before.substr(0, before.find('\n', first_mark) + 1) + keys +
                               before.substr(before.rfind('\n', last_mark) + 1);
  if (std::getenv("WRITE_DOCUMENTS")) std::ofstream(path) << expected;
  INFO(path, " is not what primgr.conf.example says. `make docs` writes it:\n", expected);
  CHECK((read_file(path) == expected));
}

}  // namespace

TEST_SUITE_BEGIN("config");

TEST_CASE("documents: the man page has the keys as the example has them") {
  check_generated("deploy/primgr.8", man_page());
}

TEST_CASE("documents: doc/configuration.md has the keys as the example has them") {
  check_generated("doc/configuration.md", reference_page());
}

TEST_CASE("documents: the example says of each key what the program does") {
  const std::vector<Entry> documented = entries();
  REQUIRE(documented.size() == config_keys().size());
  for (std::size_t i = 0; i < documented.size(); ++i) {
    const Config_Key& key = config_keys()[i];
    const Entry& entry = documented[i];
    CAPTURE(key.name);
    CHECK(entry.name == key.name);
    CHECK(entry.effect == (key.on_reload ? "reload" : "restart"));
    if (key.name != std::string("conninfo")) CHECK(entry.type.starts_with(type_of(key)));
    const std::string value = key.type.print ? key.type.print({}) : "";
    const bool is_derived = entry.value == "the value of check_delay";
    if (!value.empty())
      CHECK((is_derived ? print_duration(Config().node.check_delay) : entry.value) == value);
  }
}

TEST_CASE("documents: each line of the example is a valid one") {
  const std::string uncommented = std::regex_replace(example_file, std::regex("\n#(?=\\S)"), "\n");
  const Config shown = parse_config(uncommented, "example");
  CHECK(shown.peers.by_name.size() == 1);
  for (const Config_Key& key : config_keys()) {
    if (!key.type.print) continue;
    CAPTURE(key.name);
    const std::string value = key.type.print({});
    CHECK_FALSE(key.type.print(shown).empty());
    if (!value.empty()) CHECK(key.type.print(shown) == value);
  }
}

TEST_SUITE_END();
