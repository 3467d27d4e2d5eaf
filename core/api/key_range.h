// etcd's key ranges, and what a range request does with the keys it finds: filter, sort, limit.
// Both engines read through this, so a range means the same in both modes.
#pragma once

#include <algorithm>
#include <cstddef>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/sliced_containers.h"

namespace capstan {

// The prefix of all element rows, which are not visible as keys.
inline constexpr ByteView kElementArea = "\xff\xff";

// [from, to) in bytes; `to` empty: no end. A client's range ends before what lies within keys
// (datatypes/element.h).
struct KeyBounds {
  std::string from;
  std::string to;
  bool single = false;  // exactly `from`

  explicit KeyBounds(const KeyRange& range);
  // Of anything in the store.
  static KeyBounds between(std::string from, std::string to) {
    KeyBounds bounds;
    bounds.from = std::move(from);
    bounds.to = std::move(to);
    return bounds;
  }
  bool empty() const { return !to.empty() && from >= to; }
  bool contains(ByteView key) const { return key >= from && (to.empty() || key < to); }

 private:
  KeyBounds() = default;
};

// The end of the range of all keys that start with `prefix`; "\0" (all keys from here on) when
// there is none above.
std::string end_of_prefix(ByteView prefix);

// Is this key within the request's bounds on mod and create revision?
bool passes_filters(const RangeRequest& request, const KeyValue& kv);
// Are the rows wanted in another order than that of their keys?
bool wants_sort(const RangeRequest& request);
// How many of the rows found, in key order, can matter: one more than the limit shows that there
// are more.
std::size_t rows_to_keep(const RangeRequest& request);
// The request's order; equal rows stay in the order of their keys.
bool comes_before(const RangeRequest& request, const KeyValue& a, const KeyValue& b);

// Sorts and limits what passed the filters, in key order, as etcd does: filters, then sort, then
// limit. `kv` names the KeyValue of a row. Returns whether the limit left any out.
template <class Row, class Kv>
bool sort_and_limit(const RangeRequest& request, std::vector<Row>& rows, Kv kv) {
  if (wants_sort(request)) {
    stable_sort_in_slices(rows, [&](const Row& a, const Row& b) {
      return comes_before(request, std::invoke(kv, a), std::invoke(kv, b));
    });
  }
  if (request.limit <= 0 || rows.size() <= static_cast<std::size_t>(request.limit)) return false;
  rows.erase(rows.begin() + request.limit, rows.end());
  return true;
}

}  // namespace capstan
