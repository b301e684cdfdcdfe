// The configuration file, and how it is read again while the daemon runs (SIGHUP).

#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "base/address.hpp"
#include "base/error.hpp"
#include "config/repmgr_conf.hpp"
#include "node/peers/places.hpp"
#include "repmgr_node.hpp"

namespace primgr {

constexpr const char* default_config_path = "/etc/primgr.conf";
constexpr Time longest_lease = 1min;  // of vote_lease

// PEM files; empty: not set.
struct Tls_Files {
  std::string cert, key, ca;
};

struct Config {
  Node_Settings node;
  Address listen{"*", 5999};
  bool has_conninfo = false;  // node.conninfo is configured, if only with its default
  bool names_node = false;    // the file sets conninfo, node_name or repmgr_conf
  std::string repmgr_conf;
  bool found_repmgr_conf = false;  // it is not configured, but was found
  bool lacks_repmgr_conf = false;  // none was found either, so node.node_name is the host name
  int repmgr_id = 0;               // the node_id in repmgr_conf; 0: there is none
  // Why another user's process may know the node by another name: this one sees no repmgr.conf, or
  // could not read one. Empty: it has no such reason.
  std::string name_doubt;
  Peer_Addresses peers;
  std::string state_file, state_directory;
  std::string on_change;  // the program that is run at each change; empty: none
  Time on_change_timeout = 10s;
  std::size_t max_clients = 256;  // connections at a time
  Tls_Files tls;
  std::string cluster_key_file;
  Log_Level log_level = Log_Level::info;
  std::string file;                   // the file that it was read from; empty: none
  std::vector<std::string> warnings;  // what is not in force as it was set
};

// The address at which the commands of this host reach a daemon that listens at `listen`.
Address local_address(Address listen);

// How the value of a key is read and printed.
struct Value_Type {
  std::function<void(Config&, const std::string& value)> parse;  // throws Input_Error
  std::function<std::string(const Config&)> print;               // empty: the key is not set
};

// A key. peer.<name> stands for any number of keys, and its type has no functions. run_daemon()
// passes a key that takes effect on a reload to the code that uses it.
struct Config_Key {
  const char* name;
  Value_Type type;
  bool on_reload = false;  // a change takes effect on a reload; else on a restart
};

// All keys, in the order of primgr.conf.example.
std::span<const Config_Key> config_keys();

// Throws Input_Error.
Log_Level parse_log_level(const std::string& text);

// Parses the text of a configuration file. `file` is its name in messages. Throws Input_Error,
// which begins with "file:line: ", for an unknown key, a bad value, a repeated key, or values that
// contradict each other.
Config parse_config(std::string text, const std::string& file);

// Reads a configuration file. A key that it does not set has its default. Without a file name,
// reads /etc/primgr.conf if that exists. Throws Input_Error.
Config read_config(const std::string& file);

using Repmgr_Conf_Reader = Repmgr_Conf (*)(const std::string& path);

// read_config(), completed from the environment. If repmgr_conf is not set, it is the first file in
// the places of repmgr that names a node. If node.node_name is not set, it is the node_name of
// repmgr_conf, else the host name. If node.conninfo is not set, it leads to the server of
// repmgr_conf. If it is set, a file that was found counts only as far as it is of that server: a
// host may have several clusters. If state_file is not set, it is in systemd's RuntimeDirectory= if
// there is one. If state_directory is not set, it is systemd's StateDirectory=. Throws Input_Error.
//
// `named`: false for a command that asks a daemon. A repmgr_conf is then not read, because other
// users may not be allowed to read it. node.node_name is empty if it would come from there.
Config load_config(const std::string& file, bool named = true,
                   Repmgr_Conf_Reader read = read_repmgr_conf);

// Reads node.node_name as load_config() does, if it is empty, and with it node.conninfo. Throws
// Input_Error.
void complete_node_name(Config& config, Repmgr_Conf_Reader read = read_repmgr_conf);

// The output of --check-config. parse_config() reads it back as the same configuration.
std::string print_config(const Config& config);

// The file primgr.conf.example, which explains each key.
extern const char* const example_file;

// How a configuration that was read differs from the configuration in use.
struct Config_Changes {
  std::vector<std::string> on_reload;   // "key = value", or "key is not set"
  std::vector<std::string> on_restart;  // names only, because a value may be secret
};

// `started`: the configuration at the start of the daemon. `live`: the one that was read last.
Config_Changes compare(const Config& started, const Config& live, const Config& read);

// Puts the keys into effect that may change while the daemon runs. Logs the keys that need a
// restart. If the configuration cannot be read, logs the reason and changes nothing.
//
// For one thread (main). The configuration at the start of the daemon is never written to, so other
// threads may continue to read it. They get values of a new configuration only from `apply`.
struct Reload {
  const Config started;
  // Reads the configuration in the same way as at the start. Throws Input_Error.
  const std::function<Config()> load;
  // Puts the keys into effect, whether they have changed or not. Has to be thread-safe towards the
  // threads that use the keys, and must not block. If it throws std::bad_alloc or
  // std::system_error, it is called again.
  const std::function<void(const Config& read)> apply;
  const Logger log;
  Config live = started;  // the one that was read last
  bool due = false;       // a reload did not finish

  // Reads the configuration if a reload is `asked` for now, or if an earlier one did not finish.
  // Throws what `apply` throws.
  void run(bool asked);
};

}  // namespace primgr
