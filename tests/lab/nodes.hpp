// Fake nodes for HAProxy, in a separate network, with the addresses and ports of
// deploy/haproxy.cfg. They show how HAProxy reacts to each answer, in hundreds of rounds and
// without a cluster.

#pragma once

#include <array>
#include <atomic>
#include <map>
#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "daemon/api/haproxy_cfg.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

// While this object exists, the calling thread and the processes that it starts are in a separate
// network: 127.0.0.1, and 10.0.0.1 to 10.0.0.3. Needs root.
class Own_Network {
 public:
  Own_Network();
  ~Own_Network();
  Own_Network(const Own_Network&) = delete;
  Own_Network& operator=(const Own_Network&) = delete;

 private:
  const int home_;
};

// n<number> at 10.0.0.<number>. Port 5999 answers as primgr does, with the status that the test
// chooses. Port 5432 sends its name to each client that connects, and then returns each byte, which
// stands for a row that is committed. Times are results of seconds_now(). REQUIRES: an Own_Network.
class Fake_Node {
 public:
  explicit Fake_Node(int number);
  ~Fake_Node();
  Fake_Node(const Fake_Node&) = delete;
  Fake_Node& operator=(const Fake_Node&) = delete;

  void primary() { answer(200, 503); }
  void standby() { answer(202, 200); }
  void late() { answer(202, 404); }   // in replay
  void stale() { answer(202, 503); }  // it receives no WAL
  // Another program has port 5999.
  void not_found() { answer(404, 404); }
  void unknown() { answer(509, 503); }
  // Port 5999 leaves all further checks unanswered, as behind a firewall.
  void silent() { silent_ = true; }
  // Whether port 5432 accepts connections from now on.
  void listen(bool on);
  // Closes the open sessions of port 5432, as idle_session_timeout does.
  void close_sessions() { closing_ = true; }
  // Its sessions no longer notice what their clients do, like a backend that waits for a lock.
  void busy() { busy_ = true; }

  struct Check {
    double when;
    std::string path, state;  // x-haproxy-server-state
  };
  std::vector<Check> checks(const std::string& path) const;
  // When /state was last answered with 200.
  double last_200() const { return last_200_; }
  // How many connections port 5432 got, and when it last received a byte.
  std::size_t connections() const { return connections_; }
  double last_byte() const { return last_byte_; }

 private:
  // clang needs the alignment to store both at once.
  struct alignas(8) Answers {
    int state, replica;
  };
  void answer(int state, int replica) { answers_ = Answers{state, replica}; }
  void serve();
  void reply(int fd);

  const int number_;
  std::atomic<Answers> answers_{Answers{503, 503}};
  std::atomic<bool> listening_ = true, is_listening_ = false, silent_ = false, ending_ = false;
  std::atomic<bool> closing_ = false, busy_ = false;
  std::atomic<double> last_200_ = -1, last_byte_ = -1;
  std::atomic<std::size_t> connections_ = 0;
  mutable std::mutex mutex_;  // guards checks_
  std::vector<Check> checks_;
  std::thread thread_;
};

// Three nodes: n1 is the Primary, n2 a standby, n3 an old primary that is Unknown.
struct Fake_Cluster {
  Fake_Cluster();
  Fake_Node& operator[](int number) { return nodes[static_cast<std::size_t>(number - 1)]; }
  const Own_Network network;
  std::array<Fake_Node, 3> nodes{Fake_Node(1), Fake_Node(2), Fake_Node(3)};
};

// A client's session through HAProxy, at 127.0.0.1.
class Session {
 public:
  // Waits until it knows its server, `seconds` at most.
  explicit Session(int port, double seconds = 5);
  ~Session();
  Session(const Session&) = delete;
  Session& operator=(const Session&) = delete;

  // n1, n2 …. Empty: the session was refused, or ended before the name came.
  const std::string& server() const { return server_; }
  // Whether a row came back.
  bool commits();
  // Whether the session ends in time.
  bool ends(double seconds);

 private:
  int fd_ = -1;
  std::string server_;
};

// Clients that open one session after another, while this object exists.
class Clients {
 public:
  Clients(int port, int number);
  ~Clients();
  // How many sessions were on that server. "": how many had no server.
  std::size_t on(const std::string& server) const;
  // All of that, as text for people.
  std::string seen() const;

 private:
  mutable std::mutex mutex_;
  std::vector<std::pair<std::string, std::size_t>> seen_;
  std::atomic<bool> ending_ = false;
  std::vector<std::thread> threads_;
};

// Starts a shell command in the namespaces of this thread. Returns its pid.
int start_child(const std::string& command);
// Ends it, by force if it takes longer than 10 s.
void end_child(int pid);

// The file that the nodes of a Fake_Cluster would generate with the tolerant timing.
std::string tolerant_haproxy_cfg(const primgr::Haproxy_Request& request = {"127.0.0.1"});
// Their answer to /haproxy.cfg?sections.
std::string tolerant_haproxy_sections(const primgr::Haproxy_Request& request = {"127.0.0.1"});
// Their answer to /haproxy.cfg?add=NODE.
std::string tolerant_haproxy_addition(int number);
// Their answer to /haproxy.cfg?remove=NODE.
std::string haproxy_removal(const std::string& server);

// A HAProxy that runs deploy/haproxy.cfg as Debian's unit does, except for the edits. An edit is a
// text and its replacement. Only the first occurrence is replaced.
class Front {
 public:
  using Edits = std::vector<std::pair<std::string, std::string>>;
  explicit Front(const Edits& edits = {}) { configure(edits); }
  ~Front() { stop(); }
  Front(const Front&) = delete;
  Front& operator=(const Front&) = delete;

  // Writes the file anew, for the next start or reload.
  void configure(const Edits& edits);
  // `drop_in`: with deploy/examples/haproxy.service.conf. Otherwise with Debian's unit alone.
  void start(bool drop_in = true);
  void stop();
  // Runs deploy/examples/haproxy-reload. Returns whether it succeeded.
  bool reload();
  // Reloads as Debian's unit does.
  void reload_alone();
  std::string log() const;
  // What the newest process answers to a command at its socket.
  std::string ask(const std::string& command) const;
  // Lines "USER ROOT_FOLDER" of the processes that clients reach.
  std::string workers() const;
  // Lines "SECTION/SERVER UP|DOWN …" of the newest process. Empty: it does not answer.
  std::string servers() const;
  // How many connections the newest process let not in, by the rules of a section. -1: no answer.
  int denied(const std::string& section) const;
  // Waits until the newest process admits clients after its first checks. Returns whether it does.
  bool has_started() const;
  // Waits until the sections have these servers. Returns whether they have.
  bool has(const std::string& lines, double seconds = 20) const;

 private:
  // The rows of `show stat`, by column. `kind`: 1 frontends, 4 servers.
  std::vector<std::map<std::string, std::string>> statistics(const std::string& kind) const;

  const State_Folder folder_;
  int pid_ = -1;
};
