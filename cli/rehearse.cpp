#include "cli/rehearse.hpp"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <thread>

#include "base/text.hpp"
#include "cli/client.hpp"
#include "cli/terminal.hpp"
#include "ops/host/plan_error.hpp"
#include "ops/setup/rehearsal.hpp"

namespace primgr {

namespace {

namespace fs = std::filesystem;

constexpr Time longest_attempt = 20s;

std::string result_path(const ops::Host& host) {
  return rehearsal_path(host.name(), host.agent.config.listen.port);
}

// None: the daemon does not answer, or wants a certificate that this user may not read.
std::optional<Cluster_Status> ask_daemon(const Config& config) try {
  return fetch_cluster(config, {.url = own_daemon_url(config), .limit = 5s}).cluster;
} catch (const std::runtime_error&) {
  return std::nullopt;
}

// None: the server is stopped, starting or stopping, which the daemon reports itself.
std::optional<Rehearsal> try_host(const std::string& config_file) {
  const Time began = boottime();
  ops::Host host = ops::inspect_host(config_file);
  const std::optional<Cluster_Status> before = ask_daemon(host.agent.config);
  const auto is_up_here = [&](const Cluster_Node* node) {
    return names_equal(node->row.name, host.name()) && node->is_up();
  };
  // A server that is up although it cannot be found is a failure: repmgr.conf names another one.
  const bool is_up =
      before ? std::ranges::any_of(before->nodes(), is_up_here) : host.postgres.pid != 0;
  if (!host.postgres.database && !is_up) return std::nullopt;
  ops::Inputs inputs = ops::gather_inputs(std::move(host));
  add_reports_of_daemons(inputs, before.value_or(Cluster_Status()), boottime() - began);
  return ops::judge_rehearsal(inputs);
}

// In a child process of the server's owner, so that it cannot hang, and root gets the same result.
std::optional<Rehearsal> attempt(const ops::Host& host, const std::string& config_file) {
  const auto call = [&] {
    const std::optional<Rehearsal> result = try_host(config_file);
    return result ? ops::Strings{print_rehearsal(*result, 0s)} : ops::Strings();
  };
  const ops::Call_Result result =
      ops::call_all({{host.postgres.owner, call}}, longest_attempt).front();
  if (!result.error.empty()) {
    const std::string error = ops::without_passwords(one_line(result.error));
    return Rehearsal{.failures = {{"host", "This host cannot be inspected: " + error + "."}}};
  }
  return result.values.empty() ? std::nullopt
                               : std::optional(parse_rehearsal(result.values[0], 0s));
}

// The daemon must be able to read the file, and must never see a part of it.
void record(const std::string& path, const std::optional<Rehearsal>& result) {
  if (access(fs::path(path).parent_path().c_str(), W_OK) != 0) return;
  if (!result) {
    fs::remove(path);
    return;
  }
  const std::string temporary = path + "." + std::to_string(getpid());
  if (!(std::ofstream(temporary) << print_rehearsal(*result, kernel_boottime()) << std::flush)) {
    fs::remove(temporary);
    throw std::runtime_error("cannot write " + temporary);
  }
  fs::rename(temporary, path);
}

std::optional<Rehearsal> rehearse(const ops::Host& host, const std::string& config_file) {
  const ops::User& owner = host.postgres.owner;
  const std::string path = result_path(host);
  const auto has_failed_before = [&] {
    const std::optional<Rehearsal> last = read_rehearsal(path);
    return last && !last->failures.empty() ? ops::Strings{"yes"} : ops::Strings();
  };
  std::optional<Rehearsal> result = attempt(host, config_file);
  // A node may have been in the middle of a restart or a failover, so a new failure must repeat.
  if (result && !result->has_passed() && ops::call_as(owner, has_failed_before).empty()) {
    std::this_thread::sleep_for(2s);
    result = attempt(host, config_file);
  }
  ops::do_as(owner, [&] { record(path, result); });
  return result;
}

}  // namespace

void add_reports_of_daemons(ops::Inputs& inputs, const Cluster_Status& cluster, Time elapsed) {
  std::set<std::string>& running = inputs.running_nodes.emplace();
  for (const Cluster_Node* node : cluster.nodes()) {
    for (const Load_Balancer& balancer : node->balancers)
      inputs.balancer_addresses.insert(balancer.address);
    if (node->role == ops::primgr_name && !node->uses_tcp)
      inputs.socket_logins.insert(node->row.name);
    if (node->is_up() && node->notes.started.value_or(0) > in_seconds(elapsed))
      running.insert(node->row.name);
  }
}

void refresh_rehearsal(const std::string& config_file) noexcept try {
  const ops::Host host = ops::inspect_configuration(config_file);
  const fs::path directory = fs::path(result_path(host)).parent_path();
  if (access(directory.c_str(), W_OK) == 0) rehearse(host, config_file);
} catch (const std::exception& error) {
  std::cerr << "primgr: the rehearsal could not be repeated: " << printable(error.what()) << '\n';
}

int run_rehearse(const Options& options) {
  const ops::Host host = ops::inspect_configuration(options.config_file);
  const ops::User& owner = host.postgres.owner;
  if (!host.is_root && geteuid() != owner.uid)
    throw std::runtime_error("--rehearse: run this command as root or as " + owner.name);
  const std::optional<Rehearsal> result = rehearse(host, options.config_file);
  const Terminal terminal = find_terminal(STDOUT_FILENO);
  const auto print = [&](const std::string& text) {
    std::cout << terminal.paragraph("", printable(text), 2);
  };
  if (!result) {
    print("Nothing was rehearsed, because PostgreSQL is not running on " + host.name() + ".");
    return 2;
  }
  for (const std::string& failure : result->describe()) print(host.name() + ": " + failure);
  for (const std::string& unchecked : result->unchecked)
    print("Could not check " + unchecked + ".");
  if (!result->has_passed()) return 2;
  print("The rehearsal has passed on " + host.name() + ".");
  return 0;
}

}  // namespace primgr
