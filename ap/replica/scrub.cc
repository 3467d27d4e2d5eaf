#include "ap/replica/scrub.h"

#include <array>
#include <cstdint>
#include <optional>
#include <string>

#include "ap/key/page_links.h"
#include "ap/key/stored_key.h"
#include "ap/replica/cell.h"
#include "ap/replica/saved_state.h"

namespace capstan::ap {

// A head has the digest of all pages of its key, so a missing page must change the sum itself.
void add_to_digests(std::array<Digest, kBuckets>& digests, Space space, ByteView name,
                    ByteView row) {
  if (space == Space::kCell && !is_tombstone(row)) {
    digests[bucket_of(name)].add(hash_of(name, decode_cell(row)));
  }
  if (space != kKeySpace) return;
  if (name.starts_with(kHeadPrefix)) {
    digests[bucket_of(name.substr(kHeadPrefix.size()))].add(digest_of_row(name, row));
  }
  constexpr Hash128 kPageHash{1, 0};
  std::int64_t balance = page_balance(name, row);
  for (; balance > 0; --balance) digests[0].add(kPageHash);
  if (balance < 0) digests[0].remove(kPageHash);
}

Status check_copy(const BaseView& copy, const std::function<bool()>& stopped) {
  std::optional<SavedState> state;
  std::array<Digest, kBuckets> digests;
  for (std::uint8_t i = 0; i < static_cast<std::uint8_t>(Space::kCount); ++i) {
    const auto space = static_cast<Space>(i);
    const Status read = copy.scan(space, {}, [&](ByteView key, ByteView value) {
      if (space == Space::kMeta && key == kStateName) state = decode_state(value);
      add_to_digests(digests, space, key, value);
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
