#include "tests/sim/restart_check.h"

#include <algorithm>
#include <utility>

#include "cp/engine/engine.h"

namespace capstan::sim {
namespace {

constexpr const char* kRestartPrefix = "~ttl/";
constexpr Micros kRestartPatience = 20 * kSecond;
constexpr Micros kRestartTtl = 86'400 * kSecond;  // longer than the random clock faults

}  // namespace

void RestartCheck::run() {
  const Options& options = cluster_.options;
  const bool ap = options.mode == Mode::kAp;
  if (cluster_.world.failed()) return;
  if (ap ? !options.keyspaces || !create_keyspace() : !cluster_.world.rng.faults.chance(0.2)) {
    return;
  }
  if (!all_ready()) return;
  std::swap(members_.front(), members_[cluster_.world.rng.faults.below(members_.size())]);
  write_key(members_.front());
  if (options.upgrade && !finish_upgrade()) return;
  const bool all_vote = members_.size() >= 3 && !options.members && !options.witness;
  if (all_vote && !ap) skew_leader();
  restart_all();
  if (all_vote && !ap) restore_copy();
}

// The random faults may have destroyed the Raft group of an AP cluster.
bool RestartCheck::create_keyspace() {
  const KeyspaceRequest create{.action = KeyspaceRequest::Action::kCreate,
                               .rule = {.prefix = kRestartPrefix, .mode = Mode::kCp}};
  const auto is_cp = [this](int node) {
    return cluster_.node(node).machine()->rules().of(kRestartPrefix).mode == Mode::kCp;
  };
  return ask(members_.front(), create).outcome == Outcome::kOk &&
         cluster_.within(5 * kSecond, [&] { return std::ranges::all_of(members_, is_cp); });
}

// A restart replaces the old binaries. Downtime still moves a deadline of cluster version 1, but
// the key must keep its TTL. Returns true if deadlines are absolute afterwards.
bool RestartCheck::finish_upgrade() {
  crash(members_);
  start(members_);
  if (!all_ready()) return false;
  cluster_.wait(kSecond);
  const int node = members_.front();
  const bool absolute = cluster_.node(node).machine()->log()->mvcc().clock().absolute();
  for (auto& [key, expected] : deadlines_) {
    const std::int64_t before = std::exchange(expected, deadline(node, key));
    const Micros tolerance = cluster_.options.clock ? kRestartTtl / 2 : kRestartPatience;
    if (std::abs(expected - before) > tolerance / kMillisecond) {
      cluster_.world.fail("restarts", key + " lost its TTL in the upgrade");
    }
  }
  return absolute;
}

void RestartCheck::skew_leader() {
  const auto leader = std::ranges::find_if(members_, [this](int node) {
    return cluster_.node(node).machine()->log()->raft().is_leader();
  });
  if (leader == members_.end()) return;
  const Micros error = (cluster_.world.rng.clock.chance(0.5) ? 2 : -2) * kRestartTtl;
  cluster_.node(*leader).shift_wall(error);
  write_key(*leader);
  cluster_.node(*leader).shift_wall(-error);
  write_key(*leader);
  check_keys("a wrong clock on the leader");
}

void RestartCheck::restart_all() {
  crash(members_);
  cluster_.wait(cluster_.world.rng.faults.between(kMillisecond, 2 * kSecond));
  start(members_);
  check_keys("a restart of all members");
}

// The copied member is the only link between the quorum of a write and the next quorum.
void RestartCheck::restore_copy() {
  const int copied = members_.front();
  const auto copy = cluster_.node(copied).back_up();
  const std::vector<int> behind(members_.begin() + std::ssize(members_) / 2 + 1, members_.end());
  crash({copied});
  start({copied});
  for (int use = 0; use < 2 && all_ready(); ++use) {
    cluster_.wait(500 * kMillisecond);  // the peers store the new start
    crash(behind);
    write_key(copied);
    crash(members_);
    cluster_.node(copied).restore(copy);
    start({copied});
    start(behind);
    cluster_.wait(kSecond);
    start(members_);
    write_key(copied);
    check_keys("a start from an old copy");
  }
}

void RestartCheck::write_key(int node) {
  const std::string key = kRestartPrefix + std::to_string(deadlines_.size());
  const std::string ttl = std::to_string(kRestartTtl / kMillisecond);
  const Reply reply = ask_until_ok(node, redis_command({"set", key, "v", "px", ttl}));
  if (!write_ids_.insert(reply.write_id).second) {
    cluster_.world.fail("restarts", "the write ID of " + key + " was used before");
  }
  deadlines_[key] = deadline(node, key);
}

void RestartCheck::check_keys(const std::string& event) {
  if (!all_ready()) return;
  cluster_.wait(200 * kMillisecond);  // the leader's background work runs
  for (const auto& [key, expected] : deadlines_) {
    const std::int64_t found = deadline(members_.back(), key);
    if (found > 0 && found == expected) continue;
    return cluster_.world.fail("restarts", "after " + event + ", the deadline of " + key + " is " +
                                               std::to_string(found) + " instead of " +
                                               std::to_string(expected));
  }
  cluster_.counters.add(("deadlines checked after " + event).c_str());
}

std::int64_t RestartCheck::deadline(int node, const std::string& key) {
  const Reply reply = ask_until_ok(node, redis_command({"pexpiretime", key}));
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr) return 0;  // the schedule has failed
  return std::get<std::int64_t>(std::get<DataResult>(txn->responses.at(0).result).value);
}

Reply RestartCheck::ask(int node, const RequestBody& body) {
  return cluster_.ask(node, body, kRestartPatience)
      .value_or(refused(Reason::kTimeout, "no answer"));
}

Reply RestartCheck::ask_until_ok(int node, const RequestBody& body) {
  const Micros limit = cluster_.world.now() + kRestartPatience;
  while (true) {
    Reply reply = ask(node, body);
    if (reply.outcome == Outcome::kOk || cluster_.world.failed()) return reply;
    if (cluster_.world.now() > limit) cluster_.world.fail("restarts", reply.detail);
    cluster_.wait(50 * kMillisecond);
  }
}

bool RestartCheck::all_ready() {
  const auto ready = [this](int node) {
    const node::Machine* machine = cluster_.node(node).machine();
    return machine != nullptr && machine->log() != nullptr && machine->log()->ready();
  };
  if (!cluster_.within(kRestartPatience, [&] { return std::ranges::all_of(members_, ready); })) {
    cluster_.world.fail("restarts", "a member does not become ready");
  }
  return !cluster_.world.failed();
}

void RestartCheck::crash(const std::vector<int>& nodes) {
  for (const int node : nodes) cluster_.node(node).crash(cluster_.world.rng.faults.chance(0.5));
}

void RestartCheck::start(const std::vector<int>& nodes) {
  for (const int node : nodes) {
    if (!cluster_.node(node).running()) cluster_.node(node).start();
  }
}

}  // namespace capstan::sim
