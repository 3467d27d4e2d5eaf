// The capstan_store_* metrics: one series for each store, labelled with its ID and mode.
#pragma once

#include <vector>

#include "core/metrics.h"
#include "node/group_table.h"
#include "node/store_manager.h"

namespace capstan::node {

void write_store_metrics(MetricsText& out, const GroupTable& groups,
                         const std::vector<StoreStatus>& stores);

}  // namespace capstan::node
