#include "node/auth/authenticator.hpp"

#include <algorithm>
#include <cstdint>
#include <nlohmann/json.hpp>

#include "base/text.hpp"
#include "node/auth/signature.hpp"

namespace primgr {

namespace {

constexpr const char* protocol_version = "1";
constexpr const char* no_value = "-";
// The header field of a response that is not signed says why. That is not authenticated, and only
// chooses a message.
constexpr const char* has_no_key = "1 no-key";
constexpr const char* has_other_keys = "1 wrong-key";

constexpr Time challenge_lifetime = 10s;
constexpr int status_stale = 401, status_unauthenticated = 403;

// The HTTP library encodes a query in its own way, so the decoded parameters are signed.
std::string sign_request(std::string_view key, std::string_view path, const Params& params,
                         std::string_view nonce, std::string_view challenge) {
  std::string query;
  for (const auto& [name, value] : params) {
    query += url_encoded(name) + "=" + url_encoded(value) + "&";
  }
  return sign(key, {"request", path, query, nonce, challenge});
}

// `terms`: the header field after the code.
std::string sign_response(std::string_view key, std::string_view request_code, int status,
                          std::string_view body, std::string_view terms) {
  return sign(key, {"response", request_code, std::to_string(status), body, terms});
}

// The code in a word KEY:CODE; empty if the word is for another key.
std::string_view code_for(const std::string& key_id, std::string_view word) {
  return word.starts_with(key_id + ":") ? word.substr(key_id.size() + 1) : std::string_view();
}

std::string or_no_value(const std::string& text) {
  return text.empty() ? no_value : text;
}

Answer refusal(int status, const char* error) {
  return {status, dump({{"error", error}})};
}

// A response that must not be believed. Its sender is alive, so it cannot be declared lost.
Http_Reply disbelieved(Reason why) {
  return {.status = 0, .body = {}, .error = std::move(why), .something_answers = true};
}

// The line for the log when the policy has become stricter; otherwise empty.
std::string describe_change(const Key_Policy& before, const Key_Policy& now) {
  if (now.oldest_accepted == before.oldest_accepted) return "";
  const std::string oldest = "the oldest accepted cluster key is " + now.oldest_accepted;
  return before.is_enforced() ? oldest + " now"
                              : "authentication between the nodes is enforced; " + oldest;
}

}  // namespace

Authenticator::Authenticator(Clock clock) : clock_(std::move(clock)) {}

// ---- keys ---------------------------------------------------------------------------------------

void Authenticator::use_file_keys(std::vector<std::string> keys) {
  const Mutex_Lock lock(mutex_);
  file_keys_ = std::move(keys);
  update_policy();
}

void Authenticator::use_database_keys(std::vector<std::string> keys) {
  const Mutex_Lock lock(mutex_);
  if (keys.empty() || keys == database_keys_) return;
  std::swap(database_keys_, keys);
  try {
    update_policy();
  } catch (const std::bad_alloc&) {
    std::swap(database_keys_, keys);  // so that the next call tries again
    throw;
  }
}

void Authenticator::restore(const Saved_Keys& saved) {
  const Mutex_Lock lock(mutex_);
  saved_ = saved;
  database_keys_ = saved.database;
  update_policy();
  // The file may have changed since, so the saved keys come first, as the previous list.
  Key_Policy previous{policy_.keys, saved.oldest_accepted};
  if (!saved.accepted.empty()) previous.keys.clear();
  for (const std::string& key : saved.accepted) {
    previous.keys.push_back(fingerprint(key));
    secrets_[previous.keys.back()] = key;
  }
  policy_ = std::move(previous);
  update_policy();
}

bool Authenticator::has_keys() const {
  const Mutex_Lock lock(mutex_);
  return !policy_.keys.empty();
}

void Authenticator::update_policy() {
  std::map<std::string, std::string> secrets;
  std::vector<std::string> ids;
  for (const std::vector<std::string>* keys : {&file_keys_, &database_keys_}) {
    for (const std::string& key : *keys) {
      const auto [entry, is_new] = secrets.emplace(fingerprint(key), key);
      if (is_new) ids.push_back(entry->first);
    }
  }
  Key_Policy policy = with_keys(policy_, std::move(ids));
  for (const std::string& id : policy.keys) {
    if (!secrets.contains(id)) secrets[id] = secrets_.at(id);
  }
  if (policy.keys != policy_.keys) {
    for (auto& [id, peer] : peers_) peer.is_current = false;
  }
  policy_ = std::move(policy);
  secrets_ = std::move(secrets);
}

std::vector<Authenticator::Key> Authenticator::accepted_keys() const {
  std::vector<Key> keys;
  for (const std::string& id : policy_.accepted()) keys.push_back({id, secrets_.at(id)});
  return keys;
}

std::optional<Saved_Keys> Authenticator::review(int own_id, const std::optional<Voter_List>& peers,
                                                const Logger& log) {
  std::optional<Saved_Keys> to_save;
  std::string line;
  {
    const Mutex_Lock lock(mutex_);
    own_id_ = own_id;
    if (peers) {
      std::vector<std::string> shown;
      registered_.clear();
      for (const Node& peer : *peers) {
        registered_[peer.id] = peer.name;
        shown.push_back(peers_[peer.id].is_current ? peers_[peer.id].shown : "");
      }
      policy_ = with_shown_keys(policy_, shown);
    }
    line = describe_change(logged_, policy_);
    logged_ = policy_;
    Saved_Keys now{database_keys_, policy_.oldest_accepted};
    for (Key& key : accepted_keys()) now.accepted.push_back(std::move(key.secret));
    if (now != saved_) to_save = saved_ = now;
  }
  if (!line.empty()) log(Log_Level::info, line);
  return to_save;
}

Authentication Authenticator::status() const {
  const Mutex_Lock lock(mutex_);
  Authentication status{policy_.is_enforced()};
  if (policy_.keys.empty()) return status;
  status.key = policy_.keys.front();
  status.accepts_older_keys = policy_.accepted().size() > 1;
  for (const auto& [id, name] : registered_) {
    const auto peer = peers_.find(id);
    if (peer == peers_.end() || peer->second.shown == status.key) continue;
    const bool is_signed = !peer->second.shown.empty();
    status.lacking.push_back({name, is_signed ? Cause::older_key : peer->second.why_unsigned});
  }
  return status;
}

// ---- as a client --------------------------------------------------------------------------------

Http_Reply Authenticator::request(const Node& peer, const std::string& target, const Send& send) {
  Http_Reply reply = request_once(peer, target, send);
  return reply.status == status_stale ? request_once(peer, target, send) : reply;
}

Http_Reply Authenticator::request_once(const Node& peer, const std::string& target,
                                       const Send& send) {
  std::vector<Key> keys;
  std::string challenge;
  {
    const Mutex_Lock lock(mutex_);
    keys = accepted_keys();
    challenge = or_no_value(peers_[peer.id].challenge);
  }
  std::string header;
  std::vector<std::string> codes;
  if (!keys.empty()) {
    const std::string nonce = random_token(), path = target.substr(0, target.find('?'));
    if (nonce.empty()) return {0, {}, "the kernel has no random numbers yet"};
    const Params params = parameters_of(target);
    header = joined({protocol_version, nonce, challenge}, " ");
    for (const Key& key : keys) {
      codes.push_back(sign_request(key.secret, path, params, nonce, challenge));
      header += " " + key.id + ":" + codes.back();
    }
  }

  Http_Reply reply = send(header);
  if (reply.status == 0) return reply;
  const std::vector<std::string> words = split(reply.authentication, ' ');
  if (words.size() != 5 || words[0] != protocol_version)
    return take_unsigned(peer, std::move(reply));
  const std::string terms = joined({words[2], words[3], words[4]}, " ");
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const std::string_view code = code_for(keys[i].id, words[1]);
    if (code.empty() || !signatures_equal(code, sign_response(keys[i].secret, codes[i],
                                                              reply.status, reply.body, terms))) {
      continue;
    }
    const int sender = whole_number(words[2]).value_or(0);
    const Mutex_Lock lock(mutex_);
    policy_ = with_peer_policy(policy_, keys[i].id, words[4]);
    if (sender != 0 && sender != peer.id) {
      const auto name = registered_.find(sender);
      return disbelieved(
          {Cause::another_node, name == registered_.end() ? "node_id " + words[2] : name->second});
    }
    peers_[peer.id].challenge = words[3];
    if (sender == peer.id) {
      peers_[peer.id].shown = keys[i].id;
      peers_[peer.id].is_current = true;
    }
    return reply;
  }
  return take_unsigned(peer, std::move(reply));
}

