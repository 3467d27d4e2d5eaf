#include "tests/sim/condition_users.h"

#include <algorithm>
#include <optional>
#include <set>

namespace capstan::sim {

void ConditionUsers::start() {
  if (cluster_.options.conditions) step();
}

std::vector<std::uint64_t> ConditionUsers::lives() const {
  std::vector<std::uint64_t> all;
  for (const auto& node : cluster_.nodes) all.push_back(node->running() ? node->life() : 0);
  return all;
}

void ConditionUsers::step() {
  if (cluster_.world.now() >= cluster_.options.chaos) return;
  cluster_.world.after(rng_.between(0, cluster_.options.chaos / 8), [this] { step(); });
  Race& race = races_.emplace_back("claim/" + std::to_string(races_.size()), lives());
  for (std::int64_t left = rng_.between(1, 4); left > 0; --left) {
    const Micros delay = rng_.between(0, rng_.chance(0.5) ? 100 : 100 * kMillisecond);
    if (cluster_.world.now() + delay >= cluster_.options.chaos) continue;
    cluster_.world.after(delay, [this, &race] { claim(race, cluster_.nodes.pick(rng_)); });
  }
}

void ConditionUsers::claim(Race& race, int node) {
  if (rng_.chance(0.5)) return send_claim(race, node, redis_command({"set", race.key, "v", "nx"}));
  requests_.submit(node, request_of(watch_request(race.key)),
                   [this, &race, node, life = cluster_.node(node).life()](const Reply& watched) {
                     if (!is_acknowledged(watched) || cluster_.node(node).life() != life ||
                         !words_of(std::get<TxnResult>(watched.body).responses.at(0)).empty()) {
                       return;
                     }
                     send_claim(
                         race, node,
                         exec_request(race.key, watched, {DataRequest{{"set", race.key, "v"}}}));
                   });
}

void ConditionUsers::send_claim(Race& race, int node, TxnRequest claim) {
  const auto note = [this, &race, node, life = cluster_.node(node).life()](const Reply& reply) {
    race.unknown += reply.outcome == Outcome::kUnknown ? 1 : 0;
    if (!is_acknowledged(reply)) return;
    const auto& result = std::get<TxnResult>(reply.body);
    if (!result.succeeded || words_of(result.responses.at(0)) != std::vector<std::string>{"OK"})
      return;
    if (++race.grants[{node, life}] > 1) {
      cluster_.world.fail("conditions", "one process has granted " + race.key + " twice");
    }
  };
  requests_.submit(node, request_of(std::move(claim)), note);
}

void ConditionUsers::verify(const std::vector<int>& members) {
  if (cluster_.world.failed() || races_.empty()) return;
  std::set<std::string> reported;
  for (const int node : members) {
    const std::optional<Reply> reply = cluster_.ask(node, ConflictsRequest{}, 10 * kSecond);
    const auto* log = reply ? std::get_if<ConflictsResult>(&reply->body) : nullptr;
    if (log == nullptr) return cluster_.world.fail("answers", "the conflict log was not read");
    for (const ConditionConflict& one : log->conditions) reported.insert(one.key);
  }
  for (const Race& race : races_) {
    const bool is_reported = reported.contains(race.key);
    if (is_reported) cluster_.counters.add("condition conflicts reported");
    if (is_reported && race.grants.size() + race.unknown < 2) {
      return cluster_.world.fail("conditions", race.key + " is reported without a second grant");
    }
    if (!is_reported && race.grants.size() > 1 && race.lives == lives()) {
      return cluster_.world.fail("conditions", "two grants of " + race.key + " are not reported");
    }
  }
}

}  // namespace capstan::sim
