#include "node/server/recovered.h"

#include <utility>

#include "core/util/trace.h"

namespace capstan::node {
namespace {

// True if no space of the base has a record: nothing was ever checkpointed here.
bool holds_nothing(const Base& base) {
  for (std::uint8_t space = 0; space < static_cast<std::uint8_t>(Space::kCount); ++space) {
    bool empty = true;
    const Status read = base.scan(static_cast<Space>(space), "", "", [&](ByteView, ByteView) {
      empty = false;
      return false;
    });
    if (!read || !empty) return false;
  }
  return true;
}

}  // namespace

Recovered recovered_from(DataDir& data) {
  Recovered recovered;
  recovered.records = std::move(data.log.records);
  recovered.fresh = !data.log.impaired && recovered.records.empty() && holds_nothing(*data.base);
  if (data.log.impaired) {
    recovered.impaired = data.log.impaired->why;
    recovered.impaired_position = data.log.impaired->position;
    recovered.impaired_last = data.log.impaired->last_position;
    recovered.salvaged = std::move(data.log.salvaged);
    trace(Level::kError, "log_impaired", data.log.impaired->why,
          {{"position", std::to_string(data.log.impaired->position)}});
  }
  return recovered;
}

}  // namespace capstan::node
