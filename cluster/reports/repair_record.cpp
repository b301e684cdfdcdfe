#include "cluster/reports/repair_record.hpp"

#include "cluster/reports/fields.hpp"

namespace primgr {

namespace {

std::string counted(std::uint64_t count, const std::string& noun) {
  return std::to_string(count) + " " + noun + (count == 1 ? "" : "s");
}

void record_fields(Fields& f, Repair_Record& record) {
  f("discarded", record.discarded)("archiveGap", record.archive_gap);
  f("abandonedHistory", record.abandoned_history);
}

}  // namespace

std::string Diverged_Commits::describe() const {
  if (!count) return "an unknown number of commits";
  std::vector<std::string> kinds;
  if (*count > 0) kinds.push_back(counted(*count, "commit"));
  if (prepared > 0) kinds.push_back(counted(prepared, "prepared transaction"));
  if (*count + prepared == 1) return kinds.front() + ", at " + last + " UTC";
  const std::string day = first.substr(0, first.find(' ') + 1);
  return joined(kinds, " and ") + ", from " + first + " to " +
         last.substr(last.starts_with(day) ? day.size() : 0) + " UTC";
}

std::string Archive_Gap::describe() const {
  return "the archive lacks WAL from " + first_file +
         " on, so no backup from before the last failover can be restored past it" +
         (kept_in.empty() ? "" : "; that WAL is in " + kept_in);
}

void fields(Fields& f, Discarded_Commits& discarded) {
  f("at", discarded.time)("agoSeconds", discarded.ago)("commits", discarded.count);
  f("preparedTransactions", discarded.prepared)("repmgrCommits", discarded.of_repmgr);
  f("firstCommit", discarded.first)("lastCommit", discarded.last);
  f("timeline", discarded.timeline).position("position", discarded.position);
  f("keptIn", discarded.kept_in)("partlyRecycled", discarded.is_partly_recycled);
}

void fields(Fields& f, Archive_Gap& gap) {
  f("firstFile", gap.first_file)("keptIn", gap.kept_in);
}

std::string repair_record_path(const std::string& node_name, int port) {
  return "/var/lib/primgr-repair/" + std::to_string(port) + "-" + url_encoded(node_name);
}

Repair_Record parse_repair_record(const std::string& text, Time now) {
  const Json file = parse_json(text);
  Repair_Record record;
  Fields read(file);
  record_fields(read, record);
  const Time since = from_seconds(in_seconds(now) - number_at(file, "written").value_or(0));
  for (Discarded_Commits& discarded : record.discarded) discarded.ago += since;
  return record;
}

std::string print_repair_record(Repair_Record record, Time now) {
  Json file;
  Fields written(file);
  record_fields(written.shown("written", in_seconds(now)), record);
  return dump(file) + "\n";
}

}  // namespace primgr
