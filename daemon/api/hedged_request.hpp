// A request to a peer that may be sent several times at once.

#pragma once

#include <atomic>
#include <future>
#include <memory>
#include <string>
#include <utility>

#include "node/peers/wire.hpp"

namespace primgr {

// Its result is the first reply, or the failure of the first attempt. Not thread-safe. Replies may
// still come after it is destroyed.
class Hedged_Request {
 public:
  void send(const Http_Get& get, const Node& peer, const std::string& target, Time timeout) {
    const bool is_first = !std::exchange(was_sent_, true);
    get(peer, target, timeout, [result = result_, is_first](Http_Reply reply) {
      if ((is_first || reply.status == 200) && !result->is_set.exchange(true))
        result->promise.set_value(std::move(reply));
    });
  }

  // Returns whether the result is there.
  bool wait_until(Deadline deadline) const {
    return reply_.wait_until(deadline) == std::future_status::ready;
  }

  // Does not wait. Must be the last call.
  Http_Reply take_reply() {
    return wait_until({}) ? reply_.get() : Http_Reply{0, {}, Cause::timed_out, {}};
  }

 private:
  struct Result {
    std::promise<Http_Reply> promise;
    std::atomic<bool> is_set = false;
  };

  std::shared_ptr<Result> result_ = std::make_shared<Result>();
  std::future<Http_Reply> reply_ = result_->promise.get_future();
  bool was_sent_ = false;
};

}  // namespace primgr
