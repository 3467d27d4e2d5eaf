#include "node/admin/data_figures.h"

#include <algorithm>
#include <utility>

#include "net/io/uv_loop.h"

namespace capstan::node {
namespace {

Epoch group_of(Mode mode, Epoch epoch) { return mode == Mode::kAp ? epoch : Epoch{}; }

}  // namespace

void DataFigures::record(bool writes, const Reply& reply, Micros took, Micros now,
                         const KeyspaceRules& rules, std::uint64_t count) {
  const auto micros = static_cast<std::uint64_t>(std::max<Micros>(took, 0));
  const Epoch group = group_of(reply.mode, reply.epoch);
  const auto [figures, is_new] = groups_.try_emplace(group);
  if (is_new) {
    std::erase_if(groups_, [&](const auto& one) {
      return one.first && one.first != group &&
             std::ranges::find(rules.all(), one.first, &KeyspaceRule::epoch) == rules.all().end();
    });
  }
  figures->second.record(writes, reply, micros, now, count);
  all_.record(writes, reply, micros, now, count);
}

void DataFigures::tell(StatusResult& status, Epoch asked, Micros now) const {
  if (!asked) return all_.tell(status, now);
  const auto group = groups_.find(group_of(status.mode, asked));
  if (group != groups_.end()) group->second.tell(status, now);
}

void DataFigures::Figures::record(bool wrote, const Reply& reply, std::uint64_t took, Micros now,
                                  std::uint64_t count) {
  const Outcome outcome = reply.outcome;
  by_level[std::to_underlying(reply.level)] += count;
  (outcome == Outcome::kUnknown  ? unknown
   : outcome == Outcome::kFailed ? refused
   : wrote                       ? writes
                                 : reads) += count;
  if (now - second >= kSecond) {
    last_second = now - second < 2 * kSecond ? std::move(this_second) : Histogram();
    this_second.clear();
    second = now;
  }
  this_second.record(took, count);
  if (outcome == Outcome::kUnknown || outcome == Outcome::kFailed) return;
  // `now` is the start of the loop iteration, so `took` is 0 for a request answered within one.
  (wrote ? write_latency : read_latency)
      .record(
          now, [&] { return static_cast<Micros>(took) + net::Loop::clock().monotonic - now; },
          count);
}

void DataFigures::Figures::tell(StatusResult& status, Micros now) const {
  status.reads = reads;
  status.writes = writes;
  status.refused = refused;
  status.unknown = unknown;
  status.requests_by_level = by_level;
  status.read_p50 = read_latency.quantile(0.5, now);
  status.read_p99 = read_latency.quantile(0.99, now);
  status.write_p50 = write_latency.quantile(0.5, now);
  status.write_p99 = write_latency.quantile(0.99, now);
  if (now - second >= 2 * kSecond) return;  // nobody asked anything since
  const Histogram& whole = now - second >= kSecond ? this_second : last_second;
  status.half_within = static_cast<Micros>(whole.quantile(0.5));
  status.most_within = static_cast<Micros>(whole.quantile(0.99));
}

}  // namespace capstan::node
