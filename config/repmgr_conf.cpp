#include "config/repmgr_conf.hpp"

#include <pwd.h>
#include <strings.h>
#include <sys/stat.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <utility>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/format.hpp"
#include "base/pid_file.hpp"
#include "base/text.hpp"
#include "config/repmgrd_times.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

namespace {

namespace fs = std::filesystem;

// How many levels of includes are allowed. repmgr refuses a sixth level.
constexpr int max_includes = 5;

// repmgr has no such limit. Without it, files that include each other many times would be read for
// a very long time.
constexpr int max_files = 1000;

// The same for the lines and bytes of all files together, and for the entries of their directories.
constexpr std::size_t max_lines = 100'000, max_bytes = 8 << 20;

bool is_in_word(unsigned char c) {
  return std::isalnum(c) || c >= 0x80 || std::strchr("_-.:/", c);
}

constexpr std::string_view decimal_digits = "0123456789";

bool is_letter(unsigned char c) {
  return std::isalpha(c) || c == '_' || c >= 0x80;
}

bool is_identifier(std::string_view text) {
  const auto is_allowed = [](unsigned char c) { return is_letter(c) || std::isdigit(c); };
  return !text.empty() && is_letter(static_cast<unsigned char>(text.front())) &&
         std::ranges::all_of(text, is_allowed);
}

// Removes at most `most` of these characters from the beginning of the text. Returns how many.
std::size_t take_leading(std::string_view& text, std::string_view characters,
                         std::size_t most = std::string_view::npos) {
  const std::size_t count = std::min({text.find_first_not_of(characters), text.size(), most});
  text.remove_prefix(count);
  return count;
}

// A whole number with or without a unit, or a real number.
bool is_plain_number(std::string_view text) {
  take_leading(text, "+-", 1);
  const auto is_unit = [](std::string_view unit) {
    return std::ranges::all_of(unit, [](unsigned char c) { return std::isalpha(c); });
  };
  if (std::string_view rest = text; rest.starts_with("0x")) {
    rest.remove_prefix(2);
    if (take_leading(rest, "0123456789ABCDEFabcdef") > 0 && is_unit(rest)) return true;
  }
  if (take_leading(text, decimal_digits) > 0 && is_unit(text)) return true;
  if (take_leading(text, ".", 1) == 0) return false;
  take_leading(text, decimal_digits);
  if (take_leading(text, "Ee", 1) == 0) return text.empty();
  take_leading(text, "+-", 1);
  return take_leading(text, decimal_digits) > 0 && text.empty();
}

// Whether repmgr takes the text without quotes: as a number, or as a word, but for two identifiers
// with a dot between them.
bool is_plain_value(std::string_view text) {
  if (text.empty() || !is_letter(static_cast<unsigned char>(text.front()))) {
    return is_plain_number(text);
  }
  const std::size_t dot = text.find('.');
  const bool is_qualified =
      dot != text.npos && is_identifier(text.substr(0, dot)) && is_identifier(text.substr(dot + 1));
  return std::ranges::all_of(text, is_in_word) && !is_qualified;
}

// The value in `rest`, the text after the key. Throws Input_Error.
std::string read_value(std::string_view rest) {
  rest = trimmed(rest);
  if (rest.starts_with('=')) rest = trimmed(rest.substr(1));
  if (rest.empty() || rest.find_first_of("#=") == 0) throw Input_Error("it has no value");
  std::string value;
  bool is_value = true;
  if (rest.front() == '\'') {
    value = take_quoted(rest, true);
    value = value.substr(0, value.find('\0'));  // where a C string ends
  } else {
    value = rest.substr(0, rest.find_first_of(" \t\r#"));
    rest.remove_prefix(value.size());
    is_value = is_plain_value(value);
  }
  rest = trimmed(rest);
  if (!is_value || (!rest.empty() && rest.front() != '#')) {
    throw Input_Error("repmgr cannot read its value: put it in single quotes");
  }
  return value;
}

// Reads the settings in a file, and in the files that it includes.
class Reader {
 public:
  void read(const std::string& path, int depth) {
    if (++files_ > max_files) {
      throw Input_Error("more than " + std::to_string(max_files) + " files are included");
    }
    const std::string contents = read_file(path);
    const std::vector<std::string> lines = split(contents, '\n');
    count(path, lines.size(), contents.size());
    for (std::size_t i = 0; i < lines.size(); ++i) {
      const std::string_view text = trimmed(lines[i]);
      const std::string key(text.begin(), std::find_if_not(text.begin(), text.end(), is_in_word));
      with_context(path + ":" + std::to_string(i + 1) + ": " + key + ": ",
                   [&] { take_setting(path, key, text.substr(key.size()), depth); });
    }
  }

  Repmgr_Conf conf;
  bool includes = false;

