#include "lab/run/client_transport.h"

#include <variant>

#include "lab/run/connection_pool.h"
#include "net/http/json_api.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {
namespace {

class Connections {
 public:
  Connections(net::Loop& loop, std::vector<NodeAddress> nodes)
      : loop_(loop), nodes_(std::move(nodes)), grpc_(nodes_.size()) {
    http_.reserve(nodes_.size());
    for (const NodeAddress& node : nodes_)
      http_.push_back(node.tls ? std::make_unique<ConnectionPool>(loop)
                               : net::HttpClient::create(loop));
  }

  void ask(std::uint32_t node, ClientRequest request, Micros timeout, ClientCallback done) {
    const RequestBody& body = request.body;
    if (std::holds_alternative<TxnRequest>(body) || request.wants_position || request.epoch) {
      return ask_over_http(node, std::move(request), timeout, std::move(done));
    }
    const net::GrpcCallOptions options{.deadline = timeout, .request_id = {}};
    auto reply = [done = std::move(done)](net::GrpcReply got) mutable { done({std::move(got)}); };
    if (const auto* put = std::get_if<PutRequest>(&body)) {
      grpc(node).put(*put, options, std::move(reply));
    } else if (const auto* range = std::get_if<RangeRequest>(&body)) {
      grpc(node).range(*range, options, std::move(reply));
    } else {
      grpc(node).delete_range(std::get<DeleteRangeRequest>(body), options, std::move(reply));
    }
  }

 private:
  net::GrpcClient& grpc(std::uint32_t node) {
    std::unique_ptr<net::GrpcClient>& held = grpc_[node];
    if (!held || held->state() == net::GrpcClient::State::kClosed) {
      if (held) loop_.defer([old = std::move(held)] {});  // its callback may be running
      held = net::GrpcClient::connect(loop_, nodes_[node].host, nodes_[node].port);
    }
    return *held;
  }

  void ask_over_http(std::uint32_t node, ClientRequest asked, Micros timeout, ClientCallback done) {
    const bool with_details = asked.wants_position;
    const std::string json = net::encode_api_request(std::move(asked).to_request());
    auto reply = [with_details,
                  done = std::move(done)](Result<net::HttpResponse> response) mutable {
      if (!response && response.error().code == ErrorCode::kNotFound) {
        return done(
            client_reply(refused(Reason::kUnreachable, response.error().context), "", false));
      }
      Result<net::ApiReply> got = net::decode_api_reply(response ? response->body : "");
      done(got ? client_reply(std::move(got->reply), got->write_id, with_details) : ClientReply());
    };
    http_[node]->call(nodes_[node].call("POST", "/api/v1/kv", json, timeout), std::move(reply));
  }

  net::Loop& loop_;
  std::vector<NodeAddress> nodes_;
  std::vector<std::unique_ptr<net::GrpcClient>> grpc_;
  std::vector<std::unique_ptr<net::HttpClient>> http_;
};

}  // namespace

Request ClientRequest::to_request() && {
  Request request;
  request.body = std::move(body);
  request.consistency = consistency;
  request.after = std::move(after);
  request.epoch = epoch;
  request.wants_token = true;
  return request;
}

ClientReply client_reply(Reply reply, std::string write_id, bool with_details) {
  ClientReply out;
  out.outcome = reply.outcome;
  out.reason = reply.reason;
  out.mode = reply.mode;
  out.detail = std::move(reply.detail);
  out.write_id = std::move(write_id);
  out.revision = static_cast<std::int64_t>(reply.header.revision.value);
  if (with_details)
    out.details = {{}, reply.session ? *reply.session : "", reply.epoch, reply.write_id.actor.node};
  if (auto* range = std::get_if<RangeResult>(&reply.body)) {
    out.kvs = std::move(range->kvs);
  } else if (auto* put = std::get_if<PutResult>(&reply.body)) {
    if (put->prev) out.kvs.push_back(std::move(*put->prev));
  } else if (auto* erased = std::get_if<DeleteRangeResult>(&reply.body)) {
    out.kvs = std::move(erased->prevs);
  } else if (auto* txn = std::get_if<TxnResult>(&reply.body)) {
    if (with_details) out.details->txn = *txn;
    for (ResponseOp& op : txn->responses) {
      if (auto* data = std::get_if<DataResult>(&op.result)) out.data.push_back(std::move(*data));
    }
  }
  return out;
}

net::HttpCall NodeAddress::call(std::string method, std::string path, std::string body,
                                Micros timeout) const {
  net::HttpCall out{host, port,   tls, std::move(method), std::move(path), std::move(body),
                    {},   timeout};
  if (login_token && !login_token->empty()) out.headers.emplace_back("Authorization", *login_token);
  return out;
}

Ask ask_over_network(net::Loop& loop, std::vector<NodeAddress> nodes) {
  return std::bind_front(&Connections::ask, std::make_shared<Connections>(loop, std::move(nodes)));
}

}  // namespace capstan::lab
