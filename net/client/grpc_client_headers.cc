#include "net/client/grpc_client_headers.h"

#include <nghttp2/nghttp2.h>

#include "core/util/check.h"
#include "net/grpc/grpc_text.h"

namespace capstan::net {

GrpcClientHeaders::GrpcClientHeaders(const std::string& authority, bool tls, Micros timeout,
                                     const std::string& token)
    : fields_{{":path", ""},
              {":method", "POST"},
              {":scheme", tls ? "https" : "http"},
              {":authority", authority},
              {"content-type", "application/grpc"},
              {"te", "trailers"},
              {"user-agent", "capstan/0.1"},
              {"grpc-timeout", grpc_timeout_text(timeout)}} {
  if (!token.empty()) fields_.emplace_back("token", token);
  CAPSTAN_ASSERT(nghttp2_hd_deflate_new(&deflater_, kTableBytes) == 0);
  CAPSTAN_ASSERT(nghttp2_hd_inflate_new(&inflater_) == 0);
}

GrpcClientHeaders::~GrpcClientHeaders() {
  nghttp2_hd_deflate_del(deflater_);
  nghttp2_hd_inflate_del(inflater_);
}

ByteView GrpcClientHeaders::encode(GrpcMethod method) {
  if (const auto found = repeatable_.find(method); found != repeatable_.end()) return found->second;
  const auto bytes = [](std::string& text) { return reinterpret_cast<std::uint8_t*>(text.data()); };
  fields_.front().second = grpc_path_of(method);
  std::vector<nghttp2_nv> list;
  list.reserve(fields_.size());
  for (auto& [name, value] : fields_) {
    list.push_back({bytes(name), bytes(value), name.size(), value.size(), NGHTTP2_NV_FLAG_NONE});
  }
  const std::size_t before = nghttp2_hd_deflate_get_dynamic_table_size(deflater_);
  block_.resize(nghttp2_hd_deflate_bound(deflater_, list.data(), list.size()));
  const ssize_t size =
      nghttp2_hd_deflate_hd(deflater_, bytes(block_), block_.size(), list.data(), list.size());
  CAPSTAN_ASSERT(size > 0);
  block_.resize(static_cast<std::size_t>(size));
  // A table of the default size holds all fields without evictions, so each change makes it grow.
  const bool unchanged = nghttp2_hd_deflate_get_max_dynamic_table_size(deflater_) == kTableBytes &&
                         nghttp2_hd_deflate_get_dynamic_table_size(deflater_) == before;
  if (!std::exchange(resized_, false) && unchanged) {
    repeatable_[method] = block_;
  } else {
    repeatable_.clear();
  }
  return block_;
}

void GrpcClientHeaders::set_table_bytes(std::uint32_t bytes) {
  CAPSTAN_ASSERT(nghttp2_hd_deflate_change_table_size(deflater_, bytes) == 0);
  repeatable_.clear();
  resized_ = true;
}

bool GrpcClientHeaders::decode(ByteView block, GrpcResponse* response) {
  for (int flags = 0; (flags & NGHTTP2_HD_INFLATE_FINAL) == 0;) {
    nghttp2_nv field;
    const ssize_t taken = nghttp2_hd_inflate_hd2(
        inflater_, &field, &flags, reinterpret_cast<const std::uint8_t*>(block.data()),
        block.size(), 1);
    if (taken < 0 || flags == NGHTTP2_HD_INFLATE_NONE) return false;
    block.remove_prefix(static_cast<std::size_t>(taken));
    if ((flags & NGHTTP2_HD_INFLATE_EMIT) != 0 && response != nullptr) {
      response->add_header({reinterpret_cast<const char*>(field.name), field.namelen},
                           {reinterpret_cast<const char*>(field.value), field.valuelen});
    }
  }
  return nghttp2_hd_inflate_end_headers(inflater_) == 0;
}

}  // namespace capstan::net
