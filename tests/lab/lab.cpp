#include "tests/lab/lab.hpp"

#include <doctest/doctest.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <iostream>
#include <nlohmann/json.hpp>
#include <sstream>
#include <stdexcept>

#include "base/file.hpp"
#include "base/text.hpp"
#include "tests/daemon/http_client.hpp"

In_Namespace::In_Namespace(const std::string& name)
    : home_(::open("/proc/thread-self/ns/net", O_RDONLY)) {
  const int there = ::open(("/run/netns/" + name).c_str(), O_RDONLY);
  if (there < 0 || setns(there, CLONE_NEWNET) != 0)
    throw std::runtime_error("no namespace " + name);
  ::close(there);
}

In_Namespace::~In_Namespace() {
  setns(home_, CLONE_NEWNET);
  ::close(home_);
}

namespace {

std::string lab_name() {
  return "check-" + std::to_string(getpid());
}

// Has the lab of this process brought down when the process has ended, however it ended: a process
// of its own session waits for the end of a pipe that only this one holds open.
void start_janitor() {
  static const bool started = [] {
    int ends[2];
    REQUIRE(::pipe2(ends, O_CLOEXEC) == 0);
    const std::string script =
        "trap '' INT TERM HUP; cat >/dev/null; " + lab_variables() + " exec lab/lab down";
    const pid_t pid = fork();
    REQUIRE(pid >= 0);
    if (pid == 0) {
      ::setsid();
      ::dup2(ends[0], STDIN_FILENO);
      ::execl("/bin/sh", "sh", "-c", script.c_str(), nullptr);
      ::_exit(127);
    }
    ::close(ends[0]);
    return true;
  }();
  static_cast<void>(started);
}

}  // namespace

const std::string& lab_folder() {
  static const std::string folder = [] {
    constexpr unsigned long plenty = 4UL << 30;
    struct statvfs memory = {};
    const bool fits =
        statvfs("/dev/shm", &memory) == 0 && memory.f_bavail * memory.f_frsize > plenty;
    return (fits ? "/dev/shm/lab-" : "/tmp/primgr-lab-") + lab_name();
  }();
  return folder;
}

std::string lab_variables() {
  return "LAB=" + lab_name() + " LAB_DIR=" + lab_folder();
}

Lab::Lab(const std::string& options) : has_hosts_(options.contains("--hosts")) {
  // doctest's handler takes a mutex that the interrupted thread may hold. Then the test would never
  // end, nor its cluster.
  signal(SIGTERM, SIG_DFL);
  start_janitor();
  const Ran up = attempt("up " + options);
  INFO(up.output);
  REQUIRE(up.status == 0);
  hub_ = run("env | sed -n 's/^HUB_NS=//p'");
}

// Only the logs show a report: ThreadSanitizer lets the daemon go on, systemd restarts one that has
// ended, and repmgrd takes an abort for a veto. A host's journal is lost when it loses power.
Lab::~Lab() {
  if (!is_shipped()) {
    const std::string logs = has_hosts_ ? "for host in $(lab/lab nodes); do lab/lab on $host root "
                                          "'journalctl; cat /var/log/*/repmgrd.log'; done"
                                        : "cat $LAB_DIR/*/primgr.log $LAB_DIR/*/repmgrd.log";
    const std::string search = " 2>&1 | grep -aE -A 40 'Sanitizer|runtime error'";
    const std::string reports = shell("export " + lab_variables() + "; " + logs + search).output;
    CHECK_MESSAGE(reports.empty(), reports);
  }
  attempt("down");
}

Ran Lab::attempt(const std::string& verb) const {
  return call(verb, "2>&1");
}

Ran Lab::call(const std::string& verb, const std::string& redirection) const {
  const auto start = Steady::now();
  Ran ran =
      shell("export " + lab_variables() + "; { lab/lab " + verb + "; } </dev/null " + redirection);
  // Not by MESSAGE: that would wait for itself when doctest calls this for the text of an INFO.
  if (seconds_since(start) > 5)
    std::cout << "  lab/lab " << verb << " took " << seconds_since(start) << " s" << std::endl;
  return ran;
}

std::string Lab::run(const std::string& verb) const {
  // What a program complains of is not part of its answer.
  static std::atomic<int> calls = 0;
  const std::string errors = "/tmp/primgr-" + lab_name() + "-" + std::to_string(++calls);
  const Ran ran = call(verb, "2>" + errors);
  const std::string complaints = primgr::read_file(errors);
  ::unlink(errors.c_str());
  INFO("lab/lab " << verb << "\n" << ran.output << "\n" << complaints);
  REQUIRE(ran.status == 0);
  return ran.output;
}

std::string Lab::sql(const std::string& node, const std::string& statement) const {
  return run("psql " + node + " -qAtc " + shell_word(statement));
}

std::string Lab::primgr_command(const std::string& node) const {
  return lab_folder() + "/primgr --config " + conf(node, "primgr_conf");
}

Ran Lab::run_primgr(const std::string& node, const std::string& arguments) const {
  return attempt("exec-node " + node + " " + primgr_command(node) + " " + arguments);
}

