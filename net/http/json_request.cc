// Requests of /api/v1 as the door reads them; net/http/json_api.h has the shapes.
#include <algorithm>
#include <array>
#include <limits>
#include <nlohmann/json.hpp>
#include <set>
#include <span>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/limits.h"
#include "net/http/json_api.h"
#include "net/http/json_words.h"
#include "net/service/json_text.h"

namespace capstan::net {

namespace {

using Json = nlohmann::ordered_json;

// ---- Decoding -----------------------------------------------------------------------------------

// Reads the fields of one object and remembers the first thing that is wrong. Every read names its
// field, so at the end a field nobody read is a misspelling.
class Fields {
 public:
  explicit Fields(const Json& object) : object_(object) {
    if (!object.is_object()) complain("expected a JSON object");
  }

  bool has(const char* name) {
    seen_.insert(name);
    return object_.is_object() && object_.contains(name);
  }
  const Json* find(const char* name) { return has(name) ? &object_[name] : nullptr; }

  bool flag(const char* name, bool otherwise = false) {
    const Json* field = find(name);
    if (field == nullptr) return otherwise;
    if (!field->is_boolean()) complain(std::string(name) + " must be true or false");
    return field->is_boolean() ? field->get<bool>() : otherwise;
  }
  std::int64_t number(const char* name, std::int64_t otherwise = 0) {
    const Json* field = find(name);
    if (field == nullptr) return otherwise;
    // An unsigned number past the signed range would wrap.
    const bool fits = field->is_number_integer() &&
                      (!field->is_number_unsigned() ||
                       field->get<std::uint64_t>() <=
                           static_cast<std::uint64_t>(std::numeric_limits<std::int64_t>::max()));
    if (!fits) complain(std::string(name) + " must be an integer");
    return fits ? field->get<std::int64_t>() : otherwise;
  }
  // Of what may be past 2^53, where some readers of JSON lose digits of a number.
  std::int64_t hex(const char* name) {
    if (!has(name)) return 0;
    const std::optional<std::int64_t> id = id_of_text(text(name));
    if (!id) complain(std::string(name) + " must be a string of hex digits");
    return id.value_or(0);
  }
  std::string text(const char* name) {
    const Json* field = find(name);
    if (field == nullptr) return {};
    if (!field->is_string()) complain(std::string(name) + " must be a string");
    return field->is_string() ? field->get<std::string>() : std::string();
  }
  // A string, or {"base64":".."}.
  std::string bytes(const char* name) {
    const Json* field = find(name);
    return field == nullptr ? std::string() : bytes_of(*field, name);
  }
  // A list of such.
  std::vector<std::string> all_bytes(const char* name) {
    const Json* field = find(name);
    std::vector<std::string> out;
    if (field == nullptr || !field->is_array()) complain(std::string(name) + " must be a list");
    if (field == nullptr || !field->is_array()) return out;
    for (const Json& each : *field) out.push_back(bytes_of(each, name));
    return out;
  }
  template <class Enum>
  Enum word(const char* name, std::span<const std::string_view> words) {
    if (!has(name)) return Enum{};
    const std::string given = text(name);
    for (std::size_t i = 0; i < words.size(); ++i) {
      if (words[i] == given) return static_cast<Enum>(i);
    }
    std::string known;
    for (std::string_view each : words) known += (known.empty() ? "" : ", ") + std::string(each);
    complain(std::string(name) + " must be one of " + known);
    return Enum{};
  }

  void complain(std::string sentence) {
    if (wrong_.empty()) wrong_ = std::move(sentence);
  }
  // What is wrong; empty: nothing. Call last.
  const std::string& verdict() {
    if (wrong_.empty() && object_.is_object()) {
      for (const auto& [name, value] : object_.items()) {
        if (!seen_.contains(name)) complain("unknown field \"" + name.substr(0, 100) + "\"");
      }
    }
    return wrong_;
  }

