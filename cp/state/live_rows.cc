#include "cp/state/live_rows.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/sliced_task.h"
#include "cp/state/element_conversion.h"
#include "datatypes/element.h"

namespace capstan::cp {

// A suspended job would lose the row, so the work is counted first.
std::optional<NowRow> LiveRows::find_paged(ByteView name) const {
  SlicedTask::count_work(1 + name.size() / 1024);
  return pages_.open(name).find(name);
}

std::optional<std::string> LiveRows::find(ByteView name) const {
  if (!pages_.holds(name)) return table_.get(Space::kNow, name);
  const std::optional<NowRow> row = find_paged(name);
  if (!row) return std::nullopt;
  std::string bytes;
  put_element_row(bytes, *row);
  return bytes;
}

bool LiveRows::has(ByteView name) const {
  return pages_.holds(name) ? find_paged(name).has_value() : find(name).has_value();
}

std::optional<std::string> LiveRows::value(ByteView name) const {
  if (pages_.holds(name)) {
    const std::optional<NowRow> row = find_paged(name);
    return row ? std::optional(value_of(name, *row)) : std::nullopt;
  }
  std::optional<std::string> bytes = table_.get(Space::kNow, name);
  if (!bytes) return bytes;
  const NowRow row = parse_now(*bytes);
  if (!row.value) return value_of(name, row);
  bytes->erase(0, bytes->size() - row.value->size());
  return bytes;
}

std::string LiveRows::value_of(ByteView name, const NowRow& row) const {
  if (row.value) return std::string(*row.value);
  std::optional<std::string> bytes = row.has_history
                                         ? table_.get(Space::kHistory, history_key(row.tip.at))
                                         : table_.get(Space::kOrder, large_value_key(name));
  CAPSTAN_ASSERT(bytes.has_value());
  if (row.has_history) {
    const ChangeView change = decode_change(*bytes);
    CAPSTAN_ASSERT(change.head && change.key == name);
    bytes->erase(0, bytes->size() - change.value.size());
  }
  return *std::move(bytes);
}

void LiveRows::scan_layouts(ByteView from, ByteView to, bool backwards, const Visitor& visit_row,
                            const PagedKey::ElementVisitor& visit_paged) const {
  const auto scan_table = [&](ByteView first, ByteView end, const Visitor& visit) {
    backwards ? table_.scan_back(Space::kNow, first, end, visit)
              : table_.scan(Space::kNow, first, end, visit);
  };
  if (!pages_.is_started() || (!to.empty() && to <= kFirstPagedName)) {
    return scan_table(from, to, visit_row);
  }
  bool goes_on = true;
  const auto scan_rows = [&](ByteView first, ByteView end) {
    if (!goes_on || (!end.empty() && first >= end)) return;
    scan_table(first, end,
               [&](ByteView name, ByteView row) { return goes_on = visit_row(name, row); });
  };
  const auto scan_unconverted = [&] {
    if (!pages_.is_complete()) scan_rows(std::max(from, pages_.boundary()), to);
  };
  const auto scan_key = [&](const PagedKey& key) {
    return key.scan(from, to, backwards, visit_paged);
  };
  CAPSTAN_ASSERT(!backwards || (from >= kFirstPagedName && to.starts_with(head_name_in(from))));
  backwards ? scan_unconverted() : scan_rows(from, kFirstPagedName);
  goes_on = goes_on && pages_.each_key(from, to, std::cref(scan_key));
  if (!backwards) scan_unconverted();
}

void LiveRows::each(ByteView from, ByteView to, const PagedKey::ElementVisitor& visit) const {
  scan_layouts(
      from, to, false, [&](ByteView name, ByteView row) { return visit(name, parse_now(row)); },
      visit);
}

void LiveRows::scan(ByteView from, ByteView to, const Visitor& visit) const {
  each(from, to, [&](ByteView name, const NowRow& row) {
    return row.value ? visit(name, *row.value) : visit(name, value_of(name, row));
  });
}

void LiveRows::names(ByteView from, ByteView to, bool backwards, const NameVisitor& visit) const {
  const auto visit_row = [&](ByteView name, ByteView row) {
    table_.add_work(0 - row.size());
    return visit(name);
  };
  scan_layouts(from, to, backwards, visit_row, [&](ByteView name, const NowRow& row) {
    return visit_row(name, row.value.value_or(""));
  });
}

PagedKey::Replaced LiveRows::set_paged(ByteView name, std::optional<ByteView> value,
                                       Revision modified, Revision revision) {
  CAPSTAN_ASSERT(!SlicedTask::can_suspend());
  const NowRow row = element_row(modified, modified, value.value_or(""));
  const PagedKey::Replaced replaced = pages_.set(name, value ? &row : nullptr, revision);
  if (value && !row.value) {
    table_.put(Space::kOrder, large_value_key(name), *value);
  } else if (replaced.was_large) {
    table_.erase(Space::kOrder, large_value_key(name));
  }
  if (replaced.history_row) release_history_row(table_, replaced.history_row);
  return replaced;
}

void LiveRows::put_element(ByteView name, const NowRow* was, Revision modified, ByteView value) {
  CAPSTAN_ASSERT(is_element(name) && !pages_.holds(name));
  // Other code can read between two writes of a sliced command, so a row never lacks its value.
  const bool is_large = value.size() > kInlineValueBytesMax;
  if (is_large) table_.put(Space::kOrder, large_value_key(name), value);
  encoded_.clear();
  const Revision created = was != nullptr ? Revision{was->head.create} : modified;
  put_element_row(encoded_, element_row(created, modified, value));
  table_.put(Space::kNow, name, encoded_);
  if (was != nullptr && !is_large && has_large_value(*was)) {
    table_.erase(Space::kOrder, large_value_key(name));
  }
}

void LiveRows::erase_element(ByteView name, const NowRow& was) {
  table_.erase(Space::kNow, name);
  if (has_large_value(was)) table_.erase(Space::kOrder, large_value_key(name));
}

}  // namespace capstan::cp
