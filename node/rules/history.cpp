#include "node/rules/history.hpp"

#include <algorithm>
#include <utility>

namespace primgr {

void add_change(History& history, State_Change change) {
  history.push_back(std::move(change));
  while (history.size() > max_changes) history.pop_front();
}

void end_run(History& history, Wall_Time last_running, Daemon_End how) {
  if (history.empty() || !history.back().to) return;
  const State_Change& last = history.back();
  const Wall_Time end = std::max(last_running, last.at);
  const bool is_unexpected = how == Daemon_End::unexpected;
  add_change(history,
             {.at = end,
              .from = last.to,
              .reason = is_unexpected ? "primgr stopped unexpectedly, some time after this last "
                                        "sign of life: it was killed, or the host stopped"
                                      : "primgr was stopped",
              .lasted = end - last.at,
              .is_last_sign = is_unexpected});
}

std::string bounded_reason(std::string text) {
  if (text.size() <= max_reason) return text;
  std::size_t end = max_reason - 3;
  while (end > 0 && (text[end] & 0xc0) == 0x80) --end;  // the rest of a UTF-8 character
  return text.substr(0, end) + "...";
}

}  // namespace primgr
