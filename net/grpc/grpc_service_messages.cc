#include "net/grpc/grpc_service_messages.h"

#include <string>
#include <type_traits>
#include <utility>

#include "net/grpc/grpc_methods.h"
#include "net/grpc/grpc_protobuf.h"

namespace capstan::net {

namespace {

namespace locks = v3lockpb;
namespace elections = v3electionpb;

// ---- Requests -----------------------------------------------------------------------------------

template <class M>
std::optional<LeaderKey> leader_of(M& m) {
  if (!m.has_leader()) return std::nullopt;  // asked first: mutable_leader() makes one
  elections::LeaderKey& leader = *m.mutable_leader();
  return LeaderKey{.name = std::move(*leader.mutable_name()),
                   .key = std::move(*leader.mutable_key()),
                   .revision = leader.rev(),
                   .lease = leader.lease()};
}

// A request has the fields of its message, under the same names.
template <class M, class Response, class Body>
Result<ServiceRequest> decode_call(const rpc::Rpc<M, Response, Body>&, ByteView bytes,
                                   Syntax syntax) {
  Scratch<M> m;
  if (Status status = parse_message(*m, bytes, syntax); !status)
    return std::unexpected(status.error());
  Body r;
  if constexpr (requires { r.name; }) r.name = std::move(*m->mutable_name());
  if constexpr (requires { r.key; }) r.key = std::move(*m->mutable_key());
  if constexpr (requires { r.value; }) r.value = std::move(*m->mutable_value());
  if constexpr (requires { r.lease; }) r.lease = m->lease();
  if constexpr (requires { r.leader; }) r.leader = leader_of(*m);
  if constexpr (std::is_same_v<Body, DowngradeRequest>) {
    if (!M::DowngradeAction_IsValid(m->action())) {
      return fail(ErrorCode::kInvalid, "unknown downgrade action");
    }
    r = {m->action() == M::CANCEL, m->version()};
  }
  return r;
}

// ---- Replies ------------------------------------------------------------------------------------

void fill_own(locks::LockResponse& to, ServiceReply& reply) {
  to.set_key(std::move(reply.claim.key));
}

void fill_own(elections::CampaignResponse& to, ServiceReply& reply) {
  to.mutable_leader()->set_name(std::move(reply.claim.name));
  to.mutable_leader()->set_key(std::move(reply.claim.key));
  to.mutable_leader()->set_rev(reply.claim.revision);
  to.mutable_leader()->set_lease(reply.claim.lease);
}

void fill_own(elections::LeaderResponse& to, ServiceReply& reply) {
  fill(*to.mutable_kv(), reply.kv);
}

// How much is to come is not known while it is walked; etcd's clients do not ask.
void fill_own(etcdserverpb::SnapshotResponse& to, ServiceReply& reply) {
  to.set_blob(std::move(reply.blob));
  to.set_version(std::string(kEtcdClusterVersion));
}

// Calls `use` with the reply as its protobuf message.
template <class Request, class M, class Body>
auto with_response(const rpc::Rpc<Request, M, Body>&, ServiceReply& reply, const auto& use) {
  Scratch<M> message;
  fill(*message->mutable_header(), reply.header);
  if constexpr (requires { fill_own(*message, reply); }) fill_own(*message, reply);
  return use(*message);
}

auto with_response(GrpcMethod method, ServiceReply& reply, const auto& use) {
  return rpc::with_row<rpc::kServiceCalls>(
      method, [&](const auto& row) { return with_response(row, reply, use); });
}

}  // namespace

Result<ServiceRequest> decode_service_request(GrpcMethod method, ByteView bytes, Syntax syntax) {
  return rpc::with_row<rpc::kServiceCalls>(
      method, [&](const auto& row) { return decode_call(row, bytes, syntax); });
}

void encode_service_reply(GrpcMethod method, ServiceReply& reply, std::string& out) {
  with_response(method, reply, [&out](const google::protobuf::Message& message) {
    append_message(message, message.ByteSizeLong(), out);
  });
}

std::string encode_service_json(GrpcMethod method, ServiceReply& reply) {
  return with_response(method, reply, as_json);
}

}  // namespace capstan::net
