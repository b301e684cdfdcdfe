#include "daemon/cli/setup.hpp"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <iostream>

#include "base/text.hpp"
#include "daemon/cli/commands.hpp"
#include "daemon/config/repmgr_conf.hpp"
#include "daemon/config/repmgrd_times.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

namespace {

constexpr const char* script =
#include "setup.inc"
    ;
constexpr const char* script_for_repmgr =
#include "setup-repmgr.inc"
    ;
constexpr const char* unit =
#include "primgr.service.inc"
    ;
constexpr const char* sql =
#include "primgr.sql.inc"
    ;

// The lines that the configuration needs and lacks, so that the service finds its node and the
// server there. The service cannot read the data directory, and perhaps not repmgr.conf.
std::string missing_settings(const Config& configured, const std::string& path,
                             const Repmgr_Conf& conf, const std::string& conninfo) {
  struct stat status {};
  bool readable = stat(path.c_str(), &status) == 0 && (status.st_mode & S_IROTH);
  for (std::filesystem::path folder = path; readable && folder != folder.root_path();) {
    folder = folder.parent_path();
    readable = stat(folder.c_str(), &status) == 0 && (status.st_mode & S_IXOTH);
  }
  Config before = configured, needed = configured;
  std::string& name = needed.node.node_name;
  if (!readable && name.empty()) name = conf.node_name;
  const std::string found = name.empty() ? local_conninfo(conf.conninfo) : Node_Settings().conninfo;
  if (!configured.has_conninfo && conninfo != found) {
    needed.node.conninfo = conninfo;
    before.node.conninfo.clear();  // the line is needed, also if it has the default
    // With another port, primgr takes a file that it finds for that of another cluster.
    needed.repmgr_conf = path;
  }
  const std::vector<std::string> known = split(print_config(before), '\n');
  std::vector<std::string> lines = split(print_config(needed), '\n');
  std::erase_if(lines, [&](const auto& line) { return std::ranges::count(known, line) > 0; });
  return joined(lines, "\n");
}

// Waits until no other --setup runs on this host, and keeps others out until this process, and the
// script in its place, have ended.
void lock_out_others() {
  // Not closed here, nor by exec: the script knows it by its number.
  const int fd = open("/run/primgr-setup.lock", O_RDWR | O_CREAT | O_NOFOLLOW, 0600);
  if (fd < 0) return;  // the script tries, and says why not
  if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
    std::cout << "Another --setup runs on this host. Waiting for it." << std::endl;
    flock(fd, LOCK_EX);
  }
  setenv("LOCKED", std::to_string(fd).c_str(), 1);
}

// The lines with these times, which take the place of all others; none if repmgr.conf has them. And
// a sentence that says their price.
std::pair<std::string, std::string> times_of(const Repmgrd_Times& times, const Repmgr_Conf& conf) {
  std::vector<std::string> lines;
  bool has_all = true;
  for (const auto& [name, number] : {std::pair("reconnect_attempts", times.attempts),
                                     {"reconnect_interval", times.interval},
                                     {"monitor_interval_secs", times.monitor}}) {
    const std::string value = std::to_string(number);
    has_all = has_all && conf.value(name) == value;
    lines.push_back(name + (" = " + value));
  }
  if (has_all) lines.clear();
  return {joined(lines, "\n"),
          "The price: a primary that is away for " + std::to_string(times.shortest_fault() / 1s) +
              " s may be replaced, also if PostgreSQL only restarts. Each node needs the same "
              "--outage."};
}

}  // namespace

