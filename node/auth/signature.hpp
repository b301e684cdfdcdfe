// The message authentication codes between nodes: HMAC-SHA-256, by OpenSSL. And plain digests, and
// random tokens. Thread-safe.

#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

namespace primgr {

// The code of a list of fields, in hexadecimal. Each field is signed with its length, so different
// lists never have the same input. Throws std::bad_alloc.
std::string sign(std::string_view key, std::initializer_list<std::string_view> fields);

// Compares two codes in a time that does not depend on where they differ.
bool signatures_equal(std::string_view a, std::string_view b);

// Identifies a key in messages and in output. The key cannot be derived from it.
std::string fingerprint(std::string_view key);

// The SHA-256 sum, in hexadecimal. Throws std::bad_alloc.
std::string sha256_sum(std::string_view bytes);

// 128 random bits, in hexadecimal; empty if the kernel has none available.
std::string random_token();

}  // namespace primgr
