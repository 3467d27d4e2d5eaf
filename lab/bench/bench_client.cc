#include "lab/bench/bench_client.h"

namespace capstan::lab {
namespace {

// Two connections that act as one: gRPC for registers and RESP for the other types.
class DualBenchClient final : public BenchClient, private BenchClient::Listener {
 public:
  DualBenchClient(net::Loop& loop, const BenchPlan& plan, const NodeAddress& at,
                  BenchClient::Listener& listener)
      : listener_(listener),
        grpc_(connect_grpc(loop, plan, at, *this)),
        resp_(connect_resp(loop, plan, at, *this)) {}

  bool ready() const override { return grpc_->ready() && resp_->ready(); }
  void send(std::uint32_t id, const BenchRequest& request) override {
    (request.type == ValueType::kRegister ? grpc_ : resp_)->send(id, request);
  }

 private:
  void on_ready() override {
    if (ready()) listener_.on_ready();
  }
  void on_closed(const Error& why) override { listener_.on_closed(why); }
  void on_reply(std::uint32_t id, const BenchReply& reply) override {
    listener_.on_reply(id, reply);
  }

  BenchClient::Listener& listener_;
  std::unique_ptr<BenchClient> grpc_, resp_;
};

}  // namespace

std::unique_ptr<BenchClient> BenchClient::connect(net::Loop& loop, const BenchPlan& plan,
                                                  const NodeAddress& at, Listener& listener) {
  if (plan.protocol == BenchProtocol::kGrpc) return connect_grpc(loop, plan, at, listener);
  if (plan.protocol == BenchProtocol::kResp) return connect_resp(loop, plan, at, listener);
  return std::make_unique<DualBenchClient>(loop, plan, at, listener);
}

}  // namespace capstan::lab
