#include "cli/client.hpp"

#include "daemon/api/node_document.hpp"

namespace primgr {

Url own_daemon_url(const Config& config) {
  Url url{!config.tls.cert.empty(), config.listen};
  if (url.address.host == "0.0.0.0" || url.address.host == "*") url.address.host = "127.0.0.1";
  if (url.address.host == "::") url.address.host = "::1";
  return url;
}

Own_Daemon ask_own_node(const Config& config, const Tls& tls) {
  const Url url = own_daemon_url(config);
  const Http_Reply reply = ask_daemon(tls, url, true, "/node?history=0", answer_limit);
  Own_Daemon daemon;
  daemon.answered = reply.status != 0;
  daemon.address = print_address(url.address);
  daemon.node = parse_node_document(config.node.node_name, reply, daemon.why);
  return daemon;
}

}  // namespace primgr
