#include "ap/engine/marker_sweeper.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "ap/key/row_place.h"
#include "ap/wire/mutants.h"
#include "datatypes/data_removals.h"

namespace capstan::ap {

void MarkerSweeper::advance() {
  constexpr std::size_t kMarkersMax = 4096;
  if (replica_.is_publishing() || !replica_.key_store().may_have_markers()) return;
  bool may_have_markers = !next_.empty();
  const RowPlace first = next_.empty() ? RowPlace{std::string(marker_keys()), {}} : place_of(next_);
  next_.clear();
  std::vector<std::pair<std::string, Dot>> stable;
  std::size_t left = kMarkersMax;
  const auto visit_key = [&](const StoredKey& key) {
    may_have_markers = true;
    const ByteView from = key.name() == first.key ? ByteView(first.element) : ByteView();
    key.cells().each(from, key.head().visible(), [&](ByteView element, const KeyCell& cell) {
      if (left-- == 0) {
        next_ = row_at(key.name(), element);
        return false;
      }
      const auto is_stable = [&](const KeySlot& slot) { return replica_.everywhere(slot.dot()); };
      if (std::ranges::all_of(cell.slots, is_stable) || mutants::removal_early) {
        const auto live = std::ranges::find(cell.slots, false, &KeySlot::is_removed);
        stable.emplace_back(row_at(key.name(), element), live->dot());
      }
      return true;
    });
    return next_.empty();
  };
  each_stored_key(replica_.key_store().table(), first.key, end_of_prefix(marker_keys()), visit_key);
  if (!may_have_markers) replica_.key_store().found_no_markers();
  left = kMarkersMax;
  for (const auto& [marker, write] : stable) {
    if (left == 0 || !discard_defeated(marker, write, left)) continue;
    const auto [key, element] = place_of(marker);
    replica_.editor().remove(key, element);
    replica_.editor().finish();
    replica_.cut_if_large();
  }
}

bool MarkerSweeper::discard_defeated(const std::string& marker, const Dot& write,
                                     std::size_t& left) {
  const data::Removal removal = *data::removal_of(marker);
  const RowPlace additions = place_of(removal.additions);
  std::vector<std::pair<std::string, std::vector<Dot>>> defeated;
  bool is_gone = true;
  {
    const std::shared_ptr<const StoredKey> set = replica_.key_store().read(additions.key);
    const DotSpans visible = set->view(replica_.key_store().clock()).visible();
    const auto all = [](const CellSummary& /*summary*/) { return true; };
    set->cells().scan(additions.element, all, [&](ByteView element, const KeyCell& cell) {
      if (!element.starts_with(additions.element)) return false;
      if (!removal.wins_over(row_at(additions.key, element))) return true;
      is_gone = mutants::removal_early;
      if (!cell.exists(visible)) return true;
      std::vector<Dot>& lost = defeated.emplace_back(element, std::vector<Dot>()).second;
      for (const KeySlot& slot : cell.slots) {
        if (slot.floor(visible) < slot.last) lost.push_back(slot.dot());
      }
      return --left > 0;
    });
  }
  for (const auto& [element, lost] : defeated) {
    replica_.editor().discard(additions.key, element, lost, write);
    replica_.cut_if_large();
  }
  return is_gone;
}

}  // namespace capstan::ap