std::string Lab::conf(const std::string& node, const std::string& key) const {
  if (const auto known = conf_[node].find(key); known != conf_[node].end()) return known->second;
  std::map<std::string, std::string> all;
  std::istringstream lines(run("conf " + node));
  for (std::string line; std::getline(lines, line);) {
    const auto equals = line.find('=');
    all[line.substr(0, equals)] = line.substr(equals + 1);
  }
  REQUIRE(all.contains(key));
  const std::string value = all[key];
  std::erase_if(all, [](const auto& each) { return each.first.ends_with("_pid"); });
  conf_[node] = std::move(all);
  return value;
}

Answer Lab::ask(const std::string& node, const std::string& path) const {
  return ask_at(address(node), path);
}

Answer Lab::ask_at(const std::string& address, const std::string& path) const {
  const In_Namespace there(hub_);
  Client client(address, 5999);
  const Response response = client.send("GET", path, "Connection: close\r\n");
  return {response.status, response.body};
}

primgr::Json Lab::node_document(const std::string& node) const {
  return primgr::parse_json(ask(node, "/node").body, 8);
}

bool Lab::answers(const std::string& node, int status, const std::string& path,
                  double seconds) const {
  const std::string at = address(node);
  Answer last;
  const bool came = eventually(seconds, [&] { return (last = ask_at(at, path)).status == status; });
  if (!came) MESSAGE(node, " ", path, ": ", last.status, " ", last.body, ", not ", status);
  return came;
}

bool Lab::holds_list(const std::string& node, std::size_t voters) const {
  using primgr::at;
  const std::string path = "/lists?node=" + node + "&site=" + conf(node, "site");
  return eventually(20, [&] {
    const primgr::Json held = primgr::parse_json(ask(node, path).body, 8);
    return at(at(held, "current"), "members").size() == voters && at(held, "pending").is_null();
  });
}

double Lab::metric(const std::string& node, const std::string& name) const {
  const std::string body = ask(node, "/metrics").body, line = "\n" + name + " ";
  const auto at = body.find(line);
  return at == body.npos ? -1 : std::stod(body.substr(at + line.size()));
}

std::string Lab::server(const std::string& port) const {
  // An error names the address of HAProxy.
  const Ran ran = call(port + " 'SELECT host(inet_server_addr())'", "2>/dev/null");
  for (const std::string& node : nodes()) {
    if (primgr::trimmed(ran.output) == address(node)) return node;
  }
  return {};
}

std::vector<std::string> Lab::nodes() const {
  if (nodes_.empty()) {
    std::istringstream names(run("nodes"));
    for (std::string name; names >> name;) nodes_.push_back(name);
  }
  return nodes_;
}

Watcher::Watcher(const Lab& lab, const std::string& node)
    : address_(lab.address(node)), thread_([this, &lab] {
        const In_Namespace there(lab.hub());
        Client client(address_, 5999);
        while (!ending_) {
          const int status = client.get("/state").status;
          {
            const std::lock_guard lock(mutex_);
            if (changes_.empty() || changes_.back().second != status) {
              changes_.emplace_back(Steady::now(), status);
            }
          }
          std::this_thread::sleep_for(5ms);
        }
      }) {}
Watcher::~Watcher() {
  ending_ = true;
  thread_.join();
  CHECK_MESSAGE(std::any_of(changes_.begin(), changes_.end(),
                            [](const auto& change) { return change.second != 0; }),
                address_, " never answered");
}

double Watcher::seen(int status, Steady::time_point start, double seconds) const {
  double after = -1;
  eventually(seconds, [&] {
    const std::lock_guard lock(mutex_);
    for (const auto& [when, what] : changes_) {
      if (what == status && when >= start) {
        after = std::chrono::duration<double>(when - start).count();
        return true;
      }
    }
    return false;
  });
  return after;
}

bool Watcher::ever(int status) const {
  const std::lock_guard lock(mutex_);
  return std::any_of(changes_.begin(), changes_.end(),
                     [&](const auto& change) { return change.second == status; });
}

void Lab::configure(const std::string& node, const std::string& file, const std::string& key,
                    const std::string& value) const {
  const std::string path = conf(node, file), line = key + " = " + shell_word(value);
  REQUIRE(
      shell("sed -i '/^" + key + " *=/d' " + path + " && echo " + shell_word(line) + " >>" + path)
          .status == 0);
}

std::string Lab::setting(const std::string& node, const std::string& file,
                         const std::string& key) const {
  const Ran ran = shell("sed -n 's/^" + key + " = //p' " + conf(node, file));
  return ran.output.substr(0, ran.output.find('\n'));
}

std::string Lab::log(const std::string& node) const {
  return primgr::read_file(conf(node, "primgr_log"));
}

bool Lab::logs(const std::string& node, const std::string& text, double seconds) const {
  const bool found = eventually(seconds, [&] { return log(node).find(text) != std::string::npos; });
  if (!found) MESSAGE("the log of ", node, " has no \"", text, "\":\n", log(node));
  return found;
}
