#include "tests/lab/robot_cluster.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>
#include <regex>
#include <sstream>
#include <stdexcept>

#include "base/text.hpp"
#include "cluster/cluster_status.hpp"

namespace robot {

namespace {

bool runs_repmgrd(const Scene& scene) {
  return scene.up.find("--no-repmgrd") == std::string::npos;
}

std::string repmgr_options(const Scene& scene) {
  // Otherwise every scene would end with starting repmgrd on each node.
  if (!runs_repmgrd(scene)) return "--repmgr-set failover=manual";
  // The times of `primgr --setup --outage 15s`.
  return "--repmgr-set reconnect_attempts=3 --repmgr-set reconnect_interval=1 "
         "--repmgr-set monitor_interval_secs=1";
}

// Gives both kinds of host the same single rule for local logins, which scenes can edit.
constexpr const char* unify_local_logins = R"sh(
  file=$(echo /etc/postgresql/*/main/pg_hba.conf)
  [ -e "$file" ] || file=$files/data/pg_hba.conf
  sed -i -E -e '$a local all,replication all peer' \
    -e '/^local\s+\S+\s+(all|postgres|primgr)\s/d' "$file"
  kill -HUP "$(head -n 1 $files/data/postmaster.pid)")sh";

// A commit may wait for a synchronous standby for ever.
Ran call_lab_briefly(const std::string& verb) {
  return shell(lab_variables() + " timeout 8 lab/lab " + verb + " </dev/null 2>&1");
}

void require_success(const std::string& action, const Ran& ran) {
  if (ran.status == 0) return;
  throw std::runtime_error(action + " ended with " + std::to_string(ran.status) + ": " +
                           ran.output);
}

}  // namespace

Scene_Cluster::Scene_Cluster(const Scene& scene, const std::string& options)
    : scene_(scene),
      lab_(options + " " + repmgr_options(scene) + " " + scene.up),
      hosts_(lab_),
      haproxy_(lab_folder() + "/haproxy.admin", "postgres_write"),
      remaining_(lab_.nodes()) {
  for (const std::string& node : lab_.nodes()) {
    std::string command = unify_local_logins;
    require_success("editing pg_hba.conf",
                    lab_.attempt("type " + node + " postgres " + shell_word(command)));
    for (const auto& [alias, host] : scene.aliases) {
      command = "echo " + shell_word(lab_.address(host) + " " + alias) + " >>/etc/hosts";
      require_success(command, hosts_.run(node, "root", command));
    }
  }
  require_success("CREATE TABLE", lab_.attempt("write 'CREATE TABLE robot (n int)'"));
  require_success("the first rows", write_rows(20, ""));
  std::string illness;
  if (!eventually(60, [&] { return (illness = find_illness()).empty(); })) {
    throw std::runtime_error("before the fault, " + illness);
  }
}

void Scene_Cluster::apply_fault() {
  for (const std::string& action : scene_.fault) require_success(action, act(action));
  std::erase_if(remaining_, [&](const std::string& node) { return scene_.lost.contains(node); });
}

Ran Scene_Cluster::act(const std::string& action) {
  if (const auto typed = parse_typed_command(action)) {
    return lab_.attempt("type " + host_of(typed->node) + " " + typed->user + " " +
                        shell_word(typed->text));
  }
  std::istringstream words(action);
  std::string verb;
  words >> verb;
  if (verb == "sh") return lab_.attempt("sh " + shell_word(action.substr(verb.size())));
  if (verb != "rows" && verb != "sleep" && verb != "later") return lab_.attempt(action);

  double number = 0;
  if (!(words >> number) || number < 0) return {"a number must follow " + verb, 1};
  std::string rest;
  std::getline(words >> std::ws, rest);
  if (verb == "rows") return write_rows(static_cast<int>(number), rest);
  const std::chrono::duration<double> delay(number);
  if (verb == "sleep") {
    std::this_thread::sleep_for(delay);
  } else {
    delayed_.push_back(std::async(std::launch::async, [this, delay, rest] {
      std::this_thread::sleep_for(delay);
      std::cout << "  meanwhile: " + rest + "\n" << std::flush;
      return lab_.attempt(rest);
    }));
  }
  return {"", 0};
}

bool Scene_Cluster::await_delayed_actions() {
  std::vector<std::future<Ran>> delayed = std::exchange(delayed_, {});
  for (std::future<Ran>& action : delayed) require_success("a delayed action", action.get());
  return !delayed.empty();
}

Ran Scene_Cluster::write_rows(int count, const std::string& node) {
  const int first = last_row_ + 1;
  last_row_ += count;
  const std::string insert =
      shell_word("INSERT INTO robot SELECT generate_series(" + std::to_string(first) + ", " +
                 std::to_string(last_row_) + ")");
  Ran ran = call_lab_briefly(node.empty() ? "write " + insert
                                          : "psql " + node + " -d postgres -qc " + insert);
  for (int row = first; ran.status == 0 && row <= last_row_; ++row) acknowledged_.insert(row);
  return ran;
}

std::string Scene_Cluster::host_of(const std::string& name) const {
  const auto alias = scene_.aliases.find(name);
  return alias == scene_.aliases.end() ? name : alias->second;
}

Ran Scene_Cluster::type(const Typed_Command& command) const {
  const std::string host = host_of(command.node);
  if (scene_.lost.contains(host)) return {"The host of " + host + " is gone.", 255};
  return hosts_.run(host, command.user, command.text);
}

std::string Scene_Cluster::status(const std::string& options) const {
  for (const std::string& node : remaining_) {
    const Ran ran = hosts_.run(node, "root", "primgr --status " + options);
    if (ran.status == 0 || ran.status == 2) return ran.output;
  }
  return "";
}

std::vector<std::string> Scene_Cluster::find_primaries() const {
  std::vector<std::string> primaries;
  for (const std::string& node : remaining_) {
    // With a name, primgr does not take this client for a load balancer.
    if (lab_.ask(node, "/state?name=robot").status == 200) primaries.push_back(node);
  }
  return primaries;
}

std::string Scene_Cluster::find_illness() {
  const std::vector<std::string> primaries = find_primaries();
  if (primaries.empty()) return "no node is Primary";
  if (primaries.size() > 1) return primgr::joined(primaries, " and ") + " are Primary";
  if (write_rows(1, "").status != 0) return "writes through HAProxy fail";
  for (const std::string& node : remaining_) {
    if (node == primaries[0]) continue;
    if (std::string illness = find_illness_of(node, primaries[0]); !illness.empty()) return illness;
  }
  return "";
}

std::string Scene_Cluster::find_illness_of(const std::string& node,
                                           const std::string& primary) const {
  if (lab_.conf(node, "kind") == "witness") {
    // Repeated requests for /primary would be reported as a misconfigured load balancer.
    const bool names_primary = primgr::text_at(lab_.node_document(node), "primary") == primary;
    return names_primary ? "" : node + " does not name " + primary + " as the primary";
  }
  if (lab_.ask(node, "/replica?lag=16MB&delay=10s&name=robot").status != 200) {
    return node + " serves no reads";
  }
  const auto has_row = [&](const std::string& where, const std::string& query) {
    return lab_.attempt("psql " + where + " -d postgres -qAtc " + shell_word(query)).output == "1";
  };
  // In a cascade, its upstream is a standby. The last row shows that it leads to the primary.
  if (!has_row(node, "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'")) {
    return node + " does not stream";
  }
  const std::string last = "SELECT 1 FROM robot WHERE n = " + std::to_string(last_row_);
  return eventually(2, [&] { return has_row(node, last); }) ? "" : node + " lacks the last row";
}

std::string Scene_Cluster::find_remaining_problems() const {
  std::vector<std::string> problems;
  for (const Typed_Command& command : scene_.also) {
    const std::string verb =
        "type " + host_of(command.node) + " " + command.user + " " + shell_word(command.text);
    if (lab_.attempt(verb).status != 0) problems.push_back("this fails: " + command.text);
  }
  const std::vector<std::string> primaries = find_primaries();
  if (primaries.empty()) return "no node is Primary";
  const Ran ran = hosts_.run(primaries[0], "root", "primgr --check-cluster --json");
  const primgr::Json findings = primgr::parse_json(ran.output);
  if (primgr::list_at(findings, "checks").empty()) return "--check-cluster fails: " + ran.output;
  for (const primgr::Json& check : primgr::list_at(findings, "checks")) {
    if (primgr::text_at(check, "level") != "problem") continue;
    const std::string text = primgr::text_at(check, "text");
    const bool is_allowed =
        !scene_.allow.empty() && std::regex_search(text, std::regex(scene_.allow));
    if (!is_allowed) problems.push_back(text);
  }
  return primgr::joined(problems, "; ");
}

std::string Scene_Cluster::try_next_failover() {
  primgr::Cluster_Status cluster;
  const bool is_healthy = eventually(30, [&] {
    cluster = primgr::parse_cluster_status(status("--json")).value_or(primgr::Cluster_Status());
    return cluster.verdict && cluster.verdict->health == primgr::Health::healthy;
  });
  if (!is_healthy) return "the verdict is not HEALTHY";
  // Several clusters share the processors, and a failed write takes some seconds.
  constexpr double allowance = 15;
  const double estimate = cluster.sites.at(0).failover.promotion_seconds.value_or(0);
  require_success("kill", lab_.attempt("kill " + cluster.real_primary));
  if (eventually(estimate + allowance, [&] { return write_rows(1, "").status == 0; })) return "";
  return "the next failover does not work within its estimate";
}

std::optional<std::size_t> Scene_Cluster::count_lost_rows() const {
  const std::vector<std::string> primaries = find_primaries();
  if (primaries.size() != 1) return std::nullopt;
  const Ran ran = lab_.attempt("psql " + primaries[0] + " -d postgres -qAtc 'TABLE robot'");
  if (ran.status != 0) return std::nullopt;
  std::set<int> lost = acknowledged_;
  std::istringstream rows(ran.output);
  for (int row = 0; rows >> row;) lost.erase(row);
  return lost.size();
}

}  // namespace robot
