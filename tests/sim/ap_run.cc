// One schedule of the available path: faults strike while clients write on every side; then
// everything heals and all nodes must be equal within 10 simulated seconds, with every acknowledged
// write accounted for.
#include <algorithm>
#include <functional>

#include "ap/replica/cell.h"
#include "ap/replica/key_edit.h"
#include "core/storage/read_only_base.h"
#include "core/storage/table_snapshot.h"
#include "datatypes/expiry.h"
#include "tests/sim/ap_oracle.h"
#include "tests/sim/ap_sessions.h"
#include "tests/sim/ap_single_fault.h"
#include "tests/sim/ap_users.h"
#include "tests/sim/ap_watchers.h"
#include "tests/sim/availability_oracle.h"
#include "tests/sim/backups.h"
#include "tests/sim/cache_users.h"
#include "tests/sim/causal_reads.h"
#include "tests/sim/cluster.h"
#include "tests/sim/condition_users.h"
#include "tests/sim/disk_replacer.h"
#include "tests/sim/duplicate_runner.h"
#include "tests/sim/float_counters.h"
#include "tests/sim/history_check.h"
#include "tests/sim/keyspace_users.h"
#include "tests/sim/large_hashes.h"
#include "tests/sim/lease_renewals.h"
#include "tests/sim/list_queue.h"
#include "tests/sim/listeners.h"
#include "tests/sim/oversized_writer.h"
#include "tests/sim/quorum_sequences.h"
#include "tests/sim/refused_writes.h"
#include "tests/sim/renewals.h"
#include "tests/sim/restart_check.h"
#include "tests/sim/salvage_oracle.h"
#include "tests/sim/script_users.h"
#include "tests/sim/second_cluster.h"
#include "tests/sim/separate_clusters.h"
#include "tests/sim/table_writers.h"

namespace capstan::sim {

namespace {

constexpr Micros kConvergeWithin = 10 * kSecond;
constexpr Micros kEndedWithin = 10 * kSecond;
constexpr Micros kHangsAtMost = 3 * kSecond;

// KeyspaceUsers checks its own TTLs, some of which outlast the run.
bool keeps_short_ttls(const ap::Engine& engine) {
  bool own = false, others = false;
  engine.each_row(std::string(expiry_set()), {}, [&](const ap::Engine::Row& row) {
    if (!is_expiry(row.name)) return false;
    (KeyspaceUsers::is_of(key_of_row(row.name)) ? others : own) = true;
    return true;
  });
  return others ? own : engine.expires();
}

// Also sees the TTL of a replaced value, which each_row() omits. It changes the memtable.
bool stores_only_long_ttls(ap::Engine& engine) {
  const auto rows = engine.snapshot();
  bool own = false;
  const auto look = [&](ByteView name, ByteView cell) {
    if (!is_expiry(name)) return false;
    own = own || (!ap::is_tombstone(cell) && !KeyspaceUsers::is_of(key_of_row(name)));
    return true;
  };
  if (!rows || !(*rows)->scan(Space::kCell, expiry_set(), look)) return false;
  const ViewedBase base(**rows);
  ap::each_stored_key(Table(base), {}, {}, [&](const ap::StoredKey& key) {
    own = own || (ap::due_time(key) != KeyTtl::kNoDeadline &&
                  !KeyspaceUsers::is_of(std::string(key.name())));
    return true;
  });
  return !own;
}

class ApRun {
 public:
  ApRun(std::uint64_t seed, Options options, Counters& counters)
      : cluster_(seed, options, counters, hooks()),
        oracle_(cluster_.world, counters, cluster_.nodes, &key_oracle_, options.clock),
        watchers_(cluster_),
        sessions_(cluster_),
        users_(cluster_),
        keyspace_users_(cluster_),
        listener_(cluster_),
        oversized_(cluster_, seed),
        list_queue_(cluster_, seed),
        scripts_(cluster_, seed),
        large_hashes_(cluster_, seed),
        causal_reads_(cluster_, seed) {}

  Cluster& cluster() { return cluster_; }

