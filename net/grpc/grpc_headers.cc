#include "net/grpc/grpc_headers.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "net/grpc/grpc_text.h"

namespace capstan::net {
namespace {

constexpr std::size_t kPathBytesKept = 256;  // of an unknown method, for the error message
// Applies to grpc-message and to capstan-detail, after encoding. Clients accept 8 KiB of metadata.
constexpr std::size_t kDetailBytesMax = 3072;

std::string_view status_text(GrpcCode code) {
  constexpr std::array<std::string_view, 17> kTexts{
      "0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15", "16"};
  return kTexts[static_cast<std::size_t>(code)];
}

void read_metadata(Call& call, std::string_view name, std::string_view value) {
  switch (name.size()) {
    case 5:
      if (name == ":path") {
        call.method = grpc_method_of(value);
        if (call.method == GrpcMethod::kUnknown) call.path = value.substr(0, kPathBytesKept);
      }
      if (name == "token") call.token = value;
      break;
    case 7:
      if (name == ":method") call.is_post = value == "POST";
      break;
    case 9:
      if (name == "hasleader") call.wants_leader = value == "true";
      break;
    case 12:
      if (name == "content-type") {
        constexpr std::string_view kGrpc = "application/grpc";
        call.is_grpc =
            value.starts_with(kGrpc) && (value.size() == kGrpc.size() ||
                                         value[kGrpc.size()] == '+' || value[kGrpc.size()] == ';');
      } else if (name == "grpc-timeout") {
        const auto timeout = parse_grpc_timeout(value);
        call.bad_header |= !timeout;
        // A zero timeout has expired on arrival.
        call.timeout = timeout ? std::max<Micros>(*timeout, 1) : 0;
      }
      break;
    case 13:
      if (name == "authorization" && call.token.empty()) call.token = value;
      if (name == "capstan-after") call.after = value;
      if (name == "grpc-encoding" && value != "identity") call.encoding = value.substr(0, 64);
      if (name == "capstan-epoch") {
        const std::optional<Epoch> epoch = epoch_of(value);
        call.bad_header |= !epoch;
        call.epoch = epoch.value_or(Epoch{});
      }
      break;
    case 18:
      if (name == "capstan-request-id") {
        call.bad_header |= value.size() > kRequestIdBytesMax;
        call.request_id = value.substr(0, kRequestIdBytesMax);
      }
      break;
    case 19:
      if (name == "capstan-consistency") read_consistency_header(call.consistency, value);
      break;
    default:
      break;
  }
}

}  // namespace

void RequestHeaders::begin() {
  method_.clear();
  authority_.clear();
  http_.reset();
  bytes_ = 0;
  malformed_ = false;
}

bool RequestHeaders::add(Call& call, std::string_view name, std::string_view value) {
  // Header compression lets one byte repeat a large header.
  bytes_ += name.size() + value.size();
  if (bytes_ > 4 * kHttpHeaderBytesMax) return false;
  read_metadata(call, name, value);
  if (name == ":method") {
    method_ = value;
  } else if (name == ":authority") {
    authority_ = value;
  } else if (!call.path.empty() || name == "origin") {
    if (!http_) http_ = std::make_unique<HttpExchange>();
    // The session turns nghttp2's checks off. A relay copies these values into an HTTP/1 request.
    const bool is_path = name == ":path";
    const auto* bytes = reinterpret_cast<const std::uint8_t*>(value.data());
    const auto check = is_path ? nghttp2_check_path : nghttp2_check_header_value;
    malformed_ |= check(bytes, value.size()) == 0;
    if (is_path) http_->request.set_target(value);
    http_->request.add_header(name, value);
  }
  return true;
}

std::unique_ptr<HttpExchange> RequestHeaders::finish() {
  if (!http_) return nullptr;
  if (!authority_.empty()) http_->request.host = authority_;
  http_->request.method = method_;
  http_->head = method_ == "HEAD";
  return std::move(http_);
}

HeaderBlock grpc_response_headers() {
  HeaderBlock headers;
  headers.constant(":status", "200");
  headers.constant("content-type", "application/grpc");
  return headers;
}

HeaderBlock grpc_reply_headers(const ReplyMetadata& reply, const ReplyText& text, bool writes,
                               bool first_write) {
  HeaderBlock headers = grpc_response_headers();
  // A header costs both sides more than the rest of a small reply, so default values are omitted.
  if (reply.mode != Mode::kCp) headers.constant("capstan-mode", to_text(reply.mode));
  if (reply.epoch != Epoch{1}) headers.add("capstan-epoch", text.epoch.view());
  if (reply.outcome != Outcome::kOk) headers.constant("capstan-outcome", to_text(reply.outcome));
  const bool synced = reply.durability == Durability::kSync;
  if (writes && (reply.mode != Mode::kCp || !synced)) {
    headers.add("capstan-replicas", text.replicas.view());
    if (!synced) headers.constant("capstan-durability", to_text(reply.durability));
  }
  if (first_write) {
    headers.add("capstan-write-id", text.write_id);
  } else if (writes) {
    headers.add_unique("capstan-write-id", text.write_id);
  }
  if (reply.age_at_least >= 0) headers.add_unique("capstan-age-micros", text.age.view());
  if (reply.session) headers.add_unique("capstan-session", *reply.session);
  return headers;
}

void submit_refusal(nghttp2_session* h2, std::int32_t stream, GrpcCode code,
                    std::string_view message, const Reply& reply, const ReplyText& text) {
  const std::string encoded = percent_encoded(message, kDetailBytesMax);
  const std::string detail = percent_encoded(reply.detail, kDetailBytesMax);
  HeaderBlock headers = grpc_response_headers();
  headers.constant("grpc-status", status_text(code));
  headers.add("grpc-message", encoded);
  headers.constant("capstan-outcome", to_text(reply.outcome));
  headers.constant("capstan-reason", to_text(reply.reason));
  if (reply.epoch) {
    headers.constant("capstan-mode", to_text(reply.mode));
    headers.add("capstan-epoch", text.epoch.view());
  }
  if (!detail.empty() && reply.detail != message) headers.add_unique("capstan-detail", detail);
  if (!text.write_id.empty()) headers.add_unique("capstan-write-id", text.write_id);
  nghttp2_submit_response(h2, stream, headers.data(), headers.size(), nullptr);
}

void submit_trailers(nghttp2_session* h2, std::int32_t stream, const CallEnd& end) {
  const std::string message = percent_encoded(end.text, kDetailBytesMax);
  const std::string detail = percent_encoded(end.detail, kDetailBytesMax);
  HeaderBlock trailers;
  trailers.constant("grpc-status", status_text(end.code));
  trailers.add("grpc-message", message);
  if (end.reason != Reason::kNone) trailers.constant("capstan-reason", to_text(end.reason));
  if (!detail.empty()) trailers.add_unique("capstan-detail", detail);
  nghttp2_submit_trailer(h2, stream, trailers.data(), trailers.size());
}

}  // namespace capstan::net
