// Each kind of action is applied: to a temporary directory, to stand-ins for the system's programs,
// and to a server that records what it is sent.

#include <doctest/doctest.h>
#include <poll.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <mutex>
#include <thread>

#include "base/file.hpp"
#include "ops/host/actions/apply.hpp"
#include "tests/fake_postgres.hpp"
#include "tests/state_folder.hpp"
#include "tests/support.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("setup");

namespace {

// A directory in which actions are applied. Its programs come first in the PATH.
class Workplace : public State_Folder {
 public:
  Workplace() { setenv("PATH", (folder + ":" + old_path_).c_str(), 1); }
  ~Workplace() { setenv("PATH", old_path_.c_str(), 1); }
  Workplace(const Workplace&) = delete;
  Workplace& operator=(const Workplace&) = delete;

  // Returns the error; empty: it succeeded.
  std::string apply(const ops::Operation& operation) const try {
    ops::apply_action({"", user, operation}, {}, ops::Follow_Up_Log("", path("log")));
    return {};
  } catch (const std::runtime_error& error) {
    return error.what();
  }
  bool needs(const ops::Operation& operation) const {
    return ops::is_needed(operation, ops::inspect_file(user, ops::summarize(operation).file));
  }
  void add_program(const std::string& name, const std::string& script) const {
    std::ofstream(path(name)) << "#!/bin/sh\n" << script << "\n";
    std::filesystem::permissions(path(name), std::filesystem::perms(0755));
  }

  const ops::User user = ops::user_with_id(geteuid());

 private:
  const std::string old_path_ = getenv("PATH");
};

// Serves one client at a time, and answers every statement with one value.
class Recording_Server {
 public:
  explicit Recording_Server(std::string value) : value_(std::move(value)) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    directory_.path(".s.PGSQL.5432").copy(address.sun_path, sizeof address.sun_path - 1);
    REQUIRE(bind(listener_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) == 0);
    REQUIRE(listen(listener_.get(), 4) == 0);
    thread_ = std::jthread([this](const std::stop_token& stop) { accept_clients(stop); });
  }

  ops::Login login() const {
    return {ops::user_with_id(geteuid()), {{"host", directory_.folder}, {"user", "u"}}};
  }
  // All that the clients have sent, including their start-up parameters.
  std::string received() const {
    const std::scoped_lock lock(mutex_);
    return received_;
  }

 private:
  void accept_clients(const std::stop_token& stop) {
    while (!stop.stop_requested()) {
      pollfd waiting{listener_.get(), POLLIN, 0};
      if (poll(&waiting, 1, 10) == 1) serve(Descriptor(accept(listener_.get(), nullptr, nullptr)));
    }
  }

  // Shorter than `size` if the client has gone.
  static std::string receive(const Descriptor& client, std::size_t size) {
    std::string bytes(size, '\0');
    const ssize_t got = size == 0 ? 0 : recv(client.get(), bytes.data(), size, MSG_WAITALL);
    return bytes.substr(0, got < 0 ? 0 : static_cast<std::size_t>(got));
  }

  // Reads the rest of a message, from its length on.
  void record_body(const Descriptor& client) {
    std::size_t length = 0;
    for (const char byte : receive(client, 4))
      length = length << 8 | static_cast<unsigned char>(byte);
    const std::string body = receive(client, length < 4 ? 0 : length - 4);
    const std::scoped_lock lock(mutex_);
    received_ += body;
  }

