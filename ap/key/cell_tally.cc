#include "ap/key/cell_tally.h"

#include <optional>
#include <utility>

#include "ap/wire/field_buffer.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "datatypes/data_size.h"

namespace capstan::ap {

CellTally tally_of_cell(ByteView element, const KeyCell& cell, const DotSpans& visible) {
  if (!cell.exists(visible)) return {};
  std::uint64_t hash = element.empty() ? 0 : xxh3(element);
  if (cell.reg.is_shown(visible)) {
    const auto& [stamp, dot] = cell.reg.tag;
    // XXH3 takes twice as long for a long value if it has a seed.
    const FieldBuffer tag(Fixed64{stamp.value}, Fixed64{dot.actor.node.value},
                          Fixed64{dot.actor.incarnation}, Fixed64{dot.sequence.value});
    hash = xxh3(tag.bytes(), 3 * hash + (cell.reg.value ? xxh3(*cell.reg.value) : 0));
  }
  const bool has_value = cell.reg.is_shown(visible) && cell.reg.value;
  const std::size_t value_bytes = has_value ? cell.reg.value->size() : 0;
  const std::uint64_t bytes = element.empty() ? value_size(value_bytes)
                                              : element_size(static_cast<DataType>(element.front()),
                                                             element.size() - 1, value_bytes);
  if (cell.slots.empty()) return {1, hash, bytes};
  if (const CellContents counter = cell.read_counter(visible); counter.sum) {
    const std::optional<std::int64_t> narrow = counter.sum->narrow();
    hash += std::to_underlying(counter.kind);
    hash =
        narrow ? xxh3(FieldBuffer(zigzag(*narrow)).bytes(), hash) : xxh3(counter.sum->text(), hash);
  }
  for (const KeySlot& slot : cell.slots) {
    if (slot.floor(visible) == slot.last) continue;
    const FieldBuffer dot(Fixed64{slot.actor.node.value}, Fixed64{slot.actor.incarnation},
                          Fixed64{slot.last.value});
    hash = xxh3(dot.bytes(), hash);
  }
  return {1, hash, bytes};
}

}  // namespace capstan::ap
