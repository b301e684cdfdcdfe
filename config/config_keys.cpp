// The keys of the configuration file. primgr.conf.example says what each is for.

#include <strings.h>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "config/config.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

namespace {

// The index of the name, in upper or lower case. Throws Input_Error.
int parse_choice(const std::string& text, std::span<const char* const> names) {
  for (int i = 0; i < std::ssize(names); ++i) {
    if (strcasecmp(names[i], text.c_str()) == 0) return i;
  }
  const std::vector<std::string> words(names.begin(), names.end() - 1);
  throw Input_Error(formatted("\"{}\" is not {} or {}", text, joined(words), names.back()));
}

// The functions below return a type of value. `member` returns a pointer to the member of a Config
// that has the value.

Value_Type duration(Time low, Time high, auto member) {
  return {[=](Config& c, const std::string& v) { *member(c) = parse_duration(v, low, high); },
          [=](const Config& c) { return print_duration(*member(c)); }};
}

Value_Type integer(int low, int high, auto member) {
  return {[=](Config& c, const std::string& v) { *member(c) = parse_integer(v, low, high); },
          [=](const Config& c) { return std::to_string(*member(c)); }};
}

Value_Type text(auto member) {
  return {[=](Config& c, const std::string& v) {
            if (v.empty()) throw Input_Error("the value is empty");
            *member(c) = v;
          },
          [=](const Config& c) { return *member(c); }};
}

// The words of PostgreSQL, repmgr and syslog.
constexpr std::pair<const char*, Log_Level> other_levels[] = {
    {"panic", Log_Level::error},  {"fatal", Log_Level::error},  {"emerg", Log_Level::error},
    {"alert", Log_Level::error},  {"crit", Log_Level::error},   {"err", Log_Level::error},
    {"warn", Log_Level::warning}, {"notice", Log_Level::info},  {"log", Log_Level::info},
    {"debug1", Log_Level::debug}, {"debug2", Log_Level::debug}, {"debug3", Log_Level::debug},
    {"debug4", Log_Level::debug}, {"debug5", Log_Level::debug}};

constexpr const char* consensus_names[] = {"site", "cluster"};

constexpr bool on_reload = true;  // Config_Key::on_reload

// The safety of votes depends on the leases, the delays, the names, the voters and the places where
// promises are stored. These must not change while a vote counts, so they need a restart.
const Config_Key keys[] = {
    {"conninfo",
     {[](Config& c, const std::string& v) {
        c.node.conninfo = parse_conninfo(v);
        c.has_conninfo = true;
      },
      [](const Config& c) { return print_conninfo(c.node.conninfo); }}},
    {"max_connections_in_pool",
     integer(1, 3, [](auto& c) { return &c.node.max_connections_in_pool; })},
    {"db_timeout", duration(10ms, 1h, [](auto& c) { return &c.node.db_timeout; })},
    {"node_name", text([](auto& c) { return &c.node.node_name; })},
    {"repmgr_conf", text([](auto& c) { return &c.repmgr_conf; })},
    {"listen",
     {[](Config& c, const std::string& v) { c.listen = parse_address(v, true); },
      [](const Config& c) { return print_address(c.listen); }}},
    {"max_clients", integer(32, 8192, [](auto& c) { return &c.max_clients; })},
    {"tls_cert", text([](auto& c) { return &c.tls.cert; })},
    {"tls_key", text([](auto& c) { return &c.tls.key; })},
    {"tls_ca", text([](auto& c) { return &c.tls.ca; })},
    {"cluster_key_file", text([](auto& c) { return &c.cluster_key_file; }), on_reload},
    {"peer_port", integer(1, 65535, [](auto& c) { return &c.peers.port; }), on_reload},
    {"peer.<name>", {}, on_reload},
    {"peer_timeout", duration(10ms, 1min, [](auto& c) { return &c.node.peer_timeout; })},
    {"refresh_interval", duration(10ms, 20s, [](auto& c) { return &c.node.refresh_interval; })},
    {"cache_ttl", duration(10ms, 20s, [](auto& c) { return &c.node.cache_ttl; })},
    {"consensus",
     {[](Config& c, const std::string& v) {
        c.node.consensus_cluster = parse_choice(v, consensus_names) == 1;
      },
      [](const Config& c) { return consensus_names[c.node.consensus_cluster]; }}},
    {"vote_lease", duration(20ms, longest_lease, [](auto& c) { return &c.node.vote_lease; })},
    {"check_delay", duration(0s, 30s, [](auto& c) { return &c.node.check_delay; })},
    {"switchover_delay",
     {[](Config& c, const std::string& v) { c.node.switchover_delay = parse_duration(v, 0s, 30s); },
      [](const Config& c) { return print_duration(c.node.timing().switchover_delay); }}},
    {"state_file", text([](auto& c) { return &c.state_file; })},
    {"state_directory", text([](auto& c) { return &c.state_directory; })},
    {"on_change",
     {[](Config& c, const std::string& v) {
        if (!v.starts_with('/')) throw Input_Error("\"" + v + "\" is not an absolute path");
        c.on_change = v;
      },
      [](const Config& c) { return c.on_change; }},
     on_reload},
    {"on_change_timeout", duration(10ms, 1h, [](auto& c) { return &c.on_change_timeout; }),
     on_reload},
    {"log_level",
     {[](Config& c, const std::string& v) { c.log_level = parse_log_level(v); },
      [](const Config& c) { return log_level_names[static_cast<int>(c.log_level)]; }},
     on_reload},
};

}  // namespace

Log_Level parse_log_level(const std::string& text) {
  for (const auto& [word, level] : other_levels) {
    if (strcasecmp(word, text.c_str()) == 0) return level;
  }
  return static_cast<Log_Level>(parse_choice(text, log_level_names));
}

const char* const example_file =
#include "primgr.conf.example.inc"
    ;

std::span<const Config_Key> config_keys() {
  return keys;
}

}  // namespace primgr
