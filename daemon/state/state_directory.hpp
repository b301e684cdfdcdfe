// The folder (state_directory) in which a daemon saves what it needs after a restart or a reboot.
// Commands leave notes for the daemon there.

#pragma once

#include <chrono>
#include <map>
#include <optional>
#include <string>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/threads.hpp"
#include "node/rules/history.hpp"
#include "node/rules/model.hpp"

namespace primgr {

// The files that the daemon writes. The modification time of the last one shows when a daemon was
// last alive.
inline constexpr const char* voters_file = "voters";
inline constexpr const char* history_file = "history";
inline constexpr const char* keys_file = "keys";
inline constexpr const char* routed_file = "routed";
inline constexpr const char* alive_file = "alive";
// `primgr --drain` writes this one, and `primgr --undrain` removes it.
inline constexpr const char* drain_file = "drained";
// Notes: `primgr --lost` and `primgr --forget-timeline` write them, and the daemon removes them.
// The second one has no contents that matter.
inline constexpr const char* lost_note_file = "lost";
inline constexpr const char* forget_timeline_note_file = "forget-timeline";

// Small files. Each is replaced as a whole (a new file, fsync(2), rename(2)). A file system that
// hangs delays no caller longer than its time limit, because a separate thread uses the files. What
// the thread has not written when the process ends is lost.
//
// Thread-safe. The mutex is not held while a file is read or written. Log messages are written
// while the mutex is held, but never by the thread.
class State_Directory {
 public:
  // The thread locks the folder with flock(2) until it ends, and reads the files. If the folder
  // cannot be locked, it tries again each second. Until then it writes nothing, and reads nothing
  // that commands write. Throws std::system_error if no thread can be started.
  State_Directory(const std::string& path, Logger log);
  // The destructor waits until all is written, 100 ms at most.

  // Throws Input_Error if this process can neither write to the folder nor make it.
  static void check(const std::string& path);

  struct Lock {
    std::string why{};    // why the folder is not locked; empty: it is
    bool in_use = false;  // another process has locked it for longer than 1 s
    // When the previous daemon of this folder was last alive, to within a minute: once a minute the
    // thread sets the time of alive_file. Zero: not known.
    Wall_Time last_alive{};
  };
  // Waits until the thread has tried to lock the folder. Returns the result.
  Lock lock(std::chrono::milliseconds timeout);

  struct Read {
    std::optional<std::string> contents{};  // none: there is no such file, or it cannot be read
    std::string why{};                      // why it cannot be read; else empty
  };
  // What the thread has read in a file. It is returned once, but that of drain_file each time.
  // Waits, `timeout` at most, only if the thread has not read the file yet.
  //
  // The thread reads the daemon's own files at the start, and those of commands each second. If one
  // of commands is not a regular file, or cannot be read, or is a note that cannot be removed, the
  // last contents stay, and a warning is logged once.
  Read read(const std::string& name, std::chrono::milliseconds timeout = {});
  // Renames a file to NAME.set-aside before any file is written, so that this process does not
  // overwrite it. Returns at once: the thread does the work.
  void set_aside(const std::string& name);
  // Writes a file. Waits until it is written, `until` at most. Returns whether it is written: then
  // the file and its name in the folder have reached the disk. If not, it is written later. If
  // several contents of a file wait, only the last is written. A failure is logged once, and the
  // write is tried again each second.
  bool save(const std::string& name, const std::string& contents, Deadline until = {});

  // Replaces a file as save() does, but in the caller's thread. Returns empty on success, else the
  // reason. `mode`: the permissions of the file.
  static std::string write(const std::string& path, const std::string& contents, unsigned mode);

 private:
  struct File {
    enum { own, drain, note } kind = own;
    bool was_read = false;
    Read found{};                        // what was read and not returned yet
    std::string logged{};                // the last Read::why in the log
    std::optional<std::string> saved{};  // the argument of save()
    bool is_written = true;              // `saved` is in the file
    bool aside = false;                  // it has to be renamed
  };
  struct Shared : Worker_State {
    std::string path;
    Descriptor folder;                           // locked; used by the thread only
    std::optional<Lock> lock GUARDED_BY(mutex);  // of the last try; none: there was none yet
    std::map<std::string, File> files GUARDED_BY(mutex);  // by name; none is ever removed
    bool has_work GUARDED_BY(mutex) = false;              // something has to be written or renamed
    // Why the folder is not locked, or the last write failed. Empty: all is well.
    std::string problem GUARDED_BY(mutex);
  };
  static void work(Shared& shared);
  static Lock lock_folder(const std::string& path, Descriptor& folder);
  // These release the mutex while they use files.
  static void work_once(Shared& shared) REQUIRES(shared.mutex);
  static void read_file(Shared& shared, const std::string& name, File& file) REQUIRES(shared.mutex);
  // Does what save() and set_aside() have left to do. False: writing failed.
  static bool write_file(Shared& shared, const std::string& name, File& file)
      REQUIRES(shared.mutex);
  void log_problems() REQUIRES(shared_.mutex);

  const Logger log_;
  Worker<Shared> worker_;
  Shared& shared_ = worker_.state();
  std::string logged_problem_ GUARDED_BY(shared_.mutex);
};

}  // namespace primgr
