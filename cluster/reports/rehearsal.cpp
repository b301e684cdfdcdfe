#include "cluster/reports/rehearsal.hpp"

#include <filesystem>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "cluster/reports/fields.hpp"

namespace primgr {

namespace {

Rehearsal unreadable(const std::string& why) {
  return {.failures = {{"record", "Its result cannot be read: " + why + "."}}};
}

void limit_size(Rehearsal& rehearsal) {
  constexpr std::size_t most_entries = 8, longest_text = 600;
  const auto shorten = [&](std::string& text) {
    if (text.size() > longest_text) text = text.substr(0, longest_text) + "…";
  };
  rehearsal.failures.resize(std::min(rehearsal.failures.size(), most_entries));
  rehearsal.unchecked.resize(std::min(rehearsal.unchecked.size(), most_entries));
  for (Rehearsal_Failure& failure : rehearsal.failures) {
    for (std::string* text :
         {&failure.check, &failure.error, &failure.unreachable, &failure.subject})
      shorten(*text);
  }
  std::ranges::for_each(rehearsal.unchecked, shorten);
}

}  // namespace

bool Rehearsal::stops_failover() const {
  constexpr std::string_view of_restart[] = {"database-login", "hba-syntax", "server-start"};
  return std::ranges::any_of(failures, [&](const Rehearsal_Failure& failure) {
    return !std::ranges::contains(of_restart, failure.check);
  });
}

std::vector<std::string> Rehearsal::describe() const {
  std::vector<std::string> texts;
  for (const Rehearsal_Failure& failure : failures)
    texts.push_back("the rehearsal failed: " + failure.error);
  return texts;
}

void fields(Fields& f, Rehearsal_Failure& failure) {
  f("check", failure.check)("error", failure.error)("needsSetup", failure.needs_setup);
  f("unreachable", failure.unreachable)("subject", failure.subject);
}

void fields(Fields& f, Rehearsal& rehearsal) {
  f.shown("passed", rehearsal.has_passed())("ageSeconds", rehearsal.age);
  f("failures", rehearsal.failures)("unchecked", rehearsal.unchecked);
}

std::string rehearsal_directory(int port) {
  return "/run/primgr-rehearsal/" + std::to_string(port);
}

std::string rehearsal_path(const std::string& node_name, int port) {
  return rehearsal_directory(port) + "/" + url_encoded(node_name) + ".json";
}

std::string conf_notes_path(const std::string& node_name, int port) {
  return rehearsal_directory(port) + "/" + url_encoded(node_name) + ".repmgr";
}

std::string upstream_mark_path(const std::string& node_name, int port) {
  return rehearsal_directory(port) + "/" + url_encoded(node_name) + ".upstream";
}

Rehearsal parse_rehearsal(const std::string& text, Time now) {
  constexpr int max_depth = 4;
  const Json file = parse_json(text, max_depth);
  // /run is emptied at boot, so the time since boot is a valid clock for it.
  const std::optional<double> written = number_at(file, "boottime");
  if (!written || *written < 0 || *written > in_seconds(now) + 1 ||
      !at(file, "failures").is_array()) {
    return unreadable("primgr has not written it");
  }
  Rehearsal rehearsal;
  Fields read(file);
  fields(read, rehearsal);
  rehearsal.age = std::max(now - from_seconds(*written), Time::zero());
  limit_size(rehearsal);
  return rehearsal;
}

std::string print_rehearsal(Rehearsal rehearsal, Time now) {
  limit_size(rehearsal);
  Json file;
  Fields written(file);
  fields(written.shown("boottime", in_seconds(now)), rehearsal);
  return dump(file) + "\n";
}

std::optional<Rehearsal> read_rehearsal(const std::string& node_name, int port) {
  const std::optional<Rehearsal> nameless = read_rehearsal(rehearsal_path("", port));
  return nameless ? nameless : read_rehearsal(rehearsal_path(node_name, port));
}

std::optional<Rehearsal> read_rehearsal(const std::string& path) try {
  const std::string text = read_file(path);
  const Rehearsal rehearsal = parse_rehearsal(text, kernel_boottime());
  return rehearsal.age > rehearsal_lifetime ? std::nullopt : std::optional(rehearsal);
} catch (const Input_Error& error) {
  std::error_code is_hidden;
  if (!std::filesystem::exists(path, is_hidden) && !is_hidden) return std::nullopt;
  return unreadable(error.what());
}

}  // namespace primgr
