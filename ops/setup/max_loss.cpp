#include "ops/setup/max_loss.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "base/format.hpp"
#include "cluster/failover/veto.hpp"
#include "node/database/database.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/setup/veto_directory.hpp"

namespace primgr::ops {

namespace {

constexpr const char* standby_names_setting = "synchronous_standby_names";

Validation_Command present_validation(const Host& host) {
  return read_validation_command(host.repmgr.conf.value(validation_key));
}

// A witness is never promoted, and a commit there has no standby to wait for.
Loss_Limit wanted_limit(const Inputs& inputs) {
  if (inputs.is_witness()) return any_loss;
  return inputs.max_loss.value_or(present_validation(inputs.host).limit);
}

// A limit that was set earlier must not keep --setup from doing its other work.
void refuse_limit(const Inputs& inputs, const std::string& reason, Plan& plan) {
  const std::string text =
      "--max-loss " + print_loss_limit(wanted_limit(inputs)) + " cannot be kept: " + reason;
  if (inputs.max_loss) throw Input_Error(text);
  plan.add(Task{text + "."});
}

Commit_Quorum commit_quorum_of(const Inputs& inputs) {
  const std::vector<Node> rows(inputs.database().nodes.begin(), inputs.database().nodes.end());
  const Registered_Node& primary = inputs.primary() ? *inputs.primary() : *inputs.host.row();
  return find_commit_quorum(rows, primary, inputs.host.agent.config.node.consensus_cluster);
}

bool have_enough_standbys(const Inputs& inputs, const Commit_Quorum& quorum) {
  const Rows streaming = inputs.host.query(
      {inputs.database().superuser,
       "SELECT DISTINCT application_name FROM pg_stat_replication WHERE state = 'streaming'"});
  return std::ranges::count_if(
             streaming, [&](const Strings& row) { return quorum.has(row.at(0)); }) >= quorum.needed;
}

// These may be intended, so they are no reason to refuse the limit.
void note_opt_outs(const Inputs& inputs, Plan& plan) {
  const Query query{inputs.database().superuser, "SELECT " + std::string(opted_out_sql)};
  for (const Strings& row : inputs.host.query(query)) {
    if (row.at(0).empty()) continue;
    plan.note("A failover can lose acknowledged commits in spite of --max-loss 0, because " +
              describe_opt_out(row.at(0)) + ". psql's \\drds lists all such settings.");
  }
}

// The veto runs as the server's owner, and vetoes every failover if it cannot ask the daemon.
void require_access(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Tls_Files& tls = host.agent.config.tls;
  const User& owner = host.postgres.owner;
  std::string hidden;
  if (!tls.ca.empty() && !host.file(owner, tls.key).text) hidden = tls.key;
  if (host.is_config_hidden_from_owner()) hidden = host.agent.config_path;
  if (hidden.empty()) return;
  const std::string text = formatted(
      "primgr vetoes every promotion of this node, because the veto runs as {}. Let that user read "
      "{}",
      owner.name, hidden);
  if (inputs.max_loss) throw Input_Error("--max-loss cannot be kept: " + text);
  plan.add(Task{text + "."});
}

void require_usable_span(const Inputs& inputs) {
  const Time shortest = default_lost_span(inputs.host.agent.config.node.refresh_interval);
  if (inputs.max_loss.value_or(any_loss).span.value_or(shortest) >= shortest) return;
  throw Input_Error("--max-loss: with this refresh_interval, the shortest time is " +
                    print_duration(shortest));
}

// primgr's own line with a mistyped limit passes for a command of the operator's. If it stayed, it
// would veto every failover.
void require_valid_limit(const Host& host, const Validation_Command& present) {
  const Strings words = split(present.operators_own, ' ');
  const auto option = std::ranges::find(words, "--validate-failover");
  if (option == words.end() || option + 1 == words.end()) return;
  with_context(formatted("{} in {}: ", validation_key, host.repmgr.conf.files.at(validation_key)),
               [&] { parse_loss_limit(option[1].substr(0, option[1].find(';'))); });
}

void plan_validation(const Inputs& inputs, const std::string& description, Plan& plan) {
  const Host& host = inputs.host;
  require_usable_span(inputs);
  require_access(inputs, plan);
  const Validation_Command present = present_validation(host);
  require_valid_limit(host, present);
  const Validation_Command wanted{quote_command(host.primgr_command({}, host.agent.program)),
                                  wanted_limit(inputs), present.operators_own};
  // A line of 3.1.0 is the veto too, so it is no finding, and no task for whoever keeps the file.
  const bool is_replaced = present.is_lenient && inputs.is_installing &&
                           !plan.is_kept(host.repmgr.conf.files.at(validation_key));
  std::vector<std::pair<std::string, std::string>> settings;
  if (is_replaced || present.print() != wanted.print())
    settings.emplace_back(validation_key, wanted.print());
  // After a veto, repmgrd sleeps for that long before it looks at the primary again. Each election
  // leaks a descriptor, and nothing spaces out the vetoes of an operator's command. The health
  // check leaves repmgr's times alone.
  const bool is_managed = !host.installs_health_check && !inputs.lacks_setup;
  if (is_managed && host.repmgr.conf.value("election_rerun_interval").empty() &&
      wanted.operators_own.empty())
    settings.emplace_back("election_rerun_interval", "2");
  if (!plan.set_repmgr_keys(description, settings) && host.installs_health_check)
    plan.add(Task{"Then " + describe_repmgrd_reload(host) + "."});
}

}  // namespace

void compare_synchronous_replication(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  const Database_Facts& database = inputs.database();
  const std::string present = database.setting(standby_names_setting);
  if (!wanted_limit(inputs).is_zero()) {
    if (!present_validation(host).limit.is_zero() || present.empty())
      return plan.skip("--max-loss 0 is not set");
    plan.add(Task{
        .description = "Commits still wait for standbys. If they should not, clear the setting.",
        .commands = {psql_command(host, "ALTER SYSTEM SET synchronous_standby_names = ''"),
                     psql_command(host, "SELECT pg_catalog.pg_reload_conf()")}});
    return;
  }
  const Commit_Quorum quorum = commit_quorum_of(inputs);
  if (!quorum.obstacle.empty()) return refuse_limit(inputs, quorum.obstacle, plan);
  if (!quorum.has(host.name())) return plan.skip("no commit waits for this node");
  for (const char* name : {"synchronous_commit", "fsync"}) {
    const std::string value = database.setting(name);
    // With remote_write, a standby that loses power forgets commits that it has confirmed.
    if (value == "on" || value == "remote_apply") continue;
    return refuse_limit(inputs, formatted("{} is {} on {}. Turn it on", name, value, host.name()),
                        plan);
  }
  note_opt_outs(inputs, plan);
  if (!quorum.is_met_by(parse_synchronous(present))) {
    if (!database.in_recovery && !have_enough_standbys(inputs, quorum)) {
      return refuse_limit(inputs,
                          "too few standbys stream from " + host.name() +
                              ", so all commits would hang. See primgr --status",
                          plan);
    }
    plan.set_server_setting("Let each commit wait for enough standbys", standby_names_setting,
                            quorum.setting(), {Follow_Up::reload_postgres});
  }
  plan.reload_postgres();
}

void compare_validation_command(const Inputs& inputs, Plan& plan) {
  const Host& host = inputs.host;
  if (inputs.is_witness()) {
    plan.skip("a witness is never promoted");
    return plan_veto_removal(host, plan);
  }
  plan_veto_directory(host, plan);
  if (!wanted_limit(inputs).allows_any()) return;  // see compare_loss_veto()
  plan_validation(inputs, "Let primgr veto a stale standby, and wait for a restarting primary",
                  plan);
}

void compare_loss_veto(const Inputs& inputs, Plan& plan) {
  const Loss_Limit limit = wanted_limit(inputs);
  if (limit.allows_any()) return plan.skip("--max-loss has no size");
  plan_validation(inputs,
                  "Veto a failover that would lose more than --max-loss " + print_loss_limit(limit),
                  plan);
}

void plan_veto_removal(const Host& host, Plan& plan) {
  plan_veto_directory_removal(host, plan);
  const Validation_Command present = present_validation(host);
  if (!present.asks_primgr()) return;
  const std::string description = "Remove primgr's veto";
  if (!present.operators_own.empty()) {
    plan.set_repmgr_keys(description, {{validation_key, present.operators_own}});
    return;
  }
  plan.add(
      Action{description,
             host.repmgr.editor,
             Remove_Key{host.repmgr.conf.files.at(validation_key), Syntax::repmgr, validation_key},
             {Follow_Up::restart_repmgrd}});
}

}  // namespace primgr::ops
