// What happens when certificates expire or are renewed, and what the operator is told.

#include <doctest/doctest.h>
#include <fcntl.h>

#include <fstream>
#include <string>

#include "cli/client.hpp"
#include "cli/cluster_checks.hpp"
#include "tests/asker.hpp"
#include "tests/certificates.hpp"
#include "tests/served.hpp"
#include "tests/standard_error.hpp"

using namespace primgr;

namespace {

struct Renewal {
  // Replaces node.crt with a certificate for the same key.
  void renew(const std::string& purposes, int days = 9) const {
    certificates.sh("echo extendedKeyUsage = " + purposes + " >node.ext");
    certificates.sh(
        "openssl x509 -req -in node.csr -copy_extensions copy -extfile node.ext"
        " -CA ca.crt -CAkey ca.key -out node.crt -days " +
        std::to_string(days));
  }
  std::string logged() const { return read_file(log_file); }

  const Certificates certificates;
  Config config = certificates.config("node");
  const std::string log_file = certificates.folder + "/stderr";
  const Descriptor opened{open(log_file.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600)};
  const Standard_Error redirected{opened.get()};
  const Stderr_Log log{Log_Level::info};
  World world{World::named("n2")};
};

// Whether the files on disk replace those in use.
bool reloads(Tls& tls) {
  const auto in_use = tls.context();
  tls.reload(false);
  return tls.context() != in_use;
}

// What --check-cluster says about the certificates of that daemon's cluster.
checks::Findings check_certificates(const Served& served) {
  Config config = served.config;
  config.listen = {"127.0.0.1", served.port};
  const Cluster_Status cluster = fetch_cluster(config, cluster_request(config)).cluster.value();
  checks::Findings findings = checks::check_answers(cluster, cluster, true);
  std::erase_if(findings, [](const auto& finding) { return finding.check != "certificates"; });
  return findings;
}

}  // namespace

TEST_SUITE_BEGIN("tls");

TEST_CASE_FIXTURE(Renewal, "TLS: with tls_ca, a renewed certificate must serve both purposes") {
  Tls mutual(config.tls, log), one_way(certificates.config("node", false).tls, log);
  renew("clientAuth");
  CHECK_FALSE(reloads(mutual));
  renew("serverAuth");
  CHECK_FALSE(reloads(mutual));
  CHECK(reloads(one_way));
  CHECK(count(logged(), "both serverAuth and clientAuth): primgr keeps the previous") == 2);
  renew("serverAuth,clientAuth");
  CHECK(reloads(mutual));
}

TEST_CASE_FIXTURE(Renewal, "TLS: a daemon starts with one purpose, and does not lose that one") {
  renew("serverAuth");
  Tls tls(config.tls, log);
  renew("clientAuth");
  CHECK_FALSE(reloads(tls));
  renew("serverAuth", 0);
  CHECK_FALSE(reloads(tls));
  renew("serverAuth");
  CHECK(reloads(tls));
  CHECK(count(logged(), "clientAuth): other nodes will reject it") == 2);
}

TEST_CASE_FIXTURE(Renewal, "TLS: --check-config reports a missing purpose, and still succeeds") {
  renew("serverAuth");
  const std::string file = certificates.folder + "/primgr.conf";
  std::ofstream(file) << "node_name = n1\ntls_cert = " << config.tls.cert
                      << "\ntls_key = " << config.tls.key << "\ntls_ca = " << config.tls.ca << '\n';
  certificates.sh("chmod -R a+rX .");  // root checks as the daemon's user
  const Ran checked = shell(program() + " --check-config --config " + file + " 2>&1");
  CAPTURE(checked.output);
  CHECK(checked.status == 0);
  CHECK(count(checked.output, "both serverAuth and clientAuth") == 1);
}

TEST_CASE_FIXTURE(Renewal, "TLS: the files are read again after a change of their permissions") {
  Tls tls(config.tls, log);
  CHECK_FALSE(reloads(tls));
  certificates.sh("chmod g+r node.key");
  CHECK(reloads(tls));
}

TEST_CASE_FIXTURE(Renewal, "TLS: rejected clients are logged, but not each of their attempts") {
  certificates.sign("expired", "ca", "DNS:lb", 0);
  {
    Served served(world, config);
    served.log.set_level(Log_Level::warning);
    for (const std::string name : {"node", "stranger", "expired", "stranger", "expired"}) {
      Asker asker;
      asker.config = certificates.config(name);
      CHECK((asker.ask({"127.0.0.1", served.port}, 20s).status != 0) == (name == "node"));
    }
  }
  CHECK(count(logged(), "rejected the client certificate") == 2);
  CHECK(count(logged(), "client certificate of 127.0.0.1 (certificate has expired)") == 1);
}

TEST_CASE_FIXTURE(Renewal, "TLS: --check-cluster warns of an expiry as early as the alert") {
  CHECK(count(read_file("deploy/alerts.yml"), "expiry_timestamp_seconds - time() < 14 * 86400") ==
        1);
  const auto check_with_days = [&](int days) {
    renew("serverAuth", days);
    return check_certificates(Served(world, certificates.config("node", false))).at(0);
  };
  CHECK(check_with_days(15).level == checks::Level::ok);
  const checks::Finding soon = check_with_days(13);
  CHECK(soon.level == checks::Level::warning);
  CHECK(soon.text.starts_with("n2: the TLS certificate expires in 1"));
  CHECK(check_with_days(0).text.starts_with("n2: the TLS certificate has expired."));
  CHECK(check_certificates(Served(world)).empty());
}

TEST_CASE_FIXTURE(Renewal, "TLS: a command that is refused for lack of the key names that file") {
  const Served served(world, config);
  config.listen = {"127.0.0.1", served.port};
  config.tls.key += ".missing";
  const std::string expected = "cannot read " + config.tls.key;
  CHECK(count(fetch_cluster(config, cluster_request(config)).problem, expected) == 1);
  CHECK(count(ask_own_node(config, Tls(client_tls_files(config), log)).why, expected) == 1);
}

TEST_SUITE_END();
