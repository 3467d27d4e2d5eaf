#include "datatypes/stream/stream_id.h"

#include <charconv>

namespace capstan::stream {
namespace {

bool parse_part(ByteView text, std::uint64_t& value) {
  const auto [end, problem] = std::from_chars(text.begin(), text.end(), value);
  return problem == std::errc() && end == text.end();
}

Parsed<Id> parse_bound(ByteView text, bool is_first) {
  const std::uint64_t sequence = is_first ? 0 : UINT64_MAX;
  if (!text.starts_with('(')) return parse_position(text, sequence);
  Parsed<Id> id = parse_id(text.substr(1), sequence);
  if (!id) return id;
  if (*id == (is_first ? kMaxId : kMinId)) {
    return invalid(is_first ? "ERR invalid start ID for the interval"
                            : "ERR invalid end ID for the interval");
  }
  return is_first ? id->successor() : id->predecessor();
}

}  // namespace

std::string Id::bytes() const {
  std::string out;
  put_u64_be(out, ms);
  put_u64_be(out, sequence);
  return out;
}

Parsed<Id> parse_id(ByteView text, std::uint64_t default_sequence) {
  Id id{0, default_sequence};
  const std::size_t dash = text.find('-');
  if (parse_part(text.substr(0, dash), id.ms) &&
      (dash == ByteView::npos || parse_part(text.substr(dash + 1), id.sequence))) {
    return id;
  }
  return invalid("ERR Invalid stream ID specified as stream command argument");
}

Parsed<Id> parse_position(ByteView text, std::uint64_t default_sequence) {
  if (text == "-") return kMinId;
  return text == "+" ? kMaxId : parse_id(text, default_sequence);
}

Parsed<Range> parse_range(ByteView first, ByteView last) {
  const Parsed<Id> from = parse_bound(first, true), to = parse_bound(last, false);
  if (!from || !to) return std::unexpected(from ? to.error() : from.error());
  return Range{*from, *to};
}

}  // namespace capstan::stream
