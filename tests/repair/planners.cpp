// The plan of every repair, for a host and a cluster that exist only as values.

#include "ops/repair/planners.hpp"

#include <doctest/doctest.h>

#include <functional>
#include <set>

#include "base/file.hpp"
#include "base/text.hpp"
#include "ops/host/actions/abandoned_timeline.hpp"
#include "ops/host/actions/plan_output.hpp"
#include "ops/host/inspection/server.hpp"
#include "ops/repair/gather.hpp"
#include "tests/nodes.hpp"
#include "tests/ops/example_host.hpp"

TEST_SUITE_BEGIN("repair");

namespace {

// A host of the cluster after a failover from n1 to n2, with the paths of the golden files.
struct Repair_Scene {
  explicit Repair_Scene(int id) : example(id) {
    example.complete_setup();
    example.set_repmgr_key("conninfo", conninfo_of(host.name()));
    host.is_root = true;
    host.stamp = "20261226T162749";
    host.repmgr.program = "/bin/repmgr";
    postgres.data_directory = "/var/lib/postgresql/15/main";
    postgres.owner.home = "/var/lib/postgresql";
    postgres.pid = 100;
    postgres.has_standby_signal = id == 3;
    postgres.data.control = {Control_Data::Shutdown::unclean, id == 3, "7", 1, true, 0x28, 0x28};
    for (const std::string name :
         {"postgres", "pg_controldata", "pg_rewind", "pg_basebackup", "pg_waldump"}) {
      postgres.programs[name] = "/usr/lib/postgresql/15/bin/" + name;
    }
    host.queries = [this](const std::vector<ops::Query>& queries, Time /*limit*/) {
      return std::vector{answer(queries.at(0))};
    };
    host.run = [this](const auto& /*user*/, const ops::Strings& arguments,
                      const auto& /*environment*/, Time /*limit*/) {
      if (arguments.back().starts_with("fetch ")) fetched = split(arguments.back(), ' ').at(1);
      for (const auto& [name, text] : archive) {
        if (joined(arguments).find(name) != std::string::npos) return ops::Program_Result{"", text};
      }
      const auto option = std::ranges::find(arguments, "-C");
      const bool asks_setting =
          option != arguments.end() && option[-1].ends_with("postgres") && option[1] != "port";
      return asks_setting ? ops::Program_Result{"", settings[option[1]] + "\n"} : program;
    };
    host.survey = [this](const auto& /*user*/, const ops::Data_Areas& areas,
                         const ops::Keep_Request& request) {
      ops::Area_Survey found = survey;
      found.old_places.resize(areas.size());
      for (const auto& [name, files] : request.wal)
        found.wal_places[name] = postgres.owner.home + "/" + name;
      return found;
    };
    host.segments = [this](const auto& /*user*/, const auto& /*directory*/) { return segments; };
    host.digest = [this](const auto& /*user*/, const std::string& path, Lsn /*length*/) {
      return digest_of(path);
    };
    survey.old_places = {postgres.data_directory + ".primgr-old-" + host.stamp};

    nodes.down(1, "stopped");
    nodes.promoted(2);
    nodes.writes(2, "Primary", 2);
    nodes.no_repmgrd();
    for (const char* name : {"n1", "n2", "n3"}) {
      servers[name] = {{.name = name}, Server_Evidence::Role::standby, "", "7", 1};
      servers[name].ancestors.emplace();
      servers[name].is_promoting = false;
    }
    servers["n2"].role = Server_Evidence::Role::writer;
    servers["n2"].timeline = 2;
    servers["n2"].ancestors = {{1, 0x5000}};
    servers["n1"].role = Server_Evidence::Role::silent;
    if (id == 1) stop_server();
  }

  static std::string conninfo_of(const std::string& name) {
    return "host=" + name + " user=repmgr dbname=repmgr connect_timeout=2 tcp_user_timeout=3000";
  }

  void stop_server() {
    postgres.pid = 0;
    postgres.database.reset();
    servers[host.name()].role = Server_Evidence::Role::stopped;
  }

  void receive_partial_record(Lsn end) {
    servers["n3"].replayed = 0x5000;
    servers["n3"].wal_end = end;
    segments = {{"000000010000000000000000", 1, 0, 0x1000000}};
  }

  // As before the promotion of n2.
  void undo_failover() {
    nodes = {};
    nodes.down(1, "stopped");
    servers["n2"] = servers["n3"];
    servers["n2"].node.name = "n2";
  }

  // Of this node's segment, or of the archived one that was fetched last.
  ops::Segment_Digest digest_of(const std::string& path) const {
    if (path.find("primgr-segment") == std::string::npos) return {{std::string(64, own_wal)}};
    ops::Segment_Digest digest;
    if (archived_wal.contains(fetched)) digest.sums = {std::string(64, archived_wal.at(fetched))};
    if (archived_links.contains(fetched)) digest.first_link = archived_links.at(fetched);
    return digest;
  }

  ops::Query_Result answer(const ops::Query& query) const {
    if (!login_error.empty()) return {false, login_error};
    if (query.sql.find("sha256") != std::string::npos) {
      const bool has_file = !source_files || source_files->contains(query.parameters.at(0));
      return {true, "", {{has_file ? std::string(64, 'a') : ""}}};
    }
    for (const auto& [part, rows] : answers) {
      if (query.sql.find(part) != std::string::npos) return {true, "", rows};
    }
    return {true};
  }

  ops::Plan plan(Repair repair, const std::string& target) {
    const std::vector<Node_Status> statuses = nodes.told();
    const Cluster_View view(statuses);
    const Node_Status& self = *view.find(host.name());
    Evidence evidence{.self = servers.at(host.name()),
                      .has_standby_signal = postgres.has_standby_signal,
                      .control = postgres.data.control,
                      .has_backup_label = has_backup_label,
                      .has_interrupted_rewind = postgres.data.has_interrupted_rewind,
                      .has_typed_address = has_typed_address};
    for (const auto& [name, server] : servers) {
      if (name != host.name()) evidence.others.push_back(server);
    }
    const Advice advice =
        Advice(repair, self, target.empty() ? self : *view.find(target), "").with_value(value);
    return ops::plan_repair({host, view, advice, evidence});
  }

  // The plan as it is printed, or why there is none.
  std::string outcome(Repair repair, const std::string& target) {
    try {
      const ops::Plan made = plan(repair, target);
      std::string text = joined(made.checks, "\n") + "\n";
      for (const ops::Action& action : made.actions()) text += ops::print_action(action, 1, "");
      for (const ops::Unchecked& unchecked : made.unchecked()) text += unchecked.reason + "\n";
      return text + joined(made.warnings, "\n") + joined(made.notes(), "\n");
    } catch (const ops::Plan_Error& error) {
      const std::string instead = error.instead ? find_repair(*error.instead)->name : "refused";
      return instead + ": " + error.what();
    }
  }

