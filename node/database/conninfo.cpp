#include "node/database/conninfo.hpp"

#include <libpq-fe.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <cstring>
#include <memory>
#include <utility>
#include <vector>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/pid_file.hpp"
#include "base/text.hpp"
#include "node/database/libpq_versions.hpp"

namespace primgr {

namespace {

// As libpq returns them: an array; null if it cannot read a connection string.
using Options = std::unique_ptr<PQconninfoOption, decltype(&PQconninfoFree)>;

Conninfo_Values values_of(const Options& options) {
  Conninfo_Values values;
  for (auto* o = options.get(); o && o->keyword; ++o) {
    if (o->val) values[o->keyword] = o->val;
  }
  return values;
}

// The value as it stands in a connection string.
std::string quoted_value(const std::string& value) {
  std::string text;
  for (const char c : value) text += (c == '\'' || c == '\\' ? "\\" : "") + std::string(1, c);
  const bool plain = !text.empty() && text.find_first_of(" \t\n\v\f\r'\\") == std::string::npos;
  return plain ? text : "'" + text + "'";
}

// An error message for a connection string that libpq cannot parse, made from libpq's message.
// libpq's message quotes the part that it cannot parse, which may be part of a password
// (user:password@host/db). So its words are not used. The exception is a keyword that it quotes, if
// nothing in `text` looks like a secret.
std::string describe_conninfo_error(const std::string& text, std::string_view message) {
  constexpr std::string_view option = "invalid connection option \"";
  const auto has = [&](const char* part) { return text.contains(part); };
  const bool may_hold_secret = has("pass") || has("scram") || has("secret") || has(":") || has("@");
  if (message.starts_with(option) && !may_hold_secret) {
    const std::string keyword = split(message, '"')[1];
    const bool is_word = keyword.find_first_not_of("abcdefghijklmnopqrstuvwxyz_") == keyword.npos;
    if (!keyword.empty() && is_word) return "libpq knows no option \"" + keyword + "\"";
  }
  std::string what = "libpq does not know one of its keywords";
  if (text.starts_with("postgresql://") || text.starts_with("postgres://")) {
    what = "not of the form postgresql://user@host:port/dbname?keyword=value";
  } else if (message.starts_with(std::string(option) + "\"")) {
    what = "a keyword is missing, or begins with a double quote";
  } else if (message.starts_with("missing \"=\"")) {
    what = "not of the form keyword=value keyword=value";
  } else if (message.starts_with("unterminated quoted string")) {
    what = "the closing quote of a value is missing";
  } else if (!message.starts_with(option)) {
    what = "libpq cannot read it";
  }
  return what +
         " (libpq's message is not shown, since it may contain a password: psql -d with "
         "the same string shows it)";
}

}  // namespace

std::string libpq_version() {
  return std::to_string(PQlibVersion() / 10000) + '.' + std::to_string(PQlibVersion() % 10000);
}

Conninfo_Values conninfo_values(const std::string& conninfo) {
  return values_of({PQconninfoParse(conninfo.c_str(), nullptr), PQconninfoFree});
}

std::expected<Conninfo_Values, std::string> connection_values(const std::string& conninfo,
                                                              const char* user) {
  // libpq has no function for it, but it works out all values before it connects. One that it must
  // refuse, and checks after most others, ends the attempt there.
  constexpr const char* last = "target_session_attrs";
  const char* const keywords[] = {"user", "dbname", last, nullptr};
  const char* const given[] = {user, conninfo.c_str(), "primgr", nullptr};
  const std::unique_ptr<PGconn, decltype(&PQfinish)> connection(
      PQconnectStartParams(keywords, given, 1), PQfinish);
  std::string error = connection ? one_line(PQerrorMessage(connection.get())) : "out of memory";
  if (!error.contains(last)) return std::unexpected(std::move(error));
  return values_of({PQconninfo(connection.get()), PQconninfoFree});
}

bool is_tcp_host(std::string_view host) {
  return !host.empty() && host.front() != '/' && host.front() != '@';
}

Node conninfo_host(const std::string& conninfo) {
  auto values = conninfo_values(conninfo);
  const std::string given = values["host"];
  // No host name contains an @. It comes from a password that was not escaped in a URL, and the
  // result is shown to other hosts.
  std::vector<std::string> names = split(!given.contains('@') ? given : "", ',');
  std::vector<std::string> addresses = split(values["hostaddr"], ',');
  names.resize(std::max(names.size(), addresses.size()));
  addresses.resize(names.size());
  Node node;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (!is_tcp_host(names[i])) names[i] = std::exchange(addresses[i], {});
    if (names[i].empty()) continue;
    const char* comma = node.host.empty() ? "" : ",";
    node.host += comma + names[i];
    node.hostaddr += comma + addresses[i];
  }
  if (node.hostaddr.find_first_not_of(',') == std::string::npos) node.hostaddr.clear();
  const int port = std::atoi(values["port"].c_str());
  if (port > 0 && port < 65536) node.port = port;
  if (!values.empty()) {
    node.connect_timeout = std::max(std::atoi(values["connect_timeout"].c_str()), 0);
    node.user_timeout = std::max(std::atoi(values["tcp_user_timeout"].c_str()), 0) / 1e3;
    const bool has_keepalives = values["keepalives"] != "0";
    node.keepalives_idle =
        has_keepalives ? std::max(std::atoi(values["keepalives_idle"].c_str()), 0) : 0;
  }
  if (node.host.empty()) return node;
  // A value with other characters may be part of a password that was not escaped.
  const auto is_plain = [](const std::string& text, const char* others) {
    return std::ranges::all_of(text, [&](char c) {
      return std::isalnum(static_cast<unsigned char>(c)) || std::strchr(others, c);
    });
  };
  // Debian's psql takes the port of a server on its own host, unless it is told one.
  if (values["port"].empty()) values["port"] = "5432";
  node.reached_by = "host=" + node.host;
  for (const std::string keyword : {"port", "user", "dbname"}) {
    if (!values[keyword].empty()) node.reached_by += " " + keyword + "=" + values[keyword];
  }
  if (!is_plain(node.reached_by, "-_.,:= ")) return node.reached_by.clear(), node;
  for (const std::string keyword :
       {"passfile", "sslmode", "sslcert", "sslkey", "sslrootcert", "service", "options"}) {
    const std::string& value = values[keyword];
    if (!value.empty() && is_plain(value, "-_./=~ "))
      node.reached_by += " " + keyword + "=" + quoted_value(value);
  }
  return node;
}

