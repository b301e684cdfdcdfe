#include "ops/host/server_files/wal_segments.hpp"

#include <algorithm>
#include <cstdint>
#include <fstream>
#include <utility>

#include "ops/host/server_files/data_files.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

namespace {

// PostgreSQL's XLogLongPageHeaderData, with which each segment begins.
struct Segment_Header {
  std::uint16_t magic = 0, info = 0;
  std::uint32_t timeline = 0;  // an earlier one in the first segment of a timeline
  Lsn address = 0;             // 0 in a preallocated segment, and an earlier one in a recycled one
  std::uint32_t remaining_length = 0;
  std::uint64_t system_identifier = 0;
  std::uint32_t segment_size = 0, page_size = 0;
};

Segment_Header read_header(const std::filesystem::path& file) {
  Segment_Header header;
  std::ifstream(file, std::ios::binary).read(reinterpret_cast<char*>(&header), sizeof header);
  return header;
}

// Those that contain WAL, of whichever timeline.
Wal_Segments read_written_segments(const std::filesystem::path& directory) {
  Wal_Segments segments;
  for (const std::filesystem::path& file : contents_of(directory)) {
    std::error_code is_gone;  // a running server may have recycled it
    const std::uintmax_t size = std::filesystem::file_size(file, is_gone);
    const auto segment = is_gone ? std::nullopt : segment_named(file.filename(), size);
    if (segment && read_header(file).address == segment->begin) segments.push_back(*segment);
  }
  std::ranges::sort(segments, {}, &Wal_Segment::name);
  return segments;
}

// By the history files. The first timeline has none.
int find_newest_timeline(const std::filesystem::path& directory) {
  int newest = 1;
  for (const std::filesystem::path& file : contents_of(directory)) {
    if (file.extension() != ".history") continue;
    newest = std::max(newest, whole_number(file.stem().string(), 16).value_or(0));
  }
  return newest;
}

}  // namespace

std::optional<Wal_Segment> segment_named(const std::string& name, Lsn size) {
  constexpr std::size_t name_length = 24;
  const std::string_view digits = std::string_view(name).substr(0, name_length);
  if (digits.size() < name_length || (name != digits && name.substr(name_length) != ".partial"))
    return std::nullopt;
  const auto timeline = whole_number(digits.substr(0, 8), 16);
  const auto high = whole_number<Lsn>(digits.substr(8, 8), 16),
             number = whole_number<Lsn>(digits.substr(16), 16);
  if (!timeline || *timeline < 1 || !high || !number || size == 0) return std::nullopt;
  const Lsn begin = (*high << 32) + *number * size;
  return Wal_Segment{name, *timeline, begin, begin + size};
}

bool is_damaged_segment(const std::filesystem::path& file, const std::string& system_identifier) {
  const Segment_Header header = read_header(file);
  const auto segment = segment_named(file.filename(), std::max<Lsn>(header.segment_size, 1));
  if (!segment) return false;
  std::error_code is_no_file;
  const bool is_of_cluster =
      system_identifier.empty() || system_identifier == std::to_string(header.system_identifier);
  return !is_of_cluster || header.address != segment->begin || header.timeline == 0 ||
         std::cmp_greater(header.timeline, segment->timeline) ||
         header.segment_size != std::filesystem::file_size(file, is_no_file);
}

bool have_wal(const Wal_Segments& segments, Lsn from, Lsn to) {
  Wal_Segments by_position = segments;
  std::ranges::sort(by_position, {}, &Wal_Segment::begin);
  for (const Wal_Segment& segment : by_position) {
    if (segment.name.ends_with(".partial")) continue;
    if (segment.begin <= from) from = std::max(from, segment.end);
  }
  return from >= to;
}

void remove_wal_after(const std::filesystem::path& directory, int timeline, Lsn position) {
  namespace fs = std::filesystem;
  for (const Wal_Segment& segment : read_written_segments(directory)) {
    if (segment.timeline < timeline || segment.end <= position) continue;
    const fs::path file = directory / segment.name, cut = directory / incomplete_name;
    fs::remove(directory / "archive_status" / (segment.name + ".ready"));
    if (segment.begin >= position) {
      fs::remove(file);
      continue;
    }
    // An interruption must not leave a segment of the wrong size.
    fs::copy_file(file, cut, fs::copy_options::overwrite_existing);
    fs::resize_file(cut, position - segment.begin);
    fs::resize_file(cut, segment.end - segment.begin);
    flush_file_system(directory);
    fs::rename(cut, file);
  }
  flush_file_system(directory);
}

Wal_Segments read_wal_segments(const std::filesystem::path& directory) {
  Wal_Segments segments = read_written_segments(directory);
  const int newest = find_newest_timeline(directory);
  std::erase_if(segments, [&](const Wal_Segment& segment) { return segment.timeline > newest; });
  return segments;
}

Wal_Segments list_wal_segments(const User& owner, const std::string& directory) {
  const auto list = [&] {
    Strings found;
    for (const Wal_Segment& segment : read_wal_segments(directory))
      found.insert(found.end(), {segment.name, std::to_string(segment.end - segment.begin)});
    return found;
  };
  const Strings found = call_as(owner, list);
  Wal_Segments segments;
  for (std::size_t i = 0; i + 1 < found.size(); i += 2) {
    if (const auto segment = segment_named(found[i], whole_number<Lsn>(found[i + 1]).value_or(0)))
      segments.push_back(*segment);
  }
  return segments;
}

}  // namespace primgr::ops
