// The server's half of net/grpc/grpc_messages.h: answers as protobuf and as JSON.
#include "net/schema/health.pb.h"

#include <google/protobuf/io/coded_stream.h>

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/overloaded.h"
#include "core/util/sliced_task.h"
#include "core/util/url.h"
#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_methods.h"
#include "net/grpc/grpc_protobuf.h"

namespace capstan::net {

namespace {

namespace pb = etcdserverpb;

using google::protobuf::io::CodedOutputStream;
using net::fill;

void fill(mvccpb::Event& to, WatchEvent& event) {
  to.set_type(event.deleted ? mvccpb::Event::DELETE : mvccpb::Event::PUT);
  fill(*to.mutable_kv(), event.kv);
  if (event.prev) fill(*to.mutable_prev_kv(), *event.prev);
}

void fill(pb::RangeResponse& to, RangeResult& result) {
  to.mutable_kvs()->Reserve(static_cast<int>(result.kvs.size()));
  for (KeyValue& kv : result.kvs) fill(*to.add_kvs(), kv);
  to.set_more(result.more);
  to.set_count(result.count);
}

void fill(pb::PutResponse& to, PutResult& result) {
  if (result.prev) fill(*to.mutable_prev_kv(), *result.prev);
}

void fill(pb::DeleteRangeResponse& to, DeleteRangeResult& result) {
  to.set_deleted(result.deleted);
  for (KeyValue& kv : result.prevs) fill(*to.add_prev_kvs(), kv);
}

void fill(pb::HashResponse& to, HashResult& result) { to.set_hash(result.hash); }

void fill(pb::HashKVResponse& to, HashResult& result) {
  to.set_hash(result.hash);
  const auto compacted = static_cast<std::int64_t>(result.compacted.value);
  to.set_compact_revision(compacted > 0 ? compacted : -1);  // etcd's word for never
  to.set_hash_revision(static_cast<std::int64_t>(result.revision.value));
}

void fill(auto& to, OneOf<LeaseGrantResult, LeaseKeepAliveResult> auto& result) {
  to.set_id(result.id);
  to.set_ttl(result.ttl);
}

void fill(pb::LeaseTimeToLiveResponse& to, LeaseTimeToLiveResult& result) {
  to.set_id(result.id);
  to.set_ttl(result.ttl);
  to.set_grantedttl(result.granted_ttl);
  for (std::string& key : result.keys) {
    to.add_keys(std::move(key));
    SlicedTask::count_work();
  }
}

void fill(pb::LeaseLeasesResponse& to, LeasesResult& result) {
  for (const std::int64_t id : result.ids) {
    to.add_leases()->set_id(id);
    SlicedTask::count_work();
  }
}

void fill(pb::AlarmResponse& to, AlarmResult& result) {
  for (const MemberAlarm& alarm : result.alarms) {
    pb::AlarmMember& each = *to.add_alarms();
    each.set_memberid(alarm.member.value);
    each.set_alarm(static_cast<pb::AlarmType>(alarm.type));
  }
}

void fill(pb::TxnResponse& to, TxnResult& result);

void fill(pb::ResponseOp& to, ResponseOp& op) {
  const auto revision = static_cast<std::int64_t>(op.revision.value);
  if (auto* range = std::get_if<RangeResult>(&op.result)) {
    fill(*to.mutable_response_range(), *range);
    to.mutable_response_range()->mutable_header()->set_revision(revision);
  } else if (auto* put = std::get_if<PutResult>(&op.result)) {
    fill(*to.mutable_response_put(), *put);
    to.mutable_response_put()->mutable_header()->set_revision(revision);
  } else if (auto* erased = std::get_if<DeleteRangeResult>(&op.result)) {
    fill(*to.mutable_response_delete_range(), *erased);
    to.mutable_response_delete_range()->mutable_header()->set_revision(revision);
  } else if (auto* txn = std::get_if<TxnResult>(&op.result)) {
    fill(*to.mutable_response_txn(), *txn);
    to.mutable_response_txn()->mutable_header()->set_revision(revision);
  }
}

void fill(pb::TxnResponse& to, TxnResult& result) {
  to.set_succeeded(result.succeeded);
  for (ResponseOp& op : result.responses) fill(*to.add_responses(), op);
}

// "node2 not heard for 4.1 s", of a replica that goes on without some of the others.
std::string missing_text(const StatusResult& status) {
  std::string names;
  for (const PeerStatus& peer : status.peers) {
    if (!peer.self && !peer.reachable) names += (names.empty() ? "" : " ") + peer.name;
  }
  return names + " unreachable for " + seconds_text(status.alone_for) +
         ": writes will be replicated when the partition heals";
}

// In AP every node is its own leader and the term is 1 (docs/consistency.md); CP says what it
// knows, and etcd's tools want an entry in `errors` when there is no leader. A cut is one in AP
// too: nothing else in etcd's reply could show it.
void fill(pb::StatusResponse& to, const BoxedStatus& boxed) {
  StatusResult& status = *boxed;
  const bool ap = status.mode == Mode::kAp;
  to.set_version(std::string(kEtcdVersion));
  to.set_storageversion(std::string(kEtcdClusterVersion));
  to.mutable_downgradeinfo()->set_enabled(false);
  to.set_dbsizequota(static_cast<std::int64_t>(status.quota_bytes));
  to.set_islearner(status.role == "learner");
  // What the keys take, as etcd's: the log is allocated ahead and not part of it. etcd's file is
  // never empty, and tools divide by its size.
  const std::uint64_t in_use =
      std::max<std::uint64_t>(status.base_live_bytes + status.table_bytes, 1);
  to.set_dbsize(
      static_cast<std::int64_t>(std::max(status.base_bytes + status.table_bytes, in_use)));
  to.set_dbsizeinuse(static_cast<std::int64_t>(in_use));
  to.set_leader(ap ? status.id.value : status.leader.value);
  to.set_raftindex(ap ? status.revision.value : status.committed);
  to.set_raftterm(ap ? 1 : status.term);
  to.set_raftappliedindex(ap ? status.revision.value : status.applied);
  if (!ap && !status.leader) to.add_errors("etcdserver: no leader");
  if (ap && status.alone_for >= 0) to.add_errors(missing_text(status));
  for (std::string& error : status.errors) to.add_errors(std::move(error));
}

void fill(pb::Member& to, const PeerStatus& peer, bool tls) {
  to.set_id(peer.id.value);
  to.set_name(peer.name);
  if (const std::optional<PeerUrls> urls = peer_urls_of(peer.peer_address)) {
    for (const Url& url : urls->urls(tls)) to.add_peerurls(url_text(url));
  }
  // Etcd's clients, which ask whoever is listed, are not sent to one that would refuse them all.
  if (!peer.witness) {
    for (const std::string& url : peer.client_urls) to.add_clienturls(url);
  }
  to.set_islearner(peer.learner);
}

// The list of members, and the four answers to a change; only that to an addition names the member.
template <class M>
void fill(M& to, OneOf<MembersResult, MemberChangeResult> auto& result) {
  for (const PeerStatus& peer : result.members) {
    fill(*to.add_members(), peer, result.peer_tls);
    if constexpr (requires { to.mutable_member(); }) {
      if (peer.id == result.member) fill(*to.mutable_member(), peer, result.peer_tls);
    }
  }
}

void fill(pb::AuthenticateResponse& to, AuthenticateResult& result) {
  to.set_token(std::move(result.token));
}

// The answers to what is asked of users and roles; to a change, its header says all.
template <class M>
void fill(M& to, AuthResult& result) {
  if constexpr (requires { to.add_users(); }) {
    for (std::string& name : result.names) to.add_users(std::move(name));
  }
  if constexpr (requires { to.add_roles(); }) {
    for (std::string& name : result.names) to.add_roles(std::move(name));
  }
  if constexpr (requires { to.add_perm(); }) {
    for (Permission& permission : result.permissions) {
      pb::Permission& each = *to.add_perm();
      each.set_permtype(static_cast<pb::Permission::Type>(permission.kind));
      each.set_key(std::move(permission.range.key));
      each.set_range_end(std::move(permission.range.end));
    }
  }
  if constexpr (requires { to.set_enabled(true); }) {
    to.set_enabled(result.enabled);
    to.set_authrevision(result.revision);
  }
}

// Calls `use` with the reply as its protobuf message. The body is of the method's kind: the handler
// answers what was asked.
template <class Request, class M, class Body>
auto with_message(const rpc::Rpc<Request, M, Body>&, Reply& reply, const auto& use) {
  Scratch<M> message;
  // etcd leaves it out of the replies to Defragment and MoveLeader.
  if constexpr (requires { message->mutable_header(); }) {
    fill(*message->mutable_header(), reply.header);
  }
  if constexpr (!std::is_empty_v<Body>) {  // otherwise the header says all
    if (Body* body = std::get_if<Body>(&reply.body)) fill(*message, *body);
  }
  return use(*message);
}

auto with_message(GrpcMethod method, Reply& reply, const auto& use) {
  return rpc::with_row<rpc::kRequests>(
      method, [&](const auto& row) { return with_message(row, reply, use); });
}

void fill(pb::WatchResponse& to, WatchMessage& message) {
  fill(*to.mutable_header(), message.header);
  to.set_watch_id(message.id);
  to.set_created(message.created);
  to.set_canceled(message.canceled);
  to.set_cancel_reason(std::move(message.cancel_reason));
  to.set_compact_revision(static_cast<std::int64_t>(message.compacted.value));
  for (WatchEvent& event : message.events) fill(*to.add_events(), event);
}

// Encodes the reply to a small get or a plain put. False: it is another reply.
bool encode_small_reply(GrpcMethod method, Reply& reply, std::string& out) {
  const auto append = [&](auto& message) {
    fill(*message.mutable_header(), reply.header);
    append_message(message, message.ByteSizeLong(), out);
    return true;
  };
  if (const auto* put = std::get_if<PutResult>(&reply.body)) {
    return method == GrpcMethod::kPut && !put->prev && append(reused_message<pb::PutResponse>());
  }
  auto* range = std::get_if<RangeResult>(&reply.body);
  if (method != GrpcMethod::kRange || range == nullptr || range->kvs.size() > 1) return false;
  for (const KeyValue& kv : range->kvs) {
    if (kv.key.size() + kv.value.size() > kReusedBytesMax) return false;
  }
  auto& message = reused_message<pb::RangeResponse>();
  message.clear_kvs();  // Clear() would free the header
  fill(message, *range);
  return append(message);
}

}  // namespace

bool encode_etcd_reply(GrpcMethod method, Reply& reply, std::string& out) {
  if (encode_small_reply(method, reply, out)) return true;
  auto* range = std::get_if<RangeResult>(&reply.body);
  if (method == GrpcMethod::kRangeStream && range != nullptr) {
    RangeStream::Slice all{std::move(range->kvs), true, range->more, range->count};
    encode_range_slice(reply.header, all, out);
    return true;
  }
  return with_message(method, reply, [&out](const google::protobuf::Message& message) {
    const std::size_t bytes = message.ByteSizeLong();
    const bool fits = bytes < std::size_t{1} << 31;
    if (fits) append_message(message, bytes, out);
    return fits;
  });
}

// ---- A range in parts ---------------------------------------------------------------------------

std::string range_head(const ReplyHeader& header) {
  pb::RangeResponse message;
  fill(*message.mutable_header(), header);
  return message.SerializeAsString();
}

// A field of kvs: tag 2 of type 2, length, message.
std::size_t range_row_bytes(const KeyValue& kv, std::size_t value_bytes) {
  // Each tag takes one byte, and a field with its default value is omitted.
  const auto number = [](std::uint64_t value) -> std::size_t {
    return value == 0 ? 0 : 1 + CodedOutputStream::VarintSize64(value);
  };
  const std::size_t bytes = number(kv.key.size()) + kv.key.size() +
                            number(kv.create_revision.value) + number(kv.mod_revision.value) +
                            number(kv.version) + number(value_bytes) + value_bytes +
                            number(static_cast<std::uint64_t>(kv.lease));
  return 1 + CodedOutputStream::VarintSize64(bytes) + bytes;
}

void append_range_row(KeyValue& kv, std::string& out) {
  Scratch<mvccpb::KeyValue> row;
  fill(*row, kv);
  put_u8(out, pb::RangeResponse::kKvsFieldNumber << 3 | 2);
  put_varint(out, row->ByteSizeLong());
  const bool appended = row->AppendToString(&out);
  CAPSTAN_ASSERT(appended);
}

std::string range_tail(bool more, std::int64_t count) {
  pb::RangeResponse message;
  message.set_more(more);
  message.set_count(count);
  return message.SerializeAsString();
}

void encode_range_slice(const ReplyHeader& header, RangeStream::Slice& slice, std::string& out) {
  constexpr std::size_t kChunkBytes = std::size_t{1} << 20;
  auto kv = slice.kvs.begin();
  do {
    Scratch<pb::RangeStreamResponse> message;
    pb::RangeResponse& chunk = *message->mutable_range_response();
    for (std::size_t bytes = 0; kv != slice.kvs.end() && bytes < kChunkBytes; ++kv) {
      mvccpb::KeyValue& row = *chunk.add_kvs();
      fill(row, *kv);
      bytes += row.ByteSizeLong();
    }
    if (slice.last && kv == slice.kvs.end()) {
      fill(*chunk.mutable_header(), header);
      chunk.set_more(slice.more);
      chunk.set_count(slice.count);
    }
    append_message(*message, message->ByteSizeLong(), out);
  } while (kv != slice.kvs.end());
}

std::string range_head_json(const ReplyHeader& header) {
  pb::RangeResponse message;
  fill(*message.mutable_header(), header);
  std::string out = as_json(message);
  out.pop_back();  // its brace
  return out;
}

std::string range_row_json(KeyValue& kv) {
  Scratch<mvccpb::KeyValue> row;
  fill(*row, kv);
  return as_json(*row);
}

std::string range_tail_json(bool more, std::int64_t count) {
  pb::RangeResponse message;
  message.set_more(more);
  message.set_count(count);
  std::string out = as_json(message);
  if (out == "{}") return "}";
  out.front() = ',';  // for its brace
  return out;
}

void encode_health(HealthStatus status, std::string& out) {
  using Response = grpc::health::v1::HealthCheckResponse;
  Response message;
  message.set_status(static_cast<Response::ServingStatus>(status));
  append_message(message, message.ByteSizeLong(), out);
}

std::string encode_watch_json(WatchMessage& message) {
  Scratch<pb::WatchResponse> to;
  fill(*to, message);
  return as_json(*to);
}

void encode_watch_message(WatchMessage& message, std::string& out) {
  Scratch<pb::WatchResponse> to;
  fill(*to, message);
  const std::size_t bytes = to->ByteSizeLong();
  if (!message.may_split || bytes <= kGrpcMessageBytesMax) return append_message(*to, bytes, out);
  // Events one by one into parts of at most that size; a single one is not divided.
  auto* part = new_message<pb::WatchResponse>(to->GetArena());
  *part->mutable_header() = to->header();
  part->set_watch_id(to->watch_id());
  std::size_t part_bytes = 0;
  for (mvccpb::Event& event : *to->mutable_events()) {
    const std::size_t event_bytes = event.ByteSizeLong() + 16;
    if (part->events_size() > 0 && part_bytes + event_bytes > kGrpcMessageBytesMax - 1024) {
      part->set_fragment(true);
      append_message(*part, part->ByteSizeLong(), out);
      part->set_fragment(false);
      part->clear_events();
      part_bytes = 0;
    }
    part_bytes += event_bytes;
    part->add_events()->Swap(&event);
  }
  append_message(*part, part->ByteSizeLong(), out);
}

std::string encode_etcd_json(GrpcMethod method, Reply& reply) {
  return with_message(method, reply, as_json);
}

}  // namespace capstan::net
