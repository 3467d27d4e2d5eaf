// The schedules of `--with=levels`. Clients mix all consistency levels under the usual faults. With
// `keyspaces`, an operator also switches the default keyspace back and forth.
#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "cp/engine/engine.h"
#include "tests/sim/cluster.h"
#include "tests/sim/disk_replacer.h"
#include "tests/sim/duplicate_runner.h"
#include "tests/sim/level_oracle.h"
#include "tests/sim/second_cluster.h"

namespace capstan::sim {
namespace {

class LevelRun {
 public:
  LevelRun(std::uint64_t seed, Options options, Counters& counters)
      : cluster_(seed, options, counters, {.turned = [this](int node) { turned(node); }}) {}

  Cluster& cluster() { return cluster_; }

  void run() {
    cluster_.start_all();
    for (Client& client : clients_) think(client);
    if (cluster_.options.keyspaces) operate();
    replacer_.start();
    duplicates_.start();
    second_cluster_.start();
    world().after(rng_.between(0, kSecond / 2), [this] { cluster_.faults->start(); });
    world().run_until(cluster_.options.chaos);
    if (world().failed()) return;
    duplicates_.stop();
    second_cluster_.stop();
    cluster_.faults->heal();
    cluster_.net->calm();
    settle_members();
    replacer_.finish();
    stopped_ = true;
    check_at_rest();
    oracle_.finish();
  }

 private:
  using enum ConsistencyLevel;
  static constexpr Micros kPatience = 30 * kSecond, kTimeout = 300 * kMillisecond;
  static constexpr const char* kSetKey = "numbers";

  struct Client {
    bool has_session = false;
    std::string token = {};
    LevelOracle::Numbers seen = {};
    std::uint64_t requests = 0;
    int refusals = 0;
  };

  World& world() { return cluster_.world; }
  node::Machine& machine(int node) { return *cluster_.node(node).machine(); }
  void turned(int node) {
    if (cluster_.node(node).running()) oracle_.turned(node);
  }

  void think(Client& client) {
    const std::uint64_t number = ++client.requests;
    const bool is_calm = world().now() > cluster_.options.chaos;
    const Micros longest = rng_.chance(0.5) ? 100 : (is_calm ? 600 : 120) * kMillisecond;
    world().after(rng_.between(1, longest), [this, &client, number] {
      if (stopped_) return;
      SimNode& node = cluster_.any_node(rng_);
      if (!node.running()) return think(client);
      // A node that crashes never answers.
      world().after(2 * kTimeout, [this, &client, number] {
        if (client.requests == number) think(client);
      });
      rng_.chance(0.4) ? write(client, node) : read(client, node);
    });
  }

  static Request request_for(const Client& client, RequestBody body, Consistency levels) {
    Request request = request_of(std::move(body));
    request.consistency = levels;
    request.timeout = kTimeout;
    request.after = client.token;
    request.wants_token = client.has_session;
    return request;
  }

  // Even numbers are keys, and odd ones are members of a set.
  void write(Client& client, SimNode& node) {
    const auto deletes =
        !client.has_session && rng_.chance(0.25) ? oracle_.deletable() : std::nullopt;
    const std::size_t number = oracle_.begin_write(node.number(), deletes);
    const std::string text = std::to_string(deletes.value_or(number));
    RequestBody body = redis_command({deletes ? "srem" : "sadd", kSetKey, text});
    if (deletes.value_or(number) % 2 == 0) {
      body = deletes ? RequestBody(DeleteRangeRequest{{"l/" + text, ""}})
                     : RequestBody(PutRequest{.key = "l/" + text, .value = "v"});
    }
    constexpr std::array kLevels{kLocal, kQuorum, kQuorum, kAll};
    const Consistency levels{client.has_session ? kSession : kQuorum,
                             deletes ? kQuorum : kLevels[rng_.below(kLevels.size())]};
    node.submit(request_for(client, std::move(body), levels),
                [this, &client, number, asked = client.requests](const Reply& reply) {
                  oracle_.end_write(number, reply);
                  if (client.requests == asked) answered(client, reply, {number});
                });
  }

  static TxnRequest read_of_all_numbers() {
    TxnRequest txn = redis_command({"smembers", kSetKey});
    txn.success.push_back({RangeRequest{.range = {"l/", "l0"}, .keys_only = true}});
    return txn;
  }

  LevelOracle::Numbers check_read(const LevelOracle::Read& read, const Reply& reply) {
    LevelOracle::Numbers found;
    if (reply.outcome != Outcome::kOk) return found;
    const auto& parts = std::get<TxnResult>(reply.body).responses;
    const auto& members = std::get<DataResult>(parts[0].result).value;
    for (const DataResult& member : std::get<std::vector<DataResult>>(members)) {
      found.insert(std::stoul(std::get<std::string>(member.value)));
    }
    for (const KeyValue& kv : std::get<RangeResult>(parts[1].result).kvs) {
      found.insert(std::stoul(kv.key.substr(2)));
    }
    turned(read.node);
    oracle_.end_read(read, reply, found);
    return found;
  }

  void read(Client& client, SimNode& node) {
    constexpr std::array kLevels{kLocal, kBounded, kBounded, kQuorum, kQuorum, kQuorum, kAll};
    Consistency levels{client.has_session ? kSession : kLevels[rng_.below(kLevels.size())]};
    if (levels.read == kBounded) levels.max_age_ms = static_cast<std::uint32_t>(rng_.below(400));
    const LevelOracle::Read begun{node.number(), world().now(), levels.max_age(), client.seen};
    node.submit(request_for(client, read_of_all_numbers(), levels),
                [this, &client, begun, asked = client.requests](const Reply& reply) {
                  const LevelOracle::Numbers found = check_read(begun, reply);
                  if (client.requests == asked) answered(client, reply, found);
                });
  }

