#include "tests/sim/keyspace_users.h"

#include <algorithm>
#include <cstdlib>
#include <span>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "ap/replica/books.h"
#include "ap/replica/key_store.h"
#include "core/api/reply_gate.h"
#include "cp/engine/engine.h"
#include "datatypes/expiry.h"

namespace capstan::sim {
namespace {

// The last within the first.
constexpr std::array<const char*, 3> kPrefixes{"~likes/", "~seen/", "~likes/top/"};
constexpr Micros kLasts = 1'000'000 * kSecond;  // longer than clocks are moved by
constexpr Micros kEndsWithin = 5 * kSecond;     // of its moment

bool good(const Reply& reply) {
  return reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
}
bool has_version_1(const Cluster& cluster) {
  return cluster.options.upgrade && cluster.options.old_version == ClusterVersion::k1;
}
std::string sum_of(std::size_t which) { return std::string(kPrefixes[which]) + "sum"; }

// A node that replays its log can run a write under a later rule than it had at the request.
void note_store(auto& origin, const Reply& reply) {
  if (reply.mode == Mode::kAp && !origin.nested) origin.store = reply.epoch;
}

}  // namespace

KeyspaceUsers::KeyspaceUsers(Cluster& cluster)
    : cluster_(cluster),
      rng_(cluster.world.rng.keyspaces),
      drops_(rng_.chance(0.3) && !cluster.options.orphaned_ttls),
      siblings_(rng_.chance(0.5) ? SiblingRule::kLatest : SiblingRule::kKeep),
      registers_(cluster, {kPrefixes.begin(), kPrefixes.end()}) {}

void KeyspaceUsers::later() {
  cluster_.world.after(rng_.between(kMillisecond, 40 * kMillisecond), [this] {
    if (stopped_) return;
    SimNode& node = cluster_.any_node(rng_);
    if (node.running()) {
      const std::uint64_t what = rng_.below(20);
      // At cluster version 1, an AP cluster counts TTL rows as unfinished cleanup.
      const bool writes_ttls = cluster_.options.mode == Mode::kCp || !has_version_1(cluster_);
      if (what == 0) {
        change(node);
      } else if (what < 5 && !drops_) {
        add(node, rng_.below(kPrefixes.size()));
      } else if (what < 8 && !drops_ && writes_ttls) {
        write_ending(node);
      } else if (what == 8 && !drops_) {
        write_sibling(node);
      } else {
        write(node, rng_.below(kPrefixes.size()));
      }
    }
    later();
  });
}

void KeyspaceUsers::node_started(int node) {
  if (!cluster_.options.keyspaces || stopped_) return;
  cluster_.world.after(0, [this, node] {
    for (std::size_t which = 0; which < kPrefixes.size(); ++which) {
      if (cluster_.node(node).running()) write(cluster_.node(node), which);
    }
  });
}

void KeyspaceUsers::node_turned(int node) {
  for (const KeyspaceRule& rule : machine(node)->rules().all()) {
    if (rule.mode == Mode::kCp && !rule.without.empty() && left_out_.insert(rule.epoch).second) {
      cluster_.counters.add("keyspaces that returned without a member");
    }
    if (leaves_out_) note_orphans(node, rule);
    if (!rule.returning) continue;
    const std::pair fence{node, rule.returning};
    if (rule.fenced) {
      if (fences_read_.insert(fence).second) cluster_.faults->fence_read(node);
    } else if (fences_read_.erase(fence) > 0) {
      cluster_.counters.add("fence read and forgotten");
    }
  }
}

void KeyspaceUsers::change(SimNode& node) {
  using Action = KeyspaceRequest::Action;
  KeyspaceRequest change;
  const std::size_t which = cluster_.options.orphaned_ttls ? 0 : rng_.below(kPrefixes.size());
  change.rule.prefix = kPrefixes[which];
  const KeyspaceRule* there = node.machine()->rules().find(change.rule.prefix);
  change.action = there == nullptr ? Action::kCreate : drops_ ? Action::kDrop : Action::kSwitch;
  // Some begin in the mode that is not that of the keys around them.
  const bool into_cp = there == nullptr && rng_.chance(0.5) &&
                       node.machine()->rules().of(change.rule.prefix).mode == Mode::kAp;
  if ((there == nullptr || there->mode == Mode::kCp) && !into_cp) {
    change.rule.mode = Mode::kAp;
    change.rule.merge = MergeRule::kLww;
    if (changes_ % 3 == 0) change.rule.durability = Durability::kSync;
  }
  if (changes_ % 2 == 0) change.rule.types = ~KeyTypes();  // each by its name
  change.rule.siblings = changes_ % 8 == 7 ? SiblingRule::kRefuse : siblings_;
  const bool returns = change.action == Action::kSwitch && change.rule.mode == Mode::kCp;
  const bool keeps_orphans = cluster_.options.orphaned_ttls;
  if (keeps_orphans && there != nullptr && !returns) return;
  if (returns && cluster_.options.mode == Mode::kCp && (keeps_orphans || rng_.chance(0.6))) {
    change.rule.without = away_from(node);
    // Only a member that is cut off has many orphans.
    const auto is_connected = [&](MemberId member) {
      return node.machine()->cp_engine()->raft().connected(member);
    };
    if (keeps_orphans && std::ranges::all_of(change.rule.without, is_connected)) return;
    leaves_out_ = true;
  }
  if (leaves_out_ && there != nullptr &&
      node.machine()->cp_engine()->keyspaces().parked(*there) > 0) {
    change = {.action = Action::kMergeOrphans, .rule = {.prefix = there->prefix}};
  }
  const bool merges = change.action == Action::kMergeOrphans;
  const std::uint64_t number = ++changes_;
  open_[number] = {&node, node.life()};
  node.submit(std::move(change), [this, returns, merges, which, number](const Reply& reply) {
    open_.erase(number);
    if (!good(reply)) return;
    if (merges) return cluster_.counters.add("orphans merged");
    cluster_.counters.add(returns ? "keyspaces on their way back" : "keyspaces changed");
    for (const KeyspaceRule& rule : std::get<KeyspacesResult>(reply.body).rules) {
      if (rule.prefix == kPrefixes[which] && rule.returning && rule.within) {
        cluster_.counters.add("parts of a group on their way into the log");
      }
    }
  });
}

void KeyspaceUsers::note_orphans(int node, const KeyspaceRule& rule) {
  const cp::Keyspaces& keyspaces = machine(node)->cp_engine()->keyspaces();
  const std::uint64_t parked = keyspaces.parked(rule);
  if (std::exchange(noted_[{node, rule.epoch}], parked) == parked || parked == 0) return;
  const KeyspaceRequest ask{.action = KeyspaceRequest::Action::kOrphans,
                            .rule = {.prefix = rule.prefix}};
  for (const Orphan& orphan : keyspaces.answer(ask).orphans) {
    merged_.insert(key_of_row(orphan.name));
  }
}

// Who does not hear this node; else anybody.
std::vector<MemberId> KeyspaceUsers::away_from(SimNode& node) {
  std::vector<MemberId> away, others;
  for (const Member& member : node.machine()->cp_engine()->linked()) {
    if (member.id == node.id() || member.witness) continue;
    const bool hears = node.machine()->cp_engine()->raft().connected(member.id);
    (hears ? others : away).push_back(member.id);
  }
  if (away.empty() && !others.empty()) away.push_back(others[rng_.below(others.size())]);
  return away;
}

void KeyspaceUsers::write(SimNode& node, std::size_t which) {
  const std::string key = kPrefixes[which] + std::to_string(++writes_);
  const KeyspaceRule& rule = node.machine()->rules().of(key);
  Request request;
  if (drops_) {
    // Else it might find the keyspace gone, and go into the log.
    if (rule.mode != Mode::kAp) return;
    request.epoch = rule.epoch;
  }
  request.body = PutRequest{.key = key, .value = key};
  const ap::Engine* gossip = node.machine()->ap_engine();
  const bool removed = gossip != nullptr && gossip->members().standing() == ap::Standing::kRemoved;
  const int number = node.number();
  origins_[key] = origin_at(node, key);
  node.submit(std::move(request), [this, key, removed, number](const Reply& reply) {
    if (removed && good(reply) && reply.mode == Mode::kAp) {
      cluster_.world.fail("keyspaces", "a node that knew of its removal acknowledged " + key);
    }
    if (reply.reason == Reason::kWrongEpoch) cluster_.counters.add("refused by the log: left it");
    if (!good(reply)) return;
    acknowledged_[key] = reply.epoch;
    note_store(origins_.at(key), reply);
    if (reply.mode == Mode::kAp && reply.epoch == Epoch{1}) in_default_store_.insert(key);
    if (!drops_ && rng_.chance(0.2)) take_back(cluster_.node(number), key);
    if (reply.mode == Mode::kCp) return;
    cluster_.counters.add("AP writes beside the log");
    const node::Machine* taker = machine(number);
    if (taker != nullptr && taker->log() != nullptr && !taker->log()->ready()) {
      cluster_.counters.add("AP writes without a majority");
    }
  });
}

// A string or a set that ends soon, or long after all this.
void KeyspaceUsers::write_ending(SimNode& node) {
  const std::size_t which = cluster_.options.orphaned_ttls ? 2 : rng_.below(kPrefixes.size());
  const std::string key = kPrefixes[which] + std::to_string(++writes_);
  const bool soon = !cluster_.options.clock && rng_.chance(0.5);
  const Micros lasts = soon ? rng_.between(100 * kMillisecond, 3 * kSecond) : kLasts;
  const std::string ms = std::to_string(lasts / kMillisecond);
  TxnRequest txn;
  txn.in_order = true;
  if (rng_.chance(0.3)) {
    txn.success = {{DataRequest{{"sadd", key, "x"}}}, {DataRequest{{"pexpire", key, ms}}}};
  } else {
    txn.success = {{DataRequest{{"set", key, key, "px", ms}}}};
  }
  const Micros asked = cluster_.world.now();
  origins_[key] = origin_at(node, key);
  node.submit(std::move(txn), [this, &node, key, lasts, asked](const Reply& reply) {
    if (!good(reply)) return;
    note_store(origins_.at(key), reply);
    lives_[key] = {asked, lasts, reply.epoch};
    const bool persists = writes_ % 3 == 0 || cluster_.options.orphaned_ttls;
    if (lasts == kLasts && persists) persist_later(node, key);
  });
}

// The node that set the TTL removes it, so the two writes are not concurrent.
void KeyspaceUsers::persist_later(SimNode& node, const std::string& key) {
  cluster_.world.after(rng_.between(1, kSecond), [this, &node, key] {
    if (stopped_ || !node.running()) return;
    Life life = lives_.extract(key).mapped();  // unknown until the reply
    node.submit(redis_command({"persist", key}), [this, key, life](const Reply& reply) mutable {
      const auto* txn = std::get_if<TxnResult>(&reply.body);
      if (!good(reply) || txn == nullptr) return;
      const DataResult& had_ttl = std::get<DataResult>(txn->responses.at(0).result);
      life.persisted = std::get<std::int64_t>(had_ttl.value) == 1;
      lives_[key] = life;
    });
  });
}

// Three to a key.
void KeyspaceUsers::write_sibling(SimNode& node) {
  const std::size_t number = values_++;
  const std::string key =
      kPrefixes[number / 3 % kPrefixes.size()] + ("mv" + std::to_string(number / 3));
  const std::string value = std::to_string(number);
  sibling_origins_[value] = origin_at(node, key);
  node.submit(redis_command({"mv.set", key, value}), [this, key, value](const Reply& reply) {
    if (!good(reply)) return;
    beside_[key][value] = reply.epoch;
    note_store(sibling_origins_.at(value), reply);
  });
}

// All are there; or, where the latest stays, some, and at most one from before the last return.
std::string KeyspaceUsers::check_siblings(int node) {
  if (!left_out_.empty()) return {};  // what was kept aside comes beside what stayed, or is listed
  for (auto& [key, written] : beside_) {
    // A salvaged sibling returns only if its key has none.
    std::erase_if(written, [this](const auto& value) {
      const Origin& origin = sibling_origins_.at(value.first);
      return may_be_lost(origin) || cluster_.faults->may_have_altered(origin.node, origin.time);
    });
    if (written.empty()) continue;
    const auto is_its_row = [&](const std::string& row) { return key_of_row(row) == key; };
    if (std::ranges::any_of(parked_, is_its_row)) continue;
    const Reply reply = ask(node, redis_command({"mv.get", key}));
    const auto* txn = std::get_if<TxnResult>(&reply.body);
    if (txn == nullptr) return {};  // it has failed already
    const auto* all = std::get_if<std::vector<DataResult>>(
        &std::get<DataResult>(txn->responses.at(0).result).value);
    if (all == nullptr) return "no value of " + key + " is left";
    std::size_t there = 0, returned = 0;
    const KeyspaceRule& rule = machine(node)->rules().of(key);
    for (const DataResult& one : std::span(*all).subspan(1)) {
      const auto value = written.find(std::get<std::string>(one.value));
      if (value == written.end()) continue;
      ++there;
      returned += rule.mode == Mode::kCp && value->second == rule.proof.from;
    }
    if (siblings_ == SiblingRule::kKeep ? there < written.size() : returned > 1) {
      return key + " has " + std::to_string(there) + " of its " + std::to_string(written.size()) +
             " siblings, by the rule " + std::string(to_text(siblings_));
    }
    if (there < written.size()) cluster_.counters.add("siblings resolved");
  }
  return {};
}

// The node that wrote the key deletes it. It has seen the key, unless it lost its disk meanwhile.
void KeyspaceUsers::take_back(SimNode& node, const std::string& key) {
  cluster_.world.after(rng_.between(1, kSecond), [this, &node, key] {
    if (stopped_ || !node.running()) return;
    const Epoch written = std::exchange(acknowledged_[key], {});
    acknowledged_.erase(key);
    const bool met_no_cluster = !node.machine()->lifecycle().record().founding;
    node.submit(DeleteRangeRequest{.range = {key, ""}}, [=, this](const Reply& reply) {
      // Where its keyspace has returned without the node that has it, there was nothing to delete.
      if (!good(reply) || (leaves_out_ && reply.epoch != written)) return;
      const Origin& origin = origins_.at(key);
      const auto missed_after = [&](Effect effect) {
        return std::get<DeleteRangeResult>(reply.body).deleted == 0 &&
               cluster_.faults->log().held_since(origin.node, effect, origin.time);
      };
      // Neither was there while a rebuilt replica had yet to restore the write.
      if (missed_after(Effect::kCorrupt)) return;
      // A new disk lacks the key until the node has met a member that holds it. The node has
      // reported that it deleted nothing, so the key must still exist.
      if (reply.mode == Mode::kAp && missed_after(Effect::kNewDisk) &&
          (met_no_cluster || missed_after(Effect::kPartFill))) {
        acknowledged_[key] = written;
      } else {
        deleted_.insert(key);
      }
    });
  });
}

void KeyspaceUsers::add(SimNode& node, std::size_t which) {
  const bool as_float = writes_ % 2 == 0 && node.machine() != nullptr &&
                        node.machine()->versions().active >= ClusterVersion::k2;
  Request request = request_of(as_float ? redis_command({"incrbyfloat", sum_of(which), "1.0"})
                                        : redis_command({"incrby", sum_of(which), "1"}));
  request.request_id = "add " + std::to_string(++writes_);
  ++sums_[which].unknown;
  const Origin origin = origin_at(node, sum_of(which));
  node.submit(Request(request),
              [this, which, &node, request, origin, life = node.life()](const Reply& reply) {
                const bool lost = reply.outcome == Outcome::kUnknown;
                if (!lost) --sums_[which].unknown;
                if (good(reply)) note_store(sums_[which].acknowledged.emplace_back(origin), reply);
                if (lost || good(reply)) repeat(node, life, request);
              });
}

// As a client does that did not hear the answer. In AP mode the node that took it knows it again,
// until it stops.
void KeyspaceUsers::repeat(SimNode& node, std::uint64_t life, const Request& request) {
  cluster_.world.after(rng_.between(1, kSecond), [this, &node, life, request] {
    if (stopped_ || !node.running() || node.life() != life) return;
    cluster_.counters.add("addition repeated beside the log");
    node.submit(Request(request), [](const Reply&) {});
  });
  if (!cluster_.options.held_retries) return;
  // Without votes, a quorum read holds the retry on its connection until the keyspace switches.
  cluster_.net->drop = [this](int, int, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    return !stopped_ && gossip != nullptr && std::holds_alternative<ap::QuorumVote>(gossip->body);
  };
  struct Connection final : ReplyGate {
    State admit_reply() override { return State::kOpen; }
    void add_output(std::ptrdiff_t /*bytes*/) override {}
  };
  for (Micros delay = 0; delay < 200 * kMillisecond; delay += 20 * kMillisecond) {
    cluster_.world.after(delay, [this, &node, life, request] {
      if (stopped_ || !node.running() || node.life() != life) return;
      const auto& [command] = std::get<TxnRequest>(request.body).success.front();
      Request read =
          request_of(RangeRequest{.range = {std::get<DataRequest>(command).args[1], ""}});
      read.consistency = parse_consistency("quorum").value();
      Request retry = request;
      read.caller = retry.caller = kRootUser;
      read.caller.gate = retry.caller.gate = std::make_shared<Connection>();
      for (const Request& each : {read, retry}) node.submit(each, [](const Reply&) {});
    });
  }
}

void KeyspaceUsers::verify(const std::vector<int>& members, Micros patience) {
  if (!cluster_.within(patience, [&] { return alike(members); })) {
    return cluster_.world.fail(
        "keyspaces",
        "the copies of a keyspace do not become equal, or an enclosing store keeps its rows");
  }
  cluster_.world.judge("keyspaces", check(members));
}

bool KeyspaceUsers::alike(const std::vector<int>& members) {
  const auto is_open = [](const auto& change) {
    const auto& [node, life] = change.second;
    return node->running() && node->life() == life;
  };
  const auto knows = [this](int member) { return machine(member)->knows_keyspaces(); };
  if (std::ranges::any_of(open_, is_open) || !std::ranges::all_of(members, knows)) return false;
  const auto& rules = machine(members[0])->rules().all();
  return std::ranges::all_of(members, [&](int member) {
    if (machine(member)->log() == nullptr) return machine(members[0])->log() == nullptr;
    if (machine(member)->rules().all() != rules || hides_rows(member)) return false;
    return std::ranges::all_of(rules, [&](const KeyspaceRule& rule) {
      if (rule.is_changing() || rule.within || !rule.without.empty()) return false;
      if (rule.mode != Mode::kAp) {
        return !leaves_out_ || !machine(member)->cp_engine()->keyspaces().holds_outlines(rule);
      }
      if (!rule.handed_over) return false;
      const ap::Engine* first = machine(members[0])->ap_engine(rule.epoch);
      const ap::Engine* engine = machine(member)->ap_engine(rule.epoch);
      if (first == nullptr || engine == nullptr || !engine->ready()) return false;
      const auto ours = engine->fingerprint(), theirs = first->fingerprint();
      return ours.vector == theirs.vector && ours.digest == theirs.digest &&
             ours.ahead_hash == theirs.ahead_hash &&
             !machine(member)->log()->keyspaces().holds_any(rule);
    });
  });
}

// Whether an AP store has a row that an inner keyspace owns.
bool KeyspaceUsers::hides_rows(int node) {
  const KeyspaceRules& rules = machine(node)->rules();
  return std::ranges::any_of(rules.all(), [&](const KeyspaceRule& rule) {
    const ap::Engine* store =
        rule.mode == Mode::kAp ? machine(node)->ap_engine(rule.epoch) : nullptr;
    if (store == nullptr || rule.within) return false;
    if (store->busy()) return true;
    bool hides = false;
    const auto is_inner = [&](const std::string& key) {
      return is_of(key) && &rules.of(key) != &rule;
    };
    store->rows().scan(Space::kCell, "~", {}, [&](ByteView name, ByteView cell) {
      hides = !ap::is_tombstone(cell) && is_inner(key_of_row(name));
      return !hides;
    });
    ap::each_stored_key(store->rows(), "~", {}, [&](const ap::StoredKey& key) {
      hides =
          hides || (is_inner(std::string(key.name())) && KeyView(key.head(), key.cells()).exists());
      return !hides;
    });
    return hides;
  });
}

KeyspaceUsers::Origin KeyspaceUsers::origin_at(const SimNode& node, const std::string& key) const {
  const cp::Engine* log = node.machine()->log();
  const bool unaware = log == nullptr || log->raft().standing() == cp::Standing::kNormal;
  const KeyspaceRule& rule = node.machine()->rules().of(key);
  const bool is_innermost = rule.prefix.size() == key.rfind('/') + 1 && !rule.within;
  return {node.number(), cluster_.world.now(),
          unaware && cluster_.faults->model().is_rolled_back(node.number()),
          creation_epoch(rule.group()), rule.mode == Mode::kAp && !is_innermost};
}

// A write is safe while the node that accepted it is a member and keeps its disk. A write on an old
// copy can instead end in a store that is set aside, or as a misrouted write (see hides_rows()).
bool KeyspaceUsers::may_be_lost(const Origin& origin) const {
  if (origin.outdated &&
      (origin.nested ||
       cluster_.node(origin.node).stores().was_set_aside(ap_group(origin.store)))) {
    return true;
  }
  Faults& faults = *cluster_.faults;
  return (faults.members().skipped_handover() || faults.disks_were_lost()) &&
         faults.lacks_disk_of(origin.node, origin.time);
}

// A write to the default store is readable or reported as misrouted, unless its node has lost its
// disk. Only a node with a new disk can misroute a write.
std::string KeyspaceUsers::check_default_store(const std::vector<int>& members) {
  std::set<std::string> reported;
  for (const int member : members) {
    const Reply reply = ask(member, ConflictsRequest{.limit = 1'000'000});
    const auto* log = std::get_if<ConflictsResult>(&reply.body);
    if (log == nullptr) return {};  // it has failed already
    for (const Conflict& lost : log->conflicts) {
      if (lost.winner_value == ap::kMisroutedWrite ||
          lost.winner_value == ap::kMisroutedIncrement) {
        reported.insert(lost.key);
      }
    }
  }
  for (const std::string& row : reported) {
    const auto origin = origins_.find(key_of_row(row));
    if (origin != origins_.end() &&
        !cluster_.faults->log().held_since(origin->second.node, Effect::kNewDisk, 0)) {
      return row + " was reported as misrouted";
    }
    cluster_.counters.add("misrouted writes reported");
  }
  parked_.insert(reported.begin(), reported.end());
  for (const std::string& key : in_default_store_) {
    // A report is not handed over with a disk.
    const Origin& origin = origins_.at(key);
    const bool may_be_gone =
        drops_ || !acknowledged_.contains(key) || may_be_lost(origin) ||
        cluster_.faults->log().held_since(origin.node, Effect::kNewDisk, origin.time);
    if (may_be_gone || reported.contains(key) || read(members[0], key) == key) continue;
    return key + " was acknowledged by the default store, and is neither readable nor reported";
  }
  return {};
}

// Asked until it is answered: a node may have to refuse for a moment.
Reply KeyspaceUsers::ask(int node, const RequestBody& body) {
  while (!cluster_.world.failed()) {
    std::optional<Reply> reply = cluster_.ask(node, body, 10 * kSecond);
    if (!reply) cluster_.world.fail("answers", "a read was never answered");
    if (reply && good(*reply)) return *std::move(reply);
  }
  return {};
}

std::string KeyspaceUsers::read(int node, const std::string& key) {
  const Reply reply = ask(node, RangeRequest{.range = {key, ""}});
  const auto* range = std::get_if<RangeResult>(&reply.body);
  return range != nullptr && range->count == 1 ? range->kvs[0].value : "";
}

Micros KeyspaceUsers::left_of(int node, const std::string& key) {
  const Reply reply = ask(node, redis_command({"pttl", key}));
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr) return 0;  // it has failed already
  const DataResult& left = std::get<DataResult>(txn->responses.at(0).result);
  return std::get<std::int64_t>(left.value) * kMillisecond;
}

