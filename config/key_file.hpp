// The file that cluster_key_file names.

#pragma once

#include <string>
#include <vector>

namespace primgr {

// The keys in the file, one on each line, the newest first. Blank lines and lines that begin with #
// are ignored. None if `path` is empty. Throws Input_Error, which never quotes the file's content.
std::vector<std::string> read_key_file(const std::string& path);

}  // namespace primgr
