#include "tests/sim/level_oracle.h"

#include <algorithm>

namespace capstan::sim {

std::size_t LevelOracle::begin_write(int node, std::optional<std::size_t> deletes) {
  const Faults& faults = *cluster_.faults;
  const bool on_new_disk = faults.log().is_open(node, Effect::kFilling) ||
                           faults.log().held_since(node, Effect::kOldCopy, 0);
  if (deletes) writes_[*deletes].is_targeted = true;
  writes_.push_back({node, cluster_.world.now(), on_new_disk, deletes});
  return writes_.size() - 1;
}

void LevelOracle::end_write(std::size_t number, const Reply& reply) {
  Write& write = writes_[number];
  write.failed = reply.outcome == Outcome::kFailed;
  if (write.failed && write.was_read) cluster_.world.fail("levels", "a write was read, and failed");
  if (write.failed || reply.outcome == Outcome::kUnknown) return;
  if (reply.outcome == Outcome::kOkLocal && reply.level != ConsistencyLevel::kLocal) {
    cluster_.world.fail("levels", "a confirmed write has the outcome ok-local");
  }
  write.acknowledged = cluster_.world.now();
  write.level = reply.level;
  write.epoch = reply.epoch;
  write.replicas = reply.replicas_all;
  cluster_.counters.add(("levels: write at " + std::string(to_text(reply.level))).c_str());
}

std::optional<std::size_t> LevelOracle::deletable() const {
  for (std::size_t number = writes_.size(); number-- > 0;) {
    const Write& write = writes_[number];
    if (!write.deletes && !write.is_targeted && write.level >= ConsistencyLevel::kQuorum) {
      return number;
    }
  }
  return std::nullopt;
}

void LevelOracle::turned(int node) {
  const KeyspaceRule& rule = cluster_.node(node).machine()->rules().own();
  if (rule.mode != Mode::kCp || rule.without.empty()) return;
  for (const auto& other : cluster_.nodes) {
    if (std::ranges::count(rule.without, other->id()) == 0) continue;
    Epoch& known = excluded_from_[other->number()];
    known = std::max(known, rule.proof.from);
  }
}

bool LevelOracle::must_reflect(const Read& read, const Reply& reply, std::size_t number) const {
  using enum ConsistencyLevel;
  const Write& write = writes_[number];
  if (!write.acknowledged || *write.acknowledged >= read.start) return false;
  if (write.level == kAll && write.epoch == reply.epoch &&
      !cluster_.faults->lacks_disk_of(read.node, write.start)) {
    return true;
  }
  switch (reply.level) {
    case kSession:
      return read.session.contains(number);
    case kBounded:  // AP mode measures the age with wall clocks
      return *write.acknowledged < read.start - read.max_age &&
             (reply.mode == Mode::kCp || !cluster_.options.clock);
    case kQuorum:
      return write.level >= kQuorum;
    default:
      return reply.level >= kAll;
  }
}

LevelOracle::Excuse LevelOracle::excuse(const Write& write, const Reply& read) const {
  const Faults& faults = *cluster_.faults;
  const bool same_epoch = write.epoch == read.epoch;
  if (same_epoch && read.mode == Mode::kCp) return Excuse::kNone;
  const auto is_excluded = [&](int node) {
    const auto at = excluded_from_.find(node);
    return !same_epoch && at != excluded_from_.end() &&
           at->second >= std::min(write.epoch, read.epoch);
  };
  int lost = 0, excluded = 0;
  for (int node = 0; node < cluster_.size(); ++node) {
    // An AP replica on an old copy votes until it meets a member that has seen the newer state.
    const SimStores& stores = cluster_.node(node).stores();
    if (faults.log().held_since(node, Effect::kOldCopy, write.start) ||
        stores.rolled_back_since(write.epoch, write.start)) {
      return Excuse::kGiven;
    }
    lost += faults.lacks_disk_of(node, write.start) || is_excluded(node) ? 1 : 0;
    excluded += is_excluded(node) ? 1 : 0;
  }
  const Excuse loss = excluded > 0 ? Excuse::kGiven : Excuse::kIfDisksWereLost;
  if (write.level != ConsistencyLevel::kLocal)
    return 2 * lost >= write.replicas ? loss : Excuse::kNone;
  // A node that does not know of a switch stores the write in the group that has ended.
  if (!same_epoch && write.on_new_disk) return Excuse::kGiven;
  return faults.lacks_disk_of(write.node, write.start) || is_excluded(write.node) ? loss
                                                                                  : Excuse::kNone;
}

void LevelOracle::end_read(const Read& read, const Reply& reply, const Numbers& found) {
  const std::string kind =
      std::string(to_text(reply.mode)) + " read at " + std::string(to_text(reply.level));
  cluster_.counters.add(("levels: " + kind).c_str());
  for (const std::size_t number : found) {
    writes_.at(number).was_read = true;
    if (writes_[number].failed) cluster_.world.fail("levels", "a failed write was read");
  }
  for (std::size_t number = 0; number < writes_.size(); ++number) {
    const Write& write = writes_[number];
    const bool is_reflected = write.deletes ? !found.contains(*write.deletes)
                                            : write.is_targeted || found.contains(number);
    if (is_reflected || !must_reflect(read, reply, number)) continue;
    Excuse why = excuse(write, reply);
    if (write.deletes) why = std::max(why, excuse(writes_[*write.deletes], reply));
    if (why != Excuse::kNone) cluster_.counters.add("levels: missing write excused");
    if (why == Excuse::kGiven) continue;
    const std::string text =
        kind + " on " + cluster_.node(read.node).name() + " from " + std::to_string(read.start) +
        " in epoch " + std::to_string(reply.epoch.value) + " lacks the " +
        (write.deletes ? "delete of " : "write ") + std::to_string(write.deletes.value_or(number)) +
        " at " + std::string(to_text(write.level)) + " on " + cluster_.node(write.node).name() +
        " from " + std::to_string(write.start) + " in epoch " + std::to_string(write.epoch.value);
    if (why == Excuse::kNone) return cluster_.world.fail("levels", text);
    if (unless_disks_were_lost_.empty()) unless_disks_were_lost_ = text;
  }
}

void LevelOracle::finish() {
  Faults& faults = *cluster_.faults;
  if (faults.disks_were_lost() || faults.books_were_lost() || faults.members().skipped_handover()) {
    return;
  }
  cluster_.world.judge("levels", unless_disks_were_lost_);
}

}  // namespace capstan::sim
