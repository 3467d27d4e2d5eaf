// When the table is due for its checkpoint: at so many bytes, or so long after the last one; and
// how fast it may grow while one is under way.
//
// Members take the same writes. Left alike they would all write their checkpoints at one moment,
// and then even a quorum waits for a busy disk. So the first ones are spread: member r of n (from
// 0, by id) takes its first at (r + 1)/n of both bounds, and from there on each keeps its own step.
//
// Writes can arrive faster than a checkpoint stores them, so both engines pace them by has_room().
// A third of the free memtable memory is available at once. The rest is released along the curve
// t / (t + T/2), where T is the expected duration of the checkpoint. The curve never reaches the
// limit and never stops rising, so a late checkpoint slows the writers down without stopping them.
//
// The sizes apply to all stores of a node together. When their active memtables reach the
// checkpoint size, the stores that hold at least an equal part of it are due.
#pragma once

#include <algorithm>
#include <cstddef>

#include "core/util/time.h"
#include "engine/engine.h"
#include "engine/memtable_usage.h"

namespace capstan {

class CheckpointSchedule {
 public:
  explicit CheckpointSchedule(const EngineConfig& config)
      : bytes_(config.checkpoint_table_bytes),
        total_max_(config.memtable_bytes_max),
        interval_(config.checkpoint_interval),
        usage_(config.memtables) {
    const auto self = std::ranges::find(config.members, config.self, &Member::id);
    if (self == config.members.end()) return;
    count_ = config.members.size();
    share_ = static_cast<std::size_t>(self - config.members.begin()) + 1;
  }

  bool due(std::size_t table_bytes, Micros now) {
    if (last_ < 0) last_ = now;
    usage_.set(table_bytes, usage_.frozen());
    if (table_bytes + usage_.others_active() >= bytes_ && table_bytes >= equal_part()) return true;
    return table_bytes >= bytes_ / count_ * share_ ||
           now - last_ >= interval_ / static_cast<Micros>(count_) * static_cast<Micros>(share_);
  }
  // With so many bytes.
  void begun(std::size_t table_bytes, Micros now) {
    last_ = now;
    share_ = count_;
    under_way_ = table_bytes;
    usage_.set(0, table_bytes);
  }
  void done(Micros now) {
    usage_.set(usage_.active(), 0);
    // A low estimate costs latency, but a high one costs little. It therefore falls slowly.
    const bool is_small = under_way_ < equal_part();
    expected_ = std::max({now - last_, is_small ? expected_ : expected_ / 4 * 3, kExpectedMin});
  }
  // While one is under way: may the table, which has so many bytes, take more?
  bool has_room(std::size_t table_bytes, Micros now) const {
    // An oversized checkpoint leaves room for a part of the next one, so that writes continue.
    const std::size_t taken = under_way_ + usage_.others_frozen() + usage_.others_active();
    const std::size_t left = std::max(total_max_ - std::min(total_max_, taken), equal_part() / 2);
    const std::size_t limit = std::min(kAtMost * bytes_, left), at_once = limit / 3;
    if (table_bytes < at_once) return true;
    const auto elapsed = static_cast<double>(std::max<Micros>(now - last_, 0));
    const double released = elapsed / (elapsed + static_cast<double>(expected_) / 2);
    return static_cast<double>(table_bytes - at_once) <
           static_cast<double>(limit - at_once) * released;
  }

 private:
  static constexpr std::size_t kAtMost = 8;  // x bytes_
  static constexpr Micros kExpectedMin = 200 * kMillisecond;

  std::size_t equal_part() const { return bytes_ / (usage_.other_stores() + 1); }

  std::size_t bytes_;
  std::size_t total_max_;
  Micros interval_;
  MemtableUsage::Share usage_;
  std::size_t share_ = 1, count_ = 1;
  Micros last_ = -1;
  std::size_t under_way_ = 0;
  Micros expected_ = kSecond;  // duration of a checkpoint
};

// Whether a RankIndexBuilder may take a step. It waits for a checkpoint if the memtable is large.
inline bool may_build_indexes(const EngineConfig& config, const Table& table) {
  return config.cluster_version() >= ClusterVersion::k2 &&
         table.bytes() < 2 * config.checkpoint_table_bytes;
}

}  // namespace capstan
