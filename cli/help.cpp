#include "cli/help.hpp"

#include "cli/terminal.hpp"
#include "cluster/advice/repairs.hpp"

namespace primgr {

namespace {

constexpr const char* overview = R"(usage: primgr [COMMAND] [OPTION]...

primgr is a health-check agent for PostgreSQL clusters managed by repmgr. It
reports this node's state: Primary (a primary with a quorum), Standby, Unknown
(no quorum, or a witness) or Down. Without a command, it runs as the daemon that
answers load balancers over HTTP.

Commands that report:
  -s, --status            show the cluster, its problems and the next step
                            [--watch] [--json] [--nagios] [--url URL]
  -H, --history           show past state changes, outages and data loss
  -k, --check-cluster     check whether a failover would work [--nagios]
  -1, --once [WHAT]       print this node's state or the primary, for scripts

Commands that change this host (run them as root):
  -I, --install           install or upgrade the health check on this node
                            [--timing NAME] [--keep FILE] [--dry-run] [--remove]
  -S, --setup             the same, and configure automatic failover
                            [--outage TIME] [--max-loss LIMIT] [--auto-rejoin]
  -a, --haproxy NODE      configure this host's HAProxy for the cluster of NODE
  -r, --repair            run a repair that --status suggests [--unattended]

Commands that control this host's daemon:
  -d, --drain [REASON...] stop reads on this standby
  -D, --undrain           resume reads
  -x, --lost NODE...      declare voters permanently lost; can cause split brain
  -X, --found             withdraw --lost
  -T, --forget-timeline   allow votes for a restored or overtaken primary

Commands that repmgr or a timer runs:
  -e, --rehearse          try what a failover needs of this node, for --status
  -n, --look              make the daemon probe the database now
  -v, --validate-failover LIMIT   veto a needless promotion, or a larger loss
  -P, --prepare-follow ID prepare this standby for repmgrd's follow

Commands that print information:
  -C, --check-config      validate the configuration and print its settings
  -E, --example-config    print a configuration file that explains every key
  -V, --version           print the versions of primgr and its libraries
  -h, --help              print this text; after a command, explain that command

Options:
  -c, --config FILE       the configuration file (default: /etc/primgr.conf)
  -l, --listen ADDR:PORT  the daemon's address; overrides the configuration
  -L, --log-level LEVEL   error, warning, info or debug
  -F, --log-format FORMAT text or json

Exit status: 0 success, 64 invalid usage, 69 no daemon responds or the command
was refused or failed, 78 invalid configuration. See also man primgr.
)";

constexpr const char* status_help =
    R"(usage: primgr --status [--watch] [--json | --nagios] [--url URL]

Shows the health of the cluster, its nodes, their problems and the next step.

  -w, --watch             repeat it every 2 s
  -j, --json              print the response of /cluster
  -g, --nagios            act as a Nagios plugin, with its exit statuses:
                          0 healthy, 1 degraded, 2 urgent, 3 no daemon responds
  -u, --url URL           query the daemon at http[s]://HOST[:PORT]

Exit status: 0 exactly one primary has a quorum, even if there are other
problems; 2 none or several; 69 no daemon responds.
)";

constexpr const char* history_help = R"(usage: primgr --history [--json] [--url URL]

Shows the past state changes of all nodes, the periods without a primary, and
the commits that repairs have discarded.

  -j, --json              print the response of /cluster
  -u, --url URL           query the daemon at http[s]://HOST[:PORT]
)";

constexpr const char* check_cluster_help =
    R"(usage: primgr --check-cluster [--json | --nagios] [--url URL]

Checks the configuration, and whether a failover would work. It takes 12 s and
changes no setting. It tests the logins and repmgr's commands only on this host,
so run it as root on every node.

  -j, --json              print the results as JSON
  -g, --nagios            act as a Nagios plugin, with its exit statuses:
                            0 OK, 1 warning, 2 critical, 3 unknown
  -u, --url URL           check only what the daemon at that URL reports

Exit status: 0 no problems, 2 problems, 69 no daemon responds.
)";

constexpr const char* once_help = R"(usage: primgr --once [state | primary | real-primary] [--json]

