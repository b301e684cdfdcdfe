// Threads that others can rely on: a pool that continues to work when the system has no more
// threads or memory, and threads for work that may hang for ever.

#pragma once

#include <pthread.h>

#include <chrono>
#include <cstddef>
#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>

#include "base/mutex.hpp"
#include "base/time.hpp"

namespace primgr {

// A pool that grows to one thread for each job, up to `max`. `min` threads exist from the start.
// The other threads end after 5 s without a job, since threads may be scarce and other pools need
// them.
//
// Not cpp-httplib's pool, which grows too, but queues a job when it cannot: idle connections would
// then keep a health check waiting.
//
// Thread-safe. No job runs while the mutex is held.
class Thread_Pool {
 public:
  struct Limits {
    std::size_t min, max;             // threads
    std::size_t stack_size;           // of each thread, in bytes
    std::size_t spare_address_space;  // bytes that must be free before a thread beyond `min` starts
  };

  // Throws std::system_error if `min` threads cannot be started.
  explicit Thread_Pool(const Limits& limits);
  // Blocks until all jobs, also those not begun yet, are done, and all threads have ended. A thread
  // that is still ending would crash in OpenSSL when the process exits.
  ~Thread_Pool();

  // Queues `job` and returns at once. An exception that the job throws is ignored. Throws
  // std::bad_alloc if the job cannot be queued; it then never runs.
  void run(std::function<void()> job);
  // The same, but only if a thread is free for the job, or is within `wait`. False: there is none.
  bool run_within(const std::function<void()>& job, std::chrono::milliseconds wait);
  // The number of threads.
  std::size_t size();

 private:
  // Whether a thread is free for one more job. Starts one if it can.
  bool has_thread() REQUIRES(mutex_);
  // False if the system has no thread.
  bool add_thread() REQUIRES(mutex_);
  void shut_down() REQUIRES(mutex_);
  // Returns the thread that has ended before this one, which the caller must join.
  std::optional<pthread_t> run_jobs();

  const Limits limits_;
  Mutex mutex_;
  Condition changed_;  // a job was queued, or ending_ was set
  Condition free_;     // a thread waits for a job, or the last one is about to end
  std::deque<std::function<void()>> jobs_ GUARDED_BY(mutex_);
  std::size_t threads_ GUARDED_BY(mutex_) = 0;
  std::size_t idle_ GUARDED_BY(mutex_) = 0;  // those that have no job, or have just been started
  bool ending_ GUARDED_BY(mutex_) = false;
  std::optional<pthread_t> last_ended_ GUARDED_BY(mutex_);  // the next to end joins it
};

// The data that an object shares with its Worker; derive from it. The mutex guards all members that
// the derived class marks with GUARDED_BY.
struct Worker_State {
  Mutex mutex;
  Condition changed;
  bool ending GUARDED_BY(mutex) = false;  // the thread is to end
  bool ended GUARDED_BY(mutex) = false;
};

// A detached thread for work that may hang, in a file system or in a program of the operator. It
// shares ownership of State and uses nothing else, so it may outlive the object that owns the
// Worker.
//
// Not thread-safe: start() and end() must be called by one thread, or under a mutex of the caller.
template <typename State>
class Worker {
 public:
  ~Worker() { end(); }
  Worker() = default;
  Worker(const Worker&) = delete;

  State& state() const { return *state_; }

  // Starts the thread, unless there is one. It calls `work` once, which must return when
  // State::ending is set. Throws std::system_error if no thread can be started.
  void start(void (*work)(State&)) {
    if (started_) return;
    std::thread([state = state_, work] {
      work(*state);
      const Mutex_Lock lock(state->mutex);
      state->ended = true;
      state->changed.notify_all();
    }).detach();
    started_ = true;
  }

  // Makes the thread end, and waits for its end, 100 ms at most. May be called again.
  void end() {
    const Mutex_Lock lock(state_->mutex);
    state_->ending = true;
    state_->changed.notify_all();
    const Deadline until = std::chrono::steady_clock::now() + 100ms;
    while (started_ && !state_->ended && state_->changed.wait_until(state_->mutex, until)) {
    }
  }

 private:
  const std::shared_ptr<State> state_ = std::make_shared<State>();
  bool started_ = false;
};

// Looks names up in detached threads, since a disk or name service may hang for ever. A name has
// one look-up at a time. While that takes too long, or there is no thread for it, callers get the
// last result, so nothing changes when the disk or the name service fails.
//
// Thread-safe. The threads share ownership of Shared, so they may outlive this object. Nothing
// blocks while the mutex is held.
template <typename Result>
class Look_Ups {
 public:
  // Must not throw. None: there is no result, so the last one stays, and the next caller asks
  // again.
  using Look_Up = std::function<std::optional<Result>(const std::string& name)>;

  struct Limits {
    Time fresh;      // after that time a result is old: the name is looked up again
    Time patience;   // for so long at most, get() blocks while the name is looked up
    bool takes_old;  // get() does not block if there is an old result
  };
  // The last result.
  Result get(const std::string& name, Look_Up look_up, Time now, const Limits& limits) {
    const Deadline until = std::chrono::steady_clock::now() + limits.patience;
    const Mutex_Lock lock(shared_->mutex);
    Entry& entry = shared_->entries[name];
    if (now >= entry.due) {
      try {
        std::thread([shared = shared_, name, look_up, due = now + limits.fresh] {
          std::optional<Result> result = look_up(name);
          const Mutex_Lock ended(shared->mutex);
          Entry& known = shared->entries[name];
          known.due = result ? due : Time::zero();
          if (result) known.result = std::move(result);
          shared->changed.notify_all();
        }).detach();
        entry.due = Time::max();
      } catch (const std::exception&) {
        // No thread or no memory: the last result is used.
      }
    }
    while (entry.due == Time::max() && !(limits.takes_old && entry.result) &&
           shared_->changed.wait_until(shared_->mutex, until)) {
    }
    return entry.result.value_or(Result());
  }

 private:
  struct Entry {
    std::optional<Result> result;
    Time due{};  // max(): a thread looks it up
  };
  struct Shared {
    Mutex mutex;
    Condition changed;
    std::map<std::string, Entry> entries GUARDED_BY(mutex);
  };
  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace primgr
