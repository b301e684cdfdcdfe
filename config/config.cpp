#include "config/config.hpp"

#include <pwd.h>
#include <unistd.h>

#include <cstdlib>
#include <initializer_list>
#include <map>
#include <tuple>

#include "base/file.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "config/repmgr_conf.hpp"
#include "node/database/conninfo.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

namespace {

// The value in `rest`, the text after `key =`. It is in single quotes, or ends at a comment. A #
// begins a comment only after a blank or at the beginning of the value.
std::string parse_value(std::string_view rest) {
  rest = trimmed(rest);
  // “ and the like, as word processors write them, are in U+2000 to U+203F.
  const bool is_typographic = rest.starts_with("\xE2\x80");
  if (is_typographic || rest.starts_with('"')) {
    throw Input_Error(std::string("the value begins with a ") +
                      (is_typographic ? "typographic" : "double") +
                      " quote: put it in single quotes");
  }
  if (rest.starts_with('#')) return {};
  if (!rest.starts_with('\'')) {
    return std::string(trimmed(rest.substr(0, rest.find(" #")).substr(0, rest.find("\t#"))));
  }
  const std::string value = take_quoted(rest);
  rest = trimmed(rest);
  if (!rest.empty() && rest.front() != '#') {
    throw Input_Error("there is text after the closing quote");
  }
  return value;
}

constexpr std::string_view peer_prefix = "peer.";

// Parses `key = value`. The key is empty for a blank line or a comment. The name of a peer may
// contain blanks, and in single quotes any character.
std::pair<std::string, std::string> parse_line(std::string_view line) {
  line = trimmed(line);
  if (line.empty() || line.front() == '#') return {};
  std::string key;
  const bool is_peer = line.starts_with(peer_prefix);
  if (is_peer && line.substr(peer_prefix.size()).starts_with('\'')) {
    line.remove_prefix(peer_prefix.size());
    key = std::string(peer_prefix) + take_quoted(line);
  } else {
    key = trimmed(line.substr(0, line.find_first_of(is_peer ? "=" : " \t=")));
    line.remove_prefix(key.size());
  }
  line = trimmed(line);
  if (key.empty() || !line.starts_with('=')) throw Input_Error("not of the form key = value");
  return {key, parse_value(line.substr(1))};
}

// The key, quoted, for an error message. Empty if the line might be a connection URL instead of a
// key, because the URL could contain a password.
std::string quoted_key(const std::string& key) {
  const bool plain = key.find_first_of(":@") == key.npos;
  return plain ? " \"" + key + "\"" : "";
}

// Where each key was set, as "file:line: ". The names of peers are compared as names_equal() does.
using Places = std::map<std::string, std::string>;

// Parses one line into `config`. Throws Input_Error without the "file:line: ".
void parse_setting(std::string_view line, const std::string& where, Config& config,
                   Places& places) {
  std::string key, value;
  std::tie(key, value) = parse_line(line);
  if (key.empty()) return;
  if (key == "http_threads") {  // another way to set max_clients, in units of 32
    const int threads = with_context(
        key + ": ", [&] { return parse_integer(value, 1, 256); }, " (the key is max_clients now)");
    value = std::to_string(32 * threads);
    key = "max_clients";
  }
  const bool is_peer = key.starts_with(peer_prefix);
  if (const auto [first, added] = places.emplace(is_peer ? host_name(key) : key, where); !added) {
    throw Input_Error("the key" + quoted_key(key) + " is already set at " +
                      first->second.substr(0, first->second.size() - 2));
  }
  if (is_peer) {
    const std::string name = key.substr(peer_prefix.size());
    if (name.empty()) throw Input_Error("the value is empty");
    config.peers.by_name[name] = parse_address(value, false);
    return;
  }
  for (const Config_Key& known : config_keys()) {
    if (key != known.name) continue;
    return with_context(key + ": ", [&] { known.type.parse(config, value); });
  }
  throw Input_Error("unknown key" + quoted_key(key) + "; primgr --example-config lists all keys");
}

// The place of the first of these keys that is set.
std::string place_of(const Places& places, std::initializer_list<const char*> names) {
  for (const char* name : names) {
    if (const auto place = places.find(name); place != places.end()) return place->second;
  }
  return {};
}

// A vote_lease in which votes could expire before they are renewed is replaced by a longer one: a
// daemon that does not start, as after an upgrade, would be worse. Throws Input_Error if none is
// long enough.
void lengthen_lease(Config& config, const Places& places) {
  Node_Settings& node = config.node;
  const Time set = node.vote_lease, renewal = node.refresh_interval + node.peer_timeout;
  const auto is_short = [&] {
    return vote_lifetime({node.vote_lease, node.check_delay}) <= renewal;
  };
  if (!is_short()) return;
  const std::string why =
      place_of(places, {"vote_lease", "check_delay", "refresh_interval", "peer_timeout"}) +
      "vote_lease (" + print_duration(set) + ") minus 1 % and minus check_delay (" +
      print_duration(node.check_delay) + ") must be longer than refresh_interval + peer_timeout (" +
      print_duration(renewal) + "), so that votes are renewed before they expire";
  node.vote_lease = std::chrono::floor<std::chrono::seconds>(renewal + node.check_delay);
  while (is_short()) node.vote_lease += 100ms;
  if (node.vote_lease > longest_lease) throw Input_Error(why);
  config.warnings.push_back(why + ": primgr uses " + print_duration(node.vote_lease));
}

// Throws Input_Error if values that are each valid contradict each other. The message begins with
// the place where one of them was set.
void check_combinations(Config& config, const Places& places) {
  const Node_Settings& node = config.node;
  lengthen_lease(config, places);
  if (node.switchover_delay > node.check_delay) {
    throw Input_Error(
        formatted("{}switchover_delay ({}) must not be longer than check_delay ({}): lower it, "
                  "or remove the line",
                  place_of(places, {"switchover_delay"}), print_duration(*node.switchover_delay),
                  print_duration(node.check_delay)));
  }
  if (node.cache_ttl <= node.refresh_interval) {
    throw Input_Error(formatted("{}cache_ttl ({}) must be longer than refresh_interval ({})",
                                place_of(places, {"cache_ttl", "refresh_interval"}),
                                print_duration(node.cache_ttl),
                                print_duration(node.refresh_interval)));
  }
  if (config.tls.cert.empty() != config.tls.key.empty()) {
    throw Input_Error(place_of(places, {"tls_cert", "tls_key"}) +
                      "tls_cert and tls_key must be set together: set " +
                      (config.tls.key.empty() ? "tls_key" : "tls_cert") + " too");
  }
  if (config.tls.cert.empty() && !config.tls.ca.empty()) {
    throw Input_Error(place_of(places, {"tls_ca"}) +
                      "tls_ca requires tls_cert and tls_key: set them too");
  }
}

// The roles to try if the default one is refused: that of this process's user, and repmgr's. A
// health check without a role of its own depends on them. The installed service has its own role.
// If that is refused, it must not try repmgr's role, which is a superuser.
std::vector<std::string> other_users() {
  const passwd* self = getpwuid(geteuid());
  if (self && self->pw_name == std::string_view("primgr")) return {};
  std::vector<std::string> users = {"repmgr"};
  if (self && self->pw_name != users[0]) users.insert(users.begin(), self->pw_name);
  return users;
}

// The repmgr.conf of this host, or of several that of the server to which a configured conninfo
// leads. Its node_name is empty if there is none that names a node.
Repmgr_Conf find_repmgr_conf(Config& config, Repmgr_Conf_Reader read) {
  std::string& why = config.name_doubt;
  why.clear();
  const std::vector<std::string> places = find_repmgr_confs();
  for (const std::string& place : places) {
    try {
      Repmgr_Conf found = read(place);
      if (config.has_conninfo && is_server_of(found, config.node.conninfo) == false) continue;
      config.repmgr_conf = place;
      config.found_repmgr_conf = true;
      return found;
    } catch (const Input_Error& error) {
      if (why.empty()) why = error.what();
    }
  }
  // Setting repmgr_conf to a file that cannot be read would keep the daemon from starting.
  config.lacks_repmgr_conf = why.empty();
  if (!why.empty()) config.warnings.push_back(why + ": the node_name is the host name");
  if (places.empty()) why = "no repmgr.conf was found";
  return {};
}

std::string quote(const std::string& value) {
  std::string text = "'";
  for (const char c : value) text += c == '\'' ? std::string("''") : std::string(1, c);
  return text + "'";
}

}  // namespace

