#include "net/http/http_reader.h"

// Boost 1.74 fails an assertion on a valid empty chunked body that arrives in pieces.
#define BOOST_DISABLE_ASSERTS

#include <boost/beast/http/basic_parser.hpp>
#include <boost/beast/http/status.hpp>
#include <optional>
#include <utility>

#include "core/util/ascii.h"
#include "net/service/http_message.h"

namespace capstan::net {

namespace {

namespace beast = boost::beast;

constexpr std::size_t kHttpMethodBytesMax = 20;

// The parser for one message.
template <bool kRequest>
class BeastParser final : public beast::http::basic_parser<kRequest> {
 public:
  BeastParser(HttpHead& head, const HttpReader::OnHeader& on_header)
      : head_(head), on_header_(on_header) {
    this->header_limit(UINT32_MAX);
    this->body_limit(UINT64_MAX);
  }

  ByteView take_body() { return std::exchange(body_, {}); }

 private:
  using Text = beast::string_view;
  using Code = beast::error_code;
  static ByteView view(Text text) { return {text.data(), text.size()}; }

  void on_request_impl(beast::http::verb, Text method, Text target, int version, Code&) override {
    head_.method = view(method);
    head_.target = view(target);
    head_.http_1_0 = version == 10;
  }
  void on_response_impl(int status, Text, int version, Code&) override {
    head_.status = status;
    head_.http_1_0 = version == 10;
  }
  void on_field_impl(beast::http::field field, Text name, Text value, Code& error) override {
    if (this->is_header_done()) return;
    // Beast ignores other codings, and would parse the body as the next message.
    if (field == beast::http::field::transfer_encoding && !beast::iequals(value, "chunked")) {
      error = beast::http::error::bad_transfer_encoding;
    }
    on_header_(ascii_lower(view(name)), view(value));
  }
  void on_header_impl(Code&) override {
    head_.keep_alive = this->keep_alive();
    head_.content_length = this->content_length().value_or(0);
  }
  std::size_t on_body_impl(Text body, Code&) override {
    body_ = view(body);
    return body.size();
  }
  std::size_t on_chunk_body_impl(std::uint64_t, Text body, Code& error) override {
    return on_body_impl(body, error);
  }
  void on_body_init_impl(const boost::optional<std::uint64_t>&, Code&) override {}
  void on_chunk_header_impl(std::uint64_t, Text, Code&) override {}
  void on_finish_impl(Code&) override {}

  HttpHead& head_;
  const HttpReader::OnHeader& on_header_;
  ByteView body_;
};

template <bool kRequest>
class BeastReader final : public HttpReader {
 public:
  explicit BeastReader(OnHeader on_header) : on_header_(std::move(on_header)) {}

  HttpEvent next(ByteView& input) override {
    if (!parser_) {
      head_ = {};
      parser_.emplace(head_, on_header_);
    }
    if (!parser_->got_some()) {
      if (const std::optional<HttpEvent> stop = read_start_line(input)) return *stop;
    }
    return parser_->is_header_done() ? read_body(input) : read_headers(input);
  }
  const HttpHead& head() const override { return head_; }
  bool ends_at_close() const override { return parser_ && parser_->need_eof(); }

 private:
  using Kind = HttpEvent::Kind;

  // Returns nullopt after a valid line.
  std::optional<HttpEvent> read_start_line(ByteView& input) {
    const ByteView start = input.substr(0, kRequest ? kHttpMethodBytesMax : 5);
    const bool plausible = kRequest ? start.size() < kHttpMethodBytesMax || start.contains(' ')
                                    : ByteView("HTTP/").starts_with(start);
    if (!plausible) return reject(400, "the message is not HTTP");
    const ByteView line = input.substr(0, input.find('\n'));
    if (line.size() <= kHttpMethodBytesMax + kHttpTargetBytesMax + sizeof(" HTTP/1.1")) {
      if (line.size() == input.size()) return HttpEvent{};
      if (auto error = put_lines(input, line.size() + 1)) return error;
      if (head_.method.empty() && head_.status == 0)
        return reject(400, "malformed HTTP: bad start line");
      if (head_.target.size() <= kHttpTargetBytesMax) return std::nullopt;
    }
    return reject(414, http_limit_text("URL", kHttpTargetBytesMax));
  }

  // Beast receives all headers at once, because its size limit applies to each call.
  HttpEvent read_headers(ByteView& input) {
    const ByteView allowed = input.substr(0, kHttpHeaderBytesMax);
    for (std::size_t end = 0; (end = allowed.find('\n', scanned_)) != ByteView::npos;) {
      const ByteView line = allowed.substr(scanned_, end - scanned_);
      scanned_ = end + 1;
      if (!line.empty() && line != "\r") continue;
      if (auto error = put_lines(input, std::exchange(scanned_, 0))) return *error;
      return parser_->is_header_done() ? HttpEvent{Kind::kHead}
                                       : reject(400, "malformed HTTP: bad header");
    }
    if (allowed.size() < kHttpHeaderBytesMax) return {};
    return reject(431, http_limit_text("header section", kHttpHeaderBytesMax));
  }

  HttpEvent read_body(ByteView& input) {
    while (!parser_->is_done()) {
      if (input.empty()) return {};
      const ByteView part = input.substr(0, kHttpHeaderBytesMax);
      beast::error_code error;
      input.remove_prefix(parser_->put(boost::asio::const_buffer(part.data(), part.size()), error));
      if (error == beast::http::error::need_more) {
        if (part.size() < kHttpHeaderBytesMax) return {};
        return reject(431, http_limit_text("chunk header or trailer", kHttpHeaderBytesMax));
      }
      if (error) return reject(400, "malformed HTTP: " + error.message());
      if (const ByteView body = parser_->take_body(); !body.empty()) return {Kind::kBody, body};
    }
    parser_.reset();
    return {Kind::kEnd};
  }

  // Parses `size` bytes of whole lines, with the CRLF that Beast requires. Returns any error.
  std::optional<HttpEvent> put_lines(ByteView& input, std::size_t size) {
    std::string lines;
    lines.reserve(size);
    for (ByteView rest = input.substr(0, size); !rest.empty();) {
      const ByteView line = rest.substr(0, rest.find('\n'));
      lines.append(line).append(line.ends_with('\r') ? "\n" : "\r\n");
      rest.remove_prefix(line.size() + 1);
    }
    input.remove_prefix(size);
    beast::error_code error;
    parser_->put(boost::asio::const_buffer(lines.data(), lines.size()), error);
    if (!error || error == beast::http::error::need_more) return std::nullopt;
    return reject(400, "malformed HTTP: " + error.message());
  }

  HttpEvent reject(int status, std::string why) {
    error_ = std::move(why);
    return {Kind::kError, error_, status};
  }

  const OnHeader on_header_;
  HttpHead head_;
  std::optional<BeastParser<kRequest>> parser_;
  std::size_t scanned_ = 0;  // bytes of complete header lines at the start of the input
  std::string error_;
};

}  // namespace

std::unique_ptr<HttpReader> HttpReader::for_requests(OnHeader on_header) {
  return std::make_unique<BeastReader<true>>(std::move(on_header));
}

std::unique_ptr<HttpReader> HttpReader::for_responses(OnHeader on_header) {
  return std::make_unique<BeastReader<false>>(std::move(on_header));
}

std::string_view http_status_phrase(int status) {
  const auto phrase = beast::http::obsolete_reason(static_cast<beast::http::status>(status));
  return {phrase.data(), phrase.size()};
}

}  // namespace capstan::net
