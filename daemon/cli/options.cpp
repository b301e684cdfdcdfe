#include "daemon/cli/options.hpp"

#include <getopt.h>
#include <pwd.h>
#include <unistd.h>

#include <iterator>
#include <list>
#include <variant>

#include "base/address.hpp"
#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "daemon/config/repmgrd_times.hpp"
#include "ops/advice/repairs.hpp"

namespace primgr {

const char* const usage =
    R"(usage: primgr [--config FILE] [--listen ADDR:PORT] [--log-level LEVEL] [--log-format FORMAT]
       primgr --once [state|primary|real-primary] [--json]
       primgr --status [--watch] [--json] [--url URL]
       primgr --history [--json] [--url URL]
       primgr --check-cluster [--json | --nagios] [--url URL]
       primgr --look
       primgr --lost NODE... | --found
       primgr --forget-timeline
       primgr --repair [NAME [NODE]] [--yes] [--dry-run] [--json] [--unattended]
       primgr --drain [REASON...] | --undrain
       primgr --setup [--outage TIME] [--keep FILE]... [--dry-run] [--json] [--remove]
       primgr --check-config | --example-config
       primgr --version | --help

Reports what this node of a repmgr cluster is right now: Primary, Standby, Unknown or Down.
Without a command, primgr is the daemon that answers this over HTTP.

Commands that ask the daemon of this host, with their exit statuses:
  -1, --once [WHAT]       print one word; without a daemon, query the database
                            state         0 Primary, 1 Standby, 2 Unknown, 3 Down
                            primary       the primary in this node's database:
                                          0 there is one, 2 there is none, 3 Down
                            real-primary  the node of the cluster that is Primary:
                                          0 there is one, 2 there is none or more than one, 3 Down
  -s, --status            show all nodes of the cluster, what is wrong, and what to do:
                            0 one node is Primary, 2 none or more than one
  -H, --history           show the changes of state of all nodes, and when a site had no Primary
  -k, --check-cluster     check whether the cluster is set up well, and whether a failover would
                            work. As root, also try this host's logins and repmgr's commands.
                            Takes 12 s and changes nothing. 0 no problems, 2 problems

Commands that change what the daemon of this host does (0 done):
  -n, --look              query the database now. Any user may run this. It is for repmgr's
                            event_notification_command
  -d, --drain [REASON...] take this standby out of service for reads: /replica, /read-only and
                            similar paths answer 503, also after a restart. The node still votes.
                            Refused on the Primary
  -D, --undrain           put it back into service
  -x, --lost NODE...      declare that these voters are gone for good. This node can then be
                            Primary without their votes. If one of them still runs, two nodes
                            may accept writes. 64 NODE is not a voter, 69 NODE answers, and
                            is left out
  -X, --found             withdraw --lost for all voters
  -T, --forget-timeline   let this node vote for a Primary on an older timeline. Run it on each
                            voter after the cluster was restored from a backup

Commands without a daemon:
  -S, --setup             as root on a node: create what is missing for primgr, and for a failover
                            by repmgr. Shows each step before it applies it
  -C, --check-config      print the configuration in force, or the error in it
  -r, --repair [NAME [NODE]]
                          as root on a node: check, show and run the repair that --status names;
                            without NAME, offer the one that this host needs. 69 refused or failed
  -E, --example-config    print a configuration file that explains every key
  -V, --version           print the versions of primgr and of its libraries
  -h, --help              print this text

Options:
  -c, --config FILE       the configuration file; default: /etc/primgr.conf
  -l, --listen ADDR:PORT  the address of the daemon, instead of the one in the configuration
  -L, --log-level LEVEL   error, warning, info or debug
  -F, --log-format FORMAT text or json, with one line for each message
  -j, --json              with --once, --status, --history, --check-cluster, --setup: print the
                            result as JSON
  -g, --nagios            with --check-cluster: print one line with performance data, as a Nagios
                            plugin: 0 OK, 1 warning, 2 critical, 3 unknown
  -u, --url URL           with --status, --history, --check-cluster: ask the daemon at
                            http[s]://HOST[:PORT]
  -N, --dry-run           with --setup: only show the steps
  -K, --keep FILE         with --setup: do not change this file, but print the lines that it needs.
                            A path, or a name such as pg_hba.conf. May be repeated
  -R, --remove            with --setup: undo it
  -o, --outage TIME       with --setup: for how long nobody can write, about, if the host of the
                            primary is lost: 8s or longer. Sets repmgr's times. The shorter, the
                            sooner a primary that only restarts is replaced
  -y, --yes               with --repair: do not ask for confirmation
  -U, --unattended        with --repair: only rejoin an old primary, or let a standby follow
  -w, --watch             with --status: repeat it every 2 s

Other exit statuses: 64 wrong usage, 69 no daemon answers or it cannot do this, 78 bad configuration.
)";

