#include "lab/report/workload_charts.h"

#include <doctest/doctest.h>

#include <set>
#include <utility>

namespace capstan::lab {
namespace {

TEST_CASE("workload charts: no two levels share a colour and a line style") {
  for (const Workload& workload :
       {Workload{.script = "script"}, Workload{.has_crdt_variant = true}}) {
    const std::vector<Deployment> deployments = deployments_of(workload, "all").value();
    std::set<std::pair<SeriesColor, bool>> styles;
    for (const Deployment& deployment : deployments) {
      const LineSeries series = visibility_chart({.deployment = deployment}).series.at(0);
      styles.emplace(series.color, series.dashed);
    }
    CHECK(deployments.size() >= 9);
    CHECK(styles.size() == deployments.size());
  }
}

}  // namespace
}  // namespace capstan::lab
