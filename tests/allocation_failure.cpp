#include "tests/allocation_failure.hpp"

#include <atomic>
#include <cstddef>
#include <new>

namespace {

std::atomic<long> allocations_until_failure = 0;  // 0 or less: none is to fail
thread_local bool is_exempt_from_failure = false;

}  // namespace

// The linker's option --wrap routes operator new(std::size_t) through this function. Unlike a
// replacement of the operator, that leaves the sanitizers' own version in use.
extern "C" void* __real__Znwm(std::size_t size);
extern "C" void* __wrap__Znwm(std::size_t size) {
  if (allocations_until_failure.load(std::memory_order_relaxed) > 0 && !is_exempt_from_failure &&
      --allocations_until_failure == 0) {
    throw std::bad_alloc();
  }
  return __real__Znwm(size);
}

Allocation_Failure::Allocation_Failure(long number) {
  is_exempt_from_failure = true;
  allocations_until_failure = number;
}

Allocation_Failure::~Allocation_Failure() {
  allocations_until_failure = 0;
  is_exempt_from_failure = false;
}

bool Allocation_Failure::happened() const {
  return allocations_until_failure <= 0;
}