std::string KeyspaceUsers::check_lives(const std::vector<int>& members) {
  // No clock is late for long, and what is told in milliseconds is less than one of them off.
  const Micros off = cluster_.options.clock ? kLasts / 2 : 100 * kMillisecond;
  for (const auto& [key, life] : lives_) {
    const auto is_its_row = [&](const std::string& row) { return key_of_row(row) == key; };
    if (std::ranges::any_of(parked_, is_its_row) || may_be_lost(origins_.at(key))) continue;
    // A merged orphan gets its TTL only at cluster version 2.
    if (has_version_1(cluster_) && merged_.contains(key)) continue;
    if (merged_.contains(key)) cluster_.counters.add("TTLs of merged orphans");
    const int node = members[rng_.below(members.size())];
    const Micros from = cluster_.world.now();
    Micros left = left_of(node, key);
    if (life.persisted) {
      if (left != -kMillisecond) return key + " was persisted, and its PTTL is not -1";
    } else if (life.lasts == kLasts) {
      const Micros due = life.asked + life.lasts - cluster_.world.now();
      if (left < due - off || left > life.lasts + off) {
        return key + " has " + std::to_string(left) + " us left to live, not " +
               std::to_string(due);
      }
    } else {
      while (left != -2 * kMillisecond && cluster_.world.now() < from + kEndsWithin &&
             !cluster_.world.failed()) {
        left = left_of(node, key);
      }
      if (left != -2 * kMillisecond) return key + " should have ended, and is there";
    }
    const bool moved = machine(node)->rules().of(key).epoch != life.epoch;
    cluster_.counters.add(moved ? "lives that moved with their keyspace" : "lives that stayed");
  }
  return {};
}

