// The layout of CP keys and their history (notation: core/util/coding.h).
//
// A `position` is a v revision (0 for none) and a v index within that revision. The changes to a
// key form a skip list. A `head` holds the newest position, its v depth, and the positions of all
// depths that are proper binary prefixes of it, lowest first.
//
//   "now": Live key                   See now_row.h
//   "gone": Deleted key               head
//   "history": be64 revision, be64 index
//                                     u8 3, u64 digest, u8 kind (1 put, 2 delete),
//                                     position previous, position skip, b key,
//                                     [put: v create revision, v version, v lease, rest value]
//
// From cluster version 5, `v 0, u8 Writers` can precede the depth of a head, and the high half of
// a change's kind is its Frees. The digest does not cover that half.
//
// A history digest is the XXH3-64 of the value from `kind` onwards, seeded with the previous
// digest. The chain includes writes overwritten within a transaction. Older rows lack the first
// nine bytes. Compaction at revision R keeps all changes from R onwards, and each key's last
// earlier change if it is a put. Links can therefore dangle. A put after a delete at or below R
// starts a new skip list.
#include "cp/state/history.h"

#include <cstring>
#include <utility>

#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kPut = 1, kDelete = 2;
constexpr std::uint8_t kDigested = 3;  // a digest, then one of the others
constexpr int kFreesShift = 4;

}  // namespace

std::string history_key(Place place) {
  std::string out;
  put_u64_be(out, place.revision);
  put_u64_be(out, place.sub);
  return out;
}

Place read_history_key(ByteView key) {
  Reader in(key);
  const std::uint64_t revision = in.u64_be();
  return {revision, in.u64_be()};
}

void put_place(std::string& out, Place place) {
  put_varint(out, place.revision);
  put_varint(out, place.sub);
}

Place read_place(Reader& in) {
  const std::uint64_t revision = in.varint();
  return {revision, in.varint()};
}

Tip read_tip(Reader& in) {
  Tip tip;
  tip.at = read_place(in);
  tip.depth = in.varint();
  if (tip.depth == 0) {
    tip.writers = static_cast<Writers>(in.u8());
    tip.depth = in.varint();
  }
  tip.ladder = in.raw(in.left());
  return tip;
}

Place Tip::first_above(std::uint64_t revision) const {
  CAPSTAN_ASSERT(at.revision > revision);
  for (Reader in(ladder); in.left() > 0;) {
    const Place rung = read_place(in);
    if (rung.revision > revision) return rung;
  }
  return at;
}

// The prefixes of depth + 1 are those of depth that its trailing ones do not reach, depth itself
// being the last of them.
Step step_from(const Tip& tip, Place at, Writers writers) {
  CAPSTAN_ASSERT(at > tip.at);
  Step step;
  step.prev = tip.at;
  put_place(step.tip, at);
  if (writers != Writers::kUnknown) {
    put_varint(step.tip, 0);
    put_u8(step.tip, std::to_underlying(writers));
  }
  put_varint(step.tip, tip.depth + 1);
  const int rungs = std::popcount(tip.depth + 1) - 1;
  Reader in(tip.ladder);
  int kept = 0;
  for (; kept < rungs && in.left() > 0; ++kept) step.skip = read_place(in);
  step.tip.append(tip.ladder.substr(0, tip.ladder.size() - in.left()));
  for (; kept < rungs; ++kept) put_place(step.tip, step.skip = tip.at);
  return step;
}

void put_head(std::string& out, const VersionHead& head) {
  put_varint(out, head.create);
  put_varint(out, head.version);
  put_varint(out, static_cast<std::uint64_t>(head.lease));
}

VersionHead read_head(Reader& in) {
  VersionHead head;
  head.create = in.varint();
  head.version = in.varint();
  head.lease = static_cast<std::int64_t>(in.varint());
  return head;
}

std::string encode_change(const ChangeView& change, std::uint64_t& digest) {
  std::string out;
  out.reserve(57 + change.key.size() + change.value.size());
  put_u8(out, kDigested);
  put_u64(out, 0);
  const std::size_t begin = out.size();
  put_u8(out, change.head ? kPut : kDelete);
  put_place(out, change.prev);
  put_place(out, change.skip);
  put_bytes(out, change.key);
  if (change.head) {
    put_head(out, *change.head);
    out.append(change.value);
  }
  digest = xxh3(ByteView(out).substr(begin), digest);
  std::memcpy(out.data() + 1, &digest, sizeof digest);
  out[begin] = static_cast<char>(out[begin] | std::to_underlying(change.frees) << kFreesShift);
  return out;
}

ChangeView decode_change(ByteView bytes) {
  Reader in(bytes);
  ChangeView change;
  std::uint8_t kind = in.u8();
  if (kind == kDigested) {
    change.digest = in.u64();
    kind = in.u8();
  }
  change.prev = read_place(in);
  change.skip = read_place(in);
  change.key = in.bytes();
  change.frees = static_cast<Frees>(kind >> kFreesShift);
  if (kind % (1 << kFreesShift) == kPut) {
    change.head = read_head(in);
    change.value = in.raw(in.left());
  }
  CAPSTAN_ASSERT(in.done());  // the base checks its records; what it returns is what we wrote
  return change;
}

}  // namespace capstan::cp
