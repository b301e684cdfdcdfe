// The tables of fields in the manual: compares them with answers, and under `make docs` writes
// them from those answers. Only the descriptions and the mark "optional" are written by hand.

#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <nlohmann/json.hpp>
#include <regex>
#include <string>
#include <vector>

#include "base/file.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "tests/matches.hpp"

using namespace primgr;

inline std::vector<std::string> paragraphs(const std::string& text) {
  std::vector<std::string> found(1);
  for (const std::string& line : split(text, '\n')) {
    if (line.empty()) {
      found.emplace_back();
    } else {
      found.back() += line + "\n";
    }
  }
  return found;
}

// The bodies that the manual describes: a sentence with their paths, and then tables that have a
// row for each field with its name, its type and what it means.
class Reference {
 public:
  // The last one has the responses to other nodes.
  static constexpr const char* paths[] = {"doc/http.md", "doc/status-fields.md",
                                          "node/peers/README.md"};

  // `learns`: a field that the tables lack, or have with another type, is no error.
  explicit Reference(bool learns = false) : learns_(learns) {
    std::string all_pages;
    for (const char* path : paths) all_pages += read_file(path) + "\n";
    for (const std::string& paragraph : paragraphs(all_pages)) {
      if (paragraph.starts_with("The response to `/")) {
        bodies_.push_back({joined(matches(paragraph, "`(/[^`]*)`")), {}});
      }
      if (!paragraph.starts_with("| field | type |")) continue;
      REQUIRE_FALSE(bodies_.empty());
      for (const std::string& row : matches(paragraph, "\n(\\| `[^\n]*)")) {
        CAPTURE(row);
        std::smatch part;
        REQUIRE(std::regex_match(row, part, row_));
        add_field(part[1], part[2].matched,
                  {part[3], part[4].matched, part[5].matched, false, false});
      }
    }
    REQUIRE(bodies_.size() > 5);
    // A node in /cluster has the fields of /node, which are checked where they belong.
    for (const auto& [name, other] : body("/node").fields) {
      body("/cluster").fields.try_emplace(nodes_ + name, Field{other.type, true, true, true, true});
    }
  }

  // All of the body is documented. Without parameters, all that is always there is there.
  void check(const std::string& path, const Json& answer, bool has_parameters = false) {
    CAPTURE(path);
    CAPTURE(answer.dump());
    if (answer.contains("error")) {
      CHECK(answer.size() == 1);
      CHECK(answer["error"].is_string());
    } else {
      walk(path, answer, "", has_parameters);
    }
  }
  // The pages with the fields that were answered, and their types. A new row has no description.
  std::map<std::string, std::string> pages() {
    std::map<std::string, std::string> texts;
    std::size_t bodies = 0;
    for (const char* path : paths) {
      std::string& text = texts[path];
      for (const std::string& line : split(read_file(path), '\n')) {
        std::smatch part;
        bodies += line.starts_with("The response to `/") ? 1 : 0;
        const bool is_row = bodies > 0 && std::regex_match(line, part, row_);
        text += is_row ? print_rows(bodies_[bodies - 1], part[1], part[6]) : line + "\n";
      }
      text.resize(text.find_last_not_of('\n') + 2);
    }
    return texts;
  }

 private:
  struct Field {
    std::string type;
    bool may_be_null, may_be_absent, seen, seen_null;
    std::string follows = {};  // of a field without a row: the field that was answered before it
  };
  struct Body {
    std::string paths;
    std::map<std::string, Field> fields;
    // `/path?parameter=…` has the fields that there are besides with that parameter.
    bool is_of(const std::string& path) const {
      return (", " + paths + ",").find(", " + path + ",") != paths.npos || has_more_of(path);
    }
    bool has_more_of(const std::string& path) const { return paths.starts_with(path + "?"); }
  };

