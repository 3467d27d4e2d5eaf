#include "net/grpc/grpc_range.h"

#include <utility>

#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_text.h"

namespace capstan::net {

void GrpcRange::take(ByteView) {
  end({GrpcCode::kInternal, "more than one message in a unary request"});
}

bool GrpcRange::produce(std::string& out) {
  const std::size_t before = out.size();
  while (!ended() && out.size() == before) {
    auto slice = range_->next();
    if (!slice) return false;
    if (!*slice) {
      end(end_of(slice->error()));
    } else if (method_ == GrpcMethod::kRangeStream) {
      RangeStream::Slice& part = **slice;
      if (part.last || !part.kvs.empty()) encode_range_slice(header_, part, out);
      if (part.last) end({GrpcCode::kOk, "", Reason::kNone});
    } else if (measured_) {
      send(**slice, out);
    } else {
      measure(**slice, out);
    }
  }
  return out.size() > before;
}

void GrpcRange::measure(RangeStream::Slice& slice, std::string& out) {
  for (std::size_t i = 0; i < slice.kvs.size(); ++i) {
    const KeyValue& kv = slice.kvs[i];
    const bool omitted = !slice.omitted_sizes.empty();
    bytes_ += range_row_bytes(kv, omitted ? slice.omitted_sizes[i] : kv.value.size());
  }
  if (!slice.last) return;
  const std::string head = range_head(header_);
  const std::uint64_t bytes = head.size() + bytes_ + range_tail(slice.more, slice.count).size();
  if (bytes > UINT32_MAX) {
    const std::string why = "the response of " + std::to_string(bytes) +
                            " bytes exceeds the 4 GiB gRPC message limit: set a limit and continue "
                            "from the last key returned";
    return end({GrpcCode::kResourceExhausted, why, Reason::kTooLarge});
  }
  out.resize(out.size() + kGrpcPrefixBytes);
  write_grpc_prefix(out.data() + out.size() - kGrpcPrefixBytes, static_cast<std::uint32_t>(bytes));
  out += head;
  measured_ = true;
  range_->rewind();
}

void GrpcRange::send(RangeStream::Slice& slice, std::string& out) {
  std::size_t bytes = out.size();
  for (const KeyValue& kv : slice.kvs) bytes += range_row_bytes(kv, kv.value.size());
  out.reserve(bytes);
  for (KeyValue& kv : slice.kvs) append_range_row(kv, out);
  if (!slice.last) return;
  out += range_tail(slice.more, slice.count);
  end({GrpcCode::kOk, "", Reason::kNone});
}

}  // namespace capstan::net
