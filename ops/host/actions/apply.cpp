#include "ops/host/actions/apply.hpp"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <stdexcept>

#include "base/file.hpp"
#include "base/format.hpp"
#include "base/text.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/logins.hpp"
#include "ops/host/inspection/logs.hpp"
#include "ops/host/system/plan_error.hpp"
#include "ops/host/system/units.hpp"

namespace primgr::ops {

namespace {

// Stopping PostgreSQL includes a checkpoint.
constexpr Time unit_limit = 1h;

constexpr std::pair<Follow_Up, const char*> follow_up_names[] = {
    {Follow_Up::reload_systemd, "units"},
    {Follow_Up::reload_postgres, "rules"},
    {Follow_Up::restart_primgr, "primgr"},
    {Follow_Up::restart_repmgrd, "repmgrd"},
    {Follow_Up::restart_haproxy, "haproxy"}};

void perform(const User& user, const One_Of<Set_Keys, Remove_Key, Add_Peer_Rule, Remove_Peer_Rule,
                                            Append_Line, Write_File> auto& edit) {
  replace_file(user, edit.path, edit_of(edit));
}

// An error in a file of sudoers would lock every administrator out, so visudo checks a copy first.
// sudo ignores a file whose name contains a dot.
void perform(const User& user, const Allow_Unit_Control& allow) {
  const std::string copy = allow.path + ".primgr-check";
  constexpr mode_t mode = 0440;
  const auto edit_and_check = [&](const std::string& text) {
    std::string edited = edit_of(allow)(text);
    replace_file(user, copy, edit_of(Write_File{copy, edited}), mode);
    const Program_Result check = run_program(user, {"visudo", "-c", "-f", copy});
    unlink(copy.c_str());
    if (check.succeeded()) return edited;
    throw std::runtime_error(formatted("visudo refuses the new {}: {}: {}", allow.path, check.error,
                                       one_line(check.output)));
  };
  replace_file(user, allow.path, edit_and_check, mode);
}

void perform(const User& /*root*/, const Install_Program& install) {
  install_program("/proc/self/exe", install.path);
}

void perform(const User& user, const Make_Link& link) {
  do_as(user, [&] {
    const std::string temporary = link.path + ".primgr-new";
    std::filesystem::remove(temporary);
    std::filesystem::create_symlink(link.target, temporary);
    std::filesystem::rename(temporary, link.path);
  });
}

void perform(const User& /*root*/, const Remove_Path& remove) {
  remove_path(remove.path);
  // This fails while the unit has another drop-in.
  const std::filesystem::path directory = std::filesystem::path(remove.path).parent_path();
  if (directory.string().ends_with(".service.d")) rmdir(directory.c_str());
}

void perform(const User& user, const Unshare_Kept_Wal& unshare) {
  do_as(
      user, [&] { unshare_kept_wal(unshare.directory); }, tree_limit);
}

// An earlier action of the plan may have started this host's server.
Query with_present_login(const Host& host, Query query) {
  if (query.login.is_provisional) query.login = local_login(host);
  return query;
}

void perform(const Host& host, const Run_Sql& run) {
  Query query = with_present_login(host, run.query);
  query.only_defines = !run.script.empty();
  run_query(query, run.limit);
}

void perform(const Host& host, const Copy_Value& copy) {
  Query to = with_present_login(host, copy.to);
  to.parameters = {run_query(with_present_login(host, copy.from), statement_limit).at(0).at(0)};
  if (copy.is_secret) {
    to.login.conninfo["options"] +=
        " -c log_parameter_max_length=0 -c log_parameter_max_length_on_error=0";
  }
  run_query(to, statement_limit);
}

void perform(const User& /*of the login*/, const Alter_System& alter) {
  const Rows statement = run_query({alter.superuser,
                                    "SELECT format('ALTER SYSTEM SET %I = %L', $1::text, $2::text)",
                                    {alter.name, alter.value}});
  run_query({alter.superuser, statement.at(0).at(0)}, statement_limit);
}

void perform(const User& /*of the login*/, const Wait_For_Sql& wait) {
  const auto is_true = [&] { return run_queries({wait.query}).front().rows == Rows{{"t"}}; };
  if (!holds_within(wait.limit, is_true)) throw std::runtime_error(wait.failure);
}

void perform(const User& user, const Control_Unit& control) {
  Strings arguments = {"systemctl"};
  arguments.append_range(control.verb);
  if (!control.unit.empty()) arguments.push_back(full_unit_name(control.unit));
  const Run_Program run{arguments, {}, unit_limit};
  ops::perform(user, run);
  Strings taken_back;
  for (const auto& [unit, path, former_text] : control.changes) {
    if (!inspect_unit(unit).is_invalid) continue;
    if (former_text) {
      perform(user, Write_File{path, *former_text});
    } else {
      remove_path(path);
    }
    taken_back.push_back(path);
  }
  if (taken_back.empty()) return;
  ops::perform(user, run);
  throw Plan_Error("systemd does not load the unit with the new " + listed(taken_back) +
                   ", so that change was taken back. `journalctl -b _PID=1` names the setting.");
}

// A process that has ended needs no signal. `verb` is for the message.
void send_signal(const User& user, int pid, int signal, const std::string& verb) {
  do_as(user, [&] {
    if (pid > 1 && (kill(pid, signal) == 0 || errno == ESRCH)) return;
    throw std::runtime_error(formatted("the user {} cannot {} process {}", user.name, verb, pid));
  });
}

void perform(const User& user, const End_Process& end) {
  for (const int signal : {SIGTERM, SIGKILL}) {
    send_signal(user, end.pid, signal, "end");
    if (holds_within(end.patience, [&] { return !inspect_process(end.pid); })) return;
  }
  throw std::runtime_error("process " + std::to_string(end.pid) + " does not end");
}

void perform(const User& user, const Reload_Process& reload) {
  send_signal(user, reload.pid, SIGHUP, "reload");
}

void perform(const User& /*root*/, const Command_Haproxy& send) {
  // HAProxy deletes a server only when its sessions have finished closing.
  std::optional<std::string> answer;
  holds_within(5s, [&] {
    answer = ask_haproxy(send.socket, send.commands);
    return !answer || !send.commands.back().starts_with("del server") ||
           !answer->contains("still has connections");
  });
  if (!answer) throw std::runtime_error("HAProxy does not answer at " + send.socket.path);
  if (answer->contains(send.expected)) return;
  throw std::runtime_error("HAProxy answers: " + answer->substr(0, answer->find('\n')));
}

void perform(const Host& host, const Wait_For_Repmgrd& /*wait*/) {
  const auto is_running = [&] {
    return host.try_query({local_login(host), "SELECT repmgr.repmgrd_is_running()"}).rows ==
           Rows{{"t"}};
  };
  if (holds_within(20s, is_running)) return;
  fail_with_log("repmgrd does not start; the end of its log says why.", repmgrd_log(host));
}

}  // namespace

void perform(const User& user, const Run_Program& run) {
  const Program_Result result = run_program(user, run.arguments, run.environment, run.limit);
  if (result.succeeded()) return;
  if (!run.failure.empty()) {
    fail_with_log(run.failure + " (" + result.error + ").", last_lines(result.output));
  }
  constexpr std::size_t most_shown = 1000;
  std::string output = one_line(without_passwords(result.output));
  if (output.size() > most_shown) output.replace(0, output.size() - most_shown, "...");
  throw std::runtime_error(run.arguments.at(0) + ": " + result.error +
                           (output.empty() ? "" : ": " + output));
}

Follow_Up_Log::Follow_Up_Log(std::string instance, std::string directory)
    : instance_(std::move(instance)), directory_(std::move(directory)) {}

std::string Follow_Up_Log::path_of(Follow_Up follow_up) const {
  const auto* entry =
      std::ranges::find(follow_up_names, follow_up, &std::pair<Follow_Up, const char*>::first);
  return directory_ + "/" + entry->second + (instance_.empty() ? "" : "@" + instance_);
}

Follow_Ups Follow_Up_Log::pending() const {
  Follow_Ups found;
  for (const auto& [follow_up, name] : follow_up_names) {
    if (access(path_of(follow_up).c_str(), F_OK) == 0) found.insert(follow_up);
  }
  return found;
}

void Follow_Up_Log::record(Follow_Up follow_up) const {
  const std::string path = path_of(follow_up);
  if (open_in(directory_, path, O_WRONLY | O_CREAT | O_NOFOLLOW)) return;
  throw std::runtime_error("cannot write " + path + ": " + std::strerror(errno));
}

void Follow_Up_Log::complete(Follow_Up follow_up) const {
  std::filesystem::remove(path_of(follow_up));
}

void apply_action(const Action& action, const Host& host, const Follow_Up_Log& log) {
  summarize(action.operation);  // refuses names that are not safe
  for (const Follow_Up follow_up : action.needs) log.record(follow_up);
  const auto perform_typed = [&](const auto& operation) {
    if constexpr (requires { perform(host, operation); }) {
      perform(host, operation);
    } else {
      perform(action.user, operation);
    }
  };
  std::visit(perform_typed, action.operation);
  if (action.completes) log.complete(*action.completes);
}

std::string describe_progress(const Action& action, const Host& host) {
  if (std::holds_alternative<Wait_For_Streaming>(action.operation)) return describe_replay(host);
  const auto* backup = std::get_if<Take_Base_Backup>(&action.operation);
  return backup ? describe_copied(host, backup->areas) : "";
}

}  // namespace primgr::ops
