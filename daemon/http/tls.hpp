// TLS with one certificate, key and CA for both the server and the clients of this node.

#pragma once

#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/log.hpp"
#include "base/mutex.hpp"
#include "base/time.hpp"
#include "daemon/http/http.hpp"

namespace primgr {

// Certificate (with its chain), key and CA from the configuration. They are loaded, checked and
// replaced together. They are used for connections to this node and for requests to its peers. Only
// the constructor and reload() read files.
//
// Thread-safe, except reload() and warn_of_expiry(), which only one thread (main) may call. The
// mutex guards the pointer to the context in use. A connection keeps the context that it started
// with. A context is not changed once it is in use, so clients may share its contents.
class Tls {
 public:
  // Throws Input_Error if a file cannot be read, or if the key does not belong to the certificate.
  Tls(Tls_Files files, const Stderr_Log& log);

  bool enabled() const { return !files_.cert.empty(); }
  bool verifies() const { return !files_.ca.empty(); }

  // The context for new server connections; null: plain HTTP.
  std::shared_ptr<SSL_CTX> context() const;

  // Configures a client with the certificate in use. If there is a tls_ca, the client accepts a
  // server only if tls_ca signed its certificate, and only for `host` (empty: any host). Throws
  // Input_Error. REQUIRES: enabled().
  //
  // cpp-httplib's own verification is not used, because it would also trust the system's
  // authorities.
  void configure_client(SSL_CTX* client, const std::string& host) const;

  // Why this thread's last client rejected the certificate of its server. X509_V_OK: it did not. A
  // handshake runs in the thread of the client, so the variable is thread_local.
  static inline thread_local int verify_error = X509_V_OK;

  // Reads the files again if they have changed, or if `force`, and calls warn_of_expiry(). If the
  // files do not match each other, logs an error and keeps the ones in use: the files may be
  // replaced one after the other. `hosts`: where other nodes reach this one. A certificate that is
  // not for such a host does not replace one that is. Does not throw Input_Error.
  void reload(bool force, const std::vector<std::string>& hosts = {});

  // When the certificate in use expires, in seconds since the epoch. None without a certificate.
  std::optional<double> expiry() const;

  // Logs a warning once a day, starting 30 days before the certificate expires, and an error once a
  // day after that. Call it often.
  void warn_of_expiry();

  // Logs why the certificate of the client at `address` was rejected, at most once a minute for
  // each reason. `result` is that of SSL_get_verify_result(); X509_V_OK logs nothing.
  void log_rejected_client(long result, const std::string& address) const;

 private:
  // Status change time, inode and size of each file. They change if a file is replaced, or gets
  // another owner or mode.
  using Stamps = std::vector<std::array<std::int64_t, 4>>;
  Stamps stamps() const;

  // Why peers will reject the certificate for that X509_PURPOSE. Either it has expired, or tls_ca,
  // which the peers have too, did not sign it for that purpose. Empty: they will accept it.
  std::string why_rejected(SSL_CTX* of, int purpose) const;

  // Logs an error if peers will reject the certificate for any purpose.
  void log_if_rejected(SSL_CTX* of) const;

  // The first of `hosts` that the certificate in use is for, and the one of `next` is not; empty:
  // there is none.
  std::string lost_host(SSL_CTX* next, const std::vector<std::string>& hosts) const;

  std::shared_ptr<SSL_CTX> load() const;

  const Tls_Files files_;
  const Stderr_Log& log_;
  Stamps loaded_;  // of the files when they were loaded
  // the last lost_host(): the files are read again when it is none of the hosts any more
  std::string lost_host_;
  std::optional<std::chrono::steady_clock::time_point> expiry_logged_at_;
  mutable Mutex mutex_;
  std::shared_ptr<SSL_CTX> context_ GUARDED_BY(mutex_);
  // By the reason, so that the certificate of a stranger does not hide one that has expired.
  mutable std::map<long, Deadline> next_rejection_log_ GUARDED_BY(mutex_);
};

}  // namespace primgr