 private:
  std::string bytes_of(const Json& value, const char* name) {
    if (value.is_string()) return value.get<std::string>();
    if (value.is_object() && value.size() == 1 && value.contains("base64") &&
        value["base64"].is_string()) {
      if (auto decoded = base64_decoded(value["base64"].get_ref<const std::string&>())) {
        return std::move(*decoded);
      }
    }
    complain(std::string(name) + " must be a string or {\"base64\":\"..\"}");
    return {};
  }

  const Json& object_;
  std::set<std::string> seen_;
  std::string wrong_;
};

KeyRange key_range(Fields& fields) {
  KeyRange range{.key = fields.bytes("key"), .end = fields.bytes("end")};
  const bool prefix = fields.flag("prefix");
  if (prefix && !range.end.empty()) fields.complain("prefix and end are mutually exclusive");
  if (prefix) {
    range.end = end_of_prefix(range.key);
    // Every key starts with the empty prefix; the first possible key is one zero byte.
    if (range.key.empty()) range.key.assign(1, '\0');
  }
  return range;
}

RangeRequest range_request(Fields& fields) {
  RangeRequest r;
  r.range = key_range(fields);
  r.limit = fields.number("limit");
  r.revision = fields.number("revision");
  r.sort_order = fields.word<SortOrder>("order", kOrders);
  r.sort_target = fields.word<SortTarget>("sort", kSorts);
  r.serializable = fields.flag("serializable");
  r.keys_only = fields.flag("keys_only");
  r.count_only = fields.flag("count_only");
  r.min_mod_revision = fields.number("min_mod_revision");
  r.max_mod_revision = fields.number("max_mod_revision");
  r.min_create_revision = fields.number("min_create_revision");
  r.max_create_revision = fields.number("max_create_revision");
  return r;
}

PutRequest put_request(Fields& fields) {
  return {.key = fields.bytes("key"),
          .value = fields.bytes("value"),
          .lease = fields.hex("lease"),
          .prev_kv = fields.flag("prev_kv"),
          .ignore_value = fields.flag("ignore_value"),
          .ignore_lease = fields.flag("ignore_lease")};
}

DeleteRangeRequest delete_request(Fields& fields) {
  return {.range = key_range(fields), .prev_kv = fields.flag("prev_kv")};
}

AuthRequest auth_request(Fields& fields, AuthRequest::Action action) {
  using Action = AuthRequest::Action;
  AuthRequest r{.action = action, .user = fields.text("user"), .role = fields.text("role")};
  const bool has_password = action == Action::kAddUser || action == Action::kSetPassword;
  if (has_password) r.secret = fields.text("password");
  const bool grants = action == Action::kGrantPermission;
  if (grants) r.permission.kind = fields.word<Permission::Kind>("access", kAccessWords);
  if (grants || action == Action::kRevokePermission) r.permission.range = key_range(fields);
  return r;
}

Compare compare(const Json& json, std::string& wrong) {
  Fields fields(json);
  Compare c;
  c.range = key_range(fields);
  c.target = fields.word<CompareTarget>("target", kTargets);
  c.result = fields.word<CompareResult>("result", kResults);
  if (c.target == CompareTarget::kValue) {
    c.value = fields.bytes("value");
  } else if (c.target == CompareTarget::kLease) {
    c.number = fields.hex("lease");
  } else {
    c.number = fields.number("number");
  }
  if (wrong.empty()) wrong = fields.verdict();
  return c;
}

RequestOp request_op(const Json& json, std::size_t depth, std::string& wrong);

std::vector<RequestOp> request_ops(Fields& fields, const char* name, std::size_t depth) {
  std::vector<RequestOp> ops;
  const Json* list = fields.find(name);
  if (list == nullptr) return ops;
  if (!list->is_array()) {
    fields.complain(std::string(name) + " must be a list");
    return ops;
  }
  std::string wrong;
  for (const Json& each : *list) {
    ops.push_back(request_op(each, depth, wrong));
    if (!wrong.empty()) break;
  }
  if (!wrong.empty()) fields.complain(std::string(name) + ": " + wrong);
  return ops;
}

TxnRequest txn_request(Fields& fields, std::size_t depth) {
  TxnRequest txn;
  if (depth > kTxnDepthMax) {
    fields.complain("transactions are nested deeper than " + std::to_string(kTxnDepthMax) +
                    " levels");
    return txn;
  }
  if (const Json* list = fields.find("compare")) {
    std::string wrong;
    if (!list->is_array()) wrong = "must be a list";
    if (list->is_array()) {
      for (const Json& each : *list) txn.compare.push_back(compare(each, wrong));
    }
    if (!wrong.empty()) fields.complain("compare: " + wrong);
  }
  txn.success = request_ops(fields, "success", depth);
  txn.failure = request_ops(fields, "failure", depth);
  txn.in_order = fields.flag("in_order");
  return txn;
}

WriteRange range_of_writes(const Json& json, std::string& wrong) {
  Fields fields(json);
  const auto number = [&](const char* name) {
    return static_cast<std::uint64_t>(std::max<std::int64_t>(fields.number(name), 0));
  };
  WriteRange range;
  range.actor.node = {static_cast<std::uint64_t>(fields.hex("node"))};
  range.actor.incarnation = static_cast<Incarnation>(number("incarnation"));
  range.after = {number("after")};
  range.upto = {number("upto")};
  if (wrong.empty()) wrong = fields.verdict();
  return range;
}

FatesRequest fates_request(Fields& fields) {
  FatesRequest request;
  const Json* list = fields.find("writes");
  std::string wrong;
  if (list == nullptr || !list->is_array()) {
    wrong = "must be a list";
  } else {
    for (const Json& each : *list) request.writes.push_back(range_of_writes(each, wrong));
  }
  if (!wrong.empty()) fields.complain("writes: " + wrong);
  return request;
}

std::vector<MemberId> member_ids(Fields& fields, const char* name) {
  std::vector<MemberId> members;
  const Json* list = fields.find(name);
  if (list == nullptr) return members;
  bool good = list->is_array();
  for (std::size_t i = 0; good && i < list->size(); ++i) {
    const Json& each = (*list)[i];
    const auto id = each.is_string() ? id_of_text(each.get<std::string>()) : std::nullopt;
    good = id.has_value();
    members.push_back({static_cast<std::uint64_t>(id.value_or(0))});
  }
  if (!good) fields.complain(std::string(name) + " must be a list of member ids");
  return members;
}

KeyspaceRequest keyspace_request(Fields& fields, KeyspaceRequest::Action action) {
  KeyspaceRequest request;
  request.action = action;
  request.rule.prefix = fields.bytes("prefix");
  const bool creates = action == KeyspaceRequest::Action::kCreate;
  const bool looks = action == KeyspaceRequest::Action::kObstacles;
  if (!creates && !looks && action != KeyspaceRequest::Action::kSwitch) {
    return request;
  }
  const bool merges = fields.text("mode") == to_text(Mode::kAp);
  request.rule.mode = merges ? Mode::kAp : Mode::kCp;
  if (!merges && fields.text("mode") != to_text(Mode::kCp)) {
    fields.complain("mode must be one of cp, ap");
  }
  request.rule.without = member_ids(fields, "without");
  if (fields.has("siblings")) {
    request.rule.siblings = fields.word<SiblingRule>("siblings", kSiblingWords);
  }
  if (looks) {
    request.from = fields.bytes("from");
    return request;
  }
  request.rule.merge = merges ? MergeRule::kLww : MergeRule::kNone;
  if (fields.has("merge")) request.rule.merge = fields.word<MergeRule>("merge", kMergeWords);
  if (fields.has("durability")) {
    request.rule.durability = fields.word<Durability>("durability", kDurabilityWords);
  }
  if (creates && fields.has("types")) {
    const auto types = key_types_of(fields.text("types"));
    if (!types) fields.complain("types must be a subset of " + to_text(~KeyTypes()));
    request.rule.types = types.value_or(KeyTypes());
  }
  return request;
}

// Both kinds of holder, a whole request and an operation of a transaction, take the same words.
template <class Variant>
void assign_op(Fields& fields, std::size_t depth, Variant& to) {
  const std::string op = fields.text("op");
  if (op == "get" || op == "range") {
    to = range_request(fields);
  } else if (op == "put") {
    to = put_request(fields);
  } else if (op == "delete") {
    to = delete_request(fields);
  } else if (op == "txn") {
    to = txn_request(fields, depth);
  } else if constexpr (std::is_same_v<Variant, RequestBody>) {
    if (std::ranges::find(api_operations(), op) == api_operations().end()) {
      std::string known;
      for (std::string_view each : api_operations()) {
        known.append(known.empty() ? "" : ", ").append(each);
      }
      fields.complain("op must be one of " + known);
    } else if (op == "compact") {
      to = CompactRequest{fields.number("revision"), fields.flag("physical")};
    } else if (op == "hash") {
      to = HashRequest{fields.number("revision")};
    } else if (op == "lease_grant") {
      to = LeaseGrantRequest{fields.number("ttl"), fields.hex("lease")};
    } else if (op == "lease_revoke") {
      to = LeaseRevokeRequest{fields.hex("lease")};
    } else if (op == "lease_keep_alive") {
      to = LeaseKeepAliveRequest{fields.hex("lease")};
    } else if (op == "lease_time_to_live") {
      to = LeaseTimeToLiveRequest{fields.hex("lease"), fields.flag("keys")};
    } else if (op == "leases") {
      to = LeasesRequest{};
    } else if (op == "move_leader") {
      to = MoveLeaderRequest{{static_cast<std::uint64_t>(fields.hex("target"))}};
    } else if (op == "defragment") {
      to = DefragmentRequest{};
    } else if (op == "alarm") {
      AlarmRequest alarm;
      alarm.action = fields.word<AlarmRequest::Action>("action", kActions);
      alarm.member = {static_cast<std::uint64_t>(fields.hex("member"))};
      alarm.type = fields.word<AlarmType>("alarm", kAlarms);
      to = alarm;
    } else if (const auto at = std::ranges::find(kMemberOps, op); at != kMemberOps.end()) {
      to = MemberChangeRequest{static_cast<MemberChangeRequest::Action>(at - kMemberOps.begin()),
                               {static_cast<std::uint64_t>(fields.hex("member"))},
                               fields.text("peer"),
                               fields.flag("learner"),
                               fields.flag("witness"),
                               fields.flag("force")};
    } else if (const auto at = std::ranges::find(kKeyspaceOps, op); at != kKeyspaceOps.end()) {
      to =
          keyspace_request(fields, static_cast<KeyspaceRequest::Action>(at - kKeyspaceOps.begin()));
    } else if (op == "outcome") {
      to = OutcomeRequest{.write = fields.text("id"), .of_request = fields.bytes("of_request")};
    } else if (op == "explain") {
      to = ExplainRequest{fields.bytes("key")};
    } else if (op == "episodes") {
      to = EpisodesRequest{};
    } else if (op == "fates") {
      to = fates_request(fields);
    } else if (op == "authenticate") {
      to = AuthenticateRequest{fields.text("user"), fields.text("password")};
    } else if (const auto at = std::ranges::find(kAuthOps, op); at != kAuthOps.end()) {
      to = auth_request(fields, static_cast<AuthRequest::Action>(at - kAuthOps.begin()));
    } else {
      fields.complain("op " + op + " is not implemented");
    }
  } else if (op == "command") {
    to = DataRequest{fields.all_bytes("args")};
  } else {
    fields.complain("op must be one of get, put, delete, txn, command");
  }
}

RequestOp request_op(const Json& json, std::size_t depth, std::string& wrong) {
  Fields fields(json);
  RequestOp op;
  assign_op(fields, depth + 1, op.op);
  wrong = fields.verdict();
  return op;
}

Result<Json> parsed(ByteView text) {
  Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (json.is_discarded()) return fail(ErrorCode::kMalformed, "the body is not valid JSON");
  return json;
}

}  // namespace

const std::vector<std::string_view>& api_operations() {
  static const std::vector<std::string_view> all = [] {
    std::vector<std::string_view> ops;
    for (const char* op : {"get", "put", "delete", "txn", "compact", "hash", "lease_grant",
                           "lease_revoke", "lease_keep_alive", "lease_time_to_live", "leases",
                           "move_leader", "defragment", "alarm"}) {
      ops.emplace_back(op);
    }
    ops.insert(ops.end(), kMemberOps.begin(), kMemberOps.end());
    ops.insert(ops.end(), kKeyspaceOps.begin(), kKeyspaceOps.end());
    ops.insert(ops.end(), {"range", "outcome", "explain", "episodes", "fates", "authenticate"});
    ops.insert(ops.end(), kAuthOps.begin(), kAuthOps.end());
    return ops;
  }();
  return all;
}

Result<Request> decode_api_request(ByteView text) {
  const Result<Json> json = parsed(text);
  if (!json) return std::unexpected(json.error());
  Fields fields(*json);
  Request request;
  request.request_id = fields.text("request_id");
  request.timeout = fields.number("timeout_micros");
  const std::int64_t epoch = fields.number("epoch");
  if (request.timeout < 0) fields.complain("timeout_micros must not be negative");
  if (epoch < 0) fields.complain("epoch must not be negative");
  request.epoch = Epoch{static_cast<std::uint64_t>(epoch)};
  assign_op(fields, 1, request.body);
  if (!fields.verdict().empty()) return fail(ErrorCode::kInvalid, fields.verdict());
  return request;
}

Result<LabCommand> decode_api_lab(ByteView text) {
  const Result<Json> json = parsed(text);
  if (!json) return std::unexpected(json.error());
  constexpr std::array<std::string_view, 8> kWords{"drop", "heal",  "show", "delay",
                                                   "loss", "pause", "kill", "disk"};
  Fields fields(*json);
  LabCommand command;
  if (!fields.has("op"))
    fields.complain("op must be one of drop, heal, show, delay, loss, pause, kill, disk");
  command.kind = fields.word<LabCommand::Kind>("op", kWords);
  command.for_micros = fields.number("for_micros");
  command.token = fields.text("token");
  if (command.for_micros < 0) fields.complain("for_micros must not be negative");
  command.delay = fields.number("delay_micros");
  command.loss_percent = fields.number("loss_percent");
  command.above_bytes = fields.number("above_bytes");
  if (command.above_bytes < 0) fields.complain("above_bytes must not be negative");
  if (fields.has("to")) command.to = fields.all_bytes("to");
  if (command.to.size() > kApMembersMax) fields.complain("too many peers");
  if (const Json* drops = fields.find("drops")) {
    if (!drops->is_array()) fields.complain("drops must be a list");
    if (drops->is_array() && drops->size() > kApMembersMax) fields.complain("too many drops");
    if (!drops->is_array() || drops->size() > kApMembersMax) drops = nullptr;
    for (std::size_t i = 0; drops != nullptr && i < drops->size(); ++i) {
      Fields drop((*drops)[i]);
      command.drops.push_back(
          {.peer = drop.text("peer"), .in = drop.flag("in", true), .out = drop.flag("out", true)});
      if (!drop.verdict().empty()) fields.complain("drops: " + drop.verdict());
    }
  }
  if (!fields.verdict().empty()) return fail(ErrorCode::kInvalid, fields.verdict());
  return command;
}

}  // namespace capstan::net
