#include "tests/lab/robot_scene.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <regex>
#include <sstream>
#include <utility>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "tests/support.hpp"

namespace robot {

namespace {

using primgr::Input_Error;

constexpr Level levels[] = {Level::health_check, Level::managed};

std::vector<std::string> split_words(const std::string& text) {
  std::istringstream words(text);
  return {std::istream_iterator<std::string>(words), {}};
}

std::string checked_regex(const std::string& text) try {
  const std::regex compiled(text);
  return text;
} catch (const std::regex_error&) {
  throw Input_Error("\"" + text + "\" is not a regular expression");
}

bool is_scene_key(const std::string& key) {
  static const std::set<std::string> keys = {
      "up",    "lost",  "rows", "allow",  "alias", "begins", "ends",   "broken", "fault", "also",
      "right", "first", "said", "answer", "needs", "lacks",  "manual", "ending", "steps"};
  return keys.contains(key);
}

// The value without its marks. Empty: it is marked for the other level or the other layout.
std::string value_at(Level level, Third_Node layout, std::string value) {
  const std::pair<std::string, bool> marks[] = {{"[health-check] ", level == Level::health_check},
                                                {"[managed] ", level == Level::managed},
                                                {"[servers] ", layout == Third_Node::server},
                                                {"[witness] ", layout == Third_Node::witness}};
  for (const auto& [mark, applies] : marks) {
    if (value.starts_with(mark)) value = applies ? value.substr(mark.size()) : "";
  }
  return value;
}

// Short intervals would hide the states in which repmgrd sleeps. Two attempts keep a scene short.
void prepare_crash(Scene& scene, Third_Node layout) {
  if (layout == Third_Node::witness) {
    scene.name += "-with-witness";
    scene.up.insert(0, "--nodes 2 --witness --names n1,n2,n3 ");
  }
  scene.up.insert(0,
                  "--repmgr-set reconnect_attempts=2 --repmgr-set reconnect_interval=10 "
                  "--repmgr-set monitor_interval_secs=2 ");
}

// `key`: empty for the description.
void add_value(Scene& scene, const std::string& key, const std::string& value) {
  if (key.empty()) scene.description += (scene.description.empty() ? "" : " ") + value;
  if (key == "up") scene.up += (scene.up.empty() ? "" : " ") + value;
  if (key == "allow") scene.allow = checked_regex(value);
  if (key == "begins") scene.begins = checked_regex(value);
  if (key == "ends") scene.ends = checked_regex(value);
  if (key == "manual") scene.manual = checked_regex(value);
  if (key == "steps") scene.steps = checked_regex(value);
  if (key == "ending") {
    if (value != "crash") throw Input_Error("the only ending is \"crash\"");
    scene.ends_with_crash = true;
  }
  if (key == "fault") scene.fault.push_back(value);
  if (key == "lost" || key == "broken") {
    std::set<std::string>& nodes = key == "lost" ? scene.lost : scene.broken;
    for (const std::string& node : split_words(value)) nodes.insert(node);
  }
  if (key == "rows") {
    const auto rows = primgr::whole_number<std::size_t>(value);
    if (!rows) throw Input_Error("\"" + value + "\" is not a number of rows");
    scene.rows = *rows;
  }
  if (key == "alias") {
    for (const std::string& alias : split_words(value)) {
      const std::vector<std::string> names = primgr::split(alias, '=');
      if (names.size() != 2) throw Input_Error("\"" + alias + "\" is not NAME=NODE");
      scene.aliases[names[0]] = names[1];
    }
  }
  if (key == "also") {
    const auto command = parse_typed_command(value);
    if (!command) throw Input_Error("\"" + value + "\" is not USER@NODE$ COMMAND");
    scene.also.push_back(*command);
  }
}

}  // namespace

std::optional<Typed_Command> parse_typed_command(const std::string& line) {
  static const std::regex prompt(R"(^ *([a-z_]\w*)@([\w.-]+)[$#] )");
  std::smatch found;
  if (!std::regex_search(line, found, prompt)) return std::nullopt;
  return Typed_Command{found[1], found[2], found.suffix()};
}

std::string level_name(Level level) {
  return level == Level::managed ? "managed" : "health-check";
}

std::optional<Level> parse_level(const std::string& name) {
  if (name.empty()) return std::nullopt;
  for (const Level level : levels) {
    if (name == level_name(level)) return level;
  }
  throw Input_Error("the level is health-check or managed, and not \"" + name + "\"");
}

std::optional<Scene> parse_scene(const std::string& path, const std::string& text, Level level,
                                 Third_Node layout) {
  static const std::regex key_and_colon("^([a-z]+):");
  Scene scene;
  scene.name = std::filesystem::path(path).filename();
  scene.level = level;
  std::set<std::string> given_keys;
  std::string key;
  int number = 0;
  for (std::string line : primgr::split(text, '\n')) {
    ++number;
    try {
      if (std::smatch found; number > 1 && std::regex_search(line, found, key_and_colon)) {
        key = found[1];
        if (!is_scene_key(key)) throw Input_Error("unknown key \"" + key + "\"");
        line.erase(0, key.size() + 1);
      }
      const std::string value = value_at(level, layout, std::string(primgr::trimmed(line)));
      if (value.empty() || value.starts_with('#')) continue;
      add_value(scene, key, value);
      given_keys.insert(key);
    } catch (const Input_Error& error) {
      throw Input_Error(path + ":" + std::to_string(number) + ": " + error.what());
    }
  }
  if (given_keys.contains("needs") && given_keys.contains("lacks"))
    throw Input_Error(path + ": needs and lacks leave no level to play");
  if (given_keys.contains(level == Level::managed ? "lacks" : "needs")) return std::nullopt;
  if (layout == Third_Node::witness && !scene.ends_with_crash) return std::nullopt;
  if (scene.fault.empty()) throw Input_Error(path + ": there is no fault");
  if (scene.ends_with_crash) prepare_crash(scene, layout);
  return scene;
}

std::vector<Scene> read_scenes(const std::string& directory, const std::string& words,
                               std::optional<Level> only_level) {
  const std::vector<std::string> wanted = split_words(words);
  std::set<std::string> paths;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(directory, error)) {
    const std::string name = entry.path().filename();
    const auto is_in_name = [&](const std::string& word) {
      return name.find(word) != std::string::npos;
    };
    if (wanted.empty() || std::ranges::any_of(wanted, is_in_name)) paths.insert(entry.path());
  }
  if (error) throw Input_Error(directory + ": " + error.message());
  std::vector<Scene> scenes;
  for (const std::string& path : paths) {
    for (const Level level : levels) {
      if (only_level && level != only_level) continue;
      for (const Third_Node layout : {Third_Node::server, Third_Node::witness}) {
        if (const auto scene = parse_scene(path, primgr::read_file(path), level, layout))
          scenes.push_back(*scene);
      }
    }
  }
  if (scenes.empty()) {
    throw Input_Error(directory + " has no scene" + (wanted.empty() ? "" : " named " + words) +
                      (only_level ? " for the level " + level_name(*only_level) : ""));
  }
  return scenes;
}

