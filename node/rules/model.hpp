// What is known about a node and its cluster, as plain values: the rows of repmgr.nodes, voters and
// the lists that a node saves, promises, votes and decisions.
//
// Thread-safe: functions without state. They throw std::bad_alloc only.

#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/text.hpp"
#include "base/time.hpp"
#include "node/rules/lists.hpp"
#include "node/rules/reason.hpp"

namespace primgr {

// What a node is right now. The numbers are the exit statuses of `primgr --once state`.
enum class State { primary = 0, standby = 1, unknown = 2, down = 3 };

inline constexpr State all_states[] = {State::primary, State::standby, State::unknown, State::down};

// "Primary", "Standby", "Unknown" or "Down": the words of the HTTP contract.
const char* to_string(State state);
// The state with that name; none if there is no such state.
std::optional<State> parse_state(std::string_view word);

// One row of repmgr.nodes.
struct Node {
  int id = 0;
  std::string name = {};
  std::string site = {};  // column "location"
  std::string type = {};  // "primary", "standby" or "witness"
  bool active = false;
  // As in its conninfo, with a comma between several, see conninfo_host(). `host`: empty if there
  // is none. `hostaddr`: the address to connect to instead; empty: that of `host`.
  std::string host = {};
  std::string hostaddr = {};
  int port = 5432;  // of PostgreSQL, on the first host
  // For commands that are named to people; no decision depends on them.
  int priority = 100;           // repmgrd promotes no node with 0
  int upstream = 0;             // node_id of the node that it is to follow; 0: none
  std::string conf = {};        // the path of its repmgr.conf
  std::string reached_by = {};  // host, port, user and database of its conninfo
  // Of its conninfo, in seconds; 0: it has none. None: not known.
  std::optional<double> connect_timeout = {}, user_timeout = {}, keepalives_idle = {};

  bool operator==(const Node&) const = default;
};

// One host of a node: the name that its certificate is for, and where to connect to it.
struct Node_Host {
  std::string name, at;
};

// The hosts of a node, in the order of its conninfo.
std::vector<Node_Host> hosts_of(const Node& node);
// Where to connect to each of them, with commas between.
std::string targets_of(const Node& node);

// Returns the IP addresses of a host name, best first; empty if there is none or `timeout` is over.
// For an IP address, returns that. Must be thread-safe.
using Resolve = std::function<std::vector<std::string>(const std::string& host, Time timeout)>;

// Compares node names: case does not matter, and '_' equals '-'.
bool names_equal(std::string_view a, std::string_view b);

// A node name written as a host name: in lower case, '-' for '_'. It is names_equal() to the name.
std::string host_name(std::string_view name);

// The one row that is the active primary; null if there is none or more than one.
const Node* named_primary(const std::vector<Node>& nodes);

// The one row with that name; null if there is none, or if several names are equal to it.
const Node* find_node(const std::vector<Node>& nodes, std::string_view name);
// The one with that node_id; null if there is none.
const Node* find_node(const std::vector<Node>& nodes, int id);

// The highest number of nodes in repmgr.nodes that primgr supports, see Core_Step::limit_rows().
inline constexpr std::size_t max_nodes = lists::most_members;

// The limits for the keys of one source: the length of each, and their number.
inline constexpr std::size_t shortest_key = 32, most_keys = 3;

// ---- voters -------------------------------------------------------------------------------------

// What a node stores about its own claim to be Primary: see node/rules/precedence.hpp. 0: none.
// Other nodes learn the result as its Claim.
struct Standing {
  int served_timeline = 0;    // on which it has been Primary, for as long as it keeps that claim
  int newer_timeline = 0;     // on which another node has been Primary, and its server was running
  int awaited_timeline = 0;   // a newer one, which `yields_to_node` claims while its server is down
  int void_timeline = 0;      // its own, if the Primary of another site has outlasted its promotion
  int yields_to_node = 0;     // the node_id of the last node that has kept it from becoming Primary
  bool has_quorum = false;    // it is Primary, or continues the quorum of its previous process
  bool is_preferred = false;  // by --forget-timeline, to the nodes whose servers are down

  bool operator==(const Standing&) const = default;
};

// On which timeline of its cluster's WAL a Primary was.
struct Primary_Timeline {
  std::uint64_t system = 0;  // the cluster's system identifier; 0: not known
  int number = 0;            // 0: there was none
  int node = 0;  // the node_id of that Primary; 0: none may be on the timeline before `number`
  int lost = 0;  // the node_id of a server that has lost WAL, until it is a standby; 0: none
  // The nodes whose promotion, if they have one, is void: see node/rules/overtaking.hpp.
  lists::Members overtaken = {};
  Standing standing = {};  // of the node that has this record

