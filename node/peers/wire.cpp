#include "node/peers/wire.hpp"

#include <algorithm>
#include <climits>
#include <limits>
#include <nlohmann/json.hpp>

#include "base/text.hpp"

namespace primgr {

namespace {

using std::chrono::milliseconds;

constexpr std::int64_t longest_milliseconds = 3'600'000;
// The greatest length of a token, of the digests in State_Report::list, and of an instance.
constexpr std::size_t longest_token = 64;

// ---- reading: a value of another type than expected counts as none

// A string, cut off at that length; empty if there is none.
std::string string_at(const Json& object, const char* key,
                      std::size_t longest = std::string::npos) {
  const Json& value = at(object, key);
  return value.is_string() ? value.get<std::string>().substr(0, longest) : std::string();
}

// The state in the reply; the original implementation has another key.
std::string state_at(const Json& body) {
  return string_at(body, at(body, "state").is_string() ? "state" : "State");
}

// A number of milliseconds, limited to an hour; none if there is none. Zero if it is no integer.
std::optional<Time> milliseconds_at(const Json& object, const char* key,
                                    std::int64_t most = longest_milliseconds) {
  if (!object.contains(key)) return std::nullopt;
  const Json& value = object[key];
  if (!value.is_number_integer()) return Time::zero();
  return milliseconds(std::clamp<std::int64_t>(value.get<std::int64_t>(), 0, most));
}

std::optional<int> positive_at(const Json& object, const char* key) {
  const Json& value = at(object, key);
  const bool is_one = value.is_number_unsigned() && value.get<std::uint64_t>() <= INT_MAX;
  return is_one ? std::optional(value.get<int>()) : std::nullopt;
}

// Sorted node_ids. None: it is not an array of them.
std::optional<lists::Members> members_at(const Json& object, const char* key) {
  const Json& value = at(object, key);
  if (!value.is_array() || value.size() > lists::most_members) return std::nullopt;
  lists::Members members;
  for (const Json& id : value) {
    if (!id.is_number_unsigned() || id.get<std::uint64_t>() > INT_MAX) return std::nullopt;
    if (!members.empty() && id.get<int>() <= members.back()) return std::nullopt;
    members.push_back(id.get<int>());
  }
  return members;
}

// What it says of the promise.
void read_terms(const Json& body, Ballot& ballot) {
  ballot.lease = milliseconds_at(body, "lease").value_or(Time::max());
  ballot.token = string_at(body, "token", longest_token);
  ballot.bound_for = milliseconds_at(body, "bound").value_or(Time::zero());
  // All of it, or nothing. A name has 63 bytes at most.
  const std::string before = string_at(body, "before");
  const bool is_whole =
      at(body, "since").is_number_integer() && at(body, "handedBack").is_boolean();
  if (is_whole && before.size() <= 63) ballot.before = before;
  ballot.since = milliseconds_at(body, "since").value_or(Time::zero());
  ballot.handed_back = at(body, "handedBack") == true;
}

// Why a voter names no node.
Reason read_refusal(const Json& body) {
  if (at(body, "lostWal") == true) return Cause::lost_wal;
  if (const int newer = positive_at(body, "newerTimeline").value_or(0))
    return {Cause::newer_timeline, std::to_string(newer)};
  if (at(body, "overtaken") == true) return Cause::overtaken;
  const std::string state = state_at(body);
  if (parse_state(state) == State::down) return Cause::no_database;
  if (body.contains("bound")) return Cause::unknown_lease;
  return Reason("its state is " + (state.empty() ? "not reported" : state));
}

// A parameter in ms, limited to an hour; none if it is no number.
std::optional<Time> milliseconds_param(const Params& params, const std::string& name) {
  const std::string text = param(params, name);
  const auto value = whole_number<std::int64_t>(text);
  if (value) return milliseconds(std::clamp<std::int64_t>(*value, 0, longest_milliseconds));
  const bool is_longer = !text.empty() && text.find_first_not_of("0123456789") == text.npos;
  return is_longer ? std::optional<Time>(milliseconds(longest_milliseconds)) : std::nullopt;
}

// A number in decimal digits. None: it is not a number, or not from 0 to `most`.
template <class Whole>
std::optional<Whole> parse_whole(std::string_view text,
                                 std::uint64_t most = std::numeric_limits<Whole>::max()) {
  const auto value = whole_number<std::uint64_t>(text);
  return value && *value <= most ? std::optional(static_cast<Whole>(*value)) : std::nullopt;
}

// The number of a list, or a round, as text: ROUND.MAKER.COUNT.
std::string print_number(const lists::Number& number) {
  return std::to_string(number.round.number) + "." + std::to_string(number.round.maker) + "." +
         std::to_string(number.count);
}

std::optional<lists::Number> parse_number(std::string_view text) {
  const std::vector<std::string> parts = split(text, '.');
  if (parts.size() != 3) return std::nullopt;
  const auto round = parse_whole<std::uint64_t>(parts[0], lists::highest_round);
  const auto maker = parse_whole<int>(parts[1]);
  const auto count = parse_whole<std::uint32_t>(parts[2]);
  if (!round || !maker || !count) return std::nullopt;
  return lists::Number{{*round, *maker}, *count};
}

// None: there is no valid one.
std::optional<lists::Statement> read_statement(const Json& says) {
  const auto flag = [&](const char* key) { return at(says, key) == true; };
  const auto number = [&](const char* key) { return parse_number(string_at(says, key)); };
  const auto noted = number("noted"), current = number("current");
  if (!noted || noted->count != 0 || !current) return std::nullopt;
  const lists::Number none{};
  const auto held = number("held").value_or(none), stored = number("acknowledged").value_or(none);
  const bool forgetful = flag("forgetful"), vote = flag("vote") || forgetful;
  return lists::Statement{*current, vote, forgetful, flag("newer"), noted->round, held, stored};
}

std::string print_scope(const lists::Scope& scope) {
  return (scope.site ? "&site=" + url_encoded(*scope.site) : "") +
         (scope.system ? "&system=" + std::to_string(scope.system) : "");
}

// None: the system identifier is no number.
std::optional<lists::Scope> read_scope(const Params& params) {
  lists::Scope scope;
  if (params.contains("site")) scope.site = param(params, "site");
  if (!params.contains("system")) return scope;
  const auto system = parse_whole<std::uint64_t>(param(params, "system"));
  scope.system = system.value_or(0);
  return system ? std::optional(scope) : std::nullopt;
}

std::optional<Candidacy> read_candidacy(const Params& params) {
  const auto id = parse_whole<int>(param(params, "id"));
  const auto round = parse_whole<std::uint64_t>(param(params, "round"), lists::highest_round);
  const auto current = parse_number(param(params, "current"));
  const std::string made = param(params, "pending");
  const auto pending = made.empty() ? lists::Number() : parse_number(made);
  const auto scope = read_scope(params);
  const auto timeline =
      params.contains("timeline") ? parse_whole<int>(param(params, "timeline")) : 0;
  if (!id || !round || !current || !pending || !scope || !timeline) return std::nullopt;
  Candidacy lists{*scope, {*id, *current, *round, *pending}, *timeline};
  const auto wal = parse_lsn(param(params, "wal"));
  const auto age = parse_whole<int>(param(params, "walAge"));
  if (wal && age) lists.wal = {*wal, milliseconds(*age), *id};
  return lists;
}

// ---- writing

Json print_statement(const lists::Statement& lists) {
  Json said = {{"current", print_number(lists.current)},
               {"noted", print_number({lists.noted, 0})},
               {"vote", lists.vote && !lists.forgetful}};
  // In the message, a forgetful vote has this key instead of `vote`.
  if (lists.forgetful) said["forgetful"] = true;
  if (lists.newer) said["newer"] = true;
  if (lists.held) said["held"] = print_number(lists.held);
  if (lists.acknowledged) said["acknowledged"] = print_number(lists.acknowledged);
  return said;
}

// Never less than it is.
milliseconds whole_age(const Stored_Wal& wal) {
  return std::chrono::ceil<milliseconds>(wal.age);
}

int status_of(State state) {
  constexpr int statuses[] = {200, 202, 509, 503};
  return statuses[static_cast<int>(state)];
}

}  // namespace

std::size_t most_reply_bytes(std::string_view target) {
  if (target.starts_with("/node")) return max_node_size;
  return target.starts_with("/lists") ? most_list_bytes : max_reply_size;
}

Json or_null(const std::optional<State>& state) {
  return state ? Json(to_string(*state)) : Json(nullptr);
}

Json name_body(const char* key, const std::string& name) {
  const std::string host = host_name(name);
  Json body = {{key, host}};
  if (host != name) body["node"] = name;
  return body;
}

// ---- questions ----------------------------------------------------------------------------------

Params parameters_of(std::string_view target) {
  Params params;
  const std::size_t query = target.find('?');
  if (query == target.npos) return params;
  for (const std::string& field : split(target.substr(query + 1), '&')) {
    const std::size_t equals = field.find('=');
    const std::string value = equals == field.npos ? "" : field.substr(equals + 1);
    params.emplace(field.substr(0, equals), url_decoded(value).value_or(value));
  }
  return params;
}

std::string print_question(const Question& question) {
  const std::string to = url_encoded(question.peer.name);
  if (const auto* state = std::get_if<State_Question>(&question.content)) {
    return "/state?node=" + to + print_scope({{}, state->system});
  }
  if (const auto* lists = std::get_if<Lists_Question>(&question.content)) {
    return "/lists?node=" + to + print_scope(lists->scope);
  }
  if (const auto* sync = std::get_if<Standby_Question>(&question.content)) {
    return "/standby?name=" + url_encoded(sync->standby);
  }
  if (const auto* vote = std::get_if<Handed_Back>(&question.content)) {
    return "/primary?candidate=" + url_encoded(vote->by) + "&handback=" + url_encoded(vote->token) +
           "&voter=" + to + (vote->ago ? "&ago=" + print_milliseconds(*vote->ago) : "");
  }
  const auto& vote = std::get<Vote_Question>(question.content);
  if (vote.candidate.empty()) return "/primary?voter=" + to;
  const auto& [scope, numbers, timeline, wal] = vote.lists;
  const auto& [id, current, round, pending] = numbers;
  std::string target = "/primary?candidate=" + url_encoded(vote.candidate) +
                       "&id=" + std::to_string(id) + "&round=" + std::to_string(round) +
                       "&current=" + print_number(current);
  if (pending) target += "&pending=" + print_number(pending);
  target += print_scope(scope);
  if (timeline) target += "&timeline=" + std::to_string(timeline);
  if (wal) {
    target += "&wal=" + print_lsn(wal->end) + "&walAge=" + print_milliseconds(whole_age(*wal));
  }
  if (!vote.token.empty()) target += "&token=" + url_encoded(vote.token);
  if (!vote.instance.empty()) target += "&instance=" + url_encoded(vote.instance);
  return target + "&voter=" + to;
}

std::variant<std::monostate, Vote_Question, Handed_Back> read_primary_question(
    const Params& params, std::string_view name) {
  const std::string voter = param(params, "voter"), candidate = param(params, "candidate");
  if (!voter.empty() && !names_equal(voter, name)) return {};
  if (params.contains("handback")) {
    return Handed_Back{candidate, param(params, "handback"), milliseconds_param(params, "ago")};
  }
  if (candidate.empty()) return Vote_Question();
  auto lists = read_candidacy(params);
  if (!lists) return {};
  return Vote_Question{candidate, param(params, "token"), std::move(*lists),
                       param(params, "instance").substr(0, longest_token)};
}

bool is_state_question(const Params& params, std::string_view name) {
  return names_equal(param(params, "node"), name);
}

std::optional<lists::Scope> read_lists_question(const Params& params, std::string_view name) {
  return is_state_question(params, name) ? read_scope(params) : std::nullopt;
}

// ---- answers ------------------------------------------------------------------------------------

Answer primary_answer(const Ballot& ballot, bool down) {
  Json without_name = {{"state", to_string(down ? State::down : State::unknown)}};
  if (ballot.newer_timeline) without_name["newerTimeline"] = ballot.newer_timeline;
  if (ballot.lost_wal) without_name["lostWal"] = true;
  if (ballot.overtaken) without_name["overtaken"] = true;
  Json body = name_body("Primary", ballot.names);
  if (ballot.lists) body["lists"] = without_name["lists"] = print_statement(*ballot.lists);
  if (ballot.granted) {
    body["lease"] = ballot.lease / 1ms;
    if (!ballot.token.empty()) body["token"] = ballot.token;
  } else if (ballot.bound_for > Time::zero()) {
    body["bound"] = without_name["bound"] = ballot.bound_for / 1ms;
  }
  Json more = body;
  if (ballot.granted && !ballot.before.empty()) {
    more["before"] = ballot.before;
    more["since"] = ballot.since / 1ms;
    more["handedBack"] = ballot.handed_back;
  }
  // If the answer is too long, only the vote is sent.
  for (const Json* said : {&more, &body}) {
    Answer answer{200, dump(*said)};
    if (!ballot.names.empty() && answer.body.size() <= max_reply_size) return answer;
  }
  return {503, dump(without_name)};
}

Answer state_answer(const State_Report& report) {
  Json body = {{"state", to_string(report.state)}, {"unbound", nullptr}, {"list", report.list}};
  if (report.unbound) body["unbound"] = *report.unbound / 1ms;
  if (report.state == State::primary) {
    body["position"] = report.position ? Json(print_lsn(*report.position)) : Json(nullptr);
  }
  body["timeline"] = or_null(report.timeline);
  if (const auto& wal = report.wal) {
    body["wal"] = print_lsn(wal->end);
    body["walAge"] = whole_age(*wal) / 1ms;
    body["walFrom"] = wal->from;
  }
  if (report.system) body["system"] = std::to_string(report.system);
  if (!report.instance.empty()) body["instance"] = report.instance;
  if (report.id) body["id"] = report.id;
  if (report.late) body["late"] = *report.late / 1ms;
  if (report.idle) {
    body["idle"] = report.idle->from / 1ms;
    body["idleUntil"] = report.idle->to / 1ms + 1;
  }
  if (const auto& role = report.regular_role) {
    body["followed"] = role->primary;
    body["followedAge"] = std::chrono::ceil<milliseconds>(role->age) / 1ms;
  }
  if (report.promoting) body["promoting"] = true;
  if (report.claim.served_timeline) body["served"] = report.claim.served_timeline;
  if (report.claim.contends) body["contends"] = true;
  if (report.claim.holder_node) body["holder"] = report.claim.holder_node;
  if (report.claim.is_void) body["void"] = true;
  // Lists that would make the answer too long are left out, and are then not known.
  std::size_t size = dump(body).size();
  const auto add_if_it_fits = [&](const Json& fields) {
    const std::size_t with = size + dump(fields).size();
    if (with > max_reply_size) return;
    body.update(fields);
    size = with;
  };
  if (const auto& absentees = report.absentees) {
    add_if_it_fits({{"absent", absentees->absent}, {"overtaken", absentees->overtaken}});
  }
  if (const auto& wait = report.commit_wait;
      wait && dump(wait->standby_names).size() <= max_reply_size / 2) {
    add_if_it_fits({{"waitsFor", wait->standby_names}, {"waitsSince", print_lsn(wait->since)}});
  }
  return {status_of(report.state), dump(body)};
}

Answer state_answer(State state, int id, const std::string& name) {
  // Every health check comes here, so it gets its answer without a JSON document.
  if (!id) return {status_of(state), R"({"state":")" + std::string(to_string(state)) + R"("})"};
  Json body = {{"state", to_string(state)}, {"id", id}};
  if (!name.empty() && dump(name).size() <= max_reply_size / 2) body["name"] = name;
  return {status_of(state), dump(body)};
}

Answer standby_answer(const Sync_Report& report) {
  if (report.sync.empty()) return {503, dump({{"reason", report.why}})};
  return {200, dump({{"sync", report.sync}, {"ageSeconds", in_seconds(report.age)}})};
}

// ---- what comes back ----------------------------------------------------------------------------

Replied read_reply(const Question& question, const Http_Reply& reply) noexcept try {
  const Question_Kind kind = question.kind();
  Replied replied{kind, question.peer.id, question.number, reply.status != 0,
                  reply.something_answers};
  replied.sent_at = reply.sent_at;
  replied.why = reply.error;
  if (kind == Question_Kind::vote) replied.says = http_node_reports_primary(reply, replied.why);
  if (kind == Question_Kind::state) replied.says = http_node_reports_state(reply);
  if (kind == Question_Kind::standby) replied.says = read_standby_reply(reply);
  if (kind == Question_Kind::lists) {
    if (auto lists = read_lists_reply(reply)) replied.says = std::move(*lists);
  }
  return replied;
} catch (const std::bad_alloc&) {
  return {question.kind(), question.peer.id, question.number};
}

Ballot http_node_reports_primary(const Http_Reply& reply, Reason& why) {
  const Json body = parse_json(reply.body);
  Ballot ballot;
  ballot.lists = read_statement(at(body, "lists"));
  why.clear();
  if (reply.status == 0) {
    why = reply.error;
  } else if (reply.status == 200) {
    read_terms(body, ballot);
    const std::string name = string_at(body, "Primary"), node = string_at(body, "node");
    ballot.names = !name.empty() && names_equal(node, name) ? node : name;
    if (name.empty()) why = "HTTP status 200, but the response names no primary";
  } else if (reply.status == 503) {
    why = read_refusal(body);
  } else {
    why = Reason("HTTP status " + std::to_string(reply.status));
  }
  return ballot;
}

State_Report http_node_reports_state(const Http_Reply& reply) {
  State_Report report;
  const Json body = parse_json(reply.body);
  const std::optional<State> state = parse_state(state_at(body));
  if (!state || reply.status != status_of(*state)) return report;
  report.state = *state;
  report.id = positive_at(body, "id").value_or(0);
  report.name = string_at(body, "name");
  report.detailed = body.contains("unbound");
  if (!report.detailed) return report;
  if (body["unbound"].is_number_integer()) report.unbound = milliseconds_at(body, "unbound");
  const auto idle = milliseconds_at(body, "idle"), until = milliseconds_at(body, "idleUntil");
  if (idle && until) report.idle = {*idle, *until};
  report.list = string_at(body, "list", longest_token);
  report.timeline = positive_at(body, "timeline");
  const auto wal = parse_lsn(string_at(body, "wal"));
  const auto age = positive_at(body, "walAge"), from = positive_at(body, "walFrom");
  if (wal && age && from) report.wal = {*wal, milliseconds(*age), *from};
  report.system = parse_whole<std::uint64_t>(string_at(body, "system")).value_or(0);
  if (const auto since = parse_lsn(string_at(body, "waitsSince")))
    report.commit_wait = {string_at(body, "waitsFor"), *since};
  report.instance = string_at(body, "instance", longest_token);
  constexpr std::int64_t year = 365ll * 24 * longest_milliseconds;
  report.late = milliseconds_at(body, "late", year);
  if (const auto primary = positive_at(body, "followed");
      primary && at(body, "followedAge").is_number_unsigned()) {
    report.regular_role = {*milliseconds_at(body, "followedAge", year), *primary};
  }
  report.promoting = at(body, "promoting") == true;
  report.claim = {.served_timeline = positive_at(body, "served").value_or(0),
                  .contends = at(body, "contends") == true,
                  .holder_node = positive_at(body, "holder").value_or(0),
                  .is_void = at(body, "void") == true};
  if (*state != State::primary) return report;
  report.position = parse_lsn(string_at(body, "position"));
  const auto absent = members_at(body, "absent"), overtaken = members_at(body, "overtaken");
  if (absent && overtaken) report.absentees = {*absent, *overtaken};
  return report;
}

Sync_Report read_standby_reply(const Http_Reply& reply) {
  if (reply.status == 0) return unknown_sync(reply.error.empty() ? "no reply" : reply.error);
  if (reply.status != 200 && reply.status != 503) {
    return unknown_sync("HTTP status " + std::to_string(reply.status));
  }
  const Json body = parse_json(reply.body);
  if (reply.status == 503) {
    constexpr std::size_t longest_reason = 200;  // the text is passed on to clients
    const std::string why = string_at(body, "reason", longest_reason);
    return unknown_sync(why.empty() ? "HTTP status 503" : why);
  }
  constexpr double longest = 3600;
  const std::string sync = string_at(body, "sync");
  const double age = number_at(body, "ageSeconds").value_or(-1);
  if (!is_sync_state(sync) || !(age >= 0 && age <= longest)) {
    return unknown_sync("it sent an invalid reply to /standby");
  }
  return {sync, from_seconds(age), ""};
}

}  // namespace primgr
