#include "tests/lab/second_events_draw.hpp"

#include <initializer_list>
#include <random>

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

// The edits that the manual asks of an operator who does not run --setup.
std::string settings_by_hand() {
  return std::string(" --no-setup --postgres-set 'wal_keep_size = 1GB'") +
         " --repmgr-set \"conninfo = 'host=%n user=repmgr dbname=repmgr connect_timeout=2"
         " keepalives_idle=1 keepalives_interval=1 tcp_user_timeout=3000'\""
         " --repmgr-set \"log_file = '" +
         Failover_Watch::repmgrd_log + "'\"";
}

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

First_Fault draw_first_fault(Dice& dice, bool has_setup) {
  const std::size_t kind = dice.below(8);
  if (kind < 2) return draw_restart(dice, has_setup);
  if (kind == 2) return draw_interruption(dice);
  return kind == 3 ? broken_link() : draw_failure(dice);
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
};

Obstacle draw_obstacle(Dice& dice, const std::string& node) {
  // A witness has no such process, and neither has a standby that is already promoted.
  const std::string signal_replay =
      "root@" + node + "# " + find_process("startup") + " | xargs -r kill ";
  return dice.one_of<Obstacle>(
      {{node + " is without power", "poweroff " + node, "boot " + node},
       {node + " is cut off", "cut " + node, "heal " + node},
       {"@C and @V lose their link", "cut @C @V", "heal @C @V"},
       {node + " does not replay", signal_replay + "-STOP", signal_replay + "-CONT"}});
}

Second_Event draw_delay(Dice& dice) {
  const Obstacle obstacle = draw_obstacle(dice, dice.one_of({"@C", "@V"}));
  const int seconds = dice.one_of({2, 12});
  return {obstacle.name + lasting(seconds), {obstacle.begin, pause_of(seconds), obstacle.end}};
}

// The longer time lets n1 serve beyond the seconds that a change of primary may lose.
Second_Event draw_race(Dice& dice) {
  const Obstacle obstacle = draw_obstacle(dice, dice.one_of({"@C", "@C", "@V"}));
  const int seconds = dice.one_of({2, 14, 14});
  return {obstacle.name + " until " + std::to_string(seconds) + " s after n1 returns",
          {obstacle.begin, await_comeback, pause_of(seconds), obstacle.end}};
}

Second_Event draw_service_restart(Dice& dice) {
  const std::string node = dice.one_of({"@C", "@V"}), there = "root@" + node + "# ";
  return dice.one_of<Second_Event>(
      {{"PostgreSQL restarts on " + node, {there + control_server("restart")}},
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

}  // namespace

Round draw_round(unsigned seed) {
  Dice dice(seed);
  const Layout three = {"three nodes", "--nodes 3", true};
  const Layout witness = {"a witness", "--nodes 2 --witness --names n1,n2,w", false};
  const Layout layout =
      dice.one_of({three, three, witness, witness, {"five nodes", "--nodes 5", true}});
  Round round;
  round.setup = draw_setup(dice, layout);
  const bool has_setup = !round.setup.empty();
  round.fault = draw_first_fault(dice, has_setup);
  round.step =
      static_cast<Failover_Step>(dice.below(static_cast<std::size_t>(round.fault.last_step) + 1));
  round.stall_seconds = dice.one_of({0, 3});
  round.event = draw_second_event(dice, !round.fault.comeback.empty());

  round.scene.name = "seed " + std::to_string(seed);
  round.scene.description =
      layout.name + (has_setup ? ", --setup " + round.setup : ", without --setup");
  // Small segments and buffers make a host cheap to copy and to start.
  round.scene.up = "--hosts debian --wal-segsize 1 --postgres-set 'shared_buffers = 16MB' " +
                   (layout.up + (has_setup ? "" : settings_by_hand()));
  round.scene.ends_when_healthy = true;
  return round;
}

}  // namespace second_events
