#include "daemon/state/grant_file.hpp"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <new>
#include <tuple>
#include <utility>
#include <vector>

#include "base/text.hpp"

namespace primgr {

namespace {

constexpr const char* foreign = " was not written by primgr: set a file that only this primgr uses";

std::string folder_of(const std::string& path) {
  std::error_code gone;  // the folder in which this process was started
  const auto whole = std::filesystem::absolute(path, gone);
  return gone ? "." : whole.parent_path();
}

// The longest time for which a promise may last.
constexpr Time longest_promise = 2min;

std::optional<Time> parse_time(std::string_view digits) {
  const auto time = whole_number<std::int64_t>(digits);
  return time && *time >= 0 ? std::optional(Time(*time)) : std::nullopt;
}

// A record of version 1.0.0: "primgr 1 <boot id> <until> <name>". Nobody can end its promise early.
std::expected<Grant, std::string> parse_version_1(std::string_view text, std::string_view boot_id,
                                                  Time now) {
  const std::string head = "primgr 1 " + std::string(boot_id) + " ";
  const std::unexpected invalid("is damaged, or was written before the last boot");
  const bool is_whole =
      text.starts_with(head) && text.find('\n') == text.size() - 1 && text.size() < 1000;
  if (boot_id.empty() || !is_whole) return invalid;
  text = text.substr(head.size(), text.size() - head.size() - 1);
  const auto end = std::min(text.find(' '), text.size());
  const auto until = parse_time(text.substr(0, end));
  if (end == text.size() || !until || *until > now + longest_promise) return invalid;
  return Grant{std::string(text.substr(end + 1)), *until};
}

}  // namespace

Grant on_kernel_clock(Grant grant, Time now, Time kernel_now) {
  for (Time* end : {&grant.until, &grant.kept_until}) {
    const Time left = *end - now;
    if (*end > 0s) *end = std::max<Time>(kernel_now + left + std::max<Time>(left, 0s) / 16, 0s);
  }
  return grant;
}

Grant_File::Grant_File(std::string path, std::string node, std::string name)
    : path_(std::move(path)), node_(std::move(node)), name_(std::move(name)) {
  std::getline(std::ifstream("/proc/sys/kernel/random/boot_id"), boot_id_);
}

void Grant_File::check(const std::string& path) {
  struct stat status {};
  if (lstat(path.c_str(), &status) != 0 || S_ISREG(status.st_mode)) return;
  throw Input_Error("state_file: " + path + " is " +
                    (S_ISLNK(status.st_mode) ? "a link" : "not a regular file") +
                    ": set a file that only this primgr uses, such as /run/primgr/grants");
}

void Grant_File::check_writable(const std::string& path) {
  check(path);
  if (access(path.c_str(), R_OK | W_OK) == 0) return;
  const std::string why =
      errno == ENOENT ? folder_problem(folder_of(path)) : path + ": " + std::strerror(errno);
  if (why.empty()) return;
  throw Input_Error("state_file: " + why +
                    ": primgr needs this file to vote, so make it writable for primgr's user");
}

std::optional<Grant> Grant_File::load(std::string& why) {
  check(path_);
  // The previous process may need a moment to end and to unlock the file.
  why = open_and_lock(1s);
  if (locked_by_another_) throw State_File_In_Use("state_file: " + why);
  if (why == path_ + foreign) throw Input_Error("state_file: " + why);
  if (!why.empty()) return std::nullopt;
  std::string text(record_size + 1, '\0');
  const ssize_t size = pread(fd_.get(), text.data(), text.size(), 0);
  if (size < 0) why = failed("read");
  if (size <= 0) return std::nullopt;
  text.resize(static_cast<std::size_t>(size));
  auto grant = parse(text, boot_id_, node_, boottime());
  if (!grant && !name_.empty()) grant = parse(text, boot_id_, name_, boottime());
  // A daemon knows its node_id only while it takes its name from repmgr.conf.
  if (!grant && !node_.starts_with(node_id_owner)) {
    if (auto by_id = parse(text, boot_id_, node_id_owner, boottime())) grant = std::move(by_id);
  }
  if (grant) return *grant;
  why = path_ + " " + grant.error();
  return std::nullopt;
}

std::string Grant_File::save(const Grant& grant) {
  const std::string record = print(grant, boot_id_, node_);
  if (record.size() != record_size) return path_ + ": the names of the nodes are too long";
  // Without the folder a restart finds no promise, and is silent for one vote_lease. So this one is
  // as good as stored. The file may be moved back.
  const std::string folder = folder_of(path_);
  if (access(folder.c_str(), F_OK) != 0 && errno == ENOENT) {
    if (fd_) std::ignore = pwrite(fd_.get(), record.data(), record.size(), 0);
    return {};
  }
  if (const std::string why = open_and_lock(); !why.empty()) return why;
  errno = 0;
  // No old bytes may remain after the record. If there are none, ftruncate(2) is not called: it may
  // wait for the disk even then.
  if (pwrite(fd_.get(), record.data(), record.size(), 0) == record_size &&
      (lseek(fd_.get(), 0, SEEK_END) == record_size || ftruncate(fd_.get(), record_size) == 0)) {
    return {};
  }
  if (errno == 0) errno = ENOSPC;
  const std::string why = failed("write");
  [[maybe_unused]] const int emptied = ftruncate(fd_.get(), 0);
  return why;
}

std::string Grant_File::print(const Grant& grant, std::string_view boot_id, std::string_view node) {
  const std::string until = std::to_string(grant.until.count());
  std::string text = "primgr 2 boot=" + std::string(boot_id) + " until=" + until +
                     " kept=" + std::to_string(grant.kept_until.count()) +
                     " token=" + url_encoded(grant.token) + " node=" + url_encoded(node) +
                     " to=" + url_encoded(grant.to) +
                     (grant.instance.empty() ? "" : "&" + url_encoded(grant.instance)) + " ";
  const std::string end = " until=" + until + "\n";
  if (text.size() + end.size() < record_size) text.resize(record_size - end.size(), ' ');
  return text + end;
}

std::expected<Grant, std::string> Grant_File::parse(std::string_view text, std::string_view boot_id,
                                                    std::string_view node, Time now) {
  if (text.starts_with("primgr 1 ")) return parse_version_1(text, boot_id, now);
  const bool is_later = text.size() > 8 && text.starts_with("primgr ") && text[7] > '2' &&
                        text[7] <= '9' && text[8] == ' ';
  const std::unexpected invalid(is_later ? "was written by a later version of primgr"
                                         : "is damaged");
  // "primgr", "2", and the values of print(): boot, until, kept, token, node, to, instance. Whether
  // they had these names is checked below: by printing them again.
  std::string head(text.substr(0, text.find("  ")));
  std::replace(head.begin(), head.end(), '&', ' ');
  std::vector<std::string> values = split(head, ' ');
  values.resize(9);
  for (std::string& value : values) {
    const auto decoded = url_decoded(value.substr(value.find('=') + 1));
    if (!decoded) return invalid;
    value = *decoded;
  }
  const auto until = parse_time(values[3]), kept_until = parse_time(values[4]);
  if (!until || !kept_until) return invalid;
  Grant grant{values[7], *until, values[5], *kept_until, values[8]};
  const std::string &boot = values[2], &owner = values[6];
  if (text.size() != record_size || print(grant, boot, owner) != text) return invalid;
  if (boot_id.empty() || boot != boot_id)
    return std::unexpected("was written before the last boot");
  if (node == node_id_owner ? !owner.starts_with(node) : !names_equal(owner, node))
    return std::unexpected("belongs to another node, \"" + owner + "\"");
  if (std::max(grant.until, grant.kept_until) > now + longest_promise)
    return std::unexpected("has a vote that is valid for longer than any vote_lease");
  return grant;
}

std::string Grant_File::failed(const char* what) const {
  return "cannot " + std::string(what) + " " + path_ + ": " + std::strerror(errno);
}

std::string Grant_File::open_and_lock(std::chrono::milliseconds patience) {
  locked_by_another_ = false;
  struct stat at_path {
  }, opened{};
  const bool exists = lstat(path_.c_str(), &at_path) == 0;
  const std::string no_file = path_ + " is no longer a regular file";
  if (exists && !S_ISREG(at_path.st_mode)) return no_file;
  if (exists && fd_ && fstat(fd_.get(), &opened) == 0 && opened.st_ino == at_path.st_ino &&
      opened.st_dev == at_path.st_dev) {
    return {};
  }
  fd_.reset();
  Descriptor fd =
      open_in(folder_of(path_), path_, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY);
  if (!fd) return failed("open");
  if (fstat(fd.get(), &opened) != 0 || !S_ISREG(opened.st_mode)) return no_file;
  const File_Lock lock = lock_file(fd, patience);
  locked_by_another_ = lock.in_use();
  if (locked_by_another_) {
    return path_ + " is in use by another process" +
           (lock.owner.empty() ? "" : " (pid " + lock.owner + ")");
  }
  if (lock.error && lock.error != EWOULDBLOCK) return failed("lock");
  // What was not written by a primgr must not be overwritten.
  char begin[7];
  const ssize_t size = pread(fd.get(), begin, sizeof begin, 0);
  if (size > 0 && !std::string_view("primgr ").starts_with({begin, std::size_t(size)})) {
    return path_ + foreign;
  }
  fd_ = std::move(fd);
  return {};
}

Grant_Keeper::Grant_Keeper(Store store, Logger log) : log_(std::move(log)) {
  shared_.store = std::move(store);
  worker_.start(work);
}

std::optional<Grant> Grant_Keeper::load(std::chrono::milliseconds timeout) {
  const Mutex_Lock lock(shared_.mutex);
  if (!wait_until_idle(std::chrono::steady_clock::now() + timeout)) {
    logged_problem_ = no_answer;
    log_(Log_Level::error, no_answer);
    return std::nullopt;
  }
  auto loaded = shared_.loaded.get_future().get();
  if (!shared_.why.empty()) {
    log_(Log_Level::warning,
         "state_file: " + shared_.why + ": this node does not vote for one vote_lease");
  }
  return loaded;
}

Grant Grant_Keeper::save(const Grant& grant, Deadline until) {
  const Mutex_Lock lock(shared_.mutex);
  // While a problem lasts, the thread is not waited for: a store that hangs must not delay every
  // vote.
  if (!shared_.busy || (logged_problem_.empty() && wait_until_idle(until))) {
    shared_.writing = grant;
    shared_.busy = true;
    shared_.changed.notify_all();
    wait_until_idle(until);
  }
  const std::string failed =
      "state_file: " + shared_.why + ": this node does not vote until primgr can write the file";
  const std::string problem = shared_.busy ? no_answer : shared_.why.empty() ? "" : failed;
  if (std::exchange(logged_problem_, problem) != problem) {
    log_(problem.empty() ? Log_Level::info : Log_Level::error,
         problem.empty() ? "state_file can be written again" : problem);
  }
  return guaranteed();
}

Grant Grant_Keeper::guaranteed() const {
  Grant sure = shared_.stored, other = shared_.writing;
  if (!shared_.busy) return sure;
  sure.until = other.until = std::min(sure.until, other.until);
  sure.kept_until = other.kept_until = std::min(sure.kept_until, other.kept_until);
  return sure == other ? sure : Grant();
}

bool Grant_Keeper::wait_until_idle(Deadline until) {
  while (shared_.busy && shared_.changed.wait_until(shared_.mutex, until)) {
  }
  return !shared_.busy;
}

void Grant_Keeper::work(Shared& shared) {
  std::string why;
  try {
    shared.loaded.set_value(shared.store.load(why));
  } catch (...) {
    shared.loaded.set_exception(std::current_exception());
  }
  const Mutex_Lock lock(shared.mutex);
  for (;;) {
    shared.why = why;
    shared.busy = false;
    shared.changed.notify_all();
    while (!shared.busy && !shared.ending) shared.changed.wait(shared.mutex);
    if (!shared.busy) break;
    const Grant* const grant = &shared.writing;  // nobody changes it while this thread is busy
    try {
      why = unlocked(shared.mutex, [&] { return shared.store.save(*grant); });
    } catch (const std::bad_alloc&) {
      why = "out of memory";  // so short that it needs no allocation
    }
    shared.stored = why.empty() ? shared.writing : Grant{};
  }
  const Mutex_Unlock unlock(shared.mutex);
  shared.store = {};  // closes the file, which may block
}

}  // namespace primgr
