// SIGHUP: what of the configuration changes while the daemon runs.

#include <doctest/doctest.h>
#include <sched.h>
#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <functional>
#include <new>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "base/error.hpp"
#include "base/file.hpp"
#include "cli/options.hpp"
#include "config/config.hpp"
#include "daemon/http/http.hpp"
#include "daemon/http/tls.hpp"
#include "tests/raw_server.hpp"
#include "tests/state_folder.hpp"
#include "tests/world.hpp"

using namespace primgr;

namespace {

Config parsed(const std::string& text) {
  Config config = parse_config("node_name = n1\n" + text, "f");
  config.file = "f";
  return config;
}

std::string printed(const std::vector<std::string>& words) {
  std::string text;
  for (const std::string& word : words) text += word + ";";
  return text;
}

// With a valid value of this key that is not the default.
Config changed(const Config_Key& key) {
  for (const char* value : {"2", "64", "/a", "a:1", "debug", "cluster", "host=a"}) {
    try {
      Config config;
      key.type.parse(config, value);
      if (key.type.print(config) != key.type.print({})) return config;
    } catch (const Input_Error&) {
      // The key has another type.
    }
  }
  return {};
}

// A Reload of a configuration that the test sets, and what it has logged.
struct Reloaded {
  explicit Reloaded(const std::string& started)
      : reload{
            parsed(started),
            [this] {
              if (!error.empty()) throw Input_Error(error);
              return read;
            },
            [this](const Config& config) {
              if (no_memory > 0 && no_memory-- == 1) throw std::bad_alloc();
              peer_port = config.peers.port;
              level = config.log_level;
            },
            [this](Log_Level at, const std::string& message) { log.emplace_back(at, message); }} {}
  // What it logs when it reads that.
  std::string on(const std::string& text) {
    read = parsed(text);
    return run();
  }
  std::string run(bool asked = true) {
    log.clear();
    reload.run(asked);
    std::string said;
    for (const auto& [told_at, message] : log) {
      said += log_level_names[static_cast<int>(told_at)] + std::string(": ") + message + "\n";
    }
    return said;
  }

  Config read;
  std::string error;
  int no_memory = 0;  // there is none when the keys are applied for that time
  int peer_port = 0;
  Log_Level level = Log_Level::info;
  std::vector<std::pair<Log_Level, std::string>> log;
  Reload reload;
};

}  // namespace

TEST_SUITE_BEGIN("reload");

TEST_CASE("what has changed: at once, or on a restart, by name and without what is secret") {
  const Config started = parsed("peer.n2 = a\npeer.n3 = b:1");
  const auto changes = [&](const std::string& text) {
    const Config_Changes found = compare(started, started, parsed(text));
    return printed(found.on_reload) + "/" + printed(found.on_restart);
  };
  CHECK(changes("peer.n3 = b:1\npeer.n2 = a\nlog_level = info") == "/");
  CHECK(changes("peer.n2 = a\npeer.n3 = b:2\npeer.n4 = [::1]:3") ==
        "peer.n3 = b:2;peer.n4 = [::1]:3;/");
  CHECK(changes("peer.n3 = b:1\nlog_level = debug\npeer_port = 1") ==
        "peer_port = 1;log_level = debug;peer.n2 is not set;/");
  CHECK(changes("peer.n2 = a\npeer.n3 = b:1\nlisten = [::]:1\nconsensus = cluster") ==
        "/listen;consensus;");
  // Each key is compared.
  for (const Config_Key& key : config_keys()) {
    if (!key.type.parse) continue;  // peer.<name>
    CAPTURE(key.name);
    const Config defaults, read = changed(key);
    const Config_Changes found = compare(defaults, defaults, read);
    const char* derived = key.name == std::string("check_delay") ? "switchover_delay;" : "";
    CHECK(printed(found.on_reload) + printed(found.on_restart) ==
          key.name + (key.on_reload ? " = " + key.type.print(read) : "") + ";" + derived);
  }
  const Config_Changes found = compare(parsed("conninfo = 'password=hush'"), started,
                                       parsed("peer.n2 = a\npeer.n3 = b:1\n"
                                              "conninfo = 'password=silent'"));
  CHECK(printed(found.on_reload) + "/" + printed(found.on_restart) == "/conninfo;");
}

TEST_CASE("a reload puts into force what it may, and names what takes a restart, each time") {
  Reloaded n1("");
  CHECK(n1.run(false).empty());
  CHECK(n1.on("") == "info: reload: nothing has changed\n");
  CHECK(n1.on("log_level = debug\npeer_port = 7") ==
        "info: reload: applied: peer_port = 7, log_level = debug\n");
  CHECK(n1.peer_port == 7);
  CHECK(n1.level == Log_Level::debug);
  for (int i = 0; i < 2; ++i) {
    CHECK(n1.on("log_level = debug\npeer_port = 7\nmax_clients = 128") ==
          "warning: reload: restart primgr to apply: max_clients\n");
  }
  CHECK(n1.on("log_level = debug\nlisten = *:1\nconninfo = host=x") ==
        "info: reload: applied: peer_port = 5999\n"
        "warning: reload: restart primgr to apply: conninfo, listen\n");
  // What was taken back needs no restart.
  CHECK(n1.on("log_level = debug") == "info: reload: nothing has changed\n");
}

