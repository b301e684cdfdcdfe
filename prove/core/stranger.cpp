// The adversary of the model checker: a client that is not a node, in a cluster without a cluster
// key. It reaches every node at any time. It can read all that the nodes publish, such as names,
// instances and the numbers of memberships, and it keeps the tokens that it is given. It cannot
// read or alter the traffic between the nodes, nor answer in the place of a node.
//
// A request is one choice from each of the tables below.

#include <algorithm>
#include <iterator>
#include <string>
#include <string_view>

#include "prove/core/search.hpp"

namespace primgr::prove {

namespace {

// The primary, another node, and no node.
constexpr std::string_view claimed_names[] = {"n1", "n3", "n9"};

// None, those of the two nodes, and one that no node has.
constexpr std::string_view claimed_instances[] = {"", "&instance=i1", "&instance=i3",
                                                  "&instance=i9"};

// `@` stands for the number of the membership that the voter holds. A parameter that ends with `=`
// gets the token. The other forms show none.
constexpr std::string_view request_forms[] = {
    "&id=1&round=1&current=@&site=s",
    "&id=1&round=1&current=@&site=s&token=",
    "&id=3&round=1&current=@&site=s",
    "&id=3&round=1&current=@&site=s&token=",
    "&id=1&round=9&current=@&pending=9.1.0&site=s&token=",
    "&id=1&round=9&current=9.1.0&site=s",
    "&id=2&round=9&current=9.2.0&site=s",
    "&id=1&round=1&current=0.0.0&site=t&token=",
    "&id=1&round=1&current=@&site=s&timeline=1&wal=0/1&walAge=0&token=",
    "&handback="};

// Takes the lowest digit of `number`, whose base is the size of the table.
template <std::size_t size>
std::string choose(const std::string_view (&table)[size], int& number) {
  const std::string_view chosen = table[static_cast<std::size_t>(number) % size];
  number /= static_cast<int>(size);
  return std::string(chosen);
}

}  // namespace

int Core_Search::stranger_requests() {
  return static_cast<int>(std::size(claimed_names) * std::size(claimed_instances) *
                          std::size(request_forms));
}

// n1 is Primary, and the voters that it reaches have granted their leases to no other process.
void Core_Search::check_quorum(const State& state) {
  if (!primary(state, 0)) result = "n1 is healthy, and has lost its quorum";
  for (int voter = 0; voter < scope_.nodes && result.empty(); ++voter) {
    const Host& host = known(state, voter).host;
    const bool taken = host.core.promise.is_bound_to_another({n(0), Host::instance(0)}, host.now);
    if (taken && !is_cut(0, voter)) result = "a non-member holds the lease of " + n(voter);
  }
}

void Core_Search::intrude(State& state, int voter, int request) {
  std::string target = "/primary?candidate=" + choose(claimed_names, request);
  target += choose(claimed_instances, request);
  target += choose(request_forms, request);
  if (const std::size_t at = target.find('@'); at != target.npos) {
    const auto [round, count] = known(state, voter).host.core.list_number();
    target.replace(at, 1,
                   std::to_string(round.number) + "." + std::to_string(round.maker) + "." +
                       std::to_string(count));
  }
  Open question{Question_Kind::vote, voter, 0, {}};
  if (target.ends_with('=') && state.obtained[voter]) {
    target += '#';
    question.tokens[0] = state.obtained[voter];
  }
  question.text = memory.text(target);
  if (telling_) say("a non-member sends " + n(voter) + " " + target);
  const Late response = serve(state, voter, voter, question, Store::works);
  if (response.tokens[0]) state.obtained[voter] = response.tokens[0];
}

}  // namespace primgr::prove
