#include "ap/replica/key_schedule.h"

#include <algorithm>
#include <utility>

#include "core/util/coding.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

constexpr char kDeadlineRows = 'd', kTimedRows = 'g', kSyncRows = 's', kWaitingRows = 'w';
constexpr std::size_t kTimedPrefixBytes = 9, kWaitingPrefixBytes = 25;
constexpr std::int64_t kVisitLeadMaxMs = 60'000;

std::string timed_row(char kind, std::int64_t time, ByteView key = {}) {
  std::string row(1, kind);
  put_u64_be(row, static_cast<std::uint64_t>(std::max<std::int64_t>(time, 0)));
  return row.append(key);
}

std::string waiting_row(const Dot& write, ByteView key = {}) {
  std::string row(1, kWaitingRows);
  for (const std::uint64_t part :
       {write.actor.node.value, std::uint64_t{write.actor.incarnation}, write.sequence.value}) {
    put_u64_be(row, part);
  }
  return row.append(key);
}

}  // namespace

void KeySchedule::move_deadline(ByteView key, std::int64_t from, std::int64_t to) {
  if (from == to) return;
  if (from != KeyTtl::kNoDeadline) table_.erase(Space::kOrder, timed_row(kDeadlineRows, from, key));
  if (to != KeyTtl::kNoDeadline) table_.put(Space::kOrder, timed_row(kDeadlineRows, to, key), {});
  next_deadline_ = std::min(next_deadline_, to);
}

std::vector<std::string> KeySchedule::due(std::int64_t upto, std::size_t limit) const {
  std::vector<std::string> keys;
  if (!may_be_due(upto)) return keys;
  std::size_t bytes = 0;
  next_deadline_ = KeyTtl::kNoDeadline;
  table_.scan(Space::kOrder, timed_row(kDeadlineRows, 0), std::string(1, kDeadlineRows + 1),
              [&](ByteView row, ByteView /*value*/) {
                const auto deadline = static_cast<std::int64_t>(Reader(row.substr(1)).u64_be());
                next_deadline_ = std::min(next_deadline_, deadline);
                if (deadline > upto || keys.size() == limit || bytes > kEntryBytesMax) return false;
                bytes += keys.emplace_back(row.substr(kTimedPrefixBytes)).size();
                return true;
              });
  return keys;
}

void KeySchedule::visit_at(ByteView key, std::int64_t time) {
  table_.put(Space::kOrder, timed_row(kTimedRows, time, key), {});
}

void KeySchedule::visit_after(ByteView key, const Dot& write) {
  table_.put(Space::kOrder, waiting_row(write, key), {});
}

void KeySchedule::visit_after_sync(ByteView key) {
  table_.put(Space::kOrder, std::string(1, kSyncRows).append(key), {});
  may_have_sync_visits_ = true;
}

void KeySchedule::sync_visits(std::size_t limit, std::vector<Visit>& out) const {
  if (!std::exchange(may_have_sync_visits_, false)) return;
  table_.scan(Space::kOrder, std::string(1, kSyncRows), std::string(1, kSyncRows + 1),
              [&](ByteView row, ByteView /*value*/) {
                may_have_sync_visits_ = true;
                if (out.size() >= limit) return false;
                out.push_back({std::string(row), std::string(row.substr(1)), Visit::After::kSync});
                return true;
              });
}

void KeySchedule::timed_visits(std::int64_t now, std::size_t limit, std::vector<Visit>& out) const {
  const auto take = [&](ByteView row, ByteView /*value*/) {
    if (out.size() >= limit) return false;
    out.push_back(
        {std::string(row), std::string(row.substr(kTimedPrefixBytes)), Visit::After::kTime});
    return true;
  };
  table_.scan(Space::kOrder, timed_row(kTimedRows, 0), timed_row(kTimedRows, now + 1), take);
  table_.scan(Space::kOrder, timed_row(kTimedRows, now + kVisitLeadMaxMs),
              std::string(1, kTimedRows + 1), take);
}

// The scan leaves an actor at its first unstable write.
void KeySchedule::stable_visits(const VersionVector& stable, std::size_t limit,
                                std::vector<Visit>& out) const {
  for (std::string from(1, kWaitingRows); !from.empty();) {
    table_.scan(Space::kOrder, std::exchange(from, {}), std::string(1, kWaitingRows + 1),
                [&](ByteView row, ByteView /*value*/) {
                  if (out.size() >= limit) return false;
                  Reader in(row.substr(1));
                  const Dot write{{{in.u64_be()}, static_cast<Incarnation>(in.u64_be())},
                                  {in.u64_be()}};
                  if (!stable.covers(write)) {
                    from = waiting_row({write.actor, {UINT64_MAX}});
                    return false;
                  }
                  out.push_back({std::string(row), std::string(row.substr(kWaitingPrefixBytes)),
                                 Visit::After::kWrite});
                  return true;
                });
  }
}

}  // namespace capstan::ap
