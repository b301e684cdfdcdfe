#include "ops/host/system/files.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <stdexcept>

#include "base/error.hpp"
#include "base/file.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

namespace {

namespace fs = std::filesystem;

constexpr std::size_t largest_text = 1 << 20, largest_program = 1 << 30;
constexpr int read_flags = O_RDONLY | O_NONBLOCK | O_NOCTTY | O_CLOEXEC;

[[noreturn]] void fail_on(const std::string& path, const char* verb) {
  throw std::runtime_error(std::string("cannot ") + verb + " " + path + ": " +
                           std::strerror(errno));
}

std::string read_bytes(const Descriptor& file, const std::string& path, std::size_t limit) {
  struct stat status {};
  if (!file || fstat(file.get(), &status) != 0) fail_on(path, "read");
  if (!S_ISREG(status.st_mode)) throw std::runtime_error(path + ": not a regular file");
  std::string bytes;
  char buffer[64 * 1024];
  for (ssize_t size = 1; size > 0;) {
    size = TEMP_FAILURE_RETRY(read(file.get(), buffer, sizeof buffer));
    if (size < 0) fail_on(path, "read");
    bytes.append(buffer, static_cast<std::size_t>(size));
    if (bytes.size() > limit) throw std::runtime_error(path + ": the file is too large");
  }
  return bytes;
}

std::string read_program(const std::string& path) {
  return read_bytes(Descriptor(open(path.c_str(), read_flags)), path, largest_program);
}

bool may_write(const User& user, const struct stat& status) {
  return user.is_root() || status.st_uid == user.uid ||
         ((status.st_mode & S_IWGRP) && std::ranges::contains(user.groups, status.st_gid));
}

// The path with those symbolic links resolved that only root can change.
fs::path follow_links_of_root(const fs::path& path) {
  fs::path reached;
  for (const fs::path& name : fs::absolute(path)) {
    const fs::path next = reached / name;
    const bool is_followed = fs::is_symlink(next) && control_of(reached).root_only;
    reached = is_followed ? follow_links_of_root(reached / fs::read_symlink(next)) : next;
  }
  return reached;
}

bool has_link_of_user(const fs::path& path) {
  return follow_links_of_root(path).lexically_normal() != fs::weakly_canonical(path);
}

// Fails at any symbolic link, also at one that has only just taken the place of a directory.
Descriptor open_without_links(const fs::path& directory) {
  constexpr int flags = O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
  Descriptor reached(open("/", flags | O_PATH));
  for (const fs::path& name : directory.relative_path())
    if (reached) reached.reset(openat(reached.get(), name.c_str(), flags | O_PATH));
  if (reached) reached.reset(openat(reached.get(), ".", flags | O_RDONLY));
  return reached;
}

// A name in a directory, with the file that has it now. Both are held open, so nobody can exchange
// them between the check of their owners and the change.
class Directory_Entry {
 public:
  // The path must have no symbolic link.
  explicit Directory_Entry(const fs::path& path)
      : path_(path), name_(path.filename()), directory_(open_without_links(path.parent_path())) {
    if (!directory_ || fstat(directory_.get(), &directory_status_) != 0) fail_on(path_, "write");
  }

  // Opens the present file, if there is one. Without this call, a new file takes its place.
  void open_present() {
    if (fstatat(directory_.get(), name_.c_str(), &status_, AT_SYMLINK_NOFOLLOW) != 0) return;
    if (!S_ISREG(status_.st_mode)) throw std::runtime_error(path_ + ": not a regular file");
    file_.reset(openat(directory_.get(), name_.c_str(), read_flags | O_NOFOLLOW));
    if (!file_ || fstat(file_.get(), &status_) != 0) fail_on(path_, "read");
  }

  bool is_changeable_by(const User& user) const {
    return (file_ && may_write(user, status_)) || may_rename(user);
  }

  // Whether the user can put a new file in its place that has the same owner and group.
  bool is_replaceable_without_root(const User& user) const {
    return may_rename(user) && (!file_ || (status_.st_uid == user.uid &&
                                           std::ranges::count(user.groups, status_.st_gid) > 0));
  }

  std::string text() const { return file_ ? read_bytes(file_, path_, largest_text) : ""; }

  void replace(std::string_view bytes, mode_t mode) const {
    // The name is fixed, so a file that a killed run has left behind does not stay. sudo, systemd
    // and include_dir ignore such a name.
    Replace_Options options{.temporary = "." + name_ + ".primgr-new",
                            .mode = mode,
                            .is_durable = true,
                            .directory = directory_.get()};
    if (file_)
      options.set_attributes = [this](const Descriptor& to) { return copy_attributes(to); };
    const auto replaced = replace_atomically(name_, bytes, options);
    if (replaced) return;
    errno = replaced.error().error;
    fail_on(path_, "write");
  }

 private:
  bool may_rename(const User& user) const {
    const bool is_sticky = directory_status_.st_mode & S_ISVTX;
    return may_write(user, directory_status_) &&
           (!is_sticky || user.is_root() || directory_status_.st_uid == user.uid);
  }