  Example_Host example;
  ops::Host& host = example.host;
  ops::Postgres& postgres = host.postgres;
  Nodes nodes;
  std::map<std::string, Server_Evidence> servers;
  bool has_backup_label = false, has_typed_address = false;
  std::string value;  // of the advice
  std::string login_error;
  // By a part of the statement.
  std::map<std::string, ops::Rows> answers = {
      {"SELECT pg_is_in_recovery()", {{"f"}}},
      {"repluser", {{"2", conninfo_of("n2"), "repmgr", "7", "15", "00000002", "t", "t", "off"}}},
      {"current_setting($1)", {{"100"}}},
      {"pg_ls_waldir", {{"on", "000000020000000000000000", "16777216"}}},
      {"pg_control_checkpoint", {{"2"}}}};
  ops::Program_Result program = {"", "postgres (PostgreSQL) 15.8"};
  std::map<std::string, std::string> settings;  // of the stopped server
  std::map<std::string, std::string> archive;   // what restore_command fetches, if not `program`
  // A letter stands for the contents of a segment, which are 'a' on the other nodes.
  char own_wal = 'a';
  std::map<std::string, char> archived_wal;
  std::map<std::string, Lsn> archived_links;
  std::string fetched;  // the last file for which restore_command has run
  std::optional<std::set<std::string>> source_files;  // none: the source has every segment
  ops::Area_Survey survey;
  ops::Wal_Segments segments = {{"000000010000000000000000", 1, 0, 0x1000000}};
};

struct Plan_Case {
  Repair repair;
  int node_id;
  const char* target;
  std::function<void(Repair_Scene&)> prepare;
  const char* expected;             // a part of the outcome
  const char* unexpected = "\x01";  // and what it must not contain
};

void unchanged(Repair_Scene& /*scene*/) {}

auto answering(const char* part, ops::Rows rows) {
  return [part, rows = std::move(rows)](Repair_Scene& scene) { scene.answers[part] = rows; };
}

void lose_wal_of_n1(Repair_Scene& scene) {
  scene.nodes.at(3)["lostWal"] = "n1";
}

// The last checkpoint of n1 began in segment 0, and the fork is in segment 2, where the WAL of n2
// begins. n1 has the segments from `oldest` to 3.
auto busy_primary(Lsn oldest) {
  return [oldest](Repair_Scene& scene) {
    constexpr Lsn size = 0x1000000;
    scene.servers["n2"].ancestors = {{1, 2 * size + 0x5000}};
    scene.postgres.data.control->redo = 0x28;
    scene.answers["pg_ls_waldir"] = {{"on", "000000020000000000000002", std::to_string(size)}};
    scene.segments.clear();
    for (Lsn i = oldest; i <= 3; ++i)
      scene.segments.push_back(
          {"00000001000000000000000" + std::to_string(i), 1, i * size, (i + 1) * size});
  };
}

void record_archive_gap(Repair_Scene& scene) {
  scene.example.files[repair_record_path("n3", 5999)] = {
      true, print_repair_record({.archive_gap = Archive_Gap{"00000001.history", "/kept"}}, {})};
}

void abandon_timeline(Repair_Scene& scene) {
  scene.settings["restore_command"] = "fetch %f %p";
  scene.program.output = "2\t0/6000\tno recovery target specified\n";
}

// n2 accepts writes on timeline 2 without a quorum. n3 is stopped, and has replayed up to there.
// `next_history` is that of timeline 4.
auto abandon_timeline_at_6000(Lsn replayed, const std::string& next_history = "") {
  return [=](Repair_Scene& scene) {
    scene.stop_server();
    scene.settings["restore_command"] = "fetch %f %p";
    scene.archive = {{"00000003.history", "2\t0/6000\tno reason\n"},
                     {"00000004.history", next_history}};
    scene.postgres.data.control->timeline = 2;
    scene.postgres.data.control->replayed = replayed;
  };
}

auto unregister_with(const char* type, const char* archive_mode) {
  return [=](Repair_Scene& scene) {
    scene.answers = {{"node_id, type", {{"1", type, "s"}}}, {"archive_mode", {{archive_mode}}}};
  };
}

auto with_checksums(bool here, bool on_primary) {
  return [=](Repair_Scene& scene) {
    scene.postgres.data.control->has_checksums = here;
    scene.answers["repluser"][0][8] = on_primary ? "on" : "off";
  };
}

auto with_queued_start(Control_Data::Shutdown shutdown) {
  return [=](Repair_Scene& scene) {
    scene.stop_server();
    scene.postgres.unit.is_pending = true;
    scene.postgres.data.control->shutdown = shutdown;
  };
}

auto with_auto_conf(const std::string& name, const std::string& value) {
  return [=](Repair_Scene& scene) {
    scene.settings[name] = value;
    scene.example.files[scene.postgres.data_directory + "/postgresql.auto.conf"] = {
        true, name + " = '" + value + "'\n"};
  };
}

void fill_disk(Repair_Scene& scene) {
  scene.survey.lack_beside = "it is full";
}

std::vector<Plan_Case> server_cases() {
  using S = Repair_Scene;
  return {
      {Repair::start, 1, "", [](S& s) { s.undo_failover(); }, "systemctl restart postgresql@15"},
      {Repair::start, 1, "n2", unchanged, "rejoin: n1 has no standby.signal"},
      {Repair::start, 1, "", unchanged, "refused: n1 has no standby.signal"},
      {Repair::start, 1, "n2", [](S& s) { s.postgres.data.control.reset(); },
       "Is its disk mounted?"},
      {Repair::start, 3, "", unchanged, "refused: PostgreSQL is already running"},
      {Repair::start, 3, "",
       [](S& s) {
         s.stop_server();
         s.host.is_root = false;
       },
       "node service --action=start"},
      {Repair::start, 3, "",
       [](S& s) {
         s.stop_server();
         s.postgres.data.has_stale_pid_file = true;
       },
       "rm /var/lib/postgresql/15/main/postmaster.pid"},
      {Repair::start, 3, "",
       [](S& s) {
         s.stop_server();
         s.program.error = "exit status 1";
       },
       "refused: PostgreSQL rejects its configuration"},
      {Repair::start, 3, "",
       [](S& s) {
         s.stop_server();
         s.postgres.data.has_interrupted_rewind = true;
       },
       "refused: A rewind did not finish"},
      {Repair::stop, 2, "", unchanged, "Stop PostgreSQL immediately"},
      {Repair::start, 3, "", abandon_timeline_at_6000(0x6001), "fetching 00000003.history"},
      {Repair::start, 3, "", abandon_timeline_at_6000(0x6000), "Start PostgreSQL", "abandoned"},
      {Repair::start, 3, "", abandon_timeline_at_6000(0x6001, "2\t0/5800\tno reason\n"),
       "fetching 00000003.history"},
      {Repair::start, 3, "", abandon_timeline_at_6000(0x6001, "2\t0/7000\tno reason\n"),
       "Start PostgreSQL", "abandoned"},
      {Repair::stop, 3, "", unchanged, "refused: The PostgreSQL servers do not confirm"},
      {Repair::stop, 1, "", lose_wal_of_n1, "Stop PostgreSQL immediately"},
      {Repair::stop, 2, "",
       [](S& s) {
         s.host.avoids_own_server = true;
         s.servers["n2"].role = Server_Evidence::Role::silent;
         s.nodes.follows(3, "n2");
         s.nodes.at(3)["repmgr"]["running"] = true;
       },
       "Stop PostgreSQL immediately", "Pause"},
      {Repair::stop, 2, "",
       [](S& s) {
         s.servers["n2"].role = Server_Evidence::Role::silent;
         s.nodes.at(2).update(
             {{"clientsBlocked", "commits hang"}, {"clientsBlockedCause", "walStalled"}});
         s.nodes.follows(3, "n2");
         s.nodes.at(3)["repmgr"]["running"] = true;
       },
       "Stop PostgreSQL immediately", "Pause"},
      {Repair::restart, 3, "", [](S& s) { s.servers["n3"].is_promoting = true; },
       "Start PostgreSQL"},
      {Repair::restart, 3, "", unchanged, "neither hangs nor is being promoted"},
      {Repair::promote, 3, "n1", [](S& s) { s.undo_failover(); }, "standby promote"},
      {Repair::promote, 3, "n1", unchanged, "n2 accepts writes"},
      {Repair::promote, 2, "n1", unchanged, "refused: The server of n2 is not a standby"},
      {Repair::switchover, 3, "", unchanged, "standby switchover --siblings-follow\n"},
      {Repair::switchover, 3, "", [](S& s) { s.program.error = "exit status 1"; },
       "refused: repmgr's prerequisites"},
      {Repair::switchover, 3, "",
       [](S& s) { s.nodes.at(2)["repmgr"]["unit"] = "postgresql@15-main"; },
       "refused: repmgr could not start n2 again"},
  };
}

std::vector<Plan_Case> standby_cases() {
  using S = Repair_Scene;
  return {
      {Repair::follow, 3, "n2", unchanged, "the timeline of n2 continues that of n3", "Stop"},
      {Repair::follow, 3, "n2", [](S& s) { s.receive_partial_record(0xFFE000); },
       "Write primary_conninfo", "Switch the WAL"},
      {Repair::follow, 3, "n2", [](S& s) { s.receive_partial_record(0x1000000); },
       "Switch the WAL on n2"},
      {Repair::follow, 3, "n2",
       [](S& s) {
         s.receive_partial_record(0x5000);
         s.example
             .files[s.postgres.data_directory + "/pg_wal/archive_status/" + s.segments[0].name +
                    ".done"]
             .exists = true;
       },
       "Switch the WAL on n2"},
      {Repair::follow, 3, "n2", [](S& s) { s.servers["n3"].replayed = 0x5001; },
       "rejoin: n3 has WAL that n2 does not have"},
      {Repair::follow, 3, "n2", [](S& s) { s.servers["n3"].timeline = 3; },
       "rejoin: n3 has WAL that n2 does not have"},
      {Repair::follow, 3, "n2", [](S& s) { s.servers["n3"].system_identifier = "8"; },
       "refused: n3 and n2 have different"},
      {Repair::follow, 3, "n2", [](S& s) { s.nodes.at(2)["repmgr"]["running"] = true; },
       "systemctl restart repmgrd"},
      {Repair::follow, 3, "n2",
       [](S& s) {
         s.servers["n2"] = {{.name = "n2"}};
         s.login_error = "no entry";
       },
       "refused: Cannot log in to n2 as repmgr: no entry"},
      {Repair::follow, 3, "n2", [](S& s) { s.servers.erase("n2"); }, "its address is not known"},

      {Repair::rejoin, 1, "n2", unchanged, "pg_rewind --no-ensure-shutdown", "CHECKPOINT"},
      {Repair::rejoin, 1, "n2", answering("pg_control_checkpoint", {{"1"}}),
       "Run CHECKPOINT on n2"},
      {Repair::rejoin, 1, "n2",
       [](S& s) {
         s.answers["pg_control_checkpoint"] = {{"1"}};
         s.answers["'pg_checkpoint'"] = {{"repmgr"}};
       },
       "Wait for the first checkpoint on n2", "Run CHECKPOINT"},
      {Repair::rejoin, 1, "n2",
       answering("has_function_privilege", {{"pg_read_binary_file(text)"}}),
       "clone: pg_rewind cannot be used, because repmgr lacks the privilege to execute pg_read_b"},
      {Repair::rejoin, 1, "n2", with_checksums(false, true),
       "clone: pg_rewind cannot be used, because n2 has data checksums, and n1 has none"},
      {Repair::rejoin, 3, "n2", with_checksums(false, true), "clone: pg_rewind cannot be used"},
      {Repair::rejoin, 1, "n2", with_checksums(true, true), "Rewind the data", "checksums"},
      {Repair::rejoin, 1, "n2", with_checksums(true, false), "turns data checksums off on n1"},
      {Repair::clone, 1, "n2", with_checksums(true, false), "turns data checksums off on n1"},
      {Repair::clone, 1, "n2", with_checksums(false, true), "Copy the data", "checksums"},
      {Repair::rejoin, 1, "n2", with_queued_start(Control_Data::Shutdown::clean),
       "or stop it if it has started.\n1. Run crash recovery"},
      {Repair::rejoin, 3, "n2", with_queued_start(Control_Data::Shutdown::clean),
       "or stop it if it has started.\n1. Keep the WAL"},
      {Repair::rejoin, 3, "n2", with_queued_start(Control_Data::Shutdown::unclean),
       "or stop it if it has started.\n1. Start PostgreSQL"},
      {Repair::clone, 1, "n2", with_queued_start(Control_Data::Shutdown::unclean),
       "Cancel systemd's pending start"},
      {Repair::rejoin, 1, "n2",
       [](S& s) { s.postgres.data.control->shutdown = Control_Data::Shutdown::clean; }, "Rewind",
       "--single"},
      {Repair::rejoin, 3, "n2", [](S& s) { s.stop_server(); },
       "1. Stop PostgreSQL.\n1. Keep the WAL", "--single"},
      {Repair::rejoin, 3, "n2", [](S& s) { s.has_backup_label = true; }, "needs no rewind",
       "discards"},
      {Repair::rejoin, 3, "n2", [](S& s) { s.servers["n3"].timeline = 2; }, "needs no rewind",
       "discards"},
      {Repair::rejoin, 3, "n2", [](S& s) { s.servers["n3"].timeline = 3; },
       "n2 has an older history than n3"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.data.control.reset(); },
       "clone: The data directory has no valid control file"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.data.has_interrupted_rewind = true; },
       "clone: An earlier run"},
      {Repair::rejoin, 1, "n2", lose_wal_of_n1,
       "clone: pg_rewind cannot be used, because n1 has lost WAL"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.servers["n1"].timeline = 2; },
       "clone: pg_rewind cannot be used, because n1 accepted writes"},
      {Repair::rejoin, 3, "n2",
       [](S& s) {
         s.postgres.data.control->was_in_recovery = false;
         s.own_wal = 'b';
       },
       "clone: pg_rewind cannot be used, because the WAL of n3 before the fork is not that of n2"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.data.control->can_be_rewound = false; },
       "clone: pg_rewind cannot be used, because wal_log_hints"},
      {Repair::rejoin, 1, "n2", fill_disk, "clone: pg_rewind cannot be used, because it is full"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.data.control->system_identifier = "8"; },
       "refused: n1 and n2 have different"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.programs.erase("pg_rewind"); },
       "refused: The program pg_rewind was not found"},

      {Repair::rejoin, 1, "n2", answering("pg_ls_waldir", {{"off", "", "0"}}),
       "clone: pg_rewind cannot be used, because full_page_writes"},
      {Repair::rejoin, 1, "n2",
       answering("pg_ls_waldir", {{"on", "000000020000000000000001", "16777216"}}),
       "clone: pg_rewind cannot be used, because n2 no longer has the WAL"},
      {Repair::rejoin, 1, "n2",
       [](S& s) {
         s.answers["pg_ls_waldir"] = {{"on", "000000020000000000000001", "16777216"}};
         s.settings["restore_command"] = "fetch %f %p";
       },
       "--restore-target-wal"},
      {Repair::rejoin, 1, "n2", busy_primary(0), "pg_rewind can be used", "recycled"},
      {Repair::rejoin, 1, "n2", busy_primary(1),
       "clone: pg_rewind cannot be used, because neither n1 nor n2 has the WAL since"},
      {Repair::rejoin, 1, "n2", busy_primary(3),
       "clone: pg_rewind cannot be used, because n1 has recycled"},
      {Repair::clone, 1, "n2", busy_primary(3),
       "Part of the WAL after 0/2005000 has been recycled"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.settings["max_connections"] = "50"; },
       "max_connections = 100"},
      {Repair::rejoin, 1, "n2", with_auto_conf("recovery_target_timeline", "1"),
       "Remove recovery_target_timeline", "latest"},
      {Repair::clone, 1, "n2", with_auto_conf("recovery_target_timeline", "current"),
       "Remove recovery_target_timeline", "latest"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.data.error = "it did not finish in time"; },
       "whether its disk hangs"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.survey.needs_spare_home = true; },
       "/var/lib/primgr-kept-"},
      {Repair::rejoin, 1, "n2",
       [](S& s) { s.example.set_repmgr_key("use_replication_slots", "true"); },
       "CREATE_REPLICATION_SLOT \"repmgr_slot_1\""},
      {Repair::rejoin, 1, "n2",
       [](S& s) {
         s.example.set_repmgr_key("use_replication_slots", "true");
         s.answers["coalesce(slot_name"] = {{"1"}};
       },
       "SET slot_name = 'repmgr_slot_1'"},
      {Repair::rejoin, 1, "n2",
       [](S& s) {
         s.answers["repluser"][0][7] = "f";
         s.answers["WHERE slot_name"] = {{"1"}};
       },
       "DROP_REPLICATION_SLOT repmgr_slot_1"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.data.rewind_obstacle = "it would delete X"; },
       "clone: pg_rewind cannot be used, because it would delete X"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.postgres.data.unarchived = {"00000001.history"}; },
       "waits for the archiver.\n1. Rewind"},
      {Repair::rejoin, 1, "n2", [](S& s) { s.answers["repluser"][0][2] = "streamer"; },
       "Let the standby log in as streamer.\n1. Start"},
      {Repair::follow, 3, "n2", [](S& s) { s.answers["repluser"][0][1] += " passfile=/etc/pass"; },
       "Add the passfile of conninfo", "unpause"},
      {Repair::rejoin, 1, "n2", abandon_timeline,
       "00000003.history of an abandoned timeline.\n1. Start PostgreSQL."},
      {Repair::rejoin, 1, "n2",
       [](S& s) {
         abandon_timeline(s);
         s.postgres.version = 13;
       },
       "refused: n1 would not start as a standby, because 00000003.history"},
      {Repair::rejoin, 1, "n2",
       [](S& s) {
         s.settings["restore_command"] = "fetch %f %p";
         s.program.has_timed_out = true;
       },
       "abandoned timeline, because restore_command does not answer", "Keep restore_command"},
      {Repair::rejoin, 1, "n2",
       [](S& s) {
         s.postgres.pid = 100;
         s.servers["n1"].role = Server_Evidence::Role::silent;
       },
       "Stop PostgreSQL immediately"},
      {Repair::rejoin, 1, "n2", answering("wal_status = 'lost'", {{"1"}}),
       "invalidated slot on n2"},
      {Repair::rejoin, 1, "n2", answering("WHERE slot_name", {{"1"}}),
       "Drop this node's slot on n3"},
      {Repair::rejoin, 1, "n2",
       [](S& s) { s.example.set_repmgr_key("use_replication_slots", "true"); },
       "no longer follow this one"},

      {Repair::clone, 1, "n2",
       [](S& s) {
         s.answers["pg_tablespace_location"] = {{"9", "/a"}};
         s.host.repmgr.conf.settings["tablespace_mapping"] = "/a=/here\n/b=/there";
       },
       "--tablespace-mapping=/a=/here/primgr-new"},
      {Repair::clone, 1, "n2", unchanged, "Move the old data to", "Delete the old"},
      {Repair::clone, 1, "n2", answering("pg_tablespace_location", {{"9", "/a=b"}}),
       "--tablespace-mapping=/a\\=b=/a\\=b/primgr-new"},
      {Repair::clone, 1, "n2", fill_disk, "delete the rest.\n1. Delete the old data",
       "Keep the WAL"},
      {Repair::clone, 1, "n2", fill_disk, "are deleted before the copy, because it is full"},
      {Repair::clone, 1, "n2",
       [](S& s) {
         fill_disk(s);
         s.survey.lack_in_place = "small";
       },
       "refused: The copy does not fit: small"},
      {Repair::clone, 1, "n2",
       [](S& s) {
         fill_disk(s);
         s.postgres.data.control.reset();
       },
       "not a data directory that primgr may empty"},
      {Repair::clone, 1, "n2",
       [](S& s) {
         fill_disk(s);
         s.postgres.data.control->system_identifier = "8";
       },
       "belong to another cluster"},
      {Repair::clone, 1, "n2", [](S& s) { s.survey.unusable = "not mounted"; },
       "refused: This host cannot take the data of n2: not mounted"},
      {Repair::clone, 1, "n2", [](S& s) { s.program.output = "postgres (PostgreSQL) 16.1"; },
       "is version 16"},
      {Repair::clone, 1, "n2", [](S& s) { s.postgres.programs.erase("pg_controldata"); },
       "refused: The program pg_controldata"},
  };
}

