#include "daemon/http/connections.hpp"

#include <sys/resource.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstdlib>
#include <new>

#include "base/format.hpp"

namespace primgr {

namespace {

constexpr std::size_t min_threads = 4;
constexpr std::size_t stack = 256 * 1024;             // bytes of each thread
constexpr std::size_t spare_address_space = 8 << 20;  // bytes: see Thread_Pool::Limits

// Below malloc's threshold for mmap() (mallopt(3), M_MMAP_THRESHOLD), so that free() makes it
// available to the next malloc() and does not return it to the system.
constexpr std::size_t reserve_size = 100 * 1024;
std::atomic<void*> reserve{nullptr};

}  // namespace

Connection_Limits::Connection_Limits(std::size_t wanted, const Stderr_Log& log) {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  const auto descriptors = std::clamp<std::size_t>(limit.rlim_cur, 16, 1 << 20);
  max = std::min(wanted, descriptors / 2);
  max_closing = std::clamp<std::size_t>(max / 4, 2, 64);
  if (max == wanted) return;
  log(Log_Level::warning, formatted("max_clients is {} instead of {}, because primgr has only {} "
                                    "file descriptors (raise LimitNOFILE)",
                                    max, wanted, descriptors));
}

Connections::Connections(const Connection_Limits& limits, const Stderr_Log& log)
    : limits_(limits),
      log_(log),
      threads_({min_threads, limits.max + limits.max_closing, stack, spare_address_space}) {}

bool Connections::run(const std::function<void()>& serve) try {
  refill_memory_reserve();
  close_late();
  // A request that has just begun is answered in a moment, which frees its thread.
  constexpr auto moment = 5ms;
  const Deadline patience = std::chrono::steady_clock::now() + 500ms;
  for (auto wait = 0ms; !threads_.run_within(serve, wait); wait = moment) {
    if (ending_) return false;
    const auto now = std::chrono::steady_clock::now();
    if ((now < patience && !is_crowded()) || !close_one(now - moment) || now < next_log_) continue;
    next_log_ = now + 1min;
    log_(Log_Level::warning,
         "more connections than threads: primgr closes those that have waited longest (raise "
         "max_clients, LimitNPROC or the memory limit)");
  }
  return true;
} catch (const std::bad_alloc&) {
  close_one();
  return false;
}

Connections::Place::Place(Connections& connections, Descriptor socket, const std::string& from)
    : connections_(connections), socket_(std::move(socket)), from_(from) {
  const Mutex_Lock lock(connections.mutex_);
  List& all = connections.places_;
  const auto is_neighbour = [&](const Place* other) { return other->from_ == from; };
  const auto first = std::find_if(all.begin(), all.end(), is_neighbour);
  const auto last = std::find_if_not(first, all.end(), is_neighbour);
  all.insert(last, this);
  // An address with more than a quarter has the most, so the same one is closed in both cases.
  const auto from_here = static_cast<std::size_t>(std::distance(first, last));
  const std::size_t max = connections.limits_.max;
  if (from_here > std::max<std::size_t>(max / 4, 1) || all.size() > max) {
    connections.close(connections.find_longest());
  }
}

Connections::Place::~Place() {
  const Mutex_Lock lock(connections_.mutex_);
  connections_.places_.remove(this);
}

Connections::List::iterator Connections::find_longest() {
  auto found = places_.end();
  std::ptrdiff_t most = 0;
  for (auto first = places_.begin(), last = first; first != places_.end(); first = last) {
    last = std::find_if(first, places_.end(),
                        [&](const Place* place) { return place->from_ != (*first)->from_; });
    const auto longest = std::ranges::min_element(first, last, {}, &Place::since);
    const auto count = std::distance(first, last);
    if (count > most || (count == most && (*longest)->since() < (*found)->since())) {
      found = longest;
      most = count;
    }
  }
  return found;
}

void Connections::close(List::iterator place) {
  ::shutdown((*place)->socket(), SHUT_RDWR);
  places_.erase(place);
}

bool Connections::is_crowded() {
  const Mutex_Lock lock(mutex_);
  return 2 * places_.size() > threads_.size();
}

bool Connections::close_one(Deadline since) {
  const Mutex_Lock lock(mutex_);
  const auto longest = find_longest();
  if (longest == places_.end() || (*longest)->since() > since) return false;
  close(longest);
  return true;
}

void Connections::close_late() {
  const Deadline late = std::chrono::steady_clock::now() - request_time;
  const Mutex_Lock lock(mutex_);
  for (auto next = places_.begin(); next != places_.end();) {
    const auto place = next++;
    if ((*place)->since() < late) close(place);
  }
}

void Connections::end() {
  ending_ = true;
  const Mutex_Lock lock(mutex_);
  for (const Place* place : places_) ::shutdown(place->socket(), SHUT_RD);
}

void install_memory_reserve() {
  refill_memory_reserve();
  std::set_new_handler([] {
    void* const held = reserve.exchange(nullptr);
    if (!held) throw std::bad_alloc();
    std::free(held);
  });
}

void refill_memory_reserve() {
  if (!reserve) std::free(reserve.exchange(std::malloc(reserve_size)));
}

bool is_memory_reserve_spent() {
  return std::get_new_handler() != nullptr && !reserve;
}

}  // namespace primgr
