// The interface to HTTP for the rest of the program: a server, a client, and one request to a
// daemon. primgr.cpp implements these with cpp-httplib, so that no other file depends on the
// library.

#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/address.hpp"
#include "base/file.hpp"
#include "config/config.hpp"
#include "node/auth/authenticator.hpp"
#include "node/peers/places.hpp"
#include "node/peers/wire.hpp"

namespace primgr {

class Stderr_Log;
class Tls;
struct Connection_Limits;

// Sends requests to peers in parallel. Each has its own time limit, which the others do not affect.
// Thread-safe.
class Http_Client {
 public:
  // Blocks until the current requests have ended: their timeout at most.
  virtual ~Http_Client() = default;

  // An Http_Get: returns at once. `done` is called once, in a client thread. The exception: if
  // there is no memory for the request, it is called in the caller's thread.
  virtual void get(const Node& peer, const std::string& target, Time timeout,
                   std::function<void(Http_Reply)> done) = 0;
  // An Ask_Peer, with the same exception.
  virtual void ask(const Question& question, Time timeout, std::function<void(Replied)> done) = 0;
  // From the next request on, these addresses are used for the peers.
  virtual void use_addresses(Peer_Addresses addresses) = 0;
  // Where nodes answered last, from an earlier run.
  virtual void remember(const Addresses& addresses) = 0;
};

// The argument of an endpoint.
struct Request {
  std::string_view method, path;  // both are empty if what came is no request
  const Params& params;
  const std::string& client_address;  // an IP address, without port
  bool wants_page;                    // the client prefers HTML to JSON
  std::string server_state = {};      // the field X-Haproxy-Server-State; empty: it has none
  bool abandoned = false;             // the client has closed its side: it waits no longer
  std::string authentication = {};    // the value of its authentication_header
  std::string user_agent = {};        // the field User-Agent; empty: it has none
  std::string host = {};              // the field Host; empty: it has none
  bool is_forwarded = false;          // it shows that it has passed through an HTTP proxy
};

// Whether an Accept field is a browser's, which names text/html first. Those of load balancers do
// not.
inline bool wants_page(std::string_view accept) {
  return accept.find("text/html") < accept.find("application/json");
}

// Makes the answer to a request. Is called by the threads of connections, several at a time. May
// block for a short time. Throws std::bad_alloc only.
using Http_Handler = std::function<Answer(const Request&)>;

// cpp-httplib's server. Connections decides which clients are served.
class Http_Server {
 public:
  // Calls stop(), and blocks until the connections have ended.
  virtual ~Http_Server() = default;

  // Listens on the address: clients can connect from now on, and wait for run(). Returns the port:
  // any free one if that of the address is 0. Returns 0, with errno, if it cannot listen. errno 0:
  // there is no such address.
  virtual int bind(const Address& address) = 0;
  // Goes on with a listening socket that another process had.
  virtual void use(Descriptor listening) = 0;
  // The listening socket. stop() leaves it open, for another process to go on with.
  virtual int socket() const = 0;
  // Accepts connections until stop(). Blocks. Call it once.
  virtual void run() = 0;
  // Ends run(), and each connection after its current answer. May be called by any thread.
  virtual void stop() = 0;
};

// Makes a function that looks host names up in the background, because getaddrinfo(3) may block
// without a limit. A caller gets the last good addresses at once. It waits only if no address was
// ever found. Addresses older than 10 s are returned too, and looked up again for the next caller.
// Copies of the function know the same.
Resolve make_resolver();

// The functions below are defined in primgr.cpp, the only unit that includes cpp-httplib. All
// references must outlive the object that is made.

// Throws std::system_error if no thread can be started.
std::unique_ptr<Http_Client> make_http_client(
    Peer_Addresses addresses, const Tls& tls, Resolve resolve = make_resolver(),
    std::shared_ptr<Authenticator> authenticator = std::make_shared<Authenticator>());
// Throws std::system_error if no thread can be started.
std::unique_ptr<Http_Server> make_http_server(const Connection_Limits& limits, Http_Handler handler,
                                              const Tls& tls, const Stderr_Log& log);
// Sends a GET to a daemon. Blocks for `limit` at most. `own`: the daemon is on this host, and its
// certificate need not be for the address that is used, so the host in the certificate is not
// checked. Without tls_ca, the certificate of any other daemon must be signed by one of the
// system's authorities. `authentication`: the value of authentication_header; empty: none. Throws
// Input_Error if TLS cannot be set up.
Http_Reply ask_daemon(const Tls& tls, const Url& url, bool own, const std::string& path,
                      std::chrono::milliseconds limit, const std::string& authentication = "");

}  // namespace primgr
