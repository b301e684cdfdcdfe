// This host as a value: its PostgreSQL server, repmgr, repmgrd and primgr. It is read locally,
// once. Nothing in it comes from another node.
//
// The server's owner controls repmgr.conf, the data directory and all that the database reports. So
// root reads these as that owner, and the names of units are checked before they get in here.

#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "cluster/guards/evidence.hpp"
#include "config/config.hpp"
#include "config/loss_limit.hpp"
#include "config/repmgr_conf.hpp"
#include "ops/host/server_files/data_files.hpp"
#include "ops/host/server_files/kept_files.hpp"
#include "ops/host/server_files/pg_hba.hpp"
#include "ops/host/server_files/wal_digest.hpp"
#include "ops/host/server_files/wal_segments.hpp"
#include "ops/host/system/files.hpp"
#include "ops/host/system/sql.hpp"
#include "ops/host/system/units.hpp"

namespace primgr::ops {

// The name of primgr's system user, and of its database role.
constexpr const char* primgr_name = "primgr";

// Where the program is copied on a host without a package.
constexpr const char* copied_program = "/usr/local/bin/primgr";

// A row of repmgr.nodes, with the columns that the daemon must not know.
struct Registered_Node : Node {
  std::string conninfo = {};  // may contain a password
  std::string replication_user = {};
};

// The row with the host and the port of that conninfo.
Node with_address(Node row, const std::string& conninfo);

// count_addresses() of that node's hosts, as that user. 1 if the name service takes too long.
int count_addresses_as(const User& user, const Node& node);

// A row of pg_settings.
struct Server_Setting {
  std::string value = {};
  bool is_default = true;  // no file and no command sets it
};

// Whether a value of shared_preload_libraries has repmgr.
bool lists_repmgr(const std::string& libraries);

// What the running server reports.
struct Database_Facts {
  Login superuser = {};  // to repmgr's database, over the Unix socket
  bool in_recovery = false;
  std::map<std::string, Server_Setting> settings = {};
  std::vector<Registered_Node> nodes = {};  // by node_id
  Hba hba = {};                             // for the role primgr
  int repmgrd_pid = 0;                      // as repmgrd has registered it; 0: it does not run
  bool has_daemon_role = false;             // there is a role primgr

