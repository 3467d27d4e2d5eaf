#include "tests/sim/float_counters.h"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "datatypes/element.h"

namespace capstan::sim {
namespace {

// A hash field and a score grow by quarters. Another score grows by tenths, which are rounded.
constexpr std::size_t kFloatField = 0, kRoundedScore = 2;
constexpr const char* kFloatHashKey = "float-hash";
constexpr const char* kFloatScoresKey = "float-scores";

}  // namespace

void FloatCounters::start() {
  if (cluster_.world.seed() % 4 == 0) step();
}

void FloatCounters::step() {
  if (cluster_.world.now() >= cluster_.options.chaos) return;
  cluster_.world.after(rng_.between(0, 50 * kMillisecond), [this] { step(); });
  SimNode& node = cluster_.any_node(rng_);
  if (!node.running() || node.machine()->versions().active < ClusterVersion::k2) return;
  const std::size_t counter = rng_.below(sums_.size());
  const double by = static_cast<double>(1 + rng_.below(9)) / (counter == kRoundedScore ? 10 : 4);
  const std::string name = std::to_string(counter), text = score_text(by);
  ++submitted_;
  ++unanswered_;
  sums_[counter].unknown += by;
  node.submit(counter == kFloatField ? redis_command({"hincrbyfloat", kFloatHashKey, name, text})
                                     : redis_command({"zincrby", kFloatScoresKey, text, name}),
              [this, counter, by, number = node.number(),
               asked = cluster_.world.now()](const Reply& reply) {
                --unanswered_;
                if (reply.outcome == Outcome::kUnknown) return;
                sums_[counter].unknown -= by;
                if (reply.outcome == Outcome::kFailed) return;
                sums_[counter].acknowledged.push_back({number, asked, by});
                cluster_.counters.add("float increments");
              });
}

std::optional<double> FloatCounters::read(int node, std::size_t counter) {
  const std::string name = std::to_string(counter);
  const auto command = counter == kFloatField ? redis_command({"hget", kFloatHashKey, name})
                                              : redis_command({"zscore", kFloatScoresKey, name});
  for (int attempt = 0; attempt < 10; ++attempt) {
    const auto reply = cluster_.ask(node, command, kSecond);
    if (const auto* txn = reply ? std::get_if<TxnResult>(&reply->body) : nullptr) {
      const auto& value = std::get<DataResult>(txn->responses.at(0).result).value;
      if (const auto* text = std::get_if<std::string>(&value)) return score_of(*text);
      return std::holds_alternative<double>(value) ? std::get<double>(value) : 0;
    }
    cluster_.wait(500 * kMillisecond);
  }
  return std::nullopt;
}

void FloatCounters::verify(const std::vector<int>& members) {
  if (cluster_.world.failed() || submitted_ == 0) return;
  // A call in flight would change a sum between two reads. One at a crashed node never ends.
  for (int waits = 0; unanswered_ > 0 && waits < 20; ++waits) cluster_.wait(100 * kMillisecond);
  for (std::size_t counter = 0; counter < sums_.size(); ++counter) {
    const std::optional<double> sum = read(members.front(), counter);
    if (!sum) return cluster_.world.fail("floats", "a counter was not read");
    for (const int node : members) {
      if (read(node, counter) != sum) return cluster_.world.fail("floats", "two members differ");
    }
    double least = 0, more = sums_[counter].unknown;
    for (const auto& [node, asked, by] : sums_[counter].acknowledged) {
      const bool ap = cluster_.options.mode == Mode::kAp;
      (ap && cluster_.faults->may_have_lost(node, asked) ? more : least) += by;
    }
    const double rounding = counter == kRoundedScore ? 1e-9 : 0;
    if (*sum < least - rounding || *sum > least + more + rounding) {
      return cluster_.world.fail("floats", "the sum is " + score_text(*sum) + " after " +
                                               score_text(least) + " was acknowledged and " +
                                               score_text(more) + " has an unknown outcome");
    }
  }
}

}  // namespace capstan::sim
