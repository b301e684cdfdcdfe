#include "tests/lab/second_events_draw.hpp"

#include <initializer_list>
#include <iterator>
#include <random>

#include "tests/lab/campaign_timing.hpp"

namespace second_events {

namespace {

class Dice {
 public:
  // Neighbouring seeds would otherwise begin with similar numbers.
  explicit Dice(unsigned seed) {
    std::seed_seq sequence{seed};
    random_.seed(sequence);
  }

  std::size_t below(std::size_t count) { return random_() % count; }
  bool one_in(std::size_t count) { return below(count) == 0; }
  template <class Choice>
  Choice one_of(std::initializer_list<Choice> choices) {
    return choices.begin()[below(choices.size())];
  }

 private:
  std::mt19937 random_;
};

struct Layout {
  const char* name;
  const char* up;
  bool allows_zero_loss;
};

std::string draw_setup(Dice& dice, const Layout& layout) {
  if (dice.one_in(4)) return "";
  std::string options = "--outage 15s";
  const std::size_t limit = dice.below(3);
  if (limit == 0 && layout.allows_zero_loss) options += " --max-loss 0";
  if (limit == 1) options += " --max-loss 1MB";
  return dice.one_in(2) ? options + " --auto-rejoin" : options;
}

std::string lasting(int seconds) {
  return " for " + std::to_string(seconds) + " s";
}

std::string pause_of(int seconds) {
  return "sleep " + std::to_string(seconds);
}

// A start fails if the timer of --auto-rejoin is already at work.
std::string control_server(const std::string& verb) {
  return "systemctl " + verb + " postgresql@$(ls /etc/postgresql)-main || true";
}

// For a host's shell: prints the ID of the server's process with that title.
std::string find_process(const std::string& title) {
  return "pgrep -P $(head -n 1 $files/data/postmaster.pid) -f " + title;
}

// With --setup, the veto waits for a server that is restarting.
First_Fault draw_restart(Dice& dice, bool has_setup) {
  const int seconds = dice.one_of({1, 2, 3, 4, 5, 7, 10, 13, 16, 20});
  const Failover_Step last_step = seconds < 4                  ? Failover_Step::notices
                                  : has_setup && seconds <= 10 ? Failover_Step::checks
                                                               : Failover_Step::follows;
  const std::string hold = "kill -STOP $pid; { " + pause_of(seconds) + "; kill -CONT $pid; } & ";
  return dice.one_of<First_Fault>(
      {{"n1 is stopped" + lasting(seconds),
        {"stop n1", pause_of(seconds), "root@n1# " + control_server("start")},
        last_step},
       {"n1 restarts, and shuts down" + lasting(seconds),
        {"root@n1# pid=$(" + find_process("checkpointer") + "); " + hold +
         control_server("restart") + "; wait"},
        last_step},
       {"n1 is in crash recovery" + lasting(seconds),
        {"root@n1# kill -KILL $(" + find_process("walwriter") +
         "); for i in $(seq 200); do pid=$(" + find_process("startup") + ") && break; done; " +
         hold + "wait"},
        last_step}});
}

// repmgrd needs about 9 s to give up a server that does not answer.
First_Fault draw_interruption(Dice& dice) {
  const int seconds = dice.one_of({5, 12, 16});
  const Failover_Step last_step = seconds < 9 ? Failover_Step::notices : Failover_Step::follows;
  return dice.one_of<First_Fault>(
      {{"n1 is cut off" + lasting(seconds), {"cut n1", pause_of(seconds), "heal n1"}, last_step},
       {"n1 is without power" + lasting(seconds),
        {"poweroff n1", pause_of(seconds), "boot n1"},
        last_step}});
}

// n1 keeps its quorum, and n2 holds an election alone.
First_Fault broken_link() {
  constexpr int seconds = 16;
  return {"n1 and n2 lose their link" + lasting(seconds),
          {"cut n1 n2", pause_of(seconds), "heal n1 n2"},
          Failover_Step::checks};
}

First_Fault draw_failure(Dice& dice) {
  const Actions start = {"root@n1# " + control_server("start")};
  const std::string hold_senders = "root@n1# kill -STOP $(" + find_process("walsender") + ")";
  constexpr Failover_Step last_step = Failover_Step::follows;
  return dice.one_of<First_Fault>(
      {{"n1 crashes", {"kill n1"}, last_step, start},
       {"n1 crashes while the standbys lag",
        {hold_senders, "sleep 1", "kill n1"},
        last_step,
        start},
       {"n1 is stopped", {"stop n1"}, last_step, start},
       {"n1 loses power", {"poweroff n1"}, last_step, {"boot n1"}, true},
       {"n1 is cut off", {"cut n1"}, last_step, {"heal n1"}, true}});
}

// As if its address had not been up yet, so the next start ends the fault.
First_Fault wrong_listen_address() {
  const std::string file = " $files/data/postgresql.auto.conf";
  const std::string restart = "root@n1# " + control_server("restart");
  return {"n1 restarts, and does not listen at its address",
          {"postgres@n1$ echo \"listen_addresses = 'localhost'\" >>" + file, restart,
           "postgres@n1$ sed -i /^listen_addresses/d" + file},
          Failover_Step::follows,
          {restart}};
}

// A routing rule discards what n1 sends from port 5432, and needs no packet filter. The addresses
// of the nodes are in the lower half of the lab's network, and that of HAProxy in the upper.
First_Fault draw_firewall(Dice& dice, bool has_setup) {
  const bool admits_clients = !dice.one_in(3);
  const std::string rule = std::string(admits_clients ? "to 10.99.0.0/25" : "to 10.99.0.0/24") +
                           " ipproto tcp sport 5432 blackhole";
  return {.name = std::string("a firewall closes port 5432 of n1 to ") +
                  (admits_clients ? "the other nodes" : "everybody"),
          .actions = {"exec-node n1 ip rule add " + rule},
          .last_step = has_setup ? Failover_Step::checks : Failover_Step::follows,
          .comeback = {"exec-node n1 ip rule del " + rule},
          .is_unreachable = true,
          .veto = has_setup ? Veto::stands : Veto::may_approve,
          .advice = "firewall",
          .is_veto_overruled = dice.one_in(2),
          .is_in_use = admits_clients};
}

std::string signal_postmaster(const std::string& signal) {
  return "root@n1# kill -" + signal + " $(head -n 1 $files/data/postmaster.pid)";
}

// n1 admits no new clients, but its open sessions and its standbys continue.
First_Fault draw_closed_server(Dice& dice, bool has_setup, First_Fault fault) {
  fault.is_session_idle = dice.one_in(3);
  fault.name += fault.is_session_idle ? " while a session is idle" : " while a session commits";
  if (has_setup && !fault.is_session_idle) {
    fault.last_step = Failover_Step::checks;
    fault.veto = Veto::stands_while_wal_arrives;
    fault.advice = "n1# primgr --repair restart";
  }
  return fault;
}

First_Fault hung_postmaster() {
  return {"the postmaster of n1 hangs",
          {signal_postmaster("STOP")},
          Failover_Step::follows,
          {signal_postmaster("CONT") + " || true"}};
}

First_Fault smart_shutdown() {
  return {"a smart shutdown of n1 waits",
          {signal_postmaster("TERM")},
          Failover_Step::follows,
          {"root@n1# " + control_server("restart")}};
}

// Only a file system of its own can be frozen. The daemon sees the new mount after its restart.
Prelude move_data_to_own_disk() {
  return {.actions = {"postgres@n1$ repmgr service pause",
                      "root@n1# set -e; data=$(realpath $files/data); " + control_server("stop") +
                          "; truncate -s 1G /tmp/disk; mkfs.ext4 -q /tmp/disk; mv $data /tmp/data"
                          "; mkdir $data; mount -o loop /tmp/disk $data; rmdir $data/lost+found"
                          "; cp -a /tmp/data/. $data; rm -r /tmp/data; " +
                          control_server("start"),
                      "root@n1# systemctl restart primgr", "postgres@n1$ repmgr service unpause",
                      "writes 60", "healthy"}};
}

// repmgrd notices nothing, so the failover begins with the step that --status advises. That
// repair ends with an error, because a process that waits for the disk cannot be killed.
First_Fault hanging_disk() {
  const std::string thaw = "type n1 root 'fsfreeze -u $files/data/ || true'";
  return {
      .name = "the disk of n1 hangs, and the operator stops n1",
      .actions = {"root@n1# mountpoint -q $files/data/ && fsfreeze -f $files/data/",
                  "says n2 root@n1# primgr --repair stop", "root@n1# primgr --repair stop || true"},
      .last_step = Failover_Step::follows,
      .comeback = {thaw, "root@n1# " + control_server("restart")},
      .is_unreachable = true,
      .clean_up = thaw};
}

// Each row is 64 bytes of WAL.
std::string load_rows(int count) {
  return std::string("write 'CREATE TABLE ") + bulk_table + " AS SELECT generate_series(1, " +
         std::to_string(count) + ")'";
}

Prelude let_standbys_lag() {
  return {"the standbys lag by half a minute",
          {"throttle n1 200", load_rows(100000), pause_of(2)},
          {"throttle n1 off"}};
}

// The shutdown sends WAL for longer than the veto waits for a restart.
First_Fault draw_restart_with_backlog(Dice& dice) {
  First_Fault fault{.name = "n1 restarts",
                    .actions = {"root@n1# " + control_server("restart"), "throttle n1 off"},
                    .last_step = Failover_Step::checks,
                    .loses_nothing = true};
  if (dice.one_in(2)) return fault;
  fault.name += " while its primgr is stopped, as in a reboot";
  fault.actions.insert(fault.actions.begin(), "root@n1# systemctl stop primgr");
  fault.actions.emplace_back("root@n1# systemctl start primgr");
  return fault;
}

std::string edit_hba_file(const std::string& script) {
  return "postgres@n1$ sed -i '" + script + "' $(psql -XAtc 'SHOW hba_file')";
}

// repmgrd still reaches n1, so no veto stands.
Prelude refuse_replication() {
  return {"n1 has refused replication for 10 s",
          {edit_hba_file("1i host replication all all reject"),
           "postgres@n1$ psql -Xc 'SELECT pg_reload_conf(), pg_sleep(1)' "
           "-c 'SELECT pg_terminate_backend(pid) FROM pg_stat_replication'",
           load_rows(50000), pause_of(10)}};
}

First_Fault draw_restart_that_admits_replication(Dice& dice) {
  const int seconds = dice.one_of({20, 45});
  return {.name = "pg_hba.conf is corrected, and n1 is stopped" + lasting(seconds),
          .actions = {edit_hba_file("1d"), "root@n1# " + control_server("stop"), pause_of(seconds),
                      "root@n1# " + control_server("start")},
          .last_step = Failover_Step::checks,
          .loses_nothing = true};
}

// After a minute, wal_sender_timeout has passed, and n1 no longer lists the standby. Without the
// veto, a broken link would cause a failover before the fault.
Prelude draw_cut_off_standby(Dice& dice, bool has_setup) {
  const std::string load = load_rows(50000);
  if (has_setup && !dice.one_in(3)) {
    return {
        "n2 has had no link to n1 for a minute", {"cut n1 n2", load, pause_of(60)}, {"heal n1 n2"}};
  }
  return {"n2 has just been cut off for a minute", {"cut n2", load, pause_of(60), "heal n2"}};
}

// For a host's shell: waits until the command succeeds.
std::string await_success(const std::string& command) {
  return "until " + command + "; do ((SECONDS < 60)) || exit 1; sleep 0.05; done";
}

Rejoin_Moment before_registration() {
  const auto await_row = [](const std::string& view, const std::string& condition) {
    return "postgres@@C$ " + await_success("psql -XAtc \"SELECT 1 FROM " + view + " WHERE " +
                                           condition + "\" | grep -q 1");
  };
  // The lock on n1's row stands for the time that a busy cluster needs to catch up.
  return {
      "streams but is not registered yet",
      {await_row("pg_stat_replication", "application_name = 'n1' AND state = 'streaming'"),
       pause_of(2)},
      {"postgres@@C$ PGAPPNAME=holder setsid psql -Xd repmgr -c \"SELECT FROM repmgr.nodes WHERE "
       "node_name = 'n1' FOR UPDATE; SELECT pg_sleep(90)\" >/dev/null 2>&1 &",
       await_row("pg_stat_activity", "application_name = 'holder' AND wait_event = 'PgSleep'")},
      {"sh timeout 5 lab/lab psql @C -c \"SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
       "WHERE application_name = 'holder'\" || true"}};
}

Rejoin_Moment draw_rejoin_moment(Dice& dice) {
  return dice.one_of<Rejoin_Moment>(
      {{"has just begun to rejoin", {"sleep 0.5"}},
       {"is about to start as a standby",
        {"root@n1# " + await_success("test -e $files/data/standby.signal")}},
       {"has just rejoined", {}}});
}

// `is_away`: n1 does not come back by itself.
Second_Event draw_return(Dice& dice, bool is_away) {
  if (is_away && dice.one_in(2)) return {"n1 returns", {await_comeback}};
  const int seconds = dice.one_of({1, 10});
  const std::string await_server =
      "postgres@n1$ for i in $(seq 50); do pg_isready -q && break; sleep 0.2; done";
  const std::string later = std::to_string(seconds) + " s after its return, n1 ";
  return dice.one_of<Second_Event>(
      {{later + "crashes", {await_comeback, await_server, pause_of(seconds), "kill n1"}},
       {later + "is stopped" + lasting(4),
        {await_comeback, await_server, pause_of(seconds), "root@n1# " + control_server("stop"),
         pause_of(4), "root@n1# " + control_server("start")}}});
}

// Keeps a node out of the failover. It always ends, so that a quorum of the voters is left.
struct Obstacle {
  std::string name, begin, end;
  bool interrupts_replication = false;
};

Obstacle draw_obstacle(Dice& dice, const std::string& node) {
  // A witness has no such process, and neither has a standby that is already promoted.
  const std::string signal_replay =
      "root@" + node + "# " + find_process("startup") + " | xargs -r kill ";
  return dice.one_of<Obstacle>(
      {{node + " is without power", "poweroff " + node, "boot " + node, true},
       {node + " is cut off", "cut " + node, "heal " + node, true},
       {"@C and @V lose their link", "cut @C @V", "heal @C @V"},
       {node + " does not replay", signal_replay + "-STOP", signal_replay + "-CONT"}});
}

Second_Event draw_delay(Dice& dice) {
  const Obstacle obstacle = draw_obstacle(dice, dice.one_of({"@C", "@V"}));
  const int seconds = dice.one_of({2, 12});
  return {obstacle.name + lasting(seconds),
          {obstacle.begin, pause_of(seconds), obstacle.end},
          obstacle.interrupts_replication};
}

// The longer time lets n1 serve beyond the seconds that a change of primary may lose.
Second_Event draw_race(Dice& dice) {
  const Obstacle obstacle = draw_obstacle(dice, dice.one_of({"@C", "@C", "@V"}));
  const int seconds = dice.one_of({2, 14, 14});
  return {obstacle.name + " until " + std::to_string(seconds) + " s after n1 returns",
          {obstacle.begin, await_comeback, pause_of(seconds), obstacle.end},
          obstacle.interrupts_replication};
}

Second_Event draw_service_restart(Dice& dice) {
  const std::string node = dice.one_of({"@C", "@V"}), there = "root@" + node + "# ";
  return dice.one_of<Second_Event>(
      {{"PostgreSQL restarts on " + node, {there + control_server("restart")}, true},
       // It cannot start while its upstream is down.
       {"repmgrd restarts on " + node, {there + "systemctl restart repmgrd || true"}},
       {"primgr crashes on " + node, {there + "systemctl kill --signal=KILL primgr"}}});
}

Second_Event draw_second_event(Dice& dice, bool is_away) {
  const std::size_t kind = dice.below(is_away ? 10 : 7);
  if (kind < 3) return draw_return(dice, is_away);
  if (kind < 5) return draw_service_restart(dice);
  return kind < 7 ? draw_delay(dice) : draw_race(dice);
}

// n1 is neither healthy nor dead, and most rounds should see what becomes of that.
Second_Event draw_event_beside_lasting_fault(Dice& dice) {
  if (dice.one_in(3)) return draw_second_event(dice, true);
  return dice.one_in(2) ? draw_service_restart(dice) : draw_delay(dice);
}

// Clients have committed on n1 since the standbys lost it. None of these events may end the veto,
// which has stood for longer than a restart may take.
Second_Event draw_event_on_primary_in_use(Dice& dice) {
  const std::string stand = pause_of(15), later = "15 s later, ";
  const std::string fill_connections =
      "postgres@n1$ for i in $(seq 100); do psql -Xc 'SELECT pg_sleep(15)' >/dev/null 2>&1 & done; "
      "wait";
  return dice.one_of<Second_Event>(
      {{later + "max_connections is used up on n1" + lasting(15), {stand, fill_connections}},
       {later + "the postmaster of n1 hangs" + lasting(25),
        {stand, signal_postmaster("STOP"), pause_of(25), signal_postmaster("CONT")}},
       {later + "n1 is stopped" + lasting(4),
        {stand, "stop n1", pause_of(4), "root@n1# " + control_server("start")}}});
}

Second_Event draw_event_in_rejoin(Dice& dice) {
  const std::size_t kind = dice.below(7);
  if (kind == 0) return draw_service_restart(dice);
  if (kind == 1) return draw_delay(dice);
  if (kind == 2)
    return {"n1 is without power" + lasting(2), {"poweroff n1", pause_of(2), "boot n1"}};
  return dice.one_of<Second_Event>(
      {{.name = "@C crashes", .actions = {"kill @C"}},
       {.name = "@C loses power", .actions = {"poweroff @C"}, .end = {"boot @C"}},
       {.name = "@C is cut off", .actions = {"cut @C"}, .end = {"heal @C"}}});
}

enum class Kind {
  failure,
  restart,
  interruption,
  link,
  listen_address,
  firewall,
  postmaster,
  shutdown,
  disk,
  cut_off_standby,
  backlog,
  refused_replication,
  rejoin,
  registration
};

// The seeds take the kinds in turn, so that a short campaign leaves none to chance.
constexpr Kind kinds[] = {Kind::failure,
                          Kind::listen_address,
                          Kind::restart,
                          Kind::firewall,
                          Kind::failure,
                          Kind::postmaster,
                          Kind::link,
                          Kind::registration,
                          Kind::backlog,
                          Kind::shutdown,
                          Kind::restart,
                          Kind::cut_off_standby,
                          Kind::refused_replication,
                          Kind::disk,
                          Kind::interruption,
                          Kind::rejoin};

First_Fault draw_first_fault(Dice& dice, Kind kind, bool has_setup) {
  switch (kind) {
    case Kind::failure:
      return draw_failure(dice);
    case Kind::restart:
      return draw_restart(dice, has_setup);
    case Kind::interruption:
      return draw_interruption(dice);
    case Kind::link:
      return broken_link();
    case Kind::listen_address:
      return wrong_listen_address();
    case Kind::firewall:
      return draw_firewall(dice, has_setup);
    case Kind::postmaster:
      return draw_closed_server(dice, has_setup, hung_postmaster());
    case Kind::shutdown:
      return draw_closed_server(dice, has_setup, smart_shutdown());
    case Kind::disk:
      return hanging_disk();
    case Kind::cut_off_standby:
      return dice.one_in(4) ? draw_restart(dice, has_setup) : draw_failure(dice);
    case Kind::backlog:
      return draw_restart_with_backlog(dice);
    case Kind::refused_replication:
      return draw_restart_that_admits_replication(dice);
    case Kind::rejoin:
    case Kind::registration:
      break;
  }
  return {"n1 crashes", {"kill n1"}, Failover_Step::follows};
}

}  // namespace

Round draw_round(unsigned seed) {
  Dice dice(seed);
  const Layout three = {"three nodes", "--nodes 3", true};
  const Layout witness = {"a witness", "--nodes 2 --witness --names n1,n2,w", false};
  const Layout layout =
      dice.one_of({three, three, witness, witness, {"five nodes", "--nodes 5", true}});
  Round round;
  round.setup = draw_setup(dice, layout);
  const Kind kind = kinds[seed % std::size(kinds)];
  // These need the veto, and commits that do not wait for a standby.
  if (kind == Kind::backlog || kind == Kind::refused_replication) {
    round.setup = dice.one_in(3) ? "--outage 15s --max-loss 1MB" : "--outage 15s";
    round.prelude = kind == Kind::backlog ? let_standbys_lag() : refuse_replication();
  }
  const bool has_setup = !round.setup.empty();
  if (kind == Kind::disk) round.prelude = move_data_to_own_disk();
  if (kind == Kind::cut_off_standby) round.prelude = draw_cut_off_standby(dice, has_setup);
  if (kind == Kind::rejoin) round.rejoin = draw_rejoin_moment(dice);
  if (kind == Kind::registration) round.rejoin = before_registration();
  round.fault = draw_first_fault(dice, kind, has_setup);
  round.step =
      static_cast<Failover_Step>(dice.below(static_cast<std::size_t>(round.fault.last_step) + 1));
  round.stall_seconds = dice.one_of({0, 3});
  const bool is_lasting = kind == Kind::listen_address || kind == Kind::firewall ||
                          kind == Kind::postmaster || kind == Kind::shutdown;
  round.event = round.rejoin ? draw_event_in_rejoin(dice)
                : is_lasting ? draw_event_beside_lasting_fault(dice)
                             : draw_second_event(dice, !round.fault.comeback.empty());
  // With --max-loss 0, no commit is acknowledged behind the firewall, so n1 may be replaced.
  if (round.fault.is_in_use && has_setup && round.setup.find("--max-loss 0") == std::string::npos &&
      !dice.one_in(4)) {
    round.event = draw_event_on_primary_in_use(dice);
  }
  // Other events make n1 look like a lost host to the winner.
  if (round.fault.loses_nothing) round.event = draw_service_restart(dice);

  round.timing = draw_timing(seed);
  round.scene.name = "seed " + std::to_string(seed);
  round.scene.description = layout.name +
                            (has_setup ? ", --setup " + round.setup : ", without --setup") +
                            ", the " + round.timing + " timing";
  // Small segments and buffers make a host cheap to copy and to start.
  round.scene.up = "--hosts debian --wal-segsize 1 --postgres-set 'shared_buffers = 16MB' " +
                   std::string(layout.up) + " --timing " + round.timing;
  round.scene.level = has_setup ? robot::Level::managed : robot::Level::health_check;
  round.scene.ends_when_healthy = true;
  return round;
}

}  // namespace second_events
