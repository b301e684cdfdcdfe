#include "ops/setup/database_needs.hpp"

#include "base/text.hpp"
#include "cluster/advice/repairs.hpp"
#include "ops/host/inspection/server_settings.hpp"

namespace primgr::ops {

namespace {

constexpr int most_rehearsed_locales = 8;

// An interrupted DROP DATABASE leaves the connection limit -2.
constexpr const char* databases_sql =
    "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY datname";

// The libraries of the functions that initdb has not created, unless their file is where the server
// would look first, and whether it would look nowhere else. LOAD would run a library's code.
constexpr const char* missing_libraries_sql = R"(
SELECT DISTINCT probin, extname,
  probin LIKE '/%' OR current_setting('dynamic_library_path') = '$libdir'
FROM pg_proc
  LEFT JOIN pg_depend ON classid = 'pg_proc'::regclass AND objid = pg_proc.oid AND deptype = 'e'
  LEFT JOIN pg_extension ON pg_extension.oid = refobjid,
  LATERAL (SELECT CASE WHEN probin LIKE '/%' THEN probin
                       ELSE (SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR') || '/'
                            || regexp_replace(probin, '^\$libdir/', '') END AS path) AS library
WHERE pg_proc.oid >= 16384 AND probin IS NOT NULL
  AND pg_stat_file(path, true) IS NULL AND pg_stat_file(path || '.so', true) IS NULL)";

// The server's own program decides, since it may use another C library than primgr does.
Program_Result try_locale(const Host& host, const std::string& locale) {
  return show_setting(host, "lc_monetary", {"-c", "lc_monetary=" + locale});
}

// On a node that is never promoted, only readers are affected.
void report_lack(const Inputs& inputs, const std::string& description, Plan& plan) {
  if (may_be_primary(*inputs.host.row())) return plan.add(Task{description});
  plan.note(description);
}

}  // namespace

void probe_locales(const Host& host, const Strings& used, Probes& probes) {
  Host_Lacks& locales = probes.locales;
  // initdb gives this setting the locale of the first databases, so the trial start has tried it.
  const auto configured = probes.next_settings.find("lc_monetary");
  const auto is_tried = [&](const std::string& locale) {
    return probes.start.verdict == Trial_Start::Verdict::starts &&
           configured != probes.next_settings.end() && configured->second == locale;
  };
  int attempts = 0;
  for (const std::string& locale : used) {
    if (locale == "C" || locale == "POSIX" || is_tried(locale)) continue;
    if (host.is_rehearsal && ++attempts > most_rehearsed_locales) {
      locales.unknown = {"only --check-cluster tries more than " +
                         std::to_string(most_rehearsed_locales) + " locales"};
      return;
    }
    const Program_Result result = try_locale(host, locale);
    if (result.succeeded()) continue;
    if (result.has_timed_out || !try_locale(host, "C").succeeded()) {
      locales.unknown = {"the program postgres does not run with the configuration on disk"};
      return;
    }
    locales.missing.insert(is_word(locale, "_-.@") ? locale : "with an unusual name");
  }
}

// One login at a time, so that the clients keep their connections.
Host_Lacks probe_libraries(const Host& host) {
  Host_Lacks libraries;
  Login login = host.postgres.database->superuser;
  for (const Strings& database : host.query({login, databases_sql})) {
    login.conninfo["dbname"] = database.at(0);
    const Query_Result result = host.try_query({login, missing_libraries_sql});
    if (!result.error.empty())
      libraries.unknown.insert("the database " + database.at(0) + " cannot be queried");
    for (const Strings& row : result.rows) {
      const std::string name = row.at(1).empty() ? "the library " + row.at(0)
                                                 : "the library of the extension " + row.at(1);
      if (row.at(2) == "t") {
        libraries.missing.insert(name);
      } else {
        libraries.unknown.insert(name + " may be elsewhere in dynamic_library_path");
      }
    }
  }
  return libraries;
}

void compare_locales(const Inputs& inputs, Plan& plan) {
  for (const std::string& locale : inputs.probes.locales.missing) {
    report_lack(inputs,
                "This host lacks the locale " + locale +
                    ", so logins to the databases that use it fail. Install the locale, and then "
                    "restart PostgreSQL.",
                plan);
  }
  for (const std::string& reason : inputs.probes.locales.unknown) plan.add(Unchecked{reason});
}

void compare_extensions(const Inputs& inputs, Plan& plan) {
  for (const std::string& library : inputs.probes.libraries.missing) {
    report_lack(inputs,
                "This host lacks " + library +
                    ", so the queries that use it fail. Install the same package on every node.",
                plan);
  }
  for (const std::string& reason : inputs.probes.libraries.unknown)
    plan.add(Unchecked{.reason = reason, .kind = Unchecked::Kind::expected});
}

}  // namespace primgr::ops
