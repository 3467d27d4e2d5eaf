// The layout of deltas, sync chunks and the parts that all AP formats share (notation:
// core/util/coding.h).
//
// A cell is the CRDT state of one key. Keys fall into 256 buckets by the top byte of their XXH3-64.
// During a sync, a bucket's version vector can be ahead of the node's. The trimmed vector covers
// writes that have left the change index. The GC horizon is the u64 hybrid logical clock (HLC)
// timestamp of the newest collected tombstone. A restarted actor is unsynced until it has learned
// its peers' horizons. Every restart retires the node's actor. Messages refer to a shared list of
// retired actors by ID to stay small.
//
//   actor    = u64 node ID (not 0), v incarnation (0 for a keyspace's initial snapshot)
//   dot      = actor, v sequence (not 0)
//   vector   = list(dot), sorted by actor, without duplicates
//   ahead    = list(u8 first bucket, v bucket count, vector)
//   counter  = list(actor, v first sequence, v last - first, s total,
//              v last - reset sequence + 1 (0 if never reset), [if reset: s total at the reset])
//              or, from cluster version 2 and only if the first form cannot hold it:
//              v 0, list(actor, v first sequence, v last - first,
//              u8 kind (0 integer, 1 float, 2 score),
//              decimal total, v last - reset sequence + 1, [if reset: decimal total at the reset])
//   decimal  = b exact number in up to 8,192 characters: [-]digits[.digits],
//              without redundant zeros
//   siblings = list(dot, u8 live, [if live: b value])
//   time     = s HLC milliseconds minus the previous item's (or minus 0),
//              v logical counter (< 65,536)
//
// Counters and siblings are sorted by their first field, and are never empty. Keys have 1 to 65,536
// bytes and values at most 1.5 MiB. Timestamps are below 2^62 and sequence numbers below 2^56. A
// message that breaks these rules is dropped.
//
//   delta     = u8 format (2 to 5), first dot, vector dependencies, [format 3 or 5: u64 ID of a
//               retired-actor list with more dependencies], ahead, [format 4 or 5: key context],
//               list(update)
//   update    = u8 flags (1 delete, 2 counter, 4 register unchanged, 8 sibling, 16 expired,
//               32 discards lost additions), time, b key, [unless flag 1 or 4: b value],
//               [flag 2: counter], [flag 32: dot of the removal that won]
//               or: u8 flags (64, 16 expired), time, b key, b key state (ap/wire/key_codec.cc)
//   chunk     = u8 format 2, u64 session, u32 run, v number, v first bucket, v end bucket,
//               u8 flags (1 unfinished, 2 last, 4 full, 8 compared, 16 deleted keys, 32 keys),
//               b buckets sent whole,
//               [flag 8: sorted list(u64 XXH3-64 of a divergent key)], vector, ahead,
//               vector trimmed, [flag 2: horizon], [flag 16: deleted keys (deleted_keys.cc)],
//               list(actor), list(item), [flag 32: key context, list(b key,
//               b key state)]
//   item      = [v 2A + more, counter], [v 2(A + 1) + more, siblings], then register or only b key
//   register  = v 2 * actor index + tombstone, s sequence minus that actor's previous one, time,
//               b key, [unless tombstone: b value]
//
// The updates of a delta have consecutive dots. Valid flags are 0 to 3, 6, 8 and 9, plus 16 if flag
// 1 or 4 is set. Cluster version 2 adds 38, and version 4 adds 24, which is a mark
// (ap/replica/expiry_mark.cc). A heartbeat omits live members at incarnation 0. In a
// chunk, an empty vector repeats the previous chunk's, `A` is the number of actors, and `more` is 1
// if another CRDT part follows.
//
// packed_bodies.cc declares the other messages. Kinds 17 and 18 need cluster version 3, and a
// heartbeat's login flags need version 2. A no-change heartbeat holds the XXH3-64 of the last
// heartbeat with its wall time zeroed. Kinds 19 and 20 and a heartbeat's conflict summary need
// version 4. A heartbeat's zone and the states of keys need version 5.
#include "ap/wire/packed.h"

#include <algorithm>
#include <map>
#include <utility>

#include "ap/wire/field_buffer.h"
#include "ap/wire/key_codec.h"
#include "ap/wire/packed_parts.h"
#include "core/util/check.h"
#include "core/util/limits.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kActorsMax = 65'536;  // each start that writes adds one
constexpr std::uint8_t kNamingFormat = 3;   // of a delta that names past lives

