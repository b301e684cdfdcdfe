// Reads and replaces files on behalf of a user. Root never does more for a user than that user
// could do alone, so a link, a FIFO or a device in place of a file gains the user nothing.

#pragma once

#include <functional>
#include <optional>
#include <string>

#include "ops/host/system/user.hpp"

namespace primgr::ops {

// What is at a path.
struct File_State {
  bool exists = false;                   // also if it is a dangling link, or if that is not known
  std::optional<std::string> text = {};  // none: it does not exist, or see `error`
  std::string link = {};                 // the target, if the path is a symbolic link
  std::string error = {};                // why it could not be read
  bool replaceable = true;               // replace_file() is allowed for that user
};

// Reads the file as `user`, or as the user of this process if that is not root.
File_State inspect_file(const User& user, const std::string& path);

// The path without symbolic links, as `user` finds it. Empty: there is no such file for that user.
std::string resolve_links(const User& user, const std::string& path);

// Computes the new contents of a file from the present ones, which are empty for a new file.
using Edit = std::function<std::string(const std::string&)>;

// Replaces a file atomically and durably. It keeps its owner, group, mode, ACL and SELinux label,
// and a symbolic link to it stays a link. A new file belongs to `user`, and has `mode`. It is
// refused unless `user` may write to the file or to its directory. If it takes root to keep the
// owner or to rename there, it is also refused if the path has a symbolic link that another user
// than root can change. Throws std::runtime_error.
void replace_file(const User& user, const std::string& path, const Edit& edit, mode_t mode = 0644);

// Copies a program, as root. Whatever was at `path` is replaced. Throws std::runtime_error.
void install_program(const std::string& source, const std::string& path);

// Removes a file, a link, or a directory with its contents, which the directory's owner removes.
// Throws std::runtime_error.
void remove_path(const std::string& path);

// Whether two regular files have the same bytes. False if one of them cannot be read.
bool have_same_contents(const std::string& path, const std::string& other);

}  // namespace primgr::ops
