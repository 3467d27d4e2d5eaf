#include "ap/replica/rebuild.h"

#include <algorithm>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

#include "ap/legacy/legacy.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/log_record.h"
#include "ap/replica/salvaged_keys.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/mutants.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kRowsPerTick = 1024;

}  // namespace

void Rebuild::load() {
  const auto stored = table_.get(Space::kMeta, kRefillName);
  if (!stored) return;
  state_ = decode_refill(*stored);
  cells_.raise_revision(state_.revision);
  table_.scan(Space::kMeta, kKeptPrefix, kKeptEnd, [this](ByteView name, ByteView) {
    has_rows_ = true;
    has_salvage_ = name >= first_pending();
    return !has_salvage_;
  });
}

bool Rebuild::has_own_history() const {
  if (has_history_as_ == causal_.actor()) return true;
  if (has_salvage_ || !stability_.synced_with_all()) return false;
  has_history_as_ = causal_.actor();
  return true;
}

void Rebuild::end_filling() {
  if (!state_.filling) return;
  mark_filled();
  journal_.log_mark(mark_of(RecordKind::kInUse, causal_.actor(), kRebuildEnds));
  journal_.report({false, "filled", "this replica has been rebuilt from its peers"});
}

void Rebuild::mark_filled() {
  if (std::exchange(state_.filling, false)) {
    table_.put(Space::kMeta, kRefillName, encode_refill(state_));
  }
}

// The state records the progress too, because corrupted storage can show erased rows again. An
// expiry row stays until the end, because it sorts before the elements of its key.
void Rebuild::mark_restored(const std::string& row) {
  if (!is_expiry(key_of(row))) table_.erase(Space::kMeta, kept_name(row));
  state_.done = row;
  table_.put(Space::kMeta, kRefillName, encode_refill(state_));
}

void Rebuild::erase_restored() {
  std::vector<std::string> names;
  table_.scan(Space::kMeta, kKeptPrefix, kKeptEnd, [&](ByteView name, ByteView) {
    names.emplace_back(name);
    return names.size() < kRowsPerTick;
  });
  for (const std::string& name : names) table_.erase(Space::kMeta, name);
  has_rows_ = names.size() == kRowsPerTick;
}

bool Rebuild::has_moved(const std::string& name, const Dot& dot) const {
  const std::string key = key_of_row(name);
  if (!moved_ || key.empty() || is_element(key) || mutants::moved_write_salvaged) return false;
  return std::ranges::any_of(*moved_, [&](const auto& inner) {
    return key.starts_with(inner.first) && inner.second.covers(dot);
  });
}

void Rebuild::tick() {
  if (!has_salvage_ && has_rows_) erase_restored();
  if (!has_salvage_ || state_.filling || (awaits_moved_ && !moved_)) return;
  if (!stability_.synced_with_all() && !mutants::back_early) return;
  for (const auto& [id, peer] : peers_.all()) {
    // No claim is settled during a membership change. A heartbeat can precede its writes.
    const Claim* settled = stability_.settled(id);
    const bool is_behind = causal_.vector().of(peer.actor) < peer.claim.vector.of(peer.actor) &&
                           !mutants::restored_writes_not_awaited;
    const bool salvages =
        settled != nullptr ? settled->keeps_back : peer.claim.keeps_back || is_behind;
    if (salvages && peer.actor < causal_.actor() && !mutants::concurrent_restores) return;
  }
  std::vector<std::pair<std::string, std::string>> rows;
  table_.scan(Space::kMeta, first_pending(), kKeptEnd, [&](ByteView name, ByteView value) {
    rows.emplace_back(name.substr(kKeptPrefix.size()), value);
    return rows.size() < kRowsPerTick;
  });
  has_salvage_ = rows.size() == kRowsPerTick;
  for (auto& [row, salvaged] : rows) {
    // One WAL record holds the writes and marks the row done, so a crash keeps both or neither.
    writer_.set_salvaged_row(row);
    restore_row(row, salvaged);
    writer_.set_salvaged_row({});
    mark_restored(row);
  }
}

void Rebuild::restore_row(const std::string& row, ByteView salvaged) {
  const std::string key = key_of(row);
  const auto restore_key = [&](const std::string& name, const KeyState& state) {
    KeyRestorer({peers_, causal_, stability_, cells_.books(), keys_, editor_}, name, state,
                [&](const Dot& write) { return has_moved(name, write); })
        .restore();
  };
  if (is_salvaged_key(salvaged)) return restore_key(key, decode_salvaged_key(salvaged));
  Cell cell = decode_cell(salvaged);
  if (takes_marks(key)) apply_marks(cell, nullptr);
  if (!keys_.is_active()) {
    return cells_.row_expiry().restore(row, cell, std::bind_front(&Rebuild::has_moved, this));
  }
  if (is_about_users(key)) return restore_user_row(key, cell);
  const std::string expiry = row_of(number_of(row), expiry_name(legacy::key_for_row(key)));
  std::apply(restore_key,
             legacy::salvaged_key(
                 key, cell, table_.get(Space::kMeta, kept_name(expiry)).transform(decode_cell)));
}

// After a sync with every member, no replica has a retired actor's write that is unseen here. Only
// the initial snapshot gives such a row a register.
void Rebuild::restore_user_row(const std::string& name, const Cell& salvaged) {
  const auto is_missing = [&](const Dot& dot) {
    return !causal_.context(bucket_of(name)).covers(dot) && !peers_.has_node(dot.actor.node);
  };
  if (salvaged.has_register() && is_missing(salvaged.tag.dot) &&
      !cells_.load(name).value_or(Cell()).has_register() &&
      cells_.books().deletes().until(name, false) < salvaged.tag.stamp) {
    writer_.rewrite(name, salvaged, salvaged.tag.stamp);
  }
  for (const Sibling& one : salvaged.siblings.all()) {
    const Cell now = cells_.load(name).value_or(Cell());
    if (one.value && is_missing(one.dot) && (!now.siblings.live() || *one.value > text_of(now))) {
      writer_.assign(name, std::optional(one.value));
    }
  }
}

}  // namespace capstan::ap
