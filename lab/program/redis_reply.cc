#include "lab/program/redis_reply.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "core/util/check.h"
#include "core/util/escape.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kReplyValuesMax = 4, kReplyValueBytesMax = 48;

}  // namespace

std::string RedisReply::text() const {
  const std::string all = escape_controls(node::separated_by(" ", values));
  const char* more = is_shortened ? "..." : "";
  if (kind == Kind::kAggregate) return '[' + all + more + ']';
  return kind == Kind::kString ? '"' + all + more + '"' : all + more;
}

std::optional<RedisReply> RedisReplyReader::read(ByteView& bytes) {
  while (!bytes.empty()) {
    if (string_bytes_left_ > 0) {
      const std::size_t size = std::min<std::uint64_t>(string_bytes_left_, bytes.size());
      const std::size_t data = string_bytes_left_ - std::min<std::uint64_t>(string_bytes_left_, 2);
      if (keeps_string_) add_value(bytes.substr(0, std::min(size, data)));
      string_bytes_left_ -= size;
      bytes.remove_prefix(size);
    } else {
      const std::size_t end = bytes.find('\n');
      line_ += bytes.substr(0, std::min(end, 2 * kReplyValueBytesMax - line_.size()));
      bytes.remove_prefix(end == ByteView::npos ? bytes.size() : end + 1);
      if (end == ByteView::npos) break;
      end_line();
    }
    if (elements_left_ == 0 && string_bytes_left_ == 0) return std::exchange(*this, {}).reply_;
  }
  return std::nullopt;
}

void RedisReplyReader::end_line() {
  using enum RedisReply::Kind;
  CAPSTAN_ASSERT(elements_left_ > 0);
  --elements_left_;
  std::string rest = std::exchange(line_, {});
  const char type = rest.empty() ? '_' : rest.front();
  rest.erase(0, 1);
  if (rest.ends_with('\r')) rest.pop_back();
  std::int64_t count = 0;
  std::from_chars(rest.data(), rest.data() + rest.size(), count);
  const bool is_aggregate = ByteView("*~>%").contains(type);
  const bool is_string = ByteView("$=!").contains(type);
  const bool is_null = type == '_' || ((is_aggregate || is_string) && count < 0);
  if (std::exchange(is_first_, false)) {
    reply_.kind = is_null                      ? kNull
                  : is_aggregate               ? kAggregate
                  : type == '-' || type == '!' ? kError
                  : is_string                  ? kString
                  : type == '+'                ? kStatus
                                               : kNumber;
  }
  if (is_aggregate && !is_null) {
    elements_left_ += static_cast<std::uint64_t>(count) * (type == '%' ? 2 : 1);
    return;
  }
  if (is_string && !is_null) string_bytes_left_ = static_cast<std::uint64_t>(count) + 2;
  keeps_string_ = reply_.values.size() < kReplyValuesMax && !reply_.is_shortened;
  if (!keeps_string_) {
    reply_.is_shortened = true;
    return;
  }
  reply_.values.emplace_back();
  if (string_bytes_left_ == 0) add_value(is_null ? "nil" : rest);
}

void RedisReplyReader::add_value(ByteView bytes) {
  std::string& value = reply_.values.back();
  const std::size_t room = kReplyValueBytesMax - value.size();
  value += bytes.substr(0, room);
  if (bytes.size() > room) reply_.is_shortened = true;
}

}  // namespace capstan::lab
