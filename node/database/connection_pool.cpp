// The connections of Database.

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cerrno>
#include <new>
#include <utility>

#include "node/database/database.hpp"

namespace primgr {

namespace {

// Whether the server has closed the connection `fd`. Data that it still sends is discarded.
bool is_closed_by_server(int fd) {
  char rest[4096];
  ssize_t n;
  while ((n = ::recv(fd, rest, sizeof rest, MSG_DONTWAIT)) > 0) {
  }
  return n == 0 || (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR);
}

// A host that vanished closes no connection, so keepalive must find that out: within a minute.
// Unix sockets do not have the TCP options, and do not need them.
void enable_keepalive(int fd) {
  const auto set = [&](int level, int option, int value) {
    setsockopt(fd, level, option, &value, sizeof value);
  };
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 15);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 15);
  set(IPPROTO_TCP, TCP_KEEPCNT, 3);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, 60'000);
}

}  // namespace

void Connection_Pool::close() {
  const Mutex_Lock lock(mutex_);
  for (PGconn* connection : idle_) PQfinish(connection);
  open_ -= closing_.size() + idle_.size();
  closing_.clear();
  idle_.clear();
  statements_.clear();
}

PGconn* Connection_Pool::take() {
  const Mutex_Lock lock(mutex_);
  if (idle_.empty()) return nullptr;
  PGconn* connection = idle_.front();
  idle_.pop_front();
  return connection;
}

bool Connection_Pool::reserve(std::size_t spare) {
  const Mutex_Lock lock(mutex_);
  if (open_ + spare >= max_) return false;
  ++open_;
  return true;
}

void Connection_Pool::put(PGconn* connection) try {
  const Mutex_Lock lock(mutex_);
  idle_.push_back(connection);
} catch (const std::bad_alloc&) {
  discard(connection);  // the list of idle connections cannot grow
}

Prepared_Statements& Connection_Pool::statements_of(const PGconn* connection) {
  const Mutex_Lock lock(mutex_);
  return statements_[connection];
}

void Connection_Pool::discard(PGconn* connection) {
  const Mutex_Lock lock(mutex_);
  statements_.erase(connection);
  const int fd = connection ? PQsocket(connection) : -1;
  if (fd < 0) {
    PQfinish(connection);
    --open_;
    return;
  }
  Closing closing{{connection, PQfinish}, {}};
  if (PQstatus(connection) == CONNECTION_OK && PQtransactionStatus(connection) == PQTRANS_ACTIVE) {
    closing.cancel = Cancel_Request(connection);
  }
  enable_keepalive(fd);
  // A backend that hangs notices this when it reads again. PQfinish() would close the socket, and
  // then nothing would show when the backend has ended.
  ::shutdown(fd, SHUT_WR);
  closing_.push_back(std::move(closing));
}

void Connection_Pool::reap_closed() {
  const Mutex_Lock lock(mutex_);
  for (Closing& closing : closing_) closing.cancel.advance();
  open_ -= std::erase_if(closing_, [](const Closing& closing) {
    return is_closed_by_server(PQsocket(closing.connection.get()));
  });
}

bool Connection_Pool::discard_lost() {
  const std::size_t before = idle();
  for (std::size_t left = before; left > 0; --left) {
    PGconn* connection = take();
    // Reads asynchronous messages, such as a changed parameter or the end of the connection.
    const bool works = PQconsumeInput(connection) == 1 && !PQisBusy(connection) &&
                       PQstatus(connection) == CONNECTION_OK;
    if (works) {
      put(connection);
    } else {
      discard(connection);
    }
  }
  return idle() < before;
}

void Connection_Pool::add_pollfds(std::vector<pollfd>& pollfds) const {
  const Mutex_Lock lock(mutex_);
  for (PGconn* connection : idle_) pollfds.push_back({PQsocket(connection), POLLIN, 0});
  for (const auto& [connection, cancel] : closing_) {
    pollfds.push_back({PQsocket(connection.get()), POLLIN, 0});
    if (const auto awaited = cancel.awaited()) pollfds.push_back(*awaited);
  }
}

}  // namespace primgr