std::vector<Plan_Case> repmgr_and_agent_cases() {
  using S = Repair_Scene;
  return {
      {Repair::register_node, 2, "", unchanged, "primary register --force"},
      {Repair::register_node, 3, "n2", unchanged, "standby register --force"},
      {Repair::register_node, 3, "n2",
       [](S& s) { s.servers["n3"].role = Server_Evidence::Role::writer; },
       "refused: n3 accepts writes, but n2 is the primary"},
      {Repair::register_node, 3, "n2",
       [](S& s) {
         s.servers["n3"].role = Server_Evidence::Role::writer;
         s.nodes.at(2)["nodes"][2]["type"] = "witness";
         s.nodes.down(3, "refuses");
       },
       "witness register --force\n1. Create the role primgr, and copy the cluster key.\n"
       "    root@# primgr --setup\n1. Restart repmgrd"},
      {Repair::unregister_node, 2, "n1", answering("node_id, type", {{"1", "primary", "s"}}),
       "primary unregister --node-id=1", "slot"},
      {Repair::unregister_node, 2, "n1", unregister_with("primary", "on"),
       "Take a new base backup"},
      {Repair::unregister_node, 2, "n1", unregister_with("primary", "off"), "Remove n1", "backup"},
      {Repair::unregister_node, 2, "n1", unregister_with("standby", "on"), "Remove n1", "backup"},
      {Repair::unregister_node, 2, "n1",
       [](S& s) {
         s.answers = {{"node_id, type", {{"1", "primary", "s"}}},
                      {"pg_replication_slots", {{"1"}}}};
       },
       "pg_drop_replication_slot"},
      {Repair::unregister_node, 2, "n3", answering("node_id, type", {{"3", "standby", "s"}}),
       "PostgreSQL on n3 answers"},
      {Repair::unpause_repmgrd, 2, "", [](S& s) { s.nodes.at(3)["repmgr"]["paused"] = true; },
       "Unpause repmgrd on n3", "on n1"},
      // A server that reports no pause may have stored one.
      {Repair::unpause_repmgrd, 2, "", unchanged, "Unpause repmgrd on n2"},
      {Repair::restart_repmgrd, 2, "", [](S& s) { s.host.repmgrd.is_stray = true; }, "kill 77"},
      {Repair::restart_repmgrd, 2, "", [](S& s) { s.host.repmgrd.unit.exists = false; },
       "refused: repmgrd has no systemd unit"},
      {Repair::restart_repmgrd, 2, "", [](S& s) { s.host.repmgrd.unit = {.is_unknown = true}; },
       "refused: Only root"},
      {Repair::enable_failover, 3, "", [](S& s) { s.example.set_repmgr_key("failover", "manual"); },
       "failover = 'automatic'\n1. Restart repmgrd"},
      {Repair::enable_failover, 3, "", [](S& s) { s.example.set_repmgr_key("follow_command", ""); },
       "has no follow_command"},
      {Repair::enable_failover, 3, "",
       [](S& s) {
         s.example.set_repmgr_key("failover", "manual");
         s.example.files["/etc/repmgr.conf"].replaceable = false;
       },
       "refused: /etc/repmgr.conf: Enable automatic failover"},
      {Repair::remove_invalid_setting, 3, "",
       [](S& s) { s.example.set_repmgr_key(s.value = "priority", "high"); }, "Remove priority"},
      {Repair::remove_invalid_setting, 3, "", [](S& s) { s.value = "conninfo"; },
       "no such invalid setting"},
      {Repair::set_node_name, 3, "", unchanged, "node_name = 'n3'\n1. Restart primgr"},
      {Repair::set_consensus, 3, "", unchanged, "consensus = "},
      {Repair::reset_conninfo, 3, "", unchanged, "refused: /etc/primgr.conf sets no conninfo"},
      {Repair::reset_conninfo, 3, "",
       [](S& s) {
         s.host.agent.config.has_conninfo = true;
         s.example.files["/etc/primgr.conf"] = {true, "conninfo = port=1\n"};
       },
       "Remove conninfo"},
      {Repair::grant_role, 2, "n3",
       [](S& s) {
         s.host.agent.config.node.conninfo = "user=watch";
         s.nodes.at(3)["connections"] = {{"user", "watch"}};
         s.answers["GRANT"] = {{"GRANT primgr TO watch"}};
       },
       "GRANT primgr TO watch"},
      {Repair::grant_role, 2, "n3",
       [](S& s) {
         s.nodes.at(3)["connections"] = {{"user", "intruder"}};
       },
       "logs in as another role"},
  };
}

