#include "base/permissions.hpp"

#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <optional>
#include <vector>

namespace primgr {

namespace {

struct Credentials {
  uid_t user = 0;
  std::vector<gid_t> groups;
};

std::optional<Credentials> find_credentials(const std::string& name) {
  passwd entry{};
  passwd* found = nullptr;
  std::array<char, 4096> buffer{};
  if (getpwnam_r(name.c_str(), &entry, buffer.data(), buffer.size(), &found) != 0 || !found)
    return std::nullopt;
  int count = 1024;
  std::vector<gid_t> groups(static_cast<std::size_t>(count));
  if (getgrouplist(name.c_str(), entry.pw_gid, groups.data(), &count) < 0) return std::nullopt;
  groups.resize(static_cast<std::size_t>(count));
  return Credentials{entry.pw_uid, groups};
}

// `right`: S_IROTH or S_IXOTH.
bool is_denied(const Credentials& credentials, const std::filesystem::path& path, mode_t right) {
  struct stat status {};
  if (stat(path.c_str(), &status) != 0) return errno == ENOENT;
  if (credentials.user == 0 || getxattr(path.c_str(), "system.posix_acl_access", nullptr, 0) > 0)
    return false;
  const bool is_member = std::ranges::contains(credentials.groups, status.st_gid);
  const unsigned shift = status.st_uid == credentials.user ? 6 : is_member ? 3 : 0;
  return (status.st_mode & (right << shift)) == 0;
}

bool is_denied_on_path(const Credentials& credentials, const std::filesystem::path& file) {
  std::filesystem::path directory;
  for (const std::filesystem::path& part : file.parent_path()) {
    if (is_denied(credentials, directory /= part, S_IXOTH)) return true;
  }
  return is_denied(credentials, file, S_IROTH);
}

}  // namespace

bool is_unreadable_for(const std::string& user, const std::string& path) {
  const std::optional<Credentials> credentials = find_credentials(user);
  if (!credentials) return false;
  std::error_code error;
  const std::filesystem::path target = std::filesystem::canonical(path, error);
  return is_denied_on_path(*credentials, path) ||
         (!error && is_denied_on_path(*credentials, target));
}

}  // namespace primgr
