#include "node/server/request_metrics.h"

#include <algorithm>
#include <string>
#include <variant>

#include "core/util/check.h"
#include "core/util/escape.h"
#include "engine/request_traits.h"
#include "net/service/reasons.h"

namespace capstan::node {
namespace {

std::string op_label(std::size_t op) {
  static constexpr std::array kNames{"get", "put", "delete", "txn", "compact", "lease", "other"};
  static_assert(kNames.size() == traits::kMetricCount);
  return metric_label("op", kNames[op]);
}

}  // namespace

RequestMetrics::Ticket RequestMetrics::begin(const RequestBody& body, Micros now) {
  const bool writes = is_write(body);
  if (writes) ++totals_.pending_writes;
  return {now, traits_of(body).metric, writes, std::holds_alternative<LeaseGrantRequest>(body)};
}

void RequestMetrics::finish(Ticket ticket, const Reply& reply, Micros now,
                            const KeyspaceRules& rules) {
  if (ticket.writes) {
    CAPSTAN_ASSERT(totals_.pending_writes > 0);
    --totals_.pending_writes;
    // An invalid request is not a failure of the cluster.
    const net::GrpcCode code = net::grpc_status_of(reply.outcome, reply.reason).code;
    if (code == net::GrpcCode::kUnavailable) ++totals_.unavailable_writes;
  }
  if (ticket.grants_lease && reply.outcome == Outcome::kOk) ++totals_.leases_granted;
  if (reply.outcome == Outcome::kFailed) ++totals_.failed;
  if (reply.outcome == Outcome::kUnknown) ++totals_.unknown;
  ++counts_[{ticket.op, reply.outcome, reply.reason}];
  const Micros duration = now - ticket.began;
  latency_[ticket.op].record(static_cast<std::uint64_t>(std::max<Micros>(duration, 0)));
  if (ticket.op <= traits::kTxn) data_.record(ticket.writes, reply, duration, now, rules);
}

void RequestMetrics::write(MetricsText& out) const {
  for (const auto& [key, count] : counts_) {
    const auto [op, outcome, reason] = key;
    out.counter("capstan_requests_total", "Completed requests by operation and outcome.",
                op_label(op) + "," + metric_label("outcome", capstan::to_text(outcome)) + "," +
                    metric_label("reason", capstan::to_text(reason)),
                static_cast<double>(count));
  }
  for (std::size_t op = 0; op < traits::kMetricCount; ++op) {
    if (latency_[op].count() == 0) continue;
    out.histogram_seconds("capstan_request_duration_seconds", "Request latency in seconds.",
                          op_label(op), latency_[op]);
  }
  out.counter("capstan_unknown_outcomes_total", "Requests whose outcome was unknown.", "",
              static_cast<double>(totals_.unknown));
}

}  // namespace capstan::node
