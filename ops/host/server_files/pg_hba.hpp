// The rules of pg_hba.conf, as they are on disk now. The server itself parses them
// (pg_hba_file_rules), so includes, @files, +groups and regular expressions mean what they mean to
// that version of PostgreSQL.

#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "ops/host/system/sql.hpp"

namespace primgr::ops {

struct Hba_Rule {
  std::string file = {};
  int line = 0;
  std::string type = {};                   // local, host, hostssl and so on
  std::string address = {}, netmask = {};  // an IP address, a host name, all, samehost or samenet
  std::string method = {};
  bool has_options = false;
  bool for_all_roles = false;
  // Of the databases that accept connections, those that the rule matches.
  std::set<std::string> databases = {};
  // Of the roles that may log in and of Hba::role, those that it matches.
  std::set<std::string> roles = {};
  std::string error = {};  // why the server cannot use the line
  // By role: the further databases that the rule matches by `sameuser` or `samerole`.
  std::map<std::string, std::set<std::string>> own_databases = {};

  bool matches(const std::string& database, const std::string& role) const;
  // All that it matches for one of its roles.
  std::set<std::string> databases_of(const std::string& role) const;
  std::string place() const { return file + ":" + std::to_string(line); }
};

struct Hba {
  std::vector<Hba_Rule> rules = {};  // in the order in which the server tries them
  std::string role = {};             // the role that was asked for; it need not exist
  bool role_has_password = false;
  std::set<std::string> superusers = {};  // that may log in
  bool is_sample = false;                 // there are more roles or databases than were looked at
};

constexpr int hba_sample_size = 100;

// The query for read_hba(). The login must be that of a superuser. With `takes_sample`, it looks
// only at that many roles and databases: `role`, the login's database, and the oldest ones.
Query hba_query(const Login& login, const std::string& role, bool takes_sample = false);
Hba read_hba(const Rows& rows, const std::string& role);

// The rule that decides a login of Hba::role over the Unix socket. Null: no rule matches.
const Hba_Rule* find_local_rule(const Hba& hba, const std::string& database);

// Whether Hba::role certainly cannot log in by that rule, which may be null.
bool refuses_role(const Hba& hba, const Hba_Rule* rule);

// Whether a rule matches a client's IP address. None: that cannot be told from here, because the
// rule names a host, or the networks of the server.
std::optional<bool> matches_address(const Hba_Rule& rule, const std::string& address);

// A rule by which a client at some address is a superuser without any authentication.
struct Trusted_Superuser {
  const Hba_Rule* rule;
  std::string role;
  bool is_certain;  // false: see matches_address()
};
std::optional<Trusted_Superuser> find_trusted_superuser(const Hba& hba, const std::string& address);

// A login from some address that one server admits, and another does not.
struct Refused_Client {
  const Hba_Rule* rule;  // that admits it
  std::string database, role;
};
// Superusers are left out: they are no clients of a load balancer.
std::optional<Refused_Client> find_refused_client(const Hba& admitting, const Hba& other,
                                                  const std::string& address);

// The line that lets one role log in to one database, as the operating system user of the same
// name. Throws std::runtime_error if a name contains a control character.
std::string print_peer_rule(const std::string& database, const std::string& role);

}  // namespace primgr::ops