 private:
  void count(const std::string& path, std::size_t lines, std::size_t bytes) {
    lines_ += lines;
    bytes_ += bytes;
    if (lines_ <= max_lines && bytes_ <= max_bytes) return;
    throw Input_Error(
        formatted("{}: repmgr.conf and the files that it includes have more than {} lines or {}",
                  path, max_lines, describe_size(max_bytes)));
  }

  void take_setting(const std::string& file, const std::string& key, std::string_view rest,
                    int depth) {
    if (key.empty()) return;  // a comment, or nothing
    // repmgr compares these names without regard to case, and node_name with regard to case.
    const auto is = [&](const char* directive) { return strcasecmp(key.c_str(), directive) == 0; };
    const bool directory = is("include_dir"), optional = is("include_if_exists");
    try {
      const bool is_repeated = key == "tablespace_mapping" && conf.settings.contains(key);
      conf.settings[key] = (is_repeated ? conf.value(key) + "\n" : "") + read_value(rest);
      conf.files[key] = file;
    } catch (const Input_Error&) {
      if (key == "node_name" || key == "node_id") throw;
    }
    if (!directory && !optional && !is("include")) return;
    includes = true;
    const std::string value = read_value(rest);
    if (value.find_first_not_of(" \t\r\n") == value.npos) throw Input_Error("the value is empty");
    if (depth == max_includes) {
      throw Input_Error("files include each other more than " + std::to_string(max_includes) +
                        " deep");
    }
    const fs::path target = fs::path(file).parent_path() / value;
    if (directory) return read_directory(target, depth);
    // A file that exists but cannot be read is an error. repmgr runs as another user, and may find
    // a name in it.
    std::error_code error;
    if (optional && !fs::exists(target, error) && !error) return;
    read(target, depth + 1);
  }

  void read_directory(const fs::path& directory, int depth) {
    std::error_code error;
    std::vector<std::string> found;
    fs::directory_iterator entry(directory, error);
    for (; !error && entry != fs::directory_iterator(); entry.increment(error)) {
      count(directory, 1, 0);
      const std::string file = entry->path().filename();
      std::error_code unknown;
      const bool is_conf = !file.starts_with('.') && file.ends_with(".conf");
      if (is_conf && !entry->is_directory(unknown)) found.push_back(entry->path());
    }
    if (error) throw Input_Error(directory.string() + ": cannot read it: " + error.message());
    std::sort(found.begin(), found.end());
    for (const std::string& file : found) read(file, depth + 1);
  }

  int files_ = 0;
  std::size_t lines_ = 0, bytes_ = 0;
};

// The directories in those directories, in the order of their names.
std::vector<fs::path> directories_in(const std::vector<fs::path>& parents) {
  constexpr std::size_t most = 1000;
  std::vector<fs::path> found;
  for (const fs::path& parent : parents) {
    std::error_code error, unknown;
    fs::directory_iterator entry(parent, error);
    for (; !error && entry != fs::directory_iterator() && found.size() < most;
         entry.increment(error)) {
      if (entry->is_directory(unknown)) found.push_back(entry->path());
    }
  }
  std::ranges::sort(found);
  return found;
}

}  // namespace

std::optional<int> repmgr_number(const std::string& value) {
  char* end = nullptr;
  const long long number = std::strtoll(value.c_str(), &end, 10);
  if (end == value.c_str() || !std::in_range<int>(number)) return std::nullopt;
  return static_cast<int>(number);
}

std::string take_quoted(std::string_view& rest, bool escapes) {
  constexpr std::string_view letters = "bfnrt", controls = "\b\f\n\r\t";
  std::string value;
  for (std::size_t i = 1; i < rest.size(); ++i) {
    char c = rest[i];
    if (c == '\'' && (++i == rest.size() || rest[i] != '\'')) {
      rest.remove_prefix(i);
      return value;
    }
    if (escapes && c == '\\' && ++i < rest.size()) {
      c = rest[i];
      unsigned octal = 0;
      const char* const digits = rest.data() + i;
      const auto [end, error] =
          std::from_chars(digits, digits + std::min<std::size_t>(3, rest.size() - i), octal, 8);
      if (const auto letter = letters.find(c); letter != letters.npos) {
        c = controls[letter];
      } else if (error == std::errc()) {
        c = static_cast<char>(octal);
        i += static_cast<std::size_t>(end - digits) - 1;
      }
    }
    value += c;
  }
  throw Input_Error("the closing quote is missing");
}

Repmgr_Conf read_repmgr_conf(const std::string& path) {
  Reader reader;
  reader.read(path, 0);
  Repmgr_Conf& conf = reader.conf;
  conf.copy_named_settings();
  if (!conf.node_name.empty()) return std::move(conf);
  throw Input_Error(path + ": has no node_name" +
                    (reader.includes ? ", nor do the files that it includes" : ""));
}

void Repmgr_Conf::copy_named_settings() {
  node_name = value("node_name");
  node_id = number("node_id", 0);
  conninfo = value("conninfo");
  data_directory = value("data_directory");
}

