#include "ops/advice/typing.hpp"

#include <algorithm>
#include <cctype>

#include "base/text.hpp"

namespace primgr {

namespace {

// Whether root types {start} and its like: the server is a unit of systemd.
bool is_unit(const Told_Node& node) {
  // A server that hangs does not end by itself: systemd kills it after a while.
  return !node.conf.unit.empty() || node.server == Server::silent;
}

// A value of the conninfo of that node, as repmgr.nodes has it.
std::string reached_by(const Told_Node& node, const std::string& keyword) {
  for (const std::string& part : split(node.row.reached_by, ' ')) {
    if (part.starts_with(keyword + "=")) return split(part.substr(keyword.size() + 1), ',')[0];
  }
  return {};
}

// Each of the words, quoted.
std::string words_of(const std::string& text) {
  std::vector<std::string> words;
  for (const std::string& word : split(text, ' ')) words.push_back(shell_word(word));
  return joined(words, " ");
}

std::string identifier(const std::string& name) {
  const bool plain = is_word(name, "_") && std::ranges::none_of(name, [](char c) {
                       return std::isupper(static_cast<unsigned char>(c));
                     });
  return plain ? name : "\\\"" + name + "\\\"";
}

// Each of the names in a list.
std::string identifiers(const std::string& names) {
  std::vector<std::string> all;
  for (const std::string& name : split(names, ','))
    all.push_back(identifier(std::string(trimmed(name))));
  return joined(all);
}

// `repmgr`: how that is typed there.
std::string service(const Told_Node& node, const std::string& repmgr, const std::string& action) {
  const std::string& unit = node.conf.unit;
  if (!is_unit(node)) return repmgr + " node service --action=" + action;
  // systemd would not stop a server that pg_ctl has started.
  if (action == "stop" && unit.starts_with("postgresql@"))
    return "pg_ctlcluster " + shell_word(unit.substr(11)) + " stop";
  return "systemctl " + action + " " + shell_word(unit.empty() ? "postgresql" : unit);
}

}  // namespace

bool is_word(const std::string& text, std::string_view others) {
  return !text.empty() && std::ranges::all_of(text, [&](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) || others.find(c) != others.npos;
  });
}

std::string shell_word(const std::string& text) {
  if (is_word(text, "_-./=@") && text[0] != '-') return text;
  return "'" + joined(split(text, '\''), "'\\''") + "'";
}

Words::Words(const Told_Node& node, const Told_Node& other, const std::string& value) {
  const std::string conf = shell_word(node.row.conf.empty() ? "/etc/repmgr.conf" : node.row.conf);
  // It finds that file by itself.
  const std::string repmgr = conf == "/etc/repmgr.conf" ? "repmgr" : "repmgr -f " + conf;
  const std::string port = reached_by(node, "port"), database = reached_by(node, "dbname");
  std::string login = reached_by(node, "user");
  if (login.empty()) login = "repmgr";
  const std::string role = other.role.empty() ? "primgr" : other.role;
  const std::string type = node.is_standby() ? "standby" : node.row.type;
  const std::string other_type = other.row.type.empty() ? "standby" : other.row.type;
  std::string there = other.row.reached_by;
  if (there.empty()) there = "host=" + other.row.name + " user=repmgr dbname=repmgr";
  const std::string key = value.substr(0, value.find_first_of(" ="));
  // Only if no server has it by now.
  const std::string file = shell_word(node.conf.stale_pid_file);
  const std::string startable =
      node.conf.stale_pid_file.empty()
          ? ""
          : "{ grep -qs ^post /proc/$(head -n 1 " + file + ")/comm || rm " + file + "; } && ";
  // repmgr does not wait until the server has stopped.
  const std::string stopped = node.server == Server::stopped
                                  ? startable
                                  : "psql -X -d " + shell_word(there + " replication=1") +
                                        " -c IDENTIFY_SYSTEM && " + repmgr +
                                        " node service --action=stop && sleep 5 && ";
  const std::string enlisted =
      find_node(other.nodes, node.row.name)
          ? ""
          : repmgr + " -d " + shell_word(there) + " standby register --force && ";
  unquoted_ = {{"{value}", value},          {"{name}", value}, {"{names}", value},
               {"{db}", database},          {"{key}", value},  {"{set}", value},
               {"{login}", login},          {"{role}", role},  {"{type}", type},
               {"{other type}", other_type}};
  words_ = {
      {"{node}", node.row.name},
      {"{other}", other.row.name},
      {"{value}", value},
      {"{word}", shell_word(value)},
      {"{name}", identifier(value)},
      {"{conf}", conf},
      {"{repmgr}", repmgr},
      {"{psql}", "psql -X" + (is_word(port, "") && port != "5432" ? " -p " + port : "")},
      {"{reload}", "-c 'SELECT pg_reload_conf()'"},
      {"{login}", login},
      {"{database}", "-d " + shell_word(database.empty() ? "repmgr" : database)},
      {"{-d other}", "-d " + shell_word(there)},
      {"{role}", identifier(role)},
      {"{start}", startable + service(node, repmgr, "start")},
      {"{stop}", service(node, repmgr, "stop")},
      {"{restart}", service(node, repmgr, "restart")},
      {"{type}", type},
      {"{other type}", other_type},
      {"{words}", words_of(value)},
      {"{names}", identifiers(value)},
      {"{db}", identifier(database.empty() ? "repmgr" : database)},
      {"{key}", key},
      {"{set}", value.substr(std::min(value.size(), key.size() + 3))},
      // A setting without a value is taken out.
      {"{setting}", key == value ? "" : "echo " + shell_word(value) + " >>" + conf + "; "},
      {"{stopped}", stopped},
      {"{enlisted}", enlisted},
  };
}

std::string Words::fill(std::string_view text) const {
  std::string result;
  while (true) {
    const std::size_t begin = text.find('{'), end = text.find('}', begin) + 1;
    result += text.substr(0, begin);
    if (begin == text.npos) return result;
    const auto word = words_.find(text.substr(begin, end - begin));
    result += word == words_.end() ? "{" : word->second;  // a brace of a shell
    text.remove_prefix(word == words_.end() ? begin + 1 : end);
  }
}

std::string Words::type(std::string_view command) const {
  const bool is_safe = std::ranges::all_of(unquoted_, [&](const auto& word) {
    return command.find(word.first) == command.npos || word.second.empty() ||
           is_word(word.second, "_-., =");
  });
  return is_safe ? fill(command) : "";
}

std::vector<Step> print_steps(const std::vector<Advice>& advices) {
  std::vector<Step> steps;
  for (const Advice& advice : advices) {
    const Command* action = advice.action;
    const Sentence* because = advice.because;
    const Told_Node* on = advice.on;
    const Words words(*on, *advice.other, advice.value);
    Step& step = steps.emplace_back();
    step.when = words.fill(advice.when);
    step.why = words.fill(because->text);
    const std::string more = words.fill(action->more);
    step.why += (step.why.empty() || more.empty() ? "" : " ") + more;
    step.risk = words.fill(because->risk ? because->risk : action->risk);
    step.command = words.type(action->command);
    if (step.command.empty()) continue;
    step.node = on->row.name;
    const std::string user = action->user;
    const bool by_root = user == "root" || (user == "server" && is_unit(*on));
    step.user = by_root ? "root" : is_word(on->conf.user, "_-") ? on->conf.user : "postgres";
    if (on->conf.no_space && action != &action::promote)
      step.why += " Its disk is full: make room first, and delete nothing in pg_wal.";
  }
  return steps;
}

}  // namespace primgr
