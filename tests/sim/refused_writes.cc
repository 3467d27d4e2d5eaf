#include "tests/sim/refused_writes.h"

#include <array>
#include <string>
#include <utility>

namespace capstan::sim {
namespace {

constexpr const char* kMarkPrefix = "mark/";
constexpr const char* kMarkSet = "marks";
constexpr const char* kRefusalOracle = "a refusal changes nothing";

// Even marks are strings, and odd ones are members of a set.
RequestOp mark_change(std::size_t number, bool deletes) {
  const std::string text = std::to_string(number), key = kMarkPrefix + text;
  if (number % 2 == 1) return {DataRequest{{deletes ? "srem" : "sadd", kMarkSet, text}}};
  if (deletes) return {DeleteRangeRequest{{key, ""}}};
  return {PutRequest{.key = key, .value = text}};
}

TxnRequest read_of_marks() {
  TxnRequest txn = redis_command({"smembers", kMarkSet});
  txn.success.push_back({RangeRequest{.range = {kMarkPrefix, "mark0"}}});
  return txn;
}

}  // namespace

void RefusedWrites::start() {
  if (cluster_.options.refusals) step();
}

void RefusedWrites::step() {
  if (cluster_.world.now() >= cluster_.options.chaos) return;
  cluster_.world.after(rng_.between(0, cluster_.options.chaos / 30), [this] { step(); });
  const int node = cluster_.nodes.pick(rng_);
  if (rng_.chance(0.8)) return write(node);
  Request read = request_of(read_of_marks());
  read.consistency.read = ConsistencyLevel::kLocal;
  requests_.submit(node, std::move(read), [this](const Reply& reply) {
    if (is_acknowledged(reply)) note_marks(std::get<TxnResult>(reply.body));
  });
}

Request RefusedWrites::obstruct(RequestOp change) {
  using enum ConsistencyLevel;
  TxnRequest txn = txn_of({std::move(change)});
  const std::array<RequestOp, 4> obstacles{{
      {PutRequest{.key = "mark-lease", .value = "v", .lease = 404}},
      {PutRequest{.key = "mark-absent", .value = "", .ignore_value = true}},
      {RangeRequest{.range = {"mark-future", ""}, .revision = 1'000'000'000}},
      {DataRequest{{"hsetnx", "mark-conditional", "f", "v"}}},  // only AP mode refuses it
  }};
  if (rng_.chance(0.4)) txn.success.push_back(obstacles[rng_.below(obstacles.size())]);
  Request request = request_of(std::move(txn));
  constexpr std::array kLevels{kLocal, kLocal, kQuorum, kQuorum, kAll, kLinearizable};
  request.consistency.read = request.consistency.write = kLevels[rng_.below(kLevels.size())];
  if (rng_.chance(0.05)) request.epoch = {404};
  return request;
}

void RefusedWrites::write(int node) {
  const std::size_t target = rng_.below(marks_.size() + 1);
  if (target < marks_.size() && marks_[target].acknowledged && rng_.chance(0.6)) {
    return requests_.submit(node, obstruct(mark_change(target, true)),
                            [this, target](const Reply& reply) {
                              marks_[target].may_be_deleted |= reply.outcome != Outcome::kFailed;
                            });
  }
  const std::size_t number = marks_.size();
  marks_.push_back({node, cluster_.world.now()});
  requests_.submit(node, obstruct(mark_change(number, false)), [this, number](const Reply& reply) {
    marks_[number].acknowledged = is_acknowledged(reply);
    marks_[number].failed = reply.outcome == Outcome::kFailed;
    if (marks_[number].failed) cluster_.counters.add("marked writes refused");
    check_absent(number);
  });
}

std::set<std::size_t> RefusedWrites::note_marks(const TxnResult& result) {
  std::set<std::size_t> found;
  for (const ResponseOp& response : result.responses) {
    for (const std::string& word : words_of(response)) found.insert(std::stoul(word));
  }
  for (const std::size_t number : found) {
    marks_.at(number).was_read = true;
    check_absent(number);
  }
  return found;
}

void RefusedWrites::check_absent(std::size_t number) {
  if (!marks_[number].failed || !marks_[number].was_read) return;
  cluster_.world.fail(kRefusalOracle, "the refused write " + std::to_string(number) + " was read");
}

void RefusedWrites::verify(const std::vector<int>& members) {
  if (marks_.empty()) return;
  const bool is_ap = cluster_.options.mode == Mode::kAp;
  for (const int node : members) {
    const std::optional<TxnResult> result = requests_.insist(node, read_of_marks());
    if (!result) return;
    const std::set<std::size_t> found = note_marks(*result);
    for (std::size_t number = 0; number < marks_.size(); ++number) {
      const Mark& mark = marks_[number];
      if (!mark.acknowledged || mark.may_be_deleted || found.contains(number)) continue;
      if (is_ap && cluster_.faults->may_have_lost(mark.node, mark.start)) continue;
      return cluster_.world.fail(kRefusalOracle, cluster_.node(node).name() + " lacks the write " +
                                                     std::to_string(number) +
                                                     ", and every delete of it was refused");
    }
  }
}

}  // namespace capstan::sim
