#include "node/auth/signature.hpp"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <sys/random.h>

#include <cstddef>
#include <new>

#include "base/text.hpp"

namespace primgr {

namespace {

// A context of its own does not load the host's openssl.cnf. That file can name providers which a
// static binary cannot load, and votes must not depend on it.
OSSL_LIB_CTX* library() {
  static OSSL_LIB_CTX* const context = [] {
    OSSL_LIB_CTX* const created = OSSL_LIB_CTX_new();
    return created ? created : throw std::bad_alloc();
  }();
  return context;
}

}  // namespace

std::string sign(std::string_view key, std::initializer_list<std::string_view> fields) {
  std::string input;
  for (const std::string_view field : fields) {
    input.append(std::to_string(field.size())).append(":").append(field);
  }
  unsigned char code[EVP_MAX_MD_SIZE];
  std::size_t size = 0;
  if (!EVP_Q_mac(library(), "HMAC", nullptr, "SHA256", nullptr, key.data(), key.size(),
                 reinterpret_cast<const unsigned char*>(input.data()), input.size(), code,
                 sizeof code, &size)) {
    throw std::bad_alloc();
  }
  return hexadecimal({reinterpret_cast<const char*>(code), size});
}

bool signatures_equal(std::string_view a, std::string_view b) {
  return a.size() == b.size() && CRYPTO_memcmp(a.data(), b.data(), a.size()) == 0;
}

std::string fingerprint(std::string_view key) {
  constexpr std::size_t digits = 12;
  return sign(key, {"fingerprint"}).substr(0, digits);
}

std::string sha256_sum(std::string_view bytes) {
  unsigned char sum[EVP_MAX_MD_SIZE];
  std::size_t size = 0;
  if (!EVP_Q_digest(library(), "SHA256", nullptr, bytes.data(), bytes.size(), sum, &size))
    throw std::bad_alloc();
  return hexadecimal({reinterpret_cast<const char*>(sum), size});
}

std::string random_token() {
  unsigned char bytes[16];
  if (getrandom(bytes, sizeof bytes, GRND_NONBLOCK) != sizeof bytes) return {};
  return hexadecimal({reinterpret_cast<const char*>(bytes), sizeof bytes});
}

}  // namespace primgr
