// The layout of all AP rows in Space::kMeta (notation: core/util/coding.h). ap/wire/packed.cc
// defines the shared parts.
//
//   "ap.m"                            Replica state. Value: u8 format 2, vector, ahead,
//                                     vector trimmed, u64 HLC, horizon, vector of unsynced writes,
//                                     u64 their earliest HLC, u8 synced, [if synced: actor],
//                                     v revision, v live keys, v tombstones (at least 1 if a cell
//                                     has a dot outside the vector), 256 u128 bucket digests
//   "ap.b"                            Completed initial snapshot. Value: u128 digest
//   "ap.l"                            Retired-actor lists. Value: Up to 8 vectors, newest last.
//                                     A list's ID is its XXH3-64 with the lowest bit set.
//   "ap.p"                            Provisional writes. Value: vector as in "ap.m",
//                                     vector of the writes, u64 HLC before them
//   "ap.k"                            Latest start after a WAL gap.
//                                     Replay ignores the records before it. Value: actor,
//                                     v WAL position
//   "ap.q"                            Voter state (cluster version 3). Value: u8 rebuilt,
//                                     list(u64 member whose removal is settled)
//   "ap.n"                            Disk owners. Value: Pairs of u64 node ID and u64 member
//   "ap.g"                            Membership. Value: members
//   "ap.c", key                       Up to 65,536 collected tombstones. Value: actor,
//                                     be64 sequence, be64 HLC (absent in older data).
//                                     The HLC is 1 for ap/replica/unstamped_deletes.h.
//   "ap.h"                            Newest collected tombstone whose key is unknown.
//                                     Value: be64 HLC
//   "ap.i"                            Tombstones that peers have collected (cluster version 4).
//                                     Value: deleted keys (ap/wire/deleted_keys.cc)
//   "ap.s", "ap.x", "ap.u" or "ap.d", actor, be64 block
//                                     Writes that were superseded, expired,
//                                     merged and since removed, or evicted from "ap.c".
//                                     Value: Bitmap of 4,096 dots
//   "ap.v", actor, be64 block         Misrouted writes.
//                                     Their conflict log entries have a winner without a dot, whose
//                                     value is "(misrouted write)" or "(misrouted increment)".
//                                     Value: Bitmap of 4,096 dots
//   "ap.a", actor, be64 block         Increment chains. Value: 4,096 v distances to the
//                                     actor's next increment of the same counter (or 0)
//   "ap.w"                            Rebuild state. Value: u8 active, v starting WAL position,
//                                     v upper bound of served revisions, v corrupted backends,
//                                     b last restored "ap.r" key
//   "ap.y"                            Writes left in corrupted backends; optional,
//                                     and ignored before 0.3.0. Value: vector
//   "ap.r", be64 backend number, key  Salvaged data. Value: cell
//   "ap.e", be64 number               Last 16 partition intervals. Value: u64 number,
//                                     i64 start and i64 end in wall microseconds (0 if open),
//                                     u8 settled, list(u64 unreachable member), list(actor,
//                                     v exclusive first and v last sequence)
//   "ap.t"                            Staged sync. Value: u8 format 1, u8 full, list(v end bucket,
//                                     vector) of its sessions,
//                                     vector of its writes that were held already, vector trimmed,
//                                     b last chunk without items (empty until the sync is complete)
//   "ap.t", u8 bucket, be64 number, ["p"]
//                                     Staged cells, or with "p" a part of a key. Value: chunk
//   "ap.t", 0xff, 0xff, escaped key   A key that is partly merged. Value: u64 ID of the state,
//                                     s clock in ms, s earliest time, its head before as a message
//                                     of ap/wire/key_codec.cc
//   "ap.t", 0xff, 0xff, escaped key, be64 number
//                                     Its stale writes in one part. Value: (u8 kind, b element,
//                                     write_id) up to the end
//   "ap.o", be64 snapshot, u8 bucket, key
//                                     A cell as it was when a served sync began. Value: cell
//
// Backups omit `ap.t` and `ap.o`, and earlier releases ignore them. A joining node copies `cell`,
// `tally`, `order` and `ap.m` without its synced and unsynced actors. It sets `ap.h` to the
// horizon.
#include "ap/replica/saved_state.h"

#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/limits.h"

namespace capstan::ap {
namespace {

constexpr std::uint8_t kFormat = 2;

std::string episode_row(std::uint64_t number) {
  std::string key(kEpisodePrefix);
  put_u64_be(key, number);
  return key;
}

}  // namespace

void keep_episode(Table& table, ByteView encoded) {
  const std::uint64_t number = Reader(encoded).u64();
  table.put(Space::kMeta, episode_row(number), std::string(encoded));
  if (number > kEpisodesKept) table.erase(Space::kMeta, episode_row(number - kEpisodesKept));
}

std::string encode_state(const SavedState& state) {
  std::string out;
  put_u8(out, kFormat);
  put_vector(out, state.vector);
  put_ahead(out, state.ahead);
  put_vector(out, state.trimmed);
  put_u64(out, state.clock.value);
  put_u64(out, state.forgotten.value);
  put_vector(out, state.exposed);
  put_u64(out, state.exposed_from.value);
  put_u8(out, state.sound.node ? 1 : 0);
  if (state.sound.node) put_actor(out, state.sound);
  put_varint(out, state.revision.value);
  put_varint(out, state.keys);
  put_varint(out, state.tombstones);
  for (const Hash128& digest : state.digests) {
    put_u64(out, digest.low);
    put_u64(out, digest.high);
  }
  return out;
}

SavedState decode_state(ByteView bytes) {
  Reader in(bytes);
  CAPSTAN_ASSERT(in.u8() == kFormat);
  SavedState state;
  state.vector = read_vector(in);
  state.ahead = read_ahead(in);
  state.trimmed = read_vector(in);
  state.clock = {in.u64()};
  state.forgotten = {in.u64()};
  state.exposed = read_vector(in);
  state.exposed_from = {in.u64()};
  if (in.u8() == 1) state.sound = read_actor(in);
  state.revision.value = in.varint();
  state.keys = in.varint();
  state.tombstones = in.varint();
  for (Hash128& digest : state.digests) {
    digest.low = in.u64();
    digest.high = in.u64();
  }
  CAPSTAN_ASSERT(in.done());
  return state;
}

}  // namespace capstan::ap
