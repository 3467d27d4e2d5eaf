#include "ap/replica/row_view.h"

#include <algorithm>
#include <utility>

#include "ap/key/row_place.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/key_store.h"
#include "ap/replica/moment.h"
#include "core/storage/read_only_base.h"
#include "core/util/concat.h"

namespace capstan::ap {
namespace {

// The writes that stand for a key's last delete and for its last expiry.
struct Hiders {
  explicit Hiders(const KeyHead& head) {
    for (const KeyHead::Writer& one : head.writers()) {
      if (one.deleted && (!deleted || one.deleted > one.cleared))
        deleted = {one.actor, one.deleted};
      if (!last || one.last > std::max(one.cleared, one.expired)) last = {one.actor, one.last};
    }
  }

  Dot deleted, last;
};

bool is_deleted(const KeyHead& head, const Dot& write) {
  return head.is_cleared(write) && write.sequence > head.writer(write.actor).expired;
}

// With the TTLs that the expiries have ended.
VersionVector expired_writes(const KeyHead& head) {
  VersionVector all;
  for (const KeyHead::Writer& one : head.writers()) all.raise(one.actor, one.expired);
  for (const KeyTtl& ttl : head.ttls()) all.join(ttl.expires);
  return all;
}

// Whether the key has an expiry that has yet to become a delete.
bool is_expiring(const KeyHead& head) {
  return head.has_expiry() && !head.cleared().covers(expired_writes(head));
}

Cell ttl_row_of(const StoredKey& key) {
  Cell row;
  const KeyRegister& own = key.cells().get(kOwnCell).reg;
  const bool is_string = own.is_shown(key.head().visible());
  if (key.head().ttls().empty() && !key.head().has_expiry()) return row;
  const bool exists = KeyView(key.head(), key.cells()).exists();
  if (!exists && !is_element(key.name()) && is_expiring(key.head())) {
    row.siblings.take({Hiders(key.head()).last, std::nullopt});
  }
  if (!exists) return row;
  for (const KeyTtl& ttl : key.head().ttls()) {
    if (ttl.is_unverified_expiry()) continue;
    const bool applies = !is_string || !own.origin || ttl.string == own.origin;
    const Dot content = !applies ? ttl.dot : is_string ? own.tag.dot : Dot();
    row.siblings.take(
        {ttl.dot, encode_moment({std::min(ttl.deadline, kNever), ttl.lease, content})});
  }
  return row;
}

Cell lease_row_of(const StoredKey& lease) {
  Cell row;
  const std::string prefix = place_of(lease.name()).element;
  lease.cells().each(prefix, lease.head().visible(), [&](ByteView element, const KeyCell& cell) {
    const bool is_converted = cell.reg.value.has_value();
    row.tag = is_converted ? cell.reg.tag : LwwTag{{2}, cell.slots.front().dot()};
    row.value = is_converted ? ByteView(*cell.reg.value) : element.substr(prefix.size());
    return false;
  });
  return row;
}

Cell marker_row_of(const KeyCell& cell) {
  Cell row;
  for (const KeySlot& slot : cell.slots) {
    const auto time =
        slot.is_removed() ? std::nullopt : std::optional(encode_moment({kNever, 0, {}}));
    row.siblings.take({slot.dot(), time});
  }
  return row;
}

// The least key whose elements can follow `name` in the order of the rows.
std::string first_key_for(ByteView name) {
  std::string key;
  for (name.remove_prefix(std::min(name.size(), kElementArea.size())); !name.empty();) {
    if (name.front() == '\0' && !name.starts_with(ByteView("\0\xff", 2))) break;
    key += name.front();
    name.remove_prefix(name.front() == '\0' ? 2 : 1);
  }
  return key;
}

}  // namespace

std::optional<Cell> row_of(const StoredKey& key, ByteView element, const KeyCell& cell) {
  const KeyHead& head = key.head();
  const bool names_expiry = element == kOwnCell && !is_element(key.name()) && is_expiring(head);
  if (cell.empty() && !names_expiry) return std::nullopt;
  if (key.name().starts_with(marker_keys())) return marker_row_of(cell);
  const DotSpans& visible = head.visible();
  const Hiders hiders(head);
  Cell row;
  ExpiryMark mark{.unanswered = names_expiry && cell.empty()};
  row.tag = cell.reg.tag;
  row.deletes = row.has_register() && !cell.reg.is_shown(visible);
  if (cell.reg.is_shown(visible)) {
    row.value = cell.reg.value.value_or("");
  } else if (cell.reg.is_value() && is_deleted(head, row.tag.dot) && hiders.deleted) {
    row.tag = {{(row.tag.stamp.value | 1) + 1}, hiders.deleted};
  } else if (cell.reg.is_value()) {
    mark.hides = row.tag.dot;
  }
  bool is_reset = false;
  for (const KeySlot& slot : cell.slots) {
    const auto up_to = [&](Sequence seen) {
      if (seen < slot.begun) seen = {};
      return CounterSlot{slot.actor, slot.begun,          slot.last, slot.total_at(slot.last),
                         seen,       slot.total_at(seen), slot.kind};
    };
    const Sequence floor = slot.floor(visible);
    const bool has_expired =
        floor == slot.last && !slot.is_removed() && !is_deleted(head, slot.dot());
    if (has_expired) mark.counts.take(up_to(floor));
    row.counter.take(up_to(has_expired ? slot.removed : floor));
    is_reset |=
        floor >= slot.begun && floor > slot.removed && is_deleted(head, {slot.actor, floor});
  }
  if (is_reset && hiders.deleted) std::ignore = row.counter.leave_mark(hiders.deleted);
  if (mark.expires()) {
    mark.seen = ExpiryContext::exact(expired_writes(head));
    row.siblings.take({hiders.last, encode_mark(mark)});
    apply_marks(row, nullptr);
  }
  // An element does not record whether it was written once.
  if (row.live()) row.version = element == kOwnCell ? key.notes().version : 2;
  return row;
}

class RowView::Projection final : public ReadOnlyBase {
 public:
  explicit Projection(const Table& source) : source_(source) {}

