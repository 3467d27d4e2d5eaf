#include "ap/legacy/legacy_key.h"

#include <algorithm>
#include <limits>
#include <map>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/replica/expiry_mark.h"
#include "ap/wire/packed.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {
namespace {

constexpr Sequence kNoPosition{std::numeric_limits<std::uint64_t>::max()};

Sequence before(Sequence position) { return {position.value - 1}; }

ByteView subject_of(ByteView expiry_row) { return expiry_row.substr(expiry_set().size()); }

// The markers of a remove-wins set, and the deadline of a retired collection.
bool is_about_collection(ByteView row) {
  return row.starts_with(marker_keys()) && !is_lease(subject_of(row));
}

// The last of an actor's writes up to `last` that a context covers.
Sequence covered_by(const ExpiryContext& context, const Actor& actor, Sequence last) {
  return context.covers({actor, last}) ? last : context.entries().of(actor);
}

KeySlot converted_slot(const CounterSlot& from, const CounterSlot* hidden, bool has_sum) {
  KeySlot slot{from.actor, from.begun, from.last, from.seen};
  slot.kind = from.kind;
  if (from.kind != CounterKind::kInteger) slot.kind_at = from.last;
  if (from.total == 0 && (from.begun == from.last || !has_sum)) return slot;
  if (from.seen && from.live()) slot.totals.push_back({from.seen, from.taken});
  if (hidden != nullptr && hidden->last < from.last) {
    slot.totals.push_back({hidden->last, hidden->total});
  }
  slot.totals.push_back({from.last, from.total});
  return slot;
}

// The increments up to `hidden` must not count. Those after the retained spans stay expired and are
// not removed, because a renewal on another replica can hold them.
void hide_increments(KeySlot& slot, Sequence hidden, const DotSpans& retained) {
  for (const DotSpan& span : retained) {
    if (span.actor != slot.actor || span.after >= hidden || span.last < slot.begun) continue;
    const Sequence end = key_mutants::enclosing_slot_removed ? hidden : span.last;
    slot.removed = std::max(slot.removed, std::min(end, hidden));
  }
}

}  // namespace

std::string key_for_row(ByteView row) {
  if (is_about_collection(row)) {
    const Collection of = collection_of(subject_of(row));
    return expiry_name(collection_name(of.key, of.type));
  }
  return is_expiry(row) ? std::string(subject_of(row)) : place_of(row).key;
}

// The positions of each actor in the rows of a key.
class RowKey::Writes {
 public:
  struct Positions {
    KeyHead::Writer writer;
    Sequence first_visible = kNoPosition;
    Sequence first_shown = kNoPosition;  // a slot is shown as long as its last increment is
    Sequence before_hidden = kNoPosition, last_hidden = {};
    Sequence last_enclosed = {};  // the last shown write up to `last_hidden`
  };

  Positions& add(const Dot& write) {
    Positions& of = all_.try_emplace(write.actor, Positions{{write.actor}}).first->second;
    of.writer.last = std::max(of.writer.last, write.sequence);
    return of;
  }
  void raise(Sequence KeyHead::Writer::* position, const Dot& write) {
    Sequence& at = add(write).writer.*position;
    at = std::max(at, write.sequence);
  }
  void add_visible(const Dot& first, Sequence last) {
    Positions& of = add(first);
    of.first_visible = std::min(of.first_visible, first.sequence);
    of.first_shown =
        std::min(of.first_shown, key_mutants::older_slot_ends_hidden_write ? first.sequence : last);
    if (last <= of.last_hidden) of.last_enclosed = std::max(of.last_enclosed, last);
  }
  void add_hidden(const DotSpan& span) {
    Positions& of = add({span.actor, span.last});
    of.before_hidden = std::min(of.before_hidden, span.after);
    of.last_hidden = std::max(of.last_hidden, span.last);
  }

