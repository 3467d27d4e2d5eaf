#include "core/storage/table_snapshot.h"

#include <algorithm>
#include <utility>

#include "core/storage/table.h"

namespace capstan {
namespace {

constexpr std::size_t kSnapshotRunRows = 8192;

std::pair<Space, ByteView> snapshot_order(const ChangeRef& row) { return {row.space, row.key}; }

// Removes the smallest key from all runs. Returns its newest row, or null at the end.
const ChangeRef* pop_smallest(std::vector<std::span<ChangeRef>>& runs) {
  std::erase_if(runs, [](const auto& run) { return run.empty(); });
  if (runs.empty()) return nullptr;
  const ChangeRef* smallest =
      std::ranges::min_element(runs, {}, [](const auto& run) { return run.front().key; })->data();
  for (std::span<ChangeRef>& run : runs) {
    if (run.front().key == smallest->key) run = run.subspan(1);
  }
  return smallest;
}

}  // namespace

Result<std::unique_ptr<TableSnapshot>> Table::snapshot() {
  // The view may or may not include the frozen memtable. Both cases give the same rows.
  Result<std::unique_ptr<BaseView>> view = base_.view();
  if (!view) return std::unexpected(view.error());
  active_->pin_values();
  std::vector<std::shared_ptr<const Memtable>> memtables{active_};
  if (frozen_ != nullptr) memtables.push_back(frozen_);
  return std::make_unique<TableSnapshot>(base_, *std::move(view), std::move(memtables));
}

TableSnapshot::TableSnapshot(const Base& base, std::unique_ptr<BaseView> view,
                             std::vector<std::shared_ptr<const Memtable>> memtables)
    : base_(base),
      view_(std::move(view)),
      memtables_(std::move(memtables)),
      rows_(memtables_.size()),
      bytes_(base.bytes_live()) {
  for (std::size_t i = 0; i < memtables_.size(); ++i) {
    bytes_ += memtables_[i]->bytes();
    memtables_[i]->list(rows_[i]);
    for (std::span rest(rows_[i]); !rest.empty(); rest = rest.subspan(runs_.back().size())) {
      runs_.push_back(rest.first(std::min(rest.size(), kSnapshotRunRows)));
    }
  }
}

bool TableSnapshot::sort_some() const {
  if (sorted_runs_ == runs_.size()) return false;
  std::ranges::sort(runs_[sorted_runs_++], {}, snapshot_order);
  return true;
}

Status TableSnapshot::scan(Space space, ByteView from, const Visitor& visit) const {
  while (sort_some()) {
  }
  std::vector<std::span<ChangeRef>> runs;
  runs.reserve(runs_.size());
  for (const std::span<ChangeRef> run : runs_) {
    runs.emplace_back(std::ranges::lower_bound(run, std::pair(space, from), {}, snapshot_order),
                      std::ranges::upper_bound(run, space, {}, &ChangeRef::space));
  }
  const ChangeRef* newer = pop_smallest(runs);
  bool more = true;
  const auto visit_newer = [&] {
    if (newer->value) more = visit(newer->key, *newer->value);
    newer = pop_smallest(runs);
  };
  Status scanned = view_->scan(space, from, [&](ByteView key, ByteView value) {
    while (more && newer != nullptr && newer->key < key) visit_newer();
    if (!more) return false;
    if (newer != nullptr && newer->key == key) {
      visit_newer();
    } else {
      more = visit(key, value);
    }
    return more;
  });
  while (scanned && more && newer != nullptr) visit_newer();
  return scanned;
}

}  // namespace capstan
