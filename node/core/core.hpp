// What a node knows and decides, as a value, and the one function that changes it:
//
//     Effects step(Core&, const Event&, Now);
//
// Core has no clock, thread, lock, file or socket. The caller passes each thing that happened as an
// event, carries out the returned effects, and passes their results as further events. Repmgr_Node
// does so with a database, peers and a store; a test does so with made-up values. History and
// statistics are in Journal.
//
// Not thread-safe. All functions throw std::bad_alloc only. After that, step() may be called again:
// no promise was given or forgotten, and the questions of the failed step count as not asked.

#pragma once

#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/error.hpp"
#include "node/peers/known_nodes.hpp"
#include "node/peers/wire.hpp"
#include "node/rules/facts.hpp"
#include "node/rules/model.hpp"
#include "node/rules/overtaking.hpp"
#include "node/rules/precedence.hpp"
#include "node/rules/promise.hpp"
#include "node/rules/reads.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

// A moment by this node's clock, and the time that the clock has not counted since the last
// Phase::clock, as while a machine is stopped.
struct Now {
  Time time{}, missed{};

  // The time at which votes for this node are judged. Promises to others are judged at `time`: it
  // is safe to keep one for too long.
  Time of_votes() const { return time + missed; }
};

struct Core_Settings {
  std::string node_name;  // this node's name in repmgr.nodes
  // 0: not known; else this node is the row with this id, whatever its name
  int node_id = 0;
  std::string host_name = {};  // its name if repmgr.nodes does not list node_name; empty: none
  Time peer_timeout = std::chrono::seconds(1);
  Time refresh_interval = std::chrono::seconds(1);
  Time cache_ttl = std::chrono::seconds(20);
  Time vote_lease = default_timing.vote_lease;    // for how long this node promises its vote
  Time check_delay = default_timing.check_delay;  // how long a node may be used after its last 200
  std::optional<Time> switchover_delay = {};      // see hand_back_delay(); none: check_delay
  bool consensus_cluster = false;  // all nodes of the cluster vote, not only those of the site
  bool keeps_lists = true;         // lists survive a restart; false: there is no state_directory
  // Tells this daemon from others that have its name, or its database: it has another host, network
  // or port. A restart does not change it, a reboot does. Empty: the node does not check whether
  // another one has its name.
  std::string instance = {};
  // false (--once): reads which node the others support, and asks for no votes
  bool asks_for_votes = true;
  // For how long a primary that returns waits for a node that is being promoted. That wait
  // ends as soon as the voters follow the other node, so it does not depend on the lease.
  Time promotion_wait = std::chrono::seconds(15);

  Timing timing() const {
    return {{vote_lease, check_delay}, switchover_delay.value_or(check_delay)};
  }
};

// The shortest time from one query of the database to the next.
inline constexpr Time min_look_interval = std::chrono::milliseconds(100);

// ---- events

// The database was looked at.
struct Looked {
  Facts facts;
};

// The refresher takes a turn: all phases, in this order. Other events may come between them. Then
// it waits until Core::turn_due(), or the next event.
enum class Phase {
  clock,      // ages the votes by Now::missed, which is zero from then on
  own_vote,   // a candidate votes for itself, by the rule by which it votes for others
  votes,      // a candidate asks the voters
  states,     // asks the other nodes for their states and lists
  decision,   // decides
  lists,      // updates the lists of voters, also from what was fetched
  hand_back,  // hands back votes that are of no use any more
};
struct Turn {
  Phase phase{};
  std::string fresh = {};         // Phase::own_vote: as for Asked
  bool store_is_late = false;     // Phase::own_vote: another ballot or list waited too long for it
  std::vector<Node> voters = {};  // Phase::votes: without the candidate itself
};

// Another node asks for this node's vote. `fresh`: a new token, see promise_vote().
struct Asked {
  Vote_Question question;
  std::string fresh;
};

// What Effects::store or Effects::store_lists asked for is over.
struct Stored {
  std::optional<Grant> grant;  // that the store is sure to hold, see Promise::stored()
  bool lists = false;          // whether it is sure to hold Effects::store_lists
};

// The operator declares these voters lost, or makes this node forget the timeline of the Primary
// that it voted for, and the nodes that this Primary has overtaken.
struct Told {
  std::optional<Lost_Declaration> lost;
  bool forget_timeline = false;
};

