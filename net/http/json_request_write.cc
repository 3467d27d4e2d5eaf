// Requests of /api/v1 as the command line and the lab write them; net/http/json_api.h has the shapes.
#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "net/http/json_api.h"
#include "net/http/json_words.h"
#include "net/service/json_text.h"

namespace capstan::net {

namespace {

using Json = nlohmann::ordered_json;

// JSON needs six bytes for a control character, which could exceed the limit of an HTTP body.
bool is_compact_as_text(ByteView bytes) {
  const auto controls = std::ranges::count_if(bytes, [](unsigned char c) { return c < 0x20; });
  return controls <= 1024 + std::ssize(bytes) / 16;
}

Json bytes_json(ByteView bytes) {
  if (is_utf8(bytes) && is_compact_as_text(bytes)) return std::string(bytes);
  return Json{{"base64", base64_encoded(bytes)}};
}

void put_range(Json& to, const KeyRange& range) {
  to["key"] = bytes_json(range.key);
  if (!range.end.empty()) to["end"] = bytes_json(range.end);
}

void put_number(Json& to, const char* name, std::int64_t value) {
  if (value != 0) to[name] = value;
}

void put_lease(Json& to, std::int64_t id) {
  if (id != 0) to["lease"] = id_text(id);
}

void put_flag(Json& to, const char* name, bool value) {
  if (value) to[name] = true;
}

Json json_of(const RangeRequest& r) {
  Json to{{"op", "get"}};
  put_range(to, r.range);
  put_number(to, "limit", r.limit);
  put_number(to, "revision", r.revision);
  if (r.sort_order != SortOrder::kNone)
    to["order"] = kOrders[static_cast<std::size_t>(r.sort_order)];
  if (r.sort_target != SortTarget::kKey)
    to["sort"] = kSorts[static_cast<std::size_t>(r.sort_target)];
  put_flag(to, "serializable", r.serializable);
  put_flag(to, "keys_only", r.keys_only);
  put_flag(to, "count_only", r.count_only);
  put_number(to, "min_mod_revision", r.min_mod_revision);
  put_number(to, "max_mod_revision", r.max_mod_revision);
  put_number(to, "min_create_revision", r.min_create_revision);
  put_number(to, "max_create_revision", r.max_create_revision);
  return to;
}

Json json_of(const PutRequest& r) {
  Json to{{"op", "put"}, {"key", bytes_json(r.key)}, {"value", bytes_json(r.value)}};
  put_lease(to, r.lease);
  put_flag(to, "prev_kv", r.prev_kv);
  put_flag(to, "ignore_value", r.ignore_value);
  put_flag(to, "ignore_lease", r.ignore_lease);
  return to;
}

Json json_of(const DeleteRangeRequest& r) {
  Json to{{"op", "delete"}};
  put_range(to, r.range);
  put_flag(to, "prev_kv", r.prev_kv);
  return to;
}

Json json_of(const CompactRequest& r) {
  Json to{{"op", "compact"}, {"revision", r.revision}};
  put_flag(to, "physical", r.physical);
  return to;
}

Json json_of(const HashRequest& r) {
  Json to{{"op", "hash"}};
  put_number(to, "revision", r.revision);
  return to;
}

Json json_of(const LeaseGrantRequest& r) {
  Json to{{"op", "lease_grant"}, {"ttl", r.ttl}};
  put_lease(to, r.id);
  return to;
}

Json json_of(const LeaseRevokeRequest& r) {
  return {{"op", "lease_revoke"}, {"lease", id_text(r.id)}};
}

Json json_of(const LeaseKeepAliveRequest& r) {
  return {{"op", "lease_keep_alive"}, {"lease", id_text(r.id)}};
}

Json json_of(const LeaseTimeToLiveRequest& r) {
  Json to{{"op", "lease_time_to_live"}, {"lease", id_text(r.id)}};
  put_flag(to, "keys", r.keys);
  return to;
}

Json json_of(const MoveLeaderRequest& r) {
  return {{"op", "move_leader"}, {"target", id_text(r.target)}};
}

Json json_of(const DefragmentRequest&) { return {{"op", "defragment"}}; }

Json json_of(const AlarmRequest& r) {
  Json to{{"op", "alarm"}, {"action", kActions[static_cast<std::size_t>(r.action)]}};
  if (r.member) to["member"] = id_text(r.member);
  if (r.type != AlarmType::kNone) to["alarm"] = kAlarms[static_cast<std::size_t>(r.type)];
  return to;
}

Json json_of(const MemberChangeRequest& r) {
  Json to{{"op", kMemberOps[static_cast<std::size_t>(r.action)]}};
  if (r.member) to["member"] = id_text(r.member);
  if (!r.peer.empty()) to["peer"] = r.peer;
  put_flag(to, "learner", r.learner);
  put_flag(to, "witness", r.witness);
  put_flag(to, "force", r.force);
  return to;
}

Json json_of(const KeyspaceRequest& r) {
  Json to{{"op", kKeyspaceOps[static_cast<std::size_t>(r.action)]}};
  if (r.action == KeyspaceRequest::Action::kList) return to;
  to["prefix"] = bytes_json(r.rule.prefix);
  const bool looks = r.action == KeyspaceRequest::Action::kObstacles;
  if (!looks && r.action != KeyspaceRequest::Action::kCreate &&
      r.action != KeyspaceRequest::Action::kSwitch) {
    return to;
  }
  to["mode"] = to_text(r.rule.mode);
  for (const MemberId member : r.rule.without) to["without"].push_back(id_text(member));
  if (r.rule.siblings) to["siblings"] = to_text(*r.rule.siblings);
  if (looks) {
    to["from"] = bytes_json(r.from);
    return to;
  }
  to["merge"] = to_text(r.rule.merge);
  if (r.rule.types.any()) to["types"] = to_text(r.rule.types);
  if (r.rule.durability) to["durability"] = to_text(*r.rule.durability);
  return to;
}

Json json_of(const AuthRequest& r) {
  using Action = AuthRequest::Action;
  Json to{{"op", kAuthOps[static_cast<std::size_t>(r.action)]}};
  if (!r.user.empty()) to["user"] = r.user;
  if (!r.role.empty()) to["role"] = r.role;
  if (!r.secret.empty()) to["password"] = r.secret;
  const bool grants = r.action == Action::kGrantPermission;
  if (grants) to["access"] = kAccessWords[static_cast<std::size_t>(r.permission.kind)];
  if (grants || r.action == Action::kRevokePermission) put_range(to, r.permission.range);
  return to;
}

Json json_of(const AuthenticateRequest& r) {
  return {{"op", "authenticate"}, {"user", r.user}, {"password", r.password}};
}

Json json_of(const OutcomeRequest& r) {
  Json to{{"op", "outcome"}};
  if (!r.write.empty()) to["id"] = r.write;
  if (!r.of_request.empty()) to["of_request"] = bytes_json(r.of_request);
  return to;
}

Json json_of(const ExplainRequest& r) { return {{"op", "explain"}, {"key", bytes_json(r.key)}}; }

Json json_of(const EpisodesRequest&) { return {{"op", "episodes"}}; }

Json json_of(const FatesRequest& r) {
  Json to{{"op", "fates"}, {"writes", Json::array()}};
  for (const WriteRange& range : r.writes) {
    to["writes"].push_back({{"node", id_text(range.actor.node)},
                            {"incarnation", range.actor.incarnation},
                            {"after", range.after.value},
                            {"upto", range.upto.value}});
  }
  return to;
}

Json json_of(const LeasesRequest&) { return {{"op", "leases"}}; }

Json json_of(const Compare& c) {
  Json to = Json::object();
  put_range(to, c.range);
  to["target"] = kTargets[static_cast<std::size_t>(c.target)];
  to["result"] = kResults[static_cast<std::size_t>(c.result)];
  if (c.target == CompareTarget::kValue) {
    to["value"] = bytes_json(c.value);
  } else if (c.target == CompareTarget::kLease) {
    put_lease(to, c.number);
  } else {
    to["number"] = c.number;
  }
  return to;
}

Json json_of(const DataRequest& r) {
  Json to{{"op", "command"}, {"args", Json::array()}};
  for (const std::string& each : r.args) to["args"].push_back(bytes_json(each));
  return to;
}

Json json_of(const TxnRequest& txn);

Json json_of(const RequestOp& op) {
  return std::visit(
      [](const auto& each) -> Json {
        if constexpr (requires { json_of(each); }) {
          return json_of(each);
        } else {
          return Json::object();
        }
      },
      op.op);
}

Json json_of(const TxnRequest& txn) {
  Json to{{"op", "txn"}};
  to["compare"] = Json::array();
  to["success"] = Json::array();
  to["failure"] = Json::array();
  for (const Compare& each : txn.compare) to["compare"].push_back(json_of(each));
  for (const RequestOp& each : txn.success) to["success"].push_back(json_of(each));
  for (const RequestOp& each : txn.failure) to["failure"].push_back(json_of(each));
  put_flag(to, "in_order", txn.in_order);
  return to;
}

}  // namespace

std::string encode_api_request(const Request& request) {
  Json json = std::visit(
      [](const auto& body) -> Json {
        if constexpr (requires { json_of(body); }) {
          return json_of(body);
        } else {
          return Json::object();  // asked with GET, without a body
        }
      },
      request.body);
  if (!request.request_id.empty()) json["request_id"] = bytes_json(request.request_id);
  put_number(json, "timeout_micros", request.timeout);
  put_number(json, "epoch", static_cast<std::int64_t>(request.epoch.value));
  return json.dump();
}

std::string encode_api_lab_command(const LabCommand& command) {
  Json json = Json::object();
  put_number(json, "for_micros", command.for_micros);
  switch (command.kind) {
    case LabCommand::Kind::kDrop:
      json["op"] = "drop";
      json["drops"] = Json::array();
      for (const LabDrop& drop : command.drops) {
        json["drops"].push_back({{"peer", drop.peer}, {"in", drop.in}, {"out", drop.out}});
      }
      break;
    case LabCommand::Kind::kDelay:
      json["op"] = "delay";
      json["to"] = command.to;
      json["delay_micros"] = command.delay;
      break;
    case LabCommand::Kind::kLoss:
      json["op"] = "loss";
      json["to"] = command.to;
      json["loss_percent"] = command.loss_percent;
      put_number(json, "above_bytes", command.above_bytes);
      break;
    case LabCommand::Kind::kPause:
      json["op"] = "pause";
      break;
    case LabCommand::Kind::kKill:
      json["op"] = "kill";
      break;
    case LabCommand::Kind::kDisk:
      json["op"] = "disk";
      json["delay_micros"] = command.delay;
      break;
    case LabCommand::Kind::kHeal:
      json["op"] = "heal";
      break;
    case LabCommand::Kind::kShow:
      json["op"] = "show";
      break;
  }
  if (!command.token.empty()) json["token"] = command.token;
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

}  // namespace capstan::net
