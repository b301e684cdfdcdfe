// The operations that rewind or replace the data of a stopped server.

#include "base/text.hpp"
#include "ops/host/perform.hpp"
#include "ops/host/plan_error.hpp"
#include "ops/host/server.hpp"

namespace primgr::ops {

namespace {

void with_work_directory(const Host& host, const std::function<void(const Work_Directory&)>& work) {
  const auto call = [&] { work(Work_Directory(host.postgres.data_directory)); };
  do_as(host.postgres.owner, call, tree_limit);
}

}  // namespace

void perform(const Host& host, const Recover_Server& recover) {
  const auto control = read_control_data(host);
  if (control && control->shutdown == Control_Data::Shutdown::clean) return;
  const Program_Result result = run_program(host.postgres.owner, recover.command, {}, 24h);
  if (result.succeeded()) return;
  fall_back_to(Repair::clone, "Crash recovery failed (" + result.error + ").",
               last_lines(result.output));
}

void perform(const Host& host, const Rewind_Data& rewind) {
  with_work_directory(host, [&](const Work_Directory& work) {
    work.save_own_files();
    work.begin_rewind();
  });
  const Program_Result result = run_program(host.postgres.owner, rewind.run.arguments,
                                            rewind.run.environment, rewind.run.limit);
  // Whatever the outcome, this server must not come up as a primary again.
  with_work_directory(host, [&](const Work_Directory& work) {
    write_standby_signal(host.postgres.data_directory);
    if (result.succeeded()) work.end_rewind();
  });
  if (result.succeeded()) return;
  fall_back_to(Repair::clone, "pg_rewind failed (" + result.error + ").",
               last_lines(result.output));
}

void perform(const Host& host, const Restore_Own_Files& /*restore*/) {
  with_work_directory(host, [&](const Work_Directory& work) {
    write_standby_signal(host.postgres.data_directory);
    work.restore_own_files(host.postgres.data_directory);
    work.remove();
  });
}

void perform(const Host& host, const Delete_Old_Data& deletion) {
  if (find_postmaster(host) != 0) throw Plan_Error("PostgreSQL has been started meanwhile.");
  with_work_directory(host, [&](const Work_Directory& work) {
    work.save_own_files();
    delete_old_data(deletion.areas);
  });
}

void perform(const Host& host, const Take_Base_Backup& backup) {
  const User& owner = host.postgres.owner;
  do_as(
      owner, [&] { prepare_staging(backup.areas); }, tree_limit);
  try {
    perform(owner, backup.run);
  } catch (const Plan_Error&) {
    do_as(
        owner, [&] { remove_staging(backup.areas); }, tree_limit);
    throw;
  }
}

void perform(const Host& host, const Install_Copy& install) {
  if (find_postmaster(host) != 0) throw Plan_Error("PostgreSQL was started during the copy.");
  with_work_directory(host, [&](const Work_Directory& work) {
    work.save_own_files();
    work.restore_own_files(install.areas.front().staging());
    write_standby_signal(install.areas.front().staging());
    install_copy(install.areas, host.stamp);
    work.remove();
  });
}

std::string describe_copied(const Host& host, const Data_Areas& areas) {
  const auto measure = [&] {
    double copied = 0;
    double needed = 0;
    for (const Data_Area& area : areas) {
      copied += static_cast<double>(size_of_tree(area.staging()));
      needed += static_cast<double>(area.needed);
    }
    return Strings{describe_size(copied) + " of about " + describe_size(needed)};
  };
  return call_as(host.postgres.owner, measure, tree_limit).at(0);
}

}  // namespace primgr::ops
