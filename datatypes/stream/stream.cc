// The layout of a stream (notation: core/util/coding.h).
//
// A stream is a collection of type `x`. An ID is be64 milliseconds and be64 sequence. The elements
// have these names and values:
//
//   "m"                               last ID, highest deleted ID, v length, v entries added
//   "e", ID                           b field and b value, repeated
//   "g", group                        last delivered ID, v entries read (2^64 - 1 if unknown),
//                                     v pending entries
//   "h", b group, "c", consumer       v time seen, v pending entries
//   "h", b group, "p", ID             b consumer, v delivery time, v deliveries
//   "h", b group, "q", b consumer, ID
//                                     Empty
#include "datatypes/stream/stream.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/concat.h"

namespace capstan::stream {

Stream::Stream(DataStore& store, const std::string& key)
    : store_(store), rows_(store, key, DataType::kStream) {
  const std::optional<std::string> stored = store_.get(row("m"));
  if (!stored) return;
  exists_ = true;
  Reader in(*stored);
  state_ = {Id::read(in), Id::read(in), static_cast<std::int64_t>(in.varint()),
            static_cast<std::int64_t>(in.varint())};
  CAPSTAN_ASSERT(in.done());
}

void Stream::save(const State& state, std::string_view event) {
  CAPSTAN_ASSERT(state.length >= 0 && state.length <= state.added);
  state_ = state;
  exists_ = true;
  std::string value = state.last.bytes() + state.max_deleted.bytes();
  put_varint(value, static_cast<std::uint64_t>(state.length));
  put_varint(value, static_cast<std::uint64_t>(state.added));
  const data::EventScope scope(store_, event);
  store_.put(row("m"), std::move(value));
}

void Stream::append(Id id, std::span<const std::string> fields) {
  CAPSTAN_ASSERT(id > state_.last);
  std::string value;
  for (const std::string& field : fields) put_bytes(value, field);
  const std::int64_t added = std::min(state_.added, INT64_MAX - 1) + 1;
  save({id, state_.max_deleted, state_.length + 1, added}, "xadd");
  store_.put(entry_row(id), std::move(value));
}

std::size_t Stream::erase(std::span<const Id> ids, bool trims) {
  State after = state_;
  for (const Id id : ids) {
    if (!contains(id)) continue;
    store_.erase(entry_row(id));
    --after.length;
    if (!trims) after.max_deleted = std::max(after.max_deleted, id);
  }
  const auto erased = static_cast<std::size_t>(state_.length - after.length);
  if (erased > 0) save(after, trims ? "xtrim" : "xdel");
  return erased;
}

// Streams exist only in CP mode, where this index has the name of every live element.
std::vector<Id> Stream::ids_under(const std::string& prefix, Range range, std::size_t limit,
                                  bool backwards) const {
  std::vector<Id> found;
  if (limit == 0 || range.first > range.last) return found;
  store_.scan_index(Space::kNow, concat(prefix, range.first.bytes()),
                    concat(prefix, range.last.bytes(), ByteView("\0", 1)), backwards,
                    [&](ByteView name, ByteView) {
                      Reader in(name.substr(prefix.size()));
                      found.push_back(Id::read(in));
                      store_.charge_memory(kRowCost);
                      return found.size() < limit;
                    });
  return found;
}

Id Stream::first() const { return state_.length == 0 ? kMinId : ids({}, 1).at(0); }

DataResult Stream::entry(Id id) const {
  List out(2);
  out[0].value = id.text();
  out[1] = null_array();
  if (const std::optional<std::string> stored = store_.get(entry_row(id))) {
    List& fields = out[1].value.emplace<List>();
    fields.reserve(2);
    for (Reader in(*stored); in.left() > 0;) {
      fields.emplace_back().value.emplace<std::string>(in.bytes());
    }
    store_.charge_memory(fields.size() * kElementCost);
  }
  return {std::move(out)};
}

List Stream::entries(std::span<const Id> ids) const {
  List out;
  out.reserve(ids.size());
  for (const Id id : ids) out.push_back(entry(id));
  return out;
}

bool Stream::has_gap_from(Id id) const {
  const Id deleted = state_.max_deleted;
  return state_.length > 0 && deleted != kMinId && id <= deleted && first() <= deleted;
}

std::optional<std::int64_t> Stream::position_of(Id id) const {
  if (state_.added == 0) return 0;
  if (id > state_.last) return std::nullopt;
  if (id == state_.last || state_.length == 0) return state_.added;
  const Id oldest = first();
  if (id > oldest || state_.max_deleted >= oldest) return std::nullopt;
  return state_.added - state_.length + (id == oldest ? 1 : 0);
}

std::int64_t Stream::now() const {
  return store_.context().now() + store_.context().unix_offset().value_or(0);
}

}  // namespace capstan::stream
