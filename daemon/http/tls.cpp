#include "daemon/http/tls.hpp"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/format.hpp"

namespace primgr {

namespace {

// A node answers requests, and sends its own to the voters.
constexpr int certificate_purposes[] = {X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT};

// Throws Input_Error with OpenSSL's reason.
[[noreturn]] void throw_tls_error(const std::string& what) {
  char reason[256];
  ERR_error_string_n(ERR_peek_last_error(), reason, sizeof reason);
  ERR_clear_error();
  throw Input_Error(what + ": " + reason);
}

std::shared_ptr<BIO> bio_of(const std::string& text) {
  return {BIO_new_mem_buf(text.data(), static_cast<int>(text.size())), BIO_free};
}

// Without this callback, OpenSSL would ask for a key's passphrase on the terminal.
constexpr auto no_passphrase = [](char*, int, int, void*) { return -1; };

// All certificates of a PEM file. Throws Input_Error if there is none, or if one is damaged.
std::vector<std::shared_ptr<X509>> read_certificates(const std::string& key,
                                                     const std::string& path) {
  const std::string text = with_context(key + ": ", [&] { return read_file(path); });
  const auto bio = bio_of(text);
  std::vector<std::shared_ptr<X509>> found;
  while (X509* cert = PEM_read_bio_X509_AUX(bio.get(), nullptr, no_passphrase, nullptr)) {
    found.emplace_back(cert, X509_free);
  }
  if (found.empty() || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE) {
    throw_tls_error(formatted("{}: cannot read {} from {}", key,
                              found.empty() ? "a certificate" : "all certificates", path));
  }
  ERR_clear_error();
  return found;
}

}  // namespace

Tls::Tls(Tls_Files files, const Stderr_Log& log) : files_(std::move(files)), log_(log) {
  if (!enabled()) return;
  loaded_ = stamps();
  context_ = load();
  log_if_rejected(context_.get());
}

std::shared_ptr<SSL_CTX> Tls::context() const {
  const Mutex_Lock lock(mutex_);
  return context_;
}

void Tls::configure_client(SSL_CTX* client, const std::string& host) const {
  const auto in_use = context();
  SSL_CTX* from = in_use.get();
  verify_error = X509_V_OK;
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(from, &chain);
  if (!SSL_CTX_set_min_proto_version(client, TLS1_2_VERSION) ||
      !SSL_CTX_use_certificate(client, SSL_CTX_get0_certificate(from)) ||
      !SSL_CTX_set1_chain(client, chain) ||
      !SSL_CTX_use_PrivateKey(client, SSL_CTX_get0_privatekey(from))) {
    throw_tls_error("tls");
  }
  if (!verifies()) return;
  SSL_CTX_set1_cert_store(client, SSL_CTX_get_cert_store(from));
  SSL_CTX_set_verify(client, SSL_VERIFY_PEER, [](int ok, X509_STORE_CTX* chain_of) {
    if (!ok) verify_error = X509_STORE_CTX_get_error(chain_of);
    return ok;
  });
  X509_VERIFY_PARAM* expected = SSL_CTX_get0_param(client);
  if (!host.empty() && !X509_VERIFY_PARAM_set1_ip_asc(expected, host.c_str()) &&
      !X509_VERIFY_PARAM_set1_host(expected, host.data(), host.size())) {
    throw_tls_error("tls");
  }
}

void Tls::reload(bool force, const std::vector<std::string>& hosts) {
  if (!enabled()) return;
  const Stamps now = stamps();
  const bool moved =
      !lost_host_.empty() && !hosts.empty() && !std::ranges::contains(hosts, lost_host_);
  if (force || moved || now != loaded_) {
    loaded_ = now;
    try {
      const auto loaded = load();
      // A certificate that peers would reject does not replace one that they accept.
      for (const int purpose : certificate_purposes) {
        const std::string why = why_rejected(loaded.get(), purpose);
        if (!why.empty() && why_rejected(context().get(), purpose).empty()) throw Input_Error(why);
      }
      const bool valid = why_rejected(context().get(), X509_PURPOSE_SSL_SERVER).empty();
      lost_host_ = valid ? lost_host(loaded.get(), hosts) : "";
      if (!lost_host_.empty()) {
        throw Input_Error("tls_cert: " + files_.cert + " is not for " + lost_host_ +
                          ", where other nodes reach this one: add that to its subjectAltName");
      }
      log_(Log_Level::info, "tls: reloaded " + files_.cert);
      log_if_rejected(loaded.get());
      expiry_logged_at_ = {};
      const Mutex_Lock lock(mutex_);
      context_ = loaded;
    } catch (const Input_Error& error) {
      log_(Log_Level::error, std::string(error.what()) + ": primgr keeps the previous certificate");
    }
  }
  warn_of_expiry();
}

std::optional<double> Tls::expiry() const {
  const auto in_use = context();
  const X509* cert = in_use ? SSL_CTX_get0_certificate(in_use.get()) : nullptr;
  tm utc{};
  if (!cert || !ASN1_TIME_to_tm(X509_get0_notAfter(cert), &utc)) return std::nullopt;
  return static_cast<double>(timegm(&utc));
}

void Tls::warn_of_expiry() {
  const auto now = std::chrono::steady_clock::now();
  const auto expires = expiry();
  if (!expires || (expiry_logged_at_ && now < *expiry_logged_at_ + 24h)) return;
  expiry_logged_at_ = now;
  const double days = (*expires - static_cast<double>(time(nullptr))) / (24 * 60 * 60);
  if (days < 0) {
    log_(Log_Level::error, "tls_cert: " + files_.cert + " has expired: replace it");
  } else if (days < 30) {
    log_(Log_Level::warning, "tls_cert: " + files_.cert + " expires in " +
                                 std::to_string(static_cast<int>(days)) + " days: replace it");
  }
}

void Tls::log_rejected_client(long result, const std::string& address) const {
  if (result == X509_V_OK) return;
  {
    const auto now = std::chrono::steady_clock::now();
    const Mutex_Lock lock(mutex_);
    Deadline& next = next_rejection_log_[result];
    if (now < next) return;
    next = now + 1min;
  }
  log_(Log_Level::warning, "tls: rejected the client certificate of " + address + " (" +
                               X509_verify_cert_error_string(result) +
                               "): if that is a load balancer or a node, renew its certificate");
}

Tls::Stamps Tls::stamps() const {
  Stamps stamps;
  for (const std::string& path : {files_.cert, files_.key, files_.ca}) {
    struct stat file {};  // zero if there is no such file
    stat(path.c_str(), &file);
    stamps.push_back({file.st_ctim.tv_sec, file.st_ctim.tv_nsec,
                      static_cast<std::int64_t>(file.st_ino), file.st_size});
  }
  return stamps;
}

std::string Tls::why_rejected(SSL_CTX* of, int purpose) const {
  X509* cert = SSL_CTX_get0_certificate(of);
  if (!verifies()) {
    const bool expired = X509_cmp_current_time(X509_get0_notAfter(cert)) < 0;
    return expired ? "tls_cert: " + files_.cert + " has expired" : "";
  }
  STACK_OF(X509)* chain = nullptr;
  SSL_CTX_get0_chain_certs(of, &chain);
  const std::shared_ptr<X509_STORE_CTX> check(X509_STORE_CTX_new(), X509_STORE_CTX_free);
  if (!check || !X509_STORE_CTX_init(check.get(), SSL_CTX_get_cert_store(of), cert, chain) ||
      !X509_STORE_CTX_set_purpose(check.get(), purpose)) {
    return {};
  }
  if (X509_verify_cert(check.get()) == 1) return {};
  const int error = X509_STORE_CTX_get_error(check.get());
  const char* const hint =
      error == X509_V_ERR_INVALID_PURPOSE ? "; it must allow both serverAuth and clientAuth" : "";
  return formatted("tls_cert: tls_ca does not verify {} ({}{})", files_.cert,
                   X509_verify_cert_error_string(error), hint);
}

void Tls::log_if_rejected(SSL_CTX* of) const {
  for (const int purpose : certificate_purposes) {
    const std::string why = why_rejected(of, purpose);
    if (!why.empty()) return log_(Log_Level::error, why + ": other nodes will reject it");
  }
}

std::string Tls::lost_host(SSL_CTX* next, const std::vector<std::string>& hosts) const {
  const auto is_for = [](SSL_CTX* of, const std::string& host) {
    X509* cert = SSL_CTX_get0_certificate(of);
    return X509_check_ip_asc(cert, host.c_str(), 0) == 1 ||
           X509_check_host(cert, host.data(), host.size(), 0, nullptr) == 1;
  };
  const auto used = context();
  for (const std::string& host : hosts) {
    if (verifies() && is_for(used.get(), host) && !is_for(next, host)) return host;
  }
  return {};
}

std::shared_ptr<SSL_CTX> Tls::load() const {
  ERR_clear_error();
  const std::shared_ptr<SSL_CTX> context(SSL_CTX_new(TLS_server_method()), SSL_CTX_free);
  SSL_CTX* c = context.get();
  if (!c || !SSL_CTX_set_min_proto_version(c, TLS1_2_VERSION)) throw_tls_error("tls");
  SSL_CTX_set_mode(c, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE);
  SSL_CTX_set_options(c, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_TICKET);
  SSL_CTX_set_session_cache_mode(c, SSL_SESS_CACHE_OFF);
  const auto certs = read_certificates("tls_cert", files_.cert);
  bool used = SSL_CTX_use_certificate(c, certs[0].get()) == 1;
  for (std::size_t i = 1; i < certs.size(); ++i) {
    used = used && SSL_CTX_add1_chain_cert(c, certs[i].get()) == 1;
  }
  if (!used) throw_tls_error("tls_cert: cannot use " + files_.cert);
  const std::string text = with_context("tls_key: ", [&] { return read_file(files_.key); });
  const std::shared_ptr<EVP_PKEY> key(
      PEM_read_bio_PrivateKey(bio_of(text).get(), nullptr, no_passphrase, nullptr), EVP_PKEY_free);
  if (!key) throw_tls_error("tls_key: cannot read a key without passphrase from " + files_.key);
  if (SSL_CTX_use_PrivateKey(c, key.get()) != 1 || SSL_CTX_check_private_key(c) != 1) {
    throw_tls_error("tls_key: " + files_.key + " is not the key of the certificate in " +
                    files_.cert);
  }
  if (!verifies()) return context;
  for (const auto& ca : read_certificates("tls_ca", files_.ca)) {
    if (!X509_STORE_add_cert(SSL_CTX_get_cert_store(c), ca.get()) ||
        !SSL_CTX_add_client_CA(c, ca.get())) {
      throw_tls_error("tls_ca: cannot use " + files_.ca);
    }
  }
  SSL_CTX_set_verify(c, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
  return context;
}

}  // namespace primgr
