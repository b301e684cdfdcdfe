#include "cli/haproxy.hpp"

#include <unistd.h>

#include <array>
#include <cerrno>
#include <iostream>
#include <thread>

#include "base/format.hpp"
#include "base/json.hpp"
#include "base/text.hpp"
#include "cli/haproxy_source.hpp"
#include "cli/runner.hpp"
#include "cli/setup.hpp"
#include "cluster/advice/steps.hpp"
#include "daemon/http/http.hpp"
#include "ops/haproxy/planner.hpp"
#include "ops/host/actions/apply.hpp"
#include "ops/host/actions/lock.hpp"
#include "ops/host/actions/plan_output.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/shell_words.hpp"

namespace primgr {

namespace {

// After an installation, the nodes do not vote for one vote_lease.
constexpr Time primary_patience = 45s;

// The unit of deploy/examples/haproxy-postgres.service.
constexpr const char* second_instance = "haproxy-postgres";

std::string find_host_name() {
  std::array<char, 256> name{};
  gethostname(name.data(), name.size() - 1);
  return split(name.data(), '.').front();
}

// Asks the name service once for each host.
ops::haproxy::Look_Up make_look_up() {
  const auto known = std::make_shared<std::map<std::string, ops::Strings>>();
  return [known, resolve = make_resolver()](const std::string& host) {
    if (!known->contains(host)) known->emplace(host, resolve(host, 5s));
    return known->at(host);
  };
}

class Haproxy_Run : Reporter {
 public:
  explicit Haproxy_Run(const Options& options)
      : options_(options), source_(parse_haproxy_source(options.haproxy_node)) {}

  void run() {
    if (geteuid() != 0) throw std::runtime_error("run this command as root");
    if (!ops::has_systemd()) throw std::runtime_error("this command needs systemd");
    const std::vector<Descriptor> locks = lock();
    await_plan();
    for (const std::string& warning : plan_->warnings) print(std::cout, "Warning: " + warning);
    if (options_.dry_run) {
      for (std::size_t i = 1; i <= plan_->actions().size(); ++i) begin_action(*plan_, i);
    } else {
      apply();
    }
    if (plan_->actions().empty()) {
      print(std::cout, "HAProxy has the servers of the cluster. Nothing was changed.");
      return;
    }
    std::cout << '\n';
    print(std::cout, options_.dry_run ? "This was a dry run. Nothing was changed on " + name_ + "."
                                      : "Done on " + name_ + ".");
    for (const std::string& note : plan_->notes()) print(std::cout, note);
  }

 private:
  void print(std::ostream& stream, const std::string& text) const {
    stream << terminal_.paragraph("", printable(text), 0) << std::flush;
  }

  void begin_action(const ops::Plan& plan, std::size_t number) override {
    std::cout << fit_action(terminal_, plan.actions().at(number - 1), number, name_) << std::flush;
  }

  std::vector<Descriptor> lock() const {
    if (options_.dry_run) return {};
    return ops::lock_host(host_, ops::Lock_Scope::host, [] {
      std::cerr << "Another command is changing this host. Waiting for it." << std::endl;
    });
  }

  // The command that --status prints must also find a second instance.
  ops::haproxy::Service find_service() const {
    std::string unit = options_.dedicated;
    if (unit.ends_with(".service")) unit.erase(unit.rfind('.'));
    if (unit.empty() && ops::inspect_unit(second_instance).exists) {
      ops::haproxy::Service second = ops::haproxy::inspect_service(second_instance, look_up_);
      if (ops::haproxy::has_own_sections(second, wishes_.cluster)) return second;
    }
    return ops::haproxy::inspect_service(unit.empty() ? "haproxy" : unit, look_up_);
  }