std::string Repmgr_Conf::value(const std::string& name) const {
  const auto found = settings.find(name);
  return found == settings.end() ? "" : found->second;
}

int Repmgr_Conf::number(const std::string& name, int otherwise) const {
  const int number = repmgr_number(value(name)).value_or(-1);
  return number < 0 ? otherwise : number;
}

std::vector<std::string> Repmgr_Conf::paths_of(const std::string& program) const {
  if (const std::string bindir = value("pg_bindir"); !bindir.empty())
    return {bindir + "/" + program};
  // The PATH is that of systemd or of a login.
  return {"/usr/local/bin/" + program, "/usr/bin/" + program, "/bin/" + program};
}

bool Repmgr_Conf::follows_with_pg_ctl() const {
  const auto has = [&](const std::string& verb) {
    return !value("service_" + verb + "_command").empty();
  };
  const bool reloads = has("reload") && !setting_is_on(settings, "standby_follow_restart");
  return !reloads && !has("restart") && !(has("stop") && has("start"));
}

std::string Repmgr_Conf::unit() const {
  if (!value("service_start_command").empty()) return {};
  std::vector<std::string> parts = split(data_directory, '/');
  if (parts.back().empty()) parts.pop_back();
  if (parts.size() != 6 || !data_directory.starts_with("/var/lib/") || !whole_number(parts[4])) {
    return {};
  }
  if (parts[3] == "pgsql") return parts[5] == "data" ? "postgresql-" + parts[4] : "";
  std::error_code error;
  const bool is_cluster =
      parts[3] == "postgresql" && fs::exists("/etc/postgresql/" + parts[4] + "/" + parts[5], error);
  return is_cluster ? "postgresql@" + parts[4] + "-" + parts[5] : "";
}

namespace {

std::optional<uid_t> owner_of(const std::string& path) {
  struct stat status {};
  return stat(path.c_str(), &status) == 0 ? std::optional(status.st_uid) : std::nullopt;
}

}  // namespace

std::string Repmgr_Conf::owner() const {
  const uid_t id = owner_of(data_directory).value_or(0);
  passwd found{}, *user = nullptr;
  char names[4096];
  const bool is_known = id != 0 && getpwuid_r(id, &found, names, sizeof names, &user) == 0 && user;
  return is_known ? user->pw_name : "postgres";
}

std::string Repmgr_Conf::stale_pid_file() const {
  const std::string file = data_directory + "/postmaster.pid";
  int pid = 0;
  std::string name;
  try {
    pid = parse_pid_file(read_file(file)).pid;
  } catch (const Input_Error&) {
    return {};
  }
  const std::string process = "/proc/" + std::to_string(pid);
  std::ifstream(process + "/comm") >> name;
  const auto user = owner_of(process);
  return user && user == owner_of(data_directory) && !name.starts_with("post") ? file : "";
}

std::optional<bool> is_server_of(const Repmgr_Conf& conf, const std::string& conninfo) {
  const auto place_of = [](const std::string& text) {
    auto values = connection_values(text, "primgr").value_or(Conninfo_Values());
    return std::pair(split(values["host"], ',').front(), split(values["port"], ',').front());
  };
  const auto [host, port] = place_of(conninfo);
  const auto [folder, its_port] = place_of(local_conninfo(conf.conninfo));
  if (port != its_port) return false;
  return host.starts_with('/') && host != folder ? std::nullopt : std::optional(true);
}

std::vector<std::string> find_repmgr_confs(const std::string& root) {
  std::vector<std::string> places = {
      root + "/etc/repmgr.conf", root + "/etc/postgresql-common/repmgr.conf",
      root + "/etc/sysconfig/pgsql/repmgr.conf", root + "/etc/repmgr/repmgr.conf"};
  for (int version = 13; version < 100; ++version) {
    places.insert(places.begin(), root + "/etc/repmgr/" + std::to_string(version) + "/repmgr.conf");
  }
  std::error_code error;
  std::erase_if(places, [&](const std::string& place) { return !fs::exists(place, error); });
  return places;
}

std::vector<std::string> list_repmgr_confs(const std::string& root) {
  constexpr std::size_t most_files = 8;
  constexpr int deepest = 2;  // VERSION/CLUSTER
  std::vector<std::string> files = find_repmgr_confs(root);
  std::vector<fs::path> directories = {root + "/etc/postgresql", root + "/var/lib/pgsql",
                                       root + "/var/lib/postgresql"};
  for (int depth = 0; depth <= deepest; ++depth) {
    if (depth > 0) directories = directories_in(directories);
    for (const fs::path& directory : directories) {
      std::error_code error;
      if (fs::exists(directory / "repmgr.conf", error)) files.push_back(directory / "repmgr.conf");
    }
  }
  if (files.size() > most_files) files.resize(most_files);
  return files;
}

}  // namespace primgr
