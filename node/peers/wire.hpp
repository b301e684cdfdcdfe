// Every message between nodes: how it is written, and how it is read. A message from another host
// may have any content: a message that is not understood is no vote and no state. The file in which
// a node saves its lists of voters has the format of the message with them.
//
// Pure functions: no I/O, no state. Thread-safe. They throw std::bad_alloc only.

#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/json.hpp"
#include "node/rules/facts.hpp"
#include "node/rules/model.hpp"
#include "node/rules/overtaking.hpp"
#include "node/rules/precedence.hpp"
#include "node/rules/reads.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

// The parameters of a query string, percent-decoded.
using Params = std::multimap<std::string, std::string>;

// The parameters of a request target that a node has written, such as "/state?node=n2".
Params parameters_of(std::string_view target);

// The first value of a parameter; empty if there is none.
inline std::string param(const Params& params, const std::string& name) {
  const auto found = params.find(name);
  return found == params.end() ? std::string() : found->second;
}

// What a peer sent back over HTTP.
struct Http_Reply {
  int status = 0;                   // 0: no valid reply (late, too long, unreachable, …)
  std::string body;                 // at most max_reply_size bytes
  Reason error;                     // why there is no reply
  Time sent_at{};                   // when the request was sent, or earlier, on the asker's clock
  bool something_answers = false;   // there is no valid reply, but something answers there
  std::string authentication = {};  // the value of its authentication_header
};

// Sends `GET target` to a peer, and returns at once. Calls `done` with the reply, once, within
// `timeout`, in any thread, perhaps before it returns. Must not throw.
using Http_Get = std::function<void(const Node& peer, const std::string& target, Time timeout,
                                    std::function<void(Http_Reply)> done)>;

// In bytes. A longer body from a peer counts as no reply.
inline constexpr std::size_t max_reply_size = 1024;
// The same for /node, whose lists are complete for max_nodes.
inline constexpr std::size_t max_node_size = 1024 * 1024;
// The same for /lists: two lists of most_members, with names and hosts of the greatest length.
inline constexpr std::size_t most_list_bytes = 256 * 1024;
// The limit for the reply to `GET target`.
std::size_t most_reply_bytes(std::string_view target);

// What this node answers to a request.
struct Answer {
  int status = 0;
  std::string body;
  const char* type = "application/json";
  std::vector<std::pair<const char*, std::string>> headers{};
};

// A body that names a node under `key`, in the form of a host name: other programs connect to it,
// and the peers of the original implementation compare it. The key `node` is added if the name in
// repmgr.nodes is different.
Json name_body(const char* key, const std::string& name);

// The name of the state; null if there is none.
Json or_null(const std::optional<State>& state);

// ---- lists of voters

// What a node serves, and the last known addresses of the lists' members.
struct Served_Lists {
  lists::Served served;
  Addresses addresses;

  bool operator==(const Served_Lists&) const = default;
};

// The file in which a node saves its lists. The name of a site may have 255 bytes, and the file 1
// MB.
std::string print_held(const Voter_Lists& lists);
// Reads the result of print_held(), or the file of version 1.0. The list in that file becomes the
// first one, of `whole_cluster` or of the site of its voters. A list that version 1.0 had received
// besides becomes pending, in round 2 and without a maker. The error says why the text is neither.
std::expected<Voter_Lists, std::string> parse_held(const std::string& text, bool whole_cluster);

// ---- states

// A node's answer about itself to another node that asks for its state.
struct State_Report {
  State state = State::unknown;
  // How long it has been bound by no promise; none: it is bound, or does not report it.
  std::optional<Time> unbound;
  // Since when, and until when, see Core::idle_time(): how long ago. None: there is no such time.
  std::optional<Interval> idle = {};
  // The digest() of each list of voters of its own scope that it holds. If it holds none: the
  // digest() of the voters by its own database.
  std::string list;
  // For a Primary: the end of its WAL. It was read at most two refresh_intervals ago, or 1 s if
  // that is longer.
  std::optional<Lsn> position;
  std::optional<int> timeline;    // of its WAL, read at the same time
  std::optional<Stored_Wal> wal;  // the same for a standby, too; none: not known
  std::uint64_t system = 0;       // the system identifier of its cluster; 0: it is not known
  std::optional<Commit_Wait> commit_wait;  // of a server that is not in recovery
  std::string instance;                    // Core_Settings::instance of the node that answers
  int id = 0;  // the node_id of the node that answers; 0: it is not reported
  // How late it learns from its database who the primary is: a standby replays WAL late, or
  // repmgr.nodes is blocked. None: not known, or at once.
  std::optional<Time> late;
  // It reports the values above where they apply. False: it was asked under another name, or runs
  // the Python service.
  bool detailed = false;
  // The name of the node that answers, if it was asked under another name; else empty.
  std::string name = {};
  // See node/rules/overtaking.hpp. None, or false: not known.
  std::optional<Regular_Role_Ago> regular_role = {};
  bool promoting = false;                   // Core::is_promoting()
  std::optional<Absentees> absentees = {};  // of a Primary
  Claim claim = {};
};

