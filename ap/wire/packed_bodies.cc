// Each kind of message as a whole; its large parts are in packed.cc.
#include "ap/wire/packed.h"

#include <algorithm>
#include <functional>

#include "ap/wire/packed_parts.h"
#include "core/util/check.h"
#include "core/util/limits.h"
#include "core/util/overloaded.h"

namespace capstan::ap {
namespace {

constexpr std::uint8_t kBeatFormat = 7;

std::string pack_small(const Beat& b) {
  std::string out;
  put_u8(out, kBeatFormat);
  put_actor(out, b.actor);
  put_vector(out, b.vector);
  put_u64(out, b.ahead_hash);
  put_hash(out, b.digest);
  put_u64(out, b.clock.value);
  put_u64(out, b.forgotten.value);
  put_u8(out, b.you.node ? 1 : 0);
  if (b.you.node) put_actor(out, b.you);
  put_u8(out, static_cast<std::uint8_t>(b.exposed | b.keeps_back << 1 | b.names_more << 2 |
                                        static_cast<int>(b.login) << 3));
  put_u64(out, static_cast<std::uint64_t>(b.time));
  put_u64(out, b.group);
  put_u64(out, b.past_lives);
  put_varint(out, b.life);
  put_varint(out, b.views.size());
  for (const MemberView& v : b.views) {
    put_u64(out, v.member.value);
    put_varint(out, v.life);
    put_u8(out, static_cast<std::uint8_t>(v.liveness));
  }
  return out;
}

std::uint32_t read_life(Reader& in) {
  const std::uint64_t life = in.varint();
  if (life > UINT32_MAX / 2) in.reject();
  return static_cast<std::uint32_t>(life);
}

Result<Body> unpack_beat(Reader& in) {
  Beat b;
  expect_format(in, kBeatFormat);
  b.actor = read_actor(in);
  b.vector = read_vector(in);
  b.ahead_hash = in.u64();
  b.digest = read_hash(in);
  b.clock = read_stamp(in);
  b.forgotten = read_stamp(in);
  if (read_flag(in)) b.you = read_actor(in);
  const std::uint8_t flags = in.u8();
  b.login = static_cast<Beat::Login>(flags >> 3);
  if (b.login > Beat::Login::kRequired) in.reject();
  b.exposed = (flags & 1) != 0;
  b.keeps_back = (flags & 2) != 0;
  b.names_more = (flags & 4) != 0;
  b.time = read_time(in);
  b.group = in.u64();
  b.past_lives = in.u64();
  b.life = read_life(in);
  const std::uint64_t count = in.varint();
  if (count > kApMembersMax) in.reject();
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    MemberView v;
    v.member.value = in.u64();
    v.life = read_life(in);
    const std::uint8_t liveness = in.u8();
    if (liveness > 2) in.reject();
    v.liveness = static_cast<Liveness>(liveness);
    b.views.push_back(v);
  }
  return finished<Body>(in, std::move(b), "malformed AP heartbeat");
}

std::string pack_small(const SyncRequest& r) {
  std::string out;
  put_u8(out, kMessageFormat);
  put_u64(out, r.session);
  put_vector(out, r.vector);
  put_ahead(out, r.ahead);
  put_u8(out, r.full ? 1 : 0);
  if (r.full) {
    CAPSTAN_ASSERT(r.digests.size() == kBuckets);
    for (const Hash128& h : r.digests) put_hash(out, h);
  }
  return out;
}

Result<Body> unpack_request(Reader& in) {
  SyncRequest r;
  expect_format(in);
  r.session = in.u64();
  r.vector = read_vector(in);
  r.ahead = read_ahead(in);
  const std::uint8_t full = in.u8();
  if (full > 1) in.reject();
  r.full = full == 1;
  if (r.full && in.plausible(kBuckets, 16)) {
    for (std::size_t i = 0; i < kBuckets; ++i) r.digests.push_back(read_hash(in));
  }
  return finished<Body>(in, std::move(r), "malformed AP sync request");
}

std::string pack_small(const SketchWanted& w) {
  std::string out;
  put_u64(out, w.session);
  put_varint(out, w.first);
  put_varint(out, w.last);
  put_bytes(out, std::string(w.buckets.begin(), w.buckets.end()));
  return out;
}

Result<Body> unpack_sketch_wanted(Reader& in) {
  SketchWanted w;
  w.session = in.u64();
  const std::uint64_t first = in.varint(), last = in.varint();
  if (first >= last || last > kSymbolsMax) in.reject();
  w.first = static_cast<std::uint32_t>(first);
  w.last = static_cast<std::uint32_t>(last);
  const ByteView buckets = in.bytes();
  if (in.ok()) w.buckets.assign(buckets.begin(), buckets.end());
  if (!std::ranges::is_sorted(w.buckets, std::ranges::less_equal())) in.reject();
  return finished<Body>(in, std::move(w), "malformed AP IBLT request");
}

std::string pack_small(const Sketch& sketch) {
  std::string out;
  put_u64(out, sketch.session);
  put_varint(out, sketch.first);
  put_varint(out, sketch.symbols.size());
  for (const Symbol& s : sketch.symbols) {
    put_u64(out, s.key);
    put_u64(out, s.state);
    put_u64(out, s.check);
    put_varint(out, static_cast<std::uint64_t>(s.count));
  }
  return out;
}

Result<Body> unpack_sketch(Reader& in) {
  Sketch sketch;
  sketch.session = in.u64();
  const std::uint64_t first = in.varint(), count = in.varint();
  if (first > kSymbolsMax || count > kSymbolsMax || !in.plausible(count, 25)) in.reject();
  sketch.first = static_cast<std::uint32_t>(first);
  for (std::uint64_t i = 0; i < count && in.ok(); ++i) {
    Symbol s{in.u64(), in.u64(), in.u64(), 0};
    s.count = static_cast<std::int64_t>(in.varint());
    if (s.count < 0) in.reject();
    sketch.symbols.push_back(s);
  }
  return finished<Body>(in, std::move(sketch), "malformed AP IBLT");
}

}  // namespace