Http_Reply Authenticator::take_unsigned(const Node& peer, Http_Reply reply) {
  const Mutex_Lock lock(mutex_);
  const std::string& header = reply.authentication;
  const Reason why = header == has_no_key       ? Reason(Cause::no_key)
                     : header.empty()           ? Reason(Cause::unauthenticated)
                     : policy_.keys.empty()     ? Reason(Cause::key_required)
                     : header == has_other_keys ? Reason(Cause::wrong_key)
                                                : Reason(Cause::bad_signature);
  peers_[peer.id] = {{}, {}, why};
  const bool is_refused = reply.status == status_unauthenticated && !header.empty();
  return policy_.is_enforced() || is_refused ? disbelieved(why) : std::move(reply);
}

// ---- as a server --------------------------------------------------------------------------------

std::string Authenticator::issue_challenge() {
  // Early in a boot, the kernel may have no random numbers. Then no challenge is valid yet.
  if (process_.empty()) process_ = random_token();
  return process_ + "." + std::to_string((clock_() - started_) / 1ms);
}

bool Authenticator::is_fresh(const std::string& nonce, std::string_view challenge) {
  const Time now = clock_();
  while (!nonces_by_age_.empty() && now - nonces_by_age_.front().first > challenge_lifetime) {
    nonces_.erase(nonces_by_age_.front().second);
    nonces_by_age_.pop_front();
  }
  if (process_.empty() || !challenge.starts_with(process_ + ".")) return false;
  const auto issued = whole_number<std::int64_t>(challenge.substr(process_.size() + 1));
  const std::int64_t uptime = (now - started_) / 1ms;
  if (!issued || *issued > uptime || *issued <= uptime - challenge_lifetime / 1ms) return false;
  if (nonces_.contains(nonce)) return false;
  nonces_by_age_.emplace_back(now, nonce);
  nonces_.insert(nonce);
  return true;
}

