#include "cp/state/mvcc_data.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "cp/state/keyspace_usage.h"
#include "cp/state/live_rows.h"
#include "cp/state/pages/collections.h"
#include "cp/state/recent_removals.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_size.h"
#include "datatypes/key_removal.h"

namespace capstan::cp {
namespace {

// A key that disappears without a tombstone of its own gets one under this name.
std::string deletion_mark(ByteView key) { return generation_name(key) + 'd'; }

// As in Redis, WATCH sees only the creation of a stream, its entries and its deletion.
Revision watched_revision(const Collections& all, ByteView row, Revision current) {
  const ByteView collection = collection_prefix(row);
  const bool is_metadata = collection.back() == static_cast<char>(DataType::kStream) &&
                           !row.substr(collection.size()).starts_with('e');
  return is_metadata && all.size_of(collection) > 0 ? all.revision_of(collection) : current;
}

}  // namespace

// The charges of a command depend on the index, so all members start to use it at one log entry.
MvccData::MvccData(Mvcc& mvcc, const Leases& leases, bool has_limits, bool version_4,
                   bool version_5)
    : mvcc_(mvcc),
      lease_time_(leases.facts().time),
      legacy_(!has_limits && !mvcc.clock().absolute()),
      version_4_(version_4),
      version_5_(version_5) {
  if (mvcc.uses_pages()) collection_index = &mvcc.collections();
}

Revision MvccData::last_change(const std::string& key) const {
  Revision last;
  for (const std::string& row : {key, expiry_name(key), generation_name(key), deletion_mark(key)}) {
    last = std::max(last, mvcc_.last_change(row));
  }
  const std::uint64_t generation = data::generation_of(*this, key);
  for (const DataType type : kDataTypes) {
    last = std::max(last, mvcc_.collections().revision_of(collection_name(key, type, generation)));
  }
  // A key that exists was created after its last removal.
  if (has(key) || data::has_collection(*this, key)) return last;
  const RedisHistory& history = mvcc_.redis_history();
  return std::max({last, last_removal(table(), key),
                   history.begins(KeyBounds(KeyRange{key, {}}), history.released())});
}

std::optional<std::string> MvccData::get(const std::string& name) const {
  return mvcc_.live().value(name);
}

bool MvccData::has(const std::string& name) const { return mvcc_.live().has(name); }

bool MvccData::lacks_generation(const std::string& /*key*/) const {
  return !mvcc_.collections().may_have_generations();
}

void MvccData::scan(const std::string& from, const std::string& to, const Visitor& visit) const {
  mvcc_.live().scan(from, to, visit);
}

void MvccData::names(const std::string& from, const std::string& to,
                     const NameVisitor& visit) const {
  mvcc_.live().names(from, to, false, visit);
}

void MvccData::scan_index(Space space, ByteView from, ByteView to, bool backwards,
                          const Visitor& visit) const {
  if (!mvcc_.uses_pages()) return EngineStore::scan_index(space, from, to, backwards, visit);
  const auto visit_name = [&](ByteView name) { return visit(name, {}); };
  if (space == Space::kNow) return mvcc_.live().names(from, to, backwards, visit_name);
  CAPSTAN_ASSERT(space == Space::kTally && !backwards);
  mvcc_.collections().each(from, to, visit_name);
}

void MvccData::add(const std::string& name, std::int64_t by) {
  write(name, sum_text(get(name).value_or("0"), by), How::kAdded);
}

void MvccData::keep(const std::string& name) {
  if (!has(name)) put(name, "");
}

void MvccData::evict(const std::string& key) {
  const std::size_t events = mvcc_.events().size();
  if (data::remove_key(*this, key, data::RemovalCause::kExpiry)) ++mvcc_.removals().evicted;
  mvcc_.events().report_as_evicted(events);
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
  if (!text) return std::nullopt;
  const std::optional<std::int64_t> plain = data::integer(*text);
  return plain ? *plain : std::stoll(*text);
}

void MvccData::set_moment(const std::string& key, std::int64_t moment) {
  if (moment >= kNever) {
    erase(expiry_name(key));
  } else {
    put(expiry_name(key), std::to_string(moment));
  }
  mvcc_.events().given_moment(key, moment >= kNever);
}

void MvccData::write(const std::string& name, std::string value, How how) {
  if (is_element(name)) {
    set_element(name, std::move(value), how);
    return;
  }
  mvcc_.events().changed(table(), name, mvcc_.events().wanted() && has(name), how);
  mvcc_.put({.key = name, .value = value, .from_redis = true});
}

void MvccData::remove(const std::string& name, How how) {
  const bool is_watched = !legacy_ && how != How::kReclaimed;
  if (!is_element(name)) {
    mvcc_.events().changed(table(), name, mvcc_.events().wanted() && has(name), how);
    if (mvcc_.erase({.range = {name, ""}}, true).deleted == 0 || !is_watched) return;
    // A string that this command also created leaves no tombstone.
    if (mvcc_.last_change(name) <= mvcc_.facts().revision) {
      mvcc_.mark_deleted(deletion_mark(name), name);
    }
    return;
  }
  if (!set_element(name, std::nullopt, how) || !is_watched) return;
  const ByteView collection = collection_prefix(name);
  // Before the upgrade, expiry and generation rows leave their own tombstones.
  if (is_expiry(name)) {
    const ByteView key = ByteView(name).substr(collection.size());
    // For any other cause, the key's contents are removed as well.
    if (mvcc_.upgraded_at() && how == How::kErased && !is_element(key)) {
      note_removal(std::string(key));
    }
  } else if (collection.back() == static_cast<char>(DataType::kGeneration)) {
    if (mvcc_.upgraded_at()) note_removal(collection_of(name).key);
  } else if (mvcc_.collections().size_of(collection) == 0 && is_client_collection(collection)) {
    note_removal(collection_of(name).key);
  }
}

// A string has a history anyway. The merge of orphans needs every removal since its mode switch.
void MvccData::note_removal(const std::string& key) {
  if (!mvcc_.upgraded_at() || mvcc_.pinned_revision() || has(key)) {
    return mvcc_.mark_deleted(deletion_mark(key));
  }
  const std::uint64_t generation = data::generation_of(*this, key);
  data::TypeSizes sizes(*this, key, generation);
  for (const DataType type : kDataTypes) {
    if (sizes.of(type) == 0) continue;
    return mvcc_.collections().set_revision(collection_name(key, type, generation),
                                            mvcc_.revision());
  }
  record_removal(mvcc_.table(), key, mvcc_.revision());
}

bool MvccData::set_element(const std::string& name, const std::optional<std::string>& value,
                           How how) {
  Collections& all = mvcc_.collections();
  const Revision watched = watched_revision(all, name, next(mvcc_.facts().revision));
  if (KeyspaceUsage& usage = mvcc_.usage(); usage.is_wanted() && !is_expiry(name)) {
    const std::optional<std::string> bytes = mvcc_.live().find(name);
    const NowRow row = bytes ? parse_now(*bytes) : NowRow();
    usage.changed(name, usage.size_of(name, bytes ? &row : nullptr),
                  value ? row_size(name, value->size()) : 0);
  }
  bool existed = false;
  if (mvcc_.live().pages().holds(name)) {
    existed = mvcc_.set_paged_element(name, value, watched);
  } else {
    const std::optional<std::string> was = mvcc_.set_element(name, value, has_order(name));
    all.row_changed(name, was, value, watched);
    if (is_expiry(name)) mvcc_.moments().changed(value);
    existed = was.has_value();
  }
  if (mvcc_.events().wanted() && how != How::kReclaimed) {
    mvcc_.events().changed(name, existed, how, all.size_of(collection_prefix(name)));
  }
  return existed;
}

}  // namespace capstan::cp
