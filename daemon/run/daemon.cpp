#include "daemon/run/daemon.hpp"

#include <fcntl.h>
#include <malloc.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/un.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <system_error>
#include <thread>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "config/key_file.hpp"
#include "daemon/hook/change_hook.hpp"
#include "daemon/http/connections.hpp"
#include "daemon/state/persistent_state.hpp"
#include "node/database/conninfo.hpp"

namespace primgr {

namespace {

// The settings, with Core_Settings::instance: a boot of a machine, a network of it, and a port
// there.
Node_Settings with_instance(const Config& config) {
  Node_Settings settings = config.node;
  std::string place;
  std::getline(std::ifstream("/proc/sys/kernel/random/boot_id"), place);
  struct stat network {};
  stat("/proc/self/ns/net", &network);
  place += " " + std::to_string(network.st_ino) + " " + config.listen.host + " " +
           std::to_string(config.listen.port);
  const std::size_t hash = std::hash<std::string>()(place);
  settings.instance = hexadecimal({reinterpret_cast<const char*>(&hash), sizeof hash});
  return settings;
}

// The environment, with the functions for the real network, the clocks and the log.
Node_Environment with_network(Node_Environment environment, Connected_Node& connected,
                              const Stderr_Log& log) {
  connected.client->remember(environment.voters.addresses);
  environment.ask = std::bind_front(&Http_Client::ask, connected.client.get());
  environment.resolve = connected.resolve;
  environment.other_clocks = other_clocks();
  environment.log = std::cref(log);
  return environment;
}

// ---- sockets of this host

// A datagram socket that `attach`, which is bind(2) or connect(2), gives a name: that of a file, or
// after an @ one in the abstract namespace (unix(7)). None, with errno, if that fails. Needs no
// memory: systemd must hear of a process that has none.
Descriptor open_local_socket(std::string_view name,
                             int (*attach)(int, const sockaddr*, socklen_t)) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  name.copy(address.sun_path, sizeof address.sun_path);
  if (name.starts_with('@')) address.sun_path[0] = '\0';
  const auto size = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + name.size());
  Descriptor fd(socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (fd && attach(fd.get(), reinterpret_cast<const sockaddr*>(&address), size) != 0) fd.reset();
  return fd;
}

// The name of the socket of `primgr --look`. In the abstract namespace it has no file, so no owner
// or mode can keep the sender out: repmgrd may run as a different user than the daemon. Each
// network namespace has its own names.
//
// Security: any process on the host may send to it. A message means "look now", whatever its
// contents. Messages cause one look every 100 ms at most, and a request for a vote from any host
// can cause a look too. A process that binds the name before the daemon keeps these messages from
// the daemon, and can do nothing else.
std::string look_socket_name(int port) {
  return "@primgr:" + std::to_string(port);
}

// Sends `state` ("READY=1", …) to $NOTIFY_SOCKET, by the protocol of sd_notify(3). Does nothing if
// that variable is not set. Errors are ignored. `fd`: a descriptor that goes with it; negative:
// none.
void notify_systemd(const std::string& state, int fd = -1) {
  const char* path = getenv("NOTIFY_SOCKET");
  if (!path || (*path != '/' && *path != '@') || strlen(path) >= sizeof sockaddr_un::sun_path) {
    return;
  }
  const Descriptor to = open_local_socket(path, connect);
  iovec text{const_cast<char*>(state.data()), state.size()};
  msghdr message{};
  message.msg_iov = &text;
  message.msg_iovlen = 1;
  alignas(cmsghdr) char control[CMSG_SPACE(sizeof fd)] = {};
  if (fd >= 0) {
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    cmsghdr* const header = CMSG_FIRSTHDR(&message);
    header->cmsg_level = SOL_SOCKET;
    header->cmsg_type = SCM_RIGHTS;
    header->cmsg_len = CMSG_LEN(sizeof fd);
    std::memcpy(CMSG_DATA(header), &fd, sizeof fd);
  }
  sendmsg(to.get(), &message, MSG_NOSIGNAL);
}

// ---- the parts of the daemon

// Raises the soft limit to the hard limit, 65,536 at most, because each connection and request
// needs a file descriptor.
void raise_descriptor_limit() {
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0) return;
  limit.rlim_cur = std::max(limit.rlim_cur, std::min<rlim_t>(limit.rlim_max, 65536));
  setrlimit(RLIMIT_NOFILE, &limit);
}

