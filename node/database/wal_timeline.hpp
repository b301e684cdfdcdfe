// How a standby without a WAL receiver shows its timeline.

#pragma once

#include <string>

namespace primgr {

// A query for the timeline of the WAL at `byte`, which is an SQL expression for the distance from
// 0/0. The result has eight hexadecimal digits, and is null if pg_wal has no such segment.
//
// The first segment of a timeline also has the records from before the switch, so the newest
// timeline counts. But pg_rewind keeps a segment of the abandoned timeline, and removes only its
// history file. So a timeline that is newer than every history file does not count.
inline std::string wal_timeline_sql(const std::string& byte) {
  return "SELECT max(left(f.name, 8)) FROM pg_ls_waldir() AS f, (SELECT " + byte +
         " AS position, pg_size_bytes(current_setting('wal_segment_size')) AS size) AS r"
         " WHERE length(f.name) = 24 AND right(f.name, 16) ="
         " lpad(upper(to_hex(div(r.position, 4294967296)::bigint)), 8, '0') ||"
         " lpad(upper(to_hex(div(mod(r.position, 4294967296), r.size)::bigint)), 8, '0')"
         " AND left(f.name, 8) COLLATE \"C\" <="
         " (SELECT coalesce(max(left(h.name, 8) COLLATE \"C\"), '00000001')"
         " FROM pg_ls_waldir() AS h WHERE h.name LIKE '________.history')";
}

}  // namespace primgr
