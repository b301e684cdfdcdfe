#include "tests/lab/failover_watch.hpp"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iostream>
#include <iterator>
#include <utility>

#include "base/time.hpp"
#include "tests/lab/lab.hpp"

namespace {

// Parts of the lines with which each step begins. A witness logs only the end of following.
constexpr std::pair<const char*, Failover_Step> step_messages[] = {
    {", 1 of ", Failover_Step::notices},
    {"[WARNING] unable to reconnect to node", Failover_Step::gives_up},
    {"active sibling nodes registered", Failover_Step::elects},
    {"executing \"failover_validation_command\"", Failover_Step::checks},
    {"promote_command is:", Failover_Step::checks},
    {"promoting standby to primary", Failover_Step::promotes},
    {"received promote request", Failover_Step::promotes},
    {"followers to notify", Failover_Step::notifies},
    {"attempting to follow new primary", Failover_Step::follows},
    {"now following new primary", Failover_Step::follows},
    {"unable to reach a qualified majority", Failover_Step::cancels},
    {"resuming monitoring", Failover_Step::resumes}};

// The root directory of a host, as this machine sees it. It changes with each boot.
std::string root_of_host(const std::string& name) {
  std::string pid;
  std::ifstream(lab_folder() + "/hosts/" + name + ".pid") >> pid;
  return "/proc/" + pid + "/root";
}

std::string find_postgres_log(const std::string& host) {
  const std::filesystem::directory_iterator versions(root_of_host(host) + "/etc/postgresql");
  return "/var/log/postgresql/postgresql-" + versions->path().filename().string() + "-main.log";
}

}  // namespace

const char* describe(Failover_Step step) {
  constexpr const char* words[] = {"notices",  "gives up", "elects",  "checks", "promotes",
                                   "notifies", "follows",  "cancels", "resumes"};
  return words[static_cast<int>(step)];
}

Failover_Watch::Failover_Watch(const std::vector<std::string>& nodes) {
  for (const std::string& node : nodes) {
    hosts_.push_back({node, {{repmgrd_log}, {find_postgres_log(node)}}});
    read_new_lines(hosts_.back());
  }
  thread_ = std::thread([this] {
    for (; !is_ending_; std::this_thread::sleep_for(20ms)) {
      for (Host& host : hosts_) {
        for (const std::string& line : read_new_lines(host)) note(host, line);
      }
    }
  });
}

Failover_Watch::~Failover_Watch() {
  is_ending_ = true;
  thread_.join();
}

std::vector<Seen_Step> Failover_Watch::seen(Failover_Step step) const {
  std::vector<Seen_Step> found;
  const std::lock_guard lock(mutex_);
  std::ranges::copy_if(seen_, std::back_inserter(found),
                       [&](const Seen_Step& each) { return each.step == step; });
  return found;
}

std::vector<std::string> Failover_Watch::read_new_lines(Host& host) {
  const std::string root = root_of_host(host.name);
  std::vector<std::string> lines;
  for (Log& log : host.logs) {
    std::ifstream file(root + log.path);
    file.seekg(log.read);
    // The last line may still be incomplete.
    for (std::string line; std::getline(file, line) && !file.eof();) {
      log.read += std::ssize(line) + 1;
      lines.push_back(line);
    }
  }
  return lines;
}

void Failover_Watch::note(Host& host, const std::string& line) {
  const auto has = [&](const char* text) { return line.find(text) != std::string::npos; };
  if (has("selected new timeline ID") || has("starting PostgreSQL")) host.is_being_promoted = false;
  for (const auto& [text, step] : step_messages) {
    if (!has(text)) continue;
    // PostgreSQL logs repmgr's request again, once it has replayed all its WAL.
    if (step == Failover_Step::promotes && std::exchange(host.is_being_promoted, true)) continue;
    std::cout << "  " + primgr::print_time() + " " + host.name + " " + describe(step) + "\n"
              << std::flush;
    const std::lock_guard lock(mutex_);
    seen_.push_back({step, host.name, seconds_now()});
  }
}
