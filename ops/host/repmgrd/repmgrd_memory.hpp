// Reads and changes what repmgrd keeps in the shared memory of its server.
//
// These functions need only inspect_configuration(). A server that does not answer is no error.

#pragma once

#include <optional>
#include <vector>

#include "cluster/failover/repmgrd_state.hpp"
#include "ops/host/inspection/host.hpp"
#include "ops/host/system/session.hpp"

namespace primgr::ops {

// The other active rows of this node's repmgr.nodes, with id, name, type and conninfo.
std::vector<Registered_Node> read_other_nodes(const Host& host, const Login& own);

// None: the server does not answer, or the node is not registered there.
std::optional<Repmgrd_State> read_repmgrd_state(const Host& host, const Login& own);
// Of those nodes that answer.
std::vector<Repmgrd_State> read_repmgrd_states(const Host& host,
                                               const std::vector<Registered_Node>& nodes);

// Reads this node's state again and again in one session. Use it as the server's owner.
class Repmgrd_Reader {
 public:
  // As read_repmgrd_state(). It logs in only if the last session has ended.
  std::optional<Repmgrd_State> read(const Host& host);
  void close() { session_.reset(); }
  // The one with which read() has succeeded.
  const Login& login() const { return login_; }

 private:
  Login login_;
  std::optional<Session> session_;
};

// Does nothing unless the notice is still that one, and repmgrd still sees its upstream. Returns
// whether it was withdrawn.
bool withdraw_notice(const Host& host, const Login& own, int notice);
// Does nothing if there is a notice by now, or if repmgrd would cancel that election. Returns
// whether it was sent.
bool send_rerun_notice(const Host& host, const Login& own);

}  // namespace primgr::ops
