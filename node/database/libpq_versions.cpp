#include "node/database/libpq_versions.hpp"

#include <exception>
#include <new>
#include <string_view>
#include <thread>
#include <utility>

namespace primgr {

bool libpq_has_keyword(const char* keyword) {
  // The result for an empty string lists every keyword, and does not depend on the environment.
  const std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)> options(
      PQconninfoParse("", nullptr), PQconninfoFree);
  if (!options) throw std::bad_alloc();
  for (const PQconninfoOption* option = options.get(); option->keyword; ++option) {
    if (std::string_view(option->keyword) == keyword) return true;
  }
  return false;
}

bool wants_password(const PGconn* connection) {
  return PQconnectionNeedsPassword(connection) ||
         std::string_view(PQerrorMessage(connection)).contains("authentication method requirement");
}

#ifdef LIBPQ_HAS_ASYNC_CANCEL

Cancel_Request::Cancel_Request(PGconn* connection) {
  request_.reset(PQcancelCreate(connection));
  if (!PQcancelStart(request_.get())) request_.reset();
}

std::optional<pollfd> Cancel_Request::awaited() const {
  if (!request_) return std::nullopt;
  return pollfd{PQcancelSocket(request_.get()), events_, 0};
}

void Cancel_Request::advance() {
  std::optional<pollfd> ready = awaited();
  if (!ready || ::poll(&*ready, 1, 0) <= 0) return;
  const PostgresPollingStatusType next = PQcancelPoll(request_.get());
  events_ = next == PGRES_POLLING_READING ? POLLIN : POLLOUT;
  if (next != PGRES_POLLING_READING && next != PGRES_POLLING_WRITING) request_.reset();
}

#else

// These threads do not pile up. One waits only while the server accepts no connection, and during
// that time there is no new connection whose statement could be cancelled.
Cancel_Request::Cancel_Request(PGconn* connection) {
  std::unique_ptr<PGcancel, decltype(&PQfreeCancel)> cancel(PQgetCancel(connection), PQfreeCancel);
  if (!cancel) return;
  try {
    std::thread([request = std::move(cancel)] {
      char error[256];
      PQcancel(request.get(), error, sizeof error);
    }).detach();
  } catch (const std::exception&) {
    // There is no thread or no memory, so the statement runs until its timeout.
  }
}

std::optional<pollfd> Cancel_Request::awaited() const {
  return std::nullopt;
}

void Cancel_Request::advance() {}

#endif

}  // namespace primgr
