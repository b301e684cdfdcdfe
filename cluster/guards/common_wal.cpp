#include "cluster/guards/common_wal.hpp"

#include <algorithm>

namespace primgr {

Lsn end_of_common_wal(const Evidence& evidence, const Timeline_End& fork) {
  if (!evidence.control->was_in_recovery) return fork.position;
  return std::min(fork.position, std::max(evidence.self.replayed, evidence.control->replayed));
}

std::vector<int> timelines_with_wal(const Server_Evidence& server, Lsn position, Lsn segment_end) {
  std::vector<int> timelines;
  Lsn begin = 0;
  for (const Timeline_End& ancestor : *server.ancestors) {
    if (begin < segment_end && ancestor.position >= position)
      timelines.push_back(ancestor.timeline);
    begin = ancestor.position;
  }
  if (begin < segment_end) timelines.push_back(server.timeline);
  std::ranges::reverse(timelines);
  return timelines;
}

Lsn length_to_compare(Lsn begin, Lsn end, std::optional<Lsn> last_record) {
  constexpr Lsn record_header = 24;
  const bool is_in_segment = last_record > begin && last_record < end;
  return (is_in_segment ? std::min(*last_record + record_header, end) : end) - begin;
}

bool Wal_Comparison::has_equal_digests() const {
  return std::ranges::find_first_of(own, theirs) != own.end();
}

bool Wal_Comparison::is_same() const {
  return has_equal_digests() && !may_be_own_copy;
}

bool Wal_Comparison::is_different() const {
  return is_short || is_linked == false ||
         (!own.empty() && !theirs.empty() && !has_equal_digests());
}

bool allows_rewind(const Wal_Comparison& wal, const Control_Data& control) {
  if (wal.is_different()) return false;
  return wal.is_same() || wal.is_linked == true || control.was_in_recovery;
}

}  // namespace primgr
