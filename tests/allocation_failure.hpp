// Makes one memory allocation of another thread fail.

#pragma once

// While this object exists, the calls of operator new in all threads except the one that created it
// are counted from 1, and the call with the given number throws std::bad_alloc. Allocations inside
// the C++ library's own code are not counted. Only one such object may exist at a time.
class Allocation_Failure {
 public:
  explicit Allocation_Failure(long number);
  ~Allocation_Failure();
  Allocation_Failure(const Allocation_Failure&) = delete;
  Allocation_Failure& operator=(const Allocation_Failure&) = delete;

  // Whether that call was made.
  bool happened() const;
};
