// What a data directory gave back at start, as the engines are told it.
#pragma once

#include "engine/engine.h"
#include "node/startup/data_dir.h"

namespace capstan::node {

// Takes the records out of `data.log`.
Recovered recovered_from(DataDir& data);

}  // namespace capstan::node
