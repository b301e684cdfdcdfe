// What the daemon saves for the time after a restart. Its promise is in state_file. The lists of
// voters that count, its history, the cluster keys and whether an HAProxy routes writes are in
// state_directory.

#pragma once

#include <chrono>
#include <optional>
#include <string>

#include "config/config.hpp"
#include "daemon/state/grant_file.hpp"
#include "daemon/state/state_directory.hpp"
#include "repmgr_node.hpp"

namespace primgr {

// open() is called once, by the thread that constructed the object, before any other function. The
// functions in environment() may be called by any thread, and so may all other members. None may be
// called after the object is destroyed.
class Persistent_State {
 public:
  explicit Persistent_State(Logger log) : log_(std::move(log)) {}

  // Opens and reads the files that the configuration names. Returns 0, or the exit status if the
  // daemon cannot run with them. The reason is logged. Blocks for some seconds at most. Throws
  // std::system_error if no thread can be started.
  int open(const Config& config);
  // The saved data, and the callbacks that save it.
  const Node_Environment& environment() const { return saved_; }
  // The note that `primgr --lost` has written. Each note is returned once. Does not block.
  std::optional<Lost_Declaration> take_lost_note();
  // Whether `primgr --forget-timeline` has written its note. True once for each note. Does not
  // block.
  bool take_forget_timeline_note() { return read(forget_timeline_note_file).has_value(); }
  // Whether an operator has drained this node, when the file was last read. Does not block.
  std::optional<Drain> drain();
  // The saved Load_Balancers::time_since_write_report(), rounded down to minutes.
  std::optional<Time> write_silence() const { return write_silence_; }
  // Writes only if the rounded value changes, so never while HAProxy reports. Does not block. Only
  // the thread that called open() may call these two.
  void save_write_silence(std::optional<Time> silence);
  // Adds the end of this run to the history, and saves it.
  void end(History history);

 private:
  int open_state_file(const Config& config);
  int open_state_directory(const Config& config);
  void load_voters(bool whole_cluster);
  void load_history();
  void load_keys();
  // What a command has left in a file.
  std::optional<std::string> read(const char* file);

  const Logger log_;
  std::optional<Grant_Keeper> keeper_;
  std::optional<State_Directory> directory_;
  // This node, as the files name it. If that is by its node_id, a stored file may have its name
  // instead, which is `other_name_`; else that is empty.
  std::string owner_, other_name_;
  Node_Environment saved_;
  std::optional<std::chrono::minutes> write_silence_;
};

}  // namespace primgr
