// Collects what nodes report, so that a text which several of them share is printed once.

#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/text.hpp"

namespace primgr {

class Shared_Texts {
 public:
  void add(const std::string& node, const std::string& text) {
    if (!nodes_.contains(text)) order_.push_back(text);
    nodes_[text].push_back(node);
  }
  // Each text once, after the names of its nodes: "n2, n3: replay is paused".
  std::vector<std::string> all() const {
    std::vector<std::string> texts;
    for (const std::string& text : order_) texts.push_back(joined(nodes_.at(text)) + ": " + text);
    return texts;
  }
  const std::vector<std::string>& texts() const { return order_; }
  const std::vector<std::string>& nodes_of(const std::string& text) const {
    return nodes_.at(text);
  }

 private:
  std::vector<std::string> order_;
  std::map<std::string, std::vector<std::string>> nodes_;
};

}  // namespace primgr
