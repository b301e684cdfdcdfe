#include "ops/host/server_files/pg_hba.hpp"

#include <arpa/inet.h>

#include <algorithm>
#include <cctype>
#include <stdexcept>

#include "base/text.hpp"

namespace primgr::ops {

namespace {

// The columns file_name and rule_number, and regular expressions, exist from PostgreSQL 16 on.
// pg_has_role() is of no use for +group, because it is true for every superuser.
constexpr const char* rules_sql = R"(
WITH RECURSIVE sampled AS (
  SELECT oid, rolname::text AS name, rolsuper FROM pg_authid
  WHERE rolcanlogin AND rolname <> $1::name ORDER BY oid LIMIT nullif($2::int, 0)
), candidate AS (
  TABLE sampled UNION ALL SELECT coalesce(oid, 0), $1::name::text, coalesce(rolsuper, false)
  FROM (SELECT) AS always LEFT JOIN pg_authid ON rolname = $1::name
), databases AS (
  SELECT datname FROM pg_database WHERE datallowconn
  ORDER BY datname <> current_database(), oid LIMIT nullif($2::int, 0)
), membership AS (
  SELECT name, oid FROM candidate
  UNION SELECT name, roleid FROM membership JOIN pg_auth_members ON member = membership.oid
), server AS (
  SELECT current_setting('server_version_num')::int >= 160000 AS has_regex
)
SELECT coalesce(to_jsonb(rule) ->> 'file_name', current_setting('hba_file')), line_number, type,
  address, netmask, auth_method, options IS NOT NULL, 'all' = ANY (user_name), error,
  (SELECT string_agg(datname, chr(31)) FROM databases WHERE EXISTS (
    SELECT FROM unnest(rule.database) AS word WHERE CASE
      WHEN word IN ('sameuser', 'samerole', 'samegroup', 'replication') THEN false
      WHEN word LIKE '/%' AND has_regex THEN datname ~ substr(word, 2)
      ELSE word IN ('all', datname::text) END)),
  (SELECT string_agg(name, chr(31)) FROM (
    SELECT name FROM membership WHERE '+' || pg_get_userbyid(oid) = ANY (rule.user_name)
    UNION SELECT name FROM candidate, unnest(rule.user_name) AS word WHERE CASE
      WHEN word LIKE '/%' AND has_regex THEN name ~ substr(word, 2)
      ELSE word IN ('all', name) END) AS matched),
  (SELECT string_agg(name, chr(31)) FROM candidate WHERE rolsuper),
  EXISTS (SELECT FROM pg_authid WHERE rolname = $1::name AND rolpassword IS NOT NULL),
  $2::int > 0 AND $2::int IN ((SELECT count(*) FROM sampled), (SELECT count(*) FROM databases)),
  (SELECT string_agg(name || chr(30) || datname, chr(31)) FROM (
    SELECT name, name AS datname FROM candidate
    WHERE rule.database && '{sameuser,samerole,samegroup}'
    UNION SELECT name, pg_get_userbyid(oid) FROM membership
    WHERE rule.database && '{samerole,samegroup}') AS own JOIN databases USING (datname))
FROM pg_hba_file_rules AS rule, server
ORDER BY (to_jsonb(rule) ->> 'rule_number')::int, line_number)";

std::set<std::string> split_names(const std::string& list) {
  if (list.empty()) return {};
  const Strings names = split(list, '\x1f');
  return {names.begin(), names.end()};
}

std::map<std::string, std::set<std::string>> read_own_databases(const std::string& list) {
  std::map<std::string, std::set<std::string>> by_role;
  for (const std::string& pair : split_names(list)) {
    const Strings names = split(pair, '\x1e');
    by_role[names.front()].insert(names.back());
  }
  return by_role;
}

// The 4 or 16 bytes of an IP address; empty if the text is none.
std::string address_bytes(std::string text) {
  constexpr std::string_view mapped = "::ffff:";
  if (text.starts_with(mapped) && text.contains('.')) text.erase(0, mapped.size());
  char bytes[16];
  if (inet_pton(AF_INET, text.c_str(), bytes) == 1) return {bytes, 4};
  if (inet_pton(AF_INET6, text.c_str(), bytes) == 1) return {bytes, 16};
  return {};
}

// Whether a rule before `rule` decides the logins that both match, with and without TLS.
bool is_shadowed(const Hba& hba, const Hba_Rule& rule, const std::string& address,
                 const std::string& database, const std::string& role) {
  std::set<std::string> types;
  for (const Hba_Rule* earlier = hba.rules.data(); earlier != &rule; ++earlier) {
    if (earlier->matches(database, role) && matches_address(*earlier, address).value_or(false)) {
      types.insert(earlier->type);
    }
  }
  return types.contains("host") || types.contains(rule.type) ||
         (types.contains("hostssl") && types.contains("hostnossl"));
}

// Whether a rule lets the login try to authenticate, with or without TLS. A rule for a host name
// counts as matching.
bool admits_client(const Hba& hba, const std::string& address, const std::string& database,
                   const std::string& role) {
  return std::ranges::any_of(hba.rules, [&](const Hba_Rule& rule) {
    return rule.error.empty() && rule.method != "reject" && rule.matches(database, role) &&
           matches_address(rule, address) != false &&
           !is_shadowed(hba, rule, address, database, role);
  });
}

// In pg_hba.conf, keywords and some characters have a meaning unless they are in quotes.
std::string quote_hba_name(const std::string& name) {
  if (std::ranges::any_of(name, [](unsigned char c) { return std::iscntrl(c); })) {
    throw std::runtime_error("a name in pg_hba.conf must not contain a control character");
  }
  if (name.starts_with('/')) {
    throw std::runtime_error("pg_hba.conf would take the name " + name +
                             " for a regular expression");
  }
  const std::set<std::string> keywords = {"all", "sameuser", "samerole", "samegroup",
                                          "replication"};
  if (!keywords.contains(name) && name.find_first_of(" ,\"#@/+\\") == name.npos) return name;
  return '"' + joined(split(name, '"'), "\"\"") + '"';
}

}  // namespace

