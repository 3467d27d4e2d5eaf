#include "ap/replica/provisional_writes.h"

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>

#include "ap/replica/saved_state.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kWriteTimesMax = 65'536;

}  // namespace

void ProvisionalWrites::open(Stamp clock) {
  open_ = true;
  inherited_ = clock;
}

void ProvisionalWrites::add(const Dot& dot, Stamp clock) {
  if (!any()) floor_ = clock;
  dots_.raise(dot.actor, dot.sequence);
}

void ProvisionalWrites::add(const Dot& dot, Stamp clock, const ClockReading& time) {
  add(dot, clock);
  const auto is_close = [this](const Time& a, const Time& b) {
    return std::max({b.monotonic - a.monotonic, std::abs(b.now - a.now),
                     std::abs(b.latest - a.latest)}) < interval_;
  };
  const Time entry{dot.sequence, time.monotonic, time.now, time.latest};
  if (times_.empty() || !is_close(times_.back(), entry)) times_.push_back(entry);
  while (times_.size() > kWriteTimesMax) {
    interval_ *= 2;
    for (const Time& each : std::exchange(times_, {})) {
      if (times_.empty() || !is_close(times_.back(), each)) times_.push_back(each);
    }
  }
}

const ProvisionalWrites::Time& ProvisionalWrites::time_of(Sequence sequence) const {
  const auto after = std::ranges::upper_bound(times_, sequence, {}, &Time::first);
  CAPSTAN_ASSERT(after != times_.begin());
  return *std::prev(after);
}

void ProvisionalWrites::save(Table& table, const VersionVector& vector) const {
  if (any()) {
    std::string row;
    put_vector(row, vector);
    put_vector(row, dots_);
    put_u64(row, floor_.value);
    table.put(Space::kMeta, kProvisionalName, row);
  } else if (table.get(Space::kMeta, kProvisionalName)) {
    table.erase(Space::kMeta, kProvisionalName);
  }
}

void ProvisionalWrites::load(const Table& table, const VersionVector& vector) {
  const auto row = table.get(Space::kMeta, kProvisionalName);
  if (!row) return;
  Reader in(*row);
  if (read_vector(in) != vector) return;
  dots_ = read_vector(in);
  floor_ = {in.u64()};
  CAPSTAN_ASSERT(in.done());
}

}  // namespace capstan::ap
