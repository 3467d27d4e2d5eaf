#include "ap/engine/key_data.h"

#include <algorithm>
#include <utility>

#include "ap/engine/mutants.h"
#include "ap/key/row_place.h"
#include "ap/key/score_order.h"
#include "core/util/sliced_task.h"
#include "datatypes/counter_text.h"
#include "datatypes/data_command.h"
#include "datatypes/data_elements.h"

namespace capstan::ap {
namespace {

constexpr char kSortedSetInitial = static_cast<char>(DataType::kSortedSet);

bool is_ttl_row(ByteView name) { return is_expiry(name) && !is_marker_row(name); }

// The longest of the concurrent grants.
std::optional<std::string> granted_ttl(const KeyData::Shown& lease, ByteView prefix) {
  std::optional<std::int64_t> longest;
  lease.key.cells().each(prefix, lease.view.visible(), [&](ByteView element, const KeyCell& cell) {
    const std::string ttl = cell.reg.value.value_or(std::string(element.substr(prefix.size())));
    longest = std::max(longest, data::integer(ttl));
    return true;
  });
  return longest.transform([](std::int64_t ttl) { return std::to_string(ttl); });
}

}  // namespace

ByteView KeyData::Shown::text(std::string& buffer) const {
  return text_of(key.cells().get(kOwnCell), kOwnCell, view.visible(), buffer);
}

// A view can restore a string that an unverified expiry hides. It has no revisions of its own then.
KeyValue KeyData::Shown::to_kv() const {
  const KeyNotes& notes = key.notes();
  KeyValue kv;
  kv.key = key.name();
  std::string buffer;
  kv.value = text(buffer);
  kv.create_revision = notes.version > 0 ? notes.create : notes.changed;
  kv.mod_revision = notes.version > 0 ? notes.mod : notes.changed;
  kv.version = std::max<std::uint64_t>(notes.version, 1);
  kv.lease = view.lease();
  return kv;
}

KeyData::KeyData(Replica& replica, const Table& table, Executed& done)
    : ClientStore(replica, table, done),
      mark_(done.is_conditional ? KeyMark::kKeyCondition : KeyMark::kNone) {
  collection_index = this;
  key_index = this;
}

KeyData::~KeyData() {
  open_.reset();
  if (has_written_) {
    finish_write();
    replica_.editor().set_mark(KeyMark::kNone);
  }
  replica_.key_store().close_all();
}

// ---- Reads --------------------------------------------------------------------------------------

const std::shared_ptr<KeyData::Open>& KeyData::open(ByteView key) const {
  if (!open_ || open_->stored->name() != key) {
    const KeyStore& keys = replica_.key_store();
    open_ = std::make_shared<Open>(keys.read(key), keys.clock());
  }
  return open_;
}

// A scan reads the table, so the open write must be stored first.
void KeyData::each_shown(const KeyBounds& bounds,
                         const std::function<bool(const Shown&)>& visit) const {
  if (bounds.single) {
    const std::shared_ptr<Open> key = open(bounds.from);
    if (!key->stored->is_empty()) visit(key->shown);
    return;
  }
  if (bounds.empty()) return;
  open_.reset();
  finish_write();
  const KeyClock clock = replica_.key_store().clock();
  const ByteView end =
      bounds.to.empty() ? kElementArea : std::min<ByteView>(bounds.to, kElementArea);
  each_stored_key(table_, bounds.from, end,
                  [&](const StoredKey& key) { return visit(Shown(key, clock)); });
}

std::optional<std::string> KeyData::get(const std::string& name) const {
  const auto [key, element] = place_of(name);
  const Shown& shown = show(key);
  if (is_lease(name)) return granted_ttl(shown, element);
  const KeyCell& cell = shown.key.cells().get(element);
  if (!cell.exists(shown.view.visible())) return std::nullopt;
  std::string buffer;
  return std::string(text_of(cell, element, shown.view.visible(), buffer));
}

bool KeyData::has(const std::string& name) const {
  if (is_lease(name)) return get(name).has_value();
  if (is_ttl_row(name)) return ttl_of(name.substr(expiry_set().size())).has_value();
  const auto [key, element] = place_of(name);
  const Shown& shown = show(key);
  return shown.key.cells().get(element).exists(shown.view.visible());
}

bool KeyData::is_integer_counter(const std::string& name) const {
  const auto [key, element] = place_of(name);
  const Shown& shown = show(key);
  const CellContents counter = shown.key.cells().get(element).read_counter(shown.view.visible());
  return counter.sum && counter.kind == CounterKind::kInteger;
}

std::optional<ClientStore::Ttl> KeyData::ttl_of(const std::string& key) const {
  const KeyView& view = show(key).view;
  if (view.deadline() == KeyTtl::kNoDeadline || !view.exists()) return std::nullopt;
  return Ttl{view.deadline(), view.lease()};
}

std::optional<std::int64_t> KeyData::moment(const std::string& key) const {
  const std::optional<Ttl> ttl = ttl_of(key);
  return ttl ? std::optional(ttl->deadline) : std::nullopt;
}

// The range must lie within one collection.
void KeyData::each_cell(const std::string& from, const std::string& to,
                        const CellVisitor& visit) const {
  const RowPlace first = place_of(from);
  CAPSTAN_ASSERT(!first.element.empty());
  const std::shared_ptr<Open> key = open(first.key);
  const DotSpans& visible = key->shown.view.visible();
  std::string row = row_at(first.key, ByteView(first.element).substr(0, 1));
  const std::size_t prefix = row.size();
  key->stored->cells().each(first.element, visible, [&](ByteView element, const KeyCell& cell) {
    if (element.front() != first.element.front()) return false;
    SlicedTask::count_work();
    row.resize(prefix);
    row.append(element.substr(1));
    return row < to && visit(row, element, cell, visible);
  });
}

void KeyData::scan(const std::string& from, const std::string& to, const Visitor& visit) const {
  std::string buffer;
  each_cell(from, to,
            [&](ByteView row, ByteView element, const KeyCell& cell, const DotSpans& visible) {
              return visit(row, text_of(cell, element, visible, buffer));
            });
}

void KeyData::names(const std::string& from, const std::string& to,
                    const NameVisitor& visit) const {
  if (is_lease(from)) {
    return each_stored_key(table_, from, to, [&](const StoredKey& lease) {
      return !lease.view(replica_.key_store().clock()).exists() || visit(lease.name());
    });
  }
  each_cell(from, to, [&](ByteView row, const auto&... /*cell*/) { return visit(row); });
}

// ---- Sizes and orders ---------------------------------------------------------------------------

bool KeyData::has_collection(ByteView key) const {
  const Shown& shown = show(key);
  return shown.key.cells().has_elements() &&
         shown.key.cells().count(shown.view.visible()) > (shown.is_string() ? 1U : 0U);
}

std::size_t KeyData::size_of(ByteView collection) const {
  const Shown& shown = show(collection_of(collection).key);
  return shown.key.cells().count(collection.back(), shown.view.visible());
}

// The tree follows the stored head, so it serves only a key that is saved and has no expiry due.
const std::vector<std::string>* KeyData::sorted_in_memory(Open& key) const {
  const DotSpans& visible = key.shown.view.visible();
  if (key.stored->notes().has_score_tree && visible == key.stored->head().visible() &&
      !replica_.editor().is_writing(key.stored->name())) {
    return nullptr;
  }
  if (!key.sort_keys) key.sort_keys = sort_keys_of(key.stored->cells(), visible);
  return &*key.sort_keys;
}

std::size_t KeyData::rank(ByteView collection, ByteView sort_key) const {
  const std::shared_ptr<Open> key = open(collection_of(collection).key);
  const ByteView initial = collection.substr(collection.size() - 1);
  if (initial.front() != kSortedSetInitial) {
    const KeyPages& cells = key->stored->cells();
    const DotSpans& visible = key->shown.view.visible();
    return cells.rank(concat(initial, sort_key), visible) - cells.rank(initial, visible);
  }
  const std::vector<std::string>* sorted = sorted_in_memory(*key);
  if (sorted == nullptr) return score_tree(key->stored->name()).rank(table_, sort_key);
  return static_cast<std::size_t>(std::ranges::lower_bound(*sorted, sort_key) - sorted->begin());
}

void KeyData::walk(ByteView collection, std::size_t skip, bool backwards,
                   const CountedTree::KeyVisitor& visit) const {
  const std::shared_ptr<Open> key = open(collection_of(collection).key);
  const char initial = collection.back();
  if (initial == kSortedSetInitial) {
    const std::vector<std::string>* sorted = sorted_in_memory(*key);
    if (sorted == nullptr)
      return score_tree(key->stored->name()).walk(table_, skip, backwards, visit);
    for (std::size_t at = skip; at < sorted->size(); ++at) {
      if (!visit((*sorted)[backwards ? sorted->size() - 1 - at : at])) return;
    }
    return;
  }
  const KeyPages& cells = key->stored->cells();
  const DotSpans& visible = key->shown.view.visible();
  const std::size_t size = cells.count(initial, visible), all = cells.count(visible);
  if (skip >= size) return;
  const std::size_t before = size == all ? 0 : cells.rank({&initial, 1}, visible);
  const auto visit_cell = [&](ByteView element, const KeyCell& /*cell*/) {
    return element.starts_with(initial) && visit(element.substr(1));
  };
  if (backwards || skip + 1 == size) {
    std::size_t left = backwards ? size : 1;
    cells.each_back(all - before - size + (backwards ? skip : 0), visible,
                    [&](ByteView element, const KeyCell& cell) {
                      return visit_cell(element, cell) && --left > 0;
                    });
  } else {
    cells.each(skip == 0 ? std::string(1, initial) : cells.element_at(before + skip, visible),
               visible, std::cref(visit_cell));
  }
}

void KeyData::each_key(ByteView from, ByteView to, const KeyVisitor& visit) const {
  each_shown(KeyBounds::between(std::string(from), std::string(to)), [&](const Shown& shown) {
    if (shown.is_string()) return visit(shown.key.name(), "string");
    for (const DataType type : kDataTypes) {
      if (shown.key.cells().count(static_cast<char>(type), shown.view.visible()) > 0) {
        return visit(shown.key.name(), name_of(type));
      }
    }
    return visit(shown.key.name(), {});
  });
}

// ---- Writes -------------------------------------------------------------------------------------

bool KeyData::begin_condition(ByteView key, Scope scope) {
  if (done_.decides_locally == nullptr || !(*done_.decides_locally)(key)) return false;
  if (mark_ != KeyMark::kKeyCondition) {
    mark_ = scope == Scope::kKey ? KeyMark::kKeyCondition : KeyMark::kElementCondition;
  }
  return true;
}

KeyEditor& KeyData::editor() {
  replica_.editor().set_mark(mark_);
  open_.reset();
  has_written_ = true;
  return replica_.editor();
}

void KeyData::finish_write() const {
  note({KeyStep::Kind::kFinish});
  replica_.editor().finish();
}

void KeyData::put_cell(ByteView key, ByteView element, std::string value) {
  note({KeyStep::Kind::kPut, key, element, value});
  wrote(editor().put(key, element, std::move(value)));
}

void KeyData::add_to_cell(ByteView key, ByteView element, const Amount& by, CounterKind kind) {
  if (done_.steps != nullptr) {
    note({KeyStep::Kind::kAdd, key, element, by.narrow() ? std::string() : by.text(),
          by.narrow().value_or(0), std::to_underlying(kind)});
  }
  wrote(editor().add(key, element, by, kind));
}

void KeyData::renew(ByteView key, std::int64_t deadline, std::int64_t lease) {
  note({.kind = KeyStep::Kind::kRenew, .key = key, .number = deadline, .detail = lease});
  const Dot dot = editor().renew(key, deadline, lease);
  if (!done_.wrote) wrote(dot);  // otherwise the client gets the ID of its own write
}

void KeyData::repeat(const KeyStep& step) {
  using enum KeyStep::Kind;
  mark_ = step.mark;
  switch (step.kind) {
    case kPut:
      return put_cell(step.key, step.element, std::string(step.text));
    case kAdd: {
      const std::optional<Amount> by =
          step.text.empty() ? Amount(step.number) : Amount::parse(step.text);
      CAPSTAN_ASSERT(by);
      return add_to_cell(step.key, step.element, *by, static_cast<CounterKind>(step.detail));
    }
    case kRemove:
      return wrote(editor().remove(step.key, step.element));
    case kRenew:
      return renew(step.key, step.number, step.detail);
    case kClear:
      return clear(std::string(step.key));
    case kEvict:
      return evict(std::string(step.key));
    case kFinish:
      if (!mutants::repeated_steps_join) finish_write();
      return replica_.key_store().close_all();
    case kListEvent:
      return name_list_event(step.text);
  }
}

void KeyData::name_list_event(std::string_view event) {
  note({.kind = KeyStep::Kind::kListEvent, .text = event});
  ClientStore::name_list_event(event);
}

void KeyData::put(const std::string& name, std::string value) {
  const auto [key, element] = place_of(name);
  is_lease(name) ? add_to_cell(key, element + value, 0, CounterKind::kInteger)
                 : put_cell(key, element, std::move(value));
}

void KeyData::add(const std::string& name, std::int64_t by) {
  const auto [key, element] = place_of(name);
  add_to_cell(key, element, by, CounterKind::kInteger);
}

void KeyData::add_up_to(const std::string& name, const std::string& sum, CounterKind kind) {
  const auto [key, element] = place_of(name);
  const CellContents old = show(key).view.read(element);
  const std::optional<Amount> base = data::exact_value(old.value.value_or("0"), kind);
  // The result of INCRBYFLOAT is already rounded.
  const std::optional<Amount> target =
      kind == CounterKind::kScore ? data::exact_value(sum, kind) : Amount::parse(sum);
  if (!base || !target) return put(name, sum);
  add_to_cell(key, element, *target - *base - old.sum.value_or(0), kind);
}

// A remove-wins set writes its markers as TTLs that never end.
void KeyData::give(const std::string& key, std::int64_t deadline, std::int64_t lease) {
  if (is_element(key) && is_marker_row(expiry_name(key))) return keep(expiry_name(key));
  renew(key, deadline >= kNever ? KeyTtl::kNoDeadline : deadline, lease);
}

void KeyData::erase(const std::string& name) {
  if (is_ttl_row(name)) return give(name.substr(expiry_set().size()), kNever, 0);
  const auto [key, element] = place_of(name);
  note({KeyStep::Kind::kRemove, key, element});
  wrote(editor().remove(key, element));
}

void KeyData::end(const std::string& /*name*/) { CAPSTAN_ASSERT(false); }

void KeyData::clear(const std::string& key) {
  note({KeyStep::Kind::kClear, key});
  if (const Dot dot = editor().clear(key)) wrote(dot);
}

void KeyData::evict(const std::string& key) {
  note({KeyStep::Kind::kEvict, key});
  wrote(editor().evict_key(key));
}

sequence::Author KeyData::next_author() const {
  sequence::Author author{{}, replica_.editor().next_insert()};
  put_actor(author.writer, replica_.actor());
  return author;
}

}  // namespace capstan::ap
