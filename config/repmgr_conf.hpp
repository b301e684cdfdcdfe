// repmgr's configuration file, and the quotes that it has in common with primgr's.

#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace primgr {

// repmgr rejects its whole configuration if a command or a conninfo has more bytes.
constexpr std::size_t longest_repmgr_value = 1023;

struct Repmgr_Conf {
  std::string node_name;
  int node_id = 0;                       // 0: there is none, or repmgr would refuse it
  std::string conninfo, data_directory;  // empty: not set, or repmgr would refuse it
  // Each setting by its name, as repmgr reads it. One that it would refuse is not there.
  std::map<std::string, std::string> settings = {};
  // For each setting, the file that sets it: repmgr.conf, or a file that it includes.
  std::map<std::string, std::string> files = {};

  // Sets the first four members from `settings`.
  void copy_named_settings();
  // A setting; empty if it is not there.
  std::string value(const std::string& name) const;
  // A setting that is a whole number; `otherwise`, repmgr's default, if it is not there.
  int number(const std::string& name, int otherwise) const;
  // The systemd unit of the server, by the layout of Debian's and PostgreSQL's own packages. Empty:
  // repmgr has a command to start it, or the layout is another one.
  std::string unit() const;
  // Where repmgr looks for a program of PostgreSQL. The daemon and --setup both judge by this list.
  std::vector<std::string> paths_of(const std::string& program) const;
  // Whether `repmgr standby follow` depends on pg_ctl. It reloads the server. If that fails, or
  // with standby_follow_restart, it restarts the server, or stops and starts it. Each of these
  // steps uses pg_ctl unless it has a service_*_command.
  bool follows_with_pg_ctl() const;
  // The user that owns the data directory; postgres if that cannot be seen.
  std::string owner() const;
  // The path of its postmaster.pid if that has the number of another process of this user: then the
  // server does not start. Empty: it has not, or this user may not read it.
  std::string stale_pid_file() const;
};

// The number that repmgr takes from a value. It ignores whatever follows the digits, so "2min"
// is 2. None: repmgr refuses the value.
std::optional<int> repmgr_number(const std::string& value);

// Removes the text in single quotes from the beginning of `rest`, and returns it. In it, '' is one
// quote. `escapes`: \ escapes are replaced, too. Throws Input_Error if there is no closing quote.
std::string take_quoted(std::string_view& rest, bool escapes = false);

// The settings in a repmgr.conf and in the files that it includes, read as repmgr 5 reads them. If
// a setting is repeated, the last one counts; the values of tablespace_mapping become lines. Lines
// that neither set node_name or node_id nor include a file are not checked. Throws Input_Error,
// which names file and line, if another line cannot be parsed, or if its file cannot be read.
// Throws it, too, if there is no node_name.
Repmgr_Conf read_repmgr_conf(const std::string& path);

// Whether `conninfo`, which leads to a server of this host, leads to that of the repmgr.conf. With
// another port it does not. None: not known, since the port is the same in another socket folder.
std::optional<bool> is_server_of(const Repmgr_Conf& conf, const std::string& conninfo);

// Where repmgr looks for the file unless it is told: in the places of PGDG's RPMs, the newest
// version of PostgreSQL first, then in /etc, then in PostgreSQL's sysconfdir. Last is
// /etc/repmgr/repmgr.conf, which many installations use. Only files that exist. `root`: stands
// before each path.
std::vector<std::string> find_repmgr_confs(const std::string& root = "");

// Those files, and the ones below /etc/postgresql, /var/lib/pgsql and /var/lib/postgresql that this
// user can see; eight at most. They are only for people to choose from, because a clone copies such
// a file from another node, and an upgrade leaves one behind.
std::vector<std::string> list_repmgr_confs(const std::string& root = "");

}  // namespace primgr
