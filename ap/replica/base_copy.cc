#include "ap/replica/base_copy.h"

#include <string>
#include <utility>

#include "ap/key/key_rows.h"
#include "ap/replica/collected_deletes.h"
#include "ap/wire/mutants.h"

namespace capstan::ap {
namespace {

constexpr Space kSpaces[] = {kKeySpace, Space::kCell, Space::kTally, Space::kOrder};

}  // namespace

std::optional<BaseCopy> BaseCopy::open(std::unique_ptr<BaseView> view, ClusterVersion version) {
  std::optional<SavedState> state;
  const Status read = view->scan(Space::kMeta, kStateName, [&](ByteView key, ByteView value) {
    if (key == kStateName) state = decode_state(value);
    return false;
  });
  bool provisional = false;
  const Status checked = view->scan(Space::kMeta, kProvisionalName, [&](ByteView key, ByteView) {
    provisional = key == kProvisionalName;
    return false;
  });
  if (!read || !checked || !state || provisional) return std::nullopt;
  // The rest of a half-merged sync is staged, and a copy does not include the stage.
  bool half_merged = false;
  const Status staged = view->scan(Space::kMeta, kStageName, [&](ByteView key, ByteView) {
    half_merged = key == kStageName && !state->ahead.empty();
    return false;
  });
  const Status partial = view->scan(Space::kMeta, kPartialMergePrefix, [&](ByteView key, ByteView) {
    half_merged = half_merged || key.starts_with(kPartialMergePrefix);
    return false;
  });
  if (!staged || !partial || half_merged) return std::nullopt;
  const bool lists_keys = version >= ClusterVersion::k4 && !mutants::deleted_keys_unsent;
  const Result<DeletedKeys> deleted =
      lists_keys ? CollectedDeletes::list_of(*view) : DeletedKeys(state->forgotten);
  if (!deleted) return std::nullopt;
  return BaseCopy(*state, *deleted, BaseWalk(std::move(view), kSpaces, {}));
}

BaseCopy::BaseCopy(const SavedState& state, const DeletedKeys& deleted, BaseWalk rows)
    : facts_(CollectedDeletes::rows_of(deleted)), rows_(std::move(rows)) {
  SavedState copied = state;
  copied.exposed = {};
  copied.exposed_from = {};
  copied.sound = {};
  facts_.push_back({Space::kMeta, std::string(kStateName), encode_state(copied)});
}

Result<bool> BaseCopy::next(std::size_t bytes, std::vector<Change>& out) {
  Result<bool> more = rows_.next(bytes, out);
  if (more && !*more) out.insert(out.begin(), facts_.begin(), facts_.end());
  return more;
}

}  // namespace capstan::ap
