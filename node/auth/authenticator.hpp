// Authenticates the messages between nodes with the cluster key. node/rules/key_policy.hpp decides
// which keys are accepted, and when unsigned messages are refused.
//
// A request and its response each carry one header field:
//
//     request     1 NONCE CHALLENGE KEY:CODE…
//     response    1 KEY:CODE NODE_ID CHALLENGE OLDEST_KEY
//
// KEY is a fingerprint, and `-` stands for no value. The code of a request covers its path, its
// decoded parameters, the nonce and the challenge. The code of a response covers the code of the
// request, the status, the body and the rest of the header field.
//
// - A response cannot be replayed, because the nonce of each request is random.
// - A response cannot be passed off as that of another node, because it contains the node_id.
// - A request that changes the receiver's state cannot be replayed. It must contain a challenge
//   that the receiving process issued within the last 10 s, by that process's own monotonic clock,
//   and the receiver remembers its nonce for that long. Each response contains a new challenge, so
//   a request is refused for its challenge only after a pause or a restart. It is then sent once
//   more.
//
// Nothing depends on addresses or on wall clocks. A request can still be delayed or dropped, which
// the rules of voting tolerate.

#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.hpp"
#include "base/mutex.hpp"
#include "node/peers/wire.hpp"
#include "node/rules/key_policy.hpp"
#include "node/rules/report.hpp"

namespace primgr {

inline constexpr const char* authentication_header = "X-Primgr-Auth";

// What a node saves, so that it still authenticates when it starts while its database is down.
struct Saved_Keys {
  std::vector<std::string> database;  // the keys in the schema primgr, the newest first
  std::string oldest_accepted = {};   // as in Key_Policy
  // The secrets of Key_Policy::accepted(), also those of the file and former ones. A file
  // that 2.3.0 has written has none.
  std::vector<std::string> accepted = {};

  bool operator==(const Saved_Keys&) const = default;
};

// A request, as it was received.
struct Peer_Request {
  std::string_view path;
  const Params& params;
  std::string_view header;  // the value of authentication_header; empty: there is none
  bool changes_state;       // it requests a vote, or releases a lease
};

// Without a key, all messages pass unchanged.
//
// Thread-safe. No callback runs while the mutex is held. The functions throw std::bad_alloc only.
class Authenticator {
 public:
  explicit Authenticator(Clock clock = boottime);

  // -- Keys. Those of cluster_key_file count as newer than those of the database.

  void use_file_keys(std::vector<std::string> keys);
  // A database without keys does not take away the keys that this node has: it may be that of a
  // witness which was initialized again.
  void use_database_keys(std::vector<std::string> keys);
  // Call it after use_file_keys().
  void restore(const Saved_Keys& saved);
  bool has_keys() const;

  // Applies the policy to the keys that the peers have shown, and logs what has changed. `own_id`:
  // the node_id of this node; 0: not known. `peers`: the other registered nodes; none: repmgr.nodes
  // has not been read. Returns what is to be saved, if that has changed since the last call.
  std::optional<Saved_Keys> review(int own_id, const std::optional<Voter_List>& peers,
                                   const Logger& log);
  Authentication status() const;

  // -- Messages.

  // Sends `GET target` to a peer by calling `send` with the value of the header field, twice at
  // most. Returns the response if it is to be believed. Otherwise the result has status 0 and says
  // why.
  using Send = std::function<Http_Reply(const std::string& header)>;
  Http_Reply request(const Node& peer, const std::string& target, const Send& send);

  // Returns the result of `respond`, signed if the request was. A request that changes the state is
  // refused without calling `respond`: with 403 if it needs a signature and has no valid one, and
  // with 401 if it is stale or a replay.
  Answer serve(const Peer_Request& request, const std::function<Answer()>& respond);

 private:
  struct Key {
    std::string id, secret;
  };
  struct Peer {
    std::string challenge;  // the last one that it issued
    std::string shown;      // the key of its last response; empty: that was not signed
    Reason why_unsigned = "has not responded yet";
    bool is_current = false;  // it has shown that key since the list of keys last changed
  };

  void update_policy() REQUIRES(mutex_);
  std::vector<Key> accepted_keys() const REQUIRES(mutex_);
  Http_Reply request_once(const Node& peer, const std::string& target, const Send& send);
  Http_Reply take_unsigned(const Node& peer, Http_Reply reply);
  std::string issue_challenge() REQUIRES(mutex_);
  // Whether the challenge is valid and the nonce is new. Remembers the nonce.
  bool is_fresh(const std::string& nonce, std::string_view challenge) REQUIRES(mutex_);

  const Clock clock_;
  const Time started_ = clock_();

  mutable Mutex mutex_;
  std::string process_ GUARDED_BY(mutex_);  // random, so no other process accepts its challenges
  std::vector<std::string> file_keys_ GUARDED_BY(mutex_);
  std::vector<std::string> database_keys_ GUARDED_BY(mutex_);
  std::map<std::string, std::string> secrets_ GUARDED_BY(mutex_);  // by fingerprint
  Key_Policy policy_ GUARDED_BY(mutex_);
  Key_Policy logged_ GUARDED_BY(mutex_);
  Saved_Keys saved_ GUARDED_BY(mutex_);
  int own_id_ GUARDED_BY(mutex_) = 0;
  std::map<int, std::string> registered_ GUARDED_BY(mutex_);  // the names of the peers, by node_id
  std::map<int, Peer> peers_ GUARDED_BY(mutex_);              // by node_id
  std::set<std::string> nonces_ GUARDED_BY(mutex_);
  std::deque<std::pair<Time, std::string>> nonces_by_age_ GUARDED_BY(mutex_);
};

}  // namespace primgr