TEST_SUITE_BEGIN("scenes");

TEST_CASE("a scene has a description, values and actions") {
  const std::string text = R"(Two hosts
are gone.
lost: n1 n2
rows: 5
alias: db3=n3
right: a note
fault:
  # A comment.
  cut n1
  root@n3# echo a: b
answer:
  root@n3# true
also:
  postgres@n3$ psql -c 'SELECT 1'
)";
  const Scene scene = parse_scene("scenes/example", text, Level::managed).value();
  CHECK(scene.name == "example");
  CHECK(scene.description == "Two hosts are gone.");
  CHECK(scene.lost == std::set<std::string>{"n1", "n2"});
  CHECK(scene.rows == 5);
  CHECK(scene.aliases.at("db3") == "n3");
  CHECK(scene.fault == std::vector<std::string>{"cut n1", "root@n3# echo a: b"});
  REQUIRE(scene.also.size() == 1);
  CHECK(scene.also[0].user == "postgres");
  CHECK(scene.also[0].node == "n3");
  CHECK(scene.also[0].text == "psql -c 'SELECT 1'");
}

TEST_CASE("a scene is played at both levels, unless it names what it needs or lacks of --setup") {
  const auto is_played = [](const std::string& line, Level level) {
    return parse_scene("x", "A scene.\nfault: kill n1\n" + line, level).has_value();
  };
  for (const Level level : levels) {
    CHECK(is_played("", level));
    CHECK(is_played("needs:", level));
    CHECK(is_played("needs: the veto", level) == (level == Level::managed));
    CHECK(is_played("lacks: the fallback", level) == (level == Level::health_check));
  }
}

