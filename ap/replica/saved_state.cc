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
