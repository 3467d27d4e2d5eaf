// AP scenarios that random schedules rarely reach. Each returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "ap/engine/engine.h"
#include "datatypes/script_call.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

inline constexpr int kScenarioKeys = 100;

inline std::string scenario_key(int number) { return "k" + std::to_string(number); }

inline bool has_scenario_key(QuietCluster& world, int node) {
  const auto reply = world.insist(node, RangeRequest{.range = {"k", "l"}});
  return !reply || !std::get<RangeResult>(reply->body).kvs.empty();
}

inline Options one_cell_per_slice() {
  Options options;
  options.sync_slice_bytes = 1;
  return options;
}

// The links of an AP member deliver nothing for 2 s after it has begun a graceful stop.
inline std::string links_stall_during_stop() {
  QuietCluster world(Mode::kAp);
  SimNode& node = world.cluster.node(0);
  world.cluster.net->drop = [](int from, int to, const node::PeerMessage&) {
    return from == 0 || to == 0;
  };
  REQUIRE(world.insist(0, PutRequest{.key = "a", .value = "v"}));
  node.stop_cleanly([] {});
  world.cluster.wait(2 * kSecond);
  world.cluster.net->drop = nullptr;
  if (!world.cluster.within(QuietCluster::kPatience, [&] { return !node.running(); })) {
    return "the member does not stop";
  }
  world.cluster.wait(kSecond);
  return world.has_key(1, "a") ? "" : "the write is only on the stopped member";
}

// The peers know of a write that they lack. Its origin returns empty, and its gossip is late.
inline std::string only_copy_is_lost() {
  QuietCluster world(Mode::kAp);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  REQUIRE(world.insist(0, PutRequest{.key = "a", .value = "v"}));
  world.cluster.wait(kSecond);
  world.cluster.net->drop = [](int from, int, const node::PeerMessage& message) {
    return from == 0 && std::holds_alternative<ap::Message>(message);
  };
  world.replace_disk(0);
  world.cluster.wait(kSecond);
  world.cluster.net->drop = nullptr;
  // The fault log does not know of this loss, so the lifecycle oracle ends the run at the alarm.
  world.cluster.wait(10 * kSecond);
  const auto alarm = [&](int node) {
    return world.cluster.node(node).machine()->lifecycle().data_loss().has_value();
  };
  return alarm(1) || alarm(2) ? "" : "no alarm is raised";
}

// A member stops gracefully while its peers need more than 5 s to fetch its writes.
inline std::string long_sync_during_stop() {
  Options options = one_cell_per_slice();
  options.delay_min = options.delay_max = 100 * kMillisecond;
  QuietCluster world(Mode::kAp, 3, options);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  for (int i = 0; i < 4 * kScenarioKeys; ++i) {
    REQUIRE(world.insist(0, PutRequest{.key = scenario_key(i), .value = "v"}));
  }
  world.cluster.wait(100 * kMillisecond);
  world.cluster.net->drop = nullptr;
  SimNode& node = world.cluster.node(0);
  node.stop_cleanly([] {});
  if (!world.cluster.within(4 * QuietCluster::kPatience, [&] { return !node.running(); })) {
    return "the member does not stop";
  }
  return has_scenario_key(world, 1) || has_scenario_key(world, 2) ? "" : "no peer has the writes";
}

// Node 1 has begun to merge a sync, which takes its slow disk more than 10 s. The sync deletes the
// first keys, and adds strings and sets.
struct SlowMerge : QuietCluster {
  static constexpr int kFirst = 1000, kDeleted = 12, kKeys = 400;

  SlowMerge() : QuietCluster(Mode::kAp, 2, slow_disks()) {
    cluster.node(0).speed_up_disk();
    for (int i = 0; i < kDeleted; ++i) write({"incr", key(i)});
    cluster.wait(kSecond);
    cluster.net->drop = [](int, int, const node::PeerMessage& message) {
      return carries_ap_writes(message);
    };
    for (int i = 0; i < kDeleted; ++i) write({"del", key(i)});
    for (int i = kDeleted; i < kKeys; ++i) write({i % 2 == 0 ? "incrby" : "sadd", key(i), "1"});
    cluster.wait(kSecond);
    cluster.net->drop = nullptr;
    REQUIRE(cluster.within(kPatience, [&] { return replica().fingerprint().ahead_hash != 0; }));
  }
  static Options slow_disks() {
    Options options = one_cell_per_slice();
    options.sync_min = options.sync_max = 100 * kMillisecond;
    return options;
  }
  static std::string key(int number) { return scenario_key(kFirst + number); }
  void write(const std::vector<std::string>& args) { REQUIRE(insist(0, redis_command(args))); }
  const ap::Engine& replica() { return *cluster.node(1).machine()->ap_engine(); }
};

