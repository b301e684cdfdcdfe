#include "ops/host/actions/two_phase_files.hpp"

#include <cstdio>
#include <filesystem>

#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/actions/diverged_wal.hpp"

namespace primgr::ops {

namespace {

std::optional<Lsn> find_starting_checkpoint(const Host& host) {
  constexpr std::string_view key = "CHECKPOINT LOCATION: ";
  const File_State label =
      host.file(host.postgres.owner, host.postgres.data_directory + "/backup_label");
  for (const std::string& line : split(label.text.value_or(""), '\n')) {
    if (line.starts_with(key)) return parse_lsn(line.substr(key.size()));
  }
  return std::nullopt;
}

}  // namespace

bool remove_future_two_phase_files(const Host& host) {
  namespace fs = std::filesystem;
  const Postgres& postgres = host.postgres;
  const std::optional<Lsn> checkpoint = find_starting_checkpoint(host);
  if (!checkpoint) return true;
  const fs::path directory = postgres.data_directory + "/pg_twophase";
  // From version 17 on, a name is the full transaction ID in 16 hexadecimal digits.
  const Strings names = call_as(postgres.owner, [&] {
    Strings found;
    for (const fs::path& file : contents_of(directory)) {
      if (file.filename().string().size() == 16) found.push_back(file.filename());
    }
    return found;
  });
  if (names.empty()) return true;
  const std::optional<std::uint64_t> next = find_next_transaction(host, *checkpoint);
  if (!next) return false;
  const std::string first_future = formatted("{:016X}", *next);
  do_as(postgres.owner, [&] {
    for (const std::string& name : names) {
      if (name >= first_future) fs::remove(directory / name);
    }
  });
  return true;
}

}  // namespace primgr::ops