  // If so, `last_enclosed` is right only after all rows have been added a second time.
  bool has_enclosed() const {
    return std::ranges::any_of(
        all_, [](const auto& at) { return at.second.first_shown <= at.second.last_hidden; });
  }

  // Takes the hidden writes out of `held`, and adds the visible ones that precede any of them.
  DotSpans without_hidden(DotSpans held) const {
    for (const auto& [actor, of] : all_) {
      if (!of.last_hidden) continue;
      DotSpans hidden;
      hidden.add({actor, of.before_hidden, of.last_hidden});
      held = held.without(hidden);
      held.add({actor, before(of.first_visible), of.before_hidden});
      if (key_mutants::enclosed_write_expires) continue;
      held.add({actor, before(of.first_shown), of.last_enclosed});
    }
    return held;
  }

  auto begin() const { return all_.begin(); }
  auto end() const { return all_.end(); }

 private:
  std::map<Actor, Positions> all_;
};

RowKey::RowKey(const Table& table, std::string key, const VersionVector* known)
    : table_(table), key_(std::move(key)), known_(known), is_markers_(is_about_collection(key_)) {
  if (is_markers_) return;
  own_ = table_.get(Space::kCell, key_).transform(decode_cell);
  expiry_ = table_.get(Space::kCell, expiry_name(key_)).transform(decode_cell);
  if (known_ != nullptr) {
    const auto row = table_.get(Space::kCell, generation_name(key_)).transform(decode_cell);
    generation_ = row && row->live() ? std::stoull(row->value) : 0;
  }
  if (!expiry_) return;
  times_ = applicable_expiries(moments_of(expiry_->siblings), content());
  std::erase_if(times_, [](const Moment& time) { return time.state == Moment::State::kDeleted; });
}

void RowKey::each_element(const std::function<bool(ByteView, ByteView)>& visit) const {
  if (!has_elements_) return;
  const std::string prefix =
      is_markers_ ? expiry_name(collections_from(collection_of(subject_of(key_)).key))
                  : collections_from(key_);
  const std::string first = concat(prefix, ByteView("\0\1", 2));
  table_.scan(Space::kCell, first, end_of_prefix(first), [&](ByteView row, ByteView cell) {
    SlicedTask::count_work();
    return (is_markers_ && key_for_row(row) != key_) || visit(row, cell);
  });
}

std::optional<std::string> RowKey::element_of(ByteView row) const {
  if (is_expiry(row) && !is_marker_row(row)) return std::nullopt;
  if (!is_markers_ && row != key_) {
    const Collection of = collection_of(row);
    if (of.type == DataType::kGeneration || generation_.value_or(of.generation) != of.generation) {
      return std::nullopt;
    }
  }
  return place_of(row).element;
}

// The register of the key itself, also if a mark hides it.
Dot RowKey::content() const {
  const bool has_value = own_ && (!own_->deletes || has_hidden_register(*own_));
  return has_value ? own_->tag.dot : Dot();
}

Dot RowKey::origin() const {
  Dot first;
  for (const Moment& time : times_) {
    if (time.content == content() && time.origin && (!first || time.origin < first)) {
      first = time.origin;
    }
  }
  return first && !key_mutants::converted_edit_loses_origin ? first : content();
}

// A slot of the result ends at the last hidden increment.
CellPart RowKey::hidden_part(ByteView row, const Cell& cell) const {
  CellPart part;
  if (has_seal(times_) && !key_mutants::seal_unconverted) {
    part = sealed_part(times_, cell, row == key_);
  }
  part.has_register |= has_hidden_register(cell);
  for (const CounterSlot& marked : cell.hidden.slots()) {
    const CounterSlot* slot = cell.counter.find(marked.actor);
    if (slot == nullptr || slot->begun != marked.begun || marked.seen <= slot->seen) continue;
    CounterSlot prefix = *slot;
    if (marked.seen < slot->last) prefix.last = marked.seen, prefix.total = marked.taken;
    const CounterSlot* sealed = part.counter.find(marked.actor);
    if (sealed == nullptr || sealed->last < prefix.last) part.counter.take(prefix);
  }
  return part;
}

