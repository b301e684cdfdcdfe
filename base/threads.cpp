#include "base/threads.hpp"

#include <pthread.h>
#include <sys/mman.h>

#include <cerrno>
#include <system_error>
#include <utility>

namespace primgr {

Thread_Pool::Thread_Pool(const Limits& limits) : limits_(limits) {
  const Mutex_Lock lock(mutex_);
  while (threads_ < limits_.min) {
    if (add_thread()) continue;
    shut_down();
    throw std::system_error(EAGAIN, std::generic_category(), "cannot start a thread");
  }
}

Thread_Pool::~Thread_Pool() {
  const Mutex_Lock lock(mutex_);
  shut_down();
}

void Thread_Pool::run(std::function<void()> job) {
  {
    const Mutex_Lock lock(mutex_);
    has_thread();  // if not, the next thread that is free takes the job
    jobs_.push_back(std::move(job));
  }
  changed_.notify_one();
}

bool Thread_Pool::run_within(const std::function<void()>& job, std::chrono::milliseconds wait) {
  {
    const Mutex_Lock lock(mutex_);
    const Deadline until = std::chrono::steady_clock::now() + wait;
    while (!has_thread()) {
      if (!free_.wait_until(mutex_, until)) return false;
    }
    jobs_.push_back(job);
  }
  changed_.notify_one();  // after the mutex is released, or the thread would wait for it
  return true;
}

std::size_t Thread_Pool::size() {
  const Mutex_Lock lock(mutex_);
  return threads_;
}

bool Thread_Pool::has_thread() {
  if (jobs_.size() < idle_) return true;
  if (threads_ == limits_.max) return false;
  // Whether the process may map so many more bytes (RLIMIT_AS). mmap(2) refuses a size of zero.
  const std::size_t spare = limits_.spare_address_space + 1;
  void* room = mmap(nullptr, spare, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  return room != MAP_FAILED && munmap(room, spare) == 0 && add_thread();
}

bool Thread_Pool::add_thread() {
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, limits_.stack_size);
  pthread_t thread;
  const auto run = [](void* pool) -> void* {
    if (const auto earlier = static_cast<Thread_Pool*>(pool)->run_jobs())
      pthread_join(*earlier, nullptr);
    return nullptr;
  };
  const int error = pthread_create(&thread, &attributes, run, this);
  pthread_attr_destroy(&attributes);
  if (error) return false;
  ++threads_;
  ++idle_;
  return true;
}

void Thread_Pool::shut_down() {
  ending_ = true;
  changed_.notify_all();
  while (threads_ > 0) free_.wait(mutex_);
  if (last_ended_) pthread_join(*last_ended_, nullptr);
}

std::optional<pthread_t> Thread_Pool::run_jobs() {
  const Mutex_Lock lock(mutex_);
  for (;; ++idle_) {
    free_.notify_one();
    const Deadline until = std::chrono::steady_clock::now() + 5s;
    while (!ending_ && jobs_.empty() && changed_.wait_until(mutex_, until)) {
    }
    --idle_;
    if (!jobs_.empty()) {
      auto job = std::move(jobs_.front());
      jobs_.pop_front();
      const Mutex_Unlock unlock(mutex_);
      try {
        job();
      } catch (const std::exception&) {
      }
      job = nullptr;  // destroys what it holds before the mutex is taken
    } else if (ending_ || threads_ > limits_.min) {
      break;
    }
  }
  if (--threads_ == 0) free_.notify_all();
  return std::exchange(last_ended_, pthread_self());
}

}  // namespace primgr
