#include "lab/bench/bench_client.h"
#include "net/client/grpc_client.h"

namespace capstan::lab {
namespace {

class GrpcBenchClient final : public BenchClient {
 public:
  GrpcBenchClient(net::Loop& loop, const BenchPlan& plan, const NodeAddress& at, Listener& listener)
      : listener_(listener), deadline_(plan.deadline) {
    get_.serializable = plan.serializable;
    client_ = net::GrpcClient::connect(
        loop, at.host, at.port,
        [&listener, &at](net::GrpcClient::State state, const std::string& why) {
          if (state == net::GrpcClient::State::kReady) return listener.on_ready();
          listener.on_closed({ErrorCode::kNotFound, at.host_and_port() + ": " + why});
        },
        at.tls ? plan.tls : nullptr);
    if (at.login_token) client_->set_token(*at.login_token);
    client_->set_consistency(plan.consistency);
  }

  bool ready() const override { return client_->state() == net::GrpcClient::State::kReady; }

  void send(std::uint32_t id, const BenchRequest& request) override {
    const net::GrpcCallOptions options{.deadline = deadline_, .request_id = {}};
    const auto done = [this, id, read = is_read(request.action)](const net::GrpcReply& reply) {
      listener_.on_reply(id, {.outcome = reply.outcome,
                              .text = reply.message,
                              .not_found = read && reply.kvs.empty(),
                              .ap_mode = reply.mode == Mode::kAp,
                              .grpc = &reply});
    };
    if (const auto* range = std::get_if<RangeRequest>(&request.call)) {
      client_->range(*range, options, done);
    } else if (const auto* txn = std::get_if<TxnRequest>(&request.call)) {
      client_->txn(*txn, options, done);
    } else if (const auto* deletion = std::get_if<DeleteRangeRequest>(&request.call)) {
      client_->delete_range(*deletion, options, done);
    } else if (is_read(request.action)) {
      const bool scan = request.action == WorkloadAction::kScan;
      get_.range.key = request.key;
      get_.range.end = scan ? std::string_view(request.operand) : "";
      get_.limit = scan ? request.count : 0;
      client_->range(get_, options, done);
    } else if (request.action == WorkloadAction::kDelete) {
      DeleteRangeRequest erase;
      erase.range.key = request.key;
      client_->delete_range(erase, options, done);
    } else {
      put_.key = request.key;
      put_.value = request.value;
      client_->put(put_, options, done);
    }
  }

  void watch(const WatchRequest& request, const net::GrpcWatcher& watcher) override {
    client_->watch(request, watcher);
  }

 private:
  Listener& listener_;
  const Micros deadline_;
  std::unique_ptr<net::GrpcClient> client_;
  PutRequest put_;
  RangeRequest get_;
};

}  // namespace

std::unique_ptr<BenchClient> connect_grpc(net::Loop& loop, const BenchPlan& plan,
                                          const NodeAddress& at, BenchClient::Listener& listener) {
  return std::make_unique<GrpcBenchClient>(loop, plan, at, listener);
}

}  // namespace capstan::lab
