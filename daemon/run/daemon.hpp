// The daemon: a node that uses the network, its HTTP server, its threads, its signals, systemd.

#pragma once

#include <atomic>
#include <functional>
#include <memory>

#include "config/config.hpp"
#include "daemon/api/endpoints.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

// A node that uses the real network and the real clocks.
struct Connected_Node {
  // `known`: the data of earlier runs, and the callbacks that save it. This object sets the rest of
  // the environment. All references must outlive this object. Throws std::system_error if no thread
  // can be started.
  Connected_Node(const Config& config, const Tls& tls, const Stderr_Log& log,
                 Node_Environment known = {});

  // Asked for peers all the time, so the database finds a new address of its host, too.
  const Resolve resolve = make_resolver();
  const std::unique_ptr<Http_Client> client;
  Repmgr_Node node;
};

// Serves the endpoints over HTTP. Thread-safe.
class Service {
 public:
  // `peers` sends the requests for /cluster. Null: none are sent. All references must outlive this
  // object. Throws std::system_error if no thread can be started.
  Service(const Config& config, Repmgr_Node& node, const Tls& tls, const Stderr_Log& log,
          Http_Get peers = nullptr);
  // Calls stop(), and blocks until the connections have ended.
  ~Service() { stop(); }

  // To listen and to accept. Only stop() ends it while requests wait for release().
  Http_Server& http() { return *server_; }
  void stop() {
    release();
    server_->stop();
  }
  void note_reload(const Config& read) { endpoints_.note_reload(read); }
  void read_conf_ahead(const Report& report) { endpoints_.read_conf_ahead(report); }
  Load_Balancers& balancers() { return endpoints_.balancers(); }

  // hold() makes all requests wait until release() or stop(). The exceptions are requests of nodes
  // for lists of voters and for the state. May be called by any thread.
  void hold() { held_ = true; }
  void release() {
    held_ = false;
    held_.notify_all();
  }

 private:
  Answer answer(const Request& request);

  const Connection_Limits limits_;
  Endpoints endpoints_;
  std::atomic<bool> held_{false};
  // The last member, because its threads use the members above.
  const std::unique_ptr<Http_Server> server_;
};

// Runs the daemon until SIGTERM or SIGINT. Logs the reason if it cannot run. `read_again` reads the
// configuration for a reload. For signalfd(2), it blocks the signals that it handles, in this
// thread and in all threads that it starts. So call it in the main thread, before there are other
// threads. Returns the exit status.
int run_daemon(const Config& config, const std::function<Config()>& read_again, Tls& tls,
               Stderr_Log& log);

// `primgr --look`: makes the daemon of this host that serves HTTP on `port` look at its database
// now. Returns 0 or an errno; ECONNREFUSED: there is no such daemon.
int ask_for_look(int port);

}  // namespace primgr