  // Empty if this version of PostgreSQL has no such setting.
  std::string setting(const std::string& name) const;
  bool preloads_repmgr() const { return lists_repmgr(setting("shared_preload_libraries")); }
  // From PostgreSQL 17 on, the administrator can reserve the configuration for another tool.
  bool allows_alter_system() const { return setting("allow_alter_system") != "off"; }
};

// The state of the data directory.
struct Data_Facts {
  std::optional<Control_Data> control = {};  // none: there is no readable control file
  // The real path of an entry near its top that another user owns, and that user. Empty: none.
  std::string foreign_file = {}, foreign_owner = {};
  bool has_stale_pid_file = false;      // it names an unrelated process, so no server starts
  bool has_interrupted_rewind = false;  // pg_rewind was started on it, and did not succeed
  bool has_files_aside = false;         // a rewind was interrupted before or after pg_rewind
  std::string rewind_obstacle = {};     // what pg_rewind would fail on or destroy, as a clause
  std::string error = {};               // why it could not be inspected, as when its disk hangs
  Strings unarchived = {};              // the files in pg_wal that wait for the archiver
  // The server has ended without having been told to: it was killed, or its host lost power.
  bool has_crashed = false;
};

// All but `database` is also known while the server is stopped. An empty value is not known.
struct Postgres {
  User owner = {};
  std::string data_directory = {};
  std::string wal_directory = {};  // the target of a link pg_wal, or "pg_wal" for a mount point
  Strings tablespaces = {};        // the targets of the links in pg_tblspc
  int version = 0;                 // the major version
  std::string bindir = {};         // only the owner may run what is in there
  std::string config_file = {};
  std::string debian_cluster = {};  // "15/main"; empty: pg_ctlcluster does not manage it
  bool has_standby_signal = false;
  int pid = 0;                  // 0: it does not run
  Conninfo_Values socket = {};  // `host` and `port`, while it runs
  Unit unit = {};
  std::optional<Database_Facts> database = {};
  std::string database_error = {};  // why there is no `database`
  bool refuses_repmgr = false;      // that is because a login with repmgr's role has failed
  User hba_editor = {};             // on whose behalf pg_hba.conf is changed
  Data_Facts data = {};
  std::map<std::string, std::string> programs = {};  // the paths of those that repairs run
  Environment environment = {};                      // see server_environment.hpp
};

struct Repmgr {
  std::string conf_path = {};
  Repmgr_Conf conf = {};
  User editor = {};  // on whose behalf its files are changed: root if only root controls them
  bool is_readable_by_daemon = false;
  bool is_in_home = false;    // one of its files is in a home directory, or is a link into one
  std::string database = {};  // the name of repmgr's database
  std::string program = {};   // only the server's owner may run it
  std::string version = {};   // "5.4.1"
  bool is_in_path = false;
  std::string pgdg_program = {};  // that of PGDG's RPM for this version, if only root controls it
};

struct Repmgrd {
  // Where its unit comes from.
  enum class Origin {
    none,           // there is no unit for this cluster, and `unit` is the name for a new one
    debian,         // the init script, configured in /etc/default/repmgrd
    pgdg,           // repmgr-VERSION.service of PGDG's RPM
    administrator,  // any other unit
  } origin = Origin::none;
  Unit unit = {};
  std::string program = {};  // one that only root controls
  int pid = 0;               // 0: it does not run, or the server is not there to tell
  Time age{};
  // The repmgr.conf that this process reads, if that is certain and is not Repmgr::conf_path. It is
  // only for messages; see repmgrd_process.hpp.
  std::string other_conf = {};
  bool is_stray = false;         // its unit does not know the process, and would not stop it
  Environment environment = {};  // of its process, or else of its unit
  bool is_environment_incomplete = false;  // this user may not read the unit's EnvironmentFile
};

// primgr itself.
struct Agent {
  std::string config_path = {};  // which need not exist
  Config config = Config();      // as the file has it; with {}, g++ -O2 warns without cause
  User config_editor = {};
  std::string instance = {};  // the NAME of primgr@NAME; empty: primgr.service
  Unit unit = {};
  Strings other_units = {};  // the enabled ones of other clusters on this host
  bool has_system_user = false;
  bool is_packaged = false;
  std::string program = copied_program;  // the one that the unit starts
  std::string own_program = {};          // the one that this process runs
  bool is_installed = false;             // these two are the same
  bool is_in_private_directory = false;  // only root can put a file beside own_program
  bool runs_old_program = false;         // the daemon was started from another one
  std::optional<User> daemon_user = {};
  Unit rejoin_timer = {};  // of --auto-rejoin
  Unit rehearsal_timer = {};
  Unit watch_service = {};  // of repmgrd; a rehearsal does not inspect it

  // That of the configuration, or else that of the unit.
  std::string state_directory() const {
    return config.state_directory.empty() ? "/var/lib/primgr/" + instance : config.state_directory;
  }
};

struct Host {
  Postgres postgres = {};
  Repmgr repmgr = {};
  Repmgrd repmgrd = {};
  Agent agent = {};
  bool has_systemd = false;
  std::string systemctl = {};  // its path
  bool has_sudo = false, has_dpkg = false;

  // Of this process:
  bool is_root = false;
  bool is_rehearsal = false;           // it runs every minute, so its cost must be small and fixed
  bool avoids_own_server = false;      // see inspect_host_without_login()
  bool installs_health_check = false;  // see inspect_host_for_health_check()
  Environment passwords = {};          // PGPASSWORD and PGPASSFILE
  std::string stamp = {};  // the time of the inspection, for file names: 20261225T215153

