#include "tests/lab/robot_operator.hpp"

#include <doctest/doctest.h>

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>
#include <regex>

#include "base/text.hpp"
#include "tests/monitoring_rule.hpp"

namespace robot {

namespace {

// Seconds for which the advice must stay the same. The robot then runs its command;
constexpr double reading_time = 1.5;
// or the command of an alternative, if the first step is to wait or has to be done by hand;
constexpr double patience_for_alternative = 25;
// or gives up. That a host is gone is certain after wal_receiver_timeout, which is a minute.
constexpr double patience = 100;
constexpr std::size_t most_commands = 12;

// The steps that --status advises.
struct Advice_Shown {
  std::string text;  // their reasons
  std::string gist;  // the same with the commands and without times, to tell whether it has changed
  bool starts_with_command = false;
  bool starts_with_wait = false;
  bool has_command = false;
  bool is_settling = false;  // a repair may follow the wait
};

Advice_Shown read_advice(const Scene_Cluster& cluster) {
  static const std::regex duration(R"(\b\d[\d.]*( (ms|s|min|h|bytes|kB|MB)\b)?)");
  const primgr::Json status = primgr::parse_json(cluster.status("--json"), 9);
  CHECK(find_monitoring_gap(primgr::read_cluster_status(status)) == "");
  Advice_Shown advice;
  advice.is_settling = primgr::at(primgr::at(status, "verdict"), "settling") == true;
  for (const primgr::Json& step : primgr::list_at(status, "steps")) {
    // That command only shows an error, which the operator has to correct by hand.
    const bool only_shows = primgr::text_at(step, "repair") == "rehearse";
    // Nobody has corrected anything, and a second attempt would hide a repair that fails once.
    const bool is_retry =
        primgr::text_at(step, "when").starts_with("When the cause of that failure");
    const std::string command = only_shows || is_retry ? "" : primgr::text_at(step, "command");
    const std::string why = primgr::text_at(step, "why");
    if (advice.text.empty()) {
      advice.starts_with_command = !command.empty();
      advice.starts_with_wait = why.starts_with("Wait") || primgr::at(step, "overdue") == true;
    }
    advice.has_command = advice.has_command || !command.empty();
    advice.text += (advice.text.empty() ? "" : " Or: ") + why;
    advice.gist += primgr::text_at(step, "node") + command + std::regex_replace(why, duration, "");
  }
  return advice;
}

// What the manual says of advice that has no command. Empty: the advice is not such.
std::vector<Typed_Command> follow_manual(const std::string& advice,
                                         const std::vector<std::string>& nodes) {
  std::smatch found;
  // It was run before the archive was back.
  if (std::regex_search(advice, found, std::regex(R"(^On (\w+), the repair archive-wal failed)")))
    return {{"root", found[1], "primgr --repair archive-wal"}};
  // It was run while the disk hung.
  if (std::regex_search(advice, found, std::regex(R"(^On (\w+), the repair stop failed.* disk )")))
    return {{"root", found[1], "primgr --repair stop"}};
  // The campaign has corrected the setting already.
  if (std::regex_search(advice, found, std::regex(R"(^Check listen_addresses and port on (\w+):)")))
    return {{"root", found[1], "systemctl restart 'postgresql@*'"}};
  if (!std::regex_search(advice, found, std::regex(R"(^Move ([0-9A-F]{8})\.history)"))) return {};
  const std::string timeline = found[1];
  std::vector<Typed_Command> commands = {
      {"postgres", nodes.front(),
       std::string("rm -rf {/run/lab/repository/archive/main/*,") + archive_directory + "}/" +
           timeline + "*"}};
  for (const std::string& node : nodes) {
    commands.push_back(
        {"postgres", node,
         "rm -f ~/*/{main,data}/pg_wal/" + timeline + ".history; primgr --rehearse"});
  }
  return commands;
}

// The edits of primgr.conf that the first step names, in its order. Empty: it names none.
std::vector<Typed_Command> edit_timing(const std::string& advice) {
  static const std::regex edit(R"((?:set|then) (`[^,]*`) on (.*?)(?=, then |\. Change one node))");
  static const std::regex setting(R"(`((\w+) = \w+)`)"), separator(", | and ");
  const std::string step = advice.substr(0, advice.find(" Or: "));
  std::vector<Typed_Command> commands;
  for (std::sregex_iterator found(step.begin(), step.end(), edit), end; found != end; ++found) {
    const std::string edits = std::regex_replace(
        found->str(1), setting, "sed -i /^$2/d primgr.conf; echo $1 >>primgr.conf; ",
        std::regex_constants::format_no_copy);
    for (const std::string& node :
         primgr::split(std::regex_replace(found->str(2), separator, " "), ' '))
      commands.push_back({"root", node, "cd /etc; " + edits + "systemctl restart primgr"});
  }
  return commands;
}

enum class Goal { health, writes };

class Robot {
 public:
  Robot(Scene_Cluster& cluster, const Scene& scene, bool is_experienced, Goal goal)
      : cluster_(cluster), scene_(scene), is_experienced_(is_experienced), goal_(goal) {}

