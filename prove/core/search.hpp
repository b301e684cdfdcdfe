// Searches every order of events in a small cluster, breadth first, through step().

#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include "prove/core/memory.hpp"
#include "prove/core/scopes.hpp"

namespace primgr::prove {

// The nodes of a scope with histories, as indexes.
inline constexpr int n1 = 0, n2 = 1, n3 = 2;

// For the lines about the steps: the name of node k, and a time in seconds.
inline std::string n(int k) {
  return Host::name(k);
}
std::string describe(Time time);

class Core_Search {
 public:
  Core_Search(const Core_Scope& scope, Left_Out left_out);

  // Searches for `seconds` at most. Returns whether no violation was found. Otherwise `result`
  // describes it, and `trace` has the steps to it, in words.
  bool run(double seconds);
  bool exhausted = false;  // the whole scope was searched
  std::string result;
  std::vector<std::string> trace;
  std::size_t states() const { return states_.size(); }
  std::size_t expanded = 0, healed = 0;
  int depth = 0;  // the steps to the last state that was expanded
  Core_Memory memory;

 private:
  static constexpr int most_nodes = 4, most_tokens = 14, most_late = 2, tokens_of_text = 2;
  static constexpr std::uint8_t rows_of_sites = 0x27;  // Database_State::rows with n2 elsewhere
  using Token = std::uint8_t;                          // 0: none

  // A message that was sent and has not arrived.
  struct Late {
    std::uint32_t text;
    std::uint8_t used, reply, kind, asker, peer, current;
    Token tokens[tokens_of_text];
  };
  // What the rules of precedence must conclude about n1 or n2, see claims.cpp.
  struct Expected_Claim {
    bool claims = false;        // it has been Primary, and has seen no successor
    bool was_down = false;      // its server or its daemon, since it was Primary
    bool had_quorum = false;    // at its last decision
    bool continues = false;     // its daemon has just restarted within that quorum
    bool is_preferred = false;  // by the operator
  };
  // What n2 has last reported to n1. `outdated`: a running server, before --forget-timeline.
  enum class Reported_Claim : std::uint8_t { no_answer, none, down, running, outdated };
  // What has happened in a scope with histories, see story.cpp.
  struct Story {
    std::uint8_t stage, partition;
    bool n3_follows;
    std::uint8_t stopped_servers, stopped_daemons;  // on hosts that have power; bit 0 is n1
    // For n1 and n2: the steps of time in which the other one was Primary after n2's promotion was
    // requested.
    std::uint8_t lacks[2];
    bool returned_knowing;  // n1 has returned within reach of the promotion, and no fault followed
    bool lagged;            // n2 lacks commits of the time before its promotion
    bool forgot;            // a daemon has lost what it had in memory
    // While n1 is cut off from all: the standbys that confirmed its WAL until then, and whose
    // daemons answered it. Bit 0 is n1.
    std::uint8_t regular_standbys;
    // For the rules of precedence:
    Expected_Claim expected[2];
    Reported_Claim n2_reported;
    // What n1 has seen as a candidate without a quorum: that n2 had a claim while its server ran;
    // that it had one in its last report.
    bool n1_has_seen, n1_awaits;
    std::uint8_t n2_waited;  // the steps of time in a row in which n2 could see n1 as Primary
    std::uint8_t unused[3];
  };
  struct State {
    std::uint32_t host[most_nodes];
    // The tokens of each host, in the order of Known::tokens.
    Token tokens[most_nodes][most_tokens];
    // Time since its last 200, in ms. check_delay stands for check_delay or longer.
    std::uint16_t ago[most_nodes];
    Late late[most_late];
    Token obtained[most_nodes];   // the token that the stranger last got from each node
    std::uint8_t changes, units;  // how many are left
    std::uint8_t gone;            // nodes that were declared lost
    // For the WAL: the node that was Primary last, and the position of the last promotion.
    std::uint8_t writer, fork, timeline;
    std::uint8_t lost;  // nodes whose servers have lost WAL, and are no standbys since
    std::uint8_t unused;
    Story story;
  };
  static_assert(std::has_unique_object_representations_v<State>);