  Result<std::optional<std::string>> get(Space space, ByteView name) const override {
    if (space == Space::kTally) return tally(name);
    if (space != Space::kCell || is_about_users(name)) return source_.get(space, name);
    std::optional<Cell> row;
    if (is_expiry(name) && !is_marker_row(name)) {
      row = ttl_row_of(*read_stored_key(KeyRows(source_), name.substr(expiry_set().size())));
    } else if (is_lease(name)) {
      row = lease_row_of(*read_stored_key(KeyRows(source_), name));
    } else if (!is_element(name) || collection_of(name).generation == 0) {
      const RowPlace place = place_of(name);
      const std::unique_ptr<const StoredKey> key = read_stored_key(KeyRows(source_), place.key);
      row = row_of(*key, place.element, key->cells().get(place.element));
    }
    return row && !row->empty() ? std::optional(encode_cell(*row)) : std::nullopt;
  }

  Status scan(Space space, ByteView from, ByteView to, const Visitor& visit) const override {
    if (space != Space::kCell) {
      source_.scan(space, from, to, visit);
      return {};
    }
    Scan{source_, from, to, visit}.run();
    return {};
  }

 private:
  // The kinds of rows, in the order of their names.
  struct Scan {
    void run() {
      const std::string leases = collection_name({}, DataType::kLease);
      const std::string leases_end = end_of_collection(leases);
      const auto own_row = [&](const StoredKey& key) { emit_cell(key, kOwnCell); };
      const auto ttl_row = [&](const StoredKey& key) {
        emit(expiry_name(key.name()), ttl_row_of(key));
      };
      const auto lease_row = [&](const StoredKey& key) { emit(key.name(), lease_row_of(key)); };
      const auto elements = [&](const StoredKey& key) { emit_elements(key); };
      const ByteView ttl_from = is_expiry(from) ? from.substr(expiry_set().size()) : ByteView();
      if (from < kElementArea) each_key(from, kElementArea, kElementArea, own_row);
      if (from < end_of_collection(expiry_set())) {
        each_key(ttl_from, kElementArea, expiry_set(), ttl_row);
        each_key(std::max<ByteView>(ttl_from, leases), leases_end, expiry_set(), ttl_row);
        const bool is_in_markers = from.starts_with(marker_keys());
        each_key(is_in_markers ? expiry_name(collections_from(first_key_for(ttl_from)))
                               : std::string(marker_keys()),
                 end_of_prefix(marker_keys()), expiry_set(), elements);
      }
      each_key(std::max<ByteView>(from, leases), leases_end, leases, lease_row);
      if (goes_on) {
        source.scan(Space::kCell, std::max<ByteView>(from, user_rows()), to,
                    [&](ByteView name, ByteView row) {
                      return is_about_users(name) && (goes_on = visit(name, row));
                    });
      }
      const std::string first = is_element(from) ? first_key_for(from) : std::string();
      each_key(first, kElementArea, leases_end, elements);
      each_key(std::max(first, leases), leases_end, leases_end, elements);
    }

