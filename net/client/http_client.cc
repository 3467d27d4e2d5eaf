#include "net/client/http_client.h"

#include <algorithm>
#include <map>
#include <utility>

#include "net/http/http_reader.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"

namespace capstan::net {

namespace {

constexpr std::size_t kResponseBytesMax = 64 * 1024 * 1024;
constexpr std::size_t kIdleAnAddress = 8;

// What a kept connection may be used for again.
struct Address {
  std::string host;
  std::uint16_t port;
  std::shared_ptr<TlsContext> tls;
  friend auto operator<=>(const Address&, const Address&) = default;
};

class Link;

class HttpClientImpl final : public HttpClient {
 public:
  explicit HttpClientImpl(Loop& loop) : loop_(loop) {}

  void call(HttpCall call, HttpCallback done) override;

  Loop& loop() { return loop_; }
  // The link has done its call: kept for the next one, or ended. Removed in a later turn, since
  // it may be the caller.
  void release(Link& link, bool reusable);

 private:
  Loop& loop_;
  std::map<Link*, std::unique_ptr<Link>> busy_;
  std::map<Address, std::vector<std::unique_ptr<Link>>> idle_;
};

// One connection: idle, or with one call on it.
class Link final : public StreamEvents {
 public:
  Link(HttpClientImpl& owner, Address address)
      : owner_(owner), address_(std::move(address)), timer_(owner.loop()) {}

  void start(HttpCall call, HttpCallback done);
  bool open() const { return stream_ && stream_->connected(); }
  const Address& address() const { return address_; }

  void on_connect() override { connected_ = true; }
  void on_bytes(ByteView bytes) override;
  void on_close(CloseReason why, const std::string& text) override;

 private:
  void write_request();
  void fail_call(ErrorCode code, std::string context);
  void finish(Result<HttpResponse> result, bool reusable);

  HttpClientImpl& owner_;
  const Address address_;
  Timer timer_;
  std::unique_ptr<TcpStream> stream_;
  bool connected_ = false;
  bool reused_ = false;  // the server may have closed it just before we wrote