// By default a std::thread reserves 8 MB of address space. Under RLIMIT_AS, one that starts late
// would take all that the threads of the connections leave for the heap.
void limit_thread_stacks() {
  pthread_attr_t attributes;
  pthread_attr_init(&attributes);
  pthread_attr_setstacksize(&attributes, 1 << 20);
  pthread_setattr_default_np(&attributes);
  pthread_attr_destroy(&attributes);
}

std::string describe_bind_error(int error) {
  const std::string why = error ? std::strerror(error) : "no such address";
  if (error == EADDRINUSE) return why + ": is another primgr running?";
  if (error == EACCES) return why + ": only root may use a port below 1024";
  if (error != EADDRNOTAVAIL) return why;
  return why + ": no network interface of this host has this address (listen)";
}

// The port at which a socket listens.
int port_of(const Descriptor& socket) {
  sockaddr_in6 own{};  // which has the port where sockaddr_in has it
  socklen_t size = sizeof own;
  getsockname(socket.get(), reinterpret_cast<sockaddr*>(&own), &size);
  return ntohs(own.sin6_port);
}

// Goes on with a socket that systemd has for this process, or opens one: sd_listen_fds(3). Returns
// false, with errno, if it cannot listen. Call it once.
//
// systemd keeps a listening socket over a restart and a crash, if the unit lets it
// (FileDescriptorStoreMax=): clients wait in it until the next process accepts them. Its name is
// the address, with a blank in it. If that is another one, `listen` has changed, and the socket is
// dropped. systemd needs a moment for that, and the address may come late, so this tries for a
// second. If the address is in use, it may be at a socket of the operator's .socket unit.
bool listen(Http_Server& server, const Address& address) {
  std::string own_name = print_address(address);
  std::replace(own_name.begin(), own_name.end(), ':', ' ');  // systemd allows no colon there
  const char *pid = getenv("LISTEN_PID"), *names = getenv("LISTEN_FDNAMES");
  Descriptor of_unit;
  const bool has_given = pid && names && *names && std::atoi(pid) == getpid();
  int fd = 3;  // the first one
  for (const std::string& name : has_given ? split(names, ':') : std::vector<std::string>()) {
    Descriptor given(fd++);
    fcntl(given.get(), F_SETFD, FD_CLOEXEC);
    if (name == own_name) {
      server.use(std::move(given));
    } else if (name.contains(' ')) {
      notify_systemd("FDSTOREREMOVE=1\nFDNAME=" + name);
    } else if (!of_unit && port_of(given) == address.port) {
      of_unit = std::move(given);
    }
  }
  const Deadline until = std::chrono::steady_clock::now() + 1s;
  while (server.socket() < 0 && !server.bind(address)) {
    if (errno == EADDRINUSE && of_unit) {
      server.use(Descriptor(of_unit.release()));
    } else if (std::chrono::steady_clock::now() >= until) {
      return false;
    } else {
      std::this_thread::sleep_for(50ms);
    }
  }
  notify_systemd("FDSTORE=1\nFDNAME=" + own_name, server.socket());
  return true;
}

// The periodic work of the main thread. It reads replaced certificates, notifies systemd's watchdog
// while the refresher works, reads the files of commands, returns memory to the system after a load
// spike, and receives --look. Not thread-safe.
struct Main_Loop {
  Tls& tls;
  Repmgr_Node& node;
  Service& service;
  Persistent_State& saved;
  const Stderr_Log& log;
  const int port;
  std::string status = {};
  Descriptor look_socket = {};
  bool look_socket_warned = false;
  Time refreshed_at = {};
  Deadline due = {}, muted_until = {};

  // Waits for a signal, 2 s at most, and does the work that is due. Returns the signal's number. 0:
  // none.
  int wait_for_signal(int signal_fd) {
    const auto now = std::chrono::steady_clock::now();
    if (now >= due) run(false);
    // After a --look message, no other is read for 100 ms, so that many messages cost little.
    const bool muted = now < muted_until;
    pollfd ready[] = {{signal_fd, POLLIN, 0}, {muted ? -1 : look_socket.get(), POLLIN, 0}};
    poll(ready, 2, muted ? 100 : 2000);
    if (ready[1].revents) {
      // An endless sender must not block this thread.
      char ignored;
      for (int i = 0; i < 1000 && recv(look_socket.get(), &ignored, 1, MSG_DONTWAIT) >= 0;) ++i;
      muted_until = std::chrono::steady_clock::now() + 100ms;
      log(Log_Level::debug, "--look: querying the database now");
      node.look_now();
    }
    signalfd_siginfo taken{};
    const bool any = read(signal_fd, &taken, sizeof taken) == sizeof taken;
    return any ? static_cast<int>(taken.ssi_signo) : 0;
  }

