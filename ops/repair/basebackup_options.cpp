#include "ops/repair/basebackup_options.hpp"

#include <getopt.h>

#include <vector>

#include "base/shell_scanner.hpp"

namespace primgr::ops {

Basebackup_Options read_basebackup_options(const Repmgr_Conf& conf) {
  auto commands = split_commands("pg_basebackup " + conf.value("pg_basebackup_options"));
  if (!commands) return {};
  std::vector<char*> arguments;
  for (std::string& word : commands->at(0)) arguments.push_back(word.data());
  const int count = static_cast<int>(arguments.size());
  arguments.push_back(nullptr);

  constexpr int max_rate = 'r', waldir = 256;
  // Every short option that takes a value is listed, so that "-Xstream" is not read as "-r eam".
  // The first two characters make getopt_long() pass over everything else in silence.
  constexpr const char* short_options = "-:c:d:D:F:h:i:l:p:r:s:S:t:T:U:X:Z:";
  constexpr option long_options[] = {{"max-rate", required_argument, nullptr, max_rate},
                                     {"waldir", required_argument, nullptr, waldir},
                                     {}};
  Basebackup_Options options;
  optind = 0;  // begins a new command line
  while (true) {
    const int found = getopt_long(count, arguments.data(), short_options, long_options, nullptr);
    if (found == -1) return options;
    if (found == max_rate) options.max_rate = optarg;
    if (found == waldir) options.wal_directory = optarg;
  }
}

}  // namespace primgr::ops