std::vector<Plan_Case> database_cases() {
  using S = Repair_Scene;
  const auto has_target = answering("^recovery_target", {{"recovery_target_time"}});
  const auto has_timeline = answering("'latest'", {{"recovery_target_timeline"}});
  return {
      {Repair::resume_replay, 3, "", unchanged, "pg_wal_replay_resume"},
      {Repair::resume_replay, 3, "", has_target, "resuming would promote"},
      {Repair::raise_limits, 3, "n2", answering("current_setting($1)", {{"100"}}),
       "no setting that needs this change"},
      {Repair::raise_limits, 3, "n2",
       [](S& s) {
         s.host.queries = [](const auto& asked, Time /*limit*/) {
           return std::vector<ops::Query_Result>{
               {true, "", {{asked[0].login.conninfo.empty() ? "100" : "200"}}}};
         };
       },
       "max_connections = 200"},
      {Repair::clear_recovery_target, 3, "", has_target, "1. Stop", "recovery_target"},
      {Repair::clear_recovery_target, 3, "", has_timeline, "1. Stop", "recovery_target"},
      {Repair::clear_recovery_target, 3, "", unchanged, "no setting that needs this change"},
      {Repair::clear_recovery_target, 2, "", has_target, "is not a standby"},
      {Repair::allow_writes, 2, "",
       [](S& s) { s.example.database().settings["allow_alter_system"] = {"off"}; },
       "default_transaction_read_only = 'off'"},
      {Repair::allow_writes, 2, "", unchanged, "overrides postgresql.conf"},
      {Repair::clear_apply_delay, 3, "",
       [](S& s) { s.example.set_repmgr_key("recovery_min_apply_delay", "1h"); },
       "Remove the delay from repmgr"},
      {Repair::cancel_queries, 3, "", answering("'startup'", {{"Lock", "41 42", "0/1"}}),
       "process IDs 41, 42"},
      {Repair::cancel_queries, 3, "", unchanged, "refused: No session blocks"},
      {Repair::unlock_nodes, 2, "", unchanged, "'repmgr.nodes'::regclass"},
      {Repair::allow_writes, 2, "", unchanged, "default_transaction_read_only = 'off'"},
      {Repair::allow_writes, 2, "", [](S& s) { s.value = "shop"; },
       "refused: There is no database shop"},
      {Repair::commit_without_standby, 2, "", answering("SHOW synchronous", {{"n1"}}),
       "synchronous_standby_names = ''"},
      {Repair::commit_without_standby, 2, "", answering("SHOW synchronous", {{""}}),
       "refused: Enough synchronous"},
      {Repair::wait_for_any_standby, 3, "", answering("SELECT node_name", {{"n1"}, {"pg-2"}}),
       "'n1, \"pg-2\"'"},
      {Repair::drop_slots, 2, "",
       [](S& s) {
         s.value = "old";
         s.answers["slot_type"] = {{"physical", "2 GB"}};
       },
       "pg_drop_replication_slot('old')"},
      {Repair::drop_slots, 2, "", [](S& s) { s.value = "barman"; },
       "refused: barman is no inactive slot"},
      {Repair::archive_wal, 3, "", unchanged, "refused: No repair on this host has left a gap"},
      {Repair::archive_wal, 3, "", record_archive_gap, "no longer on this host"},
      {Repair::archive_wal, 3, "",
       [](S& s) {
         record_archive_gap(s);
         s.example.files["/kept"].exists = true;
         s.settings["archive_command"] = "save %p";
       },
       "Archive the WAL in /kept"},
  };
}

}  // namespace

