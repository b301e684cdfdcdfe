#include "cli/options.hpp"

#include <getopt.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <list>
#include <variant>

#include "base/address.hpp"
#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "cli/haproxy_source.hpp"
#include "cluster/advice/repairs.hpp"
#include "config/loss_limit.hpp"
#include "config/repmgrd_times.hpp"
#include "config/timing.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr {

namespace {

using Mode = Options::Mode;

// What an option sets: the mode, a flag, a text to its value, or a list to all its values.
using Setting = std::variant<Mode, bool Options::*, std::string Options::*,
                             std::vector<std::string> Options::*>;

// A name that matches nothing would let --setup change the file that was meant.
void check_kept_file(const std::string& value) {
  const std::vector<std::string> names = {"repmgr.conf", "primgr.conf", "pg_hba.conf",
                                          "postgresql.conf", "postgresql.auto.conf"};
  if (value.starts_with('/') || std::ranges::contains(names, value)) return;
  throw Input_Error("\"" + value + "\" is neither an absolute path nor one of " + joined(names));
}

void check_service_name(const std::string& value) {
  if (ops::is_safe_unit_name(value)) return;
  throw Input_Error("\"" + value + "\" is not the name of a service, such as haproxy");
}

struct Option {
  char letter;
  const char* name;
  Setting sets;
  // Throws Input_Error for a bad value. Null: the option has no value.
  void (*check)(const std::string& value) = nullptr;
  int release = 1;  // the first one that has it; they are counted
};

constexpr Option option_table[] = {
    {'c', "config", &Options::config_file,
     [](const std::string& value) {
       if (value.empty()) throw Input_Error("needs the name of a file");
     }},
    {'l', "listen", &Options::listen, [](const std::string& value) { parse_address(value, true); }},
    {'L', "log-level", &Options::log_level,
     [](const std::string& value) { parse_log_level(value); }},
    {'F', "log-format", &Options::log_format,
     [](const std::string& value) {
       if (value == "text" || value == "json") return;
       throw Input_Error("\"" + value + "\" is not text or json");
     }},
    {'1', "once", Mode::once},
    {'s', "status", Mode::status},
    {'H', "history", Mode::history, nullptr, 2},
    {'k', "check-cluster", Mode::check_cluster, nullptr, 3},
    {'u', "url", &Options::url, [](const std::string& value) { parse_url(value); }},
    {'w', "watch", &Options::watch},
    {'n', "look", Mode::look, nullptr, 2},
    {'x', "lost", Mode::lost, nullptr, 2},
    {'X', "found", Mode::found, nullptr, 3},
    {'T', "forget-timeline", Mode::forget_timeline, nullptr, 3},
    {'d', "drain", Mode::drain, nullptr, 2},
    {'D', "undrain", Mode::undrain, nullptr, 2},
    {'j', "json", &Options::json},
    {'C', "check-config", Mode::check_config},
    {'E', "example-config", Mode::example_config, nullptr, 3},
    {'S', "setup", Mode::setup, nullptr, 4},
    {'N', "dry-run", &Options::dry_run, nullptr, 4},
    {'R', "remove", &Options::remove, nullptr, 4},
    {'o', "outage", &Options::outage,
     [](const std::string& value) { parse_duration(value, shortest_outage, longest_outage); }, 5},
    {'K', "keep", &Options::keep, check_kept_file, 6},
    {'A', "auto-rejoin", &Options::auto_rejoin, nullptr, 6},
    {'g', "nagios", &Options::nagios, nullptr, 6},
    {'V', "version", Mode::version},
    {'r', "repair", Mode::repair, nullptr, 6},
    {'y', "yes", &Options::yes, nullptr, 6},
    {'U', "unattended", &Options::unattended, nullptr, 6},
    {'M', "max-loss", &Options::max_loss, [](const std::string& value) { parse_loss_limit(value); },
     7},
    {'v', "validate-failover", Mode::validate_failover, nullptr, 7},
    {'e', "rehearse", Mode::rehearse, nullptr, 8},
    {'P', "prepare-follow", Mode::prepare_follow, nullptr, 8},
    {'I', "install", Mode::install, nullptr, 9},
    {'t', "timing", &Options::timing, [](const std::string& value) { parse_timing_name(value); },
     9},
    {'a', "haproxy", Mode::haproxy, nullptr, 10},
    {'b', "bind", &Options::binds, [](const std::string& value) { parse_client_address(value); },
     10},
    {'G', "dedicated", &Options::dedicated, check_service_name, 10},
    {'h', "help", &Options::help}};

// Whether this beginning of the option's name stands for it. It does if it did when the option was
// new: getopt(3) alone would refuse it as soon as a later option begins in the same way.
bool is_abbreviation(const Option& option, const std::string& beginning) {
  return std::ranges::none_of(option_table, [&](const Option& other) {
    return &other != &option && other.release <= option.release &&
           std::string_view(other.name).starts_with(beginning);
  });
}

std::string mode_name(Mode mode) {
  return std::string("--") + std::ranges::find(option_table, Setting(mode), &Option::sets)->name;
}

// Applies the option that getopt_long() returned as `letter`.
void apply(Options& options, int letter, char** argv) {
  const std::string found = argv[optind - 1];
  if (letter == ':') throw Input_Error(found + " needs a value");
  const auto* option = std::ranges::find(option_table, letter, &Option::letter);
  if (option == std::end(option_table)) {
    // Within a group such as -zs, getopt(3) has not moved on to the next argument yet.
    const bool is_letter =
        optopt != 0 && !std::ranges::contains(option_table, optopt, &Option::letter);
    throw Input_Error("unknown option " +
                      (is_letter ? std::string{'-', static_cast<char>(optopt)} : found));
  }
  if (const auto* mode = std::get_if<Mode>(&option->sets)) {
    if (options.mode != Mode::daemon && options.mode != *mode) {
      throw Input_Error(mode_name(std::min(options.mode, *mode)) + " and " +
                        mode_name(std::max(options.mode, *mode)) + " cannot be used together");
    }
    options.mode = *mode;
  } else if (const auto* flag = std::get_if<bool Options::*>(&option->sets)) {
    options.*(*flag) = true;
  } else {
    with_context(std::string("--") + option->name + ": ", [&] { option->check(optarg); });
    if (const auto* text = std::get_if<std::string Options::*>(&option->sets)) {
      options.*(*text) = optarg;
    } else {
      (options.*std::get<std::vector<std::string> Options::*>(option->sets)).emplace_back(optarg);
    }
  }
}

// Throws Input_Error if options that are each valid contradict each other.
void check_combinations(const Options& options) {
  if (options.json && !options.is({Mode::once, Mode::status, Mode::history, Mode::check_cluster,
                                   Mode::install, Mode::setup, Mode::repair})) {
    throw Input_Error(
        "--json requires --once, --status, --history, --check-cluster, --install, --setup or "
        "--repair");
  }
  if (options.nagios &&
      (!options.is({Mode::status, Mode::check_cluster}) || options.json || options.watch)) {
    throw Input_Error(
        "--nagios requires --status or --check-cluster, and cannot be used with --json or --watch");
  }
  const bool installs = options.is({Mode::install, Mode::setup});
  if (!options.keep.empty() && !installs) throw Input_Error("--keep requires --install or --setup");
  if (options.dry_run && !installs && !options.is({Mode::haproxy, Mode::repair})) {
    throw Input_Error("--dry-run requires --install, --setup, --haproxy or --repair");
  }
  if (options.remove && !installs) throw Input_Error("--remove requires --install or --setup");
  if (!options.timing.empty() && (!installs || options.remove)) {
    throw Input_Error("--timing requires --install or --setup, and cannot be used with --remove");
  }
  if (options.yes && !options.is({Mode::haproxy, Mode::repair}))
    throw Input_Error("--yes requires --haproxy or --repair");
  if (options.unattended && !options.is({Mode::repair}))
    throw Input_Error("--unattended requires --repair");
  if ((!options.binds.empty() || !options.dedicated.empty()) && !options.is({Mode::haproxy}))
    throw Input_Error("--bind and --dedicated require --haproxy");
  if (options.binds.size() > 2)
    throw Input_Error("--bind may be given twice at most: for writes, and for reads");
  if (!options.outage.empty() && (!options.is({Mode::setup}) || options.remove)) {
    throw Input_Error("--outage requires --setup, and cannot be used with --remove");
  }
  if (!options.max_loss.empty()) {
    if (!installs || options.remove)
      throw Input_Error(
          "--max-loss requires --install or --setup, and cannot be used with --remove");
    const Loss_Limit limit =
        with_context("--max-loss: ", [&] { return parse_loss_limit(joined(options.max_loss)); });
    if (options.is({Mode::install}) && !limit.allows_any())
      throw Input_Error(
          "--max-loss with a size requires --setup. --install takes a time, such as 30s");
  }
  if (options.auto_rejoin && (!options.is({Mode::setup}) || options.remove)) {
    throw Input_Error("--auto-rejoin requires --setup, and cannot be used with --remove");
  }
  if (options.watch && !options.is({Mode::status, Mode::look}))
    throw Input_Error("--watch requires --status or --look");
  if (!options.url.empty() && !options.is({Mode::status, Mode::history, Mode::check_cluster})) {
    throw Input_Error("--url requires --status, --history or --check-cluster");
  }
}

// An empty variable in a script, as in `primgr --lost $GONE`, must not withdraw a declaration.
void read_lost(Options& options, int argc, char** argv) {
  while (optind < argc) options.lost.emplace_back(argv[optind++]);
  const auto is_blank = [](const std::string& name) {
    return name.find_first_not_of(" \t\r\n,") == name.npos;
  };
  if (std::ranges::all_of(options.lost, is_blank)) {
    throw Input_Error(
        "--lost needs the names of the voters that are permanently lost. To withdraw an earlier "
        "--lost, use --found");
  }
  if (std::ranges::any_of(options.lost, is_blank))
    throw Input_Error("--lost: the name of a node is empty");
}

// Takes the arguments of --repair. Throws Input_Error.
void read_repair(Options& options, int argc, char** argv) {
  if (optind == argc) return;
  options.repair = argv[optind++];
  if (options.unattended) {
    if (options.repair == "follow" && optind == argc) return;
    throw Input_Error(
        "--unattended chooses the repair itself, so it takes no NAME except follow, and no NODE");
  }
  const Repair_Definition* repair = find_repair(options.repair);
  if (!repair || !repair->is_planned_on_host()) {
    std::string names;
    for (const Repair_Definition& known : repair_definitions) {
      if (known.is_planned_on_host()) names += std::string(names.empty() ? "" : ", ") + known.name;
    }
    throw Input_Error("--repair " + options.repair + ": the repairs are " + names);
  }
  if (repair->targets != Targets::none && optind < argc) options.repair_target = argv[optind++];
  if (repair->targets == Targets::one && options.repair_target.empty()) {
    throw Input_Error("--repair " + options.repair + " needs a NODE: " + repair->summary);
  }
  if (takes_address(repair->repair) && optind < argc) {
    with_context("--repair " + options.repair + ": ",
                 [&] { options.repair_address = parse_server_address(argv[optind++]); });
  }
}

// Outside the shipped unit, the state is in ~/.primgr. Of several daemons on a host, each has a
// port of its own.
void keep_state_at_home(Config& config) {
  // A user may run several nodes from such files, at different addresses with the same port.
  if (config.names_node && config.file != default_config_path) return;
  const passwd* user = geteuid() == 0 ? nullptr : getpwuid(geteuid());
  if (!user) return;
  const std::string port = config.listen.port == 5999 ? "" : std::to_string(config.listen.port);
  const std::string folder = user->pw_dir + std::string("/.primgr") + port;
  if (!folder_problem(folder).empty()) return;
  if (config.state_directory.empty()) config.state_directory = folder;
  if (config.state_file.empty()) config.state_file = folder + "/grants";
}

// Calls `take` with each result of getopt_long().
void for_each_option(int argc, char** argv, const std::function<void(int letter)>& take) {
  // With this colon, getopt(3) returns : for a missing value, and ? for an unknown option.
  std::string letters = ":";
  std::vector<option> long_options;
  std::list<std::string> names;
  for (const Option& o : option_table) {
    letters += o.letter;
    if (o.check) letters += ':';
    for (std::string name = o.name; !name.empty(); name.pop_back()) {
      if (name != o.name && !is_abbreviation(o, name)) continue;
      long_options.push_back({names.emplace_back(name).c_str(),
                              o.check ? required_argument : no_argument, nullptr, o.letter});
    }
  }
  long_options.push_back({nullptr, 0, nullptr, 0});

  optind = 0;
  opterr = 0;
  for (int c; (c = getopt_long(argc, argv, letters.c_str(), long_options.data(), nullptr)) != -1;) {
    take(c);
  }
}

}  // namespace