constexpr std::uint8_t kKeyFormats = 2;  // is added to the format of a delta with key states
constexpr unsigned kKeyUpdate = 64, kSliceHasKeys = 32;

std::shared_ptr<const KeyState> read_key_state(Reader& in, const KeyContext& context) {
  KeyReader body(in.bytes(), context);
  auto state = std::make_shared<KeyState>();
  body.state(*state);
  SlicedTask::count_work(state->cells.size());
  if (!body.done() || state->head.writers().empty()) in.reject();
  return state;
}

void put_key_items(std::string& out, const std::vector<CellState>& cells, std::size_t count) {
  KeyContext context;
  ByteBuffer head, items;
  for (const CellState& cell : cells) {
    if (!cell.state) continue;
    items.field(cell.key);
    items.field_of([&] { KeyWriter(items, context).state(*cell.state); });
  }
  context.write(head);
  head.number(count);
  out.append(head.bytes()).append(items.bytes());
}

void read_key_items(Reader& in, std::vector<CellState>& cells) {
  const KeyContext context = KeyContext::read(in);
  const std::uint64_t count = in.varint();
  if (count == 0 || !in.plausible(count, 6)) in.reject();
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    SlicedTask::count_work();
    CellState& cell = cells.emplace_back();
    cell.key = read_key(in);
    cell.state = read_key_state(in, context);
    for (const auto& [element, one] : cell.state->cells) {
      cell.stamp = std::max(cell.stamp, one.reg.tag.stamp);
    }
  }
}

// Milliseconds as a difference, the counter as it is: neighbours are written close in time.
class StampCoder {
 public:
  void put(std::string& out, Stamp stamp) {
    const auto ms = static_cast<std::int64_t>(stamp.value >> 16);
    put_varint(out, zigzag(ms - last_ms_));
    put_varint(out, stamp.value & 0xffff);
    last_ms_ = ms;
  }
  Stamp read(Reader& in) {
    const auto difference = static_cast<std::uint64_t>(unzigzag(in.varint()));
    const std::uint64_t ms = static_cast<std::uint64_t>(last_ms_) + difference;
    const std::uint64_t counter = in.varint();
    if (counter > 0xffff || ms >= (kStampMax >> 16)) {
      in.reject();
      return {};
    }
    last_ms_ = static_cast<std::int64_t>(ms);
    return {(ms << 16) | counter};
  }

 private:
  std::int64_t last_ms_ = 0;
};

// The value of a tombstone has no bytes at all, not even a length.
std::string read_value(Reader& in, bool deletes) {
  if (deletes) return {};
  const ByteView value = in.bytes();
  // The value may come from CP mode, and a mark (ap/replica/expiry_mark.h) may enclose it.
  constexpr std::size_t kMarkBytesMax = std::size_t{1} << 20;
  if (value.size() > kInputLimitsMax.request_bytes + kMarkBytesMax) in.reject();
  return std::string(value);
}

// `before` are the fields that precede the slot.
void put_narrow_slot(std::string& out, const CounterSlot& slot, auto... before) {
  const FieldBuffer fields(before..., Fixed64{slot.actor.node.value}, slot.actor.incarnation,
                           slot.begun.value, slot.last.value - slot.begun.value,
                           zigzag(slot.total.narrow().value_or(0)),
                           slot.seen ? slot.last.value - slot.seen.value + 1 : 0);
  out.append(fields.bytes());
  if (slot.seen) put_varint(out, zigzag(slot.taken.narrow().value_or(0)));
}

// The format of cluster version 2.
void put_wide_slot(std::string& out, const CounterSlot& slot) {
  put_actor(out, slot.actor);
  put_varint(out, slot.begun.value);
  put_varint(out, slot.last.value - slot.begun.value);
  put_u8(out, std::to_underlying(slot.kind));
  put_bytes(out, slot.total.text());
  put_varint(out, slot.seen ? slot.last.value - slot.seen.value + 1 : 0);
  if (slot.seen) put_bytes(out, slot.taken.text());
}

Amount read_amount(Reader& in, bool wide) {
  constexpr std::size_t kAmountBytesMax = 8192;  // the largest long double has 4,933 digits
  if (!wide) return unzigzag(in.varint());
  const ByteView text = in.bytes();
  std::optional<Amount> amount = Amount::parse(text);
  if (!amount || text.size() > kAmountBytesMax) in.reject();
  return std::move(amount).value_or(Amount());
}

}  // namespace

