// primgr: reports over HTTP and to shell scripts the current state of this node of a repmgr
// cluster.
//
// This file has main(), the HTTP server and the HTTP client. It is the only unit that includes
// cpp-httplib. daemon/http/http.hpp declares its classes for the other units. The rules and the
// knowledge of a node are in repmgr_node.hpp. The code between the two is in daemon/.

// cpp-httplib's backlog of 5 is too small: with many connections, SYNs are dropped, which delays
// health checks.
#define CPPHTTPLIB_LISTEN_BACKLOG 4096
#define CPPHTTPLIB_MAX_LINE_LENGTH 4096
#define CPPHTTPLIB_OPENSSL_SUPPORT
#include <httplib.h>

#include <fcntl.h>
#include <malloc.h>
#include <netdb.h>
#include <nss.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <sys/ioctl.h>

#include <array>
#include <optional>
#include <system_error>

#include "base/address.hpp"
#include "base/error.hpp"
#include "base/file.hpp"
#include "base/mutex.hpp"
#include "base/socket_address.hpp"
#include "base/threads.hpp"
#include "cli/commands.hpp"
#include "daemon/http/http.hpp"
#include "daemon/http/tls.hpp"
#include "daemon/run/daemon.hpp"
#include "node/peers/wire.hpp"
#include "node/rules/report.hpp"

