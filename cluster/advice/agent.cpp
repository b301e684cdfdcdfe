// primgr itself cannot do its work on a node. That node's server may well accept writes, so these
// situations come before any promotion.

#include <algorithm>

#include "cluster/advice/guesses.hpp"
#include "cluster/advice/situations.hpp"
#include "cluster/reports/contact.hpp"

namespace primgr::situations {

namespace {

// Whether a standby has lost contact with this node only recently. Its WAL receiver counts as
// streaming for a minute after the sender's host is gone.
bool is_missed_recently(const Cluster_View& view, const Node_Status& node) {
  return std::ranges::any_of(view.all, [&](const Node_Status& other) {
    const double seen = other.repmgrd_may_act() ? other.notes.upstream_seen.value_or(0) : 0;
    const Time stale = other.lag.stale.value_or(Time::zero());
    const bool misses = (seen > 10 && seen < 90) || (stale > 2s && stale < 90s);
    return misses && names_as_primary(other, node);
  });
}

// A daemon that does not answer cannot tell its configuration file. If the other nodes have one of
// their own, its host probably has several clusters, and primgr.service belongs to another one.
Advice restart_primgr(const Cluster_View& view, const Node_Status& node) {
  const auto has_own_config = [](const Node_Status& other) {
    return is_system_config(other.config_file);
  };
  if (std::ranges::any_of(view.all, has_own_config)) {
    return Advice(Repair::by_hand, node,
                  "primgr on {node} does not answer ({value}), but its host does. Restart the "
                  "primgr service of this cluster there, such as primgr@NAME.")
        .with_value(node.error);
  }
  return Advice(Repair::restart_primgr, node,
                "primgr on {node} does not answer ({value}), but its host does.")
      .with_value(node.error);
}

// The node on which roles and privileges have to be created for `node`.
const Node_Status& where_roles_are_made(const Cluster_View& view, const Node_Status& node) {
  if (view.writers.empty()) return view.last ? *view.last : node;
  return node.writes() || node.is_witness() ? node : *view.writers.front();
}

// The server is up, but refuses primgr's login or a query.
Advices admit_primgr(const Cluster_View& view, const Node_Status& node) {
  constexpr std::string_view refuses =
      "PostgreSQL on {other} is running, but refuses primgr. Do not promote another node.";
  constexpr std::string_view if_no_help = "If that does not help";
  const Reason& reason = node.decision.reason;
  const Advice correct =
      Advice(Repair::by_hand, node,
             "PostgreSQL on {node} refuses primgr: {value}. Correct that, and do not promote "
             "another node.")
          .with_value(reason);
  // Its operator has chosen the role, and admits it.
  if (node.lacks_setup && node.lag.problem.cause() != Cause::right) return {correct};
  const Node_Status& writer = where_roles_are_made(view, node);
  // --setup manages the role primgr, and its rule in pg_hba.conf.
  const bool is_managed = node.role.empty() || node.role == "primgr";
  Advices grant = {{is_managed ? Repair::set_up : Repair::grant_role, writer, node, refuses}};
  if (is_managed && writer.lacks_setup) {
    // --setup would also change the failover of that node.
    grant = {{Repair::by_hand, writer, node,
              "PostgreSQL on {other} is running, but refuses the role primgr. Run primgr.sql on "
              "{node}, as in doc/health-check.md#log-in-without-superuser-privileges, and do not "
              "promote another node."}};
  }

  if (reason.cause() == Cause::login) {
    if (node.uses_tcp) {
      return {{Repair::reset_conninfo, node,
               "PostgreSQL on {node} is running, but refuses primgr over TCP. Without conninfo, "
               "primgr uses the Unix socket."}};
    }
    if (!is_managed) {
      return {{Repair::by_hand, node,
               "PostgreSQL on {node} is running, but does not admit the role that primgr is "
               "configured to use. Add a rule for it to pg_hba.conf, and do not promote another "
               "node."}};
    }
    if (&writer == &node) return grant;
    const Advices admit = {{Repair::set_up, node, refuses}};
    return writer.lacks_setup ? or_else(grant, if_no_help, admit)
                              : or_else(admit, if_no_help, grant);
  }
  if (reason.cause() == Cause::right) {
    // A witness has a server of its own, and --setup needs repmgr.nodes there.
    if (node.is_witness() && node.server == Server::refuses && is_managed && view.primary) {
      return {{Repair::register_node, node, *view.primary,
               "Register the witness {node} again: its server does not admit the role primgr, as "
               "if it had been created anew."}};
    }
    // Debian's packages create an empty cluster where the volume should be mounted.
    return or_else(grant, if_no_help,
                   {{Repair::by_hand, node,
                     "The data volume of {node} may not be mounted, and an empty server may be "
                     "running in its place. Stop that server, and mount the volume."}});
  }
  if (node.lag.problem.cause() == Cause::right) return grant;
  return {correct};
}

}  // namespace

Advices primgr_is_too_old(const Cluster_View& view) {
  Node_Pointers old;
  for (const Node_Status& node : view.all) {
    if (node.is_too_old()) old.push_back(&node);
  }
  if (old.empty()) return {};
  return {Advice(Repair::by_hand, *old.front(),
                 "{value} Until then, the forecast of a failover may be wrong.")
              .with_value(describe_too_old(old))};
}

Advices wrong_identity(const Cluster_View& view) {
  for (const Node_Status& node : view.all) {
    const Reason& error = node.error;
    if (error.cause() == Cause::unresolved && view.primary) {
      return {Advice(Repair::register_node, node, *view.primary,
                     "Register {node} again: repmgr.nodes has a host for it, but {value}. If that "
                     "name is right, correct DNS instead.")
                  .with_value(error)};
    }
    if (error.cause() != Cause::another_node) continue;
    const std::string answers_as(error.detail());
    const Node_Status* known = view.find(answers_as);
    const bool shares_host = known && !node.row.host.empty() && known->row.host == node.row.host;
    if (shares_host || (known && !known->answered)) {
      return {Advice(Repair::by_hand, node,
                     "{value} answers at the address of {node}. Correct conninfo in the "
                     "repmgr.conf of {node}, and register it again with repmgr's --force.")
                  .with_value(answers_as)};
    }
    return {Advice(Repair::set_node_name, node, "primgr on {node} still has the name {value}.")
                .with_value(answers_as)};
  }
  return {};
}

Advices key_differs(const Cluster_View& view) {
  auto odd = std::ranges::find_if(view.all, &Node_Status::has_other_key);
  if (odd == view.all.end()) return {};
  // Seen from the node with the outdated key, it is the primary's key that differs.
  if (!view.primary && view.last && view.last->has_other_key()) {
    odd = std::ranges::find_if(view.all, &Node_Status::answered);
    if (odd == view.all.end()) return {};
  }
  constexpr std::string_view if_in_file = "If the nodes use cluster_key_file";
  const Advices copy_file = {
      {Repair::by_hand, *odd, "Copy that file to {node}, and reload primgr there."}};
  if (std::ranges::any_of(view.all, &Node_Status::lacks_setup)) {
    return {{Repair::by_hand, *odd,
             "{node} does not have the cluster key of the other nodes. Give it the same "
             "cluster_key_file, and reload primgr there."}};
  }
  if (odd->is_witness()) {
    return or_else({{Repair::set_up, *odd,
                     "The witness {node} does not have the cluster key of the other nodes. Copy "
                     "it from the primary."}},
                   if_in_file, copy_file);
  }
  return or_else(
      {{Repair::by_hand, *odd,
        "{node} does not have the cluster key of the other nodes, and gets it only by "
        "replication. Run primgr --repair there as root: it reads the key from the other "
        "servers, and offers the repair that {node} needs."}},
      if_in_file, copy_file);
}

Advices primgr_is_down(const Cluster_View& view) {
  Node_Pointers nodes = view.up_first;
  if (view.last) nodes.insert(nodes.begin(), view.last);
  for (const Node_Status* node : nodes) {
    if (node->answered || node->is_claimant) continue;
    const Cause cause = node->error.cause();
    const bool silent =
        (is_silence(cause) || cause == Cause::unresolved) && !has_outlived_daemon(view.all, *node);
    if (silent && !view.is_followed(*node)) continue;
    if (silent && is_missed_recently(view, *node)) {
      if (node == view.last && !view.promotion.veto.empty()) continue;  // waiting would not help
      return {{Repair::wait, *node,
               "Wait: neither primgr nor PostgreSQL on {node} answers. If its host is gone, that "
               "will be certain within a minute."}};
    }
    if (!is_silence(cause) && cause != Cause::refused) {
      return {Advice(Repair::by_hand, *node, "primgr on {node} gives no usable answer: {value}")
                  .with_value(with_advice(node->error, node->row.name))};
    }
    const std::string_view install =
        std::ranges::any_of(view.all, &Node_Status::lacks_setup)
            ? "Install primgr on {node} as on the other nodes."
            : "Install primgr on {node}, and run primgr --setup there with the options of the "
              "other nodes.";
    const Advices restart = or_else({restart_primgr(view, *node)}, "If that host was never set up",
                                    {{Repair::by_hand, *node, install}});
    return or_else(restart, "If primgr is running there",
                   {{Repair::by_hand, *node, "Open primgr's port on {node} for the other nodes."}});
  }
  return {};
}

Advices database_refuses_primgr(const Cluster_View& view) {
  for (const Node_Status& node : view.all) {
    // A missing extension is another case: registering the primary creates it.
    const bool lacks_privilege =
        (node.is(State::unknown) && node.decision.reason.cause() == Cause::right) ||
        node.lag.problem.cause() == Cause::right;
    if (node.server == Server::refuses || lacks_privilege) return admit_primgr(view, node);
    if (node.server == Server::stopped && node.time_in_state > 5s && view.is_heard(node)) {
      if (node.lacks_setup && !node.guesses.conninfo.empty()) {
        return {Advice(Repair::by_hand, node,
                       "PostgreSQL on {node} is running, but not at the socket that primgr has "
                       "guessed. Set conninfo in primgr's configuration there, and restart "
                       "primgr.")};
      }
      return {{Repair::reset_conninfo, node,
               "PostgreSQL on {node} is running, but primgr looks for it elsewhere. Without "
               "conninfo, primgr finds the server by itself."}};
    }
  }
  return {};
}

Advices next_login_would_fail(const Cluster_View& view) {
  if (!view.primary) return {};
  // A cure for the role is replicated from the primary.
  const auto found = std::ranges::find_if(view.all, &Node_Status::refuses_own_login);
  if (found == view.all.end()) return {};
  const Node_Status& node = view.primary->refuses_own_login ? *view.primary : *found;
  Advices admit = {
      Advice(Repair::by_hand, node,
             "Let primgr log in to PostgreSQL on {node} again, before either is restarted. "
             "pg_hba.conf may now ask for a password, which the server does not log. Its log has "
             "any other reason. Admit primgr's system user by a peer rule in "
             "pg_hba.conf, and reload PostgreSQL. Or set conninfo in {value}, put the password "
             "into that user's ~/.pgpass, and restart primgr.")
          .with_value(config_file_of(node))};
  if (node.lacks_setup || node.role != "primgr" || node.uses_tcp) return admit;
  return or_else({{Repair::set_up, node,
                   "Set {node} up again: PostgreSQL there refuses new logins of primgr."}},
                 "If that does not help", admit);
}

}  // namespace primgr::situations
