// The rows of Space::kNow (notation: core/util/coding.h; history.cc defines `head`).
//
//   Key       [u8 0, v twice the value's size], v create revision, v version, v lease, head
//   Element   u8 0, v twice the value's size plus 1, v create revision, v mod revision,
//             [up to 1,024 bytes: rest value]
//
// The value of a key is in the history. A larger value of an element is in Space::kOrder, under `v`
// and the element's name, so that a scan of names does not read it.
//
// Rows that begin with 0 need cluster version 4. Before it, an element is stored as a key is.
// From version 5, the elements of a key are in its pages (cp/state/pages/paged_key.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "core/storage/base.h"
#include "cp/state/history.h"

namespace capstan::cp {

inline constexpr std::size_t kInlineValueBytesMax = 1024;

// Holds views into the bytes that it was parsed from.
struct NowRow {
  VersionHead head;
  Tip tip;  // without history, only the revision is set
  bool has_history = true;
  std::optional<std::size_t> value_size;
  std::optional<ByteView> value;  // if the row holds it
};

inline bool has_large_value(const NowRow& row) { return !row.has_history && !row.value; }

NowRow parse_now(ByteView bytes);
// Appends the optional beginning of a key's row.
void put_value_size(std::string& out, std::size_t size);
NowRow element_row(Revision created, Revision modified, ByteView value);
void put_element_row(std::string& out, const NowRow& row);

std::string large_value_key(ByteView element);
// Locates the value of a row. The key is empty if the row holds the value.
std::pair<Space, std::string> value_key_of(ByteView name, ByteView row);

}  // namespace capstan::cp