  void run() {
    cluster_.clients.set_budget(cluster_.options.replace ? 300 : 120);
    cluster_.clients.set_witness([this](std::size_t operation, int, node::Machine& machine) {
      oracle_.witness(operation, *cluster_.clients.all()[operation], machine);
    });
    cluster_.clients.set_observer(
        [this](const Asked& asked) { check_availability(cluster_, asked); });
    cluster_.start_all();
    cluster_.clients.start();
    watchers_.start();
    sessions_.start();
    users_.start();
    floats_.start();
    keyspace_users_.start();
    oversized_.start();
    list_queue_.start();
    scripts_.start();
    large_hashes_.start();
    causal_reads_.start();
    refused_writes_.start();
    cache_users_.start();
    condition_users_.start();
    sequences_.start();
    renewals_.start();
    lease_renewals_.start();
    table_writers_.start();
    replacer_.start();
    duplicates_.start();
    second_cluster_.start();
    backups_.start();
    cluster_.faults->start();
    world().run_until(cluster_.options.chaos);
    if (world().failed()) return;
    duplicates_.stop();
    second_cluster_.stop();
    cluster_.faults->heal();
    cluster_.net->calm();
    if (!cluster_.options.replace) stop_clients();
    settle_members();
    replacer_.finish();
    stop_clients();
    check_convergence();
    if (world().failed()) return;
    lease_renewals_.verify(members_);
    renewals_.verify(members_);
    condition_users_.verify(members_);
    cache_users_.verify(members_);
    if (cluster_.options.keyspaces) keyspace_users_.verify(members_, kConvergeWithin);
    finish_watchers();
    check_accounts();
    refused_writes_.verify(members_);
    sequences_.verify(members_);
    renewals_.remove_keys(members_);
    table_writers_.verify(members_);
    list_queue_.verify(members_);
    scripts_.verify(members_);
    large_hashes_.verify(members_);
    check_users();
    floats_.verify(members_);
    check_returned();
    check_ended();
    check_single_fault();
    RestartCheck(cluster_, members_).run();
  }

 private:
  World& world() { return cluster_.world; }

  Cluster::Hooks hooks() {
    Cluster::Hooks hooks;
    hooks.keys = &key_oracle_;
    hooks.started = [this](int node) {
      oracle_.started(node);
      keyspace_users_.node_started(node);
    };
    hooks.synced = [this](int /*node*/, const Record& record) { oracle_.synced(record); };
    hooks.turned = [this](int node) {
      oracle_.turned(node);
      if (const auto* machine = cluster_.node(node).machine()) {
        salvage_.turned(node, *machine->ap_engine());
      }
      if (cluster_.node(node).machine() != nullptr) keyspace_users_.node_turned(node);
      listener_.turned(node);
      causal_reads_.turned(node);
    };
    return hooks;
  }

  void stop_clients() {
    cluster_.clients.stop();
    sessions_.stop();
    users_.stop();
    keyspace_users_.stop();
    backups_.stop();
  }

  // From here on `members_` are those who belong to the cluster; the others are down.
  void settle_members() {
    for (int node = 0; node < cluster_.options.nodes; ++node) members_.push_back(node);
    if (cluster_.options.members) {
      MemberChanges& changes = cluster_.faults->members();
      const auto settled = [&] {
        return changes.open() == 0 && !(members_ = changes.settle()).empty();
      };
      const auto settles = [&] {
        return cluster_.within(kConvergeWithin + cluster_.copy_time(), settled, 10 * kMillisecond);
      };
      if (!settles() && !(rebuild_separate_members(cluster_) && settles())) {
        return world().fail("members", "10 s after the heal not all agree on who belongs:" +
                                           cluster_.faults->members().views());
      }
    }
    oracle_.set_members(members_);
  }

  void check_convergence() {
    if (world().failed()) return;
    const Micros healed = world().now();
    const bool equal = cluster_.run_while_waiting(
        healed + kConvergeWithin,
        [this] {
          // A write that its client has given up on may still wait for its node's next turn.
          // Nor does one answer that has yet to learn of keyspaces.
          const bool idle = std::ranges::all_of(members_, [this](int node) {
            SimNode& each = cluster_.node(node);
            return each.running() && each.idle() && !each.has_open_writes() &&
                   each.machine()->knows_keyspaces();
          });
          return idle && cluster_.clients.open() == 0 && !sessions_.has_open_requests() &&
                 refused_writes_.idle() && sequences_.idle() && renewals_.idle() &&
                 lease_renewals_.idle() && table_writers_.idle() && cache_users_.idle() &&
                 condition_users_.idle() &&
                 oracle_.converged(!cluster_.faults->disks_were_lost() &&
                                   !cluster_.faults->books_were_lost());
        },
        5 * kMillisecond);
    if (!equal && !world().failed() && !std::exchange(has_rebuilt_, true) &&
        rebuild_separate_members(cluster_)) {
      return check_convergence();
    }
    if (!equal) {
      world().fail("convergence", "nodes differ 10 s after the heal:\n" + oracle_.differences());
    }
    cluster_.net->end_replays();
  }

  void finish_watchers() {
    if (world().failed()) return;
    watchers_.finish(members_);
    if (!cluster_.within(kConvergeWithin, [this] { return watchers_.finished(); })) {
      world().fail("watch", "a watcher has not come to the end 10 s after all nodes were equal");
    }
  }

