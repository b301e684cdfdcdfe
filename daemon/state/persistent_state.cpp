#include "daemon/state/persistent_state.hpp"

#include <chrono>
#include <memory>
#include <utility>

#include "base/error.hpp"
#include "config/key_file.hpp"
#include "daemon/state/file_texts.hpp"
#include "node/peers/wire.hpp"

namespace primgr {

int Persistent_State::open(const Config& config) {
  // The node_id outlasts a change of the name.
  owner_ = config.repmgr_id ? std::string(node_id_owner) + std::to_string(config.repmgr_id)
                            : config.node.node_name;
  if (config.repmgr_id) other_name_ = config.node.node_name;
  try {
    saved_.authenticator->use_file_keys(read_key_file(config.cluster_key_file));
  } catch (const Input_Error& error) {
    log_(Log_Level::error, error.what());
    return exit_config;
  }
  if (const int status = open_state_file(config)) return status;
  return open_state_directory(config);
}

int Persistent_State::open_state_file(const Config& config) {
  if (config.state_file.empty()) return 0;
  const auto file = std::make_shared<Grant_File>(config.state_file, owner_, other_name_);
  keeper_.emplace(Grant_Keeper::Store{[file](std::string& why) { return file->load(why); },
                                      [file](const Grant& grant) {
                                        return file->save(
                                            on_kernel_clock(grant, boottime(), kernel_boottime()));
                                      }},
                  log_);
  try {
    // The wait has a time limit, because SIGTERM has no effect before it ends.
    saved_.grants.load = [known = keeper_->load(2s)] { return known; };
  } catch (const Input_Error& error) {
    log_(Log_Level::error, error.what());
    return exit_config;
  } catch (const State_File_In_Use& error) {
    log_(Log_Level::error, error.what());
    return exit_unavailable;
  }
  saved_.grants.save = std::bind_front(&Grant_Keeper::save, &*keeper_);
  return 0;
}

// A state_directory that cannot be used is logged, and the daemon runs without it: the cluster must
// not lose its Primary because of it. The exception is a folder that another process uses.
int Persistent_State::open_state_directory(const Config& config) {
  if (config.state_directory.empty()) return 0;
  directory_.emplace(config.state_directory, log_);
  const State_Directory::Lock lock = directory_->lock(2s);
  if (!lock.why.empty()) log_(Log_Level::error, "state_directory: " + lock.why);
  if (lock.in_use) return exit_unavailable;
  load_voters(config.node.consensus_cluster);
  load_history();
  load_keys();
  write_silence_ = directory_->read(routed_file, 2s).contents.and_then(parse_write_silence);
  directory_->read(drain_file, 2s);
  end_run(saved_.history, lock.last_alive, Daemon_End::unexpected);
  saved_.store_voters = [this](const Voter_Lists& lists, Deadline until) {
    return directory_->save(voters_file, print_held(lists), until);
  };
  saved_.store_keys = [this](const Saved_Keys& keys) {
    directory_->save(keys_file, print_saved_keys(keys));
  };
  saved_.on_change = [this](const History& history) {
    directory_->save(history_file, print_history(history, owner_, other_name_));
  };
  return 0;
}

// A node that cannot read its saved lists must not take the list in repmgr.nodes for the complete
// list.
void Persistent_State::load_voters(bool whole_cluster) {
  auto [text, why] = directory_->read(voters_file, 2s);
  if (text) {
    auto voters = parse_held(*text, whole_cluster);
    why = voters.error_or("");
    if (voters) saved_.voters = std::move(*voters);
  }
  if (why.empty()) return;
  saved_.voters.unreadable = std::string("state_directory: ") + voters_file + ": " + why +
                             ": this node may have lost its stored membership. Until the primary "
                             "sends it the membership, its vote counts only if all other voters "
                             "agree. If the file becomes readable before then, restart primgr";
  log_(Log_Level::error, saved_.voters.unreadable);
}

void Persistent_State::load_history() {
  auto [text, why] = directory_->read(history_file, 2s);
  try {
    if (text) saved_.history = parse_history(*text, owner_, other_name_);
  } catch (const Input_Error& error) {
    why = error.what();
  }
  if (why.empty()) return;
  directory_->set_aside(history_file);
  log_(Log_Level::warning,
       std::string("state_directory: ") + history_file + (text ? " " + why : " cannot be read") +
           ": this node starts a new history; the old file is now " + history_file + ".set-aside");
}

void Persistent_State::load_keys() {
  const auto [text, why] = directory_->read(keys_file, 2s);
  const std::optional<Saved_Keys> keys = text ? parse_saved_keys(*text) : std::nullopt;
  if (keys) return saved_.authenticator->restore(*keys);
  if (!text && why.empty()) return;
  log_(Log_Level::warning, std::string("state_directory: ") + keys_file +
                               " cannot be read: this node has no cluster key until its database "
                               "answers, and then writes the file again");
}

std::optional<std::string> Persistent_State::read(const char* file) {
  return directory_ ? directory_->read(file).contents : std::nullopt;
}

std::optional<Drain> Persistent_State::drain() {
  const auto text = read(drain_file);
  return text ? std::optional(parse_drain(*text)) : std::nullopt;
}

std::optional<Lost_Declaration> Persistent_State::take_lost_note() {
  const auto text = read(lost_note_file);
  if (!text) return std::nullopt;
  auto note = parse_lost_note(*text);
  if (!note) {
    log_(Log_Level::error, "state_directory: the file of --lost cannot be read: run --lost again");
  }
  return note;
}

void Persistent_State::save_write_silence(std::optional<Time> silence) {
  const auto minutes =
      silence.transform([](Time time) { return std::chrono::floor<std::chrono::minutes>(time); });
  if (!directory_ || minutes == write_silence_) return;
  directory_->save(routed_file, print_write_silence(minutes));
  write_silence_ = minutes;
}

void Persistent_State::end(History history) {
  end_run(history, std::chrono::system_clock::now(), Daemon_End::stopped);
  if (saved_.on_change) saved_.on_change(history);
}

}  // namespace primgr
