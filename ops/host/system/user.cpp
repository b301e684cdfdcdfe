#include "ops/host/system/user.hpp"

#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <deque>
#include <filesystem>
#include <stdexcept>

#include "base/text.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

namespace {

User make_user(const std::string& name, uid_t uid, gid_t gid, const std::string& home) {
  User user{name, uid, gid, home, std::vector<gid_t>(1024)};
  int count = static_cast<int>(user.groups.size());
  if (getgrouplist(name.c_str(), gid, user.groups.data(), &count) < 0) {
    user.groups = {gid};
  } else {
    user.groups.resize(static_cast<std::size_t>(count));
  }
  return user;
}

// A static program reads only /etc/passwd. getent(1) asks the other name services.
std::optional<User> look_up_user(const passwd* entry, const std::string& key) {
  if (entry) return make_user(entry->pw_name, entry->pw_uid, entry->pw_gid, entry->pw_dir);
  const Program_Result result = ask_system({"getent", "passwd", "--", key});
  const std::vector<std::string> fields = split(result.output, ':');
  if (!result.succeeded() || fields.size() < 7) return std::nullopt;
  const auto uid = whole_number<uid_t>(fields[2]), gid = whole_number<gid_t>(fields[3]);
  if (!uid || !gid) return std::nullopt;
  return make_user(fields[0], *uid, *gid, fields[5]);
}

bool others_may_write(const struct stat& status) {
  return (status.st_mode & S_IWOTH) || ((status.st_mode & S_IWGRP) && status.st_gid != 0);
}

}  // namespace

std::optional<User> find_user(const std::string& name) {
  return look_up_user(getpwnam(name.c_str()), name);
}

User user_with_id(uid_t uid) {
  const std::string number = std::to_string(uid);
  return look_up_user(getpwuid(uid), number).value_or(User{number, uid, nobody, "/", {nobody}});
}

void become(const User& user) {
  if (geteuid() == user.uid) return;
  if (setgroups(user.groups.size(), user.groups.data()) != 0 || setgid(user.gid) != 0 ||
      setuid(user.uid) != 0) {
    throw std::runtime_error("cannot act as the user " + user.name + ": " + std::strerror(errno));
  }
}

Path_Control control_of(const std::string& path) {
  namespace fs = std::filesystem;
  constexpr int most_links = 40;  // as in Linux
  std::error_code error;
  const fs::path absolute = fs::absolute(path, error);
  std::deque<fs::path> rest(absolute.begin(), absolute.end());
  fs::path reached;
  Path_Control control;
  // In a directory such as /tmp, others can create entries but not replace those of root.
  bool is_shared = false;
  for (int links = 0; !rest.empty();) {
    const fs::path next = (reached / rest.front()).lexically_normal();
    rest.pop_front();
    struct stat status {};
    if (lstat(next.c_str(), &status) != 0) break;
    if (status.st_uid != 0) control = {status.st_uid, false};
    if (S_ISLNK(status.st_mode)) {
      const fs::path target = fs::read_symlink(next, error);
      if (!control.root_only || error || ++links > most_links) return {control.owner, false};
      rest.insert(rest.begin(), target.begin(), target.end());
      continue;
    }
    is_shared = others_may_write(status);
    if (is_shared && !(S_ISDIR(status.st_mode) && (status.st_mode & S_ISVTX))) {
      control.root_only = false;
    }
    reached = next;
  }
  return {control.owner, control.root_only && !is_shared};
}

User controller_of(const std::string& path) {
  return user_with_id(control_of(path).owner);
}

}  // namespace primgr::ops
