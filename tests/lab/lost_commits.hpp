// Judges lost commits by the guarantee of one history (doc/guarantees.md): a change of primary
// loses only what the successor had not received when it was promoted, and the commits of a few
// further seconds.

#pragma once

#include <cstddef>
#include <set>
#include <string>
#include <vector>

#include "tests/lab/row_writers.hpp"

// The server, as in Row, was promoted at that result of seconds_now().
struct Seen_Promotion {
  std::string server;
  double time;
};

struct Lost_Rows {
  std::size_t count = 0;
  // From the first to the last of them that one change of primary lost after the promotion of the
  // successor. An old primary may return long after that promotion, so the time until then does not
  // count. Infinite: the successor was not promoted at all, but is an old primary that has
  // returned.
  double further_seconds = 0;

  bool is_within_guarantee(const std::string& timing = "fast") const {
    return further_seconds <= (timing == "fast" ? 8 : 12);
  }
};

// `present`: the numbers of the rows that the primary has now. The successor of a lost row is the
// server that accepted the next row that is still present. A lost row without one is only counted.
Lost_Rows find_lost_rows(const std::vector<Row>& rows, const std::set<long>& present,
                         const std::vector<Seen_Promotion>& promotions);