  template <class Result>
  std::optional<Result> ask_now(int node, RequestBody body) {
    const Micros limit = world().now() + kSecond;
    Reply reply = cluster_.ask(node, std::move(body), kSecond).value_or(Reply());
    if (auto* result = std::get_if<Result>(&reply.body)) return std::move(*result);
    world().run_until(limit);
    return std::nullopt;
  }

  void check_accounts() {
    if (world().failed()) return;
    std::vector<BooksResult> books;
    std::vector<Dump> dumps;
    for (const int node : members_) {
      auto book = ask_now<BooksResult>(node, BooksRequest{});
      auto all = ask_now<RangeResult>(node, kReadAll);
      if (!book || !all) return world().fail("answers", "books or a full read were not answered");
      if (const std::string wrong = watchers_.check(node, all->kvs); !wrong.empty()) {
        return world().fail("watch", wrong);
      }
      if (node == listener_.node()) {
        const auto wrong = [&] {
          return listener_.check([&](const std::string& key) {
            return std::ranges::find(all->kvs, key, &KeyValue::key) != all->kvs.end();
          });
        };
        // The last of it may still be on its way to a disk that hangs.
        if (!cluster_.within(kHangsAtMost + kSecond, [&] { return wrong().empty(); })) {
          return world().fail("key events", wrong());
        }
      }
      const auto shut = ask_now<TxnResult>(node, redis_command({"rw.members", kShut}));
      if (!shut) return world().fail("answers", "a set was not read");
      left_in_.emplace_back();
      const auto& said = std::get<DataResult>(shut->responses.front().result);
      for (const DataResult& element : std::get<std::vector<DataResult>>(said.value)) {
        left_in_.back() += std::get<std::string>(element.value);
      }
      if (left_in_.back() != left_in_.front()) {
        return world().fail("all nodes hold the same",
                            cluster_.node(node).name() + " has another set than the first");
      }
      books.push_back(std::move(*book));
      dumps.emplace_back();
      for (KeyValue& kv : all->kvs) {
        // Whether one that ends is still there each node says by its own clock; and whoever uses
        // keyspaces may still be waiting for an answer.
        const bool settled = !kv.key.starts_with(kEnding) && !KeyspaceUsers::is_of(kv.key);
        if (settled) dumps.back().emplace(kv.key, kv.value);
      }
      if (dumps.back() != dumps.front()) {
        return world().fail("all nodes hold the same", cluster_.node(node).name() +
                                                           " differs from the first: " +
                                                           difference(dumps.front(), dumps.back()));
      }
    }
    const Faults& faults = *cluster_.faults;
    doubt_writes([&](int node, Micros time) { return faults.may_have_lost(node, time); });
    world().judge("sum", check_sum(cluster_.clients.all(), dumps.front()[kSum]));
    if (!world().failed()) check_stock();
    // A salvaged write has a new ID.
    doubt_writes([&](int node, Micros time) {
      return faults.log().held_since(node, Effect::kCorrupt, time);
    });
    oracle_.settle(cluster_.clients.all(), books, dumps.front(), false);
    if (!world().failed()) world().judge("causal", sessions_.check(dumps.front()));
    // The fate of a write can be in the ledger of any node.
    if (faults.disks_were_lost() || faults.books_were_lost() || faults.disks_were_replaced() ||
        cluster_.faults->members().removed()) {
      return;
    }
    oracle_.settle(cluster_.clients.all(), books, dumps.front(), true);
    if (!world().failed()) check_episodes();
  }

  // Gives the outcome `unknown` to the acknowledged requests that a fault on their node excuses.
  void doubt_writes(const std::function<bool(int node, Micros time)>& is_excused) {
    for (const auto& asked : cluster_.clients.all()) {
      lab::Operation& op = asked->op;
      if (op.acknowledged() && is_excused(static_cast<int>(op.node), op.start)) {
        op.outcome = Outcome::kUnknown;
      }
    }
  }

  void check_stock() {
    const auto txn = ask_now<TxnResult>(members_.front(), redis_command({"bounded.get", kStock}));
    if (!txn) return world().fail("answers", "the bounded number was not read");
    const auto& said = std::get<DataResult>(txn->responses.front().result);
    const auto& parts = std::get<std::vector<DataResult>>(said.value);
    const auto left = std::get<std::int64_t>(parts.front().value);
    if (left > 0) cluster_.counters.add("stock left in the end");
    world().judge("stock", sim::check_stock(cluster_.clients.all(), left));
  }

