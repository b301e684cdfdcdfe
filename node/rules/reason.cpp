#include "node/rules/reason.hpp"

#include <algorithm>
#include <iterator>

namespace primgr {

namespace {

struct Words {
  Cause cause;
  std::string_view name, text, check;
};
constexpr Words words[] = {
    {Cause::timed_out, "timedOut", "timed out", ""},
    {Cause::unreachable, "unreachable", "host unreachable", ""},
    {Cause::awaited, "awaited", "no answer yet", ""},
    {Cause::refused, "refused", "connection refused",
     "check that primgr is running there, and on that port"},
    {Cause::unresolved, "unresolved", "",
     "check the host name in repmgr.nodes, or in peer.NAME of primgr.conf"},
    {Cause::no_route, "noRoute", "this host cannot connect to it",
     "check the network and the routes of this host"},
    {Cause::no_tls, "noTls", "TLS handshake failed", "set tls_cert on all nodes or on none"},
    {Cause::certificate, "certificate", "its certificate is ",
     "compare its tls_cert with tls_ca and peer.NAME on this host"},
    {Cause::no_http, "noHttp", "no valid HTTP reply",
     "check that primgr listens on that port, and set tls_cert on all nodes or on none"},
    {Cause::another_node, "anotherNode", "another node answers at its address: ", ""},
    {Cause::guessed_name, "guessedName",
     "its primgr has found no repmgr.conf, and uses the host name ", ""},
    {Cause::guessed_port, "guessedPort", "it is asked on a guessed port (peer_port)", ""},
    {Cause::no_database, "noDatabase", "its PostgreSQL is down",
     "check that PostgreSQL is running there and accepts primgr's login"},
    {Cause::newer_timeline, "newerTimeline", "has voted for a Primary on the newer timeline ", ""},
    {Cause::lost_wal, "lostWal",
     "refuses its vote, because the candidate has lost WAL that a standby has received", ""},
    {Cause::overtaken, "overtaken",
     "refuses its vote, because another node has been Primary since the candidate's promotion", ""},
    {Cause::short_lease, "shortLease", "its vote_lease is too short for the check_delay of ", ""},
    {Cause::unknown_lease, "unknownLease",
     "has just started, and waits until any earlier lease has expired", ""},
    {Cause::unauthenticated, "unauthenticated", "does not authenticate itself",
     "check which program answers at its address, and any proxy between the nodes"},
    {Cause::no_key, "noKey", "has no cluster key",
     "give all nodes the same cluster_key_file; on a managed node without that setting, --setup "
     "fetches the key"},
    {Cause::wrong_key, "wrongKey", "has a different cluster key",
     "give all nodes the same cluster_key_file; without that setting, a managed witness gets the "
     "key from --setup, and a standby from --repair"},
    {Cause::bad_signature, "badSignature", "sent a response with an invalid signature",
     "check which program answers at its address, and any proxy between the nodes"},
    {Cause::key_required, "keyRequired", "requires a cluster key, which this node does not have",
     "give all nodes the same cluster_key_file; on a managed node without that setting, --setup "
     "fetches the key"},
    {Cause::older_key, "olderKey", "does not have the newest cluster key yet",
     "give all nodes the same cluster_key_file; without that setting, a standby gets the key by "
     "replication, and a managed witness from --setup"},
    {Cause::stopped, "stopped", "", ""},
    {Cause::other_socket, "otherSocket", "", ""},
    {Cause::starting, "starting", "", ""},
    {Cause::stopping, "stopping", "", ""},
    {Cause::wal_stalled, "walStalled", "", ""},
    {Cause::not_listening, "notListening", "", ""},
    {Cause::silent, "silent", "", ""},
    {Cause::login, "login", "", ""},
    {Cause::connections, "connections", "", ""},
    {Cause::missing, "missing", "", ""},
    {Cause::right, "right", "", ""},
    {Cause::locked, "locked", "", ""},
    {Cause::no_primary_row, "noPrimaryRow", "", ""},
    {Cause::awaits_promotion, "awaitsPromotion",
     "it has a quorum, but waits for the outcome of the promotion of ", ""},
    {Cause::superseded, "superseded", "it has a quorum, but a newer timeline has had the primary ",
     ""},
    {Cause::other_site, "otherSite",
     "it has a quorum, but waits while another site has the primary ", ""},
    {Cause::void_promotion, "voidPromotion",
     "it has a quorum, but its promotion is void, because another site has kept the primary ", ""},
};

Words words_of(Cause cause) {
  const auto found = std::ranges::find(words, cause, &Words::cause);
  return found == std::end(words) ? Words{cause, "", "", ""} : *found;
}

}  // namespace

std::string_view to_string(Cause cause) {
  return words_of(cause).name;
}

Cause parse_cause(std::string_view word) {
  const auto found = std::ranges::find(words, word, &Words::name);
  return found == std::end(words) ? Cause::other : found->cause;
}

Reason::Reason(Cause cause, std::string_view more)
    : std::string(words_of(cause).text), cause_(cause) {
  append(more);
}

std::string_view Reason::detail() const {
  return std::string_view(*this).substr(std::min(size(), words_of(cause_).text.size()));
}

bool is_silence(Cause cause) {
  return cause == Cause::timed_out || cause == Cause::unreachable || cause == Cause::awaited;
}

std::string_view what_to_check(Cause cause) {
  return words_of(cause).check;
}

std::string with_advice(const Reason& reason, const std::string& node) {
  const std::string check(what_to_check(reason.cause()));
  return reason + (check.empty() ? "" : ". " + node + ": " + check);
}

}  // namespace primgr
