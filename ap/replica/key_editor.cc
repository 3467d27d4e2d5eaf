#include "ap/replica/key_editor.h"

#include <algorithm>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/replica/key_ledger.h"
#include "ap/replica/log_record.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {

using StepKind = KeyObserver::Step::Kind;

// A large command is not split while it has emptied its key, because that would remove the TTL.
KeyCommand& KeyEditor::command_for(ByteView key, std::optional<Stamp> stamp) {
  const auto is_emptied = [this] {
    const StoredKey& open = write_->edit.key();
    return !KeyView(open.head(), open.cells()).exists() && !key_mutants::empty_key_split;
  };
  if (is_writing(key) && (write_->bytes <= options_.slice_bytes || is_emptied())) {
    return write_->command;
  }
  finish();
  expire(key);
  return write_.emplace(keys_, key, writer_.begin_key_write(bucket_of(key), stamp)).command;
}

Dot KeyEditor::wrote(const KeyObserver::Step& step, std::size_t value_bytes) {
  constexpr std::size_t kCellBytes = 16;
  SlicedTask::count_work(2 + value_bytes / 1024);
  write_->bytes += kCellBytes + step.element.size() + value_bytes;
  if (mark_ != KeyMark::kNone) write_->command.mark(mark_);
  write_->edit.note();
  if (observer() != nullptr) {
    observer()->commanded(write_->edit.key(), causal_.context(write_->edit.bucket()).vector(), step,
                          {write_->tag, write_->command.key_existed(), keys_.clock()});
  }
  return write_->tag.dot;
}

// Until its conversion, the same actor has counted by the sequence of its dots.
std::int64_t KeyEditor::next_insert() {
  const auto written = static_cast<std::int64_t>(causal_.head().value);
  return inserts_ = std::max(inserts_, key_mutants::list_counter_restarts ? 0 : written) + 1;
}

void KeyEditor::finish() {
  if (!write_) return;
  const KeyChanges delta = write_->command.changes();
  if (!writer_.in_trial()) {
    if (const auto& loss = write_->command.loss()) log_durably(write_->edit.key(), *loss);
    note_write(cells_.books(), write_->tag.dot, delta);
  }
  writer_.finish_key_write(write_->edit.name(), delta, write_->tag.stamp, false);
  write_->edit.commit();
  write_.reset();
}

Dot KeyEditor::clear(ByteView key) {
  finish();
  {
    const std::shared_ptr<const StoredKey> stored = keys_.read(key);
    const auto is_deleted = [&](const DotSpan& span) {
      return stored->head().is_cleared({span.actor, span.last});
    };
    if (std::ranges::all_of(stored->cells().summary().live, is_deleted)) return {};
  }
  command_for(key).clear();
  return wrote({StepKind::kClear});
}

Dot KeyEditor::put(ByteView key, ByteView element, std::string value) {
  const std::size_t bytes = value.size();
  command_for(key).put(element, std::move(value));
  return wrote({StepKind::kPut, element}, bytes);
}

Dot KeyEditor::add(ByteView key, ByteView element, const Amount& by, CounterKind kind) {
  command_for(key).add(element, by, kind);
  return wrote({StepKind::kAdd, element, by}, by.wide_bytes());
}

Dot KeyEditor::remove(ByteView key, ByteView element) {
  command_for(key).remove(element);
  return wrote({StepKind::kRemove, element});
}

// The deadline may have passed already, so a further change must begin with the expiry.
Dot KeyEditor::renew(ByteView key, std::int64_t deadline, std::int64_t lease) {
  (is_writing(key) ? write_->command : command_for(key)).renew(deadline, lease);
  const Dot dot = wrote({.kind = StepKind::kRenew, .deadline = deadline, .lease = lease});
  finish();
  return dot;
}

Dot KeyEditor::restamp(ByteView key, ByteView element, std::optional<std::string> value,
                       std::optional<Stamp> stamp) {
  finish();
  command_for(key, stamp).restamp(element, std::move(value));
  const Dot dot = wrote({StepKind::kRepair, element});
  finish();
  return dot;
}

