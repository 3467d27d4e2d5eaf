#include "cp/state/orphan_expiry.h"

#include <algorithm>
#include <utility>

#include "core/util/coding.h"
#include "core/util/trace.h"
#include "cp/raft/mutants.h"
#include "cp/state/mvcc_data.h"
#include "cp/state/pages/collections.h"
#include "datatypes/data_elements.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "engine/request_keys.h"

namespace capstan::cp {
namespace {

constexpr ByteView kPendingTtlPrefix = "cp/orphan-ttl/", kPendingTtlEnd = "cp/orphan-ttl0";

std::string merged_prefix(Epoch epoch) {
  std::string prefix = "cp/orphan-merged/";
  put_u64_be(prefix, epoch.value);
  return prefix;
}

void erase_meta_rows(Table& table, ByteView from, ByteView to) {
  std::vector<std::string> names;
  table.scan(Space::kMeta, from, to, [&](ByteView name, ByteView) {
    names.emplace_back(name);
    return true;
  });
  for (const std::string& name : names) table.erase(Space::kMeta, name);
}

struct ReportedExpiry {
  std::int64_t deadline = 0;
  std::uint8_t flags = 0;
};
constexpr std::uint8_t kReplacesTtl = 1, kTtlStaysListed = 2;

// No client's key has a collection of this type.
std::string reported_expiry_prefix(const std::string& key) {
  return expiry_name(collection_name(key, DataType::kExpiry));
}

std::optional<ReportedExpiry> reported_expiry(const Orphan& orphan) {
  if (!is_expiry(orphan.name)) return std::nullopt;
  const std::string prefix = reported_expiry_prefix(key_of_row(orphan.name));
  if (!orphan.name.starts_with(prefix)) return std::nullopt;
  Reader in(ByteView(orphan.name).substr(prefix.size()));
  const ReportedExpiry expiry{static_cast<std::int64_t>(in.u64_be()), in.u8()};
  return in.done() ? std::optional(expiry) : std::nullopt;
}

bool stays_listed_if_skipped(const Orphan& orphan) {
  return (reported_expiry(orphan).value_or(ReportedExpiry()).flags & kTtlStaysListed) != 0;
}

Orphan expiry_row_orphan(MemberId member, const std::string& key, std::int64_t deadline) {
  Orphan orphan{.member = member, .name = expiry_name(key)};
  if (deadline < kNever) orphan.value = std::to_string(deadline);
  return orphan;
}

}  // namespace

Orphan OrphanExpiry::orphan_of(MemberId member, const std::string& key, std::int64_t deadline,
                               bool replaces, bool stays_listed) {
  Orphan orphan{.member = member, .name = reported_expiry_prefix(key)};
  put_u64_be(orphan.name, static_cast<std::uint64_t>(deadline));
  put_u8(orphan.name, static_cast<std::uint8_t>((replaces ? kReplacesTtl : 0) |
                                                (stays_listed ? kTtlStaysListed : 0)));
  return orphan;
}

Orphan OrphanExpiry::shown(Orphan orphan) {
  const std::optional<ReportedExpiry> expiry = reported_expiry(orphan);
  if (!expiry) return orphan;
  return expiry_row_orphan(orphan.member, key_of_row(orphan.name), expiry->deadline);
}

bool OrphanExpiry::is_discardable(const Orphan& orphan) {
  return reported_expiry(orphan) && !stays_listed_if_skipped(orphan);
}

bool OrphanExpiry::changed_since(const std::string& key, Revision revision) const {
  const MvccData store(mvcc_, leases_);
  if (store.last_change(key) > std::max(revision, mvcc_.facts().compacted)) return true;
  if (revision >= mvcc_.facts().compacted) return false;
  for (const std::string& name : {key, expiry_name(key), generation_name(key)}) {
    const std::optional<KeyValue> row = mvcc_.get_metadata(name);
    if (row && row->mod_revision > revision) return true;
  }
  const std::uint64_t generation = data::generation_of(store, key);
  return std::ranges::any_of(kDataTypes, [&](DataType type) {
    return mvcc_.collections().revision_of(collection_name(key, type, generation)) > revision;
  });
}

// A member that applied an unfinished merge with release 0.2.0 lacks these rows.
void OrphanExpiry::reported(const KeyspaceRule& rule, const std::vector<Orphan>& orphans) {
  if (std::ranges::none_of(orphans, stays_listed_if_skipped)) return;
  erase_meta_rows(mvcc_.table(), merged_prefix(rule.epoch), merged_prefix(next(rule.epoch)));
}

void OrphanExpiry::before_merge(const KeyspaceRule& rule, const Orphan& orphan, Revision switched) {
  if (orphan.name.empty()) return;
  const std::string key = key_of_row(orphan.name);
  const auto [at, first] = command_.try_emplace(key);
  Touched& touched = at->second;
  if (first) {
    const std::string name = merged_prefix(rule.epoch) + key;
    const std::optional<std::string> earlier = mvcc_.table().get(Space::kMeta, name);
    if (earlier) mvcc_.table().erase(Space::kMeta, name);
    touched.unchanged = !changed_since(key, earlier ? Revision{Reader(*earlier).u64()} : switched);
    if (const auto waiting = pending_[rule.epoch].extract(key)) {
      if (!changed_since(key, waiting.mapped().merged))
        touched.deadline = waiting.mapped().deadline;
    }
  }
  if (const std::optional<ReportedExpiry> expiry = reported_expiry(orphan)) {
    touched.deadline = expiry->deadline;
    const bool replaces = (expiry->flags & kReplacesTtl) != 0;
    const bool has_ttl = mvcc_.get_metadata(expiry_name(key)).has_value();
    if (replaces && !has_ttl) touched.unchanged = false;
    const bool has_effect = has_ttl || expiry->deadline < kNever;
    if (has_effect && stays_listed_if_skipped(orphan)) touched.listed_if_changed.push_back(orphan);
  }
}

bool OrphanExpiry::is_outdated(const Orphan& orphan) const {
  if (!orphan.is_renewed && !orphan.has_deadline) return false;
  const std::string key = key_of_row(orphan.name);
  if (command_.at(key).unchanged || Mutants::on(Mutant::kOutdatedOrphanMerges)) return false;
  const MvccData store(mvcc_, leases_);
  return orphan.is_renewed || (!store.has(key) && !data::has_collection(store, key));
}

void OrphanExpiry::not_merged(const Orphan& orphan) {
  if (orphan.name.empty()) return;
  Touched& touched = command_[key_of_row(orphan.name)];
  touched.unchanged = false;
  std::erase_if(touched.listed_if_changed, [&](const Orphan& other) {
    return other.name == orphan.name && other.member == orphan.member;
  });
}

std::vector<Orphan> OrphanExpiry::take_skipped() {
  std::vector<Orphan> skipped;
  for (auto& [key, touched] : command_) {
    if (touched.unchanged) continue;
    for (Orphan& orphan : std::exchange(touched.listed_if_changed, {})) {
      skipped.push_back(std::move(orphan));
    }
  }
  return skipped;
}

void OrphanExpiry::after_merge(const KeyspaceRule& rule, bool finished) {
  for (const auto& [key, touched] : std::exchange(command_, {})) {
    if (touched.unchanged) {
      std::string revision;
      put_u64(revision, mvcc_.revision().value);
      if (!finished) mvcc_.table().put(Space::kMeta, merged_prefix(rule.epoch) + key, revision);
      if (touched.deadline) pending_[rule.epoch][key] = {*touched.deadline, mvcc_.revision()};
    } else if (touched.deadline) {
      trace(Level::kWarn, "orphan_ttl_skipped",
            "an orphaned TTL change was not merged, because the key has changed since the switch",
            {{"key", key}});
    }
  }
  if (finished) {
    erase_meta_rows(mvcc_.table(), merged_prefix(rule.epoch), merged_prefix(next(rule.epoch)));
  }
  store();
}

void OrphanExpiry::load() {
  pending_.clear();
  mvcc_.table().scan(Space::kMeta, kPendingTtlPrefix, kPendingTtlEnd,
                     [&](ByteView name, ByteView row) {
                       Reader parts(name.substr(kPendingTtlPrefix.size())), in(row);
                       auto& keys = pending_[Epoch{parts.u64_be()}];
                       keys[std::string(parts.raw(parts.left()))] = {
                           static_cast<std::int64_t>(in.u64()), {in.u64()}};
                       return true;
                     });
}

// Replaces the rows of earlier merges.
void OrphanExpiry::store() {
  Table& table = mvcc_.table();
  erase_meta_rows(table, kPendingTtlPrefix, kPendingTtlEnd);
  for (auto& [epoch, keys] : pending_) {
    std::erase_if(keys, [&](const auto& one) { return !is_needed(one.first, one.second); });
    for (const auto& [key, expiry] : keys) {
      std::string name(kPendingTtlPrefix), row;
      put_u64_be(name, epoch.value);
      put_u64(row, static_cast<std::uint64_t>(expiry.deadline));
      put_u64(row, expiry.merged.value);
      table.put(Space::kMeta, name + key, row);
    }
  }
}

bool OrphanExpiry::is_needed(const std::string& key, const Pending& expiry) const {
  const MvccData store(mvcc_, leases_);
  if (changed_since(key, expiry.merged) || data::has_ended(store, key)) return false;
  if (expiry.deadline >= kNever) return data::moment_of(store, key).has_value();
  return store.has(key) || data::has_collection(store, key);
}

std::vector<Orphan> OrphanExpiry::pending(const KeyspaceRule& rule, std::size_t max) const {
  std::vector<Orphan> orphans;
  const auto found = pending_.find(rule.epoch);
  if (found == pending_.end()) return orphans;
  auto& keys = found->second;
  for (auto at = keys.begin(); at != keys.end() && orphans.size() < max;) {
    if (is_needed(at->first, at->second)) {
      orphans.push_back(expiry_row_orphan({}, at->first, at->second.deadline));
      ++at;
    } else {
      at = keys.erase(at);
    }
  }
  if (keys.empty()) pending_.erase(found);
  return orphans;
}

bool OrphanExpiry::names_expired_key(const KeyspaceRules& rules, const RequestBody& request,
                                     std::int64_t unix_ms) const {
  bool found = false;
  for (const auto& [epoch, keys] : pending_) {
    each_named_range(request, [&](const KeyBounds& bounds) {
      for (auto at = keys.lower_bound(bounds.from);
           !found && at != keys.end() && bounds.contains(at->first); ++at) {
        found = at->second.deadline <= unix_ms && rules.of(at->first).epoch == epoch &&
                is_needed(at->first, at->second);
      }
    });
  }
  return found;
}

std::vector<TxnRequest> OrphanExpiry::transactions(const KeyspaceRule& rule,
                                                   std::size_t max) const {
  std::vector<TxnRequest> all;
  for (const Orphan& orphan : pending(rule, max)) {
    const std::string key = key_of_row(orphan.name);
    TxnRequest& txn = all.emplace_back();
    txn.in_order = true;
    txn.compare.push_back({CompareResult::kLess,
                           CompareTarget::kLastChange,
                           {key, ""},
                           static_cast<std::int64_t>(next(mvcc_.revision()).value),
                           ""});
    txn.success.push_back({orphan.value ? DataRequest{{"pexpireat", key, *orphan.value}}
                                        : DataRequest{{"persist", key}}});
  }
  return all;
}

}  // namespace capstan::cp
