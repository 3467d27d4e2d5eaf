#include "ap/key/page.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::ap {

ByteView header_of_page(ByteView bytes) {
  Reader in(bytes);
  KeyContext::read(in);
  return in.bytes();
}

Page::Page(ByteView bytes) : bytes_(bytes) {
  Reader in(bytes_);
  context_ = KeyContext::read(in);
  header_ = in.bytes();
  entry_bytes_ = in.left();
  while (in.ok() && in.left() > 0) {
    if (entries_.size() == 2) entries_.reserve(std::min<std::size_t>(entry_bytes_ / 16, 128));
    entries_.push_back({in.bytes(), in.bytes()});
  }
  CAPSTAN_ASSERT(in.ok());
}

std::size_t Page::lower_bound(ByteView name) const {
  return static_cast<std::size_t>(std::ranges::lower_bound(entries_, name, {}, &Entry::name) -
                                  entries_.begin());
}

void PageBuilder::copy(const Page& original, std::size_t first, std::size_t end) {
  if (first == end) return;
  const ByteView before = first == 0 ? original.header_ : original.entries_[first - 1].bytes;
  entries_.raw({before.end(), original.entries_[end - 1].bytes.end()});
}

ByteBuffer PageBuilder::finish() const {
  ByteBuffer out(entries_.size() + header_.size() + 16 * (2 + context_.actors.size()));
  context_.write(out);
  out.field(header_.bytes());
  out.raw(entries_.bytes());
  return out;
}

}  // namespace capstan::ap