  // Does the work now. `reload`: reads the certificates again even if their files did not change.
  void run(bool reload) {
    due = std::chrono::steady_clock::now() + 2s;
    malloc_trim(0);
    refill_memory_reserve();
    // refresh() starts at least once in each refresh_interval, unless the refresher is stuck.
    const Time refreshed = node.refreshed_at();
    if (std::exchange(refreshed_at, refreshed) != refreshed) notify_systemd("WATCHDOG=1");
    // `systemctl status` shows the state and its reason.
    const Report report = node.get_report();
    const std::string present = std::string("STATUS=") + to_string(report.decision.state) + ": " +
                                one_line(report.decision.reason);
    if (std::exchange(status, present) != present) notify_systemd(present);
    service.read_conf_ahead(report);
    saved.save_write_silence(service.balancers().time_since_write_report(boottime()));
    node.set_drain(saved.drain());
    if (auto note = saved.take_lost_note()) node.tell({std::move(*note)});
    if (saved.take_forget_timeline_note()) node.tell({{}, true});
    // The previous daemon may still have the name while it ends, so this is tried again each time.
    if (!look_socket) look_socket = open_local_socket(look_socket_name(port), ::bind);
    if (!look_socket && !std::exchange(look_socket_warned, true)) {
      log(Log_Level::warning,
          std::string("this daemon cannot receive --look yet: ") + std::strerror(errno));
    }
    tls.reload(reload, report.self ? split(report.self->host, ',') : std::vector<std::string>());
  }
};

