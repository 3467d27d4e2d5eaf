// ap/replica/saved_state.cc has the layout of the rows.
#include "ap/replica/collected_deletes.h"

#include <algorithm>

#include "ap/key/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/concat.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

// Such a row is written together with the erasure of the cell, so a crash keeps both or neither.
constexpr ByteView kCollectedPrefix = "ap.c", kCollectedEnd = "ap.d";
constexpr ByteView kUnlistedName = "ap.h", kReportedName = "ap.i", kReportedEnd = "ap.j";

std::string collected_key(ByteView key) { return concat(kCollectedPrefix, key); }

LwwTag decode_collected(ByteView value) {
  Reader in(value);
  const Actor actor = read_actor(in);
  const Sequence sequence{in.u64_be()};
  const Stamp stamp{in.done() ? 0 : in.u64_be()};  // older data has none
  CAPSTAN_ASSERT(in.done());
  return {stamp, {actor, sequence}};
}

// Reads the rows from kUnlistedName on.
Visitor reported_reader(DeletedKeys& list) {
  return [&list](ByteView name, ByteView value) {
    if (name != kUnlistedName && name != kReportedName) return false;
    Reader in(value);
    const Stamp unlisted = name == kUnlistedName ? Stamp{in.u64_be()} : list.unlisted();
    if (name == kReportedName) list = DeletedKeys::read(in);
    CAPSTAN_ASSERT(in.done());
    list.raise_unlisted(unlisted);
    return true;
  };
}

std::string encode_unlisted(const DeletedKeys& list) {
  std::string bytes;
  put_u64_be(bytes, list.unlisted().value);
  return bytes;
}

std::string encode_reported(const DeletedKeys& list) {
  std::string bytes;
  list.put(bytes);
  return bytes;
}

}  // namespace

void CollectedDeletes::load() {
  table_.scan(Space::kMeta, kUnlistedName, kReportedEnd, reported_reader(reported_));
  table_.scan(Space::kMeta, kCollectedPrefix, kCollectedEnd, [this](ByteView name, ByteView value) {
    const auto at = own_.emplace(name.substr(kCollectedPrefix.size()), decode_collected(value));
    order_.emplace_back(at.first->second.stamp, at.first->first);
    return true;
  });
  std::ranges::sort(order_);
}

void CollectedDeletes::save() {
  if (reported_.unlisted() == Stamp()) return;
  table_.put(Space::kMeta, kUnlistedName, encode_unlisted(reported_));
}

void CollectedDeletes::add(const std::string& key, const LwwTag& tag,
                           const std::function<void(const Dot&)>& dropped) {
  const Dot earlier = std::exchange(own_[key], tag).dot;
  if (earlier && earlier != tag.dot && !is_expiry(key) && !key_mutants::shared_name_drops_delete) {
    dropped(earlier);
  }
  order_.emplace_back(tag.stamp, key);
  std::string bytes;
  put_actor(bytes, tag.dot.actor);
  put_u64_be(bytes, tag.dot.sequence.value);
  put_u64_be(bytes, tag.stamp.value);
  table_.put(Space::kMeta, collected_key(key), bytes);
  if (order_.size() <= kCollectedDeletesMax) return;
  const auto [stamp, oldest] = std::move(order_.front());
  order_.pop_front();
  const auto at = own_.find(oldest);
  if (at == own_.end() || at->second.stamp != stamp) return;
  const Dot evicted = at->second.dot;
  reported_.raise_unlisted(stamp);
  own_.erase(at);
  table_.erase(Space::kMeta, collected_key(oldest));
  CAPSTAN_ASSERT(own_.size() <= order_.size());
  if (!is_expiry(oldest)) dropped(evicted);
}

std::optional<LwwTag> CollectedDeletes::remove(const std::string& key) {
  const auto entry = own_.extract(key);
  if (!entry) return std::nullopt;
  table_.erase(Space::kMeta, collected_key(key));
  return entry.mapped();
}

void CollectedDeletes::merge(const DeletedKeys& reported) {
  reported_.raise_unlisted(reported.unlisted());
  if (reported.entries().empty()) return;
  reported_.add(reported.entries(), kCollectedDeletesMax);
  table_.put(Space::kMeta, kReportedName, encode_reported(reported_));
}

Stamp CollectedDeletes::until(const std::string& key, bool listed_only) const {
  const auto at = own_.find(key);
  return std::max(at == own_.end() ? Stamp() : at->second.stamp, reported_.until(key, listed_only));
}

std::vector<std::pair<ByteView, LwwTag>> CollectedDeletes::own() const {
  std::vector<std::pair<ByteView, LwwTag>> sorted;
  sorted.reserve(own_.size());
  for (const auto& [key, tag] : own_) sorted.emplace_back(key, tag);
  std::ranges::sort(sorted, {}, &std::pair<ByteView, LwwTag>::first);
  return sorted;
}

DeletedKeys CollectedDeletes::list(std::size_t capacity) const {
  std::vector<DeletedKeys::Entry> entries;
  entries.reserve(own_.size());
  for (const auto& [key, tag] : own_) entries.push_back({xxh3(key), tag.stamp});
  DeletedKeys all = reported_;
  all.add(entries, capacity);
  return all;
}

Dot CollectedDeletes::dot_of(const RowScan& scan, const std::string& key) {
  const std::string wanted = collected_key(key);
  Dot dot;
  scan(Space::kMeta, wanted, [&](ByteView name, ByteView value) {
    if (name == wanted) dot = decode_collected(value).dot;
    return false;
  });
  return dot;
}

Result<DeletedKeys> CollectedDeletes::list_of(const BaseView& base) {
  DeletedKeys all;
  std::vector<DeletedKeys::Entry> entries;
  Status read = base.scan(Space::kMeta, kCollectedPrefix, [&](ByteView name, ByteView value) {
    if (!name.starts_with(kCollectedPrefix)) return false;
    entries.push_back({xxh3(name.substr(kCollectedPrefix.size())), decode_collected(value).stamp});
    return true;
  });
  if (read) read = base.scan(Space::kMeta, kUnlistedName, reported_reader(all));
  if (!read) return std::unexpected(read.error());
  all.add(entries, kCollectedDeletesMax);
  return all;
}

std::vector<Change> CollectedDeletes::rows_of(const DeletedKeys& list) {
  std::vector<Change> rows{{Space::kMeta, std::string(kUnlistedName), encode_unlisted(list)}};
  if (list.entries().empty()) return rows;
  rows.push_back({Space::kMeta, std::string(kReportedName), encode_reported(list)});
  return rows;
}

}  // namespace capstan::ap
