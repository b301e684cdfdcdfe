// The digest of a local WAL segment, which must be the one that a server computes with sha256().

#include "ops/host/server_files/wal_digest.hpp"

#include <doctest/doctest.h>
#include <unistd.h>

#include <fstream>

#include "tests/state_folder.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("repair");

namespace {

ops::Segment_Digest digest_of_file(const std::string& path, Lsn length) {
  return ops::read_segment_digest(ops::user_with_id(geteuid()), path, length);
}

}  // namespace

TEST_CASE("the beginning of a segment has one SHA-256 sum for each piece that can be read") {
  const State_Folder directory;
  const std::string path = directory.path("segment");
  std::ofstream(path) << std::string(ops::digest_piece, '\0') << "abcdef";
  const std::string of_zeros = "080acf35a507ac9849cfcba47dc2ad83e01b75663a516279c8b9d243b719643e";
  const std::string of_abc = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
  CHECK(digest_of_file(path, ops::digest_piece).sums == ops::Strings{of_zeros});
  CHECK(digest_of_file(path, ops::digest_piece + 3).sums == ops::Strings{of_zeros, of_abc});
  CHECK(digest_of_file(path, 3 * ops::digest_piece).sums.size() == 2);
  CHECK(digest_of_file(directory.path("missing"), 3).sums.empty());
}

TEST_CASE("the link of a segment's first record is read only if it is whole") {
  const State_Folder directory;
  const std::string path = directory.path("segment");
  const Lsn link = 0x1'01000060;
  const std::string start =
      std::string(48, 'x') + std::string(reinterpret_cast<const char*>(&link), sizeof link);
  CHECK_FALSE(digest_of_file(path, 0).first_link);
  std::ofstream(path) << start;
  CHECK(digest_of_file(path, 0).first_link == link);
  std::ofstream(path) << start.substr(0, start.size() - 1);
  CHECK_FALSE(digest_of_file(path, 0).first_link);
}

TEST_SUITE_END();
