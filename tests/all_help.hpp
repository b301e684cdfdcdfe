// The help of all commands, as one text.

#pragma once

#include <string>

#include "cli/help.hpp"

inline std::string all_help() {
  using Mode = primgr::Options::Mode;
  std::string text;
  for (int mode = 0; mode <= static_cast<int>(Mode::version); ++mode) {
    text += primgr::help_for(static_cast<Mode>(mode));
  }
  return text;
}
