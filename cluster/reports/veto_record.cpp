#include "cluster/reports/veto_record.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "base/file.hpp"
#include "base/text.hpp"
#include "cluster/reports/fields.hpp"
#include "cluster/reports/position_field.hpp"

namespace primgr {

std::optional<Primary_Position> Veto_Record::remembered_position(std::optional<Time> unseen) const {
  if (!primary_position || (unseen && *unseen <= ago)) return std::nullopt;
  Primary_Position position = *primary_position;
  position.age += ago;
  return position;
}

void fields(Fields& f, Veto_Record& veto) {
  // In the order of Veto_Cause.
  constexpr std::string_view words[] = {"primaryInUse", "loss", "other"};
  std::string cause(words[static_cast<std::size_t>(veto.cause)]);
  f("reason", veto.reason)("cause", cause)("agoSeconds", veto.ago)("lastedSeconds", veto.lasted);
  position_field(f, "primaryPosition", veto.primary_position);
  const auto* known = std::ranges::find(words, cause);
  if (known != std::end(words)) veto.cause = static_cast<Veto_Cause>(known - words);
}

std::string veto_directory(int port) {
  return "/run/primgr-veto/" + std::to_string(port);
}

std::string veto_path(const std::string& node_name, int port) {
  return veto_directory(port) + "/" + url_encoded(node_name) + ".json";
}

std::optional<Veto_Record> parse_veto(const std::string& text, Time now) {
  constexpr std::size_t longest_reason = 600;
  const Json file = parse_json(text);
  // /run is emptied at boot, so the time since boot is a valid clock for it.
  const std::optional<double> written = number_at(file, "boottime");
  if (!written || *written < 0 || *written > in_seconds(now) + 1) return std::nullopt;
  Veto_Record veto;
  Fields read(file);
  fields(read, veto);
  veto.reason.resize(std::min(veto.reason.size(), longest_reason));
  veto.ago = std::max(now - from_seconds(*written), Time::zero());
  if (veto.reason.empty()) return std::nullopt;
  return veto;
}

std::string print_veto(Veto_Record veto, Time now) {
  Json file;
  Fields written(file);
  fields(written.shown("boottime", in_seconds(now - veto.ago)), veto);
  return dump(file) + "\n";
}

std::optional<Veto_Record> read_veto(const std::string& path) try {
  return parse_veto(read_file(path), kernel_boottime());
} catch (const Input_Error&) {
  return std::nullopt;
}

}  // namespace primgr