  bool copy_attributes(const Descriptor& to) const {
    for (const char* name : {"security.selinux", "system.posix_acl_access"}) {
      char value[4096];
      const ssize_t size = fgetxattr(file_.get(), name, value, sizeof value);
      if (size > 0) fsetxattr(to.get(), name, value, static_cast<std::size_t>(size), 0);
    }
    return fchown(to.get(), status_.st_uid, status_.st_gid) == 0 &&
           fchmod(to.get(), status_.st_mode & 0777) == 0;
  }

  std::string path_, name_;
  Descriptor directory_;
  Descriptor file_;
  struct stat directory_status_ {};
  struct stat status_ {};
};

// The entry that the path leads to. For another user, root follows no link that is not root's own.
Directory_Entry resolve_entry(const User& user, const std::string& path) {
  const bool is_deputy = geteuid() == 0 && !user.is_root();
  Directory_Entry entry(is_deputy ? follow_links_of_root(path)
                                  : fs::weakly_canonical(fs::absolute(path)));
  entry.open_present();
  return entry;
}

void make_directories(const fs::path& directory) {
  if (fs::exists(directory)) return;
  make_directories(directory.parent_path());
  if (mkdir(directory.c_str(), 0755) != 0 || chmod(directory.c_str(), 0755) != 0) {
    fail_on(directory, "create");
  }
}

}  // namespace

File_State inspect_file(const User& user, const std::string& path) {
  const auto inspect = [&]() -> Strings {
    std::error_code error;
    if (fs::symlink_status(path, error).type() == fs::file_type::not_found) return {};
    const std::string link = fs::read_symlink(path, error);
    try {
      const std::string text = read_file(path);
      const Directory_Entry entry = resolve_entry(user, path);
      const bool needs_root = !user.is_root() && !entry.is_replaceable_without_root(user);
      const bool replaceable =
          entry.is_changeable_by(user) && !(needs_root && has_link_of_user(path));
      return {link, "", text, replaceable ? "replaceable" : ""};
    } catch (const std::exception& failure) {
      return {link, failure.what(), "", ""};
    }
  };
  const bool needs_child = geteuid() == 0 && !user.is_root();
  const std::vector<Call> calls = {{user, inspect}};
  const Call_Result result = needs_child ? call_all(calls).front() : Call_Result{inspect(), {}};
  if (!result.error.empty()) return {.exists = true, .error = path + ": " + result.error};
  const Strings& found = result.values;
  if (found.size() != 4) return {};
  if (!found[1].empty()) return {.exists = true, .link = found[0], .error = found[1]};
  return {.exists = true, .text = found[2], .link = found[0], .replaceable = !found[3].empty()};
}

std::string resolve_links(const User& user, const std::string& path) {
  const auto resolve = [&] { return Strings{fs::canonical(path)}; };
  const Strings resolved = call_all({{user, resolve}}).front().values;
  return resolved.empty() ? "" : resolved.front();
}

void replace_file(const User& user, const std::string& path, const Edit& edit, mode_t mode) {
  // Returns false if it takes root to keep the file's owner, or to rename in its directory.
  const auto replace = [&] {
    const Directory_Entry entry = resolve_entry(user, path);
    if (!entry.is_changeable_by(user)) {
      throw std::runtime_error(path + " leads to a file that " + user.name + " may not change");
    }
    if (geteuid() != 0 && !entry.is_replaceable_without_root(user)) return false;
    entry.replace(edit(entry.text()), mode);
    return true;
  };
  if (user.is_root()) {
    make_directories(fs::absolute(path).parent_path());
  } else if (!call_as(user, [&] { return replace() ? Strings{"done"} : Strings(); }).empty()) {
    return;
  } else if (has_link_of_user(path)) {
    throw std::runtime_error("only root can replace " + path +
                             ", and does not follow the symbolic link in that path");
  }
  if (!replace()) throw std::runtime_error("only root can replace " + path);
}

void install_program(const std::string& source, const std::string& path) {
  const fs::path target = path;
  make_directories(target.parent_path());
  Directory_Entry(fs::canonical(target.parent_path()) / target.filename())
      .replace(read_program(source), 0755);
}

void remove_path(const std::string& path) {
  const auto as_controller = [](const std::string& of, const std::function<void()>& work) {
    call_as(controller_of(of), [&] { return work(), Strings(); });
  };
  if (fs::is_directory(fs::symlink_status(path))) {
    as_controller(path, [&] {
      for (const fs::directory_entry& entry : fs::directory_iterator(path)) fs::remove_all(entry);
    });
  }
  as_controller(fs::path(path).parent_path(), [&] { fs::remove(path); });
}

bool have_same_contents(const std::string& path, const std::string& other) try {
  return fs::file_size(path) == fs::file_size(other) &&
         (fs::equivalent(path, other) || read_program(path) == read_program(other));
} catch (const std::runtime_error&) {
  return false;
}

}  // namespace primgr::ops
