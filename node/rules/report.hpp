// All that a node reports about itself, and what is wrong with it, in words.
//
// Pure functions. Thread-safe. They throw std::bad_alloc only.

#pragma once

#include <cstddef>
#include <cstdint>
#include <format>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "node/rules/facts.hpp"
#include "node/rules/history.hpp"
#include "node/rules/model.hpp"
#include "node/rules/promise.hpp"
#include "node/rules/reads.hpp"
#include "node/rules/reason.hpp"

namespace primgr {

// What is wrong with a node or a site, in words. Programs go by its cause and its subject.
struct Problem : std::string {
  // Each has a word in cluster/reports/node_codec.cpp.
  enum class Kind : std::uint8_t {
    // Only in a report that was read, and that gives no cause which this version knows. Such a
    // problem counts as a fault, and gets no remedy.
    unknown,

    // Of a node:
    down,           // the state Down
    no_quorum,      // the state Unknown, on any node but a witness
    missing_votes,  // of a primary that has a quorum
    rival_primary,  // another node also reports the state Primary
    replication,    // Lag::problem
    promotion_pending,
    replay_paused,
    no_primary,     // a standby's database names no primary
    wrong_primary,  // it names a node other than the primary with a quorum
    clients_blocked,
    login_refused,  // PostgreSQL refuses new logins of primgr
    archiver,
    drain,
    state_directory,  // it cannot be written
    namesake,         // Report::namesakes
    too_many_nodes,
    moved_node,     // Report::elsewhere
    lost_voter,     // it was declared lost, but answers
    old_node_list,  // repmgr.nodes cannot be used
    load_balancer,
    archive_gap,
    rehearsal,
    failed_guess,  // primgr has guessed a setting, and probably wrongly

    // Of a site:
    too_few_votes,        // the standby `subject` would get no quorum
    synchronous_standby,  // commits wait for one, or would after a failure
    consensus,            // the nodes differ in that setting
    version,              // the versions of primgr differ, or one is too old
    left_out,             // an HAProxy does not check a node that may be the primary
    location,             // the locations make votes useless
    shared_address,
    prerequisite,  // of a failover
    loss_limit,    // it is not kept
    lost_wal,      // by an earlier failover
  };

  Problem(std::string text, Kind why, std::string about = {})
      : std::string(std::move(text)), cause(why), subject(std::move(about)) {}

  Kind cause;
  std::string subject;
  // For a problem of a site: what to do, as sentences. Empty: its text says that.
  std::string remedy;
};
using Problems = std::vector<Problem>;

inline std::vector<std::string> texts_of(const Problems& problems) {
  return {problems.begin(), problems.end()};
}

// ---- whether a standby would become Primary -----------------------------------------------------

// Votes that a node has, or would have. None of none: it is no candidate.
struct Vote_Count {
  std::size_t counted = 0, needed = 0, of = 0;

  bool enough() const { return of > 0 && counted >= needed; }
  std::size_t spare() const { return enough() ? counted - needed : 0; }
};

// A node that gives no vote or no answer, and why.
struct Missing_Vote {
  std::string name;
  Reason why;
};

// The votes that a standby would have if the present Primary were gone and repmgr promoted the
// standby. For people: no vote and no answer to a health check depends on it. If several lists of
// voters count, these are the votes of the list in which most are missing.
struct Failover_Votes : Vote_Count {
  std::vector<Missing_Vote> missing;  // without the present Primary
};

// A voter that replays later than this counts as missing: it names the new primary only when it has
// replayed the promotion.
inline constexpr Time max_late_vote = std::chrono::seconds(10);

// `lists`: the lists of voters of which the standby needs a majority each. `primary`: the name of
// the present Primary. `why_not`: why a voter, except for that one, would not vote for the standby;
// empty: it would.
Failover_Votes foresee_votes(const std::vector<Voter_List>& lists, std::string_view primary,
                             const std::function<Reason(const Node& voter)>& why_not);

// ---- the report ---------------------------------------------------------------------------------

// Which nodes are Primary in the whole cluster, as far as this node knows.
struct Real_Primary {
  bool nodes_known = false;            // the node list was read at least once
  std::vector<std::string> claimants;  // the nodes whose /state is Primary, by node_id
};

// An operator's order that a standby serves no reads: the reason and the start, for people to read.
struct Drain {
  std::string reason, since;