  // All I/O of planners goes through these, and changes nothing. Tests replace them.
  std::function<File_State(const User&, const std::string& path)> file = inspect_file;
  std::function<std::vector<Query_Result>(const std::vector<Query>&, Time limit)> queries =
      run_queries;
  std::function<Program_Result(const User&, const Strings& arguments, const Environment&,
                               Time limit)>
      run = run_program;
  std::function<Area_Survey(const User&, const Data_Areas&, const Keep_Request&)> survey =
      survey_areas;
  std::function<std::vector<Kept_Directory>(const User&, const Data_Areas&)> kept =
      list_kept_directories;
  std::function<Wal_Segments(const User&, const std::string& directory)> segments =
      list_wal_segments;
  std::function<Segment_Digest(const User&, const std::string& path, Lsn length)> digest =
      read_segment_digest;
  std::function<int(const User&, const Node&)> addresses = count_addresses_as;

  Query_Result try_query(const Query& asked, Time limit = inspection_limit) const;
  // Throws std::runtime_error with the server's message.
  Rows query(const Query& asked) const;
  // Those in this server's pg_wal now. Throws std::runtime_error.
  Wal_Segments own_wal() const {
    return segments(postgres.owner, postgres.data_directory + "/pg_wal");
  }
  // Whether the server's owner cannot read primgr.conf, and so cannot run primgr.
  bool is_config_hidden_from_owner() const;
  // Whether the sandbox of primgr's service hides that path.
  bool is_hidden_from_service(const std::string& path) const;
  // Says that repmgrd reads another repmgr.conf, and what to do. Empty: it is not known to.
  std::string describe_other_conf() const;
  // The most addresses that the conninfo of another database node has, as count_addresses().
  int most_addresses() const;
  // The value of --max-loss.
  Loss_Limit loss_limit() const;
  // The path of one of PostgreSQL's programs. Throws Plan_Error if it is not installed.
  const std::string& server_program(const std::string& program) const;
  const std::string& name() const { return repmgr.conf.node_name; }
  // This node's row; null if it is not registered, or the server does not answer.
  const Registered_Node* row() const;
  // The arguments that run repmgr with this node's repmgr.conf.
  Strings repmgr_command(const Strings& arguments) const;
  // The arguments that run primgr with this cluster's configuration.
  Strings primgr_command(const Strings& arguments, const std::string& program = "primgr") const;
};

// Reads the host for the cluster of a primgr.conf; empty: of /etc/primgr.conf. It changes nothing,
// and needs neither a running server nor a running daemon. The caller must be root or the server's
// owner. Throws Input_Error if the configuration names no usable repmgr.conf, and
// std::runtime_error for other failures.
Host inspect_host(const std::string& config_file, bool is_rehearsal = false);

// The same for a server that must write no WAL, which then counts as one that does not answer. With
// wal_log_hints or data checksums, any query of the catalog can write WAL by setting hint bits.
Host inspect_host_without_login(const std::string& config_file);

// The same for --install, which needs no superuser. Database_Facts then has no `hba`, and its
// `superuser` is any login that may read repmgr.nodes. Agent::daemon_user is the user that will run
// the daemon.
Host inspect_host_for_health_check(const std::string& config_file);

// The first part of inspect_host(): only primgr.conf, repmgr.conf, and the server's owner and data
// directory. It does not wait for the server. Throws Input_Error.
Host inspect_configuration(const std::string& config_file);

// The unit that runs primgr with this primgr.conf, as far as any user can tell.
std::string find_agent_unit(const std::string& config_file);

// read_repmgr_conf(). Root reads the file as the server's owner, who chooses what it includes.
Repmgr_Conf read_repmgr_conf_as_owner(const std::string& path);

// Reads a primgr.conf as the user who controls it. Throws Input_Error.
Config inspect_config(const std::string& config_file);

}  // namespace primgr::ops
