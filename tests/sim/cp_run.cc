// One schedule of the consistent path: faults strike while clients work; then everything heals and
// must go on within 5 simulated seconds; then what the clients saw and what the nodes hold is
// judged.
#include <algorithm>
#include <ranges>
#include <set>

#include "cp/state/element_conversion.h"
#include "cp/state/live_rows.h"
#include "datatypes/element.h"
#include "lab/check/linearizable.h"
#include "tests/sim/backups.h"
#include "tests/sim/cache_users.h"
#include "tests/sim/cluster.h"
#include "tests/sim/disk_replacer.h"
#include "tests/sim/duplicate_runner.h"
#include "tests/sim/guarded_keys.h"
#include "tests/sim/history_check.h"
#include "tests/sim/inquirer.h"
#include "tests/sim/keyspace_users.h"
#include "tests/sim/large_hashes.h"
#include "tests/sim/lease_holders.h"
#include "tests/sim/list_queue.h"
#include "tests/sim/listeners.h"
#include "tests/sim/oversized_writer.h"
#include "tests/sim/quota_check.h"
#include "tests/sim/raft_oracle.h"
#include "tests/sim/refused_writes.h"
#include "tests/sim/restart_check.h"
#include "tests/sim/script_users.h"
#include "tests/sim/second_cluster.h"
#include "tests/sim/truth_keeper.h"
#include "tests/sim/watchers.h"

namespace capstan::sim {

namespace {

constexpr Micros kProgressWithin = 5 * kSecond;
constexpr Micros kChangesEndWithin = 3 * kSecond;
constexpr Micros kSweptWithin = 60 * kSecond;  // a few changes at a time
constexpr Micros kLeaseEndsWithin = 6 * kSecond;
constexpr Micros kRestoredWithin = 20 * kSecond;  // over a bad network
constexpr Micros kAlikeWithin = 20 * kSecond;
constexpr Micros kToldWithin = 10 * kSecond;
constexpr Micros kCompareLogsEvery = 200 * kMillisecond;
constexpr std::uint32_t kProber = 100;
constexpr std::uint32_t kLastWriter = 99;

class CpRun {
 public:
  CpRun(std::uint64_t seed, Options options, Counters& counters)
      : cluster_(seed, options, counters, hooks()),
        oracle_(cluster_.world, counters, cluster_.nodes, cluster_.faults->model()),
        watchers_(cluster_, truth_),
        lease_holders_(cluster_),
        backups_(cluster_, truth_),
        guarded_keys_(cluster_),
        inquirer_(cluster_),
        keyspace_users_(cluster_),
        listener_(cluster_),
        oversized_(cluster_, seed),
        list_queue_(cluster_, seed),
        scripts_(cluster_, seed),
        large_hashes_(cluster_, seed) {}

  Cluster& cluster() { return cluster_; }

  void run() {
    cluster_.start_all();
    compare_logs_for_ever();
    cluster_.clients.start();
    watchers_.start();
    lease_holders_.start();
    backups_.start();
    guarded_keys_.start();
    inquirer_.start();
    keyspace_users_.start();
    oversized_.start();
    list_queue_.start();
    scripts_.start();
    large_hashes_.start();
    refused_writes_.start();
    cache_users_.start();
    replacer_.start();
    duplicates_.start();
    second_cluster_.start();
    world().after(world().rng.faults.between(0, kSecond), [this] { cluster_.faults->start(); });
    world().run_until(cluster_.options.chaos);
    if (world().failed()) return;
    duplicates_.stop();
    second_cluster_.stop();
    cluster_.faults->heal();
    cluster_.net->calm();
    settle_members();
    replacer_.finish();
    part_witness();
    check_progress();
    finish_clients();
    finish_watchers();
    check_ended();
    cache_users_.verify(members_);
    keyspace_users_.verify(members_, kAlikeWithin);
    check_histories();
    refused_writes_.verify(members_);
    list_queue_.verify(members_);
    scripts_.verify(members_);
    large_hashes_.verify(members_);
    check_swept();
    check_compared();
    QuotaCheck(cluster_, members_).run();
    RestartCheck(cluster_, members_).run();
    check_survives();
  }

 private:
  World& world() { return cluster_.world; }

  Cluster::Hooks hooks() {
    Cluster::Hooks hooks;
    hooks.started = [this](int node) {
      oracle_.started(node);
      keyspace_users_.node_started(node);
    };
    hooks.synced = [this](int node, const Record& record) { oracle_.synced(node, record); };
    hooks.turned = [this](int node) {
      oracle_.turned(node);
      if (node::Machine* machine = cluster_.node(node).machine()) {
        truth_.turned(*machine->cp_engine());
        lease_holders_.node_turned(node, *machine->cp_engine());
        keyspace_users_.node_turned(node);
      }
      listener_.turned(node);
    };
    return hooks;
  }