// Moves the keys of the inner keyspace to AP mode and back, if the outer one has orphans.
void KeyspaceUsers::rewrite_inner_keys(const std::vector<int>& members) {
  using enum KeyspaceRequest::Action;
  const int node = members[0];
  const KeyspaceRule* outer = machine(node)->rules().find(kPrefixes[0]);
  if (outer == nullptr || machine(node)->log()->keyspaces().parked(*outer) == 0) return;
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    KeyspaceRequest request{.action = mode == Mode::kAp ? kCreate : kSwitch,
                            .rule = {.prefix = kPrefixes[2], .mode = mode}};
    if (mode == Mode::kAp) request.rule.merge = MergeRule::kLww;
    request.rule.siblings = siblings_;
    const std::optional<Reply> reply = cluster_.ask(node, request, 10 * kSecond);
    if (!cluster_.within(60 * kSecond, [&] { return alike(members); })) {
      return cluster_.world.fail("keyspaces", "the inner keyspace does not finish its switch");
    }
    // Only an orphan that was reported before cluster version 3 has to be merged first.
    if (reply && reply->reason == Reason::kInvalid && !cluster_.options.upgrade) {
      return cluster_.world.fail("keyspaces", "the inner keyspace is " + reply->detail);
    }
    if (!reply || !good(*reply)) return;
  }
  cluster_.counters.add("keys rewritten below orphans");
}