inline std::string scan_page_during_merge() {
  SlowMerge world;
  const auto reply = world.insist(1, redis_command({"list", "k", "", "10"}));
  REQUIRE(reply);
  const auto& result = std::get<DataResult>(std::get<TxnResult>(reply->body).responses[0].result);
  const auto& keys_and_types = std::get<std::vector<DataResult>>(result.value);
  if (keys_and_types.size() != 20) return "the page is short";
  int next = SlowMerge::kDeleted;
  for (std::size_t i = 0; i < keys_and_types.size(); i += 2) {
    const std::string key = SlowMerge::key(next++);
    if (std::get<std::string>(keys_and_types[i].value) != key) return "the page lacks " + key;
  }
  return world.replica().keys() < SlowMerge::kKeys / 2 ? "" : "the page waits for later keys";
}

// The steps of a script are applied after its trial, and each command must take its own dot again.
inline std::string script_keeps_its_dots() {
  const capstan::test::KeyLayout keys;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, KeyspaceRequest{.action = KeyspaceRequest::Action::kConfigure,
                                          .rule = {.scripts = ScriptRule::kWrite}}));
  const ScriptCall call{.source = "for i = 1, 3 do redis.call('hset', KEYS[1], i, i) end",
                        .keys = {"h"}};
  const TxnRequest script{{}, {{call.request()}}, {}, true};
  const auto first = world.insist(0, script), second = world.insist(0, script);
  REQUIRE((first && second));
  const std::uint64_t dots = second->write_id.sequence.value - first->write_id.sequence.value;
  return dots == 3 ? "" : "three commands have taken " + std::to_string(dots) + " dots";
}

// The reply of a transaction is that of its trial. Each put takes one revision, and the expected
// fields are those of etcd's data model.
inline std::string trial_reports_revisions() {
  const capstan::test::KeyLayout keys;
  QuietCluster world(Mode::kAp, 1);
  const auto created = world.insist(0, PutRequest{.key = "k", .value = "1"});
  const RangeRequest all{.range = {"k", "l"}};
  const TxnRequest txn{{}, {{PutRequest{.key = "k", .value = "2"}}, {all}}, {}};
  const auto reply = world.insist(0, txn), later = world.insist(0, all);
  REQUIRE((created && reply && later));
  const std::vector<ResponseOp>& results = std::get<TxnResult>(reply->body).responses;
  const Revision first = created->header.revision;
  for (const RangeResult& read :
       {std::get<RangeResult>(results.at(1).result), std::get<RangeResult>(later->body)}) {
    const KeyValue& kv = read.kvs.at(0);
    if (kv.create_revision != first || kv.mod_revision != next(first) || kv.version != 2) {
      return "a read has version " + std::to_string(kv.version);
    }
  }
  return results.at(0).revision == next(first) ? "" : "the put reports another revision";
}

// A scan needs a trial in a transaction that writes.
inline std::string range_in_transaction_reads_once() {
  const capstan::test::KeyLayout keys;
  QuietCluster world(Mode::kAp, 1);
  for (int i = 0; i < 500; ++i) {
    REQUIRE(world.insist(0, PutRequest{.key = "k" + std::to_string(i), .value = "v"}));
  }
  const Table& table = world.cluster.node(0).machine()->ap_engine()->table();
  const auto work_of = [&](const RequestBody& request) {
    const std::uint64_t before = table.work();
    REQUIRE(world.insist(0, request));
    return table.work() - before;
  };
  const RangeRequest all{.range = {"k", "l"}};
  const std::uint64_t read = work_of(all);
  const TxnRequest txn{{}, {{all}, {PutRequest{.key = "other", .value = "v"}}}, {}};
  return work_of(txn) < read * 3 / 2 ? "" : "the range ran twice";
}

