// Reads the request headers of an HTTP/2 stream, and builds the headers and trailers of gRPC
// replies.
#pragma once

#include <nghttp2/nghttp2.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "core/util/check.h"
#include "net/grpc/grpc_call.h"
#include "net/service/reply_text.h"

namespace capstan::net {

// Parses one header block. HTTP/2 does not interleave blocks, so a connection needs one parser.
class RequestHeaders {
 public:
  void begin();
  // Stores gRPC metadata in `call`. False: the block is far too large, and the connection must end.
  bool add(Call& call, std::string_view name, std::string_view value);
  // Ends the block. Null unless it has an Origin, or a path that is not a gRPC method.
  std::unique_ptr<HttpExchange> finish();

  std::size_t bytes() const { return bytes_; }  // of names and values, decompressed
  bool malformed() const { return malformed_; }

 private:
  std::string method_, authority_;
  std::unique_ptr<HttpExchange> http_;
  std::size_t bytes_ = 0;
  bool malformed_ = false;
};

// Headers of one response on the stack. Texts given to add() must live until it is submitted;
// nghttp2 copies them unless they are constants.
class HeaderBlock {
 public:
  void constant(std::string_view name, std::string_view value) {
    push(name, value, NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_COPY_VALUE);
  }
  void add(std::string_view name, std::string_view value) {
    push(name, value, NGHTTP2_NV_FLAG_NO_COPY_NAME);
  }
  // Differs each time: keep it out of the compression table.
  void add_unique(std::string_view name, std::string_view value) {
    push(name, value, NGHTTP2_NV_FLAG_NO_COPY_NAME | NGHTTP2_NV_FLAG_NO_INDEX);
  }
  const nghttp2_nv* data() const { return fields_.data(); }
  std::size_t size() const { return size_; }

 private:
  void push(std::string_view name, std::string_view value, unsigned flags) {
    CAPSTAN_ASSERT(size_ < fields_.size());
    fields_[size_++] = {bytes_of(name), bytes_of(value), name.size(), value.size(),
                        static_cast<std::uint8_t>(flags)};
  }
  static std::uint8_t* bytes_of(std::string_view text) {  // nghttp2 takes no pointer to const
    return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text.data()));
  }
  std::array<nghttp2_nv, 16> fields_;
  std::size_t size_ = 0;
};

// The headers that start every gRPC response.
HeaderBlock grpc_response_headers();
// The headers of a successful reply, which point into `reply` and `text`. `first_write` adds the
// name of the write ID header to the connection's compression table.
HeaderBlock grpc_reply_headers(const ReplyMetadata& reply, const ReplyText& text, bool writes,
                               bool first_write);
// Submits a trailers-only response: one HEADERS frame that ends the stream.
void submit_refusal(nghttp2_session* h2, std::int32_t stream, GrpcCode code,
                    std::string_view message, const Reply& reply, const ReplyText& text);
void submit_trailers(nghttp2_session* h2, std::int32_t stream, const CallEnd& end);

}  // namespace capstan::net