Address local_address(Address listen) {
  if (listen.host == "0.0.0.0" || listen.host == "*") listen.host = "127.0.0.1";
  if (listen.host == "::") listen.host = "::1";
  return listen;
}

Config parse_config(std::string text, const std::string& file) {
  // A line ends with LF, CR LF or CR. No-break spaces, which come from web pages, are spaces.
  std::size_t size = 0;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const std::string_view rest = std::string_view(text).substr(i);
    const bool is_no_break = rest.starts_with("\xC2\xA0");
    text[size++] = is_no_break || rest.starts_with("\r\n") ? ' ' : rest[0] == '\r' ? '\n' : rest[0];
    i += is_no_break;
  }
  text.resize(size);
  Config config;
  Places places;
  const std::vector<std::string> lines = split(text, '\n');
  for (std::size_t i = 0; i < lines.size(); ++i) {
    const std::string where = file + ":" + std::to_string(i + 1) + ": ";
    with_context(where, [&] { parse_setting(lines[i], where, config, places); });
  }
  check_combinations(config, places);
  config.names_node = !place_of(places, {"conninfo", "node_name", "repmgr_conf"}).empty();
  config.peers.is_port_set = places.contains("peer_port");
  return config;
}

Config read_config(const std::string& file) {
  const std::string path = file.empty() ? default_config_path : file;
  if (file.empty() && access(path.c_str(), F_OK) != 0) return {};
  Config config = parse_config(read_file(path), path);
  config.file = path;
  return config;
}

