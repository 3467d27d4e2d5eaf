#include "ap/replica/key_ledger.h"

#include <algorithm>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/replica/unstamped_deletes.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_removals.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

WriteFate fate_of_hidden(const KeyHead& head, const Dot& write) {
  const KeyHead::Writer one = head.writer(write.actor);
  return write.sequence <= one.expired || write.sequence > one.cleared ? WriteFate::kExpired
                                                                       : WriteFate::kSuperseded;
}

// The merge has listed the register if a client could see it.
void note_loser(Books& books, const StoredKey& key, ByteView element, const KeyRegister& loser) {
  const Dot& write = loser.tag.dot;
  if (books.log().lists(write)) return;
  const bool is_cleared = fate_of_hidden(key.head(), write) == WriteFate::kSuperseded;
  const bool meets_delete = key.cells().get(element).reg.deletes;
  if (loser.deletes && (meets_delete || key.head().visible().contains(write))) {
    books.merged(write);
  } else if (loser.deletes && is_cleared) {
    if (!key_mutants::hidden_delete_unlisted) books.outlived(write);
  } else {
    is_cleared ? books.superseded(write) : books.expired(write);
  }
}

}  // namespace

void each_fate(const StoredKey& key, const ConflictLog& log,
               const std::function<void(const Dot&, WriteFate)>& visit) {
  const DotSpans visible = key.head().visible();
  const auto all = [](const CellSummary& /*summary*/) { return true; };
  key.cells().scan({}, all, [&](ByteView element, const KeyCell& cell) {
    SlicedTask::count_work();
    const auto visit_held = [&](const Dot& write, WriteFate fate) {
      if (fate != WriteFate::kSurvived || element == kOwnCell || !log.lists(write)) {
        visit(write, fate);
      }
    };
    const auto visit_write = [&](const Dot& write, WriteFate if_visible) {
      visit_held(write, visible.contains(write) ? if_visible : fate_of_hidden(key.head(), write));
    };
    const bool merges = element.starts_with(static_cast<char>(DataType::kRegister));
    const WriteFate held = merges ? WriteFate::kMerged : WriteFate::kSurvived;
    if (cell.reg.deletes) visit_held(cell.reg.tag.dot, held);
    if (cell.reg.is_value()) visit_write(cell.reg.tag.dot, held);
    for (const KeySlot& slot : cell.slots) {
      slot.is_removed() ? visit(slot.dot(), WriteFate::kMerged)
                        : visit_write(slot.dot(), WriteFate::kMerged);
    }
    return true;
  });
}

// A slot keeps its total at the delete (C2 in crdt/key/cell.h), which names the last increment.
void note_deleted_increments(Books& books, const StoredKey& key) {
  if (key.head().cleared().empty() || key_mutants::deleted_increment_merged) return;
  const auto all = [](const CellSummary& /*summary*/) { return true; };
  key.cells().scan({}, all, [&](ByteView /*element*/, const KeyCell& cell) {
    SlicedTask::count_work();
    for (const KeySlot& slot : cell.slots) {
      for (const KeySlot::Total& total : slot.totals) {
        const Dot write{slot.actor, total.at};
        if (total.at == slot.last || total.at <= slot.removed || !key.head().is_cleared(write)) {
          continue;
        }
        const bool has_expired = fate_of_hidden(key.head(), write) == WriteFate::kExpired;
        has_expired ? books.expired(write) : books.reset(write);
      }
    }
    return true;
  });
}

void note_write(Books& books, const Dot& write, const KeyState& delta) {
  const auto is_written = [&](const auto& entry) { return entry.second.reg.tag.dot == write; };
  if (std::ranges::none_of(delta.cells, is_written)) books.merged(write);
}

void note_write(Books& books, const Dot& write, const KeyChanges& changes) {
  bool has_register = false;
  changes.each([&](ByteView /*element*/, const KeyCell& cell, bool /*with_value*/) {
    has_register |= cell.reg.tag.dot == write;
  });
  if (!has_register) books.merged(write);
}

void note_arrived_losers(Books& books, const StoredKey& key, const KeyArrival& arrival) {
  for (const auto& [element, theirs] : arrival.state.cells) {
    const Dot& write = theirs.reg.tag.dot;
    if (write && !arrival.we_saw.covers(write) && key.cells().get(element).reg.tag.dot != write) {
      note_loser(books, key, element, theirs.reg);
    }
  }
}

std::string hidden_register_of(ByteView key, ByteView element) {
  const std::string name = expiry_name(collections_from(key) + '\0');
  return key_mutants::hidden_register_hides_key ? name : concat(name, element);
}