// A write that leaves no dot in a cell makes its receivers fetch the whole key.
void RowKey::add_row(ByteView row, const Cell& cell, Writes& writes, Survey& survey) const {
  using Writer = KeyHead::Writer;
  survey.changed = std::max(survey.changed, cell.mod);
  const bool has_cell = element_of(row).has_value();
  const bool is_expiry_row = !is_markers_ && is_expiry(row);
  cell.each_dot([&](const Dot& write) {
    if (!has_cell && !is_expiry_row && (is_markers_ || is_beginning(write))) return;
    writes.add(write);
    const bool is_mark = !is_expiry(row) && cell.siblings.find(write) != nullptr;
    const bool is_unnamed = is_mark || is_lease(row) || (!has_cell && !is_expiry_row);
    if (is_unnamed) writes.raise(&Writer::repaired, write);
    survey.is_pending |= is_unnamed || (known_ != nullptr && !known_->covers(write));
  });
  if (!has_cell || is_markers_) return;
  // An edit of an expired string keeps the mark of the replaced value, and a SET discards it.
  if (row == key_ && !key_mutants::edited_string_forgotten) {
    for (const auto& [write, mark] : marks_of(cell.siblings)) {
      if (mark.hides && mark.hides != cell.tag.dot) writes.add_hidden(span_of(mark.hides));
    }
  }
  const CellPart hidden = hidden_part(row, cell);
  if (hidden.has_register) {
    writes.add_hidden(span_of(cell.tag.dot));
    if (!register_contents(cell)) survey.freed.raise(cell.tag.dot.actor, cell.tag.dot.sequence);
  } else if (cell.has_register() && !cell.deletes) {
    writes.add_visible(cell.tag.dot, cell.tag.dot.sequence);
  }
  for (const CounterSlot& slot : cell.counter.slots()) {
    const bool has_sum = row != key_ && collection_of(row).type != DataType::kSet;
    if (has_sum && slot.begun < slot.last) writes.raise(&Writer::counted, slot.dot());
    if (!slot.live()) continue;
    const Sequence after = std::max(slot.seen, before(slot.begun));
    const CounterSlot* prefix = hidden.counter.find(slot.actor);
    if (prefix != nullptr) writes.add_hidden({slot.actor, after, prefix->last});
    if (prefix != nullptr && prefix->last == slot.last) continue;
    writes.add_visible({slot.actor, prefix != nullptr ? slot.last : next(after)}, slot.last);
  }
}

std::vector<KeyTtl> RowKey::ttls(const Writes& writes, Survey& survey) const {
  std::vector<KeyTtl> all;
  if (!expiry_) return all;
  std::int64_t sealed_at = 0;
  for (const Moment& time : times_) sealed_at = std::max(sealed_at, time.open() ? 0 : time.ms);
  for (const Sibling& one : expiry_->siblings.all()) {
    if (!one.value) continue;
    const Moment time = decode_moment(*one.value);
    const bool is_suspended = time.ms > kNever;
    const bool has_lost_string = time.content && !content() && known_ != nullptr;
    const bool has_ended = !time.open() || time.ms <= sealed_at || has_lost_string;
    survey.is_pending |= has_ended || is_suspended || time.expired || time.continues;
    if (has_ended) continue;
    KeyTtl ttl{one.dot, time.ms < kNever ? time.ms : KeyTtl::kNoDeadline, time.lease};
    const bool is_of_string =
        time.content ? time.content == content() : time.expired && time.expired->covers(content());
    ttl.string = is_of_string ? origin() : time.lineage();
    if (is_suspended) ttl.deadline = std::exchange(ttl.lease, 0);
    DotSpans held;
    for (const auto& [actor, of] : writes) {
      DotSpan span{actor, {}, of.writer.last};
      if (is_suspended) {
        if (actor.node == one.dot.actor.node && actor > one.dot.actor) continue;
        if (actor == one.dot.actor) span.last = one.dot.sequence;
        ttl.expires.raise(actor, span.last);
      } else if (time.seen) {
        if (time.expired) span.after = covered_by(*time.expired, actor, span.last);
        // With all that the writer had seen, this replica shows only what a renewal has restored.
        if (known_ != nullptr && known_->covers(one.dot) && !key_mutants::restored_write_unheld) {
          span.after = std::min(span.after, before(of.first_visible));
        }
        span.last = covered_by(*time.seen, actor, span.last);
      } else if (time.content && !is_element(key_)) {
        span = actor == time.content.actor ? span_of(time.content) : DotSpan();
      }
      held.add(span);
    }
    if (time.fits_any_content() && content()) held.add(span_of(content()));
    // Such a TTL holds what this replica has, and another replica can have less.
    const bool names_writes = time.seen || (time.content && !is_element(key_));
    survey.is_pending |= (!names_writes || (time.fits_any_content() && content())) &&
                         !key_mutants::ttl_without_context_unpublished;
    if (!key_mutants::converted_ttl_holds_nothing) ttl.held = writes.without_hidden(held);
    all.push_back(std::move(ttl));
  }
  std::ranges::sort(all, {}, &KeyTtl::dot);
  return all;
}