  bool operator==(const Primary_Timeline&) const = default;
};

using Voter_List = std::vector<Node>;  // in the order of node_id

// A voter that the operator has declared lost for good. It is saved only to report to people when
// it answers.
struct Lost_Voter {
  Node node;
  std::string since;  // when, for people to read

  bool operator==(const Lost_Voter&) const = default;
};

// The operator's statement that these voters are lost for good.
struct Lost_Declaration {
  std::vector<std::string> names;
  // when the operator declared this, for people to read; empty: there was no declaration
  std::string since;
};

// The last known address of a voter, for a node that does not find it in repmgr.nodes. It is not
// part of a list: a list identifies a voter by its node_id.
struct Voter_Address {
  std::string name, host, hostaddr = {};  // at most 63, 255 and 63 bytes; else it is left out

  bool operator==(const Voter_Address&) const = default;
};
using Addresses = std::map<int, Voter_Address>;  // by node_id

// What a node saves over a restart.
struct Voter_Lists {
  std::vector<lists::Held> held;  // one for each scope
  Addresses addresses;
  std::vector<Lost_Voter> lost;
  // The cluster whose Primary it votes for; the highest timeline on which it has voted for a
  // Primary of that cluster; and that Primary.
  Primary_Timeline voted = {};
  Time vote_lease{};  // for how long the node promised its vote then
  // Why the lists that were saved before this process started cannot be used, and what to do about
  // it. Empty: they are known, or there were none. Until a Primary sends its lists, the node does
  // not vote.
  std::string unreadable;

  bool operator==(const Voter_Lists&) const = default;
};

// Their node_ids. With `site`: of those that are in it.
lists::Members members_of(const Voter_List& voters, const std::optional<std::string>& site = {});

// A hash of the list, as 8 hexadecimal digits; collisions are negligible.
std::string digest(const lists::Members& members);

// "n1, n2, n3".
std::string names_of(const Voter_List& voters);

// ---- votes --------------------------------------------------------------------------------------

// A voter's promise, on its own clock, to vote for no other node before `until`. With an empty
// name, the voter votes for no node until then: it has just started, and does not know what it
// promised before.
struct Grant {
  std::string to;
  Time until{};
  // a node that shows it ends the promise, see hand_back(); empty: nobody can
  std::string token = {};
  Time kept_until{};  // promises to `to` under other tokens last until then, even if this one ends
  // That node's Core_Settings::instance; empty: not known.
  std::string instance = {};

  bool operator==(const Grant&) const = default;
};

// The node to which a voter had promised its vote before.
struct Predecessor {
  std::string name;
  Time last_200{};           // when it answered 200 for the last time, at the latest
  bool handed_back = false;  // it handed the vote back; false: the promise expired
};

// A voter's last answer to a candidate.
struct Vote {
  Time sent_at{};          // when the question was sent; the promise was given later
  std::string names = {};  // the node that the voter named; empty: none
  Reason why = {};         // why it named none, or the last question failed
  // how long the promise lasts, by the voter's reply; max(): it sent none
  Time lease = Time::max();
  std::optional<Predecessor> before = {};  // as sent with this vote
  Time bound_until{};  // the latest known end of its promise to another node, if any
  // The voter may have forgotten a list of voters, see lists::Participant::forgetful.
  bool forgetful = false;
  int to = 0;  // the node_id of the node that it names; 0: none, or no node of that name is known
};

// How long votes are promised, and how long a node may be used after its last 200: the settings
// vote_lease and check_delay.
struct Lease {
  Time vote_lease{}, check_delay{};
};
// A node's timing. switchover_delay is the value in force, which is check_delay at most.
struct Timing : Lease {
  Time switchover_delay{};
};
inline constexpr Timing default_timing{{4s, 1s}, 1s};

using Votes = std::map<int, Vote>;  // by the voter's node_id

// A voter as it is shown to users (/node, the log).
struct Voter {
  std::string name;
  bool self = false;
  bool counts = false;  // it votes for the candidate
  std::string names;    // the node it voted for; empty: no vote, or it has expired
  Reason why;           // why `names` is empty
  bool late = false;    // it learns so late who the primary is that `names` may be out of date
  std::optional<Time> age, left;   // of the vote: since it was asked for, until it expires
  std::optional<Time> lease = {};  // its vote_lease, as sent with its last vote
  bool forgetful = false;          // it votes for the candidate, but see Vote::forgetful
};

// A decision, and how long it is valid.
struct Decision {
  State state = State::down;
  Time until = Time::max();  // after that a Primary becomes Unknown, as too few votes are left
  Reason reason;             // the same text for the same cause
};

}  // namespace primgr
