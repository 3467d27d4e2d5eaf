#include "lab/bench/bench_client.h"
#include "lab/bench/bench_client_http2.h"

namespace capstan::lab {
namespace {

class GrpcBenchClient final : public BenchClient {
 public:
  GrpcBenchClient(net::Loop& loop, const BenchPlan& plan, const BenchEndpoint& at,
                  Listener& listener)
      : connection_(loop, plan, at, listener) {
    get_.serializable = plan.serializable;
  }

  bool ready() const override { return connection_.ready(); }

  void send(std::uint32_t id, const BenchRequest& request) override {
    const auto call = [&](net::GrpcMethod method, const auto& body) {
      message_.clear();
      net::encode_etcd_request(body, message_);
      connection_.call(id, method, message_);
    };
    if (is_read(request.action)) {
      const bool scan = request.action == WorkloadAction::kScan;
      get_.range.key = request.key;
      get_.range.end = scan ? std::string_view(request.operand) : "";
      get_.limit = scan ? request.count : 0;
      call(net::GrpcMethod::kRange, get_);
    } else if (request.action == WorkloadAction::kDelete) {
      DeleteRangeRequest erase;
      erase.range.key = request.key;
      call(net::GrpcMethod::kDeleteRange, erase);
    } else {
      put_.key = request.key;
      put_.value = request.value;
      call(net::GrpcMethod::kPut, put_);
    }
  }

 private:
  BenchHttp2 connection_;
  PutRequest put_;
  RangeRequest get_;
  std::string message_;
};

}  // namespace

std::unique_ptr<BenchClient> connect_grpc(net::Loop& loop, const BenchPlan& plan,
                                          const BenchEndpoint& at,
                                          BenchClient::Listener& listener) {
  return std::make_unique<GrpcBenchClient>(loop, plan, at, listener);
}

}  // namespace capstan::lab
