#include "net/http/http_replies.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "net/service/reply_text.h"

namespace capstan::net {

namespace {

// Header values must stay on one line and in ASCII.
std::string header_safe(std::string_view text) {
  std::string out(text);
  for (char& c : out) {
    if (c < 0x20 || c > 0x7e) c = '?';
  }
  return out;
}

class RangeBody final : public HttpStream {
 public:
  // Appends the text of a slice to `out`.
  using Encoder = std::function<void(RangeStream::Slice& slice, std::string& out)>;

  RangeBody(ReadyNote note, std::shared_ptr<RangeStream> range, std::string head, Encoder encode)
      : note_(std::move(note)),
        range_(std::move(range)),
        head_(std::move(head)),
        encode_(std::move(encode)) {}

  std::optional<std::string> next() override {
    if (range_ == nullptr) return std::nullopt;
    auto slice = range_->next();
    if (!slice) return std::nullopt;
    if (!*slice) {
      stop();
      return std::nullopt;
    }
    std::string out = std::exchange(head_, {});
    encode_(**slice, out);
    if ((*slice)->last) range_.reset();
    return out;
  }
  bool ended() const override { return range_ == nullptr; }
  bool broken() const override { return broken_; }
  void stop() override {
    broken_ = range_ != nullptr;
    range_.reset();
  }
  void on_ready(std::function<void()> ready) override { note_.give_to(std::move(ready)); }

 private:
  ReadyNote note_;
  std::shared_ptr<RangeStream> range_;
  std::string head_;
  Encoder encode_;
  bool broken_ = false;
};

}  // namespace

HttpReply api_error(Reason reason, const std::string& detail, int status) {
  const nlohmann::ordered_json json{
      {"v", 1}, {"outcome", "failed"}, {"reason", to_text(reason)}, {"detail", detail}};
  return {.status = status != 0 ? status : http_status_of(Outcome::kFailed, reason),
          .body = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)};
}

HttpReply gateway_error(GrpcCode code, std::string_view message) {
  const nlohmann::ordered_json json{
      {"error", message}, {"message", message}, {"code", static_cast<int>(code)}};
  return {.status = http_status_of(code),
          .body = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)};
}

HttpReply gateway_error(const Reply& reply) {
  return gateway_error(grpc_status_of(reply.outcome, reply.reason).code, grpc_message_of(reply));
}

std::string capstan_headers(const Reply& reply, bool writes, const Handler& handler) {
  const ReplyText text(reply, writes, handler);
  std::string out = "Capstan-Outcome: " + std::string(to_text(reply.outcome)) + "\r\n";
  if (reply.reason != Reason::kNone) {
    out += "Capstan-Reason: " + std::string(to_text(reply.reason)) + "\r\n";
  }
  if (reply.epoch) {
    out += "Capstan-Mode: " + std::string(to_text(reply.mode)) +
           "\r\nCapstan-Epoch: " + std::string(text.epoch.view()) + "\r\n";
  }
  if (!text.write_id.empty()) out += "Capstan-Write-Id: " + header_safe(text.write_id) + "\r\n";
  if (reply.level != ConsistencyLevel::kUnset) {
    out += "Capstan-Level: " + std::string(to_text(reply.level)) + "\r\n";
  }
  if (reply.session) out += "Capstan-Session: " + header_safe(*reply.session) + "\r\n";
  return out;
}

std::unique_ptr<HttpStream> stream_range(ReadyNote note, std::shared_ptr<RangeStream> range,
                                         RangeFormat format) {
  std::string head = std::exchange(format.head, {});
  auto encode = [format, any = false](RangeStream::Slice& slice, std::string& out) mutable {
    constexpr std::string_view kOpen = ",\"kvs\":[";
    for (KeyValue& kv : slice.kvs) {
      out += std::exchange(any, true) ? "," : kOpen;
      out += format.row(kv);
    }
    if (!slice.last) return;
    if (!any && format.writes_empty_list) out += kOpen;
    if (any || format.writes_empty_list) out += ']';
    out += format.tail(slice.more, slice.count);
  };
  return std::make_unique<RangeBody>(std::move(note), std::move(range), std::move(head),
                                     std::move(encode));
}

std::unique_ptr<HttpStream> stream_lists(ReadyNote note, std::shared_ptr<RangeStream> rows,
                                         std::string head) {
  auto encode = [open = false, any = false](RangeStream::Slice& slice, std::string& out) mutable {
    for (KeyValue& row : slice.kvs) {
      if (row.key.empty()) {
        if (std::exchange(any, true)) out += ',';
        out += nlohmann::ordered_json(std::move(row.value))
                   .dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
      } else {
        out += (std::exchange(open, true) ? "],\"" : ",\"") + row.key + "\":[";
        any = false;
      }
    }
    if (slice.last) out += open ? "]}" : "}";
  };
  return std::make_unique<RangeBody>(std::move(note), std::move(rows), std::move(head),
                                     std::move(encode));
}

}  // namespace capstan::net