// A client asked whether this standby is a synchronous one.
struct Read_Wanted {};

// The questions with this number and later ones could not be sent.
struct Not_Sent {
  std::uint64_t number;
};

// Replied: a peer answered, or did not answer in time. Handed_Back: a candidate hands a vote back.
using Event =
    std::variant<Looked, Turn, Asked, Handed_Back, Replied, Stored, Told, Read_Wanted, Not_Sent>;

// ---- effects

using Log_Line = std::pair<Log_Level, std::string>;

// In the order in which they are carried out.
struct Effects {
  std::vector<Question> ask;  // send these, in this order
  // Another ballot, or a list of voters, waits for the store. Nothing has changed. Pass the same
  // event again after Stored.
  bool busy = false;
  // Store this, then pass Stored.
  std::optional<Grant> store;
  std::optional<Voter_Lists> store_lists;
  std::optional<Ballot> ballot;  // send this as the answer
  std::list<Log_Line> log;
  bool look = false;  // query the database now
  bool turn = false;  // begin a turn now
  // The reply belongs to a question that was under way, or the hand-back ended a promise.
  bool accepted = false;
};

// ---- the value

struct Core {
  // A node that starts with this promise and these saved lists of voters.
  Core(Core_Settings settings, Promise promise, Voter_Lists lists);

  // -- What this node is.

  // The state at this moment. It is not Primary if its votes have expired. It is Down if the cache
  // is older than cache_ttl.
  State state_at(Now now) const;
  // The node that this node's own database names as primary. Null if the database names none, or if
  // the node is Down.
  const Node* primary_at(Now now) const {
    return state_at(now) == State::down ? nullptr : named_primary(facts.nodes);
  }
  // The node that this voter names to --once, which holds no lease and must respect those of
  // others: the holder of its lease, or else the node for which it would vote. Null: there is none.
  const Node* supported_primary(Now now) const;
  // This node's row of repmgr.nodes, as last read; null if it is not listed.
  const Node* self() const { return find_node(nodes, id); }
  // The same if the node is a candidate: its database is reachable and not in recovery, and the
  // node is no witness. Else null.
  const Node* candidate() const;
  // Whether the last process that answered at this node's address is another one, as for a backup
  // that was restored on a test host. A copy asks for no votes, also when the original is gone: the
  // voters would promise them to it, and not to the original's successor.
  bool is_copy() const;
  // Whether this node is a candidate that its own database names as primary.
  bool names_itself() const;
  // For a standby: the other node that its database names as primary; null if there is none.
  const Node* followed() const;

  // -- The others.

  // The node as repmgr.nodes lists it, or else at its last known address.
  Node node_of(int node_id) const;
  Voter_List nodes_of(const lists::Members& node_ids) const;
  // All other nodes that it asks: those in repmgr.nodes, voters, also of other sites, and lost
  // ones.
  Voter_List others() const;
  // The nodes whose states it asks for. These are others(), unless its server has been down since
  // this process started: a node with a claim then looks for a successor at all stored addresses.
  Voter_List watched() const;
  // Whether that node is in another site, and has other voters.
  bool is_elsewhere(const Node& node) const { return scope.site && node.site != *scope.site; }
  // The node_id of the node with that name, among these and itself; 0: there is none.
  int id_of(std::string_view name) const;
  // The last known address of each.
  Addresses addresses() const;
  // The nodes that report that they are Primary. This node is included by its own state.
  std::vector<std::string> claimants(Now now) const;
  // Whether each peer that this node asks has answered or failed at least once. For votes: true if
  // this node is no candidate.
  bool all_answered(Question_Kind kind) const;
  // The reply to another node that asks for the state.
  State_Report state_report(Now now) const;
  // The WAL that its server has; none: not known, or it is a witness.
  std::optional<Stored_Wal> stored_wal(Now now) const;
  // The highest normal age of what is known of another node. The node is asked once a
  // refresh_interval, one reply may be lost, and the next one may be late.
  Time max_peer_age() const { return 3 * settings.refresh_interval + settings.peer_timeout; }

  // -- Reads.

