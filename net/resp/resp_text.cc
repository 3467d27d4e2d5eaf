#include "net/resp/resp_text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <climits>
#include <cstdio>
#include <utility>

#include "core/util/concat.h"
#include "core/util/limits.h"
#include "core/util/sliced_containers.h"
#include "datatypes/element.h"

namespace capstan::net {
namespace {

constexpr std::size_t kNumberBytesMax = 32;  // with its line end
// Redis closes the connection beyond these sizes.
constexpr std::int64_t kRedisBulkBytesMax = 512 << 20, kRedisArgsMax = INT_MAX;

// The number between `at` + 1 and the end of the line; moves behind it.
enum class Number { kThere, kMissing, kBad };
Number read_any_number(ByteView bytes, std::size_t& at, std::int64_t& out) {
  const ByteView line = bytes.substr(at, kNumberBytesMax);
  const std::size_t end = line.find("\r\n");
  if (end == ByteView::npos) {
    return line.size() < kNumberBytesMax ? Number::kMissing : Number::kBad;
  }
  const auto [stop, error] = std::from_chars(line.data() + 1, line.data() + end, out);
  if (error != std::errc() || stop != line.data() + end) return Number::kBad;
  at += end + 2;
  return Number::kThere;
}

// The same, in one pass if the line is complete and has at most nine digits.
Number read_number(ByteView bytes, std::size_t& at, std::int64_t& out) {
  const std::size_t limit = std::min(bytes.size(), at + 10);
  std::size_t end = at + 1;
  std::int64_t value = 0;
  for (; end < limit && bytes[end] >= '0' && bytes[end] <= '9'; ++end) {
    value = value * 10 + (bytes[end] - '0');
  }
  if (end == at + 1 || end + 2 > bytes.size() || bytes[end] != '\r' || bytes[end + 1] != '\n') {
    return read_any_number(bytes, at, out);
  }
  out = value;
  at = end + 2;
  return Number::kThere;
}

bool is_space(char c) { return c == ' ' || c == '\t' || c == '\r' || c == '\n'; }

int hex_digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  if (c >= 'A' && c <= 'F') return c - 'A' + 10;
  return -1;
}

// One word of a line, from `at` on, which is not a space; false: its quotes are not closed.
bool read_word(ByteView line, std::size_t& at, std::string& out) {
  const char quote = line[at] == '"' || line[at] == '\'' ? line[at++] : '\0';
  for (; at < line.size(); ++at) {
    const char c = line[at];
    if (quote == '\0' ? is_space(c) : c == quote) break;
    if (c != '\\' || quote == '\0' || at + 1 == line.size()) {
      out += c;
      continue;
    }
    const char escaped = line[++at];
    if (quote == '\'') {
      if (escaped != '\'') out += '\\';
      out += escaped;
      continue;
    }
    const bool is_hex = escaped == 'x' && at + 2 < line.size() && hex_digit(line[at + 1]) >= 0 &&
                        hex_digit(line[at + 2]) >= 0;
    if (is_hex) {
      out += static_cast<char>(hex_digit(line[at + 1]) * 16 + hex_digit(line[at + 2]));
      at += 2;
      continue;
    }
    constexpr ByteView kNames = "nrtba", kMeant = "\n\r\t\b\a";
    const std::size_t name = kNames.find(escaped);
    out += name == ByteView::npos ? escaped : kMeant[name];
  }
  if (quote == '\0') return true;
  if (at == line.size()) return false;
  ++at;  // the closing quote; what follows must be a space
  return at == line.size() || is_space(line[at]);
}

}  // namespace

// ---- Requests -----------------------------------------------------------------------------------

RespRequest::Found RespRequest::fail(std::string why) {
  error_ = "ERR Protocol error: " + std::move(why);
  return Found::kError;
}

RespRequest::Found RespRequest::too_large(std::string why, std::size_t used,
                                          std::int64_t args_left) {
  fail(std::move(why));
  size_ = used;
  discard_ = RespDiscard(args_left);
  return Found::kTooLarge;
}

std::optional<std::size_t> RespDiscard::consume(ByteView bytes) {
  std::size_t at = 0;
  while (!done() && at < bytes.size()) {
    if (bytes_left_ == 0) {
      if (bytes[at] != '$') return std::nullopt;
      std::int64_t size = 0;
      const Number sized = read_number(bytes, at, size);
      if (sized == Number::kMissing) break;
      if (sized == Number::kBad || size < 0 || size > kRedisBulkBytesMax) return std::nullopt;
      --args_left_;
      bytes_left_ = static_cast<std::uint64_t>(size) + 2;
    }
    const std::size_t skipped = std::min<std::uint64_t>(bytes_left_, bytes.size() - at);
    bytes_left_ -= skipped;
    at += skipped;
  }
  return at;
}

RespRequest::Found RespRequest::read(ByteView bytes, std::size_t bytes_max, std::size_t total_max) {
  args_.clear();
  size_ = 0;
  if (bytes.empty()) return Found::kNothing;
  return bytes[0] == '*' ? read_array(bytes, bytes_max, total_max) : read_line(bytes);
}

