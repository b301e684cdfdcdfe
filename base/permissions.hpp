// What another user may do with a file, judged without becoming that user.

#pragma once

#include <string>

namespace primgr {

// Whether the file is missing, or its mode or that of a directory on its path keeps that user from
// reading it. False if that is not certain: the user is unknown, this process cannot see the file,
// or an ACL may grant more. It may block on the disk or the name service. Thread-safe.
bool is_unreadable_for(const std::string& user, const std::string& path);

}  // namespace primgr