  void compare_logs_for_ever() {
    world().after(kCompareLogsEvery, [this] {
      oracle_.compare_logs();
      compare_logs_for_ever();
    });
  }

  // Changes that are under way end, and then it is clear who must go on. What was asked of a leader
  // may still be on its way when whoever asked has given up.
  void settle_members() {
    for (int node = 0; node < cluster_.size(); ++node) members_.push_back(node);
    if (!cluster_.options.members) return;
    MemberChanges& changes = cluster_.faults->members();
    const bool ended = cluster_.within(
        MemberChanges::kBacklogTime + MemberChanges::kAnswerWait,
        [&] { return changes.open() == 0; }, 10 * kMillisecond);
    cluster_.wait(kChangesEndWithin);
    const auto settled = [&] { return !(members_ = changes.settle()).empty(); };
    if (world().failed()) return;
    if (!ended || !cluster_.within(kProgressWithin, settled)) {
      world().fail("members", "the configuration does not settle:" + where_all_stand());
    }
    if (std::ranges::any_of(members_, [this](int n) { return n >= cluster_.options.nodes; })) {
      cluster_.counters.add("newcomers at the end");
    }
  }

  // From here on `members_` are those with data.
  void part_witness() {
    if (world().failed()) return;
    const auto is_witness = [this](int node) {
      return cluster_.node(node).running() && engine(node).is_witness();
    };
    const auto found = std::ranges::find_if(members_, is_witness);
    if (found == members_.end()) return;
    witness_ = *found;
    members_.erase(found);
  }

  // A put through every node, repeated until it is acknowledged.
  void probe(int node) {
    Request request = request_of(
        PutRequest{.key = "p" + std::to_string(node), .value = "p" + std::to_string(++probes_)});
    const auto client = kProber + static_cast<std::uint32_t>(node);
    cluster_.clients.ask(client, node, std::move(request), kSecond,
                         [this, node](const Asked& asked) {
                           if (asked.op.acknowledged()) {
                             ++reached_;
                           } else {
                             world().after(20 * kMillisecond, [this, node] { probe(node); });
                           }
                         });
  }

  // True if every member acknowledges a put in time.
  bool all_write_within(Micros patience) {
    reached_ = 0;
    for (int node : members_) probe(node);
    return cluster_.within(patience, [this] { return reached_ == members_.size(); });
  }

  void check_progress() {
    // Who misses much waits for a few checkpoints of the leader's, since its disk reads the log in
    // turn.
    if (!all_write_within(kProgressWithin + 10 * cluster_.options.checkpoint_max +
                          cluster_.copy_time())) {
      world().fail("progress",
                   "a node did not acknowledge a write soon after the heal:" + where_all_stand());
    }
  }