  HttpCall call_;
  HttpCallback done_;  // null: idle
  std::unique_ptr<HttpReader> reader_;
  HttpResponse response_;
  std::string unparsed_;
  bool heard_ = false;  // a part of the response has arrived
};

void Link::start(HttpCall call, HttpCallback done) {
  call_ = std::move(call);
  done_ = std::move(done);
  response_ = {};
  unparsed_.clear();
  heard_ = false;
  reader_ = HttpReader::for_responses([this](std::string_view name, std::string_view value) {
    response_.headers.emplace_back(name, value);
  });
  if (call_.timeout > 0) {
    timer_.start(call_.timeout, [this] {
      if (connected_) return fail_call(ErrorCode::kBusy, "timed out waiting for a response");
      const bool resolving = stream_->dial_stage() == DialStage::kLookup;
      fail_call(ErrorCode::kNotFound, resolving ? "name lookup timed out" : "connection timed out");
    });
  }
  reused_ = stream_ != nullptr;
  if (!stream_)
    stream_ = TcpStream::connect(owner_.loop(), address_.host, address_.port, *this, address_.tls);
  write_request();
}

void Link::write_request() {
  const bool bare_ipv6 = address_.host.contains(':') && !address_.host.starts_with('[');
  const std::string host = bare_ipv6 ? '[' + address_.host + ']' : address_.host;
  std::string out = call_.method + ' ' + call_.path + " HTTP/1.1\r\nHost: " + host + ':' +
                    std::to_string(address_.port) + "\r\n";
  for (const auto& [name, value] : call_.headers) out += name + ": " + value + "\r\n";
  if (!call_.body.empty()) out += "Content-Type: application/json\r\n";
  if (!call_.body.empty() || call_.method == "POST") {
    out += "Content-Length: " + std::to_string(call_.body.size()) + "\r\n";
  }
  out += "\r\n";
  out += call_.body;
  stream_->write(std::move(out));
}

void Link::on_bytes(ByteView bytes) {
  if (!done_) return finish(fail(ErrorCode::kMalformed, "unsolicited response"), false);
  heard_ = true;
  ByteView input = unparsed_.empty() ? bytes : ByteView(unparsed_.append(bytes));
  while (true) {
    const HttpEvent event = reader_->next(input);
    switch (event.kind) {
      case HttpEvent::Kind::kNeedMore:
        unparsed_ = std::string(input);
        return;
      case HttpEvent::Kind::kError:
        return fail_call(ErrorCode::kMalformed, std::string(event.text));
      case HttpEvent::Kind::kHead:
        response_.status = reader_->head().status;
        break;
      case HttpEvent::Kind::kBody:
        if (call_.on_body) {
          call_.on_body(event.text);
        } else if (response_.body.append(event.text).size() > kResponseBytesMax) {
          return fail_call(ErrorCode::kTooLarge, "the response exceeds the client's limit of " +
                                                     std::to_string(kResponseBytesMax) + " bytes");
        }
        break;
      case HttpEvent::Kind::kEnd:
        if (response_.status >= 200) {
          return finish(std::move(response_), reader_->head().keep_alive && input.empty());
        }
        response_ = {};  // an interim response; the final one follows
    }
  }
}

void Link::on_close(CloseReason why, const std::string& text) {
  if (why == CloseReason::kCannotConnect) return fail_call(ErrorCode::kNotFound, text);
  const bool no_tls = why == CloseReason::kNoTls || why == CloseReason::kPlaintext;
  if (no_tls && done_) return finish(fail(ErrorCode::kMismatch, text), false);
  if (!done_) return finish(fail(ErrorCode::kIo, text), false);
  // A response without a length ends with the connection.
  if (why == CloseReason::kEnd && reader_->ends_at_close()) {
    return finish(std::move(response_), false);
  }
  // A kept connection that the server had closed meanwhile, the usual race of keep-alive: one more
  // try on a fresh one. Not for what may change data: nobody knows that the server never saw it.
  if (reused_ && !heard_ && call_.method == "GET") {
    stream_.reset();
    connected_ = false;
    return start(std::move(call_), std::move(done_));
  }
  fail_call(ErrorCode::kIo, text);
}

void Link::fail_call(ErrorCode code, std::string context) {
  finish(
      fail(code, address_.host + ':' + std::to_string(address_.port) + ": " + std::move(context)),
      false);
}

// Last: the owner may dispose of this link.
void Link::finish(Result<HttpResponse> result, bool reusable) {
  timer_.cancel();
  HttpCallback done = std::exchange(done_, nullptr);
  if (!reusable) stream_.reset();
  owner_.release(*this, reusable);
  if (done) done(std::move(result));
}

// ---- The client ---------------------------------------------------------------------------------

void HttpClientImpl::call(HttpCall call, HttpCallback done) {
  const Address address{call.host, call.port, call.tls};
  auto& idle = idle_[address];
  if (idle.empty()) idle.push_back(std::make_unique<Link>(*this, address));
  Link& started = *idle.back();
  busy_.emplace(&started, std::move(idle.back()));
  idle.pop_back();
  started.start(std::move(call), std::move(done));
}

void HttpClientImpl::release(Link& link, bool reusable) {
  auto& idle = idle_[link.address()];
  std::unique_ptr<Link> owned;
  if (const auto at = busy_.find(&link); at != busy_.end()) {
    owned = std::move(at->second);
    busy_.erase(at);
  } else {
    const auto place =
        std::ranges::find_if(idle, [&](const auto& each) { return &link == each.get(); });
    if (place == idle.end()) return;
    owned = std::move(*place);
    idle.erase(place);
  }
  if (reusable && link.open() && idle.size() < kIdleAnAddress) {
    idle.push_back(std::move(owned));
  } else {
    loop_.defer([owned = std::move(owned)]() mutable { owned.reset(); });
  }
}

}  // namespace

std::string_view HttpResponse::header(std::string_view name) const {
  for (const auto& [key, value] : headers) {
    if (key == name) return value;
  }
  return {};
}

std::unique_ptr<HttpClient> HttpClient::create(Loop& loop) {
  return std::make_unique<HttpClientImpl>(loop);
}

}  // namespace capstan::net
