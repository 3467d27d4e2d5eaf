// The answer to KV.Range where it is too long to be held: one message all the same, as clients
// expect, written piece by piece. Its length stands before it, so a first pass over the keys
// measures it. KV.RangeStream needs no such pass, and sends a message for each slice.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "core/api/range_stream.h"
#include "net/grpc/grpc_stream.h"
#include "net/service/method.h"

namespace capstan::net {

class GrpcRange final : public GrpcStream {
 public:
  GrpcRange(GrpcMethod method, const ReplyHeader& header, std::shared_ptr<RangeStream> range)
      : method_(method), header_(header), range_(std::move(range)) {
    if (method_ != GrpcMethod::kRangeStream) range_->omit_values();
  }

  bool produce(std::string& out) override;

 private:
  void take(ByteView message) override;
  void close() override { range_.reset(); }
  void measure(RangeStream::Slice& slice, std::string& out);
  void send(RangeStream::Slice& slice, std::string& out);

  const GrpcMethod method_;
  const ReplyHeader header_;
  std::shared_ptr<RangeStream> range_;
  std::uint64_t bytes_ = 0;  // of keys and values, as they will be sent
  bool measured_ = false;
};

}  // namespace capstan::net
