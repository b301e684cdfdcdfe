#include "node/peers/places.hpp"

#include <algorithm>
#include <utility>

namespace primgr {

namespace {

// Whether the reply is from that node of that cluster. None: it does not say so.
std::optional<bool> says_it_is(const Question& question, const State_Report& report) {
  const std::uint64_t system = std::get<State_Question>(question.content).system;
  if (report.system && system && report.system != system) return false;
  if (report.id) return report.id == question.peer.id;
  return report.detailed ? std::optional(true) : std::nullopt;
}

}  // namespace

std::optional<Address> Peer_Addresses::of(const std::string& name) const {
  for (const auto& [peer, at] : by_name) {
    if (names_equal(peer, name)) return Address{at.host, at.port ? at.port : port};
  }
  return std::nullopt;
}

void Peer_Places::use(Peer_Addresses addresses) {
  const Mutex_Lock lock(mutex_);
  std::swap(addresses_, addresses);
}

void Peer_Places::remember(const Addresses& addresses) {
  const Mutex_Lock lock(mutex_);
  for (const auto& [id, known] : addresses) {
    const Node_Host host = hosts_of({.host = known.host, .hostaddr = known.hostaddr}).front();
    if (addresses_.of(known.name) || host.at.empty()) continue;
    answered_[id] = {{host.name, addresses_.port}, host.at};
  }
}

std::vector<Place> Peer_Places::of(const Node& peer, bool identifies) const {
  const Mutex_Lock lock(mutex_);
  std::vector<Place> places;
  if (const auto configured = addresses_.of(peer.name)) {
    places = {{*configured, configured->host, {}, false}};
  } else {
    for (const auto& [name, at] : hosts_of(peer)) places.push_back({{name, addresses_.port}, at});
  }
  std::erase_if(places, [](const Place& place) { return place.at.empty(); });
  const auto last = answered_.find(peer.id);
  if (last == answered_.end()) return places;
  const auto place =
      std::ranges::find_if(places, [&](const Place& p) { return p.is_at(last->second); });
  if (place == places.end()) {
    places.insert(identifies ? places.end() : places.begin(), last->second);
  } else {
    place->answered = last->second.answered;
    std::rotate(places.begin(), place, place + 1);
  }
  return places;
}

bool Peer_Places::is_from_peer(const Question& question, const Place& place, Replied& reply) {
  const int peer = question.peer.id;
  const std::optional<bool> says_so = says_it_is(question, std::get<State_Report>(reply.says));
  const Mutex_Lock lock(mutex_);
  const auto last = answered_.find(peer);
  const bool here = last != answered_.end() && last->second.is_at(place);
  // The Python service does not say who it is, nor does a daemon that cannot read repmgr.nodes. So
  // such an answer does not count against a place that is known.
  const bool is = says_so.value_or(here || last == answered_.end());
  if (is) answered_[peer] = place;
  if (!is && here) answered_.erase(last);
  if (says_so && is && place.listed) {
    reply.host = place.address.host;
    if (place.at != reply.host) reply.hostaddr = place.at;
  }
  return is;
}

}  // namespace primgr
