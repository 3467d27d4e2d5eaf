// What a data directory gave back at start, as the engines are told it.
#pragma once

#include "core/storage/data_dir.h"
#include "engine/engine.h"

namespace capstan::node {

// Takes the records out of `data.log`.
Recovered recovered_from(DataDir& data);

}  // namespace capstan::node
