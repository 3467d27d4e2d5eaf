#include "ap/engine/excluded_key.h"

#include <algorithm>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/legacy/legacy.h"
#include "ap/replica/key_store.h"
#include "core/storage/read_only_base.h"

namespace capstan::ap {
namespace {

constexpr Actor kExpiryWriter{{2}, 1};  // real node IDs are odd

class TableAsBase final : public ReadOnlyBase {
 public:
  explicit TableAsBase(const Table& table) : table_(table) {}

  Result<std::optional<std::string>> get(Space space, ByteView name) const override {
    return table_.get(space, name);
  }
  Status scan(Space space, ByteView from, ByteView to, const Visitor& visit) const override {
    table_.scan(space, from, to, visit);
    return {};
  }

 private:
  const Table& table_;
};

CellMap cells_of(const KeyOutline::Root& root) {
  CellMap cells;
  cells.set(kOwnCell, {root.string, {}});
  return cells;
}

struct RootView {
  RootView(const KeyOutline::Root& root, std::int64_t now) {
    const CellMap cells = cells_of(root);
    const KeyView view(root.head, cells, {now, now});
    visible = view.visible();
    deadline = view.deadline();
  }

  DotSpans visible;
  std::int64_t deadline = 0;
};

// What a client reads of a cell, with a dot in place of the value.
struct CellReading {
  CellReading(const KeyCell& cell, const DotSpans& visible)
      : exists(cell.exists(visible)),
        value(cell.reg.is_shown(visible) ? cell.reg.tag.dot : Dot()),
        sum(cell.read_counter(visible).sum.value_or(0)) {}

