// A piece of advice as a value: which repair, on which node, towards which node, and why.

#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/advice/repairs.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr {

// What an advice responds to. A symptom has a value of its own if it can remain after the same
// repair has cured another one, or if a rule has to recognize it.
enum class Symptom {
  other,
  none,  // the diagnosis does not have this repair, but the guards allow it
  lacks_time_limits,
  lacks_slot,
  does_not_stream,
  does_not_reach_primary,
  wrong_upstream,
  wrong_application_name,
  wrong_host,
  clients_blocked,
  repmgrd_hangs,
  repmgrd_missed_promotion,
  repmgrd_has_notice,
  repmgrd_is_outdated,
  gap_is_permanent,
  slow_start,
  slow_replay,
};

// In `why`, `when` and `warning`, {node} stands for the name of `on`, {other} for the name of
// `other`, and {value} for `value`. The nodes must outlive the advice.
struct Advice {
  Advice(Repair what, const Node_Status& node, const Node_Status& towards, std::string_view reason)
      : repair(what), on(&node), other(&towards), why(reason) {}
  // Advice that concerns no second node.
  Advice(Repair what, const Node_Status& node, std::string_view reason)
      : Advice(what, node, node, reason) {}

  Advice with_symptom(Symptom cause) &&;
  Advice with_value(std::string text) &&;
  // A value that names what the repair changes, such as a setting.
  Advice with_subject(std::string name) &&;
  // Replaces the warning of the repair; an empty text removes it.
  Advice with_warning(std::string_view text) &&;

  // Whether both have the same repair, node, targets, symptom and subject. They may come from
  // different reports, so no text counts: it can name a time or an amount that has grown.
  bool is_same_as(const Advice& advice) const;

  // The names that follow the command. For Targets::value, that is `value`.
  std::vector<std::string> targets() const;
  // The first of them; empty: there is none.
  std::string target() const;
  // Replaces the placeholders. Names come from other hosts, so placeholders in them are kept.
  std::string fill(std::string_view text) const;
  // What can be lost; empty: nothing.
  std::string risk() const;

  Repair repair;
  const Node_Status* on;
  const Node_Status* other;
  Symptom symptom = Symptom::other;
  std::string subject;
  std::string_view why;
  std::string_view when;  // for an alternative: the condition under which it is right
  std::optional<std::string_view> warning;
  std::string value;
  std::string remark;             // a sentence that follows `why`, without placeholders
  bool with_yes = false;          // the command has --yes
  bool is_overdue = false;        // it was a wait, whose deadline has passed
  std::vector<std::string> lost;  // the arguments of Repair::declare_lost
  std::string timeouts_in;        // as in Step
};

// The next step, followed by its alternatives.
using Advices = std::vector<Advice>;

// Appends the first of `others` as an alternative that is right under the condition `when`.
Advices or_else(Advices advices, std::string_view when, const Advices& others);

// The same step on each of the nodes.
Advices repeat_on_each(Repair repair, const std::vector<const Node_Status*>& nodes,
                       std::string_view why);

}  // namespace primgr