// A stored result needs a trial, and its sources are much larger than it.
inline std::string stored_result_reads_once() {
  const capstan::test::KeyLayout keys;
  Options options;
  options.low_request_limits = false;
  QuietCluster world(Mode::kAp, 1, options);
  for (const std::string key : {"a", "b"}) {
    std::vector<std::string> add{"sadd", key, "both"};
    for (int i = 0; i < 5'000; ++i) add.push_back(key + std::to_string(i));
    REQUIRE(world.insist(0, redis_command(std::move(add))));
  }
  const Table& table = world.cluster.node(0).machine()->ap_engine()->table();
  const auto work_of = [&](std::vector<std::string> command) {
    const std::uint64_t before = table.work();
    REQUIRE(world.insist(0, redis_command(std::move(command))));
    return table.work() - before;
  };
  const std::uint64_t read = work_of({"sinter", "a", "b"});
  return work_of({"sinterstore", "c", "a", "b"}) < read * 3 / 2 ? "" : "the command ran twice";
}

inline std::string backup_during_merge() {
  SlowMerge world;
  bool ready = false;
  std::unique_ptr<BackupStream> stream;
  world.cluster.node(1).post(
      [&](node::Machine& machine) { stream = machine.backup(kRootUser, [&] { ready = true; }); });
  REQUIRE(world.cluster.within(4 * QuietCluster::kPatience, [&] { return ready; }));
  const auto piece = stream->next();
  REQUIRE(piece);
  return *piece ? "" : piece->error().detail;
}

// Node 1 has begun to merge a sync that exceeds its memtable and the reserve for requests. A frozen
// memtable can hold another half of that reserve.
struct LargeMerge : QuietCluster {
  static constexpr int kKeys = 400;

  LargeMerge() : QuietCluster(Mode::kAp, 2, large_segments()) {
    cluster.net->drop = [](int, int, const node::PeerMessage& message) {
      return carries_ap_writes(message);
    };
    for (int i = 0; i < kKeys; ++i) {
      REQUIRE(insist(0, PutRequest{.key = scenario_key(i), .value = std::string(70'000, 'v')}));
    }
    cluster.wait(kSecond);
    cluster.net->drop = nullptr;
    REQUIRE(cluster.within(kPatience, [&] { return replica().fingerprint().ahead_hash != 0; }));
  }
  static Options large_segments() {
    Options options;
    options.segment_bytes = std::size_t{4} << 20;
    return options;
  }
  const ap::Engine& replica() { return *cluster.node(1).machine()->ap_engine(); }
  Volume& volume() { return cluster.node(1).volume(); }
  std::optional<Reply> count_keys(Micros patience) {
    return cluster.ask(1, RangeRequest{.range = {"k", "l"}, .count_only = true}, patience);
  }
};

// The disk fills up during a merge. With Fill::kNone, it hangs instead.
inline std::string disk_stops_merge(Volume::Fill fill) {
  constexpr Micros kAtOnce = 100 * kMillisecond;
  const bool hangs = fill == Volume::Fill::kNone;
  const auto is_refused = [&](const std::optional<Reply>& reply) {
    return reply && reply->outcome == Outcome::kFailed &&
           reply->reason == (hangs ? Reason::kOverloaded : Reason::kNoSpace);
  };
  LargeMerge world;
  world.volume() = {fill, hangs ? world.cluster.world.now() + QuietCluster::kPatience : 0};
  if (!is_refused(world.count_keys((hangs ? 6 : 3) * kSecond))) return "a range is not refused";

  const auto merged = world.replica().keys();
  for (int i = 0; i < LargeMerge::kKeys; ++i) {
    const PutRequest put{.key = scenario_key(i), .value = "v"};
    if (!is_refused(world.cluster.ask(1, put, kAtOnce))) return "a write is not refused";
  }
  if (world.replica().keys() != merged) return "refused writes use up the reserve";

  int served = 0;
  for (int i = 0; i < LargeMerge::kKeys; ++i) {
    const auto reply = world.cluster.ask(1, RangeRequest{.range = {scenario_key(i), ""}}, kAtOnce);
    if (is_refused(reply)) continue;
    if (!reply || reply->outcome != Outcome::kOk) return "a read is neither served nor refused";
    if (std::get<RangeResult>(reply->body).count != 1) return "a read misses the sync";
    ++served;
  }
  if (std::cmp_less_equal(served, merged)) return "reads do not use the reserve";
  if (served == LargeMerge::kKeys) return "the memtable has no limit";
  const auto other = world.cluster.ask(1, RangeRequest{.range = {"other", ""}}, kAtOnce);
  if (!other || other->outcome != Outcome::kOk) return "an unchanged key is not served";

  world.volume() = {};
  const auto is_merged = [&] { return world.replica().keys() == LargeMerge::kKeys; };
  return world.cluster.within(QuietCluster::kPatience, is_merged) ? ""
                                                                  : "the merge does not resume";
}

// An empty replica stages half a sync from an old copy. It then syncs from a member that has
// deleted those keys and has garbage-collected the tombstones.
inline std::string staged_keys_were_deleted() {
  constexpr int kOldCopy = 0, kCurrent = 1, kEmpty = 2;
  QuietCluster world(Mode::kAp, 3, one_cell_per_slice());
  for (int i = 0; i < kScenarioKeys; ++i) {
    REQUIRE(world.insist(kCurrent, PutRequest{.key = scenario_key(i), .value = "v"}));
  }
  world.cluster.wait(2 * kSecond);
  SimNode& old = world.cluster.node(kOldCopy);
  const auto copy = old.back_up();
  REQUIRE(world.insist(kCurrent, DeleteRangeRequest{.range = {"k", "l"}}));
  world.cluster.wait(3 * kSecond);

  int slices = 0;
  world.cluster.net->drop = [&](int from, int to, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    if (gossip == nullptr) return false;
    if (from == kCurrent || to == kCurrent) return true;
    return std::holds_alternative<ap::SyncSlice>(gossip->body) && ++slices > kScenarioKeys / 2;
  };
  old.crash(false);
  old.restore(copy);
  old.start();
  world.replace_disk(kEmpty);
  REQUIRE(world.cluster.within(10 * kSecond, [&] { return slices > kScenarioKeys / 2; }));
  old.crash(false);
  world.cluster.net->drop = nullptr;
  world.cluster.wait(5 * kSecond);
  old.start();
  REQUIRE(world.becomes_ready(kEmpty));
  return has_scenario_key(world, kEmpty) ? "a deleted key has returned" : "";
}

// The member that removes expired keys gets them in a long sync, after their writer was removed.
inline std::string expired_keys_arrive_in_sync() {
  QuietCluster world(Mode::kAp, 3, one_cell_per_slice());
  std::array nodes{0, 1, 2};
  std::ranges::sort(nodes, {}, [&](int node) { return world.cluster.node(node).id(); });
  const int reclaimer = nodes[0], relay = nodes[1], writer = nodes[2];
  bool relay_receives = false;
  world.cluster.net->drop = [&](int, int to, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message) && (to != relay || !relay_receives);
  };
  for (int i = 0; i < kScenarioKeys; ++i) {
    REQUIRE(world.insist(writer, redis_command({"set", scenario_key(i), "v", "px", "100"})));
  }
  world.cluster.wait(kSecond);
  relay_receives = true;
  const auto vector_of = [&](int node) {
    return world.cluster.node(node).machine()->ap_engine()->durable_vector();
  };
  REQUIRE(world.cluster.within(5 * kSecond, [&] { return vector_of(relay) == vector_of(writer); }));
  world.cluster.node(writer).crash(false);
  world.cluster.wait(kSecond);
  Request removal = request_of(MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                                   .member = world.cluster.node(writer).id(),
                                                   .force = true});
  removal.timeout = 200 * kMillisecond;
  world.cluster.node(reclaimer).submit(std::move(removal), [](const Reply&) {});
  REQUIRE(world.cluster.within(
      5 * kSecond, [&] { return world.cluster.node(reclaimer).machine()->members().size() == 2; }));
  world.cluster.net->drop = nullptr;
  world.cluster.wait(10 * kSecond);
  return has_scenario_key(world, reclaimer) ? "an expired key has lost its TTL" : "";
}

// A member merges a long sync of expired keys while its only peer is removed. No claim of a peer
// then delays their expiry.
inline std::string last_peer_leaves_during_merge() {
  Options options = one_cell_per_slice();
  options.sync_min = options.sync_max = 30 * kMillisecond;  // the disk paces the merge
  QuietCluster world(Mode::kAp, 2, options);
  const int first = world.cluster.node(0).id() < world.cluster.node(1).id() ? 0 : 1;
  SimNode &reclaimer = world.cluster.node(first), &writer = world.cluster.node(1 - first);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return QuietCluster::carries_ap_writes(message);
  };
  for (int i = 0; i < kScenarioKeys; ++i) {
    writer.submit(redis_command({"set", scenario_key(i), "v", "px", "100"}), [](const Reply&) {});
  }
  world.cluster.wait(kSecond);
  world.cluster.net->drop = nullptr;
  const auto merges = [&] { return reclaimer.machine()->ap_engine()->fingerprint().merges_sync; };
  REQUIRE(world.cluster.within(10 * kSecond, merges));
  writer.crash(false);
  world.cluster.wait(kSecond);
  reclaimer.submit(
      MemberChangeRequest{
          .action = MemberChangeRequest::Action::kRemove, .member = writer.id(), .force = true},
      [](const Reply&) {});
  REQUIRE(world.cluster.within(5 * kSecond,
                               [&] { return reclaimer.machine()->members().size() == 1; }));
  REQUIRE(merges());
  world.cluster.wait(20 * kSecond);
  return has_scenario_key(world, first) ? "an expired key has lost its TTL" : "";
}

}  // namespace capstan::sim
