#include "cluster/advice/guesses.hpp"

#include <algorithm>
#include <functional>
#include <map>

#include "base/format.hpp"
#include "base/text.hpp"
#include "cluster/advice/situations.hpp"
#include "config/config.hpp"

namespace primgr {

namespace {

// These steps tell root what to write into which file. Whoever answers on a node's port chooses the
// values in its report, so a step quotes only those that have the expected form.

bool is_plain_path(std::string_view path) {
  return path.starts_with('/') && is_word(path, "_-./");
}

// As local_conninfo() writes it: a login through a socket, with no further options.
bool is_local_login(const std::string& conninfo) {
  return std::ranges::all_of(split(conninfo, ' '), [](std::string_view setting) {
    const std::string_view keyword = setting.substr(0, setting.find('=') + 1);
    const std::string_view value = setting.substr(keyword.size());
    if (keyword == "host=") return is_plain_path(value);
    return (keyword == "port=" || keyword == "dbname=" || keyword == "user=") && is_word(value);
  });
}

Advice advise_in_words(const Node_Status& node, std::string text) {
  return Advice(Repair::by_hand, node, "{value}").with_value(std::move(text));
}

// A daemon cannot tell a file that the sandbox of its unit hides from a missing one.
constexpr const char* if_hidden_in_home =
    " If the file is in /home, or a link leads there, first set `ProtectHome=read-only` in the "
    "section [Service] of a drop-in of primgr's unit.";

// A daemon that has ever logged in has found the right server, so then a stopped server is a fact.
bool may_have_wrong_repmgr_conf(const Node_Status& node) {
  const Guesses& guesses = node.guesses;
  // --setup has compared the file with the running server.
  const bool has_rivals = node.lacks_setup && !guesses.other_repmgr_confs.empty();
  if (!guesses.lacks_repmgr_conf && !has_rivals) return false;
  if (node.decision.reason.cause() == Cause::missing)
    return node.is_up() ? guesses.lacks_repmgr_conf : !guesses.has_connected;
  if (node.server == Server::stopped) return !guesses.has_connected;
  return node.is_up() && !node.nodes.empty() && !find_node(node.nodes, node.row.name);
}

// On a managed node, --setup restores the role and its rule in pg_hba.conf. A login that has worked
// and now lacks a privilege was no wrong guess.
bool is_guessed_login_refused(const Node_Status& node) {
  const Cause cause = node.decision.reason.cause();
  return node.lacks_setup && !node.guesses.conninfo.empty() && node.server == Server::refuses &&
         (cause == Cause::login || (cause == Cause::right && !node.guesses.has_connected));
}

// A package starts the daemon as the user primgr, which tries only the role of its own name. Until
// --setup, that role does not exist, and repmgr.conf with the server's port may be unreadable.
bool has_unprepared_user(const Node_Status& node) {
  const Guesses& guesses = node.guesses;
  if (!node.lacks_setup || guesses.has_connected || !guesses.conninfo.ends_with(" user=primgr"))
    return false;
  const bool misses_server = node.server == Server::stopped || node.server == Server::refuses;
  return is_guessed_login_refused(node) || (misses_server && node.conf_path.empty());
}

Advices name_user(const Node_Status& node) {
  return or_else(
      {{Repair::by_hand, node,
        "primgr on {node} runs as the user primgr, and has never logged in to PostgreSQL. Do not "
        "promote another node. For the health check alone, run `primgr --install` there as root, "
        "which lets it run as the server's owner."}},
      "If primgr is to keep its own user",
      {{Repair::by_hand, node,
        "Create and admit its role as in doc/health-check.md#log-in-without-superuser-privileges. "
        "Or run `primgr --setup` on each node, which also turns on automatic failover."}});
}

Advices name_socket(const Node_Status& node) {
  return or_else(
      {{Repair::by_hand, node,
        "Let primgr on {node} see PostgreSQL's socket. In the section [Service] of a drop-in of "
        "primgr's unit (systemctl edit), set `PrivateTmp=no` for a socket in /tmp, or "
        "`ProtectHome=read-only` for one in /home. Then restart primgr."}},
      "If the service can see that directory",
      {Advice(Repair::by_hand, node,
              "Set conninfo in {value} on {node}, with that directory as its host, and restart "
              "primgr.")
           .with_value(config_file_of(node))});
}

Advices name_login(const Node_Status& node) {
  if (has_unprepared_user(node)) return name_user(node);
  std::string text =
      "PostgreSQL on " + node.row.name +
      " is running, but refuses the logins that primgr has guessed. Do not promote another node.";
  text += " Set conninfo in " + config_file_of(node) + " there, ";
  if (is_local_login(node.guesses.conninfo))
    text += "such as `conninfo = '" + node.guesses.conninfo + "'`, ";
  text += "and restart primgr.";
  text += " primgr then takes the password from ~/.pgpass of its system user, as psql does.";
  return or_else(
      {advise_in_words(node, std::move(text))}, "If primgr is to log in without a password",
      {{Repair::by_hand, node, "Admit its system user by a peer rule in pg_hba.conf on {node}."}});
}

Advice name_peer_port(const Node_Status& node) {
  const std::string port = std::to_string(node.guesses.peer_port);
  return advise_in_words(
      node, formatted("Set peer_port in {} on {} to the port on which this cluster's other nodes "
                      "listen, and reload primgr. That is usually the port of listen. If they do "
                      "listen on {}, set `peer_port = {}`.",
                      config_file_of(node), node.row.name, port, port));
}

// Its document was refused, because it has another name than its row.
Advice name_remote_repmgr_conf(const Node_Status& node) {
  std::string text = "primgr on " + node.row.name +
                     " has found no repmgr.conf, so it has guessed the node's name. Set "
                     "repmgr_conf in /etc/primgr.conf there to the file that repmgrd uses, and "
                     "restart primgr.";
  if (is_plain_path(node.row.conf)) text += " The node was registered with " + node.row.conf + ".";
  return advise_in_words(node, std::move(text));
}

// A node that asks the wrong port keeps no other node from taking over, unless it lacks votes
// itself. The daemon that answers here believes no other node while its own port is in doubt.
bool is_port_guess_urgent(const Cluster_View& view, const Node_Status& node) {
  return view.primary || node.writes() ||
         std::ranges::count_if(view.all, &Node_Status::answered) == 1 ||
         std::ranges::any_of(view.all, [](const Node_Status& other) {
           return other.error.cause() == Cause::guessed_port;
         });
}

}  // namespace

std::string config_file_of(const Node_Status& node) {
  if (node.config_file.empty()) return default_config_path;
  return is_system_config(node.config_file) ? node.config_file : "primgr's configuration file";
}

Guess find_failed_guess(const Node_Status& node) {
  if (!node.answered) return Guess::none;
  if (node.decision.reason.cause() == Cause::other_socket) return Guess::socket;
  if (may_have_wrong_repmgr_conf(node)) return Guess::repmgr_conf;
  if (is_guessed_login_refused(node) || has_unprepared_user(node)) return Guess::login;
  return node.guesses.peer_port != 0 ? Guess::peer_port : Guess::none;
}

std::string describe_port_guess(int port) {
  return "listen is set and peer_port is not, so primgr asks the other nodes on port " +
         std::to_string(port) + ", which may belong to another cluster";
}

void qualify_by_guess(Node_Status& own) {
  const Guess guess = find_failed_guess(own);
  Reason& reason = own.decision.reason;
  if (guess == Guess::repmgr_conf) {
    const std::string source = own.guesses.lacks_repmgr_conf
                                   ? "primgr has found no repmgr.conf, and "
                                   : "repmgr_conf is not set, and primgr ";
    const std::string failure = own.server == Server::stopped
                                    ? "finds no server at the socket that it has guessed"
                                    : "does not find this node in the database that it has guessed";
    if (!own.is_standby()) reason = {source + failure, reason.cause()};
    own.problems = {Problem(source + failure, Problem::Kind::failed_guess)};
  } else if (guess == Guess::peer_port) {
    const std::string text = describe_port_guess(own.guesses.peer_port);
    if (own.writes() && !own.is_primary()) reason = {"it has no quorum: " + text, reason.cause()};
    std::erase_if(own.problems, [&](const Problem& problem) {
      using enum Problem::Kind;
      return problem.cause == replication || problem.cause == missing_votes ||
             problem.cause == no_quorum;
    });
    own.problems.emplace_back(text, Problem::Kind::failed_guess);
    own.failover.reset();
  }
}

std::string describe_hidden_confs(const std::vector<Node_Status>& nodes) {
  std::map<std::string, std::vector<std::string>> names_by_file;
  std::vector<std::string> sentences;
  for (const Node_Status& node : nodes) {
    if (!node.conf.is_hidden_from_commands) continue;
    if (node.conf_path.starts_with("/home/") && node.conf.user.empty()) {
      sentences.push_back(
          "On " + node.row.name +
          ", primgr does not find repmgr.conf in /home, so repairs and its calls in "
          "follow_command fail. Set ProtectHome=read-only in the section [Service] of a drop-in of "
          "its unit, then set repmgr_conf, and restart primgr.");
    } else {
      names_by_file[config_file_of(node)].push_back(node.row.name);
    }
  }
  for (const auto& [file, names] : names_by_file) {
    sentences.push_back("On " + listed(names) +
                        ", only the daemon finds repmgr.conf, so repairs and the calls of primgr "
                        "in follow_command fail.");
    sentences.push_back("Set repmgr_conf in " + file +
                        " there to the file that repmgrd uses, and restart primgr.");
  }
  return joined(sentences, " ");
}

Advice name_repmgr_conf(const Node_Status& node) {
  const Guesses& guesses = node.guesses;
  std::string text = "primgr on " + node.row.name;
  if (guesses.lacks_repmgr_conf) {
    text += " has found no repmgr.conf, so it has guessed the node's name and its server.";
  } else if (is_plain_path(node.conf_path)) {
    text += " has guessed that " + node.conf_path + " is the node's repmgr.conf.";
  } else {
    text += " has guessed which file is the node's repmgr.conf.";
  }
  text += " Set repmgr_conf in " + config_file_of(node) +
          " there to the file that repmgrd uses, and restart primgr.";
  if (guesses.lacks_repmgr_conf) text += if_hidden_in_home;
  std::vector<std::string> candidates = guesses.other_repmgr_confs;
  std::erase_if(candidates, std::not_fn(is_plain_path));
  if (!candidates.empty()) {
    text +=
        " A candidate may be an old file, or a copy of another node's: " + joined(candidates) + ".";
  }
  return advise_in_words(node, std::move(text));
}

Advice name_unreadable_conf(const Node_Status& node) {
  std::string text = "primgr on " + node.row.name + " cannot tell whether repmgrd would fail over.";
  const bool is_unread = !node.conf.automatic.has_value();
  if (is_unread && node.conf_path.starts_with("/home/")) {
    text +=
        " repmgr.conf is in /home. Set `ProtectHome=read-only` in the section [Service] of a "
        "drop-in of primgr's unit, and restart primgr. Its user must be able to read the file.";
  } else {
    text += " Let its user read repmgr.conf, and check that shared_preload_libraries has repmgr.";
    if (is_unread) text += if_hidden_in_home;
  }
  return advise_in_words(node, std::move(text));
}

Advices situations::guess_has_failed(const Cluster_View& view) {
  // This comes first, because only the node itself can list the candidates.
  for (const Node_Status& node : view.all) {
    if (find_failed_guess(node) == Guess::repmgr_conf) return {name_repmgr_conf(node)};
  }
  for (const Node_Status& node : view.all) {
    const Guess guess = find_failed_guess(node);
    if (guess == Guess::socket) return name_socket(node);
    if (guess == Guess::login) return name_login(node);
    if (guess == Guess::peer_port && is_port_guess_urgent(view, node))
      return {name_peer_port(node)};
  }
  for (const Node_Status& node : view.all) {
    if (node.error.cause() == Cause::guessed_name) return {name_remote_repmgr_conf(node)};
  }
  return {};
}

}  // namespace primgr