  void serve(const Descriptor& client) {
    const auto reply = [&](const std::string& bytes) {
      send(client.get(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
    };
    record_body(client);
    reply(pg_message('R', big_endian(0, 4)) + pg_ready());
    for (std::string type; !(type = receive(client, 1)).empty();) {
      record_body(client);
      if (type == "P") reply(pg_message('1', ""));
      if (type == "B") reply(pg_message('2', ""));
      if (type == "Q" || type == "S") reply(pg_table(1, {{value_}}));
    }
  }

  const State_Folder directory_;
  const std::string value_;
  const Descriptor listener_{socket(AF_UNIX, SOCK_STREAM, 0)};
  mutable std::mutex mutex_;
  std::string received_;
  std::jthread thread_;
};

}  // namespace

TEST_CASE("each edit of a file is needed until it is applied, and keeps the file's mode") {
  const Workplace place;
  const std::string path = place.path("file");
  std::ofstream(path) << "a = 1 # one\nb = 2";
  std::filesystem::permissions(path, std::filesystem::perms(0640));
  const std::pair<ops::Operation, std::string> steps[] = {
      {ops::Set_Keys{path, ops::Syntax::repmgr, {{"a", "x"}, {"c", "3"}}},
       "a = 'x' # one\nb = 2\nc = 3\n"},
      {ops::Remove_Key{path, ops::Syntax::repmgr, "a"}, "b = 2\nc = 3\n"},
      {ops::Add_Peer_Rule{path, "my db", "primgr"}, "local \"my db\" primgr peer\nb = 2\nc = 3\n"},
      {ops::Remove_Peer_Rule{path, "my db", "primgr"}, "b = 2\nc = 3\n"},
      {ops::Write_File{path, "new\n"}, "new\n"}};
  for (const auto& step : steps) {
    CAPTURE(step.second);
    CHECK(place.needs(step.first));
    CHECK(place.apply(step.first) == "");
    CHECK(read_file(path) == step.second);
    CHECK_FALSE(place.needs(step.first));
    CHECK(std::filesystem::status(path).permissions() == std::filesystem::perms(0640));
  }
}

TEST_CASE("a link replaces a file, and removing a path does not follow a link") {
  const Workplace place;
  const std::string link = place.path("link"), target = place.path("target");
  std::filesystem::create_directory(target);
  std::ofstream(target + "/file") << "kept";
  std::ofstream(link) << "a copy";
  const ops::Operation steps[] = {ops::Make_Link{link, target}, ops::Remove_Path{link}};
  for (const ops::Operation& step : steps) {
    CHECK(place.needs(step));
    CHECK(place.apply(step) == "");
    CHECK_FALSE(place.needs(step));
  }
  CHECK(read_file(target + "/file") == "kept");
  CHECK(place.apply(ops::Remove_Path{target}) == "");
  CHECK_FALSE(std::filesystem::exists(target));
}

TEST_CASE("installing the program replaces a link instead of writing through it") {
  if (emulated("installing /proc/self/exe")) return;
  const Workplace place;
  const std::string installed = place.path("primgr"), packaged = place.path("packaged");
  std::ofstream(packaged) << "of the package";
  std::filesystem::create_symlink(packaged, installed);
  CHECK(place.apply(ops::Install_Program{installed, "this program"}) == "");
  CHECK(ops::have_same_contents("/proc/self/exe", installed));
  CHECK(std::filesystem::symlink_status(installed).permissions() == std::filesystem::perms(0755));
  CHECK(read_file(packaged) == "of the package");
}

TEST_CASE("a sudo rule is added only if visudo accepts the whole file") {
  const Workplace place;
  const std::string path = place.path("sudoers");
  const ops::Allow_Unit_Control allow{path, "postgres", "/bin/systemctl", "db"};
  place.add_program("visudo", "! grep broken \"$3\"");
  std::ofstream(path) << "broken\n";
  CHECK(count(place.apply(allow), "visudo refuses") == 1);
  CHECK(read_file(path) == "broken\n");
  std::filesystem::remove(path);
  CHECK(place.apply(allow) == "");
  CHECK(read_file(path).starts_with("postgres ALL = NOPASSWD: /bin/systemctl start db, "));
  CHECK(std::filesystem::status(path).permissions() == std::filesystem::perms(0440));
  CHECK_FALSE(std::filesystem::exists(path + ".primgr-check"));
}

TEST_CASE("systemctl gets the full name of a service or a timer") {
  const Workplace place;
  place.add_program("systemctl", "echo \"$@\" >>" + place.path("calls"));
  for (const char* unit : {"example@a.b", "example.timer", ""}) {
    CHECK(place.apply(ops::Control_Unit{{"show", "--all"}, unit}) == "");
  }
  CHECK(read_file(place.path("calls")) ==
        "show --all example@a.b.service\nshow --all example.timer\nshow --all\n");
}

TEST_CASE("a program gets its arguments unchanged, and its error shows no password") {
  const Workplace place;
  place.add_program("failing", "echo \"$1 password=$PGPASSWORD\"; exit 3");
  CHECK(place.apply(ops::Run_Program{{"failing", "a; $b"}, {{"PGPASSWORD", "secret"}}}) ==
        "failing: exit status 3: a; $b password=********");
  CHECK(count(place.apply(ops::Run_Program{{"no-such-program"}}), "there is no program") == 1);
}

TEST_CASE("a process is ended with SIGTERM, or else with SIGKILL") {
  int fatal_signal = 0;
  SUBCASE("it obeys") {
    fatal_signal = SIGTERM;
  }
  SUBCASE("it does not") {
    fatal_signal = SIGKILL;
  }
  const Workplace place;
  const pid_t child = fork();
  REQUIRE(child >= 0);
  if (child == 0) {
    if (fatal_signal == SIGKILL && signal(SIGTERM, SIG_IGN) == SIG_ERR) _exit(1);
    execlp("sleep", "sleep", "60", nullptr);
    _exit(1);
  }
  // Before that, the child has the signal handlers of the tests.
  CHECK(eventually(20, [&] {
    return ops::inspect_process(child).value_or(ops::Process_Info()).name == "sleep";
  }));
  CHECK(place.apply(ops::End_Process{child, 5s}) == "");
  int status = 0;
  REQUIRE(waitpid(child, &status, 0) == child);
  CHECK(WTERMSIG(status) == fatal_signal);
}

TEST_CASE("SQL runs after the search_path is fixed, and its parameters are not shown") {
  const Workplace place;
  const Recording_Server server("generated");
  const ops::Run_Sql run{{server.login(), "SELECT $1", {"secret"}}};
  CHECK(place.apply(run) == "");
  const std::string received = server.received();
  CHECK(count(received, "secret") == 1);
  CHECK(received.find("SET search_path = pg_catalog, pg_temp") < received.find("SELECT $1"));
  CHECK(ops::summarize(run).lines == ops::Strings{"SELECT $1"});

  CHECK(place.apply(ops::Run_Sql{{server.login(), "SELECT 1 \\gexec"}}) == "");
  CHECK(count(server.received(), "generated") == 1);
}

TEST_CASE("only a session for physical replication keeps the search_path of its conninfo") {
  const Workplace place;
  for (const std::string value : {"0", "off", "database", "", "true"}) {
    const Recording_Server server("");
    ops::Login login = server.login();
    login.conninfo["replication"] = value;
    CHECK(place.apply(ops::Run_Sql{{login, "SELECT 1"}}) == "");
    CHECK_MESSAGE(count(server.received(), "SET search_path") == (value == "true" ? 0 : 1), value);
  }
}

TEST_CASE("a value that is no secret is copied without a setting that needs a superuser") {
  const Workplace place;
  const Recording_Server server("slots");
  const ops::Query query{server.login(), "SELECT 1"};
  CHECK(place.apply(ops::Copy_Value{.from = query, .to = query, .is_secret = false}) == "");
  CHECK(count(server.received(), "log_parameter") == 0);
}

TEST_CASE("a copied value reaches the other server as a parameter that is not logged") {
  const Workplace place;
  const Recording_Server from("the key"), to("");
  const ops::Copy_Value copy{{from.login(), "SELECT key"}, {to.login(), "INSERT $1"}};
  CHECK(place.apply(copy) == "");
  CHECK(count(from.received(), "SELECT key") == 1);
  CHECK(count(to.received(), "the key") == 1);
  CHECK(count(to.received(), "log_parameter_max_length=0") == 1);
  CHECK(ops::summarize(copy).lines == ops::Strings{"SELECT key", "INSERT $1"});

  const Recording_Server untouched("");
  const ops::Login nowhere{place.user, {{"host", place.folder}, {"user", "u"}}};
  CHECK(place.apply(ops::Copy_Value{{nowhere, "SELECT key"}, {untouched.login(), "INSERT $1"}}) !=
        "");
  CHECK(untouched.received() == "");
}

TEST_CASE("the statements that copy a value are shown line by line") {
  const ops::Copy_Value copy{{{}, "\nSELECT key\nFROM keys"}, {{}, "INSERT\n  $1\n"}};
  CHECK(ops::summarize(copy).lines == ops::Strings{"SELECT key", "FROM keys", "INSERT", "  $1"});
}

TEST_CASE("ALTER SYSTEM runs the statement that the server has quoted") {
  const Workplace place;
  const Recording_Server server("the quoted statement");
  CHECK(place.apply(ops::Alter_System{server.login(), "/data", "wal_keep_size", "1GB"}) == "");
  for (const char* part : {"wal_keep_size", "1GB", "the quoted statement"}) {
    CHECK(count(server.received(), part) == 1);
  }
}

TEST_CASE("a wait ends when its query is true, or with its message") {
  const Workplace place;
  const Recording_Server ready("t"), not_ready("f");
  CHECK(place.apply(ops::Wait_For_Sql{{ready.login(), "SELECT a"}, 20s, "late"}) == "");
  CHECK(place.apply(ops::Wait_For_Sql{{not_ready.login(), "SELECT a"}, 100ms, "late"}) == "late");
}

TEST_SUITE_END();
