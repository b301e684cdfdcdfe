#include "ops/haproxy/service.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <stdexcept>

#include "base/text.hpp"
#include "ops/haproxy/port_users.hpp"
#include "ops/host/system/files.hpp"
#include "ops/host/system/unit_environment.hpp"

namespace primgr::ops::haproxy {

namespace {

namespace fs = std::filesystem;

// The text from the end of `before` to the next `after`; empty if there is no `before`.
std::string text_between(const std::string& text, std::string_view before, std::string_view after) {
  const std::size_t found = text.find(before), begin = found + before.size();
  return found == std::string::npos ? "" : text.substr(begin, text.find(after, begin) - begin);
}

Strings read_arguments(int pid) {
  std::ifstream file("/proc/" + std::to_string(pid) + "/cmdline");
  Strings arguments;
  for (std::string word; std::getline(file, word, '\0');) arguments.push_back(word);
  return arguments;
}

// HAProxy reads the visible *.cfg of a directory, in the order of their names.
Strings list_config_files(const fs::path& path) {
  if (!fs::is_directory(path)) return {path};
  Strings paths;
  for (const fs::directory_entry& entry : fs::directory_iterator(path)) {
    const bool is_hidden = entry.path().filename().string().starts_with('.');
    if (entry.path().extension() == ".cfg" && !is_hidden && entry.is_regular_file())
      paths.push_back(entry.path());
  }
  std::ranges::sort(paths);
  return paths;
}

std::vector<Config_File> read_config_files(const Strings& arguments) {
  const fs::path directory = fs::path("/") / value_after(arguments, "-C");
  Strings paths;
  bool are_all_files = false;
  for (std::size_t i = 1; i < arguments.size(); ++i) {
    are_all_files = are_all_files || arguments[i - 1] == "--";
    if (are_all_files || arguments[i - 1] == "-f")
      paths.append_range(list_config_files(directory / arguments[i]));
  }
  if (paths.empty()) paths = {"/etc/haproxy/haproxy.cfg"};
  std::vector<Config_File> files;
  for (const std::string& path : paths) {
    File_State file = inspect_file({}, path);
    if (!file.error.empty()) throw std::runtime_error(file.error);
    files.push_back({path, std::move(file.text)});
  }
  return files;
}

// A file beside the real one, so that relative paths mean the same. HAProxy ignores its name.
class Trial_File {
 public:
  explicit Trial_File(const Config_File& file) {
    const fs::path real = file.path;
    path_ = real.parent_path() /
            ("." + real.filename().string() + ".primgr-check-" + std::to_string(getpid()));
    replace_file(
        {}, path_, [&](const std::string&) { return file.text.value_or(""); }, 0600);
  }
  Trial_File(const Trial_File&) = delete;
  Trial_File& operator=(const Trial_File&) = delete;
  ~Trial_File() { unlink(path_.c_str()); }

  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

std::string validate_files(Strings command, const Service& service,
                           const std::vector<Config_File>& changed) {
  std::map<std::string, Trial_File> trials;
  for (const Config_File& file : changed) trials.try_emplace(file.path, file);
  for (const Config_File& file : service.files) {
    const auto trial = trials.find(file.path);
    command.append_range(Strings{"-f", trial == trials.end() ? file.path : trial->second.path()});
  }
  // HAProxy waits for DNS.
  Program_Result result = run_program({}, command, service.environment, 2min);
  if (result.succeeded()) return {};
  for (const auto& [path, trial] : trials) {
    for (std::size_t at = 0; (at = result.output.find(trial.path())) != std::string::npos;)
      result.output.replace(at, trial.path().size(), path);
  }
  Strings alerts = split(result.output, '\n');
  std::erase_if(alerts, [](const std::string& line) { return !line.starts_with("[ALERT]"); });
  return alerts.empty() ? one_line(result.error + " " + result.output) : joined(alerts, "\n");
}

// None unless the socket leads to a process of that unit. Two instances may name the same path.
std::optional<Running_Process> ask_process(const Admin_Socket& socket, const Unit& unit) {
  const std::string info = ask_haproxy(socket, {"show info"}).value_or("");
  const int pid = whole_number(text_between(info, "\nPid: ", "\n")).value_or(0);
  if (!belongs_to(pid, unit)) return std::nullopt;
  const std::optional<std::string> state = ask_haproxy(socket, {"show servers state"});
  if (!state) return std::nullopt;
  const Strings version = split(text_between(info, "\nVersion: ", "\n") + ".", '.');
  const std::pair release(whole_number(version[0]).value_or(0),
                          whole_number(split(version[1], '-')[0]).value_or(0));
  return Running_Process{socket, release >= std::pair(2, 6), parse_servers_state(*state)};
}

// Debian's unit gives the master process a socket, which serves if the files have none.
std::optional<Running_Process> find_process(const Unit& unit, const Sections& sections,
                                            const Strings& arguments) {
  for (const std::string& path : find_admin_sockets(sections)) {
    if (auto process = ask_process({path}, unit)) return process;
  }
  return ask_process({split(value_after(arguments, "-S"), ',').front(), true}, unit);
}

std::string find_free_socket(const Sections& sections) {
  const std::string usual = "/run/haproxy.sock";
  const auto names_it = [&](const Line& line) { return line.word(2).ends_with(usual); };
  const bool is_named = std::ranges::any_of(sections, [&](const Section& section) {
    return std::ranges::any_of(section.find("stats", "socket"), names_it);
  });
  return is_named || ask_haproxy({usual}, {"show info"}) ? "/run/haproxy-admin.sock" : usual;
}

}  // namespace

Service inspect_service(const std::string& unit, const Look_Up& look_up) {
  Service service;
  service.unit = inspect_unit(unit);
  if (!service.unit.exists) {
    throw std::runtime_error("systemd has no service " + unit +
                             ". Install it, or run this command on HAProxy's host");
  }
  service.environment = read_unit_environment(service.unit).variables;
  Strings arguments = read_arguments(service.unit.main_pid);
  if (arguments.empty()) arguments = expand_unit_command(service.unit.command, service.environment);
  service.files = read_config_files(arguments);
  const Sections sections = parse_sections(service.files, service.environment);
  service.process = find_process(service.unit, sections, arguments);
  service.free_socket = find_free_socket(sections);
  service.look_up = look_up;
  service.address_towards = address_towards;
  service.port_users = [own = service.unit](int port) { return find_port_users(port, own); };

  // A unit may run a wrapper, such as an init script.
  const std::string program = text_between(service.unit.command, "path=", " ;");
  Strings check = {fs::path(program).filename() == "haproxy" && !program.starts_with("/etc/")
                       ? program
                       : "haproxy",
                   "-c"};
  for (const char* option : {"-C", "-L"}) {
    if (const std::string value = value_after(arguments, option); !value.empty())
      check.append_range(Strings{option, value});
  }
  if (std::ranges::contains(arguments, "-dr")) check.emplace_back("-dr");
  service.validate = [check, read = service](const std::vector<Config_File>& changed) {
    return validate_files(check, read, changed);
  };
  return service;
}

Strings find_admin_sockets(const Sections& sections) {
  Strings paths;
  for (const Section& section : sections) {
    for (const Line& line : section.find("stats", "socket")) {
      std::string path = line.word(2);
      if (path.starts_with("unix@")) path.erase(0, path.find('@') + 1);
      if (path.starts_with('/') && value_after(line.words, "level") == "admin")
        paths.push_back(path);
    }
  }
  return paths;
}

// The columns are those of version 1 of the format, which HAProxy's management guide describes.
std::map<std::string, Running_Servers> parse_servers_state(const std::string& answer) {
  constexpr std::size_t backend = 1, name = 3, host = 4, admin_state = 6, port = 18,
                        check_port = 21, check_host = 22;
  constexpr int forced_maintenance = 1;
  std::map<std::string, Running_Servers> backends;
  for (const std::string& line : split(answer, '\n')) {
    const Strings fields = split(line, ' ');
    if (line.starts_with('#') || fields.size() <= check_host) continue;
    const auto number = [&](std::size_t column) {
      return whole_number(fields[column]).value_or(0);
    };
    const auto address = [&](std::size_t column) {
      return fields[column] == "-" || fields[column] == "0.0.0.0" ? "" : fields[column];
    };
    backends[fields[backend]][fields[name]] = {
        .address = {address(host), number(port)},
        .check = {address(check_host), number(check_port)},
        .is_in_maintenance = (number(admin_state) & forced_maintenance) != 0};
  }
  return backends;
}

Strings expand_unit_command(const std::string& command, const Environment& environment) {
  Strings arguments;
  for (std::string word : split(text_between(command, "argv[]=", " ;"), ' ')) {
    for (const auto& [name, value] : environment) {
      if (word == "$" + name || word == "${" + name + "}") word = value;
    }
    std::istringstream words(word);
    while (words >> word) arguments.push_back(word);
  }
  return arguments;
}

}  // namespace primgr::ops::haproxy
