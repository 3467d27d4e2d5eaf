#include "ap/replica/base_copy.h"

#include <string>
#include <utility>

#include "ap/replica/books.h"

namespace capstan::ap {
namespace {

constexpr Space kSpaces[] = {Space::kCell, Space::kTally, Space::kOrder};

}  // namespace

std::optional<BaseCopy> BaseCopy::open(std::unique_ptr<BaseView> view) {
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
  if (!staged || half_merged) return std::nullopt;
  return BaseCopy(*state, BaseWalk(std::move(view), kSpaces, {}));
}

BaseCopy::BaseCopy(const SavedState& state, BaseWalk rows) : rows_(std::move(rows)) {
  SavedState copied = state;
  copied.exposed = {};
  copied.exposed_from = {};
  copied.sound = {};
  facts_ = {Books::all_unnamed(state.forgotten),
            {Space::kMeta, std::string(kStateName), encode_state(copied)}};
}

Result<bool> BaseCopy::next(std::size_t bytes, std::vector<Change>& out) {
  Result<bool> more = rows_.next(bytes, out);
  if (more && !*more) out.insert(out.begin(), facts_.begin(), facts_.end());
  return more;
}

}  // namespace capstan::ap
