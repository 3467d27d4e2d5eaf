#include "ap/replica/scrub.h"

#include <array>
#include <optional>
#include <string>

#include "ap/key/stored_key.h"
#include "ap/replica/cell.h"
#include "ap/replica/saved_state.h"

namespace capstan::ap {

Status check_copy(const BaseView& copy, const std::function<bool()>& stopped) {
  std::optional<SavedState> state;
  std::array<Digest, kBuckets> digests;
  for (std::uint8_t i = 0; i < static_cast<std::uint8_t>(Space::kCount); ++i) {
    const auto space = static_cast<Space>(i);
    const Status read = copy.scan(space, {}, [&](ByteView key, ByteView value) {
      if (space == Space::kMeta && key == kStateName) state = decode_state(value);
      if (space == Space::kCell && !is_tombstone(value)) {
        digests[bucket_of(key)].add(hash_of(key, decode_cell(value)));
      }
      if (space == kKeySpace && key.starts_with(kHeadPrefix)) {
        digests[bucket_of(key.substr(kHeadPrefix.size()))].add(digest_of_row(key, value));
      }
      return !stopped();
    });
    if (!read) return read;
    if (stopped()) return {};
  }
  for (std::size_t bucket = 0; state && bucket < kBuckets; ++bucket) {
    if (digests[bucket].sum() == state->digests[bucket]) continue;
    return fail(ErrorCode::kCorrupt, "base.lmdb: the records in bucket " + std::to_string(bucket) +
                                         " do not match their digest");
  }
  return {};
}

}  // namespace capstan::ap
