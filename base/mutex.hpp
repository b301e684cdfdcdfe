// A mutex, its lock and a condition variable. clang checks their use (-Wthread-safety): a member
// that is GUARDED_BY a mutex may be used only while the mutex is held, and a function that REQUIRES
// a mutex may be called only then. With other compilers the annotations are empty.

#pragma once

#include <chrono>
#include <condition_variable>
#include <mutex>

#if defined(__clang__)
#define THREAD_ANNOTATION(attribute) __attribute__((attribute))
#else
#define THREAD_ANNOTATION(attribute)
#endif
#define CAPABILITY(name) THREAD_ANNOTATION(capability(name))
#define SCOPED_CAPABILITY THREAD_ANNOTATION(scoped_lockable)
#define GUARDED_BY(mutex) THREAD_ANNOTATION(guarded_by(mutex))
#define REQUIRES(mutex) THREAD_ANNOTATION(requires_capability(mutex))
#define ACQUIRE(...) THREAD_ANNOTATION(acquire_capability(__VA_ARGS__))
#define RELEASE(...) THREAD_ANNOTATION(release_capability(__VA_ARGS__))

namespace primgr {

class CAPABILITY("mutex") Mutex : public std::mutex {
 public:
  void lock() ACQUIRE() { std::mutex::lock(); }
  void unlock() RELEASE() { std::mutex::unlock(); }
};

// Locks a mutex for its own lifetime.
class SCOPED_CAPABILITY Mutex_Lock : std::lock_guard<std::mutex> {
 public:
  explicit Mutex_Lock(Mutex& mutex) ACQUIRE(mutex) : lock_guard(mutex) {}
  ~Mutex_Lock() RELEASE() {}
};

// Unlocks a mutex for its own lifetime, in a function that REQUIRES that mutex.
class SCOPED_CAPABILITY Mutex_Unlock {
 public:
  explicit Mutex_Unlock(Mutex& mutex) RELEASE(mutex) : mutex_(mutex) { mutex_.unlock(); }
  // clang requires RELEASE here: for it, the destructor undoes what the constructor did.
  ~Mutex_Unlock() RELEASE() { mutex_.lock(); }
  Mutex_Unlock(const Mutex_Unlock&) = delete;

 private:
  Mutex& mutex_;
};

// Returns what work() returns, which runs while the mutex is unlocked.
auto unlocked(Mutex& mutex, const auto& work) REQUIRES(mutex) {
  const Mutex_Unlock unlock(mutex);
  return work();
}

// A condition variable. While it waits, the mutex is released. Waiting may end without a reason, so
// wait in a loop.
//
// std::condition_variable_any has a second mutex, for which a thread that is woken has to wait.
class Condition : std::condition_variable {
 public:
  using condition_variable::notify_all;
  using condition_variable::notify_one;
  void wait(Mutex& mutex) REQUIRES(mutex) {
    std::unique_lock<std::mutex> lock(mutex, std::adopt_lock);
    condition_variable::wait(lock);
    lock.release();
  }
  // Returns false if the time is over.
  bool wait_until(Mutex& mutex, std::chrono::steady_clock::time_point until) REQUIRES(mutex) {
    std::unique_lock<std::mutex> lock(mutex, std::adopt_lock);
    const std::cv_status status = condition_variable::wait_until(lock, until);
    lock.release();
    return status == std::cv_status::no_timeout;
  }
};

}  // namespace primgr
