// A leaderboard in one sorted set. A record is a player, whose score only rises.
#include <algorithm>
#include <charconv>

#include "lab/bench/bench_app.h"

namespace capstan::lab {
namespace {

class LeaderboardApp final : public BenchApp {
 public:
  explicit LeaderboardApp(const BenchPlan& plan)
      : BenchApp(plan), board_(plan.prefix + "board"), scores_(plan.keys) {}

 private:
  enum Kind : std::uint8_t { kJoin, kIncrement, kScore, kRank, kTop, kCount };
  static constexpr std::int64_t kFirstScoreMax = 1'000'000, kIncrementMax = 1000;
  static constexpr std::size_t kTopPlayers = 10;

  static std::optional<std::int64_t> integer_of(std::string_view text) {
    std::int64_t number = 0;
    const auto parsed = std::from_chars(text.begin(), text.end(), number);
    if (parsed.ec != std::errc() || parsed.ptr != text.end()) return std::nullopt;
    return number;
  }
  bool is_player(std::optional<std::int64_t> number) const {
    return number >= 0 && number < std::ssize(scores_);
  }

  bool make_in(BenchStage stage, std::uint64_t index, BenchRequest& request) override {
    AppStep& step = request.step;
    if (stage == BenchStage::kPreload) {
      step.kind = kJoin;
      step.number = rng_.between(0, kFirstScoreMax);
      set_command(request, {"ZADD", board_, std::to_string(step.number), std::to_string(index)});
      return index < plan_.keys;
    }
    step.kind = kCount;
    set_command(request, {stage == BenchStage::kVerify ? "ZCARD" : "DEL", board_});
    return index == 0;
  }

  void make(BenchRequest& request) override {
    AppStep& step = request.step;
    const std::string player = std::to_string(reserve_record(request));
    if (!draws(plan_.get_percent)) {
      step.kind = kIncrement;
      step.number = rng_.between(1, kIncrementMax);
      return set_command(request, {"ZINCRBY", board_, std::to_string(step.number), player});
    }
    request.action = WorkloadAction::kRead;
    step.kind = static_cast<Kind>(rng_.between(kScore, kTop));
    if (step.kind != kTop) {
      return set_command(request, {step.kind == kScore ? "ZSCORE" : "ZREVRANK", board_, player});
    }
    step.number = best_;
    set_command(request, {"ZREVRANGE", board_, "0", std::to_string(kTopPlayers - 1), "WITHSCORES"});
  }

  Fault check(const BenchRequest& request, const BenchReply& reply, Micros) override {
    const AppStep& step = request.step;
    if (step.kind == kTop) return check_top(reply.items, step.number);
    if (step.kind == kRank) return is_player(reply.integer) ? "" : "the rank is out of range";
    if (step.kind == kCount) {
      return reply.integer == std::ssize(scores_) ? "" : "the number of players has changed";
    }
    const std::int64_t score = scores_[step.record] += step.number;
    best_ = std::max(best_, score);
    if (step.kind == kJoin) return reply.integer == 1 ? "" : "the player was not added";
    const std::optional<std::int64_t> got = integer_of(reply.scalar);
    const bool correct = is_doubtful(step.record) ? got >= score : got == score;
    return correct ? "" : "the score is not the sum of the increments";
  }

  // `best` is the highest score that was acknowledged before the request.
  Fault check_top(std::span<const std::string_view> items, std::int64_t best) const {
    if (items.size() != 2 * std::min(kTopPlayers, scores_.size())) return "players are missing";
    for (std::size_t at = 0; at < items.size(); at += 2) {
      const std::optional<std::int64_t> score = integer_of(items[at + 1]);
      if (!score || !is_player(integer_of(items[at]))) return "an entry is damaged";
      if (at > 0 && score > integer_of(items[at - 1])) return "the scores are not descending";
    }
    return integer_of(items[1]) >= best ? "" : "the highest score is missing";
  }

  const std::string board_;
  std::vector<std::int64_t> scores_;  // the sums of the acknowledged writes
  std::int64_t best_ = 0;
};

}  // namespace

const BenchAppType kLeaderboardApp{
    .name = "leaderboard",
    .description =
        "The keys are the players of one sorted set. Writes are ZINCRBY. Reads are "
        "ZSCORE, ZREVRANK and ZREVRANGE of the top ten in equal parts.",
    .protocol = BenchProtocol::kResp,
    .get_percent = 50,
    .value_bytes = std::nullopt,
    .create = create_bench_app<LeaderboardApp>};

}  // namespace capstan::lab
