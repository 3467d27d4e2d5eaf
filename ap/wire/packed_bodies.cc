// Each kind of message as a whole; its large parts are in packed.cc.
#include "ap/wire/packed.h"

#include <algorithm>
#include <functional>

#include "ap/wire/packed_parts.h"
#include "core/api/zone.h"
#include "core/util/check.h"
#include "core/util/fields.h"
#include "core/util/limits.h"
#include "core/util/overloaded.h"

namespace capstan::ap {
namespace {

constexpr std::uint8_t kBeatFormat = 7;
constexpr std::uint64_t kLifeMax = UINT32_MAX / 2;

void fields(auto io, Like<Hash128> auto& hash) {
  io.u64(hash.low);
  io.u64(hash.high);
}

constexpr auto kAsView = [](auto io, auto& view) {
  io.u64(view.member);
  io.varint(view.life, kLifeMax);
  io.enumeration(view.liveness, Liveness::kUnreachable);
};

void fields(auto io, Like<Beat> auto& b) {
  io.constant(kBeatFormat);
  io.custom(b.actor, put_actor, read_actor);
  io.custom(b.vector, put_vector, read_vector);
  io.u64(b.ahead_hash);
  fields(io, b.digest);
  io.u64(b.clock, kStampMax - 1);
  io.u64(b.forgotten, kStampMax - 1);
  bool names_you = bool(b.you.node);
  io.flags(names_you);
  if (names_you) io.custom(b.you, put_actor, read_actor);
  int flags = b.exposed | b.keeps_back << 1 | b.names_more << 2 | static_cast<int>(b.login) << 3 |
              int{!b.zone.empty()} << 5 | b.excludes_you << 6;
  io.u8(flags, 127);
  io.assign(b.exposed, (flags & 1) != 0);
  io.assign(b.keeps_back, (flags & 2) != 0);
  io.assign(b.excludes_you, (flags & 64) != 0);
  io.assign(b.names_more, (flags & 4) != 0);
  io.assign(b.login, static_cast<Beat::Login>(flags >> 3 & 3));
  io.require(b.login <= Beat::Login::kRequired);
  io.u64(b.time, kStampMax - 1);
  io.u64(b.group);
  io.u64(b.past_lives);
  io.varint(b.life, kLifeMax);
  io.list(b.views, kAsView, kApMembersMax);
  if ((flags & 32) != 0) {
    io.bytes(b.zone);
    io.list(b.sources, kAsU64, kApMembersMax);
    io.require(is_zone_name(b.zone) && std::ranges::is_sorted(b.sources));
  }
  if (!io.has_tail(b.conflicts.total > 0)) return;
  io.varint(b.conflicts.total, kSequenceMax);
  io.u64(b.conflicts.digest);
  io.require(b.conflicts.total > 0);
}

void fields(auto io, Like<SyncRequest> auto& r) {
  io.constant(kMessageFormat);
  io.u64(r.session);
  io.custom(r.vector, put_vector, read_vector);
  io.custom(r.ahead, put_ahead, read_ahead);
  bool lists_keys = !r.whole_keys.empty();
  io.flags(r.full, r.small_keys_whole, r.all_keys_whole, lists_keys, r.stores_keys);
  if (lists_keys) io.list(r.whole_keys, [](auto stream, auto& hash) { stream.u64(hash); });
  io.require(std::ranges::is_sorted(r.whole_keys) && lists_keys == !r.whole_keys.empty());
  if (!r.full) return;
  if constexpr (decltype(io)::kReads) r.digests.resize(kBuckets);
  CAPSTAN_ASSERT(r.digests.size() == kBuckets);
  for (auto& digest : r.digests) fields(io, digest);
}

void fields(auto io, Like<SketchWanted> auto& w) {
  io.u64(w.session);
  io.varint(w.first, kSymbolsMax);
  io.varint(w.last, kSymbolsMax);
  io.list(w.buckets, kAsU8);
  io.require(w.first < w.last && std::ranges::is_sorted(w.buckets, std::ranges::less_equal()));
}

constexpr auto kAsSymbol = [](auto io, auto& symbol) {
  io.u64(symbol.key);
  io.u64(symbol.state);
  io.u64(symbol.check);
  io.varint(symbol.count, INT64_MAX);
};

void fields(auto io, Like<Sketch> auto& sketch) {
  io.u64(sketch.session);
  io.varint(sketch.first, kSymbolsMax);
  io.list(sketch.symbols, kAsSymbol, kSymbolsMax);
}

void fields(auto io, Like<Pong> auto& m) {
  io.u64(m.number);
  io.u64(m.about);
}

void fields(auto io, Like<PingFor> auto& m) {
  io.u64(m.number);
  io.u64(m.target);
}

void fields(auto io, Like<SyncRefused> auto& m) {
  io.u64(m.session);
  io.enumeration(m.why, SyncRefused::Why::kUnknownSession);
}

void fields(auto io, Like<Want> auto& m) {
  io.custom(m.key, put_bytes, read_key);
  io.varint(m.amount, kSequenceMax);
  io.require(m.amount > 0);
}

void fields(auto io, Like<Still> auto& m) {
  io.u64(m.beat);
  io.u64(m.time, kStampMax - 1);
}

void fields(auto io, Like<QuorumProbe> auto& m) {
  io.custom(m.origin, put_actor, read_actor);
  io.varint(m.round);
  io.custom(m.wanted, put_vector, read_vector);
}

void fields(auto io, Like<QuorumVote> auto& m) {
  io.custom(m.origin, put_actor, read_actor);
  io.varint(m.round);
  io.u64(m.group);
  io.flags(m.intact);
  io.custom(m.durable, put_vector, read_vector);
}

void fields(auto io, Like<ConflictPull> auto& m) {
  io.varint(m.after, kSequenceMax);
  io.varint(m.last, kSequenceMax);
  io.list(m.wanted, kAsVarint, ConflictPage::kIdsMax);
  io.require(std::ranges::is_sorted(m.wanted));
}

constexpr auto kAsLossId = [](auto io, auto& id) {
  write_id_fields(io, id.dot);
  bool has_element = id.element != 0;
  io.flags(id.has_deadline, has_element);
  if (has_element) io.u64(id.element);
  io.require(has_element == (id.element != 0));
};

void fields(auto io, Like<ConflictPage> auto& m) {
  io.custom(m.actor, put_actor, read_actor);
  io.varint(m.after, kSequenceMax);
  io.varint(m.first, kSequenceMax);
  io.require(m.after < m.first);
  io.list(m.ids, kAsLossId, ConflictPage::kIdsMax);
  io.list(m.entries, [](auto stream, auto& loss) { stream.custom(loss, put_loss, read_loss); });
}

void fields(auto io, Like<Ping> auto& m) { io.u64(m.number); }
void fields(auto io, Like<SyncMore> auto& m) { io.u64(m.session); }
void fields(auto io, Like<Ask> auto& m) { io.flags(m.whole); }

template <class T>
Result<Body> unpack_fields(Reader& in, const char* error) {
  T message;
  fields(Fields(in), message);
  return finished<Body>(in, std::move(message), error);
}

}  // namespace

Kind kind_of(const Body& body) {
  // The order of the variant is the order of the numbers.
  static_assert(std::variant_size_v<Body> == 20);
  return static_cast<Kind>(body.index() + 1);
}

std::string pack(const Body& body) {
  return std::visit(Overloaded{
                        [](const Delta& m) { return m.packed ? *m.packed : pack_delta(m); },
                        [](const SyncSlice& m) { return m.packed ? *m.packed : pack_slice(m); },
                        [](const Group& m) { return encode_group(m); },
                        [](const Relayed& m) {
                          std::string out;
                          put_u64(out, m.first.value);
                          put_u64(out, m.last.value);
                          return out + (m.delta.packed ? *m.delta.packed : pack_delta(m.delta));
                        },
                        [](const auto& m) {
                          std::string out;
                          fields(Fields(out), m);
                          return out;
                        },
                    },
                    body);
}

Result<Body> unpack(Kind kind, SharedBytes bytes) {
  Reader in(*bytes);
  switch (kind) {
    case Kind::kDelta: {
      Result<Delta> delta = unpack_delta(std::move(bytes));
      if (!delta) return std::unexpected(delta.error());
      return Body{std::move(*delta)};
    }
    case Kind::kSyncSlice: {
      Result<SyncSlice> slice = unpack_slice(std::move(bytes));
      if (!slice) return std::unexpected(slice.error());
      return Body{std::move(*slice)};
    }
    case Kind::kBeat:
      return unpack_fields<Beat>(in, "malformed AP heartbeat");
    case Kind::kSyncRequest:
      return unpack_fields<SyncRequest>(in, "malformed AP sync request");
    case Kind::kSketchWanted:
      return unpack_fields<SketchWanted>(in, "malformed AP IBLT request");
    case Kind::kSketch:
      return unpack_fields<Sketch>(in, "malformed AP IBLT");
    case Kind::kPing:
      return unpack_fields<Ping>(in, "malformed AP ping");
    case Kind::kPong:
      return unpack_fields<Pong>(in, "malformed AP pong");
    case Kind::kPingFor:
      return unpack_fields<PingFor>(in, "malformed AP indirect ping");
    case Kind::kSyncMore:
      return unpack_fields<SyncMore>(in, "malformed AP sync continuation");
    case Kind::kSyncRefused:
      return unpack_fields<SyncRefused>(in, "malformed AP sync refusal");
    case Kind::kGroup:
      return finished<Body>(in, read_group(in), "malformed AP membership message");
    case Kind::kWant:
      return unpack_fields<Want>(in, "malformed AP rights request");
    case Kind::kStill:
      return unpack_fields<Still>(in, "malformed AP no-change heartbeat");
    case Kind::kAsk:
      return unpack_fields<Ask>(in, "malformed AP heartbeat request");
    case Kind::kQuorumProbe:
      return unpack_fields<QuorumProbe>(in, "malformed AP quorum probe");
    case Kind::kQuorumVote:
      return unpack_fields<QuorumVote>(in, "malformed AP quorum vote");
    case Kind::kConflictPull:
      return unpack_fields<ConflictPull>(in, "malformed AP conflict request");
    case Kind::kConflictPage:
      return unpack_fields<ConflictPage>(in, "malformed AP conflict page");
    case Kind::kRelayed: {
      constexpr std::size_t kHead = 16;
      Relayed m;
      m.first.value = in.u64();
      m.last.value = in.u64();
      if (!in.ok() || m.last < m.first || (m.last && !m.first)) break;
      Result<Delta> delta = unpack_delta(shared_bytes(bytes->substr(kHead)));
      if (!delta) return std::unexpected(delta.error());
      m.delta = std::move(*delta);
      return Body{std::move(m)};
    }
  }
  return fail(ErrorCode::kMalformed, "AP message has an unknown type or no relay destination");
}

}  // namespace capstan::ap