  Outcome repair() {
    while (await_command()) {
      const std::string status = cluster_.status();
      const std::vector<std::string> lines = primgr::split(status, '\n');
      const auto line = std::ranges::find_if(
          lines, [](const std::string& text) { return parse_typed_command(text).has_value(); });
      if (line == lines.end()) continue;  // the advice has just changed
      const std::string command(primgr::trimmed(*line));
      if (outcome_.commands.size() == most_commands ||
          std::ranges::count(outcome_.commands, command) == 3) {
        outcome_.failure = "the commands do not help" + in_parentheses(outcome_.failure);
        break;
      }
      if (outcome_.commands.empty() && refusals_ == 0) std::cout << indented(status);
      run(command);
    }
    outcome_.lost_rows = cluster_.count_lost_rows();
    if (outcome_.failure.empty() && scene_.is_round_of_campaign)
      outcome_.failure = cluster_.audit(outcome_.has_accepted_loss());
    if (!outcome_.failure.empty() || !scene_.ends.empty()) std::cout << indented(cluster_.status());
    if (cluster_.had_two_write_servers()) outcome_.failure = "HAProxy had two servers for writes";
    return outcome_;
  }

 private:
  static std::string in_parentheses(const std::string& text) {
    return text.empty() ? "" : " (" + text + ")";
  }
  static std::string indented(const std::string& text) {
    return "      " + primgr::joined(primgr::split(text, '\n'), "\n      ") + "\n";
  }

  // Returns false if there is nothing more to run, because the cluster is healthy or because no
  // command is offered.
  bool await_command() {
    std::string gist;
    auto since = Steady::now();
    while (true) {
      outcome_.failure = goal_ == Goal::health       ? cluster_.find_illness()
                         : cluster_.accepts_writes() ? ""
                                                     : "writes through HAProxy fail";
      if (goal_ == Goal::writes && outcome_.failure.empty()) return false;
      const Advice_Shown advice = read_advice(cluster_);
      outcome_.last_advice = advice.text;
      if (std::exchange(gist, advice.gist) != advice.gist) since = Steady::now();
      const double unchanged = seconds_since(since);
      if (advice.starts_with_command && unchanged >= reading_time) return true;
      if (unchanged >= reading_time && unchanged < patience && work_by_hand(advice.text)) continue;
      if (unchanged >= reading_time && gives_up_at(advice)) return false;

      if (!advice.starts_with_command && !advice.is_settling && outcome_.failure.empty()) {
        if (cluster_.await_delayed_actions()) continue;
        outcome_.failure = find_unexpected_end(advice);
        if (outcome_.failure.empty()) return false;
      }
      if (advice.has_command && unchanged >= patience_for_alternative) return true;
      if (asks_for_consent(advice) && unchanged >= reading_time) return true;
      if (unchanged >= patience) return false;
      std::this_thread::sleep_for(unchanged < 10 ? 1500ms : 4s);
    }
  }

