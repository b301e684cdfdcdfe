#include "ops/host/server_files/wal_digest.hpp"

#include <algorithm>
#include <fstream>

#include "node/auth/signature.hpp"

namespace primgr::ops {

namespace {

// As a decimal number. Empty: it cannot be read.
std::string read_link_of_file(const std::string& path) {
  std::ifstream file(path, std::ios::binary);
  Lsn link = 0;
  file.seekg(first_link_offset).read(reinterpret_cast<char*>(&link), sizeof link);
  return file ? std::to_string(link) : "";
}

Strings sum_pieces(const std::string& path, Lsn length) {
  Strings sums;
  std::ifstream file(path, std::ios::binary);
  for (Lsn start = 0; start < length; start += digest_piece) {
    std::string piece(static_cast<std::size_t>(std::min(digest_piece, length - start)), '\0');
    file.read(piece.data(), std::ssize(piece));
    // A short file has a short last piece, as with pg_read_binary_file().
    piece.resize(static_cast<std::size_t>(file.gcount()));
    if (piece.empty() || file.bad()) break;
    sums.push_back(sha256_sum(piece));
  }
  return sums;
}

}  // namespace

Segment_Digest read_segment_digest(const User& owner, const std::string& path, Lsn length) {
  const auto read = [&] {
    Strings values = sum_pieces(path, length);
    values.push_back(read_link_of_file(path));
    return values;
  };
  const Strings found = call_all({{owner, read}}, digest_limit).front().values;
  if (found.empty()) return {};
  return {Strings(found.begin(), found.end() - 1), whole_number<Lsn>(found.back())};
}

}  // namespace primgr::ops