TEST_CASE("a line of a scene can be marked for one level") {
  const std::string text = R"(A scene.
ends: [managed] rehearsal
fault:
  [health-check] stop n2
  kill n1
)";
  const Scene managed = parse_scene("x", text, Level::managed).value();
  CHECK(managed.ends == "rehearsal");
  CHECK(managed.fault == std::vector<std::string>{"kill n1"});
  const Scene health_check = parse_scene("x", text, Level::health_check).value();
  CHECK(health_check.ends.empty());
  CHECK(health_check.fault == std::vector<std::string>{"stop n2", "kill n1"});
}

TEST_CASE("only a scene that ends with a crash is also played with a witness") {
  const std::string text = "A scene.\nfault:\n  [managed] [witness] stop n3\n  stop n2\n";
  CHECK_FALSE(parse_scene("x", text, Level::managed, Third_Node::witness));
  const auto parse = [&](Third_Node layout) {
    return parse_scene("x", text + "ending: crash", Level::managed, layout).value();
  };
  CHECK(parse(Third_Node::server).fault == std::vector<std::string>{"stop n2"});
  CHECK(parse(Third_Node::witness).fault == std::vector<std::string>{"stop n3", "stop n2"});
  CHECK(parse(Third_Node::witness).name == "x-with-witness");
}

TEST_CASE("a mistake in a scene is reported with its file and line") {
  const auto error_in = [](const std::string& text) {
    return error_of([&] { parse_scene("x", "A scene.\n" + text, Level::managed); });
  };
  CHECK(error_in("faults:\n  kill n1") == "x:2: unknown key \"faults\"");
  CHECK(error_in("rows: many") == "x:2: \"many\" is not a number of rows");
  CHECK(error_in("allow: (") == "x:2: \"(\" is not a regular expression");
  CHECK(error_in("alias: db3") == "x:2: \"db3\" is not NAME=NODE");
  CHECK(error_in("also:\n  true") == "x:3: \"true\" is not USER@NODE$ COMMAND");
  CHECK(error_in("needs: a\nlacks: b") == "x: needs and lacks leave no level to play");
  CHECK(error_in("up: --witness") == "x: there is no fault");
}

TEST_CASE("the scenes of make robot can be read, and are selected by words of their names") {
  CHECK(read_scenes("tests/lab/scenes").size() > 20);
  CHECK(read_scenes("tests/lab/scenes", "primary-killed primary-host-lost").size() == 4);
  CHECK(error_of([] { read_scenes("tests/lab/scenes", "nothing"); }) ==
        "tests/lab/scenes has no scene named nothing");
}

TEST_CASE("the scenes of one level can be selected") {
  const std::vector<Scene> scenes = read_scenes(
      "tests/lab/scenes", "primary-killed failover-vetoed", parse_level("health-check"));
  REQUIRE(scenes.size() == 1);
  CHECK(scenes[0].level == Level::health_check);
  CHECK(error_of([] { read_scenes("tests/lab/scenes", "failover-vetoed", Level::health_check); }) ==
        "tests/lab/scenes has no scene named failover-vetoed for the level health-check");
  CHECK(error_of([] { parse_level("both"); }) ==
        "the level is health-check or managed, and not \"both\"");
}

TEST_SUITE_END();

}  // namespace robot