RowKey::Survey RowKey::survey() {
  Survey survey;
  Writes writes;
  const auto add_rows = [&] {
    bool has_elements = false;
    each_element([&](ByteView row, ByteView cell) {
      add_row(row, decode_cell(cell), writes, survey);
      return has_elements = true;
    });
    has_elements_ = has_elements;
    if (own_) add_row(key_, *own_, writes, survey);
    if (expiry_) add_row(expiry_name(key_), *expiry_, writes, survey);
  };
  add_rows();
  if (expiry_ && writes.has_enclosed()) add_rows();
  std::vector<KeyTtl> open = ttls(writes, survey);

  KeyHead::Writers writers;
  for (const auto& [actor, of] : writes) {
    KeyHead::Writer& one = writers.push_back(of.writer);
    // Only a TTL can keep a write that precedes an expired one.
    one.expired = open.empty() ? std::min(of.last_hidden, before(of.first_shown)) : of.last_hidden;
    if (key_mutants::mark_converted_to_delete) one.cleared = one.expired;
  }
  survey.head = KeyHead(std::move(writers), std::move(open));
  if (!expiry_) return survey;
  for (const Sibling& one : expiry_->siblings.all()) {
    const Moment time = one.value ? decode_moment(*one.value) : Moment();
    if (time.state != Moment::State::kDeleted || !time.seen) continue;
    VersionVector deleted;
    for (const auto& [actor, of] : writes) {
      deleted.raise(actor, covered_by(*time.seen, actor, of.writer.last));
    }
    if (!key_mutants::deferred_delete_unconverted) survey.head.clear(deleted);
    survey.head.record_delete(one.dot);
  }
  return survey;
}

// The generation row decides about the other elements, so it leaves last.
RowKey::Rows RowKey::first_rows(std::size_t limit) const {
  Rows out;
  const std::string generation = is_markers_ ? std::string() : generation_name(key_);
  each_element([&](ByteView row, ByteView cell) {
    if (row == generation) return true;
    out.is_last = out.rows.size() < limit;
    if (out.is_last) out.rows.emplace_back(row, decode_cell(cell));
    return out.is_last;
  });
  if (!out.is_last || is_markers_) return out;
  if (const auto row = has_elements_ ? table_.get(Space::kCell, generation) : std::nullopt) {
    out.rows.emplace_back(generation, decode_cell(*row));
  }
  if (own_) out.rows.emplace_back(key_, *own_);
  if (expiry_) out.rows.emplace_back(expiry_name(key_), *expiry_);
  return out;
}