TEST_CASE("a configuration that cannot be read changes nothing, and the log says why") {
  Reloaded n1("");
  CHECK(n1.on("peer_port = 7") == "info: reload: applied: peer_port = 7\n");
  n1.read = parsed("peer_port = 8\nlog_level = debug");
  n1.error = "f:3: unknown key \"frob\"";
  CHECK(n1.run().starts_with("error: reload: f:3: unknown key \"frob\" (primgr keeps"));
  n1.error.clear();
  // What is read where no file is named and there is none: the defaults.
  n1.read.file.clear();
  CHECK(n1.run().starts_with("error: reload: f: the file does not exist any more"));
  CHECK(n1.peer_port == 7);
  CHECK(n1.level == Log_Level::info);
  CHECK(n1.on("peer_port = 8") == "info: reload: applied: peer_port = 8\n");
}

TEST_CASE("a reload for which there was no memory comes again by itself") {
  Reloaded n1("");
  n1.read = parsed("peer_port = 7\nlog_level = debug");
  n1.no_memory = 1;
  CHECK_THROWS_AS(n1.run(), std::bad_alloc);
  CHECK(n1.run(false) == "info: reload: applied: peer_port = 7, log_level = debug\n");
  CHECK(n1.level == Log_Level::debug);
  CHECK(n1.run(false).empty());
}

TEST_CASE("the command line still counts first, and the environment makes no difference") {
  const State_Folder folder;
  Options options;
  options.config_file = folder.path("conf");
  options.listen = "127.0.0.1:7";
  options.log_level = "debug";
  setenv("RUNTIME_DIRECTORY", "/run/primgr", 1);
  setenv("STATE_DIRECTORY", "/var/lib/primgr", 1);
  const auto read = [&](const std::string& text) {
    std::ofstream(options.config_file) << text;
    return load_config(options);
  };
  const Config started = read("");
  const auto changes = [&](const std::string& text) {
    const Config_Changes found = compare(started, started, read(text));
    return printed(found.on_reload) + "/" + printed(found.on_restart);
  };
  CHECK(changes("") == "/");
  CHECK(changes("listen = 1.2.3.4:5\nlog_level = error\n") == "/");
  CHECK(changes("node_name = another\nstate_file = /x") == "/node_name;state_file;");
  std::ofstream(folder.path("repmgr.conf")) << "node_name = db1\n";
  CHECK(changes("repmgr_conf = " + folder.path("repmgr.conf")) == "/node_name;repmgr_conf;");
  unsetenv("RUNTIME_DIRECTORY");
  unsetenv("STATE_DIRECTORY");
}

TEST_CASE("the next question goes to the address of a peer that was changed, and others too") {
  const Raw_Server one(reply_with(http_ok("{\"n\":1}"))), two(reply_with(http_ok("{\"n\":2}")));
  Config config;
  config.peers.by_name["n2"] = {"127.0.0.1", one.port()};
  config.peers.port = two.port();
  const Stderr_Log log(Log_Level::none);
  const Tls tls(config.tls, log);
  const auto client = make_http_client(config.peers, tls);
  Node peer = make_node(2, "n2");
  peer.host = "127.0.0.1";
  const auto ask = [&] {
    std::atomic<bool> done = false;
    Http_Reply reply;
    client->get(peer, "/primary", 20s, [&](Http_Reply r) {
      reply = std::move(r);
      done = true;
    });
    CHECK(eventually(60, [&] { return done.load(); }));
    return reply.body;
  };
  CHECK(ask() == "{\"n\":1}");
  config.peers.by_name.clear();  // the client has its own
  CHECK(ask() == "{\"n\":1}");
  client->use_addresses(config.peers);
  CHECK(ask() == "{\"n\":2}");
  config.peers.port = one.port();
  client->use_addresses(config.peers);
  CHECK(ask() == "{\"n\":1}");
  config.peers.by_name["N2"] = {"127.0.0.1", two.port()};
  client->use_addresses(config.peers);
  CHECK(ask() == "{\"n\":2}");
}

TEST_SUITE_END();

TEST_SUITE_BEGIN("lab");