bool Hba_Rule::matches(const std::string& database, const std::string& role) const {
  const auto own = own_databases.find(role);
  const bool is_own = own != own_databases.end() && own->second.contains(database);
  return roles.contains(role) && (is_own || databases.contains(database));
}

std::set<std::string> Hba_Rule::databases_of(const std::string& role) const {
  std::set<std::string> all = databases;
  if (const auto own = own_databases.find(role); own != own_databases.end())
    all.insert(own->second.begin(), own->second.end());
  return all;
}

Query hba_query(const Login& login, const std::string& role, bool takes_sample) {
  return {login, rules_sql, {role, std::to_string(takes_sample ? hba_sample_size : 0)}};
}

Hba read_hba(const Rows& rows, const std::string& role) {
  constexpr std::size_t columns = 15;
  Hba hba{.role = role};
  for (const Strings& row : rows) {
    if (row.size() != columns) continue;  // the rows may come from another host
    hba.rules.push_back({.file = row.at(0),
                         .line = whole_number(row.at(1)).value_or(0),
                         .type = row.at(2),
                         .address = row.at(3),
                         .netmask = row.at(4),
                         .method = row.at(5),
                         .has_options = row.at(6) == "t",
                         .for_all_roles = row.at(7) == "t",
                         .databases = split_names(row.at(9)),
                         .roles = split_names(row.at(10)),
                         .error = row.at(8),
                         .own_databases = read_own_databases(row.at(14))});
    hba.superusers = split_names(row.at(11));
    hba.role_has_password = row.at(12) == "t";
    hba.is_sample = row.at(13) == "t";
  }
  return hba;
}

const Hba_Rule* find_local_rule(const Hba& hba, const std::string& database) {
  const auto found = std::ranges::find_if(hba.rules, [&](const Hba_Rule& rule) {
    return rule.type == "local" && rule.matches(database, hba.role);
  });
  return found == hba.rules.end() ? nullptr : &*found;
}

bool refuses_role(const Hba& hba, const Hba_Rule* rule) {
  if (!rule || rule->method == "reject") return true;
  const bool needs_password =
      rule->method == "scram-sha-256" || rule->method == "md5" || rule->method == "password";
  return needs_password && !hba.role_has_password;
}

std::optional<bool> matches_address(const Hba_Rule& rule, const std::string& address) {
  if (!rule.type.starts_with("host")) return false;
  if (rule.address == "all") return true;
  const std::string network = address_bytes(rule.address), mask = address_bytes(rule.netmask);
  const std::string client = address_bytes(address);
  if (network.empty() || mask.size() != network.size() || client.empty()) return std::nullopt;
  if (client.size() != network.size()) return false;
  for (std::size_t i = 0; i < client.size(); ++i) {
    if ((client[i] ^ network[i]) & mask[i]) return false;
  }
  return true;
}

std::optional<Trusted_Superuser> find_trusted_superuser(const Hba& hba,
                                                        const std::string& address) {
  std::optional<Trusted_Superuser> possible;
  for (const Hba_Rule& rule : hba.rules) {
    const std::optional<bool> matches = matches_address(rule, address);
    if (rule.method != "trust" || matches == false) continue;
    for (const std::string& role : rule.roles) {
      const auto is_open = [&](const std::string& database) {
        return !is_shadowed(hba, rule, address, database, role);
      };
      if (!hba.superusers.contains(role) || std::ranges::none_of(rule.databases_of(role), is_open))
        continue;
      if (matches) return Trusted_Superuser{&rule, role, true};
      if (!possible) possible = {&rule, role, false};
    }
  }
  return possible;
}

std::optional<Refused_Client> find_refused_client(const Hba& admitting, const Hba& other,
                                                  const std::string& address) {
  for (const Hba_Rule& rule : admitting.rules) {
    if (rule.method == "reject" || matches_address(rule, address) == false) continue;
    for (const std::string& role : rule.roles) {
      if (role == admitting.role || admitting.superusers.contains(role)) continue;
      for (const std::string& database : rule.databases_of(role)) {
        if (!admits_client(other, address, database, role) &&
            admits_client(admitting, address, database, role)) {
          return Refused_Client{&rule, database, role};
        }
      }
    }
  }
  return std::nullopt;
}

std::string print_peer_rule(const std::string& database, const std::string& role) {
  return "local " + quote_hba_name(database) + " " + quote_hba_name(role) + " peer";
}

}  // namespace primgr::ops
