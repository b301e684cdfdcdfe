#include "tests/world.hpp"

#include <algorithm>
#include <atomic>
#include <nlohmann/json.hpp>

#include "node/rules/voting.hpp"

Node make_node(int id, const std::string& name, const std::string& type, const std::string& site) {
  Node node;
  node.id = id;
  node.name = name;
  node.site = site;
  node.type = type;
  node.active = true;
  node.host = "127.0.0.1";
  return node;
}

std::vector<Node> make_site(int size) {
  std::vector<Node> nodes;
  for (int i = 1; i <= size; ++i) {
    nodes.push_back(make_node(i, "n" + std::to_string(i), i == 1 ? "primary" : "standby"));
  }
  return nodes;
}

Voter_Lists known_site(int size) {
  lists::Held held;
  held.scope.site = "default";
  held.current = lists::first_list(members_of(make_site(size)));
  Voter_Lists known;
  known.held.push_back(std::move(held));
  return known;
}

Facts make_facts(std::vector<Node> nodes, bool in_recovery, Time asked_at) {
  Facts facts;
  facts.asked_at = facts.nodes_read_at = asked_at;
  facts.reachable = facts.nodes_known = true;
  facts.in_recovery = in_recovery;
  facts.nodes = std::move(nodes);
  return facts;
}

Facts standby_facts(Lsn sender_lsn, Lsn received, Lsn replayed) {
  Facts facts = make_facts(make_site(3), true);
  facts.replication.known = facts.replication.receiving = true;
  facts.replication.status = "streaming";
  facts.replication.from = "10.0.0.1";
  facts.replication.sender_lsn = sender_lsn;
  facts.replication.received = received;
  facts.replication.position = replayed;
  facts.replication.timeline = 3;
  return facts;
}

std::string votes_of(const Repmgr_Node& node) {
  const Report report = node.get_report();
  return report.lists.empty() ? std::string() : describe_lists(report.lists);
}

std::optional<Lag> lag_of(const Repmgr_Node& node) {
  return node.read([](const Core& core, Now now) {
    return core.may_serve_reads(now) ? std::optional(core.lag_at(now.time)) : std::nullopt;
  });
}

lists::Served lists_of(const Repmgr_Node& node, const lists::Scope& scope) {
  return node.read([&](const Core& core, Now) { return core.served_lists(scope); });
}

Addresses addresses_of(const Repmgr_Node& node) {
  return node.read([](const Core& core, Now) { return core.addresses(); });
}

State_Report report_of(const Repmgr_Node& node) {
  return node.read([](const Core& core, Now now) { return core.state_report(now); });
}

Time max_age_of(const Repmgr_Node& node) {
  return node.read([](const Core& core, Now) { return core.max_peer_age(); });
}

Vote_Question request_to(const Core& voter, const std::string& candidate, const std::string& token,
                         const std::string& instance) {
  const lists::Numbers numbers{voter.id_of(candidate), voter.list_number(), 0, {}};
  return {candidate, token, {voter.scope, numbers}, instance};
}

Vote_Question request_to(const Repmgr_Node& voter, const std::string& candidate,
                         const std::string& token, const std::string& instance) {
  return voter.read(
      [&](const Core& core, Now) { return request_to(core, candidate, token, instance); });
}

std::string request_target(const Repmgr_Node& voter, const std::string& candidate) {
  return print_question({make_node(0, voter.name()), request_to(voter, candidate)});
}

Ask_Peer as_text(Http_Get get, const std::map<std::string, std::string>* found_at) {
  return [get = std::move(get), found_at](const Question& question, Time timeout,
                                          std::function<void(Replied)> done) {
    get(question.peer, print_question(question), timeout,
        [question, found_at, done = std::move(done)](const Http_Reply& reply) {
          Replied read = read_reply(question, reply);
          if (found_at && found_at->contains(question.peer.name)) {
            read.host = found_at->at(question.peer.name);
          }
          done(std::move(read));
        });
  };
}

