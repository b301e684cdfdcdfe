#include "cluster/advice/advice.hpp"

#include <utility>

namespace primgr {

Advice Advice::with_symptom(Symptom cause) && {
  symptom = cause;
  return std::move(*this);
}

Advice Advice::with_value(std::string text) && {
  value = std::move(text);
  return std::move(*this);
}

Advice Advice::with_subject(std::string name) && {
  subject = name;
  return std::move(*this).with_value(std::move(name));
}

Advice Advice::with_warning(std::string_view text) && {
  warning = text;
  return std::move(*this);
}

bool Advice::is_same_as(const Advice& advice) const {
  return repair == advice.repair && names_equal(on->row.name, advice.on->row.name) &&
         targets() == advice.targets() && symptom == advice.symptom && subject == advice.subject;
}

std::vector<std::string> Advice::targets() const {
  const Repair_Definition* definition = find_repair(repair);
  if (!definition || definition->targets == Targets::none) return {};
  if (definition->targets == Targets::several) return lost;
  if (definition->targets == Targets::value) return {value};
  if (other == on) return {};
  return {other->row.name};
}

std::string Advice::target() const {
  const std::vector<std::string> names = targets();
  return names.empty() ? "" : names.front();
}

std::string Advice::fill(std::string_view text) const {
  std::string result;
  while (true) {
    const std::size_t begin = text.find('{');
    result += text.substr(0, begin);
    if (begin == std::string_view::npos) return result;
    const std::string_view place = text.substr(begin, text.find('}', begin) + 1 - begin);
    if (place == "{node}") result += on->row.name;
    if (place == "{other}") result += other->row.name;
    if (place == "{value}") result += value;
    text.remove_prefix(begin + place.size());
  }
}

std::string Advice::risk() const {
  const Repair_Definition* definition = find_repair(repair);
  return fill(warning.value_or(definition ? definition->warning : ""));
}

Advices or_else(Advices advices, std::string_view when, const Advices& others) {
  if (others.empty()) return advices;
  advices.push_back(others.front());
  advices.back().when = when;
  return advices;
}

Advices repeat_on_each(Repair repair, const std::vector<const Node_Status*>& nodes,
                       std::string_view why) {
  Advices advices;
  for (const Node_Status* node : nodes) {
    advices.emplace_back(repair, *node, why);
    if (advices.size() > 1) advices.back().when = "The same on {node}";
  }
  return advices;
}

}  // namespace primgr
