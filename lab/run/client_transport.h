// The requests and replies of an experiment's clients, on real and on simulated nodes.
#pragma once

#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "net/client/grpc_client.h"
#include "net/client/http_client.h"

namespace capstan::lab {

// The client waits longer than the server's own limit of 1.5 s, so that it records the server's
// answer and not its own timeout.
inline constexpr Micros kClientPatience = 3 * kSecond;

struct ClientRequest {
  template <std::convertible_to<RequestBody> Body>
  ClientRequest(Body request) : body(std::move(request)) {}

  // An AP reply has a session token, and thus a version vector, if its request has one.
  void ask_for_position(Mode mode) {
    wants_position = true;
    if (mode == Mode::kAp && after.empty()) after = "0";
  }
  Request to_request() &&;

  RequestBody body;
  Consistency consistency = {};
  std::string after = {};
  Epoch epoch = {};
  bool wants_position = false;
};

struct ClientReply : net::GrpcReply {
  std::vector<DataResult> data = {};  // of the data commands

  // Only for a request that wants its position.
  struct Details {
    TxnResult txn = {};
    std::string token = {};
    Epoch epoch = {};
    NodeId disk = {};  // of `write_id`
  };
  std::optional<Details> details = {};

  bool acknowledged() const { return outcome == Outcome::kOk || outcome == Outcome::kOkLocal; }
};
ClientReply client_reply(Reply reply, std::string write_id, bool with_details);

// Sends a request to a node. It calls back once, after the call and within the timeout.
using ClientCallback = std::move_only_function<void(ClientReply)>;
using Ask = std::function<void(std::uint32_t node, ClientRequest, Micros timeout, ClientCallback)>;

struct NodeAddress {
  std::string host;
  std::uint16_t port = 0;
  std::shared_ptr<net::TlsContext> tls = {};
  std::shared_ptr<const std::string> login_token = {};  // its owner may renew it

  std::string host_and_port() const { return host + ':' + std::to_string(port); }
  net::HttpCall call(std::string method, std::string path, std::string body, Micros timeout) const;
};
// Plain gets, puts and deletes use gRPC, which etcd also serves. All other requests use HTTP.
Ask ask_over_network(net::Loop& loop, std::vector<NodeAddress> nodes);

}  // namespace capstan::lab
