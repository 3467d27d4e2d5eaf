// One row of an AP key: entries that are sorted by name, and a header.
//
//   page = b ((b name, b entry) up to the end), b header, context (ap/wire/key_codec.h)
//
// An entry depends only on the context, which an edit extends and never reorders. A reader
// therefore decodes only the entries that it needs, and a writer copies the others. The context
// comes last, so that a writer needs one buffer.
#pragma once

#include <cstddef>
#include <string>

#include "ap/wire/key_codec.h"

namespace capstan::ap {

// Decodes nothing else of the page.
ByteView header_of_page(ByteView bytes);

// The parts of a row, which must outlive the object.
struct PageView {
  // The backend has verified the checksum, so bytes that do not decode are a bug.
  explicit PageView(ByteView bytes);
  KeyReader read_header() const { return {header, context}; }

  ByteView entries, header;
  KeyContext context;
};

// A copy of the entries of a row.
class Page {
 public:
  Page() = default;
  explicit Page(const PageView& row);
  Page(const Page&) = delete;
  Page& operator=(const Page&) = delete;

  std::size_t size() const { return entries_.size(); }
  std::size_t entry_bytes() const { return bytes_.size(); }
  ByteView name(std::size_t at) const { return entries_[at].name; }
  // The position of the first name that is not less than `name`.
  std::size_t lower_bound(ByteView name) const;
  KeyReader entry(std::size_t at) const { return {entries_[at].bytes, context_}; }

 private:
  friend class PageBuilder;
  struct Entry {
    ByteView name, bytes;
  };

  std::string bytes_;
  KeyContext context_;
  ShortList<Entry, 8> entries_;
};

// The caller adds the entries in the order of their names, and then writes the header.
class PageBuilder {
 public:
  // `value_bytes` is an estimate.
  explicit PageBuilder(std::size_t value_bytes = 0) : out_(value_bytes + kSmallBytes) {
    out_.reserve_number();
  }
  // Takes the context of `original`, so that its entries can be copied.
  explicit PageBuilder(const Page& original) : PageBuilder(original.entry_bytes() + kSmallBytes) {
    context_ = original.context_;
  }

  void copy(const Page& original, std::size_t first, std::size_t end);
  void add(ByteView name, const auto& write_entry) {
    out_.field(name);
    out_.field_of([&] { write_entry(KeyWriter(out_, context_)); });
  }
  // Only before header().
  std::size_t entry_bytes() const { return out_.size() - 1; }

  KeyWriter header();
  // Call this once, after header(). The result lasts as long as the object.
  ByteView finish();

 private:
  static constexpr std::size_t kSmallBytes = 160;

  KeyContext context_;
  ByteBuffer out_;
  std::size_t header_at_ = 0;  // 0 while entries are added
};

}  // namespace capstan::ap
