#include "daemon/api/host_notes.hpp"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <system_error>
#include <utility>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/shell_scanner.hpp"
#include "base/text.hpp"
#include "cluster/advice/repairs.hpp"
#include "cluster/reports/fields.hpp"
#include "config/crash_policy.hpp"
#include "config/repmgr_commands.hpp"
#include "daemon/api/veto_fault.hpp"

namespace primgr {

namespace {

// A line whose program is gone approves every promotion, so it is no veto.
void note_veto(const Repmgr_Conf& conf, Conf_Notes& notes) {
  const Validation_Command veto = read_validation_command(conf.value(validation_key));
  const auto commands = split_commands(veto.primgr);
  const auto words = commands && !commands->empty() ? commands->front() : std::vector{veto.primgr};
  std::error_code is_hidden;
  if (words.front().starts_with('/') && !std::filesystem::exists(words.front(), is_hidden) &&
      !is_hidden) {
    notes.times.asks_primgr = false;
    return;
  }
  notes.max_loss = veto.limit;
  for (std::size_t i = 1; i < words.size(); ++i) {
    if (words[i - 1] == "--config" || words[i - 1] == "-c") notes.veto_config = words[i];
    if (words[i].starts_with("--config=")) notes.veto_config = split(words[i], '=').at(1);
  }
}

Conf_Notes read_notes(const std::string& path, const Repmgr_Conf& conf) {
  Conf_Notes notes;
  notes.user = conf.owner();
  notes.unit = conf.unit();
  notes.stale_pid_file = conf.stale_pid_file();
  notes.automatic = conf.value("failover") == "automatic";
  notes.times = read_times(conf.settings);
  notes.visibility = notes.times.consensus;
  note_veto(conf, notes);
  notes.child_nodes = read_child_node_limits(conf.settings);
  for (const char* number : {"reconnect_attempts", "reconnect_interval", "monitor_interval_secs",
                             "priority", "promote_check_timeout", "promote_check_interval",
                             "log_status_interval", "degraded_monitoring_timeout"}) {
    const std::string value = conf.value(number);
    if (!value.empty() && !repmgr_number(value)) notes.refused = number;
  }
  std::error_code error;
  const auto finds = [&](const std::string& program) {
    return std::ranges::any_of(conf.paths_of(program), [&](const std::string& place) {
      return std::filesystem::exists(place, error) || error;
    });
  };
  notes.finds_rewind = finds("pg_rewind");
  notes.lacks_pg_ctl = conf.follows_with_pg_ctl() && !finds("pg_ctl");
  const std::string follow = conf.value("follow_command");
  notes.lacks_follow_fallback = is_plain_follow(follow) && !has_follow_fallback(follow);
  notes.has_fallback_around_script = !is_plain_follow(follow) && has_follow_fallback(follow);
  struct stat status {};
  stat(path.c_str(), &status);
  const std::chrono::duration<double> changed =
      std::chrono::system_clock::now().time_since_epoch() - std::chrono::seconds(status.st_mtime);
  notes.changed = std::max(changed.count(), 0.0);
  if (const std::string& data = conf.data_directory; !data.empty()) {  // and if it can be seen
    notes.no_data = !std::filesystem::exists(data + "/global/pg_control", error) && !error;
    for (const char* folder : {"", "/pg_wal"}) {    // which may have a disk of its own
      constexpr std::uintmax_t segment = 16 << 20;  // of WAL, without which no server starts
      const auto space = std::filesystem::space(data + folder, error);
      notes.no_space |= !error && space.available < segment;
    }
  }
  return notes;
}

// Whether this file itself sets conninfo, to keywords and values in quotes, with exactly our
// timeouts or with none. sed would replace a link with a file.
bool has_plain_conninfo(const std::string& path, const Repmgr_Conf& conf) {
  const auto source = conf.files.find("conninfo");
  if (source == conf.files.end() || source->second != path || std::filesystem::is_symlink(path))
    return false;
  std::string line;  // the last one counts
  for (const std::string& each : split(read_file(path), '\n')) {
    if (trimmed(each).starts_with("conninfo")) line = each;
  }
  const auto has = [&](std::string_view text) { return line.contains(text); };
  const bool is_quoted = line.starts_with("conninfo") && has("'" + conf.conninfo + "'");
  const bool is_uri = conf.conninfo.starts_with("postgres");
  return is_quoted && !is_uri &&
         (has(conninfo_timeouts) || (!has("keepalives") && !has("tcp_user_timeout")));
}

// Whether a command without repmgr_conf finds this file, a link to it, or a copy.
bool is_in_usual_place(const std::string& path, const Repmgr_Conf& conf) {
  return std::ranges::any_of(find_repmgr_confs(), [&](const std::string& place) {
    if (place == path) return true;
    try {
      const Repmgr_Conf found = read_repmgr_conf(place);
      return found.node_name == conf.node_name && found.data_directory == conf.data_directory;
    } catch (const Input_Error&) {
      return false;
    }
  });
}

}  // namespace

Conf_Notes look_up_conf(Look_Ups<Conf_Notes>& known, const std::string& path, Time now) {
  const auto read = [](const std::string& file) {
    Conf_Notes notes;
    try {
      const Repmgr_Conf conf = read_repmgr_conf(file);
      notes = read_notes(file, conf);
      notes.is_hidden_from_commands = !is_in_usual_place(file, conf);
      notes.has_plain_conninfo = has_plain_conninfo(file, conf);
    } catch (const std::exception&) {
      // This user may not read it, or there is no memory. The unit's sandbox hides /home.
      notes.is_hidden_from_commands = file.starts_with("/home/") && find_repmgr_confs().empty();
    }
    return std::optional(std::move(notes));
  };
  if (path.empty()) return {};
  return known.get(path, read, now, {.fresh = 3s, .patience = 100ms, .takes_old = false});
}

std::string conf_path(const Report& report, const Process& process) {
  const std::string& configured = process.config.repmgr_conf;
  return configured.empty() && report.self ? report.self->conf : configured;
}

Conf_Notes find_conf_notes(const Report& report, const Process& process, Time now) try {
  Conf_Notes notes = look_up_conf(process.repmgr_confs, conf_path(report, process), now);
  if (!process.config.repmgr_conf.empty()) notes.is_hidden_from_commands = false;
  if (process.config.repmgr_conf.empty()) notes.has_plain_conninfo = false;
  if (notes.is_hidden_from_commands) notes.lacks_follow_fallback = true;
  if (!notes.user.empty() || notes.is_hidden_from_commands) return notes;
  const std::string& name = report.self ? report.self->name : report.name;
  const Json file = parse_json(read_file(conf_notes_path(name, process.config.listen.port)));
  Fields read(file);
  fields(read, notes);
  const double age = in_seconds(kernel_boottime()) - number_at(file, "boottime").value_or(0);
  if (age > in_seconds(rehearsal_lifetime)) return {};
  notes.changed = notes.changed.value_or(0) + std::max(age, 0.0);
  return notes;
} catch (const Input_Error&) {
  return {};
}

Host_Notes find_host_notes(const Process& process, const Conf_Notes& conf, Time now) {
  const auto read = [config = process.config, conf](const std::string&) {
    try {
      return std::optional(
          Host_Notes{find_veto_fault(config, conf), find_crash_restart(config.file)});
    } catch (const std::exception&) {
      return std::optional<Host_Notes>();
    }
  };
  return process.host_notes.get("", read, now,
                                {.fresh = 3s, .patience = 100ms, .takes_old = false});
}

std::string print_conf_notes(const std::string& path, const Repmgr_Conf& conf) {
  Conf_Notes notes = read_notes(path, conf);
  // These decide urgent advice, and would be up to a minute old.
  notes.no_data = notes.no_space = false;
  notes.stale_pid_file.clear();
  Json file;
  Fields written(file);
  fields(written.shown("boottime", in_seconds(kernel_boottime())), notes);
  return dump(file) + "\n";
}

}  // namespace primgr
