// The users of this host, and which of them controls a path.

#pragma once

#include <sys/types.h>

#include <optional>
#include <string>
#include <vector>

namespace primgr::ops {

// The default is root.
struct User {
  std::string name = "root";
  uid_t uid = 0;
  gid_t gid = 0;
  std::string home = "/root";
  std::vector<gid_t> groups = {0};  // including `gid`

  bool is_root() const { return uid == 0; }
};

// Looks a user up, also in a directory service such as LDAP. None: there is no such user.
std::optional<User> find_user(const std::string& name);

// A user without an entry has its number as its name, and no group of its own.
User user_with_id(uid_t uid);

// The user ID without privileges, which is also the ID of its group.
constexpr uid_t nobody = 65534;

// Gives up root's privileges for good. Does nothing if this process already runs as that user.
// Throws std::runtime_error.
void become(const User& user);

// Who can decide what is found at a path.
struct Path_Control {
  // The last user other than root that owns a component of the path; 0: there is none. A symbolic
  // link that such a user controls is not followed, so a link cannot make another user the owner.
  uid_t owner = 0;
  // Nobody but root can change the file, or what the path leads to.
  bool root_only = true;
};

// If the path does not exist, this is the control of the part that does.
Path_Control control_of(const std::string& path);

// Root if no other user owns a part of the path.
User controller_of(const std::string& path);

}  // namespace primgr::ops