  // Whether this node may serve reads. Only a standby may: a promoted node would accept commits
  // from its readers, and loses them if it never gets a quorum.
  bool may_serve_reads(Now now) const;
  // How far this node is behind. REQUIRES: may_serve_reads().
  Lag lag_at(Time now) const;
  // What its primary has reported about this node. "sync": the primary waits for this standby.
  // "quorum": it waits for some standbys, whichever are first, so this one may lack a row that is
  // committed. "async", also for a potential synchronous standby.
  Sync_Report synchrony_at(Now now) const;
  // The node to ask whether this node is a synchronous standby. Null if no client asked lately, or
  // if there is no such node.
  const Node* sync_source(Time now) const;
  // The latest interval in which this node was not Primary, and no Primary had its promise: it was
  // bound to no node, or only to one that was not Primary either. None: there is no such interval.
  std::optional<Interval> idle_time(Time now) const;

  // -- Votes for this node.

  Lease lease() const { return {settings.vote_lease, settings.check_delay}; }
  // All votes, with its own. A vote under another list of voters than its own names nobody.
  Votes votes() const;
  // The time from one query of the database to the next.
  Time look_interval(Time now) const;
  // When the next turn begins at the latest.
  Time turn_due(Time now) const;

  // -- One history (node/rules/overtaking.hpp).

  // Whether its server has been told to promote, and this node has not been Primary since.
  bool is_promoting() const;
  // What it reports as a Primary. None: it is not Primary by a recent quorum, or knows nothing of
  // its standbys.
  std::optional<Absentees> absentees(Now now) const;
  // Whether it refuses that node its vote, because a promotion of that node is void.
  bool is_overtaken(int node_id) const;
  // What it reports for the rules of node/rules/precedence.hpp.
  Claim claim(Now now) const;

  // -- Lists of voters (node/rules/lists.hpp).

  // This node's part in the lists of its own scope; null: it has not read repmgr.nodes yet.
  const lists::Participant* part() const { return part(scope); }
  const lists::Participant* part(const lists::Scope& of) const;
  // The number of its current list; zero: it knows none.
  lists::Number list_number() const {
    return part() ? part()->held.current.number : lists::Number();
  }
  // That scope as this node stores it. If its system identifier, or this node's, is not known, it
  // gets this node's: some nodes cannot read it.
  lists::Scope as_held(lists::Scope of) const;
  // The voters of its own scope by its own database.
  Voter_List registered_voters() const { return electorate(nodes, scope.site); }
  // The voters of each list of which this node needs a majority.
  std::vector<Voter_List> required() const;
  // The nodes that it asks for votes in that scope; empty: none.
  lists::Members voters_in(const lists::Scope& of) const;
  // Those of its own scope, as nodes; none if it is no candidate.
  Voter_List asked_for_votes() const;
  // State_Report::list.
  std::string list_digest() const;
  // The lists of that scope that this node serves.
  lists::Served served_lists(const lists::Scope& of) const;
  // Whether a ballot or a list of voters waits for the store.
  bool awaits_store() const { return promise.awaits_store() || storing; }

  // -- The data.

  Core_Settings settings;
  int id = 0;  // this node's node_id; 0: repmgr.nodes has not listed it yet

  // Its database.
  Facts facts;              // of the last query
  std::vector<Node> nodes;  // the rows of repmgr.nodes as last read, also when the database is down
  std::vector<int> namesakes;    // node_ids that are left out, see leave_out_namesakes()
  std::size_t ignored_rows = 0;  // see limit_rows()
  int timeline = 0;              // of the server's WAL, as last read; 0: not known
  // The WAL of its server outside recovery, see wait_after_less_wal().
  struct Own_Wal {
    int timeline = 0;
    Lsn stored = 0;      // as last read
    Time waits_until{};  // it has gone back, so this node is not Primary before then
  } own_wal;
  struct Looks {
    std::optional<Time> first_over;   // when the first query was over
    std::optional<Time> answered_at;  // when the last query that the database answered began
    Time decided_on{};                // when the query that the decision rests on began
  } looks;
  struct Reads {
    std::string server_started;  // Replication::server_started
    Replay_History replay;
    Replay_History receipt;            // the same for the WAL that has been received
    std::optional<Time> paused_since;  // replay is paused; none: it is not
    bool has_conflict = false;         // a query has blocked replay, which has not caught up since
    Staleness staleness;
    // The same for the veto: by the times at which the primary read its positions, also without a
    // quorum, and with rules 1 and 2 alone.
    Staleness flushed_wal;
    Primary_Downtime downtime;
    std::optional<Lsn> primary_end;  // its missing_position() when the database was last probed
    std::string followed_site;       // that of the last primary that it followed
    std::optional<Time> wanted_at;   // the time of the last Read_Wanted
  } reads;