Config load_config(const std::string& file, bool named, Repmgr_Conf_Reader read) {
  Config config = read_config(file);
  if (!config.has_conninfo) config.node.other_users = other_users();
  // Set by systemd from a unit's RuntimeDirectory= and StateDirectory=: systemd.exec(5).
  const char* runtime = getenv("RUNTIME_DIRECTORY");
  if (config.state_file.empty() && runtime && *runtime == '/') {
    config.state_file = std::string(runtime) + "/grants";
  }
  const char* state = getenv("STATE_DIRECTORY");
  if (config.state_directory.empty() && state && *state == '/') config.state_directory = state;
  if (named || config.repmgr_conf.empty()) complete_node_name(config, read);
  return config;
}

void complete_node_name(Config& config, Repmgr_Conf_Reader read) {
  Node_Settings& node = config.node;
  if (!node.node_name.empty()) return;
  const std::string& path = config.repmgr_conf;
  const Repmgr_Conf conf = with_context(
      "repmgr_conf: ", [&] { return path.empty() ? find_repmgr_conf(config, read) : read(path); },
      " (or set node_name instead)");
  char host[256] = {};
  gethostname(host, sizeof host - 1);
  node.node_name = conf.node_name.empty() ? host : conf.node_name;
  config.repmgr_id = conf.node_id;
  const bool is_own = !config.found_repmgr_conf || !config.has_conninfo ||
                      is_server_of(conf, node.conninfo).value_or(false);
  node.node_id = is_own ? conf.node_id : 0;
  // The database to which conninfo leads lists one of the two names.
  if (!is_own) node.host_name = host;
  if (config.has_conninfo) return;
  // Who configures nothing has meant no password for primgr, not even one in ~/.pgpass.
  node.conninfo = local_conninfo(conf.conninfo) + (config.file.empty() ? no_password_option() : "");
  node.data_directory = conf.data_directory;
}

std::string print_config(const Config& config) {
  std::string text;
  const auto add = [&text](const std::string& key, const std::string& value) {
    text += key + " = " + quote(value) + "\n";
  };
  for (const Config_Key& key : config_keys()) {
    const std::string value = key.type.print ? key.type.print(config) : "";
    // An empty conninfo means libpq's defaults, not primgr's.
    if (!value.empty() || key.name == std::string_view("conninfo")) add(key.name, value);
    if (key.type.print) continue;  // else it is peer.<name>
    for (const auto& [name, address] : config.peers.by_name) {
      const bool plain = name.find_first_of("='") == name.npos && trimmed(name) == name;
      add(std::string(peer_prefix) + (plain ? name : quote(name)), print_address(address));
    }
  }
  return text;
}

Config_Changes compare(const Config& started, const Config& live, const Config& read) {
  Config_Changes changes;
  const auto is_applied = [&](const std::string& key, const std::string& value) {
    changes.on_reload.push_back(value.empty() ? key + " is not set" : key + " = " + value);
  };
  for (const Config_Key& key : config_keys()) {
    if (!key.type.print) continue;  // peer.<name>
    const Config& before = key.on_reload ? live : started;
    // A printed conninfo has no secrets, and a secret may change too. Without one in the file,
    // primgr finds its own.
    const bool is_same =
        key.name == std::string_view("conninfo")
            ? before.has_conninfo == read.has_conninfo &&
                  (!read.has_conninfo || before.node.conninfo == read.node.conninfo)
            : key.type.print(before) == key.type.print(read);
    const bool ends_guess = key.name == std::string_view("peer_port") && read.peers.is_port_set &&
                            !live.peers.is_port_set && read.listen.port != read.peers.port;
    if (is_same && !ends_guess) continue;
    if (key.on_reload) {
      is_applied(key.name, key.type.print(read));
    } else {
      changes.on_restart.emplace_back(key.name);
    }
  }
  // The address of each peer until now, and from now on; empty: none.
  std::map<std::string, std::pair<std::string, std::string>> peers;
  for (const auto& [name, at] : live.peers.by_name) peers[name].first = print_address(at);
  for (const auto& [name, at] : read.peers.by_name) peers[name].second = print_address(at);
  for (const auto& [name, at] : peers) {
    if (at.first != at.second) is_applied(std::string(peer_prefix) + name, at.second);
  }
  return changes;
}

void Reload::run(bool asked) {
  due = due || asked;
  if (!due) return;
  Config read;
  try {
    read = load();
    // A start without a file name needs no file. But the file existed when it was read last.
    if (read.file.empty() && !live.file.empty())
      throw Input_Error(live.file + ": the file does not exist any more");
  } catch (const Input_Error& error) {
    log(Log_Level::error,
        std::string("reload: ") + error.what() +
            " (primgr keeps its configuration; correct the error, then reload again)");
    due = false;
    return;
  }
  const Config_Changes changes = compare(started, live, read);
  apply(read);
  live = std::move(read);
  due = false;
  if (!changes.on_reload.empty()) {
    log(Log_Level::info, "reload: applied: " + joined(changes.on_reload));
  }
  if (!changes.on_restart.empty()) {
    log(Log_Level::warning, "reload: restart primgr to apply: " + joined(changes.on_restart));
  } else if (changes.on_reload.empty()) {
    log(Log_Level::info, "reload: nothing has changed");
  }
}

}  // namespace primgr
