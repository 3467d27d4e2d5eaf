// One connection of the load generator. Every request gets exactly one reply, soon after the plan's
// deadline at the latest. After a lost connection, the owner creates a new client.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

#include "core/api/reply.h"
#include "core/api/watch.h"
#include "core/util/check.h"
#include "lab/bench/bench_requests.h"
#include "net/client/grpc_client.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {

struct BenchReply {
  Outcome outcome = Outcome::kOk;
  std::string_view text = {};  // the error message, or the context of siblings
  bool declined = false;       // with kOk: a bounded counter refused a decrement
  bool not_found = false;      // with kOk: a read found no key
  bool ap_mode = false;

  // The contents, which are valid during the callback.
  std::string_view scalar = {};                  // RESP: a string or a status
  std::optional<std::int64_t> integer = {};      // RESP
  std::span<const std::string_view> items = {};  // RESP: an array of strings, only for an app
  const net::GrpcReply* grpc = nullptr;

  bool is_ok() const { return outcome == Outcome::kOk || outcome == Outcome::kOkLocal; }
};

class BenchClient {
 public:
  // Never called from within send().
  class Listener {
   public:
    virtual ~Listener() = default;
    virtual void on_ready() = 0;
    // kInvalid: the login was refused. kNotFound: any other cause.
    virtual void on_closed(const Error& why) = 0;
    virtual void on_reply(std::uint32_t id, const BenchReply& reply) = 0;
  };

  // Uses the plan's protocol. All arguments must outlive the client.
  static std::unique_ptr<BenchClient> connect(net::Loop& loop, const BenchPlan& plan,
                                              const NodeAddress& at, Listener& listener);
  virtual ~BenchClient() = default;
  virtual bool ready() const = 0;
  virtual void send(std::uint32_t id, const BenchRequest& request) = 0;  // requires ready()
  // Requires ready() and gRPC. See net::GrpcClient::watch().
  virtual void watch(const WatchRequest& /*request*/, const net::GrpcWatcher& /*watcher*/) {
    CAPSTAN_ASSERT(false);
  }
};

// gRPC supports only registers, and RESP has no scans.
std::unique_ptr<BenchClient> connect_grpc(net::Loop& loop, const BenchPlan& plan,
                                          const NodeAddress& at, BenchClient::Listener& listener);
std::unique_ptr<BenchClient> connect_resp(net::Loop& loop, const BenchPlan& plan,
                                          const NodeAddress& at, BenchClient::Listener& listener);

}  // namespace capstan::lab