bool asks_for_nagios(int argc, char** argv) {
  bool found = false;
  for_each_option(argc, argv, [&](int letter) { found = found || letter == 'g'; });
  return found;
}

Options parse_options(int argc, char** argv) {
  Options options;
  for_each_option(argc, argv, [&](int letter) { apply(options, letter, argv); });
  if (options.help) return options;
  if (options.mode == Mode::once && optind < argc) {
    options.subject = argv[optind++];
    if (options.subject != "state" && options.subject != "primary" &&
        options.subject != "real-primary") {
      throw Input_Error("--once " + options.subject + ": use state, primary or real-primary");
    }
  }
  if (options.mode == Mode::repair) read_repair(options, argc, argv);
  if (options.mode == Mode::haproxy) {
    if (optind == argc) throw Input_Error("--haproxy needs a database node, as in --haproxy n1");
    options.haproxy_node = argv[optind++];
    with_context("--haproxy: ", [&] { parse_haproxy_source(options.haproxy_node); });
  }
  if (options.mode == Mode::validate_failover) {
    if (optind == argc) throw Input_Error("--validate-failover needs the value of --max-loss");
    options.validated_limit = argv[optind++];
    with_context("--validate-failover: ", [&] { parse_loss_limit(options.validated_limit); });
  }
  if (options.mode == Mode::prepare_follow) {
    options.followed_node = optind < argc ? whole_number(argv[optind++]).value_or(0) : 0;
    if (options.followed_node <= 0)
      throw Input_Error("--prepare-follow needs the node_id of the new primary");
  }
  if (options.mode == Mode::lost) read_lost(options, argc, argv);
  while (options.mode == Mode::drain && optind < argc) {
    options.reason += (options.reason.empty() ? "" : " ") + std::string(argv[optind++]);
  }
  if (optind < argc) {
    const std::string found = argv[optind];
    const bool is_option = std::ranges::contains(option_table, found, &Option::name);
    throw Input_Error("unexpected argument " + found +
                      (is_option ? ": did you mean --" + found + "?" : ""));
  }
  check_combinations(options);
  return options;
}

Config load_config(const Options& options) {
  const bool asks = options.is({Mode::once, Mode::status, Mode::history, Mode::check_cluster});
  // The daemon also loads its configuration while it has threads, and must not fork then.
  const auto read =
      options.mode == Mode::daemon ? read_repmgr_conf : ops::read_repmgr_conf_as_owner;
  Config config = load_config(options.config_file, !asks, read);
  if (!options.listen.empty()) config.listen = parse_address(options.listen, true);
  if (options.is({Mode::daemon, Mode::check_config})) keep_state_at_home(config);
  // A script needs only the answer. --log-level shows the reasons.
  if (options.mode == Mode::once) config.log_level = Log_Level::error;
  if (!options.log_level.empty()) config.log_level = parse_log_level(options.log_level);
  return config;
}

}  // namespace primgr
