#include "ap/replica/stored_changes.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "ap/key/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/concat.h"

namespace capstan::ap {
namespace {

constexpr ByteView kChangeSpansRow = "I", kChangeRows = "i", kChangeRowsEnd = "j";

std::string change_row(Bucket bucket, const Dot& dot) {
  std::string row(kChangeRows);
  row.push_back(static_cast<char>(bucket));
  for (const std::uint64_t part :
       {dot.actor.node.value, std::uint64_t{dot.actor.incarnation}, dot.sequence.value}) {
    put_u64_be(row, part);
  }
  return row;
}

std::pair<Bucket, Dot> parse_change_row(ByteView row) {
  Reader in(row.substr(kChangeRows.size() + 1));
  return {static_cast<Bucket>(static_cast<unsigned char>(row[kChangeRows.size()])),
          {{{in.u64_be()}, static_cast<Incarnation>(in.u64_be())}, {in.u64_be()}}};
}

}  // namespace

void StoredChanges::load() {
  const std::optional<std::string> row = table_.get(Space::kOrder, kChangeSpansRow);
  if (!row) return;
  for (Reader in(*row); in.ok() && !in.done();) {
    spans_.append({read_actor(in), {in.varint()}, {in.varint()}});
  }
  needs_pass_ = true;
}

void StoredChanges::save() {
  std::string row;
  for (const DotSpan& span : spans_) {
    put_actor(row, span.actor);
    put_varint(row, span.after.value);
    put_varint(row, span.last.value);
  }
  table_.put(Space::kOrder, kChangeSpansRow, row);
}

void StoredChanges::widen(const DotSpans& by) {
  for (const DotSpan& span : by) spans_.widen(span);
  save();
}

void StoredChanges::add(Bucket bucket, const Dot& dot, ByteView key, bool deletes) {
  CAPSTAN_ASSERT(covers(dot));
  table_.put(Space::kOrder, change_row(bucket, dot),
             concat(ByteView(deletes ? "\1" : "\0", 1), key));
}

void StoredChanges::remove(Bucket bucket, const Dot& dot) {
  table_.erase(Space::kOrder, change_row(bucket, dot));
}

void StoredChanges::scan(Bucket bucket, const DotSpans& dots,
                         const std::function<void(ByteView)>& visit) const {
  for (const DotSpan& span : dots) {
    table_.scan(Space::kOrder, change_row(bucket, {span.actor, next(span.after)}),
                change_row(bucket, {span.actor, span.last}) + '\0',
                [&](ByteView /*row*/, ByteView entry) {
                  visit(entry.substr(1));
                  return true;
                });
  }
}

// The spans shrink first, so an entry that is added during the pass is never taken for a stable
// one.
bool StoredChanges::trim(const VersionVector& stable, std::size_t limit, const Visit& tombstone) {
  if (DotSpans rest = beyond(stable); rest != spans_) {
    spans_ = key_mutants::stored_changes_trimmed_whole ? DotSpans() : std::move(rest);
    save();
    needs_pass_ = true;
  }
  if (next_row_.empty() && !std::exchange(needs_pass_, false)) return true;
  if (next_row_.empty()) next_row_ = kChangeRows;
  std::vector<std::pair<std::string, std::optional<std::string>>> found;  // with a tombstone's key
  const auto visit = [&](ByteView row, ByteView entry) {
    const auto [bucket, dot] = parse_change_row(row);
    if (found.size() == limit) {
      next_row_ = row;
    } else if (const DotSpan* span = std::ranges::find(spans_, dot.actor, &DotSpan::actor);
               covers(dot)) {
      next_row_ = change_row(bucket, {dot.actor, span->last}) + '\0';
    } else {
      found.emplace_back(
          row, entry.front() != 0 ? std::optional<std::string>(entry.substr(1)) : std::nullopt);
    }
    return next_row_.empty();
  };
  while (!next_row_.empty() && found.size() < limit) {
    table_.scan(Space::kOrder, std::exchange(next_row_, {}), kChangeRowsEnd, visit);
  }
  for (const auto& [row, key] : found) table_.erase(Space::kOrder, row);
  for (const auto& [row, key] : found) {
    const auto [bucket, dot] = parse_change_row(row);
    if (key) tombstone(bucket, dot, *key);
  }
  const bool is_done = next_row_.empty() && !needs_pass_;
  if (is_done && spans_.empty()) table_.erase(Space::kOrder, kChangeSpansRow);
  return is_done;
}

}  // namespace capstan::ap
