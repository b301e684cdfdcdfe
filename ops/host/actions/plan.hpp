// The result of comparing a host with what it should be: the actions that close the gap, and what
// only the operator can do. Making a plan changes nothing.

#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cluster/guards/consent.hpp"
#include "ops/host/actions/action.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// A command for the operator to type.
struct Typed_Command {
  std::string user;
  std::string text;
  bool is_setup = false;  // it runs primgr --setup
};

// What remains to be done by hand, or on other nodes.
struct Task {
  std::string description;  // whole sentences
  Strings nodes = {};       // where; empty: on this host
  std::string file = {};    // the file that needs `lines`
  Strings lines = {};
  std::vector<Typed_Command> commands = {};
  std::string requirement = {};
  std::string unreachable = {};  // the node to whose address no connection could be made
  std::string subject = {};      // as in Rehearsal_Failure
  // What another program has printed. It may quote a secret, so unlike `description`, which is our
  // own, it never leaves this host.
  std::string output = {};

  // The task for this host's terminal, with the output at the end of its description, and a word
  // about the values that `lines` hide.
  Task with_output() const;
};

// Why something could not be checked.
struct Unchecked {
  std::string reason;
  std::string requirement = {};
  enum class Kind {
    hindered,
    expected,     // in a rehearsal, which has no root and leaves stopped nodes alone
    never_tried,  // it cannot be tried faithfully, or not without acting
  } kind = Kind::hindered;
  std::string output = {};  // as in Task

  Unchecked with_output() const;
};

class Plan {
 public:
  // `pending`: the follow-ups that an earlier run has left. `kept`: the paths, or the names without
  // a directory, of files that must not be changed. The host must outlive the plan.
  explicit Plan(const Host& host, Follow_Ups pending = {}, Strings kept = {});

  // Labels what is added from now on.
  void begin(const std::string& requirement) { requirement_ = requirement; }

  // Adds the action if it is needed. If its file is kept, or cannot be changed, the action becomes
  // a task. Returns whether its result will be there after the plan was applied.
  bool add(Action action);
  // The same task for other nodes extends the first one.
  void add(Task task);
  void add(Unchecked unchecked);
  // For --setup, which has no reason to mention them.
  void forget_never_tried();
  // Notes why the requirement does not apply to this node, so that nobody confirms it.
  void skip(std::string reason) { skip_reason_ = std::move(reason); }
  const std::string& skip_reason() const { return skip_reason_; }
  // Adds a remark that asks for nothing.
  void note(std::string text) { notes_.push_back(std::move(text)); }

  // Whether --keep names that file.
  bool is_kept(const std::string& path) const;
  // Whether an earlier action or run needs the follow-up, and no action completes it yet.
  bool is_due(Follow_Up follow_up) const { return due_.contains(follow_up); }
  // Add these follow-ups if they are due.
  void reload_systemd();
  void reload_postgres();
  // In place of a restart, for changes that repmgrd takes on SIGHUP, such as that of a command.
  // It is a restart all the same if repmgrd would not survive that signal.
  void reload_repmgrd();
  // Adds a start or restart of repmgrd, unless the plan has one. Without a unit, that is a task.
  void restart_repmgrd(bool has_unit);

  // Sets a parameter of the running server in postgresql.auto.conf. ALTER SYSTEM validates the
  // value, so the file is edited directly only where that is forbidden, as repmgr does.
  void set_server_setting(const std::string& description, const std::string& name,
                          const std::string& value, const Follow_Ups& needs = {});
  // Removes the lines that keep these parameters from having their defaults; see setting_files.hpp.
  void reset_server_settings(const Settings& defaults);

  // A key of repmgr.conf is set in the included file that sets it now, else in repmgr.conf itself.
  // Returns as add() does. Throws Input_Error if a value is too long for repmgr.
  bool set_repmgr_keys(const std::string& description,
                       const std::vector<std::pair<std::string, std::string>>& settings);
  // The settings of repmgr.conf as they will be after the plan was applied.
  const std::map<std::string, std::string>& repmgr_settings() const { return repmgr_settings_; }

  const Host& host() const { return host_; }
  const std::vector<Action>& actions() const { return actions_; }
  const std::vector<Task>& tasks() const { return tasks_; }
  const std::vector<Unchecked>& unchecked() const { return unchecked_; }
  const Strings& notes() const { return notes_; }
  // Why an action that was needed is not in the plan; empty: all are.
  const std::string& omission() const { return omission_; }
  bool deserves_question() const { return stops_server || !warnings.empty() || loss != Loss::none; }

  Strings warnings;                   // what can be lost, or a risk that the operator may accept
  std::vector<Action> after_failure;  // tried if one of the actions fails
  // What the operator is told of a repair:
  std::string general_risk;  // the first warning, unless the planner knows better
  Strings checks;            // the preconditions that hold
  Loss loss = Loss::none;
  bool stops_server = false;
  std::string result;  // a sentence that is true once all actions are applied

 private:
  const Host& host_;
  Follow_Ups due_;
  const Strings kept_;
  std::string requirement_, omission_, skip_reason_;
  std::map<std::string, std::string> repmgr_settings_;
  std::vector<Action> actions_;
  std::vector<Unit_Change> unit_changes_;  // since the last reload of systemd
  std::vector<Task> tasks_;
  std::vector<Unchecked> unchecked_;
  Strings notes_;
};

// "reload repmgrd", or what the operator has to do instead.
std::string describe_repmgrd_reload(const Host& host);

// The psql command with which the server's owner runs a statement in repmgr's database. The
// owner of that database chooses its search_path, so name the schema of each function.
Typed_Command psql_command(const Host& host, const std::string& statement);

}  // namespace primgr::ops
