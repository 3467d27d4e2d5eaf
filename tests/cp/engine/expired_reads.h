// Sends every kind of request to keys around their deadlines. A key must be visible to a request
// that ends before its deadline, and to none that starts at or after it.
#pragma once

#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "core/util/random.h"
#include "tests/cp/engine/cp_cluster.h"
#include "tests/support/request_ops.h"

namespace capstan::test {

inline RequestBody request_that_finds(const std::string& key, std::uint64_t kind) {
  const KeyRange single{key, ""}, range{key, key + "~"};
  const auto command = [](std::vector<std::string> args) {
    return TxnRequest{{}, {{DataRequest{std::move(args)}}}, {}, true};
  };
  const auto exists = [](const KeyRange& keys) {
    Compare compare;
    compare.target = CompareTarget::kVersion;
    compare.result = CompareResult::kGreater;
    compare.range = keys;
    return compare;
  };
  PutRequest replace = put_of(key, "new");
  replace.prev_kv = true;
  const std::vector<RequestBody> requests{RangeRequest{.range = single},
                                          RangeRequest{.range = range},
                                          txn_of({get(key)}),
                                          txn_of({get(key, key + "~"), put("other")}),
                                          command({"exists", key}),
                                          command({"del", key}),
                                          TxnRequest{{exists(single)}, {put("other")}, {}},
                                          TxnRequest{{exists(single)}, {}, {}},
                                          TxnRequest{{exists(range)}, {}, {}},
                                          DeleteRangeRequest{single},
                                          replace};
  return requests[kind % requests.size()];
}

inline bool found_key(const Reply& reply) {
  if (const auto* range = std::get_if<RangeResult>(&reply.body)) return range->count > 0;
  if (const auto* erased = std::get_if<DeleteRangeResult>(&reply.body)) return erased->deleted > 0;
  if (const auto* replaced = std::get_if<PutResult>(&reply.body)) return replaced->prev.has_value();
  const auto& txn = std::get<TxnResult>(reply.body);
  if (txn.responses.empty()) return txn.succeeded;
  const auto& first = txn.responses[0].result;
  if (const auto* range = std::get_if<RangeResult>(&first)) return range->count > 0;
  const auto* data = std::get_if<DataResult>(&first);
  return data == nullptr || std::get<std::int64_t>(data->value) > 0;
}

// `backlog` further keys expire first, and delay the deletion of the others. Returns a description
// of the first wrong result, or "".
inline std::string first_expired_result(std::uint64_t seed, int backlog) {
  constexpr int kKeys = 66;
  CpCluster cluster({.members = 3, .seed = seed});
  const int leader = cluster.elect();
  Rng rng(seed);
  const std::int64_t start = cluster.wall() / kMillisecond + 3'000;
  const auto name = [](int i) { return "key" + std::to_string(100 + i); };
  const auto deadline = [&](int i) { return start + 1 + i / 2; };
  TxnRequest fill{{}, {}, {}, true};
  for (int i = -backlog; i < kKeys; ++i) {
    const std::string key = i < 0 ? "backlog" + std::to_string(i) : name(i);
    const std::string at = std::to_string(i < 0 ? start : deadline(i));
    fill.success.push_back({DataRequest{{"set", key, "v", "pxat", at}}});
  }
  REQUIRE(cluster.ask(leader, std::move(fill)).outcome == Outcome::kOk);
  while (cluster.wall() / kMillisecond < start - 20) cluster.run();

  struct Probe {
    int key;
    std::int64_t sent;
    PendingReply reply;
  };
  std::vector<Probe> probes;
  for (int i = 0; i < kKeys; ++i) {
    // Most requests arrive after the deadline and before the leader's next tick.
    const auto due = deadline(i) + (rng.below(4) == 0 ? -5 : 0);
    while (cluster.wall() / kMillisecond < due) {
      cluster.wall() / kMillisecond % 20 == 0 ? cluster.run() : cluster.skip(kMillisecond);
    }
    const RequestBody body = request_that_finds(name(i), static_cast<std::uint64_t>(i));
    const int node = 1 + static_cast<int>(rng.below(3));
    const Probe probe{i, cluster.wall() / kMillisecond, cluster.submit(node, body)};
    cluster.settle();
    if (probe.sent >= deadline(i)) {
      probes.push_back(probe);
      continue;
    }
    while (!probe.reply->has_value() && cluster.wall() / kMillisecond + 1 < deadline(i)) {
      cluster.skip(kMillisecond);
      cluster.settle();
    }
    if (probe.reply->has_value() && !found_key(**probe.reply)) return name(i) + " expired early";
  }
  REQUIRE(probes.size() > kKeys / 2);
  for (const Probe& probe : probes) {
    const Reply reply = cluster.wait(probe.reply);
    REQUIRE(reply.outcome == Outcome::kOk);
    if (found_key(reply)) return name(probe.key) + " was visible after its deadline";
  }
  return "";
}

}  // namespace capstan::test
