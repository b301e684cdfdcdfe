#include "cli/rehearse.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <thread>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "cli/client.hpp"
#include "cli/cluster_source.hpp"
#include "cli/terminal.hpp"
#include "cluster/failover/following.hpp"
#include "cluster/reports/contact.hpp"
#include "config/repmgr_commands.hpp"
#include "daemon/api/host_notes.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/inspection/rehearsal_marks.hpp"
#include "ops/setup/rehearsal.hpp"

namespace primgr {

namespace {

namespace fs = std::filesystem;

constexpr Time longest_attempt = 20s;

struct Attempt {
  Rehearsal published;
  Rehearsal on_host;  // with the output of other programs
  std::string upstream_mark = {};
};

Attempt judge(const ops::Inputs& inputs) {
  return {ops::judge_rehearsal(inputs), ops::judge_rehearsal(inputs, true),
          inputs.probes.upstream_mark};
}

std::string result_path(const ops::Host& host) {
  return rehearsal_path(host.name(), host.agent.config.listen.port);
}

// None: the daemon does not answer, or wants a certificate that the server's owner may not read.
std::optional<Cluster_Status> ask_daemon(const ops::Host& host) try {
  const Config& config = host.agent.config;
  Cluster_Request request{.url = own_daemon_url(config), .limit = 5s};
  if (geteuid() != host.postgres.owner.uid) request.user = host.postgres.owner;
  return fetch_cluster(config, request).cluster;
} catch (const std::runtime_error&) {
  return std::nullopt;
}

// None: the server is stopped, starting or stopping, or the primary must get no query. The daemon
// reports both itself.
std::optional<Attempt> try_host(const ops::Host& configured, const std::string& config_file) {
  const Time began = boottime();
  const std::optional<Cluster_Status> before = ask_daemon(configured);
  if (before && !find_primary_with_lost_wal(*before).empty()) return std::nullopt;
  ops::Host host = ops::inspect_host(config_file, true);
  const auto is_up_here = [&](const Cluster_Node* node) {
    return names_equal(node->row.name, host.name()) && node->is_up();
  };
  // A server that is up although it cannot be found is a failure: repmgr.conf names another one.
  const bool is_up =
      before ? std::ranges::any_of(before->nodes(), is_up_here) : host.postgres.pid != 0;
  if (!host.postgres.database && !is_up) return std::nullopt;
  ops::Inputs inputs = ops::gather_inputs(std::move(host));
  if (before) add_reports_of_daemons(inputs, *before, boottime() - began);
  return judge(inputs);
}

// In a child process of the server's owner, so that it cannot hang, and root gets the same result.
std::optional<Attempt> make_attempt(const ops::Host& host, const std::string& config_file) {
  const auto call = [&] {
    const std::optional<Attempt> attempt = try_host(host, config_file);
    if (!attempt) return ops::Strings();
    return ops::Strings{print_rehearsal(attempt->published, 0s),
                        print_rehearsal(attempt->on_host, 0s), attempt->upstream_mark};
  };
  const ops::Call_Result result =
      ops::call_all({{host.postgres.owner, call}}, longest_attempt).front();
  if (!result.error.empty()) {
    const ops::Task task{.description = "This host cannot be inspected.",
                         .output = one_line(result.error)};
    return Attempt{{.failures = {{"host", task.description}}},
                   {.failures = {{"host", task.with_output().description}}}};
  }
  const ops::Strings& texts = result.values;
  if (texts.empty()) return std::nullopt;
  return Attempt{parse_rehearsal(texts.at(0), 0s), parse_rehearsal(texts.at(1), 0s), texts.at(2)};
}

// A reader must never see a part of the file.
void write_whole(const std::string& path, const std::string& text, mode_t mode) {
  const std::string temporary = path + "." + std::to_string(getpid());
  const auto replaced = replace_atomically(path, text, {.temporary = temporary, .mode = mode});
  if (!replaced) throw std::runtime_error(replaced.error().describe());
}

void record(const ops::Host& host, const std::optional<Attempt>& attempt) {
  const int port = host.agent.config.listen.port;
  ops::do_as(host.postgres.owner, [&] {
    if (access(rehearsal_directory(port).c_str(), W_OK) != 0) return;
    write_whole(conf_notes_path(host.name(), port),
                print_conf_notes(host.repmgr.conf_path, host.repmgr.conf), 0644);
    fs::remove(rehearsal_path("", port));
    if (!attempt) {
      fs::remove(result_path(host));
      return;
    }
    write_whole(result_path(host), print_rehearsal(attempt->published, kernel_boottime()), 0644);
    if (!attempt->upstream_mark.empty())
      write_whole(upstream_mark_path(host.name(), port), attempt->upstream_mark, 0600);
  });
}

std::optional<Attempt> rehearse(const ops::Host& host, const std::string& config_file) {
  const auto has_failed_before = [&] {
    const std::optional<Rehearsal> last = read_rehearsal(result_path(host));
    return last && !last->failures.empty() ? ops::Strings{"yes"} : ops::Strings();
  };
  std::optional<Attempt> attempt = make_attempt(host, config_file);
  // A node may have been in the middle of a restart or a failover, so a new failure must repeat.
  if (attempt && !attempt->published.has_passed() &&
      ops::call_as(host.postgres.owner, has_failed_before).empty()) {
    std::this_thread::sleep_for(2s);
    attempt = make_attempt(host, config_file);
  }
  record(host, attempt);
  return attempt;
}

// repmgr could not read its configuration either, so the last pass must not simply expire.
ops::Host inspect_or_record_failure(const std::string& config_file) try {
  return ops::inspect_configuration(config_file);
} catch (const Input_Error&) {
  const int port = ops::inspect_config(config_file).listen.port;
  if (geteuid() != 0 && access(rehearsal_directory(port).c_str(), W_OK) == 0) {
    const Rehearsal failed{.failures = {{"host", "The server's owner cannot use repmgr.conf."}}};
    write_whole(rehearsal_path("", port), print_rehearsal(failed, kernel_boottime()), 0644);
  }
  throw;
}

// No daemon reads a script, so none reports that it lacks the fallback. If this node runs a script,
// the others probably run the same one.
bool needs_follow_fallback(const ops::Host& host, std::vector<Node_Status> nodes) {
  const std::string command = host.repmgr.conf.value("follow_command");
  if (!is_plain_follow(command) && !has_follow_fallback(command)) {
    for (Node_Status& node : nodes) node.conf.lacks_follow_fallback = true;
  }
  return std::ranges::contains(find_needed_fallbacks(nodes), host.name());
}

// Returns false for a failure, which has to repeat before it is recorded.
bool record_if_passed(ops::Inputs inputs) {
  const std::optional<Cluster_Status> cluster = ask_daemon(inputs.host);
  if (!cluster) return false;
  add_reports_of_daemons(inputs, *cluster, 0s);
  const Attempt attempt = judge(inputs);
  if (attempt.published.has_passed()) record(inputs.host, attempt);
  return attempt.published.has_passed();
}

}  // namespace

void add_reports_of_daemons(ops::Inputs& inputs, const Cluster_Status& cluster, Time elapsed) {
  std::set<std::string>& running = inputs.running_nodes.emplace();
  const std::vector<Node_Status> reports = cluster.diagnosed_nodes();
  const Node_Status* const primary = find_status(reports, cluster.real_primary);
  for (const Cluster_Node* node : cluster.nodes()) {
    for (const Load_Balancer& balancer : node->balancers)
      inputs.balancer_addresses.insert(balancer.address);
    if (names_equal(node->row.name, inputs.host.name())) inputs.lacks_setup = node->lacks_setup;
    if (node->promotes_itself()) inputs.has_automatic_failover = true;
    if (node->role == ops::primgr_name && !node->uses_tcp && !node->lacks_setup)
      inputs.socket_logins.insert(node->row.name);
    if (node->is_up() && node->notes.started.value_or(0) > in_seconds(elapsed))
      running.insert(node->row.name);
    // What keeps repmgr from a node, such as a name that does not resolve, hides its daemon too. A
    // server still counts as heard for some seconds after its host is lost, but not as reached.
    if (!node->answered && primary && is_heard(reports, *node) && reaches(*primary, *node))
      running.insert(node->row.name);
    const bool is_restarting = node->server == Server::stopping ||
                               node->server == Server::stopped ||
                               node->server == Server::starting ||
                               (node->notes.started && *node->notes.started <= in_seconds(elapsed));
    if (node->answered && is_restarting) inputs.restarting_nodes.insert(node->row.name);
  }
  inputs.needs_follow_fallback = needs_follow_fallback(inputs.host, reports);
}

void refresh_rehearsal(const std::string& config_file, const ops::Inputs* probed) noexcept try {
  const ops::Host host = ops::inspect_configuration(config_file);
  if (probed && probed->probes.knows_timeline && probed->probes.history_error.empty())
    ops::record_abandoned_history(probed->host, probed->probes.abandoned_history);
  const fs::path directory = fs::path(result_path(host)).parent_path();
  if (access(directory.c_str(), W_OK) != 0) return;
  ops::forget_marks(host);
  if (!probed || !record_if_passed(*probed)) rehearse(host, config_file);
} catch (const std::exception& error) {
  std::cerr << "primgr: the rehearsal could not be repeated: " << printable(error.what()) << '\n';
}

int run_rehearse(const Options& options) {
  const ops::Host host = inspect_or_record_failure(options.config_file);
  const ops::User& owner = host.postgres.owner;
  if (!host.is_root && geteuid() != owner.uid)
    throw std::runtime_error("--rehearse: run this command as root or as " + owner.name);
  if (host.is_root) ops::forget_marks(host);  // the timer never runs as root
  const std::optional<Attempt> attempt = rehearse(host, options.config_file);
  const Terminal terminal = find_terminal(STDOUT_FILENO);
  const auto print = [&](const std::string& text) {
    std::cout << terminal.paragraph("", printable(text), 2);
  };
  if (!attempt) {
    const std::optional<Cluster_Status> cluster = ask_daemon(host);
    const std::string lost = cluster ? find_primary_with_lost_wal(*cluster) : "";
    print("Nothing was rehearsed, because " +
          (lost.empty() ? "PostgreSQL is not running on " + host.name() + "."
                        : lost + " has lost WAL, and must get no query. See primgr --status."));
    return 2;
  }
  const Rehearsal& result = attempt->on_host;
  for (const std::string& failure : result.describe()) print(host.name() + ": " + failure);
  for (const std::string& unchecked : result.unchecked) print("Could not check " + unchecked + ".");
  if (!result.has_passed()) return 2;
  print((result.unchecked.empty() ? "The" : "The rest of the") +
        (" rehearsal has passed on " + host.name()) + ".");
  return 0;
}

}  // namespace primgr
