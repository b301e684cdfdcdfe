// The connections of clients to the HTTP server: their threads and memory, which of them are closed
// to make room for others, and how many requests may wait.

#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <list>
#include <optional>
#include <set>
#include <string>

#include "base/file.hpp"
#include "base/log.hpp"
#include "base/mutex.hpp"
#include "base/threads.hpp"
#include "base/time.hpp"

namespace primgr {

// The limits of the number of client connections.
struct Connection_Limits {
  // The limit is `wanted`, but no more than half of the file descriptors (RLIMIT_NOFILE), so that
  // enough are left for the database and the peers. Logs a warning if the limit is lower than
  // `wanted`.
  Connection_Limits(std::size_t wanted, const Stderr_Log& log);

  std::size_t max;
  // In addition to `max`: connections that were closed for others, but whose request still waits
  // for its answer.
  std::size_t max_closing;
};

// A health check must get its answer, whichever other clients are connected. Each connection has a
// thread, and no client can hold one for ever. There are `max` connections, and a quarter of that
// from one address. Beyond that, or without a thread or memory for a new one, the connection that
// has been waiting longest for a request is closed: its socket is shut down, which ends every wait
// of its thread.
//
// Thread-safe. The mutex guards the list of connections. Only the thread of a connection closes its
// socket. Others may shut it down while they hold the mutex and it is in the list. Nothing is read
// or written while the mutex is held.
class Connections {
 public:
  // Throws std::system_error if no thread can be started.
  Connections(const Connection_Limits& limits, const Stderr_Log& log);
  // Calls end(), and blocks until the connections have ended.
  ~Connections() { end(); }

  // Runs `serve` in a thread. If none is free, closes connections until one is. False: there is no
  // memory, or end() was called.
  bool run(const std::function<void()>& serve);

  // One connection, in the function that run() got. `from`: the client's IP address.
  class Place {
   public:
    Place(Connections& connections, Descriptor socket, const std::string& from);
    ~Place();
    // A request and its answer have `request_time` from now on.
    void begin_request() { since_ = std::chrono::steady_clock::now(); }
    int socket() const { return socket_.get(); }

   private:
    friend class Connections;
    Deadline since() const { return since_; }
    Connections& connections_;
    const Descriptor socket_;
    const std::string from_;
    std::atomic<Deadline> since_{std::chrono::steady_clock::now()};
  };
  static constexpr std::chrono::seconds request_time{5};

  // Closes the connections whose time is over. Call it often.
  void close_late();
  // Closes the one that has waited longest, from the address that has the most, if it waits since
  // then. Returns whether it does. For a thread that has no memory.
  bool close_one(Deadline since = Deadline::max());
  // Ends each connection after its current answer. Does not block.
  void end();
  bool ending() const { return ending_; }

 private:
  // The connections of an address stand side by side.
  using List = std::list<Place*>;

  // The one that has waited longest, of the address that has the most.
  List::iterator find_longest() REQUIRES(mutex_);
  void close(List::iterator place) REQUIRES(mutex_);
  // Whether most threads serve a client. If not, most have a connection that is new, or was closed
  // for another. When the processors are busy, these take a while, and a health check could be the
  // next to be closed. They may also wait for an answer, so run() does not wait for them for ever.
  bool is_crowded();

  const Connection_Limits limits_;
  const Stderr_Log& log_;
  std::atomic<bool> ending_{false};
  Deadline next_log_{};  // for run()
  Mutex mutex_;
  List places_ GUARDED_BY(mutex_);
  Thread_Pool threads_;  // the last member, because its threads use the members above
};

// Limits how many requests wait for something other than the cache. A waiting request holds a
// connection and a thread, which health checks need. An address gets a place only if it holds fewer
// places than are free. So even if several addresses take as many as they may, each leaves about
// half of the rest, and another node that needs a place finds one. Thread-safe; the mutex guards
// the addresses.
class Wait_Limiter {
 public:
  explicit Wait_Limiter(std::size_t max) : max_(max) {}

  // A place for one request, until this object is destroyed. False: there was no place, so the
  // request must not wait.
  class Slot {
   public:
    Slot(Wait_Limiter& limiter, const std::string& address) : limiter_(limiter) {
      const Mutex_Lock lock(limiter_.mutex_);
      auto& all = limiter_.addresses_;
      if (all.count(address) < limiter_.max_ - all.size()) entry_ = all.insert(address);
    }
    ~Slot() {
      const Mutex_Lock lock(limiter_.mutex_);
      if (entry_) limiter_.addresses_.erase(*entry_);
    }
    Slot(const Slot&) = delete;
    explicit operator bool() const { return entry_.has_value(); }

   private:
    Wait_Limiter& limiter_;
    std::optional<std::multiset<std::string>::iterator> entry_;
  };

 private:
  const std::size_t max_;
  Mutex mutex_;
  std::multiset<std::string> addresses_ GUARDED_BY(mutex_);
};

// The destructor of a JSON document allocates, and must not throw. So some memory is reserved, and
// freed when an allocation fails for the first time. The HTTP server begins no request from then on
// until it is there again.
//
// Thread-safe: one atomic pointer, for the whole process.

// Fills the reserve, and sets the process's std::new_handler to free it. Call it once.
void install_memory_reserve();
// Allocates the reserve again if it was freed and there is memory; does not throw.
void refill_memory_reserve();
// Whether it was freed and not refilled yet. False without install_memory_reserve() (fuzzers, some
// tests).
bool is_memory_reserve_spent();

}  // namespace primgr
