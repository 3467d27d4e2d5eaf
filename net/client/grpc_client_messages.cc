#include "net/client/grpc_client_messages.h"

#include <charconv>
#include <utility>

#include "core/util/check.h"
#include "net/grpc/grpc_protobuf.h"
#include "net/grpc/grpc_text.h"
#include "net/service/reasons.h"

namespace capstan::net {

namespace {

namespace pb = etcdserverpb;

KeyValue to_kv(mvccpb::KeyValue& m) {
  return {.key = std::move(*m.mutable_key()),
          .value = std::move(*m.mutable_value()),
          .create_revision = {static_cast<std::uint64_t>(m.create_revision())},
          .mod_revision = {static_cast<std::uint64_t>(m.mod_revision())},
          .version = static_cast<std::uint64_t>(m.version()),
          .lease = m.lease()};
}

void take(pb::RangeResponse& m, GrpcReply& reply) {
  reply.kvs.reserve(static_cast<std::size_t>(m.kvs_size()));
  for (mvccpb::KeyValue& kv : *m.mutable_kvs()) reply.kvs.push_back(to_kv(kv));
  reply.count = m.count();
}

void take(pb::PutResponse& m, GrpcReply& reply) {
  if (m.has_prev_kv()) reply.kvs.push_back(to_kv(*m.mutable_prev_kv()));
}

void take(pb::DeleteRangeResponse& m, GrpcReply& reply) {
  reply.count = m.deleted();
  for (mvccpb::KeyValue& kv : *m.mutable_prev_kvs()) reply.kvs.push_back(to_kv(kv));
}

template <class M>
bool decoded(ByteView protobuf, GrpcReply& reply) {
  Scratch<M> message;
  if (!parse_message(*message, protobuf)) return false;
  reply.member_id = message->header().member_id();
  reply.revision = message->header().revision();
  take(*message, reply);
  return true;
}

// What a finished call means; the rules are in grpc_client.h.
Outcome outcome_of(const GrpcResponse& call, GrpcMethod method, Reason reason) {
  if (call.status == 0 && call.outcome.empty()) return Outcome::kOk;
  for (const Outcome each :
       {Outcome::kOk, Outcome::kOkLocal, Outcome::kFailed, Outcome::kUnknown}) {
    if (call.outcome == to_text(each)) return each;
  }
  // An etcd. A read that was answered with an error has done nothing; of a write only some errors
  // say so.
  const auto code = static_cast<GrpcCode>(call.status);
  const bool certain = method == GrpcMethod::kRange || certainly_not_applied(reason) ||
                       reason == Reason::kOverloaded || code == GrpcCode::kUnimplemented ||
                       code == GrpcCode::kUnauthenticated || code == GrpcCode::kPermissionDenied;
  return certain ? Outcome::kFailed : Outcome::kUnknown;
}

}  // namespace

void encode_etcd_request(const PutRequest& request, std::string& out) {
  static thread_local pb::PutRequest message;  // reused: its strings keep their room
  message.Clear();
  message.set_key(request.key);
  message.set_value(request.value);
  message.set_lease(request.lease);
  message.set_prev_kv(request.prev_kv);
  message.set_ignore_value(request.ignore_value);
  message.set_ignore_lease(request.ignore_lease);
  append_message(message, message.ByteSizeLong(), out);
}

void encode_etcd_request(const RangeRequest& request, std::string& out) {
  static thread_local pb::RangeRequest message;
  message.Clear();
  message.set_key(request.range.key);
  message.set_range_end(request.range.end);
  message.set_limit(request.limit);
  message.set_revision(request.revision);
  message.set_sort_order(static_cast<pb::RangeRequest::SortOrder>(request.sort_order));
  message.set_sort_target(static_cast<pb::RangeRequest::SortTarget>(request.sort_target));
  message.set_serializable(request.serializable);
  message.set_keys_only(request.keys_only);
  message.set_count_only(request.count_only);
  message.set_min_mod_revision(request.min_mod_revision);
  message.set_max_mod_revision(request.max_mod_revision);
  message.set_min_create_revision(request.min_create_revision);
  message.set_max_create_revision(request.max_create_revision);
  append_message(message, message.ByteSizeLong(), out);
}

void encode_etcd_request(const DeleteRangeRequest& request, std::string& out) {
  pb::DeleteRangeRequest message;
  message.set_key(request.range.key);
  message.set_range_end(request.range.end);
  message.set_prev_kv(request.prev_kv);
  append_message(message, message.ByteSizeLong(), out);
}

bool decode_etcd_reply(GrpcMethod method, ByteView protobuf, GrpcReply& reply) {
  if (method == GrpcMethod::kPut) return decoded<pb::PutResponse>(protobuf, reply);
  if (method == GrpcMethod::kRange) return decoded<pb::RangeResponse>(protobuf, reply);
  CAPSTAN_ASSERT(method == GrpcMethod::kDeleteRange);
  return decoded<pb::DeleteRangeResponse>(protobuf, reply);
}

void GrpcResponse::add_header(std::string_view name, std::string_view value) {
  if (name == "grpc-status") {
    std::from_chars(value.data(), value.data() + value.size(), status);
  } else if (name == "grpc-message") {
    message = value;
  } else if (name.starts_with("capstan-")) {
    const std::string_view what = name.substr(8);
    if (what == "outcome") outcome = value;
    if (what == "reason") reason = value;
    if (what == "mode" && value == to_text(Mode::kAp)) mode = Mode::kAp;
    if (what == "detail") detail = value;
    if (what == "write-id") write_id = value;
  }
}

GrpcReply GrpcResponse::take_reply(GrpcMethod method) {
  GrpcReply reply;
  reply.grpc_status = status;
  reply.mode = mode;
  reply.message = percent_decoded(message);
  reply.detail = percent_decoded(detail);
  reply.write_id = std::move(write_id);
  reply.reason = reason_of_word(reason);
  if (reply.reason == Reason::kNone) reply.reason = reason_of_etcd_text(reply.message);
  reply.outcome = outcome_of(*this, method, reply.reason);
  if (status != 0) return reply;
  const ByteView in = body;
  const bool whole =
      in.size() >= kGrpcPrefixBytes && parse_grpc_prefix(in).length == in.size() - kGrpcPrefixBytes;
  if (!whole || !decode_etcd_reply(method, in.substr(kGrpcPrefixBytes), reply)) {
    reply.outcome = Outcome::kUnknown;
    reply.grpc_status = static_cast<int>(GrpcCode::kInternal);
    reply.message = "the reply cannot be decoded";
  }
  return reply;
}

void GrpcResponse::clear() {
  for (std::string* text : {&body, &message, &detail, &write_id, &outcome, &reason}) text->clear();
  status = kNoStatus;
  mode = Mode::kCp;
}

}  // namespace capstan::net
