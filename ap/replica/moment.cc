// The layout of an expiry time (notation: core/util/coding.h). ap/wire/packed.cc defines the shared
// parts.
//
//   expiry   = i64 wall milliseconds, i64 lease (or 0), [dot of its register, or scope], stored as
//              a sibling; a suspended TTL has the time 2^52 + 1,
//              and its deadline in place of the lease
//   scope    = (from cluster version 2) u64 0, u8 flags (1 sealed, 2 deleted, 4, 8, 16, 32, and
//              from cluster version 4: 64 it continues a renewal that overrules an expiry,
//              128 it was set at quorum),
//              [flag 4: dot of its register], [flag 8: dot of the register that first had the TTL],
//              [flag 16: vector of the writes seen (crdt/expiry_context.h)],
//              [flag 32: counter of the key, as seen],
//              [from cluster version 4, if bytes remain: vector of the writes that had expired],
//              [in a suspended TTL, if bytes remain: bytes of the string after the expiry]
//
// From cluster version 4, the time of a lease itself has its ID, a vector and no dot.
// `crdt/expiry_register.h` defines sealed and deleted expiry times. A deleted one sorts as time 0.
#include "ap/replica/moment.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/wire/packed.h"
#include "core/util/coding.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

// The flags of the extended format. The two lowest bits hold the state.
constexpr std::uint8_t kMomentState = 3;
constexpr std::uint8_t kMomentContent = 4;
constexpr std::uint8_t kMomentOrigin = 8;
constexpr std::uint8_t kMomentSeen = 16;
constexpr std::uint8_t kMomentTotals = 32;
constexpr std::uint8_t kMomentContinues = 64;
constexpr std::uint8_t kMomentAtQuorum = 128;

Moment read_moment(Reader& in) {
  Moment moment;
  moment.ms = static_cast<std::int64_t>(in.u64());
  moment.lease = static_cast<std::int64_t>(in.u64());
  if (in.done()) return moment;
  std::uint8_t flags = kMomentContent;
  if (Reader extended = in; extended.u64() == 0) {
    flags = extended.u8();
    in = extended;
  }
  moment.state =
      std::min(static_cast<Moment::State>(flags & kMomentState), Moment::State::kDeleted);
  moment.at_quorum = (flags & kMomentAtQuorum) != 0;
  moment.continues = (flags & kMomentContinues) != 0;
  if ((flags & kMomentContent) != 0) moment.content = read_dot(in);
  if ((flags & kMomentOrigin) != 0) moment.origin = read_dot(in);
  if ((flags & kMomentSeen) != 0) moment.seen.emplace(read_vector(in));
  if ((flags & kMomentTotals) != 0) moment.totals = read_counter(in);
  if (in.left() > 0) moment.expired.emplace(read_vector(in));
  return moment;
}

}  // namespace

std::string encode_moment(const Moment& moment) {
  std::string out;
  put_u64(out, static_cast<std::uint64_t>(moment.ms));
  put_u64(out, static_cast<std::uint64_t>(moment.lease));
  const bool extended = moment.origin || moment.seen || moment.continues || moment.at_quorum;
  if (extended) {
    put_u64(out, 0);  // no dot starts with node 0
    put_u8(out, static_cast<std::uint8_t>(
                    static_cast<std::uint8_t>(moment.state) |
                    (moment.content ? kMomentContent : 0) | (moment.origin ? kMomentOrigin : 0) |
                    (moment.seen ? kMomentSeen : 0) | (moment.totals.empty() ? 0 : kMomentTotals) |
                    (moment.continues ? kMomentContinues : 0) |
                    (moment.at_quorum ? kMomentAtQuorum : 0)));
  }
  if (moment.content) put_dot(out, moment.content);
  if (moment.origin) put_dot(out, moment.origin);
  if (moment.seen) put_vector(out, moment.seen->entries());
  if (extended && !moment.totals.empty()) put_counter(out, moment.totals);
  if (extended && moment.expired) put_vector(out, moment.expired->entries());
  return out;
}

std::string encode_moment(Moment suspension, ByteView string_after_expiry) {
  if (!suspension.seen) suspension.seen.emplace();
  if (!suspension.expired) suspension.expired.emplace();
  std::string out = encode_moment(suspension);
  put_bytes(out, string_after_expiry);
  return out;
}

Moment decode_moment(ByteView bytes) {
  Reader in(bytes);
  return read_moment(in);
}

std::optional<std::string> decode_string_after_expiry(ByteView bytes) {
  Reader in(bytes);
  read_moment(in);
  return in.left() > 0 ? std::optional<std::string>(in.bytes()) : std::nullopt;
}

std::vector<Moment> moments_of(const Siblings& siblings) {
  std::vector<Moment> all;
  for (const Sibling& one : siblings.all()) {
    if (one.value) all.push_back(decode_moment(*one.value));
  }
  return all;
}

std::int64_t lost_deadline(ByteView key, const Cell& loser, const Cell& expiry_row) {
  if (is_element(key) || loser.deletes) return 0;
  const std::optional<Moment> expiry = latest_moment(expiry_row, loser.tag.dot);
  return expiry && expiry->ms < kNever ? expiry->ms : 0;
}

}  // namespace capstan::ap
