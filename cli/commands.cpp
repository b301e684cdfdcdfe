#include "cli/commands.hpp"

#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <cstring>
#include <functional>
#include <iostream>
#include <nlohmann/json.hpp>
#include <optional>
#include <thread>

#include "base/file.hpp"
#include "base/text.hpp"
#include "cli/check_cluster.hpp"
#include "cli/repair.hpp"
#include "cli/setup.hpp"
#include "cli/state_access.hpp"
#include "cli/status.hpp"
#include "config/key_file.hpp"
#include "daemon/api/endpoints.hpp"
#include "daemon/hook/change_hook.hpp"
#include "daemon/http/http.hpp"
#include "daemon/run/daemon.hpp"
#include "daemon/state/file_texts.hpp"
#include "daemon/state/grant_file.hpp"
#include "daemon/state/note_folder.hpp"
#include "daemon/state/state_directory.hpp"
#include "node/database/conninfo.hpp"
#include "node/peers/wire.hpp"

namespace primgr {

namespace {

using Mode = Options::Mode;

void flush_output() {
  if (std::cout) errno = 0;  // else a long text has failed before
  if (std::cout.flush()) return;
  throw std::runtime_error("cannot write to standard output" +
                           (errno ? std::string(": ") + std::strerror(errno) : ""));
}

// Prints what a command has done, or was asked for. Returns the exit status.
int print_result(const std::string& text) {
  std::cout << text;
  return 0;
}

// ---- --look

// Reads no file except the configuration, because repmgr's user may not be allowed to read the TLS
// key or the passfile.
int run_look(const Options& options) {
  // With --listen, the configuration is not needed.
  const int port = options.listen.empty() ? read_config(options.config_file).listen.port
                                          : parse_address(options.listen, true).port;
  const int error = ask_for_look(port);
  if (error == 0) return 0;
  throw std::runtime_error(
      "--look: could not reach the daemon: " +
      (error != ECONNREFUSED
           ? std::strerror(error)
           : "none runs on port " + std::to_string(port) +
                 " of this host (check that primgr runs, and that this is its configuration)"));
}

// ---- --check-config

// If this is root: the user that the daemon runs as. systemd makes it the owner of its
// state_directory. Null: it is not known.
const passwd* daemon_user(const Config& config) {
  if (geteuid() != 0) return nullptr;
  const std::string folder =
      config.state_directory.empty() ? "/var/lib/primgr" : config.state_directory;
  struct stat status {};
  const bool has_owner = stat(folder.c_str(), &status) == 0 && status.st_uid != 0;
  return has_owner ? getpwuid(status.st_uid) : getpwnam("primgr");
}

// Checks the files, folders and programs that the configuration names, and prints the
// configuration. Root checks them with the rights of the daemon's user.
int run_check_config(const Config& config, const Stderr_Log& log) {
  const passwd* user = daemon_user(config);
  const bool changed = user && initgroups(user->pw_name, user->pw_gid) == 0 &&
                       setgid(user->pw_gid) == 0 && setuid(user->pw_uid) == 0;
  try {
    Config again = config;
    if (config.repmgr_id) again.node.node_name.clear();  // root has read it in repmgr_conf
    if (config.found_repmgr_conf) again.repmgr_conf.clear();
    complete_node_name(again);
    const Tls tls(config.tls, log);
    if (!config.state_file.empty()) Grant_File::check_writable(config.state_file);
    if (!config.state_directory.empty()) State_Directory::check(config.state_directory);
    Change_Hook::check(config.on_change);
    read_key_file(config.cluster_key_file);
  } catch (const Input_Error& error) {
    if (!changed) throw;
    throw Input_Error(std::string(error.what()) + " (for the user " + user->pw_name + ")");
  }
  std::string text = print_config(config);
  if (!config.node.other_users.empty()) {
    text += "# conninfo is not configured: primgr logs in as primgr, else as " +
            joined(config.node.other_users, ", else as ") + ". Its log says as whom.\n";
  }
  return print_result(text);
}

// ---- the daemon of this host

// How long a command waits for an answer of that daemon, which answers from its cache.
constexpr auto answer_limit = 2s;

// Its answer to /node, without its history.
Own_Daemon ask_own_node(const Config& config, const Tls& tls) {
  const Url url = own_daemon_url(config);
  const Http_Reply reply = ask_daemon(tls, url, true, "/node?history=0", answer_limit);
  Own_Daemon daemon;
  daemon.answered = reply.status != 0;
  daemon.address = print_address(url.address);
  daemon.node = parse_node_document(config.node.node_name, reply, daemon.why);
  return daemon;
}

// ---- --once

// The answer of the daemon of this host to --once. The daemon holds the votes, and may still know
// the nodes that it read before the database went down. None if there is no daemon, or if it is the
// daemon of another node.
std::optional<Answer> ask_own_daemon(const Config& config, const Tls& tls, const Stderr_Log& log,
                                     const std::string& subject) {
  const Own_Daemon daemon = ask_own_node(config, tls);
  const std::optional<State> state = parse_state(text_at(daemon.node, "state"));
  log(Log_Level::info, state ? "the daemon of this host answers: " + text_at(daemon.node, "reason")
                             : "no daemon answers on this host: " + daemon.why);
  if (!state) return std::nullopt;
  if (subject == "state") return Answer{0, state_answer(*state).body};
  if (subject == "primary") {
    const Json& primary = at(daemon.node, "primary");
    if (primary.is_string()) return Answer{200, dump(name_body("Primary", primary))};
    return Answer{503, state_answer(*state == State::down ? State::down : State::unknown).body};
  }
  const Http_Reply reply =
      ask_daemon(tls, own_daemon_url(config), true, "/realPrimary", answer_limit);
  const Json answer = parse_json(reply.body, 2);
  const bool is_valid = reply.status == 200 ? at(answer, "realPrimary").is_string()
                                            : answer.is_object() && answer.contains("realPrimary");
  return is_valid ? std::optional(Answer{reply.status, reply.body}) : std::nullopt;
}

// The answer to --once from this process's own look at the database.
Answer look(Repmgr_Node& node, const std::string& subject) {
  if (subject == "state") return get_reported_state(node);
  return subject == "primary" ? get_reported_primary(node, {}) : get_reported_real_primary(node);
}

// Prints on standard error why the server is up but did not return the information: a permission, a
// role or a password is missing. Prints nothing if the server is down.
void explain_refusal(const Repmgr_Node& node, const std::string& conninfo) {
  const Report report = node.get_report();
  const bool refused = report.decision.state == State::down && is_server_up(conninfo);
  const bool unreadable =
      report.decision.state == State::unknown && !node.get_real_primary().nodes_known;
  if (!refused && !unreadable) return;
  report_error((refused ? "the server is up, but primgr cannot query it: " : "") +
               report.decision.reason);
}

// Prints an answer to --once as one word, or as JSON. Returns the exit status.
int print_once(const Answer& answer, const Options& options) {
  const Json body = parse_json(answer.body, 3);
  std::string word;
  for (const char* key : {"node", "Primary", "realPrimary", "state"}) {
    if (word.empty()) word = text_at(body, key);
  }
  if (word.empty()) word = "Unknown";  // several nodes claim to be Primary
  std::cout << (options.json ? answer.body : word) << '\n';
  if (options.subject == "state") return static_cast<int>(parse_state(word).value());
  return answer.status == 200 ? 0 : word == "Down" ? 3 : 2;
}

// Asks the daemon of this host, or looks at the database itself if there is no daemon. If a missing
// permission made the look fail, prints that on standard error.
int run_once(Config config, const Tls& tls, const Options& options, const Stderr_Log& log) {
  if (const auto answer = ask_own_daemon(config, tls, log, options.subject)) {
    return print_once(*answer, options);
  }
  with_context("no daemon answers on this host, and this process cannot query the database: ",
               [&] { complete_node_name(config); });
  config.node.asks_for_votes = false;
  Connected_Node connected(config, tls, log);
  connected.node.run([&] { return connected.node.settled(options.subject == "real-primary"); });
  explain_refusal(connected.node, config.node.conninfo);
  const int status = print_once(look(connected.node, options.subject), options);
  flush_output();
  // The answer is final. A normal exit would wait for peers that have not answered.
  std::_Exit(status);
}

// ---- --status, --history and --check-cluster

// The daemon that a command asks for /cluster: that of this host, or that of --url.
struct Asked_Daemon {
  Asked_Daemon(const Config& config, const Options& options, const Stderr_Log& log)
      : own(options.url.empty()),
        url(own ? own_daemon_url(config) : parse_url(options.url)),
        tls(url.tls ? config.tls : Tls_Files(), log) {}