void put_actor(std::string& out, const Actor& actor) {
  put_u64(out, actor.node.value);
  put_varint(out, actor.incarnation);
}

Actor read_actor(Reader& in) {
  Actor actor;
  actor.node.value = in.u64();
  const std::uint64_t incarnation = in.varint();
  actor.incarnation = static_cast<Incarnation>(incarnation);
  if (!actor.node || incarnation != actor.incarnation) in.reject();
  return actor;
}

void put_dot(std::string& out, const Dot& dot) {
  put_actor(out, dot.actor);
  put_varint(out, dot.sequence.value);
}

Dot read_dot(Reader& in) {
  Dot dot;
  dot.actor = read_actor(in);
  dot.sequence = read_sequence(in);
  return dot;
}

void put_vector(std::string& out, const VersionVector& vector) {
  put_varint(out, vector.entries().size());
  for (const auto& [actor, sequence] : vector.entries()) put_dot(out, {actor, sequence});
}

VersionVector read_vector(Reader& in) {
  VersionVector vector;
  const std::uint64_t count = in.varint();
  if (count > kActorsMax || !in.plausible(count, 10)) in.reject();
  Actor last;
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    const Dot dot = read_dot(in);
    if (i > 0 && !(last < dot.actor)) in.reject();
    last = dot.actor;
    if (in.ok()) vector.raise(dot.actor, dot.sequence);
  }
  return vector;
}

// Runs of neighbouring buckets with equal vectors, as a session leaves them.
void put_ahead(std::string& out, const AheadVectors& ahead) {
  std::string runs;
  std::uint64_t count = 0;
  for (std::size_t i = 0; i < ahead.size();) {
    std::size_t end = i + 1;
    while (end < ahead.size() && ahead[end].first == ahead[end - 1].first + 1 &&
           ahead[end].second == ahead[i].second) {
      ++end;
    }
    put_u8(runs, ahead[i].first);
    put_varint(runs, end - i);
    put_vector(runs, ahead[i].second);
    ++count;
    i = end;
  }
  put_varint(out, count);
  out.append(runs);
}

AheadVectors read_ahead(Reader& in) {
  AheadVectors ahead;
  const std::uint64_t runs = in.varint();
  if (runs > kBuckets) in.reject();
  std::size_t next = 0;
  for (std::uint64_t i = 0; i < runs && in.ok(); ++i) {
    const std::size_t first = in.u8();
    const std::uint64_t length = in.varint();
    const VersionVector vector = read_vector(in);
    if (first < next || length == 0 || length > kBuckets - first) in.reject();
    if (!in.ok()) break;
    for (std::size_t b = first; b < first + length; ++b) {
      ahead.emplace_back(static_cast<Bucket>(b), vector);
    }
    next = first + length;
  }
  return ahead;
}

void put_counter(std::string& out, const Counter& counter) {
  const bool wide = !counter.is_narrow();
  if (!wide && counter.slots().size() == 1) return put_narrow_slot(out, counter.slots()[0], 1U);
  if (wide) put_varint(out, 0);  // no counter is empty
  put_varint(out, counter.slots().size());
  for (const CounterSlot& slot : counter.slots()) {
    wide ? put_wide_slot(out, slot) : put_narrow_slot(out, slot);
  }
}

Counter read_counter(Reader& in) {
  Counter counter;
  std::uint64_t count = in.varint();
  const bool wide = count == 0;
  if (wide) count = in.varint();
  if (count == 0 || count > kActorsMax || !in.plausible(count, 13)) in.reject();
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    CounterSlot slot;
    slot.actor = read_actor(in);
    slot.begun = read_sequence(in);
    const std::uint64_t more = in.varint();
    if (more > kSequenceMax) in.reject();
    slot.last = {slot.begun.value + more};
    if (wide) slot.kind = static_cast<CounterKind>(in.u8());
    if (slot.kind > CounterKind::kScore) in.reject();
    slot.total = read_amount(in, wide);
    const std::uint64_t since = in.varint();  // the reset, and one
    if (since > more + 1) in.reject();
    if (since > 0) {
      slot.seen = {slot.last.value + 1 - since};
      slot.taken = read_amount(in, wide);
    }
    if (i > 0 && !(counter.slots().back().actor < slot.actor)) in.reject();
    if (in.ok()) counter.take(slot);
  }
  if (wide && counter.is_narrow()) in.reject();
  return counter;
}

