// The program on its host: shell scripts, signals, systemd, files, --look.

#include <arpa/inet.h>
#include <doctest/doctest.h>
#include <poll.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>

#include "base/file.hpp"
#include "tests/lab/lab.hpp"
#include "tests/raw_server.hpp"
#include "tests/state_folder.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("lab");

namespace {

// `primgr --once` on a node: its output and exit status.
struct Once {
  std::string operator()(const std::string& node, const std::string& arguments) const {
    const Ran ran = lab.run_primgr(node, "--once " + arguments);
    return ran.output + " " + std::to_string(ran.status);
  }
  const Lab& lab;
};

// A connection from the hub to a node's primgr.
int connect_from_hub(const Lab& lab, const std::string& node) {
  const In_Namespace there(lab.hub());
  const int fd = ::socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(5999);
  inet_pton(AF_INET, lab.address(node).c_str(), &to.sin_addr);
  REQUIRE(::connect(fd, reinterpret_cast<sockaddr*>(&to), sizeof to) == 0);
  return fd;
}

// Also with a request that is never finished, for which the deadline is 5 s.
void check_that_signal_ends(const Lab& lab, const std::string& name) {
  CAPTURE(name);
  const int fd = connect_from_hub(lab, "n3");
  REQUIRE(send_all(fd, "GET /st"));
  const std::string pid = lab.conf("n3", "primgr_pid"), stat = "/proc/" + pid + "/stat";
  const auto ended = [&] {  // it may stay a zombie until its parent reaps it
    std::string text;
    return !std::getline(std::ifstream(stat), text) || text.find(") Z ") != text.npos;
  };
  CHECK_FALSE(ended());
  const auto start = Steady::now();
  shell("kill -" + name + " " + pid);
  CHECK(eventually(20, ended));
  const double took = seconds_since(start);
  if (is_shipped()) CHECK(took < 5);
  ::close(fd);
  lab.attempt("primgr n3 start");
  CHECK(lab.answers("n3", 202));
}

// The daemon is asked first, so anybody may ask, also who is not let into the database. Without a
// daemon, which n1 has none of then, a look that is refused says why.
void check_refused_looks(const Lab& lab, const Once& once) {
  const std::string hba = lab.conf("n1", "data") + "/pg_hba.conf";
  lab.run("exec-node n1 sed -i '1i local repmgr primgr peer' " + hba);
  lab.sql("n1", "SELECT pg_reload_conf()");
  CHECK(once("n1", "") == "Primary 0");
  CHECK(lab.run("exec-node n1 setpriv --reuid nobody --clear-groups " + lab.primgr_command("n1") +
                " --once") == "Primary");
  lab.run("primgr n1 stop");
  const std::string refused = once("n1", "");
  CHECK(refused.find("the server is up, but ") != refused.npos);
  CHECK(refused.ends_with("Down 3"));
  lab.run("exec-node n1 sed -i 1d " + hba);
  lab.sql("n1", "ALTER ROLE primgr NOLOGIN; SELECT pg_reload_conf()");
  CHECK(once("n1", "").find("role \"primgr\" is not permitted to log in") != std::string::npos);
  lab.sql("n1",
          "ALTER ROLE primgr LOGIN; REVOKE ALL ON SCHEMA primgr FROM primgr, PUBLIC; "
          "SELECT pg_reload_conf()");
  const std::string unreadable = once("n1", "");
  CHECK(unreadable.find("permission denied") != unreadable.npos);
  CHECK(unreadable.ends_with("Unknown 2"));
  lab.sql("n1", "GRANT USAGE ON SCHEMA primgr TO primgr");
  // Rights are replicated, so the others' daemons had none either, until they look again.
  for (const char* node : {"n2", "n3"}) CHECK(lab.answers(node, 200, "/primary"));
}

// The commands in the section "Use in shell scripts" of doc/command-line.md.
std::vector<std::string> documented_commands() {
  const std::string page = read_file("doc/command-line.md"),
                    heading = "\n## Use in shell scripts\n";
  const auto begin = page.find(heading);
  REQUIRE(begin != page.npos);
  const auto from = begin + heading.size();
  std::istringstream section(page.substr(from, page.find("\n## ", from) - from));
  std::vector<std::string> commands;
  for (std::string line; std::getline(section, line);) {
    if (line.starts_with("    ") && line[4] != '#') commands.push_back(line.substr(4));
  }
  return commands;
}

// Each of them as it stands there, on the Primary n1 and on a standby, as root and as another user.
void check_documented_commands(const Lab& lab) {
  const std::pair<const char*, std::pair<const char*, const char*>> expected[] = {
      {"primgr --once ", {"Primary\n0", "Standby\n1"}},
      {"primgr --once primary ", {"n1\n0", "n1\n0"}},
      {"primgr --once real-primary ", {"n1\n0", "n1\n0"}},
      {"primgr --once state --json ", {"{\"state\":\"Primary\"}\n0", "{\"state\":\"Standby\"}\n1"}},
      {"PATH=$PATH:/usr/local/bin primgr --once >/dev/null || ", {"0", ""}},
      {"primary=$(primgr --once real-primary) || ", {"0", "0"}},
  };
  const std::vector<std::string> commands = documented_commands();
  REQUIRE(commands.size() == std::size(expected));
  for (std::size_t i = 0; i < commands.size(); ++i) {
    CAPTURE(commands[i]);
    CHECK(commands[i].starts_with(expected[i].first));
    for (const char* user : {"root", "nobody"}) {
      for (const char* node : {"n1", "n2"}) {
        CAPTURE(user);
        CAPTURE(node);
        // An alias works in a non-interactive shell of POSIX from the next line on.
        const std::string script =
            "alias primgr='" + lab.primgr_command(node) + "'\n" + commands[i] + "\necho $?";
        CHECK(lab.attempt("exec-node " + std::string(node) + " setpriv --reuid " + user +
                          " --clear-groups sh -c " + shell_word(script))
                  .output ==
              (node == std::string("n1") ? expected[i].second.first : expected[i].second.second));
      }
    }
  }
}

}  // namespace

