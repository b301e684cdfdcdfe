#include "cli/question.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <iostream>

#include "base/json.hpp"
#include "base/text.hpp"

namespace primgr {

namespace {

bool is_or_was_terminal(int descriptor) {
  return isatty(descriptor) == 1 || errno == EIO;
}

}  // namespace

bool is_interactive() {
  return is_or_was_terminal(STDIN_FILENO) && is_or_was_terminal(STDERR_FILENO);
}

bool can_ask() {
  // A background job that reads from the terminal is stopped.
  return is_interactive() || (isatty(STDIN_FILENO) == 1 && tcgetpgrp(STDIN_FILENO) == getpgrp());
}

bool operator_agrees(const std::vector<std::string>& warnings) {
  std::string text;
  for (const std::string& warning : warnings) text += "Warning: " + printable(warning) + "\n";
  const int terminal = isatty(STDERR_FILENO) == 1 ? STDERR_FILENO : STDIN_FILENO;
  if (dprintf(terminal, "%sContinue? [y/N] ", text.c_str()) < 0) return false;
  std::string answer;
  std::getline(std::cin, answer);
  const std::string_view word = trimmed(answer);
  return word == "y" || word == "Y" || word == "yes";
}

}  // namespace primgr
