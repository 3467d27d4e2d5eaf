#include "ap/replica/recent_changes.h"

#include <algorithm>
#include <utility>

namespace capstan::ap {

void RecentChanges::begin() {
  now_ = replica_.revision();
  first_ = next(now_);
}

void RecentChanges::add(Changes changes, Revision upto) {
  now_ = upto;
  if (changes.empty()) return;
  bytes_ += changes.bytes();
  parts_.push_back({std::move(changes), upto});
}

void RecentChanges::trim(std::size_t bytes_max) {
  // The newest stays, however large: who keeps up must not be told to begin anew.
  while (bytes_ > bytes_max && parts_.size() > 1) {
    bytes_ -= parts_.front().changes.bytes();
    first_ = next(parts_.front().upto);
    parts_.pop_front();
  }
}

bool RecentChanges::may_begin(std::uint64_t revision) const {
  return revision >= first_.value && revision <= next(replica_.revision()).value;
}

void RecentChanges::changes(Revision from, Revision upto, const Visitor& visit) const {
  const auto shown = [&](const Change& change) { return change.revision <= upto && visit(change); };
  for (auto part = std::ranges::lower_bound(parts_, from, {}, &Part::upto); part != parts_.end();
       ++part) {
    if (!part->changes.each(from, shown)) return;
  }
}

}  // namespace capstan::ap