  void add_field(std::string name, bool is_array, Field field) {
    std::map<std::string, Field>& fields = bodies_.back().fields;
    if (is_array) {
      fields[name] = {"array", field.may_be_null, field.may_be_absent, false, false};
      name += "[]";
      field.may_be_null = false;
    }
    fields[name] = field;
  }
  Body& body(const std::string& path) {
    const auto found = std::find_if(bodies_.begin(), bodies_.end(),
                                    [&](const Body& body) { return body.is_of(path); });
    REQUIRE(found != bodies_.end());
    return *found;
  }
  void walk(const std::string& path, const Json& value, const std::string& name, bool partial) {
    if (!name.empty()) note(path, value, name);
    // It repeats the fields of `steps`, which tests/daemon/endpoints.cpp compares with it.
    if (name == "nextStep") return;
    if (value.is_array()) {
      for (const Json& element : value) walk(path, element, name + "[]", partial);
    } else if (value.is_object()) {
      const std::string prefix = name.empty() ? "" : name + ".";
      for (const auto& [key, inner] : value.items()) walk(path, inner, prefix + key, partial);
      if (!partial) check_children(path, value, prefix);
    }
  }
  void check_children(const std::string& path, const Json& value, const std::string& prefix) const {
    for (const Body& body : bodies_) {
      if (!body.is_of(path) || body.has_more_of(path)) continue;
      for (const auto& [name, field] : body.fields) {
        const std::string key = name.starts_with(prefix) ? name.substr(prefix.size()) : "";
        if (key.empty() || key.find_first_of(".[") != key.npos || field.may_be_absent) continue;
        CAPTURE(key);
        CHECK(value.contains(key));
      }
    }
  }
  void note(const std::string& path, const Json& value, const std::string& name) {
    CAPTURE(name);
    if (learns_) learn(path, value, name);
    bool documented = false;
    for (Body& body : bodies_) {
      const auto found = body.is_of(path) ? body.fields.find(name) : body.fields.end();
      if (found == body.fields.end()) continue;
      documented = true;
      Field& field = found->second;
      CAPTURE(field.type);
      if (value.is_null()) {
        field.seen_null = true;
        CHECK(field.may_be_null);
      } else {
        field.seen = true;
        CHECK(has_type(value, field.type));
      }
    }
    CHECK(documented);
  }
  void learn(const std::string& path, const Json& value, const std::string& name) {
    const auto known = std::ranges::find_if(
        bodies_, [&](const Body& each) { return each.is_of(path) && each.fields.contains(name); });
    Body& owner = known == bodies_.end() ? body(path) : *known;
    Field& field = owner.fields.try_emplace(name, Field{"", true, true, false, false, previous_})
                       .first->second;
    field.may_be_null = true;
    if (!value.is_null() && !has_type(value, field.type)) {
      field.type = value.is_number_integer() ? "integer" : value.type_name();
    }
    if (!name.ends_with("[]")) previous_ = name;
  }
  // The row of a field, and those of the new fields that follow it.
  std::string print_rows(const Body& owner, const std::string& name, const std::string& meaning) {
    std::string rows = print_row(owner, name, meaning);
    for (const auto& [other, field] : owner.fields) {
      const bool is_of_node =
          other.starts_with(nodes_) && body("/node").fields.contains(other.substr(nodes_.size()));
      if (field.follows == name && !other.ends_with("[]") && !is_of_node) {
        rows += print_rows(owner, other, "");
      }
    }
    return rows;
  }
  static std::string print_row(const Body& owner, const std::string& name,
                               const std::string& meaning) {
    const Field& field = owner.fields.at(name);
    if (!field.seen && !field.seen_null) return "";
    std::string type = field.seen ? field.type : "never with a value";
    if (const auto element = owner.fields.find(name + "[]"); element != owner.fields.end()) {
      type += element->second.seen ? " of " + element->second.type + "s" : ", always empty";
    }
    if (field.seen_null) type += " or null";
    if (field.may_be_absent && field.follows.empty()) type += ", optional";
    return "| `" + name + "` | " + type + " | " + meaning + " |\n";
  }
  static bool has_type(const Json& value, const std::string& type) {
    if (type == "integer") return value.is_number_integer();
    if (type == "number") return value.is_number();
    return type == value.type_name();
  }

  const std::regex row_{R"(\| `([\w.\[\]]+)` \| (array of )?(string|integer|number|boolean|object))"
                        R"(s?( or null)?(, optional)? \| (\S.*) \|)"};
  const std::string nodes_ = "sites[].nodes[].";
  const bool learns_;
  std::vector<Body> bodies_;
  std::string previous_;
};
