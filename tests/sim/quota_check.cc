#include "tests/sim/quota_check.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "cp/engine/engine.h"

namespace capstan::sim {

namespace {

constexpr std::uint32_t kFiller = 98;
constexpr std::size_t kValueBytes = 64 * 1024;
constexpr Micros kWithin = 20 * kSecond;

bool taken(const Reply& reply) { return reply.outcome == Outcome::kOk; }
bool no_space(const Reply& reply) { return reply.reason == Reason::kNoSpace; }

}  // namespace

void QuotaCheck::run() {
  World& world = cluster_.world;
  const auto has_quota = [this](int node) { return node < cluster_.options.quotas; };
  if (world.failed() || std::ranges::none_of(members_, has_quota)) return;
  fill();
  if (!put_everywhere(no_space)) {
    return world.fail("quota", "puts go on above it:" + where_it_stands());
  }
  cluster_.counters.add("over the quota");
  if (world.rng.workload.chance(0.5)) {
    SimNode& node = cluster_.node(any_member());
    if (node.running()) node.crash(world.rng.workload.chance(0.5));
    cluster_.faults->restart_later(node.number(), world.rng.workload.between(1, kSecond));
  }
  empty();
  if (!put_everywhere(taken)) {
    world.fail("quota", "puts are refused though there is room:" + where_it_stands());
  }
}

int QuotaCheck::any_member() {
  return members_[cluster_.world.rng.workload.below(members_.size())];
}

Reply QuotaCheck::ask(int node, RequestBody body) {
  auto answer = std::make_shared<std::optional<Reply>>();
  const Micros timeout = kSecond + cluster_.net->transfer_bound(cluster_.nodes.size() * kValueBytes, 0);
  cluster_.clients.ask(kFiller, node, request_of(std::move(body)), timeout,
                       [answer](const Asked& asked) { *answer = asked.reply; });
  cluster_.within(timeout + kSecond, [&] { return answer->has_value(); });
  return answer->value_or(Reply{});
}

// Some schedules remove five changes at a time, on a keeper that takes up to half a second for them
// and rests for three times as long.
Micros QuotaCheck::patience() const {
  std::uint64_t changes = 0;
  for (const auto& node : cluster_.nodes) {
    if (!node->running()) continue;
    changes = std::max(changes, node->machine()->cp_engine()->revision().value);
  }
  const auto slices = static_cast<Micros>(changes / cluster_.options.sweep_changes);
  return kWithin + slices * 4 * cluster_.options.checkpoint_max + cluster_.copy_time();
}

bool QuotaCheck::ask_until(int node, const RequestBody& body,
                           const std::function<bool(const Reply&)>& wanted) {
  const Micros limit = cluster_.world.now() + patience();
  while (!cluster_.world.failed() && cluster_.world.now() < limit) {
    if (wanted(ask(node, body))) return true;
    cluster_.wait(50 * kMillisecond);
  }
  return false;
}

bool QuotaCheck::put_everywhere(const std::function<bool(const Reply&)>& wanted) {
  return std::ranges::all_of(members_, [&](int node) {
    return ask_until(node, PutRequest{.key = "q", .value = "small"}, wanted);
  });
}

void QuotaCheck::fill() {
  for (std::size_t bytes = 0; bytes <= kSimQuotaBytes; bytes += kValueBytes) {
    const PutRequest put{.key = "q" + std::to_string(bytes),
                         .value = std::string(kValueBytes, 'q')};
    ask_until(any_member(), put, [](const Reply& r) { return taken(r) || no_space(r); });
  }
}

void QuotaCheck::empty() {
  std::int64_t revision = 0;
  ask_until(any_member(), DeleteRangeRequest{.range = {"q", "r"}}, [&](const Reply& reply) {
    revision = static_cast<std::int64_t>(reply.header.revision.value);
    return taken(reply);
  });
  ask_until(any_member(), CompactRequest{.revision = revision}, [](const Reply& reply) {
    return taken(reply) || reply.reason == Reason::kCompacted;  // by rule, or by an attempt before
  });
}

std::string QuotaCheck::where_it_stands() const {
  std::string text;
  for (const auto& node : cluster_.nodes) {
    if (!node->running()) continue;
    const cp::Engine& engine = *node->machine()->cp_engine();
    StatusResult status;
    engine.describe(status);
    text += "  " + node->name() + " holds " + std::to_string(status.base_live_bytes) +
            " bytes in its base, compacted " +
            std::to_string(engine.mvcc().facts().compacted.value) + " of " +
            std::to_string(engine.revision().value) + ", swept " +
            std::to_string(engine.mvcc().sweep_state().swept.value) + ";";
    for (const std::string& error : status.errors) text += " " + error;
  }
  return text;
}

}  // namespace capstan::sim
