// An AccessMessage (notation: core/util/coding.h): b prefix, and then u32 access_hash() of each
// key.
#include "node/machine/cache/cache_keeper.h"

#include <algorithm>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/coding.h"
#include "cp/engine/engine.h"
#include "engine/request_check.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr std::uint64_t kSamplePercent = 85, kEvictPercent = 95, kWaitPercent = 110;
constexpr std::uint64_t kEvictedPercent = 3;  // in one run
constexpr std::size_t kUnsentBytesMax = 32 << 10;

std::uint64_t share_of_quota(const KeyspaceRule& rule, std::uint64_t percent) {
  const std::uint64_t quota = rule.options.quota_bytes();
  return quota / 100 * percent + quota % 100 * percent / 100;
}

std::uint64_t lowest_goal(const KeyspaceRule& rule) {
  return share_of_quota(rule, kEvictPercent - kEvictedPercent);
}

std::vector<KeyRange> evictable_ranges(const KeyspaceRules& rules, const KeyspaceRule& rule) {
  if (mutants::inner_keyspace_evicted) return ranges_of(KeyspaceRules(), KeyspaceRules().own());
  return ranges_of(rules, rule);
}

}  // namespace

// A cache keeps its ranking while only other rules change.
void CacheKeeper::follow_rules() {
  const std::uint64_t version = groups_.log() != nullptr ? groups_.log()->keyspaces().version() : 0;
  if (std::exchange(rules_version_, version) == version) return;
  const KeyspaceRules& rules = groups_.rules();
  auto old = std::exchange(caches_, {});
  for (const KeyspaceRule& rule : rules.all()) {
    if (!rule.options.evicts()) continue;
    std::shared_ptr<Cache>& cache = caches_[rule.prefix] = std::move(old[rule.prefix]);
    if (cache != nullptr && cache->options.policy() == rule.options.policy() &&
        cache->options.quota_bytes() >= rule.options.quota_bytes()) {
      cache->evictor.set_ranges(evictable_ranges(rules, rule));
    } else {
      cache = std::make_shared<Cache>(
          rule.options, Evictor(rule.options, evictable_ranges(rules, rule), config_.seed));
    }
  }
}

CacheKeeper::Cache* CacheKeeper::cache_of(ByteView prefix) const {
  const auto found = caches_.find(prefix);
  return found != caches_.end() ? found->second.get() : nullptr;
}

void CacheKeeper::touch(const KeyspaceRule& rule, ByteView key, bool writes) {
  Cache* cache = cache_of(rule.prefix);
  if (cache == nullptr || !cache->evictor.ranks_by_use()) return;
  const std::uint32_t hash = access_hash(key);
  cache->evictor.touch(hash);
  cache->has_written |= writes;
  put_u32(cache->unsent, hash);
  if (cache->unsent.size() >= kUnsentBytesMax) send_accesses(rule.prefix, *cache);
}

void CacheKeeper::touch(const RequestBody& body) {
  if (caches_.empty()) return;
  each_named_range(body, [&, writes = is_write(body)](const KeyBounds& keys) {
    if (keys.single) touch(groups_.rules().of(keys.from), keys.from, writes);
  });
}

void CacheKeeper::receive(const AccessMessage& message) {
  Reader in(message.bytes);
  Cache* cache = cache_of(in.bytes());
  while (cache != nullptr && in.ok() && in.left() >= sizeof(std::uint32_t)) {
    cache->evictor.touch(in.u32());
  }
}

// A link that is behind gets nothing, so these hints take only a share of it.
void CacheKeeper::send_accesses(const std::string& prefix, Cache& cache) {
  cache.has_written = false;
  if (cache.unsent.empty()) return;
  AccessMessage message;
  put_bytes(message.bytes, prefix);
  message.bytes += std::exchange(cache.unsent, {});
  if (mutants::accesses_not_shared) return;
  for (const MemberId peer : node_.peers()) {
    if (sender_.stream(peer, kAccessStream).queued_bytes < kUnsentBytesMax) {
      sender_.send(peer, message);
    }
  }
}

CacheKeeper::Room CacheKeeper::room(const KeyspaceRule& rule, std::size_t bytes) const {
  if (rule.options.evicts() && bytes > lowest_goal(rule)) return Room::kNone;
  const std::uint64_t quota = rule.options.quota_bytes();
  const std::uint64_t used = quota > 0 ? node_.store_of(rule).value_or(Store()).used_bytes : 0;
  if (quota == 0 || used < quota) return Room::kEnough;
  const Cache* cache = cache_of(rule.prefix);
  if (!rule.options.evicts() || (cache != nullptr && cache->evictor.is_exhausted())) {
    return Room::kNone;
  }
  const bool waits = used >= share_of_quota(rule, kWaitPercent) && !mutants::writes_outrun_eviction;
  return waits ? Room::kAfterEviction : Room::kEnough;
}