RespRequest::Found RespRequest::read_array(ByteView bytes, std::size_t bytes_max,
                                           std::size_t total_max) {
  std::size_t at = 0;
  std::int64_t count = 0;
  const Number counted = read_number(bytes, at, count);
  if (counted == Number::kMissing) return Found::kNothing;
  if (counted == Number::kBad || count > kRedisArgsMax) return fail("invalid multibulk length");
  if (count > static_cast<std::int64_t>(kRespArgsMax)) {
    return too_large(
        "invalid multibulk length; the limit is " + std::to_string(kRespArgsMax) + " arguments", at,
        count);
  }
  for (std::int64_t i = 0; i < count; ++i) {
    if (at == bytes.size()) return Found::kNothing;
    if (bytes[at] != '$') return fail(std::string("expected '$', got '") + bytes[at] + "'");
    const std::size_t header = at;
    std::int64_t size = 0;
    const Number sized = read_number(bytes, at, size);
    if (sized == Number::kMissing) return Found::kNothing;
    if (sized == Number::kBad || size < 0) return fail("invalid bulk length");
    if (size > static_cast<std::int64_t>(bytes_max)) {
      std::string why = "invalid bulk length; the limit is " + std::to_string(bytes_max) +
                        " bytes (--max-request-bytes)";
      return size > kRedisBulkBytesMax ? fail(std::move(why))
                                       : too_large(std::move(why), header, count - i);
    }
    const auto length = static_cast<std::size_t>(size);
    if (at + length > 2 * total_max) {
      return too_large(
          "the request is too large; the limit is " + std::to_string(total_max) + " bytes", header,
          count - i);
    }
    if (bytes.size() - at < length + 2) return Found::kNothing;
    args_.push_back(bytes.substr(at, length));
    at += length + 2;
  }
  size_ = at;
  return Found::kRequest;
}

RespRequest::Found RespRequest::read_line(ByteView bytes) {
  const std::size_t end = bytes.substr(0, kRespLineBytesMax).find('\n');
  if (end == ByteView::npos) {
    return bytes.size() < kRespLineBytesMax ? Found::kNothing : fail("too big inline request");
  }
  const ByteView line = bytes.substr(0, end);
  typed_.clear();
  for (std::size_t at = 0;;) {
    while (at < line.size() && is_space(line[at])) ++at;
    if (at == line.size()) break;
    if (!read_word(line, at, typed_.emplace_back())) return fail("unbalanced quotes in request");
  }
  args_.assign(typed_.begin(), typed_.end());
  size_ = end + 1;
  return Found::kRequest;
}

// ---- Replies ------------------------------------------------------------------------------------

void RespWriter::head(char type, std::int64_t count) {
  SlicedTask::count_work();
  std::array<char, 24> text;
  text[0] = type;
  char* end = std::to_chars(text.data() + 1, text.data() + text.size(), count).ptr;
  *end++ = '\r';
  *end++ = '\n';
  out_.append(text.data(), static_cast<std::size_t>(end - text.data()));
}

void RespWriter::adopt(std::string&& reply) {
  constexpr std::size_t kPieceBytes = std::size_t{64} << 10;
  if (out_.empty() && reply.size() > kPieceBytes) return out_.swap(reply);
  for (std::size_t at = 0; at < reply.size(); at += kPieceBytes) {
    if (at > 0) SlicedTask::count_work(kPieceBytes / kBytesPerWork);
    out_.append(reply, at, kPieceBytes);
  }
}

void RespWriter::simple(ByteView text) {
  append_all(out_, "+", text, "\r\n");
}

void RespWriter::error(ByteView text) {
  if (stats_ != nullptr) stats_->count_error(text);
  out_ += '-';
  const std::size_t from = out_.size();
  out_ += text;
  std::replace_if(
      out_.begin() + static_cast<std::ptrdiff_t>(from), out_.end(),
      [](char c) { return c == '\r' || c == '\n'; }, ' ');
  out_ += "\r\n";
}

void RespWriter::number(std::int64_t value) { head(':', value); }

void RespWriter::real(double value) {
  if (version_ != 3) return bulk(score_text(value));
  out_ += ',' + score_text(value) + "\r\n";
}

void RespWriter::bulk(ByteView bytes) {
  SlicedTask::count_work(1 + bytes.size() / kBytesPerWork);
  const std::size_t before = out_.size();
  // One reservation, because the line end could otherwise double the buffer.
  out_.resize_and_overwrite(before + bytes.size() + kNumberBytesMax, [&](char* text, std::size_t) {
    char* at = text + before;
    *at++ = '$';
    at = std::to_chars(at, at + kNumberBytesMax, bytes.size()).ptr;
    at = std::copy_n("\r\n", 2, at);
    at += bytes.copy(at, bytes.size());
    return static_cast<std::size_t>(std::copy_n("\r\n", 2, at) - text);
  });
}

void RespWriter::verbatim(ByteView text) {
  if (version_ == 2) return bulk(text);
  constexpr ByteView kFormat = "txt:";
  head('=', static_cast<std::int64_t>(kFormat.size() + text.size()));
  out_.append(kFormat).append(text).append("\r\n");
}

void RespWriter::null() { out_ += version_ == 3 ? "_\r\n" : "$-1\r\n"; }
void RespWriter::null_array() { out_ += version_ == 3 ? "_\r\n" : "*-1\r\n"; }
void RespWriter::array(std::size_t count) { head('*', static_cast<std::int64_t>(count)); }
void RespWriter::set(std::size_t count) {
  head(version_ == 3 ? '~' : '*', static_cast<std::int64_t>(count));
}
void RespWriter::push(std::size_t count) {
  head(version_ == 3 ? '>' : '*', static_cast<std::int64_t>(count));
}
void RespWriter::map(std::size_t count) {
  if (version_ == 3) return head('%', static_cast<std::int64_t>(count));
  array(2 * count);
}

}  // namespace capstan::net