  // For advice that does not begin with a command. Sets the failure if the answer is yes.
  bool gives_up_at(const Advice_Shown& advice) {
    if (advice.starts_with_wait) {
      const std::string overdue = cluster_.find_overdue_wait();
      if (!overdue.empty()) outcome_.failure = overdue;
      return !overdue.empty();
    }
    if (goal_ == Goal::health || advice.text.empty() || asks_for_consent(advice)) return false;
    std::cout << "  " << advice.text << '\n' << std::flush;
    outcome_.failure.clear();
    return true;
  }

  // The last command is offered again with --yes, so waiting would change nothing.
  bool asks_for_consent(const Advice_Shown& advice) const {
    if (!is_experienced_ || outcome_.commands.empty()) return false;
    const std::string last = parse_typed_command(outcome_.commands.back()).value().text;
    return advice.gist.find(last + " --yes") != std::string::npos;
  }

  // For a cluster that serves its clients. Empty: the scene may end here.
  std::string find_unexpected_end(const Advice_Shown& advice) const {
    if (scene_.ends_when_healthy) return cluster_.is_healthy() ? "" : "the verdict is not HEALTHY";
    if (scene_.ends.empty()) return cluster_.find_remaining_problems();
    if (!std::regex_search(advice.text, std::regex(scene_.ends)))
      return "the advice lacks \"" + scene_.ends + "\"";
    return primgr::joined(cluster_.find_failing_commands(), "; ");
  }

  bool work_by_hand(const std::string& advice) {
    std::vector<Typed_Command> commands = edit_timing(advice);
    const bool knows_manual =
        is_experienced_ || scene_.is_round_of_campaign ||
        (!scene_.manual.empty() && std::regex_search(advice, std::regex(scene_.manual)));
    if (commands.empty() && knows_manual) commands = follow_manual(advice, cluster_.remaining());
    if (commands.empty()) return false;
    std::cout << "  " << advice << '\n' << std::flush;
    for (const Typed_Command& command : commands) cluster_.type(command);
    std::this_thread::sleep_for(1500ms);
    return true;
  }

  void run(const std::string& command) {
    outcome_.commands.push_back(command);
    std::cout << "  " << outcome_.last_advice << "\n    " << command << '\n' << std::flush;
    const Ran ran = cluster_.type(parse_typed_command(command).value());
    // The timer of --auto-rejoin is at work, so this attempt does not count.
    if (is_experienced_ && ran.output.find("another repair is running") != std::string::npos &&
        ++refusals_ < 30) {
      outcome_.commands.pop_back();
      std::this_thread::sleep_for(3s);
    }
    // The last line of a successful command is its result.
    const std::string shown = ran.status == 0
                                  ? ran.output.substr(ran.output.rfind('\n') + 1)
                                  : ran.output + "\nexit status " + std::to_string(ran.status);
    std::cout << indented(shown) << std::flush;
  }

  Scene_Cluster& cluster_;
  const Scene& scene_;
  bool is_experienced_;
  Goal goal_;
  int refusals_ = 0;
  Outcome outcome_;
};

}  // namespace

// A rejoin needs --yes too, but only a promotion may exceed --max-loss.
bool Outcome::has_accepted_loss() const {
  return std::ranges::any_of(commands, [](const std::string& text) {
    return text.find("--repair promote") != text.npos && text.ends_with(" --yes");
  });
}

bool has_advice(const Scene_Cluster& cluster) {
  return !read_advice(cluster).text.empty();
}

Outcome follow_advice(Scene_Cluster& cluster, const Scene& scene, bool is_experienced) {
  return Robot(cluster, scene, is_experienced, Goal::health).repair();
}

Outcome restore_writes(Scene_Cluster& cluster, const Scene& scene) {
  return Robot(cluster, scene, true, Goal::writes).repair();
}

}  // namespace robot