Kind kind_of(const Body& body) {
  // The order of the variant is the order of the numbers.
  static_assert(std::variant_size_v<Body> == 16);
  return static_cast<Kind>(body.index() + 1);
}

std::string pack(const Body& body) {
  return std::visit(Overloaded{
                        [](const Delta& m) { return m.packed ? *m.packed : pack_delta(m); },
                        [](const SyncSlice& m) { return m.packed ? *m.packed : pack_slice(m); },
                        [](const Beat& m) { return pack_small(m); },
                        [](const SyncRequest& m) { return pack_small(m); },
                        [](const SketchWanted& m) { return pack_small(m); },
                        [](const Sketch& m) { return pack_small(m); },
                        [](const Ping& m) {
                          std::string out;
                          put_u64(out, m.number);
                          return out;
                        },
                        [](const Pong& m) {
                          std::string out;
                          put_u64(out, m.number);
                          put_u64(out, m.about.value);
                          return out;
                        },
                        [](const PingFor& m) {
                          std::string out;
                          put_u64(out, m.number);
                          put_u64(out, m.target.value);
                          return out;
                        },
                        [](const SyncMore& m) {
                          std::string out;
                          put_u64(out, m.session);
                          return out;
                        },
                        [](const SyncRefused& m) {
                          std::string out;
                          put_u64(out, m.session);
                          put_u8(out, static_cast<std::uint8_t>(m.why));
                          return out;
                        },
                        [](const Group& m) { return encode_group(m); },
                        [](const Want& m) {
                          std::string out;
                          put_bytes(out, m.key);
                          put_varint(out, static_cast<std::uint64_t>(m.amount));
                          return out;
                        },
                        [](const Still& m) {
                          std::string out;
                          put_u64(out, m.beat);
                          put_u64(out, static_cast<std::uint64_t>(m.time));
                          return out;
                        },
                        [](const Ask& m) {
                          std::string out;
                          put_u8(out, m.whole ? 1 : 0);
                          return out;
                        },
                        [](const Relayed& m) {
                          std::string out;
                          put_u64(out, m.first.value);
                          put_u64(out, m.last.value);
                          return out + (m.delta.packed ? *m.delta.packed : pack_delta(m.delta));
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
      return unpack_beat(in);
    case Kind::kSyncRequest:
      return unpack_request(in);
    case Kind::kSketchWanted:
      return unpack_sketch_wanted(in);
    case Kind::kSketch:
      return unpack_sketch(in);
    case Kind::kPing: {
      const Ping m{in.u64()};
      return finished<Body>(in, m, "malformed AP ping");
    }
    case Kind::kPong: {
      Pong m;
      m.number = in.u64();
      m.about.value = in.u64();
      return finished<Body>(in, m, "malformed AP pong");
    }
    case Kind::kPingFor: {
      PingFor m;
      m.number = in.u64();
      m.target.value = in.u64();
      return finished<Body>(in, m, "malformed AP indirect ping");
    }
    case Kind::kSyncMore: {
      const SyncMore m{in.u64()};
      return finished<Body>(in, m, "malformed AP sync continuation");
    }
    case Kind::kSyncRefused: {
      SyncRefused m;
      m.session = in.u64();
      const std::uint8_t why = in.u8();
      if (why > 1) in.reject();
      m.why = static_cast<SyncRefused::Why>(why);
      return finished<Body>(in, m, "malformed AP sync refusal");
    }
    case Kind::kGroup:
      return finished<Body>(in, read_group(in), "malformed AP membership message");
    case Kind::kWant: {
      Want m;
      m.key = read_key(in);
      const std::uint64_t amount = in.varint();
      if (amount == 0 || amount > kSequenceMax) in.reject();
      m.amount = static_cast<std::int64_t>(amount);
      return finished<Body>(in, std::move(m), "malformed AP rights request");
    }
    case Kind::kStill: {
      Still m;
      m.beat = in.u64();
      m.time = read_time(in);
      return finished<Body>(in, m, "malformed AP no-change heartbeat");
    }
    case Kind::kAsk:
      return finished<Body>(in, Ask{read_flag(in)}, "malformed AP heartbeat request");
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