// Ends the process with status 0 after half a second if it has not ended by then. Shutdown must not
// wait for a slow name service or a silent peer. Needs no thread and no memory.
void limit_shutdown_time() {
  ::signal(SIGALRM, [](int) { std::_Exit(0); });
  const itimerval timer{{}, {0, 500'000}};
  setitimer(ITIMER_REAL, &timer, nullptr);
}

// The connection string that the hook receives. Without a configuration file, the daemon adds
// require_auth to its own, which a psql older than 16 rejects. A reload can add a hook even then.
std::string hook_conninfo(const Config& config) {
  const std::string& conninfo = config.node.conninfo;
  return print_conninfo(config.file.empty() ? local_conninfo(conninfo) : conninfo, true);
}

}  // namespace

Connected_Node::Connected_Node(const Config& config, const Tls& tls, const Stderr_Log& log,
                               Node_Environment known)
    : client(make_http_client(config.peers, tls, resolve, known.authenticator)),
      node(with_instance(config), with_network(std::move(known), *this, log)) {}

Service::Service(const Config& config, Repmgr_Node& node, const Tls& tls, const Stderr_Log& log,
                 Http_Get peers)
    : limits_(config.max_clients, log),
      endpoints_(config, node, tls, log, std::move(peers), limits_.max_closing / 2),
      server_(make_http_server(limits_, std::bind_front(&Service::answer, this), tls, log)) {}

Answer Service::answer(const Request& request) {
  const bool from_node =
      request.path == "/lists" || (request.path == "/state" && request.params.contains("node"));
  if (!from_node) held_.wait(true);
  return endpoints_.answer(request);
}

int ask_for_look(int port) {
  const Descriptor socket = open_local_socket(look_socket_name(port), connect);
  if (socket && send(socket.get(), "", 0, MSG_DONTWAIT | MSG_NOSIGNAL) == 0) return 0;
  return errno == EAGAIN ? 0 : errno;  // EAGAIN: the queue is already full of such messages
}

int run_daemon(const Config& config, const std::function<Config()>& read_again, Tls& tls,
               Stderr_Log& log) try {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int taken : {SIGTERM, SIGINT, SIGUSR1, SIGHUP}) sigaddset(&signals, taken);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  ::signal(SIGUSR1, SIG_DFL);
  ::signal(SIGHUP, SIG_DFL);
  const Descriptor signal_fd(signalfd(-1, &signals, SFD_NONBLOCK | SFD_CLOEXEC));
  if (!signal_fd) throw std::system_error(errno, std::generic_category(), "signalfd");
  raise_descriptor_limit();
  limit_thread_stacks();
  Persistent_State saved(std::cref(log));
  if (const int status = saved.open(config)) return status;
  Change_Hook hook(config.node.node_name, hook_conninfo(config), std::cref(log));
  hook.configure(config.on_change, config.on_change_timeout);
  Node_Environment known = saved.environment();
  known.on_change = [&hook, store = std::move(known.on_change)](const History& history) {
    if (store) store(history);
    hook.notify(history.back());
  };
  Connected_Node connected(config, tls, log, std::move(known));
  Service server(config, connected.node, tls, log,
                 std::bind_front(&Http_Client::get, connected.client.get()));
  if (const auto silence = saved.write_silence())
    server.balancers().restore_write_report(*silence, boottime());
  if (!listen(server.http(), config.listen)) {
    log(Log_Level::error,
        "cannot listen on " + print_address(config.listen) + ": " + describe_bind_error(errno));
    return exit_unavailable;
  }
  log(Log_Level::info, "primgr " PRIMGR_VERSION " answers for node \"" + config.node.node_name +
                           "\" on " + print_address(config.listen) +
                           (tls.enabled() ? " (TLS)" : ""));
  connected.node.set_drain(saved.drain());
  tls.warn_of_expiry();
  // These end, also after an exception, before the objects that they use.
  server.hold();
  const std::jthread listener([&](const std::stop_token& end) {
    const std::stop_callback stop(end, [&] { server.stop(); });
    server.http().run();
  });
  std::jthread refresher([&](const std::stop_token& end) {
    const std::stop_callback stop(end, [&] { connected.node.stop(); });
    for (;; std::this_thread::sleep_for(10ms)) {
      try {
        return connected.node.run();
      } catch (const std::bad_alloc&) {
        // There may be memory again later, so this tries again.
      }
    }
  });
  // Requests wait until the node has settled, 1.5 s at most, so that the first answer is a final
  // one. That is longer than the default peer_timeout, after which every voter has answered or
  // failed. The exceptions are requests for lists of voters and for the state of this node. Other
  // nodes need the lists before they can vote. This node also asks itself for its state: see
  // why_not_itself().
  const Deadline deadline = std::chrono::steady_clock::now() + 1500ms;
  while (!connected.node.settled() && std::chrono::steady_clock::now() < deadline) {
    std::this_thread::sleep_for(1ms);
  }
  server.release();
  notify_systemd("READY=1");

  const auto apply = [&](const Config& read) {
    log.set_level(read.log_level);
    connected.client->use_addresses(read.peers);
    server.note_reload(read);
    hook.configure(read.on_change, read.on_change_timeout);
  };
  // An error in the key file fails the reload, like an error in the configuration.
  const auto load = [&] {
    Config read = read_again();
    connected.node.authenticator().use_file_keys(read_key_file(read.cluster_key_file));
    return read;
  };
  Reload reload{config, load, apply, std::cref(log)};
  Main_Loop loop{tls, connected.node, server, saved, log, config.listen.port};
  int signal = 0;
  while (signal != SIGTERM && signal != SIGINT) {
    try {
      signal = loop.wait_for_signal(signal_fd.get());
      if (signal == SIGTERM) log(Log_Level::info, "primgr is shutting down on SIGTERM");
      if (signal == SIGINT) log(Log_Level::info, "primgr is shutting down on SIGINT");
      reload.run(signal == SIGHUP);
      if (signal == SIGHUP) loop.run(true);
      if (signal == SIGUSR1) connected.node.look_now();
    } catch (const std::bad_alloc&) {
      // A line of the log is lost. A signal that was not read yet is read in the next round.
    } catch (const std::system_error&) {
      // No thread for on_change. An unfinished reload is tried again.
    }
  }
  limit_shutdown_time();
  notify_systemd("STOPPING=1");
  server.stop();
  hook.end();
  refresher.request_stop();
  refresher.join();
  saved.end(connected.node.get_history());
  return 0;
} catch (const std::exception& error) {  // std::system_error for threads, or std::bad_alloc
  log(Log_Level::error, std::string("cannot run: ") + error.what() +
                            " (raise LimitNPROC, LimitNOFILE or the memory limit)");
  return exit_unavailable;
}

}  // namespace primgr
