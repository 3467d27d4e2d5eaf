// The capstan_store_* metrics: one series for each store, labelled with its ID and mode.
#pragma once

#include <vector>

#include "core/util/metrics.h"
#include "node/machine/group_table.h"
#include "node/server/store_manager.h"

namespace capstan::node {

void write_store_metrics(MetricsText& out, const GroupTable& groups,
                         const std::vector<StoreStatus>& stores);

}  // namespace capstan::node