// A hidden write that the head cannot hide leaves its cell.
KeyCell RowKey::cell_of(ByteView row, const Cell& from, const DotSpans& retained) const {
  KeyCell cell;
  if (is_markers_) {
    for (const Sibling& one : from.siblings.all()) {
      const Sequence at = one.dot.sequence;
      cell.slots.push_back({one.dot.actor, at, at, one.value ? Sequence() : at});
    }
    return cell;
  }
  const CellPart hidden = hidden_part(row, from);
  if (from.has_register() && !(hidden.has_register && retained.contains(from.tag.dot))) {
    const bool deletes = from.deletes && !hidden.has_register;
    cell.reg = {from.tag, !deletes && !is_element(row) ? origin() : Dot(), deletes,
                deletes ? std::nullopt : register_contents(from)};
  }
  const bool has_sum = row == key_ || collection_of(row).type != DataType::kSet;
  for (const CounterSlot& was : from.counter.slots()) {
    const CounterSlot* prefix = hidden.counter.find(was.actor);
    KeySlot& slot = cell.slots.emplace_back(converted_slot(was, prefix, has_sum));
    if (prefix != nullptr) hide_increments(slot, prefix->last, retained);
  }
  if (row != key_ || !cell.reg.value || !expiry_) return cell;
  for (const Sibling& one : expiry_->siblings.all()) {
    if (!one.value || decode_moment(*one.value).content != from.tag.dot) continue;
    if (auto text = decode_string_after_expiry(*one.value)) cell.reg.value = std::move(text);
  }
  return cell;
}

void RowKey::load(const Rows& rows, const DotSpans& retained, ReplicatedKey key) const {
  for (const auto& [row, cell] : rows.rows) {
    std::optional<std::string> element = element_of(row);
    if (!element) continue;
    if (is_lease(row)) put_dot(*element, cell.tag.dot);
    key.load_cell(*element, cell_of(row, cell, retained));
  }
}

RowKeyNames::RowKeyNames(const Table& table, ByteView from, ByteView to)
    : table_(table), from_(from), to_(to) {
  const auto add = [&](std::string first, std::string end) {
    if (first < end) advance(sources_.emplace_back(std::move(first), std::move(end)));
  };
  const auto add_keys = [&](ByteView first, ByteView end) {
    first = std::max(first, from);
    if (!to.empty()) end = std::min(end, to);
    if (first >= end) return;
    add(std::string(first), std::string(end));
    add(collections_from(first.empty() ? ByteView("\0", 1) : first), collections_from(end));
  };
  const std::string leases = collection_name({}, DataType::kLease);
  add_keys({}, kElementArea);
  add_keys(leases, end_of_collection(leases));
  if (from < end_of_prefix(marker_keys()) && (to.empty() || to > marker_keys())) {
    add(std::string(marker_keys()), expiry_name(leases));
    add(expiry_name(end_of_collection(leases)), end_of_prefix(marker_keys()));
  }
}

void RowKeyNames::advance(Source& source) const {
  const std::optional<std::string> last = std::exchange(source.key, std::nullopt);
  while (!source.key && source.from < source.to) {
    std::string row;
    table_.scan(Space::kCell, source.from, source.to, [&](ByteView name, ByteView) {
      row = name;
      return false;
    });
    if (row.empty()) return;
    std::string key = key_for_row(row);
    if (row == key) {
      source.from = row + '\0';
    } else if (is_about_collection(row)) {
      source.from = end_of_collection(place_of(row).key);
    } else {
      source.from = collections_from(key + '\0');
    }
    if (key > last && key >= from_ && (to_.empty() || key < to_)) source.key = std::move(key);
  }
}

const std::string* RowKeyNames::peek() const {
  const std::string* least = nullptr;
  for (const Source& source : sources_) {
    if (source.key && (least == nullptr || *source.key < *least)) least = &*source.key;
  }
  return least;
}

void RowKeyNames::pop() {
  const std::string least = *peek();
  for (Source& source : sources_) {
    if (source.key == least) advance(source);
  }
}

}  // namespace capstan::ap::legacy
