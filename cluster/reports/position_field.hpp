// A position of the primary as a field, with only its name and its age.

#pragma once

#include <optional>
#include <utility>

#include "cluster/reports/fields.hpp"
#include "node/rules/report.hpp"

namespace primgr {

inline void position_field(Fields& f, const char* key, std::optional<Primary_Position>& position) {
  bool is_known = position.has_value();
  Primary_Position seen = position.value_or({});
  f.object(key, is_known, [&](Fields& p) {
    p("name", seen.name).position("position", seen.position)("ageSeconds", seen.age);
  });
  if (is_known) position = std::move(seen);
}

}  // namespace primgr
