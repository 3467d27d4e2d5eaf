#include "ap/replica/key_source.h"

#include <algorithm>

#include "ap/key/mutants.h"
#include "ap/replica/causal_state.h"

namespace capstan::ap {
namespace {

// A requester has checked each delta against the published state of its key. A staged delta of the
// same key can change that state, so a bucket that is ahead gets no deltas.
bool is_wanted_whole(const SyncRequest& request, const StoredKey& key, const VersionVector& known) {
  const auto is_new = [&](const KeyTtl& ttl) { return !known.covers(ttl.dot); };
  return request.all_keys_whole || find_ahead(request.ahead, bucket_of(key.name())) != nullptr ||
         std::ranges::binary_search(request.whole_keys, xxh3(key.name())) ||
         (request.small_keys_whole && key.cells().is_one_page() &&
          std::ranges::any_of(key.head().ttls(), is_new));
}

}  // namespace

std::optional<CellState> KeySource::read(const CellSnapshot& snapshot, const SyncRequest& request,
                                         const std::string& key, bool is_whole, std::size_t bytes) {
  const std::unique_ptr<const StoredKey> stored = snapshot.load_key(key);
  const VersionVector known =
      BucketContext{request.vector, find_ahead(request.ahead, bucket_of(key))}.vector();
  if (!cursor_.next) {
    if (!stored || (!is_whole && known.covers(stored->head().seen()))) return std::nullopt;
    cursor_.is_whole = is_whole || is_wanted_whole(request, *stored, known);
  }
  CAPSTAN_ASSERT(stored);  // a key with an unstable write keeps its head
  CellState item;
  item.key = key;
  item.state =
      std::make_shared<const KeyState>(cursor_.read(stored->head(), stored->cells(), known, bytes));
  return item;
}

}  // namespace capstan::ap
