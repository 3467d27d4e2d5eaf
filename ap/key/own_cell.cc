// The layout in the header of the root (notation and parts: ap/wire/key_codec.cc):
//
//   own cell = u8 flags (1 here, 2 in page 0, 4 exists), [flag 1: cell], [flag 4: u64 hash,
//              v bytes]
//
// Page 0 is a leaf (ap/key/key_pages.cc) whose only entry has an empty name.
#include "ap/key/own_cell.h"

#include <string>
#include <utility>

#include "ap/key/page.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kOwnCellHere = 1, kOwnCellInPage = 2, kOwnCellExists = 4;

}  // namespace

void OwnCell::load(KeyReader& header) {
  const std::uint64_t flags = header.number();
  if ((flags & kOwnCellHere) != 0) header.cell(cell_);
  if ((flags & kOwnCellExists) != 0) tally_ = CellTally{1, header.fixed(), header.number()};
  has_page_ = (flags & kOwnCellInPage) != 0;
  is_loaded_ = !has_page_;
}

bool OwnCell::is_in_page(KeyReader& header) { return (header.number() & kOwnCellInPage) != 0; }

const KeyCell& OwnCell::load_page() const {
  place_.rows.show(page_name(place_.key, 0), [this](ByteView row) {
    const PageView page(row);
    KeyReader entries(page.entries, page.context);
    entries.bytes();
    KeyReader(entries.bytes(), page.context).cell(cell_);
    is_loaded_ = true;
  });
  CAPSTAN_ASSERT(is_loaded_);
  return cell_;
}

void OwnCell::replace(KeyCell&& cell, KeyCell& old) {
  get();
  old = std::move(cell_);
  cell_ = std::move(cell);
  tally_.reset();
  is_changed_ = true;
}

CellTally OwnCell::tally(const DotSpans& visible) const {
  if (!exists(visible)) return {};
  if (is_loaded_ && !cell_.slots.empty()) return tally_of_cell(kOwnCell, cell_, visible);
  if (!tally_) tally_ = tally_of_cell(kOwnCell, cell_, visible);
  return *tally_;
}

void OwnCell::save(KeyWriter header, const CellTally& shown) {
  const bool is_paged = is_large(), is_here = !is_paged && !cell_.empty();
  if (is_paged && is_changed_) {
    PageBuilder page(value_bytes());
    page.add(kOwnCell, [this](KeyWriter out) { out.cell(cell_); });
    page.header().number(0);
    place_.rows.put(page_name(place_.key, 0), page.finish());
  } else if (has_page_ && !is_paged) {
    place_.rows.erase(page_name(place_.key, 0));
  }
  header.number((is_here ? kOwnCellHere : 0) | (is_paged ? kOwnCellInPage : 0) |
                (shown.count > 0 ? kOwnCellExists : 0));
  if (is_here) header.cell(cell_);
  if (shown.count == 0) return;
  header.fixed(shown.hash);
  header.number(shown.bytes);
}

}  // namespace capstan::ap
