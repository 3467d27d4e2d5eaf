#include "tests/sim/quorum_sequences.h"

#include <algorithm>
#include <sstream>
#include <utility>

#include "tests/support/memory_node.h"

namespace capstan::sim {
namespace {

constexpr const char* kSequenceOracle = "quorum commands behave as on one node";
constexpr int kSequenceClients = 3;
// The TTLs are multiples of this, which is far more than any clock is wrong by.
constexpr std::int64_t kTtlStepMs = 1'000'000'000;

// K is the key, N a small number, E one of three elements and T a TTL. The first command of a row
// reads all its contents.
const std::vector<std::vector<const char*>> kCommandFamilies = {
    {"get K", "set K N", "put K N", "incrby K N", "incrby K N", "append K N", "set K N px T",
     "set K N keepttl", "set K N get", "getdel K", "incrbyfloat K N", "delete K"},
    {"hgetall K", "hset K E N", "hincrby K E N", "hincrby K E N", "hdel K E"},
    {"smembers K", "sadd K E", "sadd K E", "srem K E"},
    {"zrange K 0 -1 withscores", "zadd K N E", "zincrby K N E", "zrem K E", "zpopmin K"},
    {"lrange K 0 -1", "rpush K N", "lpush K N", "rpush K N", "lpop K", "rpop K", "lset K 0 N"},
    {"pfcount K", "pfadd K E"},
    {"max.get K", "max.set K N"},
    {"min.get K", "min.set K N"},
    {"rw.members K", "rw.add K E", "rw.add K E", "rw.rem K E"},
    {"flag.get K", "flag.enable K", "flag.disable K"},
    {"pttl K", "del K", "del K", "pexpire K T", "persist K", "type K"},  // for keys of all types
};

RequestOp operation_for(std::vector<std::string> args) {
  if (args[0] == "get") return {RangeRequest{.range = {args[1], ""}}};
  if (args[0] == "put") return {PutRequest{.key = args[1], .value = args[2]}};
  if (args[0] == "delete") return {DeleteRangeRequest{{args[1], ""}}};
  return {DataRequest{std::move(args)}};
}

template <class Replace>
std::vector<std::string> arguments_of(const char* pattern, const Replace& replace) {
  std::vector<std::string> args;
  std::istringstream words(pattern);
  for (std::string word; words >> word;) args.push_back(replace(word));
  return args;
}

// The model has its own clock, so a TTL counts in steps.
std::string comparable(const TxnRequest& txn, const TxnResult& result) {
  std::string text;
  for (std::size_t i = 0; i < result.responses.size(); ++i) {
    const auto* data = std::get_if<DataRequest>(&txn.success[i].op);
    text += '[';
    for (const std::string& word : words_of(result.responses[i])) {
      const bool is_ttl = data != nullptr && data->args[0] == "pttl" && !word.starts_with('-');
      text += is_ttl ? std::to_string((std::stoll(word) + kTtlStepMs / 2) / kTtlStepMs) : word;
      text += ' ';
    }
    text += ']';
  }
  return text;
}

}  // namespace

QuorumSequences::QuorumSequences(Cluster& cluster)
    : cluster_(cluster), rng_(named_stream(cluster.world.seed(), "quorum sequences")) {}

QuorumSequences::~QuorumSequences() = default;

void QuorumSequences::start() {
  if (!cluster_.options.sequences) return;
  model_ = std::make_unique<test::MemoryNode>(Mode::kAp);
  model_->start();
  const bool serves = model_->settle();
  CAPSTAN_ASSERT(serves);
  for (int client = 0; client < kSequenceClients; ++client) begin_key();
}

void QuorumSequences::begin_key() {
  send_next(
      keys_.emplace_back(kEnding + "-sequence-" + std::to_string(keys_.size()),
                         rng_.below(kCommandFamilies.size() + 2) % (kCommandFamilies.size() - 1),
                         cluster_.world.now(), rng_.between(4, 16)));
}

TxnRequest QuorumSequences::draw_command(const Key& key, std::string& text) {
  const auto& family = rng_.chance(0.65)  ? kCommandFamilies[key.family]
                       : rng_.chance(0.7) ? kCommandFamilies.back()
                                          : kCommandFamilies[rng_.below(kCommandFamilies.size())];
  const auto replace = [&](const std::string& word) {
    const std::int64_t number = rng_.between(1, 9);
    std::string argument = word == "N"   ? std::to_string(number)
                           : word == "E" ? std::string(1, "abc"[number % 3])
                           : word == "T" ? std::to_string(number * kTtlStepMs)
                                         : word;
    text += ' ' + argument;
    return word == "K" ? key.name : argument;
  };
  const char* pattern = family[rng_.below(family.size())];
  return txn_of({operation_for(arguments_of(pattern, replace))});
}

// A short pause lets the next command overtake the replication of the last one.
void QuorumSequences::send_next(Key& key) {
  const Micros pause = rng_.between(1, rng_.chance(0.7) ? 100 : cluster_.options.chaos / 15);
  cluster_.world.after(pause, [this, &key] {
    if (cluster_.world.now() >= cluster_.options.chaos) return;
    if (key.commands_left == 0 || !key.is_decided) return begin_key();
    const int node = cluster_.nodes.pick(rng_);
    std::string text = cluster_.node(node).name();
    const TxnRequest txn = draw_command(key, text);
    Request request = request_of(txn);
    request.consistency = {ConsistencyLevel::kQuorum, ConsistencyLevel::kQuorum};
    requests_.submit(node, std::move(request), [this, &key, txn, text](const Reply& reply) {
      if (reply.outcome == Outcome::kUnknown && is_write(txn)) key.is_decided = false;
      if (is_acknowledged(reply)) {
        --key.commands_left;
        if (reply.replicas_all > 0 && (key.replicas == 0 || reply.replicas_all < key.replicas)) {
          key.replicas = reply.replicas_all;
        }
        compare(key, txn, std::get<TxnResult>(reply.body), text);
      }
      send_next(key);
    });
  });
}

void QuorumSequences::compare(Key& key, const TxnRequest& txn, const TxnResult& result,
                              const std::string& text) {
  const Reply modelled = model_->ask(txn);
  const auto* expected = std::get_if<TxnResult>(&modelled.body);
  const std::string found = comparable(txn, result);
  const std::string wanted = expected != nullptr ? comparable(txn, *expected) : modelled.detail;
  key.history += "\n    " + std::to_string(cluster_.world.now()) + ' ' + text + ": " + found;
  cluster_.counters.add("quorum commands compared");
  if (found == wanted) return;
  key.is_decided = false;
  const Faults& faults = *cluster_.faults;
  int lost = 0;
  for (int node = 0; node < cluster_.size(); ++node) {
    // An AP replica on an old copy votes until it meets a member that has seen the newer state.
    if (faults.log().held_since(node, Effect::kOldCopy, key.start)) return;
    lost += faults.lacks_disk_of(node, key.start) ? 1 : 0;
  }
  const std::string problem = key.name + key.history + " instead of " + wanted;
  if (lost == 0 || 2 * lost < key.replicas) return cluster_.world.fail(kSequenceOracle, problem);
  if (unless_disks_were_lost_.empty()) unless_disks_were_lost_ = problem;
}

void QuorumSequences::verify(const std::vector<int>& members) {
  if (cluster_.world.failed()) return;
  std::vector<std::string> removal{"del"};
  for (Key& key : keys_) {
    if (key.history.empty() && key.is_decided) continue;
    removal.push_back(key.name);
    TxnRequest read = txn_of({});
    const auto replace = [&](const std::string& word) { return word == "K" ? key.name : word; };
    for (const auto& family : kCommandFamilies) {
      read.success.push_back(operation_for(arguments_of(family.front(), replace)));
    }
    for (const int node : members) {
      if (!key.is_decided) break;
      const std::optional<TxnResult> result = requests_.insist(node, read);
      if (!result) return;
      compare(key, read, *result, cluster_.node(node).name() + " in the end");
    }
  }
  Faults& faults = *cluster_.faults;
  if (!faults.disks_were_lost() && !faults.books_were_lost() &&
      !faults.members().skipped_handover()) {
    cluster_.world.judge(kSequenceOracle, unless_disks_were_lost_);
  }
  if (removal.size() > 1) requests_.insist(members.front(), redis_command(std::move(removal)));
}

}  // namespace capstan::sim
