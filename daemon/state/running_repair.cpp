#include "daemon/state/running_repair.hpp"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "base/error.hpp"
#include "base/json.hpp"
#include "daemon/state/failed_repair.hpp"

namespace primgr {

namespace {

struct flock lock_of_whole_file(short type) {
  struct flock lock {};
  lock.l_type = type;
  return lock;
}

}  // namespace

// No node has this file for its failures, because a name is URL-encoded there.
std::string running_repair_path(const std::string& node_name, int port) {
  return failed_repair_path(node_name, port) + "%running";
}

Descriptor mark_running_repair(const std::string& path, const std::string& repair) {
  namespace fs = std::filesystem;
  std::error_code error;
  const fs::path directory = fs::path(path).parent_path();
  // The daemon must be able to read it, whatever the umask is.
  if (fs::create_directory(directory, error)) fs::permissions(directory, fs::perms{0755}, error);
  // The file is locked before other users can open it, so that none of them can prevent the lock.
  fs::remove(path, error);
  Descriptor mark(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  const struct flock lock = lock_of_whole_file(F_WRLCK);
  if (!mark || fcntl(mark.get(), F_OFD_SETLK, &lock) != 0) return {};
  std::ofstream(path) << dump({{"name", repair}, {"boottime", in_seconds(kernel_boottime())}});
  fchmod(mark.get(), 0644);
  return mark;
}

std::optional<Running_Repair> read_running_repair(const std::string& path) try {
  const Descriptor mark(open(path.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
  struct flock lock = lock_of_whole_file(F_RDLCK);
  if (!mark || fcntl(mark.get(), F_OFD_GETLK, &lock) != 0 || lock.l_type == F_UNLCK)
    return std::nullopt;
  const Json record = parse_json(read_file(path));
  const auto began = number_at(record, "boottime");
  if (!began) return std::nullopt;
  return Running_Repair{text_at(record, "name"),
                        std::max(kernel_boottime() - from_seconds(*began), Time::zero())};
} catch (const Input_Error&) {
  return std::nullopt;  // the next repair is replacing it
}

}  // namespace primgr
