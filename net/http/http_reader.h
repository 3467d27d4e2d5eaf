// Parses a sequence of HTTP/1 messages with Boost.Beast, which no other file includes.
//
// The reader bounds the request target, the headers and each chunk header
// (net/service/http_message.h). The caller bounds the body. Header lines may end in a bare LF.
// Trailers are discarded.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "core/util/types.h"

namespace capstan::net {

struct HttpHead {
  std::string method = {};  // requests only
  std::string target = {};  // requests only
  int status = 0;           // responses only
  bool http_1_0 = false;
  bool keep_alive = false;
  std::uint64_t content_length = 0;  // 0 if the message declares none
};

struct HttpEvent {
  enum class Kind : std::uint8_t { kNeedMore, kHead, kBody, kEnd, kError };
  Kind kind = Kind::kNeedMore;
  ByteView text = {};  // kBody: a part of the input; kError: the message
  int status = 0;      // kError: the status code to reply with
};

class HttpReader {
 public:
  // Receives each header before kHead, with the name in lower case.
  using OnHeader = std::function<void(std::string_view name, std::string_view value)>;
  static std::unique_ptr<HttpReader> for_requests(OnHeader on_header);
  static std::unique_ptr<HttpReader> for_responses(OnHeader on_header);
  virtual ~HttpReader() = default;

  // Removes the parsed bytes from `input`. The next call must start with the bytes that remain.
  // A message yields kHead, any number of kBody, and kEnd. Do not call this again after kError.
  virtual HttpEvent next(ByteView& input) = 0;
  // Valid from kHead until the call after kEnd.
  virtual const HttpHead& head() const = 0;
  // True while reading a body that the end of the connection completes.
  virtual bool ends_at_close() const = 0;
};

std::string_view http_status_phrase(int status);

}  // namespace capstan::net
