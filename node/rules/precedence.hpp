// Precedence: no node becomes Primary beside evidence of a better one. Pure functions: no I/O, no
// state. Thread-safe. They do not throw.
//
// Leases order the primaries of one site, and a voter remembers only the timelines for which it has
// voted. A candidate often sees more than its voters know, so it applies rules of its own. A node
// that has been Primary on a timeline has *served* on it, and *claims* that timeline.
//
// 1. A candidate learns the newest timeline that another node claims, in whichever site, unless the
//    promotion of that node is void. It stores that timeline, and does not become Primary on an
//    older one. If that node's server was down, this ends when the node reports no claim any more.
// 2. A candidate without a claim waits while another site has a Primary. The evidence is the report
//    of that Primary, or of any node whose lease it holds. If the evidence outlasts
//    time_until_void(), the candidate's promotion is void, and it stores that.
// 3. A node keeps its claim while its server is down, until it sees a successor: another Primary,
//    in a report that was requested after the server went down, and before this node is Primary
//    again. A daemon that has just started assumes that its server has been down. A standby has no
//    claim.
//
// A primary that returns looks for this evidence afresh, and also waits for a promotion in another
// site, by rule 6 of overtaking.hpp. A node that has just been promoted uses the reports that it
// has, so that a site which does not answer delays no failover. A voter whose database names a void
// node continues to vote for its Primary, by rule 5 there, or else no node would be Primary.
//
// Why the other guarantees still hold. The rules only withhold the state Primary, and take no vote
// away. They are not applied while a quorum is unbroken, so a drill in another site cannot stop a
// healthy primary. It could if the voters learnt timelines in this way. A daemon that restarts
// within its own lease continues an unbroken quorum if it has stored that it had one. The lease
// alone does not show that, because every candidate votes for itself.
//
// What they add. Suppose that A and B are in two sites, and that both reach the other one's daemon.
// If B is promoted while A is Primary, B waits by rule 2. If A returns after B has served, A yields
// by rule 1, even while the server of B restarts. If A returns in between, it waits for B, and then
// one of the former cases applies. If B is stopped and A goes on, B loses its claim by rule 3, and
// then is like any node that is promoted beside A. So the later node does not become Primary,
// unless both decide within the age of one report. Because the results are stored, the later node
// does not take over when the better one fails either, which would discard the commits that it
// lacks. repmgrd promotes a standby only while that standby reaches a node of the primary's site,
// so the evidence of rule 2 normally exists.
//
// Why two primaries that stop together do not both lose their claims. A loses its claim only if B
// was Primary after the server of A went down, and B only if A was Primary later still.
//
// Why no ordinary change is held up. Every promotion begins a timeline above those that it descends
// from, so rule 1 concerns only a node whose history has been left behind. A claim outlasts its
// server only while no node is seen to be Primary. A Primary that has stopped says so itself, which
// outweighs the older reports of its voters. One that has failed cannot renew its leases, and is
// forgotten within seconds, so its successor is never void. A lease alone is no evidence, because
// the daemons of a new cluster are all bound while none is Primary.
//
// The operator overrides the rules by stopping the other server and running --forget-timeline on
// the preferred node. That node then disregards the claims of servers that are down, until it
// is Primary, which ends those claims, or sees a successor itself.

#pragma once

#include "node/rules/overtaking.hpp"

namespace primgr {

// What a node reports for these rules. A node that reports nothing is no evidence.
struct Claim {
  int served_timeline = 0;  // the timeline that it claims; 0: none
  bool contends = false;    // it is a candidate without a claim, and may still become Primary
  int holder_node = 0;      // the node_id of the Primary that has its lease, or is itself; 0: none
  bool is_void = false;     // its promotion is void by rule 2
};

// What a candidate sees of other nodes at one moment.
struct Rival_Evidence {
  // Rule 1: the node that claims the newest timeline.
  struct Served {
    int node = 0, timeline = 0;
    bool is_confirmed = false;  // its server runs on that timeline; false: it may come up otherwise
  } newest;
  // Rule 2: the Primary of another site.
  struct Sighting {
    int node = 0;                    // 0: there is none
    Time seen_at{};                  // when the last report that showed it was requested
    std::optional<Time> since = {};  // since when this candidate has waited for it
  } elsewhere;
};

// A successor within one site waits for at most a lease, and is overtaken after the grace period.
// One in another site gets both, since evidence that old cannot be of a primary that had failed.
inline Time time_until_void(const Lease& lease) {
  return lease.vote_lease + grace_period(lease);
}

// In the following, `timeline` is that of the candidate's server. It is 0 if it is not known, and
// what is stored then counts as being about that server.

bool has_served(const Standing& standing, int timeline);
bool is_void(const Standing& standing, int timeline);

// The standing of a node that has seen a successor.
Standing without_claim(Standing standing);

// The standing of a candidate without an unbroken quorum after it has seen that evidence.
Standing with_evidence(Standing standing, int timeline, const Rival_Evidence& evidence,
                       const Lease& lease);

// Why that candidate may not become Primary: Cause::superseded by rule 1, Cause::other_site or
// Cause::void_promotion by rule 2. Cause::none: it may.
Cause find_precedence(const Standing& standing, int timeline, const Rival_Evidence& evidence);

// Whether the candidate is superseded only by the claim of a node whose server is down.
bool awaits_server(const Standing& standing, int timeline);

}  // namespace primgr