TEST_CASE("--once in a shell script, with and without a daemon; signals") {
  if (!lab_possible("--once")) return;
  // A peer_timeout that a busy machine does not exceed.
  const Lab lab("--no-repmgrd --no-haproxy --set 'peer_timeout = 5s' --set 'vote_lease = 8s'");
  REQUIRE(lab.answers("n1", 200));
  // A standby hears of the Primary by its next poll.
  for (const char* node : {"n2", "n3"}) REQUIRE(lab.answers(node, 200, "/realPrimary"));
  check_documented_commands(lab);
  const Once once{lab};
  CHECK(once("n1", "") == "Primary 0");
  CHECK(once("n2", "state") == "Standby 1");
  CHECK(once("n2", "primary") == "n1 0");
  CHECK(once("n2", "real-primary") == "n1 0");
  CHECK(once("n1", "state --json") == R"({"state":"Primary"} 0)");
  CHECK(once("n2", "primary --json") == R"({"Primary":"n1"} 0)");
  CHECK(once("n3", "real-primary --json") == R"({"realPrimary":"n1"} 0)");
  CHECK(once("n1", "frob").ends_with(" 64"));
  for (const char* name : {"TERM", "INT"}) check_that_signal_ends(lab, name);

  check_refused_looks(lab, once);

  // Without a daemon on the host: the other nodes' votes can still be read.
  CHECK(once("n1", "") == "Primary 0");
  CHECK(once("n1", "real-primary") == "n1 0");
  // Nobody votes, so it is not Primary; and no daemon answers that it is.
  lab.run("primgr n2 stop");
  lab.run("primgr n3 stop");
  const std::string unknown = once("n1", "");
  CHECK(unknown.starts_with("primgr: "));
  CHECK(unknown.find("1 of 3 votes") != unknown.npos);
  CHECK(unknown.ends_with("\nUnknown 2"));
  CHECK(once("n1", "state --json").ends_with(R"({"state":"Unknown"} 2)"));
  const std::string nobody = once("n1", "real-primary");
  CHECK(nobody.starts_with("primgr: no node reports the state Primary"));
  CHECK(nobody.ends_with("\nUnknown 2"));
  CHECK(once("n2", "real-primary --json").ends_with(R"({"realPrimary":null,"state":"Unknown"} 2)"));
  lab.sql("n1", "UPDATE repmgr.nodes SET active = false WHERE node_name = 'n1'");
  CHECK(once("n1", "primary") == "Unknown 2");
  CHECK(once("n1", "primary --json") == R"({"state":"Unknown"} 2)");
  lab.run("stop n1");
  CHECK(once("n1", "") == "Down 3");
  CHECK(once("n1", "primary") == "Down 3");
  CHECK(once("n1", "real-primary") == "Down 3");
  CHECK(once("n1", "primary --json") == R"({"state":"Down"} 3)");
  lab.run("exec-node n2 sh -c " + shell_word("echo frob = 1 >> " + lab.conf("n2", "primgr_conf")));
  const std::string bad = once("n2", "");
  CHECK(bad.find("unknown key \"frob\"") != std::string::npos);
  CHECK(bad.ends_with(" 78"));
}

