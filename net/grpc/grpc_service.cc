#include "net/grpc/grpc_service.h"

#include <utility>

#include "net/grpc/grpc_service_messages.h"
#include "net/service/absent.h"

namespace capstan::net {

void GrpcService::take(ByteView message) {
  if (call_) return end({GrpcCode::kInternal, "more than one message in a unary request"});
  Result<ServiceRequest> request = decode_service_request(method_, message);
  if (!request) return end_malformed(request.error().context);
  if (is_of_services(method_)) kept_ = message.size();
  call_ = open_service(asker_, std::move(*request), ready_);
  if (call_) return;
  const Absence absence = absence_of(grpc_path_of(method_), Mode::kAp);
  end({absence.code, absence.sentence, absence.reason, absence.sentence});
}

void GrpcService::half_closed() {
  if (call_ || ended()) return;
  end({GrpcCode::kInternal, "the request contains no message"});
  ready_();
}

bool GrpcService::produce(std::string& out) {
  if (ended() || !call_) return false;
  std::optional<ServiceMessage> message = call_->next();
  if (!message) return false;
  if (!*message) {
    end(std::move(message->error()));
    return false;
  }
  encode_service_reply(method_, **message, out);
  const bool streams = method_ == GrpcMethod::kObserve || method_ == GrpcMethod::kSnapshot;
  if (!streams) end({GrpcCode::kOk, "", Reason::kNone});
  return true;
}

void GrpcService::close() {
  call_.reset();
  kept_ = 0;
}

}  // namespace capstan::net
