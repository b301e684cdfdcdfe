#include "tests/lab/robot_cluster.hpp"

#include <algorithm>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <nlohmann/json.hpp>
#include <regex>
#include <sstream>
#include <stdexcept>

#include "base/text.hpp"
#include "tests/lab/failover_watch.hpp"
#include "tests/lab/overdue_wait.hpp"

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

// The health check gets what --status asks for after repmgr's quickstart, and the wal_keep_size of
// --check-cluster. The log is only for the tests to read.
std::string level_options(Level level) {
  if (level == Level::managed) return "";
  return std::string("--no-setup --postgres-set 'wal_keep_size = 1GB'") +
         " --repmgr-set \"pg_bindir = '%b'\""
         " --repmgr-set \"conninfo = 'host=%n user=repmgr dbname=repmgr connect_timeout=2"
         " keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'\""
         " --repmgr-set \"log_file = '" +
         Failover_Watch::repmgrd_log + "'\"";
}

// repmgrd passes over a standby with priority = 0 even if it has more WAL. The winner then lacks
// its vote until it has been rewound.
bool awaits_rewind_of_excluded_standby(const primgr::Cluster_Status& cluster) {
  if (cluster.steps.empty() || cluster.steps.front().repair != "rejoin") return false;
  const std::vector<primgr::Node_Status> nodes = cluster.diagnosed_nodes();
  const primgr::Node_Status* node = primgr::find_status(nodes, cluster.steps.front().node);
  return node != nullptr && node->is_standby() && node->row.priority <= 0;
}