  ops::haproxy::Obstacles try_plan() {
    auto cluster = fetch_haproxy_cluster(source_);
    if (!cluster) return {.awaited = cluster.error()};
    wishes_ = {.cluster = *std::move(cluster),
               .daemon = source_.daemon,
               .site = source_.site,
               .is_dedicated = !options_.dedicated.empty(),
               .is_agreed = options_.yes,
               .is_dry_run = options_.dry_run};
    for (const std::string& bind : options_.binds)
      wishes_.binds.push_back(parse_client_address(bind));
    if (wishes_.binds.empty() && source_.bind) wishes_.binds = {*source_.bind};
    const ops::haproxy::Service service = find_service();
    unit_ = service.unit.name;
    // A restart that an interrupted run has left is due only while the same process runs.
    host_.agent.instance = formatted("{}.{}", unit_, service.unit.main_pid);
    plan_.emplace(host_, ops::Follow_Up_Log(host_.agent.instance).pending());
    return ops::haproxy::plan_haproxy(service, wishes_, *plan_);
  }

  void await_plan() {
    const auto deadline = std::chrono::steady_clock::now() + primary_patience;
    const std::string& node = source_.daemon.address.host;
    for (bool is_first = true;; is_first = false) {
      const ops::haproxy::Obstacles obstacles = try_plan();
      if (obstacles.empty()) return;
      if (!obstacles.conflicts.empty()) refuse(obstacles.conflicts);
      if (std::chrono::steady_clock::now() > deadline) {
        throw std::runtime_error(formatted(
            "{} on {}, so nothing was changed. `primgr --status` on that node explains why",
            obstacles.awaited, node));
      }
      if (is_first)
        print(std::cout, formatted("Waiting, because {} on {}.", obstacles.awaited, node));
      std::this_thread::sleep_for(1s);
    }
  }

  [[noreturn]] void refuse(const std::vector<ops::haproxy::Conflict>& conflicts) const {
    for (const ops::haproxy::Conflict& conflict : conflicts) {
      const bool offers_address = conflict.old_address.has_value();
      print(std::cerr,
            conflict.text + (offers_address ? " To keep its address for writes, then run:" : ""));
      if (!offers_address) continue;
      ops::Strings command = {program_invocation_name, "--haproxy", options_.haproxy_node};
      if (wishes_.is_dedicated) command.append_range(ops::Strings{"--dedicated", unit_});
      command.append_range(ops::Strings{"--bind", print_address(*conflict.old_address)});
      std::cerr << "    " << with_prompt("root", name_, ops::quote_command(command)) << '\n';
    }
    const bool may_stay = std::ranges::all_of(conflicts, &ops::haproxy::Conflict::may_stay);
    throw std::runtime_error(
        may_stay ? "nothing was changed. To keep an old section for a staged rollout, add --yes"
                 : "nothing was changed");
  }

  void apply() {
    try {
      run_plan(*plan_, Consent::given, *this);
    } catch (const ops::Plan_Error& error) {
      if (plan_->after_failure.empty()) throw;
      throw ops::Plan_Error(formatted(
          "{} The previous configuration is in place, and HAProxy is {}running. `journalctl -u {}` "
          "has its messages.",
          error.what(), ops::inspect_unit(unit_).active ? "" : "not ", unit_));
    }
    if (!plan_->actions().empty() && plan_->after_failure.empty()) confirm_servers();
  }

  // The answers of the runtime API differ between releases, so its state is the evidence.
  void confirm_servers() const {
    ops::Plan rest(host_);
    ops::haproxy::plan_haproxy(find_service(), wishes_, rest);
    if (rest.actions().empty()) return;
    throw ops::Plan_Error("The running HAProxy has not taken the step \"" +
                          rest.actions().front().description +
                          "\". Its files are up to date, so restart it.");
  }

  const Options& options_;
  const Terminal terminal_ = find_terminal(STDOUT_FILENO);
  const std::string name_ = find_host_name();
  const ops::haproxy::Look_Up look_up_ = make_look_up();
  Haproxy_Source source_;
  ops::haproxy::Wishes wishes_;
  std::string unit_;
  ops::Host host_;
  std::optional<ops::Plan> plan_;  // refers to `host_`
};

}  // namespace

int run_haproxy(const Options& options) {
  try {
    Haproxy_Run(options).run();
  } catch (const ops::Plan_Error& error) {
    std::cerr << ops::print_log(error.log);
    throw std::runtime_error(std::string("--haproxy: ") + error.what());
  } catch (const std::runtime_error& error) {
    throw std::runtime_error(std::string("--haproxy: ") + error.what());
  }
  return 0;
}

}  // namespace primgr