  bool operator==(const Drain&) const = default;
};

// "drained since …: the reason".
std::string describe_drain(const Drain& drain);

// How many questions of one kind were answered, and how many failed.
struct Poll_Count {
  std::string peer;       // the node that was asked; empty: the local database
  const char* kind = "";  // "vote", "state", "hand_back", "standby" or "lists"
  std::uint64_t replied = 0, failed = 0;
  Time total_time{};  // the sum for all of these questions
  Reason error;       // why the last question had no reply; empty: it had one
};

// Whether a node authenticates its peers, see node/rules/key_policy.hpp.
struct Authentication {
  bool enforced = false;
  std::string key = {};                    // the fingerprint of its newest key; empty: it has none
  std::vector<Missing_Vote> lacking = {};  // registered nodes that have not shown that key
  bool accepts_older_keys = false;
};

// What the local server does, as far as this process can tell.
enum class Server { unknown, up, starting, stopping, stopped, refuses, silent };

// A node that answers at a host which repmgr.nodes does not have.
struct Elsewhere {
  std::string name, at, listed;
};

// The last answer of another node's daemon before a request to it failed.
struct Last_Answer {
  std::string name;
  Time ago{};
};

// What a primary that has had a quorum last reported of its WAL, to another node or to itself.
struct Primary_Position {
  std::string name = {};
  std::optional<Lsn> position = {};
  Time age{};
  std::optional<Commit_Wait> commit_wait = {};  // none: it has not reported one
  Time interval = std::chrono::seconds(1);      // at which it is asked
};

// What a voter has stored of the last Primary that had its vote.
struct Last_Vote {
  std::string system = {};   // the system identifier of the voter's cluster; empty: not known
  int timeline = 0;          // 0: there was none, or the operator has made the voter forget it
  std::string primary = {};  // empty: not known
};

// The state of a node at one moment.
struct Report {
  std::string name;
  std::optional<Node> self;  // its row of repmgr.nodes as last read
  Decision decision;
  std::optional<Timing> timing;  // none: the node has not answered
  Time time_in_state{};          // how long it has been in that state
  std::string primary;           // the node that its own database names; empty: none
  std::vector<Voter> voters;     // for a candidate: the voters of the first of `lists`
  // For a candidate: `voters`, then the voters of each other list that counts, see
  // node/rules/lists.hpp.
  std::vector<std::vector<Voter>> lists;
  Vote_Count votes;                  // of `voters`
  Time lease{};                      // for a Primary: how long until too few votes are left
  std::optional<Handover> handover;  // the last one to this node since the process started
  Time handover_age{};               // since the first 200 of that handover
  bool in_recovery = false;
  Server server = Server::unknown;
  std::optional<Lsn> position;  // where its WAL ends: a standby that is promoted first replays it
  Server_Notes notes;
  Reason clients_blocked;          // why a new client cannot work, although the server is up
  bool refuses_own_login = false;  // as in Facts
  // The same when the server took writes the last time; none: not since this process started.
  std::optional<Lsn> last_position;
  // As last read, so that neither a query that fails nor a restart of the server lifts a veto.
  std::optional<Transactions> transactions;
  std::optional<Primary_Position> primary_position;  // of the one that it names, or named last
  // The same from that node's requests for this node's vote, if no answer has reported it since.
  std::optional<Primary_Position> stated_position;
  std::optional<Time> streamed;  // how long ago a standby streamed; none: not since it started
  std::vector<Node> nodes;       // the rows of repmgr.nodes as last read
  // For a standby: since its replay last advanced, or it last streamed with nothing to replay. A
  // request to promote starts this time anew.
  std::optional<Time> replay_idle;
  std::optional<Time> time_starting;  // since when its server has been starting without a break
  // How long ago repmgrd was seen to run. None: not since this process started.
  std::optional<Time> repmgrd_seen;
  // This standby's upstream has been promoted, and its repmgrd still takes that node for a standby.
  bool repmgrd_missed_promotion = false;
  Replication replication;
  Lag lag;
  // since the start of the database query that the cache rests on
  Time cache_age{};
  std::optional<Time> nodes_age;       // since repmgr.nodes was read; none: no list is in use
  Reason nodes_problem;                // why an old list is in use; empty: it is not old
  std::size_t connections = 0;         // to the local database
  std::vector<std::string> claimants;  // nodes whose last reply reports that they are Primary
  bool cannot_store = false;           // its lists of voters cannot be written
  // The rows that are active primaries, if these are several: then an old list is in use.
  std::vector<std::string> primary_rows;
  // The node_ids of rows of repmgr.nodes that are left out, since each has the name of another
  // node.
  std::vector<int> namesakes;
  std::size_t ignored_rows = 0;  // of repmgr.nodes, because it has more than max_nodes
  std::vector<Elsewhere> elsewhere;
  std::optional<Authentication> authentication;  // none: the node has not answered
  std::optional<Drain> drain;                    // it has no effect on a Primary
  std::optional<Failover_Votes> failover;        // for a standby: its votes if it were promoted
  std::vector<Missing_Vote> unanswered;          // registered nodes that do not answer this node
  std::vector<Last_Answer> last_answers;  // the latest since this process started, oldest first
  // One of `unanswered` that keeps renewing this node's vote, and so is running; empty: none.
  std::string votes_for_unreachable;
  std::string lost_wal;  // the node whose server has lost WAL, as this voter knows; empty: none
  Last_Vote last_vote;
  // For how long it still gives no vote because it does not know its last lease, as after a boot.
  std::optional<Time> unknown_lease;
  // The nodes whose promotion, if they have one, is void as this voter knows; and the last Primary
  // that it has voted for, if there are any.
  std::vector<std::string> overtaken;
  std::string overtaken_by;
  // The node to which it leaves the state Primary, see node/rules/precedence.hpp. Empty: none.
  std::string yields_to;
  // for a Primary: other nodes of its site that are Primary, too
  std::vector<std::string> other_primaries;
  // The operator's last declaration of lost voters, and whether it is not judged yet because the
  // voters are still being asked.
  Lost_Declaration declaration;
  bool declaration_pending = false;
  std::vector<std::string> lost;            // the voters that count as lost
  std::vector<std::string> answering_lost;  // a text for each of these that answers
  Poll_Count looks;                         // the queries of the database
  std::size_t crashes = 0;                  // of its server, since the daemon started
  std::vector<Poll_Count> polls;
};

Vote_Count count_votes(const std::vector<Voter>& voters);

// The first of these lists, and at most two of the others. Those without a majority come first.
std::vector<std::vector<Voter>> listed_lists(std::vector<std::vector<Voter>> lists);

// In words: the votes of listed_lists().
std::string describe_lists(const std::vector<std::vector<Voter>>& lists);

// What to check on the voters of these lists that gave no valid reply, grouped by the advice.
// Begins with a full stop; empty if there is nothing to check.
std::string describe_checks(const std::vector<std::vector<Voter>>& lists);

// With the default timing, two requests in a row that time out let a vote expire for a moment. That
// is no fault for a few seconds, if the voter answers other requests.
bool is_vote_only_late(const Report& primary, const Voter& voter);

// The problem of that primary with its voters. Empty: it has none.
std::string describe_missing_votes(const Report& primary);

// Why the node is in its state, with the votes if it is a candidate.
std::string describe_decision(const Report& report);

// The message that an old list of nodes is in use. `problem`: why there is no newer list.
std::string describe_old_list(const std::string& problem, Time age);

// The message that repmgr.nodes has that many rows, which is more than max_nodes.
std::string describe_too_many_rows(std::size_t rows);

// "the failover lost at least 48 kB of WAL that n1 had written".
std::string describe_loss(const Lost_Wal& lost);

// What is wrong with the node, one text for each problem. Empty: nothing is wrong. Only this
// function decides it: /node lists the result, and the page and --status print that.
Problems find_problems(const Report& report);

}  // namespace primgr

// Without this, std::format would print a Problem as a range: ['n', 'o'].
template <>
struct std::formatter<primgr::Problem> : std::formatter<std::string_view> {};
