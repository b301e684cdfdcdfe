// Why a node or a server gives no valid answer: a cause, by which the program decides, and a text
// for people. No decision reads the text: PostgreSQL writes it in the language of the server.
//
// Not thread-safe. They throw std::bad_alloc only.

#pragma once

#include <format>
#include <string>
#include <string_view>
#include <utility>

namespace primgr {

enum class Cause {
  none,   // there is no trouble
  other,  // the text says it
  // Another node. Nothing answers there:
  timed_out,
  unreachable,
  awaited,  // it was not waited for, since the result is certain without its answer
  // Something answers, or it was not asked:
  refused,
  unresolved,
  no_route,
  no_tls,
  certificate,
  no_http,
  another_node,
  guessed_name,    // the same, but that daemon has found no repmgr.conf, and uses its host name
  guessed_port,    // its answer comes from a port that may belong to another cluster
  no_database,     // it names no primary, and its state is Down
  newer_timeline,  // it has voted for a Primary on a newer timeline
  lost_wal,        // it knows that the candidate has lost WAL
  overtaken,       // it knows that the candidate's promotion is void
  short_lease,     // it votes for the candidate, but see is_lease_too_short()
  unknown_lease,   // it has just started, see Promise::silence()
  // It did not sign its response with an accepted cluster key:
  unauthenticated,  // it does not know the protocol
  no_key,
  wrong_key,
  bad_signature,
  key_required,  // it refused this node, which has no key
  older_key,     // it signed, but not with the newest key
  // The local server:
  stopped,         // nothing listens there
  other_socket,    // it listens on a socket that primgr cannot see, or does not expect
  starting,        // it starts or recovers (SQLSTATE 57P03)
  stopping,        // the same SQLSTATE, from a server that is known to have begun its shutdown
  wal_stalled,     // its WAL writes or syncs make no progress
  not_listening,   // it refuses connections at its registered address
  silent,          // it did not answer in db_timeout
  login,           // it does not let primgr's user in (class 28)
  connections,     // too many (53300)
  missing,         // the database, the schema or the table is not there
  right,           // primgr's user may not read it (42501)
  locked,          // (55P03)
  no_primary_row,  // repmgr.nodes has no active primary
  // This node:
  awaits_promotion,  // it has its quorum again, but waits for a node that is being promoted
  superseded,        // it has a quorum, but another node has been Primary on a newer timeline
  other_site,        // it has its first quorum, but waits while another site has a Primary
  void_promotion,    // that Primary has outlasted the wait
};

// The word for a cause in JSON; empty for `none` and `other`. The cause of a word; `other`: there
// is none, as from another version.
std::string_view to_string(Cause cause);
Cause parse_cause(std::string_view word);

class Reason : public std::string {
 public:
  Reason() = default;
  Reason(const char* text) : std::string(text), cause_(Cause::other) {}
  // Explicit, because the string may be the copy of a Reason, whose cause would be lost unnoticed.
  explicit Reason(std::string text) : Reason(std::move(text), Cause::other) {}
  Reason(std::string text, Cause cause) : std::string(std::move(text)), cause_(cause) {}
  // With the text for that cause, and `more` after it.
  Reason(Cause cause, std::string_view more = "");

  Cause cause() const { return empty() ? Cause::none : cause_; }
  // What follows the text for that cause, such as the name of the other node.
  std::string_view detail() const;

 private:
  Cause cause_ = Cause::none;
};

// Whether nothing answers there at all. Only such a node may be gone for good. A node that refuses
// the connection is running, and nothing is known of a node whose name does not resolve.
bool is_silence(Cause cause);

// What an operator should check there. Empty: there is no advice.
std::string_view what_to_check(Cause cause);
// The reason, and what to check on that node, if that is known.
std::string with_advice(const Reason& reason, const std::string& node);

}  // namespace primgr

// Without this, std::format would print a Reason as a range: ['n', 'o'].
template <>
struct std::formatter<primgr::Reason> : std::formatter<std::string_view> {};