  void check_episodes() {
    std::map<std::string, EpisodesResult> episodes;
    for (const int node : members_) {
      auto part = ask_now<EpisodesResult>(node, EpisodesRequest{});
      if (!part) return world().fail("answers", "episodes were not answered");
      episodes.emplace(cluster_.node(node).name(), std::move(*part));
    }
    oracle_.check_episodes(cluster_.clients.all(), episodes, [this](const FatesRequest& ask) {
      std::vector<FatesResult> answers;
      for (const int node : members_) {
        answers.push_back(ask_now<FatesResult>(node, ask).value_or(FatesResult()));
      }
      return answers;
    });
  }

  void check_users() {
    if (world().failed()) return;
    const auto asks = [this](int node) {
      return [this, node](RequestBody body) {
        return cluster_.ask(node, std::move(body), kSecond).value_or(Reply());
      };
    };
    const std::string first = ApUsers::said(asks(members_.front()));
    for (const int node : members_) {
      if (const std::string said = ApUsers::said(asks(node)); said != first) {
        return world().fail("users", "nodes differ:\n" + first + "and\n" + said);
      }
    }
    world().judge("users", users_.check(asks(members_.front())));
  }

  void check_returned() {
    for (const int node : members_) {
      StatusResult status;
      cluster_.node(node).machine()->ap_engine()->describe(status);
      if (status.returned == 0) continue;
      world().fail("returned", "a key is back that was deleted everywhere");
    }
  }

  // What ended by itself has left nothing, on any node, soon after its moment.
  void check_ended() {
    const auto asked_for = [](const auto& asked) {
      return asked->ends || !asked->elements.empty();
    };
    if (world().failed() || cluster_.options.clock || world().seed() % 4 != 0 ||
        std::ranges::none_of(cluster_.clients.all(), asked_for)) {
      return;
    }
    // Where a lost disk left buckets ahead for good, nothing in them ever counts as being
    // everywhere (docs/known-issues.md).
    const ap::Engine& first = *cluster_.node(members_.front()).machine()->ap_engine();
    if (first.fingerprint().ahead_hash != 0) return cluster_.counters.add("ahead for good");
    const auto none_left = [this] {
      return std::ranges::all_of(members_, [this](int node) {
        return !keeps_short_ttls(*cluster_.node(node).machine()->ap_engine());
      });
    };
    const auto explained = [this](int node) {
      ap::Engine& engine = *cluster_.node(node).machine()->ap_engine();
      return !keeps_short_ttls(engine) ||
             (cluster_.options.keyspaces && stores_only_long_ttls(engine));
    };
    if (!cluster_.within(kEndedWithin, none_left, 10 * kMillisecond) &&
        !std::ranges::all_of(members_, explained)) {
      return world().fail("ends", "a key that ended by itself is still kept");
    }
    cluster_.counters.add("all that ended is gone");
  }

  void check_single_fault() {
    const auto upgraded = [this](int node) {
      return cluster_.node(node).machine()->config().engine.cluster_version() >= ClusterVersion::k2;
    };
    if (world().failed() || members_.size() < 2 || cluster_.options.keyspaces) return;
    if (world().seed() % 16 == 3) return check_hung_disk(cluster_, members_);
    if (world().seed() % 4 == 2 && !cluster_.options.clock &&
        std::ranges::all_of(members_, upgraded)) {
      check_wrong_clock(cluster_, members_);
    }
  }

  KeyOracle key_oracle_{TableWriters::prefix()};
  Cluster cluster_;
  ApOracle oracle_;
  SalvageOracle salvage_{cluster_.world};
  ApWatchers watchers_;
  ApSessions sessions_;
  ApUsers users_;
  KeyspaceUsers keyspace_users_;
  Backups backups_{cluster_};
  FloatCounters floats_{cluster_};
  Listener listener_;
  OversizedWriter oversized_;
  ListQueue list_queue_;
  ScriptUsers scripts_;
  LargeHashes large_hashes_;
  CausalReads causal_reads_;
  RefusedWrites refused_writes_{cluster_};
  CacheUsers cache_users_{cluster_};
  ConditionUsers condition_users_{cluster_};
  QuorumSequences sequences_{cluster_};
  Renewals renewals_{cluster_};
  LeaseRenewals lease_renewals_{cluster_};
  TableWriters table_writers_{cluster_, key_oracle_};
  DiskReplacer replacer_{cluster_};
  DuplicateRunner duplicates_{cluster_};
  SecondCluster second_cluster_{cluster_};
  bool has_rebuilt_ = false;  // the members of a separate cluster
  std::vector<int> members_;
  std::vector<std::string> left_in_;  // of the set under kShut, by member
};

}  // namespace

Verdict run_ap(std::uint64_t seed, const Options& options, Counters& counters, bool print_notes) {
  return run_schedule<ApRun>(seed, options, counters, print_notes);
}

}  // namespace capstan::sim
