#include "ops/host/inspection/rehearsal_marks.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

#include "base/text.hpp"
#include "cluster/reports/rehearsal.hpp"

namespace primgr::ops {

namespace {

std::string marks_directory(const Host& host) {
  return rehearsal_directory(host.agent.config.listen.port) + "/" + url_encoded(host.name()) +
         ".marks";
}

}  // namespace

std::string read_mark(const Host& host, const std::string& name) {
  if (!host.is_rehearsal) return {};
  return host.file(host.postgres.owner, marks_directory(host) + "/" + name).text.value_or("");
}

// Root must not write into a directory of the server's owner.
void write_mark(const Host& host, const std::string& name, const std::string& text) {
  if (!host.is_rehearsal || geteuid() != host.postgres.owner.uid) return;
  const std::string directory = marks_directory(host);
  mkdir(directory.c_str(), 0700);
  std::ofstream(directory + "/" + name) << text;
}

void forget_marks(const Host& host) {
  do_as(host.postgres.owner, [&] { std::filesystem::remove_all(marks_directory(host)); });
}

}  // namespace primgr::ops
