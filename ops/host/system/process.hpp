// Runs a function or a program as another user. It runs in a child process that has given up root's
// privileges, has a time limit, and has no access to the terminal. No shell is involved.
//
// Call these functions only while no other thread is working, because they fork.

#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/time.hpp"
#include "ops/host/system/user.hpp"

namespace primgr::ops {

using Strings = std::vector<std::string>;

// Variables in addition to HOME, USER, LOGNAME and PATH. A child process inherits no others.
using Environment = std::map<std::string, std::string>;

// The time limit for reading a file or asking a local service.
constexpr Time inspection_limit = 10s;

// A function for a child process. What it changes in memory is lost; only its result comes back.
struct Call {
  User user;
  std::function<Strings()> function;
  Environment environment = {};
};

struct Call_Result {
  Strings values;
  std::string error;  // the exception that it threw, or why it did not finish; empty: it succeeded
  bool is_input_error = false;
};

// Runs the calls in parallel. Each has `limit` to finish.
std::vector<Call_Result> call_all(const std::vector<Call>& calls, Time limit = inspection_limit);

// Runs one call. Throws its Input_Error, and std::runtime_error for any other failure.
Strings call_as(const User& user, const std::function<Strings()>& function,
                Time limit = inspection_limit);

// The same for a function without a result.
void do_as(const User& user, const std::function<void()>& function, Time limit = inspection_limit);

// Runs the call while this process does `work`, and at most that long. Its result is ignored.
void run_beside(const Call& call, const std::function<void()>& work);

struct Program_Result {
  std::string error;   // how it failed: "exit status 1"; empty: it exited with status 0
  std::string output;  // the end of standard output and standard error
  bool has_timed_out = false;

  bool succeeded() const { return error.empty(); }
};

// Runs a program, which is looked for with find_program(), and waits for it.
Program_Result run_program(const User& user, const Strings& arguments,
                           const Environment& environment = {}, Time limit = inspection_limit);

// The same for a program whose work depends on the size of the database. It is ended when it has
// read and written nothing for that long.
Program_Result run_while_working(const User& user, const Strings& arguments,
                                 const Environment& environment, Time patience);

// run_program() as the user of this process.
Program_Result ask_system(const Strings& arguments);

// The PATH of this process, followed by the system's directories, which sudo and su may leave out.
std::string search_path();

// The path of an executable file; empty: there is none. A name with a slash is not searched for. If
// the program is `for_root`, it counts only if nobody but root can replace it.
std::string find_program(const std::string& name, bool for_root,
                         const std::string& directories = search_path());

// Call this in a child process, with the ID that its parent had before the fork. The child is
// killed when the parent ends, or at once if that has happened already. A change of user cancels
// it.
void end_with_parent(int parent);

// Polls until the condition holds. Returns whether it did within the limit.
bool holds_within(Time limit, const std::function<bool()>& condition);

// A process of this host.
struct Process_Info {
  uid_t uid = 0;
  std::string name;  // as in ps(1)
  Time age{};
  int parent = 0;
};

// None: it has ended, or this user cannot see it.
std::optional<Process_Info> inspect_process(int pid);

// The same for a process ID that `user` has chosen, in a file or in the database. None also if the
// process is another user's.
std::optional<Process_Info> inspect_process_of(const User& user, int pid);

// The processes whose name, as in ps(1), begins with `name`: all, or those of one user.
std::vector<int> find_processes(std::string_view name);
std::vector<int> find_processes_of(const User& user, std::string_view name);

// Whether the process ID in a postmaster.pid of `owner` is that of a PostgreSQL server.
bool is_postmaster(const User& owner, int pid);

}  // namespace primgr::ops