TEST_CASE("systemd is told what primgr does, and keeps its socket while it is gone") {
  if (!lab_possible("systemd")) return;
  char folder[] = "/tmp/primgr-notify-XXXXXX";
  REQUIRE(mkdtemp(folder));
  const std::string path = std::string(folder) + "/socket", conf = std::string(folder) + "/conf";
  std::ofstream(conf) << "listen = 127.0.0.1:5999\nconninfo = host=/nonexistent\n";
  const Descriptor fd(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  REQUIRE(::bind(fd.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0);
  Descriptor kept;
  const auto told = [&] {
    char text[64] = "";
    alignas(cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {};
    iovec into{text, sizeof text - 1};
    msghdr message{};
    message.msg_iov = &into;
    message.msg_iovlen = 1;
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    pollfd ready{fd.get(), POLLIN, 0};
    if (::poll(&ready, 1, 20'000) > 0) ::recvmsg(fd.get(), &message, MSG_CMSG_CLOEXEC);
    int sent = -1;
    if (const cmsghdr* header = CMSG_FIRSTHDR(&message)) {
      std::memcpy(&sent, CMSG_DATA(header), sizeof sent);
      kept.reset(sent);
    }
    return std::string(text);
  };
  const std::string binary = program_path();
  // `given`: the socket that systemd kept, and its name.
  const auto start = [&](int given, const char* name) {
    const pid_t pid = fork();
    if (pid == 0) {
      setenv("NOTIFY_SOCKET", path.c_str(), 1);
      if (given < 0) {
        unshare(CLONE_NEWNET);  // the port may be in use here
        std::system("ip link set lo up");
      } else {
        dup2(given, 3);
        setenv("LISTEN_PID", std::to_string(getpid()).c_str(), 1);
        setenv("LISTEN_FDS", "1", 1);
        setenv("LISTEN_FDNAMES", name, 1);
      }
      execl(binary.c_str(), "primgr", "--config", conf.c_str(), "--log-level", "error", nullptr);
      _exit(127);
    }
    return pid;
  };
  pid_t pid = start(-1, "");
  CHECK(told() == "FDSTORE=1\nFDNAME=127.0.0.1 5999");
  REQUIRE(kept);
  CHECK(told() == "READY=1");
  CHECK(told() == "WATCHDOG=1");
  CHECK(told().starts_with("STATUS=Down: "));
  kill(pid, SIGKILL);
  waitpid(pid, nullptr, 0);
  // The socket is in the network of the first process, where only it can be reached: a process that
  // listened anew would tell of another one.
  const auto inode = [](int of) {
    struct stat status {};
    fstat(of, &status);
    return status.st_ino;
  };
  const Descriptor first(kept.release());
  pid = start(first.get(), "127.0.0.1 5999");
  CHECK(told() == "FDSTORE=1\nFDNAME=127.0.0.1 5999");
  CHECK(inode(kept.get()) == inode(first.get()));
  CHECK(told() == "READY=1");
  kill(pid, SIGTERM);
  std::string last;
  while ((last = told()) == "WATCHDOG=1" || last.starts_with("STATUS=")) {
  }
  CHECK(last == "STOPPING=1");
  int status = 0;
  waitpid(pid, &status, 0);
  CHECK(WIFEXITED(status));
  CHECK(WEXITSTATUS(status) == 0);
  int listens = 0;
  socklen_t size = sizeof listens;
  getsockopt(first.get(), SOL_SOCKET, SO_ACCEPTCONN, &listens, &size);
  CHECK(listens == 1);
  std::filesystem::remove_all(folder);
}

TEST_CASE("--look reaches the daemon on the port, of any user, and causes one look") {
  if (!lab_possible("--look")) return;
  const State_Folder folder;
  const std::string conf = folder.path("conf"), log = folder.path("log");
  // It looks every 19 s by itself.
  std::ofstream(conf) << "listen = 127.0.0.1:5999\nconninfo = host=/nonexistent\nnode_name = n1\n"
                         "refresh_interval = 19s\nvote_lease = 1min\nlog_level = debug\n";
  std::filesystem::permissions(folder.folder, std::filesystem::perms(0755));
  const std::string copy = folder.path("primgr");
  std::filesystem::copy_file(program_path(), copy);
  const std::string run = copy + " --config " + conf;
  const std::string as_another =
      "setpriv --reuid nobody --regid 65534 --clear-groups " + run + " --look";
  const std::string looks =
      "curl -s http://127.0.0.1:5999/metrics | sed -n 's/^primgr_refresh_seconds_count //p'";
  const Ran ran = shell(
      "exec 2>&1; timeout -k 5 120 unshare -n sh -c " +
      shell_word("ip link set lo up; " + as_another + "; echo none: $?; " + run + " 2>" + log +
                 " & daemon=$!; until grep -q 'answers for' " + log + " && [ \"$(" + looks +
                 ")\" ]; do sleep 0.05; done; "
                 // Each --look is followed by one more look, long before the next of its own.
                 "for i in 1 2 3 4 5; do before=$(" +
                 looks + "); " + as_another +
                 "; echo told: $?; n=0; "
                 "until [ \"$(" +
                 looks +
                 ")\" -gt \"$before\" ]; do sleep 0.05; n=$((n + 1)); "
                 "[ $n -lt 200 ] || { echo no look; break; }; done; done; "
                 "echo by port: $(" +
                 copy +
                 " --look --listen 0.0.0.0:5999; echo $?); "
                 "echo another: $(" +
                 copy +
                 " --look --listen 127.0.0.1:6000 2>/dev/null; echo $?); "
                 // A stream of --look causes a look each 100 ms; SIGTERM is still handled.
                 "before=$(" +
                 looks + "); for i in $(seq 200); do " + run +
                 " --look; done; "
                 "kill $daemon; wait $daemon; echo ended: $?; " +
                 as_another + "; echo gone: $?"));
  INFO(ran.output);
  CHECK(ran.output.find("port 5999") != ran.output.npos);
  CHECK(ran.output.find("none: 69\n") != ran.output.npos);
  CHECK(count(ran.output, "told: 0\n") == 5);
  CHECK(ran.output.find("no look") == ran.output.npos);
  CHECK(ran.output.find("by port: 0\n") != ran.output.npos);
  CHECK(ran.output.find("another: 69\n") != ran.output.npos);
  CHECK(ran.output.find("ended: 0\n") != ran.output.npos);
  CHECK(ran.output.ends_with("gone: 69"));
}

TEST_CASE("who may not read repmgr.conf asks the daemon of this host all the same") {
  if (!lab_possible("asking without repmgr.conf")) return;
  const State_Folder folder;
  const std::string conf = folder.path("conf"), log = folder.path("log"),
                    repmgr_conf = folder.path("repmgr.conf"), copy = folder.path("primgr");
  std::ofstream(conf) << "listen = 127.0.0.1:5999\nconninfo = host=/nonexistent\nrepmgr_conf = "
                      << repmgr_conf << "\n";
  std::ofstream(repmgr_conf) << "node_name=n1\nconninfo='host=n1 password=x'\n";
  std::filesystem::permissions(folder.folder, std::filesystem::perms(0755));
  std::filesystem::permissions(repmgr_conf, std::filesystem::perms(0600));
  std::filesystem::copy_file(program_path(), copy);
  const std::string run = copy + " --config " + conf,
                    nobody = "setpriv --reuid nobody --regid 65534 --clear-groups " + run;
  std::string commands;
  for (const std::string what :
       {"--once", "--once primary", "--once real-primary", "--status", "--history"}) {
    commands += nobody + " " + what + "; echo '" + what + "': $?; ";
  }
  const Ran ran = shell(
      "exec 2>&1; timeout -k 5 120 unshare -n sh -c " +
      shell_word("ip link set lo up; " + nobody + " --once; echo alone: $?; " + run + " 2>" + log +
                 " & daemon=$!; until curl -s -o /dev/null http://127.0.0.1:5999/state; do sleep "
                 "0.05; done; " +
                 commands + "kill $daemon; wait $daemon"));
  INFO(ran.output);
  CHECK(ran.output.starts_with("primgr: no daemon answers"));
  CHECK(ran.output.find("repmgr_conf: " + repmgr_conf + ": cannot read it: Permission denied") !=
        std::string::npos);
  CHECK(ran.output.find("alone: 78\n") != ran.output.npos);
  CHECK(ran.output.find("Down\n--once: 3\n") != ran.output.npos);
  CHECK(ran.output.find("Down\n--once primary: 3\n") != ran.output.npos);
  CHECK(ran.output.find("Down\n--once real-primary: 3\n") != ran.output.npos);
  CHECK(ran.output.find("--status: 2\n") != ran.output.npos);
  CHECK(ran.output.ends_with("--history: 0"));
}

TEST_CASE("an event notification of repmgrd makes a primgr of another user look at once" *
          doctest::test_suite("lab-long")) {
  if (!lab_possible("event notification")) return;
  const Lab lab(
      "--nodes 2 --no-haproxy --no-wait --primgr-user nobody --set 'refresh_interval = 15s'"
      " --set 'vote_lease = 50s' --set 'log_level = debug' --repmgr-set " +
      shell_word("event_notification_command = '%d/../primgr --config %d/primgr.conf --look'"));
  const auto told = [&] { return count(lab.log("n2"), "--look: "); };
  CHECK(lab.run("exec-node n2 ps -o user= -p " + lab.conf("n2", "primgr_pid")) == "nobody");
  // repmgrd's start is an event.
  CHECK(eventually(30, [&] { return told() > 0; }));
  CHECK(lab.answers("n2", 202, "/state", 60));
  // A promotion does not end connections to the database, so that nothing else makes it look.
  const std::size_t before = told();
  REQUIRE(lab.answers("n1", 200, "/state", 60));
  const double looks = lab.metric("n1", "primgr_refresh_seconds_count");
  REQUIRE(eventually(60, [&] { return lab.metric("n1", "primgr_refresh_seconds_count") > looks; }));
  lab.run("kill n1");
  // Its connections end: n1 does not wait for its next look, in 15 s.
  CHECK(lab.logs("n1", "state Down", 8));
  CHECK(eventually(60, [&] { return lab.ask("n2").status != 202; }));
  CHECK(eventually(30, [&] { return told() > before; }));
  INFO(lab.log("n2"));
  CHECK(lab.log("n2").find("cannot") == std::string::npos);
}

TEST_CASE("a state file that is in use, or not a regular file, is refused") {
  if (!lab_possible("state file")) return;
  const State_Folder folder;
  const std::string conf = folder.path("conf"), log = folder.path("log");
  const auto configure = [&](const std::string& state_file) {
    std::ofstream(conf) << "listen = 127.0.0.1:5999\nconninfo = host=/nonexistent\nnode_name = n1\n"
                        << "state_file = " << state_file << "\n";
  };
  configure(folder.path());
  const std::string run = program() + " --config " + conf;
  // In a network of its own, so that the port is free.
  const auto alone = [](const std::string& script) {
    return shell("exec 2>&1; timeout -k 5 120 unshare -n sh -c " +
                 shell_word("ip link set lo up; " + script));
  };
  const Ran two = alone(run + " 2>" + log + " & first=$!; until grep -q 'answers for' " + log +
                        "; do sleep 0.05; done; " + run + " --listen 127.0.0.1:6000; echo $?; " +
                        run + " --once; echo $?; " + run +
                        " --check-config >/dev/null; echo $?; kill $first; "
                        "wait $first; echo $?; echo $first");
  INFO(two.output);
  std::istringstream lines(two.output.substr(two.output.find("state_file: ")));
  std::string error, second, word, once, check, first, pid;
  std::getline(lines, error);
  lines >> second >> word >> once >> check >> first >> pid;
  CHECK(error ==
        "state_file: " + folder.path() + " is in use by another process (pid " + pid + ")");
  CHECK(second == "69");
  CHECK(word + once == "Down3");
  CHECK(check == "0");
  CHECK(first == "0");
  // After SIGKILL the next one gets the lock, and reads what was promised.
  const Ran killed = alone(run + " 2>" + log + " & until grep -q 'answers for' " + log +
                           "; do sleep 0.05; done; kill -9 $!; wait $!; " + run + " 2>" + log +
                           "2 & until grep -q 'answers for' " + log +
                           "2; do sleep 0.05; done; kill $!; cat " + log + "2");
  INFO(killed.output);
  CHECK(killed.output.find("answers for") != killed.output.npos);
  CHECK(killed.output.find("state_file") == killed.output.npos);

  const std::string device = folder.path("device"), fifo = folder.path("fifo");
  REQUIRE(mknod(device.c_str(), S_IFCHR | 0666, makedev(1, 3)) == 0);
  REQUIRE(mkfifo(fifo.c_str(), 0600) == 0);
  for (const std::string& path : {device, fifo, folder.folder}) {
    configure(path);
    for (const char* mode : {"", " --check-config"}) {
      const Ran ran = alone("timeout 20 " + run + mode);
      INFO(ran.output);
      CHECK(ran.status == 78);
      CHECK(ran.output.find("state_file: " + path + " is not a regular file: set a file") !=
            std::string::npos);
    }
  }
  CHECK(std::filesystem::is_character_file(device));
  CHECK(std::filesystem::is_fifo(fifo));
}

TEST_CASE("output that cannot be written is an error") {
  const std::string conf = "build/test-print.conf";
  std::ofstream(conf) << "node_name = n1\nlisten = 127.0.0.1:1\nconninfo = host=/nonexistent\n";
  for (const char* what : {"--help", "--version", "--check-config", "--once"}) {
    const Ran ran = shell(program() + " --config " + conf + " " + what + " 2>&1 >/dev/full");
    CAPTURE(what);
    CHECK(ran.status == 69);
    CHECK(ran.output == "primgr: cannot write to standard output: No space left on device");
  }
  std::filesystem::remove(conf);
}

TEST_CASE("SIGUSR1 and SIGHUP, which are for the daemon, do not end --once and --status") {
  // A database and a daemon that do not answer: the program waits until the connection is closed.
  const std::string conf = "build/test-signals.conf", binary = program_path();
  const auto ask = [&](const char* mode, int expected) {
    CAPTURE(mode);
    std::optional<Raw_Server> listener(std::in_place, nullptr, INADDR_LOOPBACK, 1);
    const std::string port = std::to_string(listener->port());
    std::ofstream(conf) << "listen = 127.0.0.1:" << port
                        << "\ndb_timeout = 1min\nconninfo = host=127.0.0.1 port=" << port << "\n";
    const pid_t pid = fork();
    if (pid == 0) {
      freopen("/dev/null", "w", stderr);
      freopen("/dev/null", "w", stdout);
      execl(binary.c_str(), "primgr", "--config", conf.c_str(), mode, nullptr);
      _exit(127);
    }
    pollfd ready{listener->fd(), POLLIN, 0};
    CHECK(::poll(&ready, 1, 20'000) == 1);
    const int asked = ::accept4(listener->fd(), nullptr, nullptr, SOCK_CLOEXEC);
    kill(pid, SIGUSR1);
    kill(pid, SIGHUP);
    listener.reset();
    ::close(asked);
    int status = 0;
    waitpid(pid, &status, 0);
    CAPTURE(status);
    REQUIRE(WIFEXITED(status));
    CHECK(WEXITSTATUS(status) == expected);
  };
  ask("--once", 3);
  ask("--status", 69);
  std::filesystem::remove(conf);
}

TEST_SUITE_END();
