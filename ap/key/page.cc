#include "ap/key/page.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::ap {

ByteView header_of_page(ByteView bytes) {
  Reader in(bytes);
  in.bytes();
  return in.bytes();
}

PageView::PageView(ByteView bytes) {
  Reader in(bytes);
  entries = in.bytes();
  header = in.bytes();
  context = KeyContext::read(in);
  CAPSTAN_ASSERT(in.done());
}

Page::Page(const PageView& row) : bytes_(row.entries), context_(row.context) {
  Reader in(bytes_);
  while (in.ok() && in.left() > 0) {
    if (entries_.size() == 8) entries_.reserve(std::min<std::size_t>(bytes_.size() / 16, 128));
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
  const char* begin =
      first == 0 ? original.bytes_.data() : original.entries_[first - 1].bytes.end();
  out_.raw({begin, original.entries_[end - 1].bytes.end()});
}

KeyWriter PageBuilder::header() {
  if (header_at_ == 0) {
    out_.set_number(1, entry_bytes());
    header_at_ = out_.reserve_number();
  }
  return {out_, context_};
}

ByteView PageBuilder::finish() {
  CAPSTAN_ASSERT(header_at_ > 0);
  out_.set_number(header_at_, out_.size() - header_at_);
  context_.write(out_);
  return out_.bytes();
}

}  // namespace capstan::ap
