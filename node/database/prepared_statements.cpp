#include "node/database/prepared_statements.hpp"

#include <utility>

namespace primgr {

std::string Prepared_Statements::query(const std::string& name, std::string sql) {
  const auto known = texts_.find(name);
  if (known != texts_.end() && known->second == sql) {
    new_name_.clear();
    return "EXECUTE " + name;
  }
  new_name_ = name;
  new_text_ = std::move(sql);
  const std::string removal = known == texts_.end() ? "" : "DEALLOCATE " + name + "; ";
  return removal + "PREPARE " + name + " AS " + new_text_ + "; EXECUTE " + name;
}

bool Prepared_Statements::confirm(std::string_view tag) {
  if (tag == "PREPARE") {
    texts_[new_name_] = new_text_;
    return true;
  }
  if (tag == "DEALLOCATE") {
    texts_.erase(new_name_);
    return true;
  }
  return false;
}

bool Prepared_Statements::invalidate(const std::string& name, std::string_view sqlstate) {
  // These two can follow a command that was cancelled between its effect and its tag.
  constexpr std::string_view does_not_exist = "26000", exists_already = "42P05";
  if (sqlstate == does_not_exist) return texts_.erase(name) > 0;
  // "cached plan must not change result type", as after an update of the extension. Other errors
  // have this SQLSTATE too, so it does not count for a statement that has just been prepared.
  const bool has_other_columns = sqlstate == "0A000" && name != new_name_ && texts_.contains(name);
  if (sqlstate != exists_already && !has_other_columns) return false;
  texts_[name].clear();
  return true;
}

}  // namespace primgr
