// A piece of advice as a value: which repair, on which node, towards which node, and why.

#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cluster/advice/repairs.hpp"
#include "cluster/reports/node_status.hpp"

namespace primgr {

// In `why`, `when` and `warning`, {node} stands for the name of `on`, {other} for the name of
// `other`, and {value} for `value`. The nodes must outlive the advice.
struct Advice {
  Advice(Repair what, const Node_Status& node, const Node_Status& towards, std::string_view reason)
      : repair(what), on(&node), other(&towards), why(reason) {}
  // Advice that concerns no second node.
  Advice(Repair what, const Node_Status& node, std::string_view reason)
      : Advice(what, node, node, reason) {}

  Advice with_value(std::string text) &&;
  // Replaces the warning of the repair; an empty text removes it.
  Advice with_warning(std::string_view text) &&;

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