// All that can be; the rest is listed.
void KeyspaceUsers::merge_orphans(int node) {
  using Action = KeyspaceRequest::Action;
  for (const char* prefix : kPrefixes) {
    const auto ask = [&](Action action) {
      const KeyspaceRequest request{.action = action, .rule = {.prefix = prefix}};
      while (!cluster_.world.failed()) {
        const std::optional<Reply> reply = cluster_.ask(node, request, 10 * kSecond);
        if (!reply || reply->reason == Reason::kInvalid) break;  // kInvalid: there is nothing
        const auto* result = std::get_if<KeyspacesResult>(&reply->body);
        if (result == nullptr) continue;
        if (!result->orphans.empty()) cluster_.counters.add("orphans merged in the end");
        return *result;
      }
      return KeyspacesResult{};
    };
    while (!ask(Action::kMergeOrphans).orphans.empty()) {
    }
    const auto ttls_are_set = [&] {
      if (machine(node)->versions().active < ClusterVersion::k2) return true;  // after the upgrade
      const cp::Keyspaces& keyspaces = machine(node)->log()->keyspaces();
      return keyspaces.orphan_expiry().pending(keyspaces.rules().of(prefix), 1).empty();
    };
    if (!cluster_.within(10 * kSecond, ttls_are_set)) {
      cluster_.world.fail("keyspaces", "merged orphans do not get their TTLs");
    }
    for (const Orphan& orphan : ask(Action::kOrphans).orphans) parked_.insert(orphan.name);
  }
}