  // What happens to a message.
  enum Fate : std::uint8_t {
    arrives,
    is_lost,
    answer_is_lost,
    question_is_late,
    answer_is_late,
    not_stored,
    stored_unsure
  };
  struct Action {
    enum Kind : std::uint8_t {
      nothing,
      turns,
      follows,
      restarts,
      passes,
      stands_still,
      delivers,
      copies,
      loses,
      gives_up,
      forges,
      names,
      declares,
      replicates,
      loses_wal,
      intrudes,
      continues  // the story
    } kind{};
    std::uint8_t a = 0, b = 0, how = 0;
    Store store{};
    std::uint8_t fates[most_nodes] = {};
  };

  const Core_Memory::Known& known(const State& state, int k) const {
    return memory.known(state.host[k]);
  }
  bool is_cut(int a, int b) const { return scope_.cut && a + b == 2 && a != b; }
  bool primary(const State& state, int k) const { return known(state, k).primary; }
  bool promoted(const State& state, int k) const {
    return !known(state, k).host.database.in_recovery;
  }

  const Result& apply(State& state, int k, const Operation& operation, const Token* text_tokens,
                      std::size_t text_count, std::vector<Token>* tokens_out);
  struct Open {
    Question_Kind kind;
    int to;
    std::uint32_t text;
    Token tokens[tokens_of_text];
  };
  std::vector<Open> ask(State& state, int k, const Operation& operation);
  void deliver(State& state, int k, const Open& question, Fate fate);
  // Returns an answer: its text id, and its tokens.
  Late serve(State& state, int asker, int peer, const Open& question, Store store);
  void take(State& state, const Late& answer);
  void fail(State& state, int asker, int peer, Question_Kind kind);
  void turn(State& state, int k, const std::uint8_t* fates, Store store, bool asks_states = true);
  void pass(State& state, int standing);
  void pass_healthily(State& state);
  void look(State& state, int k, const Database_State& database);
  void act(State& state, const Action& action);
  void lose_wal(State& state, int k, bool writes_on);
  // In prove/core/stranger.cpp: the number of different requests, and one of them to a node.
  static int stranger_requests();
  void intrude(State& state, int voter, int request);
  // In prove/core/story.cpp.
  static bool has_server(const State& state, int k);
  static bool reaches(const State& state, int a, int b);
  Database_State database_in_story(const State& state, int k) const;
  std::vector<Action> story_steps(const State& state) const;
  void boot(State& state, int k);
  void take_turns(State& state, int without_reports);
  void pass_in_story(State& state);
  void open_story(State& state);
  int most_lost_units() const;
  void continue_story(State& state, const Action& action);
  void check_history(const State& state, int k);
  void check_records(const State& state);
  bool story_ends_well(const State& from, bool without_n1);
  // In prove/core/claims.cpp.
  void expect_after_boot(State& state, int k, bool has_lease) const;
  static void expect_after_override(State& state, int k);
  bool sees_primary(const State& state, int k) const;
  Reported_Claim claim_of_n2(const State& state) const;
  void expect_of_n1(State& state) const;
  std::string find_needless_wait(const State& state, int k) const;
  std::string find_broken_precedence(const State& state, int k, bool was_primary) const;
  void check_precedence(State& state, int k, bool was_primary, bool has_reports);
  void count_wait(State& state) const;
  int units_until_void() const;

  void rename_tokens(State& state);
  void check(const State& state, int k, bool was_primary);
  void check_quorum(const State& state);
  void check_reads(const State& state);
  bool may(const State& state) const;

  template <class Go>
  void successors(const State& state, Go go);
  template <class Go>
  void turns(const State& state, int k, Go go) const;
  bool is_healthy(const State& state, const Action& action) const;
  Database_State database_of(int k, int role, int rows) const;

  bool heals(const State& state, int k);
  std::string unhealed(const State& state);
  void tell(std::size_t at);
  void say_states(const State& state);
  void say(std::string sentence) {
    if (telling_) trace.push_back(std::move(sentence));
  }

  State first_state();
  bool add(const State& state, std::uint32_t parent, const Action& action);

  Core_Scope scope_;
  Host_Settings settings_;
  std::uint16_t check_delay_ms_;
  int longest_units_;
  std::uint32_t no_reply_ = 0;
  bool telling_ = false;
  bool endless_ = false;
  int unhealed_ = -1;
  Token next_token_ = 1;
  std::vector<State> states_;
  struct Came {
    std::uint32_t parent;
    Action action;
  };
  std::vector<Came> came_;
  std::vector<std::uint32_t> table_;
};

}  // namespace primgr::prove