  Known_Nodes members;  // with itself

  // The lists of voters: this node's state in each scope, and the scope of the node itself.
  std::vector<lists::Participant> parts;
  lists::Scope scope;
  std::optional<Time> list_changed_at;  // when its own current list last changed
  // For the cluster's Primary: the other sites, whose lists of voters it makes.
  struct Site {
    lists::Scope scope;
    Voter_List wished;  // the voters there by its own database
    Voter_List voters;  // the nodes that are asked; empty once a majority holds the wished list
  };
  std::vector<Site> sites;
  struct Lost {
    std::vector<Lost_Voter> voters;
    Lost_Declaration declaration;     // the last one
    std::optional<Time> declared_at;  // when it was declared; none once its result is in effect
  } lost;
  // The history of the cluster, see Core_Step::take_timeline().
  struct Voted {
    Primary_Timeline last;   // as in Voter_Lists
    bool to_forget = false;  // the operator wants last.number to be forgotten
    int outdated = 0;        // the node that its own database names, if that is known to be on an
                             // older timeline; else 0
    std::string refused;     // the last line about a candidate that gets no vote for its WAL
    // What standbys have of the WAL of `node` on `timeline`, see Core_Step::watch_wal().
    struct Wal {
      int node = 0, timeline = 0;
      Wal_Sample received;
      Wal_Sample doubted;  // the same when that node first reported less; zero: it does not
    } wal;
  } voted;
  struct Overtaking {
    // Until when this process is known to have kept a Primary in that state with its vote.
    std::optional<Time> kept_until;
    lists::Members for_now;  // refused only as long as that node is Primary
    lists::Members logged;   // of Primary_Timeline::overtaken
    // Since when it has had a quorum again without being Primary; none: it has not.
    std::optional<Time> returns_since;
    Time continues_until{};  // until then, a quorum continues that of the previous process
  } overtaking;
  struct Precedence {
    Rival_Evidence evidence;       // as of the last decision
    Time forgot_at = Time::min();  // the last --forget-timeline
    // Since when a Primary would be its successor: its server went down then, and this node has not
    // been Primary since. Time::max(): the server has run throughout.
    Time down_since = Time::min();
  } precedence;

  // The store.
  Voter_Lists saved;  // what it is sure to hold; `unreadable`: until the node is not forgetful
  std::optional<Time> store_again_at;  // when it may be tried again; none: it did not fail
  // What a voter has said of the lists of a scope to this node as a candidate.
  struct Voter_Statement {
    lists::Scope scope;
    int from = 0;
    lists::Statement says;
    lists::Members votes;  // as for lists::heard()
  };
  // A decision that takes effect as soon as it is stored, and what voters say meanwhile.
  struct Storing {
    std::vector<lists::Participant> parts;
    std::vector<Lost_Voter> lost;
    Voter_Lists store;  // what the store is to hold then
    std::list<Log_Line> log;
    bool judged = false;  // `lost` is what follows from the last declaration
    std::vector<Voter_Statement> late;
  };
  std::optional<Storing> storing;

  // As a voter.
  Promise promise;
  // The question whose ballot waits for the store.
  struct Awaited : Asked {
    std::string named;  // the node that its own database names; empty: none
    Time asked_at{};
    bool own = false;                           // this node asked itself
    bool alone = false;                         // see Promise::vote()
    std::optional<lists::Statement> says = {};  // of its lists
  };
  std::optional<Awaited> awaited;
  std::optional<Time> bound_until;  // when the last promise to another node ends, or ended early
  std::optional<Time> freed_at;     // when the last promise was handed back

  // As a candidate.
  std::optional<Time> last_200;  // its last 200 by earlier decisions: the real one was not later
  Decision decision{State::down, Time::max(), "the database was not asked yet"};
  // The decision rests on a full reading of the database, and on an answer, or a failure, of each
  // voter, and the lists of voters are not about to change.
  bool complete = false;
};

Effects step(Core& core, const Event& event, Now now);

}  // namespace primgr
