#include "net/http/json_api.h"

#include <algorithm>
#include <map>
#include <type_traits>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "core/util/json_depth.h"
#include "net/http/json_fields.h"
#include "net/service/reasons.h"
#include "net/service/reply_text.h"

namespace capstan::net::api {

// ---- Variants: "op" selects the request type, and "type" the result type ------------------------

template <class T, class Route>
concept Routed = std::is_same_v<decltype(route(Type<T>{})), Route>;

// Calls `visit(Type<T>{})` for the alternatives of a variant until it returns true.
template <class... Ts>
bool any_type(Type<std::variant<Ts...>> /*variant*/, const auto& visit) {
  return (visit(Type<Ts>{}) || ...);
}

template <class T>
const std::vector<std::string_view>& ops_of() {
  static const Post kRoute = route(Type<T>{});
  return kRoute.ops;
}

// The routes of one kind that the alternatives of a variant have, by line in json_fields.h.
template <class Route, class Variant>
std::map<std::uint32_t, Route> routes_of() {
  std::map<std::uint32_t, Route> routes;
  any_type(Type<Variant>{}, [&]<class T>(Type<T> type) {
    static_assert(Routed<T, Post> || Routed<T, Get> || Routed<T, NoRoute>,
                  "add a route() for this request type to net/http/json_fields.h");
    if constexpr (Routed<T, Route>) routes.emplace(route(type).line, route(type));
    return false;
  });
  return routes;
}

template <class Variant>
std::vector<std::string_view> all_ops() {
  std::vector<std::string_view> ops;
  for (const auto& [line, post] : routes_of<Post, Variant>()) {
    ops.insert(ops.end(), post.ops.begin(), post.ops.end());
  }
  // "range" is an alias of "get". Only the top-level list mentions it.
  if (Is<Variant, RequestBody>) ops.insert(std::ranges::find(ops, "outcome"), "range");
  return ops;
}

template <class T>
void fields(auto& /*io*/, T& /*body*/)
  requires std::is_empty_v<T>
{}

void operation(JsonWriter& out, const auto& variant) {
  std::visit(
      [&]<class T>(const T& body) {
        if constexpr (Routed<T, Post>) {
          std::size_t index = 0;
          if constexpr (requires { body.action; }) {
            if (ops_of<T>().size() > 1) index = static_cast<std::size_t>(body.action);
          }
          CAPSTAN_ASSERT(index < ops_of<T>().size());
          out.field("op", ops_of<T>()[index]);
          fields(out, body);
        }
      },
      variant);
}

template <class Variant>
void operation(JsonReader& in, Variant& variant) {
  std::string op;
  in.field("op", op);
  if (op == "range") op = "get";
  const bool known = any_type(Type<Variant>{}, [&]<class T>(Type<T>) {
    if constexpr (Routed<T, Post>) {
      const std::vector<std::string_view>& ops = ops_of<T>();
      const auto at = std::ranges::find(ops, op);
      if (at == ops.end()) return false;
      T& body = variant.template emplace<T>();
      if constexpr (requires { body.action; }) {
        if (ops.size() > 1) body.action = static_cast<decltype(body.action)>(at - ops.begin());
      }
      fields(in, body);
    }
    return Routed<T, Post>;
  });
  if (!known) in.fail("op must be " + one_of(all_ops<Variant>()));
}

void result(JsonWriter& out, const auto& variant) {
  std::visit(
      [&]<class T>(const T& body) {
        out.optional("type", type_name(Type<T>{}));
        fields(out, body);
      },
      variant);
}

template <class Variant>
void result(JsonReader& in, Variant& variant) {
  std::string name;
  in.field("type", name);
  any_type(Type<Variant>{}, [&]<class T>(Type<T> type) {
    if (type_name(type) == name) fields(in, variant.template emplace<T>());
    return type_name(type) == name;
  });
}

void fields(auto& io, Is<RequestOp> auto& op) { operation(io, op.op); }
void fields(auto& io, Is<ResponseOp> auto& op) {
  result(io, op.result);
  io.field("revision", op.revision);
}

// ---- Fields that all requests and all replies share ---------------------------------------------

template <class Io>
void fields(Io& io, Is<Request> auto& request) {
  auto epoch = static_cast<std::int64_t>(request.epoch.value);
  io.optional("request_id", request.request_id, io.pick(kBytes, kDefaultForm));
  io.optional("timeout_micros", request.timeout);
  io.optional("epoch", epoch);
  io.optional("after", request.after, kBytes);
  if constexpr (Io::kReads) {
    if (request.timeout < 0) io.fail("timeout_micros must not be negative");
    if (epoch < 0) io.fail("epoch must not be negative");
    request.epoch = {static_cast<std::uint64_t>(epoch)};
  }
}

void write_outcome(JsonWriter& out, const auto& reply, bool needs_detail) {
  out.field("v", 1);
  out.field("outcome", reply.outcome, kOutcomes);
  if (reply.reason != Reason::kNone) out.field("reason", to_text(reply.reason));
  out.optional("detail", reply.detail);
  if (reply.detail.empty() && needs_detail) out.field("detail", default_sentence(reply.reason));
}

Status read_outcome(JsonReader& in, auto& reply) {
  std::string reason;
  in.field("reason", reason);
  reply.reason = reason_of_word(reason);
  in.field("detail", reply.detail);
  if (in.field("outcome", reply.outcome, kOutcomes)) return {};
  return fail(ErrorCode::kMalformed, "not a Capstan API response");
}

void fields(auto& io, Is<ReplyHeader> auto& header) {
  io.field("cluster", header.cluster, kId);
  io.field("member", header.member, kId);
  io.field("revision", header.revision);
  io.field("term", header.term);
}

template <class Io>
void fields(Io& io, Is<Reply> auto& reply, auto& write_id) {
  if (io.reads_or(reply.header.cluster != ClusterId{})) io.field("header", reply.header);
  io.optional("write_id", write_id);
  if (io.reads_or(reply.epoch != Epoch{})) io.field("mode", reply.mode, kModes);
  io.optional("epoch", reply.epoch);
  if (io.reads_or(!write_id.empty())) {
    io.field("durability", reply.durability, kDurabilityWords);
    io.field("replicas", reply, [](auto& replicas, auto& r) {
      replicas.field("have", r.replicas_have);
      replicas.field("all", r.replicas_all);
    });
  }
  if (io.reads_or(reply.age_at_least >= 0)) io.field("age_at_least_micros", reply.age_at_least);
  if (io.reads_or(reply.level != Consistency().served_in(reply.mode).read)) {
    io.optional("level", reply.level, kConsistencyLevelNames);
  }
  std::string session = reply.session ? *reply.session : std::string();
  io.optional("session", session);
  // A token names a writer by its disk, and `write_id` by its name.
  if (!session.empty()) io.optional("write_disk", reply.write_id.actor.node, kId);
  if constexpr (Io::kReads) {
    if (!session.empty()) reply.session = shared_bytes(std::move(session));
  }
  result(io, reply.body);
}

// ---- Fault injection ----------------------------------------------------------------------------

constexpr Names<9> kLabOps{"drop",  "heal", "show", "delay",    "loss",
                           "pause", "kill", "disk", "bandwidth"};

void fields(auto& io, Is<LabDrop> auto& drop) {
  io.field("peer", drop.peer);
  io.field("in", drop.in);
  io.field("out", drop.out);
}

void fields(auto& io, Is<LabFault> auto& fault) {
  io.field("peer", fault.peer);
  io.field("in", fault.in);
  io.field("out", fault.out);
  io.field("remaining_micros", fault.remaining);
  if (io.reads_or(fault.delay > 0)) io.field("delay_micros", fault.delay);
  if (io.reads_or(fault.loss_percent > 0)) io.field("loss_percent", fault.loss_percent);
  if (io.reads_or(fault.above_bytes > 0)) io.field("above_bytes", fault.above_bytes);
  if (io.reads_or(fault.bits_per_second > 0)) io.field("bits_per_second", fault.bits_per_second);
}

// A client sends only the fields that its op uses. The server accepts all fields with every op.
void fields(JsonWriter& out, Is<LabCommand> auto& command) {
  using enum LabCommand::Kind;
  out.optional("for_micros", command.for_micros);
  out.field("op", command.kind, kLabOps);
  if (command.kind == kDrop) out.field("drops", command.drops);
  if (command.kind == kDelay || command.kind == kLoss || command.kind == kBandwidth) {
    out.field("to", command.to);
  }
  if (command.kind == kBandwidth) out.field("bits_per_second", command.bits_per_second);
  out.optional("outlasts_heal", command.outlasts_heal);
  if (command.kind == kDelay || command.kind == kDisk) out.field("delay_micros", command.delay);
  if (command.kind == kLoss) out.field("loss_percent", command.loss_percent);
  if (command.kind == kLoss) out.optional("above_bytes", command.above_bytes);
  out.optional("token", command.token);
}
void fields(JsonReader& in, Is<LabCommand> auto& command) {
  in.required("op", command.kind, kLabOps);
  in.field("for_micros", command.for_micros);
  in.field("token", command.token);
  if (command.for_micros < 0) in.fail("for_micros must not be negative");
  in.field("delay_micros", command.delay);
  in.field("loss_percent", command.loss_percent);
  in.field("above_bytes", command.above_bytes);
  if (command.above_bytes < 0) in.fail("above_bytes must not be negative");
  in.field("bits_per_second", command.bits_per_second);
  in.field("outlasts_heal", command.outlasts_heal);
  if (command.outlasts_heal && command.kind != LabCommand::Kind::kBandwidth) {
    in.fail("outlasts_heal applies only to bandwidth");
  }
  in.field("to", command.to, kBytes);
  if (command.to.size() > kApMembersMax) in.fail("too many peers");
  const Json* list = in.find("drops");
  if (list && list->is_array() && list->size() > kApMembersMax) in.fail("too many drops");
  in.field("drops", command.drops);
}

// Decodes a Request or a LabCommand.
template <class T>
Result<T> decode_request(ByteView text) {
  Json json = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  if (json.is_discarded()) return fail(ErrorCode::kMalformed, "the body is not valid JSON");
  JsonReader in(json, Dialect::kRequest);
  T request;
  fields(in, request);
  if constexpr (Is<T, Request>) {
    operation(in, request.body);
    levels(in, request.consistency);  // unless a keyspace operation has taken the field
  }
  if (!in.finish().empty()) return fail(ErrorCode::kInvalid, in.finish());
  return request;
}

}  // namespace capstan::net::api

