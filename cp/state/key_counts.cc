#include "cp/state/key_counts.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "cp/state/now_row.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kKeyCountsBytesMax = std::size_t{8} << 20;  // about 8 million keys
constexpr std::size_t kSegmentOverheadBytes = 160;
constexpr std::size_t kSegmentSizesMax = 64;
// A segment has at least this fraction, and at most this multiple, of Query::segment_rows.
constexpr std::size_t kSegmentSpread = 4;
constexpr std::size_t kSegmentsPerRow = 4;  // that take as long to add up as a row takes to read

}  // namespace

std::optional<std::int64_t> KeyCounts::Segment::keys_at(Revision revision) const {
  if (Mutants::on(Mutant::kCountIgnoresRevision)) return sizes.back().keys;
  const auto later = std::ranges::upper_bound(sizes, revision, {}, &Size::since);
  return later == sizes.begin() ? std::nullopt : std::optional(std::prev(later)->keys);
}

std::size_t KeyCounts::bytes_of(const Segments::value_type& segment) {
  return kSegmentOverheadBytes + segment.first.size() + segment.second.from.size() +
         segment.second.sizes.capacity() * sizeof(Size);
}

KeyCounts::Part KeyCounts::first_part(const Query& query) {
  CAPSTAN_ASSERT(query.from < query.to && query.segment_rows > 0);
  const auto segment = segments_.upper_bound(query.from);
  if (segment == segments_.end()) return scan(query, query.to);
  if (const ByteView from = segment->second.from; from > query.from) {
    return scan(query, std::min(query.to, from));
  }
  return add_up(segment, query);
}

KeyCounts::Part KeyCounts::add_up(Segments::const_iterator segment, const Query& query) const {
  ByteView end = query.from;
  std::int64_t sum = 0;
  std::size_t added = 0;
  for (; segment != segments_.end() && added < query.segment_rows; ++segment, ++added) {
    const std::optional<std::int64_t> keys = segment->second.keys_at(query.at);
    if (!keys || segment->second.from != end || segment->first > query.to) break;
    sum += *keys;
    end = segment->first;
  }
  if (added == 0) return {std::string(std::min<ByteView>(query.to, segment->first)), std::nullopt};
  return {std::string(end), sum, 1 + added / kSegmentsPerRow};
}

// The size has been the same since the last creation or delete. Compacted deletes may be missing.
KeyCounts::Part KeyCounts::scan(const Query& query, ByteView to) {
  std::string end(to);
  Size size{query.compacted};
  const auto scan_space = [&](Space space, const auto& revision_of) {
    std::size_t rows = 0;
    table_.scan(space, query.from, std::string(end), [&](ByteView key, ByteView row) {
      if (rows == query.segment_rows) {
        end = key;
        return false;
      }
      ++rows;
      size.since = std::max(size.since, Revision{revision_of(row)});
      return true;
    });
    return rows;
  };
  const std::size_t deleted = scan_space(Space::kGone, [](ByteView row) {
    Reader in(row);
    return read_tip(in).at.revision;
  });
  const std::size_t live =
      scan_space(Space::kNow, [](ByteView row) { return parse_now(row).head.create; });
  size.keys = static_cast<std::int64_t>(live);
  Segment segment{std::string(query.from),
                  {size},
                  static_cast<std::int64_t>(kSegmentSpread * query.segment_rows)};
  Part part{end, segment.keys_at(query.at), std::max({live, deleted, std::size_t{1}})};
  if ((live + deleted) * kSegmentSpread >= query.segment_rows) {
    if (bytes_ > kKeyCountsBytesMax) clear();
    const auto [at, is_new] = segments_.emplace(std::move(end), std::move(segment));
    CAPSTAN_ASSERT(is_new);
    bytes_ += bytes_of(*at);
  }
  return part;
}

void KeyCounts::changed(ByteView key, int by, Revision revision) {
  const auto at = segments_.upper_bound(key);
  if (at == segments_.end() || key < at->second.from) return;
  last_change_ = revision;
  bytes_ -= bytes_of(*at);
  std::vector<Size>& sizes = at->second.sizes;
  CAPSTAN_ASSERT(sizes.back().since <= revision);
  if (sizes.back().since < revision) {
    if (sizes.size() == kSegmentSizesMax) sizes.erase(sizes.begin());
    sizes.push_back({revision, sizes.back().keys});
  }
  sizes.back().keys += by;
  CAPSTAN_ASSERT(sizes.back().keys >= 0);
  if (sizes.back().keys > at->second.keys_max || bytes_ > kKeyCountsBytesMax) {
    segments_.erase(at);
  } else {
    bytes_ += bytes_of(*at);
  }
}

void KeyCounts::roll_back(Revision current) {
  if (last_change_ > current) clear();
}

void KeyCounts::clear() {
  segments_.clear();
  bytes_ = 0;
  last_change_ = {};
}

}  // namespace capstan::cp