TEST_CASE("every repair is planned, refused or replaced as its table says") {
  std::set<Repair> covered;
  for (const auto& cases :
       {server_cases(), standby_cases(), repmgr_and_agent_cases(), database_cases()}) {
    for (const Plan_Case& each : cases) {
      Repair_Scene scene(each.node_id);
      each.prepare(scene);
      const std::string outcome = scene.outcome(each.repair, each.target);
      INFO(std::string(find_repair(each.repair)->name),
           " should have: ", std::string(each.expected), "\n", outcome);
      CHECK(outcome.find(each.expected) != std::string::npos);
      CHECK(outcome.find(each.unexpected) == std::string::npos);
      covered.insert(each.repair);
    }
  }
  for (const Repair_Definition& repair : repair_definitions) {
    CAPTURE(std::string(repair.name));
    CHECK(covered.contains(repair.repair) == repair.is_planned_on_host());
  }
}

TEST_CASE("a .partial file is no WAL for a rewind, because nothing reads it") {
  constexpr Lsn size = 0x1000000;
  Repair_Scene scene(1);
  busy_primary(0)(scene);
  const auto source_has = [&](const ops::Strings& names) {
    ops::Rows& rows = scene.answers["pg_ls_waldir"];
    rows.clear();
    for (const std::string& name : names) rows.push_back({"on", name, std::to_string(size)});
  };
  std::string expected;
  SUBCASE("the source has recycled the first segment of its timeline") {
    source_has({"000000010000000000000002.partial", "000000020000000000000003"});
    expected = "clone: pg_rewind cannot be used, because n2 no longer has the WAL";
  }
  SUBCASE("the segment of the redo point is left only as such a file") {
    scene.segments.front().name += ".partial";
    expected = "clone: pg_rewind cannot be used, because neither n1 nor n2 has the WAL";
  }
  SUBCASE("a promoted node has recycled the first segment of its own timeline") {
    scene.servers["n1"].timeline = 2;
    scene.servers["n1"].ancestors = {{1, 2 * size + 0x5000}};
    scene.servers["n2"].timeline = 1;
    scene.servers["n2"].ancestors.emplace();
    source_has({"000000010000000000000002"});
    scene.segments = {{"000000010000000000000002.partial", 1, 2 * size, 3 * size},
                      {"000000020000000000000003", 2, 3 * size, 4 * size}};
    expected = "clone: pg_rewind cannot be used, because n1 has recycled";
  }
  SUBCASE("after two failovers, the source has the fork on an earlier timeline than its own") {
    scene.servers["n2"].timeline = 3;
    scene.servers["n2"].ancestors->push_back({2, 3 * size + 0x5000});
    source_has({"000000010000000000000002.partial", "000000020000000000000002",
                "000000020000000000000003.partial", "000000030000000000000003"});
    expected = "pg_rewind can be used";
  }
  const std::string outcome = scene.outcome(Repair::rejoin, "n2");
  CHECK_MESSAGE(outcome.find(expected) != std::string::npos, outcome);
}

TEST_CASE("an old primary is rewound only if its WAL before the fork is the source's") {
  const std::string differs = "clone: pg_rewind cannot be used, because the WAL of n1 before the";
  Repair_Scene scene(1);
  busy_primary(0)(scene);
  const auto recycle_on_source = [&] {
    scene.source_files.emplace();
    scene.settings["restore_command"] = "fetch %f %p";
  };
  std::string expected = "pg_rewind can be used";
  SUBCASE("it is the same") {
    scene.source_files = {{"pg_wal/000000020000000000000002"}};
  }
  SUBCASE("the source has it only in a .partial file") {
    recycle_on_source();
    scene.source_files->insert("pg_wal/000000010000000000000002.partial");
  }
  SUBCASE("the source has it only in the archive") {
    recycle_on_source();
    scene.archived_wal["000000020000000000000002"] = 'a';
  }
  SUBCASE("this node has it only in the archive") {
    scene.segments = {scene.segments.back()};
    scene.settings["restore_command"] = "fetch %f %p";
    scene.archived_wal["000000010000000000000002"] = 'a';
  }
  SUBCASE("this node has written other records") {
    scene.own_wal = 'b';
    expected = differs;
  }
  SUBCASE("this node has archived those records under the name of the old timeline") {
    recycle_on_source();
    scene.own_wal = 'b';
    scene.archived_wal = {{"000000010000000000000002", 'b'}, {"000000020000000000000002", 'a'}};
    expected = differs;
  }
  SUBCASE("its WAL ends in an earlier segment, and the archive has the rest") {
    scene.segments.resize(2);
    scene.settings["restore_command"] = "fetch %f %p";
    scene.archived_wal["000000010000000000000002"] = 'a';
    expected = differs;
  }
  SUBCASE("the archive does not give the source's segment") {
    recycle_on_source();
    expected = "clone: pg_rewind cannot be used, because the WAL before the fork cannot be read";
  }
  const std::string outcome = scene.outcome(Repair::rejoin, "n2");
  CHECK_MESSAGE(outcome.find(expected) != std::string::npos, outcome);
  CHECK(outcome.find("whether the WAL") == std::string::npos);
}

