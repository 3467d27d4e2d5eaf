#include "tests/sim/list_queue.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <variant>

namespace capstan::sim {
namespace {

constexpr const char* kQueueKey = "list-queue";

const DataResult* queue_result(const Reply& reply) {
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr || txn->responses.empty()) return nullptr;
  return std::get_if<DataResult>(&txn->responses.front().result);
}

}  // namespace

void ListQueue::start() {
  if (rng_.below(3) == 0) step();
}

void ListQueue::step() {
  const Micros now = cluster_.world.now();
  if (now >= cluster_.options.chaos) return;
  SimNode& node = cluster_.any_node(rng_);
  if (node.running() && rng_.chance(0.55)) {
    const std::string value = std::to_string(pushes_.size());
    submit(node, {"rpush", kQueueKey, value}, pushes_[value] = {now});
  } else if (node.running()) {
    submit(node, {"lpop", kQueueKey}, pops_.emplace_back(now));
  }
  cluster_.world.after(rng_.between(0, 50 * kMillisecond), [this] { step(); });
}

void ListQueue::submit(SimNode& node, std::vector<std::string> args, Call& call) {
  ++unanswered_;
  call.node = node.number();
  node.submit(redis_command(std::move(args)), [this, &call](const Reply& reply) {
    --unanswered_;
    call.failed = reply.outcome == Outcome::kFailed;
    const DataResult* result = queue_result(reply);
    if (call.failed || reply.outcome == Outcome::kUnknown || result == nullptr) return;
    if (const auto* error = std::get_if<DataError>(&result->value)) {
      return cluster_.world.fail("list", error->text);
    }
    call.end = cluster_.world.now();
    if (const auto* value = std::get_if<std::string>(&result->value)) {
      call.popped = *value;
      cluster_.counters.add("list elements popped");
    }
  });
}

std::optional<std::vector<std::string>> ListQueue::read(int node) {
  for (int attempt = 0; attempt < 10; ++attempt) {
    const auto reply = cluster_.ask(node, redis_command({"lrange", kQueueKey, "0", "-1"}), kSecond);
    if (const DataResult* result = reply ? queue_result(*reply) : nullptr) {
      std::vector<std::string> values;
      for (const DataResult& one : std::get<std::vector<DataResult>>(result->value)) {
        values.push_back(std::get<std::string>(one.value));
      }
      return values;
    }
    cluster_.wait(500 * kMillisecond);
  }
  return std::nullopt;
}

void ListQueue::verify(const std::vector<int>& members) {
  const auto failed = [](const auto& push) { return push.second.failed; };
  // All pushes are refused for as long as cluster version 1 is active.
  if (cluster_.world.failed() || std::ranges::all_of(pushes_, failed)) return;
  // A call in flight would change the list between two reads. One at a crashed node never ends.
  for (int waits = 0; unanswered_ > 0 && waits < 20; ++waits) cluster_.wait(100 * kMillisecond);
  std::optional<std::vector<std::string>> first;
  for (const int node : members) {
    if (cluster_.node(node).machine()->versions().active < ClusterVersion::k2) continue;
    const auto values = read(node);
    if (!values) return cluster_.world.fail("list", "the list was not read");
    if (!first) first = values;
    if (*values != *first) return cluster_.world.fail("list", "two members hold different lists");
  }
  if (first) cluster_.world.judge("list", check(*first));
}

bool ListQueue::is_durable(const Call& call) const {
  return cluster_.options.mode == Mode::kCp ||
         !cluster_.faults->may_have_lost(call.node, call.start);
}

// Two corrupted backends can hold the only copies of a push and of its pop. The push is then
// salvaged as a new write, and the pop goes to the conflict log (ap/replica/rebuild.h).
bool ListQueue::may_return(const Call& push, const Call& pop) const {
  const auto was_corrupted = [this](const Call& call) {
    return cluster_.faults->log().held_since(call.node, Effect::kCorrupt, call.start);
  };
  return !is_durable(pop) || (push.node != pop.node && was_corrupted(push) && was_corrupted(pop));
}

std::string ListQueue::check(const std::vector<std::string>& remaining) const {
  const bool cp = cluster_.options.mode == Mode::kCp;
  Deliveries deliveries;
  std::size_t unknown_pops = 0;
  for (const Call& pop : pops_) {
    if (!pop.failed && pop.end == kUnanswered) ++unknown_pops;
    if (!pop.popped || deliveries.emplace(*pop.popped, pop).second) continue;
    if (cp) return *pop.popped + " was delivered twice";
    cluster_.counters.add("list elements delivered twice");
  }
  Micros later = cluster_.world.now();
  for (const std::string& value : remaining) {
    ++later;
    const auto [at, is_new] = deliveries.emplace(value, Call{later, later});
    if (!is_new && !at->second.popped) return value + " is in the list twice";
    if (!is_new && pushes_.contains(value) && !may_return(pushes_.at(value), at->second)) {
      return value + " was popped and is in the list";
    }
  }
  for (const auto& [value, pop] : deliveries) {
    const auto push = pushes_.find(value);
    if (push == pushes_.end() || push->second.failed || push->second.start > pop.end) {
      return value + " appeared without a push";
    }
  }
  const auto missing = std::ranges::count_if(pushes_, [&](const auto& push) {
    return push.second.end != kUnanswered && is_durable(push.second) &&
           !deliveries.contains(push.first);
  });
  if (std::cmp_greater(missing, unknown_pops)) {
    return std::to_string(missing) + " values are missing, and only " +
           std::to_string(unknown_pops) + " pops have an unknown outcome";
  }
  return cp ? check_order(deliveries) : "";
}

std::string ListQueue::check_order(const Deliveries& deliveries) const {
  for (const auto& [value, delivery] : deliveries) {
    const Micros pushed = pushes_.at(value).end;
    for (const auto& [other, earlier] : deliveries) {
      if (pushed < pushes_.at(other).start && earlier.end < delivery.start) {
        return std::string(other).append(" overtook ").append(value);
      }
    }
    for (const Call& pop : pops_) {
      if (!pop.popped && pushed < pop.start && pop.end < delivery.start) {
        return "a pop found nothing while the list held " + value;
      }
    }
  }
  return "";
}

}  // namespace capstan::sim