Prints one word, and reports it in the exit status. It needs no daemon on this
host, but a primary is Unknown without the votes of the other nodes' daemons.
The reason for Unknown is printed on standard error.

  state                   this node's state (the default)
                            0 Primary, 1 Standby, 2 Unknown, 3 Down
  primary                 the primary according to this node's database
                            0 found, 2 none, 3 Down
  real-primary            the primary that has the quorum
                            0 found, 2 none or several, 3 Down
  -j, --json              print the body of the HTTP response instead
)";

constexpr const char* install_help = R"(usage: primgr --install [OPTION]...

Installs or upgrades the health check: this program, its service, its timing,
two calls in repmgr's follow_command, the veto of a stale standby, and a drop-in
that restarts a crashed server. It changes no setting of PostgreSQL, and shows
each step before it applies it. Run it as root on every node. A new cluster gets
the tolerant timing.

  -M, --max-loss TIME     let a failover lose the commits of TIME, such as 30s,
                          instead of 5s. Later runs keep it; any restores 5s
)";

constexpr const char* setup_help = R"(usage: primgr --setup [OPTION]...

Configures what this node still needs for primgr and for automatic failover, and
shows each step before it applies it. Run it as root on every node.

  -o, --outage TIME       set repmgr's timeouts so that writes stop for about
                          TIME (8s or more) if the primary's host is lost. Short
                          times raise the risk of an unnecessary failover
  -M, --max-loss LIMIT    veto a failover that would lose more than LIMIT: a
                          size such as 16MB, 0 (with synchronous replication), a
                          time such as 30s instead of 5s, both (16MB,30s), or
                          any for the default. Later runs keep the limit
  -A, --auto-rejoin       install a systemd timer that rejoins an old primary,
                          which discards the commits that only it has
)";

// Both commands have these.
constexpr const char* installation_options =
    R"(  -t, --timing NAME       give a new node the timing tolerant or fast, instead
                          of that of the other nodes
  -K, --keep FILE         do not change this file, but print the lines that it
                          needs. A path, or a name such as repmgr.conf. May be
                          repeated
  -R, --remove            take primgr off this host, and turn automatic failover
                          off. repmgr's other settings stay
  -N, --dry-run           only show the steps
  -j, --json              print the steps as JSON
)";

constexpr const char* haproxy_help = R"(usage: primgr --haproxy NODE [OPTION]...

Configures this host's HAProxy for the cluster of NODE, which is HOST[:PORT] or
a URL such as https://n1:5999/?site=west. Run it as root. The first run adds
sections for writes and reads to haproxy.cfg, and restarts HAProxy, which closes
all its sessions. A later run adds, removes and moves servers without a restart.
It stops at a section that conflicts with primgr's.

  -b, --bind ADDRESS[:PORT]
                          accept writers there; * stands for every IPv4 address.
                          Readers get the next port, or a second --bind. The
                          default is the address that reaches the nodes
  -G, --dedicated SERVICE replace the whole file of that service, such as
                          haproxy, with the file that primgr generates
  -y, --yes               go on beside an old section, or with a change of the
                          servers that is refused without this option
  -N, --dry-run           only check the files, and show the steps
)";

constexpr const char* repair_help =
    R"(usage: primgr --repair [NAME [NODE [HOST[:PORT]]]] [OPTION]...

Checks, shows and runs a repair on this host. Without NAME, it offers the one
that this host needs. follow, rejoin and clone can make any other node a standby
of the primary. The other repairs are refused unless --status suggests them.
For a host that does not know the address of PostgreSQL on NODE, follow, rejoin,
clone and register take it after the name.

  -y, --yes               agree to every loss, without a question
  -N, --dry-run           only test the preconditions, and show the steps
  -j, --json              print the result as JSON
  -U, --unattended        only rejoin an old primary, or make a standby follow
                          the primary, without confirmation. With the NAME
                          follow, this is the fallback of follow_command

Repairs:
)";

constexpr const char* drain_help = R"(usage: primgr --drain [REASON...]
       primgr --undrain

