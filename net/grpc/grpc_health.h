// gRPC's own health protocol, as load balancers and clients that balance by themselves ask for it:
// Watch tells how things stand, and again whenever that has changed. Check is one question,
// answered by the session.
#pragma once

#include <string>

#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_stream.h"
#include "net/service/handler.h"

namespace capstan::net {

class GrpcHealthWatch final : public GrpcStream {
 public:
  explicit GrpcHealthWatch(AdminHandler& handler) : handler_(handler) {}

  // Looks how things stand; to be asked every so often.
  bool produce(std::string& out) override;

 private:
  void take(ByteView message) override;

  AdminHandler& handler_;
  bool asked_ = false;
  bool known_ = false;  // what was asked for is something we serve
  HealthStatus said_ = HealthStatus::kUnknown;
};

}  // namespace capstan::net