TEST_CASE(
    "without the segment that ends at the fork, a rewind needs the link, and must change data") {
  Repair_Scene scene(1);
  busy_primary(0)(scene);
  scene.servers["n2"].ancestors = {{1, 0x2000000}};
  const auto must_change = [&] {
    const ops::Plan plan = scene.plan(Repair::rejoin, "n2");
    return std::ranges::any_of(plan.actions(), [](const ops::Action& action) {
      const auto* rewind = std::get_if<ops::Rewind_Data>(&action.operation);
      return rewind && rewind->must_change;
    });
  };
  scene.source_files = {{"pg_wal/000000010000000000000001"}};
  CHECK_FALSE(must_change());
  scene.source_files->clear();
  CHECK(scene.outcome(Repair::rejoin, "n2").starts_with("clone: "));
  const auto archive_own_segment = [&] {
    scene.settings["restore_command"] = "fetch %f %p";
    scene.own_wal = scene.archived_wal["000000010000000000000001"] = 'b';
    CHECK(scene.outcome(Repair::rejoin, "n2").starts_with("clone: "));
  };
  SUBCASE("there is no archive") {
    scene.answers["pg_read_binary_file($1, 48"] = {{"6000000100000000"}};
  }
  SUBCASE("the archive has this node's own segment") {
    archive_own_segment();
    scene.answers["pg_read_binary_file($1, 48"] = {{"6000000100000000"}};
  }
  SUBCASE("the link is only in the archive too") {
    archive_own_segment();
    scene.archived_links["000000020000000000000002"] = 0x1000060;
  }
  std::string last_record = "lsn: 0/01000028,";
  scene.host.run = [&, other = scene.host.run](const auto& user, const ops::Strings& arguments,
                                               const auto& environment, Time limit) {
    if (std::ranges::count(arguments, "0/1000060") == 0)
      return other(user, arguments, environment, limit);
    return ops::Program_Result{arguments.at(3) == last_record ? "" : "exit status 1", ""};
  };
  CHECK(scene.outcome(Repair::rejoin, "n2").find("is not that of n2") != std::string::npos);
  last_record = "lsn: 0/01000060,";
  CHECK(must_change());
  CHECK(scene.outcome(Repair::rejoin, "n2").find("whether the WAL of n1") != std::string::npos);
}

TEST_CASE("WAL that has left the history before the fork is neither counted nor archived") {
  Repair_Scene scene(1);
  scene.settings["archive_command"] = "save %p";
  scene.segments.front().end = 0x5000;
  const auto has = [&](const char* text) {
    return scene.outcome(Repair::clone, "n2").find(text) != std::string::npos;
  };
  REQUIRE(has("no commit exists only on n1"));
  REQUIRE(has("Archive the WAL"));
  scene.own_wal = 'b';
  CHECK(has("They cannot be counted, because the WAL of n1"));
  CHECK_FALSE(has("no commit exists"));
  CHECK_FALSE(has("Archive the WAL"));
  CHECK(scene.plan(Repair::clone, "n2").loss == Loss::last_commits);
}

TEST_CASE("a standby follows unless the WAL that it has replayed is known to be another") {
  Repair_Scene scene(3);
  scene.servers["n3"].replayed = 0x4000;
  const auto outcome = [&] { return scene.outcome(Repair::follow, "n2"); };
  CHECK(outcome().find("the WAL of n3") == std::string::npos);
  scene.own_wal = 'b';
  CHECK(outcome().starts_with("clone: n3 cannot follow n2, because the WAL of n3"));
  scene.source_files.emplace();
  CHECK(outcome().find("whether the WAL of n3") != std::string::npos);
}

TEST_CASE("a repair that abandons a timeline names the files that must leave the archive") {
  Repair_Scene scene(1);
  scene.settings["archive_command"] = "save %p";
  scene.servers["n1"].timeline = 3;
  scene.servers["n1"].ancestors = {{1, 0x5000}, {2, 0x6000}};
  scene.segments.push_back({"000000030000000000000000", 3, 0, 0x1000000});
  // A standby that has followed this node cannot be rewound without its history file.
  std::string expected =
      "First rejoin any other node on that timeline. "
      "Before the next promotion, but never after it, move 00000003.history, any later history "
      "file, the WAL of these timelines, and 00000002*.partial out of the archive.";
  SUBCASE("it branches off the primary's timeline") {}
  SUBCASE("it branches off an earlier timeline") {
    scene.servers["n1"].ancestors = {{1, 0x6000}};
  }
  SUBCASE("the primary's daemon reports no timeline") {
    scene.nodes.at(2)["timeline"] = nullptr;
  }
  SUBCASE("nothing is archived") {
    scene.settings.clear();
    expected.clear();
  }
  SUBCASE("an old primary abandons none") {
    scene.servers["n1"].timeline = 1;
    scene.servers["n1"].ancestors.emplace();
    expected.clear();
  }
  for (const Repair repair : {Repair::rejoin, Repair::clone}) {
    const std::string notes = joined(scene.plan(repair, "n2").notes(), "\n");
    CAPTURE(notes);
    CHECK(notes.find(expected) != std::string::npos);
    CHECK((notes.find("abandoned") == std::string::npos) == expected.empty());
  }
}

TEST_CASE("the primary's history is known although repmgr's role may not read its files") {
  Repair_Scene scene(1);
  scene.answers = {{"SELECT pg_is_in_recovery(), system", {{"f", "7", "2", "0/9000", "f", "", ""}}},
                   {"SELECT repluser", {{"streamer"}}},
                   {"TIMELINE_HISTORY 2", {{"00000002.history", "1\t0/5000\tno reason\n"}}}};
  scene.host.queries = [&](const std::vector<ops::Query>& queries, Time /*limit*/) {
    std::vector<ops::Query_Result> results;
    for (const ops::Query& query : queries) results.push_back(scene.answer(query));
    return results;
  };
  CHECK(find_fork(ops::gather_evidence(scene.host, {.name = "n2"}), "n2") ==
        Timeline_End{1, 0x5000});
}

TEST_CASE("a running old primary's own history is known although repmgr's role may not read it") {
  Repair_Scene scene(2);
  scene.answers = {
      {"SELECT pg_is_in_recovery(), system", {{"f", "7", "2", "0/9000", "f", "", ""}}}};
  scene.example.files[scene.postgres.data_directory + "/pg_wal/00000002.history"] = {
      true, "1\t0/5000\tno reason\n"};
  scene.host.queries = [&](const std::vector<ops::Query>& queries, Time /*limit*/) {
    std::vector<ops::Query_Result> results;
    for (const ops::Query& query : queries) results.push_back(scene.answer(query));
    return results;
  };
  CHECK(ops::gather_evidence(scene.host).self.ancestors == std::vector<Timeline_End>{{1, 0x5000}});
}

TEST_CASE("a stopped standby without saved addresses learns them from its upstream") {
  Repair_Scene scene(3);
  scene.stop_server();
  scene.example.files.erase("/var/lib/primgr-nodes");
  scene.settings["primary_conninfo"] = "host=upstream";
  scene.answers = {{"SELECT pg_is_in_recovery(), system", {{"f", "7", "1", "0/9000", "f", "", ""}}},
                   {"SELECT node_id", {{"2", "n2", "primary", "a", "host=upstream", "t"}}}};
  scene.host.queries = [&](const std::vector<ops::Query>& queries, Time /*limit*/) {
    std::vector<ops::Query_Result> results;
    for (const ops::Query& query : queries) {
      CHECK(query.login.conninfo.at("host") == "upstream");
      results.push_back(scene.answer(query));
    }
    return results;
  };
  const Evidence evidence = ops::gather_evidence(scene.host);
  const Server_Evidence* writer = find_only_writer(evidence);
  CHECK((writer && writer->node.name == "n2"));
}