  // What ended by itself has left nothing, on any node, soon after its moment. Some are to last
  // until long after this.
  void check_ended() {
    if (world().failed()) return;
    const auto none_left = [this] {
      return std::ranges::none_of(members_, [this](int node) {
        const Micros lease_time = engine(node).leases().facts().time;
        // Deadlines are absolute, so they are further away after a majority of clocks steps back.
        const Micros horizon = (cluster_.options.clock ? 3 : 3'600) * kSecond;
        const Micros soon = engine(node).mvcc().clock().now(lease_time) + horizon;
        return engine(node).keyspaces().end_of_keys(soon).has_value();
      });
    };
    if (!cluster_.within(kProgressWithin, none_left)) {
      world().fail("ends", "a key that ended by itself is still there");
    }
  }

  std::string where_all_stand() {
    std::string text;
    for (int node = 0; node < cluster_.size(); ++node) {
      text += "  " + cluster_.node(node).name();
      if (!cluster_.node(node).running()) {
        text += " down";
        continue;
      }
      const cp::Raft& raft = engine(node).raft();
      text += " " + std::string(to_text(raft.role())) + " t" + std::to_string(raft.term().value) +
              (raft.standing() == cp::Standing::kFresh      ? " fresh"
               : raft.standing() == cp::Standing::kImpaired ? " impaired"
                                                            : " normal") +
              ", log to " + std::to_string(raft.log().last_index().value) + ", committed " +
              std::to_string(raft.commit().value) + ", " +
              std::to_string(raft.config().voters.size()) +
              (raft.config().joint() ? " voters, joint" : " voters") + " since " +
              std::to_string(raft.config_index().value);
    }
    return text;
  }

  void finish_clients() {
    if (world().failed()) return;
    cluster_.clients.stop();
    lease_holders_.stop();
    backups_.stop();
    guarded_keys_.stop();
    inquirer_.stop();
    keyspace_users_.stop();
    const auto all_answered = [this] {
      return cluster_.clients.open() == 0 && refused_writes_.idle() && cache_users_.idle();
    };
    if (!cluster_.within(10 * kSecond, all_answered, 10 * kMillisecond)) {
      world().fail("answers", "a request was never answered");
    }
    // With the longest time to live, the longest wait for a leader's word on time, and a little.
    if (!cluster_.within(kLeaseEndsWithin, [this] { return no_lease_is_left(); })) {
      world().fail("leases", "a lease that nobody keeps alive did not end");
    }
    // A follower learns of the last commits by what is sent next, and may still be catching up.
    if (!cluster_.within(kProgressWithin, [this] { return all_applied_alike(); })) {
      world().fail("progress", "a node did not catch up within 5 s of the last write");
    }
  }

  void finish_watchers() {
    if (world().failed()) return;
    watchers_.finish(engine(members_[0]).revision().value);
    const Micros limit = world().now() + kProgressWithin + cluster_.options.watch_pause_max;
    if (!cluster_.run_while_waiting(limit, [this] { return watchers_.finished(); })) {
      world().fail("watch", watchers_.unfinished());
    }
  }

  bool no_lease_is_left() {
    return std::ranges::all_of(members_, [this](int n) { return engine(n).leases().size() == 0; });
  }

  bool all_applied_alike() {
    const auto alike = [this](int node) {
      return engine(node).applied() == engine(members_[0]).applied();
    };
    return std::ranges::all_of(members_, alike) && (!witness_ || alike(*witness_));
  }

  const cp::Engine& engine(int node) { return *cluster_.node(node).machine()->cp_engine(); }

  // Reads a node revision by revision, as a client would: below what is compacted it refuses, and
  // from there on it holds the truth.
  void check_reads(int node) {
    check_reads(node, {"a", "z"});
    if (freed_in(node, {"a", "z"}) > 0) check_reads(node, {cluster_.clients.key(0), ""});
  }
  // The history of a range is shorter if it has a key that only Redis clients have written.
  std::uint64_t freed_in(int node, const KeyRange& keys) {
    return truth_.has_redis_keys(keys) ? engine(node).mvcc().redis_history().released().value : 0;
  }
  void check_reads(int node, const KeyRange& keys) {
    const std::uint64_t now = engine(node).revision().value;
    const std::uint64_t compacted = engine(node).mvcc().facts().compacted.value;
    auto answered = std::make_shared<std::uint64_t>(0);
    for (std::uint64_t revision = 1; revision <= now; ++revision) {
      cluster_.node(node).submit(
          RangeRequest{
              .range = keys, .revision = static_cast<std::int64_t>(revision), .serializable = true},
          [this, node, keys, revision, compacted, answered](const Reply& reply) {
            ++*answered;
            if (reply.reason == Reason::kCompacted) {  // perhaps by rule, a moment ago
              if (revision < engine(node).mvcc().facts().compacted.value) return;
              if (revision >= freed_in(node, keys)) differs(node, revision);
              return;
            }
            if (revision < compacted) return differs(node, revision);
            const auto* range = std::get_if<RangeResult>(&reply.body);
            const KeyBounds bounds(keys);
            auto want =
                truth_.truth()[revision] | std::views::values |
                std::views::filter([&](const KeyValue& kv) { return bounds.contains(kv.key); });
            if (!range || !std::ranges::equal(range->kvs, want)) differs(node, revision);
          });
    }
    if (!cluster_.within(kSecond, [&] { return *answered == now; })) {
      world().fail("reads", "historical reads were not answered");
    }
  }
  void differs(int node, std::uint64_t revision) {
    world().fail("all nodes hold the same",
                 cluster_.node(node).name() + " does not hold what was applied first at revision " +
                     std::to_string(revision));
  }

  void check_histories() {
    for (int node : members_) {
      if (!world().failed()) check_reads(node);
    }
    if (world().failed()) return;
    const Truth& truth = truth_.truth();
    const AskedList& all = cluster_.clients.all();
    world().judge("real time", check_real_time(all));
    world().judge("content", check_content(all, truth));
    world().judge("once", check_once(all, truth));
    const auto sum = truth.back().find(kSum);
    world().judge("sum", check_sum(all, sum == truth.back().end() ? "" : sum->second.value));
    world().judge("compaction", 
                  check_compaction(all, compacts_by_rule(), freed_in(members_[0], {"k", "l"})));
    world().judge("watch", watchers_.check(truth));
    world().judge("outcomes", inquirer_.check(truth));
    world().judge("auth", guarded_keys_.check());
    if (std::ranges::find(members_, listener_.node()) != members_.end()) {
      const cp::Mvcc& mvcc = engine(listener_.node()).mvcc();
      const auto wrong = [&] {
        return listener_.check([&](const std::string& key) { return mvcc.get(key).has_value(); });
      };
      // It is told a little a turn, in some schedules one change.
      cluster_.within(kToldWithin, [&] { return wrong().empty(); });
      world().judge("key events", wrong());
    }
    world().judge("leases", lease_holders_.check(all, truth));
    const lab::LinearizableResult removals =
        lab::check_linearizable(removals_history(all), {.steps_max = 200'000});
    if (removals.verdict == lab::Verdict::kNo) {
      world().fail("linearizable set", removals.key + "\n" + removals.counterexample);
    }
    const lab::LinearizableResult result =
        lab::check_linearizable(single_key_history(all), {.steps_max = 200'000});
    if (result.verdict == lab::Verdict::kNo) {
      world().fail("linearizable per key", result.key + "\n" + result.counterexample);
    }
    cluster_.counters.add(result.verdict == lab::Verdict::kUnknown ? "linearizability undecided"
                                                                   : "linearizability decided");
  }

  bool compacts_by_rule() const {
    const CompactionRule& rule = cluster_.options.auto_compaction;
    return rule.keep_for > 0 || rule.keep_revisions > 0;
  }

  static bool purges_elements(const cp::Mvcc& mvcc) {
    return mvcc.upgraded_at() && mvcc.facts().compacted > mvcc.upgraded_at();
  }

  static bool has_released_rows(const cp::Mvcc& mvcc) {
    bool has_any = false;
    mvcc.table().scan(Space::kOrder, "r", "s",
                      [&](ByteView, ByteView) { return !(has_any = true); });
    return has_any;
  }

  // What a compaction frees goes by itself, everywhere, and nothing else does.
  void check_swept() {
    if (world().failed()) return;
    const bool all = cluster_.within(kSweptWithin, [this] {
      for (int node : members_) {
        const cp::Mvcc& mvcc = engine(node).mvcc();
        if (mvcc.sweep_state().swept != mvcc.facts().compacted) return false;
        if (mvcc.redis_sweep_state().swept != mvcc.redis_history().released()) return false;
        const bool converts = cp::conversion_phase(mvcc.table()) != cp::ConversionPhase::kDone;
        if ((converts || has_released_rows(mvcc)) && purges_elements(mvcc)) return false;
      }
      return true;
    });
    if (!all) return world().fail("sweep", "a node did not remove what is compacted");
    for (int node : members_) {
      const cp::Mvcc& mvcc = engine(node).mvcc();
      const std::uint64_t compacted = mvcc.facts().compacted.value;
      if (compacted > 0) cluster_.counters.add("nodes swept");
      const bool asked = cluster_.options.compactions > 0;
      if (compacted > 0 && !asked) {
        cluster_.counters.add("compacted by rule");
        const std::uint64_t keep = cluster_.options.auto_compaction.keep_revisions;
        if (!compacts_by_rule() || compacted + keep > mvcc.facts().revision.value) {
          world().fail("compaction", cluster_.node(node).name() + " compacted more than it may");
        }
      }
      const std::uint64_t released = mvcc.redis_history().released().value;
      if (released > 0) cluster_.counters.add("nodes that freed Redis history");
      std::set<std::uint64_t> want, kept;
      const auto expect = [&](const TruthKeeper::Row& row) {
        if (!truth_.is_freed(row, released)) want.insert(row.first);
      };
      if (compacted > 0) {
        for (const auto& [name, changed] : truth_.changed_at(compacted)) {
          if (!is_element(name) || !purges_elements(mvcc)) expect({changed, name});
        }
      }
      mvcc.live().each(cp::kFirstPagedName, {}, [&](ByteView, const cp::NowRow& row) {
        if (row.has_history) want.insert(row.tip.at.revision);  // see ConversionPhase::kKeep
        return true;
      });
      std::for_each(truth_.logged().lower_bound({compacted, ""}),
                    truth_.logged().lower_bound({mvcc.facts().revision.value + 1, ""}), expect);
      mvcc.changes({1}, mvcc.facts().revision, [&](cp::Place place, const cp::ChangeView&) {
        kept.insert(place.revision);
        return true;
      });
      if (want != kept) {
        world().fail("sweep", cluster_.node(node).name() + " keeps " + std::to_string(kept.size()) +
                                  " revisions where it should keep " + std::to_string(want.size()));
      }
    }
  }

  // Every member has compared its state with every other's, and found it equal.
  void check_compared() {
    if (world().failed()) return;
    const auto word = [this](int node, MemberId of) {
      StatusResult status;
      status.peers.emplace_back().id = of;
      engine(node).describe(status);
      return status.peers.front().state;
    };
    const bool all = cluster_.within(2 * cluster_.options.compare_interval + kSecond, [&] {
      for (int node : members_) {
        for (int other : members_) {
          if (node != other && word(node, cluster_.node(other).id()) != "equal") return false;
        }
      }
      return true;
    });
    if (!all) world().fail("states compared", "not all equal within two rounds");
  }

  // With a witness, too, the loss of one member is none of the cluster: whatever it was told in the
  // middle of a row of writes, another leads without the one that is gone.
  void check_survives() {
    if (world().failed() || !witness_ || members_.size() < 2) return;
    int leader = -1;
    const bool whole = cluster_.within(kRestoredWithin, [&] {
      const auto normal = [this](int node) {
        return engine(node).raft().standing() == cp::Standing::kNormal;
      };
      const auto leads = [this](int node) { return engine(node).raft().established(); };
      const auto found = std::ranges::find_if(members_, leads);
      leader = found == members_.end() ? -1 : *found;
      if (leader < 0 || !std::ranges::all_of(members_, normal) || !normal(*witness_)) return false;
      // Who is out of step is none that could go on: the witness is told without it.
      return std::ranges::all_of(members_, [&](int node) {
        const auto& followers = engine(leader).raft().progress();
        const auto one = followers.find(cluster_.node(node).id());
        return node == leader || (one != followers.end() && one->second.waited_for);
      });
    });
    if (!whole) return world().fail("survives", "not all are in step:" + where_all_stand());
    const auto votes = [&](int node) {
      return engine(leader).raft().config().is_voter(engine(node).raft().self());
    };
    // A learner saves nobody, and one may be left from the changes of members.
    if (!std::ranges::all_of(members_, votes) || !votes(*witness_)) return;
    for (Micros at = 0; at < 100 * kMillisecond; at += world().rng.workload.between(1, 5'000)) {
      world().after(at, [this, leader] {
        Request request = request_of(PutRequest{.key = "w", .value = std::to_string(++probes_)});
        if (!cluster_.node(leader).running()) return;
        cluster_.clients.ask(kLastWriter, leader, std::move(request), kSecond);
      });
    }
    world().run_until(world().now() + world().rng.workload.between(1, 100'000));
    if (world().failed() || !cluster_.node(leader).running()) return;
    // Who is lost while it is over its quota keeps that alarm up.
    if (engine(leader).alarms().any(AlarmType::kNoSpace)) return;
    cluster_.node(leader).crash(true);
    cluster_.counters.add("leader lost beside a witness");
    std::erase(members_, leader);
    if (all_write_within(kProgressWithin)) return;
    world().fail("survives", "the loss of the leader stops all:" + where_all_stand());
  }

  Cluster cluster_;
  RaftOracle oracle_;
  TruthKeeper truth_;
  Watchers watchers_;
  LeaseHolders lease_holders_;
  Backups backups_;
  GuardedKeys guarded_keys_;
  Inquirer inquirer_;
  KeyspaceUsers keyspace_users_;
  Listener listener_;
  OversizedWriter oversized_;
  ListQueue list_queue_;
  ScriptUsers scripts_;
  LargeHashes large_hashes_;
  RefusedWrites refused_writes_{cluster_};
  CacheUsers cache_users_{cluster_};
  DiskReplacer replacer_{cluster_};
  DuplicateRunner duplicates_{cluster_};
  SecondCluster second_cluster_{cluster_};
  std::vector<int> members_;    // who must go on after the heal
  std::optional<int> witness_;  // and beside them
  std::size_t reached_ = 0;
  std::uint64_t probes_ = 0;
};

}  // namespace

Verdict run_cp(std::uint64_t seed, const Options& options, Counters& counters, bool print_notes) {
  return run_schedule<CpRun>(seed, options, counters, print_notes);
}

}  // namespace capstan::sim
