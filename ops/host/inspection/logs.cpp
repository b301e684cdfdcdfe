#include "ops/host/inspection/logs.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>

#include "base/shell_scanner.hpp"
#include "base/text.hpp"
#include "ops/host/system/plan_error.hpp"

namespace primgr::ops {

namespace {

// The files to which the server may log: by its logging collector, by Debian's pg_ctlcluster, or by
// the pg_ctl that repmgr runs.
Strings server_log_files(const Host& host) {
  const std::filesystem::path data = host.postgres.data_directory;
  Strings files;
  std::ifstream current(data / "current_logfiles");
  for (std::string format, path; current >> format && std::getline(current >> std::ws, path);) {
    files.push_back(data / path);
  }
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator(data / "log", error)) {
    files.push_back(entry.path());
  }
  if (const std::string& cluster = host.postgres.debian_cluster; !cluster.empty()) {
    files.push_back("/var/log/postgresql/postgresql-" + joined(split(cluster, '/'), "-") + ".log");
  }
  const auto options = split_commands(host.repmgr.conf.value("pg_ctl_options"));
  for (const Strings& words : options.value_or(std::vector<Strings>())) {
    const auto option = std::ranges::find(words, "-l");
    if (words.end() - option >= 2) files.push_back(*std::next(option));
  }
  return files;
}

// The end of the file that was written last, if that was recently.
std::string read_newest(const Strings& files) {
  auto newest = std::filesystem::file_time_type::clock::now() - 2min;
  std::string found;
  for (const std::string& path : files) {
    std::error_code error;
    const auto written = std::filesystem::last_write_time(path, error);
    if (error || written < newest || !std::filesystem::is_regular_file(path, error)) continue;
    newest = written;
    found = path;
  }
  constexpr std::streamoff most_bytes = 16 << 10;
  std::ifstream file(found, std::ios::ate);
  if (!file) return {};
  file.seekg(std::max<std::streamoff>(file.tellg() - most_bytes, 0));
  return {std::istreambuf_iterator<char>(file), {}};
}

std::string read_log(const Host& host, const std::function<Strings()>& files, const Unit& unit) {
  const Call_Result read =
      call_all({{host.postgres.owner, [&] { return Strings{read_newest(files())}; }}}).front();
  if (!read.values.empty() && !read.values.front().empty()) return last_lines(read.values.front());
  if (!unit.exists || geteuid() != 0) return {};
  return last_lines(ask_system({"journalctl", "--no-pager", "--quiet", "--output=cat", "--lines=12",
                                "--unit=" + unit.name + ".service"})
                        .output);
}

}  // namespace

std::string server_log(const Host& host) {
  return read_log(
      host, [&] { return server_log_files(host); }, host.postgres.unit);
}

std::string repmgrd_log(const Host& host) {
  return read_log(
      host, [&] { return Strings{host.repmgr.conf.value("log_file")}; }, host.repmgrd.unit);
}

}  // namespace primgr::ops