namespace primgr {

// ---- adapting cpp-httplib -----------------------------------------------------------------------

namespace {

// A stream whose read() and write() block, so that nobody has to wait before calling them.
class Blocking_Stream : public httplib::Stream {
 public:
  bool is_readable() const override { return true; }
  bool wait_readable() const override { return true; }
  bool wait_writable() const override { return true; }
  time_t duration() const override { return 0; }
  void get_remote_ip_and_port(std::string&, int&) const override {}
  void get_local_ip_and_port(std::string&, int&) const override {}
};

// A server may ignore Range and Upgrade. cpp-httplib treats an upgrade to WebSocket specially,
// and then sends the response without its Content-Length.
void ignore_optional_features(httplib::Request& request) {
  request.ranges.clear();
  request.headers.erase("Upgrade");
}

// The request to answer in place of one that cpp-httplib has refused. It is empty, unless the
// Accept field cannot be parsed, which must not fail a health check.
httplib::Request recover_refused(httplib::Request request) {
  std::vector<std::string> types;
  if (httplib::detail::parse_accept_header(request.get_header_value("Accept"), types)) return {};
  request.is_connection_closed = [] { return false; };
  return request;
}

// cpp-httplib adds "Connection: close" to every response with an error status. For primgr, 503
// and 509 are ordinary answers, after which a client keeps its connection. Only a request that
// could not be parsed, which gets 400, ends it.
void keep_connection_after_error(const httplib::Request& request, httplib::Response& response) {
  if (response.status > 400 && request.get_header_value("Connection") != "close") {
    response.headers.erase("Connection");
  }
}

// A handler cannot choose the reason phrase, and an unregistered status gets that of 500,
// which HAProxy would log for a node that works. `begin`: where the last write to `out` begins.
void correct_reason_phrase(std::string& out, std::size_t begin) {
  constexpr std::string_view status_line = "HTTP/1.1 509 Internal Server Error\r\n";
  if (std::string_view(out).substr(begin).starts_with(status_line)) {
    out.replace(begin, status_line.size(), "HTTP/1.1 509 Unknown\r\n");
  }
}

}  // namespace

// ---- the HTTP client ----------------------------------------------------------------------------

namespace {

// How a client reaches a server, and which certificates it accepts from it.
struct Target {
  Address address;
  std::string ip;  // an IP address of its host; empty: cpp-httplib looks the host up
  bool https = false;
  // In the server's certificate, which tls_ca must have signed, or an authority of the system if
  // there is no tls_ca. Empty: any host, and without tls_ca any certificate.
  std::string expected_host;
};

// Makes a client. With HTTPS, the client presents this node's certificate, if there is one. Throws
// Input_Error if TLS cannot be set up.
std::unique_ptr<httplib::ClientImpl> make_client(const Tls& tls, const Target& target) {
  const auto& [host, port] = target.address;
  if (!target.https) {
    return std::make_unique<httplib::ClientImpl>(target.ip.empty() ? host : target.ip, port);
  }
  auto client = std::make_unique<httplib::SSLClient>(host, port);
  if (!target.ip.empty()) client->set_hostname_addr_map({{host, target.ip}});
  client->enable_server_certificate_verification(!tls.verifies() && !target.expected_host.empty());
  if (!client->is_valid()) throw Input_Error("tls: out of memory");
  auto* const context = static_cast<SSL_CTX*>(client->tls_context());
  // Otherwise cpp-httplib withholds a complete reply until the server has ended the connection.
  SSL_CTX_set_quiet_shutdown(context, 1);
  if (tls.enabled()) tls.configure_client(context, target.expected_host);
  return client;
}

// Why there is no reply, as text for users. Reads the thread-local Tls::verify_error.
Reason describe_error(httplib::Error error) {
  using httplib::Error;
  const int refused = error == Error::SSLConnection ? Tls::verify_error : X509_V_OK;
  if (error == Error::Connection) return "connection refused or host unreachable";
  if (error == Error::SSLServerVerification) {
    return {Cause::certificate, "not signed by a CA that this host trusts"};
  }
  if (error == Error::SSLServerHostnameVerification || refused == X509_V_ERR_HOSTNAME_MISMATCH ||
      refused == X509_V_ERR_IP_ADDRESS_MISMATCH) {
    return {Cause::certificate, "for another host"};
  }
  if (refused != X509_V_OK) {
    return {Cause::certificate,
            std::string("not signed by tls_ca (") + X509_verify_cert_error_string(refused) + ")"};
  }
  return error == Error::SSLConnection ? Cause::no_tls : Cause::no_http;
}

// Why no connection to an IP address could be made. cpp-httplib does not report that. A host that
// refuses a connection is alive, and must not be counted as lost. So this tries the connection once
// more, for `limit` at most. A host that refuses will refuse again in that time.
Reason describe_unconnected(const Address& address, Time limit) {
  const auto found = find_socket_addresses(address.host, address.port, Host_Form::ip_only);
  if (found.empty()) return Cause::no_route;
  const Socket_Address& at = found.front();
  const Descriptor socket(::socket(at.family(), SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  int error = 0;
  if (!socket || ::connect(socket.get(), at.get(), at.size) != 0) error = errno;
  if (error == EINPROGRESS) {
    pollfd connected{socket.get(), POLLOUT, 0};
    socklen_t size = sizeof error;
    if (::poll(&connected, 1, std::max(1, static_cast<int>(limit / 1ms))) != 1 ||
        getsockopt(socket.get(), SOL_SOCKET, SO_ERROR, &error, &size) != 0) {
      return Cause::unreachable;
    }
  }
  if (error == EHOSTUNREACH || error == EHOSTDOWN || error == ETIMEDOUT) return Cause::unreachable;
  // Without an error it has just started to listen.
  if (error == 0 || error == ECONNREFUSED || error == ECONNRESET) {
    return {Cause::refused, " at " + print_address(address)};
  }
  return {Cause::no_route, ": " + std::generic_category().message(error)};
}

Reason describe_unresolved(const std::string& host) {
  return {"the name " + host + " does not resolve", Cause::unresolved};
}

Http_Reply no_reply(const Reason& why) {
  return {0, {}, why, {}};
}

// cpp-httplib matches a peer's status line with std::regex. An older libstdc++ does that by
// recursion, so a long line would overflow the stack.
static_assert(_GLIBCXX_RELEASE >= 16, "primgr needs the C++ library of GCC 16 or later");
constexpr std::size_t client_stack = 1024 * 1024;
constexpr std::size_t max_client_threads = 2048;  // more requests wait for a thread

// Ends requests whose time is over: it shuts their sockets down. It is needed because cpp-httplib's
// timeouts apply to a server that is silent. Only set_max_timeout() ends a server that sends a byte
// from time to time, and not during a TLS handshake. Thread-safe; nothing blocks while the mutex is
// held.
class Watchdog {
 public:
  // A request. It is watched while this object exists.
  struct Call {
    // Throws std::bad_alloc.
    Call(Watchdog& watchdog, std::string what, Time timeout)
        : target(std::move(what)),
          deadline(std::chrono::steady_clock::now() + timeout),
          watchdog_(watchdog) {
      const Mutex_Lock lock(watchdog.mutex_);
      watchdog.calls_.push_back(this);
      if (deadline < watchdog.wakes_at_) watchdog.changed_.notify_all();
    }
    ~Call() {
      const Mutex_Lock lock(watchdog_.mutex_);
      watchdog_.calls_.remove(this);
    }

    // The sockets that `client` opens belong to the call. `timeout` is for connecting.
    void watch_sockets(httplib::ClientImpl& client, Time timeout) {
      client.set_connection_timeout(std::min(timeout, connect_limit));
      client.set_socket_options([this, &client, timeout](socket_t socket) {
        // cpp-httplib has read the limit for TCP by now, and reads it again for the TLS handshake.
        client.set_connection_timeout(timeout);
        const Mutex_Lock lock(watchdog_.mutex_);
        socket_.reset(fcntl(socket, F_DUPFD_CLOEXEC, 0));
        if (aborted) watchdog_.shut_down(*this);
      });
    }

    const std::string target;
    const Deadline deadline;
    Time connect_limit = Time::max();   // for TCP, at each address
    std::atomic<bool> aborted = false;  // its deadline has passed
    Watchdog& watchdog_;
    // A duplicate, because cpp-httplib may close its own at any time. Guarded by the mutex of the
    // Watchdog, and for it alone.
    Descriptor socket_;
  };

  // Throws std::system_error if no thread can be started.
  Watchdog() : thread_([this] { watch(); }) {}
  ~Watchdog() {
    const Mutex_Lock lock(mutex_);
    ending_ = true;
    changed_.notify_all();
  }

 private:
  void shut_down(Call& call) REQUIRES(mutex_) {
    call.aborted = true;
    if (!call.socket_) return;
    const int socket = call.socket_.get();
    ::shutdown(socket, SHUT_RDWR);
    // What has arrived stays readable, and the request would go on until it has parsed all of it.
    int unread = 0;
    ::ioctl(socket, FIONREAD, &unread);
    std::array<char, 65536> discarded{};
    for (; unread > 0; unread -= static_cast<int>(discarded.size())) {
      ::recv(socket, discarded.data(), discarded.size(), MSG_DONTWAIT);
    }
  }

  void watch() {
    const Mutex_Lock lock(mutex_);
    while (!ending_) {
      const auto now = std::chrono::steady_clock::now();
      wakes_at_ = now + 1h;  // with no request there is nothing to do
      for (Call* call : calls_) {
        if (call->deadline <= now) shut_down(*call);
        // A socket that was not connected yet is shut down again.
        wakes_at_ = std::min(wakes_at_, call->aborted ? now + 100ms : call->deadline);
      }
      changed_.wait_until(mutex_, wakes_at_);
    }
  }

  Mutex mutex_;
  Condition changed_;
  std::list<Call*> calls_ GUARDED_BY(mutex_);
  Deadline wakes_at_ GUARDED_BY(mutex_) = Deadline::max();
  bool ending_ GUARDED_BY(mutex_) = false;
  std::jthread thread_;  // the last member, because it uses the members above
};

// Sends `GET target`, and reads a body of at most max_body bytes. Throws Input_Error if TLS cannot
// be set up.
Http_Reply get(Watchdog::Call& call, const Tls& tls, const Target& from, Time connect_timeout,
               std::size_t max_body, const std::string& authentication = "") {
  const auto client = make_client(tls, from);
  const Deadline began = std::chrono::steady_clock::now();
  client->set_tcp_nodelay(true);
  call.watch_sockets(*client, std::max<Time>(connect_timeout, 1ms));
  Http_Reply reply;
  reply.sent_at = boottime();
  bool too_long = false;
  httplib::Headers headers;
  if (!authentication.empty()) headers.emplace(authentication_header, authentication);
  const auto response = client->Get(call.target, headers, [&](const char* data, std::size_t size) {
    too_long = reply.body.size() + size > max_body;
    if (!too_long) reply.body.append(data, size);
    return !too_long;
  });
  // If a body has no Content-Length, cpp-httplib takes the end of an aborted connection for the end
  // of the body.
  if (response && !call.aborted) {
    reply.status = response->status;
    reply.authentication = response->get_header_value(authentication_header);
    return reply;
  }
  const httplib::Error error = response.error();
  const Deadline now = std::chrono::steady_clock::now();
  const bool late = now + 5ms >= call.deadline || error == httplib::Error::ConnectionTimeout;
  if (late && !too_long) return no_reply(Cause::timed_out);
  if (error == httplib::Error::Connection && !from.ip.empty()) {
    const Time limit = std::min<Time>(2 * (now - began) + 50ms, call.deadline - now);
    return no_reply(describe_unconnected({from.ip, from.address.port}, limit));
  }
  // A server that refuses TLS, or has another CA, is not a peer, but it is alive.
  Http_Reply none = no_reply(too_long ? "reply too long" : describe_error(error));
  none.something_answers = error != httplib::Error::Connection;
  return none;
}

// Each request has a separate thread, because cpp-httplib's client blocks.
class Httplib_Client : public Http_Client {
 public:
  Httplib_Client(Peer_Addresses addresses, const Tls& tls, Resolve resolve,
                 std::shared_ptr<Authenticator> authenticator)
      : tls_(tls),
        resolver_(std::move(resolve)),
        authenticator_(std::move(authenticator)),
        places_(std::move(addresses)) {
    // cpp-httplib compiles a std::regex in each thread, and libstdc++ fills the locale's cache for
    // narrow() without a lock. So the cache is filled before requests are sent.
    for (int c = 0; c < 256; ++c) {
      std::use_facet<std::ctype<char>>(std::locale()).narrow(static_cast<char>(c), '\0');
    }
  }

  void get(const Node& peer, const std::string& target, Time timeout,
           std::function<void(Http_Reply)> done) override try {
    const auto call = std::make_shared<Watchdog::Call>(watchdog_, target, timeout);
    threads_.run([=, this] { done(try_places(*call, peer, nullptr)); });
  } catch (const std::bad_alloc&) {
    done(no_reply("out of memory"));
  }
  void ask(const Question& question, Time timeout, std::function<void(Replied)> done) override try {
    const auto call =
        std::make_shared<Watchdog::Call>(watchdog_, print_question(question), timeout);
    // TCP repeats a lost SYN only after a second. By then, the votes from before a silence of 5 s
    // can have expired, even with the tolerant timing. A request takes two round trips, so half of
    // its time suffices to connect, and the voter is then asked again.
    if (question.kind() == Question_Kind::vote) call->connect_limit = timeout / 2;
    threads_.run([=, this] { done(ask(*call, question)); });
  } catch (const std::bad_alloc&) {
    done(read_reply(question, no_reply("out of memory")));
  }
  void use_addresses(Peer_Addresses addresses) override { places_.use(std::move(addresses)); }
  void remember(const Addresses& addresses) override { places_.remember(addresses); }

 private:
  // Whether the node that was asked has sent this reply, from that place.
  using Is_From_Peer = std::function<bool(const Place&, const Http_Reply&)>;

  // Does not throw, because the caller waits for exactly one result of each question.
  Replied ask(Watchdog::Call& call, const Question& question) try {
    std::optional<Replied> replied;  // the node itself, or else who replied first
    const Is_From_Peer is_from_peer = [&](const Place& place, const Http_Reply& reply) {
      Replied read = read_reply(question, reply);
      const bool is = places_.is_from_peer(question, place, read);
      if (is || !replied) replied = std::move(read);
      return is;
    };
    const bool identifies = question.kind() == Question_Kind::state;
    const Http_Reply reply =
        try_places(call, question.peer, identifies ? is_from_peer : Is_From_Peer());
    return replied ? std::move(*replied) : read_reply(question, reply);
  } catch (const std::bad_alloc&) {
    return read_reply(question, no_reply("out of memory"));
  }

  // Without `is_from_peer`, the first reply counts.
  Http_Reply try_places(Watchdog::Call& call, const Node& peer,
                        const Is_From_Peer& is_from_peer) try {
    const bool identifies = is_from_peer != nullptr;
    const std::vector<Place> places = places_.of(peer, identifies);
    if (places.empty()) return no_reply(Reason("its conninfo has no host: set peer." + peer.name));
    const auto left = [](Deadline until) { return until - std::chrono::steady_clock::now(); };
    Http_Reply reply, other;
    // A host is alive if it refuses at one of its addresses. This host may have no route to some of
    // the addresses, for example to those of IPv6.
    Reason why;
    // Some addresses may not answer. So each host gets an equal share of the time left, and each
    // address an equal share of its host's.
    for (std::size_t p = 0; p < places.size(); ++p) {
      const auto time = left(call.deadline) / static_cast<int>(places.size() - p);
      const Deadline until = std::chrono::steady_clock::now() + time;
      Place place = places[p];
      std::vector<std::string> ips = resolver_(place.at, time);
      if (ips.empty() && why.empty()) why = describe_unresolved(place.at);
      const auto answered = std::find(ips.begin(), ips.end(), place.answered);
      if (answered != ips.end()) {
        std::rotate(ips.begin(), answered, answered + 1);
      } else if (!place.answered.empty()) {
        ips.insert(identifies ? ips.end() : ips.begin(), place.answered);
      }
      for (std::size_t i = 0; i < ips.size() && left(until) > 0ns; ++i) {
        // The certificate must be for the host as configured, not for the IP address.
        const Address& to = place.address;
        reply = authenticator_->request(peer, call.target, [&](const std::string& authentication) {
          return primgr::get(call, tls_,
                             {to, ips[i], tls_.enabled(), tls_.verifies() ? to.host : ""},
                             left(until) / static_cast<int>(ips.size() - i),
                             most_reply_bytes(call.target), authentication);
        });
        if (reply.status != 0) {
          place.answered = ips[i];
          if (!identifies || is_from_peer(place, reply)) return reply;
          if (other.status == 0) other = reply;
        } else if (reply.error.cause() == Cause::refused ||
                   (why.empty() && reply.error.cause() != Cause::no_route)) {
          why = reply.error;
        }
      }
    }
    if (other.status != 0) return other;
    if (reply.error.empty()) reply.error = Cause::timed_out;
    if (!reply.something_answers && !why.empty()) reply.error = why;
    return reply;
  } catch (const std::exception& error) {
    try {
      return no_reply(error.what());
    } catch (const std::bad_alloc&) {
      return no_reply("out of memory");  // so short that it needs no allocation
    }
  }

  const Tls& tls_;
  const Resolve resolver_;
  const std::shared_ptr<Authenticator> authenticator_;
  Peer_Places places_;
  Watchdog watchdog_;
  // The last member, because its threads use the members above.
  Thread_Pool threads_{{2, max_client_threads, client_stack, 0}};
};

}  // namespace

Http_Reply ask_daemon(const Tls& tls, const Url& url, bool own, const std::string& path,
                      std::chrono::milliseconds limit, const std::string& authentication) {
  const std::string& host = url.address.host;
  Watchdog watchdog;
  Watchdog::Call call(watchdog, path, limit);
  Http_Reply reply =
      get(call, tls, {url.address, "", url.tls, own ? "" : host}, limit, 64 << 20, authentication);
  const bool connected = reply.status != 0 || reply.something_answers;
  if (connected || reply.error.cause() == Cause::timed_out) return reply;
  const std::vector<std::string> ips = make_resolver()(host, limit);
  reply.error = ips.empty() ? describe_unresolved(host)
                            : describe_unconnected({ips.front(), url.address.port}, 200ms);
  return reply;
}

std::unique_ptr<Http_Client> make_http_client(Peer_Addresses addresses, const Tls& tls,
                                              Resolve resolve,
                                              std::shared_ptr<Authenticator> authenticator) {
  return std::make_unique<Httplib_Client>(std::move(addresses), tls, std::move(resolve),
                                          std::move(authenticator));
}

// ---- the HTTP server ----------------------------------------------------------------------------

namespace {

constexpr std::size_t max_request = 16 * 1024;  // bytes: request line and header fields
constexpr int max_requests_per_connection = 100'000;

// A client's connection, plain or TLS, as cpp-httplib reads and writes it. Its own streams have a
// time limit for each byte, and send an answer in two packets. This one waits until Connections
// shuts the socket down, and flush() sends the answer.
class Stream : public Blocking_Stream {
 public:
  // `context`: null for plain HTTP. Throws std::bad_alloc.
  Stream(int socket, SSL_CTX* context)
      : socket_(socket), ssl_(context ? SSL_new(context) : nullptr, SSL_free) {
    if (context && !ssl_) throw std::bad_alloc();
    if (ssl_) SSL_set_fd(ssl_.get(), socket_);
  }

  // Performs the TLS handshake, if there is TLS. Returns false if it failed.
  bool handshake() {
    return !ssl_ || retry([&] { return SSL_accept(ssl_.get()); }) == 1;
  }

  // Why the handshake rejected the client's certificate. X509_V_OK: it did not.
  long verify_result() const { return ssl_ ? SSL_get_verify_result(ssl_.get()) : X509_V_OK; }

  // The next request may have max_request bytes.
  void begin_request() { left_ = max_request; }
  // The head was read, and read() fails until the next request. No request has content that primgr
  // needs, so the answer must not wait while cpp-httplib skips it.
  void end_request() { left_ = 0; }
  // Whether the client has sent more before it got its answer.
  bool has_more() const { return at_ < size_; }

  // cpp-httplib reads a head byte by byte.
  ssize_t read(char* to, std::size_t) override {
    do {
      if (left_ == 0 || (at_ == size_ && !receive())) return -1;
      --left_;
      *to = in_[at_++];
      line_ = *to == '\n' ? 0 : line_ + 1;
      // cpp-httplib refuses a longer line, so the rest is left out. Browsers' cookies are that
      // long.
    } while (line_ > CPPHTTPLIB_MAX_LINE_LENGTH - 3 && *to != '\r');
    return 1;
  }
  ssize_t write(const char* data, std::size_t size) override {
    const std::size_t begin = out_.size();
    out_.append(data, size);
    correct_reason_phrase(out_, begin);
    return static_cast<ssize_t>(size);
  }
  // Sends what was written. False: the client is gone. `is_last`: the end of the answer waits for
  // finish(), which sends it in one packet with the FIN.
  bool flush(bool is_last) {
    const int flags = MSG_NOSIGNAL | (is_last ? MSG_MORE : 0);
    for (std::string_view rest = out_; !rest.empty();) {
      const ssize_t n = retry([&]() -> ssize_t {
        return ssl_ ? SSL_write(ssl_.get(), rest.data(), static_cast<int>(rest.size()))
                    : ::send(socket_, rest.data(), rest.size(), flags);
      });
      if (n <= 0) return false;
      rest.remove_prefix(static_cast<std::size_t>(n));
    }
    out_.clear();
    return true;
  }
  // Ends the connection. `unread`: the client may still send. It is waited for, because closing a
  // socket with unread data sends a RST, which can destroy the answer (RFC 9112 9.6).
  void finish(bool unread) {
    if (ssl_) SSL_shutdown(ssl_.get());
    ::shutdown(socket_, SHUT_WR);
    while (unread && retry([&] { return ::recv(socket_, in_.data(), in_.size(), 0); }) > 0) {
    }
  }

  socket_t socket() const override { return socket_; }

 private:
  // The socket has time limits, so any signal interrupts a wait, even one that is ignored, such as
  // the end of a program of on_change: signal(7).
  static ssize_t retry(const auto& call) {
    ssize_t n;
    do {
      errno = 0;
      n = call();
    } while (n < 0 && errno == EINTR);
    return n;
  }

  bool receive() {
    const ssize_t n = retry([&]() -> ssize_t {
      return ssl_ ? SSL_read(ssl_.get(), in_.data(), static_cast<int>(in_.size()))
                  : ::recv(socket_, in_.data(), in_.size(), 0);
    });
    at_ = 0;
    size_ = static_cast<std::size_t>(std::max<ssize_t>(n, 0));
    return n > 0;
  }

  const int socket_;
  const std::unique_ptr<SSL, decltype(&SSL_free)> ssl_;
  std::array<char, 2048> in_;  // received; from at_ to size_ not read yet
  std::size_t at_ = 0, size_ = 0;
  std::size_t left_ = 0, line_ = 0;
  std::string out_;  // not sent yet
};

// Whether other software could see the next request anywhere but behind the head, because it may
// have content (RFC 9112 11.2). cpp-httplib itself refuses a malformed field name.
bool has_unclear_end(const httplib::Request& request) {
  const auto [length, end] = request.headers.equal_range("Content-Length");
  return request.has_header("Transfer-Encoding") ||
         std::any_of(length, end, [](const auto& field) { return field.second != "0"; });
}

// The IP address at the other end of a connection. Empty if the client is already gone.
std::string client_address(int socket) {
  sockaddr_storage address{};
  socklen_t size = sizeof address;
  char host[NI_MAXHOST];
  auto* const generic = reinterpret_cast<sockaddr*>(&address);
  if (getpeername(socket, generic, &size) != 0 ||
      getnameinfo(generic, size, host, sizeof host, nullptr, 0, NI_NUMERICHOST) != 0) {
    return {};
  }
  constexpr std::string_view mapped = "::ffff:";  // an IPv4 client of a dual-stack socket
  return host + (std::string_view(host).starts_with(mapped) ? mapped.size() : 0);
}

// cpp-httplib accepts connections and parses requests. Connections has the threads.
class Httplib_Server : public Http_Server, private httplib::Server {
 public:
  Httplib_Server(const Connection_Limits& limits, Http_Handler handler, const Tls& tls,
                 const Stderr_Log& log)
      : tls_(tls), log_(log), handler_(std::move(handler)), connections_(limits, log) {
    // SO_REUSEPORT, cpp-httplib's default, is not set: a second primgr on the port must fail.
    // Connections inherit these buffers. They are small, so that a client that sends requests and
    // never reads is stopped soon.
    set_socket_options([](socket_t socket) {
      constexpr int on = 1, size = 16 * 1024;
      setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
      setsockopt(socket, SOL_SOCKET, SO_SNDBUF, &size, sizeof size);
      setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &size, sizeof size);
    });
    set_default_headers({{"Cache-Control", "no-store"}});
    set_keep_alive_timeout(Connections::request_time.count());  // for its Keep-Alive headers
    set_keep_alive_max_count(max_requests_per_connection);
    set_idle_interval(100ms);  // limits a restart if stop() cannot connect, as without IPv6
    new_task_queue = [this] { return new Queue(connections_); };
    set_pre_routing_handler([this](const httplib::Request& request, httplib::Response& to) {
      answer(request, to);
      return HandlerResponse::Handled;
    });
    // What cpp-httplib does not understand does not reach the other handler.
    set_error_handler([this](const httplib::Request& request, httplib::Response& to) {
      if (!to.body.empty()) return;
      to.set_header("Connection", "close");
      answer(recover_refused(request), to);
    });
    set_post_routing_handler(keep_connection_after_error);
  }
  ~Httplib_Server() override { Httplib_Server::stop(); }

  int bind(const Address& address) override {
    // "*" is the notation of PostgreSQL and HAProxy for all addresses, IPv6 and IPv4.
    if (address.host != "*") return listen_at(address.host, address.port);
    if (const int port = listen_at("::", address.port)) return port;
    if (errno != EAFNOSUPPORT) return 0;  // that of the kernel, or of the sandbox
    log_(Log_Level::info, "this host has no IPv6, so primgr listens on IPv4 only");
    return listen_at("0.0.0.0", address.port);
  }
  void use(Descriptor listening) override { listening_ = std::move(listening); }
  int socket() const override { return listening_.get(); }

  // cpp-httplib ends its loop, and closes the socket, when the kernel has no memory or no file for
  // a connection. So it gets a duplicate, and begins again.
  void run() override {
    constexpr int on = 1;  // connections inherit this, which saves a system call for each
    setsockopt(listening_.get(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    for (;; std::this_thread::sleep_for(10ms)) {
      Descriptor accepting(fcntl(listening_.get(), F_DUPFD_CLOEXEC, 0));
      svr_sock_ = accepting.get();
      if (connections_.ending() || (accepting && listen_after_bind())) return;
      accepting.release();
      connections_.close_one();
      httplib::Server::stop();  // or it would not begin again
    }
  }

  // Leaves the socket as it is, because the next process may go on with it. So the loop is woken by
  // a connection; without one, it looks after 100 ms.
  void stop() override {
    connections_.end();
    if (svr_sock_.exchange(INVALID_SOCKET) == INVALID_SOCKET) return;
    sockaddr_storage own{};
    socklen_t size = sizeof own;
    getsockname(listening_.get(), reinterpret_cast<sockaddr*>(&own), &size);
    const Descriptor caller(::socket(own.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    ::connect(caller.get(), reinterpret_cast<const sockaddr*>(&own), size);
  }

 private:
  struct Queue : httplib::TaskQueue {
    explicit Queue(Connections& all) : connections(all) {}
    bool enqueue(std::function<void()> serve) override { return connections.run(serve); }
    void on_idle() override { connections.close_late(); }
    void shutdown() override {}
    Connections& connections;
  };

  int listen_at(const std::string& host, int port) {
    errno = 0;
    port = port == 0 ? std::max(bind_to_any_port(host), 0) : bind_to_port(host, port) ? port : 0;
    listening_.reset(svr_sock_.exchange(INVALID_SOCKET));
    httplib::Server::stop();  // or it would not bind again after a failure
    return port;
  }

  // A client may name the server in the path, as to a proxy: http://n1:5999/state (RFC
  // 9112, 3.2.2).
  static std::string_view path_of(const httplib::Request& request) {
    std::string_view path = request.path;
    if (!path.starts_with("http://") && !path.starts_with("https://")) return path;
    path.remove_prefix(std::min(path.find('/', path.find("://") + 3), path.size()));
    return path.empty() ? "/" : path;
  }

  // A proxy may also pass on the target in the absolute form in which it received it.
  static bool is_forwarded(const httplib::Request& request) {
    static const std::string fields[] = {"Via", "Forwarded", "X-Forwarded-For", "X-Real-IP",
                                         "Proxy-Connection"};
    return !request.path.starts_with('/') ||
           std::ranges::any_of(fields, [&](const auto& name) { return request.has_header(name); });
  }

  void answer(const httplib::Request& request, httplib::Response& to) {
    const std::string state = request.get_header_value("X-Haproxy-Server-State");
    Answer answer = handler_({request.method, path_of(request), request.params, request.remote_addr,
                              wants_page(request.get_header_value("Accept")), state,
                              !state.empty() && request.is_connection_closed(),
                              request.get_header_value(authentication_header),
                              request.get_header_value("User-Agent"),
                              request.get_header_value("Host"), is_forwarded(request)});
    to.status = answer.status;
    for (const auto& [name, value] : answer.headers) to.set_header(name, value);
    to.set_content(std::move(answer.body), answer.type);
    if (!log_.wants(Log_Level::debug)) return;  // saves the work of making the line
    log_(Log_Level::debug, request.method + " " + request.path + " " + std::to_string(to.status) +
                               " to " + request.remote_addr);
  }

  // Serves one connection, in a thread of its own.
  bool process_and_close_socket(socket_t socket) override try {
    Descriptor owned(socket);
    const std::string from = client_address(socket);
    Connections::Place place(connections_, std::move(owned), from);
    // glibc aborts the process if it has no memory to register the destructor of a thread_local
    // variable, and cpp-httplib has such variables. So this throws std::bad_alloc first if there is
    // so little memory.
    ::operator delete(::operator new(64 * 1024));
    Stream stream(place.socket(), tls_.context().get());
    bool unclear = false;  // where the next request begins
    bool last = !stream.handshake();
    if (last) tls_.log_rejected_client(stream.verify_result(), from);
    bool closed = false;  // set by cpp-httplib before begin(): the client asks for the end
    const std::function<void(httplib::Request&)> begin = [&](httplib::Request& request) {
      stream.end_request();
      ignore_optional_features(request);
      unclear = has_unclear_end(request);
      last = last || closed || unclear;
      if (!last) return;
      request.headers.erase("Connection");
      request.set_header("Connection", "close");
    };
    for (int left = max_requests_per_connection; !last && !connections_.ending();
         place.begin_request()) {
      if (is_memory_reserve_spent()) throw std::bad_alloc();
      // A few hundred clients that ask without end, and read no answer, would take the processors
      // from health checks.
      if (stream.has_more()) std::this_thread::sleep_for(50ms);
      stream.begin_request();
      unclear = true;
      last = --left == 0;
      closed = false;
      const bool answered = process_request(stream, from, 0, {}, 0, last, closed, begin);
      last = last || unclear;
      last = !answered || !stream.flush(last) || last;
    }
    stream.finish(unclear);
    return true;
  } catch (const std::bad_alloc&) {
    connections_.close_one();  // which frees memory
    return false;
  }

  const Tls& tls_;
  const Stderr_Log& log_;
  const Http_Handler handler_;
  Descriptor listening_;
  Connections connections_;  // the last member, because its threads use the members above
};

}  // namespace

std::unique_ptr<Http_Server> make_http_server(const Connection_Limits& limits, Http_Handler handler,
                                              const Tls& tls, const Stderr_Log& log) {
  return std::make_unique<Httplib_Server>(limits, std::move(handler), tls, log);
}

}  // namespace primgr

// Weak, because the tests and the fuzzers link this unit and have a separate main().
[[gnu::weak]] int main(int argc, char** argv) {
  // Opens standard streams that are closed. Otherwise the next socket would get the descriptor of
  // standard error, and the log would be written to the socket.
  int fd;
  while ((fd = open("/dev/null", O_RDWR)) >= 0 && fd <= STDERR_FILENO) {
    // Opened only for reading, so that writing to it is an error, which is reported.
    if (fd == STDOUT_FILENO && close(fd) == 0) open("/dev/null", O_RDONLY);
  }
  if (fd > STDERR_FILENO) close(fd);
  // A static glibc would load the host's NSS modules, which may be built for another glibc. The
  // modules files and dns are linked into it.
  __nss_configure_lookup("hosts", "files dns");
  for (const char* database : {"passwd", "group"}) __nss_configure_lookup(database, "files");
  // Each further arena reserves 64 MB of address space, which may be limited (RLIMIT_AS).
  mallopt(M_ARENA_MAX, 1);
  primgr::install_memory_reserve();
  signal(SIGPIPE, SIG_IGN);
  // run_daemon() handles these. They must not end the other commands when they are sent to all
  // processes of this name.
  signal(SIGUSR1, SIG_IGN);
  signal(SIGHUP, SIG_IGN);
  return primgr::run(argc, argv, CPPHTTPLIB_VERSION);
}
