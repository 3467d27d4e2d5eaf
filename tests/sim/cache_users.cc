#include "tests/sim/cache_users.h"

#include <algorithm>
#include <optional>
#include <utility>

namespace capstan::sim {
namespace {

constexpr const char* kCachePrefix = "~cache/";
constexpr const char* kCacheEnd = "~cache0";
constexpr std::uint64_t kCacheQuota = 3000;
constexpr std::size_t kCachedBytes = 100, kCacheEntryBytes = 16;  // see docs/keyspaces.md

std::string cached_value(const std::string& key) {
  return key + std::string(kCachedBytes - key.size(), '.');
}

}  // namespace

void CacheUsers::start() {
  if (cluster_.options.eviction && cluster_.options.keyspaces) step();
}

void CacheUsers::step() {
  if (cluster_.world.now() >= cluster_.options.chaos) return;
  cluster_.world.after(rng_.between(0, cluster_.options.chaos / 150), [this] { step(); });
  const int node = cluster_.nodes.pick(rng_);
  if (!cluster_.node(node).running()) return;
  const KeyspaceRule* rule = cluster_.node(node).machine()->rules().find(kCachePrefix);
  if (rng_.chance(rule == nullptr ? 0.3 : 0.005)) return change_keyspace(node, rule);
  if (rule != nullptr) use_key(node, *rule);
}

void CacheUsers::change_keyspace(int node, const KeyspaceRule* rule) {
  using enum KeyspaceRequest::Action;
  // Without the layout of keys, an AP store has none of the features of cluster version 5.
  const bool is_ap =
      cluster_.options.key_layout && (rule == nullptr ? rng_.chance(0.5) : rule->mode == Mode::kCp);
  const auto policy = static_cast<EvictionPolicy>(rng_.between(1, 3));  // those for all keys
  const KeyspaceRequest change{.action = rule == nullptr ? kCreate : kSwitch,
                               .rule = {.prefix = kCachePrefix,
                                        .mode = is_ap ? Mode::kAp : Mode::kCp,
                                        .merge = is_ap ? MergeRule::kLww : MergeRule::kNone,
                                        .options = {ConditionRule::kLocal, kCacheQuota, policy}}};
  requests_.submit(node, request_of(change), [](const Reply&) {});
}

// An even key is a string, and an odd one is a hash of two fields.
void CacheUsers::use_key(int node, const KeyspaceRule& rule) {
  const std::uint64_t number = rng_.chance(0.6) ? keys_++ : rng_.below(keys_ + 1);
  const std::string key = kCachePrefix + std::to_string(number), value = cached_value(key);
  std::vector<std::string> words{"hset", key, "a", value, "b", value};
  if (number % 2 == 0) words = {"set", key, value};
  if (number % 4 == 0) words.emplace_back("nx");
  if (rng_.chance(0.2)) words = {"exists", key};
  Request request = request_of(redis_command(std::move(words)));
  request.epoch = rule.epoch;  // a node that has lost the rule must not write elsewhere
  requests_.submit(node, std::move(request), [this](const Reply& reply) {
    const Options& options = cluster_.options;
    if (is_acknowledged(reply)) cluster_.counters.add("cache requests");
    if (reply.reason == Reason::kNoSpace && !options.no_space && !options.sync_no_space &&
        !options.alarms) {
      cluster_.world.fail("eviction", "a write was " + reply.detail);
    }
  });
}

std::string CacheUsers::problem_on(int node) {
  const auto words_for = [&](RequestOp read) {
    const std::optional<TxnResult> result = requests_.insist(node, txn_of({std::move(read)}));
    return result ? words_of(result->responses.at(0)) : std::vector<std::string>();
  };
  const std::vector<std::string> listed =
      words_for({DataRequest{{"list", kCachePrefix, kCacheEnd, "10000"}}});
  std::uint64_t bytes = 0;
  for (std::size_t at = 0; at < listed.size(); at += 2) {
    const std::string &key = listed[at], value = cached_value(key);
    const bool is_hash = listed[at + 1] == "hash";
    const auto whole =
        is_hash ? std::vector<std::string>{"a", value, "b", value} : std::vector{value};
    const auto found = words_for(is_hash ? RequestOp{DataRequest{{"hgetall", key}}}
                                         : RequestOp{RangeRequest{.range = {key, ""}}});
    // A salvage restores the fields of a hash one by one.
    if (found != whole && !cluster_.options.damage) return key + " is incomplete";
    bytes += is_hash ? found.size() / 2 * (1 + kCachedBytes + kCacheEntryBytes)
                     : key.size() + kCachedBytes + kCacheEntryBytes;
  }
  const node::Machine* machine = cluster_.node(node).machine();
  if (machine == nullptr) return "it is down";
  const KeyspaceRule* rule = machine->rules().find(kCachePrefix);
  if (rule == nullptr) return {};  // a creation among AP keys was given up
  const std::uint64_t reported = machine->used_bytes(*rule);
  if (reported == bytes && bytes <= kCacheQuota) return {};
  return "it has " + std::to_string(bytes) + " bytes and reports " + std::to_string(reported);
}

// An eviction or a switch may still be under way, so the members have some time.
void CacheUsers::verify(const std::vector<int>& members) {
  if (keys_ == 0) return;
  for (const int node : members) {
    const Micros limit = cluster_.world.now() + 20 * kSecond;
    while (!cluster_.world.failed()) {
      const std::string problem = problem_on(node);
      if (problem.empty()) break;
      if (cluster_.world.now() > limit) {
        return cluster_.world.fail("eviction", cluster_.node(node).name() + ": " + problem);
      }
      cluster_.wait(200 * kMillisecond);
    }
  }
  if (keys_ * kCachedBytes > 2 * kCacheQuota) cluster_.counters.add("caches that have evicted");
}

}  // namespace capstan::sim
