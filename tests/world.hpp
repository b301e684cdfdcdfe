// A node in simulated time. The test chooses the answers of its peers and of its database.

#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "config/timing.hpp"
#include "daemon/http/http.hpp"
#include "repmgr_node.hpp"
#include "tests/support.hpp"

using namespace primgr;

Node make_node(int id, const std::string& name, const std::string& type = "standby",
               const std::string& site = "default");

// A site of `size` nodes n1, n2, …, of which n1 is the primary.
std::vector<Node> make_site(int size);

// The saved lists of a node that was in such a site, whose list never changed.
Voter_Lists known_site(int size);

Facts make_facts(std::vector<Node> nodes, bool in_recovery = false, Time asked_at = 0s);

// Facts of a standby that streams. The WAL positions are those that its sender has, that it has
// received, and that it has replayed.
Facts standby_facts(Lsn sender_lsn, Lsn received, Lsn replayed);

// Which voters vote for which node, in words. Empty if the node is not a candidate.
std::string votes_of(const Repmgr_Node& node);

// How far a node is behind; none if it may serve no reads.
std::optional<Lag> lag_of(const Repmgr_Node& node);

// The lists of voters of a scope that a node serves, and the addresses of their members.
lists::Served lists_of(const Repmgr_Node& node, const lists::Scope& scope);
Addresses addresses_of(const Repmgr_Node& node);
// Its answer to another node that asks for its state.
State_Report report_of(const Repmgr_Node& node);
Time max_age_of(const Repmgr_Node& node);

// A candidate's request for the vote of that node, under the membership that the node holds.
Vote_Question request_to(const Core& voter, const std::string& candidate,
                         const std::string& token = "", const std::string& instance = "");
Vote_Question request_to(const Repmgr_Node& voter, const std::string& candidate,
                         const std::string& token = "", const std::string& instance = "");
// The same without a token, as the target of an HTTP request.
std::string request_target(const Repmgr_Node& voter, const std::string& candidate);

// The phases of a turn, in their order.
inline constexpr Phase turn_phases[] = {Phase::clock,    Phase::own_vote, Phase::votes,
                                        Phase::states,   Phase::decision, Phase::lists,
                                        Phase::hand_back};

// Asks as the client of the product does, over a function that sends text.
Ask_Peer as_text(Http_Get get, const std::map<std::string, std::string>* found_at = nullptr);
// No peer answers.
void no_peers(const Question& question, Time, const std::function<void(Replied)>& done);

// The clock stands still until the test moves it. The database and the peers answer what the test
// chooses. The peers answer at once, or on release().
struct World {
  // By default, the node starts with the knowledge that it has promised nothing.
  explicit World(Node_Settings settings = named("n1"),
                 Grant_Store grants = {[] { return Grant{}; }, nullptr}, History history = {},
                 Voter_Lists voters = known_site(3));
  ~World() { release(); }

  static Node_Settings named(const std::string& name) {
    Node_Settings settings;
    settings.node_name = name;
    return settings;
  }
  static Node_Settings named(const std::string& name, const Timing& timing) {
    Node_Settings settings = named(name);
    settings.vote_lease = timing.vote_lease;
    settings.check_delay = timing.check_delay;
    settings.switchover_delay = timing.switchover_delay;
    return settings;
  }

  Http_Reply reply(const std::string& peer, const std::string& target, Time sent_at) const;
  // That voter answers with a bare name, as the Python service does.
  void names(const std::string& voter, const std::string& primary);
  // That candidate asks the node for its vote, and shows the token of the last vote that it got.
  Ballot vote_for(const std::string& candidate);
  // That process asks for the vote, and shows this token.
  Ballot vote_for(const std::string& candidate, const std::string& token,
                  const std::string& instance = "");
  // n1 answers that it is Primary, and that its WAL has reached `position` on the timeline of
  // standby_facts().
  void primary_reports(Lsn position);
  // Delivers the answers that were held back: those of that peer, or all.
  void release(const std::string& peer = "");
  // Gives the node facts that were read now, with a list of nodes of that age. Then it asks its
  // peers, and gets their answers.
  void look(Facts facts, Time list_age = 0s);
  void pass(Time time);
  // How many lines of the log contain `what`.
  std::ptrdiff_t logged(const std::string& what) const;

  std::map<std::string, std::string> found_at;  // hosts of nodes that answer elsewhere
  Time now = 1000s;
  const Wall_Time started = std::chrono::system_clock::now() - 1h;
  Time stopped{};  // how far another clock is ahead
  bool hold = false;
  std::map<std::string, Http_Reply> primaries, states, standbys, served;  // by path
  // If set, peers answer what this returns.
  std::function<Http_Reply(const std::string& peer, const std::string& target)> answers;
  std::vector<std::pair<std::string, std::string>> asked;
  struct Held {
    std::string peer, target;
    Time sent_at;
    std::function<void(Http_Reply)> done;
  };
  std::vector<Held> held;
  std::map<std::string, std::string> tokens;  // by candidate
  std::vector<std::string> log;
  Voter_Lists stored;        // the lists that it would have after a restart
  bool store_fails = false;  // `stored` cannot be written
  History changes;           // of state, as passed to the last on_change
  int scarce = 0;            // how many more calls of on_change throw std::bad_alloc
  int lost_lines = 0;        // how many more lines cannot be logged, for the same reason
  Repmgr_Node node;
};
