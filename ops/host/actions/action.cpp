#include "ops/host/actions/action.hpp"

#include <stdexcept>

#include "base/text.hpp"
#include "config/loss_limit.hpp"
#include "ops/host/actions/auto_conf.hpp"
#include "ops/host/server_files/pg_hba.hpp"
#include "ops/host/system/shell_words.hpp"
#include "ops/host/system/units.hpp"

namespace primgr::ops {

namespace {

void require_safe(bool is_safe, const std::string& name) {
  if (is_safe) return;
  throw std::runtime_error("the name \"" + name + "\" is not safe for systemd and sudo");
}

std::string print_sudo_rule(const Allow_Unit_Control& allow) {
  require_safe(is_safe_user_name(allow.user), allow.user);
  require_safe(is_safe_path(allow.systemctl), allow.systemctl);
  require_safe(is_safe_unit_name(allow.unit), allow.unit);
  Strings commands;
  for (const char* verb : {"start", "stop", "restart", "reload"}) {
    commands.push_back(allow.systemctl + " " + verb + " " + allow.unit);
  }
  return allow.user + " ALL = NOPASSWD: " + joined(commands);
}

// The operator's own part is any program, and any of its arguments may be a secret. So only its
// name, paths and repmgr's placeholders are shown.
std::string shown_validation(const std::string& command) {
  const std::string own = read_validation_command(command).operators_own;
  Strings shown;
  for (const std::string& word : split(own, ' ')) {
    const bool is_harmless = word.starts_with('/') || word.starts_with('%') || shown.empty();
    shown.push_back(word.empty() || (is_harmless && is_word(word, "/%._-")) ? word : secret_mask);
  }
  return command.substr(0, command.rfind(own)) + joined(shown, " ");
}

// A connection string with a secret is printed anew, with stars in place of the secret. Any other
// value may contain a command of the operator's.
std::string shown_value(const std::string& key, const std::string& value) {
  if (key == validation_key) return shown_validation(value);
  if (key != "conninfo") return mask_secrets(value);
  return print_conninfo(value) != print_conninfo(value, true) ? print_conninfo(value) : value;
}

Operation_Summary describe(const Set_Keys& set) {
  Operation_Summary summary{"set-keys", set.path};
  for (const auto& [key, value] : set.settings) {
    summary.lines.push_back(print_setting(set.syntax, key, shown_value(key, value)));
  }
  return summary;
}

Operation_Summary describe(const Remove_Key& remove) {
  return {"remove-key", remove.path, {remove.key}};
}

Operation_Summary describe(const Add_Peer_Rule& add) {
  return {"add-hba-rule", add.path, {print_peer_rule(add.database, add.role)}};
}

Operation_Summary describe(const Remove_Peer_Rule& remove) {
  return {"remove-hba-rule", remove.path, {print_peer_rule(remove.database, remove.role)}};
}

Operation_Summary describe(const Allow_Unit_Control& allow) {
  return {"add-sudo-rule", allow.path, {print_sudo_rule(allow)}};
}

Operation_Summary describe(const Append_Line& append) {
  return {"append-line", append.path, {append.line}};
}

Operation_Summary describe(const Write_File& write) {
  Strings lines = split(write.contents, '\n');
  if (lines.back().empty()) lines.pop_back();
  return {"write-file", write.path, lines};
}

Operation_Summary describe(const Install_Program& install) {
  return {"install-program",
          install.path,
          {},
          quote_command({"install", "-m", "755", install.source, install.path})};
}

Operation_Summary describe(const Make_Link& link) {
  return {"make-link", link.path, {}, quote_command({"ln", "-sfn", link.target, link.path})};
}

Operation_Summary describe(const Remove_Path& remove) {
  return {"remove-path", remove.path, {}, quote_command({"rm", "-r", remove.path})};
}

// Without empty lines and comments.
Strings lines_of_sql(const std::string& sql) {
  Strings lines = split(sql, '\n');
  std::erase_if(lines, [](const std::string& line) {
    return trimmed(line).empty() || trimmed(line).starts_with("--");
  });
  return lines;
}

Operation_Summary describe(const Run_Sql& run) {
  return {"run-sql", {}, lines_of_sql(run.query.sql)};
}

Operation_Summary describe(const Copy_Value& copy) {
  return {"copy-value", {}, lines_of_sql(copy.from.sql + "\n" + copy.to.sql)};
}

Operation_Summary describe(const Alter_System& alter) {
  return {"alter-system",
          auto_conf_path(alter.data_directory),
          {print_setting(Syntax::repmgr, alter.name, shown_value(alter.name, alter.value))}};
}

Operation_Summary describe(const Wait_For_Sql& /*wait*/) {
  return {"wait"};
}

Operation_Summary describe(const Control_Unit& control) {
  if (!control.unit.empty()) require_safe(is_safe_unit_name(control.unit), control.unit);
  const std::string unit = control.unit.empty() ? "" : " " + control.unit;
  return {"control-unit", {}, {}, "systemctl " + quote_command(control.verb) + unit};
}

Operation_Summary describe(const Run_Program& run) {
  return {"run-program", {}, {}, quote_command(run.arguments)};
}

Operation_Summary describe(const End_Process& end) {
  return {"end-process", {}, {}, "kill " + std::to_string(end.pid)};
}

Operation_Summary describe(const Reload_Process& reload) {
  return {"reload-process", {}, {}, "kill -HUP " + std::to_string(reload.pid)};
}

Operation_Summary describe(const Wait_For_Repmgrd& /*wait*/) {
  return {"wait"};
}

Operation_Summary describe(const One_Of<Start_Server, Recover_Server> auto& run) {
  return describe(Run_Program{run.command});
}

Operation_Summary describe(
    const One_Of<Rewind_Data, Take_Base_Backup, Rewrite_Auto_Conf> auto& step) {
  return describe(step.run);
}

Operation_Summary describe(const Remove_Pid_File& remove) {
  return describe(Run_Program{{"rm", remove.path}});
}

Operation_Summary describe(
    const One_Of<Stop_Server, Wait_For_Streaming, End_Replay_Conflicts, Restore_Own_Files,
                 Delete_Old_Data, Install_Copy, Archive_Wal, Edit_Primary_Conninfo,
                 Record_Diverged_Wal, Archive_Kept_Wal, Fit_Standby_Settings, Skip_Partial_Record,
                 Unshare_Kept_Wal, Hide_Timeline, Resume_Restore_Command, Move_Kept_Wal,
                 Adopt_Repmgrd_Pause, Command_Haproxy> auto& /*procedure*/) {
  return {"procedure"};
}

}  // namespace

Operation_Summary summarize(const Operation& operation) {
  return std::visit([](const auto& typed) { return describe(typed); }, operation);
}

Edit edit_of(const Operation& operation) {
  if (const auto* set = std::get_if<Set_Keys>(&operation)) {
    return [set = *set](std::string text) {
      for (const auto& [key, value] : set.settings) {
        text = with_setting(text, set.syntax, key, value);
      }
      return text;
    };
  }
  if (const auto* remove = std::get_if<Remove_Key>(&operation)) {
    return [remove = *remove](const std::string& text) {
      return without_setting(text, remove.syntax, remove.key);
    };
  }
  if (const auto* write = std::get_if<Write_File>(&operation)) {
    return [contents = write->contents](const std::string& /*text*/) { return contents; };
  }
  const auto edit_line = std::holds_alternative<Add_Peer_Rule>(operation)        ? with_first_line
                         : std::holds_alternative<Remove_Peer_Rule>(operation)   ? without_line
                         : std::holds_alternative<Allow_Unit_Control>(operation) ? with_line
                         : std::holds_alternative<Append_Line>(operation)        ? with_line
                                                                                 : nullptr;
  if (!edit_line) return {};
  return [edit_line, line = summarize(operation).lines.at(0)](const std::string& text) {
    return edit_line(text, line);
  };
}

bool is_needed(const Operation& operation, const File_State& file) {
  if (const auto* link = std::get_if<Make_Link>(&operation)) return file.link != link->target;
  if (std::holds_alternative<Remove_Path>(operation)) return file.exists;
  const Edit edit = edit_of(operation);
  if (!edit || (file.exists && !file.text)) return true;
  const std::string text = file.text.value_or("");
  return edit(text) != text;
}

}  // namespace primgr::ops