namespace {

// The program as a daemon without a database, run by nobody in a network of its own.
struct Running_Daemon {
  Running_Daemon() {
    std::filesystem::permissions(folder.folder, std::filesystem::perms(0755));
    std::filesystem::copy_file(program_path(), program);
    std::ofstream(log).flush();
    configure("");
    pid = fork();
    if (pid == 0) {
      unshare(CLONE_NEWNET);  // the port may be in use here
      std::system("ip link set lo up");
      if (!freopen(log.c_str(), "a", stderr)) _exit(127);
      execlp("setpriv", "setpriv", "--reuid", "65534", "--regid", "65534", "--clear-groups",
             program.c_str(), "--config", conf.c_str(), nullptr);
      _exit(127);
    }
  }
  ~Running_Daemon() {
    kill(pid, SIGTERM);
    int status = 0;
    waitpid(pid, &status, 0);
    CHECK(WIFEXITED(status));
    CHECK(WEXITSTATUS(status) == 0);
  }
  void configure(const std::string& more) const {
    std::ofstream(conf) << "node_name = n1\nconninfo = host=/nonexistent\n"
                        << (more.find("listen") == more.npos ? "listen = 127.0.0.1:5999\n" : "")
                        << more;
  }
  // A new line of the log has that.
  void wait_for(const std::string& text) {
    std::string all;
    const bool came =
        eventually(20, [&] { return (all = read_file(log)).find(text, seen) != all.npos; });
    CAPTURE(text);
    INFO(all);
    REQUIRE(came);
    seen = all.find(text, seen) + text.size();
  }
  void reload(const std::string& expected) {
    kill(pid, SIGHUP);
    wait_for(expected);
  }
  // What systemd does at a reload: each ExecReload of the unit, until one fails. Its exit status.
  int systemctl_reload() const {
    std::string script = "set -e; MAINPID=" + std::to_string(pid) + "; ";
    std::istringstream unit(read_file("deploy/primgr.service"));
    for (std::string line; std::getline(unit, line);) {
      const std::string key = "ExecReload=", path = "/usr/local/bin/primgr";
      if (!line.starts_with(key)) continue;
      line.erase(0, key.size());
      if (line.starts_with(path)) line.replace(0, path.size(), program + " --config " + conf);
      script += line + "; ";
    }
    return shell("(" + script + ") >/dev/null 2>&1").status;
  }
  // Whether it logs at `debug`: each request is.
  bool logs_requests() const {
    const std::size_t before = read_file(log).size();
    const Ran ran = shell("nsenter --net=/proc/" + std::to_string(pid) +
                          "/ns/net curl -s --max-time 20 http://127.0.0.1:5999/state");
    CHECK(ran.output == R"({"state":"Down"})");
    return read_file(log).find("GET /state 503", before) != std::string::npos;
  }

  const State_Folder folder;
  const std::string log = folder.path("log"), conf = folder.path("conf"),
                    program = folder.path("primgr");
  pid_t pid = -1;
  std::size_t seen = 0;
};

}  // namespace

TEST_CASE("SIGHUP reads the configuration again; a bad one changes nothing") {
  if (!lab_possible("SIGHUP")) return;
  Running_Daemon n1;
  n1.wait_for("answers for node \"n1\" on 127.0.0.1:5999");
  CHECK_FALSE(n1.logs_requests());
  n1.reload("info: reload: nothing has changed");
  n1.configure("log_level = debug\npeer.n2 = 10.0.0.2\n");
  n1.reload("info: reload: applied: log_level = debug, peer.n2 = 10.0.0.2");
  CHECK(n1.logs_requests());
  n1.configure("log_level = debug\nlisten = 127.0.0.1:6000\nvote_lease = 5s\n");
  n1.reload("info: reload: applied: peer.n2 is not set");
  n1.wait_for("warning: reload: restart primgr to apply: listen, vote_lease");
  CHECK(n1.logs_requests());  // where it listened before

  // log_level would be info.
  n1.configure("\nfrob = 1\n");
  CHECK(n1.systemctl_reload() == 78);  // and no signal is sent
  CHECK(read_file(n1.log).find("frob") == std::string::npos);
  n1.reload("error: reload: " + n1.conf +
            ":5: unknown key \"frob\"; primgr --example-config lists");
  std::filesystem::remove(n1.conf);
  n1.reload("error: reload: " + n1.conf + ": cannot read it: No such file or directory");
  n1.configure("");
  std::filesystem::permissions(n1.conf, std::filesystem::perms::none);
  n1.reload("error: reload: " + n1.conf + ": cannot read it: Permission denied (primgr keeps");
  CHECK(n1.logs_requests());

  std::filesystem::permissions(n1.conf, std::filesystem::perms(0644));
  for (int i = 0; i < 20; ++i) kill(n1.pid, SIGHUP);
  n1.wait_for("info: reload: applied: log_level = info");
  CHECK(n1.systemctl_reload() == 0);
  n1.wait_for("info: reload: nothing has changed");
  CHECK_FALSE(n1.logs_requests());
}

TEST_SUITE_END();