namespace {

using Mode = Options::Mode;

// What an option sets: the mode, a flag, a text to its value, or a list to all its values.
using Setting = std::variant<Mode, bool Options::*, std::string Options::*,
                             std::vector<std::string> Options::*>;

// A name that matches nothing would let --setup change the file that was meant.
void check_kept_file(const std::string& value) {
  const std::vector<std::string> names = {"repmgr.conf", "primgr.conf", "pg_hba.conf",
                                          "postgresql.conf", "postgresql.auto.conf"};
  if (value.starts_with('/') || std::ranges::count(names, value) > 0) return;
  throw Input_Error("\"" + value + "\" is neither an absolute path nor one of " + joined(names));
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
    {'g', "nagios", &Options::nagios, nullptr, 6},
    {'V', "version", Mode::version},
    {'r', "repair", Mode::repair, nullptr, 6},
    {'y', "yes", &Options::yes, nullptr, 6},
    {'U', "unattended", &Options::unattended, nullptr, 6},
    {'h', "help", Mode::help}};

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
        optopt != 0 && std::ranges::count(option_table, optopt, &Option::letter) == 0;
    throw Input_Error("unknown option " +
                      (is_letter ? std::string{'-', static_cast<char>(optopt)} : found));
  }
  if (const auto* mode = std::get_if<Mode>(&option->sets)) {
    if (options.mode != Mode::daemon && options.mode != *mode) {
      throw Input_Error(mode_name(std::min(options.mode, *mode)) + " and " +
                        mode_name(std::max(options.mode, *mode)) + " do not go together");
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
                                   Mode::setup, Mode::repair})) {
    throw Input_Error(
        "--json goes with --once, --status, --history, --check-cluster, --setup or --repair");
  }
  if (options.nagios && (!options.is({Mode::check_cluster}) || options.json)) {
    throw Input_Error("--nagios goes with --check-cluster, and not with --json");
  }
  if (!options.keep.empty() && !options.is({Mode::setup}))
    throw Input_Error("--keep goes with --setup");
  if (options.dry_run && !options.is({Mode::setup, Mode::repair})) {
    throw Input_Error("--dry-run goes with --setup or --repair");
  }
  if (options.remove && !options.is({Mode::setup})) throw Input_Error("--remove goes with --setup");
  if ((options.yes || options.unattended) && !options.is({Mode::repair})) {
    throw Input_Error("--yes and --unattended go with --repair");
  }
  if (!options.outage.empty() && (!options.is({Mode::setup}) || options.remove)) {
    throw Input_Error("--outage goes with --setup, and not with --remove");
  }
  if (options.watch && !options.is({Mode::status})) throw Input_Error("--watch goes with --status");
  if (!options.url.empty() && !options.is({Mode::status, Mode::history, Mode::check_cluster})) {
    throw Input_Error("--url goes with --status, --history or --check-cluster");
  }
}

// Takes the arguments of --repair. Throws Input_Error.
void read_repair(Options& options, int argc, char** argv) {
  if (optind == argc) return;
  if (options.unattended) throw Input_Error("--unattended chooses the repair itself");
  options.repair = argv[optind++];
  const Repair_Definition* repair = find_repair(options.repair);
  if (!repair || !repair->is_planned_on_host()) {
    std::string names;
    for (const Repair_Definition& known : repair_definitions()) {
      if (known.is_planned_on_host()) names += std::string(names.empty() ? "" : ", ") + known.name;
    }
    throw Input_Error("--repair " + options.repair + ": the repairs are " + names);
  }
  if (repair->targets != Targets::none && optind < argc) options.repair_target = argv[optind++];
  if (repair->targets == Targets::one && options.repair_target.empty()) {
    throw Input_Error("--repair " + options.repair + " needs a NODE: " + repair->summary);
  }
}

// Who starts the program without a file and without systemd has its state in ~/.primgr. Of several
// on a host, each has a port of its own.
void keep_state_at_home(Config& config) {
  const passwd* user = geteuid() == 0 ? nullptr : getpwuid(geteuid());
  if (!user) return;
  const std::string port = config.listen.port == 5999 ? "" : std::to_string(config.listen.port);
  const std::string folder = user->pw_dir + std::string("/.primgr") + port;
  if (!folder_problem(folder).empty()) return;
  if (config.state_directory.empty()) config.state_directory = folder;
  if (config.state_file.empty()) config.state_file = folder + "/grants";
}

}  // namespace

Options parse_options(int argc, char** argv) {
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

  Options options;
  optind = 0;
  opterr = 0;
  for (int c; (c = getopt_long(argc, argv, letters.c_str(), long_options.data(), nullptr)) != -1;) {
    apply(options, c, argv);
  }
  if (options.mode == Mode::once && optind < argc) {
    options.subject = argv[optind++];
    if (options.subject != "state" && options.subject != "primary" &&
        options.subject != "real-primary") {
      throw Input_Error("--once " + options.subject + ": use state, primary or real-primary");
    }
  }
  if (options.mode == Mode::repair) read_repair(options, argc, argv);
  while (options.mode == Mode::lost && optind < argc) {
    if (options.lost.emplace_back(argv[optind++]).empty()) {
      throw Input_Error("--lost: the name of a node is empty");
    }
  }
  while (options.mode == Mode::drain && optind < argc) {
    options.reason += (options.reason.empty() ? "" : " ") + std::string(argv[optind++]);
  }
  if (optind < argc) {
    const std::string found = argv[optind];
    const bool is_option = std::ranges::count(option_table, found, &Option::name) > 0;
    throw Input_Error("unexpected argument " + found +
                      (is_option ? ": do you mean --" + found + "?" : ""));
  }
  check_combinations(options);
  return options;
}

Config load_config(const Options& options) {
  const bool asks = options.is({Mode::once, Mode::status, Mode::history, Mode::check_cluster});
  Config config = load_config(options.config_file, !asks);
  if (!options.listen.empty()) config.listen = parse_address(options.listen, true);
  if (options.is({Mode::daemon, Mode::check_config}) && config.file.empty()) {
    keep_state_at_home(config);
  }
  // A script needs only the answer. --log-level shows the reasons.
  if (options.mode == Mode::once) config.log_level = Log_Level::error;
  if (!options.log_level.empty()) config.log_level = parse_log_level(options.log_level);
  return config;
}

}  // namespace primgr