void log_loss(Books& books, const StoredKey& key, const DotSpans& visible, const KeyLoss& loss,
              std::int64_t deadline) {
  const std::string row = row_at(key.name(), loss.element);
  const KeyCell& now = key.cells().get(loss.element);
  Cell winner;
  std::string buffer;
  winner.tag = now.reg.tag.dot == loss.dot ? LwwTag() : now.reg.tag;
  winner.deletes = now.reg.deletes || !now.exists(visible);
  if (!winner.deletes) winner.value = text_of(now, loss.element, visible, buffer);
  if (winner.deletes && loss.cause == KeyLoss::Cause::kExpiry) winner.value = kExpiredWinner;
  if (loss.contents.sum) {
    return books.increment_lost(
        row, loss.dot, data::counter_text("0", *loss.contents.sum, loss.contents.kind), winner);
  }
  Cell loser;
  loser.tag = {loss.stamp, loss.dot};
  loser.deletes = !loss.contents.value;
  loser.value = loss.contents.value.value_or("");
  for (const KeyTtl& ttl : key.head().ttls()) {
    if (loss.origin && ttl.string == loss.origin) deadline = std::max(deadline, ttl.deadline);
  }
  books.lost(row, loser, winner, deadline == KeyTtl::kNoDeadline ? 0 : deadline);
}

void KeyLedger::note_hidden(const Dot& write) {
  const bool is_deleted_now = before_.contains(write) && key_.head().is_cleared(write) &&
                              write.sequence > key_.head().writer(write.actor).expired;
  if (is_deleted_now || fate_of_hidden(key_.head(), write) == WriteFate::kSuperseded) {
    books_.superseded(write);
  } else {
    books_.expired(write);
  }
}

bool KeyLedger::replaced(const KeyPages::Replaced& old, const KeyCell& cell,
                         const VersionVector* saw, bool is_slice) {
  const auto was_seen = [&](const Dot& write) {
    return !is_slice && (saw == nullptr || saw->covers(write));
  };
  const KeyRegister& reg = old.cell.reg;
  const bool enters_collected = !key_mutants::collected_by_sender_unlisted;
  bool is_revived = false;
  if (!reg.tag.dot && cell.reg.tag.dot) {
    // The grants of a lease share a row name, but a tombstone deletes only its own grant.
    const bool is_same_cell = !is_lease(key_.name()) || key_mutants::other_grant_counts_as_revived;
    const std::optional<LwwTag> collected =
        is_same_cell ? books_.revived(row_at(key_.name(), old.element)) : std::nullopt;
    if (collected && was_seen(collected->dot)) books_.superseded(collected->dot);
    is_revived = collected && cell.reg.tag < *collected && cell.reg.is_shown(now_);
  } else if (reg.tag.dot != cell.reg.tag.dot) {
    if (saw != nullptr && !saw->covers(reg.tag.dot)) {
      note_loser(books_, key_, old.element, reg);
    } else if (reg.deletes && !cell.reg.tag.dot) {
      books_.collected(row_at(key_.name(), old.element), reg.tag);
    } else if (const bool is_hidden = reg.is_value() && !now_.contains(reg.tag.dot);
               !is_slice || (is_hidden && !cell.reg.tag.dot && enters_collected)) {
      is_hidden ? note_hidden(reg.tag.dot) : books_.superseded(reg.tag.dot);
    }
  }
  if (!old.cell.slots.empty() && !old.cell.exists(before_)) {
    for (const KeySlot& slot : cell.slots) {
      const Dot deleted{slot.actor, key_.head().writer(slot.actor).deleted};
      if (deleted && !slot.totals.empty() && slot.floor(now_) < slot.last) {
        note_delete_before_restart(books_, row_at(key_.name(), old.element), deleted);
      }
    }
  }
  for (const KeySlot& was : old.cell.slots) {
    const KeySlot* is = cell.find(was.actor);
    const bool continues = is != nullptr && is->begun == was.begun;
    if (continues && is->last == was.last && is->removed == was.removed) continue;
    if (was.is_removed()) {
      if (!continues && was_seen(was.dot())) {
        books_.superseded(was.dot());
      } else if (is == nullptr && enters_collected) {
        books_.merged(was.dot());
      }
    } else if (!now_.contains(was.dot())) {
      note_hidden(was.dot());
    } else if (!continues || is->removed >= was.last) {
      // Only the writer of the removal knows whether a remove-wins set has defeated the addition.
      if (saw != nullptr && data::added_element(row_at(key_.name(), old.element))) {
        books_.merged(was.dot());
      } else if (!books_.log().lists(was.dot())) {
        books_.reset(was.dot());
      }
    } else {
      if (is->removed > was.removed) books_.reset({was.actor, is->removed});
      if (is->last > was.last && was.actor.node == node_) books_.counted(was.dot(), is->dot());
    }
  }
  return is_revived;
}

Stamp KeyLedger::collected(const KeyPages::Replaced& old, const KeyCell& cell) {
  for (const KeySlot& was : old.cell.slots) {
    if (cell.find(was.actor) != nullptr) continue;
    was.is_removed() ? books_.merged(was.dot()) : note_hidden(was.dot());
  }
  if (cell.empty() && !old.cell.slots.empty() && key_.name().starts_with(marker_keys())) {
    const auto last = std::ranges::max(old.cell.slots, {}, &KeySlot::begun);
    note_collected_marker(books_, row_at(key_.name(), old.element), last.dot());
  }
  const KeyRegister& reg = old.cell.reg;
  if (!reg.tag.dot || cell.reg.tag.dot) return {};
  if (reg.deletes) {
    books_.collected(row_at(key_.name(), old.element), reg.tag);
  } else {
    note_hidden(reg.tag.dot);
    books_.hidden_collected(hidden_register_of(key_.name(), old.element), reg.tag);
  }
  return reg.tag.stamp;
}

}  // namespace capstan::ap