std::string conninfo_edit(const std::string& conninfo, const Conninfo_Values& wanted,
                          bool replace) {
  const Conninfo_Values values = conninfo_values(conninfo);
  const bool is_uri = conninfo.starts_with("postgres");
  std::string changes, added;
  for (const auto& [name, value] : wanted) {
    const auto set = values.find(name);
    const std::string setting = name + "=" + value;
    if (set == values.end()) {
      const bool first = added.empty() && conninfo.find('?') == conninfo.npos;
      added += (is_uri ? (first ? "?" : "\\&") : " ") + setting;
    } else if (replace && set->second != value) {
      changes += " s/\\b" + name + " *= *[0-9]+/" + setting + "/;";
    }
  }
  // To the end of the text in quotes. In it, '' and \' are one quote; sed reads \x27 as a quote.
  if (!added.empty()) {
    changes += R"( s/^([^\x27]*\x27([^\x27\\]|\x27\x27|\\.)*)/\1)" + added + "/;";
  }
  return changes.empty() ? "" : R"(/^\s*conninfo\b/{)" + changes + " }";
}

int run_setup(const Options& options) {
  if (geteuid() != 0) throw std::runtime_error("--setup: run this command as root");
  if (!options.dry_run) lock_out_others();
  const Config configured = read_config(options.config_file);
  Config known = configured;
  known.node.node_name.clear();
  complete_node_name(known);
  if (known.repmgr_conf.empty()) {
    for (const std::string& warning : known.warnings) report_error(warning);
    throw Input_Error(
        "--setup: found no repmgr.conf with a node_name: register this node in repmgr first, or "
        "set repmgr_conf in /etc/primgr.conf");
  }
  const Repmgr_Conf conf = read_repmgr_conf(known.repmgr_conf);
  auto place = server_place(conf.data_directory);
  if (place.empty()) {
    throw std::runtime_error("--setup: no PostgreSQL runs in the data_directory of " +
                             known.repmgr_conf + " (" + conf.data_directory + "): start it first");
  }
  constexpr const char* usual = "/var/run/postgresql";
  std::error_code error;
  if (std::filesystem::equivalent(place["host"], usual, error)) place["host"] = usual;
  const std::string database = conninfo_values(local_conninfo(conf.conninfo))["dbname"];
  Repmgrd_Times times;
  std::string known_settings = " ", lines, price;
  for (const auto& [name, value] : conf.settings) {
    if (!value.empty()) known_settings += name + " ";
  }
  if (!options.outage.empty()) {
    times = *times_for(parse_duration(options.outage, shortest_outage, longest_outage));
    std::tie(lines, price) = times_of(times, conf);
  }
  const Conninfo_Values limits = {{"connect_timeout", std::to_string(usual_connect_timeout / 1s)},
                                  {"tcp_user_timeout", print_milliseconds(usual_user_timeout)}};
  const std::map<std::string, std::string> variables = {
      {"NODE", conf.node_name},
      {"PROGRAM", std::filesystem::read_symlink("/proc/self/exe", error)},
      {"REPMGR_CONF", known.repmgr_conf},
      {"EVENTS", conf.value("event_notification_command")},
      {"SETTINGS",
       missing_settings(configured, known.repmgr_conf, conf, local_conninfo(conf.conninfo, place))},
      {"DATA", conf.data_directory},
      {"PGHOST", place["host"]},
      {"PGPORT", place["port"]},
      {"PGDATABASE", database},
      {"REPMGR", script_for_repmgr},
      {"KNOWN", known_settings},
      {"NODE_ID", std::to_string(conf.node_id)},
      {"AUTOMATIC", conf.value("failover") == "manual" ? "" : "yes"},
      {"CONNINFO", conf.conninfo},
      {"CONNINFO_FILE", conf.files.at("conninfo")},
      {"LIMITS", conninfo_edit(conf.conninfo, limits, !options.outage.empty())},
      {"TIMES", lines},
      {"PRICE", price},
      {"UNIT", unit},
      {"SQL", sql}};
  for (const char* other : {"PGUSER", "PGSERVICE", "PGOPTIONS"}) unsetenv(other);
  for (const auto& [name, value] : variables) setenv(name.c_str(), value.c_str(), 1);
  execl("/bin/bash", "bash", "-c", script, "primgr", options.remove ? "--remove" : "",
        options.dry_run ? "--dry-run" : "", nullptr);
  throw std::runtime_error(std::string("--setup: cannot run /bin/bash: ") + std::strerror(errno));
}

}  // namespace primgr