// Gives both kinds of host the same single rule for local logins, which scenes can edit.
constexpr const char* unify_local_logins = R"sh(
  file=$(echo /etc/postgresql/*/main/pg_hba.conf)
  [ -e "$file" ] || file=$files/data/pg_hba.conf
  sed -i -E -e '$a local all,replication all peer' \
    -e '/^local\s+\S+\s+(all|postgres|primgr)\s/d' "$file"
  kill -HUP "$(head -n 1 $files/data/postmaster.pid)")sh";

// Both run on the host of HAProxy.
constexpr const char* open_session = R"sh(
  setsid timeout 300 psql -X -h lb -p 5000 -U app postgres >/tmp/session 2>&1 \
    <<<'INSERT INTO robot VALUES (0) \watch 0.25' &)sh";
constexpr const char* await_commit_of_session = R"sh(
  touch /tmp/session; before=$(grep -c '^INSERT' /tmp/session)
  for i in $(seq 100); do (($(grep -c '^INSERT' /tmp/session) > before)) && exit; sleep 0.1; done
  tail -n 3 /tmp/session; exit 1)sh";

// The WAL writer flushes only whole pages of an open transaction. It is then stopped, because it
// would flush the rest together with the next record of a background process.
constexpr const char* leave_partial_record = R"sh(
  ends_within_record() {
    psql -XAtc "SELECT bool_and((flush_lsn - '0/0') % 8192 = 0 AND flush_lsn > replay_lsn AND
      flush_lsn = pg_current_wal_lsn()) FROM pg_stat_replication" | grep -qx t
  }
  for attempt in $(seq 15); do
    setsid psql -Xc 'INSERT INTO robot SELECT 0 FROM generate_series(1, 1000); SELECT pg_sleep(300)' &>/dev/null &
    sleep 1
    pkill -STOP -f ': [w]alwriter'
    for i in $(seq 10); do ends_within_record && exit; sleep 0.1; done
    pkill -CONT -f ': [w]alwriter'
  done
  exit 1)sh";

// A commit may wait for a synchronous standby for ever.
Ran call_lab_briefly(const std::string& verb) {
  return shell(lab_variables() + " timeout 8 lab/lab " + verb + " </dev/null 2>&1");
}

void require_success(const std::string& action, const Ran& ran) {
  if (ran.status == 0) return;
  throw std::runtime_error(action + " ended with " + std::to_string(ran.status) + ": " +
                           ran.output);
}

bool has_healthy_verdict(const primgr::Cluster_Status& cluster) {
  return cluster.verdict && cluster.verdict->health == primgr::Health::healthy;
}

// Of the site that has the primary in the campaign.
primgr::Site_Failover failover_in(const primgr::Cluster_Status& cluster) {
  const auto site = std::ranges::find(cluster.sites, "default", &primgr::Site_Status::name);
  return site == cluster.sites.end() ? primgr::Site_Failover() : site->failover;
}

}  // namespace

Scene_Cluster::Scene_Cluster(const Scene& scene, const std::string& options)
    : scene_(scene),
      lab_(options + " " + level_options(scene.level) + " " + repmgr_options(scene) + " " +
           scene.up),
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
  for (const std::string& action : scene_.fault) {
    const bool needs_successor = action.starts_with("then ");
    if (needs_successor && has_no_successor_) continue;
    apply(needs_successor ? action.substr(std::strlen("then ")) : action);
  }
  remaining_ = lab_.nodes();
  std::erase_if(remaining_, [&](const std::string& node) {
    return scene_.lost.contains(node) || scene_.broken.contains(node);
  });
}

void Scene_Cluster::apply(const std::string& action) {
  const Ran ran = act(action);
  if (ran.status != 0) std::cout << status() << '\n';
  require_success(action, ran);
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
  if (verb == "healthy") return {"the verdict is not HEALTHY", await_healthy_verdict() ? 0 : 1};
  if (verb == "haproxy-file") return install_haproxy_file();
  if (verb == "blackout") return cut_all_power();
  if (verb == "session") hosts_.must("lb", "root", open_session);
  if (verb == "session" || verb == "session-commits")
    return hosts_.run("lb", "root", await_commit_of_session);
  if (std::string node, pattern; verb == "says") {
    std::getline(words >> node >> std::ws, pattern);
    return await_text(node, pattern);
  }
  if (std::string node; verb == "partial-record") {
    words >> node;
    return lab_.attempt("type " + node + " postgres " + shell_word(leave_partial_record));
  }
  if (verb == "votes") {
    const auto has_all = [](const primgr::Cluster_Node* node) {
      return node->is_primary() && node->votes.counted == node->votes.of;
    };
    return {"the primary lacks a vote",
            eventually(60, [&] { return std::ranges::any_of(read_status().nodes(), has_all); })
                ? 0
                : 1};
  }
  if (verb == "ready") {
    // Another node may need a repair first, and then the failover is left out.
    has_no_successor_ = !eventually(20, [&] { return failover_in(read_status()).losses > 0U; });
    return {"", 0};
  }
  if (verb == "workload") {
    workload_.emplace(lab_, hosts_);
    return {"", 0};
  }
  if (std::string node; verb == "write-off") {
    words >> node;
    losses_.write_off(node);
    return {"", 0};
  }
  if (std::string how, successor; verb == "failover") {
    words >> how >> successor;
    return fail_over(how, successor);
  }
  if (verb != "rows" && verb != "writes" && verb != "sleep" && verb != "later")
    return lab_.attempt(action);

  double number = 0;
  if (!(words >> number) || number < 0) return {"a number must follow " + verb, 1};
  std::string rest;
  std::getline(words >> std::ws, rest);
  if (verb == "rows") return write_rows(static_cast<int>(number), rest);
  if (verb == "writes")
    return {"writes do not resume", eventually(number, [&] { return accepts_writes(); }) ? 0 : 1};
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

Ran Scene_Cluster::await_text(const std::string& node, const std::string& pattern) const {
  const std::regex wanted(pattern), spaces(R"(\s+)");
  std::string shown;
  const bool is_shown = eventually(60, [&] {
    std::this_thread::sleep_for(500ms);
    shown = hosts_.run(node, "root", "primgr --status").output;
    return std::regex_search(std::regex_replace(shown, spaces, " "), wanted);
  });
  return {shown, is_shown ? 0 : 1};
}

Ran Scene_Cluster::install_haproxy_file() {
  if (had_two_write_servers()) return {"HAProxy had two servers for writes", 1};
  Ran ran = hosts_.run("lb", "root", haproxy_installation().text);
  if (!eventually(30, [&] { return write_rows(1, "").status == 0; }))
    return {"writes do not resume", 1};
  overlaps_of_starts_ = haproxy_.overlaps().size();
  return ran;
}

Ran Scene_Cluster::cut_all_power() const {
  return lab_.attempt("poweroff " + primgr::joined(remaining_, " "));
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

void Scene_Cluster::save_logs(const std::string& directory) const {
  constexpr const char* print_logs =
      "tail -n +1 /var/log/postgresql/*.log; journalctl --no-pager -o short-precise; "
      "ps -u postgres -o pid,stat,lstart,args; curl -s localhost:5999/node";
  std::error_code error;
  std::filesystem::create_directories(directory, error);
  for (const std::string& node : remaining_)
    std::ofstream(directory + "/" + node) << hosts_.run(node, "root", print_logs).output << '\n';
}

std::vector<std::string> Scene_Cluster::find_primaries() const {
  std::vector<std::string> primaries;
  for (const std::string& node : remaining_) {
    // With a name, primgr does not take this client for a load balancer.
    if (lab_.ask(node, "/state?name=robot").status == 200) primaries.push_back(node);
  }
  return primaries;
}

std::string Scene_Cluster::find_overdue_wait() {
  return ::find_overdue_wait([&] { return read_status(); }, [&] { return accepts_writes(); });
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
  const primgr::Json document = lab_.node_document(node);
  const double delay =
      primgr::number_at(primgr::at(document, "replication"), "applyDelaySeconds").value_or(0);
  const bool is_delayed_on_purpose = delay > 0 && primgr::text_at(document, "site") != "default";
  if (!is_delayed_on_purpose &&
      lab_.ask(node, "/replica?lag=16MB&delay=10s&name=robot").status != 200) {
    return node + " serves no reads";
  }
  const auto has_row = [&](const std::string& where, const std::string& query) {
    return lab_.attempt("psql " + where + " -d postgres -qAtc " + shell_word(query)).output == "1";
  };
  // In a cascade, its upstream is a standby. The last row shows that it leads to the primary.
  // A delayed standby stays with the archive as long as that is ahead of it.
  const bool may_restore = is_delayed_on_purpose &&
                           has_row(node, "SELECT 1 WHERE current_setting('restore_command') <> ''");
  if (!may_restore &&
      !has_row(node, "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'")) {
    return node + " does not stream";
  }
  const std::string last = "SELECT 1 FROM robot WHERE n = " + std::to_string(last_row_);
  return eventually(is_delayed_on_purpose ? delay + 5 : 2, [&] { return has_row(node, last); })
             ? ""
             : node + " lacks the last row";
}

std::vector<std::string> Scene_Cluster::find_failing_commands() const {
  std::vector<std::string> problems;
  for (const Typed_Command& command : scene_.also) {
    const std::string verb =
        "type " + host_of(command.node) + " " + command.user + " " + shell_word(command.text);
    if (lab_.attempt(verb).status != 0) problems.push_back("this fails: " + command.text);
  }
  return problems;
}

std::string Scene_Cluster::find_remaining_problems() const {
  std::vector<std::string> problems = find_failing_commands();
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

primgr::Cluster_Status Scene_Cluster::read_status() const {
  return primgr::parse_cluster_status(status("--json")).value_or(primgr::Cluster_Status());
}

bool Scene_Cluster::is_healthy() const {
  return has_healthy_verdict(read_status());
}

bool Scene_Cluster::await_healthy_verdict() const {
  return eventually(60, [&] {
    const primgr::Cluster_Status cluster = read_status();
    register_repmgrd_if_advised(lab_, cluster);
    return has_healthy_verdict(cluster);
  });
}

Ran Scene_Cluster::fail_over(const std::string& verb, const std::string& successor) {
  const primgr::Cluster_Status before = read_status();
  const primgr::Site_Failover estimate = failover_in(before);
  const auto wrong = [&](const std::string& event) {
    return Ran{event + ", although the estimate was: " + estimate.summary + " " + estimate.loss, 1};
  };
  if (!successor.empty() && estimate.promotes != successor) return wrong(successor + " leads");
  // Several clusters share the processors, and a failed write takes some seconds. So this finds a
  // failover that does not end; `make forecasts` checks how long one takes.
  constexpr double allowance = 15;
  const double expected =
      (verb == "poweroff" ? estimate.lost_host_seconds : estimate.promotion_seconds).value_or(30);
  require_success(verb, lab_.attempt(verb + " " + before.real_primary));

  std::string winner;
  const bool may_be_vetoed = !estimate.works || estimate.loss.find("vetoes") != std::string::npos;
  eventually(expected + allowance, [&] {
    std::this_thread::sleep_for(300ms);
    for (const std::string& node : find_primaries()) {
      if (node != before.real_primary) winner = node;
    }
    return !winner.empty();
  });
  has_no_successor_ = winner.empty();
  if (has_no_successor_) {
    const primgr::Cluster_Status after = read_status();
    if (!failover_in(after).veto.empty())
      return may_be_vetoed ? Ran{"", 0} : wrong("the failover is vetoed");
    if (successor.empty() && awaits_rewind_of_excluded_standby(after)) return {"", 0};
    return wrong("no node has taken over in time");
  }
  const bool is_expected =
      successor.empty() ? std::ranges::count(estimate.candidates, winner) > 0 : winner == successor;
  if (!estimate.works || !is_expected) return wrong(winner + " has taken over");
  return eventually(allowance, [&] { return write_rows(1, "").status == 0; })
             ? Ran{"", 0}
             : wrong("writes do not resume");
}

std::optional<primgr::Cluster_Status> Scene_Cluster::await_quiet() {
  if (!await_healthy_verdict()) return std::nullopt;
  primgr::Cluster_Status cluster;
  const auto raises_alarm = [&] {
    std::this_thread::sleep_for(500ms);
    cluster = read_status();
    return !has_healthy_verdict(cluster);
  };
  if (eventually(4, raises_alarm))
    return register_repmgrd_if_advised(lab_, cluster) ? await_quiet() : std::nullopt;
  losses_.collect(cluster);
  return cluster;
}

std::string Scene_Cluster::audit_losses(bool has_accepted_loss) {
  const std::optional<std::size_t> lost = count_lost_rows();
  return lost ? losses_.audit_new(read_status(), *lost, has_accepted_loss) : "no rows can be read";
}

std::string Scene_Cluster::audit_promises(bool has_accepted_loss) {
  if (!await_healthy_verdict()) return "the verdict is not HEALTHY";
  for (const std::string& found :
       {audit_losses(has_accepted_loss), losses_.audit_kept(hosts_),
        audit_disks(hosts_, remaining_), audit_backup(lab_, hosts_, read_status().real_primary)}) {
    if (!found.empty()) return found;
  }
  return await_healthy_verdict() ? "" : "the verdict is no longer HEALTHY";
}

std::string Scene_Cluster::audit_bounds() const {
  if (std::string found = losses_.audit_complete(); !found.empty()) return found;
  return audit_growth(hosts_, remaining_);
}

std::string Scene_Cluster::audit(bool has_accepted_loss) {
  if (std::string found = audit_promises(has_accepted_loss); !found.empty()) return found;
  if (workload_) workload_->hold(true);
  if (std::string found = audit_contents(lab_, remaining_, read_status().real_primary);
      !found.empty())
    return found;
  if (workload_) workload_->hold(false);
  const bool promises_no_loss =
      failover_in(read_status()).loss.starts_with("A failover would lose no");
  const std::optional<std::size_t> lost_before = count_lost_rows();
  if (const Ran ran = fail_over("kill", ""); ran.status != 0)
    return "in the next failover, " + ran.output;
  const bool has_lost = promises_no_loss && !has_no_successor_ && count_lost_rows() != lost_before;
  return has_lost ? "the next failover has lost commits" : "";
}

std::set<int> Scene_Cluster::read_numbers(const std::string& node, const std::string& sql) const {
  const Ran ran = lab_.attempt("psql " + node + " -d postgres -qAtc " + shell_word(sql));
  std::istringstream rows(ran.status == 0 ? ran.output : "");
  return {std::istream_iterator<int>(rows), {}};
}

std::optional<std::size_t> Scene_Cluster::count_lost_rows() const {
  const std::vector<std::string> primaries = find_primaries();
  if (primaries.size() != 1) return std::nullopt;
  const auto count_missing = [](const std::set<int>& numbers, const std::set<int>& present) {
    return static_cast<std::size_t>(
        std::ranges::count_if(numbers, [&](int number) { return !present.contains(number); }));
  };
  const std::set<int> rows = read_numbers(primaries[0], "TABLE robot");
  if (rows.empty()) return std::nullopt;
  if (!workload_) return count_missing(acknowledged_, rows);
  // The newest entry may be between its two phases, and so be missed by both parts of the query.
  std::set<int> entries = workload_->acknowledged();
  if (!entries.empty()) entries.erase(*entries.rbegin());
  return count_missing(acknowledged_, rows) +
         count_missing(entries, read_numbers(primaries[0], Workload::entries_sql));
}

}  // namespace robot
