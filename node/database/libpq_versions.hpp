// What differs between the versions of libpq. A build with shared libraries uses the system's,
// which may be as old as version 13.

#pragma once

#include <libpq-fe.h>
#include <poll.h>

#include <memory>
#include <optional>

namespace primgr {

// Whether libpq accepts this keyword in a connection string. Thread-safe. Throws std::bad_alloc.
bool libpq_has_keyword(const char* keyword);

// Whether the login failed because the server asks for a password, and there is none, or none may
// be sent (require_auth, from libpq 16 on).
bool wants_password(const PGconn* connection);

// A request to cancel the statement that a connection is running. No function blocks or throws. A
// failure is not reported, because statement_timeout ends the statement anyway.
//
// libpq 17 sends the request asynchronously, driven by the caller's poll(2) loop. Older versions
// can only block until the server has taken it, so a detached thread sends it.
//
// Not thread-safe.
class Cancel_Request {
 public:
  Cancel_Request() = default;
  explicit Cancel_Request(PGconn* connection);

  // What poll(2) must wait for before advance() can continue. None: nothing is left to do.
  std::optional<pollfd> awaited() const;
  void advance();

#ifdef LIBPQ_HAS_ASYNC_CANCEL
 private:
  std::unique_ptr<PGcancelConn, decltype(&PQcancelFinish)> request_{nullptr, PQcancelFinish};
  short events_ = POLLOUT;
#endif
};

}  // namespace primgr
