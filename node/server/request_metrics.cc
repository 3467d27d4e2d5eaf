#include "node/server/request_metrics.h"

#include <algorithm>
#include <string>
#include <utility>

#include "core/util/check.h"
#include "core/util/escape.h"
#include "net/service/reasons.h"

namespace capstan::node {
namespace {

std::string op_label(std::size_t op) {
  static constexpr std::array kNames{"get", "put", "delete", "txn", "compact", "lease", "other"};
  static_assert(kNames.size() == traits::kMetricCount);
  return metric_label("op", kNames[op]);
}

}  // namespace

void RequestMetrics::begin(const RequestSample& sample) {
  if (sample.writes) totals_.pending_writes += sample.count;
}

void RequestMetrics::finish(const RequestSample& sample, const Reply& reply, Micros now,
                            const KeyspaceRules& rules) {
  if (sample.writes) {
    CAPSTAN_ASSERT(totals_.pending_writes >= sample.count);
    totals_.pending_writes -= sample.count;
    // An invalid request is not a failure of the cluster.
    const net::GrpcCode code = net::grpc_status_of(reply.outcome, reply.reason).code;
    if (code == net::GrpcCode::kUnavailable) totals_.unavailable_writes += sample.count;
  }
  const bool applied = reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
  if (sample.grants_lease && applied) totals_.leases_granted += sample.count;
  if (reply.outcome == Outcome::kFailed) totals_.failed += sample.count;
  if (reply.outcome == Outcome::kUnknown) totals_.unknown += sample.count;
  counts_[{sample.op, reply.outcome, reply.reason}] += sample.count;
  by_level_[std::to_underlying(reply.level)][sample.writes ? 1 : 0]
           [static_cast<std::size_t>(reply.outcome)] += sample.count;
  const Micros duration = now - sample.began;
  latency_[sample.op].record(static_cast<std::uint64_t>(std::max<Micros>(duration, 0)),
                             sample.count);
  if (sample.op <= traits::kTxn)
    data_.record(sample.writes, reply, duration, now, rules, sample.count);
}

void RequestMetrics::write_levels(MetricsText& out) const {
  for (std::size_t level = 1; level < by_level_.size(); ++level) {
    for (const bool writes : {false, true}) {
      const WriteCounts& counts = by_level_[level][writes ? 1 : 0];
      for (std::size_t outcome = 0; outcome < counts.size(); ++outcome) {
        if (counts[outcome] == 0) continue;
        out.counter("capstan_requests_by_level_total",
                    "Completed key and lease requests by consistency level.",
                    metric_label("level", kConsistencyLevelNames[level]) + "," +
                        metric_label("kind", writes ? "write" : "read") + "," +
                        metric_label("outcome", capstan::to_text(static_cast<Outcome>(outcome))),
                    static_cast<double>(counts[outcome]));
      }
    }
  }
}

void RequestMetrics::write(MetricsText& out) const {
  for (const auto& [key, count] : counts_) {
    const auto [op, outcome, reason] = key;
    out.counter("capstan_requests_total", "Completed requests by operation and outcome.",
                op_label(op) + "," + metric_label("outcome", capstan::to_text(outcome)) + "," +
                    metric_label("reason", capstan::to_text(reason)),
                static_cast<double>(count));
  }
  write_levels(out);
  for (std::size_t op = 0; op < traits::kMetricCount; ++op) {
    if (latency_[op].count() == 0) continue;
    out.histogram_seconds("capstan_request_duration_seconds", "Request latency in seconds.",
                          op_label(op), latency_[op]);
  }
  out.counter("capstan_unknown_outcomes_total", "Requests whose outcome was unknown.", "",
              static_cast<double>(totals_.unknown));
}

}  // namespace capstan::node
