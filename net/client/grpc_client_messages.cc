#include "net/client/grpc_client_messages.h"

#include <utility>

#include "core/util/check.h"
#include "net/grpc/grpc_protobuf.h"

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

void take(pb::TxnResponse& m, GrpcReply& reply) {
  reply.succeeded = m.succeeded();
  for (pb::ResponseOp& op : *m.mutable_responses()) {
    if (op.has_response_range()) take(*op.mutable_response_range(), reply);
  }
}

void take(pb::WatchResponse& m, GrpcReply& reply) {
  reply.outcome = m.canceled() ? Outcome::kFailed : Outcome::kOk;
  reply.message = m.compact_revision() > 0 ? "its revision was compacted" : m.cancel_reason();
  for (mvccpb::Event& event : *m.mutable_events()) reply.kvs.push_back(to_kv(*event.mutable_kv()));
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

void fill_message(const PutRequest& request, pb::PutRequest& message) {
  message.set_key(request.key);
  message.set_value(request.value);
  message.set_lease(request.lease);
  message.set_prev_kv(request.prev_kv);
  message.set_ignore_value(request.ignore_value);
  message.set_ignore_lease(request.ignore_lease);
}

void fill_message(const RangeRequest& request, pb::RangeRequest& message) {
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
}

void fill_message(const RequestOp& request, pb::RequestOp& message) {
  if (const auto* put = std::get_if<PutRequest>(&request.op)) {
    return fill_message(*put, *message.mutable_request_put());
  }
  CAPSTAN_ASSERT(std::holds_alternative<RangeRequest>(request.op));
  fill_message(std::get<RangeRequest>(request.op), *message.mutable_request_range());
}

void fill_message(const Compare& compare, pb::Compare& message) {
  CAPSTAN_ASSERT(compare.target == CompareTarget::kMod);
  message.set_result(static_cast<pb::Compare::CompareResult>(compare.result));
  message.set_target(pb::Compare::MOD);
  message.set_key(compare.range.key);
  message.set_range_end(compare.range.end);
  message.set_mod_revision(compare.number);
}

}  // namespace

void encode_etcd_request(const PutRequest& request, std::string& out) {
  static thread_local pb::PutRequest message;  // reused: its strings keep their room
  message.Clear();
  fill_message(request, message);
  append_message(message, message.ByteSizeLong(), out);
}

void encode_etcd_request(const RangeRequest& request, std::string& out) {
  static thread_local pb::RangeRequest message;
  message.Clear();
  fill_message(request, message);
  append_message(message, message.ByteSizeLong(), out);
}

void encode_etcd_request(const DeleteRangeRequest& request, std::string& out) {
  pb::DeleteRangeRequest message;
  message.set_key(request.range.key);
  message.set_range_end(request.range.end);
  message.set_prev_kv(request.prev_kv);
  append_message(message, message.ByteSizeLong(), out);
}

void encode_etcd_request(const TxnRequest& request, std::string& out) {
  pb::TxnRequest message;
  for (const Compare& compare : request.compare) fill_message(compare, *message.add_compare());
  for (const RequestOp& op : request.success) fill_message(op, *message.add_success());
  for (const RequestOp& op : request.failure) fill_message(op, *message.add_failure());
  append_message(message, message.ByteSizeLong(), out);
}

void encode_etcd_request(const WatchRequest& request, std::string& out) {
  pb::WatchRequest message;
  pb::WatchCreateRequest& create = *message.mutable_create_request();
  create.set_key(request.range.key);
  create.set_range_end(request.range.end);
  create.set_watch_id(request.id);
  create.set_start_revision(request.start_revision);
  create.set_prev_kv(request.prev_kv);
  create.set_progress_notify(request.progress_notify);
  create.set_fragment(request.fragment);
  if (request.no_put) create.add_filters(pb::WatchCreateRequest::NOPUT);
  if (request.no_delete) create.add_filters(pb::WatchCreateRequest::NODELETE);
  append_message(message, message.ByteSizeLong(), out);
}

bool decode_etcd_reply(GrpcMethod method, ByteView protobuf, GrpcReply& reply) {
  if (method == GrpcMethod::kPut) return decoded<pb::PutResponse>(protobuf, reply);
  if (method == GrpcMethod::kRange) return decoded<pb::RangeResponse>(protobuf, reply);
  if (method == GrpcMethod::kTxn) return decoded<pb::TxnResponse>(protobuf, reply);
  if (method == GrpcMethod::kWatch) return decoded<pb::WatchResponse>(protobuf, reply);
  CAPSTAN_ASSERT(method == GrpcMethod::kDeleteRange);
  return decoded<pb::DeleteRangeResponse>(protobuf, reply);
}

}  // namespace capstan::net
