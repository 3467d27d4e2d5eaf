#include "net/grpc/grpc_gzip.h"

#include <zlib.h>

#include <array>
#include <memory>

#include "core/util/check.h"

namespace capstan::net {

std::expected<std::string, CallEnd> inflate_message(ByteView message, std::size_t bytes_max) {
  constexpr int kGzipFormat = 16;
  z_stream stream{};
  const int started = inflateInit2(&stream, kGzipFormat + MAX_WBITS);
  CAPSTAN_ASSERT(started == Z_OK);
  const std::unique_ptr<z_stream, decltype(&inflateEnd)> release(&stream, &inflateEnd);
  stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(message.data()));
  stream.avail_in = static_cast<uInt>(message.size());

  std::string out;
  std::array<char, std::size_t{16} * 1024> chunk;
  for (;;) {
    stream.next_out = reinterpret_cast<Bytef*>(chunk.data());
    stream.avail_out = static_cast<uInt>(chunk.size());
    const int status = inflate(&stream, Z_NO_FLUSH);
    if (status != Z_OK && status != Z_STREAM_END) {
      const std::string cause = stream.msg != nullptr ? stream.msg : "unexpected end of data";
      return std::unexpected(CallEnd{GrpcCode::kInternal,
                                     "grpc: failed to decompress the received message: " + cause});
    }
    out.append(chunk.data(), chunk.size() - stream.avail_out);
    if (out.size() > bytes_max) {
      return std::unexpected(CallEnd{
          GrpcCode::kResourceExhausted,
          "grpc: received message after decompression larger than max " + std::to_string(bytes_max),
          Reason::kTooLarge});
    }
    if (status != Z_STREAM_END) continue;
    if (stream.avail_in == 0) return out;
    inflateReset(&stream);  // gzip data can have several members
  }
}

}  // namespace capstan::net