TEST_CASE("a stopped node without saved addresses first contacts only what was typed") {
  Repair_Scene scene(1);
  scene.example.files.erase("/var/lib/primgr-nodes");
  scene.example.set_repmgr_key("conninfo", "host=db1 port=5433 user=manager");
  scene.answers = {{"SELECT pg_is_in_recovery(), system", {{"f", "7", "1", "0/9000", "f", "", ""}}},
                   {"SELECT node_id", {{"2", "n2", "primary", "a", "host=db2 port=5434", "t"}}}};
  ops::Strings logins;
  scene.host.queries = [&](const std::vector<ops::Query>& queries, Time /*limit*/) {
    std::vector<ops::Query_Result> results;
    for (const ops::Query& query : queries) {
      const Conninfo_Values& to = query.login.conninfo;
      const std::string login = to.at("user") + "@" + to.at("host") + ":" + to.at("port");
      if (logins.empty() || logins.back() != login) logins.push_back(login);
      results.push_back(scene.answer(query));
    }
    return results;
  };
  CHECK(ops::gather_evidence(scene.host).others.empty());
  // That is the address of another node.
  const Evidence evidence =
      ops::gather_evidence(scene.host, {.name = "n2", .host = "db3", .port = 0});
  CHECK(joined(logins) == "manager@db3:5433, manager@db2:5434");
  REQUIRE(evidence.others.size() == 1);
  CHECK(evidence.others.front().node.host == "db2");
}

TEST_CASE("a stopped node tries the typed name only if no saved address leads to that node") {
  Repair_Scene scene(1);
  scene.answers = {{"SELECT pg_is_in_recovery(), system", {{"f", "7", "1", "0/9000", "f", "", ""}}},
                   {"SELECT node_id", {{"4", "n4", "primary", "a", "host=db4", "t"}}}};
  std::set<std::string> running = {"n4", "db4"}, asked;
  scene.host.queries = [&](const std::vector<ops::Query>& queries, Time /*limit*/) {
    std::vector<ops::Query_Result> results;
    for (const ops::Query& query : queries) {
      const std::string& to = query.login.conninfo.at("host");
      asked.insert(to);
      results.push_back(running.contains(to) ? scene.answer(query)
                                             : ops::Query_Result{false, "no route"});
    }
    return results;
  };
  const auto finds = [&](const Node& typed) {
    asked.clear();
    const Evidence evidence = ops::gather_evidence(scene.host, typed);
    const Server_Evidence* server = evidence.find("n4");
    return server && server->role == Server_Evidence::Role::writer;
  };
  CHECK_FALSE(finds({}));
  CHECK(asked == std::set<std::string>{"n2", "n3"});
  CHECK(finds({.name = "n4", .port = 0}));
  running = {"db4"};
  CHECK(finds({.name = "n4", .host = "db4", .port = 0}));
  running = {"n3"};
  CHECK_FALSE(finds({.name = "n4", .port = 0}));
  CHECK(asked == std::set<std::string>{"n2", "n3", "db4"});
  // A saved node that refuses the login is not looked for under its name.
  running = {};
  scene.example.files["/var/lib/primgr-nodes"].text = R"({"id":2,"name":"n2","host":"db2"})";
  CHECK_FALSE(finds({.name = "n2", .port = 0}));
  CHECK(asked == std::set<std::string>{"db2"});
}

TEST_CASE("a repair that lacks an address asks for it, and not for root's copy of the nodes") {
  Repair_Scene scene(1);
  scene.servers.erase("n2");
  CHECK(scene.outcome(Repair::rejoin, "n2").find("HOST:PORT") != std::string::npos);
}

TEST_CASE("the registration of a witness restarts its repmgrd, or asks for that") {
  Repair_Scene scene(3);
  const auto has = [&](const char* text) {
    return scene.outcome(Repair::register_node, "n2").find(text) != std::string::npos;
  };
  CHECK(!has("repmgrd"));
  scene.servers["n3"].role = Server_Evidence::Role::writer;
  scene.nodes.at(2)["nodes"][2]["type"] = "witness";
  scene.nodes.at(3)["nodes"][2]["type"] = "witness";
  CHECK(has("witness register --force\n1. Restart repmgrd"));

  scene.host.repmgrd.unit.enabled = false;
  CHECK(!has("systemctl"));
  CHECK(has("Restart repmgrd on n3, or"));

  scene.host.repmgrd.pid = 0;
  CHECK(has("witness register"));
  CHECK(!has("repmgrd"));
}

TEST_CASE("no repair relies on Debian's repmgrd service while that is turned off") {
  Repair_Scene scene(3);
  scene.nodes.at(2)["repmgr"]["running"] = true;
  const auto has = [&](Repair repair, const char* target, const char* text) {
    return scene.outcome(repair, target).find(text) != std::string::npos;
  };
  REQUIRE(has(Repair::follow, "n2", "restart repmgrd"));
  REQUIRE(!has(Repair::restart_repmgrd, "", "REPMGRD_ENABLED"));
  scene.example.files["/etc/default/repmgrd"].text = "REPMGRD_ENABLED=no\n";
  CHECK(!has(Repair::follow, "n2", "restart repmgrd"));
  CHECK(has(Repair::restart_repmgrd, "", "REPMGRD_ENABLED"));
}

TEST_CASE("a recovery target is removed wherever it stands, and nothing overrides a later one") {
  Repair_Scene scene(3);
  scene.answers["^recovery_target"] = {{"recovery_target_time"}};
  const std::string auto_conf = scene.postgres.data_directory + "/postgresql.auto.conf";
  const std::string in_directory = "/etc/postgresql/15/main/conf.d/restore.conf";
  const std::string harmless =
      "#recovery_target_name = 'x'\nrecovery_target_timeline = latest\n"
      "include_dir = 'conf.d'\n";
  auto& files = scene.example.files;
  files[auto_conf] = {true, "recovery_target_xid = ''\nrecovery_target_time = '2031-01-01'\n"};
  files[scene.postgres.config_file] = {true, harmless + "Recovery_Target_Time '2030-01-01'\n"};
  files[in_directory] = {true, "include '/etc/more.conf'\n"};
  files["/etc/more.conf"] = {true, "recovery_target_timeline=2\ninclude 'more.conf'\n"};
  scene.program.output = in_directory + "\n";

  files["/etc/more.conf"].replaceable = false;
  CHECK(scene.outcome(Repair::clear_recovery_target, "")
            .starts_with("refused: /etc/more.conf: Remove recovery_target_timeline"));

  files["/etc/more.conf"].replaceable = true;
  scene.example.write_files(scene.plan(Repair::clear_recovery_target, ""));
  CHECK(files[auto_conf].text == "");
  CHECK(files[scene.postgres.config_file].text == harmless);
  CHECK(files["/etc/more.conf"].text == "include 'more.conf'\n");
}

TEST_CASE("a clone into an empty directory names the file of a fixed timeline before it copies") {
  Repair_Scene scene(1);
  scene.postgres.data = {};
  scene.postgres.pid = 0;
  auto& file = scene.example.files[scene.postgres.config_file];
  file = {true, "recovery_target_timeline = 2\n"};
  CHECK(scene.outcome(Repair::clone, "n2").find("Remove recovery_target_timeline") !=
        std::string::npos);
  file.replaceable = false;
  CHECK(scene.outcome(Repair::clone, "n2").starts_with("refused: " + scene.postgres.config_file));
}

TEST_CASE("a plan says what it destroys") {
  CHECK(Repair_Scene(3).plan(Repair::follow, "n2").loss == Loss::none);
  Repair_Scene old_primary(1);
  CHECK(old_primary.plan(Repair::rejoin, "n2").loss == Loss::last_commits);
  CHECK(old_primary.plan(Repair::clone, "n2").loss == Loss::last_commits);
  fill_disk(old_primary);
  CHECK(old_primary.plan(Repair::clone, "n2").loss == Loss::all_data);
  old_primary.servers["n1"].timeline = 3;
  CHECK(old_primary.plan(Repair::clone, "n2").loss == Loss::own_timeline);
}