  // Returns why there is no answer; empty: there is one, in `text`, and parsed in `cluster`.
  std::string ask() {
    // It may wait for its peers.
    const Http_Reply reply = ask_daemon(tls, url, own, "/cluster", 15s);
    text = reply.body;
    cluster = parse_json(text, 9);
    if (reply.status != 0 && at(cluster, "sites").is_array()) return {};
    return std::string("no answer to /cluster from ") + (url.tls ? "https://" : "http://") +
           print_address(url.address) + ": " +
           (reply.status == 0     ? reply.error
            : reply.status == 200 ? Reason("not an answer of primgr")
                                  : Reason("HTTP status " + std::to_string(reply.status))) +
           (own ? " (--url asks another node)" : "");
  }

  const bool own;
  const Url url;
  const Tls tls;
  std::string text;
  Json cluster;
};

// The answer of this host's daemon to /cluster. Null: there is none.
Json ask_own_cluster(const Config& config) try {
  const Stderr_Log silent(Log_Level::none);
  Asked_Daemon daemon(config, Options(), silent);
  return daemon.ask().empty() ? daemon.cluster : Json();
} catch (const Input_Error&) {
  return nullptr;  // its TLS files cannot be used
}

// What to do if the daemon of this host does not answer.
std::string restart_step(Config config) {
  char host[256] = {};
  gethostname(host, sizeof host - 1);
  try {
    complete_node_name(config);
  } catch (const std::exception&) {
    config.node.node_name = host;  // this user may not read repmgr.conf
    config.found_repmgr_conf = true;
  }
  if (!config.found_repmgr_conf && config.file.empty()) {
    return "\nprimgr runs on the database hosts. Ask one of them:\n"
           "    primgr --status --url http://HOST:5999\n";
  }
  return "\nNext step: Restart primgr on this host.\n    root@" + config.node.node_name +
         "# systemctl restart primgr\n";
}

// With --watch, repeats it every 2 s.
int run_status(const Config& config, const Options& options, const Stderr_Log& log) {
  const bool history = options.mode == Mode::history, terminal = isatty(STDOUT_FILENO);
  Asked_Daemon daemon(config, options, log);
  // main() ignores SIGHUP, but this command must end when its terminal closes.
  if (options.watch) signal(SIGHUP, SIG_DFL);
  for (;; std::this_thread::sleep_for(2s)) {
    const std::string problem = daemon.ask();
    if (options.watch && terminal && !options.json) std::cout << "\x1b[H\x1b[J";
    int status = history || at(daemon.cluster, "realPrimary").is_string() ? 0 : 2;
    if (!problem.empty()) {
      status = report_error(problem);
      if (daemon.own && !options.json) std::cout << restart_step(config);
    } else if (options.json) {
      std::cout << printable_json(daemon.text) << '\n';
    } else {
      const Terminal output = find_terminal(STDOUT_FILENO);  // it may have been resized
      std::cout << (history ? print_changes(daemon.cluster, output)
                            : print_status(daemon.cluster, output));
    }
    if (!options.watch) return status;
    if (!terminal && !options.json) std::cout << '\n';
    flush_output();
  }
}

int run_check_cluster(const Config& config, const Options& options, const Stderr_Log& log) {
  Asked_Daemon daemon(config, options, log);
  const auto ask = [&] {
    if (const std::string problem = daemon.ask(); !problem.empty())
      throw std::runtime_error(problem);
    return daemon.cluster;
  };
  return checks::run_check_cluster(options, ask, find_terminal(STDOUT_FILENO).colour);
}

// ---- --lost, --found, --forget-timeline, --drain and --undrain

// How long these wait for the daemon. The daemon reads their files each second, acts on them every
// 2 s, and asks voters that are declared lost twice.
constexpr auto command_limit = 20s;

// How long a daemon may give no answer because it is being restarted.
constexpr auto restart_limit = 5s;

constexpr const char* applied_later = "No daemon runs here. It will apply this when it starts.\n";

// The file by which a command tells the daemon of this host something, in the daemon's
// state_directory. No other command works there while this object exists. Every function throws
// std::runtime_error if it fails.
class Command_Note {
 public:
  Command_Note(const char* option, const char* name, const Config& config, const Tls& tls)
      : option_(option), config_(config), tls_(tls) {
    std::string why;
    const Deadline deadline = std::chrono::steady_clock::now() + restart_limit;
    do {
      if (!daemon_.address.empty()) std::this_thread::sleep_for(100ms);
      daemon_ = ask_own_node(config, tls);
      folder_ = find_note_folder(config, daemon_, why);
    } while (folder_.empty() && !daemon_.answered && std::chrono::steady_clock::now() < deadline);
    if (folder_.empty()) fail(why);
    const bool is_configured =
        !config.state_directory.empty() || folder_ == folder_of_unit(config.file);
    if (!is_configured && !listener_controls(config.listen.port, folder_)) {
      fail("the process at " + daemon_.address + " names the state_directory " + folder_ +
           ", which belongs to another user: set state_directory in the configuration");
    }
    // The answer may have named the configured directory through a link, which can be changed.
    if (!config.state_directory.empty()) folder_ = config.state_directory;
    become_controller_of(folder_);
    if (why = lock_out_commands(folder_, lock_); !why.empty()) fail_without_access(why);
    path_ = folder_ + "/" + name;
    try {
      if (exists()) before_ = read_file(path_);
    } catch (const Input_Error& error) {
      fail(error.what());
    }
  }

