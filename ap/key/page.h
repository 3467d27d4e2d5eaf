// One row of an AP key: a header and entries that are sorted by name.
//
//   page = context (ap/wire/key_codec.h), b header, (b name, b entry) up to the end
//
// An entry depends only on the context, which an edit extends and never reorders. A reader
// therefore decodes only the entries that it needs, and a writer copies the others.
#pragma once

#include <cstddef>
#include <string>

#include "ap/wire/key_codec.h"

namespace capstan::ap {

// Decodes nothing else of the page.
ByteView header_of_page(ByteView bytes);

class Page {
 public:
  Page() = default;
  // The backend has verified the checksum, so bytes that do not decode are a bug.
  explicit Page(ByteView bytes);
  Page(const Page&) = delete;
  Page& operator=(const Page&) = delete;

  std::size_t size() const { return entries_.size(); }
  std::size_t entry_bytes() const { return entry_bytes_; }
  ByteView name(std::size_t at) const { return entries_[at].name; }
  // The position of the first name that is not less than `name`.
  std::size_t lower_bound(ByteView name) const;
  KeyReader header() const { return {header_, context_}; }
  KeyReader entry(std::size_t at) const { return {entries_[at].bytes, context_}; }

 private:
  friend class PageBuilder;
  struct Entry {
    ByteView name, bytes;
  };

  std::string bytes_;
  KeyContext context_;
  ByteView header_;
  ShortList<Entry, 2> entries_;
  std::size_t entry_bytes_ = 0;
};

// The caller adds the entries in the order of their names.
class PageBuilder {
 public:
  // `value_bytes` is an estimate.
  explicit PageBuilder(std::size_t value_bytes = 0) : entries_(value_bytes + kSmallBytes) {}
  // Takes the context of `original`, so that its entries can be copied.
  explicit PageBuilder(const Page& original)
      : context_(original.context_), entries_(original.bytes_.size() + kSmallBytes) {}

  void copy(const Page& original, std::size_t first, std::size_t end);
  void add(ByteView name, const auto& write_entry) {
    entries_.field(name);
    entries_.field_of([&] { write_entry(KeyWriter(entries_, context_)); });
  }
  std::size_t entry_bytes() const { return entries_.size(); }

  KeyWriter header() { return {header_, context_}; }
  ByteBuffer finish() const;

 private:
  static constexpr std::size_t kSmallBytes = 96;

  KeyContext context_;
  ByteBuffer header_, entries_;
};

}  // namespace capstan::ap