    // No row of these keys precedes `first_row`, unless that is the end of the strings.
    void each_key(ByteView first, ByteView end, ByteView first_row, const auto& emit_rows) {
      const bool is_strings = first_row == kElementArea;
      if (!is_strings && !to.empty() && to <= first_row) goes_on = false;
      if (is_strings && !to.empty()) end = std::min(end, to);
      if (!goes_on || first >= end) return;
      each_stored_key(source, first, end, [&](const StoredKey& key) {
        emit_rows(key);
        return goes_on;
      });
    }

    void emit(ByteView name, const std::optional<Cell>& row) {
      if (!to.empty() && name >= to) goes_on = false;
      if (goes_on && name >= from && row && !row->empty()) goes_on = visit(name, encode_cell(*row));
    }

    void emit_cell(const StoredKey& key, ByteView element) {
      emit(key.name(), row_of(key, element, key.cells().get(element)));
    }

    void emit_elements(const StoredKey& key) {
      const bool is_marker = key.name().starts_with(marker_keys());
      std::string prefix =
          is_marker ? std::string(key.name()) : collection_name(key.name(), DataType::kHash);
      if (!is_marker) prefix.pop_back();
      emit(prefix, std::nullopt);
      if (!goes_on || !key.cells().has_elements()) return;
      std::string first = is_marker ? place_of(prefix).element : std::string();
      if (from.starts_with(prefix)) first.append(from.substr(prefix.size()));
      const auto all = [](const CellSummary& /*summary*/) { return true; };
      key.cells().scan(first, all, [&](ByteView element, const KeyCell& cell) {
        const std::string name = row_at(key.name(), element);
        if (name != key.name()) emit(name, row_of(key, element, cell));
        return goes_on;
      });
    }

    const Table& source;
    ByteView from, to;
    const Visitor& visit;
    bool goes_on = true;
  };

  // Any number of collections makes the readers look for them.
  std::optional<std::string> tally(ByteView name) const {
    std::uint64_t count = name == "n" ? 1 : 0;
    if (is_element(name) && !collection_of(name).key.empty() &&
        collection_of(name).generation == 0) {
      const auto key = read_stored_key(KeyRows(source_), collection_of(name).key);
      count = key->cells().count(name.back(), key->head().visible());
    }
    std::string row;
    put_varint(row, count);
    return count > 0 ? std::optional(row) : std::nullopt;
  }

  const Table& source_;
};

RowView::RowView(const Table& source) : source_(source) {}

RowView::~RowView() = default;

const Table& RowView::table() {
  if (!table_) {
    if (!stores_keys(source_)) return source_;
    projection_ = std::make_unique<Projection>(source_);
    table_.emplace(*projection_);
  }
  if (std::exchange(changes_, source_.changes()) != source_.changes()) table_->reset();
  return *table_;
}

}  // namespace capstan::ap