void put_siblings(std::string& out, const Siblings& siblings) {
  put_varint(out, siblings.all().size());
  for (const Sibling& one : siblings.all()) {
    put_dot(out, one.dot);
    put_u8(out, one.value ? 1 : 0);
    if (one.value) put_bytes(out, *one.value);
  }
}

Siblings read_siblings(Reader& in) {
  Siblings siblings;
  const std::uint64_t count = in.varint();
  if (count == 0 || count > kActorsMax || !in.plausible(count, 11)) in.reject();
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    Sibling one;
    one.dot = read_dot(in);
    if (read_flag(in)) one.value = read_value(in, false);
    if (i > 0 && !(siblings.all().back().dot < one.dot)) in.reject();
    if (in.ok()) siblings.take(std::move(one));
  }
  return siblings;
}

// The timestamp has the format of StampCoder.
void DeltaPacker::add_head(unsigned flags, Stamp stamp, ByteView key) {
  const auto ms = static_cast<std::int64_t>(stamp.value >> 16);
  const FieldBuffer head(flags, zigzag(ms - std::exchange(last_ms_, ms)), stamp.value & 0xffff,
                         key.size());
  updates_.append(head.bytes()).append(key);
}

std::size_t DeltaPacker::add(ByteView key, const KeyChanges& changes, Stamp stamp, bool ends) {
  KeyWriter(state_, context_).state(changes);
  return add_state(key, stamp, ends);
}

std::size_t DeltaPacker::add_state(ByteView key, Stamp stamp, bool ends) {
  constexpr std::size_t kKeptBytesMax = std::size_t{64} << 10;
  const std::size_t before = updates_.size();
  add_head(kKeyUpdate | (ends ? 16U : 0), stamp, key);
  put_bytes(updates_, state_.bytes());
  if (state_.size() > kKeptBytesMax) state_ = ByteBuffer();
  state_.clear();
  ++count_;
  return updates_.size() - before;
}

void DeltaPacker::add(const Update& u, ByteView key, ByteView value) {
  if (u.state) {
    KeyWriter(state_, context_).state(*u.state);
    add_state(key, u.stamp, u.ends);
    return;
  }
  const unsigned flags = (u.deletes ? 1U : 0) | (u.counter.empty() ? 0 : 2U) | (u.counts ? 4U : 0) |
                         (u.beside ? 8U : 0) | (u.ends ? 16U : 0) | (u.lost_to ? 32U : 0);
  add_head(flags, u.stamp, key);
  if (!u.deletes && !u.counts) put_bytes(updates_, value);
  if (!u.counter.empty()) put_counter(updates_, u.counter);
  if (u.lost_to) put_dot(updates_, u.lost_to);
  ++count_;
}

std::string DeltaPacker::finish(const Delta& delta) {
  constexpr std::size_t kHeadBytes = 128, kKeptBytesMax = std::size_t{256} << 10;
  CAPSTAN_ASSERT(count_ == delta.last.value - delta.first.value + 1);
  std::string out;
  out.reserve(kHeadBytes);
  const bool has_keys = !context_.actors.empty();
  const int format = delta.past_lives == 0 ? kMessageFormat : kNamingFormat;
  put_u8(out, static_cast<std::uint8_t>(format + (has_keys ? kKeyFormats : 0)));
  put_dot(out, {delta.origin, delta.first});
  put_vector(out, delta.deps);
  if (delta.past_lives != 0) put_u64(out, delta.past_lives);
  put_ahead(out, delta.ahead);
  if (has_keys) std::exchange(context_, {}).write(state_);
  out.append(state_.bytes());
  state_.clear();
  put_varint(out, std::exchange(count_, 0));
  out.append(updates_);
  last_ms_ = 0;
  updates_.clear();
  if (updates_.capacity() > kKeptBytesMax) updates_.shrink_to_fit();
  return out;
}

std::string pack_delta(const Delta& delta) {
  DeltaPacker packer;
  for (const Update& update : delta.updates) packer.add(update, update.key, update.value);
  return packer.finish(delta);
}

