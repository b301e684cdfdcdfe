#include "ops/host/actions/auto_conf.hpp"

#include <filesystem>

#include "base/error.hpp"
#include "base/text.hpp"
#include "ops/host/actions/perform.hpp"
#include "ops/host/inspection/server_settings.hpp"
#include "ops/host/inspection/setting_files.hpp"
#include "ops/host/system/process.hpp"

namespace primgr::ops {

namespace {

// `quoted`: the rest of a line, from the opening quote on. None: that is a syntax error.
std::optional<std::string> read_quoted_value(std::string_view quoted) try {
  std::string value = take_quoted(quoted, true);
  if (trimmed(quoted).empty() || trimmed(quoted).starts_with('#')) return value;
  return std::nullopt;
} catch (const Input_Error&) {
  return std::nullopt;
}

std::map<std::string, std::string> find_settings(const std::string& text, bool only_corrupted) {
  std::map<std::string, std::string> settings;
  for (const std::string& line : split(text, '\n')) {
    const std::size_t equals = line.find('=');
    if (equals == line.npos) continue;
    const std::string key(trimmed(std::string_view(line).substr(0, equals)));
    const std::string_view quoted = trimmed(std::string_view(line).substr(equals + 1));
    settings.erase(key);
    if (!is_word(key, "_.") || key == "primary_conninfo" || !quoted.starts_with('\'')) continue;
    const std::optional<std::string> valid = read_quoted_value(quoted);
    if (valid && only_corrupted) continue;
    const std::string value = valid.value_or(std::string(quoted.substr(1, quoted.rfind('\'') - 1)));
    if (value.find_first_of("'\\") != value.npos) settings[key] = value;
  }
  return settings;
}

}  // namespace

std::string auto_conf_path(const std::string& data_directory) {
  return data_directory + "/postgresql.auto.conf";
}

std::map<std::string, std::string> find_quoted_settings(const std::string& text) {
  return find_settings(text, false);
}

std::map<std::string, std::string> find_corrupted_settings(const std::string& text) {
  return find_settings(text, true);
}

std::string with_quoted_settings(std::string text,
                                 const std::map<std::string, std::string>& settings) {
  for (const auto& [key, value] : settings) {
    text = with_setting(without_setting(text, Syntax::repmgr, key), Syntax::repmgr, key, value);
  }
  return text;
}

void perform(const Host& host, const Rewrite_Auto_Conf& rewrite) {
  const User& owner = host.postgres.owner;
  const std::string path = auto_conf_path(host.postgres.data_directory);
  const auto settings = find_quoted_settings(host.file(owner, path).text.value_or(""));
  // libpq reports version 0 for a broken connection. repmgr then writes the settings as for
  // PostgreSQL 11, into a file with which no later version starts.
  const std::string recovery_conf = host.postgres.data_directory + "/recovery.conf";
  const auto restore = [&] {
    do_as(owner, [&] { std::filesystem::remove(recovery_conf); });
    if (settings.empty()) return;
    replace_file(owner, path,
                 [&](const std::string& text) { return with_quoted_settings(text, settings); });
  };
  restore();  // repmgr cannot read what it has corrupted earlier
  try {
    perform(owner, rewrite.run);
    if (host.file(owner, recovery_conf).exists)
      throw std::runtime_error("repmgr lost its connection to the upstream node");
  } catch (const std::runtime_error&) {
    restore();
    throw;
  }
  restore();
}

void perform(const Host& host, const Edit_Primary_Conninfo& edit) {
  const std::string path = auto_conf_path(host.postgres.data_directory);
  replace_file(host.postgres.owner, path, [&](const std::string& text) {
    const std::string present = find_unquoted_setting(text, "primary_conninfo").value_or("");
    if (present.empty()) throw std::runtime_error("primary_conninfo is set in another file");
    const auto conninfo = conninfo_with(present, edit.values, true);
    if (!conninfo) throw std::runtime_error("the name of the role or database needs quotes");
    return with_setting(text, Syntax::repmgr, "primary_conninfo", *conninfo);
  });
}

void perform(const Host& host, const Fit_Standby_Settings& fit) {
  Host restored = host;
  Postgres& postgres = restored.postgres;
  if (postgres.config_file.empty())
    postgres.config_file = postgres.data_directory + "/postgresql.conf";
  const Set_Keys set{auto_conf_path(postgres.data_directory), Syntax::repmgr,
                     find_low_limits(restored, fit.needed)};
  if (!set.settings.empty()) replace_file(postgres.owner, set.path, edit_of(set));
  const Settings reset = find_timeline_reset(read_server_setting(restored, timeline_setting));
  for (const auto& [path, key] : find_overrides(restored, reset))
    replace_file(postgres.owner, path, edit_of(Remove_Key{path, Syntax::repmgr, key}));
}

}  // namespace primgr::ops
