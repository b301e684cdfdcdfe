#include "cli/haproxy_source.hpp"

#include <unistd.h>

#include "base/error.hpp"
#include "base/format.hpp"
#include "base/log.hpp"
#include "base/text.hpp"
#include "config/haproxy_lines.hpp"
#include "daemon/http/tls.hpp"

namespace primgr {

namespace {

void read_source_parameter(const std::string& parameter, Haproxy_Source& source) {
  const std::string key = parameter.substr(0, parameter.find('='));
  const std::string value =
      url_decoded(parameter.substr(std::min(key.size() + 1, parameter.size()))).value_or("");
  if (key == "site" && !value.empty()) {
    source.site = value;
  } else if (key == "bind") {
    source.bind = parse_client_address(value);
  } else if (!key.empty() && key != "sections") {
    throw Input_Error("\"" + parameter + "\" is neither site=NAME nor bind=ADDRESS");
  }
}

// With HAProxy's own certificate and CA, if it has them. Otherwise HAProxy does not verify the node
// either.
Http_Reply request_haproxy_cluster(const Url& daemon) {
  Tls_Files files;
  if (daemon.tls && access(haproxy_ca_file, F_OK) == 0)
    files = {haproxy_certificate_file, haproxy_certificate_file, haproxy_ca_file};
  const Stderr_Log log(Log_Level::error, Log_Format::text);
  const Tls tls(files, log);
  return ask_daemon(tls, daemon, /*own=*/!tls.verifies(), "/haproxy.cfg?json", 10s);
}

}  // namespace

Haproxy_Source parse_haproxy_source(const std::string& text) {
  const bool has_scheme = text.contains("://");
  const std::string url = has_scheme ? text : "http://" + text;
  const std::size_t end = std::min(url.find_first_of("/?", url.find("://") + 3), url.size());
  const std::size_t query = std::min(url.find('?'), url.size());
  Haproxy_Source source{parse_url(url.substr(0, std::min(end, query))), has_scheme};
  const std::string path = url.substr(end, query - end);
  if (!is_haproxy_word(source.daemon.address.host) ||
      (!path.empty() && path != "/" && path != "/haproxy.cfg"))
    throw Input_Error("\"" + text + "\" is neither HOST[:PORT] nor the URL of a node");
  for (const std::string& parameter : split(url.substr(std::min(query + 1, url.size())), '&'))
    read_source_parameter(parameter, source);
  return source;
}

Address parse_client_address(const std::string& text) {
  if (const std::optional<std::string> host = parse_bind_address(text)) return {*host};
  const Address address = parse_address(text, false);
  if (const std::optional<std::string> host = parse_bind_address(address.host))
    return {*host, address.port};
  throw Input_Error("\"" + address.host +
                    "\" is neither an IP address that is not link-local, nor * for all of them");
}

std::expected<Haproxy_Cluster, std::string> fetch_haproxy_cluster(Haproxy_Source& source) {
  Http_Reply reply = request_haproxy_cluster(source.daemon);
  if (reply.status == 0 && reply.something_answers && !source.has_scheme) {
    source.daemon.tls = source.has_scheme = true;
    reply = request_haproxy_cluster(source.daemon);
  }
  const std::string url = print_url(source.daemon);
  if (reply.status == 0) {
    throw std::runtime_error(formatted(
        "no answer from {}: {}. {}", url, std::string(reply.error),
        source.daemon.tls && reply.something_answers
            ? formatted("The port must be primgr's, not PostgreSQL's. With tls_ca, this host "
                        "needs {} and {}",
                        haproxy_ca_file, haproxy_certificate_file)
            : "Check that primgr runs there, and that no firewall is in the way"));
  }
  if (reply.status == 503) return std::unexpected("repmgr.nodes has not been read");
  if (reply.body.starts_with('#') && (reply.status == 200 || reply.status == 400))
    throw std::runtime_error("primgr at " + url + " is too old for this command. Upgrade it first");
  try {
    return parse_haproxy_cluster(reply.status == 200 ? reply.body : "");
  } catch (const Input_Error& error) {
    throw std::runtime_error(formatted("the answer of {} is not primgr's: HTTP status {}, and {}",
                                       url, reply.status, error.what()));
  }
}

}  // namespace primgr
