#include "daemon/api/node_document.hpp"

#include <algorithm>
#include <filesystem>
#include <nlohmann/json.hpp>
#include <ranges>
#include <system_error>
#include <utility>

#include "base/address.hpp"
#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "cluster/advice/guesses.hpp"
#include "cluster/advice/repairs.hpp"
#include "cluster/reports/fields.hpp"
#include "config/installation.hpp"
#include "daemon/api/host_notes.hpp"
#include "daemon/state/failed_repair.hpp"
#include "daemon/state/running_repair.hpp"
#include "node/rules/voting.hpp"

namespace primgr {

std::vector<Reported_Change> last_changes(const History& history, std::size_t most) {
  const Wall_Time now = std::chrono::system_clock::now();
  std::vector<Reported_Change> changes;
  std::size_t size = 0;
  for (const auto& change : std::views::reverse(history)) {
    if (changes.size() == most) break;
    changes.push_back({change, std::max<Time>(now - change.at, 0s)});
    constexpr std::size_t keys = 200;  // with the numbers
    size += keys + dump(change.reason).size() + dump(change.primary).size();
    if (size > max_history_size) break;
  }
  std::ranges::reverse(changes);
  return changes;
}

namespace {

// Every row is listed, because the advice takes a node without a row for unregistered. To bound the
// document, a row of an absurd size loses the values that only commands need.
void shorten_rows(std::vector<Node>& rows) {
  constexpr std::size_t longest = 2048;
  for (Node& row : rows) {
    if (dump({row.conf, row.reached_by}).size() > longest) row.conf = row.reached_by = "";
  }
}

int count_primary_addresses(const Report& report, const Process& process, Time now) {
  const Node* primary = named_primary(report.nodes);
  if (!primary) return 1;
  const auto count = [](const std::string& hosts) -> std::optional<int> {
    try {
      return count_addresses(hosts);
    } catch (const std::bad_alloc&) {
      return std::nullopt;
    }
  };
  return std::max(process.address_counts.get(targets_of(*primary), count, now,
                                             {.fresh = 10s, .patience = 100ms, .takes_old = true}),
                  1);
}

std::optional<Repair_Record> read_repair_record(const std::string& path) try {
  return parse_repair_record(read_file(path), std::chrono::system_clock::now().time_since_epoch());
} catch (const Input_Error&) {
  return Repair_Record();  // no repair has left anything
}

}  // namespace

Json make_node_document(const Repmgr_Node& node, const Process& process, std::size_t changes) {
  const Config& config = process.config;
  const Time now = boottime();
  Node_Status status;
  static_cast<Report&>(status) = node.get_report();
  status.answered = true;
  status.row.name = status.name;
  if (status.self) status.row = *status.self;
  const Port_Guess port = process.port_guess();
  status.claimants = port.believed_claimants(node);
  status.problems = find_problems(status);
  status.balancers = process.balancers.list(now);
  for (auto& problem :
       find_balancer_problems(status.balancers, status, config.node.timing(), now)) {
    status.problems.emplace_back(std::move(problem), Problem::Kind::load_balancer);
  }
  for (Load_Balancer& balancer : status.balancers)
    balancer.is_too_slow = checks_too_slowly(balancer, config.node.timing());
  constexpr std::size_t most_balancers = 16;
  if (status.balancers.size() > most_balancers) status.balancers.resize(most_balancers);
  // In words, for people.
  status.decision.reason = {describe_decision(status), status.decision.reason.cause()};
  status.conf_path = conf_path(status, process);
  status.conf = find_conf_notes(status, process, now);
  status.conf.times.addresses = count_primary_addresses(status, process, now);
  shorten_rows(status.nodes);
  // The lists of voters that count in addition to the list of repmgr.nodes.
  for (const auto& voters : listed_lists(status.lists)) {
    Former_List& list = status.former_lists.emplace_back(Former_List{count_votes(voters), {}});
    for (const Voter& voter : voters) {
      if (!voter.counts) list.missing.push_back(voter.name);
    }
  }
  if (!status.former_lists.empty()) status.former_lists.erase(status.former_lists.begin());
  for (Attached_Standby& standby : status.replication.standbys) {
    const auto& written = status.replication.position;
    if (standby.replayed && written) {
      standby.behind = *written - std::min(*written, *standby.replayed);
    }
    if (standby.flushed && written)
      standby.unsent = *written - std::min(*written, *standby.flushed);
  }
  status.history = last_changes(node.get_history(), changes);
  // Absolute paths, null if they are not set.
  const auto absolute = [](const std::string& path) {
    std::error_code error;
    const auto found = std::filesystem::absolute(path, error);
    return path.empty() || error ? path : found.string();
  };
  status.state_file = absolute(config.state_file);
  status.state_directory = absolute(config.state_directory);
  status.most_connections = config.node.max_connections_in_pool;
  const auto user = process.login.find("user"), host = process.login.find("host");
  status.role = user == process.login.end() ? "primgr" : user->second;
  status.uses_tcp = host != process.login.end() && is_tcp_host(host->second);
  status.consensus = config.node.consensus_cluster ? "cluster" : "site";
  status.version = PRIMGR_VERSION;
  status.uptime = now - process.started;
  status.unchecked =
      std::max<Time>(now - process.balancers.last_check().value_or(process.started), 0s);
  status.without_writes =
      std::max<Time>(now - process.balancers.last_routed_write().value_or(process.started), 0s);
  status.writes_reported = process.balancers.time_since_write_report(now);
  status.http_port = config.listen.port;
  if (const auto expiry = process.tls.expiry())
    status.certificate_left = from_seconds(*expiry - static_cast<double>(time(nullptr)));
  status.lacks_setup = !has_been_set_up(config.file);
  if (config.file != default_config_path) status.config_file = absolute(config.file);
  status.reloaded_timing = process.reloaded_timing.get();
  status.failed_repair =
      read_failed_repair(failed_repair_path(status.row.name, config.listen.port));
  status.running_repair =
      read_running_repair(running_repair_path(status.row.name, config.listen.port));
  status.veto = read_veto(veto_path(status.row.name, config.listen.port));
  if (status.veto && status.veto->ago > veto_lifetime && !status.position_of_veto())
    status.veto.reset();
  status.repairs = process.repair_records.get(
      repair_record_path(status.row.name, config.listen.port), read_repair_record, now,
      {.fresh = 3s, .patience = 100ms, .takes_old = false});
  if (const auto& gap = status.repairs.archive_gap)
    status.problems.emplace_back(gap->describe(), Problem::Kind::archive_gap);
  status.rehearsal = read_rehearsal(status.row.name, config.listen.port);
  const auto [veto_fault, restart] = find_host_notes(process, status.conf, now);
  status.veto_fault = veto_fault;
  // Once the server is down, nothing shows any more whether its unit had started it.
  status.restarts_after_crash = restart && (restart->is_unit_active || !status.is_up());
  status.restart_delay = status.restarts_after_crash ? restart->delay : 0s;
  if (status.rehearsal && status.is_up()) {
    for (std::string& text : status.rehearsal->describe())
      status.problems.emplace_back(std::move(text), Problem::Kind::rehearsal);
  }
  status.guesses = find_guesses(node, config, port, process.guess_evidence);
  qualify_by_guess(status);
  Json document;
  Fields written(document);
  fields(written, status);
  return document;
}

std::expected<Json, Reason> parse_node_document(const std::string& node, const Http_Reply& reply) {
  constexpr int max_depth = 5;
  Json document = reply.status == 200 ? parse_json(reply.body, max_depth) : Json();
  const Json& name = at(document, "name");
  if (reply.status == 0) return std::unexpected(reply.error);
  if (reply.status != 200) {
    return std::unexpected(Reason("HTTP status " + std::to_string(reply.status) +
                                  " for /node: it may run another version of primgr"));
  }
  if (!name.is_string()) return std::unexpected("its response to /node is not valid");
  if (!node.empty() && !names_equal(name.get<std::string>(), node)) {
    const bool is_guess = read_node_status({}, document).guesses.lacks_repmgr_conf;
    return std::unexpected(
        Reason(is_guess ? Cause::guessed_name : Cause::another_node, name.get<std::string>()));
  }
  return document;
}

}  // namespace primgr
