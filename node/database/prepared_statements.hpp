// The statements that one session has prepared, so that the server parses and plans each only once.

#pragma once

#include <map>
#include <string>
#include <string_view>

namespace primgr {

// A statement is prepared in the query that first executes it. So a statement that cannot be
// prepared, because of a lock or a missing object, fails alone, as it would without preparation.
// PostgreSQL plans a statement again by itself when the objects that it uses have changed.
//
// Not thread-safe. A session has one query under way at a time.
class Prepared_Statements {
 public:
  // The query that executes `sql` under that name. It first prepares the statement, unless the
  // session has it with the same text.
  std::string query(const std::string& name, std::string sql);
  // Notes a command tag in the answer to the last query. False: it is not about a preparation.
  bool confirm(std::string_view tag);
  // Notes an error of that statement. True: the preparation is at fault, and the next query()
  // replaces it.
  bool invalidate(const std::string& name, std::string_view sqlstate);

 private:
  // By name, as the server has confirmed them. An error later in the same query undoes neither
  // PREPARE nor DEALLOCATE. An empty text: the statement exists, and must be replaced.
  std::map<std::string, std::string> texts_;
  // What the last query prepares. Empty: it only executes.
  std::string new_name_, new_text_;
};

}  // namespace primgr