Dot KeyEditor::join_slot(ByteView key, ByteView element, const KeySlot& slot) {
  finish();
  command_for(key).join_slot(element, slot);
  const Dot dot = wrote({StepKind::kRepair, element});
  finish();
  return dot;
}

Dot KeyEditor::delete_writes(ByteView key, const VersionVector& writes) {
  finish();
  command_for(key).delete_writes(writes);
  const Dot dot = wrote({StepKind::kRepair});
  finish();
  return dot;
}

void KeyEditor::evict(ByteView key, ByteView element) {
  finish();
  const LwwTag old = keys_.read(key)->cells().get(element).reg.tag;
  command_for(key, old.dot ? std::optional(old.stamp.just_after()) : std::nullopt);
  remove(key, element);
  finish();
}

void KeyEditor::discard(ByteView key, ByteView element, std::span<const Dot> writes,
                        const Dot& winner) {
  finish();
  command_for(key);
  std::vector<Loss> losses;
  for (const Dot& write : writes) {
    losses.push_back(lost_addition(row_at(key, element), write, {write_->tag.stamp, winner}));
    cells_.books().log().add(losses.back());
  }
  journal_.log_mark(mark_conflicts(losses));
  remove(key, element);
  finish();
}

Dot KeyEditor::evict_key(ByteView key) {
  finish();
  expire(key);
  const Dot dot = causal_.next_dot();
  KeyEdit edit(keys_, key, {KeyEdit::Source::kLocal, true});
  edit.key().rules().evict(dot, keys_.clock());
  if (observer() != nullptr) {
    observer()->evicted(edit.key(), causal_.context(edit.bucket()).vector(), dot, keys_.clock());
  }
  publish(edit, {}, true);
  edit.commit();
  return dot;
}

void KeyEditor::postpone(ByteView key, std::int64_t deadline, std::int64_t lease) {
  finish();
  write_.emplace(keys_, key, writer_.begin_key_write(bucket_of(key), {}));
  wrote({StepKind::kRepair});
  renew(key, deadline, lease);
}

void KeyEditor::publish_conversion(ByteView key) {
  CAPSTAN_ASSERT(!write_);
  KeyEdit edit(keys_, key, {KeyEdit::Source::kLocal});
  edit.key().rules().publish_conversion(causal_.next_dot());
  publish(edit, {}, false);
  edit.commit();
}

bool KeyEditor::expire(ByteView key) {
  CAPSTAN_ASSERT(!write_);
  if (keys_.read(key)->head().is_settled(keys_.clock())) return false;
  KeyEdit edit(keys_, key, {KeyEdit::Source::kLocal, true});
  if (!edit.key().rules().settle(causal_.next_dot(), keys_.clock())) return false;
  if (observer() != nullptr) {
    observer()->settled(edit.key(), causal_.context(edit.bucket()).vector(), causal_.next_dot(),
                        keys_.clock());
  }
  publish(edit, {}, true);
  edit.commit();
  return true;
}

void KeyEditor::publish(KeyEdit& edit, std::span<std::string> elements, bool is_expiry) {
  const StoredKey& key = edit.key();
  const LwwTag tag = writer_.begin_key_write(edit.bucket(), {});
  CAPSTAN_ASSERT(key.head().writer(tag.dot.actor).last >= tag.dot.sequence);
  if (!writer_.in_trial()) cells_.books().merged(tag.dot);
  writer_.finish_key_write(key.name(), {key.head(), key.cells(), key.head().seen(), elements},
                           tag.stamp, is_expiry);
}

void KeyEditor::log_durably(const StoredKey& key, const DotSpans& visible, const KeyLoss& loss,
                            std::int64_t deadline) {
  ConflictLog& log = cells_.books().log();
  const std::uint64_t before = log.total();
  log_loss(cells_.books(), key, visible, loss, deadline);
  if (log.total() == before || journal_.replaying()) return;
  std::optional<Loss> entry = log.find(log.total());
  if (entry && entry->bodies_kept) journal_.log_mark(mark_conflicts({*std::move(entry)}));
}

}  // namespace capstan::ap