  const std::string& folder() const { return folder_; }
  // The answer of the daemon to /node before the command. Null: it gave none.
  const Json& node() const { return daemon_.node; }
  bool exists() const { return access(path_.c_str(), F_OK) == 0 || errno != ENOENT; }

  [[noreturn]] void fail(const std::string& why) const {
    throw std::runtime_error(option_ + (": " + why));
  }
  [[noreturn]] void fail_without_access(const std::string& why) const {
    fail(why + " (run this command as root, or as the user of the daemon)");
  }

  // None: removes the file.
  void write(const std::optional<std::string>& contents) const {
    std::string why;
    if (contents) {
      why = State_Directory::write(path_, *contents, 0644);
    } else if (unlink(path_.c_str()) != 0 && errno != ENOENT) {
      why = "cannot remove " + path_ + ": " + std::strerror(errno);
    }
    if (!why.empty()) fail_without_access(why);
  }

  // Asks the daemon until its /node satisfies `wanted`, for command_limit at most. Returns its last
  // answer. Null if it does not answer any more.
  Json wait(const std::function<bool(const Json&)>& wanted) const {
    const Deadline begin = std::chrono::steady_clock::now();
    Deadline answered = begin;
    for (;; std::this_thread::sleep_for(100ms)) {
      Json node = ask_own_node(config_, tls_).node;
      const Deadline now = std::chrono::steady_clock::now();
      if (node.is_object()) answered = now;
      const bool over = now > begin + command_limit || now > answered + restart_limit;
      if (over || (node.is_object() && wanted(node))) return node;
    }
  }

