// The header compression (HPACK) of one client connection, for a client that writes its own frames
// and sends the same metadata with every call.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "net/client/grpc_client_messages.h"

struct nghttp2_hd_deflater;
struct nghttp2_hd_inflater;

namespace capstan::net {

class GrpcClientHeaders {
 public:
  // An empty `token` is not sent.
  GrpcClientHeaders(const std::string& authority, bool tls, Micros timeout,
                    const std::string& token);
  GrpcClientHeaders(GrpcClientHeaders&&) = delete;
  ~GrpcClientHeaders();

  // The header block of the next request. It must be sent, and is valid until the next call.
  ByteView encode(GrpcMethod method);
  // The server's SETTINGS_HEADER_TABLE_SIZE.
  void set_table_bytes(std::uint32_t bytes);
  // Adds the fields of a complete block to `response`, if there is one. False: it is malformed.
  bool decode(ByteView block, GrpcResponse* response);

 private:
  static constexpr std::uint32_t kTableBytes = 4096;

  std::vector<std::pair<std::string, std::string>> fields_;
  nghttp2_hd_deflater* deflater_ = nullptr;
  nghttp2_hd_inflater* inflater_ = nullptr;
  std::string block_;
  std::map<GrpcMethod, std::string> repeatable_;  // blocks that do not change the table
  bool resized_ = false;                          // the next block announces a table size
};

}  // namespace capstan::net
