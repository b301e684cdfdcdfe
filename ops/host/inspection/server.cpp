#include "ops/host/inspection/server.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <ranges>
#include <utility>

#include "base/text.hpp"
#include "ops/host/server_files/wal_segments.hpp"

namespace primgr::ops {

namespace {

// Every process of a server has the data directory as its working directory, and the kernel tells
// that without reading the disk. 0: there is none.
int find_postmaster_without_files(const Postgres& postgres) {
  namespace fs = std::filesystem;
  const auto find = [&] {
    const std::vector<int> processes = find_processes_of(postgres.owner, "post");
    std::error_code error;
    for (const int pid : processes) {
      if (std::ranges::contains(processes, inspect_process(pid).value_or(Process_Info()).parent))
        continue;
      const fs::path directory = fs::read_symlink("/proc/" + std::to_string(pid) + "/cwd", error);
      if (error) continue;
      if (directory == postgres.data_directory ||
          directory == fs::canonical(postgres.data_directory, error)) {
        return Strings{std::to_string(pid)};
      }
    }
    return Strings();
  };
  const Strings found = call_all({{postgres.owner, find}}).front().values;
  return found.empty() ? 0 : whole_number(found.front()).value_or(0);
}

File_State inspect_pid_file(const Host& host) {
  return host.file(host.postgres.owner, host.postgres.data_directory + "/postmaster.pid");
}

std::string read_title(int pid) {
  std::string title;
  std::getline(std::ifstream("/proc/" + std::to_string(pid) + "/cmdline"), title, '\0');
  return title;
}

}  // namespace

std::vector<int> children_of(int pid) {
  std::vector<int> children;
  std::error_code error;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", error)) {
    const auto child = whole_number(entry.path().filename().string());
    if (!child) continue;
    std::ifstream status(entry.path() / "status");
    for (std::string line; std::getline(status, line);) {
      if (line == "PPid:\t" + std::to_string(pid)) children.push_back(*child);
    }
  }
  return children;
}

Strings read_titles_of_children(int postmaster) {
  return children_of(postmaster) | std::views::transform(read_title) | std::ranges::to<Strings>();
}

std::string stop_mark_of(const Host& host) {
  return host.postgres.data_directory + "/primgr-stopped";
}

std::filesystem::file_time_type last_start_of(const Host& host) {
  return std::filesystem::last_write_time(host.postgres.data_directory + "/postmaster.opts");
}

std::optional<Control_Data> parse_control_data(const std::string& output) {
  std::map<std::string, std::string> fields;
  for (const std::string& line : split(output, '\n')) {
    const std::size_t colon = line.find(':');
    if (colon != std::string::npos) fields[line.substr(0, colon)] = trimmed(line.substr(colon + 1));
  }
  Control_Data control;
  control.system_identifier = fields["Database system identifier"];
  // pg_controldata exits with 0 and prints all fields even if they fail the CRC.
  if (control.system_identifier.empty() || output.contains(" CRC ")) return std::nullopt;
  const std::string& state = fields["Database cluster state"];
  if (state.starts_with("shut down")) control.shutdown = Control_Data::Shutdown::clean;
  control.was_in_recovery = state == "in archive recovery" || state == "shut down in recovery";
  // Until the first checkpoint after a promotion, only the second field has the new timeline.
  control.timeline =
      std::max(whole_number(fields["Latest checkpoint's TimeLineID"]).value_or(0),
               whole_number(fields["Min recovery ending loc's timeline"]).value_or(0));
  control.checkpoint = parse_lsn(fields["Latest checkpoint location"]).value_or(0);
  control.redo = parse_lsn(fields["Latest checkpoint's REDO location"]).value_or(0);
  control.replayed = std::max(control.checkpoint,
                              parse_lsn(fields["Minimum recovery ending location"]).value_or(0));
  control.has_checksums = whole_number(fields["Data page checksum version"]).value_or(0) != 0;
  control.can_be_rewound = fields["wal_log_hints setting"] == "on" || control.has_checksums;
  return control;
}

std::optional<Control_Data> read_control_data(const Host& host) {
  const Program_Result result =
      run_program(host.postgres.owner,
                  {host.server_program("pg_controldata"), "-D", host.postgres.data_directory},
                  {{"LC_ALL", "C"}});
  return result.succeeded() ? parse_control_data(result.output) : std::nullopt;
}

Pid_File read_pid_file(const Host& host) {
  return parse_pid_file(inspect_pid_file(host).text.value_or(""));
}

int find_postmaster(const Host& host) {
  const File_State file = inspect_pid_file(host);
  if (!file.error.empty()) return find_postmaster_without_files(host.postgres);
  const int pid = parse_pid_file(file.text.value_or("")).pid;
  return pid > 1 && is_postmaster(host.postgres.owner, pid) ? pid : 0;
}

bool shows_progress(const Strings& titles, std::set<std::string>& segments) {
  constexpr Lsn any_size = 1;
  std::string segment;
  for (const std::string& title : titles) {
    const Strings words = split(trimmed(title), ' ');
    if (std::ranges::contains(words, "streaming")) return true;
    if (!std::ranges::contains(words, "startup")) continue;
    if (segment_named(words.back(), any_size)) segment = words.back();
  }
  return segment.empty() || segments.insert(segment).second;
}

// PostgreSQL has a wait event for this only from version 15 on.
bool waits_for_archive(const Host& host) {
  const int postmaster = find_postmaster(host);
  if (postmaster == 0) return false;
  for (const int child : children_of(postmaster)) {
    if (!std::ranges::contains(split(read_title(child), ' '), "startup")) continue;
    for (const int command : children_of(child)) {
      if (inspect_process(command).value_or(Process_Info()).age > 2s) return true;
    }
  }
  return false;
}

bool has_standby_signal(const Host& host) {
  return host.file(host.postgres.owner, host.postgres.data_directory + "/standby.signal").exists;
}

Conninfo_Values find_socket(const Host& host) {
  const Pid_File file = read_pid_file(host);
  if (!file.socket_directory.starts_with('/')) return {};
  constexpr const char* usual = "/var/run/postgresql";
  std::error_code error;
  const bool is_usual = std::filesystem::equivalent(file.socket_directory, usual, error);
  return {{"host", is_usual ? usual : file.socket_directory}, {"port", file.port}};
}

bool has_stop_mark(const Host& host) {
  const auto compare = [&] {
    const bool is_marked =
        std::filesystem::exists(stop_mark_of(host)) &&
        std::filesystem::last_write_time(stop_mark_of(host)) == last_start_of(host);
    return is_marked ? Strings{"marked"} : Strings();
  };
  return !call_as(host.postgres.owner, compare).empty();
}

}  // namespace primgr::ops