Result<Delta> unpack_delta(SharedBytes bytes) {
  Reader in(*bytes);
  Delta delta;
  int format = in.u8();
  const bool has_keys = format > kNamingFormat;
  if (has_keys) format -= kKeyFormats;
  if (format != kMessageFormat && format != kNamingFormat) in.reject();
  const Dot first = read_dot(in);
  delta.origin = first.actor;
  delta.first = first.sequence;
  delta.deps = read_vector(in);
  if (format == kNamingFormat) {
    delta.past_lives = in.u64();
    if (delta.past_lives == 0) in.reject();
  }
  delta.ahead = read_ahead(in);
  const KeyContext context = has_keys ? KeyContext::read(in) : KeyContext();
  const std::uint64_t count = in.varint();
  if (count == 0 || !in.plausible(count, 5)) in.reject();
  StampCoder stamps;
  constexpr std::uint64_t kReservedMax = 1 << 17;  // more than a batch has
  if (in.ok()) delta.updates.reserve(std::min(count, kReservedMax));
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    SlicedTask::count_work();
    Update u;
    u.sequence = {delta.first.value + i};
    std::uint8_t flags = in.u8();
    u.ends = (flags & 16) != 0;
    flags = static_cast<std::uint8_t>(flags & ~16);
    if (flags == kKeyUpdate) {
      u.stamp = stamps.read(in);
      u.key = read_key(in);
      u.state = read_key_state(in, context);
      if (u.state->is_whole || u.state->part ||
          u.state->head.writer(delta.origin).last < u.sequence) {
        in.reject();
      }
      delta.updates.push_back(std::move(u));
      continue;
    }
    u.deletes = (flags & 1) != 0;
    u.counts = (flags & 4) != 0;
    u.beside = (flags & 8) != 0;
    // What leaves the register alone must have something else to say.
    if (flags > 3 && flags != 6 && flags != 8 && flags != 9 && flags != 38) in.reject();
    if (u.ends && !u.deletes && !u.counts && !u.beside) in.reject();
    u.stamp = stamps.read(in);
    u.key = read_key(in);
    u.value = read_value(in, u.deletes || u.counts);
    if ((flags & 2) != 0) u.counter = read_counter(in);
    if ((flags & 32) != 0) u.lost_to = read_dot(in);
    delta.updates.push_back(std::move(u));
  }
  // Its own dots below `first` are implied; claiming more of them would be nonsense.
  if (delta.deps.of(delta.origin) >= delta.first) in.reject();
  delta.last = {delta.first.value + (count > 0 ? count - 1 : 0)};
  delta.packed = std::move(bytes);
  return finished(in, std::move(delta), "malformed AP delta");
}

std::string pack_slice(const SyncSlice& slice) {
  std::map<Actor, std::uint64_t> actors;
  std::size_t bytes = 256, keys = 0;
  for (const CellState& c : slice.cells) {
    keys += c.state ? 1 : 0;
    if (c.dot) actors.emplace(c.dot.actor, 0);
    bytes += c.key.size() + c.value.size() + 16;
  }
  std::string out;
  out.reserve(bytes);
  put_u8(out, kMessageFormat);
  put_u64(out, slice.session);
  put_u32(out, slice.run);
  put_varint(out, slice.number);
  put_varint(out, slice.first_bucket);
  put_varint(out, slice.end_bucket);
  put_u8(out, static_cast<std::uint8_t>((slice.unfinished ? 1 : 0) | (slice.last ? 2 : 0) |
                                        (slice.full ? 4 : 0) | (slice.compared ? 8 : 0) |
                                        (slice.deleted ? 16 : 0) | (keys > 0 ? kSliceHasKeys : 0)));
  put_bytes(out, std::string(slice.whole_buckets.begin(), slice.whole_buckets.end()));
  if (slice.compared) {
    put_varint(out, slice.differing.size());
    for (const std::uint64_t hash : slice.differing) put_u64(out, hash);
  }
  put_vector(out, slice.vector);
  put_ahead(out, slice.ahead);
  put_vector(out, slice.trimmed);
  if (slice.last) put_u64(out, slice.forgotten.value);
  if (slice.deleted) slice.deleted->put(out);
  put_varint(out, actors.size());
  std::uint64_t number = 0;
  for (auto& [actor, index] : actors) {
    put_actor(out, actor);
    index = number++;
  }
  put_varint(out, slice.cells.size() - keys);
  StampCoder stamps;
  std::vector<std::uint64_t> last(actors.size(), 0);
  for (const CellState& c : slice.cells) {
    if (c.state) continue;
    // A number beyond the actors: another part than the register, and whether more follows.
    const bool has_siblings = !c.siblings.empty();
    if (!c.counter.empty()) {
      put_varint(out, actors.size() << 1 | (has_siblings || c.dot ? 1 : 0));
      put_counter(out, c.counter);
    }
    if (has_siblings) {
      put_varint(out, (actors.size() + 1) << 1 | (c.dot ? 1 : 0));
      put_siblings(out, c.siblings);
    }
    if (!c.dot) {
      put_bytes(out, c.key);
      continue;
    }
    const std::uint64_t index = actors[c.dot.actor];
    put_varint(out, index << 1 | (c.deletes ? 1 : 0));
    put_varint(out, zigzag(static_cast<std::int64_t>(c.dot.sequence.value - last[index])));
    last[index] = c.dot.sequence.value;
    stamps.put(out, c.stamp);
    put_bytes(out, c.key);
    if (!c.deletes) put_bytes(out, c.value);
  }
  if (keys > 0) put_key_items(out, slice.cells, keys);
  return out;
}

