// HTTP requests and replies, independent of the protocol version.
#pragma once

#include <cstddef>
#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/request.h"
#include "net/service/listener.h"

namespace capstan::net {

inline constexpr std::size_t kHttpTargetBytesMax = std::size_t{8} * 1024;
inline constexpr std::size_t kHttpHeaderBytesMax = std::size_t{64} * 1024;
// The largest value, 1.5 MiB, takes 2 MiB as base64.
inline constexpr std::size_t kHttpBodyBytesMax = std::size_t{4} * 1024 * 1024;
// The limit grows in proportion to --max-request-bytes.
constexpr std::size_t http_body_bytes_max(std::size_t request_bytes_max) {
  return request_bytes_max / 3 * 8 > kHttpBodyBytesMax ? request_bytes_max / 3 * 8
                                                       : kHttpBodyBytesMax;
}

// The headers of a WebSocket handshake (RFC 6455).
struct WebSocketOffer {
  bool possible = false;   // the request is a GET over HTTP/1.1
  bool requested = false;  // Upgrade: websocket
  std::string key = {};
  std::string version = {};
  bool bearer = false;  // the token is in Sec-WebSocket-Protocol
};

// The levels of the Capstan-Consistency header, or why it is invalid.
using ConsistencyHeader = std::expected<Consistency, std::string>;
// Adds one occurrence of the header. An error is permanent.
void read_consistency_header(ConsistencyHeader& header, std::string_view value);

struct HttpRequest {
  // Accepts a path or an absolute URL. The URL's host replaces that of the Host header.
  void set_target(std::string_view target);
  // `name` is in lower case. Headers without a field below are ignored.
  void add_header(std::string_view name, std::string_view value);

  // The undecoded value of a query parameter, or nullopt if it is absent.
  std::optional<std::string_view> parameter(std::string_view name) const;
  // The undecoded values of a parameter that can be repeated.
  std::vector<std::string_view> parameters(std::string_view name) const;
  // The value of a numeric parameter, or nullopt if it is absent, empty or malformed.
  std::optional<std::uint64_t> number(std::string_view name) const;

  std::string method = {};
  std::string path = {};
  std::string query = {};
  std::string request_id = {};           // Capstan-Request-Id
  std::string after = {};                // Capstan-After
  std::optional<Epoch> epoch = Epoch{};  // Capstan-Epoch; nullopt if it is not a number
  ConsistencyHeader consistency = {};
  std::string host = {};
  std::string origin = {};
  bool any_language = false;     // Accept-Language: *
  bool asks_keep_alive = false;  // Connection: keep-alive
  bool browser_agent = false;    // User-Agent names a browser engine
  bool has_language = false;     // Accept-Language
  bool has_fetch_site = false;   // Sec-Fetch-Site
  bool has_fetch_mode = false;   // Sec-Fetch-Mode
  // Capstan-Fail-Fast or Grpc-Metadata-Hasleader; nullopt if the former is not a Boolean.
  std::optional<bool> fail_fast = false;
  Micros waits_until = 0;  // for a leader; 0 before the first attempt
  WebSocketOffer websocket = {};
  Caller caller = {};
  std::string body = {};
  Arrival arrival = {};
};

// A streamed body. The server pulls it, so a client that does not read costs no memory.
class HttpStream {
 public:
  virtual ~HttpStream() = default;
  // The next piece, or nullopt if none is available.
  virtual std::optional<std::string> next() = 0;
  virtual bool ended() const = 0;
  // The body cannot be completed. The server must abort it, so that it does not look complete.
  virtual bool broken() const { return false; }
  // Called at shutdown. One last piece may follow.
  virtual void stop() = 0;
  // `ready` is called when next() may have a piece. It must not call the stream.
  virtual void on_ready(std::function<void()> ready) = 0;

  // After status 101, takes the further input of the connection.
  virtual void receive(ByteView /*bytes*/) {}
  // The memory that holds such input.
  virtual std::size_t buffered() const { return 0; }
};

struct HttpReply;

// A reply that may wait indefinitely, such as for a lock. Destroying it cancels the request.
class HttpLater {
 public:
  virtual ~HttpLater() = default;
  // Returns nullopt while the request waits.
  virtual std::optional<HttpReply> take() = 0;
  // Called at shutdown. take() then returns an error.
  virtual void stop() = 0;
  virtual void on_ready(std::function<void()> ready) = 0;
};

struct HttpReply {
  int status = 200;
  std::string content_type = "application/json";
  std::string headers = {};  // further lines of the form "Name: value\r\n"
  std::string body = {};
  std::unique_ptr<HttpStream> stream = {};  // replaces the body
  std::unique_ptr<HttpLater> later = {};    // replaces all other fields
  bool unbounded = false;                   // the stream or the wait can last indefinitely
};
using HttpAnswer = std::move_only_function<void(HttpReply)>;

HttpReply text_reply(int status, std::string body);
// "the PART exceeds the limit of N bytes"
std::string http_limit_text(std::string_view part, std::size_t bytes);
// Whether a request target names a health check or the metrics.
bool is_monitoring_target(std::string_view target);

}  // namespace capstan::net
