#include "cp/state/expiry_clock.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::cp {
namespace {

constexpr ByteView kExpiryClockKey = "cp/clock";
constexpr std::uint8_t kExpiryClockFormat = 1;
// Two leaders measure slightly different times. That must not revive an expired key.
constexpr Micros kIgnoredStepBack = 500 * kMillisecond;

}  // namespace

void ExpiryClock::load(const Table& table) {
  *this = {};
  const auto row = table.get(Space::kMeta, kExpiryClockKey);
  if (!row) return;
  Reader in(*row);
  const std::uint8_t format = in.u8();
  offset_ms_ = static_cast<std::int64_t>(in.u64());
  time_.earliest = static_cast<Micros>(in.varint());
  time_.latest = static_cast<Micros>(in.varint());
  CAPSTAN_ASSERT(in.done() && format == kExpiryClockFormat);
}

void ExpiryClock::save(Table& table) const {
  if (!offset_ms_) return;
  std::string row;
  put_u8(row, kExpiryClockFormat);
  put_u64(row, static_cast<std::uint64_t>(*offset_ms_));
  put_varint(row, static_cast<std::uint64_t>(time_.earliest));
  put_varint(row, static_cast<std::uint64_t>(time_.latest));
  table.put(Space::kMeta, kExpiryClockKey, row);
}

void ExpiryClock::apply(const WallTime& time, Micros lease_time, bool has_deadlines) {
  CAPSTAN_ASSERT(!local_time_);
  // Whole milliseconds divide exactly, also where a reading is negative.
  const Micros earliest = time.earliest / kMillisecond * kMillisecond;
  if (earliest > time_.earliest || time_.earliest - earliest > kIgnoredStepBack) {
    time_.earliest = earliest;
  }
  time_.latest = std::max(time.latest / kMillisecond * kMillisecond, time_.earliest);
  if (!absolute()) offset_ms_ = has_deadlines ? (time.latest - lease_time) / kMillisecond : 0;
}

}  // namespace capstan::cp