  bool exists;
  Dot value;
  Amount sum;
};

}  // namespace

void each_excluded_key(const Table& store, const VersionVector& seen, ByteView from,
                       const std::function<bool(const StoredKey&)>& visit) {
  if (stores_keys(store)) return each_stored_key(store, from, kElementArea, visit);
  const TableAsBase base(store);
  Table keys(base);
  legacy::read_as_keys(keys, seen);
  each_stored_key(keys, from, kElementArea, visit);
}

// The excluded member first expires its own key, as it would before a sync.
ExcludedKey::ExcludedKey(const StoredKey& key, const Context& context)
    : key_(key), context_(context) {
  const std::optional<KeyOutline> at_cutover = find(KeyOutline::Kind::kCutover);
  const KeyRegister& string = key.cells().get(kOwnCell).reg;
  own_ = {key.head(), {string.tag, string.origin, string.deletes}};
  cutover_ = at_cutover && at_cutover->root ? *at_cutover->root : assumed_root();
  was_empty_ = at_cutover && at_cutover->is_empty;
  const KeyOutline others = find(KeyOutline::Kind::kMerged).value_or(KeyOutline());
  merged_ = others.root.value_or(cutover_);

  const KeyClock clock{context.now_ms, context.now_ms};
  const Sequence expiry = next(merged_.head.writer(kExpiryWriter).last);
  KeyUpkeep upkeep;
  CellMap own_cells = cells_of(own_), cells = cells_of(merged_);
  ReplicatedKey(own_.head, own_cells, upkeep).settle({kExpiryWriter, expiry}, clock);
  const KeyState state{own_.head, own_cells};
  ReplicatedKey(merged_.head, cells, upkeep)
      .merge({state, context.seen, joined(context.cut, others.saw)}, {kExpiryWriter, next(expiry)},
             clock);
  merged_.string = cells.get(kOwnCell).reg;
  visible_ = merged_.head.visible();
  has_deadline_ = RootView(merged_, context.now_ms).deadline != KeyTtl::kNoDeadline;
  if (is_news(others)) outline_ = reported(KeyOutline::Kind::kMerged, {}, others);
}

std::optional<KeyOutline> ExcludedKey::find(KeyOutline::Kind kind, ByteView element) const {
  return context_.find_outline(KeyOutline::name_of(key_.name(), kind, element))
      .transform(KeyOutline::decode);
}

// It shows the deleted writes too, because the other members may not have seen the deletes.
ExcludedKey::Root ExcludedKey::assumed_root() const {
  KeyHead::Writers writers;
  for (const KeyHead::Writer& one : own_.head.writers()) {
    const Sequence last = std::min(one.last, context_.cut.of(one.actor));
    if (last) writers.push_back({one.actor, last});
  }
  return {{std::move(writers), {}},
          context_.cut.covers(own_.string.tag.dot) ? own_.string : KeyRegister()};
}

bool ExcludedKey::is_news(const KeyOutline& outline) const {
  return !key_.head().is_covered_by(joined(context_.cut, outline.saw));
}

ExcludedKey::Outline ExcludedKey::reported(KeyOutline::Kind kind, ByteView element,
                                           KeyOutline outline) const {
  if (!key_mutants::outline_keeps_root) outline.root = merged_;
  VersionVector saw = context_.seen;
  saw.remove(context_.cut);
  outline.saw.join(saw);
  return {KeyOutline::name_of(key_.name(), kind, element), outline.encode()};
}

ExcludedKey::ElementChange ExcludedKey::element(ByteView name, KeyCell cell, bool has_row) const {
  using enum ElementChange::Kind;
  const std::optional<KeyOutline> found = find(KeyOutline::Kind::kCell, name);
  // Without an outline, the others have this register or one that the excluded member has replaced.
  const bool is_known = found || context_.cut.covers(cell.reg.tag.dot);
  KeyOutline others = found.value_or(KeyOutline{.cell = {is_known ? cell.reg : KeyRegister(), {}}});
  const Root& root = others.root ? *others.root : cutover_;
  const VersionVector saw = joined(context_.cut, others.saw);
  for (KeySlot& slot : cell.slots) {
    if (!context_.is_reported_elsewhere(slot)) continue;
    const KeySlot* known = others.cell.find(slot.actor);
    slot = known != nullptr ? *known : KeySlot();
  }
  std::erase(cell.slots, KeySlot());
  KeyCell merged = others.cell;
  merged.join(cell, saw, context_.seen);

  // A deadline that has passed since the cutover has the same effect in CP mode.
  const DotSpans shown = root.head.visible();
  CellReading was(others.cell, RootView(root, context_.now_ms).visible);
  const bool is_renewed = !was.exists && others.cell.exists(shown) &&
                          merged.exists(shown.without(shown.without(visible_)));
  if (is_renewed && has_row) was = CellReading(others.cell, shown);
  const CellReading is(merged, visible_), unexpired(merged, merged_.head.undeleted());

  ElementChange change{.was_reported = others.root.has_value()};
  if (is_known) change.existed = others.cell.exists(shown);
  std::string buffer;
  if (is.exists && (!is.value || merged.reg.value)) {
    change.value = text_of(merged, name, visible_, buffer);
  }
  if (!is.exists) {
    if (was.exists || !is_known) change.kind = kDelete;
    change.is_expiry = unexpired.exists;
  } else if (is.value != was.value || !is_known || (is_renewed && !has_row) ||
             (!was.exists && is.sum == 0)) {
    if (change.value) change.kind = kValue;
  } else if (is.sum != was.sum) {
    change.kind = kIncrement;
    change.increment = is.sum - was.sum;
    change.is_expiry = unexpired.sum == was.sum;
  }

  if (is_news(others)) {
    KeyLosses losses({root.head, saw}, {own_.head, context_.seen}, merged_.head);
    losses.compare(name, others.cell, cell, merged);
    for (KeyLoss& loss : std::move(losses).take()) {
      if (loss.dot == cell.reg.tag.dot && !loss.contents.sum) change.loss = std::move(loss);
    }
  }
  const bool changes = change.kind != kNone || change.loss || !cell.is_covered_by(saw);
  others.cell = std::move(merged);
  if (changes) change.outline = reported(KeyOutline::Kind::kCell, name, std::move(others));
  return change;
}

ExcludedKey::TtlChange ExcludedKey::ttl() const {
  const KeyOutline others = find(KeyOutline::Kind::kTtl).value_or(KeyOutline());
  const KeyTtl* first = cutover_.head.deciding_ttl(cutover_.string);
  TtlChange change{.before = RootView(others.root.value_or(cutover_), context_.now_ms).deadline,
                   .after = RootView(merged_, context_.now_ms).deadline,
                   .had_deadline = !was_empty_ && first != nullptr &&
                                   first->deadline != KeyTtl::kNoDeadline &&
                                   cutover_.string.tag == merged_.string.tag,
                   .was_reported = others.root.has_value()};
  if (is_news(others)) change.outline = reported(KeyOutline::Kind::kTtl, {}, others);
  return change;
}

}  // namespace capstan::ap