Answer Authenticator::serve(const Peer_Request& request, const std::function<Answer()>& respond) {
  std::vector<Key> keys;
  std::string oldest_accepted;
  int own_id = 0;
  {
    const Mutex_Lock lock(mutex_);
    keys = accepted_keys();
    oldest_accepted = policy_.oldest_accepted;
    own_id = own_id_;
  }
  const std::vector<std::string> words = split(request.header, ' ');
  constexpr std::size_t first_code = 3;
  const bool is_signed = words.size() > first_code && words[0] == protocol_version;
  // Each key is tried once, however many codes the request has.
  for (const Key& key : is_signed ? keys : std::vector<Key>()) {
    const auto word = std::find_if(words.begin() + first_code, words.end(), [&](const auto& each) {
      return !code_for(key.id, each).empty();
    });
    if (word == words.end()) continue;
    const std::string &nonce = words[1], &challenge = words[2];
    const std::string code =
        sign_request(key.secret, request.path, request.params, nonce, challenge);
    if (!signatures_equal(code_for(key.id, *word), code)) continue;

    bool is_stale = false;
    std::string next;
    {
      const Mutex_Lock lock(mutex_);
      is_stale = request.changes_state && !is_fresh(nonce, challenge);
      next = issue_challenge();
    }
    Answer answer =
        is_stale ? refusal(status_stale, "the request is stale, or is a replay") : respond();
    const std::string terms =
        joined({std::to_string(own_id), next, or_no_value(oldest_accepted)}, " ");
    const std::string signature =
        sign_response(key.secret, code, answer.status, answer.body, terms);
    answer.headers.emplace_back(authentication_header,
                                joined({protocol_version, key.id + ":" + signature, terms}, " "));
    return answer;
  }

  const bool is_refused = request.changes_state && !oldest_accepted.empty();
  Answer answer = is_refused ? refusal(status_unauthenticated,
                                       "a request for a vote must be signed with the cluster key")
                             : respond();
  if (is_signed || is_refused) {
    answer.headers.emplace_back(authentication_header, keys.empty() ? has_no_key : has_other_keys);
  }
  return answer;
}

}  // namespace primgr
