#include "net/grpc/grpc_health.h"

namespace capstan::net {

void GrpcHealthWatch::take(ByteView message) {
  const Result<bool> of_all = asks_health_of_all(message);
  if (!of_all) return end_malformed(of_all.error().context);
  asked_ = true;
  known_ = *of_all;
}

bool GrpcHealthWatch::produce(std::string& out) {
  if (!asked_ || ended()) return false;
  const HealthStatus now = !known_                   ? HealthStatus::kServiceUnknown
                           : handler_.health().ready ? HealthStatus::kServing
                                                     : HealthStatus::kNotServing;
  if (now == said_) return false;
  said_ = now;
  encode_health(now, out);
  return true;
}

}  // namespace capstan::net