Result<SyncSlice> unpack_slice(SharedBytes bytes) {
  Reader in(*bytes);
  SyncSlice slice;
  expect_format(in);
  slice.session = in.u64();
  slice.run = in.u32();
  const std::uint64_t number = in.varint();
  slice.number = static_cast<std::uint32_t>(number);
  if (number != slice.number) in.reject();
  const std::uint64_t first = in.varint();
  const std::uint64_t end = in.varint();
  if (first > end || end > kBuckets) in.reject();
  slice.first_bucket = static_cast<std::uint16_t>(first);
  slice.end_bucket = static_cast<std::uint16_t>(end);
  const std::uint8_t flags = in.u8();
  if (flags > 63) in.reject();
  slice.unfinished = (flags & 1) != 0;
  slice.last = (flags & 2) != 0;
  slice.full = (flags & 4) != 0;
  slice.compared = (flags & 8) != 0;
  if (slice.unfinished && slice.last) in.reject();
  if (slice.last && end != kBuckets) in.reject();
  const ByteView whole = in.bytes();
  if (whole.size() > kBuckets) in.reject();
  if (in.ok()) slice.whole_buckets.assign(whole.begin(), whole.end());
  if (slice.compared) {
    const std::uint64_t differing = in.varint();
    if (!in.plausible(differing, 8)) in.reject();
    for (std::uint64_t i = 0; i < differing && in.ok(); ++i) slice.differing.push_back(in.u64());
    if (!std::ranges::is_sorted(slice.differing)) in.reject();
  }
  slice.vector = read_vector(in);
  slice.ahead = read_ahead(in);
  slice.trimmed = read_vector(in);
  if (slice.last) slice.forgotten = read_stamp(in);
  if ((flags & 16) != 0) slice.deleted = std::make_shared<DeletedKeys>(DeletedKeys::read(in));
  if (slice.deleted && !(slice.last && slice.full)) in.reject();
  const std::uint64_t actor_count = in.varint();
  if (actor_count > kActorsMax || !in.plausible(actor_count, 9)) in.reject();
  std::vector<Actor> actors;
  for (std::uint64_t i = 0; i < actor_count && in.ok(); ++i) actors.push_back(read_actor(in));
  const std::uint64_t count = in.varint();
  if (!in.plausible(count, 6)) in.reject();
  StampCoder stamps;
  std::vector<std::uint64_t> last(actors.size(), 0);
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    SlicedTask::count_work();
    CellState c;
    std::uint64_t who = in.varint();
    bool more = true;
    const auto part = [&](std::size_t number) {
      if (!more || who >> 1 != actors.size() + number) return false;
      more = (who & 1) != 0;
      return true;
    };
    if (part(0)) {
      c.counter = read_counter(in);
      if (more) who = in.varint();
    }
    if (part(1)) {
      c.siblings = read_siblings(in);
      if (more) who = in.varint();
    }
    if (!more) {
      c.key = read_key(in);
      slice.cells.push_back(std::move(c));
      continue;
    }
    c.deletes = (who & 1) != 0;
    if ((who >> 1) >= actors.size()) {
      in.reject();
      break;
    }
    std::uint64_t& sequence = last[who >> 1];
    sequence += static_cast<std::uint64_t>(unzigzag(in.varint()));
    if (sequence == 0 || sequence > kSequenceMax) in.reject();
    c.dot = {actors[who >> 1], {sequence}};
    c.stamp = stamps.read(in);
    c.key = read_key(in);
    c.value = read_value(in, c.deletes);
    slice.cells.push_back(std::move(c));
  }
  if ((flags & kSliceHasKeys) != 0) read_key_items(in, slice.cells);
  slice.packed = std::move(bytes);
  return finished(in, std::move(slice), "malformed AP sync chunk");
}

}  // namespace capstan::ap