--drain stops reads on this standby: /replica and similar checks return 503,
also after a restart. The node still votes. The primary refuses the command.
--undrain resumes reads.
)";

constexpr const char* lost_help = R"(usage: primgr --lost NODE...
       primgr --found

--lost declares these voters permanently lost, so that this node can reach a
quorum without them. If one is still running, two nodes can accept writes (split
brain). --found withdraws it for all voters.

Exit status: 64 NODE is missing or is not a voter, 69 NODE still responds.
)";

constexpr const char* forget_timeline_help = R"(usage: primgr --forget-timeline

Allows this node to vote for a primary on an older timeline, or for one whose
promotion is void, and to become such a primary. Run it on each voter after you
have restored the cluster from a backup, or to choose the overtaken node. First
stop every server with newer data. The commits that only those servers have are
lost.
)";

constexpr const char* look_help = R"(usage: primgr --look [--watch]

Makes the daemon probe the database now. Any user may run it. --setup puts it
into repmgr's event_notification_command.

  -w, --watch             keep running instead, as the server's owner, and help
                          repmgrd where it would miss a failover. --setup
                          installs this as the service primgr-watch
)";

constexpr const char* validate_failover_help = R"(usage: primgr --validate-failover LIMIT

Waits for a primary that is restarting. Then exits with 0 if the primary is
still gone, this standby is not stale, and its promotion would lose no more than
LIMIT. Otherwise, and after any error, prints why the promotion is vetoed, and
exits with 69.
--install and --setup put this command into failover_validation_command.
)";

constexpr const char* prepare_follow_help = R"(usage: primgr --prepare-follow ID

Waits for a limited time until repmgr has registered the new primary, whose
node_id is ID. Then, if this standby may have an incomplete WAL record of the
old primary from the archive, runs primgr --repair follow --unattended.
--install and --setup put this command into repmgr's follow_command.
)";

constexpr const char* rehearse_help = R"(usage: primgr --rehearse

Tries what a failover or a restart will need of this node, without changing
anything: logins to the other nodes, repmgr's commands, the disk, and the
configuration. --status shows the result. --setup installs a timer that runs
this command once a minute as the server's owner.

Exit status: 0 the rehearsal has passed, 2 it has not.
)";

constexpr const char* check_config_help = R"(usage: primgr --check-config [--config FILE]

Validates the configuration and the files that it names, and prints the settings
without passwords. The exit status is 78 if there is an error.
)";

std::string list_repairs() {
  constexpr std::size_t indent = 26;
  const Terminal terminal{80, false};
  std::string text;
  for (const Repair_Definition& repair : repair_definitions) {
    if (!repair.is_planned_on_host()) continue;
    std::string name = std::string("  ") + repair.name;
    if (repair.targets == Targets::one) name += " NODE";
    if (repair.targets == Targets::optional) name += " [NODE]";
    if (repair.targets == Targets::value) name += " [SLOT]";
    name.resize(indent, ' ');
    text += terminal.paragraph(name, repair.summary, indent);
  }
  return text;
}

}  // namespace

std::string help_for(Options::Mode mode) {
  using Mode = Options::Mode;
  switch (mode) {
    case Mode::status:
      return status_help;
    case Mode::history:
      return history_help;
    case Mode::check_cluster:
      return check_cluster_help;
    case Mode::once:
      return once_help;
    case Mode::install:
      return install_help + std::string(installation_options);
    case Mode::setup:
      return setup_help + std::string(installation_options);
    case Mode::haproxy:
      return haproxy_help;
    case Mode::repair:
      return repair_help + list_repairs();
    case Mode::drain:
    case Mode::undrain:
      return drain_help;
    case Mode::lost:
    case Mode::found:
      return lost_help;
    case Mode::forget_timeline:
      return forget_timeline_help;
    case Mode::look:
      return look_help;
    case Mode::rehearse:
      return rehearse_help;
    case Mode::validate_failover:
      return validate_failover_help;
    case Mode::prepare_follow:
      return prepare_follow_help;
    case Mode::check_config:
      return check_config_help;
    case Mode::daemon:
    case Mode::example_config:
    case Mode::version:
      break;
  }
  return overview;
}

}  // namespace primgr
