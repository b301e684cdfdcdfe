// Saves the voter's promise in a file (state_file), so that it survives a restart of the process.
// Callers never wait longer than their deadline for the file.

#pragma once

#include <sys/types.h>

#include <chrono>
#include <expected>
#include <functional>
#include <future>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/threads.hpp"
#include "node/rules/promise.hpp"

namespace primgr {

// Another process has locked the state_file.
struct State_File_In_Use : std::runtime_error {
  using std::runtime_error::runtime_error;
};

// The grant for the next process, whose boottime() starts at the kernel's. A time service may make
// that clock run 5 % fast in between, so what is left of the promise is lengthened.
Grant on_kernel_clock(Grant grant, Time now, Time kernel_now);

// The owner of a record is this text and the node_id, or the node's name if the daemon does not
// know that number. The text alone stands for any node_id.
inline constexpr std::string_view node_id_owner = "node_id ";

// Stores a voter's grant as one record of fixed size: boot id, voter, and the members of Grant.
// Times are on CLOCK_BOOTTIME, so they have no meaning after a reboot. The kernel's boot id detects
// a reboot. A record is ignored if it is of an earlier boot, of another voter, or damaged. The
// voter then grants no vote for one vote_lease (see Grant).
//
// The record is overwritten in place by one pwrite(2), without fsync(2). It has to survive the end
// of the process, not a crash of the kernel, and the page cache is enough for that. If the process
// is killed during the write, the file holds the old record or the new one: the kernel copies a
// page before it handles signals. A record that was partly written for another reason (a full disk)
// is recognized: `until` is at the beginning and at the end of the record, and the two differ. So
// no temporary file and no rename(2) is needed, which could follow a link.
//
// The file is locked with flock(2) while this object exists. The kernel unlocks it when the process
// ends for any reason. Only a regular file is opened, and links are not followed.
//
// Not thread-safe. Every function may block for as long as the file system blocks.
class Grant_File {
 public:
  // `node`: whose records these are. `name`: the same node, as other versions name it; empty: none.
  Grant_File(std::string path, std::string node, std::string name = {});

  // Throws Input_Error if `path` exists and is not a regular file. Creates and changes nothing.
  static void check(const std::string& path);
  // As check(); also throws Input_Error if this process cannot write the file.
  static void check_writable(const std::string& path);

  // The stored grant. None if there is no valid one: then `why` is the reason, or empty if the file
  // is new. Throws Input_Error in the same cases as check(), and if the file was not written by a
  // primgr. Throws State_File_In_Use if another process has locked it for longer than 1 s.
  std::optional<Grant> load(std::string& why);

  // Stores a grant. Returns empty on success, else the reason: then the file holds an earlier grant
  // or none.
  std::string save(const Grant& grant);

  static constexpr ssize_t record_size = 4096;  // a page, which the kernel copies as a whole

  // The record of a grant. Longer than record_size if the names do not fit.
  static std::string print(const Grant& grant, std::string_view boot_id, std::string_view node);

  // Parses a record. It is an error if that is not a result of print(), is of another boot or node,
  // or ends later after `now` than the longest vote_lease allows. Public for tests.
  static std::expected<Grant, std::string> parse(std::string_view text, std::string_view boot_id,
                                                 std::string_view node, Time now);

 private:
  // "cannot <what> <path>: " and the text of errno.
  std::string failed(const char* what) const;

  // Opens and locks the file that is now at the path. Does nothing if this file is already open.
  // Returns empty on success, else the reason.
  std::string open_and_lock(std::chrono::milliseconds patience = {});

  const std::string path_, node_, name_;
  std::string boot_id_;
  Descriptor fd_;
  bool locked_by_another_ = false;
};

// Puts a time limit on a store whose functions may block. The functions run in a separate thread,
// and callers wait until their deadline.
//
// Thread-safe. The mutex of Shared also guards logged_problem_. The mutex is not held while the
// store works. Log messages are written while it is held. The thread does not use the log.
class Grant_Keeper {
 public:
  struct Store {
    // The same as load() and save() of Grant_File. May block.
    std::function<std::optional<Grant>(std::string& why)> load;
    std::function<std::string(const Grant&)> save;
  };

  // Throws std::system_error if no thread can be started.
  Grant_Keeper(Store store, Logger log);
  // The destructor waits for the thread, 100 ms at most, because the thread may hang.

  // The stored grant. None if there is no valid one, or if the store does not answer within
  // `timeout`. Throws what the store throws. Call it once, before save().
  std::optional<Grant> load(std::chrono::milliseconds timeout);

  // The same as Grant_Store::save. If the store is late, the caller gives no vote, but the grant
  // may still be written afterwards. After a restart, this voter then keeps a promise that was
  // given to no node. That costs time, but it is safe.
  Grant save(const Grant& grant, Deadline until);

 private:
  struct Shared : Worker_State {
    Store store;  // used only by the thread once it has started
    // The thread calls load() or save(). It calls load() at its start.
    bool busy GUARDED_BY(mutex) = true;
    std::promise<std::optional<Grant>> loaded;  // the result of load(), or what it threw
    std::string why GUARDED_BY(mutex);          // what the last load() or save() said
    Grant writing GUARDED_BY(mutex);            // the argument of the last save()
    // What the file holds after the last save(). An empty grant: not known.
    Grant stored GUARDED_BY(mutex);
  };

  static constexpr const char* no_answer =
      "state_file does not respond: this node does not vote until it does";

  // Waits until the thread is not busy, or until `until`. Returns whether it is not.
  bool wait_until_idle(Deadline until) REQUIRES(shared_.mutex);
  // The promise that a restart is sure to find. While the thread is busy, the file may hold the new
  // record or the old one. So this is the shorter of both, if node and token are the same. Else it
  // is empty.
  Grant guaranteed() const REQUIRES(shared_.mutex);

  static void work(Shared& shared);

  const Logger log_;
  Worker<Shared> worker_;
  Shared& shared_ = worker_.state();
  // The last problem, while it lasts, so that it is logged once. Empty: none.
  std::string logged_problem_ GUARDED_BY(shared_.mutex);
};

}  // namespace primgr