std::string KeyspaceUsers::check(const std::vector<int>& members) {
  const auto is_ap = [](const KeyspaceRule& rule) { return rule.mode == Mode::kAp; };
  if (members.back() >= cluster_.options.nodes &&
      std::ranges::any_of(machine(members[0])->rules().all(), is_ap)) {
    cluster_.counters.add("newcomers with an AP keyspace");
  }
  const Options& options = cluster_.options;
  Faults& faults = *cluster_.faults;
  // Where keys go with their keyspace, they go in the middle of an epoch of those around it.
  if (!drops_) {
    if (std::string wrong = registers_.check(left_out_); !wrong.empty()) return wrong;
  }
  if (options.mode == Mode::kAp) {
    if (std::string wrong = check_default_store(members); !wrong.empty()) return wrong;
  }
  if (faults.members().removed() && !faults.members().skipped_handover())
    cluster_.counters.add("keyspaces checked after a handover");
  if (leaves_out_ && options.orphaned_ttls) rewrite_inner_keys(members);
  if (leaves_out_) merge_orphans(members[0]);
  const auto any = [&] { return members[rng_.below(members.size())]; };
  for (const auto& [key, epoch] : acknowledged_) {
    Origin origin = origins_.at(key);
    // A store that is set aside excuses only the writes that the conflict log lists.
    if (!origin.nested && cluster_.node(origin.node).stores().was_listed(ap_group(origin.store))) {
      origin.outdated = false;
      const Reply reply = ask(members[0], ConflictsRequest{.limit = 1'000'000, .archive = true});
      const auto* log = std::get_if<ConflictsResult>(&reply.body);
      if (log == nullptr || std::ranges::count(log->conflicts, key, &Conflict::key) > 0) continue;
    }
    if (may_be_lost(origin)) continue;
    const int at = any();
    const std::string value = read(at, key);
    // Its keyspace may be gone, and its keys with it; also since a moment ago. They may have come
    // there from an AP one around it, and the key fall under that again.
    const bool inner = options.mode == Mode::kAp || key.starts_with(kPrefixes[2]);
    if (drops_ && (inner || machine(at)->rules().of(key).epoch != epoch)) continue;
    if (value != key && parked_.contains(key)) {
      cluster_.counters.add("writes found where they were put aside");
      continue;
    }
    if (value != key) {
      return key + " was acknowledged in epoch " + std::to_string(epoch.value) + ", and is gone";
    }
    cluster_.counters.add("writes found again, in either mode");
  }
  for (const std::string& key : deleted_) {
    if (may_be_lost(origins_.at(key))) continue;
    if (!parked_.contains(key) && !read(any(), key).empty())
      return key + " was deleted, and is there";
    cluster_.counters.add("deletes found again, in either mode");
  }
  for (std::size_t i = 0; i < sums_.size(); ++i) {
    if (parked_.contains(sum_of(i))) continue;  // its keyspace is in AP mode again
    const std::int64_t sum = std::atoll(read(any(), sum_of(i)).c_str());
    std::int64_t least = 0, more = sums_[i].unknown;
    for (const Origin& origin : sums_[i].acknowledged) ++(may_be_lost(origin) ? more : least);
    if (sum < least || sum > least + more) {
      return sum_of(i) + " is " + std::to_string(sum) + " after " + std::to_string(least) +
             " additions, and " + std::to_string(more) + " of which nobody knows";
    }
  }
  if (std::string wrong = check_siblings(any()); !wrong.empty()) return wrong;
  return check_lives(members);
}

}  // namespace capstan::sim
