#include "daemon/api/veto_fault.hpp"

#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/permissions.hpp"
#include "cluster/advice/repairs.hpp"

namespace primgr {

namespace {

// The server's owner chooses these paths through repmgr.conf, and root reads the sentences.
std::string shown_path(const std::string& path) {
  return is_word(path, "/_-.@+") ? path : "a file with an unusual name";
}

// The error itself may quote the file, so only the number of its line is published.
Veto_Fault describe_invalid_config(const std::string& path, const Input_Error& error) {
  const std::vector<std::string> parts = split(error.what(), ':');
  const std::optional<int> line = parts.size() > 1 ? whole_number(parts[1]) : std::nullopt;
  const std::string check = path == default_config_path ? "`primgr --check-config`"
                            : is_system_config(path)
                                ? "`primgr --check-config --config " + path + "`"
                                : "primgr --check-config with that file";
  return {line ? formatted("line {} of {} has an error", *line, shown_path(path))
               : shown_path(path) + " cannot be used",
          "Run " + check + " there, and correct what it names."};
}

// The daemon has found its repmgr.conf earlier, or by repmgr.nodes, which no command trusts.
bool lacks_repmgr_conf(const Config& running, const Config& read, const Conf_Notes& repmgr) {
  const auto is_gone = [](const std::string& path) {
    std::error_code is_hidden;
    return !path.empty() && !std::filesystem::exists(path, is_hidden) && !is_hidden;
  };
  if (!read.repmgr_conf.empty()) return is_gone(read.repmgr_conf);
  if (repmgr.has_veto() && repmgr.automatic == true && repmgr.is_hidden_from_commands) return true;
  return is_gone(running.repmgr_conf) && find_repmgr_confs().empty();
}

// Without tls_ca, the daemon asks for no certificate, and a client without the key sends none.
std::vector<std::string> list_needed_files(const Config& running, const Config& read,
                                           const std::string& owner) {
  const Tls_Files& tls = read.tls;
  std::vector<std::string> paths = {read.file};
  // repmgrd reads the file that is in use, which the daemon's sandbox may hide.
  if (read.repmgr_conf != running.repmgr_conf) paths.push_back(read.repmgr_conf);
  if (!tls.ca.empty() || (!tls.key.empty() && !is_unreadable_for(owner, tls.key)))
    paths.insert(paths.end(), {tls.key, tls.cert, tls.ca});
  std::erase(paths, "");
  return paths;
}

bool listens_at(const Address& listen, const Address& asked) {
  const auto numeric = [](const Address& address) {
    return address.host == "localhost" ? "127.0.0.1" : address.host;
  };
  const bool is_wildcard = local_address(listen).host != listen.host;
  return listen.port == asked.port && (is_wildcard || numeric(listen) == numeric(asked));
}

std::optional<Veto_Fault> find_unreachable_daemon(const Config& running, const Config& read,
                                                  const std::string& path) {
  if (const Address asked = local_address(read.listen); !listens_at(running.listen, asked)) {
    return Veto_Fault{
        formatted("the veto asks the daemon at {}, but it listens at {}", print_address(asked),
                  print_address(running.listen)),
        formatted("Set listen in {} to the daemon's address, or restart primgr without --listen.",
                  path)};
  }
  if (running.tls.cert.empty() == read.tls.cert.empty()) return std::nullopt;
  return Veto_Fault{"the veto and the daemon disagree about TLS, since " + path + " has changed",
                    "Restart primgr there."};
}

}  // namespace

std::optional<Veto_Fault> find_veto_fault(const Config& running, const Conf_Notes& repmgr) {
  const std::string& named = repmgr.has_veto() ? repmgr.veto_config : running.file;
  const std::string path = named.empty() ? default_config_path : named;
  Config read;
  try {
    read = read_config(named);
  } catch (const Input_Error& error) {
    return describe_invalid_config(path, error);
  }
  if (lacks_repmgr_conf(running, read, repmgr)) {
    return Veto_Fault{
        "the veto finds no repmgr.conf",
        "Set repmgr_conf in " + shown_path(path) + " to the file of repmgrd, and restart primgr."};
  }
  if (!repmgr.has_veto() || repmgr.automatic != true) return std::nullopt;
  for (const std::string& file : list_needed_files(running, read, repmgr.user)) {
    if (!is_unreadable_for(repmgr.user, file)) continue;
    return Veto_Fault{
        formatted("the veto runs as {}, who cannot read {}", repmgr.user, shown_path(file)),
        "Change the group or the mode of that file. If you add that user to a group instead, "
        "restart repmgrd."};
  }
  return find_unreachable_daemon(running, read, shown_path(path));
}

}  // namespace primgr