namespace capstan::net {

const std::vector<std::string_view>& api_operations() {
  static const std::vector<std::string_view> kOps = api::all_ops<RequestBody>();
  return kOps;
}

const std::vector<ApiQuery>& api_queries() {
  static const std::vector<ApiQuery> kQueries = [] {
    std::vector<ApiQuery> all;
    for (const auto& [line, get] : api::routes_of<api::Get, RequestBody>()) {
      all.push_back(get.query);
      if (!get.alias.empty()) all.emplace_back(get.query).path = get.alias;
    }
    return all;
  }();
  return kQueries;
}

Result<Request> decode_api_request(ByteView json) { return api::decode_request<Request>(json); }
Result<LabCommand> decode_api_lab(ByteView json) { return api::decode_request<LabCommand>(json); }

std::string encode_api_reply(const Reply& reply, const Handler& handler) {
  api::JsonWriter out(api::Dialect::kReply);
  write_outcome(out, reply, reply.outcome != Outcome::kOk && reply.outcome != Outcome::kOkLocal);
  const std::string write_id = write_id_text(reply.write_id, handler);
  fields(out, reply, write_id);
  return out.finish();
}

std::string encode_api_lab(const LabReply& reply) {
  api::JsonWriter out(api::Dialect::kReply);
  write_outcome(out, reply, reply.outcome == Outcome::kFailed);
  out.field("faults", reply.faults);
  return out.finish();
}

std::string range_head_api(const Reply& reply, const Handler& handler) {
  std::string out = encode_api_reply(reply, handler);
  out.pop_back();
  return out + ",\"type\":\"range\"";
}

std::string range_row_api(KeyValue& kv) {
  api::JsonWriter out(api::Dialect::kReply);
  fields(out, std::as_const(kv));
  return out.finish();
}

std::string range_tail_api(bool more, std::int64_t count) {
  return ",\"more\":" + std::string(more ? "true" : "false") +
         ",\"count\":" + std::to_string(count) + '}';
}

std::string encode_api_request(const Request& request) {
  api::JsonWriter out(api::Dialect::kRequest);
  operation(out, request.body);
  fields(out, request);
  levels(out, request.consistency);
  return out.finish();
}

std::string encode_api_lab_command(const LabCommand& command) {
  api::JsonWriter out(api::Dialect::kReply);  // replaces bad UTF-8 and does not throw
  fields(out, command);
  return out.finish();
}

std::string encode_api_summary(const ReplyBody& body) {
  api::JsonWriter out(api::Dialect::kReply);
  write_outcome(out, Reply{}, false);
  result(out, body);
  return out.finish();
}

Result<ApiReply> decode_api_reply(ByteView text) {
  api::Json json = api::Json::parse(depth_limited(text), nullptr, /*allow_exceptions=*/false);
  api::JsonReader in(json, api::Dialect::kReply);
  ApiReply out;
  if (const Status read = read_outcome(in, out.reply); !read) return std::unexpected(read.error());
  fields(in, out.reply, out.write_id);
  return out;
}

Result<LabReply> decode_api_lab_reply(ByteView text) {
  api::Json json = api::Json::parse(depth_limited(text), nullptr, /*allow_exceptions=*/false);
  api::JsonReader in(json, api::Dialect::kReply);
  LabReply reply;
  if (const Status read = read_outcome(in, reply); !read) return std::unexpected(read.error());
  in.field("faults", reply.faults);
  return reply;
}

}  // namespace capstan::net