TEST_CASE("a typed address that leads to another cluster needs --yes") {
  Repair_Scene scene(3);
  scene.has_typed_address = true;
  scene.nodes.at(2)["nodes"][1]["reachedBy"] = "host=db2 port=5432";
  Server_Evidence& target = scene.servers["n2"];
  target.node.host = "db2";
  Repair repair = Repair::clone;
  const auto consent = [&](bool yes) {
    return judge_consent({.named = repair, .yes = yes, .can_ask = true},
                         scene.plan(repair, "n2").loss, false);
  };
  SUBCASE("a standby") {}
  SUBCASE("a data directory from initdb") {
    scene.servers["n3"].system_identifier = "9";
  }
  SUBCASE("an empty data directory") {
    scene.stop_server();
    scene.postgres.data.control.reset();
    scene.servers["n3"].system_identifier.clear();
  }
  SUBCASE("a witness") {
    repair = Repair::register_node;
    scene.nodes.at(2)["nodes"][2]["type"] = "witness";
    scene.nodes.down(3, "refuses");
    scene.servers["n3"].role = Server_Evidence::Role::writer;
    scene.servers["n3"].system_identifier = "9";
  }
  CHECK(consent(false) == Consent::given);
  target.system_identifier = "8";
  target.node.port = 5433;
  CHECK(consent(false) == Consent::missing);
  CHECK(consent(true) == Consent::given);
  scene.has_typed_address = false;
  CHECK(consent(false) == Consent::given);
}

TEST_CASE("with --max-loss 0, a voter's commits are discarded freely only for a majority") {
  for (const Repair repair : {Repair::rejoin, Repair::clone}) {
    Repair_Scene scene(3);
    scene.example.set_repmgr_key(validation_key, "primgr --validate-failover 0 || exit 1");
    scene.servers["n2"].rows = {make_node(1, "n1"), make_node(2, "n2", "primary"),
                                make_node(3, "n3")};
    CHECK(scene.plan(repair, "n2").loss == Loss::beyond_limit);
    scene.servers["n1"].rows = scene.servers["n2"].rows;
    CHECK(scene.plan(repair, "n2").loss == Loss::last_commits);
  }
}

TEST_CASE("a standby that asks for one segment on each timeline again makes no progress") {
  std::set<std::string> segments;
  const auto gets_on = [&](const std::string& name, const std::string& other = "checkpointer") {
    return ops::shows_progress({"postgres: startup waiting for " + name, "postgres: " + other},
                               segments);
  };
  const std::string newer = "000000070000000000000041", older = "000000010000000000000041";
  CHECK(gets_on(newer));
  CHECK(gets_on(older));
  CHECK_FALSE(gets_on(newer));
  CHECK_FALSE(gets_on(older));
  CHECK(gets_on(newer, "walreceiver streaming 0/10402000"));
  CHECK(gets_on("000000070000000000000042"));
  // The names are quoted in a published message, and the server's owner can set any title.
  const std::string other = "history.backup.partial.0";
  REQUIRE(other.size() == newer.size());
  gets_on(other);
  CHECK_FALSE(segments.contains(other));
}

TEST_CASE("a suspended restore_command is restored as it was, in whichever file it is set") {
  for (const std::string text : {"", "restore_command = 'fetch ''%f'' %p'\n"}) {
    const std::string suspended = ops::with_restore_suspended(text, "fetch '%f' %p", 4);
    const std::string command =
        ops::find_unquoted_setting(suspended, "restore_command").value_or("");
    CHECK(ops::is_suspended(command));
    CHECK(command.starts_with("test %f != 00000004.history || exit 1;"));
    CHECK(command.ends_with("; fetch '%f' %p"));
    CHECK(ops::with_restore_resumed(suspended) == text);
  }
}

TEST_CASE("a restore_command that cannot be read is suspended altogether") {
  CHECK(ops::with_restore_suspended("", "", 2).ends_with("; exit 1'\n"));
}

TEST_CASE("only the primary of an earlier timeline sends its WAL to the archive") {
  const auto command = [](Repair_Scene& scene) {
    scene.stop_server();
    scene.postgres.data.unarchived = {"00000001.history"};
    scene.settings["archive_command"] = "save %p";
    const ops::Plan plan = scene.plan(Repair::clone, "n2");
    for (const ops::Action& action : plan.actions()) {
      if (const auto* archive = std::get_if<ops::Archive_Wal>(&action.operation))
        return archive->command;
    }
    return std::string("no such action");
  };
  Repair_Scene old_primary(1), second_writer(3);
  CHECK(command(old_primary) == "save %p");
  CHECK(command(second_writer) == "no such action");
  old_primary.servers["n1"].timeline = 2;
  CHECK(command(old_primary) == "no such action");
}

TEST_CASE("the plans have the actions that were recorded on hosts") {
  using S = Repair_Scene;
  const std::vector<Plan_Case> recorded = {
      {Repair::start, 1, "", [](S& s) { s.undo_failover(); }, ""},
      {Repair::stop, 2, "", unchanged, ""},
      {Repair::promote, 2, "n1", [](S& s) { s.undo_failover(); }, ""},
      {Repair::follow, 3, "n2", unchanged, ""},
      {Repair::rejoin, 1, "n2", unchanged, ""},
      {Repair::clone, 1, "n2", unchanged, ""},
      {Repair::unregister_node, 2, "n1", answering("node_id, type", {{"1", "primary", "s"}}), ""},
      {Repair::restart_repmgrd, 2, "", [](S& s) { s.host.repmgrd.pid = 0; }, ""},
      {Repair::resume_replay, 2, "", unchanged, ""},
      {Repair::clear_apply_delay, 2, "", with_auto_conf("recovery_min_apply_delay", "1h"), ""}};
  for (const Plan_Case& each : recorded) {
    const std::string name = find_repair(each.repair)->name;
    const Json golden = Json::parse(read_file("tests/golden/repair-" + name + ".json"));
    Repair_Scene scene(each.node_id);
    each.prepare(scene);
    const ops::Plan plan = scene.plan(each.repair, each.target);
    Json actions = Json::array();
    for (const ops::Action& action : plan.actions()) {
      actions.emplace_back(ops::action_json(action)).erase("requirement");
    }
    CAPTURE(name);
    CHECK(actions.dump() == golden["actions"].dump());
    CHECK(Json(plan.warnings) == golden["warnings"]);
  }
}

TEST_CASE("commits are counted only if the WAL is complete from the last one to the checkpoint") {
  Repair_Scene scene(1);
  scene.postgres.data.control->checkpoint = 0x9000;
  std::string counter_output, readable_from;
  scene.host.run = [&, other = scene.host.run](const auto& user, const ops::Strings& arguments,
                                               const auto& environment, Time limit) {
    const auto has = [&](const std::string& word) {
      return std::ranges::count(arguments, word) > 0;
    };
    if (has("Transaction")) return ops::Program_Result{"", counter_output + "\n"};
    if (!has("XLOG")) return other(user, arguments, environment, limit);
    const bool is_readable = has(readable_from);
    return ops::Program_Result{is_readable ? "" : "exit status 1", ""};
  };
  const auto says = [&](const std::string& text) {
    return one_line(scene.outcome(Repair::rejoin, "n2")).find(text) != std::string::npos;
  };
  counter_output = "3,0,2026-01-31 12:03:04,2026-01-31 12:03:09,0/00007000,0";
  readable_from = "0/7000";
  CHECK(says("only on n1: 3 commits"));
  readable_from = "0/9000";
  CHECK_FALSE(says("3 commits"));
  counter_output = "0,1,2026-01-31 12:03:04,2026-01-31 12:03:04,0/00009100,0";
  CHECK(says("only on n1: 1 prepared transaction, at 2026-01-31 12:03:04 UTC. The WAL after"));
  counter_output = "0,0,,,,0";
  CHECK_FALSE(says("no commit exists only on n1"));
  readable_from = "0/5000";
  CHECK(says("no commit exists only on n1"));
  CHECK_FALSE(says("Keep the WAL"));
  counter_output = "0,0,,,,2";
  CHECK(says("no commit exists only on n1, except in repmgr's own tables"));
  CHECK(says("Keep the WAL"));
  CHECK_FALSE(says("This discards"));
}

TEST_SUITE_END();
