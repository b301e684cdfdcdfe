#include "daemon/state/state_directory.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <new>
#include <utility>

namespace primgr {

namespace {

constexpr const char* remedy = ": create the directory, and make the user of primgr its owner";

// Removes a note. One that cannot be removed is not used: it would be used again each second.
State_Directory::Read read_if_there(const std::string& path, bool is_note) try {
  if (access(path.c_str(), F_OK) != 0 && errno == ENOENT) return {};
  std::string contents = read_file(path);
  if (!is_note || unlink(path.c_str()) == 0) return {std::move(contents)};
  return {{}, "cannot remove " + path + ": " + std::strerror(errno)};
} catch (const Input_Error& error) {
  return {{}, error.what()};
}

}  // namespace

State_Directory::State_Directory(const std::string& path, Logger log) : log_(std::move(log)) {
  shared_.path = path + "/";
  shared_.files = {{voters_file, {}},
                   {history_file, {}},
                   {keys_file, {}},
                   {routed_file, {}},
                   {drain_file, {File::drain}},
                   {lost_note_file, {File::note}},
                   {forget_timeline_note_file, {File::note}}};
  worker_.start(work);
}

void State_Directory::check(const std::string& path) {
  const std::string why = folder_problem(path);
  if (!why.empty()) throw Input_Error("state_directory: " + why + remedy);
}

State_Directory::Lock State_Directory::lock(std::chrono::milliseconds timeout) {
  const Mutex_Lock lock(shared_.mutex);
  const Deadline until = std::chrono::steady_clock::now() + timeout;
  while (!shared_.lock && shared_.changed.wait_until(shared_.mutex, until)) {
  }
  return shared_.lock.value_or(Lock{shared_.path + " does not respond"});
}

State_Directory::Read State_Directory::read(const std::string& name,
                                            std::chrono::milliseconds timeout) {
  const Mutex_Lock lock(shared_.mutex);
  File& file = shared_.files[name];
  const Deadline until = std::chrono::steady_clock::now() + timeout;
  while (!file.was_read && shared_.changed.wait_until(shared_.mutex, until)) {
  }
  log_problems();
  if (!file.was_read) return {{}, shared_.path + name + " does not respond"};
  const Read found = file.found;
  if (file.kind != File::drain) file.found.contents.reset();
  return found;
}

void State_Directory::set_aside(const std::string& name) {
  const Mutex_Lock lock(shared_.mutex);
  shared_.files[name].aside = shared_.has_work = true;
  shared_.changed.notify_all();
}

bool State_Directory::save(const std::string& name, const std::string& contents, Deadline until) {
  const Mutex_Lock lock(shared_.mutex);
  File& file = shared_.files[name];
  if (file.saved != contents) {
    file.saved = contents;
    file.is_written = false;
    shared_.has_work = true;
    shared_.changed.notify_all();
  }
  // After a failure the thread tries again each second. Callers do not wait for that.
  while (shared_.problem.empty() && !file.is_written &&
         shared_.changed.wait_until(shared_.mutex, until)) {
  }
  return file.is_written && file.saved == contents;
}

void State_Directory::log_problems() {
  for (auto& [name, file] : shared_.files) {
    if (file.kind == File::own || file.logged == file.found.why) continue;
    file.logged = file.found.why;
    if (file.logged.empty()) continue;
    log_(Log_Level::warning, "state_directory: " + file.logged + ": primgr ignores " + name);
  }
  if (std::exchange(logged_problem_, shared_.problem) == shared_.problem) return;
  if (shared_.problem.empty()) {
    log_(Log_Level::info, "state_directory can be written again");
  } else {
    log_(Log_Level::error,
         "state_directory: " + shared_.problem + ": a restart now would lose the latest changes");
  }
}

std::string State_Directory::write(const std::string& path, const std::string& contents,
                                   unsigned mode) {
  const auto replaced = replace_atomically(
      path, contents, {.temporary = path + ".new", .mode = mode, .is_durable = true});
  return replaced ? "" : replaced.error().describe();
}

void State_Directory::work(Shared& shared) {
  const Mutex_Lock lock(shared.mutex);
  Deadline alive_due = std::chrono::steady_clock::now() + 1s;
  while (!shared.ending || shared.has_work) {
    try {
      shared.has_work = false;
      work_once(shared);
      if (shared.folder && std::chrono::steady_clock::now() >= alive_due) {
        alive_due = std::chrono::steady_clock::now() + 1min;
        const std::string path = shared.path + alive_file;
        const Mutex_Unlock unlock(shared.mutex);
        // Without fsync(2), which would load the disk too much for this purpose.
        const Descriptor fd(
            open(path.c_str(), O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600));
        if (fd) futimens(fd.get(), nullptr);
      }
    } catch (const std::bad_alloc&) {
      // The work is tried again.
    }
    const Deadline until = std::chrono::steady_clock::now() + 1s;
    while (!shared.ending && !shared.has_work && shared.changed.wait_until(shared.mutex, until)) {
    }
  }
  shared.folder.reset();
}

void State_Directory::work_once(Shared& shared) {
  if (!shared.folder) {
    shared.lock = unlocked(shared.mutex, [&] { return lock_folder(shared.path, shared.folder); });
    shared.problem = shared.lock->why;
    shared.changed.notify_all();
  }
  bool writes = bool(shared.folder);  // until a write fails
  for (auto& [name, file] : shared.files) {
    if (file.kind == File::own ? !file.was_read : bool(shared.folder))
      read_file(shared, name, file);
    if (writes) writes = write_file(shared, name, file);
  }
}

State_Directory::Lock State_Directory::lock_folder(const std::string& path, Descriptor& folder) {
  folder = open_in(path, path, O_RDONLY | O_DIRECTORY);
  if (!folder) return {"cannot open " + path + ": " + std::strerror(errno) + remedy};
  // The previous process may need a moment to end and to unlock the folder.
  const File_Lock lock = lock_file(folder, 1s);
  if (lock.error == 0) {
    struct stat alive {};  // zero if there is no such file
    lstat((path + alive_file).c_str(), &alive);
    return {"", false,
            Wall_Time(std::chrono::seconds(alive.st_mtim.tv_sec) +
                      std::chrono::nanoseconds(alive.st_mtim.tv_nsec))};
  }
  folder.reset();
  if (lock.in_use())
    return {path + " is in use by another process: each daemon needs its own", true};
  if (!lock.owner_has_ended) return {"cannot lock " + path + ": " + std::strerror(lock.error)};
  return {"the disk of " + path +
          " does not respond, and still blocks the previous primgr process (pid " + lock.owner +
          ")"};
}

void State_Directory::read_file(Shared& shared, const std::string& name, File& file) {
  const std::string path = shared.path + name;
  const bool is_note = file.kind == File::note;
  Read found = unlocked(shared.mutex, [&] { return read_if_there(path, is_note); });
  if (found.why.empty() && (found.contents || !is_note)) {
    file.found.contents = std::move(found.contents);
  }
  file.found.why = std::move(found.why);
  file.was_read = true;
  shared.changed.notify_all();
}

bool State_Directory::write_file(Shared& shared, const std::string& name, File& file) {
  const std::string path = shared.path + name;
  if (std::exchange(file.aside, false)) {
    const Mutex_Unlock unlock(shared.mutex);
    rename(path.c_str(), (path + ".set-aside").c_str());
  }
  if (file.is_written) return true;
  const std::string contents = *file.saved;
  shared.problem = unlocked(shared.mutex, [&] { return write(path, contents, 0600); });
  file.is_written = shared.problem.empty() && file.saved == contents;
  shared.changed.notify_all();
  return shared.problem.empty();
}

}  // namespace primgr