std::string local_conninfo(const std::string& conninfo, const Conninfo_Values& place) {
  auto values = conninfo_values(conninfo);
  for (const char* list : {"host", "port"}) values[list] = split(values[list], ',').front();
  for (const auto& [keyword, value] : place) values[keyword] = value;
  const std::string &host = values["host"], &port = values["port"], &database = values["dbname"];
  return "host=" + quoted_value(host.starts_with('/') ? host : "/var/run/postgresql") +
         (port.empty() || port == "5432" ? "" : " port=" + quoted_value(port)) +
         " dbname=" + quoted_value(database.empty() ? "repmgr" : database) + " user=primgr";
}

const char* no_password_option() {
  return libpq_has_keyword("require_auth") ? " require_auth=none" : " passfile=/nonexistent";
}

Conninfo_Values server_place(const std::string& data_directory) try {
  const Pid_File file = parse_pid_file(read_file(data_directory + "/postmaster.pid"));
  if (!file.socket_directory.starts_with('/')) return {};
  return {{"host", file.socket_directory}, {"port", file.port}};
} catch (const Input_Error&) {
  return {};
}

std::string parse_conninfo(const std::string& text) {
  char* error = nullptr;
  const Options options(PQconninfoParse(text.c_str(), &error), PQconninfoFree);
  if (!options) {
    const std::string message = error ? error : "out of memory";
    PQfreemem(error);
    throw Input_Error("not a libpq connection string: " + describe_conninfo_error(text, message));
  }
  for (const auto* option = options.get(); option->keyword; ++option) {
    if (!option->val || *option->dispchar == '*') continue;
    const std::string_view keyword = option->keyword, value = option->val;
    if (keyword == "port" && value.find_first_not_of("0123456789,") != value.npos) {
      throw Input_Error("its port is not a number: is the part from user to host complete?");
    }
    if (value.contains("://")) {
      throw Input_Error("its " + std::string(keyword) +
                        " is a URL: give the URL alone, without keyword=");
    }
    // Only the name of a socket in the abstract namespace has an @, as its first character.
    if (keyword == "host" && value.find('@', 1) != value.npos) {
      throw Input_Error("its host contains an @: in a URL, write an @ in the password as %40");
    }
  }
  // The user of this process may have no name, as in a container.
  if (const auto values = connection_values(text, "primgr"); !values)
    throw Input_Error("libpq refuses it: " + values.error());
  return text;
}

bool is_server_up(const std::string& conninfo) {
  // The connection string is expanded at the position of dbname; later keywords override it.
  const char* const keywords[] = {"dbname", "connect_timeout", nullptr};
  const char* const values[] = {conninfo.c_str(), "2", nullptr};
  return PQpingParams(keywords, values, 1) == PQPING_OK;
}

std::string print_conninfo(const std::string& conninfo, bool secrets_left_out) {
  const Options options(PQconninfoParse(conninfo.c_str(), nullptr), PQconninfoFree);
  std::string text;
  for (auto* option = options.get(); option && option->keyword; ++option) {
    if (!option->val) continue;
    const std::string_view keyword = option->keyword;
    // libpq marks passwords with "*", but not SCRAM keys, which are also secret. A dbname with an @
    // or = may be the end of a password that was not escaped.
    const bool is_secret = *option->dispchar == '*' || keyword.starts_with("scram_") ||
                           (keyword == "dbname" && strpbrk(option->val, "@="));
    if (is_secret && secrets_left_out) continue;
    text += (text.empty() ? "" : " ") + std::string(keyword) + "=" +
            quoted_value(is_secret ? secret_mask : option->val);
  }
  return text;
}

}  // namespace primgr
