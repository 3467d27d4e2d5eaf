// Counts client requests by operation, consistency level and outcome, and records their latency.
//
// Invariant: Totals::pending_writes counts the writes that have begun and not finished.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <tuple>

#include "core/api/request.h"
#include "core/api/request_observer.h"
#include "core/util/metrics.h"
#include "node/admin/data_figures.h"

namespace capstan::node {

class RequestMetrics final : public RequestObserver {
 public:
  struct Totals {
    std::uint64_t pending_writes = 0;
    std::uint64_t unavailable_writes = 0;  // etcd calls these failed proposals
    std::uint64_t leases_granted = 0;
    std::uint64_t failed = 0, unknown = 0;  // requests of any kind, by outcome
  };

  void begin(const RequestSample& sample) override;
  void finish(const RequestSample& sample, const Reply& reply, Micros now,
              const KeyspaceRules& rules) override;

  const Totals& totals() const { return totals_; }
  const DataFigures& data() const { return data_; }
  void write(MetricsText& out) const;

 private:
  void write_levels(MetricsText& out) const;

  std::map<std::tuple<traits::Metric, Outcome, Reason>, std::uint64_t> counts_;
  std::array<Histogram, traits::kMetricCount> latency_;
  // Indexed by level, by whether the request writes, and by outcome.
  std::array<std::array<WriteCounts, 2>, kConsistencyLevelNames.size()> by_level_{};
  Totals totals_;
  DataFigures data_;
};

}  // namespace capstan::node