std::pair<const KeyspaceRule*, CacheKeeper::Room> CacheKeeper::least_room(
    const KeyspaceRule& rule, const RequestBody& write) const {
  std::pair least{&rule, room(rule, request_bytes(write))};
  each_named_range(write, [&](const KeyBounds& keys) {
    const KeyspaceRule& other = groups_.rules().of(keys.from);
    if (other.prefix != rule.prefix && room(other) > least.second) least = {&other, room(other)};
  });
  return least;
}

// A keyspace can be far above a quota that was lowered. A write then waits only for its own room.
Wait CacheKeeper::wait_for_room(const KeyspaceRule& rule, std::size_t bytes) {
  constexpr Micros kWaitMax = 10 * kSecond;
  const std::uint64_t used = node_.store_of(rule).value_or(Store()).used_bytes;
  if (Cache* cache = cache_of(rule.prefix)) {
    const std::uint64_t from = std::min(used, cache->goal.value_or(used));
    cache->goal = std::max(lowest_goal(rule), from - std::min<std::uint64_t>(from, 2 * bytes + 1));
  }
  const auto is_over = [this, prefix = rule.prefix, used, bytes](const Request& /*request*/) {
    const KeyspaceRule* now = groups_.rules().find(prefix);
    return now == nullptr || room(*now) != Room::kAfterEviction ||
           node_.store_of(*now).value_or(Store()).used_bytes + 2 * bytes < used;
  };
  return {is_over, kWaitMax,
          Refusal{Reason::kOverloaded,
                  "refused: the keyspace is above its quota, and its keys were not evicted in "
                  "time. Not applied; safe to retry."}};
}

void CacheKeeper::tick() {
  follow_rules();
  for (const auto& [prefix, cache] : caches_) send_accesses(prefix, *cache);
}

// The hash of a new key leaves with its write, or the leading node would take the key for cold.
void CacheKeeper::end_turn() {
  follow_rules();
  for (const auto& [prefix, cache] : caches_) {
    if (cache->has_written) send_accesses(prefix, *cache);
    if (groups_.now().monotonic >= cache->rests_until) {
      advance(*groups_.rules().find(prefix), cache);
    }
  }
}

void CacheKeeper::advance(const KeyspaceRule& rule, const std::shared_ptr<Cache>& cache) {
  const std::optional<Store> store = rule.fenced ? std::nullopt : node_.store_of(rule);
  if (!store) return;
  const std::uint64_t used = store->used_bytes;
  if (cache->goal && used <= *cache->goal) cache->goal.reset();
  if (used < share_of_quota(rule, kSamplePercent)) return;
  const bool leads = store->leads || mutants::every_replica_evicts;
  if (leads && used > share_of_quota(rule, kEvictPercent)) cache->goal = lowest_goal(rule);
  Evictor& evictor = cache->evictor;
  const bool removes = cache->goal && store->may_evict && !evictor.is_exhausted();
  // A node that removes nothing must still learn whether there are candidates.
  const Micros now = groups_.now().monotonic;
  if (!removes && used >= rule.options.quota_bytes() && now >= cache->pass_due_at) {
    constexpr Micros kPassInterval = 100 * kMillisecond;
    evictor.forget_pass();
    cache->pass_due_at = now + kPassInterval;
  }
  if (removes) {
    if (auto removal = evictor.next_removal(used - cache->goal.value_or(used))) {
      run(rule, cache, *std::move(removal), &Evictor::on_removal);
    }
  }
  if (!leads && !removes && used < rule.options.quota_bytes()) return;
  if (auto listing = evictor.next_listing(removes)) {
    run(rule, cache, *std::move(listing), &Evictor::on_listing);
  }
}

void CacheKeeper::run(const KeyspaceRule& rule, const std::shared_ptr<Cache>& cache,
                      DataRequest command, void (Evictor::*take)(const DataResult*)) {
  TxnRequest txn{.compare = {}, .success = {}, .failure = {}, .in_order = true};
  txn.success.push_back({std::move(command)});
  Request request = internal_request(std::move(txn));
  request.levels.read = ConsistencyLevel::kLocal;
  node_.submit(rule, std::move(request), [this, cache, take](const Reply& reply) {
    constexpr Micros kRetryDelay = 100 * kMillisecond;
    const auto* result = std::get_if<TxnResult>(&reply.body);
    const bool is_good = result != nullptr && reply.outcome <= Outcome::kOkLocal;
    (cache->evictor.*take)(is_good ? &std::get<DataResult>(result->responses.at(0).result)
                                   : nullptr);
    if (!is_good) cache->rests_until = groups_.now().monotonic + kRetryDelay;
    if (is_good && config_.wants_turn) config_.wants_turn(0);
  });
}

}  // namespace capstan::node
