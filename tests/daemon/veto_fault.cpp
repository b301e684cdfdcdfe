// What the daemon finds that would keep the veto from judging.

#include "daemon/api/veto_fault.hpp"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>

#include "daemon/api/host_notes.hpp"
#include "tests/state_folder.hpp"

using namespace primgr;

TEST_SUITE_BEGIN("config");

namespace {

using std::filesystem::perms;

// The daemon was started with an empty primgr.conf, and repmgrd runs the veto as nobody.
struct Veto_Host {
  Veto_Host() {
    std::filesystem::permissions(folder.folder, perms(0755));
    running.file = repmgr.veto_config = write("primgr.conf", "");
    repmgr.user = "nobody";
    repmgr.automatic = repmgr.times.asks_primgr = true;
  }
  std::string write(const std::string& name, const std::string& text, int mode = 0644) const {
    std::ofstream(folder.path(name)) << text;
    std::filesystem::permissions(folder.path(name), perms(mode));
    return folder.path(name);
  }
  std::string cause() const { return find_veto_fault(running, repmgr).value_or({}).cause; }

  State_Folder folder;
  Config running;
  Conf_Notes repmgr;
};

}  // namespace

TEST_CASE("a primgr.conf that no longer parses is a fault on any node, and is not quoted") {
  Veto_Host host;
  REQUIRE(host.cause() == "");
  host.write("primgr.conf", "\nlog_level = secret\n");
  CHECK(host.cause() == "line 2 of " + host.running.file + " has an error");
  host.repmgr = {};
  CHECK(host.cause() == "line 2 of " + host.running.file + " has an error");
}

TEST_CASE("a daemon that listens elsewhere than the veto's primgr.conf says is a fault") {
  Veto_Host host;
  for (const char* reached : {"0.0.0.0", "::", "127.0.0.1", "localhost"}) {
    host.running.listen.host = reached;
    CHECK(host.cause() == "");
  }
  host.running.listen.host = "10.0.0.2";
  CHECK(host.cause() ==
        "the veto asks the daemon at 127.0.0.1:5999, but it listens at 10.0.0.2:5999");
  host.write("primgr.conf", "listen = 10.0.0.2:5999\n");
  CHECK(host.cause() == "");
  host.repmgr.veto_config = host.write("other.conf", "listen = 10.0.0.2:6000\n");
  CHECK(host.cause().contains("asks the daemon at 10.0.0.2:6000"));
  host.repmgr.automatic = false;
  CHECK(host.cause() == "");
}

TEST_CASE("a file that the veto needs and cannot read is a fault") {
  Veto_Host host;
  const std::string key = host.write("key", "", 0600), certificate = host.write("crt", "");
  const std::string tls = "tls_cert = " + certificate + "\ntls_key = " + key + "\n";
  host.write("primgr.conf", tls);
  CHECK(host.cause().contains("disagree about TLS"));
  host.running.tls.cert = certificate;
  CHECK(host.cause() == "");
  host.write("primgr.conf", tls + "tls_ca = " + certificate + "\n");
  CHECK(host.cause() == "the veto runs as nobody, who cannot read " + key);
  host.write("key", "");
  CHECK(host.cause() == "");
  std::filesystem::permissions(host.folder.folder, perms(0700));
  CHECK(host.cause() == "the veto runs as nobody, who cannot read " + host.running.file);
}

TEST_CASE("a repmgr.conf that the veto would not find is a fault") {
  Veto_Host host;
  host.repmgr.is_hidden_from_commands = true;
  CHECK(host.cause() == "the veto finds no repmgr.conf");
  host.write("primgr.conf", "repmgr_conf = " + host.write("repmgr.conf", "") + "\n");
  CHECK(host.cause() == "");
  host.repmgr = {};
  std::filesystem::remove(host.folder.path("repmgr.conf"));
  CHECK(host.cause() == "the veto finds no repmgr.conf");
}

TEST_CASE("no path that the server's owner chooses gets into a command for root") {
  Veto_Host host;
  for (const char* path : {"/x $(id)", "/tmp/missing.conf"}) {
    host.repmgr.veto_config = path;
    const Veto_Fault fault = find_veto_fault(host.running, host.repmgr).value_or({});
    CHECK(fault.remedy.starts_with("Run primgr --check-config with that file"));
    CHECK_FALSE(fault.cause.contains('$'));
  }
}

TEST_CASE("a line of repmgr.conf is the veto only while its program exists") {
  const Veto_Host host;
  const auto notes_with = [&](const std::string& program) {
    const Validation_Command veto{program + " --config /etc/b.conf", {.span = 30s}};
    const std::string path = host.write(
        "repmgr.conf", "node_name = n2\nfailover_validation_command = '" + veto.print() + "'\n");
    return parse_json(print_conf_notes(path, read_repmgr_conf(path)));
  };
  const Json notes = notes_with(host.write("primgr", ""));
  CHECK(at(notes, "asksPrimgr") == true);
  CHECK(at(notes, "maxLossSeconds") == 30);
  CHECK(at(notes, "vetoConfig") == "/etc/b.conf");
  CHECK(at(notes_with("/nonexistent/primgr"), "asksPrimgr") == false);
}

TEST_SUITE_END();
