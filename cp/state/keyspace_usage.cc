#include "cp/state/keyspace_usage.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "datatypes/data_size.h"

namespace capstan::cp {

void KeyspaceUsage::follow(const KeyspaceRules& rules, bool rows_replaced) {
  if (rows_replaced) keyspaces_.clear();
  std::vector<Keyspace> wanted;
  for (const KeyspaceRule& rule : rules.all()) {
    Keyspace& one = wanted.emplace_back(rule.prefix, rule.options.quota_bytes() > 0);
    if (!one.has_quota) continue;
    one.next = rule.prefix;
    for (const KeyspaceRule& other : rules.all()) {
      if (other.prefix.starts_with(rule.prefix)) one.inner.push_back(other.prefix);
    }
    const auto old = std::ranges::find(keyspaces_, rule.prefix, &Keyspace::prefix);
    if (old == keyspaces_.end() || !old->has_quota) continue;
    one.assumed = bytes_of(rule);
    if (old->inner == one.inner) one = *old;
  }
  keyspaces_ = std::move(wanted);
  has_quota_ = std::ranges::any_of(keyspaces_, &Keyspace::has_quota);
}

// A longer prefix follows the shorter ones that it extends.
KeyspaceUsage::Keyspace& KeyspaceUsage::keyspace_of(ByteView name) {
  if (keyspaces_.size() == 1) return keyspaces_.front();
  const std::string key = is_element(name) ? collection_of(name).key : std::string(name);
  return *std::ranges::find_if(keyspaces_ | std::views::reverse,
                               [&](const Keyspace& one) { return key.starts_with(one.prefix); });
}

// The walk visits the strings of a prefix, and then its elements.
bool KeyspaceUsage::count_some(std::size_t rows_max) {
  const auto open =
      std::ranges::find_if(keyspaces_, [](const auto& one) { return bool(one.next); });
  if (open == keyspaces_.end()) return false;
  const std::string from = open->next.value_or("");
  const KeyBounds keys(KeyRange{open->prefix, end_of_prefix(open->prefix)});
  const bool is_at_elements = is_element(from);
  const std::string elements_end = is_element(keys.to) ? "" : collections_from(keys.to);
  open->next = is_at_elements ? std::nullopt : std::optional(collections_from(open->prefix));
  rows_.each(from, is_at_elements ? elements_end : keys.to, [&](ByteView name, const NowRow& row) {
    if (rows_max-- == 0) {
      open->next = name;
      return false;
    }
    if (&keyspace_of(name) == &*open) open->bytes += size_of(name, &row);
    return true;
  });
  return true;
}

std::uint64_t KeyspaceUsage::bytes_of(const KeyspaceRule& rule) const {
  const auto found = std::ranges::find(keyspaces_, rule.prefix, &Keyspace::prefix);
  if (found == keyspaces_.end()) return 0;
  return found->next ? std::max(found->bytes, found->assumed) : found->bytes;
}

std::uint64_t KeyspaceUsage::size_of(ByteView name, const NowRow* row) const {
  if (row == nullptr) return 0;
  return row_size(name, row->value_size ? *row->value_size : rows_.value_of(name, *row).size());
}

void KeyspaceUsage::changed(ByteView name, std::uint64_t was, std::uint64_t is, bool keeps_old) {
  growth_ += static_cast<std::int64_t>(is - (keeps_old && is > 0 ? 0 : was));
  if (!has_quota_ || was == is) return;
  Keyspace& keyspace = keyspace_of(name);
  const bool is_counted =
      !keyspace.next || name < *keyspace.next || Mutants::on(Mutant::kUsageCountedTwice);
  if (keyspace.has_quota && is_counted) keyspace.pending += is - was;
  keyspace.assumed_pending += is - was;
}

void KeyspaceUsage::commit() {
  if (has_quota_) {
    for (Keyspace& keyspace : keyspaces_) {
      keyspace.bytes += keyspace.pending;
      const auto assumed = static_cast<std::int64_t>(keyspace.assumed + keyspace.assumed_pending);
      if (keyspace.assumed > 0) keyspace.assumed = assumed > 0 ? std::uint64_t(assumed) : 0;
    }
  }
  roll_back();
}

void KeyspaceUsage::roll_back() {
  measures_growth_ = false;
  growth_ = 0;
  if (!has_quota_) return;
  for (Keyspace& keyspace : keyspaces_) keyspace.pending = keyspace.assumed_pending = 0;
}

}  // namespace capstan::cp