  void answered(Client& client, const Reply& reply, const LevelOracle::Numbers& numbers) {
    const bool is_ok = reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
    if (client.has_session && is_ok) {
      if (!reply.session) return world().fail("levels", "a reply has no session token");
      client.token = *reply.session;
      client.seen.insert(numbers.begin(), numbers.end());
      client.refusals = 0;
    } else if (client.has_session && reply.reason == Reason::kStale && ++client.refusals == 3) {
      client = {.has_session = true, .requests = client.requests};  // its writes may be lost
    }
    think(client);
  }

  void operate() {
    world().after(rng_.between(1, kSecond), [this] {
      if (stopped_) return;
      if (SimNode& node = cluster_.any_node(rng_); node.running()) switch_default(node);
      operate();
    });
  }

  void switch_default(SimNode& node) {
    using enum KeyspaceRequest::Action;
    const KeyspaceRule& rule = node.machine()->rules().own();
    const cp::Engine* log = node.machine()->log();
    KeyspaceRequest change{.action = kSwitch};
    if (log != nullptr && log->keyspaces().parked(rule) > 0) {
      change.action = rng_.chance(0.5) ? kMergeOrphans : kDropOrphans;
    } else if (rule.mode == Mode::kCp) {
      change.rule = {.mode = Mode::kAp, .merge = MergeRule::kLww};
    } else if (rng_.chance(0.3)) {
      change = {.action = kConfigure, .rule = {.consistency = {kQuorum, kQuorum}}};
    } else if (rng_.chance(0.4)) {
      change.rule.without = {cluster_.any_node(rng_).id()};
    }
    node.submit(std::move(change), [](const Reply&) {});
  }

  void settle_members() {
    for (int node = 0; node < cluster_.options.nodes; ++node) members_.push_back(node);
    if (!cluster_.options.members) return;
    MemberChanges& changes = cluster_.faults->members();
    cluster_.within(kPatience, [&] { return changes.open() == 0; }, kTick);
    if (cluster_.options.mode == Mode::kCp) cluster_.wait(3 * kSecond);
    const auto settled = [&] {
      return changes.open() == 0 && !(members_ = changes.settle()).empty();
    };
    if (!cluster_.within(kPatience, settled, kTick)) {
      world().fail("members", "the membership does not settle");
    }
  }

  void expect_read(int node, ConsistencyLevel level) {
    const auto last = std::make_shared<Reply>(refused(Reason::kTimeout, "no reply"));
    const auto succeeds = [&] {
      if (last->outcome == Outcome::kOk) return true;
      const LevelOracle::Read begun{node, world().now()};
      cluster_.node(node).submit(request_for({}, read_of_all_numbers(), {level}),
                                 [this, begun, last](const Reply& reply) {
                                   check_read(begun, reply);
                                   *last = reply;
                                 });
      return false;
    };
    if (!cluster_.within(kPatience, succeeds, 5 * kTick)) world().fail("progress", last->detail);
  }

  void finish_upgrade() {
    for (const int number : members_) {
      SimNode& node = cluster_.node(number);
      if (!node.running() || machine(number).versions().supported == ClusterVersion::kNewest) {
        continue;
      }
      node.crash(false);
      node.start();
    }
  }

  bool is_at_rest(int node) {
    if (!cluster_.node(node).running() || !machine(node).ready()) return false;
    const KeyspaceRule& rule = machine(node).rules().own();
    if (rule.is_changing() || !rule.without.empty()) return false;
    const ap::Engine* founding = machine(node).ap_engine();
    return founding == nullptr || rule.is_founding() || founding->keys() == 0;
  }

  // Every level works again, and a quorum tolerates the loss of a member again.
  void check_at_rest() {
    cluster_.wait(2 * kTimeout);
    finish_upgrade();
    const auto all_rest = [this] {
      return std::ranges::all_of(members_, [this](int node) { return is_at_rest(node); });
    };
    if (!cluster_.within(kPatience, all_rest, kTick)) {
      return world().fail("progress", "a member is unready, or a switch has not finished");
    }
    std::erase_if(members_, [this](int node) {
      return machine(node).cp_engine() != nullptr && machine(node).log()->is_witness();
    });
    for (const int node : members_) expect_read(node, kAll);
    if (world().failed() || members_.empty()) return;
    const KeyspaceRule rule = machine(members_[0]).rules().own();
    if (rule.proof.from) cluster_.counters.add("levels: default keyspace switched");
    if (rule.mode == Mode::kCp || members_.size() < 3) return;
    cluster_.wait(kSecond);
    if (machine(members_[0]).rules().own().asked() != rule.epoch) return;
    cluster_.node(members_.back()).crash(true);
    expect_read(members_[0], kQuorum);
  }

  Cluster cluster_;
  Rng& rng_ = cluster_.world.rng.sessions;
  LevelOracle oracle_{cluster_};
  DiskReplacer replacer_{cluster_};
  DuplicateRunner duplicates_{cluster_};
  SecondCluster second_cluster_{cluster_};
  std::array<Client, 4> clients_{{{true}, {}, {}, {}}};
  std::vector<int> members_;
  bool stopped_ = false;
};

}  // namespace

Verdict run_levels(std::uint64_t seed, const Options& options, Counters& counters,
                   bool print_notes) {
  return run_schedule<LevelRun>(seed, options, counters, print_notes);
}

}  // namespace capstan::sim