// ---- questions

enum class Question_Kind { vote, state, hand_back, standby, lists };

// Their names, for people.
inline constexpr const char* question_kinds[] = {"vote", "state", "hand_back", "standby", "lists"};

// The question for the state. `system`: the system identifier of the cluster; 0: it is not known.
struct State_Question {
  std::uint64_t system = 0;
};
// A standby asks its primary whether it is a synchronous one.
struct Standby_Question {
  std::string standby;
};
// The question for the lists of voters of that scope.
struct Lists_Question {
  lists::Scope scope;
};

// A question to another node.
struct Question {
  // By Question_Kind.
  using Content =
      std::variant<Vote_Question, State_Question, Handed_Back, Standby_Question, Lists_Question>;

  Question_Kind kind() const { return static_cast<Question_Kind>(content.index()); }

  Node peer;
  Content content;
  std::uint64_t number = 0;  // its reply has the same number
};

// The target of its GET request. It contains the name of the node that is meant: if a wrong
// conninfo leads to another node, that node gives no vote, and reports its state and its node_id
// only.
std::string print_question(const Question& question);

// What a request for /primary asks of the node `name`. monostate: it is not valid, or for another
// node. A candidate must state its membership. Its request is never taken for the plain question,
// because it might count the name in that answer as a vote, which no lease would cover.
std::variant<std::monostate, Vote_Question, Handed_Back> read_primary_question(
    const Params& params, std::string_view name);
// Whether a request for /state is another node's question for the state of the node `name`.
bool is_state_question(const Params& params, std::string_view name);
// What a request for /lists asks of the node `name`. None: it is not valid, or for another node.
std::optional<lists::Scope> read_lists_question(const Params& params, std::string_view name);

// ---- answers to them

// It names no node if `ballot` names none, or if the name is too long. `down`: the state of the
// node is Down.
Answer primary_answer(const Ballot& ballot, bool down);
Answer state_answer(const State_Report& report);
// For all clients but other nodes. `id` and `name`: of this node, for a node that asked for another
// node; `id` 0: both are left out.
Answer state_answer(State state, int id = 0, const std::string& name = "");
Answer standby_answer(const Sync_Report& report);
// Of the addresses, those of the lists' members are sent.
Answer lists_answer(const Served_Lists& lists);

// ---- what comes back

// The result of a question.
struct Replied {
  Question_Kind kind{};
  int from = 0;                    // node_id
  std::uint64_t number = 0;        // of the question
  bool answered = false;           // false: there is no reply, or no valid one
  bool something_answers = false;  // there is no valid reply, but something answers there
  // monostate: it says nothing, or there was not enough memory to read it.
  std::variant<std::monostate, Ballot, State_Report, Sync_Report, Served_Lists> says = {};
  Time sent_at{};   // when the question was sent, or earlier, by this node's clock
  Reason why = {};  // why there is no reply, or why a Ballot names no node
  // To a State_Question: the host of the node that answered, as in a Voter_Address. Empty: it is
  // not known whether that node answered, or repmgr.nodes did not list the host.
  std::string host = {}, hostaddr = {};
};

// Sends a question, and returns at once. Calls `done` once, within `timeout`, in any thread,
// perhaps before it returns. Must not throw.
using Ask_Peer =
    std::function<void(const Question&, Time timeout, std::function<void(Replied)> done)>;

Replied read_reply(const Question& question, const Http_Reply& reply) noexcept;

// The node that a peer's reply to /primary names, with the terms of its promise and what it says of
// lists. This is the value of `node`, if the reply has that and if it is the same name as
// `Primary`; else the value of `Primary`. If it names none, says in `why` for what reason.
Ballot http_node_reports_primary(const Http_Reply& reply, Reason& why);
// The state in a peer's reply to /state; Unknown for any reply that does not follow the contract.
// Understands the key "State" of the original implementation.
State_Report http_node_reports_state(const Http_Reply& reply);
Sync_Report read_standby_reply(const Http_Reply& reply);
// None: there is no reply, or it is not valid. Its body may have most_list_bytes.
std::optional<Served_Lists> read_lists_reply(const Http_Reply& reply);

}  // namespace primgr