void no_peers(const Question& question, Time, const std::function<void(Replied)>& done) {
  done(read_reply(question, {}));
}

World::World(Node_Settings settings, Grant_Store grants, History history, Voter_Lists voters)
    : node(std::move(settings), {.ask = as_text(
                                     [this](const Node& peer, const std::string& target, Time,
                                            std::function<void(Http_Reply)> done) {
                                       asked.emplace_back(peer.name,
                                                          target.substr(0, target.find("&id=")));
                                       if (hold) {
                                         held.push_back({peer.name, target, now, std::move(done)});
                                       } else {
                                         done(reply(peer.name, target, now));
                                       }
                                     },
                                     &found_at),
                                 .resolve = nullptr,
                                 .clock = [this] { return std::atomic_ref(now).load(); },
                                 .other_clocks = {[this] { return now + stopped; }},
                                 .log =
                                     [this](Log_Level, const std::string& line) {
                                       if (lost_lines > 0 && lost_lines-- > 0)
                                         throw std::bad_alloc();
                                       log.push_back(line);
                                     },
                                 .grants = std::move(grants),
                                 .voters = std::move(voters),
                                 .store_voters =
                                     [this](const Voter_Lists& lists, Deadline) {
                                       if (!store_fails) stored = lists;
                                       return !store_fails;
                                     },
                                 .history = std::move(history),
                                 .on_change =
                                     [this](const History& told) {
                                       if (scarce > 0 && scarce-- > 0) throw std::bad_alloc();
                                       changes = told;
                                     },
                                 .wall_clock = [this] { return started + (now - 1000s); }}) {}

Http_Reply World::reply(const std::string& peer, const std::string& target, Time sent_at) const {
  const auto& replies = target.starts_with("/state")     ? states
                        : target.starts_with("/standby") ? standbys
                        : target.starts_with("/lists")   ? served
                                                         : primaries;
  const auto found = replies.find(peer);
  Http_Reply reply = answers                  ? answers(peer, target)
                     : found == replies.end() ? Http_Reply{0, {}, Cause::refused}
                                              : found->second;
  reply.sent_at = sent_at;
  return reply;
}

void World::names(const std::string& voter, const std::string& primary) {
  primaries[voter] = {200, R"({"Primary":")" + primary + R"("})", {}};
}

Ballot World::vote_for(const std::string& candidate) {
  Ballot ballot = vote_for(candidate, tokens[candidate]);
  if (ballot.granted) tokens[candidate] = ballot.token;
  return ballot;
}

Ballot World::vote_for(const std::string& candidate, const std::string& token,
                       const std::string& instance) {
  return node.grant_vote(request_to(node, candidate, token, instance));
}

void World::primary_reports(Lsn position) {
  const Json body = {
      {"state", "Primary"}, {"unbound", nullptr},         {"position", print_lsn(position)},
      {"timeline", 3},      {"wal", print_lsn(position)}, {"walAge", 0},
      {"walFrom", 1}};
  states["n1"] = {200, dump(body), {}};
}

void World::release(const std::string& peer) {
  for (auto& question : std::exchange(held, {})) {
    if (!peer.empty() && question.peer != peer) {
      held.push_back(std::move(question));
      continue;
    }
    question.done(reply(question.peer, question.target, question.sent_at));
  }
}

void World::look(Facts facts, Time list_age) {
  facts.asked_at = facts.replication.asked_at = facts.replication.standbys_asked_at = now;
  facts.nodes_read_at = now - list_age;
  node.learn(std::move(facts));
  node.refresh();
  node.refresh();
}

void World::pass(Time time) {
  std::atomic_ref(now).store(now + time);  // while its server answers
  node.refresh();
  node.refresh();
}

std::ptrdiff_t World::logged(const std::string& what) const {
  return std::count_if(log.begin(), log.end(),
                       [&](const std::string& line) { return line.find(what) != line.npos; });
}
