#include "cp/state/mvcc_data.h"

#include <algorithm>
#include <utility>

#include "core/util/coding.h"
#include "datatypes/data_elements.h"

namespace capstan::cp {
namespace {

// A key that disappears without a tombstone of its own gets one under this name.
std::string deletion_mark(ByteView key) { return generation_name(key) + 'd'; }

// As in Redis, WATCH sees only the creation of a stream, its entries and its deletion.
Revision watched_revision(const Table& table, ByteView row, Revision current) {
  const ByteView collection = collection_prefix(row);
  const bool is_metadata = collection.back() == static_cast<char>(DataType::kStream) &&
                           !row.substr(collection.size()).starts_with('e');
  return is_metadata && tally_of(table, collection) > 0 ? revision_of(table, collection) : current;
}

}  // namespace

Revision MvccData::last_change(const std::string& key) const {
  Revision last;
  for (const std::string& row : {key, expiry_name(key), generation_name(key), deletion_mark(key)}) {
    last = std::max(last, mvcc_.last_change(row));
  }
  const std::uint64_t generation = data::generation_of(*this, key);
  for (const DataType type : kDataTypes) {
    last = std::max(last, revision_of(table(), collection_name(key, type, generation)));
  }
  return last;
}

std::optional<std::string> MvccData::get(const std::string& name) const {
  std::optional<KeyValue> kv = mvcc_.get(name);
  return kv ? std::optional(std::move(kv->value)) : std::nullopt;
}

bool MvccData::has(const std::string& name) const {
  return mvcc_.table().get(Space::kNow, name).has_value();
}

void MvccData::scan(const std::string& from, const std::string& to, const Visitor& visit) const {
  mvcc_.each(KeyBounds::between(from, to), Mvcc::Values::kRead,
             [&](const KeyValue& kv) { return visit(kv.key, kv.value); });
}

void MvccData::names(const std::string& from, const std::string& to,
                     const NameVisitor& visit) const {
  mvcc_.each(KeyBounds::between(from, to), Mvcc::Values::kLeftOut,
             [&](const KeyValue& kv) { return visit(kv.key); });
}

void MvccData::add(const std::string& name, std::int64_t by) {
  write(name, sum_text(get(name).value_or("0"), by), How::kAdded);
}

void MvccData::keep(const std::string& name) {
  if (!has(name)) put(name, "");
}

void MvccData::retired(const std::string& key, bool expired) {
  mvcc_.events().changed(table(), key, true, expired ? How::kEnded : How::kDropped);
}

std::string MvccData::unique_name() const {
  std::string name;
  put_u64_be(name, mvcc_.revision().value);
  return name;
}

std::optional<std::int64_t> MvccData::moment(const std::string& key) const {
  const std::optional<std::string> text = get(expiry_name(key));
  return text ? std::optional(std::stoll(*text)) : std::nullopt;
}

void MvccData::set_moment(const std::string& key, std::int64_t moment) {
  if (moment >= kNever) {
    erase(expiry_name(key));
  } else {
    put(expiry_name(key), std::to_string(moment));
  }
  mvcc_.events().given_moment(key, moment >= kNever);
}

void MvccData::write(const std::string& name, const std::string& value, How how) {
  derive(name, value, how);
  PutView put;
  put.key = name;
  put.value = value;
  mvcc_.put(put);
}

void MvccData::remove(const std::string& name, How how) {
  derive(name, std::nullopt, how);
  DeleteRangeRequest erase;
  erase.range.key = name;
  if (mvcc_.erase(erase).deleted == 0 || legacy_ || how == How::kReclaimed) return;
  if (!is_element(name)) {
    // A string that this command also created leaves no tombstone.
    if (mvcc_.last_change(name) <= mvcc_.facts().revision) mvcc_.mark_deleted(deletion_mark(name));
  } else if (const ByteView collection = collection_prefix(name);
             tally_of(table(), collection) == 0 && is_client_collection(collection)) {
    mvcc_.mark_deleted(deletion_mark(collection_of(name).key));
  }
}

void MvccData::derive(const std::string& name, const std::optional<std::string>& value, How how) {
  KeyEvents& events = mvcc_.events();
  if (!is_element(name)) return events.changed(table(), name, events.wanted() && has(name), how);
  std::optional<std::string> was;
  if (has_order(name)) {
    was = get(name);
  } else if (has(name)) {
    was.emplace();
  }
  element_changed(mvcc_.table(), name, was, value,
                  watched_revision(table(), name, next(mvcc_.facts().revision)));
  if (is_expiry(name)) mvcc_.moments().changed(value);
  events.changed(table(), name, was.has_value(), how);
}

}  // namespace capstan::cp
