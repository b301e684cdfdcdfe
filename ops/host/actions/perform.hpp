// The parts of apply_action() that have files of their own. Each throws std::runtime_error.

#pragma once

#include <string>

#include "ops/host/actions/action.hpp"
#include "ops/host/inspection/host.hpp"

namespace primgr::ops {

// ---- apply.cpp
void perform(const User& user, const Run_Program& run);

// ---- start_stop.cpp
void perform(const Host& host, const Stop_Server& stop);
void perform(const Host& host, const Start_Server& start);
void perform(const Host& host, const Remove_Pid_File& remove);

// ---- streaming.cpp
void perform(const Host& host, const Wait_For_Streaming& wait);
std::string describe_replay(const Host& host);

// ---- partial_record.cpp
void perform(const Host& host, const Skip_Partial_Record& skip);

// ---- abandoned_timeline.cpp
void perform(const Host& host, const Hide_Timeline& hide);
void perform(const Host& host, const Resume_Restore_Command& resume);

// ---- auto_conf.cpp
void perform(const Host& host, const Rewrite_Auto_Conf& rewrite);
void perform(const Host& host, const Edit_Primary_Conninfo& edit);
void perform(const Host& host, const Fit_Standby_Settings& fit);

// ---- replay_conflict.cpp
void perform(const Host& host, const End_Replay_Conflicts& end);

// ---- diverged_wal.cpp
void perform(const Host& host, const Record_Diverged_Wal& record);

// ---- archiving.cpp
void perform(const Host& host, const Archive_Wal& archive);
void perform(const Host& host, const Archive_Kept_Wal& archive);

// ---- replace_data.cpp
void perform(const Host& host, const Recover_Server& recover);
void perform(const Host& host, const Rewind_Data& rewind);
void perform(const Host& host, const Restore_Own_Files& restore);
void perform(const Host& host, const Adopt_Repmgrd_Pause& adopt);
void perform(const Host& host, const Move_Kept_Wal& move);
void perform(const Host& host, const Delete_Old_Data& deletion);
void perform(const Host& host, const Take_Base_Backup& backup);
void perform(const Host& host, const Install_Copy& install);
std::string describe_copied(const Host& host, const Data_Areas& areas);

}  // namespace primgr::ops
