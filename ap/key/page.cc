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
  if (in.left() > 128) entries_.reserve(std::min<std::size_t>(in.left() / 16, 128));
  while (in.ok() && in.left() > 0) entries_.push_back({in.bytes(), in.bytes()});
  CAPSTAN_ASSERT(in.ok());
}

std::size_t Page::lower_bound(ByteView name) const {
  return static_cast<std::size_t>(std::ranges::lower_bound(entries_, name, {}, &Entry::name) -
                                  entries_.begin());
}

void PageBuilder::copy(const Page& original, std::size_t first, std::size_t end) {
  if (first == end) return;
  const ByteView before = first == 0 ? original.header_ : original.entries_[first - 1].bytes;
  entries_.append(before.end(), original.entries_[end - 1].bytes.end());
}

std::string PageBuilder::finish() const {
  std::string out;
  out.reserve(entries_.size() + header_.size() + 16 * (1 + context_.actors.size()));
  context_.write(out);
  put_bytes(out, header_);
  out.append(entries_);
  return out;
}

}  // namespace capstan::ap
