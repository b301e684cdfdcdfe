#include "cli/notes.hpp"

#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <thread>

#include "base/file.hpp"
#include "base/text.hpp"
#include "cli/audit.hpp"
#include "cli/client.hpp"
#include "cli/output.hpp"
#include "cli/state_access.hpp"
#include "daemon/state/file_texts.hpp"
#include "daemon/state/state_directory.hpp"

namespace primgr {

namespace {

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
    std::expected<std::string, std::string> folder;
    const Deadline deadline = std::chrono::steady_clock::now() + restart_limit;
    do {
      if (!daemon_.address.empty()) std::this_thread::sleep_for(100ms);
      daemon_ = ask_own_node(config, tls);
      folder = find_note_folder(config, daemon_);
    } while (!folder && !daemon_.answered && std::chrono::steady_clock::now() < deadline);
    if (!folder) fail(folder.error());
    folder_ = *folder;
    const bool is_configured =
        !config.state_directory.empty() || folder_ == folder_of_unit(config.file);
    if (!is_configured && !listener_controls(config.listen.port, folder_)) {
      fail("the process at " + daemon_.address + " names the state_directory " + folder_ +
           ", which belongs to another user: set state_directory in the configuration");
    }
    // The answer may have named the configured directory through a link, which can be changed.
    if (!config.state_directory.empty()) folder_ = config.state_directory;
    become_controller_of(folder_);
    if (const std::string why = lock_out_commands(folder_, lock_); !why.empty())
      fail_without_access(why);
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
  // A candidate that was never Primary has no list yet.
  if (access(path.c_str(), F_OK) != 0 && errno == ENOENT) return {};
  const auto lists = parse_held(read_file(path), whole_cluster);
  if (!lists) throw Input_Error(path + " " + lists.error());
  Voter_List known;
  for (const auto& [id, address] : lists->addresses) known.emplace_back().name = address.name;
  for (const Lost_Voter& voter : lists->lost) {
    if (!find_node(known, voter.node.name)) known.push_back(voter.node);
  }
  return known;
}

}  // namespace

int run_lost(const Config& config, const Tls& tls, const Options& options) {
  const char* const command = options.mode == Options::Mode::found ? "--found" : "--lost";
  log_command(std::string(trimmed(command + (" " + joined(options.lost, " ")))));
  const Command_Note note(command, lost_note_file, config, tls);
  Voter_List known;
  try {
    known = written_voters(note.folder(), config.node.consensus_cluster);
  } catch (const Input_Error& error) {
    note.fail_without_access(error.what());
  }
  const std::string own_name =
      note.node().is_object() ? text_at(note.node(), "name") : config.node.node_name;
  for (const std::string& name : options.lost) {
    const bool self = names_equal(name, own_name);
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
  const bool drain = options.mode == Options::Mode::drain;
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

}  // namespace primgr