  // Restores the previous file, because the daemon did not act on the new one.
  [[noreturn]] void take_back() const {
    std::string outcome = "so the command was withdrawn";
    if (before_) {
      const std::string why = State_Directory::write(path_, *before_, 0644);
      if (!why.empty()) outcome = "and " + why;
    } else if (unlink(path_.c_str()) != 0) {
      outcome = errno == ENOENT
                    ? "but it has done so now"
                    : "and the file cannot be removed: " + std::string(std::strerror(errno));
    }
    fail("the daemon of this host did not read " + path_ + " in time, " + outcome +
         ". See its log, and primgr --status");
  }

 private:
  const char* const option_;
  const Config& config_;
  const Tls& tls_;
  Own_Daemon daemon_;
  std::string folder_, path_;
  std::optional<std::string> before_;
  Descriptor lock_;
};

// The voters that the daemon of this host has saved in its state_directory.
Voter_List written_voters(const std::string& directory, bool whole_cluster) {
  const std::string path = directory + "/" + voters_file;
  std::string why;
  // A candidate that was never Primary has no list yet.
  if (access(path.c_str(), F_OK) != 0 && errno == ENOENT) return {};
  const auto lists = parse_held(read_file(path), whole_cluster, why);
  if (!lists) throw Input_Error(path + " " + why);
  Voter_List known;
  for (const auto& [id, address] : lists->addresses) known.emplace_back().name = address.name;
  for (const Lost_Voter& voter : lists->lost) {
    if (!find_node(known, voter.node.name)) known.push_back(voter.node);
  }
  return known;
}

// Waits until the daemon has asked the voters whether they are alive.
int run_lost(const Config& config, const Tls& tls, const Options& options) {
  const Command_Note note(options.mode == Mode::found ? "--found" : "--lost", lost_note_file,
                          config, tls);
  Voter_List known;
  try {
    known = written_voters(note.folder(), config.node.consensus_cluster);
  } catch (const Input_Error& error) {
    note.fail_without_access(error.what());
  }
  // Version 1 has no --found: there, --lost without names does this. But the names may be missing
  // by mistake, as in `primgr --lost $GONE`. So it is refused where it could cost votes.
  const Json& unanswered = at(note.node(), "unanswered");
  const bool all_answer = unanswered.is_array() && unanswered.empty();
  if (options.mode == Mode::lost && options.lost.empty() && !all_answer) {
    return report_error(
        "--lost needs the names of the voters that are gone for good; --found "
        "withdraws it",
        exit_usage);
  }
  for (const std::string& name : options.lost) {
    const bool self = names_equal(name, config.node.node_name);
    // The daemon ignores names that it does not know, so they are refused here.
    if (!self && (known.empty() || find_node(known, name))) continue;
    return report_error("--lost: " + name + (self ? " is this node" : " is not a voter") +
                            "; the voters are: " + names_of(known),
                        exit_usage);
  }
  const std::string since = print_time();
  note.write(print_lost_note({options.lost, since}));
  const auto applied = [&](const Json& node) {
    const Json& lost = at(node, "lost");
    return text_at(lost, "declared") == since && at(lost, "pending") == false;
  };
  const Json node = note.wait(applied);
  if (node.is_null()) {
    return print_result(
        "No daemon runs here. It will check these voters and apply this when it starts.\n");
  }
  if (!applied(node)) {
    if (note.exists()) note.take_back();
    note.fail(
        "the daemon of this host is still checking these voters. See its log, and primgr --status");
  }
  std::vector<std::string> alive = options.lost;
  for (const Json& voter : at(at(node, "lost"), "names")) {
    std::erase_if(alive, [&](const std::string& name) {
      return voter.is_string() && names_equal(voter.get<std::string>(), name);
    });
  }
  if (!alive.empty()) {
    note.fail("not declared lost: " + joined(alive) +
              ". Each of these still answers, if only with an error, or is not a voter of this "
              "node. See primgr --status");
  }
  if (options.lost.empty()) {
    return print_result("No voter is declared lost any more. See: primgr --status\n");
  }
  return print_result(
      "These voters are declared lost. This node can be Primary without their votes. If one of "
      "them still runs, two nodes may accept writes. So make sure that none of them starts again "
      "with its old data. See: primgr --status\n");
}

int run_forget_timeline(const Config& config, const Tls& tls) {
  const Command_Note note("--forget-timeline", forget_timeline_note_file, config, tls);
  note.write(print_time() + "\n");
  const Json node = note.wait([&](const Json&) { return !note.exists(); });
  if (node.is_null() && note.exists()) return print_result(applied_later);
  if (note.exists()) note.take_back();
  return print_result(
      "This node may vote for a Primary on an older timeline. Run this command on each voter. If a "
      "primary with newer data still runs, stop it now.\n");
}

int run_drain(const Config& config, const Tls& tls, const Options& options) {
  const bool drain = options.mode == Mode::drain;
  const Command_Note note(drain ? "--drain" : "--undrain", drain_file, config, tls);
  if (drain && text_at(note.node(), "state") == "Primary") {
    note.fail(
        "this node is Primary. First make another node the primary: run repmgr standby switchover "
        "there. Then drain this node");
  }
  const std::string since = print_time();
  const Drain wanted{bounded_reason(options.reason), since};
  note.write(drain ? std::optional(print_drain(wanted)) : std::nullopt);
  const auto applied = [&](const Json& answer) {
    const Json& drained = at(answer, "drain");
    return drain ? text_at(drained, "since") == since : drained.is_null();
  };
  const Json node = note.wait(applied);
  if (node.is_object() && !applied(node)) note.take_back();
  return print_result(
      (drain ? "This node is drained: it gets no new reads. " : "This node gets reads. ") +
      std::string(node.is_object() ? "See: primgr --status\n" : applied_later));
}

// ---- all commands

// Throws Input_Error if the status is to be exit_config.
int run_command(const Options& options, const char* httplib_version) {
  const Mode mode = options.mode;
  if (mode == Mode::setup) return run_setup(options, ask_own_cluster);
  if (mode == Mode::look) return run_look(options);
  if (mode == Mode::help) return print_result(usage);
  if (mode == Mode::repair) return run_repair(options);
  if (mode == Mode::example_config) return print_result(example_file);
  if (mode == Mode::version) {
    return print_result("primgr " PRIMGR_VERSION " (cpp-httplib " + std::string(httplib_version) +
                        ", libpq " + libpq_version() + ", " + OpenSSL_version(OPENSSL_VERSION) +
                        ")\n");
  }

  const Config config = load_config(options);
  Stderr_Log log(config.log_level,
                 options.log_format == "json" ? Log_Format::json : Log_Format::text);
  const bool is_daemon = options.is({Mode::daemon, Mode::check_config});
  for (const std::string& warning : config.warnings) {
    if (is_daemon) log(Log_Level::warning, warning);
  }
  if (mode == Mode::check_config) return run_check_config(config, log);
  if (options.is({Mode::status, Mode::history})) return run_status(config, options, log);
  if (mode == Mode::check_cluster) return run_check_cluster(config, options, log);

  // The daemon requires a certificate of a client only if it has tls_ca. So a command of a user who
  // may not read the key sends none.
  const bool has_key = is_daemon || access(config.tls.key.c_str(), R_OK) == 0;
  Tls tls(has_key ? config.tls : Tls_Files(), log);
  if (options.is({Mode::lost, Mode::found})) return run_lost(config, tls, options);
  if (mode == Mode::forget_timeline) return run_forget_timeline(config, tls);
  if (options.is({Mode::drain, Mode::undrain})) return run_drain(config, tls, options);
  if (mode == Mode::once) return run_once(config, tls, options, log);
  return run_daemon(
      config, [&options] { return load_config(options); }, tls, log);
}

}  // namespace

Url own_daemon_url(const Config& config) {
  Url url{!config.tls.cert.empty(), config.listen};
  if (url.address.host == "0.0.0.0" || url.address.host == "*") url.address.host = "127.0.0.1";
  if (url.address.host == "::") url.address.host = "::1";
  return url;
}

int report_error(const std::string& message, int status) {
  std::cerr << "primgr: " << printable(message) << '\n';
  return status;
}

int run(int argc, char** argv, const char* httplib_version) {
  Options options;
  try {
    options = parse_options(argc, argv);
  } catch (const Input_Error& error) {
    report_error(error.what());
    std::cerr << "Try primgr --help\n";
    return exit_usage;
  }
  // A Nagios plugin has one status for all errors, and reports them on standard output.
  const auto fail = [&](const std::exception& error, int status) {
    if (!options.nagios) return report_error(error.what(), status);
    const checks::Plugin_Result result = checks::plugin_failure(error.what());
    std::cout << result.line << '\n';
    return result.status;
  };
  try {
    const int status = run_command(options, httplib_version);
    flush_output();
    return status;
  } catch (const Input_Error& error) {
    return fail(error, exit_config);
  } catch (const std::exception& error) {  // std::system_error for threads, or std::bad_alloc
    return fail(error, exit_unavailable);
  }
}

}  // namespace primgr
