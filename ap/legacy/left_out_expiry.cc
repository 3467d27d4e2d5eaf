#include "ap/legacy/left_out_expiry.h"

#include <algorithm>
#include <utility>

#include "ap/legacy/expiry_rows.h"
#include "datatypes/element.h"

namespace capstan::ap::legacy {
namespace {

// Stands for the delete that expiry would have written. Real node IDs are odd.
constexpr Dot kExpiryDelete{{{2}, 1}, {1}};

Cell cell_or_empty(const std::optional<std::string>& bytes) {
  return bytes ? decode_cell(*bytes) : Cell();
}

// A seal does not depend on a clock.
std::int64_t deadline_among(const std::vector<Moment>& times) {
  const std::optional<Moment> latest = latest_expiry(times);
  if (!latest) return kNever;
  return latest->open() ? std::min(latest->ms, kNever) : 0;
}

}  // namespace

LeftOutExpiry::LeftOutExpiry(const ExcludedRows& replicas, const std::string& key,
                             const std::optional<std::string>& key_outline,
                             const std::optional<std::string>& expiry_outline) {
  const auto in_cut = [&](const Dot& dot) { return replicas.cut.covers(dot); };
  const auto seen = [&](const Dot& dot) { return replicas.seen.covers(dot); };
  const auto unreported = [&](const Sibling& one) { return !in_cut(one.dot); };
  const Cell ours = cell_or_empty(replicas.rows.get(Space::kCell, key));
  const Cell theirs = cell_or_empty(key_outline);
  const bool wins = ours.has_register() && !in_cut(ours.tag.dot) && ours.tag > theirs.tag;
  const bool is_expired_there = theirs.version != 0 && theirs.tag == ours.tag;
  const Dot content = content_of(wins || !key_outline || is_expired_there ? ours : theirs);

  const Siblings own = cell_or_empty(replicas.rows.get(Space::kCell, expiry_name(key))).siblings;
  Siblings others = expiry_outline ? decode_cell(*expiry_outline).siblings : own;
  // A leader of release 0.2.0 stores no outlines of expiry rows.
  if (!expiry_outline) others.drop(unreported);
  Siblings at_switch = others;
  at_switch.drop(unreported);
  has_orphaned_deadline_ = std::ranges::any_of(others.all(), unreported);
  others_had_deadline_ =
      !wins && deadline_among(applicable_expiries(moments_of(at_switch), content)) < kNever;
  Cell merged;
  merged.siblings = others;
  const bool changed = merged.siblings.merge(own, seen, in_cut);
  if (changed && !merged.empty()) outline_ = encode_cell(merged);
  is_news_ = changed || wins;

  const std::int64_t deadline =
      deadline_among(applicable_expiries(moments_of(merged.siblings), content));
  saved_ = deadline > replicas.now_ms;
  if (saved_) deadline_ = deadline;
  is_kept_ =
      saved_ && own.live() && !applicable_expiries(moments_of(merged.siblings), content).empty();
  has_own_time_ = std::ranges::any_of(own.all(), unreported);
  std::vector<Moment> times = applicable_expiries(moments_of(own), content_of(ours));
  if (deadline_among(times) <= replicas.now_ms) ended_ = std::move(times);
  // The log removes the key itself if the other members had the same deadline.
  ends_for_others_ = !saved_ && std::ranges::any_of(own.all(), unreported);

  if (!ours.marked) return;
  const ExpiryMark mark = combined_mark(ours);
  is_hidden_ = !ours.live() && !own.live() && live_collections(replicas.rows, key).empty();
  marks_reach_others_ = std::ranges::any_of(ours.siblings.all(), unreported);
  for (const Sibling& one : at_switch.all()) {
    if (!one.value) continue;
    const Renewal theirs_time{one.dot, decode_moment(*one.value)};
    is_renewed_ |= theirs_time.overrules(mark);
    if (is_renewed_ || theirs_time.time.ms <= mark.ms) marks_reach_others_ = false;
  }
}

Cell LeftOutExpiry::unmarked(const Cell& cell) const {
  if (!cell.marked) return cell;
  Cell rest = without_marks(cell);
  if (is_renewed_) rest.counter = cell.counter;
  if (!marks_reach_others_) return rest;
  if (has_hidden_register(cell)) rest.tag = {cell.tag.stamp.just_after(), kExpiryDelete};
  if (!rest.counter.empty() && !rest.counter.live()) rest.counter.reset(kExpiryDelete);
  if (!rest.live()) rest.version = 0;
  return rest;
}

bool LeftOutExpiry::removes(ByteView name, const Cell& cell) const {
  if (!has_ended() || !cell.live()) return false;
  const bool is_key = !is_element(name);
  if (saved_ && is_key && content_of(cell)) return false;
  return !has_seal(ended_) || is_whole(sealed_part(ended_, cell, is_key), cell) ||
         latest_expiry(ended_).value_or(Moment{}).open();
}

std::optional<Cell> LeftOutExpiry::after_expiry(Cell cell) const {
  if (!ends_for_others_) return std::nullopt;
  if (content_of(cell)) {
    cell.tag = {cell.tag.stamp.just_after(), kExpiryDelete};
    cell.deletes = true;
    cell.value.clear();
  }
  if (cell.counter.live()) cell.counter.reset(kExpiryDelete);
  cell.version = 0;
  return cell;
}

}  // namespace capstan::ap::legacy
