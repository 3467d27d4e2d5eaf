// A set of dots, stored as intervals of each actor's sequence numbers.
//
// Invariant: the spans are sorted and not empty, and no two of them touch.
#pragma once

#include <algorithm>
#include <cstddef>
#include <utility>

#include "core/util/short_list.h"
#include "crdt/version_vector.h"

namespace capstan {

struct DotSpan {
  Actor actor;
  Sequence after, last;  // the span is (after, last]

  bool empty() const { return last <= after; }
  friend auto operator<=>(const DotSpan&, const DotSpan&) = default;
};

inline DotSpan span_of(const Dot& dot) {
  return {dot.actor, {dot.sequence.value - 1}, dot.sequence};
}

class DotSpans {
 public:
  DotSpans() = default;
  explicit DotSpans(const VersionVector& vector) {
    for (const auto& [actor, last] : vector.entries()) spans_.push_back({actor, {}, last});
  }

  void clear() { spans_.clear(); }
  // The span must follow all others, with a gap.
  void append(const DotSpan& span) {
    if (!span.empty()) spans_.push_back(span);
  }
  void add(const DotSpan& span) {
    if (span.empty() || spans_.empty() || precedes(spans_.back(), span)) return append(span);
    DotSpan* const first =
        std::ranges::find_if(spans_, [&](const DotSpan& one) { return !precedes(one, span); });
    if (precedes(span, *first)) {
      spans_.insert(first, span);
      return;
    }
    DotSpan* end = first + 1;
    while (end != spans_.end() && !precedes(span, *end)) ++end;
    *first = {span.actor, std::min(span.after, first->after), std::max(span.last, end[-1].last)};
    if (end != first + 1) spans_.erase(first + 1, end);
  }
  // Also adds the dots between `span` and its actor's span. No actor may have two spans.
  void widen(const DotSpan& span) {
    if (span.empty() || spans_.empty()) return append(span);
    DotSpan* const at = std::ranges::lower_bound(spans_, span.actor, {}, &DotSpan::actor);
    if (at == spans_.end() || at->actor != span.actor) {
      spans_.insert(at, span);
    } else {
      *at = {span.actor, std::min(span.after, at->after), std::max(span.last, at->last)};
    }
  }

  DotSpans without(const DotSpans& other) const {
    DotSpans rest;
    for (DotSpan span : spans_) {
      for (const DotSpan& cut : other) {
        if (cut.actor != span.actor) continue;
        rest.add({span.actor, span.after, std::min(span.last, cut.after)});
        span.after = std::max(span.after, cut.last);
      }
      rest.add(span);
    }
    return rest;
  }

  bool contains(const DotSpan& span) const {
    return span.empty() || std::ranges::any_of(spans_, [&](const DotSpan& one) {
             return one.actor == span.actor && one.after <= span.after && span.last <= one.last;
           });
  }
  bool contains(const Dot& dot) const { return dot && contains(span_of(dot)); }
  bool contains(const DotSpans& other) const {
    return std::ranges::all_of(other, [&](const DotSpan& span) { return contains(span); });
  }
  bool intersects(const DotSpans& other) const {
    const auto overlap = [](const DotSpan& a, const DotSpan& b) {
      return a.actor == b.actor && a.after < b.last && b.after < a.last;
    };
    return std::ranges::find_first_of(spans_, other.spans_, overlap) != spans_.end();
  }

  bool empty() const { return spans_.empty(); }
  std::size_t size() const { return spans_.size(); }
  const DotSpan* begin() const { return spans_.begin(); }
  const DotSpan* end() const { return spans_.end(); }
  friend bool operator==(const DotSpans&, const DotSpans&) = default;

 private:
  // With a gap between them.
  static bool precedes(const DotSpan& a, const DotSpan& b) {
    return a.actor < b.actor || (a.actor == b.actor && a.last < b.after);
  }

  ShortList<DotSpan, 3> spans_;
};

}  // namespace capstan
