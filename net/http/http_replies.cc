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
  RangeBody(ReadyNote note, std::shared_ptr<RangeStream> range, RangeFormat form)
      : note_(std::move(note)), range_(std::move(range)), form_(std::move(form)) {}

  std::optional<std::string> next() override {
    if (range_ == nullptr) return std::nullopt;
    auto slice = range_->next();
    if (!slice) return std::nullopt;
    if (!*slice) {
      stop();
      return std::nullopt;
    }
    std::string out = std::exchange(form_.head, {});
    constexpr std::string_view kOpen = ",\"kvs\":[";
    for (KeyValue& kv : (*slice)->kvs) {
      out += std::exchange(any_, true) ? "," : kOpen;
      out += form_.row(kv);
    }
    if ((*slice)->last) {
      if (!any_ && form_.writes_empty_list) out += kOpen;
      if (any_ || form_.writes_empty_list) out += ']';
      out += form_.tail((*slice)->more, (*slice)->count);
      range_.reset();
    }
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
  RangeFormat form_;
  bool any_ = false;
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
  return std::make_unique<RangeBody>(std::move(note), std::move(range), std::move(format));
}

}  // namespace capstan::net
